//! What each group must achieve at the end of a run, within a bound, on all nodes that are not
//! faulty for good.

use super::{
    clients::{Clients, Sent},
    cluster::Cluster,
    liveness::Ending,
    plan::{Micros, SECOND},
    tally::{Check, Excuse},
};
use roadstead::{
    api::types::{GroupState, Role},
    service::kv::{self, Answer, LEASE_TTL_MIN, LeaseRequest, PutRequest, RangeRequest, Request},
};
use roadstead_shard::{Operation, Response};
use roadstead_spec::{GroupId, NodeId, wire::body::Consistency};
use std::collections::BTreeSet;

/// Time for some elections, and a snapshot where one is needed.
pub(super) const BOUND: Micros = 30 * SECOND;

/// How often a condition is polled.
pub(super) const POLL: Micros = SECOND / 4;

const LEASED_KEY: &str = "leased";

impl Cluster {
    /// The nodes that must serve a group.
    pub(super) fn servers(&self, group: GroupId) -> Vec<NodeId> {
        let mut nodes = self.plan.members();
        nodes.retain(|&id| {
            let runs = self.status(id, group).is_some_and(|it| it.state == GroupState::Running);
            // Only operators can approve its new key.
            let lacks_key = self.plan.pbft_groups.contains(&group)
                && self.plan.forgets(id)
                && !self.plan.has_epochs;
            !self.is_faulty(id) && (runs || (self.peek(id).damaged.is_none() && !lacks_key))
        });
        nodes
    }

    /// Runs until `is_done`, and returns whether that happened. Otherwise the run has failed with
    /// `what`, or the disks show that the group needs an operator.
    pub(super) fn require(
        &mut self,
        group: GroupId,
        what: &str,
        mut is_done: impl FnMut(&mut Self) -> bool,
    ) -> bool {
        while self.evidence.broken.is_none() && !self.waiting.contains(&group) {
            if is_done(self) {
                return true;
            } else if self.now <= self.deadline {
                self.note_faulty_quorums();
                self.run(self.now + POLL);
            } else if let Some(excuse) = self.may_wait(group) {
                self.tally.excuse(excuse);
                self.waiting.insert(group);
                self.deadline = self.now + BOUND;
            } else if let Some(until) = self.needed_faulty.remove(&group) {
                self.deadline = self.deadline.max(until + BOUND);
            } else {
                let (seconds, states) = (BOUND / SECOND, self.states(group));
                self.violated(None, format!("within {seconds} s group {group} {what}:{states}"));
            }
        }
        false
    }

    /// A quorum that needs a faulty node may still make slow progress, and replace that node. The
    /// bound applies only from then on, to whichever requirement is open by that time.
    fn note_faulty_quorums(&mut self) {
        for group in &self.plan.groups {
            if self.plan.ending == Ending::Permanent
                && self.may_wait(*group) == Some(Excuse::NoQuorum)
            {
                self.needed_faulty.insert(*group, self.now);
            }
        }
    }

    fn may_wait(&self, id: GroupId) -> Option<Excuse> {
        let group = self.oracle.group(id)?;
        let was_healthy = self.tally.decisions(Check::Failover) > 0;
        let lacks_quorum =
            !was_healthy && group.disks.need_operator(&self.servers(id), self.plan.nodes as usize);
        (lacks_quorum.then_some(Excuse::NoQuorum))
            .or_else(|| group.is_forked().then_some(Excuse::TwoHistories))
    }

    /// Everything that is required before the members' data is compared.
    pub(super) fn make_progress(&mut self) {
        let (groups, heals) = (self.plan.groups.clone(), self.plan.ending == Ending::Heals);
        // A request would wake a group that has gone to sleep too early.
        for &group in groups.iter().filter(|_| !heals) {
            let done = self.require(group, "did not catch up by itself", |it| it.caught_up(group));
            self.tally.decide(Check::CatchUp, done.into());
        }
        for &group in &groups {
            let what = "did not finish its change of members (I-V4)";
            self.require(group, what, |it| !it.restore_members().contains(&group));
        }
        self.reach_each_other();
        for &group in &groups {
            let write = |it: &mut Clients, node, _| it.write_once(node, group);
            self.serve(group, ("accepted no write", Check::LastWrite), 1, write);
        }
        for &group in &groups {
            self.require(group, "did not become the same on all members", |it| it.is_even(group));
        }
    }

