//! The rows of the access table.

use crate::tls::{Demands, Protection};
use roadstead_spec::{access::Action, wire::MessageType};

/// The kind of a request over HTTP or gRPC. [`super::page()`] shows who may make each.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[allow(missing_docs, reason = "`action` says what each means")]
pub enum Rule {
    Probe,
    /// A probe that needs the protection of a client's connection.
    Discovery,
    Status,
    Join,
    Operator,
    Entrust,
    Owner,
    Backup,
    Members,
    Client,
    /// This one and the next two are checked again by the group, against its own users.
    User,
    Keys,
    Root,
}

impl Rule {
    /// What a request does; `None` if it uses a group.
    pub const fn action(self) -> Option<Action> {
        match self {
            Self::Probe | Self::Discovery => Some(Action::Probe),
            Self::Status => Some(Action::Status),
            Self::Join => Some(Action::Join),
            Self::Operator | Self::Backup | Self::Members => Some(Action::Administer),
            Self::Entrust => Some(Action::Entrust),
            Self::Owner => Some(Action::Approve),
            Self::Client | Self::User | Self::Keys | Self::Root => None,
        }
    }

    /// The key of `[tls]` that its connection must satisfy, and what that demands.
    pub fn demand(
        self,
        Demands { admin, clients, .. }: Demands,
    ) -> Option<(&'static str, Protection)> {
        match self {
            Self::Probe => None,
            Self::Status | Self::Join | Self::Operator | Self::Entrust | Self::Owner => {
                Some(("admin", admin))
            }
            Self::Backup if admin >= clients => Some(("admin", admin)),
            _ => Some(("clients", clients)),
        }
    }
}

/// Method, path and rule. `{id}` stands for a group, a tenant, a probe's check, or a console file.
pub const ROUTES: &[(&str, &str, Rule)] = &[
    ("GET", "/livez", Rule::Probe),
    ("GET", "/livez/{id}", Rule::Probe),
    ("GET", "/readyz", Rule::Probe),
    ("GET", "/readyz/{id}", Rule::Probe),
    ("GET", "/health", Rule::Probe),
    ("GET", "/metrics", Rule::Status),
    ("GET", "/v1/status", Rule::Status),
    ("GET", "/v1/client-addresses", Rule::Status),
    ("GET", "/v1/cluster", Rule::Status),
    ("GET", "/v1/cluster/groups/{id}", Rule::Status),
    ("GET", "/v1/diagnostics", Rule::Status),
    ("GET", "/ui", Rule::Probe),
    ("GET", "/ui/", Rule::Probe),
    ("GET", "/ui/{id}", Rule::Probe),
    ("GET", "/v1/groups", Rule::Status),
    ("GET", "/v1/groups/{id}", Rule::Status),
    ("GET", "/v1/groups/{id}/log", Rule::Backup),
    ("POST", "/v1/groups", Rule::Operator),
    ("DELETE", "/v1/groups/{id}", Rule::Operator),
    ("POST", "/v1/groups/{id}/snapshot", Rule::Operator),
    ("POST", "/v1/groups/{id}/digest", Rule::Operator),
    ("GET", "/v1/groups/{id}/backup", Rule::Backup),
    ("GET", "/v1/groups/{id}/export", Rule::Root),
    ("POST", "/v1/groups/{id}/restore", Rule::Backup),
    ("POST", "/v1/groups/{id}/restore/orders", Rule::Backup),
    ("POST", "/v1/groups/{id}/restore/steps", Rule::Backup),
    ("POST", "/v1/groups/{id}/restore/keys", Rule::Entrust),
    ("GET", "/v1/archive", Rule::Backup),
    ("POST", "/v1/groups/{id}/restore/approvals", Rule::Owner),
    ("POST", "/v1/groups/{id}/lead", Rule::Operator),
    ("POST", "/v1/groups/{id}/members", Rule::Operator),
    ("GET", "/v1/groups/{id}/approvals", Rule::Status),
    ("POST", "/v1/groups/{id}/approvals", Rule::Owner),
    ("POST", "/v1/groups/{id}/recover", Rule::Operator),
    ("GET", "/v1/catalog", Rule::Status),
    ("POST", "/v1/catalog", Rule::Operator),
    ("GET", "/v1/catalog/progress", Rule::Status),
    ("POST", "/v1/catalog/rebuild", Rule::Operator),
    ("POST", "/v1/catalog/join", Rule::Join),
    ("GET", "/v1/catalog/operators", Rule::Operator),
    ("GET", "/v1/catalog/audit", Rule::Operator),
    ("GET", "/v1/catalog/backup", Rule::Backup),
    ("GET", "/v1/tenants", Rule::Status),
    ("GET", "/v1/tenants/{id}", Rule::Status),
    ("PUT", "/v1/tenants/{id}", Rule::Entrust),
    ("PATCH", "/v1/tenants/{id}", Rule::Entrust),
    ("DELETE", "/v1/tenants/{id}", Rule::Entrust),
    ("POST", "/v1/tenants/{id}/suspend", Rule::Entrust),
    ("POST", "/v1/tenants/{id}/resume", Rule::Entrust),
    ("POST", "/v1/tenants/{id}/approvals", Rule::Owner),
    ("POST", "/v1/nodes", Rule::Operator),
    ("POST", "/v1/priority", Rule::Operator),
    ("POST", "/v1/alarms/clear", Rule::Operator),
    ("GET", "/v1/nuraft", Rule::Status),
    ("POST", "/v1/nuraft/take-over", Rule::Operator),
    ("GET", "/version", Rule::Discovery),
    ("GET", "/v1/route", Rule::Discovery),
    ("GET", "/v1/groups/{id}/contract", Rule::Status),
    ("POST", "/v1/groups/{id}/contract", Rule::Operator),
    ("GET", "/v1/groups/{id}/eth", Rule::Client),
    ("POST", "/v1/groups/{id}/eth", Rule::Client),
    ("GET", "/v1/groups/{id}/graphql", Rule::Client),
    ("POST", "/v1/groups/{id}/graphql", Rule::Keys),
];

