//! The members of the clients' groups change, again and again: an operator names them, or asks the
//! controller for a number of them. Who is removed deletes its data a second later. Afterwards the
//! controller is asked for the first number again, and has to get there once other faults allow it.

use super::{Options, admin, epochs, survey::Survey, target::Target};
use rand::{RngExt, SeedableRng, rngs::StdRng};
use roadstead::{
    GroupId,
    api::types::{GroupStatus, MembersChange, Role},
    cluster::Request,
};
use std::{collections::BTreeMap, io, time::Duration};
use tokio::{
    sync::watch,
    task::JoinSet,
    time::{sleep, timeout},
};

/// Long enough for data to be deleted between two changes.
const PAUSE_MS_MAX: u64 = 1_500;
const LOOK: Duration = Duration::from_millis(250);
/// What a cluster without faults has not done by then it does not do.
const DEADLINE: Duration = Duration::from_secs(60);

/// Changes them.
#[derive(Debug)]
pub(super) struct Members {
    targets: Vec<Target>,
    /// The number of voters that each group has between the faults.
    voters: BTreeMap<i32, usize>,
    task: JoinSet<()>,
    voters_min: usize,
    /// Of PBFT groups: what their operators want, and their task.
    operators: Option<(watch::Sender<Option<u64>>, JoinSet<()>)>,
}

impl Members {
    /// Where nodes lose data, a quorum must be left that has not.
    pub(super) fn new(options: &Options, nodes_lose_data: bool) -> Self {
        let operators = options.liar().map(|_| {
            let (goal, goals) = watch::channel(None);
            let (targets, groups) = (options.targets(), options.served());
            (goal, JoinSet::from_iter([epochs::operate(targets, groups, nodes_lose_data, goals)]))
        });
        Self {
            targets: options.targets(),
            voters: options.served().into_iter().map(|it| (it, options.voters(it))).collect(),
            task: JoinSet::new(),
            voters_min: if nodes_lose_data { 3 } else { 0 },
            operators,
        }
    }

    /// From now on.
    pub(super) fn begin(&mut self, seed: u64) {
        if let Some((goal, _)) = &self.operators {
            goal.send_replace(Some(seed));
            return self.task.abort_all();
        }
        let (targets, groups) = (self.targets.clone(), self.voters.keys().copied().collect());
        self.task = JoinSet::from_iter([shuffle(targets, groups, self.voters_min, seed)]);
    }

    /// Until now.
    pub(super) fn end(&mut self) {
        let (targets, voters) = (self.targets.clone(), self.voters.clone());
        if let Some((goal, _)) = &self.operators {
            goal.send_replace(None);
            self.task =
                JoinSet::from_iter([epochs::are_seated(targets, voters.into_keys().collect())]);
            return;
        }
        self.task = JoinSet::from_iter([restore(targets, voters)]);
    }

    /// Waits until every group has its number of voters (I-V4). What is wrong, if that does not
    /// come.
    pub(super) async fn restored(&mut self) -> Option<String> {
        let late = timeout(DEADLINE, self.task.join_next()).await.is_err();
        late.then(|| {
            format!("I-V4 is violated: not all groups have their voters after {DEADLINE:?}")
        })
    }
}

async fn shuffle(targets: Vec<Target>, groups: Vec<i32>, voters_min: usize, seed: u64) {
    let mut rng = StdRng::seed_from_u64(seed);
    loop {
        let survey = Survey::of(&targets).await;
        let replicas = Vec::from_iter(groups.iter().flat_map(|group| survey.replicas(*group)));
        for (node, status) in replicas.into_iter().filter(|(_, it)| it.role == Role::Leader) {
            let Some(now) = &status.configuration else { continue };
            let change = draw(&mut rng, now.unchanged(), targets.len() as u32);
            let (target, voters) = (targets[node as usize - 1], change.goal().voters.len());
            // Many goals are refused.
            let _ = match rng.random_range(0..6) {
                _ if voters < voters_min => continue,
                0 => admin::request(target, &Request::Balance { leaders_only: false }).await,
                1 | 2 => set_replicas(target, status.id, voters).await,
                _ => admin::change(target, status.id, &change).await,
            };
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

async fn restore(targets: Vec<Target>, voters: BTreeMap<i32, usize>) {
    // A node goes on with a request for some seconds; and only what all members show is not stale.
    let mut whole_since = tokio::time::Instant::now();
    for target in targets.iter().cycle() {
        let survey = Survey::of(&targets).await;
        for (&group, &voters) in &voters {
            let is_whole = |it: &GroupStatus| it.is_settled() && it.everybody().len() == voters;
            if !survey.has_members((group, voters), None, is_whole) {
                whole_since = tokio::time::Instant::now();
                // Both are repeated until they have had their effect.
                let _ = promote_learners(&targets, &survey, group).await;
                let _ = set_replicas(*target, group, voters).await;
            }
        }
        if whole_since.elapsed() > Duration::from_secs(5) {
            return;
        }
        sleep(LOOK).await;
    }
}

/// The controller leaves learners as they are, and puts no voter on their nodes.
async fn promote_learners(targets: &[Target], survey: &Survey, group: i32) -> Option<()> {
    let (node, leader) = survey.replicas(group).find(|(_, it)| it.role == Role::Leader)?;
    let now = leader.configuration.as_ref().filter(|it| !it.learners.is_empty())?;
    let change = now.learners.iter().copied().fold(now.unchanged(), MembersChange::with_voter);
    admin::change(targets[node as usize - 1], group, &change).await.ok()
}

/// As `roadstead group set GROUP --replicas N`.
async fn set_replicas(target: Target, group: i32, replicas: usize) -> io::Result<()> {
    let id = GroupId::new(group).ok_or(io::ErrorKind::InvalidInput)?;
    let (replicas, is_pinned, is_public) = (Some(replicas), None, None);
    let request = Request::SetGroups { first: id, last: id, replicas, is_pinned, is_public };
    admin::request(target, &request).await
}
