//! Ethereum's JSON-RPC for contract groups. Sources: JSON-RPC 2.0; ethereum/execution-apis.

mod methods;
mod objects;
mod params;

use super::{
    Host, Visitor,
    group::{Group, Unserved},
};
use crate::error::ApiError;
use axum::{
    Extension,
    body::Body,
    extract::{Path, State},
    http::StatusCode,
    response::{IntoResponse, Response},
};
use roadstead_services::contract::{Data, Refusal};
use serde::Serialize;
use serde_json::{Value, json};
use std::sync::Arc;

/// Calls of a batch. Source: what ethers sends at most.
const BATCH_MAX: usize = 100;

const PARSE_ERROR: i32 = -32700;
const INVALID_REQUEST: i32 = -32600;
const METHOD_NOT_FOUND: i32 = -32601;
const INVALID_PARAMS: i32 = -32602;
const REFUSED: i32 = -32000;
const UNAVAILABLE: i32 = -32002;
const REVERTED: i32 = 3;

#[derive(Debug, Serialize)]
struct Error {
    code: i32,
    message: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    data: Option<Data>,
}

impl Error {
    fn new(code: i32, message: impl ToString) -> Self {
        Self { code, message: message.to_string(), data: None }
    }

    fn to(self, id: &Value) -> Value {
        json!({"jsonrpc": "2.0", "id": id, "error": self})
    }
}

impl From<Refusal> for Error {
    fn from(refusal: Refusal) -> Self {
        match refusal {
            Refusal::Failed { reason, data: data @ Some(_) } => {
                Self { code: REVERTED, message: reason, data }
            }
            other => Self::new(REFUSED, other),
        }
    }
}

impl From<Unserved> for Error {
    fn from(why: Unserved) -> Self {
        Self::new(UNAVAILABLE, why)
    }
}

pub(super) async fn post(
    State(host): State<Arc<Host>>,
    Extension(visitor): Extension<Visitor>,
    Path(id): Path<String>,
    body: Body,
) -> Result<Response, ApiError> {
    let (group, ()) =
        host.group(&id, visitor, |service| (service == "contract").then_some(())).await?;
    let body = group.body(body).await?;
    host.aside(async move {
        match all(&group, &body).await {
            Some(answer) => group.respond(&answer),
            None => Ok(StatusCode::NO_CONTENT.into_response()),
        }
    })
    .await?
}

/// Calls of a batch run in order, so the transactions of one account may travel in one.
async fn all(group: &Group, body: &[u8]) -> Option<Value> {
    match serde_json::from_slice(body) {
        Err(error) => Some(Error::new(PARSE_ERROR, error).to(&Value::Null)),
        Ok(Value::Array(calls)) if (1..=BATCH_MAX).contains(&calls.len()) => {
            let mut answers = Vec::new();
            for call in &calls {
                answers.extend(one(group, call).await);
            }
            (!answers.is_empty()).then(|| answers.into())
        }
        Ok(call) => one(group, &call).await,
    }
}

/// A call without an id gets no answer.
async fn one(group: &Group, call: &Value) -> Option<Value> {
    let Some(method) = call["method"].as_str() else {
        let what = format!("send an object with a method, or a list of 1 to {BATCH_MAX} of them");
        return Some(Error::new(INVALID_REQUEST, what).to(&call["id"]));
    };
    let result = methods::call(group, method, params::Params(&call["params"])).await;
    call.get("id").map(|id| match result {
        Ok(result) => json!({"jsonrpc": "2.0", "id": id, "result": result}),
        Err(error) => error.to(id),
    })
}
