//! Checks [`decide`] on all its inputs.

use super::{Action::*, Certificate::*, *};
use alloc::vec::Vec;

type Decide = fn(&Caller, Action, &Cluster) -> Result<(), Denial>;
type Invariant = fn(Decide, &Caller, Action, &Cluster) -> bool;

const BOTH: [bool; 2] = [false, true];
const LOGINS: [Login; 4] = [Login::Disabled, Login::Unknown, Login::Root, Login::Other];

fn callers() -> Vec<Caller> {
    let nodes = [Membership::Removed, Membership::New, Membership::Member, Membership::Own];
    let certificates = nodes.map(Node).into_iter().chain([Initial, Root, Application]).map(Some);
    let mut all = Vec::new();
    for certificate in certificates.chain([None]) {
        for role in [None, Some(Role::ReadOnly), Some(Role::Administrator)] {
            for (has_token, is_local) in BOTH.into_iter().flat_map(|a| BOTH.map(|b| (a, b))) {
                all.extend(LOGINS.map(|login| Caller {
                    certificate,
                    role,
                    has_token,
                    is_local,
                    login,
                }));
            }
        }
    }
    all
}

fn clusters() -> impl Iterator<Item = Cluster> {
    [Mode::Open, Mode::Authenticated, Mode::Closed].into_iter().flat_map(|mode| {
        (0..16).map(move |bits| {
            let [awaits_catalog, has_tenants, has_token, is_like_etcd] =
                [1, 2, 4, 8].map(|bit| bits & bit > 0);
            Cluster { mode, awaits_catalog, has_tenants, has_token, is_like_etcd }
        })
    })
}

fn is_administrator(it: &Caller) -> bool {
    it.has_token
        || it.role == Some(Role::Administrator)
        || matches!(it.certificate, Some(Node(Membership::Member | Membership::Own)))
}

fn needs_operator(action: Action) -> bool {
    matches!(action, Administer | Entrust | Approve)
}

/// `docs/verify/invariants.md` has them in words.
const INVARIANTS: [(&str, Invariant); 9] = [
    ("I-A1", |decide, caller, action, cluster| {
        let is_private = matches!(action, Use(group) if group != Group::Public);
        cluster.mode != Mode::Closed
            || !(needs_operator(action) || is_private)
            || is_administrator(caller)
            || decide(caller, action, cluster).is_err()
    }),
    ("I-A2", |decide, caller, action, cluster| {
        cluster.mode != Mode::Closed
            || LOGINS.iter().all(|&login| {
                decide(&Caller { login, ..*caller }, action, cluster)
                    == decide(caller, action, cluster)
            })
    }),
    ("I-A3", |decide, caller, action, cluster| {
        let is_initial = *caller
            == Caller { certificate: Some(Initial), login: caller.login, ..Caller::ANONYMOUS }
            && cluster.mode != Mode::Closed
            && !(cluster.is_like_etcd || cluster.has_token);
        action == Approve
            || !(is_administrator(caller) || is_initial)
            || decide(caller, action, cluster).is_ok()
    }),
    ("I-A4", |decide, caller, action, cluster| {
        let is_limited = caller.role == Some(Role::ReadOnly)
            || matches!(caller.certificate, Some(Node(Membership::Removed | Membership::New)));
        !is_limited
            || is_administrator(caller)
            || !needs_operator(action)
            || decide(caller, action, cluster).is_err()
    }),
    ("I-A5", |decide, caller, action, cluster| {
        let could_be_tenant = *caller == Caller { login: caller.login, ..Caller::ANONYMOUS };
        let could_be_application = *caller
            == Caller { certificate: Some(Application), login: caller.login, ..Caller::ANONYMOUS };
        let is_forbidden = match action {
            Entrust => could_be_tenant || could_be_application,
            Status => could_be_tenant && cluster.has_tenants,
            Join | Administer | Approve => {
                (could_be_tenant || could_be_application) && cluster.has_tenants
            }
            Probe | Use(_) => false,
        };
        !is_forbidden || decide(caller, action, cluster).is_err()
    }),
    ("I-A6", |decide, caller, action, cluster| {
        let could_be_member = matches!(caller.certificate, None | Some(Node(Membership::Member)))
            && !(caller.has_token || caller.is_local);
        action != Approve || !could_be_member || decide(caller, action, cluster).is_err()
    }),
    ("I-A7", |decide, caller, action, cluster| {
        let closed = Cluster { mode: Mode::Closed, awaits_catalog: false, ..*cluster };
        !cluster.awaits_catalog
            || caller.is_insider()
            || action == Status
            || decide(caller, action, cluster)
                == decide(caller, action, &closed).or(Err(Denial::NoCatalog))
    }),
    ("I-A8", |decide, caller, action, cluster| {
        let is_anybody = caller.login != Login::Root
            && *caller == Caller { login: caller.login, ..Caller::ANONYMOUS };
        let is_guarded =
            needs_operator(action) || (action == Use(Group::Keys) && cluster.mode != Mode::Open);
        !(is_anybody && is_guarded) || decide(caller, action, cluster).is_err()
    }),
    ("I-A9", |decide, caller, action, cluster| {
        let without_users = decide(&Caller { login: Login::Other, ..*caller }, action, cluster);
        let without_anything = decide(&Caller::ANONYMOUS, action, cluster);
        without_users.or(without_anything).is_err() || decide(caller, action, cluster).is_ok()
    }),
];

