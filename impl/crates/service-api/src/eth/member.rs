//! Calls this node's member of a contract group, across changes of leader.

use super::chains::Chain;
use crate::{
    group::{Group, Unserved},
    host::{RETRY_PAUSE, Replica},
};
use roadstead_base::{
    call::Call,
    response::{NoAnswer, Rejection, Response},
};
use roadstead_env::rt::time::{Instant, sleep};
use roadstead_services::contract::{Data, Refusal, calls, rpc};
use roadstead_spec::{GroupId, Index, wire::body::Consistency};
use serde::de::DeserializeOwned;
use std::sync::Arc;

/// How a transaction that is on the chain got there.
pub(super) enum Sent {
    /// By this request.
    Executed,
    /// By an earlier one.
    Duplicate,
    /// The member cannot tell.
    Either,
}

#[derive(Clone)]
pub(super) struct Member {
    pub(super) replica: Arc<dyn Replica>,
    id: GroupId,
    /// The last entry that an answer has included. A read that includes it is linearizable for a
    /// request that came before that answer, so a batch needs the leader only once.
    pub(super) seen: Option<Index>,
}

impl Member {
    pub(super) fn of(group: &Group) -> Self {
        Self { replica: Arc::clone(&group.replica), id: group.id, seen: None }
    }

    /// When the retries of a request that begins now end.
    fn deadline(&self) -> Instant {
        Instant::now() + 2 * self.replica.timeout()
    }

    /// Sends a transaction as a numbered command. However often this node retries it, the state
    /// machine sees it once, so a duplicate is always the client's.
    pub(super) async fn send(
        &mut self,
        chain: &Chain,
        transaction: Data,
    ) -> Result<Result<Sent, Refusal>, Unserved> {
        let call = calls::send(transaction);
        let writer = chain.writer.get_or_init(|| self.replica.writer());
        let numbered = if self.id == GroupId::DEFAULT {
            Response::Rejected(Rejection::Unnumbered)
        } else {
            writer.write_once(&call.bytes, self.deadline()).await
        };
        let (response, may_be_own) = match numbered {
            Response::Rejected(Rejection::Unnumbered) => self.request(&call).await,
            response => (response, false),
        };
        let Response::Committed { index: entry, answer, .. } = response else {
            return Err(response.answer().map_or_else(Unserved::from, |_| Unserved::OtherService));
        };
        self.seen = self.seen.max(Some(entry));
        if let Err(refusal) = call.read(&answer).ok_or(Unserved::OtherService)? {
            return Ok(Err(refusal));
        }
        Ok(Ok(match self.is_duplicate(entry).await {
            Some(false) => Sent::Executed,
            Some(true) if !may_be_own => Sent::Duplicate,
            _ => Sent::Either,
        }))
    }

    /// The transaction is paid by now, so a busy group is no reason to give up.
    async fn is_duplicate(&mut self, entry: Index) -> Option<bool> {
        let deadline = self.deadline();
        loop {
            match self.call(rpc::is_duplicate(entry)).await {
                Err(Unserved::NoAnswer(NoAnswer::Rejected(Rejection::Busy(_))))
                    if Instant::now() < deadline =>
                {
                    sleep(RETRY_PAUSE).await
                }
                answer => return answer.ok()?.0.ok()?,
            }
        }
    }

    /// The answer, and its bytes. Most tools do not try again, and every command may be repeated:
    /// so this does, for twice the timeout.
    pub(super) async fn call<T: DeserializeOwned>(
        &mut self,
        call: Call<T, Refusal>,
    ) -> Result<(Result<T, Refusal>, usize), Unserved> {
        let answer = self.request(&call).await.0.answer()?;
        Ok((call.read(&answer).ok_or(Unserved::OtherService)?, answer.len()))
    }

    /// The response, and whether an earlier attempt may have been committed too.
    async fn request<T>(&mut self, call: &Call<T, Refusal>) -> (Response, bool) {
        let deadline = self.deadline();
        let mut unknown = None;
        let response = loop {
            let (bytes, floor) = (call.bytes.clone(), self.seen);
            let response = match floor {
                _ if call.writes => self.replica.propose(bytes, None),
                Some(_) => self.replica.query(bytes, Consistency::Stale, None),
                None => self.replica.query(bytes, Consistency::Linearizable, None),
            };
            let response = response.await;
            match &response {
                Response::Answered { applied, .. } if Some(*applied) < floor => {
                    self.seen = None;
                    continue;
                }
                Response::Answered { applied: index, .. } | Response::Committed { index, .. } => {
                    self.seen = Some(*index);
                    return (response, unknown.is_some());
                }
                Response::Unknown { .. } => unknown = Some(response.clone()),
                Response::Rejected(Rejection::NotLeader { .. } | Rejection::DeadlineExceeded) => {}
                Response::Rejected(_) => break response,
            }
            if Instant::now() >= deadline {
                break response;
            }
            sleep(RETRY_PAUSE).await;
        };
        (unknown.unwrap_or(response), true)
    }
}
