//! A data folder that is replaced by an older copy of itself: copied when the fault begins, put
//! back when it ends. What the node said in between is forgotten.
//!
//! Its peers notice, if they met the node after the copy was made; its members come back by asking
//! all others (`docs/decisions/0018-members-that-forgot.md`). So both ends of the fault wait for
//! all others.

use super::{Failed, admin, cluster::Cluster, regroup};
use roadstead::api::types::{GroupState, GroupStatus, PeerState};
use std::{
    collections::BTreeMap,
    time::{Duration, Instant},
};
use tokio::time::sleep;

/// What has not happened by then does not happen.
const DEADLINE: Duration = Duration::from_secs(60);
const LOOK: Duration = Duration::from_millis(50);

impl Cluster {
    /// Copies a node's data, and lets it take part until all others have met it. What is wrong, if
    /// it does not.
    pub(super) async fn copy(&mut self, id: u32) -> Result<Option<String>, Failed> {
        let late = self.members.restored().await;
        let node = self.node(id);
        node.kill();
        node.copy_data().await?;
        node.start()?;
        let (begun, address) = (Instant::now(), self.address(id));
        while begun.elapsed() < DEADLINE {
            let peers = admin::peers(address).await.unwrap_or_default();
            if !peers.is_empty() && peers.iter().all(|peer| peer.state == PeerState::Connected) {
                return Ok(late);
            }
            sleep(LOOK).await;
        }
        Ok(Some(format!("node {id} does not reach all others {DEADLINE:?} after its start")))
    }

    /// Puts the copy in the place of a node's data, and waits until its members hold again what
    /// they may have held. What is wrong, if they do not.
    pub(super) async fn go_back(&mut self, id: u32) -> Result<Option<String>, Failed> {
        let node = self.node(id);
        node.kill();
        node.restore_data().await?;
        let held = self.ends_of_logs().await;
        self.node(id).start()?;
        let (begun, address) = (Instant::now(), self.address(id));
        let is_back = |status: &GroupStatus| {
            let holds = held.get(&status.id).is_none_or(|last| status.applied >= *last);
            holds && status.state == GroupState::Running && status.leader.is_some()
        };
        while begun.elapsed() < DEADLINE {
            let groups = admin::groups(address).await.unwrap_or_default();
            if held
                .keys()
                .all(|group| groups.iter().any(|status| status.id == *group && is_back(status)))
            {
                return Ok(None);
            }
            sleep(LOOK).await;
        }
        Ok(Some(format!(
            "the members of node {id} are not back {DEADLINE:?} after an older copy took the place \
             of its data"
        )))
    }

    /// The last entry of each group of the clients that any node holds.
    async fn ends_of_logs(&self) -> BTreeMap<i32, u64> {
        let mut ends = BTreeMap::new();
        for address in self.addresses() {
            let groups = admin::groups(address).await.unwrap_or_default();
            for status in groups.iter().filter(|status| i64::from(status.id) != regroup::GROUP) {
                let end = ends.entry(status.id).or_default();
                *end = status.last.max(*end);
            }
        }
        ends
    }
}
