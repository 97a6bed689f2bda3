//! Keeps the counters of response headers from going back under one cluster id.
//!
//! Clients such as Patroni remember the highest term or revision of a cluster id, and distrust a
//! member that names a lower one. Each group counts for itself, and one that is founded again or
//! recovered may count from less. So the id stands for one lineage of one group.

use super::answer::Answerer;
use parking_lot::Mutex;
use roadstead_spec::{GroupId, tenant::TenantId};
use std::{collections::BTreeMap, sync::Arc};

/// Spreads the bits of a group's number: 2^64 divided by the golden ratio.
const SPREAD: u64 = 0x9e37_79b9_7f4a_7c15;

/// What the headers of responses are made from.
#[derive(Clone, Debug)]
pub(super) struct Counters {
    /// What the cluster ids of all groups are made from.
    cluster_id: u64,
    pub(super) member_id: u64,
    terms: Arc<Terms>,
}

impl Counters {
    pub(super) fn new(cluster: u128, member_id: u64) -> Self {
        let cluster_id = (cluster >> 64) as u64 ^ cluster as u64;
        Self { cluster_id, member_id, terms: Arc::default() }
    }

    /// A tenant is a cluster of its own.
    pub(super) fn for_tenant(&self, tenant: TenantId) -> Self {
        Self { cluster_id: tenant.get(), member_id: self.member_id, terms: Arc::clone(&self.terms) }
    }

    /// Who answers for a group, in `term` or a later one.
    pub(super) fn answerer(
        &self,
        group: GroupId,
        is_default: bool,
        lineage: Option<u64>,
        term: u64,
    ) -> Answerer {
        let of_group = if is_default { 0 } else { (group.get() as u64 + 1).wrapping_mul(SPREAD) };
        // The lineage of a group on other nodes is not known here, and so its id is this node's own.
        let lineage = lineage.unwrap_or((self.member_id << 32).wrapping_mul(SPREAD));
        let cluster_id = self.cluster_id ^ of_group ^ lineage;
        let raft_term = self.terms.highest(group, cluster_id, term);
        Answerer { cluster_id, member_id: self.member_id, raft_term }
    }

    /// Who answers on a node without a default group.
    pub(super) const fn alone(&self) -> Answerer {
        Answerer { cluster_id: self.cluster_id, member_id: self.member_id, raft_term: 0 }
    }
}

/// The cluster id with which each group answered last, and the highest term under it.
#[derive(Debug, Default)]
struct Terms(Mutex<BTreeMap<GroupId, (u64, u64)>>);

impl Terms {
    /// An answer names the term of its entry, which may be older than one that was named before.
    fn highest(&self, group: GroupId, cluster_id: u64, term: u64) -> u64 {
        let mut terms = self.0.lock();
        let known = terms.entry(group).or_insert((cluster_id, term));
        *known = (cluster_id, if known.0 == cluster_id { known.1.max(term) } else { term });
        known.1
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_term_goes_back_only_with_another_cluster_id() {
        let (terms, group) = (Terms::default(), GroupId::DEFAULT);
        let named =
            [(7, 3), (7, 2), (7, 4), (8, 1)].map(|(id, term)| terms.highest(group, id, term));
        assert_eq!(named, [3, 3, 4, 1]);
    }
}
