//! Surveys the routes of all peers.

use super::{
    record::Claims,
    rules::{Claim, Coverage},
};
use crate::{replicas::Standing, shared::Shared};
use axum::{
    body::{Body, to_bytes},
    http::{Request, header},
};
use bytes::Bytes;
use futures_util::future::{join, join_all};
use hyper_util::rt::TokioIo;
use roadstead_base::{
    api_types::{PeerState, PeerStatus, RoutedParts},
    hex,
};
use roadstead_net::side_channel;
use roadstead_node::{Handle, NoReport, PeerRoutes};
use roadstead_rt::time::timeout;
use roadstead_spec::{GroupId, NodeId};
use std::time::Duration;

const HTTP_TIMEOUT: Duration = Duration::from_secs(2);
const HTTP_BYTES_MAX: usize = 16 << 20;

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
    // The peers that have said all they can: those before release 0.3 cannot name their routes.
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
    let is_early = shared.handle.is_dialling() && reached.is_empty();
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
    match handle.peer_routes(NodeId(peer.id)).await {
        PeerRoutes::Report(report) if report.is_empty() => Ok(Claims::default()),
        PeerRoutes::Report(report) => Claims::decode(&report).ok_or(NoReport::Unanswered),
        // A port for peers only, as with etcd's flags, does not tell.
        PeerRoutes::Release03 => match timeout(HTTP_TIMEOUT, ask_over_http(handle, peer)).await {
            Ok(claims) => claims.ok_or(NoReport::NotAsked),
            Err(_) => Err(NoReport::Unanswered),
        },
        PeerRoutes::NotAsked => Err(NoReport::NotAsked),
        _ => Err(NoReport::Unanswered),
    }
}

async fn ask_over_http(handle: &Handle, peer: &PeerStatus) -> Option<Claims> {
    let tls = handle.peer_tls().await;
    let stream =
        side_channel::connect(NodeId(peer.id), &peer.addr, tls.as_ref(), HTTP_TIMEOUT).await?;
    let (mut sender, connection) =
        hyper::client::conn::http1::handshake(TokioIo::new(stream)).await.ok()?;
    let request = Request::get("/v1/routes?range=00,00").header(header::HOST, "localhost");
    let request = request.header(header::CONNECTION, "close").body(Body::empty()).ok()?;
    let response = async move {
        let response = sender.send_request(request).await.ok()?;
        to_bytes(Body::new(response.into_body()), HTTP_BYTES_MAX).await.ok()
    };
    let (body, _) = join(response, connection).await;
    of_release_0_3(&serde_json::from_slice(&body?).ok()?)
}

/// Release 0.3 serves whatever it is configured with. It has checked nothing, so its claims are not
/// `active`: no node may follow them without checks of its own.
fn of_release_0_3(routes: &RoutedParts) -> Option<Claims> {
    let claims = routes.parts.iter().enumerate().map(|(position, part)| {
        let key = if position == 0 { Bytes::new() } else { hex::decode(&part.key)? };
        let group = part.group.and_then(GroupId::new);
        Some((key, Claim { group, served: group, active: false }))
    });
    claims.collect()
}
