//! The phases of a group on this node: opening, running, failed, being removed.

mod quiet;

use crate::{
    classifier::Classifier,
    condition::{Condition, Trouble, UNKNOWN_LINEAGE},
    context::{Context, Reports},
    growth::Estimator,
    halt::{Halt, NotStarted},
    io::{Lifecycle, Outputs},
    member::{Member, Opening},
    pbft,
    quiet::Sleepers,
    raft,
    timers::Millis,
};
use quiet::Sleep;
use roadstead_applier::{Gone, GroupKey, Outcome, StateEpoch, Work};
use roadstead_base::{
    outcome::{self, Reason},
    response::Rejection,
    restore::Closure,
    state_machine::{SizeGauge, StateMachine},
};
use roadstead_spec::{
    EntryId, NodeId,
    cluster::{CATALOG, round_size},
    raft::HardState,
};
use roadstead_store::{GroupDamage, GroupRecord, LogSize, Protocol, Recovered};

/// What a group is opened with.
pub struct OpenGroup {
    /// The group as the store knows it.
    pub record: GroupRecord,
    /// What its log holds, or why it cannot be read.
    pub recovered: Result<Recovered, GroupDamage>,
    /// How large its log is.
    pub size: LogSize,
    /// Where its state lies.
    pub epoch: StateEpoch,
    /// Its state machine, or why there is none.
    pub machine: Result<Box<dyn StateMachine>, String>,
}

/// The phase of a group.
pub(crate) enum Phase {
    /// The applier opens the state machine.
    Opening(Box<Opening>),
    /// It takes part.
    Running(Running),
    /// It stopped permanently; the others go on.
    Failed(Halt),
    /// Its data is being deleted.
    Removing,
}

impl Phase {
    pub(crate) fn running(&mut self) -> Option<&mut Running> {
        if let Self::Running(running) = self { Some(running) } else { None }
    }
}

/// A running group, by protocol.
pub(crate) enum Running {
    Raft(Box<raft::Replica>),
    Pbft(Box<pbft::Replica>),
}

