//! Quotas, deadlines and the read floor of a replica's intake.

use super::{Index, Millis, Replica, raft_replica};
use crate::intake::machine_request;
use roadstead_base::response::Rejection;
use roadstead_spec::wire::ENTRY_BYTES_MAX;

#[test]
fn small_large_and_taken_writes_share_the_quota_until_they_end() {
    const LARGE: usize = 4 << 20;
    let (mut ctx, Replica { mut intake, apply, .. }) = raft_replica();
    let [small, large, next] = [10, LARGE, 5].map(|n| machine_request(&ctx, vec![7; n].into()));
    let deadline = large.deadline.0;
    intake.admit(&mut ctx, large, None);
    assert!(!intake.is_empty() && intake.arrived.is_empty());
    intake.admit(&mut ctx, small, None);
    for (writes, bytes, fits) in [(6, 15, true), (5, 15, false), (6, 14, false)] {
        ctx.options.limits.group_writes = writes;
        ctx.options.limits.group_write_bytes = LARGE + bytes;
        assert_eq!(intake.write_backpressure(&ctx, &apply, 3, &next, false).is_none(), fits);
        assert!(intake.write_backpressure(&ctx, &apply, 3, &next, true).is_some());
    }
    for (now, writes, bytes) in [(deadline - 1, 5, LARGE + 10), (deadline, 4, 10)] {
        ctx.now = Millis(now);
        intake.expire(&mut ctx);
        let queues = intake.queues(3);
        assert_eq!((queues.writes, queues.write_bytes), (writes, bytes as u64));
    }
    intake.dismiss(&mut ctx, &Rejection::DeadlineExceeded);
    assert!(intake.is_empty() && intake.queues(0).write_bytes == 0);
}

#[test]
fn a_dismissed_large_write_returns_its_share_of_the_quota() {
    let (mut ctx, Replica { mut intake, .. }) = raft_replica();
    let large = machine_request(&ctx, vec![7; 4 << 20].into());
    intake.admit(&mut ctx, large, None);
    assert!(intake.arrived.is_empty() && intake.queues(0).write_bytes > 0);
    intake.dismiss(&mut ctx, &Rejection::NotLeader { leader: None });
    assert_eq!(intake.queues(0).write_bytes, 0);
}

#[test]
fn a_write_may_be_exactly_as_large_as_the_limit() {
    let (mut ctx, it) = raft_replica();
    ctx.options.limits.max_entry_bytes = 50;
    let writes = [50, 51].map(|n| machine_request(&ctx, vec![7; n].into()));
    assert_eq!(writes.map(|write| it.intake.invalid(&ctx, &write).is_some()), [false, true]);
}

#[test]
fn the_floor_lasts_until_the_applier_has_its_entry() {
    let (mut ctx, Replica { mut intake, .. }) = raft_replica();
    for (acknowledged, given, floor) in [(5, 5, 0), (8, 5, 8), (7, 6, 8), (7, 7, 8), (8, 8, 0)] {
        intake.run_reads(&mut ctx, Index(given));
        intake.raise_floor(Index(acknowledged), Index(given));
        assert_eq!(intake.floor(&ctx.requests, Index(0)), Index(floor));
    }
}

#[test]
fn no_setting_admits_a_write_beyond_the_limit_of_the_wire_format() {
    let (mut ctx, it) = raft_replica();
    ctx.options.limits.max_entry_bytes = usize::MAX;
    for (extra, is_invalid) in [(0, false), (1, true)] {
        let write = machine_request(&ctx, vec![0; ENTRY_BYTES_MAX as usize + extra].into());
        assert_eq!(it.intake.invalid(&ctx, &write).is_some(), is_invalid);
    }
}
