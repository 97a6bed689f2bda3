//! Answers the calls and batches of one HTTP request, or of one WebSocket.

use super::{
    chains::Chain,
    error::{Error, INVALID_REQUEST, PARSE_ERROR},
    feed::{Feed, Id},
    member::Member,
    params::Params,
};
use crate::group::{ANSWERED, Group, Unserved, WAITING_BYTES};
use roadstead_base::call::Call;
use roadstead_env::rt::time::Instant;
use roadstead_services::contract::{
    About, Refusal, calls,
    rpc::{self, Status},
};
use serde::{Serialize, de::DeserializeOwned};
use serde_json::{Value, value::RawValue};
use std::{collections::BTreeMap, sync::Arc, time::Duration};

/// Calls of a batch. Source: geth, and what viem sends at most.
const BATCH_MAX: usize = 1_000;
/// If the group fails a call after so long, the rest of its batch does not wait again.
const SLOW_FAILURE: Duration = Duration::from_millis(100);

/// Finished JSON.
pub(super) type Json = Box<RawValue>;

pub(super) fn json(value: impl Serialize) -> Result<Json, Error> {
    serde_json::value::to_raw_value(&value).map_err(Error::internal)
}

#[derive(Serialize)]
struct Reply<'a> {
    jsonrpc: &'static str,
    id: &'a Value,
    #[serde(skip_serializing_if = "Option::is_none")]
    result: Option<Json>,
    #[serde(skip_serializing_if = "Option::is_none")]
    error: Option<Error>,
}

fn reply(id: &Value, result: Result<Json, Error>) -> Option<Json> {
    let (result, error) = result.map_or_else(|it| (None, Some(it)), |it| (Some(it), None));
    json(Reply { jsonrpc: "2.0", id, result, error }).ok()
}

/// The state of one HTTP request or WebSocket.
pub struct Session {
    /// Accounts for the memory of one message.
    pub group: Group,
    pub(super) chain: Arc<Chain>,
    pub(super) member: Member,
    /// `None` over HTTP.
    pub(super) subscriptions: Option<BTreeMap<Id, Feed>>,
    rules: Option<About>,
    failure: Option<Unserved>,
}

impl Session {
    /// A session without subscriptions.
    pub fn new(group: Group, chain: Arc<Chain>) -> Self {
        let member = Member::of(&group);
        Self { group, chain, member, subscriptions: None, rules: None, failure: None }
    }

    /// Calls of a batch run in order, so the transactions of one account may travel in one.
    pub async fn answer(&mut self, message: &[u8]) -> Option<Json> {
        self.member.seen = None;
        self.failure = self.group.spend(WAITING_BYTES).err();
        let answer = match serde_json::from_slice(message) {
            Err(error) => reply(&Value::Null, Err(Error::new(PARSE_ERROR, error))),
            Ok(Value::Array(calls)) if (1..=BATCH_MAX).contains(&calls.len()) => {
                let mut answers = Vec::new();
                for call in &calls {
                    answers.extend(self.one(call).await);
                }
                json(&answers).ok().filter(|_| !answers.is_empty())
            }
            Ok(call) => self.one(&call).await,
        };
        self.failure = None;
        answer
    }

    /// A call without an id gets no answer.
    async fn one(&mut self, call: &Value) -> Option<Json> {
        let Some(method) = call["method"].as_str() else {
            let what = format!(
                "invalid JSON-RPC request: expected an object with a method, or a batch of 1 \
                     to {BATCH_MAX} such objects"
            );
            return reply(&call["id"], Err(Error::new(INVALID_REQUEST, what)));
        };
        let result = self.method(method, Params(&call["params"])).await;
        // If it does not fit, the next call fails. This one may have moved a filter on.
        let _ = self.group.spend(result.as_ref().map_or(0, |it| it.get().len()));
        reply(call.get("id")?, result)
    }

    pub(super) async fn try_ask<T: DeserializeOwned>(
        &mut self,
        call: Call<T, Refusal>,
    ) -> Result<Result<T, Refusal>, Unserved> {
        let begun = self.begin_call()?;
        let called = self.member.call(call).await;
        let (answer, bytes) = self.end_call(begun, called)?;
        self.group.spend(bytes * ANSWERED).map(|()| answer)
    }

    /// Comes before each call to the group. Returns when the call began.
    pub(super) fn begin_call(&self) -> Result<Instant, Unserved> {
        self.failure.clone().map_or_else(|| self.group.spend(0), Err)?;
        Ok(Instant::now())
    }

    /// Remembers a [slow failure](SLOW_FAILURE).
    pub(super) fn end_call<T>(
        &mut self,
        begun: Instant,
        called: Result<T, Unserved>,
    ) -> Result<T, Unserved> {
        self.failure = called.as_ref().err().filter(|_| begun.elapsed() >= SLOW_FAILURE).cloned();
        called
    }

    pub(super) async fn ask<T: DeserializeOwned>(
        &mut self,
        call: Call<T, Refusal>,
    ) -> Result<T, Error> {
        Ok(self.try_ask(call).await??)
    }

    /// What never changes; its `latest` may be old.
    pub(super) async fn rules(&mut self) -> Result<About, Error> {
        match self.rules {
            Some(rules) => Ok(rules),
            None => self.ask(calls::about()).await.inspect(|it| self.rules = Some(*it)),
        }
    }

    pub(super) async fn latest(&mut self) -> Result<u64, Error> {
        Ok(self.ask(calls::about()).await.inspect(|it| self.rules = Some(*it))?.latest)
    }

    /// The same for a client that may wait for confirmations.
    pub(super) async fn head(&mut self) -> Result<u64, Error> {
        self.seal_if(|it| it.is_block_due).await
    }

    /// Adds empty blocks if they are wanted, and returns the latest. A group that takes no writes
    /// still answers.
    pub(super) async fn seal_if(&mut self, is_wanted: fn(&Status) -> bool) -> Result<u64, Error> {
        let status = self.ask(rpc::status()).await?;
        self.rules = Some(status.about);
        if is_wanted(&status)
            && let Ok((Ok(latest), _)) = self.member.call(rpc::seal()).await
        {
            return Ok(latest);
        }
        Ok(status.about.latest)
    }
}
