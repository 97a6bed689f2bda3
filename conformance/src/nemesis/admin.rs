//! The admin API of a node, asked as anybody may ask it.

use super::target::Target;
use bytes::Bytes;
use http_body_util::{BodyExt, Full};
use hyper::{StatusCode, header};
use hyper_util::{client::legacy::Client, rt::TokioExecutor};
use roadstead::{
    api::types::{
        Approval, Approvals, GroupList, GroupStatus, MembersChange, NextLeader, NodeStatus,
        PeerStatus,
    },
    cluster::Request,
    tenant::{TenantInfo, TenantResponse, TenantSettings},
};
use roadstead_api::catalog::Listing;
use roadstead_command::connector::Connector;
use std::{error::Error, io, sync::OnceLock, time::Duration};
use tokio::time::timeout;

/// Lets others than the machine itself change something.
pub(super) const TOKEN: &str = "of-the-nemesis-alone";

/// The id of the group that a catalog's founders create.
pub(super) const CATALOG: i32 = i32::MAX - 1;

/// A node that stalls does not answer.
const ANSWER_MAX: Duration = Duration::from_millis(500);

/// What a node says of its groups.
pub(super) async fn groups(target: Target) -> io::Result<Vec<GroupStatus>> {
    let body = ask(target, "GET", "/groups", "").await?;
    Ok(serde_json::from_str::<GroupList>(&body).map_err(io::Error::other)?.groups)
}

/// The same with its replica of the catalog, which no list has. Empty if it does not respond.
pub(super) async fn replicas(target: Target) -> Vec<GroupStatus> {
    let Ok(mut replicas) = groups(target).await else { return Vec::new() };
    replicas.extend(group(target, CATALOG).await);
    replicas
}

/// What a node says of one group.
pub(super) async fn group(target: Target, group: i32) -> io::Result<GroupStatus> {
    let body = ask(target, "GET", &format!("/groups/{group}"), "").await?;
    serde_json::from_str(&body).map_err(io::Error::other)
}

/// What a node says of the others.
pub(super) async fn peers(target: Target) -> io::Result<Vec<PeerStatus>> {
    Ok(status(target).await?.peers)
}

/// What a node says of itself.
pub(super) async fn status(target: Target) -> io::Result<NodeStatus> {
    serde_json::from_str(&ask(target, "GET", "/status", "").await?).map_err(io::Error::other)
}

/// Whether a node says that it is ready.
pub(super) async fn is_ready(target: Target) -> bool {
    let answer = exchange(target, "GET", "/readyz", "").await;
    answer.is_ok_and(|(status, _)| status == StatusCode::OK)
}

/// A node's copy of the catalog.
pub(super) async fn catalog(target: Target) -> io::Result<Listing> {
    serde_json::from_str(&ask(target, "GET", "/catalog", "").await?).map_err(io::Error::other)
}

/// Records a request in the catalog.
pub(super) async fn request(target: Target, request: &Request) -> io::Result<()> {
    let request = serde_json::to_string(request).map_err(io::Error::other)?;
    ask(target, "POST", "/catalog", &request).await.map(drop)
}

/// Creates a tenant, or finds that it exists.
pub(super) async fn create_tenant(
    target: Target,
    name: &str,
    settings: &TenantSettings,
) -> io::Result<TenantInfo> {
    let settings = serde_json::to_string(settings).map_err(io::Error::other)?;
    let body = ask(target, "PUT", &format!("/tenants/{name}"), &settings).await?;
    let response = serde_json::from_str::<TenantResponse>(&body).ok();
    response.and_then(|it| it.tenant).ok_or_else(|| io::Error::other(body))
}

/// Has another node lead a group, if this one leads it.
pub(super) async fn lead(target: Target, group: i32, to: u32) -> io::Result<()> {
    let next = serde_json::to_string(&NextLeader { to }).map_err(io::Error::other)?;
    ask(target, "POST", &format!("/groups/{group}/lead"), &next).await.map(drop)
}

/// Asks for other members.
pub(super) async fn change(target: Target, group: i32, change: &MembersChange) -> io::Result<()> {
    let change = serde_json::to_string(change).map_err(io::Error::other)?;
    ask(target, "POST", &format!("/groups/{group}/members"), &change).await.map(drop)
}

/// What a node says of a PBFT group's members.
pub(super) async fn approvals(target: Target, group: i32) -> io::Result<Approvals> {
    let body = ask(target, "GET", &format!("/groups/{group}/approvals"), "").await?;
    serde_json::from_str(&body).map_err(io::Error::other)
}

/// Has a node approve others.
pub(super) async fn approve(target: Target, group: i32, it: &Approval) -> io::Result<()> {
    let approval = serde_json::to_string(it).map_err(io::Error::other)?;
    ask(target, "POST", &format!("/groups/{group}/approvals"), &approval).await.map(drop)
}

/// The body of the answer.
async fn ask(target: Target, method: &str, path: &str, body: &str) -> io::Result<String> {
    Ok(exchange(target, method, &format!("/v1{path}"), body).await?.1)
}

/// The status and the body of the answer.
async fn exchange(
    target: Target,
    method: &str,
    path: &str,
    body: &str,
) -> io::Result<(StatusCode, String)> {
    // With a TLS handshake for each poll, the nodes would have little time left for their clients.
    // A process makes one run, so the operator's certificate is always the same.
    static CLIENT: OnceLock<Client<Connector, Full<Bytes>>> = OnceLock::new();
    let connector = || Connector::new(ANSWER_MAX, target.tls(None));
    let client = CLIENT.get_or_init(|| Client::builder(TokioExecutor::new()).build(connector()));
    let exchange = async {
        let request = hyper::Request::builder()
            .method(method)
            .uri(format!("http://{}{path}", target.address))
            .header(header::AUTHORIZATION, format!("Bearer {TOKEN}"))
            .header(header::CONTENT_TYPE, "application/json")
            .body(Full::from(body.to_owned()))?;
        let (head, body) = client.request(request).await?.into_parts();
        let body = String::from_utf8(body.collect().await?.to_bytes().into())?;
        Ok::<_, Box<dyn Error + Send + Sync>>((head.status, body))
    };
    timeout(ANSWER_MAX, exchange).await?.map_err(io::Error::other)
}
