//! The public API for running a node: one port, many groups.
//!
//! [`Launcher::bind`] starts a node on a thread of its own; groups are added and removed at run
//! time, from any thread, and survive a restart. A node has one listener, a dispatcher by
//! `group_id`, and many consensus groups.

use roadstead_api::types::{GroupStatus, NodeStatus};
use roadstead_base::state_machine::StateMachine;
use roadstead_config::{BackupSchedule, HostName, HostPort, Origin};
use roadstead_env::{Worker, rt::worker::Executor};
use roadstead_node as node;
use roadstead_node::{
    Factory, GroupError, GroupOptions, Handle, NodeOptions, Opened, StartError, nuraft::NuRaft,
    probe::Probe,
};
use roadstead_spec::{GroupId, Incarnation, NodeId, tenant::Domain};
use std::{net::SocketAddr, num::NonZero, sync::Arc, time::Duration};
use tokio::sync::oneshot;

pub use roadstead_node::{Fatal, Group};

/// A running node. Dropping it shuts the node down like [`Launcher::shutdown`], with a deadline of
/// [`DROP_DEADLINE`].
#[derive(Debug)]
#[must_use = "dropping the launcher shuts the node down"]
pub struct Launcher {
    handle: Handle,
    local_addr: SocketAddr,
    store_id: u128,
    request_timeout: Duration,
    ended: Option<oneshot::Receiver<Result<(), Fatal>>>,
    thread: Option<Worker>,
}

/// How long a dropped launcher waits for its node.
pub const DROP_DEADLINE: Duration = Duration::from_secs(2);

impl Launcher {
    /// Opens the data directory, its groups and the groups in `options`, then listens on `addr`.
    ///
    /// # Errors
    /// See [`StartError`]. After an error, no connection was accepted and no thread is left
    /// running.
    pub async fn bind(addr: SocketAddr, options: NodeOptions) -> Result<Self, StartError> {
        Self::builder(options).bind(addr).await
    }

    /// Prepares a node that [`LauncherBuilder::bind`] starts.
    pub fn builder(options: NodeOptions) -> LauncherBuilder {
        LauncherBuilder { options, nuraft: None, probe: None, replaces: None }
    }

    /// Returns the address that the node listens on.
    pub fn local_addr(&self) -> SocketAddr {
        self.local_addr
    }

    /// Returns the random id of the node's data directory. Record it elsewhere, to pass it to
    /// [`LauncherBuilder::replaces`] if the disk is lost.
    pub fn store_id(&self) -> u128 {
        self.store_id
    }

    /// Returns a cloneable handle to the node.
    pub fn handle(&self) -> &Handle {
        &self.handle
    }

    /// Opens a group. Call this at every start, with the same `options` on every node. It is
    /// idempotent, and safe to cancel. [`GroupOptions::members`] always lists the *initial* members,
    /// and [`GroupOptions::is_new`] is ignored.
    ///
    /// | this node | result |
    /// |---|---|
    /// | is an initial member, at its first start | creates its replica: [`Opened::Member`] |
    /// | has a replica | reopens it: [`Opened::Member`] |
    /// | has not been added yet | [`Opened::Joining`] |
    /// | was removed from the group | [`Opened::Removed`] |
    /// | has deleted the group | [`Opened::Deleted`] |
    ///
    /// The node calls `machine` on its own thread whenever it needs a new state machine for this
    /// group, for example when it joins. The function must be cheap and must not block.
    ///
    /// Any peer may have another group with this id, and only peers can tell a first start from a
    /// lost disk. So before a node creates a new group or its first replica, **this waits until all
    /// its peers have responded**, without a timeout. Peers must run release 0.4 or later, with the
    /// extended header. After a lost disk, use [`LauncherBuilder::replaces`].
    ///
    /// # Errors
    /// Fails if `options` are invalid or differ from the recorded ones, if a peer has a different
    /// group with this id or knows this node by another data directory, or if the replica has failed.
    /// If nodes create conflicting groups at the same moment, at least one call fails, but its
    /// replica remains.
    pub async fn open_group<M: StateMachine>(
        &self,
        options: GroupOptions,
        machine: impl Fn() -> M + Send + 'static,
    ) -> Result<Opened, GroupError> {
        let factory: Factory = Box::new(move || Box::new(machine()));
        self.handle.internal().open_group(options, Some(factory), self.request_timeout).await
    }

