//! An in-memory index of which replicas on this node hold a lease or an alarm, so that a request
//! need not query every group. State machines update it before their command is acknowledged.

use roadstead_spec::GroupId;
use serde::{Deserialize, Serialize};
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};

/// Something that a replica holds. Peers exchange tags, so variants are only added at the end.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Tag {
    /// An alarm that an operator has raised.
    Alarm,
    /// The lease with this id.
    Lease(i64),
}

/// A group and a serial number. A replaced state machine may be dropped after its successor opens.
type Replica = (GroupId, u64);

/// See the [module](self).
#[derive(Clone, Debug, Default)]
pub struct TagIndex(Arc<Mutex<Entries>>);

#[derive(Debug, Default)]
struct Entries {
    by_tag: BTreeSet<(Tag, Replica)>,
    by_replica: BTreeMap<Replica, BTreeSet<Tag>>,
    serial: u64,
}

impl TagIndex {
    fn lock(&self) -> MutexGuard<'_, Entries> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Adds a replica, until the result is dropped.
    pub fn register(&self, group: GroupId) -> Tags {
        let mut entries = self.lock();
        entries.serial += 1;
        let replica = (group, entries.serial);
        entries.by_replica.insert(replica, BTreeSet::new());
        Tags(Some((self.clone(), replica)))
    }

    /// The number of a group's tags; `None` if no state machine reports them.
    pub fn count(&self, group: GroupId) -> Option<usize> {
        let entries = self.lock();
        entries.by_replica.range((group, 0)..=(group, u64::MAX)).map(|(_, tags)| tags.len()).max()
    }

    /// The groups that have any of these tags.
    pub fn groups(&self, tags: &[Tag]) -> BTreeSet<GroupId> {
        let (entries, mut groups) = (self.lock(), BTreeSet::new());
        for &tag in tags {
            let from = entries.by_tag.range((tag, (GroupId::DEFAULT, 0))..);
            groups.extend(from.take_while(|it| it.0 == tag).map(|(_, (group, _))| *group));
        }
        groups
    }
}

/// One replica's entries. The default belongs to no index.
#[derive(Debug, Default)]
pub struct Tags(Option<(TagIndex, Replica)>);

impl Tags {
    /// Adds or removes a tag.
    pub fn set(&self, tag: Tag, is_held: bool) {
        let Some((index, replica)) = &self.0 else { return };
        let Entries { by_tag, by_replica, .. } = &mut *index.lock();
        let own = by_replica.entry(*replica).or_default();
        if is_held {
            own.insert(tag);
            by_tag.insert((tag, *replica));
        } else {
            own.remove(&tag);
            by_tag.remove(&(tag, *replica));
        }
    }

    /// Replaces all tags atomically.
    pub fn replace(&self, tags: BTreeSet<Tag>) {
        let Some((index, replica)) = &self.0 else { return };
        let mut entries = index.lock();
        entries.remove(*replica);
        entries.by_tag.extend(tags.iter().map(|tag| (*tag, *replica)));
        entries.by_replica.insert(*replica, tags);
    }
}

impl Drop for Tags {
    fn drop(&mut self) {
        if let Some((index, replica)) = &self.0 {
            index.lock().remove(*replica);
        }
    }
}

impl Entries {
    fn remove(&mut self, replica: Replica) {
        for tag in self.by_replica.remove(&replica).unwrap_or_default() {
            self.by_tag.remove(&(tag, replica));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_dropped_replica_leaves_the_tags_of_its_successor() {
        let (index, group) = (TagIndex::default(), GroupId::new(3).unwrap());
        let has = |id| index.groups(&[Tag::Lease(id)]).contains(&group);
        let (old, new) = (index.register(group), index.register(group));
        old.replace([Tag::Lease(1), Tag::Lease(2)].into());
        new.set(Tag::Lease(3), true);
        new.replace([Tag::Lease(2)].into());
        drop(old);
        assert_eq!([1, 2, 3].map(has), [false, true, false]);
        new.set(Tag::Lease(2), false);
        assert_eq!((has(2), index.count(group)), (false, Some(0)));
        drop(new);
        assert_eq!(index.count(group), None);
    }
}
