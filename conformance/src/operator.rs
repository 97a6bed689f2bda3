//! What the operators of a PBFT group ask of its members, in simulations and on real nodes.

use rand::{RngExt, rngs::StdRng, seq::SliceRandom};
use roadstead::{
    api::types::{Approval, Approvals},
    config::PBFT_MEMBERS_MIN,
};

/// Four or more of these nodes.
pub(crate) fn draw(rng: &mut StdRng, mut nodes: Vec<u32>) -> Vec<u32> {
    nodes.shuffle(rng);
    nodes.truncate(rng.random_range(PBFT_MEMBERS_MIN..=nodes.len()));
    nodes.sort_unstable();
    nodes
}

/// The next request to each member that is not yet on its way to these voters, under the keys that
/// they have now. One that has approved something else withdraws that first.
pub(crate) fn requests(seen: &[Approvals], voters: &[u32]) -> Vec<(u32, Approval)> {
    let request = |member: &Approvals| {
        let mut keys = member.members.clone();
        keys.extend(seen.iter().map(|it| (it.node, it.key.clone())));
        keys.retain(|node, _| voters.contains(node));
        let keys = match member.changes.iter().find(|it| it.approved_by.contains(&member.node)) {
            Some(approved) if approved.members == keys => return None,
            Some(_) => member.members.clone(),
            None if member.members == keys || keys.len() < voters.len() => return None,
            None => keys,
        };
        Some((member.node, Approval::new(member.index, keys.keys().copied().collect(), keys)))
    };
    seen.iter().filter(|it| votes(it)).filter_map(request).collect()
}

/// Whether a node has a seat.
pub(crate) fn votes(node: &Approvals) -> bool {
    node.members.get(&node.node) == Some(&node.key)
}

/// Whether all these nodes vote in one epoch with so many members, and none wants a change.
pub(crate) fn is_settled(seen: &[Approvals], members: usize) -> bool {
    seen.iter().all(|it| {
        let waits = it.changes.iter().any(|c| c.released || c.approved_by.contains(&it.node));
        votes(it) && !waits && it.members.len() == members && it.epoch == seen[0].epoch
    })
}
