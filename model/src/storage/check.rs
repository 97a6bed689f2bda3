//! The store's invariants.

use super::{
    Storage,
    disk::{Change, Data, Disk, Image, Item, Log, StateItem},
    node::{Done, Member, State, Submission},
    sometimes,
};
use crate::{Seen, model::Invariant, violation::broken};
use roadstead_spec::{EntryId, NodeId, invariants::Broken, raft::Message};
use std::{
    cmp::Ordering,
    collections::BTreeMap,
    hash::{Hash, Hasher},
};

pub(super) const INVARIANTS: &[Invariant] = &[
    Invariant {
        id: "I-F4",
        statement: "after a crash, the disk holds a prefix of each group's writes that includes \
                    every synced write in full",
        source: "docs/verify/invariants.md, duties of the runtime",
    },
    Invariant {
        id: "DUTY-1",
        statement: "nothing is acknowledged before it is durable, and what was acknowledged is \
                    still there after a crash",
        source: "Raft paper fig. 2, \"updated on stable storage before responding\"",
    },
    Invariant {
        id: "DUTY-3",
        statement: "a group is notified only of writes that were synced",
        source: "impl/crates/store/src/storage.rs, turn",
    },
    Invariant {
        id: "DUTY-5",
        statement: "the data is consistent with the record of the applied entry, and the log \
                    contains that entry",
        source: "impl/crates/applier/src/data.rs",
    },
    Invariant {
        id: "I-N2",
        statement: "neither a snapshot nor an apply moves the applied entry back",
        source: "Raft paper §7",
    },
    Invariant {
        id: "I-N4",
        statement: "a store that has lost no synced write opens, with the state that its writes \
                    produced",
        source: "impl/crates/store/src/recover.rs; spec/src/raft/recover.rs",
    },
    Invariant {
        id: "I-D3",
        statement: "a permanently removed incarnation never reappears",
        source: "impl/crates/store/src/registry.rs",
    },
    Invariant {
        id: "I-D5",
        statement: "an incarnation starts empty, and removing one does not affect any other",
        source: "impl/crates/store/src/registry.rs; impl/crates/store/src/prefix.rs",
    },
    Invariant {
        id: "I-S1",
        statement: "a journal's loss of synced rounds is detected, except for rounds within the \
                    witness file's allowed lag, which never include a vote that was sent",
        source: "docs/design/storage.md",
    },
];

/// A group tells something to others: it must be durable.
pub(super) fn told(
    member: &mut Member,
    to: NodeId,
    message: &Message,
    seen: &mut Seen,
) -> Result<(), Broken> {
    let image = member.durable_image();
    match message {
        Message::RequestVoteResponse { term, granted: true } => {
            let durable = image.hard.term > *term
                || (image.hard.term == *term && image.hard.vote == Some(to));
            if !durable {
                return Err(broken(
                    "DUTY-1",
                    format!(
                        "the vote for {to} in term {term} is reported, but {:?} is durable",
                        image.hard
                    ),
                ));
            }
            seen.note(sometimes::VOTED);
            member.voted = Some((term.0, to.0));
        }
        Message::AppendEntriesResponse { result: Ok(index), round, .. } => {
            let entry = EntryId { term: roadstead_spec::Term(round.0), index: *index };
            let replaced = |image: &Image| {
                image.entry(index.0 as u8).is_some_and(|other| other.term > entry.term)
            };
            if member.path.iter().any(replaced) {
                return Ok(()); // overwritten meanwhile: its new leader does not count on it
            }
            if !image.covers(entry) {
                return Err(broken(
                    "DUTY-1",
                    format!(
                        "entry {entry} is reported as durable, but the disk has {:?} after {}",
                        image.terms, image.base
                    ),
                ));
            }
            seen.note(sometimes::ACKED);
            member.acked = member.acked.max(entry);
        }
        _ => {}
    }
    Ok(())
}

/// A group hears that its next write is durable: is it?
pub(super) fn heard(member: &Member) -> Result<(), Broken> {
    let true_of = member.synced > 0 && member.path.len() > 1;
    if true_of {
        Ok(())
    } else {
        Err(broken(
            "DUTY-3",
            format!("group {} is notified of a sync that did not happen", member.group),
        ))
    }
}

/// A life begins: nothing of another one may be there. Returns the applied entry that it finds.
pub(super) fn fresh(
    model: &Storage,
    state: &State,
    (local, group, life): (u8, u8, u8),
) -> Result<EntryId, Broken> {
    let image = state.disk.log.groups.get(&local).map(|(_, _, image)| image);
    let mut states = state.disk.states.clone();
    state.disk.states_written.iter().for_each(|batch| states.take(batch, model.decisions.destroys));
    let left = states.0.iter().find(|((other, _), _)| *other == local);
    if image != Some(&Image::default()) || left.is_some() {
        return Err(broken(
            "I-D5",
            format!(
                "group {group} incarnation {life} (number {local}) begins, and finds {image:?} and \
                 {left:?}"
            ),
        ));
    }
    if state.removed.contains(&(group, life)) {
        return Err(broken(
            "I-D3",
            format!("group {group} incarnation {life} was removed, but begins again"),
        ));
    }
    Ok(EntryId::default())
}

