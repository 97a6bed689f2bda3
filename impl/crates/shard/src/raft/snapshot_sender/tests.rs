//! The life of an outgoing snapshot.

use super::{EntryId, Event, Index, Millis, NodeId, Stream};
use crate::{raft::Replica, tests::parts::raft_replica};

const PEER: NodeId = NodeId(2);
const OTHER: NodeId = NodeId(3);

#[test]
fn a_snapshot_is_not_repeated_until_an_election_timeout_after_its_completion() {
    let (mut ctx, Replica { core, sending: mut it, .. }) = raft_replica();
    it.begin(&mut ctx, &core, PEER);
    assert!(it.is_opening(PEER) && !it.is_opening(OTHER) && it.covered(&core, PEER).is_none());
    let transfer = it.0[0].transfer;
    it.0[0].stream = Some(Stream::new(ctx.now, core.key, PEER, transfer));
    it.begin(&mut ctx, &core, OTHER);
    let at = EntryId { index: Index(7), ..EntryId::default() };
    assert_eq!(it.opened(&mut ctx, &core, transfer, at), None);
    assert!(!it.is_opening(PEER) && it.is_opening(OTHER));
    assert_eq!([PEER, OTHER].map(|to| it.covered(&core, to)), [Some(at.index), None]);
    for (now, completed, stays) in
        [(5_000, None, true), (5_999, Some(5_000), true), (6_000, Some(5_000), false)]
    {
        (ctx.now, it.0[0].completed) = (Millis(now), completed.map(Millis));
        it.begin(&mut ctx, &core, PEER);
        assert_eq!((it.find(transfer).is_some(), it.0.len()), (stays, 2));
    }
}

#[test]
fn snapshots_have_distinct_numbers_per_boot_and_fail_separately() {
    let (mut ctx, Replica { core, sending: mut it, .. }) = raft_replica();
    ctx.options.boot = 5;
    it.begin(&mut ctx, &core, PEER);
    it.begin(&mut ctx, &core, OTHER);
    let transfer = it.0[1].transfer;
    assert_eq!(transfer.number >> 32, 5);
    ctx.net.links.remove(&OTHER);
    assert_eq!(it.stalled(&ctx, &core), [OTHER]);
    assert_eq!(it.gone(&mut ctx, &core, transfer), Some(Event::SnapshotFailed { to: OTHER }));
    assert!(it.is_active() && it.is_opening(PEER) && !it.is_opening(OTHER));
    it.end_unwanted(&mut ctx, &core);
    assert!(!it.is_active());
}
