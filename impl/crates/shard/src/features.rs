//! The protocol features of each peer, from its last hello. A frame that an older release does not
//! know would close the connection, which all groups share.

use crate::{
    context::Context,
    intake::Intake,
    io::{Operation, Request},
};
use roadstead_base::response::Rejection;
use roadstead_spec::{
    GroupId, NodeId,
    wire::body::{
        FEATURE_CONTRACTS, FEATURE_EPOCHS, FEATURE_EXACT_LIMITS, FEATURE_FORMAT_3, FEATURE_RESTORE,
        FEATURE_USERS, Numbered,
    },
};
use std::collections::{BTreeMap, BTreeSet};

/// Features whose commands can enter a log before all members were met.
const ASSUMED: [u64; 2] = [FEATURE_USERS, FEATURE_FORMAT_3];

/// See the [module](self).
#[derive(Debug, Default)]
pub(crate) struct Features {
    pub(crate) announced: BTreeMap<NodeId, u64>,
    /// Peers that ran release 0.1 when an earlier start of this node met them last.
    pub(crate) met_as_0_1: BTreeSet<NodeId>,
    /// Peers that lacked [`FEATURE_FORMAT_3`] when an earlier start of this node met them last.
    pub(crate) met_before_format_3: BTreeSet<NodeId>,
    /// An offline restore has created the cluster, so a peer that was not met is not old either.
    pub(crate) is_restored_cluster: bool,
    /// Peers that were reported as too old to replicate to.
    reported: BTreeSet<NodeId>,
}

impl Features {
    /// Whether the peer's last hello had a feature.
    pub(crate) fn has(&self, peer: NodeId, feature: u64) -> bool {
        self.announced.get(&peer).is_some_and(|features| features & feature != 0)
    }

    /// Whether the peer's last hello was without a feature.
    pub(crate) fn lacks(&self, peer: NodeId, feature: u64) -> bool {
        self.announced.get(&peer).is_some_and(|features| features & feature == 0)
    }

    /// The same, over restarts of this node: a member that is down will apply the log, too.
    pub(crate) fn may_lack(&self, peer: NodeId, features: u64) -> bool {
        let announced = self.announced.get(&peer).copied();
        let announced = announced.or_else(|| self.met_as_0_1.contains(&peer).then_some(0));
        let announced = announced
            .or_else(|| self.met_before_format_3.contains(&peer).then_some(!FEATURE_FORMAT_3));
        announced.is_some_and(|announced| features & !announced != 0)
    }

    /// Whether a peer is too old to join these members. Once none of them lacks a feature, the log
    /// may hold commands that need it.
    pub(crate) fn bars(&self, peer: NodeId, members: &[NodeId]) -> bool {
        ASSUMED.into_iter().any(|feature| {
            self.may_lack(peer, feature) && !members.iter().any(|it| self.may_lack(*it, feature))
        })
    }

    /// The features that a log may require, although the peer's last hello was without them.
    pub(crate) fn missing_for_log(&self, peer: NodeId) -> u64 {
        ASSUMED.into_iter().filter(|it| self.lacks(peer, *it)).fold(0, |all, it| all | it)
    }

    /// Logs, once per peer, that a group is not replicated to it because of its release.
    pub(crate) fn report_too_old(&mut self, group: GroupId, peer: NodeId) {
        if self.reported.insert(peer) {
            tracing::error!(
                %group, %peer,
                "not replicating to a member whose release cannot apply this group's log; upgrade it"
            );
        }
    }

    /// Whether [`Self::may_lack`] is reliable for this peer.
    pub(crate) fn is_known(&self, peer: NodeId) -> bool {
        self.is_restored_cluster
            || self.announced.contains_key(&peer)
            || self.met_as_0_1.contains(&peer)
    }
}

impl Intake {
    /// Rejects a command that a member's release does not know.
    pub(crate) fn too_new(
        &self,
        ctx: &Context,
        request: &Request,
        members: impl Iterator<Item = NodeId>,
    ) -> Option<Rejection> {
        let required = match &request.operation {
            Operation::Query { .. } => 0,
            write @ Operation::Numbered(bytes)
                if Numbered::split(bytes).is_ok_and(|it| it.1.is_some()) =>
            {
                FEATURE_EPOCHS | self.classifier.required_features(write.for_machine())
            }
            write => self.classifier.required_features(write.for_machine()),
        };
        if required == 0 {
            return None;
        }
        // A member that was not met may run release 0.2. No client depends on these features, so
        // that is reason enough to do without them.
        let optional = required & (FEATURE_EXACT_LIMITS | FEATURE_RESTORE | FEATURE_CONTRACTS);
        let is_doubtful = |member| optional != 0 && !ctx.peers.features.is_known(member);
        let old = members.filter(|member| *member != ctx.options.node).find(|member| {
            ctx.peers.features.may_lack(*member, required) || is_doubtful(*member)
        })?;
        if required & FEATURE_RESTORE != 0 && !ctx.peers.features.may_lack(old, required) {
            return Some(Rejection::Malformed(format!(
                "node {old} has not connected, so its version is unknown; a restore requires all \
                 members to be running"
            )));
        }
        Some(too_old(old))
    }
}

/// The rejection of a command that a node's release does not know.
pub(crate) fn too_old(node: NodeId) -> Rejection {
    Rejection::Malformed(format!(
        "node {node} runs a release that does not support this command; upgrade it and start it, \
         then try again (docs/operate/upgrade.md)"
    ))
}