    /// Like [`Launcher::open_group`], for a service in [`NodeOptions::services`].
    ///
    /// # Errors
    /// Also fails if the service is not registered.
    pub async fn open_group_of_service(&self, options: GroupOptions) -> Result<Opened, GroupError> {
        self.handle.internal().open_group(options, None, self.request_timeout).await
    }

    /// Creates a replica of a group with this state machine, or reopens a stored one if `options`
    /// match those it was created with. Most programs should use [`Launcher::open_group`], which is
    /// idempotent, handles membership changes, and checks with the peers first.
    ///
    /// # Errors
    /// See [`GroupError`].
    pub async fn add_group(
        &self,
        options: GroupOptions,
        machine: impl StateMachine,
    ) -> Result<Group, GroupError> {
        let id = options.group;
        self.handle.add_group(options, Some(Box::new(machine))).await?;
        Ok(self.bound(id))
    }

    /// Like [`Launcher::add_group`], for a service in [`NodeOptions::services`].
    ///
    /// # Errors
    /// See [`GroupError`].
    pub async fn add_group_of_service(&self, options: GroupOptions) -> Result<Group, GroupError> {
        let id = options.group;
        self.handle.add_group(options, None).await?;
        Ok(self.bound(id))
    }

    /// Permanently deletes a group from this node; see [`Handle::remove_group`].
    ///
    /// # Errors
    /// Fails if the group does not exist on this node.
    pub async fn remove_group(&self, group: GroupId) -> Result<Incarnation, GroupError> {
        self.handle.remove_group(group).await
    }

    /// Returns a group, or `None` if it is not open on this node.
    pub async fn group(&self, group: GroupId) -> Option<Group> {
        self.handle.group(group).await.map(|_| self.bound(group))
    }

    /// Returns the status of every group on this node, ordered by id.
    pub async fn groups(&self) -> Vec<GroupStatus> {
        self.handle.groups().await
    }

    /// Returns the node's status, or `None` if it has stopped.
    pub async fn status(&self) -> Option<NodeStatus> {
        self.handle.status().await
    }

    fn bound(&self, id: GroupId) -> Group {
        Group::of(self.handle.clone(), id, self.request_timeout)
    }

    /// Waits until the node stops, because of a fatal error or [`Handle::shutdown`].
    ///
    /// # Errors
    /// Returns the fatal error, such as a disk failure.
    pub async fn ended(&mut self) -> Result<(), Fatal> {
        match &mut self.ended {
            Some(ended) => {
                let result = ended
                    .await
                    .unwrap_or_else(|_| Err(Fatal::new("the node's thread panicked".into())));
                self.ended = None;
                result
            }
            None => Ok(()),
        }
    }

    /// Shuts down gracefully: rejects new requests, gives pending ones up to `deadline` to finish,
    /// and syncs all data.
    ///
    /// # Errors
    /// Returns the fatal error if the node has failed.
    pub async fn shutdown(mut self, deadline: Duration) -> Result<(), Fatal> {
        self.handle.shutdown(deadline).await;
        let result = self.ended().await;
        self.join();
        result
    }

    fn join(&mut self) {
        if let Some(thread) = self.thread.take() {
            let _ = thread.join(); // a panic was reported by `ended`
        }
    }
}

impl Drop for Launcher {
    fn drop(&mut self) {
        if self.thread.is_some() {
            self.handle.internal().shutdown_soon(DROP_DEADLINE);
            self.join();
        }
    }
}

