//! Users: who may do what, checked when it is done. What clients see is compared with etcd
//! elsewhere (`tests/etcd/auth.rs`).

use crate::member::Member;
use roadstead_base::state_machine::StateMachine;
use roadstead_kv::*;
use std::time::Duration;

/// Asks as somebody.
pub(crate) fn ask(member: &mut Member, asker: &Asker, request: &Request) -> Answer {
    decode(&member.apply([request.encode_for(asker)])[0]).unwrap()
}

pub(crate) fn auth(member: &mut Member, request: AuthRequest) -> Result<AuthResponse, KvError> {
    match ask(member, &Asker::Node, &Request::Auth(request))? {
        Response::Auth(answer) => Ok(answer),
        other => panic!("{other:?}"),
    }
}

pub(crate) fn users(member: &mut Member) -> Box<Users> {
    auth(member, AuthRequest::Read { newer_than: 0 }).unwrap().users.unwrap()
}

/// A member with the users root and ann, who may set what begins with `a`.
pub(crate) fn member() -> Member {
    let mut member = Member::default();
    let (key, range_end) = ("a".into(), "b".into());
    let permission = Permission { access: Access::Write, key, range_end };
    for request in [
        AuthRequest::AddUser { name: ROOT.to_owned(), password: Some("hash".to_owned()) },
        AuthRequest::GrantRole { user: ROOT.to_owned(), role: ROOT.to_owned() },
        AuthRequest::AddUser { name: "ann".to_owned(), password: Some("hash".to_owned()) },
        AuthRequest::AddRole("a".to_owned()),
        AuthRequest::GrantPermission { role: "a".to_owned(), permission },
        AuthRequest::GrantRole { user: "ann".to_owned(), role: "a".to_owned() },
        AuthRequest::Enable { secret: [7; 32] },
    ] {
        auth(&mut member, request).unwrap();
    }
    member
}

pub(crate) fn login(member: &mut Member, name: &str) -> Asker {
    Asker::Token(auth(member, AuthRequest::Login(name.to_owned())).unwrap().login.unwrap().token)
}

pub(crate) fn put(key: &str) -> Request {
    Request::Put(PutRequest::new(key.to_owned(), ""))
}

/// Goal: a request that was allowed when it was sent and is not when it is applied changes nothing.
#[test]
fn permission_is_that_of_the_moment() {
    let mut member = member();
    let ann = login(&mut member, "ann");
    ask(&mut member, &ann, &put("a1")).unwrap();
    let refused = Err(KvError::Auth(AuthError::Denied));
    assert_eq!(ask(&mut member, &ann, &put("b")), refused);
    let revoke = AuthRequest::RevokeRole { user: "ann".to_owned(), role: "a".to_owned() };
    let commands = [Request::Auth(revoke).encode_for(&Asker::Node), put("a2").encode_for(&ann)];
    let answers = member.apply(commands);
    assert_eq!(decode::<Answer>(&answers[1]).unwrap(), refused);
    member.reopen();
    assert_eq!(ask(&mut member, &ann, &put("a3")), refused);
    assert_eq!(member.propose(&put("a4")), Err(KvError::Auth(AuthError::NoUserName)));
}

#[test]
fn tokens_end_with_what_they_were_given_for() {
    let mut member = member();
    let invalid = Err(KvError::Auth(AuthError::InvalidToken));
    let first = login(&mut member, "ann");
    let (name, password) = ("ann".to_owned(), "other".to_owned());
    auth(&mut member, AuthRequest::SetPassword { name, password }).unwrap();
    assert_eq!(ask(&mut member, &first, &put("a")), invalid);
    let second = login(&mut member, "ann");
    ask(&mut member, &second, &put("a")).unwrap();
    auth(&mut member, AuthRequest::DeleteUser("ann".to_owned())).unwrap();
    assert_eq!(ask(&mut member, &second, &put("a")), invalid);
    auth(&mut member, AuthRequest::AddUser { name: "ann".to_owned(), password: None }).unwrap();
    assert_eq!(ask(&mut member, &second, &put("a")), invalid, "another ann");
    let root = login(&mut member, ROOT);
    ask(&mut member, &root, &put("a")).unwrap();
    auth(&mut member, AuthRequest::Disable).unwrap();
    member.propose(&put("a")).unwrap();
    auth(&mut member, AuthRequest::Enable { secret: [8; 32] }).unwrap();
    assert_eq!(ask(&mut member, &root, &put("a")), invalid);
}

