//! Raft on disks that run full: who accepts writes, who appends, who leads. Only messages are
//! dropped, as a network may, and only elections are put off, so nothing here can harm safety.

use super::core::Core;
use crate::{classifier::Classifier, context::Context, space::Space, tail::Tail};
use roadstead_base::response::Rejection;
use roadstead_spec::{
    NodeId,
    raft::{Event, Message, Slice},
    wire::{
        Lane,
        body::{NoSpace, PayloadSpan},
    },
};
use roadstead_store::space::Room;

/// A leader without room steps down after this long: by then it knows who else has none. Longer
/// than the longest time between two checks of the disk.
const STEP_DOWN_AFTER_MS: u64 = 2_000;

/// Why the leader rejects a write. A command that frees space may use the first half of the
/// reserve; otherwise a disk that is full of the groups' own data would stay so. So may a renewal.
pub(super) fn rejects_write(
    ctx: &Context,
    core: &Core,
    classifier: Classifier,
    command: &[u8],
) -> Option<Rejection> {
    if ctx.space.room() == Room::Tight && classifier.may_use_reserve(command) {
        lacks_quorum(ctx, core)
    } else {
        rejects_writes(ctx, core)
    }
}

/// Why the leader rejects ordinary writes: its own disk runs full, or so many others are full that
/// nothing would be committed.
pub(super) fn rejects_writes(ctx: &Context, core: &Core) -> Option<Rejection> {
    let own = ctx.space.is_short().then_some(Rejection::NoSpace { node: ctx.options.node });
    own.or_else(|| lacks_quorum(ctx, core))
}

fn lacks_quorum(ctx: &Context, core: &Core) -> Option<Rejection> {
    if !ctx.space.has_reports() {
        return None;
    }
    let is_full = |id| ctx.space.is_full_at(id, ctx.now);
    let node = core.config().voters().find(|id| is_full(*id))?;
    (!core.config().is_quorum(|id| !is_full(id))).then_some(Rejection::NoSpace { node })
}

/// Whether a follower drops a message because it brings commands and the disk is full. A new
/// leader's no-op is accepted: it is small, and reads wait for it.
pub(crate) fn drops(space: &Space, message: &Message, spans: &[PayloadSpan]) -> bool {
    space.room() == Room::Full
        && matches!(message, Message::AppendEntries { .. })
        && spans.iter().any(|span| span.kind.is_command())
}

/// Whether `to` would drop this append, so that the leader need not send it.
pub(super) fn would_drop(ctx: &Context, tail: &Tail, to: NodeId, slice: &Slice) -> bool {
    let has_no_command = || {
        let entries = tail.range(slice.prev.index.next(), slice.last);
        entries.is_some_and(|mut entries| entries.all(|entry| !entry.kind.is_command()))
    };
    !slice.is_empty() && ctx.space.is_full_at(to, ctx.now) && !has_no_command()
}

/// Answers a heartbeat with a report if this disk runs full.
pub(super) fn report(ctx: &mut Context, core: &Core, leader: NodeId) {
    if ctx.space.is_short() {
        let report = NoSpace { appends: ctx.space.room() > Room::Full };
        ctx.net.send(leader, Lane::Control, |out| report.encode(&core.route(leader), out));
    }
}

/// A leader whose disk runs full steps down if a quorum of others has room, so that the group
/// accepts writes again.
pub(super) fn step_down(ctx: &Context, core: &Core) -> Option<Event> {
    let has_room = |id| ctx.net.links.contains(&id) && !ctx.space.is_short_at(id, ctx.now);
    let is_due = core.leads() && ctx.space.is_short_for(ctx.now, STEP_DOWN_AFTER_MS);
    (is_due && core.config().is_quorum(has_room)).then(|| {
        roadstead_base::group_info!(
            group = %core.group,
            "the disk is almost full; giving up leadership, because a quorum of other members has \
             free space"
        );
        Event::DiskStalled
    })
}
