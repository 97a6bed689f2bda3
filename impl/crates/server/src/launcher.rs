//! The public API for running a node: one port, many groups.
//!
//! [`Launcher::bind`] starts a node on a thread of its own; groups are added and removed at run
//! time, from any thread, and survive a restart. A node has one listener, a dispatcher by
//! `group_id`, and many consensus groups.

use roadstead_base::{
    api_types::{GroupStatus, NodeStatus},
    env::Worker,
    state_machine::StateMachine,
};
use roadstead_config::{BackupSchedule, Extras, HostName, HostPort, Origin};
use roadstead_node as node;
use roadstead_node::{
    GroupError, GroupOptions, Handle, NodeOptions, StartError, nuraft::NuRaft, probe::Probe,
};
use roadstead_rt::worker::Executor;
use roadstead_spec::{GroupId, Incarnation, NodeId, tenant::Domain};
use std::{
    net::SocketAddr, num::NonZero, sync::Arc, thread::available_parallelism, time::Duration,
};
use tokio::sync::oneshot;

pub use roadstead_node::{Fatal, Group};

/// Cores that the event loop, the storage thread and the applier keep busy under load.
const OWN_CORES: usize = 2;
/// The most threads that a node gives a pool by itself. One event loop feeds no more.
const THREADS_DEFAULT_MAX: usize = 16;
const COPY_BYTES_PER_SECOND: NonZero<u64> = NonZero::new(16 << 20).unwrap();

/// A running node. Dropping it ends the node as [`Launcher::shutdown`] does, but waits at most
/// [`DROP_DEADLINE`].
#[derive(Debug)]
pub struct Launcher {
    handle: Handle,
    local_addr: SocketAddr,
    request_timeout: Duration,
    ended: Option<oneshot::Receiver<Result<(), Fatal>>>,
    thread: Option<Worker>,
}

/// How long a dropped launcher waits for its node.
pub const DROP_DEADLINE: Duration = Duration::from_secs(2);

impl Launcher {
    /// Opens the data folder and all groups that it holds or `options` names, then listens on
    /// `addr`.
    ///
    /// # Errors
    /// See [`StartError`]; nothing was accepted then, and no thread is left behind.
    pub async fn bind(addr: SocketAddr, options: NodeOptions) -> Result<Self, StartError> {
        Self::builder(options).bind(addr).await
    }

    /// Prepares a node that [`LauncherBuilder::bind`] starts.
    pub fn builder(options: NodeOptions) -> LauncherBuilder {
        LauncherBuilder { options, extras: Extras::default(), nuraft: None, probe: None }
    }

    /// Where the node listens.
    pub fn local_addr(&self) -> SocketAddr {
        self.local_addr
    }

    /// A way to the node that can be cloned and kept.
    pub fn handle(&self) -> &Handle {
        &self.handle
    }

    /// Adds a group with the state machine that it replicates, and opens it. A group that the data
    /// folder holds already is opened with what it holds, if `options` say the same as at its
    /// birth.
    ///
    /// # Errors
    /// See [`GroupError`]; nothing has changed then.
    pub async fn add_group(
        &self,
        options: GroupOptions,
        machine: impl StateMachine,
    ) -> Result<Group, GroupError> {
        let id = options.group;
        self.handle.add_group(options, Some(Box::new(machine))).await?;
        Ok(self.bound(id))
    }

    /// Adds a group of a service that the node knows by name.
    ///
    /// # Errors
    /// See [`GroupError`]; nothing has changed then.
    pub async fn add_group_of_service(&self, options: GroupOptions) -> Result<Group, GroupError> {
        let id = options.group;
        self.handle.add_group(options, None).await?;
        Ok(self.bound(id))
    }

    /// Removes a group forever; see [`Handle::remove_group`].
    ///
    /// # Errors
    /// When it is not here.
    pub async fn remove_group(&self, group: GroupId) -> Result<Incarnation, GroupError> {
        self.handle.remove_group(group).await
    }

    /// A group of this node, or `None` if it is not here.
    pub async fn group(&self, group: GroupId) -> Option<Group> {
        self.handle.group(group).await.map(|_| self.bound(group))
    }

    /// Every group of this node, ascending.
    pub async fn groups(&self) -> Vec<GroupStatus> {
        self.handle.groups().await
    }