/// Methods of gRPC; a path below `/v3/` has the rule of the method that it stands for. The most
/// frequent ones come first.
pub const METHODS: &[(&str, Rule)] = &[
    ("/etcdserverpb.KV/Range", Rule::Keys),
    ("/etcdserverpb.KV/Put", Rule::Keys),
    ("/etcdserverpb.KV/Txn", Rule::Keys),
    ("/etcdserverpb.KV/DeleteRange", Rule::Keys),
    ("/etcdserverpb.KV/RangeStream", Rule::Keys),
    ("/etcdserverpb.KV/Compact", Rule::Root),
    ("/etcdserverpb.Watch/Watch", Rule::Keys),
    ("/etcdserverpb.Lease/LeaseGrant", Rule::User),
    ("/etcdserverpb.Lease/LeaseRevoke", Rule::Keys),
    ("/etcdserverpb.Lease/LeaseKeepAlive", Rule::Keys),
    ("/etcdserverpb.Lease/LeaseTimeToLive", Rule::Keys),
    ("/etcdserverpb.Lease/LeaseLeases", Rule::Keys),
    ("/v3lockpb.Lock/Lock", Rule::Keys),
    ("/v3lockpb.Lock/Unlock", Rule::Keys),
    ("/v3electionpb.Election/Campaign", Rule::Keys),
    ("/v3electionpb.Election/Proclaim", Rule::Keys),
    ("/v3electionpb.Election/Leader", Rule::Keys),
    ("/v3electionpb.Election/Observe", Rule::Keys),
    ("/v3electionpb.Election/Resign", Rule::Keys),
    ("/etcdserverpb.Maintenance/Status", Rule::User),
    ("/etcdserverpb.Maintenance/Alarm", Rule::User),
    ("/etcdserverpb.Maintenance/HashKV", Rule::Root),
    ("/etcdserverpb.Maintenance/Hash", Rule::Root),
    ("/etcdserverpb.Maintenance/Defragment", Rule::Root),
    ("/etcdserverpb.Maintenance/Snapshot", Rule::Root),
    ("/etcdserverpb.Maintenance/MoveLeader", Rule::Root),
    ("/etcdserverpb.Cluster/MemberList", Rule::User),
    ("/etcdserverpb.Cluster/MemberAdd", Rule::Members),
    ("/etcdserverpb.Cluster/MemberRemove", Rule::Members),
    ("/etcdserverpb.Cluster/MemberUpdate", Rule::Members),
    ("/etcdserverpb.Cluster/MemberPromote", Rule::Members),
    ("/etcdserverpb.Auth/Authenticate", Rule::Client),
    ("/etcdserverpb.Auth/AuthStatus", Rule::Root),
    ("/etcdserverpb.Auth/AuthEnable", Rule::Root),
    ("/etcdserverpb.Auth/AuthDisable", Rule::Root),
    ("/etcdserverpb.Auth/UserAdd", Rule::Root),
    ("/etcdserverpb.Auth/UserGet", Rule::Root),
    ("/etcdserverpb.Auth/UserList", Rule::Root),
    ("/etcdserverpb.Auth/UserDelete", Rule::Root),
    ("/etcdserverpb.Auth/UserChangePassword", Rule::Root),
    ("/etcdserverpb.Auth/UserGrantRole", Rule::Root),
    ("/etcdserverpb.Auth/UserRevokeRole", Rule::Root),
    ("/etcdserverpb.Auth/RoleAdd", Rule::Root),
    ("/etcdserverpb.Auth/RoleGet", Rule::Root),
    ("/etcdserverpb.Auth/RoleList", Rule::Root),
    ("/etcdserverpb.Auth/RoleDelete", Rule::Root),
    ("/etcdserverpb.Auth/RoleGrantPermission", Rule::Root),
    ("/etcdserverpb.Auth/RoleRevokePermission", Rule::Root),
    ("/grpc.health.v1.Health/Check", Rule::Discovery),
];

