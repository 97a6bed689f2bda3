//! Why a request is refused.

use super::GROUPS_MAX;
use crate::{GroupId, NodeId};
use alloc::string::String;

/// Why a request is refused as a whole. Nothing is recorded then.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
#[expect(missing_docs, reason = "the messages describe the variants")]
pub enum Refusal {
    #[error("a range has 1 to {GROUPS_MAX} ids, with the lower one first")]
    Range,
    #[error("the genesis files of these groups would exceed 64 MiB together; add fewer at a time")]
    TooLarge,
    #[error("group {id} exists as {settings}; nothing was added, choose other ids")]
    Exists { id: GroupId, settings: String },
    #[error(
        "group {id} was removed in generation {generation}; to reuse the id, pass a higher \
         --generation"
    )]
    Deleted { id: GroupId, generation: u64 },
    #[error("the cluster has no such group; `roadstead group list` shows the groups")]
    NoSuchGroup,
    #[error("the cluster has no node {0}, or not any more; `roadstead node list` shows the nodes")]
    NoSuchNode(NodeId),
    #[error("node {0} does not answer; start it, or name another node")]
    NodeDown(NodeId),
    #[error("group {id} can have {least} to {most} replicas with its protocol")]
    Replicas { id: GroupId, least: usize, most: usize },
    #[error(
        "--replicas {replicas} needs as many nodes; {nodes} nodes answer, are connected with the \
         others, and have room (and for pbft, each other's keys); ask for fewer replicas, or add \
         nodes"
    )]
    TooFewNodes { replicas: usize, nodes: usize },
    #[error(
        "group {id} has {voters} voters, and no node is left for the one on node {node}; nothing \
         has moved; add a node (for pbft, with a `key`), or make the group smaller with `roadstead \
         group members {id} remove {node}`"
    )]
    NoReplacement { id: GroupId, voters: usize, node: NodeId },
    #[error("node {0} is the last node of the cluster; add another one first")]
    LastNode(NodeId),
    #[error("node {new} is a voter of group {id} already; name another node, or remove node {old}")]
    AlreadyVoter { id: GroupId, old: NodeId, new: NodeId },
    #[error("group {0} has no other voter that answers and may lead")]
    NoSuccessor(GroupId),
    #[error("{0} is no node id; ids are 1 to 2147483647")]
    InvalidNode(NodeId),
    #[error("node {0} is in use, at {1:?}; choose another id, or remove that node first")]
    NodeExists(NodeId, String),
    #[error("the cluster has no operator {0:?}")]
    NoSuchOperator(String),
    #[error("replace_after is at least one second, and moves is 1 to 256")]
    Settings,
    #[error(
        "the catalog was restored, and may not know all groups; start all nodes, check `roadstead \
         status`, and run `roadstead cluster resume`"
    )]
    Restored,
}

impl Refusal {
    /// Whether the same request may succeed once more nodes are up.
    pub const fn is_about_availability(&self) -> bool {
        matches!(self, Self::NodeDown(_) | Self::TooFewNodes { .. } | Self::NoReplacement { .. })
    }
}
