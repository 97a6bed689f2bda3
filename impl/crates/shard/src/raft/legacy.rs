//! NuRaft's special cases in Raft's driver: messages that travel by the [legacy](crate::legacy)
//! header.

use super::core::Core;
use crate::{
    context::{Context, Network},
    legacy::answer_order::is_legacy_round,
    timers::Millis,
};
use roadstead_base::response::Rejection;
use roadstead_spec::{
    EntryId, GroupId, Index, NodeId,
    raft::Message,
    wire::{
        Lane,
        body::{EntryKind, SnapshotAnswer, SnapshotChunk},
        legacy::{
            NulFree, Server,
            translate::{Asked, Ends, Standing, snapshot_probe},
        },
    },
};

/// What every version 0 answer says about the log.
pub(crate) fn standing(core: &Core, receives_snapshot: bool) -> Standing {
    Standing { last: core.state.log.last(), receives_snapshot }
}

/// Gives a message to the version 0 request that it answers; false if none waits for it.
pub(crate) fn answer(
    net: &mut Network,
    core: &Core,
    receives_snapshot: bool,
    to: NodeId,
    message: &Message,
) -> bool {
    core.group == GroupId::DEFAULT
        && net.legacy.is_asked()
        && net.legacy.answer(to, message, standing(core, receives_snapshot))
}

/// The same for the answer to a chunk of a snapshot.
pub(crate) fn answer_chunk(
    net: &mut Network,
    core: &Core,
    receives_snapshot: bool,
    to: NodeId,
    answer: &SnapshotAnswer,
) -> bool {
    core.group == GroupId::DEFAULT
        && net.legacy.answer_chunk(to, answer, standing(core, receives_snapshot))
}

/// Whether a message that [`answer`] did not take is for a version 0 connection that has closed.
pub(crate) fn is_orphan(message: &Message) -> bool {
    matches!(message, Message::AppendEntriesResponse { round, .. } if is_legacy_round(*round))
}

/// Sends a request of the core. Other messages answer version 1 requests, and are dropped.
pub(crate) fn send<'a>(
    now: Millis,
    net: &mut Network,
    to: NodeId,
    message: &Message,
    commit: Index,
    payloads: impl IntoIterator<Item = (EntryKind, &'a [u8])>,
) {
    let is_request = matches!(
        message,
        Message::PreVote { .. }
            | Message::RequestVote { .. }
            | Message::AppendEntries { .. }
            | Message::ReadIndex { .. }
    );
    let ends = Ends::nodes(net.own, to);
    if let Some(asking) = net.legacy.asking(to).filter(|_| is_request) {
        asking.ask(now, |out| Asked::encode(ends, message, commit, payloads, out));
    }
}

/// Sends a chunk of a snapshot. It names the voters, with their addresses as far as they are known.
pub(crate) fn send_chunk(ctx: &mut Context, core: &Core, to: NodeId, chunk: &SnapshotChunk<'_>) {
    let Some(asking) = ctx.net.legacy.asking(to) else { return };
    let server = |member: NodeId| {
        let address = ctx.options.addresses.get(&member).map_or("", String::as_str);
        let endpoint = NulFree::new(address.as_bytes()).unwrap_or_default();
        Server { id: member.0 as i32, endpoint, priority: 1, ..Server::default() }
    };
    let members = core.config().voters().map(server).collect();
    let ends = Ends::nodes(ctx.options.node, to);
    asking.ask(ctx.now, |out| Asked::encode_chunk(ends, chunk, core.state.commit, members, out));
}

/// `to` has finished the snapshot `at`, or needs none: over version 0 it is asked whether its log
/// matches there.
pub(crate) fn probe_snapshot(now: Millis, net: &mut Network, core: &Core, to: NodeId, at: EntryId) {
    if net.legacy.carries(core.group, to)
        && let Some(probe) = snapshot_probe(&core.state, at)
        && let Some(asking) = net.legacy.asking(to)
    {
        asking.outdate();
        send(now, net, to, &probe, core.state.commit, []);
    }
}

/// Forwards a write of group 0. Returns the lane that it counts for, or why there is no room.
pub(crate) fn forward(
    ctx: &mut Context,
    to: NodeId,
    number: u64,
    command: &[u8],
) -> Result<Lane, &'static str> {
    // The connection has a bound of its own, and no bulk lane.
    let lane = ctx.requests.forwarded.lane_for(
        &ctx.options.limits,
        GroupId::DEFAULT,
        command.len(),
        usize::MAX,
        || false,
    )?;
    let ends = Ends::nodes(ctx.options.node, to);
    let encode = |out: &mut Vec<u8>| Asked::encode_write(ends, number, command, out);
    if ctx.net.legacy.asking(to).is_some_and(|asking| asking.ask(ctx.now, encode)) {
        return Ok(lane);
    }
    Err("too many pending requests on the connection to the leader, which uses the legacy header")
}

/// Whether a new leader's no-op must be empty. The legacy header carries no other, and group 0 may
/// be switched to it for as long as it has its founders.
pub(crate) fn needs_empty_noop(core: &Core) -> bool {
    core.group == GroupId::DEFAULT && core.has_founders() && core.config().members().count() > 1
}

/// The rejection of a group that has no leader, and reaches no quorum because members speak the
/// legacy header, which cannot carry it.
pub(crate) fn blocks_quorum(net: &Network, core: &Core) -> Option<Rejection> {
    if core.state.leader().is_some() || net.legacy.can_carry(core.group) {
        return None;
    }
    let legacy = Vec::from_iter(core.config().voters().filter(|id| net.legacy.speaks_legacy(*id)));
    let is_lost = !core.config().is_quorum(|id| id == core.state.id || net.links.contains(&id));
    (is_lost && !legacy.is_empty()).then(|| Rejection::peer_is_legacy(&legacy))
}
