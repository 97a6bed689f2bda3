//! Tracks requests outside their groups: those that wait for a peer or for the applier.

use super::Context;
use crate::{
    answers::AnswerLanes,
    certified::Certified,
    crashed::Crashed,
    forwards::{Forwarded, Forwards, Hop},
    io::{Operation, Request},
    outgoing::encoded,
    pending::PendingQuery,
    queries::Queries,
    relayed::RelayedWrites,
};
use roadstead_applier::{GroupKey, QueryId};
use roadstead_base::response::Rejection;
use roadstead_spec::{
    GroupId, Incarnation, Index,
    wire::{
        Lane,
        body::{self, Purpose, Relay, Route, Routing},
    },
};
use std::collections::BTreeSet;

#[derive(Default)]
pub(crate) struct Requests {
    /// Native clients with a certificate.
    pub(crate) certified: Certified,
    /// Requests that wait for another member's answer.
    pub(crate) forwarded: Forwards,
    pub(crate) relayed: RelayedWrites,
    pub(crate) crashed: Crashed,
    /// Answers to what other members have forwarded.
    pub(super) answers: AnswerLanes,
    /// Queries that the applier runs.
    pub(crate) queries: Queries,
    /// The tokens of this node's own requests that wait. Their queries are no load of clients.
    pub(crate) own_requests: BTreeSet<u64>,
}

impl Requests {
    /// A request from this process has been answered.
    pub(super) fn finish_local(&mut self, token: u64) {
        self.own_requests.remove(&token);
        self.queries.limits.remove(&token);
    }

    /// Whether no request waits for the applier or for a peer.
    pub(crate) fn is_idle(&self) -> bool {
        self.queries.is_empty() && self.forwarded.is_idle()
    }
}

impl Context {
    /// Hands a request to a peer. An answer from before `floor` is refused.
    pub(crate) fn relay(
        &mut self,
        Hop { peer: to, kind, purpose, is_renewal }: Hop,
        (group, incarnation): (GroupId, Option<Incarnation>),
        request: &Request,
        floor: Index,
    ) -> Result<(), Rejection> {
        if !self.net.links.contains(&to) {
            return Err(Rejection::NoSuchGroup);
        }
        let operation = match &request.operation {
            Operation::Write(command) => body::Operation::Write(command),
            Operation::Numbered(command) if purpose.is_some() => body::Operation::Numbered(command),
            Operation::Numbered(_) => return Err(Rejection::Unnumbered),
            Operation::Query { bytes, consistency } => {
                body::Operation::Query { bytes, consistency: *consistency }
            }
        };
        let (number, bytes, room) =
            (self.numbers.next(), request.bytes(), self.net.bulk_room_left(to));
        let (forwarded, limits) = (&self.requests.forwarded, &self.options.limits);
        let lane = forwarded.lane_for(limits, group, bytes, room, || is_renewal);
        // Credits must arrive in order, and their stream's window bounds them.
        let is_credit = matches!(purpose, Some(Purpose::Changes { .. }));
        let lane = if is_credit { Lane::Control } else { lane.map_err(Rejection::Busy)? };
        let Request { reply, deadline, .. } = *request;
        let timeout_ms = deadline.since(self.now).try_into().unwrap_or(u32::MAX);
        let relay =
            Relay { origin_boot: self.options.boot, request: number, timeout_ms, operation };
        let route = Route { from: self.options.node, to, group, incarnation: Relay::INCARNATION };
        let out = self.net.frames.to(to, lane);
        encoded(match purpose {
            Some(it) => relay.encode_routed(kind, Routing::new(it, incarnation), &route, out),
            None => relay.encode_as(kind, &route, out),
        });
        let is_query = matches!(request.operation, Operation::Query { .. });
        self.requests.forwarded.insert(
            number,
            Forwarded { to, lane, bytes, reply, group, deadline, is_query, is_credit, floor },
        );
        Ok(())
    }

    /// Gives a query to the applier, which runs it behind the applies that came before it.
    pub(crate) fn run_query(&mut self, key: GroupKey, query: PendingQuery) {
        let id = QueryId(self.numbers.next());
        self.out.job(key, self.requests.queries.begin(id, key.local, query));
    }
}
