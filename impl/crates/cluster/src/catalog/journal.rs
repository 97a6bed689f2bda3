//! Which of this node's replicas have changed, in order. A controller fetches only those, so the
//! cost of watching a node does not grow with its idle groups.

use roadstead_api::catalog::Head;
use roadstead_env::{batch_size, random};
use roadstead_spec::{
    GroupId,
    cluster::{NodeReport, Replica},
};
use serde::{Deserialize, Serialize};
use std::{collections::BTreeMap, sync::OnceLock};
use tokio::sync::watch;

const PAGE_GROUPS: usize = 250;

/// How far a reader has got. One from before a restart reads everything again.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Cursor {
    pub(crate) session: u64,
    position: u64,
}

/// The last change of each replica.
#[derive(Debug, Default)]
pub struct Journal {
    session: OnceLock<u64>,
    changes: watch::Sender<Changes>,
}

#[derive(Debug, Default)]
struct Changes {
    last: u64,
    groups: BTreeMap<u64, GroupId>,
    positions: BTreeMap<GroupId, u64>,
}

impl Journal {
    /// A replica has changed, or with `None` the node itself.
    pub fn note(&self, group: Option<GroupId>) {
        self.changes.send_modify(|it| {
            it.last += 1;
            if let Some(group) = group {
                it.positions.insert(group, it.last).map(|older| it.groups.remove(&older));
                it.groups.insert(it.last, group);
            }
        });
    }

    fn at(&self, position: u64) -> Cursor {
        Cursor { session: *self.session.get_or_init(|| random::seed() | 1), position }
    }

    pub(crate) async fn changed(&self, since: Cursor) {
        let _ = self.changes.subscribe().wait_for(|it| self.at(it.last) != since).await;
    }

    /// The next groups, the cursor behind them, and whether there are more.
    pub fn page(&self, since: Cursor) -> (Vec<GroupId>, Cursor, bool) {
        let changes = self.changes.borrow();
        let after = if since == self.at(since.position) { since.position } else { 0 };
        let mut later = changes.groups.range(after.saturating_add(1)..);
        let page = later.by_ref().take(batch_size(2, PAGE_GROUPS)).map(|it| *it.1).collect();
        let next = later.next().map(|it| *it.0);
        (page, self.at(next.map_or(changes.last, |it| it - 1)), next.is_some())
    }
}

/// A node, and those of its replicas that have changed.
#[derive(Debug, Serialize, Deserialize)]
pub struct Inventory {
    /// Of its copy of the catalog.
    pub head: Head,
    /// Its wall clock, as Unix time in seconds.
    pub time: u64,
    /// Where the next page begins.
    pub cursor: Cursor,
    /// Whether there is a next page.
    pub has_more: bool,
    /// The node itself.
    pub node: NodeReport,
    /// `None` for one that is gone.
    pub replicas: Vec<(GroupId, Option<Replica>)>,
}
