//! Tracks requests outside their groups: those that wait for a peer or for the applier.

use crate::{
    answers::AnswerLanes, certified::Certified, crashed::Crashed, forwards::Forwards,
    queries::Queries, relayed::RelayedWrites,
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
