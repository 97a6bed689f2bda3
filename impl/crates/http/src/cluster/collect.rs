//! Asks all nodes over the peer links, and builds a [`Survey`] from their responses.

use crate::error::ApiError;
use futures_util::future::join_all;
use roadstead_api::{
    catalog::{Head, Progress},
    health::{Diagnostics, add_catalog},
    overview::NodeState,
    types::PeerState,
};
use roadstead_env::rt::time::{Instant, timeout};
use roadstead_node::{Handle, NoReport, NodeReport};
use roadstead_shard::Summary;
use roadstead_spec::{
    GroupId, NodeId,
    cluster::{
        Intent, Presence,
        health::{NodeFacts, Survey, Verdict, health},
    },
};
use std::{collections::BTreeSet, time::Duration};

/// Why a node's state is unknown.
const LEGACY: &str = "the node uses NuRaft's header, so it cannot report its status to peers";
const LATE: &str = "the node is connected, but did not respond in time";
const CUT_OFF: &str =
    "the node is reachable from other nodes, but not from the node that you queried";
const CONTROLLER_TIMEOUT: Duration = Duration::from_secs(1);

pub(super) struct Responses {
    pub(super) own: u32,
    /// Ascending by id.
    pub(super) nodes: Vec<Heard>,
    progress: Option<Progress>,
}

/// One node in a survey.
pub(super) struct Heard {
    pub(super) id: u32,
    pub(super) addr: String,
    pub(super) state: NodeState,
    pub(super) reason: Option<String>,
    /// From an earlier survey unless the node is up.
    pub(super) said: Option<Said>,
}

pub(super) struct Said {
    pub(super) at: Instant,
    pub(super) node: NodeReport,
    /// Ascending by id.
    pub(super) groups: Vec<Summary>,
    pub(super) diagnostics: Option<Diagnostics>,
}

impl Heard {
    fn fresh(&self) -> Option<&Said> {
        self.said.as_ref().filter(|_| self.state == NodeState::Up)
    }
}

impl Responses {
    /// Asks all nodes at once.
    pub(super) async fn collect<F: Future<Output = Result<Vec<Summary>, NoReport>>>(
        handle: &Handle,
        groups: impl Fn(Option<NodeId>) -> F,
    ) -> Result<Self, ApiError> {
        let status = handle.status().await.ok_or_else(ApiError::ending)?;
        let own = (status.node, status.listen, true, None);
        let peers = status.peers.into_iter();
        let all = peers.map(|it| (it.id, it.addr, it.state == PeerState::Connected, it.reason));
        let asked = all.chain([own]).map(|(id, addr, is_connected, reason)| {
            let peer = (id != status.node).then_some(NodeId(id));
            let groups = groups(peer);
            let said = async move {
                let (node, groups) =
                    (handle.internal().surveys().node_report(peer).await?, groups.await?);
                let diagnostics = handle.internal().diagnostics(peer).await;
                Ok(Said { at: Instant::now(), node, groups, diagnostics })
            };
            async move {
                let said: Result<Said, NoReport> = said.await;
                let (state, reason) = match &said {
                    Ok(_) => (NodeState::Up, None),
                    Err(_) if !is_connected => (NodeState::Down, reason),
                    Err(NoReport::NotAsked) => (NodeState::Unknown, Some(LEGACY.to_owned())),
                    Err(NoReport::Unanswered) => (NodeState::Unknown, Some(LATE.to_owned())),
                };
                Heard { id, addr, state, reason, said: said.ok() }
            }
        });
        let mut nodes = join_all(asked).await;
        nodes.sort_unstable_by_key(|it| it.id);
        believe_other_links(&mut nodes);
        Ok(Self { own: status.node, nodes, progress: None })
    }

    pub(super) async fn ask_controller(&mut self, handle: &Handle) {
        let knows = |it: &Heard| Some(it.fresh()?.diagnostics.as_ref()?.knows_controller());
        if self.nodes.iter().any(|it| knows(it) == Some(true)) {
            let all = GroupId::DEFAULT..=GroupId::new(i32::MAX).unwrap_or_default();
            let progress = handle.cluster_progress(all, CONTROLLER_TIMEOUT);
            self.progress = timeout(CONTROLLER_TIMEOUT, progress).await.ok().and_then(Result::ok);
        }
    }

    /// With this node's copy of the catalog, which needs no quorum.
    pub(super) fn judge(&self, handle: &Handle, only: Option<GroupId>) -> (Survey, Verdict) {
        let head = handle.internal().with_catalog(|it| it.head).unwrap_or_default();
        let mut survey = survey(&self.nodes, head, self.progress.clone());
        survey.only = only;
        let verdict = (handle.internal().with_catalog(|it| health(Some(&it.intent), &survey)))
            .unwrap_or_else(|| {
                health(handle.has_catalog().then(Intent::default).as_ref(), &survey)
            });
        (survey, verdict)
    }
}

pub(super) fn survey(nodes: &[Heard], head: Head, progress: Option<Progress>) -> Survey {
    let mut survey = Survey::default();
    survey.is_from_one_node = true;
    add_catalog(&mut survey, head, progress);
    for heard in nodes {
        let presence = match heard.state {
            NodeState::Up => Presence::Up,
            NodeState::Unknown => Presence::Silent,
            NodeState::Down => Presence::Down,
        };
        let (id, mut node) = (NodeId(heard.id), NodeFacts::new(presence, heard.addr.clone()));
        node.reason.clone_from(&heard.reason);
        if let Some(said) = &heard.said {
            (node.zone, node.resources) = (said.node.zone.clone(), said.node.resources());
            add_summaries(&mut survey, id, &said.groups);
        }
        survey.nodes.insert(id, node);
        let Some(said) = heard.fresh() else { continue };
        survey.alarms.extend(said.node.alarms.iter().map(|it| {
            ((NodeId(it.node), it.kind.clone(), it.group.and_then(GroupId::new)), it.reason.clone())
        }));
        said.diagnostics.iter().for_each(|it| it.add_to(&mut survey, id));
    }
    survey
}

pub(super) fn add_summaries(survey: &mut Survey, node: NodeId, summaries: &[Summary]) {
    for (id, it) in summaries.iter().filter_map(|it| Some((GroupId::new(it.id)?, it))) {
        survey.replicas.entry(id).or_default().push(it.facts(node));
    }
}

/// A node is not down just because the one that asks does not reach it.
pub(super) fn believe_other_links(nodes: &mut [Heard]) {
    let reached = nodes.iter().filter_map(Heard::fresh).flat_map(|it| &it.node.connected);
    let reached: BTreeSet<u32> = reached.copied().collect();
    for node in nodes.iter_mut().filter(|it| it.state == NodeState::Down) {
        if reached.contains(&node.id) {
            (node.state, node.reason) = (NodeState::Unknown, Some(CUT_OFF.to_owned()));
        }
    }
}

pub(super) fn keep_earlier_answers(nodes: &mut [Heard], before: Vec<Heard>) {
    for Heard { id, said, .. } in before {
        if let Some(node) = nodes.iter_mut().find(|it| it.id == id && it.said.is_none()) {
            node.said = said;
        }
    }
}
