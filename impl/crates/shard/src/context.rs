//! The state that all groups of a shard share during a turn (one iteration of the event loop).

mod peers;
mod quotas;
mod reports;
mod requests;

pub(crate) use peers::PeerNodes;
pub(crate) use quotas::Quotas;
pub(crate) use reports::Reports;
pub use reports::{Counters, Latencies};
pub(crate) use requests::Requests;

use crate::{
    answers,
    forwards::Forwarded,
    io::{Outputs, ReplyTo},
    leadership::Leadership,
    options::ShardOptions,
    outgoing::{Outgoing, encoded},
    quiet::Sleepers,
    signing::check::Lent,
    space::Space,
    timers::{Millis, Timers},
    trace::Keeper,
    transfers::Transfers,
};
use rand::{RngExt, SeedableRng, rngs::StdRng};
use roadstead_applier::TransferId;
use roadstead_base::{
    answer::Answer,
    outcome::Outcome,
    response::{Rejection, Response},
};
use roadstead_spec::{
    GroupId, Index, NodeId, Term,
    outbox::Action,
    raft::{Effect, ReadId},
    wire::{
        Lane,
        body::{ForwardResponse, PayloadSpan, Route},
    },
};
use roadstead_store::{Entry, pool::Pool};
use std::{ops::RangeInclusive, time::Duration};

/// Shared by the groups of a shard; lent to the group that is being stepped.
pub(crate) struct Context {
    pub(crate) options: ShardOptions,
    pub(crate) now: Millis,
    pub(crate) out: Outputs,
    pub(crate) frames: Outgoing,
    pub(crate) timers: Timers,
    /// When the commit notices of Raft leaders are due. Most are cancelled before.
    pub(crate) notices: Timers,
    pub(crate) peers: PeerNodes,
    pub(crate) quotas: Quotas,
    pub(crate) requests: Requests,
    pub(crate) leadership: Leadership,
    pub(crate) reports: Reports,
    pub(crate) sleepers: Sleepers,
    /// For the keys of PBFT members that have lost data. It differs with each start and each loss.
    pub(crate) salt: u128,
    pub(crate) transfers: Transfers,
    pub(crate) checks: Lent,
    /// Room on the disks.
    pub(crate) space: Space,
    pub(crate) disk: crate::disk::Disk,
    /// Reused between steps, so that a step allocates nothing.
    pub(crate) effects: Vec<Effect>,
    pub(crate) actions: Vec<Action>,
    pub(crate) spans: Vec<PayloadSpan>,
    pub(crate) entry_lists: Pool<Entry>,
    pub(crate) answer_lists: Pool<(Index, Answer)>,
    /// Records what happens.
    pub(crate) records: Keeper,
    rng: StdRng,
    numbers: u64,
}

/// The top bit stays clear so that numbers never wrap, and the low half numbers snapshot transfers.
const FIRST_NUMBER_MASK: u64 = 0x7fff_ffff << 32;

impl Context {
    pub(crate) fn new(options: ShardOptions, seed: u64) -> Self {
        Self {
            records: Keeper::new(options.traced),
            peers: PeerNodes::new(options.node, options.boot),
            sleepers: Sleepers::default(),
            salt: u128::from(seed) << 64 | u128::from(options.boot) << 32,
            options,
            now: Millis(0),
            out: Outputs::default(),
            frames: Outgoing::default(),
            timers: Timers::default(),
            notices: Timers::default(),
            quotas: Quotas::default(),
            requests: Requests::default(),
            leadership: Leadership::default(),
            reports: Reports::default(),
            transfers: Transfers::default(),
            checks: Lent::default(),
            space: Space::default(),
            disk: Default::default(),
            effects: Vec::new(),
            actions: Vec::new(),
            spans: Vec::new(),
            entry_lists: Pool::default(),
            answer_lists: Pool::default(),
            rng: StdRng::seed_from_u64(seed),
            numbers: seed & FIRST_NUMBER_MASK,
        }
    }

    pub(crate) fn election_ms(&self) -> u64 {
        self.options.election_ms()
    }

    pub(crate) fn heartbeat_ms(&self) -> u64 {
        self.options.heartbeat_ms()
    }

    /// See [`Space::log_bytes_kept`].
    pub(crate) fn log_bytes_kept(&self) -> u64 {
        self.space.log_bytes_kept(self.now, &self.options.limits)
    }

    /// The shortest silence after which a leader may be gone.
    pub(crate) fn shortest_wait(&self) -> u64 {
        self.election_ms() + self.leadership.pace.extra_wait()
    }

    /// How long something has lasted that began at `since`, for [`Latencies`].
    pub(crate) fn lasted(&self, since: Millis) -> Duration {
        Duration::from_millis(self.now.since(since) + 1)
    }

    /// A number that was not used before with this boot count. A restored copy of the data directory
    /// repeats that count, and must not take the responses to an earlier process's requests, so each
    /// process counts from a random number.
    pub(crate) fn number(&mut self) -> u64 {
        self.numbers += 1;
        self.numbers
    }

