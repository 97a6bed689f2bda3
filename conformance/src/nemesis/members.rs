//! The members of the clients' groups change, again and again. Who is removed deletes its data a
//! second later. Afterwards all nodes are made voters again, as soon as other faults allow it.

use super::{admin, epochs};
use rand::{RngExt, SeedableRng, rngs::StdRng};
use roadstead::api::types::{GroupStatus, MembersChange, Role};
use std::{net::SocketAddr, time::Duration};
use tokio::{
    sync::watch,
    task::JoinSet,
    time::{sleep, timeout},
};

/// Long enough for data to be deleted between two changes.
const PAUSE_MS_MAX: u64 = 1_500;
const LOOK: Duration = Duration::from_millis(100);
/// What a cluster without faults has not done by then it does not do.
const DEADLINE: Duration = Duration::from_secs(60);

/// Changes them.
#[derive(Debug)]
pub(super) struct Members {
    task: JoinSet<()>,
    voters_min: usize,
    /// Of PBFT groups: what their operators want, and their task.
    operators: Option<(watch::Sender<Option<u64>>, JoinSet<()>)>,
}

impl Members {
    /// Where nodes lose data, a quorum must be left that has not.
    pub(super) fn new(nodes_lose_data: bool) -> Self {
        Self {
            task: JoinSet::new(),
            voters_min: if nodes_lose_data { 3 } else { 0 },
            operators: None,
        }
    }

    /// The same for PBFT groups.
    pub(super) fn of_pbft(
        nodes_lose_data: bool,
        addresses: Vec<SocketAddr>,
        groups: Vec<i32>,
    ) -> Self {
        let (goal, goals) = watch::channel(None);
        let task = JoinSet::from_iter([epochs::operate(addresses, groups, nodes_lose_data, goals)]);
        Self { operators: Some((goal, task)), ..Self::new(nodes_lose_data) }
    }

    /// From now on.
    pub(super) fn begin(&mut self, addresses: Vec<SocketAddr>, groups: Vec<i32>, seed: u64) {
        if let Some((goal, _)) = &self.operators {
            goal.send_replace(Some(seed));
            return self.task.abort_all();
        }
        self.task = JoinSet::from_iter([shuffle(addresses, groups, self.voters_min, seed)]);
    }

    /// Until now.
    pub(super) fn end(&mut self, addresses: Vec<SocketAddr>, groups: Vec<i32>) {
        if let Some((goal, _)) = &self.operators {
            goal.send_replace(None);
            self.task = JoinSet::from_iter([epochs::are_seated(addresses, groups)]);
            return;
        }
        self.task = JoinSet::from_iter([restore(addresses, groups)]);
    }

    /// Waits until every node is a voter of every group (I-V4). What is wrong, if that does not
    /// come.
    pub(super) async fn restored(&mut self) -> Option<String> {
        let late = timeout(DEADLINE, self.task.join_next()).await.is_err();
        late.then(|| format!("I-V4 is violated: not all nodes are voters again after {DEADLINE:?}"))
    }
}

async fn shuffle(addresses: Vec<SocketAddr>, groups: Vec<i32>, voters_min: usize, seed: u64) {
    let mut rng = StdRng::seed_from_u64(seed);
    loop {
        for (address, status) in leaders(&addresses, &groups).await {
            let Some(now) = status.configuration else { continue };
            let change = draw(&mut rng, now.unchanged(), addresses.len() as u32);
            if change.goal().voters.len() >= voters_min {
                let _ = admin::change(address, status.id, &change).await; // many goals are refused
            }
        }
        sleep(Duration::from_millis(rng.random_range(0..PAUSE_MS_MAX))).await;
    }
}

/// Any goal, also one without voters.
pub(crate) fn draw(rng: &mut StdRng, change: MembersChange, nodes: u32) -> MembersChange {
    (1..=nodes).fold(change, |change, node| match rng.random_range(0..10) {
        0..3 => change.without(node),
        3 => change.with_learner(node),
        _ => change.with_voter(node),
    })
}

async fn restore(addresses: Vec<SocketAddr>, groups: Vec<i32>) {
    let all = (1..).take(addresses.len());
    // A node goes on with a request for some seconds; and only what all nodes show is not stale.
    let mut whole_since = tokio::time::Instant::now();
    while whole_since.elapsed() < Duration::from_secs(5) {
        let is_whole = |it: &GroupStatus| it.is_settled() && it.members.len() == addresses.len();
        let views = views(&addresses, &groups).await;
        if views.iter().filter(|(_, it)| is_whole(it)).count() < groups.len() * addresses.len() {
            whole_since = tokio::time::Instant::now();
        }
        for (address, status) in views.iter().filter(|(_, it)| it.role == Role::Leader) {
            let Some(now) = status.configuration.as_ref().filter(|_| !is_whole(status)) else {
                continue;
            };
            let change = all.clone().fold(now.unchanged(), MembersChange::with_voter);
            let _ = admin::change(*address, status.id, &change).await;
        }
        sleep(LOOK).await;
    }
}

async fn leaders(addresses: &[SocketAddr], groups: &[i32]) -> Vec<(SocketAddr, GroupStatus)> {
    let mut views = views(addresses, groups).await;
    views.retain(|(_, status)| status.role == Role::Leader);
    views
}

async fn views(addresses: &[SocketAddr], groups: &[i32]) -> Vec<(SocketAddr, GroupStatus)> {
    let mut views = Vec::new();
    for address in addresses {
        let all = admin::groups(*address).await.unwrap_or_default().into_iter();
        views.extend(all.filter(|it| groups.contains(&it.id)).map(|status| (*address, status)));
    }
    views
}
