//! GraphQL for groups of the services `ledger`, `utxo` and `kv`: queries and mutations by POST,
//! subscriptions over a WebSocket, and GraphiQL for whoever opens the address in a browser.

mod kv;
mod ledger;
mod limits;
mod socket;

use super::{Host, Visitor, group::Group};
use crate::error::ApiError;
use async_graphql::{Context, Request, ServerError};
use axum::{
    Extension,
    body::Body,
    extract::{Path, State, WebSocketUpgrade, ws::rejection::WebSocketUpgradeRejection},
    http::{HeaderMap, header},
    response::{Html, IntoResponse, Response},
};
use roadstead_base::api_types::ErrorCode;
use roadstead_kv::Asker;
use roadstead_net::tls::ClientName;
use std::sync::Arc;

#[derive(Clone, Copy, PartialEq)]
enum Schema {
    Kv,
    Ledger,
}

impl Schema {
    fn of(service: &str) -> Option<Self> {
        match service {
            "kv" => Some(Self::Kv),
            "ledger" | "utxo" => Some(Self::Ledger),
            _ => None,
        }
    }
}

pub(super) async fn post(
    State(host): State<Arc<Host>>,
    (Extension(visitor), client): (Extension<Visitor>, Option<Extension<ClientName>>),
    Path(id): Path<String>,
    headers: HeaderMap,
    body: Body,
) -> Result<Response, ApiError> {
    let (group, schema) = host.group(&id, visitor, |it| Schema::of(&it.service)).await?;
    let body = group.body(body).await?;
    let token = headers.get(header::AUTHORIZATION).and_then(|value| value.to_str().ok());
    let jwt = host.jwt.as_ref().map(|it| it.for_group(Some(group.id), host.default_group));
    let token = token.map(|token| host.handle.internal().tokens().asker(jwt.as_ref(), token));
    let asker = token.or(client.map(|Extension(name)| Asker::Certificate(name.to_string())));
    host.aside(execute(Arc::new(group), schema, asker, body)).await?
}

async fn execute(
    group: Arc<Group>,
    schema: Schema,
    asker: Option<Asker>,
    body: Vec<u8>,
) -> Result<Response, ApiError> {
    let request: Request = serde_json::from_slice(&body).map_err(|error| {
        ApiError::new(ErrorCode::BadRequest, error.to_string())
            .with_hint(r#"send JSON such as {"query": "{ __typename }"}"#)
    })?;
    let answer = match (limits::admit(request.data(asker), body.len(), &group), schema) {
        (Ok(request), Schema::Kv) => kv::SCHEMA.execute(request).await,
        (Ok(request), Schema::Ledger) => ledger::SCHEMA.execute(request).await,
        (Err(error), _) => async_graphql::Response::from_errors(vec![error]),
    };
    group.respond(&limits::whole(answer, &group))
}

pub(super) async fn get(
    State(host): State<Arc<Host>>,
    Extension(visitor): Extension<Visitor>,
    Path(id): Path<String>,
    upgrade: Result<WebSocketUpgrade, WebSocketUpgradeRejection>,
) -> Result<Response, ApiError> {
    match (host.group(&id, visitor, |it| Schema::of(&it.service)).await?, upgrade) {
        (_, Err(_)) => Ok(Html(include_str!("graphiql.html")).into_response()),
        ((group, Schema::Ledger), Ok(upgrade)) => socket::accept(group, upgrade),
        ((_, Schema::Kv), Ok(_)) => Err(ApiError::new(
            ErrorCode::BadRequest,
            "kv groups do not support GraphQL subscriptions",
        )
        .with_hint("use etcd's Watch API instead")),
    }
}

/// The group that a resolver is asked about.
fn group<'a>(context: &Context<'a>) -> async_graphql::Result<&'a Arc<Group>> {
    context.data()
}

fn error(why: impl ToString) -> ServerError {
    ServerError::new(why.to_string(), None)
}

#[cfg(test)]
mod tests {
    use std::{env, fs};

    /// Goal: no schema changes unnoticed. `ROADSTEAD_REWRITE=1` writes the files.
    #[test]
    fn the_schemas_are_those_of_the_documents() {
        for (name, schema) in
            [("kv", super::kv::SCHEMA.sdl()), ("ledger", super::ledger::SCHEMA.sdl())]
        {
            let file =
                format!("{}/../../../docs/use/services/{name}.graphql", env!("CARGO_MANIFEST_DIR"));
            if env::var_os("ROADSTEAD_REWRITE").is_some() {
                fs::write(&file, &schema).unwrap();
            }
            assert_eq!(fs::read_to_string(&file).unwrap(), schema, "{file}");
        }
    }
}
