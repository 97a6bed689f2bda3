//! Leadership transfer, by the rules of [`roadstead_spec::pbft::transfer`].

use super::{
    Replica, checkpoints::Checkpoints, core::Core, laggards::Laggards, log::Log, peers::Peers,
    view_change_timer::ViewChangeTimer,
};
use crate::{
    context::Context, leadership::NotPassedOn, member::Member, signing::signer::Statement,
};
use roadstead_spec::{
    NodeId,
    pbft::{
        Paper, Rules, View,
        transfer::{self, Clock, Transfers},
    },
    wire::body::{PbftBody, Signature},
};

/// Election timeouts for which a checkpoint may be overdue. Each view restarts the wait for one, so
/// faulty primaries could otherwise avoid it with transfers that are within the rate limit.
const OVERDUE_TIMEOUTS: u64 = 30;

/// The transfers that a member knows of, and what decides whether another may begin.
pub(super) struct Transferring<'a> {
    leadership: &'a mut Transfers,
    core: &'a Core,
    log: &'a Log,
    peers: &'a Peers,
    laggards: &'a Laggards,
    timer: &'a ViewChangeTimer,
    checkpoints: &'a Checkpoints,
}

impl Replica {
    /// See [`crate::Shard::pass_on`].
    pub(crate) fn pass_on(&mut self, ctx: &mut Context, to: NodeId) -> Result<(), NotPassedOn> {
        let (core, view) = (&self.core, self.core.view());
        if !core.leads() {
            return Err(NotPassedOn::NotLeader { leader: self.leader() });
        } else if to == core.state.id {
            return Ok(());
        }
        let target = transfer::target(&core.params, view, to).ok_or(NotPassedOn::NoMember(to))?;
        self.transferring().check(ctx, to)?;
        tracing::debug!(group = %self.core.group, %to, "transferring leadership");
        let signature = self.core.signer.sign(&Statement::transfer(view, target));
        self.transferring().on_transfer(ctx, view, target, signature);
        self.settle(ctx);
        Ok(())
    }

    pub(super) const fn transferring(&mut self) -> Transferring<'_> {
        let Self { leadership, core, log, peers, laggards, checkpoints, epoch, .. } = self;
        Transferring { leadership, core, log, peers, laggards, timer: &epoch.timer, checkpoints }
    }
}

impl Transferring<'_> {
    fn check(&self, ctx: &Context, to: NodeId) -> Result<(), NotPassedOn> {
        let Self { core, peers, .. } = self;
        let is_away = |it: &NodeId| !ctx.net.links.contains(it) || peers.absent.contains(it);
        let has_quorum = core.others().filter(|it| !is_away(it)).count() + 1 >= core.quorum();
        let is_ready = core.votes()
            && self.log.is_open()
            && peers.standings.contains_key(&to)
            && !self.laggards.contains(to)
            && !self.owes_checkpoint(ctx)
            && self.leadership.may_begin(self.clock(ctx));
        if let Some(away) = core.others().filter(is_away).find(|it| *it == to || !has_quorum) {
            Err(NotPassedOn::Away(away))
        } else if ctx.space.is_full_at(to, ctx.now) {
            Err(NotPassedOn::Stops(to))
        } else if is_ready {
            Ok(())
        } else {
            Err(NotPassedOn::TooEarly)
        }
    }

    /// A request is forwarded ahead of the complaints, so each member gets it while still in `view`.
    pub(super) fn on_transfer(
        &mut self,
        ctx: &mut Context,
        view: View,
        target: View,
        signature: Signature,
    ) {
        let (core, statement) = (self.core, Statement::transfer(view, target));
        if core.votes()
            && self.leadership.is_new(&core.params, core.view(), view, target)
            && core.signer.has_signed(Paper::primary(&core.params, view), &statement, &signature)
        {
            core.multicast(&mut ctx.net, &PbftBody::Transfer { view, target, signature });
            let (clock, owes_checkpoint) = (self.clock(ctx), self.owes_checkpoint(ctx));
            self.leadership.on_request(&core.state, (view, target), clock, owes_checkpoint);
        }
    }

    fn clock(&self, ctx: &Context) -> Clock {
        Clock::new(ctx.now.0, ctx.election_ms(), self.timer.doublings())
    }

    fn owes_checkpoint(&self, ctx: &Context) -> bool {
        let limit = OVERDUE_TIMEOUTS * ctx.election_ms();
        self.checkpoints.overdue.is_some_and(|since| ctx.now.since(since) >= limit)
    }
}
