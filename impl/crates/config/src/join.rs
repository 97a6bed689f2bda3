//! `join`: the settings that a node takes from its cluster, and the JSON of `POST /v1/catalog/join`.

use crate::{
    catalog::CatalogOptions,
    etcd::EtcdConfig,
    network::read_peers,
    schema::{File, ID_MAX},
    values::{node_id, not_allowed, required, word},
};
use roadstead_base::{
    input,
    settings::{ClusterId, HostPort, Invalid, Timers},
};
use roadstead_net::tls::{Protection, TlsOptions};
use roadstead_spec::{NodeId, tenant::Domain};
use serde::{Deserialize, Serialize};
use std::{
    collections::BTreeMap,
    net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr},
};

const DATA: &str = "roadstead-data";
const PORT: u16 = 7400;
/// The only keys that a cluster can set on a node. None is a path or a secret.
const SHARED: [&str; 12] = [
    "etcd.default_group",
    "route",
    "etcd.history_minutes",
    "etcd.progress_seconds",
    "timers.heartbeat_ms",
    "timers.election_timeout_ms",
    "catalog.replace_after",
    "tenants.domain",
    "tls.domain",
    "tls.clients",
    "tls.peers",
    "tls.admin",
];

/// What a configuration with `join` says by itself.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct JoinOptions {
    /// The nodes to ask.
    pub seeds: Vec<HostPort>,
    /// `None` leaves it to the cluster.
    pub node: Option<NodeId>,
    /// The same.
    pub cluster: Option<ClusterId>,
    /// It names its cluster, and lists peers or groups. It then inherits no settings.
    pub is_complete: bool,
}

/// The request.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
#[non_exhaustive]
pub struct JoinRequest {
    /// How far to go.
    pub step: Step,
    /// By default that of the node with this address, or else an unused id.
    pub node: Option<NodeId>,
    /// The cluster that the node expects.
    pub cluster: Option<String>,
    /// Where peers are to dial it.
    pub address: String,
    /// What it [shows](roadstead_net::joining) at that address.
    pub nonce: u64,
}

/// How far a request goes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum Step {
    /// Only reports what is known about the node.
    Describe,
    /// Also checks its id and address.
    #[default]
    Check,
    /// Also records it in the catalog, if it is new.
    Commit,
}

/// The response, which the node keeps in its data directory.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Admission {
    /// The cluster's id.
    pub cluster: String,
    /// The id of the node that joins.
    pub node: NodeId,
    /// Its address.
    pub address: String,
    /// Whether it was a node of the cluster before the request.
    pub is_known: bool,
    /// The store id under which the responder has met it, in hexadecimal.
    pub store: Option<String>,
    /// The other nodes. The responder's address is empty if it does not know it.
    pub peers: BTreeMap<NodeId, String>,
    /// Their public signing keys.
    pub keys: BTreeMap<NodeId, String>,
    /// Whether the cluster has a catalog.
    pub has_catalog: bool,
    /// See [`super::CatalogOptions::founders`].
    pub founders: Vec<NodeId>,
    /// See [`shared_settings`].
    pub settings: BTreeMap<String, String>,
    /// Whether the responder has an admin token.
    pub has_token: bool,
    /// Whether it has `[jwt]`.
    pub has_jwt: bool,
}

/// The settings on which all nodes should agree, written as for a variable.
pub fn shared_settings(
    etcd: &EtcdConfig,
    timers: &Timers,
    catalog: &CatalogOptions,
    tenant_domain: Option<&Domain>,
    tls: Option<&TlsOptions>,
) -> BTreeMap<String, String> {
    let values: [_; SHARED.len()] = [
        etcd.default_group.map(|it| it.to_string()),
        // Routes that a node has inherited from release 0.4 must stop it, like its own.
        None,
        etcd.history.map(|it| it.as_secs().div_ceil(60).max(1).to_string()),
        etcd.progress.map(|it| it.as_secs().max(1).to_string()),
        Some(timers.heartbeat.as_millis().to_string()),
        Some(timers.election_timeout.as_millis().to_string()),
        Some(format!("{}ms", catalog.replace_after.as_millis())),
        tenant_domain.map(ToString::to_string),
        tls.map(|it| it.domain.clone()),
        tls.map(|it| it.demands.clients.name().to_owned()),
        tls.map(|it| it.demands.peers.name().to_owned()),
        tls.map(|it| it.demands.admin.name().to_owned()),
    ];
    SHARED.into_iter().zip(values).filter_map(|(key, it)| Some((key.to_owned(), it?))).collect()
}

