//! Returns to, or deletes, the data that an in-place restore has kept.

use super::{
    Fault, Restorable, RestoreOptions, persist,
    procedure::{give, probe, settle},
};
use roadstead_base::restore::{Hash, Order, Status};
use roadstead_spec::restore::Stage;

const NO_BACKUP: Hash = [0; 32];

/// What to do with the kept data.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Undo {
    /// Return to the data from before the restore. If the restore has finished, its data is kept in
    /// turn.
    Revert,
    /// Return to the data from before that undo.
    Redo,
    /// Delete it.
    Discard,
}

impl Undo {
    /// Whether a group still needs the order, or why it cannot take it.
    const fn is_needed(self, status: &Status) -> Result<bool, &'static str> {
        let keeps_nothing = matches!(status.stage, Stage::Idle | Stage::Discarding);
        let has_both =
            matches!(status.stage, Stage::Keeping | Stage::SwappingOut | Stage::SwappingIn);
        match self {
            Self::Revert if status.is_undone => Ok(false),
            Self::Revert if keeps_nothing => Err("has no in-place restore to undo"),
            Self::Revert => Ok(true),
            Self::Redo if has_both => Ok(status.is_undone),
            Self::Redo => Err("has no undone restore to redo"),
            Self::Discard if status.stage.is_closed() => {
                Err("has an unfinished restore or undo, which needs the retained previous data; \
                 finish that operation first")
            }
            Self::Discard => Ok(!keeps_nothing),
        }
    }
}

/// Applies `what` to all groups, or resumes doing so. Repeating it changes nothing.
pub async fn undo(
    targets: &[impl Restorable],
    what: Undo,
    options: &RestoreOptions,
) -> Result<(), Fault> {
    let (time, mut groups) = (options.step_time, Vec::new());
    let is_needed = |group: i32, status: &Status| {
        what.is_needed(status).map_err(|why| Fault::Final(format!("group {group} {why}")))
    };
    for (_, target) in options.closing_order(targets) {
        let status = persist(time, async || target.status(NO_BACKUP).await).await?;
        if is_needed(target.group(), &status)? && !groups.is_empty() {
            probe(target, time).await?;
        }
        groups.push((target, status));
    }
    for (target, status) in &mut groups {
        // The run that was read makes the order void if another command has come in between.
        while is_needed(target.group(), status)? {
            let run = status.run + 1;
            settle(*target, NO_BACKUP, *status, time).await?;
            let order =
                if what == Undo::Discard { Order::Discard { run } } else { Order::Undo { run } };
            *status = give(*target, &order, run, time).await?;
        }
    }
    for (target, status) in groups.into_iter().rev() {
        settle(target, NO_BACKUP, status, time).await?;
    }
    Ok(())
}
