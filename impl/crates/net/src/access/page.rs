//! Renders the access table as Markdown.

use super::{METHODS, ROUTES, Rule, Senders, is_for_tenants, senders};
use crate::tls::{Demands, Protection};
use roadstead_spec::{
    access::{Action, Caller, Certificate, Cluster, Group, Login, Membership, Mode, Role, decide},
    wire::MessageType,
};

/// Each rule with its name, and what it asks of a group's users if they are enabled.
const RULES: [(Rule, &str, &str); 13] = [
    (Rule::Probe, "probe", ""),
    (Rule::Discovery, "discovery", ""),
    (Rule::Status, "status", ""),
    (Rule::Join, "join", ""),
    (Rule::Operator, "operator", ""),
    (Rule::Entrust, "entrust", ""),
    (Rule::Owner, "owner", ""),
    (Rule::Backup, "backup", ""),
    (Rule::Members, "members", "the role `root`"),
    (Rule::Client, "client", ""),
    (Rule::User, "user", "any user"),
    (Rule::Keys, "keys", "permission for the keys"),
    (Rule::Root, "root", "the role `root`"),
];

const ACTIONS: [(Action, &str); 10] = [
    (Action::Probe, "probe"),
    (Action::Status, "status"),
    (Action::Use(Group::Public), "use: public"),
    (Action::Use(Group::Default), "use: default"),
    (Action::Use(Group::Keys), "use: `kv`"),
    (Action::Use(Group::Other), "use: other"),
    (Action::Join, "join"),
    (Action::Administer, "administer"),
    (Action::Entrust, "entrust"),
    (Action::Approve, "approve"),
];

/// For each kind of caller, in which modes it may do what.
fn callers() -> impl Iterator<Item = String> {
    let nobody = Caller::ANONYMOUS;
    let with = |it| Caller { certificate: Some(it), ..nobody };
    let listed = |role| Caller { role: Some(role), ..with(Certificate::Application) };
    let callers = [
        ("the admin token", Caller { has_token: true, ..nobody }),
        ("this node", with(Certificate::Node(Membership::Own))),
        ("another member", with(Certificate::Node(Membership::Member))),
        ("a new node", with(Certificate::Node(Membership::New))),
        ("a removed node", with(Certificate::Node(Membership::Removed))),
        ("an administrator's certificate", listed(Role::Administrator)),
        ("an administrator's password", Caller { role: Some(Role::Administrator), ..nobody }),
        ("a read-only operator", listed(Role::ReadOnly)),
        ("the unlisted certificate `client`", with(Certificate::Initial)),
        ("another certificate", with(Certificate::Application)),
        ("root's password", Caller { login: Login::Root, ..nobody }),
        ("loopback without TLS", Caller { is_local: true, ..nobody }),
        ("anybody", nobody),
    ];
    let modes = [(Mode::Closed, 'C'), (Mode::Authenticated, 'A'), (Mode::Open, 'O')];
    let passes = |caller: Caller, action, mode| {
        let login = if mode == Mode::Open { Login::Disabled } else { caller.login };
        let (awaits_catalog, has_tenants, is_like_etcd) = Default::default();
        let cluster = Cluster {
            mode,
            awaits_catalog,
            has_tenants,
            has_token: caller.has_token,
            is_like_etcd,
        };
        decide(&Caller { login, ..caller }, action, &cluster).is_ok()
    };
    callers.into_iter().map(move |(name, caller)| {
        let cells = ACTIONS.map(|(action, _)| {
            String::from_iter(modes.iter().filter(|it| passes(caller, action, it.0)).map(|it| it.1))
        });
        format!("{name} | {}", cells.join(" | "))
    })
}

const SENDERS: [(Senders, &str); 6] = [
    (Senders::Clients, "clients that may use the group"),
    (Senders::NativeClients, "clients of protocol version 1"),
    (Senders::LegacyClients, "clients of protocol version 0; the request is always rejected"),
    (Senders::LegacyNonPeers, "non-peer servers of protocol version 0; the vote is denied"),
    (Senders::Legacy, "anybody who uses protocol version 0"),
    (Senders::Peers, "nobody"),
];

/// The generated part of `docs/reference/access-table.md`.
pub fn page() -> String {
    let name = |rule| RULES.iter().find(|it| it.0 == rule).map_or("", |it| it.1);
    let rules = RULES.map(|(rule, name, users)| {
        let action = ACTIONS.iter().find(|it| Some(it.0) == rule.action()).map_or("use", |it| it.1);
        let key = |admin, clients| {
            rule.demand(Demands { admin, clients, ..Demands::STRICT }).map(|it| it.0)
        };
        let (low, high) = (Protection::Plain, Protection::Tls);
        let tls = match (key(high, low), key(low, high)) {
            (Some(one), Some(other)) if one != other => format!("`{one}` and `{other}`"),
            (one, _) => one.map_or_else(|| "none".to_owned(), |it| format!("`{it}`")),
        };
        format!("{name} | {action} | {tls} | {users}")
    });
    let head = Vec::from_iter(["caller"].into_iter().chain(ACTIONS.map(|it| it.1)));
    let cells = |path: &str, rule| {
        format!("{} | {}", name(rule), if is_for_tenants(path, rule) { "yes" } else { "no" })
    };
    let routes = ROUTES
        .iter()
        .map(|(method, path, rule)| format!("`{method} {path}` | {}", cells(path, *rule)));
    let methods = METHODS.iter().map(|(path, rule)| format!("`{path}` | {}", cells(path, *rule)));
    let frames = SENDERS.map(|(these, who)| {
        let types = MessageType::ALL.iter().filter(|it| senders(**it) == these);
        format!("{} | {who}", Vec::from_iter(types.map(|it| format!("`{}`", it.name()))).join(", "))
    });
    [
        section("Callers", &head, callers()),
        section(
            "Rules",
            &["rule", "action", "`[tls]` setting", "with the group's authentication enabled"],
            rules,
        ),
        section("HTTP routes", &["route", "rule", "tenants"], routes),
        section("gRPC methods", &["method", "rule", "tenants"], methods),
        section("Frames", &["frame", "who may send it, besides peers"], frames),
    ]
    .concat()
}

fn section(title: &str, head: &[&str], rows: impl IntoIterator<Item = String>) -> String {
    let (line, head) = ("---|".repeat(head.len()), head.join(" | "));
    let rows = rows.into_iter().map(|row| format!("| {row} |\n"));
    format!("\n## {title}\n\n| {head} |\n|{line}\n{}", String::from_iter(rows))
}