/// Whether a tenant may use the route or method of this row. Tenants may send no frames.
pub fn is_for_tenants(path: &str, rule: Rule) -> bool {
    let (service, method) = path.rsplit_once('/').unwrap_or_default();
    match service {
        "/etcdserverpb.KV"
        | "/etcdserverpb.Watch"
        | "/etcdserverpb.Lease"
        | "/etcdserverpb.Auth"
        | "/v3lockpb.Lock"
        | "/v3electionpb.Election"
        | "/grpc.health.v1.Health" => true,
        // These two can affect nodes, so a new method is closed to tenants.
        "/etcdserverpb.Maintenance" => {
            matches!(method, "Status" | "Alarm" | "HashKV" | "Hash" | "Defragment" | "Snapshot")
        }
        "/etcdserverpb.Cluster" => method == "MemberList",
        _ => (rule == Rule::Probe && !path.starts_with("/ui")) || path == "/version",
    }
}

/// Who may send a frame, beside peers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Senders {
    /// Clients of both versions.
    Clients,
    /// Clients of version 1.
    NativeClients,
    /// Clients of version 0.
    LegacyClients,
    /// Servers of version 0 that are no peers.
    LegacyNonPeers,
    /// Everybody who speaks version 0.
    Legacy,
    /// Nobody else.
    Peers,
}

/// The row of a frame. There is no wildcard, so that a new type does not compile without one.
pub(crate) const fn senders(frame: MessageType) -> Senders {
    use MessageType::*;
    match frame {
        ClientRequest => Senders::Clients,
        Login | Discover => Senders::NativeClients,
        AddServer | RemoveServer => Senders::LegacyClients,
        PreVote => Senders::LegacyNonPeers,
        Ping => Senders::Legacy,
        RequestVote
        | RequestVoteResponse
        | AppendEntries
        | AppendEntriesResponse
        | AddServerResponse
        | RemoveServerResponse
        | SyncLog
        | SyncLogResponse
        | JoinCluster
        | JoinClusterResponse
        | LeaveCluster
        | LeaveClusterResponse
        | InstallSnapshot
        | InstallSnapshotResponse
        | PingResponse
        | PreVoteResponse
        | Other
        | OtherResponse
        | PriorityChange
        | PriorityChangeResponse
        | Reconnect
        | ReconnectResponse
        | CustomNotification
        | CustomNotificationResponse
        | Pbft
        | Alive
        | NoSuchGroup
        | Busy
        | ClientResponse
        | Forward
        | ForwardResponse
        | ReadIndex
        | ReadIndexResponse
        | NoSpace
        | Recovery
        | RecoveryResponse
        | AnswerPiece
        | TimeoutNow
        | Members
        | Diverged
        | Comparison
        | Quiet
        | Relay
        | Proxy
        | Survey
        | Batch => Senders::Peers,
    }
}
