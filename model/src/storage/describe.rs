//! How a step of the storage model is reported.

use super::{Action, node::State};
use crate::Step;

pub(super) fn describe(before: &State, action: Action, after: &State) -> Step {
    let group = |local, event: &str| match before.member(local) {
        Some(member) => Step::local(&format!("group {}", member.group), event),
        None => Step::local("removed group", event),
    };
    let store = |event: &str| Step::local("store", event);
    let mut step = match action {
        Action::Vote(local) => group(local, "grants a vote in its next term"),
        Action::Append(local) => group(local, "appends an entry"),
        Action::Overwrite(local) => group(local, "replaces its last entry with a new leader's"),
        Action::Repeat(local) => group(local, "receives a duplicate request"),
        Action::Commit(local) => group(local, "commits its next entry"),
        Action::Apply(local) => group(local, "applies committed entries"),
        Action::Compact(local) => group(local, "compacts its log"),
        Action::Stage(local) => group(local, "receives a snapshot chunk"),
        Action::Install(local) => group(local, "installs the snapshot"),
        Action::Remove(local) => group(local, "is removed permanently"),
        Action::Create { group, life } => {
            Step::local(&format!("group {group}"), &format!("is created as incarnation {life}"))
        }
        Action::Destroy(local) => store(&format!("deletes the data of local id {local}")),
        Action::Write => store(&format!("writes a batch of {} to the log", before.queue.len())),
        Action::Sync => store("fsyncs the log"),
        Action::SyncFails => store("fsync of the log fails"),
        Action::Testify => store("writes a witness slot"),
        Action::Testified => store("fsyncs the witness"),
        Action::Checkpoint => store("fsyncs the state database"),
        Action::Crash { batches, torn, states, slot, rot } => {
            let disk = &before.disk;
            let (log, state) = (disk.written.len(), disk.states_written.len());
            let slot = ["lost", "torn", "kept"][usize::from(slot % 3)];
            let outcomes = [
                (log > 0).then(|| format!("{batches} of {log} unsynced log batches kept")),
                torn.then(|| "the next one torn".to_owned()),
                (state > 0).then(|| format!("{states} of {state} unsynced state batches kept")),
                disk.witness.writing.is_some().then(|| format!("witness slot {slot}")),
                (rot > 0).then(|| format!("synced batches lost: {rot}")),
            ];
            let effects = outcomes.into_iter().flatten().collect();
            Step { effects, ..Step::global("the node crashes and restarts") }
        }
    };
    for is in &after.members {
        let Some(was) = before.member(is.local) else { continue };
        if let Some((term, to)) = is.voted.filter(|_| was.voted != is.voted) {
            step.effects.push(format!("group {} has voted for S{to} in term {term}", is.group));
        }
        if was.acked != is.acked {
            step.effects.push(format!("group {} has acknowledged {}", is.group, is.acked));
        }
    }
    if after.down {
        step.effects.push("the node stays down".to_owned());
    }
    step
}
