//! What a node learns from a request without applying it, and the helpers for versions.

use crate::{auth::put, member::Member};
use bytes::Bytes;
use roadstead_base::state_machine::StateMachine;
use roadstead_kv::*;
use roadstead_spec::tenant::{Caller, TenantId};
use std::{
    future::ready,
    pin::pin,
    task::{Context, Poll, Waker},
};

pub(crate) fn txn(success: Vec<RequestOp>) -> Request {
    Request::Txn(TxnRequest { success, ..TxnRequest::default() })
}

pub(crate) fn range(member: &Member, request: RangeRequest) -> Result<RangeResponse, KvError> {
    match member.query(&Request::Range(request))? {
        Response::Range(range) => Ok(range),
        other => panic!("{other:?}"),
    }
}

#[test]
fn commands_are_classified_alike_with_and_without_an_envelope() {
    let lease = |it| Request::Lease(it).encode();
    let alarm = |it| Request::Alarm(it).encode();
    let delete = RequestOp::DeleteRange(DeleteRangeRequest::key("a"));
    let write = RequestOp::Txn(PutRequest::new("b", "").if_version(0));
    let renewal = lease(LeaseRequest::Renew { ids: vec![1] });
    let publish = NodeRequest::Publish { node: 2, published: Published::default() };
    let urls = NodeRequest::SetPeerUrls { node: 3, urls: vec![] };
    for (command, makes_room, description) in [
        (put("a").encode(), false, "put a, 0 bytes"),
        (put(&"a".repeat(49)).encode(), false, "a…"),
        (put("a").exact_call(None).bytes, false, "put a"),
        (put("a").encode_for(&Asker::Node), false, "put a"),
        (Request::DeleteRange(DeleteRangeRequest::key("a")).encode(), true, "delete a"),
        (Request::DeleteRange(DeleteRangeRequest::prefix("a")).encode(), true, "a to b"),
        (txn(vec![]).encode(), false, "0 operations"),
        (txn(vec![delete.clone()]).encode(), true, "txn"),
        (txn(vec![delete, write]).encode(), false, "2 operations"),
        (Request::HashKv(HashKvRequest::default()).encode(), false, "read"),
        (Request::Changes(ChangesRequest::default()).encode(), false, "read"),
        (renewal.clone(), false, "leases"),
        (lease(LeaseRequest::Revoke { id: 1 }), true, "leases"),
        (alarm(AlarmRequest::Activate(Alarm::NoSpace(1))), false, "alarms"),
        (alarm(AlarmRequest::Deactivate(Alarm::NoSpace(1))), true, "alarms"),
        (NodeRequest::ReturnLeases(vec![]).encode(), true, "leases"),
        (publish.encode(), false, "node 2"),
        (urls.encode(), false, "node 3"),
    ] {
        let check = |machine: &dyn StateMachine, bytes: &[u8]| {
            assert_eq!(machine.makes_room()(bytes), makes_room, "{description}");
            assert_eq!(
                machine.has_own_size_limit()(bytes),
                command == urls.encode(),
                "{description}"
            );
            assert_eq!(machine.is_renewal()(bytes), command == renewal, "{description}");
            assert!(machine.describes()(bytes).unwrap().contains(description), "{description}");
        };
        check(&Kv::default(), &command);
        let enveloped = tenant::envelop(&Caller::new(TenantId::new(1), None), &command);
        check(&tenant::Tenant::default(), &enveloped);
    }
}

#[test]
fn only_reads_are_read_only() {
    for (read, write) in [
        (txn(vec![]), put("a")),
        (Request::Lease(LeaseRequest::List), Request::Lease(LeaseRequest::Revoke { id: 1 })),
        (Request::Auth(AuthRequest::Status), Request::Auth(AuthRequest::Disable)),
        (
            Request::Alarm(AlarmRequest::List),
            Request::Alarm(AlarmRequest::Activate(Alarm::Corrupt(1))),
        ),
    ] {
        assert!(read.is_read_only() && !write.is_read_only(), "{read:?}");
        Member::default().query(&read).unwrap();
        assert_eq!(Member::default().query(&write), Err(KvError::QueryWrites));
    }
}

#[test]
fn secrets_and_internal_requests_are_recognized() {
    let token = Asker::Token("token".into());
    let import = |users| Request::Import(ImportRequest { users, ..Default::default() }).encode();
    for (command, is_secret, is_internal) in [
        (Bytes::new(), false, false),
        (put("a").encode(), false, false),
        (put("a").encode_for(&token), true, false),
        (put("a").encode_for(&Asker::Certificate("ann".into())), false, true),
        (Request::Auth(AuthRequest::Enable { secret: [1; 32] }).encode(), true, false),
        (import(None), false, false),
        (import(Some(Box::default())), true, false),
        (NodeRequest::SetTokenKey([1; 32]).encode(), true, true),
    ] {
        assert_eq!(holds_secrets(&command), is_secret, "{command:?}");
        assert_eq!(Kv::default().is_for_nodes()(&command), is_internal, "{command:?}");
    }
    let joined = [Request::prefix_for(&token), put("a").encode().slice(1..)].concat();
    assert_eq!(put("a").encode_for(&token), joined);
}

#[test]
fn a_put_collides_with_any_deletion_that_covers_its_key() {
    let ranges = || (1..6_u8).flat_map(|start| (1..6).map(move |end| start..end));
    let delete = |it: &std::ops::Range<u8>| {
        let (key, range_end) = (vec![it.start].into(), vec![it.end].into());
        RequestOp::DeleteRange(DeleteRangeRequest { key, range_end, prev_kv: false })
    };
    for (outer, inner) in ranges().flat_map(|one| ranges().map(move |it| (one.clone(), it))) {
        for key in 1..6 {
            let nested = TxnRequest { failure: vec![delete(&inner)], ..TxnRequest::default() };
            let put = RequestOp::Put(PutRequest::new(vec![key], ""));
            let result = txn(vec![delete(&outer), RequestOp::Txn(nested), put]).check();
            let collides = outer.contains(&key) || inner.contains(&key);
            assert_eq!(result.err(), collides.then_some(KvError::DuplicateKey));
        }
    }
}

#[test]
fn a_conflict_reports_the_version_without_the_value() {
    let mut member = Member::default();
    for (version, current) in [(1, Some(0)), (0, None), (0, Some(1)), (1, None), (3, Some(2))] {
        let answer = member.propose(&Request::Txn(PutRequest::new("a", "x").if_version(version)));
        let Ok(Response::Txn(answer)) = answer else { panic!("{answer:?}") };
        assert_eq!(answer.conflict(), current.map(|current| Conflict { current }));
        if let ResponseOp::Range(found) = &answer.responses[0] {
            assert!(found.kvs.iter().all(|kv| kv.value.is_empty()));
        }
    }
}

#[test]
fn a_history_ends_at_its_limit_or_at_the_creation_of_the_key() {
    let mut member = Member::default();
    member.apply(["a", "b", "a", "a"].map(|key| put(key).encode()));
    for (top, expected) in [(0, vec![]), (2, vec![5, 4]), (9, vec![5, 4, 2])] {
        let read = |request: RangeRequest| {
            assert_ne!(request.revision, 1, "nothing precedes the first version");
            ready(range(&member, request).map(|mut it| it.kvs.pop()))
        };
        let found =
            pin!(history("a".into(), top, read)).poll(&mut Context::from_waker(Waker::noop()));
        let Poll::Ready(Ok(found)) = found else { panic!("{found:?}") };
        assert_eq!(Vec::from_iter(found.iter().map(|it| it.mod_revision)), expected);
    }
}
