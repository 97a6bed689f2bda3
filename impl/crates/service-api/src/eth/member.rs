//! Calls this node's member of a contract group, across changes of leader.

use super::chains::Chain;
use crate::services::group::{Group, Unserved};
use roadstead_base::{
    call::Call,
    response::{NoAnswer, Rejection, Response},
};
use roadstead_node::{Handle, router::Target};
use roadstead_rt::time::{Instant, sleep};
use roadstead_services::contract::{Data, Refusal, calls, rpc};
use roadstead_shard::Operation;
use roadstead_spec::{GroupId, Index, wire::body::Consistency};
use serde::de::DeserializeOwned;
use std::time::Duration;
use tokio::sync::watch;

const RETRY_PAUSE: Duration = Duration::from_millis(50);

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
    handle: Handle,
    id: GroupId,
    timeout: Duration,
    /// The last entry that an answer has included. A read that includes it is linearizable for a
    /// request that came before that answer, so a batch needs the leader only once.
    pub(super) seen: Option<Index>,
}

impl Member {
    pub(super) fn of(Group { host, id, visitor, .. }: &Group) -> Self {
        let handle = host.handle.internal().charging(Some(&visitor.memory));
        Self { handle, id: *id, timeout: host.request_timeout, seen: None }
    }

    /// It ends when the group or the node stops.
    pub(super) async fn follow(&self) -> Option<watch::Receiver<Index>> {
        self.handle.follow(self.id).await
    }

    /// Sends a transaction as a numbered command. However often this node retries it, the state
    /// machine sees it once, so a duplicate is always the client's.
    pub(super) async fn send(
        &mut self,
        chain: &Chain,
        transaction: Data,
    ) -> Result<Result<Sent, Refusal>, Unserved> {
        let (call, timeout) = (calls::send(transaction), self.timeout);
        let writer = chain
            .writer
            .get_or_init(|| roadstead_node::Group::of(self.handle.clone(), self.id, timeout));
        let numbered = if self.id == GroupId::DEFAULT {
            Response::Rejected(Rejection::Unnumbered)
        } else {
            write_once(writer, &call.bytes, Instant::now() + 2 * timeout).await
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
        let deadline = Instant::now() + 2 * self.timeout;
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
        let deadline = Instant::now() + 2 * self.timeout;
        let mut unknown = None;
        let response = loop {
            let (bytes, floor) = (call.bytes.clone(), self.seen);
            let operation = match floor {
                _ if call.writes => Operation::Write(bytes),
                Some(_) => Operation::Query { bytes, consistency: Consistency::Stale },
                None => Operation::Query { bytes, consistency: Consistency::Linearizable },
            };
            let target = Target::new(self.id, self.timeout).without_waiting();
            let response = Response::from(self.handle.internal().send(target, operation).await);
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

/// Retries as [`Member::call`] does, with one ticket for all attempts.
async fn write_once(writer: &roadstead_node::Group, command: &[u8], deadline: Instant) -> Response {
    let mut ticket = writer.ticket(command).await;
    loop {
        let response = match &mut ticket {
            Ok(ticket) => writer.send(ticket).await,
            Err(NoAnswer::Rejected(why)) => Response::Rejected(why.clone()),
            Err(NoAnswer::Unknown(_)) => Response::Rejected(Rejection::DeadlineExceeded),
        };
        let is_transient = matches!(
            response,
            Response::Unknown { .. }
                | Response::Rejected(Rejection::NotLeader { .. } | Rejection::DeadlineExceeded)
        );
        if !is_transient || Instant::now() >= deadline {
            return response;
        }
        sleep(RETRY_PAUSE).await;
        if ticket.is_err() {
            ticket = writer.ticket(command).await;
        }
    }
}
