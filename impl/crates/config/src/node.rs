//! A node's whole configuration, and the order in which its tables are read and checked.

use crate::{
    admin::read_token,
    backup::{self, BackupSchedule},
    browsers::{self, Browsers},
    catalog::CatalogOptions,
    etcd::EtcdConfig,
    group::GroupConfig,
    groups::read_groups,
    header::HeaderPolicy,
    join, keys,
    log::LogConfig,
    network::{read_listen, read_peers},
    resources::{self, COPY_BYTES_PER_SECOND},
    schema::File,
    tls,
    values::{conflict, node_id, path, required, word},
};
use roadstead_base::{
    keys::Keyring,
    settings::{ClusterId, HostPort, Invalid, Limits, Timers, Token},
};
use roadstead_net::{port::Listeners, tls::TlsOptions};
use roadstead_spec::{NodeId, priority::Priorities, tenant::Domain, version::Release};
use std::{
    collections::BTreeMap,
    net::SocketAddr,
    num::NonZero,
    path::{Path, PathBuf},
    sync::Arc,
};

/// A validated node configuration.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct NodeConfig {
    /// This node's id.
    pub node: NodeId,
    /// The id of the node's cluster.
    pub cluster: ClusterId,
    /// The listen address for peers, clients and the admin API.
    pub listen: SocketAddr,
    /// Whether `roadstead node` may found a cluster that serves other machines in plain text.
    pub is_insecure: bool,
    /// The data directory. A relative path is resolved against the configuration file's directory.
    pub data: PathBuf,
    /// The addresses of the other nodes. Never contains `node`.
    pub peers: BTreeMap<NodeId, HostPort>,
    /// This node's signing key and all nodes' public keys, or `None` if it has no key.
    pub keys: Option<Arc<Keyring>>,
    /// The frame header to use with peers.
    pub header: HeaderPolicy,
    /// The groups to open at start, ascending by id, each id once. This node is a member of each
    /// and knows an address of every other member.
    pub groups: Vec<GroupConfig>,
    /// Settings for the etcd API.
    pub etcd: EtcdConfig,
    /// Timeouts and intervals.
    pub timers: Timers,
    /// Resource and size limits.
    pub limits: Limits,
    /// The disk space in bytes to keep free on the data directory's disk. The default depends on
    /// the disk's size.
    pub reserve_bytes: Option<u64>,
    /// TLS settings, or `None` for plaintext.
    pub tls: Option<TlsOptions>,
    /// The token that grants operator access. If it is set, loopback connections and client
    /// certificates no longer grant that access.
    pub admin_token: Option<Token>,
    /// Logging settings.
    pub log: LogConfig,
    /// The store id that `cluster init` assigned. With it, an empty data directory is a lost disk.
    pub store: Option<u128>,
    /// Whether a node that starts without data is known to be new: its store id would reveal a lost
    /// disk, or etcd's flags say so.
    pub empty_means_new: bool,
    /// How `roadstead node` joins its cluster.
    pub join: Option<join::JoinOptions>,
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
    /// How many nodes share the cgroup's memory limit; `None` if an application embeds the node.
    pub cgroup_nodes: Option<NonZero<u64>>,
    /// The total rate at which the node sends data to new members.
    pub copy_bytes_per_second: NonZero<u64>,
    /// Further listen addresses, and the rules for certificates.
    pub listeners: Listeners,
}

impl NodeConfig {
    /// Returns the configuration of a file that has only these keys.
    pub fn new(node: NodeId, cluster: ClusterId, listen: SocketAddr, data: PathBuf) -> Self {
        Self {
            node,
            cluster,
            listen,
            is_insecure: false,
            data,
            peers: BTreeMap::new(),
            keys: None,
            header: HeaderPolicy::default(),
            groups: Vec::new(),
            etcd: EtcdConfig::default(),
            timers: Timers::default(),
            limits: Limits::default(),
            reserve_bytes: None,
            tls: None,
            admin_token: None,
            log: LogConfig::default(),
            store: None,
            empty_means_new: false,
            join: None,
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
            cgroup_nodes: None,
            copy_bytes_per_second: COPY_BYTES_PER_SECOND,
            listeners: Listeners::default(),
        }
    }

