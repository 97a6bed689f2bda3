//! The whole procedure of a restore (`docs/design/restore.md`). It keeps no state of its own: each
//! call reads the status of the groups, and does what is left.

use super::{Fault, Plan, Target, load::close, persist};
use roadstead_base::restore::{Begin, Hash, Order, Progress, Status};
use roadstead_spec::restore::Stage;
use std::{sync::Arc, time::Duration};

/// A group that can be restored. `status`, `advance` and `write` must need no credentials, because a
/// restore replaces the users that would check them.
pub trait Restorable: Target {
    /// Whether all reachable members had the group when the command started.
    fn exists(&self) -> bool;
    /// Creates the missing replicas, closed to clients.
    fn create(&self) -> impl Future<Output = Result<(), Fault>>;
    /// Checks the caller's permission, the service and the genesis. Changes nothing.
    fn validate(&self, begin: &Begin) -> impl Future<Output = Result<(), Fault>>;
    /// Reads the status linearizably.
    fn status(&self, id: Hash) -> impl Future<Output = Result<Status, Fault>>;
    /// Replicates one step of the current stage.
    fn advance(&self, id: Hash) -> impl Future<Output = Result<Status, Fault>>;
    /// Has every reachable member propose an order.
    fn order(&self, order: &Order) -> impl Future<Output = Result<(), Fault>>;
}

/// Options of a restore or an undo.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub struct RestoreOptions {
    /// How long each step is retried.
    pub step_time: Duration,
    /// Replace the data of groups that are in use.
    pub in_place: bool,
    /// Abandon an unfinished restore of another backup, or repeat a finished in-place restore.
    pub start_over: bool,
    /// The group that owns the users and leases of the others. It closes first and opens last.
    pub default_group: Option<i32>,
}

impl RestoreOptions {
    /// For a restore into unused groups.
    pub const fn new(step_time: Duration) -> Self {
        Self { step_time, in_place: false, start_over: false, default_group: None }
    }

    /// The targets with their indices, in the order in which they close.
    pub(super) fn closing_order<'a, T: Target>(&self, targets: &'a [T]) -> Vec<(usize, &'a T)> {
        let mut ordered = Vec::from_iter(targets.iter().enumerate());
        ordered.sort_by_key(|(_, it)| Some(it.group()) != self.default_group);
        ordered
    }
}

/// A restore whose groups are all closed or loaded. The rest needs no credentials.
#[derive(Debug)]
pub struct Prepared(Vec<Progress>);

impl Prepared {
    /// Whether an earlier call has loaded a group, whose users may be in effect.
    pub fn has_loaded_any(&self) -> bool {
        self.0.iter().copied().any(is_loaded)
    }

    /// Whether an earlier call has loaded all groups.
    pub fn is_complete(&self) -> bool {
        self.0.iter().copied().all(is_loaded)
    }
}

impl Plan {
    /// Restores each part into its target, or resumes doing so. Calls `step` after each piece.
    pub async fn restore(
        self: &Arc<Self>,
        targets: &[impl Restorable],
        options: &RestoreOptions,
        step: impl FnMut(),
    ) -> Result<(), Fault> {
        let prepared = self.prepare(targets, options).await?;
        self.complete(prepared, targets, options, step).await
    }

    /// The first half: checks the existing groups, creates the others, and closes all.
    pub async fn prepare(
        &self,
        targets: &[impl Restorable],
        options: &RestoreOptions,
    ) -> Result<Prepared, Fault> {
        let (time, ordered) = (options.step_time, options.closing_order(targets));
        let (existing, missing): (Vec<_>, Vec<_>) =
            ordered.iter().copied().partition(|it| it.1.exists());
        let mut statuses = vec![Status::from(Progress::NotBegun); targets.len()];
        for &(part, target) in &existing {
            statuses[part] = inspect(target, self.begin(part), options).await?;
        }
        let is_repeated =
            options.in_place && (options.start_over || statuses.iter().any(is_untouched));
        let is_over = !is_repeated && statuses.iter().all(|it| is_loaded(it.progress));
        if is_over
            && let Some(part) = statuses.iter().position(|it| it.progress == Progress::Changed)
        {
            let advice = if options.in_place {
                "add --start-over"
            } else {
                "run `roadstead backup restore --in-place --start-over`"
            };
            return Err(Fault::Final(format!(
                "group {} was restored from this file before, and clients have written to it \
                 since; that restore is complete, and nothing was changed; if you really want to \
                 roll those writes back, {advice}",
                targets[part].group()
            )));
        }
        for (_, target) in &missing {
            persist(time, async || target.create().await).await?;
        }
        for &(part, target) in &missing {
            statuses[part] = inspect(target, self.begin(part), options).await?;
        }
        let run = choose_run(&statuses, options.start_over);
        let needs_replacing = |it: &Status| {
            options.in_place && is_replaceable(it) && !(is_replaced(it) && it.run >= run)
        };
        for (_, target) in ordered.iter().filter(|it| needs_replacing(&statuses[it.0])).skip(1) {
            probe(*target, time).await?;
        }
        for &(part, target) in &ordered {
            let (begin, status) = (self.begin(part), &mut statuses[part]);
            let id = begin.id();
            if needs_replacing(status) {
                let run = run.max(settle(target, id, *status, time).await?.run + 1);
                *status =
                    give(target, &Order::Replace { run, begin: begin.clone() }, run, time).await?;
            } else if !is_replaced(status) {
                close(target, begin, &mut status.progress, time).await?;
            }
        }
        for (part, target) in ordered {
            statuses[part] = settle(target, self.begin(part).id(), statuses[part], time).await?;
        }
        Ok(Prepared(statuses.iter().map(|it| it.progress).collect()))
    }

