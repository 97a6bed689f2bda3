//! A per-request handle to a group: calls its service and enforces the request's memory quota.

use crate::host::Replica;
use parking_lot::Mutex;
use roadstead_base::{
    call::Call,
    flow::{Account, Permit},
    response::{NoAnswer, Rejection, Response},
};
use roadstead_spec::{GroupId, wire::body::Consistency};
use serde::de::DeserializeOwned;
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
pub fn parsed_bytes(json: &[u8]) -> usize {
    // Other braces open nothing, or are in strings.
    let opens = |pair: &&[u8]| matches!(pair, [b'{', b'"' | b' ' | b'\t' | b'\r' | b'\n']);
    json.len() * PARSED + json.windows(2).filter(opens).count() * PARSED_OBJECT
}

/// Why a request gets no answer from its service.
#[derive(Clone, Debug, thiserror::Error)]
pub enum Unserved {
    /// The group has not responded.
    #[error(transparent)]
    NoAnswer(#[from] NoAnswer),
    /// The request has exceeded its own memory limit.
    #[error(
        "the response is too large; request less data (any writes in the request may have been \
         applied)"
    )]
    TooLarge,
    /// All requests together have exceeded theirs.
    #[error(
        "busy: the node has reached its memory limit for requests; try again (any writes in the \
         request may have been applied)"
    )]
    Busy,
    /// The response cannot be decoded.
    #[error(
        "unexpected response: the group now runs a different service (any writes in the request \
         may have been applied)"
    )]
    OtherService,
}

/// A group, as one request uses it.
pub struct Group {
    /// The node's replica.
    pub replica: Arc<dyn Replica>,
    /// The group's id.
    pub id: GroupId,
    memory: Account,
    /// The request's permit and its bytes. After one refusal all further bytes are refused.
    spent: Mutex<Result<(Permit, usize), Unserved>>,
    /// One call at a time: its answer is counted before the next is asked for.
    turn: tokio::sync::Mutex<()>,
}

impl Group {
    /// For a request that is charged to `memory`.
    pub fn new(replica: Arc<dyn Replica>, id: GroupId, memory: Account) -> Self {
        let spent = Mutex::new(Ok((memory.permit(), 0)));
        Self { replica, id, memory, spent, turn: tokio::sync::Mutex::new(()) }
    }

    /// For another request of the same connection.
    pub fn sibling(&self) -> Self {
        Self::new(Arc::clone(&self.replica), self.id, self.memory.clone())
    }

    /// Takes memory until the request ends.
    pub fn spend(&self, bytes: usize) -> Result<(), Unserved> {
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
    pub fn renew(&self) {
        *self.spent.lock() = Ok((self.memory.permit(), 0));
    }

    /// Takes memory until the result is dropped.
    pub fn hold(&self, bytes: usize) -> Result<Permit, Unserved> {
        self.memory.acquire(bytes).map_err(|_| Unserved::Busy)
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
        let (bytes, limit) = (call.bytes.clone(), Some(REQUEST_BYTES_MAX / ANSWERED));
        let response = if call.writes {
            self.replica.propose(bytes, limit).await
        } else {
            self.replica.query(bytes, consistency, limit).await
        };
        if let Response::Rejected(Rejection::AnswerTooLarge { .. }) = response {
            *self.spent.lock() = Err(Unserved::TooLarge);
            return Err(Unserved::TooLarge);
        }
        let answer = response.answer()?;
        self.spend(answer.len() * ANSWERED)?;
        call.read(&answer).ok_or(Unserved::OtherService)
    }
}
