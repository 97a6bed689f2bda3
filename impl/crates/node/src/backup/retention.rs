//! Decides which scheduled backups may be deleted: those that the present data descends from.
//!
//! A backup cannot show that. A cluster that is founded again has the same names and incarnations,
//! and the date in a file's name may come from a wrong clock. So the node lists its backups in its
//! data directory, in the order in which it made them, and deletes no others. If the directory is
//! lost or rolled back, so is the list, and the backups of the lost data stay.

use roadstead_base::env::fs;
use serde::{Deserialize, Serialize};
use std::{collections::BTreeMap, io, num::NonZero, path::Path};

/// In the data directory.
const FILE: &str = "scheduled-backups";

/// Where a replica was in its history when it was saved.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(super) struct Position {
    /// Changes when the group is added again, or recovered without its quorum.
    pub(super) incarnation: u64,
    /// The member that was read. In a backup of the whole cluster, it changes as replicas move.
    pub(super) node: u32,
    /// The replica's local number, which changes when it gives up its data.
    pub(super) local: u32,
    pub(super) applied: u64,
}

impl Position {
    fn continues(self, earlier: Self) -> bool {
        self.incarnation == earlier.incarnation
            && (self.node != earlier.node || self.local == earlier.local)
            && self.applied >= earlier.applied
    }
}

/// The backups that hold one history of a group, by their numbers.
#[derive(Debug, Serialize, Deserialize)]
struct Span {
    first: u64,
    last: u64,
    last_complete: Option<u64>,
    position: Position,
}

#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Backup {
    pub(super) name: String,
    pub(super) is_complete: bool,
}

/// The backups that this node will delete in time. One that leaves the list in any other way stays
/// until an operator deletes it.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct Retention {
    /// The number of the newest backup.
    newest: u64,
    backups: BTreeMap<u64, Backup>,
    groups: BTreeMap<i32, Span>,
}

impl Retention {
    /// The list is empty if its file is missing, damaged, or left over from another store.
    pub(super) fn load(data: &Path) -> Self {
        let read = || {
            let bytes = fs::read(data.join(FILE)).ok()?;
            roadstead_store::record::decode(&store_id(data).ok()?, &bytes).ok()
        };
        read().unwrap_or_default()
    }

    pub(super) fn store(&self, data: &Path) -> io::Result<()> {
        let bytes = roadstead_store::record::encode(&store_id(data)?, self);
        fs::replace(data, FILE, &bytes.map_err(io::Error::other)?)
    }

    pub(super) fn len(&self) -> usize {
        self.backups.len()
    }

    /// Forgets the backups whose files are gone.
    pub(super) fn retain(&mut self, exists: impl Fn(&str) -> bool) {
        self.backups.retain(|_, it| exists(&it.name));
    }

    /// Adds a backup that holds these groups.
    pub(super) fn add(&mut self, backup: Backup, groups: &BTreeMap<i32, Position>) {
        self.newest += 1;
        let (number, complete) = (self.newest, backup.is_complete.then_some(self.newest));
        for (&group, &position) in groups {
            let mut span = Span { first: number, last: number, last_complete: complete, position };
            match self.groups.get(&group) {
                Some(old) if position.continues(old.position) => {
                    (span.first, span.last_complete) = (old.first, complete.or(old.last_complete));
                }
                Some(old) => self.backups.retain(|it, _| !(old.first..=old.last).contains(it)),
                None => {}
            }
            self.groups.insert(group, span);
        }
        if backup.is_complete {
            // A group that has left the node may exist nowhere else, so its last backup stays.
            for gone in self.groups.values().filter(|span| span.last < number) {
                self.backups.retain(|it, _| *it != gone.last && Some(*it) != gone.last_complete);
            }
        }
        self.backups.insert(number, backup);
        self.groups.retain(|_, span| self.backups.range(span.first..=span.last).next().is_some());
    }

    /// The complete backups before the newest `keep`, and the incomplete ones whose groups have all
    /// been saved again.
    pub(super) fn expired(&self, keep: NonZero<usize>) -> impl Iterator<Item = &str> {
        let complete = self.backups.iter().rev().filter(|(_, it)| it.is_complete);
        let superseded = self.backups.range(..self.newest).filter(|(number, it)| {
            !it.is_complete && self.groups.values().all(|span| span.last != **number)
        });
        complete.skip(keep.get()).chain(superseded).map(|(_, it)| it.name.as_str())
    }
}

/// The file's checksum covers it.
fn store_id(data: &Path) -> io::Result<[u8; 16]> {
    let identity = roadstead_store::format::read_identity(data).map_err(io::Error::other)?;
    Ok(identity.ok_or(io::ErrorKind::NotFound)?.store.to_be_bytes())
}

#[cfg(test)]
mod tests {
    use super::*;

    const AT: Position = Position { incarnation: 1, node: 1, local: 1, applied: 5 };

    /// Makes backups that are complete or not, and hold a group or not. Returns those that remain.
    fn remaining(backups: &[(bool, Option<Position>)]) -> String {
        let (mut retention, mut files) = (Retention::default(), String::new());
        for (name, &(is_complete, position)) in ('a'..).zip(backups) {
            files.push(name);
            retention.retain(|it| files.contains(it));
            let groups = position.iter().map(|it| (2, *it)).chain([(1, AT)]).collect();
            retention.add(Backup { name: name.into(), is_complete }, &groups);
            retention.expired(2.try_into().unwrap()).for_each(|it| files = files.replace(it, ""));
        }
        files
    }

    #[test]
    fn backups_of_another_incarnation_or_history_stay() {
        for (next, expected) in [
            (Position { applied: 6, ..AT }, "ef"),
            (Position { node: 2, local: 2, ..AT }, "ef"),
            (Position { applied: 4, ..AT }, "bcef"),
            (Position { incarnation: 2, ..AT }, "bcef"),
            (Position { local: 2, ..AT }, "bcef"),
        ] {
            let backups = [AT, AT, AT, next, next, next].map(|it| (true, Some(it)));
            assert_eq!(remaining(&backups), expected, "{next:?}");
        }
    }

    #[test]
    fn the_last_backup_of_a_group_stays() {
        let (with, without) = ((true, Some(AT)), (true, None));
        assert_eq!(remaining(&[with, with, without, without, without]), "bde");
        assert_eq!(remaining(&[with, (false, Some(AT)), without, without, without]), "abde");
        assert_eq!(remaining(&[(false, Some(AT)), (false, None), (false, None)]), "ac");
        assert_eq!(remaining(&[with, (false, Some(AT)), (false, None), with, with]), "de");
    }
}
