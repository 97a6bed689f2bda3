//! Calls this node's member of a contract group, across changes of leader.

use crate::services::group::{Group, Unserved};
use roadstead_base::{
    call::Call,
    response::{Rejection, Response},
};
use roadstead_node::Handle;
use roadstead_services::contract::Refusal;
use roadstead_shard::Operation;
use roadstead_spec::{GroupId, Index, wire::body::Consistency};
use serde::de::DeserializeOwned;
use std::time::Duration;
use tokio::{
    sync::watch,
    time::{Instant, sleep},
};

const RETRY_PAUSE: Duration = Duration::from_millis(50);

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
        let handle = host.handle.charging(Some(&visitor.memory));
        Self { handle, id: *id, timeout: host.request_timeout, seen: None }
    }

    /// It ends when the group or the node stops.
    pub(super) async fn follow(&self) -> Option<watch::Receiver<Index>> {
        self.handle.follow(self.id).await
    }

    /// The answer, and its bytes. Most tools do not try again, and every command may be repeated:
    /// so this does, for twice the timeout.
    pub(super) async fn call<T: DeserializeOwned>(
        &mut self,
        call: Call<T, Refusal>,
    ) -> Result<(Result<T, Refusal>, usize), Unserved> {
        let deadline = Instant::now() + 2 * self.timeout;
        let mut unknown = None;
        let response = loop {
            let (bytes, floor) = (call.bytes.clone(), self.seen);
            let operation = match floor {
                _ if call.writes => Operation::Write(bytes),
                Some(_) => Operation::Query { bytes, consistency: Consistency::Stale },
                None => Operation::Query { bytes, consistency: Consistency::Linearizable },
            };
            let response = self.handle.request(self.id, operation, self.timeout).await;
            match &response {
                Response::Answered { applied, .. } if Some(*applied) < floor => {
                    self.seen = None;
                    continue;
                }
                Response::Answered { applied: index, .. } | Response::Committed { index, .. } => {
                    self.seen = Some(*index);
                    break response;
                }
                Response::Unknown { .. } => unknown = Some(response.clone()),
                Response::Rejected(Rejection::NotLeader { .. } | Rejection::DeadlineExceeded) => {}
                Response::Rejected(_) => break unknown.unwrap_or(response),
            }
            if Instant::now() >= deadline {
                break unknown.unwrap_or(response);
            }
            sleep(RETRY_PAUSE).await;
        };
        let answer = response.answer()?;
        Ok((call.read(&answer).ok_or(Unserved::OtherService)?, answer.len()))
    }
}
