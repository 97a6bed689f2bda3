//! What a forced recovery writes to the log of the surviving member.

use bytes::Bytes;
use roadstead_spec::raft::{HardState, LogShape, Params, State};
use roadstead_store::{Append, Entry, EntryKind, Write};

/// The write of [`State::alone`], and the state that it leaves. `command` is part of that one write,
/// so that no client's command comes before it, even after a crash.
pub fn forced_recovery(
    params: &Params,
    state: &State,
    command: Option<Bytes>,
) -> (Write, HardState, LogShape) {
    let (hard, log) = state.alone(command.is_some().into());
    let entry = |kind, payload| Entry { term: hard.term, kind, payload };
    let mut entries = vec![entry(EntryKind::Config, params.config(&log).to_payload().into())];
    entries.extend(command.map(|it| entry(EntryKind::Command, it)));
    let append = Some(Append { first: state.log.last().next(), entries });
    (Write::Persist { hard: Some(hard), truncate_from: None, append }, hard, log)
}
