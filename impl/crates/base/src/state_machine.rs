//! The trait that an application implements to have its state replicated.
//!
//! A state machine keeps its durable data in an ordered store of its own (keys are private to the
//! group) and may keep whatever it likes in memory, as long as [`StateMachine::open`] can rebuild
//! that from the store. Because all durable data lies in the store, the host can take, send and
//! install snapshots without asking the machine.
//!
//! A state machine must be:
//!
//! * *Deterministic*: no clock, no randomness, no iteration over unordered maps in
//!   [`StateMachine::apply`]. A command carries what it needs.
//! * *Incremental*: all members apply the same commands at about the same time, so a pause, such as
//!   resizing a large hash map, stalls all of them at once. Ordered maps and the store itself grow
//!   without pauses.
//! * *Fast*: the state machines of all groups share one thread, so bound the work of each command.
//!   [`StateMachine::takes_long`] moves an expensive query to another thread, and
//!   [`StateMachine::is_slow`] moves all of a state machine's work.
//!
//! `roadstead::applier::testing::StateMachineHarness` runs a machine in a unit test.

use bytes::Bytes;
use roadstead_spec::{EntryId, Incarnation, Index};
use sha2::{Digest, Sha256};
use std::{
    ops::{Add, ControlFlow, Range},
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU64, Ordering::Relaxed},
    },
    time::Duration,
};

use roadstead_env::engine::EngineError;

/// A committed command.
#[derive(Clone, Debug)]
pub struct Command {
    /// The command's position in the log; strictly increasing from call to call.
    pub id: EntryId,
    /// What the client proposed.
    pub payload: Bytes,
    /// Whether this member needs the response, because a caller is waiting or may retry. If false,
    /// you may skip computing it and push an empty one. The resulting state must be the same in
    /// both cases.
    pub awaited: bool,
}

/// A fatal state machine error. The group stops on this node and shows the message in its status.
/// Other groups keep running.
#[derive(Debug, thiserror::Error)]
pub enum StateMachineError {
    /// The store failed.
    #[error(transparent)]
    Engine(#[from] EngineError),
    /// The machine's own data is malformed.
    #[error("{0}")]
    Corrupt(String),
}

/// Called per item in key order; `Break` ends the scan, an error ends it and is returned.
pub type VisitState<'a> =
    &'a mut dyn FnMut(&[u8], Bytes) -> Result<ControlFlow<()>, StateMachineError>;

/// Reads a group's data. Keys are relative to the group.
pub trait StateRead {
    /// The value of a key.
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, StateMachineError>;
    /// Visits the items of a half-open range in ascending key order until `Break`. An empty end
    /// means "to the last key".
    fn scan(&self, range: Range<&[u8]>, visit: VisitState<'_>) -> Result<(), StateMachineError>;
}

/// The maximum key length in bytes. The storage engine allows 64 KiB, including a prefix.
pub const KEY_BYTES_MAX: usize = 32 << 10;
/// The maximum value length in bytes. An item must fit in one snapshot frame.
pub const VALUE_BYTES_MAX: usize = 33 << 20;

/// Write access to a group's data. The writes are committed atomically with the applied index, and
/// reads see the transaction's own writes.
pub trait StateWrite: StateRead {
    /// Inserts or overwrites a key. A key longer than [`KEY_BYTES_MAX`] or a value longer than
    /// [`VALUE_BYTES_MAX`] stops the group when `apply` returns, so reject such commands with an
    /// error in their response.
    fn put(&mut self, key: Bytes, value: Bytes);
    /// Removes a key. A missing key is not an error.
    fn delete(&mut self, key: Bytes);
    /// For the built-in services: a put, or with `None` a delete. The host copies every key behind
    /// its group's prefix, so the caller need not allocate one.
    fn write_borrowed(&mut self, key: &[u8], value: Option<Bytes>) {
        let key = Bytes::copy_from_slice(key);
        match value {
            Some(value) => self.put(key, value),
            None => self.delete(key),
        }
    }
}

/// A predicate on an encoded command or query. It must be fast, because it runs on the event loop.
pub type Predicate = fn(&[u8]) -> bool;

/// Describes a command in one line; returns `None` if the command is malformed.
pub type Describes = fn(&[u8]) -> Option<String>;

/// A lease, and the index of its last renewal.
pub type Expiry = (i64, u64);

/// Reads the commands that rest on a member's clock, so that other PBFT members can check them.
#[derive(Clone, Copy, Debug)]
pub struct Timed {
    /// The time that a command sets, in seconds since 1970.
    pub time: fn(&[u8]) -> Option<u64>,
    /// What a command ends because its time has run out.
    pub expiries: fn(&[u8]) -> Vec<Expiry>,
    /// The command that ends these.
    pub expire: fn(Vec<Expiry>) -> Bytes,
}

impl Default for Timed {
    fn default() -> Self {
        Self { time: |_| None, expiries: |_| Vec::new(), expire: |_| Bytes::new() }
    }
}

/// Upper bounds on the stored bytes that a command writes again. See [`StateMachine::rewrites`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Rewrites {
    /// Of the values that it copies.
    pub values: u64,
    /// Of the tombstones for keys that it deletes without naming them.
    pub keys: u64,
}

impl Add for Rewrites {
    type Output = Self;

