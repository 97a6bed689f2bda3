//! Data folders that are wiped, replaced, or exchanged for an older copy, beside any other fault.
//!
//! Nothing is excused here, so a loss waits for two things. All other nodes have met what is going
//! to be forgotten, or none of them could tell. And the node of the loss before has its data again:
//! members that lack data at once wait for each other, and for an operator
//! (`docs/design/replication.md`).

use super::{
    Failed, admin,
    cluster::Cluster,
    fault::{CRAWL_MAX, Fault, Kind},
    survey::Survey,
    target::Target,
};
use roadstead::api::types::{GroupState, GroupStatus, PeerState};
use std::time::Duration;
use tokio::{
    task::JoinSet,
    time::{sleep, timeout},
};

/// What a cluster without faults has not done by then it does not do.
const DEADLINE: Duration = Duration::from_secs(60);
const LOOK: Duration = Duration::from_millis(50);
/// Within this a peer has stored whom it has met, also on a slow disk.
const STORED: Duration = Duration::from_secs(2);

/// What the next loss waits for.
#[derive(Debug, Default)]
pub(super) struct Losses {
    waits: JoinSet<()>,
    /// In words.
    what: String,
}

impl Losses {
    /// Of a cluster that has just started.
    pub(super) fn new(targets: Vec<Target>) -> Self {
        Self {
            waits: targets.into_iter().map(is_met).collect(),
            what: "all nodes to connect".into(),
        }
    }

    fn wait(&mut self, what: String, until: impl Future<Output = ()> + Send + 'static) {
        *self = Self { waits: JoinSet::from_iter([until]), what };
    }

    /// Disks that held writes up work again, and the last slow sync may still be under way.
    pub(super) fn wait_for_disks(&mut self) {
        self.waits.spawn(sleep(CRAWL_MAX + STORED));
    }

    fn is_ready(&mut self) -> bool {
        while self.waits.try_join_next().is_some() {}
        self.waits.is_empty()
    }

    /// Whether a fault may begin now.
    pub(super) fn may_begin(&mut self, fault: &Fault) -> bool {
        !fault.kind().loses_data() || self.is_ready()
    }

    /// Whether it may end now.
    pub(super) fn may_end(&mut self, fault: &Fault) -> bool {
        fault.kind() != Kind::OldCopy || self.is_ready()
    }

    /// Waits until a loss could follow. What is wrong, if that does not come.
    pub(super) async fn ready(&mut self) -> Option<String> {
        let all = async { while self.waits.join_next().await.is_some() {} };
        let is_late = timeout(DEADLINE, all).await.is_err();
        is_late.then(|| {
            format!("timed out {DEADLINE:?} after the last fault, waiting for {}", self.what)
        })
    }
}

impl Cluster {
    /// Copies a node's data, and starts it again.
    pub(super) async fn copy(&mut self, id: u32) -> Result<(), Failed> {
        let node = self.node(id);
        node.kill();
        node.copy_data().await?;
        node.start()?;
        self.losses
            .wait(format!("node {id} to reach all others"), is_met(self.targets[id as usize - 1]));
        Ok(())
    }

    /// Starts a node on that copy. What is wrong, if the others have never met it since.
    pub(super) async fn go_back(&mut self, id: u32) -> Result<Option<String>, Failed> {
        if let Some(late) = self.losses.ready().await {
            return Ok(Some(late));
        }
        self.node(id).kill();
        self.node(id).restore_data().await?;
        self.bring_back(id).map(|()| None)
    }

    /// Starts a node on an empty folder, without `--replaces`.
    pub(super) async fn wipe(&mut self, id: u32) -> Result<(), Failed> {
        self.losses.wait(format!("node {id} to be replaced"), std::future::pending());
        let node = self.node(id);
        node.kill();
        node.wipe_data().await?;
        node.start()
    }

    /// Starts a node on an empty folder, with `--replaces`.
    pub(super) async fn replace(&mut self, id: u32) -> Result<(), Failed> {
        self.node(id).kill();
        self.node(id).replace_data().await?;
        self.bring_back(id)
    }

    fn bring_back(&mut self, id: u32) -> Result<(), Failed> {
        let back = is_back(id, self.targets.clone(), self.groups.clone());
        self.losses.wait(format!("the replicas of node {id} to recover"), back);
        self.node(id).start()
    }
}

/// Ends when all peers of a node have stored the start that it is in.
async fn is_met(node: Target) {
    let reaches_all = async || {
        let peers = admin::peers(node).await.unwrap_or_default();
        !peers.is_empty() && peers.iter().all(|peer| peer.state == PeerState::Connected)
    };
    loop {
        let reached = reaches_all().await;
        sleep(if reached { STORED } else { LOOK }).await;
        if reached && reaches_all().await {
            return;
        }
    }
}

/// Ends when a node follows a leader in all groups of which it is a member, and has applied what was
/// committed at first.
async fn is_back(node: u32, all: Vec<Target>, groups: Vec<i32>) {
    let first = Survey::of(&all).await;
    let is_back_in = |now: &Survey, group: i32| {
        let committed = first.newest(group).map_or(0, |it| it.commit);
        let has_all = |it: &GroupStatus| {
            it.applied >= committed && it.state == GroupState::Running && it.leader.is_some()
        };
        let has_left =
            |it: &GroupStatus| has_all(it) && it.is_settled() && !it.everybody().contains(&node);
        now.replica(group, node).is_some_and(has_all) || now.newest(group).is_some_and(has_left)
    };
    loop {
        let now = Survey::of(&all).await;
        if groups.iter().all(|group| is_back_in(&now, *group)) {
            return is_met(all[node as usize - 1]).await;
        }
        sleep(LOOK * 4).await;
    }
}
