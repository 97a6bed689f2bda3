//! Leases end when their time is over, and never before, whoever leads.

use crate::member::Member;
use bytes::Bytes;
use proptest::{collection::vec, prelude::*};
use roadstead_kv::*;
use std::time::Duration;

const MEMBERS: usize = 3;
const TTL: i64 = 3;

fn lease(request: LeaseRequest) -> Request {
    Request::Lease(request)
}

fn put(key: &str, lease: i64) -> Request {
    Request::Put(PutRequest { lease, ..PutRequest::new(key.to_owned(), "") })
}

fn count(member: &Member) -> i64 {
    let all = RangeRequest { count_only: true, ..RangeRequest::prefix("") };
    match member.query(&Request::Range(all)) {
        Ok(Response::Range(range)) => range.count,
        other => panic!("{other:?}"),
    }
}

#[test]
fn keys_vanish_with_their_lease_under_one_revision() {
    let mut member = Member::default();
    member.propose(&lease(LeaseRequest::Grant { id: 7, ttl: TTL })).unwrap();
    let requests = [put("a", 7), put("b", 7), put("c", 7), put("c", 0), put("d", 0)];
    requests.iter().for_each(|request| drop(member.propose(request).unwrap()));
    assert!(member.time_passed(Duration::from_secs(60)).is_empty(), "its time begins now");
    assert!(member.time_passed(Duration::from_millis(2_999)).is_empty());
    let ends = member.time_passed(Duration::from_millis(1));
    assert_eq!(ends.len(), 1);
    assert!(member.time_passed(Duration::from_secs(1)).is_empty(), "it is proposed once");
    member.apply(ends);
    let all = Bytes::from_static(&[0]);
    let changes = ChangesRequest { key: all.clone(), range_end: all, from: 7, prev_kv: false };
    let Ok(Response::Changes(changes)) = member.query(&Request::Changes(changes)) else { panic!() };
    let deleted: Vec<_> =
        changes.changes.iter().map(|change| (&change.kv.key[..], change.kv.mod_revision)).collect();
    assert_eq!(deleted, [(&b"a"[..], 7), (b"b", 7)], "a put without a lease keeps its key");
    assert_eq!(member.propose(&put("e", 7)), Err(KvError::LeaseNotFound));
}

#[test]
fn an_answer_about_a_lease_has_the_revision_after_its_command() {
    let mut member = Member::default();
    let revision = |member: &mut Member, request| match member.propose(&lease(request)) {
        Ok(Response::Lease(answer)) => answer.revision,
        other => panic!("{other:?}"),
    };
    assert_eq!(revision(&mut member, LeaseRequest::Grant { id: 7, ttl: TTL }), 1);
    member.propose(&put("a", 7)).unwrap();
    assert_eq!(revision(&mut member, LeaseRequest::Renew { ids: vec![7] }), 2);
    assert_eq!(revision(&mut member, LeaseRequest::Revoke { id: 7 }), 3, "it deletes a key");
}

#[test]
fn a_renewal_that_overtakes_an_expiry_keeps_the_lease() {
    let mut member = Member::default();
    member.propose(&lease(LeaseRequest::Grant { id: 7, ttl: TTL })).unwrap();
    member.propose(&put("a", 7)).unwrap();
    member.time_passed(Duration::ZERO);
    let ends = member.time_passed(Duration::from_secs(60));
    assert_eq!(ends.len(), 1);
    member.propose(&lease(LeaseRequest::Renew { ids: vec![7] })).unwrap();
    member.apply(ends);
    assert_eq!(count(&member), 1);
}

#[test]
fn a_lease_is_granted_once_and_within_its_bounds() {
    let mut member = Member::default();
    let mut grant = |id, ttl| member.propose(&lease(LeaseRequest::Grant { id, ttl })).err();
    assert_eq!(grant(1, LEASE_TTL_MAX + 1), Some(KvError::LeaseTtlTooLarge));
    assert_eq!([grant(1, LEASE_TTL_MAX), grant(2, 0)], [None, None]);
    assert_eq!([grant(1, TTL), grant(0, TTL)], [const { Some(KvError::LeaseExists) }; 2]);
    member.propose(&put("a", 2)).unwrap();
    member.reopen();
    member.time_passed(Duration::ZERO);
    member.time_passed(Duration::from_secs(1));
    let Ok(Response::Lease(told)) = member.query(&lease(LeaseRequest::Get { id: 2, keys: true }))
    else {
        panic!()
    };
    assert_eq!((told.ttl, told.remaining, told.keys), (LEASE_TTL_MIN, 1, vec!["a".into()]));
}

