//! A node's options at its start, and why it may refuse to start.

use crate::files::TooFewFiles;
use roadstead_base::{
    keys::Keyring,
    settings::{Limits, Timers},
    state_machine::{Genesis, StateMachine},
};
use roadstead_config::{
    BackupSchedule, Browsers, COPY_BYTES_PER_SECOND, CatalogOptions, EtcdConfig, GENESIS_BYTES_MAX,
    GroupConfig, HeaderPolicy, HostPort, NodeConfig, Protocol,
};
use roadstead_net::{
    port::{BindError, Listeners},
    tls::{TlsError, TlsOptions},
};
use roadstead_services as service;
use roadstead_shard::{NotChanged, NotPassedOn};
use roadstead_spec::{
    GroupId, Incarnation, NodeId,
    cluster::{CATALOG, SharedSettings},
    priority::Priorities,
    tenant::{Domain, TENANT},
    version::Release,
};
use roadstead_store::{GroupRecord, OpenError, RegistryError, open::Engines, space::SpaceError};
use std::{
    collections::BTreeMap, fmt, net::SocketAddr, num::NonZero, path::PathBuf, sync::Arc,
    thread::available_parallelism,
};

/// Cores that the event loop, the storage thread and the applier keep busy under load.
const OWN_CORES: usize = 2;
/// The most threads that a node gives a pool by itself. One event loop feeds no more.
const THREADS_DEFAULT_MAX: usize = 16;

/// Creates a state machine whenever the node needs one for a group.
pub type Factory = Box<dyn Fn() -> Box<dyn StateMachine> + Send>;

/// The services that a node can host, by name.
pub struct Services {
    by_name: BTreeMap<String, Factory>,
    /// From `open_group`, with the name of the group's service. These take precedence.
    by_group: BTreeMap<GroupId, (String, Factory)>,
}

impl Services {
    /// Returns an empty set. The program then supplies each group's state machine.
    pub fn none() -> Self {
        Self { by_name: BTreeMap::new(), by_group: BTreeMap::new() }
    }

    /// Adds a service, or replaces the one of this name.
    #[must_use]
    pub fn with(
        mut self,
        name: &str,
        factory: impl Fn() -> Box<dyn StateMachine> + Send + 'static,
    ) -> Self {
        self.by_name.insert(name.to_owned(), Box::new(factory));
        self
    }

    /// A new state machine of this service.
    pub(crate) fn make(&self, name: &str) -> Option<Box<dyn StateMachine>> {
        match name {
            CATALOG => Some(Box::new(roadstead_cluster::machine::Machine)),
            TENANT => Some(Box::<roadstead_kv::tenant::Tenant>::default()),
            _ => self.by_name.get(name).map(|factory| factory()),
        }
    }

    pub(crate) fn set_for(&mut self, group: GroupId, name: &str, factory: Factory) {
        self.by_group.insert(group, (name.to_owned(), factory));
    }

    pub(crate) fn unset_for(&mut self, group: GroupId) {
        self.by_group.remove(&group);
    }

    fn factory_of(&self, group: GroupId, name: &str) -> Option<&Factory> {
        self.by_group.get(&group).filter(|it| it.0 == name).map(|it| &it.1)
    }

    /// A new state machine for a replica of this group.
    pub(crate) fn make_for(&self, group: GroupId, name: &str) -> Option<Box<dyn StateMachine>> {
        self.factory_of(group, name).map(|factory| factory()).or_else(|| self.make(name))
    }

    /// Whether [`Self::make_for`] would succeed.
    pub(crate) fn has(&self, group: GroupId, name: &str) -> bool {
        matches!(name, CATALOG | TENANT)
            || self.factory_of(group, name).is_some()
            || self.by_name.contains_key(name)
    }

    /// The error for a group whose service is not among these.
    pub(crate) fn unknown(&self, group: GroupId, name: &str) -> GroupError {
        let names = Vec::from_iter(self.by_name.keys().map(String::as_str)).join(", ");
        let known = names + service::lacking(service::SERVICES);
        GroupError::Service { group, service: name.to_owned(), known }
    }
}

impl Default for Services {
    /// The services that come with Roadstead.
    fn default() -> Self {
        service::SERVICES
            .iter()
            .fold(Self::none(), |services, (name, make)| services.with(name, make))
    }
}

impl fmt::Debug for Services {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_set().entries(self.by_name.keys()).finish()
    }
}

