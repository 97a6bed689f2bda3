//! etcd's v3 gRPC API, so that etcd's clients and tools work against a group. `docs/use/etcd.md`
//! says what is served and what differs.
//!
//! A call is decoded, its group is found (`keyspace`), the request is translated (`translate`)
//! and handed to the group as any other client's, and the answer is translated back (`answer`,
//! `error`). All of it happens on the connection's thread; other connections may have other ones.

#![cfg_attr(
    test,
    allow(
        clippy::disallowed_methods,
        clippy::disallowed_types,
        reason = "tests use the real system"
    )
)]

mod agreement;
mod alarms;
mod answer;
mod asked;
mod auth;
mod borrowed;
mod cluster;
mod copies;
mod counters;
mod election;
mod error;
mod flags;
mod front;
mod gateway;
mod health;
mod history;
mod initial_cluster;
mod keyspace;
mod known_users;
mod kv;
mod lease;
mod limits;
mod lock;
mod maintenance;
mod memory;
mod monitor;
mod offload;
mod passwords;
mod permission;
mod protobuf;
mod queue;
mod replicas;
mod route;
mod routed;
mod services;
mod shared;
mod snapshot;
mod startup;
mod tenant;
mod translate;
mod unrouted;
mod upkeep;
mod users;
mod watch;

use self::{keyspace::Keyspace, shared::Shared};
use roadstead_base::{
    flow::AtomicQuota,
    memory::{ETCD_CALLS_BYTES_MAX, WATCHES_BYTES_MAX},
    settings::HostPort,
};
use roadstead_config::EtcdConfig;
use roadstead_node::{Handle, NodeOptions};
use std::sync::Arc;

pub use self::{
    front::{PasswordCheck, json, status},
    gateway::{JSON_PREFIX, json_error, method_of, resolve_alias},
    health::router,
    memory::{Share, keeping},
    services::Services,
};

/// The version that clients are reported, who choose by it what they ask for: that of the etcd
/// whose answers the tests compare with ours.
const ETCD_VERSION: &str = EtcdConfig::VERSION;
/// The same for the cluster, which has no patch level.
const ETCD_CLUSTER_VERSION: &str = "3.5.0";

/// What is served; every other method answers *Unimplemented*.
const SERVED: [(&str, &[&str]); 9] = [
    ("etcdserverpb.KV", &["Range", "RangeStream", "Put", "DeleteRange", "Txn", "Compact"]),
    ("etcdserverpb.Watch", &["Watch"]),
    (
        "etcdserverpb.Lease",
        &["LeaseGrant", "LeaseRevoke", "LeaseKeepAlive", "LeaseTimeToLive", "LeaseLeases"],
    ),
    ("v3lockpb.Lock", &["Lock", "Unlock"]),
    ("v3electionpb.Election", &["Campaign", "Proclaim", "Leader", "Observe", "Resign"]),
    (
        "etcdserverpb.Maintenance",
        &["Alarm", "Status", "HashKV", "Hash", "Defragment", "Snapshot", "MoveLeader"],
    ),
    (
        "etcdserverpb.Cluster",
        &["MemberList", "MemberAdd", "MemberRemove", "MemberUpdate", "MemberPromote"],
    ),
    (
        "etcdserverpb.Auth",
        &[
            "AuthEnable",
            "AuthDisable",
            "AuthStatus",
            "Authenticate",
            "UserAdd",
            "UserGet",
            "UserList",
            "UserDelete",
            "UserChangePassword",
            "UserGrantRole",
            "UserRevokeRole",
            "RoleAdd",
            "RoleGet",
            "RoleList",
            "RoleDelete",
            "RoleGrantPermission",
            "RoleRevokePermission",
        ],
    ),
    ("grpc.health.v1.Health", &["Check"]),
];

/// Serves all of it. Cheap to clone.
#[derive(Clone, Debug)]
pub struct Etcd(Arc<Shared>);

impl Etcd {
    /// For a node with these options, which others reach at `advertised`.
    pub fn new(handle: Handle, options: &NodeOptions) -> Self {
        let mut kv = options
            .groups
            .iter()
            .filter(|group| group.service == KV_SERVICE)
            .map(|group| group.group);
        let only = kv.next().filter(|_| kv.next().is_none());
        let keyspace = Keyspace::new(&options.etcd, only);
        for group in keyspace
            .groups()
            .filter(|group| !options.groups.iter().any(|here| here.group == *group))
        {
            roadstead_base::group_info!(
                %group,
                "keys are routed to a group that is not in this node's configuration; requests \
                 for those keys fail unless some node hosts the group"
            );
        }
        handle.internal().reserve_groups(keyspace.groups());
        let cluster = options.cluster;
        let etcd = Self(Arc::new(Shared {
            handle,
            started: roadstead_rt::time::Instant::now(),
            calls: AtomicQuota::new(ETCD_CALLS_BYTES_MAX),
            passwords: Arc::new(passwords::Passwords::new(options.etcd.bcrypt_cost)),
            feeds: Arc::default(),
            watches: AtomicQuota::new(WATCHES_BYTES_MAX),
            keyspace,
            refusals: tokio::sync::watch::Sender::default(),
            gates: replicas::Gates::default(),
            copies: unrouted::copy_permits(),
            lagging_copies: Default::default(),
            meter: Arc::new(services::meter(options.etcd.quota_bytes)),
            cluster_id: (cluster >> 64) as u64 ^ cluster as u64,
            terms: Arc::default(),
            member_id: options.node.0.into(),
            advertised: options.advertised.as_ref().map(HostPort::to_string),
            has_tls: options.tls.is_some(),
            has_unix_peers: options.listeners.has_unix_peers,
            published: options.etcd.member.clone(),
            progress_interval: options.etcd.progress_interval(),
            limits: options.etcd.request_limits,
            quota_bytes: options.etcd.quota_bytes,
            initial_cluster: initial_cluster::InitialCluster::new(options),
            policy: asked::Policy {
                timeout: options.timers.request_timeout,
                jwt: options.etcd.jwt.clone(),
                may_name_group: true,
            },
            tenancy: None,
            tenant_snapshots: Arc::default(),
        }));
        upkeep::start(&etcd);
        known_users::start(&etcd, &options.data);
        unrouted::start(&etcd);
        agreement::start(&etcd, &options.data, options.etcd.abandon_keys.clone());
        flags::start(&etcd, &options.etcd);
        if let Some(kept) = options.etcd.history {
            history::keep(&etcd, kept, &options.data);
        }
        etcd
    }

    /// What the metrics with etcd's names are made of.
    pub fn meter(&self) -> Arc<roadstead_http::metrics::EtcdMeter> {
        Arc::clone(&self.0.meter)
    }
}

/// Name of the service whose groups can be a default.
const KV_SERVICE: &str = "kv";
