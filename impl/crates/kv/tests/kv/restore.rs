//! Stored records as backups see them, and the revisions and users after a restore.

use crate::{
    auth::{put, users},
    member::{Member, Store},
    nodes::{grant, leased},
    requests::range,
    users::{COPY, root, version, with_users},
};
use roadstead_base::state_machine::{Command, StateMachine};
use roadstead_kv::{export::Record, restore::Opening, *};
use roadstead_spec::EntryId;

/// The current revision and the compact revision.
fn revisions(member: &Member) -> (i64, i64) {
    match member.query(&Request::HashKv(HashKvRequest::default())) {
        Ok(Response::HashKv(it)) => (it.revision, it.compact_revision),
        other => panic!("{other:?}"),
    }
}

#[test]
fn only_plausible_items_are_restored() {
    for (key, create_revision, mod_revision, version, is_sound) in [
        ("a", 1, 5, 5, true),
        ("a", 5, 5, 1, true),
        ("", 5, 5, 1, false),
        ("a", 0, 5, 1, false),
        ("a", 6, 5, 1, false),
        ("a", 5, 5, 0, false),
        ("a", 5, 5, 6, false),
        ("a", 5, i64::MAX / 2 - 1, 1, true),
        ("a", 5, i64::MAX / 2, 1, false),
    ] {
        let kv = KeyValue {
            key: key.into(),
            create_revision,
            mod_revision,
            version,
            value: "x".into(),
            lease: 7,
        };
        let mut member = Member::default();
        member.store.0.extend(restore::item(&kv, 3, false));
        member.store.0.extend([restore::lease(7, 9)]);
        member.reopen();
        let found = range(&member, RangeRequest::prefix("")).unwrap().kvs;
        assert_eq!(found, Vec::from_iter(is_sound.then_some(kv)));
        member.propose(&Request::Lease(LeaseRequest::Revoke { id: 7 })).unwrap();
        assert!(range(&member, RangeRequest::prefix("")).unwrap().kvs.is_empty());
    }
}

#[test]
fn every_stored_record_is_decoded_and_only_data_is_restored() {
    let accounts = root("hash", 3, None);
    let mut member = with_users(accounts.clone(), COPY, true);
    let delete = Request::DeleteRange(DeleteRangeRequest::key("a"));
    member.apply([grant(7), leased("a", 7), delete].map(|it| it.encode()));
    member.apply([Opening { revision: 9, compacted: 2, ..Opening::default() }.command()]);
    let deleted = KeyValue { key: &b"a"[..], mod_revision: 3, ..KeyValue::default() };
    let kv = KeyValue {
        create_revision: 2,
        mod_revision: 2,
        version: 1,
        value: &b"value"[..],
        lease: 7,
        ..deleted
    };
    let expected = [
        (Record::Users(accounts.clone()), false),
        (Record::Compaction { revision: 2, is_pending: true }, true),
        (Record::Local, false),
        (Record::Lease { id: 7, ttl: 2 }, true),
        (Record::Revision(9), true),
        (Record::Change { kv, sub: 0, is_deletion: false }, true),
        (Record::Change { kv: deleted, sub: 0, is_deletion: true }, true),
    ];
    let mut opening = Opening::default();
    let found = Vec::from_iter(member.store.0.iter().map(|(key, value)| {
        let is_restored = opening.filter(key, value).unwrap();
        assert_ne!(member.machine.outlasts_restore(key), is_restored);
        (Record::decode(key, value).unwrap(), is_restored)
    }));
    assert_eq!(format!("{found:?}"), format!("{expected:?}"));
    assert_eq!(opening.users, Some(accounts));
}

#[test]
fn online_and_offline_restores_raise_revisions_alike() {
    for (revision, compacted, bump, expected) in [
        (0, 0, 0, (4, 2)),
        (4, 2, 0, (4, 2)),
        (3, 1, 0, (4, 2)),
        (9, 3, 0, (9, 3)),
        (0, 9, 0, (4, 4)),
        (0, 0, 1, (5, 5)),
        (9, 3, 10, (19, 19)),
        (0, 0, i64::MAX, (i64::MAX / 2, i64::MAX / 2)),
    ] {
        let mut member = with_users(root("hash", 1, None), COPY, true);
        let compact = Request::Compact(CompactRequest { revision: 2 });
        member.apply([put("a"), put("b"), put("c"), compact].map(|it| it.encode()));
        let (mut loader, mut store, mut answers) =
            (Loader::default(), member.store.clone(), vec![]);
        loader.open(&store).unwrap();
        assert_eq!(loader.changes(&store).unwrap(), 3);
        let users = (bump == 1).then(|| root("backup", 1, None));
        let payload = Opening { users, revision, compacted, bump }.command();
        let command = Command { id: EntryId::default(), payload: payload.clone(), awaited: true };
        loader.apply(&[command], &mut store, &mut answers).unwrap();
        assert!(loader.query(&NodeRequest::Size.encode(), &store).is_err());
        assert_eq!(store == member.store, expected == (4, 2), "only a change is written");
        assert_eq!((member.apply([payload]), &member.store), (answers, &store));
        member.reopen();
        assert_eq!(revisions(&member), expected);
    }
    let (mut loader, store) = (Loader::default(), Store([restore::lease(1, 9)].into()));
    loader.open(&store).unwrap();
    assert_eq!(loader.changes(&store).unwrap(), 1, "a group with a lease is not empty");
}

