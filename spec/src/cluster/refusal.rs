//! Why a request is refused.

use super::{CERTIFICATES_MAX, GROUPS_MAX};
use crate::{GroupId, NodeId};
use alloc::string::String;

/// Why a request is refused as a whole. Nothing is recorded then.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
#[expect(missing_docs, reason = "the messages describe the variants")]
pub enum Refusal {
    #[error("a range must have 1 to {GROUPS_MAX} ids, with the lower one first")]
    Range,
    #[error("the genesis files of these groups would exceed 64 MiB together; add fewer at a time")]
    TooLarge,
    #[error("group {id} exists as {settings}; nothing was added, choose other ids")]
    Exists { id: GroupId, settings: String },
    #[error(
        "group {id} was removed in generation {generation}; to reuse the id, pass a higher \
         --generation (in the library, set `NewGroups::generation`)"
    )]
    Deleted { id: GroupId, generation: u64 },
    #[error(
        "the cluster has no such group; `roadstead group list` shows the groups (in the \
             library, use `Handle::with_catalog`)"
    )]
    NoSuchGroup,
    #[error(
        "the cluster has no node {0}; `roadstead node list` shows the nodes (in the library, \
             use `Handle::with_catalog`)"
    )]
    NoSuchNode(NodeId),
    #[error("node {0} does not respond; start it, or specify another node")]
    NodeDown(NodeId),
    #[error("group {id} can have {least} to {most} replicas with its protocol")]
    Replicas { id: GroupId, least: usize, most: usize },
    #[error(
        "--replicas {replicas} needs as many nodes, but only {nodes} are reachable, connected to \
         the others and have capacity (and for pbft, each other's keys); add nodes, promote a \
         learner, or request fewer replicas (pbft needs 4)"
    )]
    TooFewNodes { replicas: usize, nodes: usize },
    #[error(
        "group {id} has {voters} voters, and no other node can host the replica on node {node}; \
         nothing has moved; add a node (for pbft, with a `key`), or shrink the group with \
         `roadstead group members {id} remove {node}` (pbft needs 4 voters; in the library, lower \
         `replicas` with `Request::SetGroups`)"
    )]
    NoReplacement { id: GroupId, voters: usize, node: NodeId },
    #[error(
        "no node that could take over group {id} from node {node} has enough free disk space for \
         it, besides the other replicas that would move; nothing has moved; add a node, or free \
         disk space"
    )]
    NoSpace { id: GroupId, node: NodeId },
    #[error("node {0} is the last node of the cluster; add another one first")]
    LastNode(NodeId),
    #[error("node {new} is a voter of group {id} already; name another node, or remove node {old}")]
    AlreadyVoter { id: GroupId, old: NodeId, new: NodeId },
    #[error("group {0} has no other voter that is reachable and eligible to lead")]
    NoSuccessor(GroupId),
    #[error("{0} is not a valid node id; ids are 1 to 2147483647")]
    InvalidNode(NodeId),
    #[error("node {0} is in use, at {1:?}; choose another id, or remove that node first")]
    NodeExists(NodeId, String),
    #[error(
        "this needs cluster version {}; finish the upgrade of all nodes, and check `roadstead \
         status`",
        crate::version::Release::CURRENT
    )]
    OldVersion,
    #[error("the cluster has no operator {0:?}")]
    NoSuchOperator(String),
    #[error("`replace_after` must be at least one second, and `moves` must be 1 to 256")]
    Settings,
    #[error("the history must be kept for at least one second")]
    History,
    #[error("{0}")]
    Backup(&'static str),
    #[error(
        "this setting needs cluster version {}; upgrade and start all nodes, and remove \
         `max_cluster_version` from their configuration",
        crate::version::Release::CURRENT
    )]
    ClusterVersion,
    #[error(
        "the catalog was restored, and may not know all groups; start all nodes, check `roadstead \
         status`, and run `roadstead cluster resume` (in the library, set `is_paused` to false with \
         `Request::Set`)"
    )]
    Restored,
    #[error(
        "only `roadstead tenant create` creates a tenant's group (in the library, use \
             `Handle::change_tenant`)"
    )]
    TenantService,
    #[error(
        "group {0} belongs to a tenant; nothing was changed, use `roadstead tenant` instead \
             (in the library, use `Handle::change_tenant`)"
    )]
    TenantGroup(GroupId),
    #[error(
        "{0} is the last administrator of a closed cluster; first add another with `roadstead \
         operator add`"
    )]
    LastAdministrator(String),
    #[error(transparent)]
    Tenant(#[from] TenantRefusal),
}

