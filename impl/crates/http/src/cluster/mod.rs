//! `GET /v1/cluster`: this node surveys all nodes over the peer links, and shows the verdict of
//! [`roadstead_spec::cluster::health`].

mod collect;
mod merge;
pub(super) mod rollout;
#[cfg(test)]
mod tests;

use super::{
    api::{Answer, group_id},
    error::ApiError,
};
use axum::{
    Json,
    extract::{Path, State},
    http::header,
    response::IntoResponse,
};
use bytes::Bytes;
use collect::{Heard, Responses};
use futures_util::future::join_all;
use roadstead_api::{
    health::Diagnostics,
    overview::{GroupDetail, NodeState, Overview, TenantRow},
    types::ErrorCode,
};
use roadstead_env::rt::time::{Instant, timeout};
use roadstead_node::Handle;
use roadstead_spec::{GroupId, NodeId};
use std::{
    collections::BTreeMap,
    sync::{Arc, OnceLock, Weak},
    time::Duration,
};
use tokio::sync::{Mutex, watch};

/// So long one survey answers all who ask.
const REUSED: Duration = Duration::from_millis(900);
/// Scrapes reuse it longer: 30 s with 10,000 groups.
const REUSED_PER_GROUP: Duration = Duration::from_millis(3);
/// How long a scrape waits for a newer one.
const SCRAPE_WAIT: Duration = Duration::from_millis(200);
/// So long the last one is kept when nobody asks.
const KEPT: Duration = Duration::from_secs(300);

/// Surveys the cluster from this node. Its clones share their results.
#[derive(Clone)]
pub(super) struct Surveyor {
    pub(super) handle: Handle,
    surveys: Arc<Surveys>,
}

impl Surveyor {
    pub(super) fn new(handle: Handle) -> Self {
        Self { handle, surveys: Arc::default() }
    }
}

/// What the handlers remember between surveys.
#[derive(Default)]
struct Surveys {
    /// Locked during a survey. It also has what nodes said before they stopped responding.
    nodes: Mutex<Vec<Heard>>,
    latest: watch::Sender<Option<Arc<Latest>>>,
    probes: rollout::Probes,
}

pub(super) struct Latest {
    begun: Instant,
    ended: Instant,
    pub(super) overview: Overview,
    json: OnceLock<Bytes>,
}

impl Surveys {
    fn latest(&self) -> Option<Arc<Latest>> {
        self.latest.borrow().clone()
    }
}

/// Reuses a recent survey, unless that began before `not_before`.
async fn refresh(surveyor: Surveyor, not_before: Option<Instant>) -> Result<Arc<Latest>, ApiError> {
    let (handle, surveys) = (&surveyor.handle, &surveyor.surveys);
    let mut earlier = surveys.nodes.lock().await;
    let is_recent = |it: &Arc<Latest>| it.ended.elapsed() < REUSED && Some(it.begun) > not_before;
    if let Some(latest) = surveys.latest().filter(is_recent) {
        return Ok(latest);
    }
    let begun = Instant::now();
    let mut responses =
        Responses::collect(handle, |peer| handle.internal().surveys().summaries(peer)).await?;
    let (own, nodes) = (responses.own, responses.nodes.iter());
    let up = nodes.filter(|it| it.state == NodeState::Up);
    let peers = Vec::from_iter(up.map(|it| (it.id != own).then_some(NodeId(it.id))));
    let transfers =
        join_all(peers.into_iter().map(|peer| handle.internal().surveys().transfers(peer)))
            .await
            .concat();
    responses.ask_controller(handle).await;
    collect::keep_earlier_answers(&mut responses.nodes, std::mem::take(&mut earlier));
    let (survey, verdict) = responses.judge(handle, None);
    let overview = merge::overview(own, &responses.nodes, &survey, &verdict);
    let mut overview = Overview { transfers, ..overview };
    for row in overview.nodes.iter_mut().filter(|it| it.age_seconds.is_none()) {
        let zone = handle
            .internal()
            .with_catalog(|it| it.intent.nodes().get(&NodeId(row.id))?.zone.clone());
        row.zone = zone.flatten();
    }
    let latest = Arc::new(Latest { begun, ended: Instant::now(), overview, json: OnceLock::new() });
    *earlier = responses.nodes;
    if surveys.latest.send_replace(Some(Arc::clone(&latest))).is_none() {
        roadstead_env::rt::spawn(forget_when_unused(Arc::downgrade(surveys)));
    }
    Ok(latest)
}