    fn add(self, other: Self) -> Self {
        Self { values: self.values + other.values, keys: self.keys + other.keys }
    }
}

/// Upper bounds on a state machine's data, in bytes, from which it computes [`Rewrites`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct StoredSizes {
    /// The largest value.
    pub largest_value: u64,
    /// The largest tombstone that deleting one key writes.
    pub largest_key: u64,
    /// The tombstones that deleting all keys writes.
    pub all_keys: u64,
}

/// The size of a state machine's data. The state machine sets it, and the node reads it at any
/// time. Clones share the same values.
#[derive(Clone, Debug, Default)]
pub struct SizeGauge(Arc<Size>);

#[derive(Debug, Default)]
struct Size {
    keys: AtomicU64,
    bytes: AtomicU64,
    leases: AtomicU64,
    history_bytes: AtomicU64,
    largest_value: AtomicU64,
    largest_key: AtomicU64,
    all_keys: AtomicU64,
    is_out_of_space: AtomicBool,
}

impl SizeGauge {
    /// Sets the number of keys and the size in bytes.
    pub fn set(&self, keys: u64, bytes: u64) {
        self.0.keys.store(keys, Relaxed);
        self.0.bytes.store(bytes, Relaxed);
    }

    /// The number of keys, as last set.
    pub fn keys(&self) -> u64 {
        self.0.keys.load(Relaxed)
    }

    /// The size in bytes, as last set.
    pub fn bytes(&self) -> u64 {
        self.0.bytes.load(Relaxed)
    }

    /// Sets how many of the bytes are old revisions, which a compaction would free.
    pub fn set_history_bytes(&self, bytes: u64) {
        self.0.history_bytes.store(bytes, Relaxed);
    }

    /// The bytes of old revisions, as last set.
    pub fn history_bytes(&self) -> u64 {
        self.0.history_bytes.load(Relaxed)
    }

    /// Sets what [`StateMachine::rewrites`] needs to know.
    pub fn set_stored_sizes(&self, sizes: StoredSizes) {
        self.0.largest_value.store(sizes.largest_value, Relaxed);
        self.0.largest_key.store(sizes.largest_key, Relaxed);
        self.0.all_keys.store(sizes.all_keys, Relaxed);
    }

    /// The stored sizes, as last set.
    pub fn stored_sizes(&self) -> StoredSizes {
        StoredSizes {
            largest_value: self.0.largest_value.load(Relaxed),
            largest_key: self.0.largest_key.load(Relaxed),
            all_keys: self.0.all_keys.load(Relaxed),
        }
    }

    /// For the key-value service.
    pub fn set_leases_and_alarm(&self, leases: u64, is_out_of_space: bool) {
        self.0.leases.store(leases, Relaxed);
        self.0.is_out_of_space.store(is_out_of_space, Relaxed);
    }

    /// The number of leases.
    pub fn leases(&self) -> u64 {
        self.0.leases.load(Relaxed)
    }

    /// Whether the `NOSPACE` alarm is raised.
    pub fn is_out_of_space(&self) -> bool {
        self.0.is_out_of_space.load(Relaxed)
    }
}

/// The initial parameters of a group, which are identical on all members.
#[derive(Clone, Copy, Debug, Default)]
pub struct Genesis<'a> {
    /// Differs between clusters, groups and generations.
    pub incarnation: Incarnation,
    /// The contents of the group's `genesis` file; empty if none is configured.
    pub text: &'a str,
}

impl Genesis<'_> {
    /// The SHA-256 hash of the incarnation and text. Include it in signed data to prevent replay in
    /// other groups.
    pub fn id(&self) -> [u8; 32] {
        let hash = Sha256::new_with_prefix(self.incarnation.0.to_be_bytes());
        hash.chain_update(self.text).finalize().into()
    }

    /// Checks that the text is empty, for state machines that do not use a genesis.
    ///
    /// # Errors
    /// If the text is not empty, since it would be silently ignored.
    pub fn expect_empty(&self) -> Result<(), String> {
        if self.text.is_empty() {
            Ok(())
        } else {
            Err("this service does not use a genesis (initial state); remove the setting"
                .to_owned())
        }
    }
}

