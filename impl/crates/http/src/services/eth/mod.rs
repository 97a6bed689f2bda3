//! The routes of Ethereum's JSON-RPC.

pub(super) mod settings;

use super::{Host, Visitor, body, socket};
use crate::error::ApiError;
use axum::{
    Extension,
    body::Body,
    extract::{Path, State, WebSocketUpgrade, ws::rejection::WebSocketUpgradeRejection},
    http::StatusCode,
    response::{IntoResponse, Response},
};
use roadstead_api::types::{ErrorCode, GroupStatus};
use roadstead_service_api::{
    eth::{Chain, ETH_MESSAGE_BYTES_MAX, Session},
    group::Group,
};
use std::sync::Arc;

/// WebSockets of all groups. Their buffers leave half of the interfaces' memory to other requests.
pub(super) const ETH_SOCKETS_MAX: usize = 250;

async fn find(host: &Host, id: &str, visitor: &Visitor) -> Result<(Group, Arc<Chain>), ApiError> {
    let choose = |it: &GroupStatus| {
        (it.service == "contract").then(|| (it.incarnation.clone(), it.generation))
    };
    let (group, (incarnation, generation)) = host.group(id, visitor, choose).await?;
    let chain = host.chains.get(group.id, incarnation, generation);
    Ok((group, chain))
}

pub(super) async fn post(
    State(host): State<Arc<Host>>,
    Extension(visitor): Extension<Visitor>,
    Path(id): Path<String>,
    body: Body,
) -> Result<Response, ApiError> {
    let (group, chain) = find(&host, &id, &visitor).await?;
    let body = body::read(&host, &group, body).await?;
    host.aside(visitor, async move {
        let mut session = Session::new(group, chain);
        match session.answer(&body).await {
            Some(answer) => body::respond(&session.group, &answer),
            None => Ok(StatusCode::NO_CONTENT.into_response()),
        }
    })
    .await?
}

pub(super) async fn get(
    State(host): State<Arc<Host>>,
    Extension(visitor): Extension<Visitor>,
    Path(id): Path<String>,
    upgrade: Result<WebSocketUpgrade, WebSocketUpgradeRejection>,
) -> Result<Response, ApiError> {
    let (group, chain) = find(&host, &id, &visitor).await?;
    let how = |_| ApiError::new(ErrorCode::MethodNotAllowed, "use POST, or open a WebSocket");
    let slot = Arc::clone(&host.eth_sockets).try_acquire_owned().map_err(|_| {
        let most = ETH_SOCKETS_MAX;
        ApiError::new(ErrorCode::Busy, format!("the node has reached its limit of {most} WebSockets; poll a filter over HTTP instead"))
    })?;
    let session = Session::new(group.sibling(), chain);
    socket::accept(
        host,
        visitor,
        group,
        upgrade.map_err(how)?,
        ETH_MESSAGE_BYTES_MAX,
        |socket| async {
            session.serve(socket).await;
            drop(slot);
        },
    )
}
