//! The driver of a Raft group: it steps `roadstead_spec::raft` and carries out the effects.
//!
//! A [`Replica`] is a set of parts. Each owns its state and reads the protocol's through
//! [`core::Core`]. No part steps the core: it returns the event, and the replica steps it. So only
//! [`step`] (effects), [`receive`] (frames) and [`member`] (calls of the shard) join the parts.

mod admission;
mod apply;
mod cadence;
mod catch_up;
mod commit_notice;
pub(crate) mod copies;
pub(crate) mod core;
pub(crate) mod election;
pub(crate) mod forced;
mod histories;
pub(crate) mod leadership;
pub(crate) mod legacy;
mod log;
mod member;
pub(crate) mod membership;
pub(crate) mod partitions;
pub(crate) mod priorities;
mod proposals;
mod quiet;
mod receive;
pub(crate) mod records;
mod rejoin;
mod replication;
pub(crate) mod rounds;
mod slow_leader;
mod snapshot_receiver;
mod snapshot_sender;
pub(crate) mod space;
mod status;
mod step;
#[cfg(test)]
mod tests;

use self::core::Core;
use crate::{
    context::{Context, Network},
    halt::{Halt, NotStarted},
    intake::Intake,
    lag::Lag,
    member::{Member, Opening},
    options::ShardOptions,
    progress::Progress,
    timers::Millis,
};
use admission::Admission;
use apply::Applying;
use cadence::Cadence;
use commit_notice::{CommitNotice, LastResponse};
use copies::Copies;
use election::ElectionTimer;
use histories::Histories;
use log::Log;
use membership::{Membership, NotChanged};
use priorities::Preference;
use proposals::Proposals;
use replication::{Replication, Sender};
use roadstead_applier::GroupKey;
use roadstead_spec::{
    EntryId, Index, NodeId,
    outbox::Outbox,
    raft::{self, Event, LogShape, Params, Unchanged},
};
use roadstead_store::{GroupRecord, Kept, OpenedGroup, Recovered, Write};
use slow_leader::SlowLeader;
use snapshot_receiver::SnapshotReceiver;
use snapshot_sender::SnapshotSender;

/// A running Raft group.
pub(crate) struct Replica {
    pub(crate) core: Core,
    pub(crate) outbox: Outbox,
    log: Log,
    apply: Progress,
    intake: Intake,
    proposals: Proposals,
    replication: Replication,
    sending: SnapshotSender,
    copies: Copies,
    pub(crate) receiving: SnapshotReceiver,
    pub(crate) membership: Membership,
    histories: Histories,
    election: ElectionTimer,
    cadence: Cadence,
    commit_notice: CommitNotice,
    last_response: LastResponse,
    slow_leader: SlowLeader,
    rejoining: rejoin::Rejoining,
    preference: Preference,
    bridging: partitions::Attempts,
    /// The commit index in the leader's last append, however far this member's log reaches.
    leader_commit: Index,
    pub(crate) lag: Lag,
    /// Who answered reads in this member's place at the last tick.
    reader: Option<NodeId>,
    /// Since when the disk owes an answer.
    waits_for_disk: Option<Millis>,
    /// Why the group must stop. The shard looks after each call.
    pub(crate) broken: Option<Halt>,
}

impl Replica {
    /// Starts the member from its disk. Its state machine has applied entries through `applied`.
    pub(crate) fn begin(
        ctx: &mut Context,
        record: &GroupRecord,
        key: GroupKey,
        opening: Opening,
        applied: EntryId,
    ) -> Result<Self, NotStarted> {
        let Opening { recovered, size, epoch, classifier, estimator } = opening;
        let Recovered { hard, base, runs, last, configs, history, .. } = recovered;
        let params = params(&ctx.options, &record.members)?;
        let log = LogShape::from_runs(base, runs, last)?;
        let state =
            raft::recover(ctx.options.node, hard, log.with_configs(configs), applied.index)?;
        let is_alone = params.config(&state.log).voters().eq([state.id]);
        let mut replica = Self {
            outbox: Outbox::new(applied.index),
            log: Log::new(base, state.log.last(), size, epoch),
            apply: Progress::from(applied),
            intake: Intake::new(record.group, key, classifier, estimator),
            proposals: Proposals::default(),
            replication: Replication::default(),
            sending: SnapshotSender::default(),
            copies: Copies::default(),
            receiving: SnapshotReceiver::default(),
            membership: Membership::default(),
            histories: Histories::new(history),
            election: ElectionTimer::new(state.hard.term),
            cadence: Cadence::default(),
            commit_notice: CommitNotice::default(),
            last_response: LastResponse::default(),
            rejoining: Default::default(),
            slow_leader: SlowLeader::default(),
            preference: Preference::new(state.hard.term),
            bridging: Default::default(),
            leader_commit: Index(0),
            lag: Lag::default(),
            reader: None,
            waits_for_disk: None,
            broken: None,
            core: Core::new(&mut ctx.records, record.group, key, params, state),
        };
        replica.election.reset(ctx, &replica.core);
        if matches!(replica.core.state.role, raft::Role::Recovering(_)) {
            replica.recover(ctx);
        }
        if is_alone {
            // Nobody else could lead: no need to wait.
            replica.step(ctx, Event::ElectionTimeout);
        }
        Ok(replica)
    }

