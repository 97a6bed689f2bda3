//! Where configurations lie in a log. They go with truncation and snapshots as other entries do.

use super::config::Config;
use crate::Index;
use alloc::vec::Vec;
use core::{
    hash::{Hash, Hasher},
    ops::RangeBounds,
};
use serde::{Deserialize, Serialize};

/// The configuration entries of a log, or of a part of one, ascending by index. A log also keeps
/// the newest one that its snapshot covers. Empty, and free, in a group whose members never
/// changed.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Configs(Vec<(Index, Config)>);

impl Configs {
    /// No configuration.
    pub const NONE: Self = Self(Vec::new());

    /// Whether there is none.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Each with its index, oldest first.
    pub fn iter(&self) -> impl DoubleEndedIterator<Item = (Index, &Config)> + Clone {
        self.0.iter().map(|(index, config)| (*index, config))
    }

    /// The last one.
    pub fn newest(&self) -> Option<(Index, &Config)> {
        self.iter().next_back()
    }

    /// The last one at or before an index.
    pub fn at(&self, index: Index) -> Option<(Index, &Config)> {
        self.iter().rfind(|(at, _)| *at <= index)
    }

    /// Those at these indices.
    #[must_use]
    pub fn within(&self, range: impl RangeBounds<Index>) -> Self {
        self.0.iter().filter(|(index, _)| range.contains(index)).cloned().collect()
    }

    /// What a snapshot through this index carries: the configuration that is in force there.
    #[must_use]
    pub fn of_snapshot(&self, through: Index) -> Self {
        self.at(through).map(|(index, config)| (index, config.clone())).into_iter().collect()
    }

    /// Whether the indices ascend, and all lie in this range.
    pub fn lie_in(&self, range: impl RangeBounds<Index>) -> bool {
        self.0.is_sorted_by(|(one, _), (next, _)| one < next)
            && self.0.iter().all(|(index, _)| range.contains(index))
    }

    /// Adds those of entries that were appended.
    pub fn append(&mut self, later: &Self) {
        self.0.extend_from_slice(&later.0);
    }

    /// Deletes those from this index on.
    pub fn truncate_from(&mut self, index: Index) {
        self.0.retain(|(at, _)| *at < index);
    }

    /// Forgets those that a later one has replaced at this index.
    pub fn compact_to(&mut self, through: Index) {
        let covered = self.0.partition_point(|(at, _)| *at <= through);
        self.0.drain(..covered.saturating_sub(1));
    }
}

impl FromIterator<(Index, Config)> for Configs {
    fn from_iter<I: IntoIterator<Item = (Index, Config)>>(configs: I) -> Self {
        Self(configs.into_iter().collect())
    }
}

/// Without configurations it adds nothing to a hash. The model orders packets by their hashes, and
/// its recorded counterexamples and seeds depend on that order.
impl Hash for Configs {
    fn hash<H: Hasher>(&self, state: &mut H) {
        if !self.is_empty() {
            self.0.hash(state);
        }
    }
}