pub(super) async fn overview(
    State(surveyor): State<Surveyor>,
) -> Result<impl IntoResponse, ApiError> {
    let latest = refresh(surveyor, None).await?;
    let encode = || serde_json::to_vec(&latest.overview).unwrap_or_default().into();
    let json = latest.json.get_or_init(encode).clone();
    Ok(([(header::CONTENT_TYPE, "application/json"), (header::CACHE_CONTROL, "no-store")], json))
}

/// All tenants, from a survey that begins after this call. Concurrent callers share one.
pub(super) async fn tenants(surveyor: &Surveyor) -> Result<BTreeMap<GroupId, TenantRow>, ApiError> {
    let latest = refresh(surveyor.clone(), Some(Instant::now())).await?;
    let rows = latest.overview.tenants.iter();
    Ok(rows.filter_map(|it| Some((GroupId::new(it.group)?, it.clone()))).collect())
}

/// A slow peer must not fail this node's scrape, so a late survey only serves the next one.
pub(super) async fn for_scrape(surveyor: &Surveyor) -> Option<Arc<Latest>> {
    let is_old =
        |it: Arc<Latest>| it.ended.elapsed() >= REUSED_PER_GROUP * it.overview.groups.len() as u32;
    if surveyor.surveys.latest().is_none_or(is_old) && surveyor.surveys.nodes.try_lock().is_ok() {
        let _ =
            timeout(SCRAPE_WAIT, roadstead_env::rt::spawn(refresh(surveyor.clone(), None))).await;
    }
    surveyor.surveys.latest()
}

async fn forget_when_unused(surveys: Weak<Surveys>) {
    loop {
        roadstead_env::rt::time::sleep(KEPT).await;
        let Some(surveys) = surveys.upgrade() else { return };
        let mut nodes = surveys.nodes.lock().await;
        if surveys.latest().is_none_or(|it| it.ended.elapsed() >= KEPT) {
            nodes.clear();
            surveys.latest.send_replace(None);
            return;
        }
    }
}

pub(super) async fn diagnostics(State(handle): State<Handle>) -> Answer<Diagnostics> {
    let found = handle.internal().diagnostics(None).await;
    found.map(Json).ok_or_else(ApiError::ending)
}

pub(super) async fn group(
    State(handle): State<Handle>,
    Path(id): Path<String>,
) -> Answer<GroupDetail> {
    let (id, reports) = (group_id(&id)?, parking_lot::Mutex::new(Vec::new()));
    let mut responses = Responses::collect(&handle, async |peer| {
        let member = handle.internal().surveys().member_report(peer, id).await?;
        let summaries = member.iter().map(|it| it.summary.clone()).collect();
        if let Some(member) = member {
            reports.lock().push((peer, member));
        }
        Ok(summaries)
    })
    .await?;
    responses.ask_controller(&handle).await;
    let (survey, verdict) = responses.judge(&handle, Some(id));
    let Responses { own, nodes, .. } = responses;
    let reports = reports.into_inner().into_iter();
    let reports = reports.map(|(peer, it)| (peer.map_or(own, |peer| peer.0), it)).collect();
    let record =
        handle.internal().with_catalog(|it| it.intent.groups().get(&id).cloned()).flatten();
    let hosts = verdict.groups.get(&id).into_iter().flat_map(|it| it.hosts.iter());
    let asked =
        hosts.map(|it| handle.internal().surveys().elections((it.0 != own).then_some(it), id));
    let elections = merge::elections(join_all(asked).await.concat());
    let detail = merge::detail(&nodes, &reports, record, &survey, &verdict);
    detail.map(|it| Json(GroupDetail { elections, ..it })).ok_or_else(|| {
        let silent = nodes.iter().filter(|it| it.state != NodeState::Up);
        let (code, why) = match Vec::from_iter(silent.map(|it| it.id.to_string())).join(", ") {
            silent if silent.is_empty() => (ErrorCode::NoSuchGroup, "no node has".to_owned()),
            silent => (
                ErrorCode::Unavailable,
                format!("no response from node {silent}, and no other node has"),
            ),
        };
        ApiError::new(code, format!("{why} group {id}"))
    })
}