/// The options that a group is created with. They must be the same on all members.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GroupOptions {
    /// The group id.
    pub group: GroupId,
    /// Increase this on all members to reuse the id of a deleted group.
    pub generation: u64,
    /// The name of the group's service.
    pub service: String,
    /// The consensus protocol.
    pub protocol: Protocol,
    /// The initial members. Keep this list unchanged when the membership changes.
    pub members: Vec<NodeId>,
    /// See [`StateMachine::genesis`]; empty for most services. Members with different values ignore
    /// each other.
    pub genesis: String,
    /// Declares that no member has the group, under any generation. Otherwise, a node that has lost
    /// data assumes that it held the group, and first recovers it from the other members.
    /// In [`NodeOptions::groups`], it also skips the peers' confirmation. `Launcher::open_group`
    /// ignores this field.
    pub is_new: bool,
}

/// The first incarnation of a group. Its state machine keeps that one when the group is recovered:
/// clients have signed it.
pub(super) fn founding(
    cluster: u128,
    (group, generation): (GroupId, u64),
    founders: &[NodeId],
    genesis: &str,
) -> Incarnation {
    Incarnation::of(roadstead_base::genesis::salt(cluster, genesis), group, generation, founders)
}

impl GroupOptions {
    /// Returns the options for a Raft group with generation 1.
    pub fn raft(group: GroupId, service: &str, members: &[NodeId]) -> Self {
        Self {
            group,
            generation: 1,
            service: service.to_owned(),
            protocol: Protocol::Raft,
            members: members.to_vec(),
            genesis: String::new(),
            is_new: false,
        }
    }

    /// The group's incarnation: the same on all members that have the same options.
    pub fn incarnation(&self, cluster: u128) -> Incarnation {
        founding(cluster, (self.group, self.generation), &self.members, &self.genesis)
    }

    /// Whether a group that has never been should begin with its genesis.
    pub(crate) fn check_new_genesis(&self) -> Result<(), GroupError> {
        let checked = service::check_new_genesis(&self.service, &self.genesis);
        checked.map_err(|why| GroupError::Genesis { group: self.group, why })
    }

    /// Whether a machine of the group's service takes its genesis.
    pub(crate) fn check_genesis(
        &self,
        cluster: u128,
        machine: &mut dyn StateMachine,
    ) -> Result<(), GroupError> {
        let checked = if self.genesis.len() > GENESIS_BYTES_MAX {
            Err(format!("the text must be at most {GENESIS_BYTES_MAX} bytes long"))
        } else {
            machine
                .genesis(&Genesis { incarnation: self.incarnation(cluster), text: &self.genesis })
        };
        checked.map_err(|why| GroupError::Genesis { group: self.group, why })
    }
}

/// Where a node keeps its groups: logs, terms, votes and states.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Data {
    /// In a directory, which is created if necessary. Acknowledged writes are fsynced on a quorum.
    Folder(PathBuf),
    /// In memory, for tests, benchmarks and disposable data. Acknowledged writes are in the memory
    /// of a quorum. A restarted node has lost its votes, so its peers reject it.
    Memory,
}

impl fmt::Display for Data {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Folder(folder) => folder.display().fmt(f),
            Self::Memory => f.write_str("(memory)"),
        }
    }
}

