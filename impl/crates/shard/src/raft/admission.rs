//! What a Raft member does with a client's request: reject it, queue it in the [`Intake`], or
//! forward it to the leader. Writes are forwarded by every follower, reads by one that lags.

use super::{core::Core, histories::Histories, legacy, membership::Membership, space};
use crate::{
    context::{Context, Network},
    forwards::{Forwarded, Hop},
    intake::Intake,
    io::{Operation, Origin, ReplyTo, Request},
    lag::Level,
    outgoing::encoded,
    progress::Progress,
};
use roadstead_base::{
    outcome::{Outcome, Reason},
    response::Rejection,
};
use roadstead_spec::{
    Index, NodeId,
    wire::body::{Consistency, Forward, RelayKind},
};
use roadstead_store::space::Room;

/// A group's intake, and what decides whether a request may enter it.
pub(super) struct Admission<'a> {
    pub(super) intake: &'a mut Intake,
    pub(super) core: &'a Core,
    pub(super) membership: &'a Membership,
    pub(super) histories: &'a Histories,
    pub(super) apply: &'a Progress,
    pub(super) lag: Level,
    /// Writes in the log whose outcome is open.
    pub(super) proposed: usize,
    /// Whether the outbox waits for too many writes of the disk.
    pub(super) is_congested: bool,
}

impl Admission<'_> {
    /// Everything that waits is bounded here; what is in the log already is never rejected.
    pub(super) fn request(self, ctx: &mut Context, origin: Origin, mut request: Request) {
        let Self { intake, core, apply, .. } = self;
        let is_stale =
            matches!(request.operation, Operation::Query { consistency: Consistency::Stale, .. });
        let unavailable = (self
            .membership
            .rejection_if_removed(ctx, request.reply)
            .map(Outcome::from))
        .or_else(|| self.histories.disputed_by(core).map(|_| Reason::Disputed.into()))
        .or_else(|| {
            if is_stale { None } else { legacy::blocks_quorum(&ctx.net, core).map(Outcome::from) }
        });
        if let Some(rejection) = unavailable {
            return intake.reject(ctx, request.reply, rejection);
        }
        let invalid = intake.invalid(ctx, &request);
        let is_legacy = |member| ctx.net.legacy.speaks_legacy(member);
        let is_about_itself = is_stale && origin == Origin::Node;
        // A follower with a full disk appends nothing, so it would never reach a read index.
        let is_full = !is_stale && ctx.space.room() == Room::Full && !core.leads();
        let rejection = match &request.operation {
            _ if invalid.is_some() => invalid,
            Operation::Numbered(_) if core.config().voters().any(is_legacy) => {
                Some(Rejection::Unnumbered)
            }
            // A state that is empty or old has no users yet, and would let everybody watch.
            Operation::Query { .. } if is_stale && apply.applied < core.state.hard.held => {
                ctx.reports.counters.busy += 1;
                return intake.reject(ctx, request.reply, Reason::CatchingUp);
            }
            Operation::Query { .. }
                if !is_about_itself
                    && (is_full || self.lag != Level::KeepsUp)
                    && let Some(leader) = reader(&ctx.net, core, self.histories) =>
            {
                let floor = intake.floor(&ctx.requests, apply.given);
                return read_at(ctx, core, leader, &request, floor);
            }
            Operation::Query { .. } if is_full => {
                Some(Rejection::NotLeader { leader: core.state.leader() })
            }
            // A learner never campaigns, so it would keep waiting for a leader that it cannot reach.
            Operation::Query { .. }
                if !is_about_itself
                    && is_cut_off(&ctx.net, core)
                    && !core.config().is_voter(core.state.id)
                    && (!is_stale || ctx.requests.relayed.index(core.group).is_some()) =>
            {
                Some(Rejection::NotLeader { leader: None })
            }
            Operation::Query { bytes, .. } => intake.read_backpressure(ctx, bytes.len()),
            _ if !core.leads() => {
                return forward(ctx, core, self.histories, intake, origin, &request);
            }
            write => space::rejects_write(ctx, core, intake.classifier, write.for_machine())
                .or_else(|| {
                    intake.write_backpressure(
                        ctx,
                        apply,
                        self.proposed,
                        &request,
                        self.is_congested,
                    )
                }),
        };
        let time = |ctx: &Context| {
            ctx.quorum_time(core.group, core.config().voters(), |has| core.config().is_quorum(has))
        };
        let rejection = rejection.or_else(|| intake.stamp(ctx, &mut request, time));
        let cannot_catch_up =
            || ctx.requests.relayed.index(core.group).is_some() && is_cut_off(&ctx.net, core);
        if is_about_itself && (matches!(self.lag, Level::Behind(_)) || cannot_catch_up()) {
            intake.admit_above(None, ctx, request, rejection);
        } else {
            intake.admit(ctx, request, rejection);
        }
    }
}