    /// Relative paths begin at `folder`.
    pub(super) fn read(
        file: &File,
        folder: &Path,
        admission: Option<&join::Admission>,
    ) -> Result<Self, Invalid> {
        let node = node_id(required("node", 1, file.node.0)?);
        let cluster = word("cluster", &file.cluster, ClusterId::ALLOWED, ClusterId::parse)?;
        let cluster = required("cluster", "\"example\"", cluster)?;
        let data = required("data", "\"data\"", path("data", &file.data, folder)?)?;
        let listen = read_listen(file)?;
        let (mut peers, mut keys) = read_peers(file)?;
        if let Some(admission) = admission {
            join::fill(&mut peers, &admission.peers);
            join::fill(&mut keys, &admission.keys);
        }
        let admitted = admission.and_then(|it| it.address.parse().ok());
        let advertised = join::read_advertise(file)?.or(peers.remove(&node)).or(admitted);
        let keys = keys::read(file, folder, (cluster, node), keys)?;
        let (groups, priorities) = read_groups(file, folder, node, &peers, keys.as_deref())?;
        let limits = file.limits.check()?;
        if groups.len() > limits.max_groups {
            let value = format!("limits.max_groups = {}", limits.max_groups);
            return Err(conflict("group", value, format!("the file has {} groups", groups.len())));
        }
        let store = word("storage.id", &file.storage.id, "32 hexadecimal digits", |text| {
            u128::from_str_radix(text, 16).ok().filter(|_| text.len() == 32)
        })?;
        let (domain, rate) = (&file.tenants.domain, file.copy_bytes_per_second.0);
        let mut config = Self {
            header: file.header,
            etcd: EtcdConfig::read(file, folder)?,
            timers: file.timers.check()?,
            reserve_bytes: file.storage.reserve_bytes.0,
            tls: file.tls.as_ref().map(|it| tls::read(it, folder)).transpose()?,
            admin_token: read_token(&file.admin, folder)?,
            log: LogConfig { format: file.log.format, level: file.log.level },
            empty_means_new: store.is_some(),
            is_insecure: file.listen.insecure,
            browsers: browsers::read(&file.listen)?,
            backup: file.backup.as_ref().map(|it| backup::read(it, folder)).transpose()?,
            tenant_domain: word("tenants.domain", domain, Domain::ALLOWED, |it| it.parse().ok())?,
            threads: file.threads.0.map(|it| it as usize),
            memory_bytes: resources::read_memory(file, &limits, peers.len())?,
            copy_bytes_per_second: rate.and_then(NonZero::new).unwrap_or(COPY_BYTES_PER_SECOND),
            zone: file.zone.as_deref().map(resources::read_zone).transpose()?,
            max_cluster_version: read_max_version(file)?,
            catalog: CatalogOptions::read(file, node, &peers, &groups)?,
            peers,
            keys,
            groups,
            limits,
            store,
            advertised,
            priorities,
            ..Self::new(node, cluster, listen, data)
        };
        if let Some(tls) = &file.tls {
            config.listeners.policy.crl = path("tls.crl", &tls.crl, folder)?;
        }
        if let Some(admission) = admission {
            // Only the cluster knows whether it was founded with a catalog.
            let is_listed = |it: &NodeId| *it == node || config.peers.contains_key(it);
            let founders = Some(admission.founders.clone()).filter(|it| it.iter().all(is_listed));
            (config.catalog.founders, config.catalog.exists) =
                (founders.unwrap_or_default(), admission.has_catalog);
        }
        Ok(config)
    }
}

fn read_max_version(file: &File) -> Result<Release, Invalid> {
    let is_supported = |it: &Release| (Release::PREVIOUS..=Release::CURRENT).contains(it);
    let allowed = format!("\"{}\" or \"{}\"", Release::PREVIOUS, Release::CURRENT);
    let parse = |it: &str| it.parse().ok().filter(is_supported);
    Ok(word("max_cluster_version", &file.max_cluster_version, &allowed, parse)?
        .unwrap_or(Release::CURRENT))
}