/// The options that a node starts with. Releases add fields, so end a literal with
/// `..NodeOptions::new(…)`.
#[derive(Debug)]
pub struct NodeOptions {
    /// This node's id.
    pub node: NodeId,
    /// The cluster id, which must be the same on all nodes.
    pub cluster: u128,
    /// The listen address; port 0 selects a free port.
    pub listen: SocketAddr,
    /// Where the node stores its data.
    pub data: Data,
    /// The addresses of the other nodes.
    pub peers: BTreeMap<NodeId, String>,
    /// Which message header to use with peers: legacy (NuRaft) or extended.
    pub header: HeaderPolicy,
    /// Timeouts and intervals.
    pub timers: Timers,
    /// Size and resource limits.
    pub limits: Limits,
    /// Disk space to keep free, in bytes. `None` derives it from the size of the disk.
    pub reserve_bytes: Option<u64>,
    /// TLS settings; `None` means plaintext.
    pub tls: Option<TlsOptions>,
    /// The token that authorizes changes through the admin API from other hosts.
    pub admin_token: Option<roadstead_base::settings::Token>,
    /// This node's signing key and all nodes' public keys, for PBFT groups.
    pub keys: Option<Arc<Keyring>>,
    /// Groups to create at startup, in addition to those in the data directory. A new one serves
    /// once the peers have confirmed that no other group has its id, and that this node has lost no
    /// data.
    pub groups: Vec<GroupOptions>,
    /// Declares that an empty data directory is a first start, and never a lost disk. Any majority
    /// of a Raft group's initial members can then start it. If that is untrue, acknowledged writes
    /// can be lost.
    pub empty_means_new: bool,
    /// Which group serves clients of etcd's API.
    pub etcd: EtcdConfig,
    /// Services that groups may name.
    pub services: Services,
    /// Wrappers around the storage engines, for example to inject faults.
    pub engines: Engines,
    /// The directory for traces, which can be checked against the specification later. Each start
    /// writes one file. Nodes can share the directory.
    pub trace: Option<PathBuf>,
    /// Where a node without a trace dumps its latest trace records after a fault. `None` means
    /// `dumps` in the data directory, or no dumps for an in-memory node.
    pub dumps: Option<PathBuf>,
    /// Which web pages and host names are served.
    pub browsers: Browsers,
    /// The address at which others reach this node, if it is not the listen address.
    pub advertised: Option<HostPort>,
    /// When and where the node saves its groups.
    pub backup: Option<BackupSchedule>,
    /// Settings for the cluster's catalog.
    pub catalog: CatalogOptions,
    /// The host name `NAME.domain` selects the tenant `NAME`.
    pub tenant_domain: Option<Domain>,
    /// The node's failure domain, such as a rack.
    pub zone: Option<String>,
    /// The highest cluster version that the node allows.
    pub max_cluster_version: Release,
    /// The node's leader priorities in its Raft groups.
    pub priorities: Priorities,
    /// The size of the node's thread pools. `None` derives it from the number of cores.
    pub threads: Option<usize>,
    /// The memory budget for replication and databases. `None` derives it from the cgroup's limit.
    pub memory_bytes: Option<u64>,
    /// What all clients together may make the node hold. It follows from the memory budget.
    pub client_memory_bytes: usize,
    /// How many nodes share the cgroup's memory limit; `None` if an application embeds the node.
    pub cgroup_nodes: Option<NonZero<u64>>,
    /// The total rate at which the node sends data to new members.
    pub copy_bytes_per_second: NonZero<u64>,
    /// Further listen addresses, and the rules for certificates.
    pub listeners: Listeners,
}

impl NodeOptions {
    /// Returns the group that serves etcd clients: [`EtcdConfig::default_group`], or else the only
    /// `kv` group in [`Self::groups`].
    pub fn default_group(&self) -> Option<GroupId> {
        let mut kv = self.groups.iter().filter(|it| it.service == roadstead_services::DEFAULT);
        let only = kv.next().filter(|_| kv.next().is_none());
        self.etcd.default_group.or(only.map(|it| it.group))
    }

    /// Returns default options for a node with this id, address and data directory.
    pub fn new(node: NodeId, listen: SocketAddr, data: impl Into<PathBuf>) -> Self {
        Self { data: Data::Folder(data.into()), ..Self::in_memory(node, listen) }
    }

    /// Returns default options for an in-memory node; see [`Data::Memory`].
    pub fn in_memory(node: NodeId, listen: SocketAddr) -> Self {
        Self {
            node,
            cluster: 0,
            listen,
            data: Data::Memory,
            peers: BTreeMap::new(),
            header: HeaderPolicy::default(),
            timers: Timers::default(),
            limits: Limits::default(),
            reserve_bytes: None,
            tls: None,
            admin_token: None,
            keys: None,
            groups: Vec::new(),
            empty_means_new: false,
            etcd: EtcdConfig::default(),
            services: Services::default(),
            engines: Engines::default(),
            trace: None,
            dumps: None,
            browsers: Browsers::default(),
            advertised: None,
            backup: None,
            catalog: CatalogOptions::default(),
            tenant_domain: None,
            zone: None,
            max_cluster_version: Release::CURRENT,
            priorities: Priorities::default(),
            threads: None,
            memory_bytes: None,
            client_memory_bytes: usize::MAX,
            cgroup_nodes: None,
            copy_bytes_per_second: COPY_BYTES_PER_SECOND,
            listeners: Listeners::default(),
        }
    }

