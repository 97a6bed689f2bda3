//! Keeps requests out of a group that was created for a restore, until the restore has closed it.

use super::Shard;
use roadstead_spec::GroupId;
use roadstead_store::prefix::Local;
use std::collections::BTreeMap;

impl Shard {
    /// From now on these generations accept only the messages of a restore.
    pub fn set_reserved(&mut self, groups: BTreeMap<GroupId, u64>) {
        self.reserved = groups;
    }

    pub(super) fn is_reserved(&self, group: GroupId, local: Local) -> bool {
        self.reserved.get(&group).is_some_and(|generation| {
            self.slot_at(local).is_some_and(|it| it.record.generation == *generation)
        })
    }
}