    /// A new name under which the applier stages a snapshot. The sender's name will not do: an
    /// aborted transfer may begin again, and a late `Staged` would then install deleted data.
    pub(crate) fn staging_id(&mut self, sender: NodeId) -> TransferId {
        TransferId { sender, number: self.number() }
    }

    /// Something is wrong: the last records are to be kept permanently. Of several in one turn the
    /// first counts.
    pub(crate) fn dump(&mut self, reason: impl FnOnce() -> String) {
        if self.out.dump.is_none() {
            self.out.dump = self.records.dump(reason());
        }
    }

    /// Whether bulk data may go to `peer` now, or would only wait in memory.
    pub(crate) fn has_bulk_room(&self, peer: NodeId) -> bool {
        self.bulk_room_left(peer) > 0
    }

    /// Bytes of bulk data that may still go to `peer` with this turn.
    pub(crate) fn bulk_room_left(&self, peer: NodeId) -> usize {
        let room = self.quotas.bulk_room.get(&peer);
        room.map_or(usize::MAX, |room| room.saturating_sub(self.frames.bulk_bytes(peer)))
    }

    /// A read id that was never used before.
    pub(crate) fn read_id(&mut self) -> ReadId {
        ReadId { node: self.options.node, boot: self.options.boot, number: self.number() }
    }

    /// A number that the seed decides.
    pub(crate) fn random(&mut self, range: RangeInclusive<u64>) -> u64 {
        self.rng.random_range(range)
    }

    /// Stops waiting for the answers to such forwarded requests. The outcome of a write is then
    /// unknown, so it is abandoned only at its deadline or with its connection. A query has had no
    /// effect, so its client may ask again.
    pub(crate) fn abandon_forwarded(&mut self, is_such: impl Fn(&Forwarded) -> bool) {
        for number in self.requests.forwarded.find(is_such) {
            let Some(asked) = self.requests.forwarded.remove(number) else { continue };
            let unknown = |why: &str| Response::Unknown { why: why.into() };
            let response = match (asked.is_query, asked.deadline <= self.now) {
                (false, true) => unknown("the leader did not respond before the deadline"),
                (false, false) => unknown("the connection to the leader was lost"),
                (true, true) => Response::Rejected(Rejection::DeadlineExceeded),
                (true, false) => Response::Rejected(Rejection::NotLeader { leader: None }),
            };
            self.reply(asked.group, asked.reply, response);
        }
    }

    /// Answers a request that had no effect.
    pub(crate) fn reject(&mut self, group: GroupId, reply: ReplyTo, rejection: Rejection) {
        self.reply(group, reply, Response::Rejected(rejection));
    }

    /// Answers a request.
    pub(crate) fn reply(&mut self, group: GroupId, reply: ReplyTo, outcome: impl Into<Outcome>) {
        self.reply_from(None, group, reply, outcome.into());
    }

    /// The same, and tells a native client the `leader` that its request was forwarded to.
    pub(crate) fn reply_from(
        &mut self,
        leader: Option<NodeId>,
        group: GroupId,
        reply: ReplyTo,
        outcome: Outcome,
    ) {
        self.reports.counters.unknown +=
            u64::from(matches!(outcome, Outcome::Plain(Response::Unknown { .. })));
        let ReplyTo::Local(token) = reply else {
            return self.send_reply(leader, group, reply, outcome);
        };
        self.requests.finish_local(token);
        if let Some(reason) = outcome.reason() {
            self.out.reasons.insert(token, reason);
        }
        self.out.local.push((token, outcome.into()));
    }

    fn send_reply(
        &mut self,
        leader: Option<NodeId>,
        group: GroupId,
        reply: ReplyTo,
        outcome: Outcome,
    ) {
        let (from, reason) = (self.options.node, outcome.reason());
        let response = Response::from(outcome).that_travels();
        match reply {
            ReplyTo::Local(_) | ReplyTo::Nobody => {}
            ReplyTo::Legacy { conn, number } => self.peers.legacy.reply(conn, number, &response),
            ReplyTo::Client { conn, request } => {
                let response = response.as_wire(&self.options.addresses);
                encoded(response.encode_from(leader, from, group, request, self.out.client(conn)));
            }
            ReplyTo::Peer { node, boot, request, incarnation } => {
                let route = Route { from, to: node, group, incarnation };
                // Without this turn's frames: many answers at once are no sign of a slow link.
                let room = self.quotas.bulk_room.get(&node).copied().unwrap_or(usize::MAX);
                let (limits, bytes) = (&self.options.limits, response.answer_bytes());
                let lanes = &mut self.requests.answers;
                let (response, lane) =
                    match lanes.lane_for(self.now, limits, (node, group), bytes, room) {
                        Some(lane) => (response, lane),
                        None => (answers::left_out(bytes), Lane::Control),
                    };
                let term = match (&response, reason) {
                    (Response::Answered { term, .. }, _) => *term,
                    (_, Some(reason)) => Term(reason.code().into()),
                    _ => Term(0),
                };
                let outcome = response.as_wire(&self.options.addresses);
                let answer = ForwardResponse { origin_boot: boot, request, outcome };
                encoded(answer.encode_with_term(&route, term, self.frames.to(node, lane)));
            }
        }
    }
}
