//! Admin API handlers for the catalog.

use super::{api::Answer, audit::Caller, error::ApiError, refusal::Refusal};
use axum::{
    Extension, Json,
    extract::{
        Query, State,
        rejection::{JsonRejection, QueryRejection},
    },
};
use futures_util::future::join_all;
use roadstead_api::{
    catalog::{Applied, Listing, Progress},
    types::ErrorCode,
};
use roadstead_net::tls::ClientName;
use roadstead_node::Handle;
use roadstead_spec::{
    GroupId, Incarnation, NodeId,
    access::Denial,
    cluster::{Record, Request},
};
use serde::Deserialize;
use std::{ops::RangeInclusive, time::Duration};

/// Covers the election of a new controller.
const PROGRESS_TIMEOUT: Duration = Duration::from_secs(4);

/// What the caller of an administrative request may do besides, for requests whose body matters.
#[derive(Clone, Copy, Debug)]
pub struct Rights {
    /// Whether it may create tenants and operators.
    pub entrust: Result<(), Denial>,
    /// Whether it would still be an administrator in a closed cluster.
    pub is_listed: bool,
}

/// Restricts a response to some groups.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Ids {
    first: Option<GroupId>,
    last: Option<GroupId>,
}

fn bad(why: String) -> ApiError {
    ApiError::new(ErrorCode::BadRequest, why)
}

fn range(ids: Result<Query<Ids>, QueryRejection>) -> Result<RangeInclusive<GroupId>, ApiError> {
    let Query(Ids { first, last }) = ids.map_err(|it| bad(it.body_text()))?;
    let range = first.unwrap_or_default()..=last.or(GroupId::new(i32::MAX)).unwrap_or_default();
    if range.is_empty() { Err(bad("`first` must not exceed `last`".to_owned())) } else { Ok(range) }
}

pub(super) async fn list(
    State(handle): State<Handle>,
    ids: Result<Query<Ids>, QueryRejection>,
) -> Answer<Listing> {
    let (ids, mut listing) = (range(ids)?, Listing::default());
    if !handle.has_catalog() {
        return Err(ApiError::new(ErrorCode::NotFound, "the cluster has no catalog")
            .with_hint("create the catalog with `roadstead cluster adopt --yes`"));
    }
    handle.internal().with_catalog(|catalog| {
        let (intent, records) = (&catalog.intent, &mut listing.records);
        records.push(Record::Settings(intent.settings().clone()));
        records.extend(intent.nodes().iter().map(|(id, it)| Record::Node(*id, it.clone())));
        records.extend(intent.groups().range(ids).map(|(id, group)| {
            // Status exposes no data.
            let mut group = group.clone();
            group.genesis.iter_mut().for_each(String::clear);
            Record::Group(*id, group)
        }));
        listing.head = catalog.head;
    });
    Ok(Json(listing))
}

pub(super) async fn progress(
    State(handle): State<Handle>,
    ids: Result<Query<Ids>, QueryRejection>,
) -> Answer<Progress> {
    Ok(Json(handle.cluster_progress(range(ids)?, PROGRESS_TIMEOUT).await?))
}

pub(super) async fn change(
    State(handle): State<Handle>,
    Extension(caller): Extension<Caller>,
    (Extension(rights), certificate): (Extension<Rights>, Option<Extension<ClientName>>),
    request: Result<Json<Request>, JsonRejection>,
) -> Answer<Applied> {
    let Json(mut request) = request.map_err(|it| bad(it.body_text()))?;
    // A listed operator keeps its rights when the first tenant comes.
    if matches!(request, Request::SetOperator { .. } | Request::Close { .. }) {
        rights.entrust.map_err(Refusal::Access)?;
    }
    if let (Request::Close { operators }, false) = (&mut request, rights.is_listed) {
        let Extension(name) = certificate.ok_or_else(|| {
            bad("closing the cluster would lock you out, so nothing was changed".to_owned()).with_hint(
                "run `roadstead operator add NAME --new-password-file FILE`, and try again with \
                 --user NAME; or use a client certificate or the admin token",
            )
        })?;
        operators.push(name.to_string());
    }
    Ok(Json(match request {
        Request::Adopt => handle.adopt_cluster(&caller, false).await?,
        request => handle.change_cluster(&caller, request).await?,
    }))
}

pub(super) async fn rebuild(
    State(handle): State<Handle>,
    Extension(caller): Extension<Caller>,
) -> Answer<Applied> {
    Ok(Json(handle.adopt_cluster(&caller, true).await?))
}

/// A caller may delete a group node by node. After the last replica it is no longer missing.
pub(super) async fn record_deletion(handle: Handle, caller: Caller, id: GroupId, was: Incarnation) {
    let record =
        handle.internal().with_catalog(|it| it.intent.groups().get(&id).cloned()).flatten();
    if !record.is_some_and(|it| it.is_listed() && it.incarnation == was) {
        return;
    }
    let Some(status) = handle.status().await else { return };
    let peers = status
        .peers
        .iter()
        .map(|it| handle.internal().surveys().member_report(Some(NodeId(it.id)), id));
    if join_all(peers).await.iter().all(|it| matches!(it, Ok(None))) {
        let _ = handle
            .change_cluster(&caller, Request::RemoveIncarnation { id, incarnation: was })
            .await;
    }
}
