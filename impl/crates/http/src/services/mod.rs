//! The routes of `roadstead-service-api` under `/v1/groups/ID/`: Ethereum's JSON-RPC, and GraphQL.
//!
//! Requests are parsed and responses built on a dedicated thread, started by the first request, so
//! heartbeats never wait for that work.
#![cfg_attr(
    not(all(feature = "evm", feature = "graphql")),
    allow(dead_code, reason = "each interface has a feature, and uses a part of this")
)]

mod body;
#[cfg(feature = "evm")]
mod eth;
#[cfg(feature = "graphql")]
mod graphql;
mod replica;
#[cfg(any(feature = "evm", feature = "graphql"))]
mod socket;

use self::replica::LocalReplica;
use super::{api::group_id, error::ApiError};
use axum::Router;
use futures_util::future::BoxFuture;
use roadstead_api::types::{ErrorCode, GroupStatus};
use roadstead_base::flow::Account;
use roadstead_env::rt::worker::Executor;
use roadstead_net::{access::Credentials, port::ConnectionSlot};
use roadstead_node::{Handle, NodeOptions};
use roadstead_service_api::{group::Group, host::Login};
use roadstead_spec::GroupId;
use std::{
    io,
    sync::{Arc, OnceLock},
    time::Duration,
};
use tokio::sync::{mpsc, oneshot, watch};

/// Parsers of nested texts call themselves.
const STACK_BYTES: usize = 32 << 20;

/// A connection. Each of its requests carries it, and so does the WebSocket that it may become.
#[derive(Clone)]
pub struct Visitor {
    memory: Account,
    leaving: watch::Receiver<bool>,
    revoked: Revoked,
    _slot: Arc<ConnectionSlot>,
}

/// Waits until a group that a connection has used no longer admits it.
pub type Revoked = Arc<dyn Fn() -> BoxFuture<'static, ()> + Send + Sync>;

impl Visitor {
    /// A connection whose requests are charged to `memory`.
    pub fn new(
        memory: Account,
        slot: ConnectionSlot,
        leaving: watch::Receiver<bool>,
        revoked: Revoked,
    ) -> Self {
        Self { memory, leaving, revoked, _slot: Arc::new(slot) }
    }
}

/// Checks a password with the users of a group, and gives a token for the header `Authorization`.
pub type Logins = Box<dyn Fn(GroupId, Credentials) -> Login + Send + Sync>;

/// What the handlers share.
struct Host {
    handle: Handle,
    request_timeout: Duration,
    read_timeout: Duration,
    body_bytes_max: usize,
    #[cfg(feature = "graphql")]
    jwt: Option<roadstead_kv::jwt::Jwt>,
    #[cfg(feature = "graphql")]
    default_group: Option<GroupId>,
    logins: Arc<Logins>,
    #[cfg(feature = "evm")]
    chains: roadstead_service_api::eth::Chains,
    #[cfg(feature = "evm")]
    eth_sockets: Arc<tokio::sync::Semaphore>,
    /// The thread ends when the sender is dropped.
    thread: OnceLock<io::Result<Tasks>>,
}

/// The routes of these interfaces.
pub fn router(handle: &Handle, options: &NodeOptions, logins: Logins) -> Router {
    let router = Router::new();
    #[cfg(feature = "evm")]
    let router =
        router.route("/v1/groups/{id}/eth", axum::routing::post(eth::post).get(eth::get)).route(
            "/v1/groups/{id}/contract",
            axum::routing::get(eth::settings::get).post(eth::settings::post),
        );
    #[cfg(feature = "graphql")]
    let router = router
        .route("/v1/groups/{id}/graphql", axum::routing::post(graphql::post).get(graphql::get));
    router.with_state(Arc::new(Host {
        handle: handle.clone(),
        request_timeout: options.timers.request_timeout,
        read_timeout: options.timers.read_timeout,
        body_bytes_max: options.limits.http_body_bytes,
        #[cfg(feature = "graphql")]
        jwt: options.etcd.jwt.clone(),
        #[cfg(feature = "graphql")]
        default_group: options.default_group(),
        logins: Arc::new(logins),
        #[cfg(feature = "evm")]
        chains: roadstead_service_api::eth::Chains::new(
            handle.internal().quotas().eth_kept.clone(),
        ),
        #[cfg(feature = "evm")]
        eth_sockets: Arc::new(tokio::sync::Semaphore::new(eth::ETH_SOCKETS_MAX)),
        thread: OnceLock::new(),
    }))
}

impl Host {
    /// The group of a path, and what `choose` has for its service.
    async fn group<T>(
        &self,
        id: &str,
        visitor: &Visitor,
        choose: impl FnOnce(&GroupStatus) -> Option<T>,
    ) -> Result<(Group, T), ApiError> {
        let id = group_id(id)?;
        // Anybody may ask, so a tenant's group must look like none.
        let status =
            self.handle.group(id).await.filter(|it| it.service != roadstead_spec::tenant::TENANT);
        let status = status.ok_or(roadstead_node::GroupError::NoSuchGroup(id))?;
        let chosen = choose(&status).ok_or_else(|| {
            let error = format!(
                "group {id} runs the service {:?}, which does not provide this API",
                status.service
            );
            ApiError::new(ErrorCode::NotFound, error)
                .with_hint("contract groups serve /eth; kv, ledger and utxo groups serve /graphql")
        })?;
        let handle = self.handle.internal().charging(Some(&visitor.memory));
        let (timeout, logins) = (self.request_timeout, Arc::clone(&self.logins));
        let replica = Arc::new(LocalReplica { handle, id, timeout, logins });
        Ok((Group::new(replica, id, visitor.memory.clone()), chosen))
    }

    /// Does work on the thread of these interfaces. The thread and the connection's slot stay in use
    /// until it is done, even if the client leaves.
    async fn aside<T: Send + 'static>(
        self: &Arc<Self>,
        visitor: Visitor,
        work: impl Future<Output = T> + Send + 'static,
    ) -> Result<T, ApiError> {
        let failed = |why: &dyn ToString| ApiError::new(ErrorCode::Internal, why.to_string());
        let thread = self.thread.get_or_init(start_thread).as_ref().map_err(|why| failed(why))?;
        let (done, output) = oneshot::channel();
        let held = (Arc::clone(self), visitor);
        let _ = thread.send(Box::pin(async {
            let output = work.await;
            drop(held);
            drop(done.send(output));
        }));
        output.await.map_err(|why| failed(&why))
    }
}

/// Unbounded, since each task belongs to a request that has reserved its memory.
type Tasks = mpsc::UnboundedSender<BoxFuture<'static, ()>>;

fn start_thread() -> io::Result<Tasks> {
    let (tasks, mut queue): (Tasks, _) = mpsc::unbounded_channel();
    Executor::new("service-api").with_stack(STACK_BYTES).spawn(async move || {
        while let Some(task) = queue.recv().await {
            roadstead_env::rt::spawn(task);
        }
    })?;
    Ok(tasks)
}
