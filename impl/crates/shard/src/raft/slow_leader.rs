//! A leader hands over when its disk is much slower than a quorum of its followers', or when its
//! state machine is stuck. It answers a write only after it has applied it, and applies only what
//! its own disk holds, so all writes of the group would wait for it.

use super::{Replica, core::Core, leadership};
use crate::{
    context::Context, disk::Times, progress::Progress, slowness::Slowness, timers::Millis,
};
use roadstead_spec::{Index, priority::successor, raft::Event};

/// A proposal whose way is timed.
#[derive(Clone, Copy, Debug)]
struct Sample {
    index: Index,
    proposed: Millis,
    /// When it was committed without the leader's own disk.
    committed: Option<Millis>,
}

impl Sample {
    fn times(self, now: Millis) -> Option<Times> {
        let others_ms = self.committed?.since(self.proposed);
        Some(Times { own_ms: now.since(self.proposed), others_ms })
    }
}

/// What a leader has seen in its term.
#[derive(Debug, Default)]
pub(super) struct SlowLeader {
    elected: Millis,
    /// When it last tried to hand over.
    tried: Millis,
    /// The oldest proposal that is timed, and the newest, which follows it.
    oldest: Option<Sample>,
    newest: Option<Sample>,
    slowness: Slowness,
}

impl SlowLeader {
    pub(super) fn new(now: Millis) -> Self {
        Self { elected: now, ..Self::default() }
    }

    /// After each step of the leader. `has_appended`: the log has grown in it.
    pub(super) fn after_step(&mut self, ctx: &Context, core: &Core, has_appended: bool) {
        let Some(leader) = core.state.as_leader() else { return };
        if has_appended {
            let sample =
                Sample { index: core.state.log.last(), proposed: ctx.now, committed: None };
            *if self.oldest.is_none() { &mut self.oldest } else { &mut self.newest } = Some(sample);
        }
        while let Some(durable) = self.oldest.take_if(|it| it.index <= leader.durable) {
            self.slowness.record(&ctx.options, durable.times(ctx.now));
            self.oldest = self.newest.take();
        }
        for sample in self.oldest.iter_mut().chain(&mut self.newest) {
            if sample.index <= core.state.commit {
                sample.committed.get_or_insert(ctx.now);
            }
        }
    }

    /// The event that begins the transfer, if one is due and somebody can take over.
    pub(super) fn tick(
        &mut self,
        ctx: &mut Context,
        core: &Core,
        apply: &Progress,
    ) -> Option<Event> {
        core.state.as_leader().filter(|leader| leader.heir.is_none())?;
        let why = if self.slowness.check(ctx, self.oldest.and_then(|it| it.times(ctx.now))) {
            "this node's disk is much slower than those of a quorum"
        } else if self.is_stuck(ctx, apply) {
            "this node's state machine is stuck"
        } else {
            return None;
        };
        let to = leadership::furthest_target(ctx, core)?;
        roadstead_base::group_warn!(group = %core.group, %to, "transferring leadership: {why}");
        *self = Self { tried: ctx.now, ..Self::new(self.elected) };
        Some(leadership::transfer(core, to))
    }

    /// A machine that was stuck before the election is probably so on all members.
    fn is_stuck(&self, ctx: &Context, apply: &Progress) -> bool {
        let timeout = ctx.options.timers.request_timeout.as_millis() as u64;
        let since = apply.silent_since().filter(|since| *since >= self.elected);
        since.is_some_and(|since| ctx.now.since(since.max(self.tried)) >= timeout)
    }
}

impl Replica {
    /// Begins a transfer because of [this node's disk](crate::disk), if the followers are a quorum
    /// without it: otherwise the election would wait for that disk. Returns whether it did.
    pub(crate) fn resign(&mut self, ctx: &mut Context) -> bool {
        let core = &self.core;
        if core.state.as_leader().is_none_or(|leader| leader.heir.is_some()) {
            return false;
        }
        let fit = Vec::from_iter(leadership::candidates(ctx, core));
        let is_quorum = core.config().is_quorum(|id| fit.iter().any(|it| it.node == id));
        let Some(to) = successor(fit.into_iter()).filter(|_| is_quorum) else { return false };
        self.step(ctx, leadership::transfer(&self.core, to));
        true
    }
}