fn is_cut_off(net: &Network, core: &Core) -> bool {
    !core.leads() && core.state.leader().is_none_or(|leader| !net.reaches(core.group, leader))
}

/// The leader, if it can answer reads in this member's place.
pub(super) fn reader(net: &Network, core: &Core, histories: &Histories) -> Option<NodeId> {
    histories.trusted_leader(net, core).filter(|leader| !core.leads() && net.links.contains(leader))
}

/// Relays a read of this process to the leader. Others can go there themselves.
fn read_at(ctx: &mut Context, core: &Core, leader: NodeId, request: &Request, floor: Index) {
    let relayed = match request.reply {
        ReplyTo::Local(_) => {
            ctx.relay(Hop::new(leader, RelayKind::Own), (core.group, None), request, floor)
        }
        _ => Err(Rejection::NotLeader { leader: Some(leader) }),
    };
    if let Err(rejection) = relayed {
        ctx.reject(core.group, request.reply, rejection);
    }
}

/// Sends a write of one of our clients to the leader. A write is forwarded once only: two members
/// that each take the other for the leader would send it back and forth.
fn forward(
    ctx: &mut Context,
    core: &Core,
    histories: &Histories,
    intake: &Intake,
    origin: Origin,
    request: &Request,
) {
    let leader = histories.trusted_leader(&ctx.net, core);
    let may_be_forwarded = matches!(request.reply, ReplyTo::Peer { .. } | ReplyTo::Legacy { .. })
        && !matches!(origin, Origin::Peer { may_forward: true, .. });
    let Some(to) = leader.filter(|to| !may_be_forwarded && ctx.net.reaches(core.group, *to)) else {
        return ctx.reject(core.group, request.reply, Rejection::NotLeader { leader });
    };
    if let Err(why) = send_to_leader(ctx, core, intake, to, request) {
        ctx.reports.counters.busy += 1;
        ctx.reject(core.group, request.reply, Rejection::Busy(why));
    }
}

/// Sends a forwarded write, or says why there is no room for it.
fn send_to_leader(
    ctx: &mut Context,
    core: &Core,
    intake: &Intake,
    to: NodeId,
    request: &Request,
) -> Result<(), &'static str> {
    let (group, command) = (core.group, request.operation.payload());
    let (number, bytes) = (ctx.numbers.next(), command.len());
    let Request { reply, deadline, .. } = *request;
    let lane = if ctx.net.legacy.carries(group, to) {
        legacy::forward(ctx, to, number, command)?
    } else {
        let (limits, room) = (&ctx.options.limits, ctx.net.bulk_room_left(to));
        let is_renewal = || intake.is_renewal(request);
        let lane = ctx.requests.forwarded.lane_for(limits, group, bytes, room, is_renewal)?;
        let forward = Forward {
            origin_boot: ctx.options.boot,
            request: number,
            timeout_ms: deadline.since(ctx.now).try_into().unwrap_or(u32::MAX),
            command,
            numbered: matches!(request.operation, Operation::Numbered(_)),
        };
        encoded(forward.encode(&core.route(to), ctx.net.frames.to(to, lane)));
        lane
    };
    let write = Forwarded {
        to,
        lane,
        bytes,
        reply,
        group,
        deadline,
        is_query: false,
        is_credit: false,
        floor: Index(0),
    };
    ctx.requests.forwarded.insert(number, write);
    Ok(())
}
