//! Lends this node's replica of a group to the APIs of services.

use super::Logins;
use bytes::Bytes;
use futures_util::future::BoxFuture;
use roadstead_base::response::{NoAnswer, Rejection, Response};
use roadstead_env::rt::time::{Instant, sleep};
use roadstead_net::access::Credentials;
use roadstead_node::{Handle, router::Target};
use roadstead_service_api::host::{Login, RETRY_PAUSE, Replica, Writer};
use roadstead_shard::Operation;
use roadstead_spec::{GroupId, Index, wire::body::Consistency};
use std::{sync::Arc, time::Duration};
use tokio::sync::watch;

/// It holds no connection, since a transaction may wait in the pool after its client has left.
pub(super) struct LocalReplica {
    pub(super) handle: Handle,
    pub(super) id: GroupId,
    pub(super) timeout: Duration,
    pub(super) logins: Arc<Logins>,
}

impl LocalReplica {
    async fn send(&self, operation: Operation, limit: Option<usize>) -> Response {
        let handle = self.handle.clone().with_answer_limit(limit);
        let target = Target::new(self.id, self.timeout).without_waiting();
        handle.internal().send(target, operation).await.into()
    }
}

impl Replica for LocalReplica {
    fn timeout(&self) -> Duration {
        self.timeout
    }

    fn propose(&self, command: Bytes, limit: Option<usize>) -> BoxFuture<'_, Response> {
        Box::pin(self.send(Operation::Write(command), limit))
    }

    fn query(
        &self,
        bytes: Bytes,
        consistency: Consistency,
        limit: Option<usize>,
    ) -> BoxFuture<'_, Response> {
        Box::pin(self.send(Operation::Query { bytes, consistency }, limit))
    }

    fn writer(&self) -> Box<dyn Writer> {
        Box::new(Numbering(roadstead_node::Group::of(self.handle.clone(), self.id, self.timeout)))
    }

    fn follow(&self) -> BoxFuture<'_, Option<watch::Receiver<Index>>> {
        Box::pin(self.handle.follow(self.id))
    }

    fn login(&self, user: String, password: String) -> Login {
        (self.logins)(self.id, Credentials { user, password })
    }

    fn refuses_duplicates(&self, generation: u64) -> bool {
        self.handle.internal().refuses_duplicates(self.id, generation)
    }
}

struct Numbering(roadstead_node::Group);

impl Writer for Numbering {
    fn write_once<'a>(&'a self, command: &'a [u8], deadline: Instant) -> BoxFuture<'a, Response> {
        Box::pin(write_once(&self.0, command, deadline))
    }
}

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