/// Goal: 50,000 keys that expire at once are deleted by many small commands.
#[test]
fn many_leases_end_in_many_commands() {
    let mut member = Member::default();
    for id in 1..=5_000 {
        member.propose(&lease(LeaseRequest::Grant { id, ttl: TTL })).unwrap();
        (0..10).for_each(|n| drop(member.propose(&put(&format!("{id}/{n}"), id)).unwrap()));
    }
    member.time_passed(Duration::ZERO);
    for _ in 0..6 {
        let (before, ends) = (count(&member), member.time_passed(Duration::from_secs(60)));
        for end in ends {
            let before = count(&member);
            member.apply([end]);
            assert!((1..=1_000).contains(&(before - count(&member))));
        }
        assert!((1..=10_000).contains(&(before - count(&member))), "others write in between");
    }
    assert_eq!(count(&member), 0);
}

/// What happens in the group.
#[derive(Clone, Debug)]
enum Event {
    /// Milliseconds pass everywhere.
    Pass(u64),
    /// A member looks at its clock, and proposes if it leads.
    Look(usize),
    /// A client renews the lease.
    Renew,
    /// A member applies some entries more.
    Apply(usize, usize),
    /// Another member leads, which has applied everything before it is one.
    Lead(usize),
    /// A member is restarted.
    Restart(usize),
}

fn event() -> impl Strategy<Value = Event> {
    prop_oneof![
        6 => (1..1_500_u64).prop_map(Event::Pass),
        6 => (0..MEMBERS).prop_map(Event::Look),
        2 => Just(Event::Renew),
        6 => (0..MEMBERS, 1..4_usize).prop_map(|(member, entries)| Event::Apply(member, entries)),
        1 => (0..MEMBERS).prop_map(Event::Lead),
        1 => (0..MEMBERS).prop_map(Event::Restart),
    ]
}

struct Group {
    members: Vec<(Member, usize, u64)>,
    log: Vec<Bytes>,
}

impl Group {
    fn apply(&mut self, at: usize, entries: usize) {
        let (member, applied, _) = &mut self.members[at];
        let end = (*applied + entries).min(self.log.len());
        member.apply(self.log[*applied..end].to_vec());
        *applied = end;
    }
}

proptest! {
    /// Goal: a lease lives at least for its time to live after the last renewal that counted, and
    /// members agree. Method: three members with clocks and delays of their own, and a client that
    /// knows the true time.
    #[test]
    fn no_lease_ends_early(events in vec(event(), 1..200)) {
        let mut group = Group {
            members: (0..MEMBERS).map(|_| (Member::default(), 0, 0)).collect(),
            log: vec![
                lease(LeaseRequest::Grant { id: 1, ttl: TTL }).encode(),
                put("k", 1).encode(),
            ],
        };
        let (mut now, mut leader, mut renewed) = (0, 0, 0);
        for event in events {
            match event {
                Event::Pass(ms) => now += ms,
                Event::Renew => {
                    // Whether it comes in time is known when it is applied: the log decides.
                    group.log.push(lease(LeaseRequest::Renew { ids: vec![1] }).encode());
                    let all = group.log.len();
                    group.apply(leader, all);
                    let get = lease(LeaseRequest::Get { id: 1, keys: false });
                    let Ok(Response::Lease(lease)) = group.members[leader].0.query(&get) else {
                        panic!()
                    };
                    if lease.ttl > 0 {
                        renewed = now;
                    }
                }
                Event::Look(at) => {
                    let (member, _, looked) = &mut group.members[at];
                    let elapsed = now - std::mem::replace(looked, now);
                    let commands = member.time_passed(Duration::from_millis(elapsed));
                    if at == leader {
                        group.log.extend(commands);
                    }
                }
                Event::Apply(at, entries) => group.apply(at, entries),
                Event::Lead(at) => {
                    let all = group.log.len();
                    group.apply(at, all);
                    leader = at;
                }
                Event::Restart(at) => {
                    group.members[at].0.reopen();
                    group.members[at].2 = now;
                }
            }
            let all = group.log.len();
            group.apply(leader, all);
            if count(&group.members[leader].0) == 0 {
                prop_assert!(
                    now >= renewed + TTL as u64 * 1_000,
                    "ended at {now}, renewed at {renewed}"
                );
                break;
            }
        }
        let all = group.log.len();
        (0..MEMBERS).for_each(|at| group.apply(at, all));
        prop_assert_eq!(&group.members[0].0.store, &group.members[1].0.store);
        prop_assert_eq!(&group.members[0].0.store, &group.members[2].0.store);
    }
}
