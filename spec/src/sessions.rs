//! The client table: a numbered command is executed once, however often the log has it (I-O1).
//!
//! A session has slots, and a slot one command at a time, with rising numbers (RFC 8881 §2.10.6).
//! The table keeps the last answer of each slot (dissertation §6.3). Nobody registers and no clock
//! is read: when the table is full, the session that was used least recently goes.
//!
//! To forget is safe because a command names a *floor*, and is executed only behind that index. If
//! the table remembers all that a session did behind the floor and does not know the command, it
//! was never executed.

use crate::{EntryId, Index};
use alloc::{collections::BTreeMap, vec::Vec};
use serde::{Deserialize, Serialize};

/// Slots of a session. They are stored together, so a batch of commands writes few records.
pub const SLOTS: u8 = 16;
/// Longest answer that is kept whole, in bytes.
pub const ANSWER_BYTES_MAX: usize = 1 << 10;
/// Size of a group's table, in bytes. All members must agree on it.
pub const TABLE_BYTES_MAX: usize = 1 << 20;
/// What a session counts for, and each of its slots beside the answer.
const OVERHEAD_BYTES: usize = 80;

/// Whose session.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Client {
    /// A number that the client has drawn.
    Drawn(u64),
    /// The public key with which the client signs its commands.
    Key([u8; 32]),
}

/// Names one command. All attempts that may be executed carry the same.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Stamp {
    /// The session.
    pub client: Client,
    /// Below [`SLOTS`].
    pub slot: u8,
    /// Higher than that of the slot's earlier commands.
    pub number: u64,
    /// A committed index; the newer, the better.
    pub floor: Index,
}

/// What is kept of an answer.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Kept {
    /// All of it.
    Whole(Vec<u8>),
    /// The SHA-256 of one that is longer than [`ANSWER_BYTES_MAX`].
    Digest([u8; 32]),
}

/// A command that was executed.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Execution {
    /// Its digest. A member that lies can put a command of its own under a client's stamp.
    pub command: [u8; 16],
    /// Its entry.
    pub at: EntryId,
    /// The state machine's answer.
    pub answer: Kept,
}

impl Execution {
    fn bytes(&self) -> usize {
        match &self.answer {
            Kept::Whole(answer) => OVERHEAD_BYTES + answer.len(),
            Kept::Digest(digest) => OVERHEAD_BYTES + digest.len(),
        }
    }
}

/// What to do with a command.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verdict<'a> {
    /// Execute it, and [`Table::record`] that.
    New,
    /// It was executed before.
    Seen(&'a Execution),
    /// Do not execute it. Whether an earlier attempt was executed is not known.
    Expired,
}

/// What a client did.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Session {
    /// Nothing behind this index is forgotten.
    since: Index,
    /// Its last execution.
    used: Index,
    /// Slot, number and execution.
    slots: Vec<(u8, u64, Execution)>,
}

impl Session {
    fn bytes(&self) -> usize {
        let answers = self.slots.iter().map(|(.., execution)| execution.bytes());
        OVERHEAD_BYTES + answers.sum::<usize>()
    }
}

/// The sessions of one group: part of its replicated state.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Table {
    horizon: Index,
    sessions: BTreeMap<Client, Session>,
    by_use: BTreeMap<Index, Client>,
    bytes: usize,
}

impl Table {
    /// The table with this [`Self::horizon`] and these [`Self::sessions`].
    pub fn new(horizon: Index, sessions: BTreeMap<Client, Session>) -> Self {
        let by_use = sessions.iter().map(|(client, session)| (session.used, *client)).collect();
        Self { horizon, by_use, bytes: sessions.values().map(Session::bytes).sum(), sessions }
    }

    /// The last execution that was forgotten.
    pub const fn horizon(&self) -> Index {
        self.horizon
    }

    /// The sessions that are remembered.
    pub const fn sessions(&self) -> &BTreeMap<Client, Session> {
        &self.sessions
    }

    /// Checks the command with this digest in entry `index`.
    pub fn judge(&self, stamp: &Stamp, command: [u8; 16], index: Index) -> Verdict<'_> {
        let session = self.sessions.get(&stamp.client);
        let since = session.map_or(self.horizon, |session| session.since);
        match session.and_then(|it| it.slots.iter().find(|(slot, ..)| *slot == stamp.slot)) {
            Some((_, number, last)) if (*number, last.command) == (stamp.number, command) => {
                Verdict::Seen(last)
            }
            Some((_, number, _)) if *number >= stamp.number => Verdict::Expired,
            _ if stamp.slot < SLOTS && (since..index).contains(&stamp.floor) => Verdict::New,
            _ => Verdict::Expired,
        }
    }

    /// Remembers the execution of a [`Verdict::New`] command.
    pub fn record(&mut self, stamp: &Stamp, execution: Execution) {
        let used = execution.at.index;
        let session = self.sessions.entry(stamp.client).or_insert_with(|| {
            self.bytes += OVERHEAD_BYTES;
            Session { since: self.horizon, used, slots: Vec::with_capacity(1) }
        });
        self.bytes += execution.bytes();
        self.by_use.remove(&session.used);
        match session.slots.iter_mut().find(|(slot, ..)| *slot == stamp.slot) {
            Some((_, number, last)) => {
                self.bytes -= last.bytes();
                (*number, *last) = (stamp.number, execution);
            }
            None => session.slots.push((stamp.slot, stamp.number, execution)),
        }
        session.used = used;
        self.by_use.insert(used, stamp.client);
    }

    /// Forgets one session if the table has more than so many bytes, and says whose.
    pub fn evict(&mut self, bytes_max: usize) -> Option<Client> {
        if self.bytes <= bytes_max {
            return None;
        }
        let (used, client) = self.by_use.pop_first()?;
        self.bytes -= self.sessions.remove(&client)?.bytes();
        self.horizon = used;
        Some(client)
    }
}
