//! The planner, the requests and the pacing. `roadstead-model` searches their interleavings.

mod adoption;
mod controller;
mod disks;
mod fake;
mod placement;
mod requests;
mod tenants;
mod version;

use crate::{GroupId, NodeId, raft::NodeSet};

fn id(group: i32) -> GroupId {
    GroupId::new(group).unwrap()
}

fn set(nodes: impl IntoIterator<Item = u32>) -> NodeSet {
    nodes.into_iter().map(NodeId).collect()
}
