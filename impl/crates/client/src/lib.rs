//! The native client: writes and queries to any group, over one pipelined connection per node, on
//! the same port as everything else.
//!
//! The client follows each group's leader and retries until the request times out. Writes carry a
//! sequence number, so a retried write is applied at most once: see [`Outcome`]. Writes to group 0
//! have no sequence number, and are retried only if they were definitely not applied.
//! [`VerifyingClient`] trusts no single member of a PBFT group. The client works on any tokio
//! runtime; clones share their connections.
//!
//! ```no_run
//! # async fn example() {
//! # mod roadstead { pub use {roadstead_client as client, roadstead_spec::GroupId}; }
//! use roadstead::client::{Client, ClientOptions, Outcome};
//! use roadstead::GroupId;
//!
//! let client = Client::new(ClientOptions::of(["127.0.0.1:7400", "127.0.0.1:7401"]));
//! match client.group(GroupId::new(1).unwrap()).write("a command of your state machine").await {
//!     Outcome::Committed { index, answer, .. } => println!("entry {index}: {answer:?}"),
//!     Outcome::Rejected { reason } => println!("not applied: {reason}"),
//!     Outcome::Unknown { why } => println!("possibly applied: {why}"),
//! }
//! # }
//! ```

#![cfg_attr(
    test,
    allow(
        clippy::disallowed_methods,
        clippy::disallowed_types,
        reason = "tests use the real system"
    )
)]

mod discovery;
mod kv;
mod large;
mod leaders;
mod link;
mod login;
mod nodes;
mod once;
mod options;
mod outcome;
mod request;
mod service;

mod target;
mod verifying;

pub use kv::{KvClient, KvFailure};
pub use once::Ticket;
pub use options::ClientOptions;
pub use outcome::{Answer, Outcome, Rejected, Unknown, WriteFailure};
pub use roadstead_spec::wire::body::Consistency;
pub use service::{CallFailure, ServiceClient};
pub use verifying::{BadMembers, Members, VerifyingClient};

use nodes::{GROUP_REQUESTS_MAX, Nodes, OfGroup};
use request::{Attempts, End};
use roadstead_base::sessions;
use roadstead_env::rt::time::{Instant, timeout_at};
use roadstead_spec::{
    GroupId,
    wire::{Lane, body::Operation},
};
use std::{sync::Arc, time::Duration};
use tokio::sync::{Semaphore, SemaphorePermit};

/// Unit in which requests under way are counted: a small one costs as much, so this bounds their
/// number too.
const INFLIGHT_UNIT_BYTES: usize = 1024;

/// A client of a cluster. Clones share connections and in-flight limits.
#[derive(Clone, Debug)]
pub struct Client {
    shared: Arc<Shared>,
}

#[derive(Debug)]
struct Shared {
    nodes: Nodes,
    detours: leaders::Detours,
    inflight: Semaphore,
    inflight_max: u32,
}

/// A handle for sending requests to one group.
#[derive(Clone, Debug)]
pub struct GroupClient {
    shared: Arc<Shared>,
    group: GroupId,
    of_group: Arc<OfGroup>,
    timeout: Duration,
    /// Whether its queries are logins, which the node answers and not the state machine.
    logs_in: bool,
}

impl Client {
    /// Creates a client. It connects lazily, on the first request.
    pub fn new(options: ClientOptions) -> Self {
        Self::with(options, Some(discovery::Discovery::default()))
    }

    fn with(options: ClientOptions, discovery: Option<discovery::Discovery>) -> Self {
        let units = (options.inflight_bytes_max / INFLIGHT_UNIT_BYTES)
            .clamp(1, Semaphore::MAX_PERMITS.min(u32::MAX as usize));
        let shared = Shared {
            nodes: Nodes::new(options, discovery),
            detours: Default::default(),
            inflight: Semaphore::new(units),
            inflight_max: units as u32,
        };
        Self { shared: Arc::new(shared) }
    }

    /// Returns a handle for one group. The handle is cheap to clone and should be reused.
    pub fn group(&self, group: GroupId) -> GroupClient {
        let nodes = &self.shared.nodes;
        GroupClient {
            shared: Arc::clone(&self.shared),
            group,
            of_group: nodes.of_group(group),
            timeout: nodes.options.timeout,
            logs_in: false,
        }
    }
}

impl GroupClient {
    /// Returns the group id.
    pub const fn id(&self) -> GroupId {
        self.group
    }

    /// Sets this handle's timeout per request, including retries and queueing.
    #[must_use]
    pub fn with_timeout(mut self, timeout: Duration) -> Self {
        self.timeout = timeout;
        self
    }

    /// Replicates and applies a command. If the returned future is dropped, the write may or may
    /// not be applied.
    pub async fn write(&self, command: impl AsRef<[u8]>) -> Outcome {
        self.request(Operation::Write(command.as_ref()), Instant::now() + self.timeout).await.into()
    }

    /// Sends a read-only query to the state machine.
    pub async fn query(
        &self,
        query: impl AsRef<[u8]>,
        consistency: Consistency,
    ) -> Result<Answer, Rejected> {
        let query = Operation::Query { bytes: query.as_ref(), consistency };
        match self.request(query, Instant::now() + self.timeout).await {
            End::Answered(answer) => Ok(answer),
            End::Rejected(reason) => Err(reason),
            // Of a query none of these comes: it is checked again, and asked again.
            End::Committed { .. } | End::Unnumbered => {
                Err(self.timed_out("received a write response to a query".to_owned()))
            }
            End::Unknown(why) => Err(self.timed_out(why.to_string())),
        }
    }

    async fn request(&self, operation: Operation<'_>, deadline: Instant) -> End {
        let bytes = operation.bytes();
        let _turn = match Lane::of_bytes(bytes.len()) {
            Lane::Bulk if operation.is_write() => {
                let Some(turn) = self.of_group.large.begin(bytes.len(), deadline).await else {
                    let last = "waiting behind this client's other large writes to the group";
                    return End::Rejected(self.timed_out(last.to_owned()));
                };
                Some(turn)
            }
            _ => None,
        };
        let Ok(_room) = timeout_at(deadline, self.room(bytes.len())).await else {
            return End::Rejected(self.timed_out(
                "waiting for capacity under this client's limit on in-flight requests".to_owned(),
            ));
        };
        match operation {
            Operation::Write(command) => self.write_once(command, deadline).await,
            _ => Attempts::new(self, operation, deadline).run().await,
        }
    }

    /// Waits until the request fits among those under way, of its group and of all; one that is
    /// larger than a bound has them all wait.
    async fn room(&self, bytes: usize) -> Option<[SemaphorePermit<'_>; 2]> {
        let max = self.shared.inflight_max;
        let units = u32::try_from(bytes / INFLIGHT_UNIT_BYTES + 1).unwrap_or(u32::MAX).min(max);
        // Bytes count as requests, so that a group has at most half of them.
        let permits = (2 * u64::from(GROUP_REQUESTS_MAX) * u64::from(units)).div_ceil(max.into());
        let permits = permits.min(GROUP_REQUESTS_MAX.into()) as u32;
        // The semaphores are never closed.
        let of_group = self.of_group.inflight.acquire_many(permits).await.ok()?;
        Some([of_group, self.shared.inflight.acquire_many(units).await.ok()?])
    }

    fn timed_out(&self, last: String) -> Rejected {
        Rejected::TimedOut { group: self.group, last }
    }
}
