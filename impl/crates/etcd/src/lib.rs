//! etcd's v3 gRPC API, so that etcd's clients and tools work against a group. `docs/use/etcd.md`
//! says what is served and what differs.
//!
//! A call is decoded, the request is translated (`translate`)
//! and handed to its group as any other client's, and the answer is translated back (`answer`,
//! `error`). All of it happens on the connection's thread; other connections may have other ones.

#![cfg_attr(
    test,
    allow(
        clippy::disallowed_methods,
        clippy::disallowed_types,
        reason = "tests use the real system"
    )
)]

mod alarms;
mod answer;
mod anywhere;
mod asked;
mod auth;
mod cluster;
mod counters;
mod election;
mod error;
mod flags;
mod front;
mod gateway;
mod health;
mod history;
mod initial_cluster;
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
mod quota;
mod replicas;
mod services;
mod settings;
mod shared;
mod snapshot;
mod startup;
mod tenant;
mod translate;
mod upkeep;
mod users;
mod watch;

use self::shared::Shared;
use roadstead_base::settings::HostPort;
use roadstead_config::EtcdConfig;
use roadstead_node::{Handle, NodeOptions};
use std::sync::Arc;

pub use self::{
    asked::named_group,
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
        let default_group = options.default_group();
        handle.internal().reserve_groups(default_group);
        default_group.inspect(|it| handle.internal().set_default_group(*it));
        let (cluster, tokens) = (options.cluster, handle.internal().tokens());
        let quotas = handle.internal().quotas().clone();
        let etcd = Self(Arc::new(Shared {
            handle,
            started: roadstead_rt::time::Instant::now(),
            calls: quotas.etcd_calls,
            passwords: Arc::new(passwords::Passwords::new(options.etcd.bcrypt_cost)),
            feeds: Arc::default(),
            watches: quotas.watches,
            default_group,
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
                default_group,
                tokens,
                may_name_group: true,
            },
            tenancy: None,
            tenant_snapshots: Arc::default(),
        }));
        upkeep::start(&etcd);
        flags::start(&etcd, &options.etcd);
        quota::start(&etcd);
        history::keep(&etcd, options.etcd.history, &options.data);
        etcd
    }

    /// What the metrics with etcd's names are made of.
    pub fn meter(&self) -> Arc<roadstead_http::metrics::EtcdMeter> {
        Arc::clone(&self.0.meter)
    }
}

/// The service that has keys and users.
const KV_SERVICE: &str = "kv";
