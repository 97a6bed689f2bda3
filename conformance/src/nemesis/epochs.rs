//! The operators of PBFT groups: they approve the new key of a node that has lost data, and the
//! members that a fault draws.

use super::{admin, target::Target};
use crate::operator;
use rand::{RngExt, SeedableRng, rngs::StdRng};
use roadstead::api::types::Approvals;
use std::time::Duration;
use tokio::{sync::watch, time::sleep};

const LOOK: Duration = Duration::from_millis(300);

/// `goals`: the seed of the members that are wanted; `None`: all nodes. Fewer than seven members
/// tolerate one fault, so where nodes lose data they are drawn without the liar, node 1.
pub(super) async fn operate(
    targets: Vec<Target>,
    groups: Vec<i32>,
    nodes_lose_data: bool,
    goals: watch::Receiver<Option<u64>>,
) {
    let all = Vec::from_iter(1..=targets.len() as u32);
    let (mut rng, mut round) = (StdRng::seed_from_u64(0), 0);
    loop {
        round += u64::from(rng.random_ratio(1, 6));
        let mut drawn = goals.borrow().map(|seed| StdRng::seed_from_u64(seed ^ round));
        for group in &groups {
            let draw = |rng| operator::draw(rng, all[usize::from(nodes_lose_data)..].to_vec());
            let voters = drawn.as_mut().map_or_else(|| all.clone(), draw);
            for (node, approval) in operator::requests(&seen(&targets, *group).await, &voters) {
                let _ = admin::approve(targets[node as usize - 1], *group, &approval).await;
            }
        }
        sleep(LOOK).await;
    }
}

/// Ends when all nodes vote in all groups.
pub(super) async fn are_seated(targets: Vec<Target>, groups: Vec<i32>) {
    // A request for other members may still be under way.
    let mut settled_looks = 0;
    while settled_looks < 10 {
        settled_looks += 1;
        for group in &groups {
            let seen = seen(&targets, *group).await;
            if seen.len() < targets.len() || !operator::is_settled(&seen, targets.len()) {
                settled_looks = 0;
            }
        }
        sleep(LOOK).await;
    }
}

async fn seen(targets: &[Target], group: i32) -> Vec<Approvals> {
    let mut seen = Vec::new();
    for target in targets {
        seen.extend(admin::approvals(*target, group).await);
    }
    seen
}
