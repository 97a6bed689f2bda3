//! `GET /v1/cluster`: this node surveys all nodes over the peer links, and merges what they say.

mod merge;
mod problems;
#[cfg(test)]
mod tests;

use super::{
    error::ApiError,
    routes::{Admin, Answer, group_id},
};
use axum::{
    Json,
    extract::{Path, State},
    http::header,
    response::IntoResponse,
};
use bytes::Bytes;
use futures_util::future::join_all;
use merge::{Heard, Said};
use roadstead_base::{
    api_types::{ErrorCode, PeerState},
    overview::{GroupDetail, NodeState, Overview},
};
use roadstead_node::{Handle, NoReport};
use roadstead_rt::time::Instant;
use roadstead_spec::NodeId;
use std::{
    sync::{Arc, Weak},
    time::Duration,
};
use tokio::sync::Mutex;

/// So long one survey answers all who ask.
const REUSED: Duration = Duration::from_millis(900);
/// So long the last one is kept when nobody asks.
const KEPT: Duration = Duration::from_secs(300);

/// The last survey. It also has what nodes said before they stopped answering.
#[derive(Default)]
pub(super) struct Surveys(Mutex<Option<Survey>>);

struct Survey {
    ended: Instant,
    nodes: Vec<Heard>,
    json: Bytes,
}

pub(super) async fn overview(State(admin): State<Admin>) -> Result<impl IntoResponse, ApiError> {
    let mut last = admin.surveys.0.lock().await;
    if last.as_ref().is_none_or(|it| it.ended.elapsed() >= REUSED) {
        let (node, mut nodes) = survey(&admin.handle, async |peer| {
            let report = admin.handle.node_report(peer).await?;
            Ok((report, admin.handle.summaries(peer).await?))
        })
        .await?;
        match last.take() {
            Some(before) => merge::keep_earlier_answers(&mut nodes, before.nodes),
            None => drop(roadstead_rt::spawn(forget_when_unused(Arc::downgrade(&admin.surveys)))),
        }
        let up = nodes.iter().filter(|it| it.state == NodeState::Up);
        let peers = Vec::from_iter(up.map(|it| (it.id != node).then_some(NodeId(it.id))));
        let transfers = join_all(peers.into_iter().map(|peer| admin.handle.transfers(peer))).await;
        let overview = Overview { transfers: transfers.concat(), ..merge::overview(node, &nodes) };
        let json = serde_json::to_vec(&overview).unwrap_or_default().into();
        *last = Some(Survey { ended: Instant::now(), nodes, json });
    }
    let json = last.as_ref().map(|it| it.json.clone()).unwrap_or_default();
    Ok(([(header::CONTENT_TYPE, "application/json"), (header::CACHE_CONTROL, "no-store")], json))
}

async fn forget_when_unused(surveys: Weak<Surveys>) {
    loop {
        roadstead_rt::time::sleep(KEPT).await;
        let Some(surveys) = surveys.upgrade() else { return };
        if surveys.0.lock().await.take_if(|it| it.ended.elapsed() >= KEPT).is_some() {
            return;
        }
    }
}

pub(super) async fn group(
    State(admin): State<Admin>,
    Path(id): Path<String>,
) -> Answer<GroupDetail> {
    let (id, reports) = (group_id(&id)?, std::sync::Mutex::new(Vec::new()));
    let (own, nodes) = survey(&admin.handle, async |peer| {
        let member = admin.handle.member_report(peer, id).await?;
        let summaries = member.iter().map(|it| it.summary.clone()).collect();
        if let (Some(member), Ok(mut reports)) = (member, reports.lock()) {
            reports.push((peer, member));
        }
        Ok((admin.handle.node_report(peer).await?, summaries))
    })
    .await?;
    let reports = reports.into_inner().unwrap_or_default().into_iter();
    let reports = reports.map(|(peer, it)| (peer.map_or(own, |peer| peer.0), it)).collect();
    merge::detail(&nodes, &reports).map(Json).ok_or_else(|| {
        let silent = nodes.iter().filter(|it| it.state != NodeState::Up).map(|it| it.id);
        let (code, why) = match Vec::from_iter(silent) {
            silent if silent.is_empty() => (ErrorCode::NoSuchGroup, "no node has".to_owned()),
            silent => {
                let silent = problems::list(&silent);
                (ErrorCode::Unavailable, format!("no answer from node {silent}; no other one has"))
            }
        };
        ApiError::new(code, format!("{why} group {id}"))
    })
}

/// Asks all nodes at once. Returns this node's id, and the nodes in ascending order.
async fn survey<F>(
    handle: &Handle,
    ask: impl Fn(Option<NodeId>) -> F,
) -> Result<(u32, Vec<Heard>), ApiError>
where
    F: Future<
        Output = Result<(roadstead_node::NodeReport, Vec<roadstead_shard::Summary>), NoReport>,
    >,
{
    let status = handle.status().await.ok_or_else(ApiError::ending)?;
    let own = (status.node, status.listen, true, None);
    let peers = status.peers.into_iter();
    let all = peers.map(|it| (it.id, it.addr, it.state == PeerState::Connected, it.reason));
    let asked = all.chain([own]).map(|(id, addr, is_connected, reason)| {
        let answer = ask((id != status.node).then_some(NodeId(id)));
        async move {
            let answer = answer.await;
            let (state, reason) = match &answer {
                Ok(_) => (NodeState::Up, None),
                Err(_) if !is_connected => (NodeState::Down, reason),
                Err(NoReport::NotAsked) => (NodeState::Unknown, Some(problems::OLD.to_owned())),
                Err(NoReport::Unanswered) => (NodeState::Unknown, Some(problems::LATE.to_owned())),
            };
            let said = answer.ok().map(|(node, groups)| Said { at: Instant::now(), node, groups });
            Heard { id, addr, state, reason, said }
        }
    });
    let mut nodes = join_all(asked).await;
    nodes.sort_unstable_by_key(|it| it.id);
    merge::believe_other_links(&mut nodes);
    Ok((status.node, nodes))
}
