//! A tenant's policy, limits and tokens.

use crate::member::Store;
use bytes::Bytes;
use rand::{RngExt, SeedableRng, rngs::StdRng};
use roadstead_base::state_machine::{Command, Genesis, StateMachine, StateRead};
use roadstead_kv::{
    Alarm, AlarmRequest, Answer, Asker, AuthError, AuthRequest, ChangesRequest, CompactRequest,
    DeleteRangeRequest, HashKvRequest, KvError, LeaseRequest, NodeRequest, PutRequest,
    RangeRequest, Request, RequestOp, Response, TxnRequest, UsersVersion, decode,
    journal::{self, Author, Entry, Position},
    restore::{self, Opening},
    tenant::{Refusal, Tenant, charge_of_record, charge_of_users, envelop, genesis},
};
use roadstead_spec::{
    EntryId,
    archive::Mark,
    tenant::{Caller, Denial, Policy, TenantId, TenantState},
    version::Release,
};
use std::{
    ops::{ControlFlow, Range},
    time::Duration,
};

const ID: TenantId = TenantId::new(7);
const CERTIFICATE: [u8; 32] = [1; 32];
const DISARM: Request = Request::Alarm(AlarmRequest::Deactivate(Alarm::NoSpace(0)));

fn caller() -> Caller {
    Caller::new(ID, Some(CERTIFICATE.into()))
}

fn first_policy() -> Policy {
    let mut policy = Policy::new("acme".parse().unwrap(), ID);
    policy.certificates.insert(CERTIFICATE.into());
    policy.limits.quota_bytes = Some(2_000);
    policy
}

fn put(key: &str, bytes: usize) -> PutRequest {
    PutRequest::new(key.to_owned(), vec![0; bytes])
}

fn grant(id: i64) -> Request {
    Request::Lease(LeaseRequest::Grant { id, ttl: 10 })
}

#[derive(Default)]
struct Member {
    machine: Tenant,
    store: Store,
    applied: EntryId,
}

impl Member {
    fn new() -> Self {
        let mut member = Self::default();
        member.restart();
        member
    }

    fn restart(&mut self) {
        self.machine = Tenant::default();
        self.machine
            .genesis(&Genesis { text: &genesis(&first_policy()), ..Genesis::default() })
            .unwrap();
        self.machine.open(&self.store).unwrap();
    }

    fn apply(&mut self, payload: Bytes) -> Bytes {
        self.applied.index = self.applied.index.next();
        let (command, mut answers) =
            (Command { id: self.applied, payload, awaited: true }, Vec::new());
        self.machine.apply(&[command], &mut self.store, &mut answers).unwrap();
        answers.remove(0)
    }

    fn query(&self, query: &[u8]) -> Bytes {
        self.machine.query(query, &self.store).unwrap()
    }

    fn write(&mut self, request: &Request) -> Answer {
        decode(&self.apply(envelop(&caller(), &request.encode()))).unwrap()
    }

    fn ask<T: serde::de::DeserializeOwned>(&self, query: &NodeRequest) -> T {
        decode::<Result<T, KvError>>(&self.query(&query.encode())).unwrap().unwrap()
    }

    fn next_policy(&self, change: impl FnOnce(&mut Policy)) -> Bytes {
        let mut policy: Policy = self.ask(&NodeRequest::Policy);
        policy.version += 1;
        change(&mut policy);
        NodeRequest::SetPolicy(policy.into()).encode()
    }

    fn set(&mut self, change: impl FnOnce(&mut Policy)) {
        self.apply(self.next_policy(change));
    }

    #[track_caller]
    fn denies(&mut self, request: Bytes, denial: Denial) {
        let before = self.store.clone();
        assert_eq!(Refusal::of(&self.query(&request)), Some(denial.into()));
        assert_eq!(Refusal::of(&self.apply(request)), Some(denial.into()));
        assert_eq!(self.store, before);
    }
}

