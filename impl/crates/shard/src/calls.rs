//! The node's calls about requests: its own, those of its peers, and the last ones before it ends.

use crate::{
    Shard,
    forwards::Hop,
    io::{Origin, PeerCall, ReplyTo, Request},
    timers::Millis,
};
use bytes::Bytes;
use roadstead_base::{
    frame::ConnId,
    response::{Rejection, Response},
};
use roadstead_spec::{GroupId, Index, Term, wire::body::Relay};
use roadstead_store::prefix::Local;
use std::time::Duration;

impl Shard {
    /// The client on this connection has shown a certificate. `prefix` gives the first bytes of the
    /// commands that name its user.
    pub fn certify(&mut self, conn: ConnId, prefix: impl FnOnce() -> Bytes) {
        self.ctx.requests.certified.insert(conn, prefix);
    }

    /// Limits the answer to the local query with this token. Call it before submitting the query.
    pub fn limit_answer(&mut self, token: u64, bytes_max: u64) {
        self.ctx.requests.queries.limits.insert(token, bytes_max);
    }

    /// Hands a request to this node's member of a group, or to a peer.
    /// A stale read is one about the member that is asked, and never goes on to the leader.
    pub fn request_as_node(
        &mut self,
        now: Millis,
        via: Option<Hop>,
        group: GroupId,
        request: Request,
    ) {
        self.ctx.now = now;
        if let Some(hop) = via {
            let own =
                self.groups.slot(group).filter(|it| !it.is_removed()).map(|it| it.key.incarnation);
            if let Err(rejection) = self.ctx.relay(hop, (group, own), &request, Index(0)) {
                self.ctx.reject(group, request.reply, rejection);
            }
            return;
        }
        if let ReplyTo::Local(token) = request.reply {
            self.ctx.requests.own_requests.insert(token);
        }
        self.requests().request(Origin::Node, group, request);
    }

    /// Responds to a peer's call, with the next turn.
    pub fn respond(&mut self, call: PeerCall, response: Response) {
        self.ctx.reply(call.group, call.reply, response);
    }

    /// The questions that peers have put to this node since the last call.
    pub fn take_surveys(&mut self) -> Vec<(ReplyTo, Bytes)> {
        std::mem::take(&mut self.arrivals.surveys)
    }

    /// Answers one of them, with the next turn.
    pub fn answer_survey(&mut self, reply: ReplyTo, answer: Option<Bytes>) {
        let unknown = || {
            Response::Rejected(Rejection::Malformed(
                "unsupported status query from a peer".to_owned(),
            ))
        };
        let answered = |answer| Response::Answered { applied: Index(0), term: Term(0), answer };
        self.ctx.reply(Relay::USERS, reply, answer.map_or_else(unknown, answered));
    }

    /// The replicas that lack something that they have acknowledged or served, or may do so.
    pub fn behind_their_clients(&mut self) -> Vec<Local> {
        let requests = &self.ctx.requests;
        let acknowledging = self.groups.slots.iter_mut().flatten().filter_map(|slot| {
            let floor = slot.running()?.member_mut().intake().floor(requests, Index(0));
            (floor > Index(0)).then_some(slot.key.local)
        });
        acknowledging.chain(requests.crashed.replicas()).collect()
    }

    /// The node is about to end: it transfers the groups that it leads, for at most `timeout`, and
    /// then refuses requests. What has begun goes on.
    pub fn end(&mut self, now: Millis, timeout: Duration) {
        self.ctx.now = now;
        self.shutdown.begin(&mut self.ctx, timeout);
    }

    /// Tells a node that ends whether its fronts have accepted calls that are not answered yet.
    pub fn set_has_calls(&mut self, has_calls: bool) {
        self.shutdown.set_has_calls(has_calls);
    }

    /// Whether a node that ends may do so now: nobody waits for anything, and whoever asked lately
    /// was told to ask another one.
    pub fn has_ended(&self) -> bool {
        self.shutdown.has_ended(&self.ctx, &self.groups)
    }
}
