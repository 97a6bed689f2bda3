//! A per-request handle to a group: calls its service and enforces the request's memory quota.

use super::{Host, Visitor};
use crate::error::ApiError;
use axum::{
    body::Body,
    http::header,
    response::{IntoResponse, Response},
};
use http_body_util::BodyExt;
use parking_lot::Mutex;
use roadstead_base::{
    api_types::ErrorCode,
    call::Call,
    flow::Permit,
    response::{NoAnswer, Rejection},
};
use roadstead_node::router::Target;
use roadstead_shard::Operation;
use roadstead_spec::GroupId;
use roadstead_spec::wire::body::Consistency;
use serde::{Serialize, de::DeserializeOwned};
use std::sync::Arc;

/// What one request may take of the memory of all.
const REQUEST_BYTES_MAX: usize = 64 << 20;
/// What it takes to wait for an answer.
pub(super) const WAITING_BYTES: usize = 16 << 10;
/// Parsed, a byte of a request may take so many.
const PARSED: usize = 32;
/// And an object so many more: a node of a B-tree.
const PARSED_OBJECT: usize = 512;
/// A byte of an answer takes so many: decoded, as a value, and as text.
pub(super) const ANSWERED: usize = 8;

/// The memory that a piece of JSON takes when parsed.
pub(super) fn parsed_bytes(json: &[u8]) -> usize {
    // Other braces open nothing, or are in strings.
    let opens = |pair: &&[u8]| matches!(pair, [b'{', b'"' | b' ' | b'\t' | b'\r' | b'\n']);
    json.len() * PARSED + json.windows(2).filter(opens).count() * PARSED_OBJECT
}

/// Why a request gets no answer from its service.
#[derive(Clone, Debug, thiserror::Error)]
pub(super) enum Unserved {
    #[error(transparent)]
    NoAnswer(#[from] NoAnswer),
    #[error(
        "the response is too large; request less data (any writes in the request may have been \
         applied)"
    )]
    TooLarge,
    #[error(
        "busy: the node has reached its memory limit for requests; try again (any writes in the \
         request may have been applied)"
    )]
    Busy,
    #[error(
        "unexpected response: the group now runs a different service (any writes in the request \
         may have been applied)"
    )]
    OtherService,
}

pub(super) struct Group {
    pub(super) host: Arc<Host>,
    pub(super) id: GroupId,
    pub(super) visitor: Visitor,
    /// The request's permit and its bytes. After one refusal all further bytes are refused.
    spent: Mutex<Result<(Permit, usize), Unserved>>,
    /// One call at a time: its answer is counted before the next is asked for.
    turn: tokio::sync::Mutex<()>,
}

impl Group {
    pub(super) fn new(host: Arc<Host>, id: GroupId, visitor: Visitor) -> Self {
        let spent = Mutex::new(Ok((visitor.memory.permit(), 0)));
        Self { host, id, visitor, spent, turn: tokio::sync::Mutex::new(()) }
    }

    /// For another request of the same connection.
    pub(super) fn sibling(&self) -> Self {
        Self::new(Arc::clone(&self.host), self.id, self.visitor.clone())
    }

    /// Takes memory until the request ends.
    pub(super) fn spend(&self, bytes: usize) -> Result<(), Unserved> {
        let mut spent = self.spent.lock();
        let (permit, sum) = spent.as_mut().map_err(|why| why.clone())?;
        *sum = sum.saturating_add(bytes);
        let granted = if *sum > REQUEST_BYTES_MAX {
            Err(Unserved::TooLarge)
        } else {
            permit.add_fairly(bytes).map_err(|_| Unserved::Busy)
        };
        granted.inspect_err(|why| *spent = Err(why.clone()))
    }

    /// Gives all back: a subscription goes on with its next answer.
    pub(super) fn renew(&self) {
        *self.spent.lock() = Ok((self.visitor.memory.permit(), 0));
    }

    /// Takes memory until the result is dropped.
    pub(super) fn hold(&self, bytes: usize) -> Result<Permit, Unserved> {
        self.visitor.memory.acquire(bytes).map_err(|_| Unserved::Busy)
    }

    pub(super) async fn call<T: DeserializeOwned, E: DeserializeOwned>(
        &self,
        call: Call<T, E>,
    ) -> Result<Result<T, E>, Unserved> {
        self.call_with(call, Consistency::Linearizable).await
    }

    pub(super) async fn call_with<T: DeserializeOwned, E: DeserializeOwned>(
        &self,
        call: Call<T, E>,
        consistency: Consistency,
    ) -> Result<Result<T, E>, Unserved> {
        let _turn = self.turn.lock().await;
        self.spend(WAITING_BYTES)?;
        let bytes = call.bytes.clone();
        let operation = if call.writes {
            Operation::Write(bytes)
        } else {
            Operation::Query { bytes, consistency }
        };
        let handle = self.host.handle.internal().charging(Some(&self.visitor.memory));
        let handle = handle.with_answer_limit(Some(REQUEST_BYTES_MAX / ANSWERED));
        let target = Target::new(self.id, self.host.request_timeout).without_waiting();
        let response =
            roadstead_shard::Response::from(handle.internal().send(target, operation).await);
        if let roadstead_shard::Response::Rejected(Rejection::AnswerTooLarge { .. }) = response {
            *self.spent.lock() = Err(Unserved::TooLarge);
            return Err(Unserved::TooLarge);
        }
        let answer = response.answer()?;
        self.spend(answer.len() * ANSWERED)?;
        call.read(&answer).ok_or(Unserved::OtherService)
    }

    /// Reads the request's body.
    pub(super) async fn body(&self, mut body: Body) -> Result<Vec<u8>, ApiError> {
        let bad = |why: String| ApiError::new(ErrorCode::BadRequest, why);
        let (mut bytes, most) = (Vec::new(), self.host.body_bytes_max);
        let read = async {
            while let Some(frame) = body.frame().await {
                let data =
                    frame.map_err(|error| bad(error.to_string()))?.into_data().unwrap_or_default();
                if bytes.len() + data.len() > most {
                    return Err(bad(format!(
                        "the request is larger than limits.http_body_bytes ({most})"
                    )));
                }
                self.spend(parsed_bytes(&data))?;
                bytes.extend_from_slice(&data);
            }
            Ok(bytes)
        };
        let read = roadstead_rt::time::timeout(self.host.read_timeout, read).await;
        read.map_err(|_| bad("timed out reading the request body".to_owned()))?
    }

    /// The answer counts until its last byte has left.
    pub(super) fn respond(&self, answer: &impl Serialize) -> Result<Response, ApiError> {
        let text = serde_json::to_vec(answer)
            .map_err(|error| ApiError::new(ErrorCode::Internal, error.to_string()))?;
        self.renew();
        let body = Arc::new(self.hold(text.len())?).attach(text);
        Ok(([(header::CONTENT_TYPE, "application/json")], body).into_response())
    }
}

impl From<Unserved> for ApiError {
    fn from(why: Unserved) -> Self {
        Self::new(ErrorCode::Busy, why.to_string())
    }
}
