//! Carries out the [messages](roadstead_base::restore) that restore a group from a backup.
//!
//! From a `Begin` to the last piece the group is closed: its state machine is not called, so it
//! answers nobody and none of its time passes.

use crate::{
    failure::Failure,
    machine::Fenced,
    place::{Place, take_items},
    replacement::Replacement,
    transaction::fits,
};
use bytes::Bytes;
use roadstead_base::{
    nuraft::{Answer, Following, Step},
    restore::{Begin, Body, Closure, Hash, Message, Order, Origin, Progress, Status, link},
    sha256,
    state_machine::{Command, StateRead, StateWrite},
};
use roadstead_spec::{
    EntryId, NodeId,
    restore::{self as stages, Event},
};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// Members of a PBFT group that must send the same order. Of seven, the most that a group has,
/// two may lie; and of four, three are a quorum.
const CONSENTS_MIN: usize = 3;

/// What a group knows of restores. It is replicated, and its encoding is part of the stored format.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Restore {
    /// Which restore each member of a PBFT group has asked for.
    pub(super) consents: BTreeMap<NodeId, Hash>,
    /// The last one that has begun.
    last: Option<(Hash, Stage)>,
    pub(super) origin: Option<Origin>,
    /// Stored under a key of its own.
    #[serde(skip)]
    pub(super) replacement: Replacement,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
enum Stage {
    /// Keys from this one on are still to be deleted.
    Clearing {
        from: Vec<u8>,
    },
    Loading {
        pieces: u64,
        next: Hash,
    },
    /// With the machine's count of changes when it opened.
    Done {
        changes: u64,
    },
    /// The data comes, or came, from a NuRaft cluster.
    NuRaft(Following),
}

impl Restore {
    /// Whether the data is not whole, so that the state machine is not called.
    pub(super) fn is_closed(&self) -> bool {
        match &self.last {
            Some((_, Stage::NuRaft(following))) => following.position.needs_snapshot,
            _ => self.closure().is_some(),
        }
    }

    pub(super) const fn has_begun(&self) -> bool {
        self.last.is_some() || self.replacement.run > 0
    }

    /// Why the commands of clients are refused.
    pub(super) fn closure(&self) -> Option<Closure> {
        if self.replacement.stage.is_closed() {
            return Some(Closure::Restore);
        }
        match self.last.as_ref()?.1 {
            Stage::Clearing { .. } | Stage::Loading { .. } => Some(Closure::Restore),
            Stage::NuRaft(following) if !following.has_taken_over => Some(Closure::NuRaft),
            Stage::NuRaft(_) | Stage::Done { .. } => None,
        }
    }

    /// The answer to a message that is asked as a query.
    pub(super) fn query(
        &self,
        query: &[u8],
        machine: &Fenced,
        state: &dyn StateRead,
        applied: EntryId,
    ) -> Result<Bytes, Failure> {
        Ok(match (Message::decode(query), &self.last) {
            (Some(Message::Ask { id }), _) => self.progress(id, machine, state, applied)?.encode(),
            (Some(Message::Status { id }), _) => self.status(id, machine, state, applied)?,
            (Some(Message::Users(query)), _) => machine.query_users(&query, state, applied)?,
            (Some(Message::NuRaft(_)), Some((_, Stage::NuRaft(it)))) => {
                Answer::Ignored(*it).encode()
            }
            _ => Bytes::new(),
        })
    }

    fn status(
        &self,
        id: Hash,
        machine: &Fenced,
        state: &dyn StateRead,
        applied: EntryId,
    ) -> Result<Bytes, Failure> {
        let Replacement { stage, run, is_undone, .. } = self.replacement;
        let mut status = Status::from(self.progress(id, machine, state, applied)?);
        (status.stage, status.run, status.is_undone) = (stage, run, is_undone);
        status.has_begun = self.has_begun();
        status.is_closed = self.closure() == Some(Closure::Restore);
        status.has_database = machine.has_database();
        Ok(status.encode())
    }

