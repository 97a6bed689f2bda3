//! Node configuration. Parses TOML into a validated [`NodeConfig`], or returns an error with the
//! file, line, key, value and allowed values.
//!
//! The whole file is validated before anything is opened. Unknown keys are errors, and no value is
//! silently corrected. The configuration is compared with the data directory later, when the node
//! opens it.

mod backup;
mod browsers;
mod catalog;
pub mod cgroup;
mod environment;
mod etcd;
mod genesis;
mod group;
pub mod join;
mod jwt;
mod keys;
mod priorities;
mod resources;
mod sources;
mod tls;

use std::{
    collections::BTreeMap,
    net::SocketAddr,
    num::NonZero,
    path::{Path, PathBuf},
    sync::Arc,
};

use roadstead_spec::{NodeId, priority::Priorities, tenant::Domain, version::Release};

use roadstead_base::{
    input,
    keys::{Keyring, PublicKey},
};
use roadstead_net::{port::Listeners, tls::TlsOptions};

pub use self::{
    backup::BackupSchedule,
    browsers::{BadName, HostName, Origin},
    catalog::CatalogOptions,
    etcd::EtcdConfig,
    genesis::{GENESIS_BYTES_MAX, genesis_sha256},
    group::{GroupConfig, GroupDraft, MEMBERS_MAX, Protocol},
    resources::COPY_BYTES_PER_SECOND,
};
pub use self::{browsers::Browsers, genesis::read_genesis, sources::Sources};
use roadstead_base::settings::section::Section;
pub use roadstead_base::settings::{
    ClusterId, ConfigError, HEARTBEATS_PER_ELECTION_TIMEOUT, HostPort, Invalid, Limits,
    NotHostPort, PBFT_MEMBERS_MIN, Parameter, Problem, S3Credentials, S3Options, Timers, Token,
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

/// The frame header that a node uses with its peers; clients always get the extended one.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum HeaderPolicy {
    /// Offer the extended header, and fall back to the legacy (NuRaft) header if the peer does not
    /// support it.
    #[default]
    Auto,
    /// Never offer or accept the extended header.
    Legacy,
    /// Reject peers that do not support the extended header.
    Extended,
}

impl HeaderPolicy {
    const ALLOWED: &'static str = "\"auto\", \"legacy\" or \"extended\"";

    fn parse(word: &str) -> Option<Self> {
        match word {
            "auto" => Some(Self::Auto),
            "legacy" => Some(Self::Legacy),
            "extended" => Some(Self::Extended),
            _ => None,
        }
    }
}

/// Settings for logging to stderr.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct LogConfig {
    /// The format of log lines.
    pub format: LogFormat,
    /// The minimum level to log.
    pub level: LogLevel,
}

/// The format of log lines.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[cfg_attr(feature = "clap", derive(clap::ValueEnum))]
pub enum LogFormat {
    /// Human-readable text.
    #[default]
    Text,
    /// One JSON object per line.
    Json,
}

impl LogFormat {
    const ALLOWED: &'static str = "\"text\" or \"json\"";

    fn parse(word: &str) -> Option<Self> {
        match word {
            "text" => Some(Self::Text),
            "json" => Some(Self::Json),
            _ => None,
        }
    }
}

/// The severity of a log line, which indicates whether an operator needs to act.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
#[cfg_attr(feature = "clap", derive(clap::ValueEnum))]
pub enum LogLevel {
    /// Operator action is required.
    Error,
    /// Something unexpected happened, but the node keeps running.
    Warn,
    /// Changes of role, groups and snapshots.
    #[default]
    Info,
    /// Details for troubleshooting.
    Debug,
    /// The most detail.
    Trace,
}

impl LogLevel {
    const ALLOWED: &'static str = "\"error\", \"warn\", \"info\", \"debug\" or \"trace\"";

    fn parse(word: &str) -> Option<Self> {
        match word {
            "error" => Some(Self::Error),
            "warn" => Some(Self::Warn),
            "info" => Some(Self::Info),
            "debug" => Some(Self::Debug),
            "trace" => Some(Self::Trace),
            _ => None,
        }
    }
}