#[test]
fn only_an_admitted_caller_reaches_the_data() {
    let mut member = Member::new();
    for request in [Request::Put(put("k", 1)), Request::Range(RangeRequest::key("k"))] {
        for bytes in [request.encode(), request.encode_for(&Asker::Node)] {
            let other = Caller::new(TenantId::new(8), Some(CERTIFICATE.into()));
            for stranger in [other, Caller::new(ID, None), Caller::new(ID, Some([2; 32].into()))] {
                member.denies(envelop(&stranger, &bytes), Denial::Unknown);
            }
            let enveloped = envelop(&caller(), &bytes);
            let mut plain = crate::member::Member::default();
            assert_eq!(plain.query_bytes(&enveloped), Err(KvError::Malformed));
            plain.apply([enveloped.clone()]);
            assert_eq!(plain.store, Store::default());
            member.denies(envelop(&caller(), &enveloped), Denial::Unknown);
            member.denies(bytes, Denial::Unknown);
        }
        member.write(&request).unwrap();
    }
    member.denies(envelop(&caller(), &member.next_policy(|_| ())), Denial::Unknown);
}

#[test]
fn users_replace_the_certificate_only_in_entries_that_release_0_4_can_read() {
    let (mut member, root) = (Member::new(), || "root".to_owned());
    for request in [
        AuthRequest::AddUser { name: root(), password: None },
        AuthRequest::GrantRole { user: root(), role: root() },
        AuthRequest::Enable { secret: [3; 32] },
    ] {
        member.write(&Request::Auth(request)).unwrap();
    }
    let request = Request::Put(put("k", 1)).encode_for(&Asker::Certificate(root()));
    let [old, new] = [Release::PREVIOUS, Release::CURRENT]
        .map(|version| envelop(&Caller::new(ID, None).at(version), &request));
    let of_0_4 = postcard::to_extend(&(ID, None::<()>), vec![0x03, 0x7e]).unwrap();
    assert_eq!(old, [&of_0_4, &request[..]].concat());
    decode::<Answer>(&member.apply(old)).unwrap().unwrap();
    member.denies(new.clone(), Denial::Unknown);
    member.set(|it| it.is_public = true);
    decode::<Answer>(&member.apply(new)).unwrap().unwrap();
}

#[test]
fn the_policy_in_the_log_outlasts_a_restart_and_alerts_watches() {
    let (mut member, request) = (Member::new(), envelop(&caller(), &grant(1).encode()));
    let stamp = |it: &Member| it.ask::<UsersVersion>(&NodeRequest::UsersVersion).stamp();
    let first = stamp(&member);
    for (state, denial) in [
        (TenantState::Suspended, Denial::Suspended),
        (TenantState::Deleted, Denial::Deleted),
        (TenantState::Serving, Denial::Deleted),
    ] {
        member.set(|it| it.state = state);
        member.denies(request.clone(), denial);
        member.restart();
        member.denies(request.clone(), denial);
        assert_ne!(stamp(&member), first);
    }
}

#[test]
fn a_revocation_during_a_restore_holds_afterwards() {
    let (mut member, request) = (Member::new(), envelop(&caller(), &grant(1).encode()));
    for (command, is_served) in
        [(request.clone(), false), (member.next_policy(|it| it.certificates.clear()), true)]
    {
        let answer = member.machine.apply_while_closed(&command, &mut member.store).unwrap();
        assert_eq!(answer.is_some(), is_served);
    }
    member.store.0.retain(|key, _| member.machine.outlasts_restore(key));
    member.machine.open(&member.store).unwrap();
    member.denies(request, Denial::Unknown);
}

#[test]
fn leases_stand_still_while_the_tenant_is_suspended() {
    let mut member = Member::new();
    let wait = |it: &mut Member, seconds| it.machine.time_passed(Duration::from_secs(seconds));
    member.write(&grant(1)).unwrap();
    wait(&mut member, 0);
    let expiry = wait(&mut member, 10).remove(0);
    member.set(|it| it.state = TenantState::Suspended);
    member.denies(expiry, Denial::Unknown);
    assert!(!member.machine.waits_for_time() && wait(&mut member, 100).is_empty());

    member.set(|it| it.state = TenantState::Serving);
    assert!(wait(&mut member, 0).is_empty() && wait(&mut member, 9).is_empty());
    let expiry = wait(&mut member, 1).remove(0);
    member.apply(expiry);
    assert_eq!(member.machine.size().unwrap().leases(), 0);
}

#[test]
fn a_lease_beyond_the_limit_is_rejected_without_an_alarm() {
    let mut member = Member::new();
    member.set(|it| it.limits.leases = Some(1));
    member.write(&grant(1)).unwrap();
    let answer = member.apply(envelop(&caller(), &grant(2).encode()));
    assert_eq!(Refusal::of(&answer), Some(Refusal::TooManyLeases));
    member.write(&Request::Lease(LeaseRequest::Revoke { id: 1 })).unwrap();
    member.write(&grant(2)).unwrap();
}

