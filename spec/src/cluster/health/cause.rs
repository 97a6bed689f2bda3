//! What can be wrong with a cluster, and how serious each cause is.

use super::Fault;
use crate::{NodeId, cluster::Wait};
use serde::{Deserialize, Serialize};

/// The state of a group or a cluster, from best to worst.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum Health {
    /// Nothing needs attention.
    #[default]
    Ok,
    /// It accepts writes, but tolerates fewer faults than it should.
    Degraded,
    /// No member has responded, though some are connected.
    Unknown,
    /// It does not accept writes.
    Unavailable,
}

impl Health {
    /// All variants.
    pub const ALL: &[Self] = &[Self::Ok, Self::Degraded, Self::Unknown, Self::Unavailable];

    /// Returns the name used in JSON, metrics and messages.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Ok => "ok",
            Self::Degraded => "degraded",
            Self::Unknown => "unknown",
            Self::Unavailable => "unavailable",
        }
    }
}

/// Something that an operator should know. Causes sort before their effects.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub enum Cause {
    /// The surveying node reaches no other.
    Isolated,
    /// Nobody is connected to the node.
    NodeDown(NodeId),
    /// The node is connected, and has not responded.
    NodeSilent(NodeId),
    /// The node is dead, and no group needs it any more.
    NodeReplaced(NodeId),
    /// The survey's alarm at this position.
    Alarm(usize),
    /// The node's disk is close to its reserve.
    DiskLow(NodeId),
    /// The node's fsyncs are slow.
    DiskSlow(NodeId),
    /// A certificate expires soon, or has expired.
    Certificate {
        /// Who uses it.
        node: NodeId,
        /// It belongs to the CA.
        is_authority: bool,
        /// Negative once it has expired.
        seconds_left: i64,
    },
    /// The catalog has no quorum, or no leader.
    CatalogUnavailable,
    /// The catalog tolerates fewer faults than the running nodes allow.
    CatalogDegraded,
    /// The catalog has a leader, but its controller has not responded.
    NoController,
    /// The catalog was restored, and nobody has resumed it.
    Restored,
    /// An operator has paused all moves.
    Paused,
    /// The catalog overrides this key of the node's configuration.
    Overridden(NodeId, &'static str),
    /// Nodes serve the same keys from different groups.
    DefaultGroupsDiffer,
    /// The default group does not exist.
    NoDefaultGroup,
    /// The group should exist, and no running node has it.
    Missing,
    /// Too few voters take part.
    NoQuorum,
    /// No member has responded.
    Unheard,
    /// A quorum runs, and has no leader.
    NoLeader,
    /// The group rejects writes.
    Closed(Fault),
    /// Replicas serve different data.
    Diverged,
    /// The node runs another group with the same id.
    OtherGroup(NodeId),
    /// A member has signed conflicting proposals.
    Equivocation,
    /// The voter on this node applies nothing new.
    Member(NodeId, Fault),
    /// The node is a voter, and has no replica.
    Absent(NodeId),
    /// A voter's node is down.
    MemberDown,
    /// The voter on this node runs, but does not hear the leader.
    CutOff(NodeId),
    /// The group has fewer voters than it should.
    UnderReplicated,
    /// The loss of one zone would stop the group, and another placement would avoid that.
    QuorumInOneZone,
    /// A change has stopped making progress.
    Stuck,
    /// The controller cannot go on.
    Blocked(Wait),
    /// The group is pinned to this dead node.
    Pinned(NodeId),
    /// The group's replica is to move off this dead or draining node.
    Evacuating(NodeId),
    /// The cluster is not closed.
    Open,
    /// The group serves anonymous clients, and so any tenant that omits its certificate.
    OpenToTenants,
    /// The `NOSPACE` alarm of a group that is not a tenant's is active.
    Quota,
    /// The tenant's group is not known to have committed its latest policy.
    TenantChangePending,
    /// The tenant's own `NOSPACE` alarm is active.
    TenantNoSpace,
    /// A limit has recently rejected the tenant's requests.
    TenantThrottled,
    /// The tenant is close to one of its limits.
    TenantNearLimit,
    /// Old revisions take more of the tenant's quota than is still free.
    TenantHistory,
    /// Backups are on, and the tenant's archive is far behind.
    TenantBackup,
    /// A certificate of the tenant expires soon, or has expired.
    TenantCertificate,
    /// An operator has suspended the tenant.
    TenantSuspended,
}