/// Configures a node before it starts. Created by [`Launcher::builder`].
///
/// Most methods set a field of [`NodeOptions`].
///
/// ```
/// # mod roadstead {
/// #     pub use {roadstead_node::NodeOptions, roadstead_server::launcher::Launcher, roadstead_spec::NodeId};
/// # }
/// use roadstead::{Launcher, NodeId, NodeOptions};
///
/// # #[tokio::main(flavor = "current_thread")]
/// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
/// let listen = "127.0.0.1:0".parse()?;
/// let node = Launcher::builder(NodeOptions::in_memory(NodeId(1), listen)).bind(listen).await?;
/// assert_ne!(node.local_addr().port(), 0);
/// # Ok(())
/// # }
/// ```
#[derive(Debug)]
#[must_use = "no node runs until `bind` is awaited"]
pub struct LauncherBuilder {
    options: NodeOptions,
    nuraft: Option<NuRaft>,
    probe: Option<Arc<dyn Probe>>,
    replaces: Option<u128>,
}

impl LauncherBuilder {
    /// Declares that an empty data directory replaces a lost one, which had this store id. The
    /// node's replicas then do not vote until they have recovered from the other members. The id
    /// is what [`Launcher::store_id`] returned before the loss. A node also logs it when a peer
    /// rejects its new directory.
    ///
    /// It is safe to keep this setting for later starts: a directory with this id is used as it
    /// is. [`bind`](Self::bind) fails if the directory has another id, or the node is in memory.
    pub fn replaces(self, store: u128) -> Self {
        Self { replaces: Some(store), ..self }
    }

    /// Allows cross-origin (CORS) requests from these origins. Browser requests from any other
    /// origin, except the node's own, are rejected on every path.
    pub fn allow_origins(mut self, origins: impl IntoIterator<Item = Origin>) -> Self {
        self.options.browsers.origins.extend(origins);
        self
    }

    /// Accepts these names in the `Host` header, in addition to IP addresses and `localhost`.
    /// Without TLS, requests for other names get no loopback privileges, and pages under those
    /// names are not served.
    pub fn allow_hosts(mut self, hosts: impl IntoIterator<Item = HostName>) -> Self {
        self.options.browsers.hosts.extend(hosts);
        self
    }

    /// Advertises this address in etcd's member list instead of the listen address. An address set
    /// at run time overrides both.
    pub fn advertise(mut self, address: HostPort) -> Self {
        self.options.advertised = Some(address);
        self
    }

    /// Sets the node's failure domain, such as a rack. Placement spreads a group's replicas across
    /// zones.
    pub fn zone(mut self, zone: impl Into<String>) -> Self {
        self.options.zone = Some(zone.into());
        self
    }

    /// Gives a new cluster a catalog, which these nodes create at their first start. All nodes must
    /// name the same ones. A running cluster uses [`Handle::adopt_cluster`] instead.
    pub fn catalog(mut self, founders: impl IntoIterator<Item = NodeId>) -> Self {
        self.options.catalog.founders = founders.into_iter().collect();
        self
    }

    /// Sets how long a node may be down before the catalog rebuilds its replicas elsewhere. The
    /// default is ten minutes.
    pub fn replace_after(mut self, time: Duration) -> Self {
        self.options.catalog.replace_after = time;
        self
    }

    /// Lets the host name `NAME.domain` select the tenant `NAME`. The catalog takes it as its
    /// first value, for all nodes; `Request::SetShared` changes that.
    pub fn tenant_domain(mut self, domain: Domain) -> Self {
        self.options.tenant_domain = Some(domain);
        self
    }

    /// Sets the node's leader priority in its Raft groups; the default is 1. Leadership moves to
    /// the voter with the highest priority, and a voter with priority 0 leads only if no other can.
    /// [`Handle::set_priority`] changes it at run time, also per group.
    pub fn priority(mut self, priority: u8) -> Self {
        self.options.priorities.node = priority;
        self
    }

    /// Sets the maximum number of threads for HTTP and gRPC connections; 0 uses the node's main
    /// thread. State machines and PBFT signatures each get the same number, up to four. The default
    /// is the number of cores minus two, and at most 16.
    pub fn threads(mut self, threads: usize) -> Self {
        self.options.threads = Some(threads);
        self
    }

