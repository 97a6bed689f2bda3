//! Surveys the routes of all peers.

use super::{record::Claims, rules::Coverage};
use crate::{replicas::Standing, shared::Shared};
use futures_util::future::join_all;
use roadstead_base::api_types::{PeerState, PeerStatus};
use roadstead_node::{Handle, NoReport, PeerRoutes};
use roadstead_spec::NodeId;

#[derive(Default)]
pub(super) struct Survey {
    pub(super) heard: Vec<(NodeId, Claims)>,
    pub(super) coverage: Coverage,
    /// Whether a peer that is connected may yet respond.
    pub(super) is_pending: bool,
}

/// `None` once the node has ended.
pub(super) async fn survey(shared: &Shared) -> Option<Survey> {
    let (handle, mut survey) = (&shared.handle, Survey::default());
    let peers = handle.status().await?.peers;
    let responses = join_all(peers.iter().map(|peer| ask(handle, peer))).await;
    // The peers that have said all they can: those with NuRaft's header cannot name their routes.
    let mut reached = Vec::new();
    for (peer, response) in peers.iter().zip(responses) {
        let (node, is_connected) = (NodeId(peer.id), peer.state == PeerState::Connected);
        if is_connected && response != Err(NoReport::Unanswered) {
            reached.push(peer.id);
        }
        if let Ok(claims) = response {
            survey.heard.push((node, claims));
        } else {
            survey.coverage.silent.get_or_insert(node);
            survey.is_pending |= is_connected;
        }
    }
    // A sole voter leads before it has dialled anybody.
    let is_early = shared.handle.internal().is_dialling() && reached.is_empty();
    survey.coverage.in_contact =
        shared.is_unconfirmed() && !is_early && reaches_a_leader(shared, &reached).await;
    survey.coverage.faulty = faulty(shared).await;
    Some(survey)
}

/// Whether a routed group is led by one of these peers, or by this node with one of them or alone.
async fn reaches_a_leader(shared: &Shared, reached: &[u32]) -> bool {
    for group in shared.all_groups().unwrap_or_default() {
        let Ok(Standing { leader: Some(leader), voters, .. }) = shared.standing(group).await else {
            continue;
        };
        let has_follower = voters.len() == 1 || voters.iter().any(|it| reached.contains(it));
        if reached.contains(&leader) || (u64::from(leader) == shared.member_id && has_follower) {
            return true;
        }
    }
    false
}

/// The most faulty members that a routed PBFT group on this node tolerates.
async fn faulty(shared: &Shared) -> usize {
    let groups = join_all(shared.keyspace.groups().map(|it| shared.handle.group(it))).await;
    let pbft = groups.into_iter().flatten().filter(|it| it.consensus_protocol == "pbft");
    pbft.map(|it| it.members.len().saturating_sub(1) / 3).max().unwrap_or(0)
}

async fn ask(handle: &Handle, peer: &PeerStatus) -> Result<Claims, NoReport> {
    if peer.state != PeerState::Connected {
        return Err(NoReport::NotAsked);
    }
    match handle.internal().peer_routes(NodeId(peer.id)).await {
        PeerRoutes::Report(report) if report.is_empty() => Ok(Claims::default()),
        PeerRoutes::Report(report) => Claims::decode(&report).ok_or(NoReport::Unanswered),
        PeerRoutes::NotAsked => Err(NoReport::NotAsked),
        _ => Err(NoReport::Unanswered),
    }
}