impl Running {
    fn begin(
        ctx: &mut Context,
        record: &GroupRecord,
        key: GroupKey,
        opening: Opening,
        applied: EntryId,
    ) -> Result<Self, NotStarted> {
        match record.protocol {
            Protocol::Raft => raft::Replica::begin(ctx, record, key, opening, applied)
                .map(|raft| Self::Raft(Box::new(raft))),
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

    /// Since when it is no member, and what must stay of it, if its data may be deleted.
    pub(crate) fn deletable(&self) -> Option<(Millis, HardState)> {
        match self {
            Self::Raft(it) => {
                let since = it.membership.removed_since().filter(|_| it.outbox.pending() == 0)?;
                Some((since, it.core.state.hard.without_log(it.core.state.log.last_id())))
            }
            Self::Pbft(it) => it.deletable(),
        }
    }

    /// The replica, for what only Raft can do.
    pub(crate) fn raft(&mut self) -> Option<&mut raft::Replica> {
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
    pub(crate) sleep: Sleep,
    /// What has closed the group to its clients.
    pub(crate) closure: Option<Closure>,
    /// Jobs that the applier has done for it, queries aside.
    pub(crate) jobs_done: u64,
    /// Of its state machine, if that reports it.
    pub(crate) size: Option<SizeGauge>,
    /// Whether its state machine has a database of its own.
    pub(crate) has_database: bool,
    /// The condition that was reported last.
    pub(crate) reported: Option<Condition>,
    /// The same for its rounded size.
    reported_bytes: u64,
}

impl Slot {
    /// Begins to open a group. A group whose data cannot be read starts as failed.
    pub(crate) fn open(ctx: &mut Context, open: OpenGroup) -> Self {
        let OpenGroup { record, recovered, size, epoch, machine } = open;
        roadstead_base::tenant_names::record(record.group, &record.service, &record.genesis);
        let key = GroupKey { local: record.local, incarnation: record.incarnation };
        let gauge = machine.as_ref().ok().and_then(|machine| machine.size());
        let mut has_database = false;
        let phase = match (recovered, machine) {
            (Ok(recovered), _) if recovered.has_met_nuraft(record.protocol) => {
                fail(&mut ctx.out, &record, Halt::MetNuRaft)
            }
            (Ok(recovered), Ok(mut machine)) => {
                has_database = roadstead_applier::prepare(&mut *machine, &record, recovered.last);
                let classifier = Classifier::of(&*machine);
                let estimator = Estimator::new(&*machine, gauge.clone());
                ctx.out.job(key, Work::Open { machine, epoch, log_base: recovered.base.index });
                Phase::Opening(Box::new(Opening { recovered, size, epoch, classifier, estimator }))
            }
            (Err(damage), _) => fail(&mut ctx.out, &record, damage.to_string()),
            (_, Err(reason)) => fail(&mut ctx.out, &record, reason),
        };
        let sleep = Sleep::default();
        let mut slot = Self {
            record,
            key,
            phase,
            sleep,
            closure: None,
            jobs_done: 0,
            size: gauge,
            has_database,
            reported: None,
            reported_bytes: 0,
        };
        slot.report(&mut ctx.reports, &mut ctx.sleepers);
        slot
    }

    /// Reports the member's condition if it has changed.
    pub(crate) fn report(&mut self, reports: &mut Reports, sleepers: &mut Sleepers) {
        let out = |trouble| {
            Some(Condition {
                trouble: Some(trouble),
                lineage: UNKNOWN_LINEAGE,
                ..Condition::default()
            })
        };
        let condition = match &self.phase {
            Phase::Running(running) => {
                let condition = running.member().condition();
                let trouble = condition.trouble.or(self.closure.map(Trouble::from));
                Some(Condition { trouble, ..condition })
            }
            Phase::Opening(_) => out(Trouble::Recovering),
            Phase::Failed(Halt::MetNuRaft) => out(Trouble::NuRaft),
            Phase::Failed(_) => out(Trouble::Failed),
            Phase::Removing => None,
        };
        if std::mem::replace(&mut self.reported, condition) != condition {
            reports.conditions.insert(self.record.group, condition);
            let is_leaderless = condition.is_some_and(|it| it.leader.is_none());
            sleepers.set_leaderless(self.key.local, is_leaderless);
        }
    }

    /// Who leads, as it was reported last.
    pub(crate) fn leader(&self) -> Option<NodeId> {
        self.reported?.leader
    }

    /// The applier did something for this group.
    pub(crate) fn done(&mut self, ctx: &mut Context, outcome: Outcome) {
        self.jobs_done += 1;
        if matches!(outcome, Outcome::SnapshotGone { why: Gone::Unreadable, .. }) {
            // The applier has logged the cause, but knows the group only as `local`.
            let (group, local) = (self.record.group, self.key.local);
            roadstead_base::group_warn!(%group, %local, "failed to read the group's snapshot");
        }
        match (&mut self.phase, outcome) {
            (_, Outcome::Closure(closure)) => {
                let group = self.record.group;
                let by = closure.or(self.closure).map(tracing::field::debug);
                if closure.is_some() {
                    roadstead_base::group_info!(%group, by, "the group rejects clients during a data import");
                } else {
                    roadstead_base::group_info!(%group, by, "the group accepts client requests again");
                }
                self.closure = closure;
            }
            (Phase::Opening(..), Outcome::Opened { applied }) => self.start(ctx, applied),
            (Phase::Opening(..) | Phase::Running(_), Outcome::Failed { reason, .. }) => {
                self.fail(ctx, reason.to_string())
            }
            (Phase::Running(running), outcome) => running.member_mut().done(ctx, outcome),
            // A group that failed or goes away still gets answers to what it asked before.
            (Phase::Opening(..) | Phase::Failed(_) | Phase::Removing, _) => {}
        }
        let bytes = self.stored_bytes().map_or(0, round_size);
        if std::mem::replace(&mut self.reported_bytes, bytes) != bytes {
            ctx.reports.resized.insert(self.record.group);
        }
    }

    /// See [`roadstead_api::types::GroupStatus::stored_bytes`].
    pub(crate) fn stored_bytes(&self) -> Option<u64> {
        let Phase::Running(running) = &self.phase else { return None };
        let log = running.member().log_length().bytes;
        Some(log.saturating_add(self.size.as_ref().map_or(0, SizeGauge::bytes)))
    }

    fn start(&mut self, ctx: &mut Context, applied: EntryId) {
        let Phase::Opening(opening) = std::mem::replace(&mut self.phase, Phase::Removing) else {
            return;
        };
        let begun =
            Running::begin(ctx, &self.record, self.key, *opening, applied).map_err(Halt::from);
        self.phase = match begun {
            Ok(running) => {
                ctx.out.lifecycle.push(Lifecycle::Opened(self.record.group));
                ctx.sleepers.awake.insert(self.key.local);
                Phase::Running(running)
            }
            Err(reason) => fail(&mut ctx.out, &self.record, reason),
        };
        self.report(&mut ctx.reports, &mut ctx.sleepers);
    }

    /// The data folder may hold less than this member has acknowledged, and has stored that.
    pub(crate) fn fence(&mut self, ctx: &mut Context) {
        match &mut self.phase {
            Phase::Opening(opening) => opening.recovered.hard = opening.recovered.hard.forgotten(),
            Phase::Running(running) => running.member_mut().recover(ctx),
            Phase::Failed(_) | Phase::Removing => {}
        }
    }

    /// Stops the group permanently.
    pub(crate) fn fail(&mut self, ctx: &mut Context, reason: impl Into<Halt>) {
        let reason = reason.into();
        if let Phase::Running(_) = self.phase {
            ctx.dump(|| format!("group {} stopped: {reason}", self.record.group));
        }
        self.stop(ctx, &Rejection::GroupFailed(reason.to_string()));
        self.phase = fail(&mut ctx.out, &self.record, reason);
        self.report(&mut ctx.reports, &mut ctx.sleepers);
    }

    /// Removes the group: whoever waits is answered.
    pub(crate) fn remove(&mut self, ctx: &mut Context) {
        self.stop(ctx, &Rejection::NoSuchGroup);
        self.phase = Phase::Removing;
        self.report(&mut ctx.reports, &mut ctx.sleepers);
    }

    fn stop(&mut self, ctx: &mut Context, rejection: &Rejection) {
        let Some(running) = self.running() else { return };
        running.member_mut().dismiss(ctx, rejection);
        running.member_mut().release(ctx);
        ctx.transfers.end_group(self.key.local);
        ctx.reports.counters.wakes += u64::from(std::mem::take(&mut self.sleep).is_asleep());
        ctx.sleepers.awake.remove(&self.key.local);
        // Other members may sleep, and would not miss this one (I-Q1).
        ctx.net.nodes.liveness.withdraw();
    }

    /// Whether this node only keeps the data of a group that it was taken out of.
    pub(crate) fn is_removed(&self) -> bool {
        match &self.phase {
            Phase::Running(Running::Raft(it)) => it.membership.is_removed(),
            Phase::Running(Running::Pbft(it)) => it.is_removed(),
            _ => false,
        }
    }

    /// The running group, if it runs.
    pub(crate) fn running(&mut self) -> Option<&mut Running> {
        self.phase.running()
    }

    /// The outcome of a request while the group does not run.
    pub(crate) fn outcome(&self) -> outcome::Outcome {
        if let Phase::Opening(_) = self.phase {
            Reason::Opening.into()
        } else {
            self.rejection().into()
        }
    }

    /// Why a client's request cannot be served here.
    pub(crate) fn rejection(&self) -> Rejection {
        match &self.phase {
            Phase::Failed(reason) => Rejection::GroupFailed(reason.to_string()),
            Phase::Removing => Rejection::NoSuchGroup,
            Phase::Opening(..) | Phase::Running(_) => outcome::public_rejection(Reason::Opening),
        }
    }

    /// Whether it counts among the user's groups.
    pub(crate) fn is_listed(&self) -> bool {
        !self.is_removed() && self.record.service != CATALOG
    }
}

fn fail(out: &mut Outputs, record: &GroupRecord, reason: impl Into<Halt>) -> Phase {
    let reason = reason.into();
    tracing::error!(
        group = %record.group,
        %reason,
        "the group has stopped on this node; other groups keep running"
    );
    out.lifecycle.push(Lifecycle::Failed(record.group, reason.to_string()));
    Phase::Failed(reason)
}
