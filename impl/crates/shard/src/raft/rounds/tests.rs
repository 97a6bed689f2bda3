//! How a round of a comparison ends.

use super::{Comparison, DigestRequest, Index, Millis, NodeId, Rounds};
use crate::tests::parts::raft_replica;

#[test]
fn a_pass_advances_if_digests_agree_and_proves_equality_only_if_all_have_answered() {
    // This member's digest consists of ones.
    for row @ (from, others, advances, is_equal, is_compared, halts) in [
        ("", &[1, 1, 1][..], true, true, true, false),
        ("k", &[1, 1, 1], true, false, false, false),
        ("", &[1], true, false, true, false),
        ("", &[], false, false, false, false),
        ("", &[1, 1, 2], false, false, true, false),
        ("k", &[1, 2, 2], false, false, true, false),
        ("", &[2, 2, 2], false, false, true, true),
    ] {
        let (mut ctx, mut replica) = raft_replica();
        let (mut it, own) = (Rounds::default(), &mut replica.participant());
        let members = (1..=4).map(NodeId).collect();
        it.hear(own, &mut ctx, NodeId(2), Comparison::Want);
        it.take_part(
            own,
            &mut ctx,
            DigestRequest { round: 7, at: Index(3), from: from.into(), members },
        );
        it.hear(own, &mut ctx, NodeId(9), Comparison::Want);
        assert_eq!(it.is_wanted, !from.is_empty());
        // Only the applier can build the argument of `digested`.
        it.round.as_mut().unwrap().next = Some("n".into());
        it.count(own, &mut ctx, NodeId(1), (7, Some([1; 32])));
        for (node, byte) in (2..).zip(others) {
            it.hear(
                own,
                &mut ctx,
                NodeId(node),
                Comparison::Tell { round: 7, digest: Some([*byte; 32]) },
            );
        }
        for (now, is_open) in [(9_999, others.len() < 3), (10_000, false)] {
            ctx.now = Millis(now);
            it.look(own, &mut ctx);
            assert_eq!(it.round.is_some(), is_open, "{row:?}");
        }
        let found =
            (it.from == b"n", it.equal_at.is_some(), it.compared.is_some(), own.broken.is_some());
        assert_eq!(found, (advances, is_equal, is_compared, halts), "{row:?}");
        assert_eq!(it.take_findings().is_empty(), others.is_empty());
    }
}
