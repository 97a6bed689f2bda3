//! User management, permissions, and the users that release 0.4 copied between groups.

use crate::{
    auth::{ask, auth, login, member, put, users},
    member::Member,
    nodes::{grant, leased},
    requests::txn,
};
use roadstead_base::state_machine::StateMachine;
use roadstead_kv::{AuthError::*, AuthRequest::*, *};
use std::time::Duration;

pub(crate) const COPY: Origin = Origin::Copy(Decider { group: 1, nonce: 2 });

/// Only the root user. Authentication is enabled if there is a key.
pub(crate) fn root(password: &str, revision: u64, key: Option<u8>) -> Box<Users> {
    let root = (ROOT.into(), Some(password.into()), vec![ROOT.into()]);
    restore::users(vec![root], vec![], revision, key.map(|it| [it; 32])).unwrap()
}

pub(crate) fn version(member: &Member) -> UsersVersion {
    member.node_query(&NodeRequest::UsersVersion)
}

pub(crate) fn with_users(users: Box<Users>, origin: Origin, has_private_key: bool) -> Member {
    let (mut member, provenance) = (Member::default(), Provenance { origin, has_private_key });
    let seen = UsersVersion::default();
    assert!(member.node_command::<bool>(&NodeRequest::ReplaceUsers { seen, provenance, users }));
    member
}

fn permission(access: Access, key: &'static str) -> Permission {
    Permission { access, key: key.into(), range_end: "".into() }
}

#[test]
fn only_a_change_advances_the_revision() {
    let add = |name: &str| AddUser { name: name.into(), password: None };
    let grant = |user: &str, role: &str| GrantRole { user: user.into(), role: role.into() };
    let revoke = |user: &str, role: &str| RevokeRole { user: user.into(), role: role.into() };
    let close = || RevokePermission { role: "a".into(), key: "a".into(), range_end: "b".into() };
    let mut member = member();
    for (request, expected) in [
        (Install(root("other", version(&member).revision, None)), Ok(0)),
        (Enable { secret: [1; 32] }, Ok(0)),
        (add(""), Err(NoUserName)),
        (add("ann"), Err(UserExists)),
        (add("bob"), Ok(1)),
        (SetPassword { name: "bob".into(), password: "x".into() }, Ok(1)),
        (Login("bob".into()), Err(NoPassword)),
        (Login("eve".into()), Err(Failed)),
        (AddRole(String::new()), Err(NoRoleName)),
        (AddRole("a".into()), Err(RoleExists)),
        (grant("eve", "b"), Err(UserNotFound)),
        (grant("ann", "b"), Err(RoleNotFound)),
        (grant("ann", "a"), Ok(0)),
        (revoke("ann", ROOT), Err(RoleNotGranted)),
        (revoke(ROOT, "a"), Err(RoleNotGranted)),
        (revoke(ROOT, ROOT), Err(InvalidManagement)),
        (DeleteUser(ROOT.into()), Err(InvalidManagement)),
        (DeleteRole(ROOT.into()), Err(InvalidManagement)),
        (close(), Ok(1)),
        (close(), Err(PermissionNotGranted)),
        (DeleteRole("a".into()), Ok(1)),
        (revoke("ann", "a"), Err(RoleNotGranted)),
        (Disable, Ok(1)),
        (Disable, Ok(0)),
        (Login("ann".into()), Err(NotEnabled)),
        (revoke(ROOT, ROOT), Ok(1)),
        (Enable { secret: [1; 32] }, Err(NoRootRole)),
        (DeleteUser(ROOT.into()), Ok(1)),
        (Enable { secret: [1; 32] }, Err(NoRootUser)),
    ] {
        let before = version(&member);
        let steps =
            auth(&mut member, request.clone()).map(|it| it.users_revision - before.revision);
        assert_eq!(steps, expected.map_err(KvError::Auth), "{request:?}");
        assert_eq!(version(&member).stamp() != before.stamp(), steps == Ok(1), "{request:?}");
    }
}

#[test]
fn imported_accounts_are_listed_and_exported() {
    let accounts = vec![("ann".to_owned(), Some("hash".to_owned()), vec!["a".to_owned()])];
    let permissions = vec![permission(Access::Read, "k")];
    let roles = vec![("a".to_owned(), permissions.clone()), ("b".to_owned(), vec![])];
    let imported = restore::users(accounts.clone(), roles.clone(), 5, Some([1; 32])).unwrap();
    let mut member = with_users(imported.clone(), COPY, true);
    let empty =
        || AuthResponse { revision: 1, enabled: true, users_revision: 5, ..Default::default() };
    for (request, expected) in [
        (ListUsers, AuthResponse { names: vec!["ann".into()], ..empty() }),
        (ListRoles, AuthResponse { names: vec!["a".into(), "b".into()], ..empty() }),
        (GetUser("ann".into()), AuthResponse { names: vec!["a".into()], ..empty() }),
        (GetRole("a".into()), AuthResponse { permissions, ..empty() }),
        (Read { newer_than: 4 }, AuthResponse { users: Some(imported.clone()), ..empty() }),
        (Read { newer_than: 5 }, empty()),
    ] {
        assert_eq!(auth(&mut member, request.clone()).unwrap(), expected);
        let query = Request::Auth(request).encode_for(&Asker::Node);
        assert_eq!(member.query_bytes(&query), Ok(Response::Auth(expected)));
    }
    let exported = roadstead_kv::accounts(*imported);
    assert_eq!((exported.is_enabled, exported.users, exported.roles), (true, accounts, roles));
}

