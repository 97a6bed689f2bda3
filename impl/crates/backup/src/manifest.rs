//! What a backup knows about the rest of its cluster, and therefore what it lacks.

use roadstead_api::catalog::{Catalog, Head};
use roadstead_spec::cluster::{Record, Settings};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// How many group ids a message lists.
const LISTED_MAX: usize = 20;

/// The last record of a backup. Its JSON is part of the format.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct Manifest {
    /// Only some groups were requested, and the other fields cover only those.
    pub is_selection: bool,
    /// The groups that could not be saved, each with an error message.
    pub failed: BTreeMap<i32, String>,
    /// In one node's backup, the groups that only other nodes host.
    pub elsewhere: BTreeSet<i32>,
    /// The nodes whose groups are accounted for.
    pub surveyed: BTreeSet<u32>,
    /// The nodes that may host further groups.
    pub silent: BTreeSet<u32>,
    /// The cluster's intent.
    pub catalog: Option<CatalogCopy>,
}

/// All records of a catalog, including the operators' password hashes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct CatalogCopy {
    /// Its version.
    pub head: Head,
    /// Whether the catalog's quorum has confirmed that version.
    pub is_current: bool,
    /// Its content.
    pub records: Vec<Record>,
}

impl CatalogCopy {
    /// Copies a catalog.
    pub fn new(catalog: &Catalog, is_current: bool) -> Self {
        Self { head: catalog.head, is_current, records: catalog.intent.records().collect() }
    }

    /// The generation of each group that should exist.
    pub fn groups(&self) -> BTreeMap<i32, u64> {
        let listed = self.records.iter().filter_map(|record| match record {
            Record::Group(id, it) if it.is_listed() => Some((id.get(), it.generation)),
            _ => None,
        });
        listed.collect()
    }

    /// The ids and incarnations of deleted groups. A node that was down may still have a replica.
    pub fn tombstones(&self) -> BTreeSet<(i32, u64)> {
        let of_groups = self.records.iter().filter_map(|record| match record {
            Record::Group(id, group) => Some(group.tombstones.iter().map(|it| (id.get(), it.0))),
            _ => None,
        });
        of_groups.flatten().collect()
    }

    /// Whether this version listed all groups of its time. A new or restored catalog may not.
    pub fn is_exhaustive(&self) -> bool {
        let is_restored = |it: &Record| matches!(it, Record::Settings(it) if it.is_restored);
        self.head != Head::default() && !self.records.iter().any(is_restored)
    }

    pub(crate) fn to_catalog(&self) -> Catalog {
        let mut catalog = Catalog::default();
        catalog.head = self.head;
        catalog.intent.extend(self.records.iter().cloned());
        catalog
    }
}

impl Manifest {
    /// For a backup of named groups.
    pub fn of_selection() -> Self {
        Self { is_selection: true, ..Self::default() }
    }

    /// Makes it a selection. Such a file may go to a tenant, so of the other catalog records it keeps
    /// only that the cluster is closed.
    pub fn select(&mut self, is_selected: impl Fn(i32) -> bool) {
        self.is_selection = true;
        if let Some(catalog) = &mut self.catalog {
            catalog.records.retain_mut(|record| match record {
                Record::Group(id, _) => is_selected(id.get()),
                Record::Settings(settings) if settings.is_closed => {
                    *settings = Settings::default();
                    settings.is_closed = true;
                    true
                }
                _ => false,
            });
        }
    }

    /// Records that no reachable node has a replica of a group in the catalog.
    pub fn add_unhosted(&mut self, group: i32) {
        self.failed.insert(
            group,
            format!("group {group} of the catalog is missing: no reachable node hosts it"),
        );
    }

    /// Records why each member has failed to export a group.
    pub fn add_failed(&mut self, group: i32, errors: &[String]) {
        self.failed.insert(group, format!("group {group} is missing ({})", errors.join("; ")));
    }

    /// What the backup lacks or cannot know. Empty if it is complete.
    pub fn gaps(&self) -> Vec<String> {
        let mut gaps = Vec::from_iter(self.failed.values().cloned());
        if !self.elsewhere.is_empty() {
            let mut ids =
                Vec::from_iter(self.elsewhere.iter().take(LISTED_MAX).map(i32::to_string));
            let more = self.elsewhere.len() - ids.len();
            ids.extend((more > 0).then(|| format!("and {more} more")));
            gaps.push(format!("the backup lacks groups that other nodes host: {}", ids.join(", ")));
        }
        let silent = self.silent.iter();
        gaps.extend(silent.map(|it| {
            format!("node {it} did not respond, and may host groups that are not in the backup")
        }));
        gaps
    }

    /// The manifest of two backups together, before [`Self::subtract`].
    pub(crate) fn union(mut self, other: Self) -> Self {
        let knows_all = [&self, &other].iter().any(|it| !it.is_selection && it.silent.is_empty());
        let rank = |it: &Self| it.catalog.as_ref().map(|copy| (!it.is_selection, copy.head));
        let (mut newer, older) = if rank(&other) > rank(&self) {
            (other.catalog, self.catalog.take())
        } else {
            (self.catalog.take(), other.catalog)
        };
        self.is_selection &= other.is_selection;
        if let (true, Some(newer), Some(older)) = (self.is_selection, &mut newer, older) {
            newer.records.splice(..0, older.records);
        }
        self.catalog = newer;
        self.failed.extend(other.failed);
        self.elsewhere.extend(other.elsewhere);
        self.surveyed.extend(other.surveyed);
        self.silent.extend(other.silent);
        self.silent.retain(|node| !knows_all && !self.surveyed.contains(node));
        self
    }

    /// Records that another file has this group.
    pub(crate) fn subtract(&mut self, group: i32) {
        self.failed.remove(&group);
        self.elsewhere.remove(&group);
    }
}