    fn progress(
        &self,
        id: Hash,
        machine: &Fenced,
        state: &dyn StateRead,
        applied: EntryId,
    ) -> Result<Progress, Failure> {
        let changes = || machine.changes(state, applied);
        Ok(match self.last.as_ref().filter(|(last, _)| *last == id).map(|(_, stage)| stage) {
            Some(Stage::Clearing { .. }) => Progress::Clearing,
            Some(Stage::Loading { .. }) if self.replacement.stage.work().is_some() => {
                Progress::Clearing
            }
            Some(Stage::Loading { pieces, .. }) => Progress::Loading(*pieces),
            Some(Stage::Done { changes: then }) if *then == changes()? => Progress::Done,
            Some(Stage::Done { .. }) => Progress::Changed,
            None if self.closure() == Some(Closure::NuRaft) => Progress::InUse,
            None if self.replacement.stage != stages::Stage::Idle => Progress::InUse,
            None if self.is_closed() || changes()? == 0 => Progress::NotBegun,
            None | Some(Stage::NuRaft(_)) => Progress::InUse,
        })
    }

    /// Applies a message, and answers it. A malformed one changes nothing.
    pub(super) fn command(
        &mut self,
        command: &[u8],
        at: &mut Place<'_, '_>,
    ) -> Result<Bytes, Failure> {
        let message = Message::decode(command);
        let keeps_history = matches!(message, Some(Message::OrderKeepingHistory { .. }));
        let id = match message {
            None | Some(Message::Status { .. } | Message::Users(_)) => return Ok(Bytes::new()),
            Some(Message::Advance { id }) => {
                self.replacement.advance(self.origin.as_ref(), at)?;
                return self.status(id, at.machine, at.state, at.entry);
            }
            Some(
                Message::Order { order, founding }
                | Message::OrderKeepingHistory { order, founding },
            ) => {
                self.order(&order, founding, sha256::digest(command), keeps_history, at)?;
                let id = order.begin().map(Begin::id).unwrap_or_default();
                return self.status(id, at.machine, at.state, at.entry);
            }
            Some(Message::Ask { id }) => id,
            Some(Message::NuRaft(step)) => {
                return Ok(self.follow(step, at)?.encode());
            }
            Some(Message::Begin(begin)) => self.begin(&begin, at).map(|()| begin.id())?,
            Some(Message::Piece { id, next, body }) => {
                self.piece((id, next), &body, at).map(|()| id)?
            }
        };
        Ok(self.progress(id, at.machine, at.state, at.entry)?.encode())
    }

    fn follow(&mut self, step: Step, at: &mut Place<'_, '_>) -> Result<Answer, Failure> {
        // In a PBFT group no single member may decide what the data is.
        if at.by.is_some() || at.machine.as_database().is_none() {
            return Ok(Answer::Unfit);
        }
        if self.last.is_none() && at.machine.changes(at.state, at.entry)? == 0 {
            self.last = Some((Hash::default(), Stage::NuRaft(Following::default())));
        }
        match &mut self.last {
            Some((_, Stage::NuRaft(following))) => crate::nuraft::step(following, step, at),
            _ => Ok(Answer::InUse),
        }
    }

    /// Counts a PBFT member's consent. Returns whether enough members want the same.
    fn is_agreed(&mut self, wanted: Hash, by: Option<NodeId>) -> bool {
        if let Some(member) = by {
            self.consents.insert(member, wanted);
            if self.consents.values().filter(|it| **it == wanted).count() < CONSENTS_MIN {
                return false;
            }
        }
        self.consents.clear();
        true
    }

