use super::*;
use crate::tests::{Stub, id, policy, run, tenant_record};
use roadstead_spec::{
    NodeId,
    cluster::{GroupState, Record, Replica},
    tenant::TenantState,
};

/// Only version 1 is in effect.
fn tenant(version: u64, is_deleted: bool) -> Group {
    let mut policy = policy(1, version);
    if is_deleted {
        policy.state = TenantState::Deleted;
    }
    Intent::from_iter([tenant_record(1, &policy)]).groups()[&id(1)].clone()
}

fn waiter(group: i32, recorded: Group) -> Waiter {
    Waiter { group: id(group), recorded, changed: true, since_ms: 7, reply: oneshot::channel().0 }
}

#[test]
fn a_reply_waits_until_the_policy_is_in_effect_or_replaced() {
    let (live, deleted) = (|it| tenant(it, false), |it| tenant(it, true));
    let mut purged = deleted(2);
    purged.state = GroupState::Deleted;
    for (recorded, current, waited, expected) in [
        (live(1), live(1), 0, Some(Ok(true))),
        (live(2), live(2), 9_999, None),
        (live(2), live(2), 10_000, Some(Err(ErrorCode::OutcomeUnknown))),
        (live(2), live(3), 0, Some(Err(ErrorCode::Unavailable))),
        (live(2), deleted(3), 0, Some(Err(ErrorCode::Removed))),
        (deleted(2), live(3), 0, Some(Err(ErrorCode::Unavailable))),
        (deleted(2), deleted(3), 0, None),
        (purged, Group::default(), 0, Some(Ok(true))),
    ] {
        let (mut policies, intent) =
            (Policies::default(), Intent::from_iter([Record::Group(id(1), current)]));
        policies.wait(waiter(1, recorded));
        let outcome = policies.take_replies(&intent, 7 + waited).pop().map(|it| match it.1 {
            Reply::Tenant(it) => Ok(it.changed),
            Reply::Failed(it) => Err(it.code),
            other => panic!("{other:?}"),
        });
        assert_eq!(outcome, expected, "{intent:?}");
        assert_eq!(policies.waiters.is_empty(), outcome.is_some());
    }
}

#[test]
fn waiting_calls_are_bounded() {
    let mut policies = Policies::default();
    for _ in 0..WAITERS_MAX {
        assert!(!policies.is_full());
        policies.wait(waiter(1, Group::default()));
    }
    assert!(policies.is_full());
}

#[test]
fn led_groups_take_turns_after_those_with_a_waiting_call() {
    run(async {
        let intent = Intent::from_iter((1..=36).map(|it| tenant_record(it, &policy(it, 2))));
        let (mut observed, mut policies) = (Observed::default(), Policies::default());
        for group in 1..=37 {
            let mut replica = Replica::default();
            replica.leads = group != 1;
            observed.set_replica(id(group), NodeId(1), Some(replica));
        }
        policies.wait(waiter(36, tenant(2, false)));
        for (now, failed, expected) in [
            (0, &[][..], Vec::from_iter((2..=32).chain([36]))),
            (10, &[2], vec![33]),
            (600, &[3], vec![34]),
            (700, &[4, 5], vec![2, 35]),
            (1_099, &[6], vec![]),
            (1_100, &[], vec![3]),
        ] {
            failed.iter().for_each(|it| policies.finished(id(*it), true, now));
            let before = policies.in_flight.clone();
            policies.send(&Stub::new().handle(), (&intent, &observed), now, &mpsc::channel(1).0);
            let sent = policies.in_flight.difference(&before).map(|it| it.get());
            assert_eq!(Vec::from_iter(sent), expected, "at {now}");
        }
    });
}