/// The configuration keys of each table, except those of [`Timers`] and [`Limits`]. The empty name
/// stands for the top level.
pub const KEYS: &[(&str, &[&str])] = &[
    (
        "",
        &[
            "node",
            "cluster",
            "data",
            "key",
            "header",
            "max_cluster_version",
            "zone",
            "priority",
            "threads",
            "memory_bytes",
            "copy_bytes_per_second",
            "join",
            "advertise",
            "listen",
            "peer",
            "group",
            "etcd",
            "route",
            "jwt",
            "timers",
            "limits",
            "storage",
            "tls",
            "admin",
            "log",
            "backup",
            "catalog",
            "tenants",
        ],
    ),
    ("listen", &["addr", "insecure", "allowed_origins", "allowed_hosts"]),
    ("peer", &["id", "addr", "key"]),
    (
        "group",
        &[
            "id",
            "generation",
            "service",
            "genesis",
            "genesis_sha256",
            "members",
            "consensus_protocol",
            "priority",
        ],
    ),
    ("etcd", &["default_group", "history_minutes", "progress_seconds"]),
    ("route", &["prefix", "group"]),
    ("jwt", &["algorithm", "public_key", "private_key", "ttl_seconds"]),
    ("timers", &["profile"]),
    ("limits", &[]),
    ("storage", &["id", "reserve_bytes"]),
    ("tls", &["cert", "key", "ca", "crl", "domain", "clients", "peers", "admin"]),
    ("admin", &["token", "token_file"]),
    ("log", &["format", "level"]),
    (
        "backup",
        &[
            "folder",
            "interval_seconds",
            "keep",
            "lag_seconds",
            "recipients",
            "s3_endpoint",
            "s3_region",
            "s3_addressing",
            "s3_encryption",
            "s3_kms_key_id",
            "s3_ca",
            "s3_credentials",
            "s3_credentials_file",
            "s3_timeout_seconds",
            "s3_temp_dir",
        ],
    ),
    ("catalog", &["founders", "operators", "replace_after"]),
    ("tenants", &["domain"]),
];

/// Returns all keys that are allowed in a configuration table.
pub fn keys_of(table: &str) -> Vec<&'static str> {
    let mut keys: Vec<&str> =
        KEYS.iter().find(|(name, _)| *name == table).map_or(Vec::new(), |(_, keys)| keys.to_vec());
    let numbers = Timers::PARAMETERS
        .iter()
        .chain(Limits::PARAMETERS)
        .filter(|parameter| parameter.section == table);
    keys.extend(numbers.map(|parameter| parameter.key));
    keys
}