    /// See [`crate::Reporter::alone`].
    pub(crate) fn alone(
        &self,
        net: &Network,
        record: &GroupRecord,
        command: Option<bytes::Bytes>,
    ) -> Result<(Write, OpenedGroup), NotChanged> {
        let core = &self.core;
        let has_quorum = core.config().is_quorum(|id| self.membership.runs_at(net, core, id));
        if has_quorum && self.histories.disputed_by(core).is_none() {
            return Err(NotChanged::HasQuorum);
        }
        if self.outbox.pending() > 0 {
            return Err(Unchanged::NotNow.into());
        }
        let (write, hard, log) = forced::forced_recovery(&core.params, &core.state, command);
        let (base, runs, last) = (log.base(), log.runs().to_vec(), log.last());
        let (configs, kept) = (log.configs().clone(), Kept::default());
        let history = self.histories.trust.own.clone();
        let opened = OpenedGroup {
            record: record.clone(),
            state_epoch: self.log.epoch.0,
            log: Ok(Recovered { hard, base, runs, last, configs, history, kept }),
            size: self.log.size.clone(),
        };
        Ok((write, opened))
    }

    /// This member has passed the leader's answer to the entry at `index` on to a client.
    pub(crate) fn raise_floor(&mut self, index: Index) {
        self.intake.raise_floor(index, self.apply.given);
        self.leader_commit = self.leader_commit.max(index);
    }

    fn admission(&mut self) -> Admission<'_> {
        let Self { intake, core, membership, histories, apply, .. } = self;
        let (proposed, is_congested) = (self.proposals.len(), self.outbox.is_congested());
        let lag = self.lag.level();
        Admission { intake, core, membership, histories, apply, lag, proposed, is_congested }
    }

    fn applying(&mut self) -> Applying<'_> {
        let Self { apply, intake, core, log, proposals, .. } = self;
        Applying { apply, intake, core, tail: &log.tail, answers_from: proposals.first() }
    }

    fn sender(&mut self) -> Sender<'_> {
        let Self { replication, copies, core, log, histories, .. } = self;
        Sender { replication, copies, core, tail: &log.tail, histories }
    }

    fn pump_snapshots(&mut self, ctx: &mut Context) {
        self.sending.pump(ctx, &self.core, &self.membership, &mut self.copies);
    }

    /// What a comparison of states needs.
    pub(crate) fn participant(&mut self) -> rounds::Participant<'_> {
        let Self { apply, broken, core, histories, membership, log, .. } = self;
        rounds::Participant { apply, broken, core, histories, membership, epoch: log.epoch }
    }
}

fn params(options: &ShardOptions, members: &[NodeId]) -> Result<Params, NotStarted> {
    let limits = &options.limits;
    let limits = raft::Limits {
        inflight_messages_max: limits.inflight_messages.try_into().unwrap_or(u16::MAX),
        inflight_entries_max: limits.inflight_entries.try_into().unwrap_or(u32::MAX),
        slice_entries_max: limits.entries_per_message.try_into().unwrap_or(u32::MAX),
        keep_entries: limits.snapshot_keep_entries,
        // The driver retains the log for transfers, since that is bounded by bytes.
        keep_entries_transfer: limits.snapshot_keep_entries,
        reads_max: limits.group_reads.try_into().unwrap_or(u32::MAX),
    };
    Params::new(members, limits).map_err(Into::into)
}
