//! Node-wide state for elections and leadership transfers.

use crate::{
    pace::Pace,
    raft::{election::Campaigns, leadership::TransferTargets, priorities::NodePriorities},
};

#[derive(Default)]
pub(crate) struct Leadership {
    pub(crate) campaigns: Campaigns,
    pub(crate) pace: Pace,
    pub(crate) targets: TransferTargets,
    pub(crate) priorities: NodePriorities,
    /// This node is shutting down, and takes over no group.
    pub(crate) is_stopping: bool,
}
