//! The applier's requests (jobs) and their results. Every job gets one [`Done`], but for an
//! export, the reads of a snapshot that is closed first, and the jobs of a database that hangs.

use crate::{
    chunk::Chunk,
    digest::SliceDigest,
    external::Export,
    failure::Failure,
    ids::{GroupKey, QueryId, StateEpoch, TransferId},
    transfer_error::{Gone, Refusal},
};
use bytes::Bytes;
use roadstead_base::{answer::Answer, state_machine::StateMachine};
use roadstead_spec::{EntryId, Index, NodeId, trace::Content, wire::body::DigestRequest};
use roadstead_store::entry::Entry;
use std::fmt;

/// Something to do.
#[derive(Debug)]
pub enum Job {
    /// For one group.
    Group(GroupKey, Work),
    /// Make the state database durable, once for all groups, and tell each group's applied entry.
    /// Answer: [`Done::Checkpoint`].
    Checkpoint,
}

/// Gets a database's state; `None` if the state database has the group's data.
pub(crate) type OnExport = Box<dyn FnOnce(Result<Option<Export>, Failure>) + Send>;

/// Something to do for one group.
pub enum Work {
    /// Start the group's machine on the data of `epoch`, and delete what other epochs left behind
    /// (in the background). Opening an open or failed group starts it anew. Answer:
    /// [`Outcome::Opened`].
    Open {
        /// The machine; nobody else has it.
        machine: Box<dyn StateMachine>,
        /// The epoch that the log database names.
        epoch: StateEpoch,
        /// The entry behind which the log begins: data that has applied less is lost data, and the
        /// group fails.
        log_base: Index,
    },
    /// Apply consecutive committed entries. Answer: [`Outcome::Applied`].
    Apply {
        /// Index of `entries[0]`; must be the one behind the last applied.
        first: Index,
        /// In order; no-ops advance the applied index only.
        entries: Vec<Entry>,
        /// Return the answers of commands from this index on; `None`: of none (nobody waits for
        /// them on a follower).
        answers_from: Option<Index>,
    },
    /// Ask the machine. It runs after all applies that came before it, and perhaps some that came
    /// later. Answer: [`Outcome::Answered`] or [`Outcome::Behind`].
    Query {
        /// Echoed.
        id: QueryId,
        /// Applied at least this far, else [`Outcome::Behind`].
        min_applied: Index,
        /// What to ask.
        query: Bytes,
        /// An answer that the machine knows to be larger is not built.
        bytes_max: Option<u64>,
    },
    /// Take a consistent view of the group's data at its applied entry, to be sent. Answer:
    /// [`Outcome::SnapshotOpened`] or [`Outcome::SnapshotGone`].
    SnapshotOpen {
        /// New name of the view.
        transfer: TransferId,
        /// Who reads it: another node, or this one for a checkpoint.
        to: NodeId,
        /// Size of a chunk, at most [`roadstead_base::settings::CHUNK_BYTES_MAX`]; a larger single item makes a chunk
        /// of its own.
        chunk_bytes: usize,
    },
    /// Read a chunk. Any of the last [`super::RESUME_CHUNKS_MAX`] sequences may be asked for again,
    /// and gives the same bytes. Answer: [`Outcome::SnapshotChunk`] or [`Outcome::SnapshotGone`].
    SnapshotRead {
        /// Which view.
        transfer: TransferId,
        /// Which chunk; the first is 0.
        sequence: u64,
    },
    /// Give the view back. Answer: [`Outcome::SnapshotGone`] with [`Gone::Closed`].
    SnapshotClose {
        /// Which view.
        transfer: TransferId,
    },
    /// Begin to receive a snapshot beside the data in use; an unfinished reception of another
    /// transfer is thrown away. Beginning the same one again (after a broken connection) goes on
    /// where it stopped. Answer: [`Outcome::StageWants`] the sequence to begin with,
    /// [`Outcome::Staged`] if all is there already, or [`Outcome::StageRefused`].
    StageBegin {
        /// The sender's name of the transfer.
        transfer: TransferId,
        /// Last entry that the snapshot covers.
        at: EntryId,
    },
    /// Store a chunk. Answer: [`Outcome::StageWants`] the next sequence (a repeated chunk changes
    /// nothing, a damaged one or a gap is answered with the one that is missing); after the last
    /// chunk, when all is durable, [`Outcome::Staged`]; or [`Outcome::StageRefused`].
    StageChunk {
        /// Which transfer.
        transfer: TransferId,
        /// What the sender's [`Outcome::SnapshotChunk`] held.
        chunk: Chunk,
    },
    /// Throw the reception away, also a finished one that was not installed. Answer:
    /// [`Outcome::StageRefused`] with [`Refusal::Aborted`].
    StageAbort {
        /// Which transfer.
        transfer: TransferId,
    },
    /// The log database has recorded `epoch` (the commit point): use the staged data from now on.
    /// Answer: [`Outcome::Installed`].
    Install {
        /// What [`Outcome::Staged`] said.
        epoch: StateEpoch,
    },
    /// Take the digest of a slice of the data, behind all applies that came before and before all
    /// that come later. Answer: [`Outcome::Digested`].
    Digest(DigestRequest),
    /// The data differs from that of a quorum: stop the group, and never open this data again.
    /// Answer, when that is durable: [`Outcome::Corrupt`].
    MarkCorrupt {
        /// Where it was compared.
        at: Index,
    },
    /// Clients could not write for some time: tell the machine so before it is next told the time.
    /// Answer: [`Outcome::OutageNoted`].
    Outage,
    /// Sync the group's database behind all applies that came before, and take a snapshot of it.
    Export(OnExport),
    /// Drop machine, views and receptions; the data stays. Answer: [`Outcome::Closed`].
    Close,
    /// Close, then delete all the group's data in small pieces. Answer, when the last is gone:
    /// [`Outcome::Destroyed`]. A crash may leave some: ask again for every group whose answer was
    /// not recorded.
    Destroy,
}

