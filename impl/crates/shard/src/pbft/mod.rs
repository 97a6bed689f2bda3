//! A replica of a PBFT group: the driver around [`roadstead_spec::pbft`].
//!
//! The core decides, and sees only digests. The driver signs and verifies messages, keeps the
//! entries, and runs the timers. Each field of `Replica` is a part that owns its state: a part
//! reads the core, borrows the few other parts that it needs, and returns an event where the core
//! must be stepped. Three modules connect the parts: `member` for the shard's calls, `receive` for
//! frames, and `step` for the core's effects.
//!
//! **Architecture Invariant:** the core receives no message that its sender has not signed.
//! Unsigned frames (fetches, status messages) change nothing but what is sent to whom.

mod apply;
mod batcher;
mod bundles;
mod catch_up;
pub mod chain;
mod checkpoints;
mod clients;
mod core;
mod deferred;
pub mod epochs;
mod evidence;
mod fetch_server;
mod fetch_timer;
mod laggards;
mod leadership;
mod log;
mod member;
mod peers;
mod quiet;
mod read_index;
mod receive;
mod record;
mod reminders;
pub mod restored;
mod send;
mod slow_primary;
mod sources;
mod state_sender;
mod state_transfer;
mod step;
#[cfg(test)]
mod tests;
mod time;
mod view_change_timer;
mod votes;

pub use crate::signing::{batch, check, signer};

/// Alias of [`signer`].
pub mod seal {
    pub use crate::signing::signer::{Signer as Seal, Statement};
}

use self::{
    core::Core,
    epochs::{EpochState, Membership},
    log::Log,
};
use crate::{
    context::Context, halt::NotStarted, intake::Intake, lag::Lag, member::Opening,
    progress::Progress, signing::signer::Statement,
};
use roadstead_applier::{GroupKey, StateEpoch};
use roadstead_base::epochs::Epoch;
use roadstead_spec::{
    EntryId, Index, NodeId, Term,
    outbox::Outbox,
    pbft::{
        self, Hard, Limits, Message, Paper, Params, Position, Rules, State,
        epoch::{self, Roster},
    },
    raft::{Effect, HardState},
    trace::PbftFact,
};
use roadstead_store::GroupRecord;
use std::sync::Arc;

/// Batches that may be uncommitted at once: the paper's high water mark. Part of the protocol.
const OPEN_BATCHES_MAX: u16 = 8;

/// This node's member of a running PBFT group.
pub(crate) struct Replica {
    pub(crate) core: Core,
    outbox: Outbox<Message>,
    log: Log,
    apply: Progress,
    /// Where the state machine's data lies.
    state_epoch: StateEpoch,
    epoch: EpochState,
    clients: clients::Clients,
    peers: peers::Peers,
    laggards: laggards::Laggards,
    slow_primary: slow_primary::SlowPrimary,
    leadership: pbft::transfer::Transfers,
    lag: Lag,
    checkpoints: checkpoints::Checkpoints,
    fetch_server: fetch_server::FetchServer,
    state_receiver: state_transfer::StateReceiver,
    expiries: time::Expiries,
    membership: Membership,
    /// What the state machine begins with, for invitations.
    genesis: String,
    /// Why the group must stop.
    broken: Option<String>,
}

impl Replica {
    /// Recovers the member from its disk. Its state machine has applied entries through `applied`.
    pub(crate) fn begin(
        ctx: &mut Context,
        record: &GroupRecord,
        key: GroupKey,
        opening: Opening,
        applied: EntryId,
    ) -> Result<Self, NotStarted> {
        let Opening { recovered, size, classifier, estimator, epoch } = opening;
        let (node, group, hard) = (ctx.options.node, record.group, recovered.hard);
        let keys = ctx.options.keys.as_ref().ok_or(NotStarted::NoKey)?;
        let new_salt = (hard != HardState::new(hard.term, hard.vote)).then_some(ctx.salt);
        let membership =
            Membership::recover(recovered.kept.members.as_deref(), keys, record, new_salt)?;
        let signer = membership.signer(keys, node, u64::MAX);
        let params = params(&signer.epoch().members)?;
        let log = Log::recover(key, &recovered, size, applied.index, signer.epoch().number)?;
        let signer = Arc::new(signer.behind(log.record.base));
        let state = recover(node, hard, &log, signer.epoch())?;
        // Only after the last error: a group that fails to start releases nothing.
        ctx.quotas.tail_bytes += log.tail.bytes();
        let core = Core {
            group,
            key,
            params,
            state,
            signer,
            learners: Vec::new(),
            timed: classifier.timed,
        };
        core.trace(&mut ctx.records, || PbftFact::Recovered {
            params: Box::new(core.params.clone()),
            state: Box::new(core.state.clone()),
            applied,
        });
        let intake = Intake::new(group, key, classifier, estimator);
        let mut replica = Self {
            epoch: EpochState::new(ctx.now, &core, &recovered.kept.entries),
            slow_primary: Default::default(),
            leadership: Default::default(),
            lag: Lag::default(),
            peers: peers::Peers::at_start(&core),
            core,
            outbox: Outbox::new(applied.index),
            log,
            apply: Progress::from(applied),
            state_epoch: epoch,
            clients: clients::Clients { intake, bundles: Default::default(), epoch: None },
            laggards: Default::default(),
            checkpoints: checkpoints::Checkpoints::new(recovered.base),
            fetch_server: Default::default(),
            state_receiver: Default::default(),
            expiries: Default::default(),
            membership,
            genesis: record.genesis.clone(),
            broken: None,
        };
        replica.reconfiguration().trace_entered(&mut ctx.records);
        if new_salt.is_some() {
            replica.give_up_key(ctx);
        }
        replica.resume(ctx);
        Ok(replica)
    }

