//! A group beside those of the clients, which is removed and added anew through the catalog. The
//! controller reaches the nodes at different times, so frames of one incarnation meet nodes that
//! have another one, or none.

use super::{admin, target::Target};
use roadstead::{
    GroupId,
    cluster::{NewGroups, Request},
};
use std::{
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};
use tokio::{task::JoinSet, time::sleep};

/// Its number; those of the clients' groups count up from 1.
pub(super) const GROUP: GroupId = GroupId::new(1_000).unwrap();

/// Long enough for the members to elect a leader.
const PAUSE: Duration = Duration::from_millis(750);

/// Lets the group come and go.
#[derive(Debug, Default)]
pub(super) struct Regroup {
    generation: Arc<AtomicU64>,
    running: JoinSet<()>,
}

impl Regroup {
    /// From now on.
    pub(super) fn begin(&mut self, targets: Vec<Target>) {
        self.running.spawn(come_and_go(targets, Arc::clone(&self.generation)));
    }

    /// Until now. The last request stays in the catalog.
    pub(super) fn end(&mut self) {
        self.running.abort_all();
    }
}

async fn come_and_go(targets: Vec<Target>, generation: Arc<AtomicU64>) {
    let mut new = NewGroups::default();
    (new.first, new.last, new.service, new.replicas) = (GROUP, GROUP, "kv".to_owned(), 3);
    for target in targets.iter().cycle() {
        new.generation = generation.fetch_add(1, Ordering::Relaxed) + 1;
        // Without a quorum of the catalog they fail, and the next round tries another node.
        let _ = admin::request(*target, &Request::RemoveGroups { first: GROUP, last: GROUP }).await;
        let _ = admin::request(*target, &Request::AddGroups(new.clone())).await;
        sleep(PAUSE).await;
    }
}
