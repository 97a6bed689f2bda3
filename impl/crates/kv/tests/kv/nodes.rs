//! What the store does for its node: expiries, the member list and gauges.

use crate::{auth::put, member::Member};
use roadstead_base::state_machine::StateMachine;
use roadstead_kv::*;
use std::{collections::BTreeMap, time::Duration};

pub(crate) fn grant(id: i64) -> Request {
    Request::Lease(LeaseRequest::Grant { id, ttl: 2 })
}

pub(crate) fn leased(key: &str, lease: i64) -> Request {
    Request::Put(PutRequest { lease, ..PutRequest::new(key.to_owned(), "value") })
}

/// The leases of each proposal that is due after this time.
fn expiries(member: &mut Member, millis: u64) -> Vec<Vec<(i64, u64)>> {
    let timed = member.machine.timed().unwrap();
    let commands = member.time_passed(Duration::from_millis(millis));
    assert!(commands.iter().all(|it| (timed.expire)((timed.expiries)(it)) == it));
    commands.iter().map(|it| (timed.expiries)(it)).collect()
}

/// A command of release 0.4.
fn borrow(id: i64) -> bytes::Bytes {
    NodeRequest::BorrowLease { id, ttl: 2, lender: 5 }.encode()
}

/// How many leases and keys there are.
fn counts(member: &Member) -> [u64; 2] {
    let size = member.machine.size().unwrap();
    [size.leases(), size.keys()]
}

#[test]
fn logs_of_0_4_still_borrow_and_return_leases() {
    let mut member = Member::default();
    member.apply([grant(7).encode(), borrow(8), leased("a", 8).encode()]);
    member.reopen();
    let lenders = |it: &Member| it.store.0.keys().filter(|key| restore::is_lender(key)).count();
    member.node_command::<()>(&NodeRequest::ReturnLeases(vec![(7, 1), (8, 1)]));
    assert_eq!((counts(&member), lenders(&member)), ([2, 1], 1));
    member.node_command::<()>(&NodeRequest::ReturnLeases(vec![(8, 2)]));
    assert_eq!((counts(&member), lenders(&member)), ([1, 0], 0));
}

#[test]
fn a_lease_that_0_4_has_borrowed_becomes_the_groups_own() {
    let mut member = Member::default();
    member.apply([borrow(8), leased("a", 8).encode()]);
    member.reopen();
    member.propose(&Request::Lease(LeaseRequest::Renew { ids: vec![8] })).unwrap();
    expiries(&mut member, 0);
    assert_eq!(counts(&member), [1, 1]);
    let expiry = member.time_passed(Duration::from_secs(9));
    member.apply(expiry);
    assert_eq!(counts(&member), [0, 0]);
    assert!(!member.store.0.keys().any(|key| restore::is_lender(key)));
}

#[test]
fn a_new_leader_leaves_time_to_renew() {
    let mut member = Member::default();
    member.propose(&grant(7)).unwrap();
    expiries(&mut member, 0);
    member.machine.leader_changed();
    assert_eq!([9_000, 1_999, 500].map(|it| expiries(&mut member, it).len()), [0, 0, 1]);
}

#[test]
fn leases_share_an_expiry_up_to_1000_records() {
    // A lease counts as a record for the leases after it.
    for (keys, expected) in
        [([500, 499, 0], [2, 1]), ([500, 500, 0], [1, 2]), ([1_001, 1, 1], [1, 2])]
    {
        let mut member = Member::default();
        for (keys, id) in keys.into_iter().zip(1..) {
            member.propose(&grant(id)).unwrap();
            member.apply((0..keys).map(|key| leased(&format!("{id}/{key}"), id).encode()));
        }
        expiries(&mut member, 0);
        assert_eq!(Vec::from_iter(expiries(&mut member, 9_000).iter().map(Vec::len)), expected);
    }
}

#[test]
fn the_member_list_keeps_the_latest_records_of_each_node() {
    let mut member = Member::default();
    let (mut names, mut peers) = (BTreeMap::new(), BTreeMap::new());
    for (node, name) in [(1, "a"), (u32::MAX, "b"), (1, "c")] {
        let published = Published { name: name.into(), client_urls: vec![format!("{name}:1")] };
        let urls = vec![format!("{name}:2")];
        names.insert(node, published.clone());
        peers.insert(node, urls.clone());
        member.node_command::<()>(&NodeRequest::Publish { node, published });
        member.node_command::<()>(&NodeRequest::SetPeerUrls { node, urls });
    }
    member.reopen();
    assert_eq!(names, member.node_query(&NodeRequest::Members));
    assert_eq!(peers, member.node_query(&NodeRequest::PeerUrls));
    assert!(member.store.0.keys().all(|key| member.machine.outlasts_restore(key)));
}

#[test]
fn gauges_follow_commands_and_snapshots() {
    let mut replicas = [(); 2].map(|()| {
        let member = Member::default();
        (member.machine.size().unwrap(), member)
    });
    let alarm = |it: fn(Alarm) -> AlarmRequest| Request::Alarm(it(Alarm::NoSpace(1)));
    // Keys, bytes, leases, changes, and whether the alarm is raised.
    for (request, expected, is_full) in [
        (Request::Sweep, [0, 0, 0, 0], false),
        (grant(7), [0, 0, 1, 1], false),
        (leased("abc", 7), [1, 8, 1, 1], false),
        (put("de"), [2, 10, 1, 2], false),
        (alarm(AlarmRequest::Activate), [2, 10, 1, 2], true),
        (Request::Lease(LeaseRequest::Revoke { id: 7 }), [1, 13, 0, 3], true),
        (alarm(AlarmRequest::Deactivate), [1, 13, 0, 3], false),
        (Request::Compact(CompactRequest { revision: 4 }), [1, 13, 0, 3], false),
        (Request::Sweep, [1, 5, 0, 3], false),
    ] {
        let [(.., leader), (.., follower)] = &mut replicas;
        leader.propose(&request).unwrap();
        follower.machine.open(&leader.store).unwrap();
        for (size, member) in &replicas {
            let changes = member.machine.changes(&member.store).unwrap();
            assert_eq!(
                [size.keys(), size.bytes(), size.leases(), changes],
                expected,
                "{request:?}"
            );
            assert_eq!(size.is_out_of_space(), is_full);
            assert_eq!(
                member.machine.has_background_work(),
                matches!(request, Request::Compact(_))
            );
        }
    }
}