    /// Returns the size of the node's thread pools; see [`Self::threads`].
    pub fn pool_threads(&self) -> usize {
        self.threads.unwrap_or_else(|| {
            let cores = available_parallelism().map_or(1, NonZero::get);
            cores.saturating_sub(OWN_CORES).min(THREADS_DEFAULT_MAX)
        })
    }

    /// What this configuration says. etcd's flags are not shared: each member follows its own.
    pub(crate) fn shared_settings(&self) -> SharedSettings {
        let mut it = SharedSettings::default();
        it.tenant_domain.clone_from(&self.tenant_domain);
        let history = self.etcd.history.filter(|_| self.etcd.member.is_none());
        it.history_ms = history.map(|it| u64::try_from(it.as_millis()).unwrap_or(u64::MAX));
        it.backup = self.backup.as_ref().map(|it| it.settings().into());
        it
    }
}

impl From<GroupConfig> for GroupOptions {
    fn from(group: GroupConfig) -> Self {
        Self {
            group: group.id,
            generation: group.generation,
            service: group.service,
            protocol: group.protocol,
            members: group.members,
            genesis: group.genesis,
            is_new: false, // nobody says so
        }
    }
}

impl From<NodeConfig> for NodeOptions {
    fn from(config: NodeConfig) -> Self {
        Self {
            node: config.node,
            cluster: config.cluster.0,
            listen: config.listen,
            data: Data::Folder(config.data),
            peers: config
                .peers
                .into_iter()
                .map(|(id, address)| (id, address.to_string()))
                .collect(),
            header: config.header,
            timers: config.timers,
            limits: config.limits,
            reserve_bytes: config.reserve_bytes,
            tls: config.tls,
            admin_token: config.admin_token,
            keys: config.keys,
            groups: config.groups.into_iter().map(GroupOptions::from).collect(),
            empty_means_new: config.empty_means_new,
            etcd: config.etcd,
            browsers: config.browsers,
            advertised: config.advertised,
            backup: config.backup,
            catalog: config.catalog,
            tenant_domain: config.tenant_domain,
            zone: config.zone,
            max_cluster_version: config.max_cluster_version,
            priorities: config.priorities,
            threads: config.threads,
            memory_bytes: config.memory_bytes,
            client_memory_bytes: usize::MAX,
            cgroup_nodes: config.cgroup_nodes,
            copy_bytes_per_second: config.copy_bytes_per_second,
            listeners: config.listeners,
            services: Services::default(),
            engines: Engines::default(),
            trace: None,
            dumps: None,
        }
    }
}

