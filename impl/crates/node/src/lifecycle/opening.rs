//! The event loop's part in `open_group`: gathers the facts, and does what
//! [`roadstead_spec::opening`] decides.

use super::GroupHandler;
use crate::{
    command::{Attempt, Round, Step},
    options::{GroupError, GroupOptions},
    plan,
};
use roadstead_api::types::GroupState;
use roadstead_spec::{
    GroupId, Index, NodeId,
    opening::{Decision, Facts, Identity, Peer},
};
use roadstead_store::Protocol;
use std::{sync::Arc, time::Duration};
use tokio::sync::oneshot;

/// How long after its start a node waits for responses that safety does not need.
const CONNECT_TIME: Duration = Duration::from_secs(2);

impl GroupHandler<'_> {
    /// Begins an attempt, unless another call holds the claim on the id.
    pub(crate) fn begin_attempt(&mut self, attempt: &Attempt) -> Result<bool, GroupError> {
        let (group, claims) = (attempt.options.group, &mut self.waiting.claims);
        if attempt.round.is_none() && claims.get(&group).is_some_and(|it| it.strong_count() > 0) {
            return Ok(false);
        }
        // If the call goes on, a renewed claim or the registry's record takes over in this turn.
        claims.remove(&group);
        if let Some(record) = self.registry.group(group) {
            plan::compare(&attempt.options, record)?;
        }
        Ok(true)
    }

    /// The rest of the attempt, once the node has the caller's factory.
    pub(crate) fn try_open(
        &mut self,
        options: GroupOptions,
        round: Option<Round>,
    ) -> Result<Step, GroupError> {
        let (group, node) = (options.group, self.options.node);
        self.check_service(group, &options.service)?;
        if self.waiting.opening.contains(&group) || self.waiting.added.contains_key(&group) {
            return Ok(Step::Busy(None));
        }
        if self.unclaimed.contains_key(&group) {
            return Ok(self.begin_opening(GroupOptions { is_new: false, ..options }));
        }
        let new = plan::new_group(&options, self.options.cluster);
        let is_pbft = new.protocol == Protocol::Pbft;
        let identity = Identity::new(new.incarnation, new.service, is_pbft);
        let (facts, registry) = (self.facts(new.protocol, round.as_ref()), &self.registry);
        let decision = if let Some(record) = registry.group(group) {
            let Some(status) = self.shard.reports().status(group) else { return Ok(Step::Removed) };
            match status.state {
                GroupState::Running | GroupState::Recovering => {}
                GroupState::Failed { reason } => return Err(GroupError::Failed { group, reason }),
                GroupState::Removing => return Ok(Step::Removed),
            }
            // A pending change of a PBFT group may never get its quorum of approvals.
            let settled = status.configuration.filter(|it| !(is_pbft && it.changing));
            let unlisted = settled.filter(|it| it.index > 0 && !it.names(node.0));
            let Some(configuration) = unlisted else { return Ok(Step::Open) };
            let position = (record.incarnation, Index(configuration.index));
            facts.with_unlisted_replica(node, &new.members, position, is_pbft)
        } else if registry.is_removed(group, new.incarnation) {
            let is_deleted =
                registry.was_deleted(group) && !registry.has_left(group, new.incarnation);
            return Ok(if is_deleted { Step::Deleted } else { Step::Removed });
        } else {
            plan::check_member_list(&options)?;
            if facts.creates(node, &new.members) {
                plan::check_members(self.options, &options)?;
                if !facts.has_lost_data {
                    options.check_new_genesis()?;
                }
            }
            facts.without_replica(node, &new.members, &identity)
        };
        // Responses from before an invitation may not show this node as a member yet.
        match round.filter(|it| it.had_replica == registry.group(group).is_some()) {
            Some(round) => self.carry_out_opening(decision, options, round.claim),
            None => Ok(self.next_round(group, Arc::new(identity), Vec::new())),
        }
    }

    fn facts(&self, protocol: Protocol, round: Option<&Round>) -> Facts {
        let mut facts = Facts::default();
        facts.has_lost_data = self.registry.boots().may_have_held(protocol);
        facts.has_census = self.registry.has_census();
        facts.is_empty = self.registry.groups().next().is_none();
        facts.is_connecting = self.started.elapsed() < CONNECT_TIME;
        for &id in self.options.peers.keys() {
            let mut peer = Peer::default();
            peer.holding = round.and_then(|it| it.responses.get(&id)?.clone());
            peer.was_met = self.registry.peer(id).is_some();
            peer.other_store = self.told.other_stores.get(&id).copied();
            facts.peers.insert(id, peer);
        }
        facts
    }

    fn carry_out_opening(
        &mut self,
        decision: Decision,
        options: GroupOptions,
        claim: Arc<Identity>,
    ) -> Result<Step, GroupError> {
        let group = options.group;
        let refuse = |reason| Err(GroupError::Members { group, reason });
        match decision {
            Decision::Wait(silent) => Ok(self.next_round(group, claim, silent)),
            Decision::Conflict(peer, difference) => refuse(format!(
                "node {peer} already has a group with this id, or is opening one, but with \
                 {difference}; either node may be wrong, so pass the same `GroupOptions` on all \
                 nodes, including nodes that join later"
            )),
            Decision::WrongStore(peer, store) => refuse(format!(
                "this node had a different data directory when node {peer} last saw it; restore \
                 that directory, or if it is lost, stop this node, move the current directory \
                 away, and start with `LauncherBuilder::replaces(0x{store})`"
            )),
            // The caller's `is_new` cannot be true at every start.
            Decision::Create { is_new } => {
                Ok(self.begin_opening(GroupOptions { is_new, ..options }))
            }
            Decision::Member => Ok(Step::Open),
            Decision::Joining => Ok(Step::Joining),
            _ => Ok(Step::Removed),
        }
    }

    fn next_round(&mut self, group: GroupId, claim: Arc<Identity>, silent: Vec<NodeId>) -> Step {
        self.waiting.claims.insert(group, Arc::downgrade(&claim));
        let responses = self.options.peers.keys().map(|&peer| (peer, None)).collect();
        let had_replica = self.registry.group(group).is_some();
        Step::Ask(Round { claim, had_replica, responses }, silent)
    }

    fn begin_opening(&mut self, options: GroupOptions) -> Step {
        let (reply, done) = oneshot::channel();
        self.add(options, None, reply);
        Step::Opening(done)
    }
}
