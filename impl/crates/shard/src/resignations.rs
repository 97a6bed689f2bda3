//! Gives up the groups that a node leads, a few with each tick, while its [disk](crate::disk) is
//! slow or full.

use crate::{
    context::Context,
    groups::Groups,
    pace::LOOKS_MAX,
    slot::{Phase, Running},
};
use roadstead_spec::priority::Backoff;
use roadstead_store::{Completion, Local, space::Room};
use std::collections::BTreeMap;

/// Election timeouts before a group is given up again, at first. An attempt may stop writes for one.
const RETRY_TIMEOUTS: u64 = 4;
/// How long the disk must have been full. Compacting the logs may free it.
const FULL_MS: u64 = 2_000;
/// Groups that a node gives up with one tick. Each costs the other nodes an election.
pub(crate) const RESIGNATIONS_MAX: usize = 40;

/// See the [module](self).
#[derive(Debug, Default)]
pub(crate) struct Resignations {
    /// Where the pass over the groups goes on.
    next_place: usize,
    retries: BTreeMap<Local, Backoff>,
}

impl Resignations {
    /// Once per tick.
    pub(crate) fn tick(&mut self, ctx: &mut Context, groups: &mut Groups) {
        ctx.disk.tick(ctx.now, &ctx.options, |Completion { local, incarnation, .. }| {
            groups.slot_at(local).is_some_and(|it| matches!(it.phase, Phase::Running(_)))
                && groups.is_current(local, incarnation)
        });
        let (space, now) = (&ctx.space, ctx.now);
        space.report_if_full(&mut ctx.net);
        let is_full = space.room() == Room::Full && space.is_short_for(now, FULL_MS);
        if ctx.disk.is_slow() || is_full {
            self.resign_some(ctx, groups);
        } else {
            self.retries.clear();
        }
    }

    fn resign_some(&mut self, ctx: &mut Context, groups: &mut Groups) {
        let (mut places, mut begun) = (groups.places_from(self.next_place, LOOKS_MAX).0, 0);
        while begun < RESIGNATIONS_MAX
            && let Some(local) = places.next().map(|place| Local(place as u32))
        {
            if self.retries.get(&local).is_some_and(|it| !it.is_over(ctx.now.0)) {
                continue;
            }
            groups.with_running(ctx, local, |running, ctx| {
                let resigns = match running {
                    // On a full disk its groups are awake, and step down if others have space.
                    Running::Raft(replica) => ctx.disk.is_slow() && replica.resign(ctx),
                    Running::Pbft(replica) => replica.resign(ctx),
                };
                if resigns {
                    begun += 1;
                    let pause = RETRY_TIMEOUTS * ctx.election_ms();
                    self.retries.entry(local).or_default().begin(ctx.now.0, pause);
                }
            });
        }
        self.next_place = if places.start < groups.places() { places.start } else { 0 };
    }
}