#[test]
fn every_kind_of_growth_meets_the_quota() {
    let kinds: [fn(i64) -> Request; 7] = [
        grant,
        |_| Request::Put(put("e", 0)),
        |_| Request::Put(PutRequest { ignore_value: true, ..put("k", 0) }),
        |_| {
            let txn = |op| TxnRequest { success: vec![op], ..TxnRequest::default() };
            Request::Txn(txn(RequestOp::Txn(txn(RequestOp::Put(put("t", 99))))))
        },
        |n| Request::Auth(AuthRequest::AddRole(format!("{n:99}"))),
        |n| Request::Auth(AuthRequest::AddUser { name: format!("{n:99}"), password: None }),
        |n| {
            Request::Auth(AuthRequest::SetPassword {
                name: "ann".into(),
                password: "x".repeat(99 * n as usize),
            })
        },
    ];
    for kind in kinds {
        let mut member = Member::new();
        let ann = AuthRequest::AddUser { name: "ann".into(), password: Some(String::new()) };
        member.write(&Request::Auth(ann)).unwrap();
        member.write(&Request::Put(put("k", 500))).unwrap();
        assert_eq!((1..30).find_map(|n| member.write(&kind(n)).err()), Some(KvError::NoSpace));
        let size = member.machine.size().unwrap();
        assert!(size.is_out_of_space() && size.bytes() <= 2_000, "{:?}: {size:?}", kind(1));

        member.set(|it| it.limits.quota_bytes = None);
        member.write(&Request::Put(put("k", 5_000))).unwrap();
    }
}

#[test]
fn members_charge_the_same_whenever_they_restart() {
    let (mut steady, mut restarted) = (Member::new(), Member::new());
    let (mut random, mut revision, mut rejected) = (StdRng::seed_from_u64(1), 1, 0);
    for _ in 0..2_000 {
        let id = random.random_range(1..6);
        let request = match random.random_range(0..14) {
            0 => Request::Compact(CompactRequest { revision }),
            1 => Request::Sweep,
            2 => grant(id),
            3 => Request::Lease(LeaseRequest::Revoke { id }),
            4 => Request::DeleteRange(DeleteRangeRequest::key(id.to_string())),
            5 => Request::Auth(AuthRequest::AddRole(id.to_string())),
            6 | 7 => DISARM,
            _ => Request::Put(PutRequest {
                lease: id / 4,
                ..put(&id.to_string(), random.random_range(0..200))
            }),
        };
        let answer = steady.write(&request);
        assert_eq!(answer, restarted.write(&request));
        restarted.restart();
        let charged: u64 =
            steady.store.0.iter().map(|(key, value)| charge_of_record(key, value)).sum();
        assert_eq!([&steady, &restarted].map(|it| it.ask::<u64>(&NodeRequest::Size)), [charged; 2]);
        rejected += usize::from(answer == Err(KvError::NoSpace));
        if let Ok(Response::Put(put)) = answer {
            revision = put.revision;
        }
    }
    assert_eq!(steady.store, restarted.store);
    assert!(rejected > 50 && revision > 200, "{rejected} {revision}");
}

#[test]
fn groups_that_were_restored_from_one_file_share_no_tokens() {
    let root = ("root".to_owned(), Some("hash".to_owned()), vec!["root".to_owned()]);
    let users = Some(restore::users(vec![root], Vec::new(), 1, Some([9; 32])).unwrap());
    let restored = Opening { users, ..Opening::default() }.command();
    let login = Request::Auth(AuthRequest::Login("root".into())).encode_for(&Asker::Node);
    let read_with = |login: Answer| {
        let Ok(Response::Auth(it)) = login else { panic!("{login:?}") };
        Request::Range(RangeRequest::key("k")).encode_for(&Asker::Token(it.login.unwrap().token))
    };
    let ask = |it: &Member, query: &[u8]| {
        decode::<Answer>(&it.query(&envelop(&caller(), query))).unwrap()
    };
    let (mut cluster, invalid) =
        (crate::member::Member::default(), Err(AuthError::InvalidToken.into()));
    cluster.apply([restored.clone()]);
    let of_cluster = read_with(cluster.query_bytes(&login));

    let [a, b] = [1, 2].map(|key| {
        let mut member = Member::new();
        member.apply(restored.clone());
        assert_eq!(ask(&member, &of_cluster), invalid);
        assert_eq!(
            Refusal::of(&member.query(&envelop(&caller(), &login))),
            Some(Refusal::NoTokenKey)
        );
        // Only the first key counts.
        for key in [key, 9] {
            member.apply(envelop(&caller(), &NodeRequest::SetTokenKey([key; 32]).encode()));
        }
        member
    });
    let of_a = read_with(ask(&a, &login));
    assert!(ask(&a, &of_a).is_ok());
    for answer in [ask(&b, &of_a), cluster.query_bytes(&of_a), ask(&a, &of_cluster)] {
        assert_eq!(answer, invalid);
    }
}