    /// The node; `None` once it has ended.
    pub async fn status(&self) -> Option<NodeStatus> {
        self.handle.status().await
    }

    fn bound(&self, id: GroupId) -> Group {
        Group::of(self.handle.clone(), id, self.request_timeout)
    }

    /// Waits until the node ends by itself, which it does only when it must.
    ///
    /// # Errors
    /// Why it had to.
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

    /// Ends the node: takes nothing in any more, lets what has begun finish until `deadline`, makes
    /// everything durable.
    ///
    /// # Errors
    /// When the node had failed before.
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
            self.handle.shutdown_soon(DROP_DEADLINE);
            self.join();
        }
    }
}

/// A node that has not started yet; made by [`Launcher::builder`].
///
/// Programs build [`NodeOptions`], [`Timers`](roadstead_base::settings::Timers) and
/// [`Limits`](roadstead_base::settings::Limits) with struct literals, which a further field would break. So a
/// setting that they lack becomes a method of this type.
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
    extras: Extras,
    nuraft: Option<NuRaft>,
    probe: Option<Arc<dyn Probe>>,
}

impl LauncherBuilder {
    /// Lets a change of routes take effect although `group` still holds keys with this prefix.
    /// They stay there, and only requests that name the group find them.
    pub fn abandon_keys(mut self, group: GroupId, prefix: impl Into<String>) -> Self {
        self.extras.etcd.abandon_keys.push((group, prefix.into()));
        self
    }

    /// Serves web pages of these origins, and lets them read the answers. Requests of other pages
    /// are refused on every path, unless the page is the node's own.
    pub fn allow_origins(mut self, origins: impl IntoIterator<Item = Origin>) -> Self {
        self.extras.browsers.origins.extend(origins);
        self
    }

    /// Takes these names as the node's own in the header `Host`, beside IP addresses and
    /// `localhost`. Without TLS, a request for another name gets no rights from coming over loopback,
    /// and a page under that name is not served.
    pub fn allow_hosts(mut self, hosts: impl IntoIterator<Item = HostName>) -> Self {
        self.extras.browsers.hosts.extend(hosts);
        self
    }

    /// Names this address as the node's own in etcd's member list, and not the one that it listens
    /// on. An address that is set at run time counts before both.
    pub fn advertise(mut self, address: HostPort) -> Self {
        self.extras.advertised = Some(address);
        self
    }

    /// Names the failure domain of the node, such as a rack. The commands that place groups put
    /// their members into different ones.
    pub fn zone(mut self, zone: impl Into<String>) -> Self {
        self.extras.zone = Some(zone.into());
        self
    }

    /// Gives a new cluster a catalog, which these nodes create at their first start. All nodes must
    /// name the same ones. A running cluster uses [`Handle::adopt_cluster`] instead.
    pub fn catalog(mut self, founders: impl IntoIterator<Item = NodeId>) -> Self {
        self.extras.catalog.founders = founders.into_iter().collect();
        self
    }

    /// With a catalog, rebuilds the replicas of a node that has been down for so long. The default is
    /// ten minutes.
    pub fn replace_after(mut self, time: Duration) -> Self {
        self.extras.catalog.replace_after = time;
        self
    }

    /// Lets the host name `NAME.domain` select the tenant `NAME`. Set the same domain on all nodes:
    /// one without it serves the default group under those names.
    pub fn tenant_domain(mut self, domain: Domain) -> Self {
        self.extras.tenant_domain = Some(domain);
        self
    }

    /// Sets the node's priority in its Raft groups; the default is 1. A group goes to its voter of
    /// the highest priority, and one of priority 0 leads only while no other can.
    /// [`Handle::set_priority`] changes it later, also for one group.
    pub fn priority(mut self, priority: u8) -> Self {
        self.extras.priorities.node = priority;
        self
    }

    /// Serves HTTP and gRPC connections on at most so many threads; with 0, on the node's own. State
    /// machines and PBFT's signatures each get as many, up to four. The default is the number of
    /// cores less two, and at most 16.
    pub fn threads(mut self, threads: usize) -> Self {
        self.extras.threads = Some(threads);
        self
    }

