//! Renders the access table as Markdown.

use super::{METHODS, ROUTES, Rule, Senders, is_for_tenants, senders};
use roadstead_spec::wire::MessageType;

/// Each rule with its name, the key of `[tls]` that its connection must satisfy, and who passes
/// with authentication disabled and enabled.
const RULES: [(Rule, &str, &str, &str, &str); 11] = [
    (Rule::Probe, "probe", "none", "anybody", "anybody"),
    (Rule::Status, "status", "`admin`", "anybody", "anybody"),
    (Rule::Log, "log", "`admin` and `clients`", "anybody", "an operator"),
    (Rule::Operator, "operator", "`admin`", "an operator", "an operator"),
    (Rule::Owner, "owner", "`admin`", "the node's owner", "the node's owner"),
    (Rule::Backup, "backup", "`admin` and `clients`", "an operator", "an operator"),
    (Rule::Members, "members", "`clients`", "an operator", "the role `root`"),
    (Rule::Client, "client", "`clients`", "anybody", "anybody"),
    (Rule::User, "user", "`clients`", "anybody", "any user"),
    (Rule::Keys, "keys", "`clients`", "anybody", "a user with permission for the keys"),
    (Rule::Root, "root", "`clients`", "anybody", "the role `root`"),
];

const SENDERS: [(Senders, &str); 6] = [
    (Senders::Clients, "clients, subject to the service's rule"),
    (Senders::NativeClients, "clients of protocol version 1"),
    (Senders::LegacyClients, "clients of protocol version 0; the request is always rejected"),
    (Senders::LegacyNonPeers, "non-peer servers of protocol version 0; the vote is denied"),
    (Senders::Legacy, "anybody who uses protocol version 0"),
    (Senders::Peers, "nobody"),
];

/// The generated part of `docs/reference/access-table.md`.
pub fn page() -> String {
    let name = |rule| RULES.iter().find(|it| it.0 == rule).map_or("", |it| it.1);
    let rules = RULES.map(|(_, name, tls, off, on)| format!("{name} | {tls} | {off} | {on}"));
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
        section(
            "Rules",
            &["rule", "`[tls]` setting", "authentication disabled", "authentication enabled"],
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