/// Goal: installed users never go back in time, and come from nodes only.
#[test]
fn only_newer_users_are_installed() {
    let (mut first, mut second) = (member(), Member::default());
    let older = users(&mut first);
    auth(&mut first, AuthRequest::DeleteUser("ann".to_owned())).unwrap();
    let newer = users(&mut first);
    assert!(newer.revision() > older.revision());
    for install in [&newer, &older] {
        auth(&mut second, AuthRequest::Install(install.clone())).unwrap();
        assert_eq!(users(&mut second), newer);
    }
    for request in [
        AuthRequest::Install(older),
        AuthRequest::Read { newer_than: 0 },
        AuthRequest::Login(ROOT.to_owned()),
    ] {
        let refused = Err(KvError::Auth(AuthError::NodesOnly));
        let root = login(&mut second, ROOT);
        assert_eq!(ask(&mut second, &root, &Request::Auth(request.clone())), refused);
        assert_eq!(Member::default().propose(&Request::Auth(request)), refused);
    }
}

/// Goal: a log of release 0.2 gives the state that it gave there, while queries are checked by
/// today's rules.
#[test]
fn stricter_rules_leave_old_logs_alone() {
    let mut member = member();
    let (ann, root) = (login(&mut member, "ann"), login(&mut member, ROOT));
    ask(&mut member, &root, &Request::Lease(LeaseRequest::Grant { id: 7, ttl: 60 })).unwrap();
    let leased = Request::Put(PutRequest { lease: 7, ..PutRequest::new("b", "") });
    ask(&mut member, &root, &leased).unwrap();
    for request in [
        Request::Compact(CompactRequest { revision: 2 }),
        Request::Lease(LeaseRequest::Renew { ids: vec![7] }),
        Request::Lease(LeaseRequest::List),
    ] {
        let refused = member.query_bytes(&request.encode_for(&ann));
        assert_eq!(refused, Err(KvError::Auth(AuthError::Denied)), "{request:?}");
        ask(&mut member, &ann, &request).unwrap();
    }
}

#[test]
fn a_lenient_group_proposes_its_upgrade_and_keeps_its_users() {
    let mut member = member();
    let (ann, before) = (login(&mut member, "ann"), users(&mut member));
    assert!(member.machine.waits_for_time());
    let upgrade = member.time_passed(Duration::ZERO);
    member.apply(upgrade);
    assert_eq!(ask(&mut member, &ann, &Request::Sweep), Err(KvError::Auth(AuthError::Denied)));
    assert_eq!(users(&mut member), before);
    assert!(!member.machine.waits_for_time());
}

#[test]
fn whatever_may_bring_users_has_a_prelude_that_changes_only_a_new_group() {
    let prelude = |command: &[u8]| Kv::default().prelude()(command, false);
    let add = Request::Auth(AuthRequest::AddRole("a".to_owned()));
    let import = |users| Request::Import(ImportRequest { users, ..Default::default() }).encode();
    for command in [
        add.encode(),
        add.encode_for(&Asker::Node),
        [&[1, 0x7f], &add.encode()[1..]].concat().into(),
        import(Some(Box::default())),
    ] {
        let (mut new, mut used) = (Member::default(), member());
        new.apply(prelude(&command));
        assert!(new.node_query::<UsersVersion>(&NodeRequest::UsersVersion).provenance.is_some());
        let before = used.store.0.clone();
        used.apply(prelude(&command));
        assert_eq!(used.store.0, before);
    }
    assert_eq!([put("a").encode(), import(None)].map(|it| prelude(&it)), [None, None]);
}

#[test]
fn users_and_roles_are_bounded() {
    let mut member = Member::default();
    let name = |number: usize| format!("{number:0>50000}");
    let mut add = |number| auth(&mut member, AuthRequest::AddRole(name(number))).err();
    assert_eq!((0..30).find_map(&mut add), Some(KvError::Auth(AuthError::TooMany)));
    auth(&mut member, AuthRequest::DeleteRole(name(0))).unwrap();
}