/// Why a request about a tenant is refused. The messages are meant to follow the tenant's name.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
#[expect(missing_docs, reason = "the messages describe the variants")]
pub enum TenantRefusal {
    #[error("{0}")]
    Invalid(&'static str),
    #[error("a tenant can have at most {CERTIFICATES_MAX} certificates; revoke unused ones")]
    TooManyCertificates,
    #[error(
        "no such tenant; `roadstead tenant list` shows the tenants (in the library, use \
             `Handle::with_catalog`)"
    )]
    NotFound,
    #[error(
        "several tenants have this name; add the --id of the one you mean, from `roadstead tenant \
         show` or `roadstead tenant list --deleted` (in the library, set `TenantRequest::id`)"
    )]
    Ambiguous,
    #[error(
        "it already exists with {0}; change it with `roadstead tenant set` or `roadstead tenant \
         cert`, or choose another name (in the library, change it with `TenantChange::Set`)"
    )]
    Exists(&'static str),
    #[error("it has been deleted; to get its data back, restore its backup into a new tenant")]
    Deleted,
    #[error("the id belongs to a deleted tenant, or to another name; use a new id and certificate")]
    IdUsed,
    #[error(
        "a newer tenant has the same name, so this one cannot be resumed; back up its data, or \
         permanently delete the newer one with `roadstead tenant delete NAME --id ID --purge`"
    )]
    Displaced,
    #[error(
        "group {0} has the restored tenant's name or group id; create a tenant, and restore the \
         data into it with `roadstead tenant restore`"
    )]
    Conflict(GroupId),
    #[error(
        "its group {0} has not confirmed its current settings, so nothing was changed; check \
         `roadstead status`, and try again (in the library, check `Handle::cluster_progress`)"
    )]
    Pending(GroupId),
    #[error(
        "the name is taken until group {0} confirms its deletion; start that group's nodes, or if \
         they are lost, purge the tenant and run `roadstead node remove` for them (in the \
         library, use `Request::RemoveNode`)"
    )]
    NotSealed(GroupId),
    #[error(
        "the catalog was restored, and node {0} may host tenants that the catalog does not list; \
         start that node, or run `roadstead node remove {0}` if it is lost (in the library, use \
         `Request::RemoveNode`)"
    )]
    UnknownNode(NodeId),
    #[error(
        "group {0} stores a tenant whose name the catalog does not know yet; if its restore was \
         interrupted, run that again; otherwise start that group's nodes, or run `roadstead group \
         remove {0} --yes` if it is lost (in the library, use `Request::RemoveGroups`)"
    )]
    UnknownGroup(GroupId),
    #[error("all group ids for tenants have been used")]
    NoGroupId,
}

impl Refusal {
    /// Whether the same request may succeed once more nodes are up.
    pub const fn is_about_availability(&self) -> bool {
        use TenantRefusal::{NotSealed, Pending, UnknownGroup, UnknownNode};
        matches!(
            self,
            Self::Tenant(Pending(_) | NotSealed(_))
                | Self::Tenant(UnknownNode(_) | UnknownGroup(_))
                | Self::NodeDown(_)
                | Self::TooFewNodes { .. }
                | Self::NoReplacement { .. }
                | Self::NoSpace { .. }
        )
    }
}