    fn order(
        &mut self,
        order: &Order,
        founding: Option<Origin>,
        digest: Hash,
        keeps_history: bool,
        at: &mut Place<'_, '_>,
    ) -> Result<(), Failure> {
        let (event, run) = match *order {
            Order::Begin(ref begin) => return self.begin(begin, at),
            Order::Replace { run, .. } => (Event::Replace, run),
            Order::Undo { run } => (Event::Undo, run),
            Order::Discard { run } => (Event::Discard, run),
        };
        let is_sealed = self.replacement.stage.is_closed();
        let has_data_to_keep =
            !at.machine.has_database() && (is_sealed || self.closure().is_none());
        if !(has_data_to_keep
            && self.replacement.accepts(event, run)
            && self.is_agreed(digest, at.by))
        {
            return Ok(());
        }
        if let Some(begin) = order.begin() {
            if !is_sealed {
                self.replacement.origin = self.origin.take().or(founding);
            }
            self.origin = begin.origin.clone().or_else(|| self.replacement.origin.clone());
            self.last = Some((begin.id(), Stage::Loading { pieces: 0, next: begin.first }));
        } else if event == Event::Undo {
            std::mem::swap(&mut self.origin, &mut self.replacement.origin);
            self.last = None;
        }
        self.replacement.start(event, run, keeps_history, at)
    }

    fn begin(&mut self, begin: &Begin, at: &mut Place<'_, '_>) -> Result<(), Failure> {
        let id = begin.id();
        if self.progress(id, at.machine, at.state, at.entry)? == Progress::NotBegun {
            if !self.is_agreed(id, at.by) {
                return Ok(());
            }
            self.last = Some((id, Stage::Clearing { from: Vec::new() }));
            self.origin.clone_from(&begin.origin);
        }
        if let Some((_, stage)) = self.last.as_mut().filter(|(last, _)| *last == id)
            && let Stage::Clearing { from } = stage
        {
            *stage = match take_items(from, usize::MAX, at, |_, _| ())? {
                Some(from) => Stage::Clearing { from },
                None => Stage::Loading { pieces: 0, next: begin.first },
            };
        }
        Ok(())
    }

    fn piece(
        &mut self,
        (id, next): (Hash, Hash),
        body: &[u8],
        at: &mut Place<'_, '_>,
    ) -> Result<(), Failure> {
        let Some((_, stage)) = self.last.as_mut().filter(|(last, _)| *last == id) else {
            return Ok(());
        };
        let Stage::Loading { pieces, next: wanted } = *stage else { return Ok(()) };
        if self.replacement.stage.work().is_some() || link(&sha256::digest(body), &next) != wanted {
            return Ok(());
        }
        match postcard::from_bytes(body) {
            Ok(Body::Items { continues, items }) => {
                store(continues, items, at)?;
                *stage = Stage::Loading { pieces: pieces + 1, next };
            }
            Ok(Body::Join { key, parts }) => {
                let mut value = Vec::new();
                for part in parts {
                    value.extend_from_slice(
                        &at.state.get(&part).map_err(Failure::unreadable)?.unwrap_or_default(),
                    );
                    at.state.delete(part);
                }
                store(false, vec![(key, value.into())], at)?;
                *stage = Stage::Loading { pieces: pieces + 1, next };
            }
            Ok(Body::Open(commands)) => {
                at.machine.open(self.origin.as_ref(), at.state, at.entry)?;
                for payload in commands {
                    let command = Command { id: at.entry, payload, awaited: false };
                    at.machine.apply(&[command], at.state, &mut Vec::new(), at.entry)?;
                }
                self.replacement.finish_stage(at)?;
                *stage = Stage::Done { changes: at.machine.changes(at.state, at.entry)? };
            }
            Err(_) => {}
        }
        Ok(())
    }
}

fn store(
    mut continues: bool,
    items: Vec<(Bytes, Bytes)>,
    at: &mut Place<'_, '_>,
) -> Result<(), Failure> {
    for (key, mut value) in items {
        if std::mem::take(&mut continues) {
            value = [at.state.get(&key).map_err(Failure::unreadable)?.unwrap_or_default(), value]
                .concat()
                .into();
        }
        if !fits(&key, &value) {
            let (key_bytes, value_bytes) = (key.len(), value.len());
            return Err(Failure::ItemTooLarge { key_bytes, value_bytes, applied: at.entry });
        }
        at.state.put(key, value);
    }
    Ok(())
}