fn violated(decide: Decide) -> Vec<&'static str> {
    let groups = [Group::Public, Group::Default, Group::Keys, Group::Other];
    let actions =
        groups.map(Use).into_iter().chain([Probe, Status, Join, Administer, Entrust, Approve]);
    let (actions, callers) = (Vec::from_iter(actions), callers());
    let holds = |invariant: Invariant| {
        clusters().all(|cluster| {
            callers
                .iter()
                .all(|caller| actions.iter().all(|it| invariant(decide, caller, *it, &cluster)))
        })
    };
    INVARIANTS.into_iter().filter(|it| !holds(it.1)).map(|it| it.0).collect()
}

#[test]
fn all_invariants_hold_for_all_inputs() {
    assert_eq!(violated(decide), [""; 0]);
}

#[test]
fn each_invariant_finds_its_mutant() {
    fn when(
        applies: bool,
        (caller, action, cluster): (&Caller, Action, &Cluster),
    ) -> Result<(), Denial> {
        if applies { Ok(()) } else { decide(caller, action, cluster) }
    }
    let mutants: [(&str, Decide); 9] = [
        // The default group is never private.
        ("I-A1", |who, what, it| when(what == Use(Group::Default), (who, what, it))),
        // Its root reads the status of a closed cluster.
        ("I-A2", |who, what, it| when(who.login == Login::Root && what == Status, (who, what, it))),
        // Enabled authentication takes the rights of the initial certificate.
        ("I-A3", |who, what, it| decide(who, what, &Cluster { is_like_etcd: true, ..*it })),
        // Any node's certificate counts.
        ("I-A4", |who, what, it| when(matches!(who.certificate, Some(Node(_))), (who, what, it))),
        // Whoever is an operator now may list operators.
        ("I-A5", |who, what, it| decide(who, if what == Entrust { Administer } else { what }, it)),
        // Any administrator approves.
        ("I-A6", |who, what, it| decide(who, if what == Approve { Administer } else { what }, it)),
        // A node without the catalog goes by its configuration.
        ("I-A7", |who, what, it| decide(who, what, &Cluster { awaits_catalog: false, ..*it })),
        // Authentication protects only the default group.
        ("I-A8", |who, what, it| {
            when(matches!(what, Use(_)) && it.mode == Mode::Authenticated, (who, what, it))
        }),
        // A node refuses whatever it would have to ask the users about.
        ("I-A9", |who, what, it| match who.login {
            Login::Unknown => Err(Denial::UsersUnknown),
            _ => decide(who, what, it),
        }),
    ];
    for (invariant, mutant) in mutants {
        assert!(violated(mutant).contains(&invariant), "{invariant}");
    }
}

#[test]
fn a_node_is_a_member_while_the_catalog_lists_it() {
    use crate::cluster::{Node, Record};
    let node = |id, state| Record::Node(NodeId(id), Node { state, ..Node::default() });
    let intent = Intent::from_iter([node(2, NodeState::Draining), node(3, NodeState::Removed)]);
    let of = |intent| [1, 2, 3, 4].map(|it| Membership::of(NodeId(it), NodeId(1), intent));
    let [own, member] = [Membership::Own, Membership::Member];
    assert_eq!(of(Some(&intent)), [own, member, Membership::Removed, Membership::New]);
    assert_eq!(of(None), [own, member, member, member]);
}
