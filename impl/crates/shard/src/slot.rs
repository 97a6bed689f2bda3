//! A group's life on this node: opening, running, failed, being removed.

use super::{
    classifier::Classifier,
    context::Context,
    histories::Histories,
    intake::Intake,
    io::Lifecycle,
    member::Member,
    pbft,
    pending::PendingWrites,
    progress::Progress,
    replica::{Payloads, Replica},
    send::Sends,
    tail::Tail,
    timers::Millis,
    transfer::Transfers,
};
use roadstead_applier::{GroupKey, Outcome, StateEpoch, Work};
use roadstead_base::{response::Rejection, state_machine::StateMachine};
use roadstead_spec::{
    EntryId, Index, NodeId,
    outbox::Outbox,
    raft::{self, Event, LogShape, Params},
    trace::Fact,
};
use roadstead_store::{GroupRecord, LogSize, Protocol, RESET, Recovered};

/// What a group is opened with.
pub struct OpenGroup {
    /// The group as the store knows it.
    pub record: GroupRecord,
    /// What its log holds, or why it cannot be read.
    pub recovered: Result<Recovered, String>,
    /// How large its log is.
    pub size: LogSize,
    /// Where its state lies.
    pub epoch: StateEpoch,
    /// Its state machine, or why there is none.
    pub machine: Result<Box<dyn StateMachine>, String>,
}

/// Where a group is in its life.
pub(crate) enum Phase {
    /// The applier opens the state machine.
    Opening(Box<Opening>),
    /// It takes part.
    Running(Running),
    /// It stopped for good; the others go on.
    Failed(String),
    /// Its data is being deleted.
    Removing,
}

/// What waits for the state machine.
pub(crate) struct Opening {
    pub(crate) recovered: Recovered,
    pub(crate) size: LogSize,
    pub(crate) epoch: StateEpoch,
    pub(crate) classifier: Classifier,
}

/// A running group. Nobody else asks which protocol it has.
pub(crate) enum Running {
    Raft(Box<Replica>),
    Pbft(Box<pbft::Replica>),
}

impl Running {
    fn begin(
        ctx: &mut Context,
        record: &GroupRecord,
        key: GroupKey,
        opening: Opening,
        applied: EntryId,
    ) -> Result<Self, String> {
        match record.protocol {
            Protocol::Raft => {
                replica(ctx, record, key, opening, applied).map(|raft| Self::Raft(Box::new(raft)))
            }
            Protocol::Pbft => pbft::Replica::begin(ctx, record, key, opening, applied)
                .map(|pbft| Self::Pbft(Box::new(pbft))),
        }
    }

    /// What every protocol can do.
    pub(crate) fn member(&self) -> &dyn Member {
        match self {
            Self::Raft(replica) => &**replica,
            Self::Pbft(replica) => &**replica,
        }
    }

    /// The same, to be changed.
    pub(crate) fn member_mut(&mut self) -> &mut dyn Member {
        match self {
            Self::Raft(replica) => &mut **replica,
            Self::Pbft(replica) => &mut **replica,
        }
    }

    /// What only Raft can do: the legacy header speaks nothing else.
    pub(crate) fn raft(&mut self) -> Option<&mut Replica> {
        match self {
            Self::Raft(replica) => Some(replica),
            Self::Pbft(_) => None,
        }
    }
}

/// A group on this node.
pub(crate) struct Slot {
    pub(crate) record: GroupRecord,
    pub(crate) key: GroupKey,
    pub(crate) phase: Phase,
}

impl Slot {
    /// Begins to open a group. A group whose data cannot be read starts as failed.
    pub(crate) fn open(ctx: &mut Context, open: OpenGroup) -> Self {
        let OpenGroup { record, recovered, size, epoch, machine } = open;
        let key = GroupKey { local: record.local, incarnation: record.incarnation };
        let phase = match (recovered, machine) {
            (Ok(recovered), Ok(machine)) => {
                let classifier = Classifier::of(&*machine);
                ctx.out.job(key, Work::Open { machine, epoch, log_base: recovered.base.index });
                Phase::Opening(Box::new(Opening { recovered, size, epoch, classifier }))
            }
            (Err(reason), _) | (_, Err(reason)) => fail(ctx, &record, reason),
        };
        Self { record, key, phase }
    }

    /// The applier did something for this group.
    pub(crate) fn done(&mut self, ctx: &mut Context, outcome: Outcome) {
        match (&mut self.phase, outcome) {
            (Phase::Opening(..), Outcome::Opened { applied }) => self.start(ctx, applied),
            (Phase::Opening(..) | Phase::Running(_), Outcome::Failed { reason, .. }) => {
                self.fail(ctx, reason.to_string())
            }
            (Phase::Running(running), outcome) => running.member_mut().done(ctx, outcome),
            // A group that failed or goes away still gets answers to what it asked before.
            (Phase::Opening(..) | Phase::Failed(_) | Phase::Removing, _) => {}
        }
    }