/// Where a node with this address listens: on loopback, or on all interfaces of its family.
pub fn listen_address(address: &HostPort) -> SocketAddr {
    let ip = match address.host.parse::<IpAddr>() {
        Ok(ip) if ip.is_loopback() => ip,
        Ok(IpAddr::V6(_)) => Ipv6Addr::UNSPECIFIED.into(),
        _ if address.host == "localhost" => Ipv4Addr::LOCALHOST.into(),
        _ => Ipv4Addr::UNSPECIFIED.into(),
    };
    SocketAddr::new(ip, address.port)
}

pub(super) fn read_advertise(file: &File) -> Result<Option<HostPort>, Invalid> {
    let is_usable = |it: &HostPort| !it.host.parse().is_ok_and(|ip: IpAddr| ip.is_unspecified());
    word("advertise", &file.advertise, "HOST:PORT at which other nodes reach this one", |text| {
        text.parse().ok().filter(is_usable)
    })
}

pub(super) fn read(file: &File) -> Result<Option<JoinOptions>, Invalid> {
    let allowed = "HOST:PORT of a running node, or a list of them; https:// needs a [tls] section";
    let seeds = file.join.iter().map(|text| {
        let bare = if file.tls.is_some() { input::url(text).0 } else { text };
        bare.parse().map_err(|_| not_allowed("join", format!("{text:?}"), allowed))
    });
    let seeds: Vec<HostPort> = seeds.collect::<Result<_, _>>()?;
    if seeds.is_empty() {
        return Ok(None);
    }
    let node = file.node.0.map(node_id);
    let cluster = word("cluster", &file.cluster, ClusterId::ALLOWED, ClusterId::parse)?;
    let mut lists_more = !file.group.is_empty();
    if lists_more {
        required("node", 1, node)?;
    }
    lists_more |= read_peers(file)?.0.keys().any(|it| Some(*it) != node);
    let is_complete = lists_more && node.is_some() && cluster.is_some();
    Ok(Some(JoinOptions { seeds, node, cluster, is_complete }))
}

impl JoinOptions {
    /// Values for keys that `file` may leave out. Before the admission, node and cluster are
    /// placeholders.
    pub(super) fn defaults(
        &self,
        file: &File,
        admission: Option<&Admission>,
    ) -> Result<Vec<(&'static str, String)>, Invalid> {
        let mut listed = read_peers(file)?.0;
        let advertised = read_advertise(file)?.or_else(|| listed.remove(&self.node?));
        let own = advertised.unwrap_or_else(|| HostPort { port: PORT, ..self.seeds[0].clone() });
        let mut defaults = vec![
            ("data", DATA.to_owned()),
            ("listen.addr", listen_address(&own).to_string()),
            ("node", admission.map_or(ID_MAX, |it| it.node.0.into()).to_string()),
            ("cluster", admission.map_or("unknown", |it| &it.cluster).to_owned()),
        ];
        let Some(Admission { settings, .. }) = admission.filter(|_| !self.is_complete) else {
            return Ok(defaults);
        };
        let needs_tls = file.tls.is_some()
            || settings.get("tls.peers").is_some_and(|it| it == Protection::Certificate.name());
        let inherited = SHARED.into_iter().filter(|key| match key.split_once('.') {
            // Timers constrain each other, so they come from one source.
            Some(("timers", _)) => !file.timers.sets_elections(),
            Some(("tls", _)) => needs_tls,
            _ => true,
        });
        // Anything behind a list could set further keys.
        let is_single = |it: &&String| !it.starts_with('[') || it.parse::<toml::Value>().is_ok();
        defaults.extend(
            inherited.filter_map(|key| Some((key, settings.get(key).filter(is_single)?.clone()))),
        );
        Ok(defaults)
    }
}

/// Adds the entries for other nodes that a configuration lacks.
pub(super) fn fill<T: std::str::FromStr>(
    own: &mut BTreeMap<NodeId, T>,
    theirs: &BTreeMap<NodeId, String>,
) {
    for (id, value) in theirs.iter().filter_map(|(id, it)| Some((*id, it.parse().ok()?))) {
        own.entry(id).or_insert(value);
    }
}