#[test]
fn each_kind_of_credential_identifies_its_user() {
    let mut member = with_users(root("hash", 5, Some(1)), Origin::Own, true);
    let jwt = |revision| Asker::Jwt { user: ROOT.to_owned(), revision };
    for (asker, name, error) in [
        (login(&mut member, ROOT), Some(ROOT), None),
        (jwt(4), Some(ROOT), Some(InvalidToken)),
        (jwt(5), Some(ROOT), None),
        (jwt(6), Some(ROOT), None),
        (Asker::Certificate(ROOT.into()), Some(ROOT), None),
        (Asker::Certificate("eve".into()), Some("eve"), Some(Denied)),
        (Asker::Certificate(String::new()), Some(""), Some(NoUserName)),
        (Asker::Node, None, None),
    ] {
        assert_eq!(asker.claimed_user().as_deref(), name);
        assert_eq!(
            ask(&mut member, &asker, &put("a")).err(),
            error.map(KvError::Auth),
            "{asker:?}"
        );
    }
}

#[test]
fn each_request_needs_its_kind_of_access() {
    let delete = |prev_kv| DeleteRangeRequest { prev_kv, ..DeleteRangeRequest::key("k") };
    // The kinds of access to the key that suffice: none, read, write, both.
    for (request, allowed) in [
        (Request::Range(RangeRequest::key("k")), "rb"),
        (Request::Range(RangeRequest::prefix("k")), ""),
        (put("k"), "wb"),
        (leased("own", 1), "wb"),
        (Request::Put(PutRequest { prev_kv: true, ..PutRequest::new("k", "") }), "b"),
        (Request::DeleteRange(delete(false)), "wb"),
        (txn(vec![RequestOp::DeleteRange(delete(true))]), "b"),
        (txn(vec![RequestOp::Txn(PutRequest::new("k", "").if_version(9))]), "b"),
        (Request::Lease(LeaseRequest::MayRevoke { id: 1 }), "wb"),
        (Request::Lease(LeaseRequest::Renew { ids: vec![1] }), "wb"),
        (Request::Lease(LeaseRequest::Get { id: 1, keys: true }), "rb"),
        (Request::Lease(LeaseRequest::Get { id: 1, keys: false }), "nrwb"),
        (Request::Lease(LeaseRequest::List), "rb"),
        (Request::Sweep, ""),
        (Request::Auth(GetUser("ann".into())), "nrwb"),
        (Request::Auth(GetUser(ROOT.into())), ""),
        (Request::Auth(GetRole("a".into())), "nrwb"),
        (Request::Auth(GetRole(ROOT.into())), ""),
    ] {
        let kinds = [None, Some(Access::Read), Some(Access::Write), Some(Access::ReadWrite)];
        for (access, letter) in kinds.into_iter().zip("nrwb".chars()) {
            let mut role = vec![permission(Access::Write, "own")];
            role.extend(access.map(|it| permission(it, "k")));
            let ann = ("ann".into(), None, vec!["a".into()]);
            let users = restore::users(vec![ann], vec![("a".into(), role)], 1, Some([1; 32]));
            let mut member = with_users(users.unwrap(), COPY, true);
            member.apply([grant(1), leased("k", 1)].map(|it| it.encode_for(&Asker::Node)));
            let error = ask(&mut member, &Asker::Certificate("ann".into()), &request).err();
            assert_eq!(
                error,
                (!allowed.contains(letter)).then_some(Denied.into()),
                "{request:?} {letter}"
            );
        }
    }
}

#[test]
fn users_that_0_4_has_copied_become_the_groups_own() {
    let copied = root("hash", 5, Some(1));
    let mut member = with_users(copied.clone(), COPY, true);
    member.reopen();
    assert!(member.machine.has_background_work());
    let takeover = member.time_passed(Duration::ZERO);
    member.apply(takeover);
    member.reopen();
    assert!(!member.machine.has_background_work());
    assert_eq!(users(&mut member), copied);
    assert_eq!(version(&member).provenance, Some(Provenance::own(false)));
    assert!(version(&member).needs_key(), "the other groups know this one");
    let root = login(&mut member, ROOT);
    ask(&mut member, &root, &Request::Auth(AddRole("a".into()))).unwrap();
}

#[test]
fn a_copy_is_replaced_only_by_a_node_that_has_seen_it() {
    let (old, new) = (root("old", 5, None), root("new", 2, None));
    let mut member = with_users(old.clone(), COPY, true);
    member.reopen();
    assert_eq!(version(&member).provenance.unwrap().origin, COPY);
    assert_eq!(member.propose(&Request::Auth(AddRole("a".into()))), Err(NodesOnly.into()));
    auth(&mut member, Install(root("backup", 9, None))).unwrap();
    let provenance = version(&member).provenance.unwrap();
    for (seen, expected) in [(UsersVersion::default(), &old), (version(&member), &new)] {
        let replace = NodeRequest::ReplaceUsers { seen, provenance, users: new.clone() };
        assert_eq!(member.node_command::<bool>(&replace), *expected == new);
        assert_eq!(users(&mut member), *expected);
    }
}

#[test]
fn a_key_is_private_only_if_it_was_made_here() {
    let mut member = with_users(root("hash", 1, None), Origin::Own, false);
    for (request, is_private) in [
        (Enable { secret: [1; 32] }, true),
        (AddRole("a".into()), true),
        (Install(root("hash", 9, Some(2))), false),
    ] {
        auth(&mut member, request).unwrap();
        assert_eq!(version(&member).provenance.unwrap().has_private_key, is_private);
    }
}
