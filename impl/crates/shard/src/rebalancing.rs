//! Moves the leadership of Raft groups when something changes between nodes.

use crate::{
    context::Context,
    groups::Groups,
    leadership::Back,
    pace::LOOKS_MAX,
    raft::{partitions, priorities},
};
use roadstead_store::prefix::Local;

/// Transfers to one preferred leader that begin with one tick.
const REBALANCED_MAX: usize = 10;

/// Gives peers that have come back the groups that they should lead. This happens once per
/// return, so it does not undo an operator's transfer before the next one.
pub(crate) fn tick(ctx: &mut Context, groups: &mut Groups) {
    let (has_settled, has_news) = (priorities::tick(ctx), partitions::report_links(ctx));
    if has_settled || has_news {
        groups.check_all_sleepers(&mut ctx.sleepers);
    }
    if ctx.leadership.is_stopping {
        return;
    }
    for (peer, back) in ctx.leadership.targets.settled(ctx.now) {
        let (mut places, mut begun) = (groups.places_from(back.next_place, LOOKS_MAX).0, 0);
        while begun < REBALANCED_MAX
            && let Some(place) = places.next()
        {
            groups.with_raft(ctx, Local(place as u32), |replica, ctx| {
                begun += usize::from(replica.hand_back(ctx, peer));
            });
        }
        if places.start < groups.places() {
            ctx.leadership.targets.back.insert(peer, Back { next_place: places.start, ..back });
        } else {
            ctx.leadership.targets.back.remove(&peer);
        }
    }
}