/// A deterministic state machine: the same commands in the same order must produce the same data
/// and the same responses on every member.
pub trait StateMachine: Send + 'static {
    /// Receives the group's initial parameters. Called before [`StateMachine::open`], possibly more
    /// than once, and always with the same text. After a group is restored from a backup, it
    /// receives the incarnation of the group that was backed up. The default implementation accepts
    /// only an empty text.
    ///
    /// # Errors
    /// Return a message that explains how to correct the text. The group is then not created.
    fn genesis(&mut self, genesis: &Genesis<'_>) -> Result<(), String> {
        genesis.expect_empty()
    }

    /// Rebuilds the in-memory state from `state`. Called once at startup, and again after a
    /// snapshot has replaced the data.
    fn open(&mut self, state: &dyn StateRead) -> Result<(), StateMachineError> {
        let _ = state;
        Ok(())
    }

    /// Returns 0 until a client changes the data, and a higher value after each change. A backup is
    /// restored only into a group that returns 0. The default reports whether any key is stored;
    /// override it if the state machine also stores data of its own, such as the time.
    fn changes(&self, state: &dyn StateRead) -> Result<u64, StateMachineError> {
        let mut found = 0;
        state.scan(&[]..&[], &mut |_, _| {
            found = 1;
            Ok(ControlFlow::Break(()))
        })?;
        Ok(found)
    }

    /// For the built-in services: whether a key belongs to the cluster rather than to the data, so
    /// that a restore leaves it.
    fn outlasts_restore(&self, key: &[u8]) -> bool {
        let _ = key;
        false
    }

    /// For the built-in services: answers a query about users from the keys that outlast a restore.
    #[doc(hidden)]
    fn query_users(&self, query: &[u8], state: &dyn StateRead) -> Result<Bytes, StateMachineError> {
        let _ = (query, state);
        Ok(Bytes::new())
    }

    /// For the built-in services: applies a command while a restore has closed the group; `None`
    /// rejects it. The machine may not be open, and may use only the keys that outlast the restore.
    #[doc(hidden)]
    fn apply_while_closed(
        &self,
        _command: &[u8],
        _state: &mut dyn StateWrite,
    ) -> Result<Option<Bytes>, StateMachineError> {
        Ok(None)
    }

    /// The same for a query.
    #[doc(hidden)]
    fn query_while_closed(
        &self,
        _query: &[u8],
        _state: &dyn StateRead,
    ) -> Result<Option<Bytes>, StateMachineError> {
        Ok(None)
    }

    /// For the built-in services: the data is about to be replaced in place. Returns a few bytes for
    /// [`StateMachine::resume_after_restore`]. With `keeps_history`, an undo must compact nothing.
    #[doc(hidden)]
    fn seal_for_restore(&mut self, state: &mut dyn StateWrite, keeps_history: bool) -> Bytes {
        let _ = (state, keeps_history);
        Bytes::new()
    }

    /// For the built-in services: the machine has opened the data that replaces the sealed data.
    #[doc(hidden)]
    fn resume_after_restore(
        &mut self,
        seal: &[u8],
        state: &mut dyn StateWrite,
    ) -> Result<(), StateMachineError> {
        let _ = (seal, state);
        Ok(())
    }

    /// Returns a predicate for commands that free disk space: they delete more than they write.
    /// While the disk is nearly full they may use the node's reserve, and all others are refused.
    fn makes_room(&self) -> Predicate {
        |_| false
    }

    /// Returns a function for commands that write far more than their own size. It gets the
    /// command and the sizes from [`StateMachine::size`], and runs on the event loop. A node rejects
    /// such a command unless its disk has space for the result, and delays applying it likewise. By
    /// default a command writes about its own size.
    fn rewrites(&self) -> fn(&[u8], StoredSizes) -> Rewrites {
        |_, _| Rewrites::default()
    }

    /// Returns a predicate for small commands that renew something that
    /// [`StateMachine::time_passed`] would expire, such as a lease. They may use the disk reserve
    /// and exceed the group's quota. If the leader still rejects one,
    /// [`StateMachine::leader_changed`] is called. By default no command matches.
    fn is_renewal(&self) -> Predicate {
        |_| false
    }

    /// Returns a predicate for commands and queries that only nodes may send, such as those that
    /// name a user whom a node has authenticated. Matching requests from clients are rejected. By
    /// default no request matches.
    fn is_for_nodes(&self) -> Predicate {
        |_| false
    }

    /// Says how many bytes of responses the next [`StateMachine::apply`] can deliver. It may omit
    /// the others, except for the first; see [`StateMachine::take_omitted`].
    fn limit_answers(&mut self, _bytes: usize) {}

    /// Takes the index and the size of each response that the last [`StateMachine::apply`] left
    /// empty to bound its memory, in order. Their writers learn that the outcome is unknown. By
    /// default there are none.
    fn take_omitted(&mut self) -> Vec<(Index, u64)> {
        Vec::new()
    }

    /// For the built-in services: commands that only nodes build, and whose size the node has
    /// checked. They may exceed `max_entry_bytes`.
    fn has_own_size_limit(&self) -> Predicate {
        |_| false
    }

    /// Returns a function that chooses a command to propose immediately before a client's write,
    /// for example to initialize the state. It receives the write, and whether that is the first
    /// that this member has accepted since it opened. Its command may be applied any number of
    /// times. By default there is none.
    fn prelude(&self) -> fn(&[u8], bool) -> Option<Bytes> {
        |_, _| None
    }

    /// For the built-in services: makes a command that has this time. A member that takes a write
    /// into the log puts it first, unless it is the same as the last. So an idle group needs no
    /// entries to keep its time.
    fn clock(&self) -> Option<fn(u64) -> Bytes> {
        None
    }

    /// For the built-in services: the [clock](StateMachine::clock) only dates a journal. It runs
    /// only in a cluster with scheduled backups, and also ahead of the machine's own commands.
    #[doc(hidden)]
    fn keeps_journal(&self) -> bool {
        false
    }

    /// For the built-in services.
    fn timed(&self) -> Option<Timed> {
        None
    }

    /// Applies committed commands in order and pushes one response per command. Report a malformed
    /// command in its response: returning `Err` stops the group on every member.
    fn apply(
        &mut self,
        commands: &[Command],
        state: &mut dyn StateWrite,
        answers: &mut Vec<Bytes>,
    ) -> Result<(), StateMachineError>;

    /// Runs a read-only query. Report a malformed query in the response, not as an `Err`.
    fn query(&self, query: &[u8], state: &dyn StateRead) -> Result<Bytes, StateMachineError>;

    /// For the built-in services: if the answer to a query would exceed `bytes_max`, a lower bound
    /// of its size. The query is then rejected without being run.
    fn oversized_answer(&self, query: &[u8], state: &dyn StateRead, bytes_max: u64) -> Option<u64> {
        let _ = (query, state, bytes_max);
        None
    }

    /// Whether [`StateMachine::time_passed`] should be called. Checked after each apply; false by
    /// default.
    fn waits_for_time(&self) -> bool {
        false
    }

    /// Reports the time elapsed on this member since the last call, or since
    /// [`StateMachine::waits_for_time`] became true. Called about twice a second.
    ///
    /// Members' clocks differ, so this method must not affect stored data or responses to commands.
    /// To change replicated state, return commands: the leader proposes its own, and those of other
    /// members are dropped.
    fn time_passed(&mut self, elapsed: Duration) -> Vec<Bytes> {
        let _ = elapsed;
        Vec::new()
    }

    /// For the built-in services: whether the machine has work that it proposes piece by piece.
    /// [`StateMachine::time_passed`] is then called ten times a second.
    fn has_background_work(&self) -> bool {
        false
    }

    /// Signals that clients may have been unable to write for some time: an entry of a new leader
    /// was applied, or the leader was paused, had no quorum, or rejected a
    /// [renewal](StateMachine::is_renewal). Called right before [`StateMachine::time_passed`]. Like
    /// that method, it must not affect stored data or responses to commands.
    fn leader_changed(&mut self) {}

    /// Whether a query takes more than about a millisecond. It then runs on another thread and
    /// delays only this group. False by default. In-memory nodes have no other thread.
    fn takes_long(&self, query: &[u8], state: &dyn StateRead) -> bool {
        let _ = (query, state);
        false
    }

    /// For the built-in services: whether a query takes microseconds, and reads nothing but the
    /// machine's memory. The event loop may then ask it, which is cheaper than waking a thread.
    #[doc(hidden)]
    fn is_instant(&self, _query: &[u8]) -> bool {
        false
    }

    /// Whether commands are CPU-intensive, for example because they verify signatures or run
    /// programs. Commands and queries then run on other threads, at a lower priority. Called once.
    fn is_slow(&self) -> bool {
        false
    }

    /// Returns the gauge through which the state machine reports its size to metrics and the
    /// console. Called once. By default no size is shown.
    fn size(&self) -> Option<SizeGauge> {
        None
    }

    /// For `DatabaseMachine` alone, which the applier runs in another way.
    #[doc(hidden)]
    fn as_database(&mut self) -> Option<&mut dyn std::any::Any> {
        None
    }

    /// Returns a function that describes commands for `roadstead log show`, if the state machine is
    /// one of the node's `Services`. By default the raw bytes are shown.
    fn describes(&self) -> Describes {
        |_| None
    }
}
