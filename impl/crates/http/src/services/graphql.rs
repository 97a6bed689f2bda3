//! The routes of GraphQL: queries and mutations by POST, subscriptions over a WebSocket, and
//! GraphiQL for whoever opens the address in a browser.

use super::{Host, Visitor, body, socket};
use crate::error::ApiError;
use axum::{
    Extension,
    body::Body,
    extract::{Path, State, WebSocketUpgrade, ws::rejection::WebSocketUpgradeRejection},
    http::{HeaderMap, header},
    response::{Html, IntoResponse, Response},
};
use roadstead_api::types::ErrorCode;
use roadstead_kv::Asker;
use roadstead_net::tls::ClientName;
use roadstead_service_api::graphql::{
    Schema,
    socket::{MESSAGE_BYTES_MAX, PROTOCOL, serve},
};
use std::sync::Arc;

pub(super) async fn post(
    State(host): State<Arc<Host>>,
    (Extension(visitor), client): (Extension<Visitor>, Option<Extension<ClientName>>),
    Path(id): Path<String>,
    headers: HeaderMap,
    body: Body,
) -> Result<Response, ApiError> {
    let (group, schema) = host.group(&id, &visitor, |it| Schema::of(&it.service)).await?;
    let body = body::read(&host, &group, body).await?;
    let token = headers.get(header::AUTHORIZATION).and_then(|value| value.to_str().ok());
    let jwt = host.jwt.as_ref().map(|it| it.for_group(Some(group.id), host.default_group));
    let token = token.map(|token| host.handle.internal().tokens().asker(jwt.as_ref(), token));
    let asker = token.or(client.map(|Extension(name)| Asker::Certificate(name.to_string())));
    host.aside(visitor, async move {
        let group = Arc::new(group);
        let answer = schema.execute(&group, asker, &body).await.map_err(|error| {
            ApiError::new(ErrorCode::BadRequest, error.to_string())
                .with_hint(r#"send JSON such as {"query": "{ __typename }"}"#)
        })?;
        body::respond(&group, &answer)
    })
    .await?
}

pub(super) async fn get(
    State(host): State<Arc<Host>>,
    Extension(visitor): Extension<Visitor>,
    Path(id): Path<String>,
    upgrade: Result<WebSocketUpgrade, WebSocketUpgradeRejection>,
) -> Result<Response, ApiError> {
    match (host.group(&id, &visitor, |it| Schema::of(&it.service)).await?, upgrade) {
        (_, Err(_)) => Ok(Html(include_str!("graphiql.html")).into_response()),
        ((group, Schema::Ledger), Ok(upgrade)) => {
            let (served, upgrade) = (group.sibling(), upgrade.protocols([PROTOCOL]));
            socket::accept(host, visitor, group, upgrade, MESSAGE_BYTES_MAX, |it| serve(served, it))
        }
        ((_, Schema::Kv), Ok(_)) => Err(ApiError::new(
            ErrorCode::BadRequest,
            "kv groups do not support GraphQL subscriptions",
        )
        .with_hint("use etcd's Watch API instead")),
    }
}