impl Cause {
    /// The best health that it allows. A cause that allows [`Health::Ok`] is only a notice.
    pub const fn health(self) -> Health {
        match self {
            Self::Missing | Self::NoQuorum | Self::NoLeader | Self::Closed(_) => {
                Health::Unavailable
            }
            Self::Unheard => Health::Unknown,
            Self::NodeReplaced(_)
            | Self::Paused
            | Self::Overridden(..)
            | Self::Evacuating(_)
            | Self::OpenToTenants
            | Self::Quota
            | Self::TenantChangePending
            | Self::TenantNoSpace
            | Self::TenantThrottled
            | Self::TenantNearLimit
            | Self::TenantHistory
            | Self::TenantBackup
            | Self::TenantCertificate
            | Self::TenantSuspended => Health::Ok,
            _ => Health::Degraded,
        }
    }

    /// Whether requests fail, or data is in danger.
    pub const fn is_critical(self) -> bool {
        match self {
            Self::Isolated
            | Self::Alarm(_)
            | Self::DefaultGroupsDiffer
            | Self::NoDefaultGroup
            | Self::Diverged
            | Self::OtherGroup(_)
            | Self::Equivocation => true,
            Self::Certificate { seconds_left, .. } => seconds_left < 0,
            _ => matches!(self.health(), Health::Unavailable),
        }
    }

    /// The name in JSON and metrics.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Isolated => "isolated",
            Self::NodeDown(_) => "node_down",
            Self::NodeSilent(_) => "node_silent",
            Self::NodeReplaced(_) => "node_replaced",
            Self::Alarm(_) => "alarm",
            Self::DiskLow(_) => "disk_low",
            Self::DiskSlow(_) => "disk_slow",
            Self::Certificate { .. } => "certificate",
            Self::CatalogUnavailable => "catalog_unavailable",
            Self::CatalogDegraded => "catalog_degraded",
            Self::NoController => "no_controller",
            Self::Restored => "restored",
            Self::Paused => "paused",
            Self::Overridden(..) => "overridden",
            Self::DefaultGroupsDiffer => "default_groups_differ",
            Self::NoDefaultGroup => "route_without_group",
            Self::Missing => "missing",
            Self::NoQuorum => "no_quorum",
            Self::Unheard => "unheard",
            Self::NoLeader => "no_leader",
            Self::Closed(_) => "closed",
            Self::Diverged => "diverged",
            Self::OtherGroup(_) => "other_group",
            Self::Equivocation => "equivocation",
            Self::Member(..) => "not_applying",
            Self::Absent(_) => "absent",
            Self::MemberDown => "member_down",
            Self::CutOff(_) => "cut_off",
            Self::UnderReplicated => "under_replicated",
            Self::QuorumInOneZone => "quorum_in_one_zone",
            Self::Stuck => "stuck",
            Self::Blocked(_) => "blocked",
            Self::Pinned(_) => "pinned",
            Self::Evacuating(_) => "evacuating",
            Self::Open => "open",
            Self::OpenToTenants => "open_to_tenants",
            Self::Quota => "quota",
            Self::TenantChangePending => "tenant_change_pending",
            Self::TenantNoSpace => "tenant_no_space",
            Self::TenantThrottled => "tenant_throttled",
            Self::TenantNearLimit => "tenant_near_limit",
            Self::TenantHistory => "tenant_history",
            Self::TenantBackup => "tenant_backup",
            Self::TenantCertificate => "tenant_certificate",
            Self::TenantSuspended => "tenant_suspended",
        }
    }
}