    fn start(&mut self, ctx: &mut Context, applied: EntryId) {
        let Phase::Opening(opening) = std::mem::replace(&mut self.phase, Phase::Removing) else {
            return;
        };
        self.phase = match Running::begin(ctx, &self.record, self.key, *opening, applied) {
            Ok(running) => {
                ctx.out.lifecycle.push(Lifecycle::Opened(self.record.group));
                Phase::Running(running)
            }
            Err(reason) => fail(ctx, &self.record, reason),
        };
    }

    /// The data folder may hold less than this member has acknowledged, and has stored that.
    pub(crate) fn fence(&mut self, ctx: &mut Context) {
        match &mut self.phase {
            Phase::Opening(opening) => opening.recovered.hard = opening.recovered.hard.forgotten(),
            Phase::Running(running) => running.member_mut().recover(ctx),
            Phase::Failed(_) | Phase::Removing => {}
        }
    }

    /// Stops the group for good.
    pub(crate) fn fail(&mut self, ctx: &mut Context, reason: String) {
        if let Phase::Running(running) = &mut self.phase {
            ctx.dump(|| format!("group {} stopped: {reason}", self.record.group));
            running.member_mut().dismiss(ctx, &Rejection::GroupFailed(reason.clone()));
            running.member_mut().release(ctx);
        }
        self.phase = fail(ctx, &self.record, reason);
    }

    /// Removes the group: whoever waits is answered.
    pub(crate) fn remove(&mut self, ctx: &mut Context) {
        if let Phase::Running(running) = &mut self.phase {
            running.member_mut().dismiss(ctx, &Rejection::NoSuchGroup);
            running.member_mut().release(ctx);
        }
        self.phase = Phase::Removing;
    }

    /// Whether this node only keeps the data of a group that it was taken out of.
    pub(crate) fn is_removed(&self) -> bool {
        matches!(&self.phase, Phase::Running(Running::Raft(it)) if it.removed.is_some())
    }

    /// A peer does not have the group.
    pub(crate) fn invite(&mut self, ctx: &mut Context, peer: NodeId) {
        if let Phase::Running(Running::Raft(replica)) = &mut self.phase {
            replica.invite(ctx, peer, &self.record);
        }
    }

    /// The running group, if it runs.
    pub(crate) fn running(&mut self) -> Option<&mut Running> {
        match &mut self.phase {
            Phase::Running(running) => Some(running),
            Phase::Opening(..) | Phase::Failed(_) | Phase::Removing => None,
        }
    }

    /// Why a client's request cannot be served here.
    pub(crate) fn rejection(&self) -> Rejection {
        match &self.phase {
            Phase::Failed(reason) => Rejection::GroupFailed(reason.clone()),
            Phase::Removing => Rejection::NoSuchGroup,
            Phase::Opening(..) | Phase::Running(_) => Rejection::Busy("the group opens its data"),
        }
    }
}

fn fail(ctx: &mut Context, record: &GroupRecord, reason: String) -> Phase {
    tracing::error!(
        group = %record.group,
        %reason,
        "the group has stopped on this node; the others go on"
    );
    ctx.out.lifecycle.push(Lifecycle::Failed(record.group, reason.clone()));
    Phase::Failed(reason)
}

fn replica(
    ctx: &mut Context,
    record: &GroupRecord,
    key: GroupKey,
    opening: Opening,
    applied: EntryId,
) -> Result<Replica, String> {
    let Opening {
        recovered: Recovered { hard, base, runs, last, configs, history, .. },
        size,
        epoch,
        classifier,
    } = opening;
    let params = params(ctx, &record.members)?;
    let log = LogShape::from_runs(base, runs, last).map_err(|error| error.to_string())?;
    let state = raft::recover(ctx.options.node, hard, log.with_configs(configs), applied.index)
        .map_err(|error| format!("{error}; to mend it, {RESET}"))?;
    let alone = params.config(&state.log).voters().eq([state.id]);
    let mut replica = Replica {
        group: record.group,
        local: record.local,
        key,
        histories: Histories::new(history),
        outbox: Outbox::new(applied.index),
        tail: Tail::behind(state.log.last()),
        size,
        intake: Intake::new(record.group, key, classifier),
        apply: Progress::from(applied),
        writes: PendingWrites::default(),
        sends: Sends::default(),
        transfers: Transfers::default(),
        epoch,
        durable_state: base,
        snapshot: base,
        minimum_deadline: Millis::NEVER,
        election_deadline: Millis::NEVER,
        led_in: state.hard.term,
        waits_for_disk: None,
        broken: None,
        state_kept: 0,
        absent_at: Default::default(),
        out_of_order: Default::default(),
        invited: Default::default(),
        removed: None,
        params,
        state,
    };
    replica.note_whole(ctx, || Fact::Recovered {
        params: Box::new(replica.params.clone()),
        state: Box::new(replica.state.clone()),
    });
    replica.reset_election_timer(ctx);
    if matches!(replica.state.role, raft::Role::Recovering(_)) {
        replica.recover(ctx);
    }
    if alone {
        // Nobody else could lead: no need to wait.
        replica.step(ctx, Event::ElectionTimeout, Payloads::None);
    }
    Ok(replica)
}