    /// Takes up what was under way before the restart.
    fn resume(&mut self, ctx: &mut Context) {
        let (core, record) = (&self.core, &self.log.record);
        if let Some(proof) = record.commits.clone().filter(|(it, _)| core.counts(it.view)) {
            self.epoch.catch_up.want_committed(core, proof.0.at);
            self.epoch.votes.recover(proof);
        }
        let prepare =
            Statement::of(&Message::Prepare { view: record.lock.view, at: record.lock.at });
        if !self.membership.is_confirmed
            && core.signer.count(&prepare, &record.votes) >= core.quorum()
        {
            self.confirm_founders(&mut ctx.out, &mut ctx.records);
        }
        evidence::prune(&self.core, &self.membership, &mut self.log);
        self.clients.enter_epoch(&self.core, self.apply.applied.index);
        // What was committed need not be agreed on again.
        let (through, mut actions) = (self.log.chain.committed().index, Vec::new());
        self.outbox.accept([Effect::Apply { through }], &mut actions);
        self.execute(ctx, actions, &step::NO_PAYLOAD);
        let state = &self.core.state;
        if !state.hard.entered {
            // It stopped during a view change, and not everybody may have its VIEW-CHANGE.
            let (own, view, lock) = (state.id, state.hard.view, Paper::reports(state));
            self.sending().send(ctx, own, Message::ViewChange { view, lock }, &[]);
        }
        self.start_handover(ctx);
        if let Some(why) = self.reconfiguration().without_seat().filter(|_| self.core.is_member()) {
            roadstead_base::group_warn!(group = %self.core.group, "{why}");
        }
    }

    /// See [`checkpoints::Checkpoints::contradicted_by`].
    pub(crate) fn contradicted_by(&self) -> Option<(Index, Vec<NodeId>)> {
        self.checkpoints.contradicted_by(&self.core)
    }

    fn is_checkpoint_wanted(&self) -> bool {
        self.epoch.state_sender.wants_checkpoint() || self.peers.want_checkpoint()
    }

    /// Stops the group; the shard sees it at the end of its turn.
    fn halt(&mut self, reason: impl Into<String>) {
        self.broken.get_or_insert(reason.into());
    }
}

/// The store keeps a term and a vote for every protocol. Here they are the view, and its primary
/// once this member has entered it. A new group begins in view 1 without a write.
fn stored(params: &Params, hard: Hard) -> HardState {
    HardState::new(hard.view, hard.entered.then(|| Paper::primary(params, hard.view)))
}

fn params(members: &Roster) -> Result<Params, NotStarted> {
    let limits = Limits { open_batches_max: OPEN_BATCHES_MAX };
    Params::new(&members.nodes(), limits).map_err(Into::into)
}

fn recover(node: NodeId, stored: HardState, log: &Log, of: &Epoch) -> Result<State, NotStarted> {
    let (lock, committed, last) = (log.record.lock, log.chain.committed(), log.chain.last());
    if (stored.term, last, of.number) == (Term(0), Position::default(), 0) {
        return Ok(pbft::found(node));
    }
    let hard = Hard { view: stored.term, entered: stored.vote.is_some(), lock };
    let hard = epoch::recover(hard, of.number, of.base);
    let ends = if last == committed { Vec::new() } else { vec![last] };
    let state =
        pbft::recover(node, hard, pbft::Log::new(committed, ends), log.chain.committed_view());
    state.map_err(Into::into)
}