#[test]
#[cfg(feature = "jwt")]
fn a_jwt_is_valid_only_where_it_was_issued() {
    use roadstead_kv::jwt::{Jwt, asker};
    let cluster = Jwt::with_keys("HS256", None, Some(b"secret"), Duration::from_secs(600)).unwrap();
    let [one, two, three] = [1, 2, 3].map(roadstead_spec::GroupId::new);
    let all = [
        cluster.for_tenant(ID).for_group(None, one),
        cluster.for_tenant(TenantId::new(8)),
        cluster.for_group(None, one),
        cluster.for_group(two, one),
        // On a node with another default group.
        cluster.for_group(None, three),
    ];
    let of_etcd = cluster.sign("root".to_owned(), 1).unwrap();
    let accepted = all.each_ref().map(|it| matches!(asker(Some(it), &of_etcd), Asker::Jwt { .. }));
    assert_eq!(accepted, [false, false, true, false, true]);
    for (issuer, jwt) in all.iter().enumerate() {
        let token = jwt.sign("root".to_owned(), 1).unwrap();
        let accepted =
            all.each_ref().map(|it| matches!(asker(Some(it), &token), Asker::Jwt { .. }));
        assert_eq!(accepted, [0, 1, 2, 3, 4].map(|it| it == issuer));
        assert_eq!(all.clone().map(|it| it == *jwt), accepted);
    }
}

#[test]
fn sweeps_are_not_postponed_near_the_quota() {
    for (quota, sweeps) in [(100_000, 0), (8_000, 1)] {
        let mut member = Member::new();
        member.set(|policy| policy.limits.quota_bytes = Some(quota));
        for _ in 0..64 {
            member.write(&Request::Put(put("k", 1))).unwrap();
        }
        member.write(&Request::Compact(CompactRequest { revision: 65 })).unwrap();
        assert_eq!(member.machine.time_passed(Duration::from_millis(100)).len(), sweeps);
    }
}

#[test]
fn history_is_the_charge_for_all_but_the_current_values() {
    let mut member = Member::new();
    for (key, bytes) in [("a", 10), ("a", 20), ("b", 30), ("b", 40)] {
        member.write(&Request::Put(put(key, bytes))).unwrap();
    }
    member.write(&Request::DeleteRange(DeleteRangeRequest::key("b"))).unwrap();
    for _ in 0..2 {
        assert_eq!(member.machine.size().unwrap().history_bytes(), 4 * 65 + 10 + 30 + 40);
        member.restart();
    }
}

#[test]
fn quota_admits_a_request_that_fits_exactly() {
    let write = |key, bytes| RequestOp::Put(put(key, bytes));
    let (success, failure) = (vec![write("b", 9)], vec![write("b", 3), write("cd", 4)]);
    let password = AuthRequest::SetPassword { name: "root".into(), password: "longer hash".into() };
    for (request, growth) in [
        (Request::Put(put("abc", 10)), 64 + 13),
        (Request::Put(PutRequest { ignore_value: true, ..put("a", 0) }), 64 + 21),
        (Request::Txn(TxnRequest { compare: vec![], success, failure }), 2 * 64 + 10),
        (grant(2), 64),
        (Request::Auth(AuthRequest::AddRole("role".into())), 6),
        (Request::Auth(password), 7),
    ] {
        let (mut member, users) = (Member::new(), crate::users::root("hash", 1, None));
        let used = 2 * 64 + 21 + charge_of_users(&users);
        member.apply(Opening { users: Some(users), ..Opening::default() }.command());
        member.write(&Request::Put(put("a", 20))).unwrap();
        member.write(&grant(1)).unwrap();
        let size = member.machine.size().unwrap();
        let charges = member.store.0.iter().map(|(key, value)| charge_of_record(key, value));
        assert_eq!([size.bytes(), charges.sum()], [used; 2]);

        member.set(|it| it.limits.quota_bytes = Some(used + growth - 1));
        assert_eq!(member.write(&request), Err(KvError::NoSpace));
        // Only a quota that is higher than before and leaves room clears the alarm.
        for quota in [used + growth - 1, used - 1, used, used + growth] {
            assert!(size.is_out_of_space());
            member.set(|it| it.limits.quota_bytes = Some(quota));
        }
        assert!(!size.is_out_of_space());
        member.write(&request).unwrap();
    }
}

