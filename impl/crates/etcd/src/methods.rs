//! The gRPC methods that are served, and the version of etcd that they follow.

use roadstead_config::EtcdConfig;
use roadstead_http::metrics::{EtcdMeter, Method};

/// The version that clients are reported, who choose by it what they ask for: that of the etcd
/// whose answers the tests compare with ours.
pub(super) const ETCD_VERSION: &str = EtcdConfig::VERSION;

/// The same for the cluster, which has no patch level.
pub(super) const ETCD_CLUSTER_VERSION: &str = "3.5.0";

/// What is served; every other method answers *Unimplemented*.
pub(super) const SERVED: [(&str, &[&str]); 9] = [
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

/// Methods whose calls last until somebody else acts.
pub(super) const WAITING: [&str; 5] = ["Watch", "LeaseKeepAlive", "Lock", "Campaign", "Observe"];

/// Methods that answer with a stream of large messages, and do not count these themselves.
pub(super) const STREAMING: [&str; 3] = ["RangeStream", "Observe", "Snapshot"];

/// Counts the calls of all methods that are served, in their order.
pub(super) fn meter(quota_bytes: Option<u64>) -> EtcdMeter {
    let methods = SERVED.iter().flat_map(|(service, methods)| {
        methods.iter().map(|method| {
            let kind = match *method {
                "Watch" | "LeaseKeepAlive" => "bidi_stream",
                method if STREAMING.contains(&method) => "server_stream",
                _ => "unary",
            };
            Method::new([service, method, kind], kind == "unary" && !WAITING.contains(method))
        })
    });
    EtcdMeter::new([ETCD_VERSION, ETCD_CLUSTER_VERSION], quota_bytes, methods.collect())
}

/// Service and method of a path `/SERVICE/METHOD`, if both are served, with their position among
/// all.
pub(super) fn served(path: &str) -> Option<(usize, (&'static str, &'static str))> {
    let (path, mut before) = (path.strip_prefix('/')?, 0);
    for (service, methods) in &SERVED {
        if let Some(method) = path.strip_prefix(service).and_then(|it| it.strip_prefix('/')) {
            let at = methods.iter().position(|it| *it == method)?;
            return Some((before + at, (service, methods[at])));
        }
        before += methods.len();
    }
    None
}