    /// Repeats `count` requests through each server until each has succeeded.
    pub(super) fn serve(
        &mut self,
        group: GroupId,
        (what, check): (&str, Check),
        count: u64,
        request: impl Fn(&mut Clients, NodeId, u64) -> Sent,
    ) {
        let nodes = self.servers(group).into_iter();
        let mut open = Vec::from_iter(nodes.flat_map(|id| (0..count).map(move |it| (id, it, 0))));
        let all = open.len();
        self.require(group, &format!("{what} through some member"), |it| {
            let servers = it.servers(group);
            open.retain(|(node, _, token)| {
                !it.clients.succeeded.contains(token) && servers.contains(node)
            });
            for (node, number, token) in &mut open {
                if !it.clients.is_pending(*token) {
                    let sent = request(&mut it.clients, *node, *number);
                    *token = sent.token;
                    it.ask(sent);
                }
            }
            open.is_empty()
        });
        self.tally.decide(check, (all - open.len()) as u64);
    }

    /// Whether the members that must serve have applied what any of them knows to be committed.
    fn caught_up(&self, group: GroupId) -> bool {
        let servers = self.servers(group);
        let all = servers.iter().filter_map(|id| self.status(*id, group));
        let Some(newest) = all.max_by_key(|it| it.commit) else { return true };
        let members = servers.iter().filter(|id| newest.members.contains(&id.0));
        let needs_key = |id| self.plan.has_epochs && self.plan.forgets(id);
        members
            .filter(|id| !needs_key(**id))
            .all(|id| self.status(*id, group).is_some_and(|it| it.applied == newest.commit))
    }

    /// Whether all servers have applied as much, with nothing under way.
    fn is_even(&self, group: GroupId) -> bool {
        let position = |id| {
            let status = self.status(id, group).filter(|it| it.state == GroupState::Running)?;
            // A liar can talk one member out of a view that goes on without it. That one learns
            // what is committed, and keeps its own end of the log until the next view.
            let is_out = self.plan.liar.is_some() && status.role == Role::Candidate;
            (status.applied == status.commit && (is_out || status.last == status.commit))
                .then_some(status.applied)
        };
        let positions = BTreeSet::from_iter(self.servers(group).into_iter().map(position));
        positions.len() == 1 && !positions.contains(&None)
    }

    /// Puts a key with a short lease, which nobody renews.
    pub(super) fn expire_lease(&mut self, group: GroupId) {
        let grant = Request::Lease(LeaseRequest::Grant { id: 1, ttl: LEASE_TTL_MIN + 2 });
        let put = Request::Put(PutRequest { lease: 1, ..PutRequest::new(LEASED_KEY, "") });
        self.require(group, "granted no lease", |it| {
            it.call(group, Operation::Write(grant.encode()));
            it.call(group, Operation::Write(put.encode())).is_some()
        });
        let done = self.require(group, "did not expire a lease", |it| {
            // A stale read does not wake the group.
            let bytes = Request::Range(RangeRequest::key(LEASED_KEY)).encode();
            let found = it.call(group, Operation::Query { bytes, consistency: Consistency::Stale });
            matches!(found, Some(kv::Response::Range(range)) if range.count == 0)
        });
        self.tally.decide(Check::LeaseExpiry, done.into());
    }

    /// Sends a request to the first server, and waits for its outcome.
    fn call(&mut self, group: GroupId, operation: Operation) -> Option<kv::Response> {
        self.probed.clear();
        self.probe(*self.servers(group).first()?, group, operation);
        while self.probed.is_empty() && self.now <= self.deadline {
            self.run(self.now + POLL / 10);
        }
        match self.probed.pop()?.1 {
            Response::Committed { answer, .. } | Response::Answered { answer, .. } => {
                kv::decode::<Answer>(&answer).ok()?.ok()
            }
            _ => None,
        }
    }

    pub(super) fn states(&self, group: GroupId) -> String {
        let state = |id| match self.status(id, group) {
            None if self.peek(id).life.is_none() => "down".to_owned(),
            None if self.inspect(id, |_| Some(())).is_none() => "starting".to_owned(),
            None => "no replica".to_owned(),
            Some(it) => format!(
                "{:?} {:?} in {}, leader {:?}, last {}@{}, commit {}, applied {}, members {}; {}",
                it.state,
                it.role,
                it.epoch,
                it.leader,
                it.last,
                it.last_epoch,
                it.commit,
                it.applied,
                it.configuration.map_or_else(|| format!("{:?}", it.members), |it| it.text),
                it.unavailable.unwrap_or_default()
            ),
        };
        let mark = |id| if self.is_faulty(id) { " (faulty)" } else { "" };
        let line = |id| format!("\n    node {id}{}: {}", mark(id), state(id));
        self.plan.members().into_iter().map(line).collect()
    }
}