/// Something is done.
#[derive(Debug)]
pub enum Done {
    /// For one group.
    Group(GroupKey, Outcome),
    /// Everything that was applied when the checkpoint was asked for is durable.
    Checkpoint {
        /// Applied and durable entry of each open group, failed ones included. Becomes
        /// [`roadstead_spec::raft::Event::SnapshotTaken`].
        durable: Vec<(GroupKey, EntryId)>,
    },
}

impl Done {
    /// Bytes of the answer, if it is one to a query.
    pub fn answer_bytes(&self) -> usize {
        match self {
            Self::Group(_, Outcome::Answered { answer: Ok(answer), .. }) => answer.len(),
            Self::Group(..) | Self::Checkpoint { .. } => 0,
        }
    }
}

/// What became of a [`Work`].
#[derive(Debug)]
pub enum Outcome {
    /// The machine is ready.
    Opened {
        /// Last entry that the data has applied; the default (0) for a new group.
        applied: EntryId,
    },
    /// The entries are applied and committed, in memory at least: the log recovers them.
    Applied {
        /// The last of them.
        through: EntryId,
        /// One per command from `answers_from` on; that of a numbered one is a receipt.
        answers: Vec<(Index, Answer)>,
        /// All of them, as their bytes were, if the run is recorded; otherwise nothing.
        content: Content,
    },
    /// Time has passed, and the machine has commands for the group's leader.
    Proposes {
        /// In order.
        commands: Vec<Bytes>,
        /// The term of the last entry that it had applied.
        term: roadstead_spec::Term,
    },
    /// The machine's answer.
    Answered {
        /// Which query.
        id: QueryId,
        /// What the machine said.
        answer: Answer,
        /// Applied at least this far when it was asked.
        applied: EntryId,
    },
    /// The query's `min_applied` is not reached, or it has waited for too long; nothing was asked.
    Behind {
        /// Which query.
        id: QueryId,
        /// How far the group is.
        applied: EntryId,
    },
    /// A view is held.
    SnapshotOpened {
        /// Its name.
        transfer: TransferId,
        /// Last entry that it covers.
        at: EntryId,
    },
    /// A chunk of a view.
    SnapshotChunk {
        /// Which view.
        transfer: TransferId,
        /// The chunk.
        chunk: Chunk,
    },
    /// There is no such view (any more).
    SnapshotGone {
        /// Which view.
        transfer: TransferId,
        /// Why.
        why: Gone,
    },
    /// The reception goes on.
    StageWants {
        /// Which transfer.
        transfer: TransferId,
        /// The chunk to send next; everything before it is stored (not yet durable).
        sequence: u64,
    },
    /// The whole snapshot is stored and durable, beside the data in use.
    Staged {
        /// Which transfer.
        transfer: TransferId,
        /// Last entry that it covers.
        at: EntryId,
        /// To be recorded in the log database, then installed.
        epoch: StateEpoch,
    },
    /// There is no such reception (any more).
    StageRefused {
        /// Which transfer.
        transfer: TransferId,
        /// Why.
        why: Refusal,
    },
    /// The machine works on the snapshot's data.
    Installed {
        /// The epoch in use.
        epoch: StateEpoch,
        /// Last entry that the snapshot covered.
        applied: EntryId,
    },
    /// A slice was read.
    Digested {
        /// As it was asked.
        round: u64,
        /// `None` if the data is at another entry, cannot be read, or too many readings wait.
        digest: Option<SliceDigest>,
        /// The read error, if any. The caller logs it, because only the caller knows the group id.
        error: Option<String>,
    },
    /// The data is marked as corrupt, so the group has stopped, or does not open.
    Corrupt {
        /// Where it was compared.
        at: Index,
    },
    /// The machine makes no further proposal without knowing of the outage.
    OutageNoted,
    /// The group is closed to its clients, or open again. Nothing asks for this.
    Closure(Option<roadstead_base::restore::Closure>),
    /// The group is closed.
    Closed,
    /// Nothing of the group is left.
    Destroyed,
    /// The group cannot go on, or is not open. Every further job of the group gets the same answer
    /// until it is opened again or closed.
    Failed {
        /// Why, and what to do.
        reason: Failure,
        /// What a waiting client or peer is told apart by.
        of: JobName,
    },
}

