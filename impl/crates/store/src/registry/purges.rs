//! The registry's records of what remains to be done to purge tenants.

use super::{Change, Registry};
use crate::prefix::Local;
use roadstead_spec::GroupId;
use std::collections::BTreeMap;

impl Registry {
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