    /// The second half: loads and opens the groups.
    pub async fn complete(
        self: &Arc<Self>,
        mut prepared: Prepared,
        targets: &[impl Restorable],
        options: &RestoreOptions,
        step: impl FnMut(),
    ) -> Result<(), Fault> {
        if prepared.is_complete() {
            return Ok(());
        }
        let last = targets.iter().position(|it| Some(it.group()) == options.default_group);
        self.load_ending_with(last, targets, &mut prepared.0, options.step_time, step).await
    }
}

/// Returns a group's status, unless the options do not allow to restore into it.
async fn inspect(
    target: &impl Restorable,
    begin: &Begin,
    options: &RestoreOptions,
) -> Result<Status, Fault> {
    let status = persist(options.step_time, async || target.status(begin.id()).await).await?;
    if has_backup(&status) {
        return Ok(status);
    }
    persist(options.step_time, async || target.validate(begin).await).await?;
    let why = match status.progress {
        _ if status.is_closed && !options.start_over => {
            "has an unfinished undo, or an unfinished restore from another file or with other \
             options; run that command again, or add --start-over"
        }
        Progress::InUse if status.has_database => {
            "is not empty, and cannot be restored in place because its state machine keeps its \
             data in its own database; restore into another group with --to"
        }
        Progress::InUse if !options.in_place => {
            "is not empty, so nothing was written; `roadstead backup restore` replaces its data with \
             --in-place, or restores into another group with --to"
        }
        _ => return Ok(status),
    };
    Err(Fault::Final(format!("group {} {why}", target.group())))
}

const fn is_loaded(progress: Progress) -> bool {
    matches!(progress, Progress::Done | Progress::Changed)
}

/// Whether the group's latest restore is of this backup.
const fn has_backup(status: &Status) -> bool {
    !matches!(status.progress, Progress::NotBegun | Progress::InUse)
}

/// Whether that restore is in place, and can still be undone.
const fn is_replaced(status: &Status) -> bool {
    has_backup(status) && !matches!(status.stage, Stage::Idle | Stage::Discarding)
}

/// A group that an ordinary restore has closed has no data to keep.
const fn is_replaceable(status: &Status) -> bool {
    !status.has_database && status.is_closed == status.stage.is_closed()
}

const fn is_untouched(status: &Status) -> bool {
    is_replaceable(status) && !is_replaced(status)
}

/// All groups of one in-place restore get the same run. So a resumed command can tell the groups
/// that it has finished from those that an earlier command restored from the same file.
fn choose_run(statuses: &[Status], start_over: bool) -> u64 {
    let unfinished = statuses.iter().filter(|it| is_replaced(it) && it.is_closed);
    match unfinished.map(|it| it.run).min() {
        Some(run) => run,
        None if !start_over && !statuses.iter().any(is_untouched) => 0,
        None => statuses.iter().map(|it| it.run).max().unwrap_or(0) + 1,
    }
}

/// Gives an order that has no effect, and fails like any other if the caller lacks permission.
/// Such a refusal must come before the first group is closed.
pub(super) async fn probe(target: &impl Restorable, time: Duration) -> Result<(), Fault> {
    persist(time, async || target.order(&Order::Undo { run: 0 }).await).await
}

/// Repeats an order until the group has reached its run.
pub(super) async fn give(
    target: &impl Restorable,
    order: &Order,
    run: u64,
    time: Duration,
) -> Result<Status, Fault> {
    let id = order.begin().map(Begin::id).unwrap_or_default();
    persist(time, async || {
        target.order(order).await?;
        Some(target.status(id).await?).filter(|it| it.run >= run).ok_or_else(|| {
            Fault::Transient(format!(
                "group {}: too few members have approved the restore; in a PBFT group, the \
                 operators of three members must run this command",
                target.group()
            ))
        })
    })
    .await
}

/// Advances a group until it is open or waits for pieces.
pub(super) async fn settle(
    target: &impl Restorable,
    id: Hash,
    mut status: Status,
    time: Duration,
) -> Result<Status, Fault> {
    while status.stage.work().is_some() {
        status = persist(time, async || target.advance(id).await).await?;
    }
    Ok(status)
}