#[test]
fn scheduling_sees_through_the_envelope() {
    let mut member = Member::new();
    (0..19).for_each(|_| drop(member.write(&Request::Put(put("a", 3)))));
    let policy = member.next_policy(|_| ());
    let Member { machine, store, .. } = &member;
    let changes = |key: &'static str, from| {
        let request = ChangesRequest { key: key.into(), from, ..ChangesRequest::default() };
        NodeRequest::Changes(request).encode()
    };
    let hash = Request::HashKv(HashKvRequest::default()).encode();
    let queries = [hash, changes("a", 3), changes("a", 4), changes("", 3)];
    let is_long = queries.map(|it| machine.takes_long(&envelop(&caller(), &it), store));
    assert_eq!(is_long, [true, true, false, false]);
    let read = Request::Range(RangeRequest::prefix("a")).encode();
    assert_eq!(machine.oversized_answer(&envelop(&caller(), &read), store, 9), Some(10));
    assert_eq!(machine.oversized_answer(&read, store, 9), None);
    assert_eq!(machine.changes(store).unwrap(), 19);
    assert!(machine.makes_room()(&policy) && machine.is_for_nodes()(&read));
    assert!(machine.describes()(&policy).unwrap().contains("policy"));
}

#[test]
fn scheduling_of_sweeps_after_a_restore_stops_with_a_suspension() {
    let mut member = Member::new();
    let is_busy = |it: &Tenant| [it.has_background_work(), it.waits_for_time()];
    assert_eq!(is_busy(&member.machine), [false; 2]);
    let seal = member.machine.seal_for_restore(&mut Store::default(), true);
    member.machine.resume_after_restore(&seal, &mut member.store).unwrap();
    assert_eq!(is_busy(&member.machine), [true; 2]);
    member.set(|it| it.state = TenantState::Suspended);
    assert_eq!(is_busy(&member.machine), [false; 2]);
}

#[test]
fn scheduling_of_expiries_allows_for_a_leader_change() {
    let mut member = Member::new();
    member.write(&grant(7)).unwrap();
    let (machine, minute) = (&mut member.machine, Duration::from_secs(60));
    machine.time_passed(minute);
    machine.leader_changed();
    assert!(machine.time_passed(minute).is_empty());
    assert_eq!((machine.timed().unwrap().expiries)(&machine.time_passed(minute)[0]), [(7, 1)]);
}

#[test]
fn only_the_current_policy_can_be_read_during_a_restore() {
    let mut member = Member::new();
    let revocation = member.next_policy(|it| it.certificates.clear());
    member.machine.apply_while_closed(&revocation, &mut member.store).unwrap();
    let ask = |query: Bytes| member.machine.query_while_closed(&query, &member.store).unwrap();
    let policy = decode::<Result<Policy, KvError>>(&ask(NodeRequest::Policy.encode()).unwrap());
    assert!(policy.unwrap().unwrap().certificates.is_empty());
    let range = envelop(&caller(), &Request::Range(RangeRequest::key("k")).encode());
    assert_eq!([NodeRequest::Size.encode(), range].map(ask), [None, None]);
}

impl Member {
    fn at(&mut self, time: u64) {
        self.apply(NodeRequest::Time(time).encode());
    }

    fn does(&mut self, request: &Request) {
        self.write(request).unwrap();
    }

    fn stored(&self, range: Range<&[u8]>) -> Vec<(Bytes, Bytes)> {
        let mut all = Vec::new();
        let mut visit = |key: &[u8], value| {
            all.push((Bytes::copy_from_slice(key), value));
            Ok(ControlFlow::Continue(()))
        };
        self.store.scan(range, &mut visit).unwrap();
        all
    }

    fn journal(&self) -> Vec<(u64, Entry)> {
        let all = self.stored(&[]..&[]);
        all.iter().filter_map(|(key, value)| Entry::decode(key, value).unwrap()).collect()
    }