    /// Sets the memory budget for replication queues, memtables and caches. If their minimum sizes
    /// exceed it, the node uses those and logs a warning. Requests, responses and watches may take
    /// half as much again.
    ///
    /// By default, the budget is at most half of the cgroup's memory limit. If a process runs
    /// several nodes, give each its own budget.
    pub fn memory_bytes(mut self, bytes: u64) -> Self {
        self.options.memory_bytes = Some(bytes);
        self
    }

    /// Limits the total rate at which this node sends data to new members. The default is 16 MiB/s.
    pub fn copy_bytes_per_second(mut self, bytes: NonZero<u64>) -> Self {
        self.options.copy_bytes_per_second = bytes;
        self
    }

    /// Archives all groups on this node. With a catalog, it sets up backups of the whole cluster, unless
    /// the catalog has such settings already.
    pub fn back_up(mut self, schedule: BackupSchedule) -> Self {
        self.options.backup = Some(schedule);
        self
    }

    /// Lets this NuRaft cluster add the node as a learner, and copies its state into a group.
    pub fn follow_nuraft(mut self, cluster: NuRaft) -> Self {
        self.nuraft = Some(cluster);
        self
    }

    /// Lets the simulation watch the node.
    #[doc(hidden)]
    pub fn probe(self, probe: Arc<dyn Probe>) -> Self {
        Self { probe: Some(probe), ..self }
    }

    /// Opens the data directory, its groups and the groups in the options, then listens on `addr`,
    /// which overrides [`NodeOptions::listen`].
    ///
    /// # Errors
    /// See [`StartError`]. After an error, no connection was accepted and no thread is left
    /// running.
    pub async fn bind(self, addr: SocketAddr) -> Result<Launcher, StartError> {
        let options = NodeOptions { listen: addr, ..self.options };
        let request_timeout = options.timers.request_timeout;
        let (opened, opening) = oneshot::channel();
        let span = tracing::info_span!(parent: None, "node", node = options.node.0);
        let main = move || run(Self { options, ..self }, opened);
        let spawned = span.in_scope(|| Executor::new("node").with_sockets().spawn(main));
        let (thread, ended) = spawned
            .map_err(|source| StartError::System { what: "start the node's thread", source })?;
        let stopped = || StartError::Stopped("the node's thread exited unexpectedly".into());
        let (handle, local_addr, store_id) = opening.await.map_err(|_| stopped())??;
        let (ended, thread) = (Some(ended), Some(thread));
        Ok(Launcher { handle, local_addr, store_id, request_timeout, ended, thread })
    }
}

type Started = Result<(Handle, SocketAddr, u128), StartError>;

/// The node's thread.
async fn run(builder: LauncherBuilder, opened: oneshot::Sender<Started>) -> Result<(), Fatal> {
    match open(builder).await {
        Err(error) => {
            let _ = opened.send(Err(error));
            Ok(())
        }
        Ok((handle, address, store_id, running)) => {
            let _ = opened.send(Ok((handle, address, store_id)));
            running.await
        }
    }
}

/// Returns the node's handle, address and store id, and what runs it.
async fn open(
    LauncherBuilder { mut options, nuraft, probe, replaces }: LauncherBuilder,
) -> Result<(Handle, SocketAddr, u128, impl Future<Output = Result<(), Fatal>>), StartError> {
    node::offline::use_restored_cluster_id(&mut options);
    if let Some(store) = replaces {
        node::replace_store(&options, store)?;
    }
    crate::memory::apply_budget(&mut options);
    let start_schedule = node::keep_schedule(&options)?;
    #[cfg(feature = "http")]
    let serve = |handle: &_, options: &mut _| Some(crate::front::serve(handle, options));
    #[cfg(not(feature = "http"))]
    let serve = |_: &_, _: &mut _| None;
    let (node, handle) = node::open_probed(probe, options, nuraft, serve).await?;
    start_schedule(handle.clone());
    Ok((handle, node.local_addr(), node.store_id(), node.run()))
}