/// A removal is answered.
pub(super) fn removed(state: &mut State, (local, group, life): (u8, u8, u8)) -> Result<(), Broken> {
    if state.disk.log.groups.contains_key(&local) {
        return Err(broken(
            "DUTY-3",
            format!("the removal of local id {local} is acknowledged, but not durable"),
        ));
    }
    state.removed.insert((group, life));
    Ok(())
}

/// The hash of a state, or of the same one with the names of both groups changed: of the one in
/// which the first group has the smaller hash; the smaller of both where that does not tell.
pub(super) fn fingerprint(state: &State, groups: u8) -> u64 {
    let of = |group: u8| state.members.iter().find(|member| member.group == group).map(nameless);
    match of(1).cmp(&of(2)) {
        _ if groups < 2 => hash(state),
        Ordering::Less => hash(state),
        Ordering::Greater => hash(&swapped(state)),
        Ordering::Equal => hash(state).min(hash(&swapped(state))),
    }
}

/// A member's hash without its names.
fn nameless(member: &Member) -> u64 {
    let Member {
        local: _,
        group: _,
        life,
        outbox,
        path,
        synced,
        commit,
        released,
        applied,
        epoch,
        durable,
        staging,
        compacted,
        late,
        voted,
        acked,
    } = member;
    let mut hasher = crate::model::hasher();
    (life, outbox, path, synced, commit, released, applied).hash(&mut hasher);
    (epoch, durable, staging, compacted, late, voted, acked).hash(&mut hasher);
    hasher.finish()
}

fn hash(state: &State) -> u64 {
    let mut hasher = crate::model::hasher();
    state.hash(&mut hasher);
    hasher.finish()
}

const fn other(name: u8) -> u8 {
    match name {
        1 => 2,
        2 => 1,
        name => name,
    }
}

fn swapped(state: &State) -> State {
    let mut state = state.clone();
    let Disk { log, written, earlier, states, states_written, witness: _ } = &mut state.disk;
    swap_log(log);
    earlier.iter_mut().for_each(swap_log);
    written.iter_mut().flatten().for_each(swap_item);
    states.0 = std::mem::take(&mut states.0)
        .into_iter()
        .map(|((local, epoch), data): ((u8, u8), Data)| ((other(local), epoch), data))
        .collect();
    for item in states_written.iter_mut().flatten() {
        match item {
            StateItem::Data((local, _), _)
            | StateItem::Applied((local, _), _)
            | StateItem::Sweep((local, _))
            | StateItem::Destroy(local) => {
                *local = other(*local);
            }
        }
    }
    for member in &mut state.members {
        (member.local, member.group) = (other(member.local), other(member.group));
    }
    state.members.sort_by_key(|member| member.local);
    for Submission { items, done, .. } in &mut state.queue {
        items.iter_mut().for_each(swap_item);
        swap_done(done);
    }
    state.round.iter_mut().for_each(|(done, _)| swap_done(done));
    state.held.iter_mut().for_each(|(_, done)| swap_done(done));
    for (local, group, _) in state.creating.iter_mut().chain(&mut state.removing) {
        (*local, *group) = (other(*local), other(*group));
    }
    state.destroying.iter_mut().for_each(|local| *local = other(*local));
    for lives in [&mut state.buried, &mut state.removed] {
        *lives =
            std::mem::take(lives).into_iter().map(|(group, life)| (other(group), life)).collect();
    }
    state
}

fn swap_log(log: &mut Log) {
    let groups: BTreeMap<u8, (u8, u8, Image)> = std::mem::take(&mut log.groups);
    log.groups = groups
        .into_iter()
        .map(|(local, (group, life, image))| (other(local), (other(group), life, image)))
        .collect();
    log.tombstones = std::mem::take(&mut log.tombstones)
        .into_iter()
        .map(|(group, life)| (other(group), life))
        .collect();
}

fn swap_item(item: &mut Item) {
    match item {
        Item::Group { local, .. } | Item::Remove { local, .. } => *local = other(*local),
        Item::Create { local, group, .. } => (*local, *group) = (other(*local), other(*group)),
    }
}

fn swap_done(done: &mut Done) {
    match done {
        Done::Write { local, .. } | Done::Created(local) | Done::Removed(local) => {
            *local = other(*local)
        }
        Done::Compacted => {}
    }
}

/// What a change is for, in a trace.
impl std::fmt::Display for Change {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Hard(hard) => write!(f, "term {} vote {:?}", hard.term, hard.vote),
            Self::Truncate(from) => write!(f, "entries from {from} are truncated"),
            Self::Append { first, terms } => write!(f, "entries from {first} of terms {terms:?}"),
            Self::Drop(through) => write!(f, "entries through {through} are deleted"),
            Self::Base { at, .. } => write!(f, "the log begins after {at}"),
            Self::Epoch(epoch) => write!(f, "epoch {epoch}"),
        }
    }
}