/// In TOML, a key that is appended to a file belongs to its last table.
fn note_misplaced_key(mut error: ConfigError) -> ConfigError {
    if let ConfigError::Invalid { invalid, .. } = &mut error
        && let Problem::UnknownKey { allowed } = &mut invalid.problem
        && let Some((_, key)) = invalid.key.rsplit_once(['.', ' '])
        && keys_of("").contains(&key)
        && KEYS.iter().all(|(table, _)| *table != key)
    {
        *allowed += &format!("; `{key}` goes at the top of the file, before the first table");
    }
    error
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

    /// Reads and validates a configuration file.
    pub fn load(file: &Path) -> Result<Self, ConfigError> {
        Sources::read(Some(file), [])?.load_alone()
    }

    /// Parses and validates configuration text. `file` is used in error messages, and relative
    /// paths are resolved against its directory.
    pub fn parse(file: &Path, text: &str) -> Result<Self, ConfigError> {
        Sources::of_text(file, text.to_owned()).load_alone()
    }

    fn read(top: &Section<'_>, admission: Option<&join::Admission>) -> Result<Self, ConfigError> {
        let node = top.integer("node", 1, NODE_MAX)?;
        let node = node_id(top.required("node", 1, node)?);
        let cluster = top.parsed("cluster", ClusterId::ALLOWED, ClusterId::parse)?;
        let cluster = top.required("cluster", "\"example\"", cluster)?;
        let data = top.path("data", "the path of a directory")?;
        let data = top.required("data", "\"data\"", data)?;
        let header =
            top.parsed("header", HeaderPolicy::ALLOWED, HeaderPolicy::parse)?.unwrap_or_default();
        let has_tls = top.table("tls", &keys_of("tls"))?.is_there();
        let listen = read_listen(top, has_tls)?;
        let (mut peers, mut keys) = read_peers(top, has_tls)?;
        if let Some(admission) = admission {
            join::fill(&mut peers, &admission.peers);
            join::fill(&mut keys, &admission.keys);
        }
        let admitted = admission.and_then(|it| it.address.parse().ok());
        let advertised = join::read_advertise(top)?.or(peers.remove(&node)).or(admitted);
        let keys = keys::read(top, (cluster, node), keys)?;
        let groups = read_groups(top, node, &peers, keys.as_deref())?;
        let priorities = priorities::read(top, &groups)?;
        let etcd = EtcdConfig::read(top)?;
        let timers = Timers::read(&top.table("timers", &keys_of("timers"))?)?;
        let limits = Limits::read(&top.table("limits", &keys_of("limits"))?)?;
        if groups.len() > limits.max_groups {
            let rule = format!("the file has {} groups", groups.len());
            return Err(top.refuse(
                "group",
                Problem::Conflict {
                    value: format!("limits.max_groups = {}", limits.max_groups),
                    rule,
                },
            ));
        }
        let storage = top.table("storage", &keys_of("storage"))?;
        let store = storage.parsed("id", "32 hexadecimal digits", |text| {
            u128::from_str_radix(text, 16).ok().filter(|_| text.len() == 32)
        })?;
        let reserve_bytes = storage.integer("reserve_bytes", RESERVE_MIN, RESERVE_MAX)?;
        let tls = tls::read(top)?;
        let admin = top.table("admin", &keys_of("admin"))?;
        let admin_token = read_token(&admin)?;
        let log = read_log(top)?;
        let mut config = Self {
            peers,
            keys,
            header,
            groups,
            etcd,
            timers,
            limits,
            reserve_bytes,
            tls,
            admin_token,
            log,
            store,
            empty_means_new: store.is_some(),
            is_insecure: top.table("listen", &keys_of("listen"))?.boolean("insecure")?,
            advertised,
            priorities,
            browsers: browsers::read(top)?,
            backup: backup::read(top)?,
            tenant_domain: read_tenant_domain(top)?,
            ..Self::new(node, cluster, listen, data)
        };
        resources::read(top, &mut config)?;
        config.max_cluster_version = read_max_version(top)?;
        config.listeners.policy.crl = tls::read_crl(top)?;
        config.catalog = CatalogOptions::read(top, &config)?;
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

/// Whether it fits the disk is seen at the start.
const RESERVE_MIN: u64 = 16 << 20;
const RESERVE_MAX: u64 = 1 << 40;

const NODE_MAX: u64 = i32::MAX as u64;

/// The file's readers have checked `1..=NODE_MAX`.
fn node_id(number: u64) -> NodeId {
    NodeId(u32::try_from(number).unwrap_or(u32::MAX))
}

/// The text of `addr` without a scheme. One that promises TLS needs `[tls]`.
fn address<'s>(table: &Section<'s>, has_tls: bool) -> Result<Option<&'s str>, ConfigError> {
    let Some(text) = table.string("addr", "HOST:PORT")? else { return Ok(None) };
    let (address, is_https) = input::url(text);
    if is_https == Some(true) && !has_tls {
        let rule = "https:// needs a [tls] section (docs/operate/tls.md)".to_owned();
        return Err(table.refuse("addr", Problem::Conflict { value: format!("{text:?}"), rule }));
    }
    Ok(Some(address))
}

/// What a process can listen on: an IP address, `localhost` or no host at all, and a port.
pub fn socket_address(text: &str) -> Option<SocketAddr> {
    let (host, port) = text.rsplit_once(':')?;
    let host = match host {
        "" => "0.0.0.0",
        _ if host.eq_ignore_ascii_case("localhost") => "127.0.0.1",
        _ => host,
    };
    format!("{host}:{port}").parse::<SocketAddr>().ok().filter(|addr| addr.port() != 0)
}

fn read_listen(top: &Section<'_>, has_tls: bool) -> Result<SocketAddr, ConfigError> {
    let listen = top.table("listen", &keys_of("listen"))?;
    address(&listen, has_tls)?;
    let allowed = "IP:PORT, for example 0.0.0.0:7400, with a port of 1 to 65535";
    let addr = listen.parsed("addr", allowed, |text| socket_address(input::url(text).0))?;
    listen.required("addr", "\"0.0.0.0:7400\" under [listen]", addr)
}

type Keys = BTreeMap<NodeId, PublicKey>;

/// The own id may be listed, so that all nodes can share one list.
fn read_peers(
    top: &Section<'_>,
    has_tls: bool,
) -> Result<(BTreeMap<NodeId, HostPort>, Keys), ConfigError> {
    let mut peers = BTreeMap::new();
    let mut keys = BTreeMap::new();
    for mut peer in top.tables("peer", &keys_of("peer"))? {
        let id = peer.integer("id", 1, NODE_MAX)?;
        let id = node_id(peer.required("id", 2, id)?);
        peer.relabel(format!("peer {id}: "));
        let addr = address(&peer, has_tls)?;
        let addr = peer.required("addr", "\"10.0.0.2:7400\"", addr)?;
        let addr = addr.parse::<HostPort>().map_err(|error| {
            peer.refuse(
                "addr",
                Problem::OutOfRange { value: format!("{addr:?}"), allowed: error.to_string() },
            )
        })?;
        if peers.insert(id, addr).is_some() {
            return Err(peer.refuse("id", Problem::Duplicate { value: format!("peer {id}") }));
        }
        if let Some(key) = keys::of_peer(&peer)? {
            keys.insert(id, key);
        }
    }
    Ok((peers, keys))
}

