//! Turns what nodes report into the input of [`roadstead_spec::cluster::health`], and its verdict
//! into words.

mod explain;
mod view;

pub use explain::{Complaint, Explainer, complaints};
pub use view::{GroupView, MemberView, Statuses};

use crate::{
    catalog::{Head, Progress},
    types::{Alarm, GroupState, GroupStatus, NodeStatus, PeerState, PeerStatus, Role},
};
use roadstead_env::clock::unix_time;
use roadstead_spec::{
    GroupId, Incarnation, Index, NodeId, Term,
    cluster::{
        Presence, SharedSettings,
        health::{Fault, MemberState, NodeFacts, ReplicaFacts, Resources, Survey, TenantFacts},
    },
    raft::NodeSet,
};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// `GET /v1/diagnostics`: what the verdict needs from a node, beyond its status.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct Diagnostics {
    /// The version of its copy of the catalog, if the cluster has one.
    pub head: Option<Head>,
    /// Its replicas of catalogs, which the list of groups omits.
    pub catalogs: Vec<GroupStatus>,
    /// Its connections.
    pub peers: Vec<PeerStatus>,
    /// Its alarms.
    pub named_alarms: Vec<Alarm>,
    /// Its disk and certificates.
    pub resources: Resources,
    /// Its replicas that do not serve.
    pub faults: BTreeMap<GroupId, Fault>,
    /// Its default group, if it has one.
    #[serde(rename = "routed")]
    pub default_group: Vec<GroupId>,
    /// See [`Survey::is_open`].
    pub is_open: bool,
    /// Whether it serves clients that have no certificate.
    pub admits_anonymous: bool,
    /// See [`Survey::anonymous`].
    pub anonymous: Vec<GroupId>,
    /// The tenants that have a replica or clients on it.
    pub tenants: BTreeMap<GroupId, TenantFacts>,
    /// See [`Survey::configured`].
    pub configured: SharedSettings,
    /// Its replicas whose own `NOSPACE` alarm is active, ascending.
    pub no_space: Vec<GroupId>,
    /// See [`Survey::recovered`].
    pub recovered: BTreeMap<GroupId, usize>,
    /// See [`Survey::changes`]. Only the leader reports a change.
    pub changes: BTreeMap<GroupId, (u64, NodeSet)>,
}

impl Diagnostics {
    /// Whether it is worth asking the controller, which otherwise takes until a timeout.
    pub fn knows_controller(&self) -> bool {
        self.catalogs.iter().any(|it| it.leader.is_some())
    }

    /// The survey must already have the node, its replicas, and the catalog's id.
    pub fn add_to(&self, survey: &mut Survey, node: NodeId) {
        let catalog = survey.catalog.map(GroupId::get);
        add_replicas(survey, node, self.catalogs.iter().filter(|it| Some(it.id) == catalog));
        add_alarms(survey, &self.named_alarms);
        survey.nodes.entry(node).and_modify(|it| {
            (it.resources, it.broken_links) = (self.resources, broken_links(&self.peers));
        });
        for (id, &fault) in &self.faults {
            let replicas = survey.replicas.get_mut(id).into_iter().flatten();
            for replica in replicas.filter(|it| it.node == node) {
                if replica.fault.is_none_or(|it| it == Fault::Rejecting && fault.closes_group()) {
                    replica.fault = Some(fault);
                }
            }
        }
        survey.default_groups.extend(self.default_group.first());
        survey.is_open |= self.is_open;
        survey.anonymous.extend(&self.anonymous);
        survey.no_space.extend(&self.no_space);
        for (id, facts) in &self.tenants {
            survey.tenants.entry(*id).or_default().insert(node, *facts);
        }
        survey.configured.insert(node, self.configured.clone());
        survey.recovered.extend(&self.recovered);
        survey.changes.extend(self.changes.clone());
    }
}

/// Adds what is known of the catalog.
pub fn add_catalog(survey: &mut Survey, head: Head, progress: Option<Progress>) {
    survey.catalog = (head != Head::default()).then_some(head.lineage.group);
    survey.unix_seconds = unix_time().as_secs();
    if let Some(Progress { now_ms, waiting, tasks, .. }) = progress {
        (survey.controller_ms, survey.waiting, survey.tasks) = (Some(now_ms), waiting, tasks);
    }
}

/// Adds a node's responses to `/v1/status` and `/v1/groups`, which every release has.
pub fn add_status(survey: &mut Survey, status: &NodeStatus, groups: &[GroupStatus]) {
    let (id, mut node) = (NodeId(status.node), NodeFacts::new(Presence::Up, status.listen.clone()));
    (node.zone, node.broken_links) = (status.zone.clone(), broken_links(&status.peers));
    survey.nodes.insert(id, node);
    for peer in &status.peers {
        let down = || NodeFacts::new(Presence::Down, peer.addr.clone());
        let known = survey.nodes.entry(NodeId(peer.id)).or_insert_with(down);
        if known.presence == Presence::Down && peer.state == PeerState::Connected {
            known.presence = Presence::Silent;
        }
    }
    let alarms = status.alarms.iter();
    survey.alarms.extend(alarms.map(|it| ((id, it.kind.clone(), None), it.reason.clone())));
    add_alarms(survey, &status.named_alarms);
    add_replicas(survey, id, groups.iter());
}

fn add_alarms(survey: &mut Survey, alarms: &[Alarm]) {
    for it in alarms {
        let group = it.group.and_then(GroupId::new);
        let key = (NodeId(it.node), it.kind.clone(), group);
        survey.alarms.entry(key).or_insert_with(|| it.reason.clone());
        survey.diverged.extend(group.filter(|_| it.kind == Alarm::CORRUPT && !it.outvoted));
    }
}

fn broken_links(peers: &[PeerStatus]) -> BTreeMap<NodeId, (MemberState, Option<String>)> {
    BTreeMap::from_iter(peers.iter().filter_map(|peer| {
        let state = match peer.state {
            PeerState::Connected => return None,
            PeerState::Connecting => MemberState::Unreachable,
            PeerState::Refused => MemberState::Refused,
        };
        Some((NodeId(peer.id), (state, peer.reason.clone())))
    }))
}

fn add_replicas<'a>(survey: &mut Survey, node: NodeId, all: impl Iterator<Item = &'a GroupStatus>) {
    for status in all {
        let Some(id) = GroupId::new(status.id) else { continue };
        let (mut it, leads) = (ReplicaFacts::default(), status.role == Role::Leader);
        (it.node, it.generation) = (node, status.generation);
        it.incarnation = Incarnation(u64::from_str_radix(&status.incarnation, 16).unwrap_or(0));
        it.is_pbft = status.consensus_protocol == "pbft";
        it.voters = status.members.iter().copied().map(NodeId).collect();
        it.leader = status.leader.map(NodeId).filter(|leader| leads || *leader != node);
        (it.term, it.commit) = (Term(status.epoch), Index(status.commit));
        it.has_equivocation = !status.equivocations.is_empty();
        let reason = status.unavailable.clone();
        (it.fault, it.reason) = match &status.state {
            GroupState::Running => {
                ((leads && reason.is_some()).then_some(Fault::Rejecting), reason)
            }
            GroupState::Recovering => (Some(Fault::Recovering), reason),
            GroupState::Failed { reason } => (Some(Fault::Failed), Some(reason.clone())),
            GroupState::Removing => (Some(Fault::Removed), Some("it is being removed".to_owned())),
        };
        survey.replicas.entry(id).or_default().push(it);
    }
}