    fn locate(&self, from: Option<Mark>) -> Position {
        journal::locate(&|range| Box::new(self.stored(range).into_iter().map(Ok)), from).unwrap()
    }
}

#[test]
fn the_journal_notes_each_second_author_and_lease_but_no_renewal() {
    let mut member = Member::new();
    member.does(&grant(1));
    member.at(0);
    assert_eq!((member.journal(), member.locate(None)), (Vec::new(), Position::default()));
    member.at(100);
    member.does(&Request::Put(put("a", 1)));
    // Without authentication, anybody can claim a name.
    let claimed = Request::Put(put("a", 1)).encode_for(&Asker::Certificate("ann".to_owned()));
    member.apply(envelop(&caller(), &claimed));
    member.does(&Request::Lease(LeaseRequest::Renew { ids: vec![1] }));
    member.restart();
    [99, 100, 101].into_iter().for_each(|time| member.at(time));
    member.does(&Request::Lease(LeaseRequest::Revoke { id: 1 }));

    let client = Author::Certificate(CERTIFICATE.into());
    let summary =
        |(_, it): (u64, Entry)| (it.time, it.revision, it.author == client, it.records.len());
    let expected = [(100, 1, false, 0), (100, 1, true, 0), (101, 3, true, 0), (101, 3, true, 1)];
    assert_eq!(Vec::from_iter(member.journal().into_iter().map(summary)), expected);
    assert_eq!(member.locate(None).mark, Mark { entry: 4, time: 101, revision: 3 });
}

#[test]
fn a_view_continues_from_a_mark_only_while_it_has_every_later_change() {
    let begin = || {
        let mut member = Member::new();
        member.at(100);
        member.does(&Request::Put(put("a", 1)));
        member
    };
    let mut member = begin();
    member.does(&Request::Put(put("a", 1)));
    let mark = member.locate(None).mark;
    let continues = |member: &Member| member.locate(Some(mark)).continues;

    let mut old_copy = begin();
    assert!(!continues(&old_copy));
    old_copy.at(101);
    old_copy.does(&Request::Put(put("other", 1)));
    assert!(!continues(&old_copy));

    // An idle tenant keeps its last entry for an hour after its next change.
    member.at(9_000);
    member.does(&Request::Put(put("a", 1)));
    member.does(&Request::Compact(CompactRequest { revision: 3 }));
    member.at(12_600);
    assert!(continues(&member));
    member.at(12_660);
    assert!(!continues(&member));

    let mark = member.locate(None).mark;
    member.does(&Request::Put(put("a", 1)));
    assert!(member.locate(Some(mark)).continues);
    member.does(&Request::Compact(CompactRequest { revision: 5 }));
    assert!(!member.locate(Some(mark)).continues);
    member.apply(Opening { bump: 5, ..Opening::default() }.command());
    assert_eq!(member.locate(None), Position::default());
}

#[test]
fn the_journal_is_bounded_and_the_same_after_any_restart() {
    let mut members = [Member::new(), Member::new()];
    for step in 0..1_000 {
        for member in &mut members {
            member.at(1_000 + step / 100);
            member.does(&grant(1));
            member.does(&Request::Lease(LeaseRequest::Revoke { id: 1 }));
        }
        if step % 97 == 0 {
            members[1].restart();
        }
    }
    assert_eq!(members[0].journal(), members[1].journal());
    assert!((400..600).contains(&members[0].journal().len()), "{}", members[0].journal().len());
}

#[test]
fn only_a_node_restores_keys_and_only_keys_within_the_quota() {
    let mut member = Member::new();
    let restore = |request: Request| {
        let request = request.encode_for(&Asker::Node);
        NodeRequest::RestoreKeys { operator: "olga".to_owned(), request }.encode()
    };
    let txn = |bytes| {
        Request::Txn(TxnRequest {
            success: vec![RequestOp::Put(put("a", bytes))],
            ..TxnRequest::default()
        })
    };
    member.at(100);
    for refused in
        [envelop(&caller(), &restore(txn(1))), restore(Request::Auth(AuthRequest::Disable))]
    {
        assert_eq!(Refusal::of(&member.apply(refused)), Some(Denial::Unknown.into()));
    }
    assert!(decode::<Answer>(&member.apply(restore(txn(1)))).unwrap().is_ok());
    assert_eq!(member.journal()[1].1.author, Author::Operator("olga".to_owned()));
    assert_eq!(decode::<Answer>(&member.apply(restore(txn(5_000)))), Ok(Err(KvError::NoSpace)));
}