#[test]
fn a_backup_neither_disables_authentication_nor_replaces_an_enabled_copy() {
    for (origin, ours, theirs, is_replaced) in [
        (Origin::Own, None, None, true),
        (Origin::Own, Some(1), Some(2), true),
        (Origin::Own, Some(1), None, false),
        (COPY, None, Some(2), true),
        (COPY, Some(1), Some(2), false),
    ] {
        let (ours, theirs) = (root("ours", 5, ours), root("theirs", 2, theirs));
        let mut member = with_users(ours.clone(), origin, true);
        member.apply([Opening { users: Some(theirs.clone()), ..Opening::default() }.command()]);
        assert_eq!(users(&mut member), if is_replaced { theirs } else { ours });
        assert_eq!(
            version(&member).provenance,
            Some(Provenance { origin, has_private_key: !is_replaced })
        );
    }
}

#[test]
fn an_in_place_restore_continues_after_the_sealed_revisions() {
    let mut old = with_users(root("old", 5, None), Origin::Own, true);
    old.apply([put("a").encode(), put("b").encode()]);
    let seal = old.machine.seal_for_restore(&mut old.store, true);
    for (users, origin, is_private, expected) in [
        (root("old", 5, None), Origin::Own, true, (5, true)),
        (root("new", 2, Some(1)), Origin::Own, true, (6, false)),
        (root("new", 9, Some(1)), Origin::Own, false, (9, false)),
        (root("new", 2, Some(1)), COPY, true, (2, true)),
        (root("new", 2, Some(1)), COPY, false, (6, false)),
        (root("new", 2, None), COPY, true, (6, false)),
    ] {
        let mut new = with_users(users, origin, is_private);
        assert!(new.machine.resume_after_restore(b"", &mut new.store).is_err());
        new.machine.resume_after_restore(&seal, &mut new.store).unwrap();
        let version = version(&new);
        assert_eq!((version.revision, version.provenance.unwrap().has_private_key), expected);
        assert!(version.enabled || revisions(&new) == (5, 5), "a watch at revision 4 must fail");
    }
}

#[test]
fn an_undo_brings_back_the_sealed_users() {
    for (key, expected_key) in [(Some(1), 1), (None, 2)] {
        let mut member = with_users(root("old", 5, key), Origin::Own, true);
        member.machine.seal_for_restore(&mut member.store, true);
        member.apply([
            Opening { users: Some(root("new", 8, Some(2))), ..Opening::default() }.command()
        ]);
        let seal = member.machine.seal_for_restore(&mut Store::default(), true);
        member.machine.resume_after_restore(&seal, &mut member.store).unwrap();
        let users = users(&mut member);
        assert_eq!((users.revision(), version(&member).enabled), (9, key.is_some()));
        let old = root("old", 5, key).with_secret([expected_key; 32]);
        assert_eq!(*users, (6..9).fold(old, |it, _| it.with_secret([expected_key; 32])));
        assert_eq!(accounts(*users).users[0].1.as_deref(), Some("old"));
    }
}

#[test]
fn a_closed_group_answers_only_queries_about_users() {
    let member = with_users(root("hash", 5, None), COPY, true);
    let query = |it: &Request| Kv::default().query_users(&it.encode(), &member.store).unwrap();
    let list = Request::Auth(AuthRequest::ListUsers);
    assert_eq!(query(&list), Response::encode(&member.query(&list)));
    assert!(query(&Request::Range(RangeRequest::key("a"))).is_empty());
}

#[test]
fn an_undo_keeps_the_history_but_not_the_revisions_of_the_restored_data() {
    for keeps_history in [true, false] {
        let mut member = with_users(root("old", 5, None), Origin::Own, true);
        member.apply([put("a").encode(), put("b").encode()]);
        member.machine.seal_for_restore(&mut member.store, keeps_history);
        let mut restored = with_users(root("old", 5, None), Origin::Own, true);
        restored.apply(["1", "2", "3", "4", "5"].map(|key| put(key).encode()));
        let seal = restored.machine.seal_for_restore(&mut restored.store, keeps_history);
        member.machine.resume_after_restore(&seal, &mut member.store).unwrap();
        member.apply([put("c").encode()]);
        member.machine.open(&member.store).unwrap();

        let is_readable = |revision| {
            member
                .query(&Request::Range(RangeRequest { revision, ..RangeRequest::key("a") }))
                .is_ok()
        };
        let readable = Vec::from_iter((1..=10).filter(|it| is_readable(*it)));
        assert_eq!(readable, if keeps_history { vec![1, 2, 3, 8, 9] } else { vec![8, 9] });
        let page = |from| {
            let all = ChangesRequest { key: "a".into(), ..ChangesRequest::following(from, false) };
            let Ok(Response::Changes(it)) = member.query(&Request::Changes(all)) else { panic!() };
            (it.changes.len(), it.through, it.compact_revision)
        };
        assert_eq!(page(2), if keeps_history { (2, 3, 0) } else { (0, 0, 8) });
        assert_eq!([4, 7, 8].map(page), [(0, 0, 8), (0, 0, 8), (1, 9, 0)]);
    }
}