/// Why a node failed to start. It has accepted no connections.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    /// The data directory could not be opened.
    #[error("data directory {folder}: {source}")]
    Store {
        /// The directory.
        folder: String,
        /// The cause.
        #[source]
        source: OpenError,
    },
    /// The disk has too little free space, or the reserve does not fit on it.
    #[error("data directory {folder}: {source}")]
    Space {
        /// The directory.
        folder: String,
        /// The cause.
        #[source]
        source: SpaceError,
    },
    /// The open file limit is too low.
    #[error(transparent)]
    Files(#[from] TooFewFiles),
    /// The trace file could not be created.
    #[error(
        "failed to create a trace in {folder}: {source}; existing traces are never overwritten, \
         so use an empty directory"
    )]
    Trace {
        /// The directory.
        folder: String,
        /// The cause.
        #[source]
        source: std::io::Error,
    },
    /// The TLS settings are invalid.
    #[error(transparent)]
    Tls(#[from] TlsError),
    /// The listen address could not be bound.
    #[error(transparent)]
    Bind(#[from] BindError),
    /// A group could not be opened.
    #[error(transparent)]
    Group(#[from] GroupError),
    /// An operating system call failed, such as spawning a thread.
    #[error("failed to {what}: {source}")]
    System {
        /// The operation that failed.
        what: &'static str,
        /// The cause.
        #[source]
        source: std::io::Error,
    },
    /// Startup was aborted, for example by a storage failure or conflicting settings.
    #[error("the node failed to start: {0}")]
    Stopped(String),
}

impl StartError {
    /// Makes the error of a system call that was to do `what`.
    pub(crate) fn system(what: &'static str) -> impl Fn(std::io::Error) -> Self + Copy {
        move |source| Self::System { what, source }
    }

    /// 2 for an error in the configuration, 1 for everything else.
    pub fn exit_code(&self) -> u8 {
        match self {
            Self::Group(_)
            | Self::Tls(_)
            | Self::Space { source: SpaceError::Senseless { .. }, .. } => 2,
            Self::Store { source, .. } => source.exit_code(),
            Self::Space { .. }
            | Self::Files(_)
            | Self::Trace { .. }
            | Self::Bind(_)
            | Self::System { .. }
            | Self::Stopped(_) => 1,
        }
    }
}

/// Why an operation on a group failed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum GroupError {
    /// The operation conflicts with the node's record of existing and removed groups.
    #[error("group {group}: {reason}")]
    Registry {
        /// The group id.
        group: GroupId,
        /// The cause.
        reason: RegistryError,
    },
    /// An option differs from the value that the group was created with.
    #[error(
        "group {group}: {key} is {found}, but the data directory records {recorded}; {}. To reuse \
         the id for a new group, delete this group and its data on all members (`roadstead group \
         remove` or `Launcher::remove_group`), then increase `generation`",
        advice(.key, .recorded)
    )]
    Differs {
        /// The group id.
        group: GroupId,
        /// The name of the option.
        key: &'static str,
        /// The value that was passed.
        found: String,
        /// The value recorded in the data directory.
        recorded: String,
    },
    /// No such service.
    #[error("group {group}: there is no service {service:?}; known services: {known}")]
    Service {
        /// The group id.
        group: GroupId,
        /// The value that was passed.
        service: String,
        /// The registered services.
        known: String,
    },
    /// The service rejects the genesis (the group's initial settings).
    #[error("group {group}: genesis: {why}")]
    Genesis {
        /// The group id.
        group: GroupId,
        /// What is wrong, and how to fix it.
        why: String,
    },
    /// The membership is invalid, or does not include this node.
    #[error("group {group}: {reason}")]
    Members {
        /// The group id.
        group: GroupId,
        /// What is wrong, and what is allowed.
        reason: String,
    },
    /// Group 0 was given a generation above 1 while the legacy (NuRaft) header is in use, which
    /// cannot distinguish generations.
    #[error(
        "group {group}: PeerIsLegacy: a generation above 1 needs the extended header, because the \
         legacy (NuRaft) header cannot distinguish generations; {who} first \
         (docs/operate/deploy.md, Switching headers)"
    )]
    PeerIsLegacy {
        /// Group 0.
        group: GroupId,
        /// The configuration change that is needed first.
        who: String,
    },
    /// The node has reached its group limit.
    #[error(
        "group {group}: this node hosts limits.max_groups ({limit}) groups already; raise the \
         limit or use another node"
    )]
    TooMany {
        /// The group id.
        group: GroupId,
        /// The limit.
        limit: usize,
    },
    /// The group does not exist on this node.
    #[error(
        "group {0} is not on this node; list the node's groups with `roadstead group list` or \
         `Launcher::groups`"
    )]
    NoSuchGroup(GroupId),
    /// The group's replica on this node has failed.
    #[error("group {group} has stopped: {reason}")]
    Failed {
        /// The group id.
        group: GroupId,
        /// The cause.
        reason: String,
    },
    /// The leadership transfer failed.
    #[error("group {group}: {why}")]
    NotPassedOn {
        /// The group id.
        group: GroupId,
        /// The cause.
        why: NotPassedOn,
    },
    /// The membership change failed, or its outcome is unknown.
    #[error("group {group}: {why}")]
    NotChanged {
        /// The group id.
        group: GroupId,
        /// The cause.
        why: NotChanged,
    },
    /// Too many disk operations are queued, or the node is shutting down.
    #[error("busy: too many disk operations are queued, or the node is shutting down; try again")]
    Busy,
    /// The node is shutting down.
    #[error("the node is shutting down")]
    ShuttingDown,
}

/// How to undo a difference that [`crate::plan::compare`] found, in a configuration file and in a program.
fn advice(key: &str, recorded: &str) -> String {
    match key {
        "genesis_sha256" => "use the original genesis (library: `GroupOptions::genesis`)".into(),
        "consensus_protocol" => {
            format!("set {key} = {recorded} (library: `GroupOptions::protocol`)")
        }
        _ => format!("set {key} = {recorded}"),
    }
}

/// The group's incarnation, unless it was recovered.
pub(crate) fn first_incarnation(options: &NodeOptions, record: &GroupRecord) -> Incarnation {
    founding(options.cluster, (record.group, record.generation), &record.members, &record.genesis)
}
