//! All that `model/proof/` assumes of quorums: any two of a group share a member.

use roadstead_spec::{
    NodeId,
    raft::{Limits, NodeSet, Paper, Params, Rules, VOTERS_MAX},
};

/// Goal: the assumption holds for every size that a group may have. Method: all pairs of sets of
/// voters that the core takes for a quorum, in an election and wherever else it counts.
#[test]
fn any_two_quorums_share_a_member() {
    assert_eq!(strangers::<Paper>(), None);
}

/// Goal: the test above can fail. Method: half of a group is a quorum.
#[test]
fn two_halves_share_nobody() {
    struct Half;
    impl Rules for Half {
        fn quorum(voters: usize) -> usize {
            voters.div_ceil(2)
        }
    }
    assert_eq!(strangers::<Half>(), Some((2, 0b01, 0b10)));
}

/// The smallest group with two quorums that share nobody, and these, with a bit for each voter.
fn strangers<R: Rules>() -> Option<(usize, u32, u32)> {
    for size in 1..=VOTERS_MAX {
        let voters: Vec<NodeId> = (1..=size as u32).map(NodeId).collect();
        let params = Params::new(&voters, Limits::default()).expect("a group may be this large");
        let quorums: Vec<u32> =
            (0..1 << size).filter(|set| is_quorum::<R>(&params, *set)).collect();
        assert!(quorums.contains(&((1 << size) - 1)), "all {size} are a quorum");
        let mut pairs = quorums.iter().flat_map(|one| quorums.iter().map(move |two| (one, two)));
        if let Some((one, other)) = pairs.find(|(one, other)| *one & *other == 0) {
            return Some((size, *one, *other));
        }
    }
    None
}

/// Whether these voters are a quorum.
fn is_quorum<R: Rules>(params: &Params, set: u32) -> bool {
    let mut members = NodeSet::new();
    for id in params.founders().voters().filter(|id| set >> (id.0 - 1) & 1 == 1) {
        members.insert(id);
    }
    let is_quorum = members.len() >= R::quorum(params.founders().voters().count());
    assert_eq!(R::elects(params.founders(), &members), is_quorum, "one size for all decisions");
    is_quorum
}
