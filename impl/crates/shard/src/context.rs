//! The state that all groups of a shard share during a turn (one iteration of the event loop).

mod network;
mod numbers;
mod quotas;
mod reports;
mod requests;

pub(crate) use network::Network;
pub(crate) use numbers::Numbers;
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
    outgoing::encoded,
    quiet::Sleepers,
    signing::check::Lent,
    space::Space,
    timers::{Millis, Timers},
    trace::Keeper,
    transfers::Transfers,
};
use roadstead_base::{
    answer::Answer,
    outcome::Outcome,
    response::{Rejection, Response},
};
use roadstead_spec::{
    GroupId, Index, NodeId, Term,
    outbox::Action,
    raft::Effect,
    wire::{
        Lane,
        body::{ForwardResponse, PayloadSpan, Route},
    },
};
use roadstead_store::{Entry, pool::Pool};
use std::time::Duration;

/// Shared by the groups of a shard; lent to the group that is being stepped.
pub(crate) struct Context {
    pub(crate) options: ShardOptions,
    pub(crate) now: Millis,
    pub(crate) out: Outputs,
    pub(crate) timers: Timers,
    /// When the commit notices of Raft leaders are due. Most are cancelled before.
    pub(crate) notices: Timers,
    pub(crate) net: Network,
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
    pub(crate) numbers: Numbers,
}

impl Context {
    pub(crate) fn new(options: ShardOptions, seed: u64) -> Self {
        Self {
            records: Keeper::new(options.traced),
            net: Network::new(options.node, options.boot),
            sleepers: Sleepers::default(),
            salt: u128::from(seed) << 64 | u128::from(options.boot) << 32,
            options,
            now: Millis(0),
            out: Outputs::default(),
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
            numbers: Numbers::new(seed),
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

    /// Something is wrong: the last records are to be kept permanently. Of several in one turn the
    /// first counts.
    pub(crate) fn dump(&mut self, reason: impl FnOnce() -> String) {
        if self.out.dump.is_none() {
            self.out.dump = self.records.dump(reason());
        }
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
        if let ReplyTo::Local(token) = reply {
            self.requests.finish_local(token);
            if let Some(reason) = outcome.reason() {
                self.out.reasons.insert(token, reason);
            }
            return self.out.local.push((token, outcome.into()));
        }
        let (from, reason) = (self.options.node, outcome.reason());
        let response = Response::from(outcome).that_travels();
        match reply {
            ReplyTo::Local(_) | ReplyTo::Nobody => {}
            ReplyTo::Legacy { conn, number } => self.net.legacy.reply(conn, number, &response),
            ReplyTo::Client { conn, request } => {
                let response = response.as_wire(&self.options.addresses);
                encoded(response.encode_from(leader, from, group, request, self.out.client(conn)));
            }
            ReplyTo::Peer { node, boot, request, incarnation } => {
                let route = Route { from, to: node, group, incarnation };
                // Without this turn's frames: many answers at once are no sign of a slow link.
                let room = self.net.bulk_room.get(&node).copied().unwrap_or(usize::MAX);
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
                encoded(answer.encode_with_term(&route, term, self.net.frames.to(node, lane)));
            }
        }
    }
}
