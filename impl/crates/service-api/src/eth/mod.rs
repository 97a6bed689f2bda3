//! Ethereum's JSON-RPC for contract groups. Sources: JSON-RPC 2.0; ethereum/execution-apis; geth.

mod chains;
mod error;
mod feed;
mod filters;
mod member;
mod methods;
mod objects;
mod params;
mod pool;
mod send;
mod session;
pub(super) mod settings;
mod subscriptions;

pub(super) use chains::Chains;

use self::session::Session;
use super::{Host, Visitor, group::Group, socket};
use crate::error::ApiError;
use axum::{
    Extension,
    body::Body,
    extract::{Path, State, WebSocketUpgrade, ws::rejection::WebSocketUpgradeRejection},
    http::StatusCode,
    response::{IntoResponse, Response},
};
use roadstead_base::api_types::{ErrorCode, GroupStatus};
use roadstead_services::contract::BYTES_MAX;
use std::sync::Arc;

/// The largest transaction in hexadecimal, and its call.
const ETH_MESSAGE_BYTES_MAX: usize = 2 * BYTES_MAX + (4 << 10);

async fn find(
    host: &Arc<Host>,
    id: &str,
    visitor: Visitor,
) -> Result<(Group, Arc<chains::Chain>), ApiError> {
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
    let (group, chain) = find(&host, &id, visitor).await?;
    let body = group.body(body).await?;
    host.aside(async move {
        let mut session = Session::new(group, chain);
        match session.answer(&body).await {
            Some(answer) => session.group.respond(&answer),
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
    let (group, chain) = find(&host, &id, visitor).await?;
    let how = |_| ApiError::new(ErrorCode::MethodNotAllowed, "use POST, or open a WebSocket");
    let slot = Arc::clone(&host.chains.sockets).try_acquire_owned().map_err(|_| {
        let most = chains::ETH_SOCKETS_MAX;
        ApiError::new(ErrorCode::Busy, format!("the node has reached its limit of {most} WebSockets; poll a filter over HTTP instead"))
    })?;
    let session = Session::new(group.sibling(), chain);
    socket::accept(group, upgrade.map_err(how)?, ETH_MESSAGE_BYTES_MAX, |socket| async {
        session.serve(socket).await;
        drop(slot);
    })
}
