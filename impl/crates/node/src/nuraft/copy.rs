//! Writes NuRaft's entries and snapshots into the group, as [steps](roadstead_base::nuraft).

use super::{Adapter, Object};
use crate::{Group, Handle};
use bytes::Bytes;
use roadstead_applier::database::DatabaseError;
use roadstead_base::{
    nuraft::{Action, Answer, Following, Step},
    response::{Rejection, Response},
    restore::Message,
};
use roadstead_spec::{EntryId, GroupId, Term, nuraft::Position};
use std::{
    panic::{AssertUnwindSafe, catch_unwind},
    time::Duration,
};

/// How long a step may take. After that the group is asked where it is.
const STEP_TIME: Duration = Duration::from_secs(10);
/// Of the commands or the piece in one step, unless a single command has more.
const STEP_BYTES: usize = 256 << 10;
/// What the encoding adds to a step, and to each of its commands, at most.
const STEP_OVERHEAD: usize = 128;
const COMMAND_OVERHEAD: usize = 5;

/// Errors are texts for the operator. After one, the leader sends its request again.
pub(super) struct Copier {
    pub(super) group: Group,
    step_bytes: usize,
    adapter: Box<dyn Adapter>,
    /// As the group has answered; `None` after a step whose outcome is unknown.
    pub(super) known: Option<Following>,
    transfer: Option<Transfer>,
}

/// A snapshot that is being received.
struct Transfer {
    /// The leader's term, and the snapshot's entry. Two servers may cut one state differently.
    of: (Term, EntryId),
    next_object: u64,
    pieces: u64,
    /// What fills no piece yet.
    rest: Vec<u8>,
}

impl Copier {
    pub(super) fn new(
        handle: &Handle,
        group: GroupId,
        max_entry_bytes: usize,
        adapter: Box<dyn Adapter>,
    ) -> Self {
        let group = Group::of(handle.clone(), group, STEP_TIME);
        let step_bytes = max_entry_bytes.saturating_sub(STEP_OVERHEAD).clamp(1, STEP_BYTES);
        Self { group, step_bytes, adapter, known: None, transfer: None }
    }

    /// Where the group is. An unused one begins to follow.
    pub(super) async fn following(&mut self) -> Result<Following, String> {
        if let Some(known) = self.known {
            return Ok(known);
        }
        self.transfer = None;
        let action = Action::Apply(Vec::new());
        let first = Message::NuRaft(Step { number: 0, position: Position::default(), action });
        // Only the first step needs all members to run.
        let answer = match self.answer(self.group.query(first.encode()).await)? {
            None => self.answer(self.group.write(first.encode()).await)?,
            known => known,
        };
        let why = match answer {
            Some(Answer::Done(now) | Answer::Ignored(now)) => return Ok(*self.known.insert(now)),
            Some(Answer::InUse) => {
                "already contains data; migrate from NuRaft into a new, empty group"
            }
            _ => "cannot follow NuRaft; migration requires a Raft group with a `Database`",
        };
        Err(format!("group {} {why}", self.group.id()))
    }

    fn answer(&self, response: Response) -> Result<Option<Answer>, String> {
        if let Response::Rejected(why @ Rejection::TooLarge { .. }) = &response {
            return Err(format!(
                "failed to copy the next NuRaft entry: {why}; raise that limit on all members"
            ));
        }
        let answer =
            response.answer().map_err(|why| format!("group {}: {why}", self.group.id()))?;
        Ok(Answer::decode(&answer))
    }

    /// The step behind the known one. It is durable on a quorum when this returns.
    pub(super) async fn step(&mut self, position: Position, action: Action) -> Result<(), String> {
        if let Some(Following { steps: number, .. }) = self.known.take()
            && let step = Message::NuRaft(Step { number, position, action }).encode()
            && let Some(Answer::Done(now)) = self.answer(self.group.write(step).await)?
        {
            self.known = Some(now);
            return Ok(());
        }
        Err(format!("group {} was modified concurrently; try again", self.group.id()))
    }

    /// Copies the entries behind `position`, each with its command if it has one.
    pub(super) async fn entries(
        &mut self,
        mut position: Position,
        entries: impl Iterator<Item = (Term, Option<Bytes>)>,
    ) -> Result<(), String> {
        let (mut commands, mut bytes) = (Vec::new(), 0);
        for (term, data) in entries {
            let index = position.applied.index.next();
            if let Some(data) = data {
                let command = adapt("entry", index.0, || self.adapter.command(index.0, data))?;
                let size = command.len() + COMMAND_OVERHEAD;
                if bytes > 0 && bytes + size > self.step_bytes {
                    self.step(position, Action::Apply(std::mem::take(&mut commands))).await?;
                    bytes = 0;
                }
                commands.push(command);
                (bytes, position.last_command) = (bytes + size, index);
            }
            position.applied = EntryId { term, index };
        }
        self.step(position, Action::Apply(commands)).await
    }

    /// Copies an object. Returns the id of the one that it wants next; `None` once the snapshot is
    /// installed.
    pub(super) async fn object(
        &mut self,
        position: Position,
        of: (Term, EntryId),
        object: &Object<'_>,
    ) -> Result<Option<u64>, String> {
        let mut transfer = match self.transfer.take() {
            _ if object.id == 0 => Transfer { of, next_object: 0, pieces: 0, rest: Vec::new() },
            Some(it) if (it.of, it.next_object) == (of, object.id) => it,
            // Under load NuRaft sends objects twice.
            Some(it) if it.of == of => return Ok(Some(self.transfer.insert(it).next_object)),
            _ => return Ok(Some(0)),
        };
        let mut stream = std::mem::take(&mut transfer.rest);
        transfer.next_object =
            adapt("object", object.id, || self.adapter.object(object, &mut stream))?;
        let end = stream.len() - if object.is_last { 0 } else { stream.len() % self.step_bytes };
        for piece in stream.split_at(end).0.chunks(self.step_bytes) {
            transfer.pieces += 1;
            let piece = Action::Piece(transfer.pieces, Bytes::copy_from_slice(piece));
            self.step(Position { needs_snapshot: true, ..position }, piece).await?;
        }
        if object.is_last {
            let position = Position { applied: of.1, needs_snapshot: false, ..position };
            return self.step(position, Action::Install(transfer.pieces)).await.map(|()| None);
        }
        stream.drain(..end);
        Ok(Some(self.transfer.insert(Transfer { rest: stream, ..transfer }).next_object))
    }
}

fn adapt<T>(
    what: &str,
    number: u64,
    call: impl FnOnce() -> Result<T, DatabaseError>,
) -> Result<T, String> {
    let result =
        catch_unwind(AssertUnwindSafe(call)).unwrap_or_else(|_| Err("the adapter panicked".into()));
    result.map_err(|why| format!("the NuRaft adapter failed on {what} {number}: {why}"))
}
