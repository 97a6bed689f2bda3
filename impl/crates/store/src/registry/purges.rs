//! The registry's records of what remains to be done to purge tenants.

use super::{Change, Registry};
use crate::prefix::Local;
use roadstead_spec::GroupId;
use std::collections::BTreeMap;

impl Registry {
    /// The PBFT tenants whose purge this node's owner has approved, each with the earliest Unix
    /// time in seconds. An approval ends with its replica.
    pub fn approved_purges(&self) -> &BTreeMap<GroupId, u64> {
        &self.approved_purges
    }

    /// Records such an approval for a replica on this node. It replaces an earlier one.
    pub fn plan_approve_purge(&mut self, group: GroupId, not_before: u64) -> Change {
        self.approved_purges.insert(group, not_before);
        Change::ApprovePurge { group, not_before }
    }

    /// The tenants' replicas that were deleted, but whose data may still be in the files. Each is
    /// recorded atomically with its deletion.
    pub fn unerased(&self) -> &BTreeMap<Local, GroupId> {
        &self.unerased
    }

    /// The databases have erased these replicas.
    pub fn plan_erased(&mut self, replicas: Vec<Local>) -> Change {
        for local in &replicas {
            self.unerased.remove(local);
        }
        Change::Erased(replicas)
    }
}