/// Names the job that a failure answers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum JobName {
    /// [`Work::Open`].
    Open,
    /// [`Work::Apply`].
    Apply,
    /// [`Work::Query`] of this name.
    Query(QueryId),
    /// A snapshot job of this transfer, sending side.
    Snapshot(TransferId),
    /// A snapshot job of this transfer, receiving side.
    Stage(TransferId),
    /// [`Work::Install`].
    Install,
    /// [`Work::Digest`] or [`Work::MarkCorrupt`].
    Digest,
    /// [`Work::Destroy`] under another incarnation than the open one.
    Destroy,
}

impl fmt::Debug for Work {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Open { epoch, log_base, .. } => {
                write!(f, "Open(epoch {epoch}, log from {log_base})")
            }
            Self::Apply { first, entries, .. } => {
                write!(f, "Apply({} from {first})", entries.len())
            }
            Self::Query { id, min_applied, .. } => write!(f, "Query({}, at {min_applied})", id.0),
            Self::SnapshotOpen { transfer, .. } => write!(f, "SnapshotOpen({transfer})"),
            Self::SnapshotRead { transfer, sequence } => {
                write!(f, "SnapshotRead({transfer}, chunk {sequence})")
            }
            Self::SnapshotClose { transfer } => write!(f, "SnapshotClose({transfer})"),
            Self::StageBegin { transfer, at, .. } => write!(f, "StageBegin({transfer}, at {at})"),
            Self::StageChunk { transfer, chunk } => {
                write!(f, "StageChunk({transfer}, chunk {})", chunk.sequence)
            }
            Self::StageAbort { transfer } => write!(f, "StageAbort({transfer})"),
            Self::Install { epoch } => write!(f, "Install(epoch {epoch})"),
            Self::Digest(request) => write!(f, "Digest(at {})", request.at),
            Self::MarkCorrupt { at } => write!(f, "MarkCorrupt(at {at})"),
            Self::Outage => f.write_str("Outage"),
            Self::Export(_) => f.write_str("Export"),
            Self::Close => f.write_str("Close"),
            Self::Destroy => f.write_str("Destroy"),
        }
    }
}