fn read_groups(
    top: &Section<'_>,
    node: NodeId,
    peers: &BTreeMap<NodeId, HostPort>,
    keys: Option<&Keyring>,
) -> Result<Vec<GroupConfig>, ConfigError> {
    let mut groups: BTreeMap<_, GroupConfig> = BTreeMap::new();
    for mut section in top.tables("group", &keys_of("group"))? {
        let id = section.integer("id", 0, NODE_MAX)?;
        let id = section.required("id", 1, id)?;
        section.relabel(format!("group {id}: "));
        let members = section.integers("members", 1, NODE_MAX)?;
        let members = section.required("members", format!("[{node}, 2, 3]"), members)?;
        let members: Vec<u32> = members.into_iter().map(|member| node_id(member).0).collect();
        let genesis = genesis::of_group(&section)?;
        let draft = GroupDraft {
            id: i64::try_from(id).unwrap_or(i64::MAX),
            generation: section.integer("generation", 1, i64::MAX as u64)?,
            service: section.parsed(
                "service",
                &roadstead_services::allowed(),
                roadstead_services::known,
            )?,
            protocol: section.string("consensus_protocol", Protocol::ALLOWED)?.map(str::trim),
            members: &members,
            genesis: &genesis,
        };
        let group = draft.check().and_then(|group| {
            group.check_on(node, |member| peers.contains_key(&member)).map(|()| group)
        });
        let group = group.map_err(|Invalid { key, problem }| section.refuse(&key, problem))?;
        if let Some(because) = keys::missing(&group, keys) {
            let asked = Protocol::asked(draft.protocol);
            let problem = Problem::Protocol { asked, because };
            return Err(section.refuse("consensus_protocol", problem));
        }
        let value = format!("group {id}");
        if groups.insert(group.id, group).is_some() {
            return Err(section.refuse("id", Problem::Duplicate { value }));
        }
    }
    Ok(groups.into_values().collect())
}

/// Errors do not show the value: a secret that is one character short is still half a secret.
fn read_token(admin: &Section<'_>) -> Result<Option<Token>, ConfigError> {
    let file = admin.path("token_file", "the path of a file with the token")?;
    let (key, text) = match (admin.string("token", Token::ALLOWED)?, file) {
        (None, None) => return Ok(None),
        (Some(text), None) => ("token", text.to_owned()),
        (None, Some(file)) => {
            let text = input::read_text(&file).map_err(|error| {
                let why = format!("{} cannot be read: {error}", file.display());
                admin.refuse("token_file", Problem::Key { why })
            });
            ("token_file", text?)
        }
        (Some(_), Some(_)) => {
            let why = "`token` and `token_file` are both set; remove one of them".to_owned();
            return Err(admin.refuse("token_file", Problem::Key { why }));
        }
    };
    let allowed = || Problem::OutOfRange {
        value: "this token".to_owned(),
        allowed: Token::ALLOWED.to_owned(),
    };
    Token::parse(text.trim()).map(Some).ok_or_else(|| admin.refuse(key, allowed()))
}

fn read_tenant_domain(top: &Section<'_>) -> Result<Option<Domain>, ConfigError> {
    let tenants = top.table("tenants", &keys_of("tenants"))?;
    tenants.parsed("domain", Domain::ALLOWED, |text| text.parse().ok())
}

fn read_log(top: &Section<'_>) -> Result<LogConfig, ConfigError> {
    let log = top.table("log", &keys_of("log"))?;
    Ok(LogConfig {
        format: log.parsed("format", LogFormat::ALLOWED, LogFormat::parse)?.unwrap_or_default(),
        level: log.parsed("level", LogLevel::ALLOWED, LogLevel::parse)?.unwrap_or_default(),
    })
}

fn read_max_version(top: &Section<'_>) -> Result<Release, ConfigError> {
    let is_supported = |it: &Release| (Release::PREVIOUS..=Release::CURRENT).contains(it);
    let allowed = format!("\"{}\" or \"{}\"", Release::PREVIOUS, Release::CURRENT);
    let read =
        top.parsed("max_cluster_version", &allowed, |it| it.parse().ok().filter(is_supported));
    Ok(read?.unwrap_or(Release::CURRENT))
}
