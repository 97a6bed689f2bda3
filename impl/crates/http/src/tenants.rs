//! Admin API handlers for tenants.

use super::{
    api::Answer,
    audit::Caller,
    cluster::{self, Surveyor},
    error::ApiError,
    hosts::Hosts,
};
use axum::{
    Extension, Json,
    extract::{
        FromRef, FromRequestParts, Path, Query, State,
        rejection::{JsonRejection, QueryRejection},
    },
    http::request::Parts,
};
use roadstead_api::{
    tenants::{TenantList, TenantResponse},
    types::ErrorCode,
};
use roadstead_spec::{
    GroupId,
    access::Mode,
    cluster::{Intent, TenantChange, TenantRefusal, TenantRequest, TenantSettings},
    tenant::{TenantId, TenantName},
};
use serde::{Deserialize, de::DeserializeOwned};
use std::{fmt::Display, sync::Arc};

/// How many groups a warning names.
const GROUPS_SHOWN: usize = 5;

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct ListQuery {
    usage: Option<bool>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct ShowQuery {
    id: Option<TenantId>,
    usage: Option<bool>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct ChangeQuery {
    id: Option<TenantId>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct DeleteQuery {
    id: Option<TenantId>,
    grace_seconds: Option<u64>,
    #[serde(default)]
    purge: bool,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct ApprovalQuery {
    id: TenantId,
    not_before: u64,
}

/// A request about the tenant in its path.
pub(super) struct Call<Q = ChangeQuery> {
    surveyor: Surveyor,
    hosts: Arc<Hosts>,
    name: TenantName,
    query: Q,
}

type Body = Result<Json<TenantSettings>, JsonRejection>;

impl<Q: DeserializeOwned, S: Send + Sync> FromRequestParts<S> for Call<Q>
where
    Surveyor: FromRef<S>,
{
    type Rejection = ApiError;

    async fn from_request_parts(parts: &mut Parts, state: &S) -> Result<Self, ApiError> {
        let Path(name) = Path::<String>::from_request_parts(parts, state).await.map_err(bad)?;
        let Extension(hosts) = Extension::from_request_parts(parts, state).await.map_err(bad)?;
        let Query(query) = Query::try_from_uri(&parts.uri).map_err(|it| bad(it.body_text()))?;
        Ok(Self {
            surveyor: Surveyor::from_ref(state),
            hosts,
            name: name.parse().map_err(bad)?,
            query,
        })
    }
}

impl<Q: Sync> Call<Q> {
    async fn change(
        &self,
        caller: &Caller,
        id: Option<TenantId>,
        change: TenantChange,
    ) -> Answer<TenantResponse> {
        let mut request = TenantRequest::new(self.name.clone(), change);
        request.id = id;
        let mut response = self.surveyor.handle.change_tenant(caller, request).await?;
        response.domain = self.hosts.domain().map(|it| it.to_string());
        Ok(Json(response))
    }
}

pub(super) async fn list(
    State(surveyor): State<Surveyor>,
    Extension(hosts): Extension<Arc<Hosts>>,
    query: Result<Query<ListQuery>, QueryRejection>,
) -> Answer<TenantList> {
    let usage = query.map_err(|it| bad(it.body_text()))?.usage;
    read(&surveyor, &hosts, usage, |it| it.tenants().map(|it| it.0).collect()).await.map(Json)
}

pub(super) async fn show(call: Call<ShowQuery>) -> Answer<TenantResponse> {
    let Call { surveyor, hosts, name, query } = &call;
    let find = |it: &Intent| Vec::from_iter(it.find_tenant(name.as_str(), query.id).map(|it| it.0));
    let mut list = read(surveyor, hosts, query.usage, find).await?;
    let mut response = TenantResponse::default();
    (response.tenant, response.domain) = (list.tenants.pop(), list.domain);
    let stale = "the catalog (the group that stores the list of tenants) did not respond, and \
                 this node's copy of it may be outdated";
    response.warnings.extend(list.is_stale.then(|| stale.to_owned()));
    match response.tenant {
        Some(_) => Ok(Json(response)),
        None if list.is_stale => Err(ApiError::new(
            ErrorCode::Unavailable,
            format!("tenant {name}: not found, but {stale}"),
        )),
        None => Err(ApiError::new(
            ErrorCode::NotFound,
            format!("tenant {name}: {}", TenantRefusal::NotFound),
        )
        .with_hint("if the tenant was purged, the purge is complete")),
    }
}

pub(super) async fn create(
    call: Call,
    caller: Extension<Caller>,
    body: Body,
) -> Answer<TenantResponse> {
    let Json(settings) = body.map_err(|it| bad(it.body_text()))?;
    if call.hosts.is_reserved(&call.name) {
        let error =
            format!("tenant {}: its host name would conflict with a node's host name", call.name);
        return Err(bad(error).with_hint("choose another name"));
    }
    let mut response = call.change(&caller, call.query.id, TenantChange::Create(settings)).await?;
    let open = call.surveyor.handle.internal().open_groups().await;
    if !open.is_empty() {
        let ids = Vec::from_iter(open.iter().take(GROUPS_SHOWN).map(ToString::to_string));
        let advice = match call.surveyor.handle.internal().cluster_access().mode {
            Mode::Closed => "make them private with `roadstead group set ID --private`",
            _ => "close them with `roadstead cluster close`, and do not make them public",
        };
        response.warnings.push(format!(
            "a tenant that omits its certificate can bypass isolation and use the groups that are \
             open to anonymous clients (group {}{}); {advice}",
            ids.join(", "),
            if open.len() > GROUPS_SHOWN { ", and more" } else { "" },
        ));
    }
    Ok(response)
}

pub(super) async fn set(
    call: Call,
    caller: Extension<Caller>,
    body: Body,
) -> Answer<TenantResponse> {
    let Json(settings) = body.map_err(|it| bad(it.body_text()))?;
    call.change(&caller, call.query.id, TenantChange::Set(settings)).await
}

pub(super) async fn suspend(call: Call, caller: Extension<Caller>) -> Answer<TenantResponse> {
    call.change(&caller, call.query.id, TenantChange::Suspend).await
}

pub(super) async fn resume(call: Call, caller: Extension<Caller>) -> Answer<TenantResponse> {
    call.change(&caller, call.query.id, TenantChange::Resume).await
}

pub(super) async fn delete(
    call: Call<DeleteQuery>,
    caller: Extension<Caller>,
) -> Answer<TenantResponse> {
    let change = match (call.query.purge, call.query.grace_seconds) {
        (true, Some(_)) => return Err(bad("specify either purge or grace_seconds, not both")),
        (true, None) => TenantChange::Purge,
        (false, grace_seconds) => TenantChange::Delete { grace_seconds },
    };
    call.change(&caller, call.query.id, change).await
}

pub(super) async fn approve_purge(call: Call<ApprovalQuery>) -> Answer<serde_json::Value> {
    let Call { surveyor, name, query: ApprovalQuery { id, not_before }, .. } = call;
    let missing = format!("tenant {name}: this node has no PBFT replica of it with id {id}");
    match surveyor.handle.internal().approve_purge(name, id, not_before).await {
        Some(true) => Ok(Json(serde_json::json!({ "not_before": not_before }))),
        Some(false) => Err(ApiError::new(ErrorCode::NoSuchGroup, missing)),
        None => Err(ApiError::ending()),
    }
}

/// The tenants of the groups that `select` returns.
async fn read(
    surveyor: &Surveyor,
    hosts: &Hosts,
    usage: Option<bool>,
    select: impl FnOnce(&Intent) -> Vec<GroupId>,
) -> Result<TenantList, ApiError> {
    let (handle, mut list) = (&surveyor.handle, TenantList::default());
    list.is_stale = handle.has_catalog() && !handle.internal().cluster().refresh_catalog().await;
    list.domain = hosts.domain().map(|it| it.to_string());
    handle.internal().with_catalog(|catalog| {
        let describe = |id| roadstead_api::tenants::describe(id, catalog.intent.groups().get(&id)?);
        list.tenants.extend(select(&catalog.intent).into_iter().filter_map(describe));
    });
    if usage != Some(false) && !list.tenants.is_empty() {
        let mut rows = cluster::tenants(surveyor).await?;
        for tenant in &mut list.tenants {
            if let Some(row) = rows.remove(&tenant.group) {
                (tenant.usage, tenant.health) = (Some(row.usage), Some(row.health));
                tenant.causes = row.causes;
            }
        }
    }
    Ok(list)
}

fn bad(why: impl Display) -> ApiError {
    ApiError::new(ErrorCode::BadRequest, why.to_string())
}