    /// Fits the queues of replication, and the databases' memtables and caches, into so many bytes.
    /// If even their least sizes need more, the node takes those, and warns.
    ///
    /// Without it, the node shrinks to half of its cgroup's memory limit, if its defaults need more.
    /// It does not know about other nodes in the process, so give each of several its own budget.
    pub fn memory_bytes(mut self, bytes: u64) -> Self {
        self.extras.memory_bytes = Some(bytes);
        self
    }

    /// Copies groups to new members at this rate at most, over all groups that the node leads. The
    /// default is 16 MiB.
    pub fn copy_bytes_per_second(mut self, bytes: NonZero<u64>) -> Self {
        self.extras.copy_bytes_per_second = Some(bytes);
        self
    }

    /// Saves all groups of the node into a folder, again and again.
    pub fn back_up(mut self, schedule: BackupSchedule) -> Self {
        self.extras.backup = Some(schedule);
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

    /// With all that a configuration can say.
    #[doc(hidden)]
    pub fn with(self, extras: Extras) -> Self {
        Self { extras, ..self }
    }

    /// Opens the data folder and all groups that it holds or the options name, then listens on
    /// `addr`, which replaces [`NodeOptions::listen`].
    ///
    /// # Errors
    /// See [`StartError`]; nothing was accepted then, and no thread is left behind.
    pub async fn bind(self, addr: SocketAddr) -> Result<Launcher, StartError> {
        let options = NodeOptions { listen: addr, ..self.options };
        let request_timeout = options.timers.request_timeout;
        let (opened, opening) = oneshot::channel();
        let span = tracing::info_span!(parent: None, "node", node = options.node.0);
        let main = move || run(Self { options, ..self }, opened);
        let spawned = span.in_scope(|| Executor::new("node").with_sockets().spawn(main));
        let (thread, ended) =
            spawned.map_err(|source| StartError::System { what: "the node's thread", source })?;
        let stopped = || StartError::Stopped("the node's thread ended".into());
        let (handle, local_addr) = opening.await.map_err(|_| stopped())??;
        let (ended, thread) = (Some(ended), Some(thread));
        Ok(Launcher { handle, local_addr, request_timeout, ended, thread })
    }
}

type Opened = Result<(Handle, SocketAddr), StartError>;

/// The node's thread.
async fn run(builder: LauncherBuilder, opened: oneshot::Sender<Opened>) -> Result<(), Fatal> {
    match open(builder).await {
        Err(error) => {
            let _ = opened.send(Err(error));
            Ok(())
        }
        Ok((handle, address, running)) => {
            let _ = opened.send(Ok((handle, address)));
            running.await
        }
    }
}

/// Returns the node's handle and address, and what runs it.
async fn open(
    LauncherBuilder { mut options, mut extras, nuraft, probe }: LauncherBuilder,
) -> Result<(Handle, SocketAddr, impl Future<Output = Result<(), Fatal>>), StartError> {
    node::offline::use_restored_cluster_id(&mut options);
    crate::memory::apply_budget(&mut options, &extras);
    let schedule = match extras.backup.take() {
        Some(plan) => Some(node::keep_schedule(plan, &options)?),
        None => None,
    };
    let listeners = std::mem::take(&mut extras.listeners);
    let threads = extras.threads.unwrap_or_else(|| {
        let cores = available_parallelism().map_or(1, NonZero::get);
        cores.saturating_sub(OWN_CORES).min(THREADS_DEFAULT_MAX)
    });
    let copy_bytes_per_second = extras.copy_bytes_per_second.unwrap_or(COPY_BYTES_PER_SECOND);
    let (zone, priorities) = (extras.zone.clone(), std::mem::take(&mut extras.priorities));
    let catalog = extras.catalog.clone();
    let resources = node::Resources { threads, copy_bytes_per_second, zone, priorities, catalog };
    #[cfg(feature = "http")]
    let serve =
        |handle: &_, options: &mut _| Some(crate::front::serve(handle, options, extras, threads));
    #[cfg(not(feature = "http"))]
    let serve = |_: &_, _: &mut _| None;
    let (node, handle) =
        node::open_probed(probe, options, &listeners, resources, nuraft, serve).await?;
    let started = schedule.map(|start| start(handle.clone())).transpose();
    started.map_err(|source| StartError::System { what: "the thread for backups", source })?;
    Ok((handle, node.local_addr(), node.run()))
}
