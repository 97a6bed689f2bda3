//! Periodic auto-compaction of old revisions, like etcd's `--auto-compaction-retention`.
//!
//! A node samples the revision of each group that it leads, and compacts the group to the newest
//! revision that is old enough. A new leader starts sampling afresh, so a leader change can
//! lengthen retention but never shorten it.

use super::{Etcd, asked::Asked};
use roadstead_kv::{CompactRequest, Request};
use roadstead_spec::GroupId;
use std::{
    collections::{BTreeMap, VecDeque},
    sync::Arc,
    time::Duration,
};
use tokio::time::MissedTickBehavior;

/// Notes per time that revisions are kept: they live up to a tenth longer.
const NOTES: u32 = 10;

/// What is noted of a group.
#[derive(Default)]
struct Noted {
    /// Its newest revisions, oldest note first.
    revisions: VecDeque<i64>,
    /// The last one that it was compacted to.
    compacted: i64,
}

/// Compacts what is older, for as long as the node serves.
pub(super) fn keep(etcd: &Etcd, kept: Duration) {
    let shared = Arc::downgrade(&etcd.0);
    tokio::spawn(async move {
        let mut rounds = tokio::time::interval(kept / NOTES);
        rounds.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let mut noted = BTreeMap::new();
        loop {
            rounds.tick().await;
            let Some(shared) = shared.upgrade() else { return };
            Etcd(shared).forget(&mut noted).await;
        }
    });
}

impl Etcd {
    async fn forget(&self, noted: &mut BTreeMap<GroupId, Noted>) {
        let groups = self.0.all_groups().unwrap_or_default();
        noted.retain(|group, _| groups.contains(group));
        for group in groups {
            let leader = self.0.status(group).await.ok().and_then(|status| status.leader);
            if leader.map(u64::from) != Some(self.0.member_id) {
                noted.remove(&group);
                continue;
            }
            let asked = Asked::by_this_node();
            let Ok((revision, _)) = self.0.revision(&asked, group, true).await else { continue };
            let noted = noted.entry(group).or_default();
            noted.revisions.push_back(revision);
            if noted.revisions.len() <= NOTES as usize {
                continue;
            }
            let old = noted.revisions.pop_front().unwrap_or_default();
            if old > noted.compacted {
                let request = Request::Compact(CompactRequest { revision: old });
                // Refused when somebody has compacted it further. What fails is repeated with the
                // next revision.
                let _ = self.0.write(&asked, group, &request).await;
                noted.compacted = old;
            }
        }
    }
}