fn params(ctx: &Context, members: &[NodeId]) -> Result<Params, String> {
    let limits = &ctx.options.limits;
    let limits = raft::Limits {
        inflight_messages_max: limits.inflight_messages.try_into().unwrap_or(u16::MAX),
        inflight_entries_max: limits.inflight_entries.try_into().unwrap_or(u32::MAX),
        slice_entries_max: limits.entries_per_message.try_into().unwrap_or(u32::MAX),
        keep_entries: limits.snapshot_keep_entries,
        keep_entries_transfer: limits
            .snapshot_keep_entries
            .saturating_mul(TRANSFER_KEEPS_TIMES)
            .max(limits.snapshot_entries),
        reads_max: limits.group_reads.try_into().unwrap_or(u32::MAX),
    };
    Params::new(members, limits).map_err(|error| error.to_string())
}

/// While a follower receives a snapshot, the log keeps this many times as much, so that the
/// follower finds what it needs behind it.
const TRANSFER_KEEPS_TIMES: u64 = 10;
/// While the disk runs full the log keeps this part of what it usually does: enough for followers
/// that keep up.
const SHORT_KEEPS_PART: u64 = 8;

impl Replica {
    pub(crate) fn done(&mut self, ctx: &mut Context, outcome: Outcome) {
        match outcome {
            Outcome::Applied { through, answers, content } => {
                self.note_whole(ctx, || Fact::Applied { content });
                self.applied(ctx, through, answers);
            }
            Outcome::Installed { applied, .. } => self.snapshot_installed(ctx, applied),
            Outcome::Proposes { commands, term } => self.propose(ctx, commands, term),
            Outcome::SnapshotOpened { transfer, at, .. } => self.snapshot_opened(ctx, transfer, at),
            Outcome::SnapshotChunk { transfer, chunk } => self.snapshot_chunk(ctx, transfer, chunk),
            Outcome::SnapshotGone { transfer, why } => self.snapshot_gone(ctx, transfer, &why),
            Outcome::StageWants { transfer, sequence } => self.stage_wants(ctx, transfer, sequence),
            Outcome::Staged { transfer, at, epoch } => self.staged(ctx, transfer, at, epoch),
            Outcome::StageRefused { transfer, .. } => self.stage_refused(ctx, transfer),
            // Queries are answered by the shard; the others end a life that is over.
            Outcome::Answered { .. }
            | Outcome::Behind { .. }
            | Outcome::Digested { .. }
            | Outcome::Corrupt { .. }
            | Outcome::Opened { .. }
            | Outcome::Closed
            | Outcome::Destroyed
            | Outcome::Failed { .. } => {}
        }
    }

    /// Whether a snapshot through `at` is worth its while: so many entries are behind the last one,
    /// or the log has twice the bytes that may stay.
    pub(crate) fn is_long(&self, ctx: &Context, at: Index) -> bool {
        let entries = at.0.saturating_sub(self.snapshot.index.0);
        let may_stay = self.log_bytes_max(ctx);
        let lets_go = || {
            self.size.entries_within(at, may_stay)
                < at.0.saturating_sub(self.state.log.base().index.0)
        };
        entries >= ctx.options.limits.snapshot_entries
            || (self.size.bytes() >= may_stay.saturating_mul(2) && lets_go())
    }

    /// The log or the vote may be older than what this member said.
    pub(crate) fn recover(&mut self, ctx: &mut Context) {
        let nonce = ctx.random(1..=u64::MAX);
        self.step(ctx, Event::Recover { nonce }, Payloads::None);
    }

    /// The log may be compacted behind the state that is durable.
    pub(crate) fn take_snapshot(&mut self, ctx: &mut Context) {
        let at = self.durable_state;
        if self.state.log.base().index > self.apply.applied.index {
            return; // a snapshot that is being installed: the log begins behind it already
        }
        self.snapshot = at.max(self.snapshot);
        let keep = self.size.entries_within(at.index, self.log_bytes_max(ctx));
        self.step(ctx, Event::SnapshotTaken { at, keep }, Payloads::None);
    }

    /// Bytes that may stay in the log when it is compacted.
    fn log_bytes_max(&self, ctx: &Context) -> u64 {
        let usual = ctx.options.limits.snapshot_bytes;
        if ctx.space.is_short() {
            usual / SHORT_KEEPS_PART
        } else if self.transfers.is_sending() {
            usual.saturating_mul(TRANSFER_KEEPS_TIMES)
        } else {
            usual
        }
    }
}
