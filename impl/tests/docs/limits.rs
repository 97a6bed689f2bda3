//! The values on the page about limits are those of the constants. Many of these are private, so
//! all are read from the source.

use std::{collections::BTreeMap, fs, path::Path};

use roadstead::config::Limits;
use roadstead_base::memory;

use crate::tree::{assert_same, read, root, rows, section};

const PAGE: &str = "docs/reference/limits.md";

/// Each row of the page, and its constant as `crate::NAME`.
const ROWS: &[(&str, &str)] = &[
    ("voters of a group", "spec::VOTERS_MAX"),
    ("members of a Raft group", "spec::MEMBERS_MAX"),
    ("founders of a group", "config::MEMBERS_MAX"),
    ("fewest members of a PBFT group", "base::PBFT_MEMBERS_MIN"),
    ("changes of a PBFT group's members", "spec::CHANGES_MAX"),
    ("node addresses set at run time", "store::ADDRESSES_MAX"),
    ("log entry or answer between nodes", "spec::ENTRY_BYTES_MAX"),
    ("snapshot chunk", "base::CHUNK_BYTES_MAX"),
    ("key of a state machine", "base::KEY_BYTES_MAX"),
    ("value of a state machine", "base::VALUE_BYTES_MAX"),
    ("client table of a group", "spec::TABLE_BYTES_MAX"),
    ("answer kept in that table", "spec::ANSWER_BYTES_MAX"),
    ("request", "kv::COMMAND_BYTES_MAX"),
    ("operations of a transaction", "kv::TXN_OPS_MAX"),
    ("nesting of transactions", "kv::TXN_DEPTH_MAX"),
    ("keys that a write touches", "kv::COMMAND_KEYS_MAX"),
    ("answer to a write", "kv::COMMAND_ANSWER_BYTES_MAX"),
    ("answer to a read", "kv::ANSWER_BYTES_MAX"),
    ("shortest lease, in seconds", "kv::LEASE_TTL_MIN"),
    ("longest lease, in seconds", "kv::LEASE_TTL_MAX"),
    ("users and roles of a group", "kv::USERS_BYTES_MAX"),
    ("calls in flight per connection", "server::STREAMS_MAX"),
    ("of them other than gRPC, served at once", "server::REQUESTS_MAX"),
    ("memory charged for an open call", "etcd::CALL_BYTES"),
    ("message of a range stream", "etcd::CHUNK_BYTES"),
    ("flow-control window of a call", "server::STREAM_WINDOW"),
    ("request as JSON", "etcd::BODY_BYTES_MAX"),
    ("values in a JSON message", "etcd::JSON_VALUES_MAX"),
    ("answer as JSON", "etcd::ANSWER_BYTES_MAX"),
    ("password, in bytes", "etcd::BYTES_MAX"),
    ("bcrypt cost of an imported hash", "etcd::COST_MAX"),
    ("logins that wait on a node", "etcd::WAITING_MAX"),
    ("genesis file", "config::GENESIS_BYTES_MAX"),
    ("gas of a contract transaction", "services::GAS_MAX"),
    ("contract transaction", "services::BYTES_MAX"),
    ("calls in a JSON-RPC batch", "http::BATCH_MAX"),
    ("blocks before the latest whose state is always kept", "services::RECENT_BLOCKS"),
    ("states of the last minute, per contract group", "services::RECENT_BYTES_MAX"),
    ("calls and events of a trace", "services::TRACE_CALLS_MAX"),
    ("depth of a trace", "services::TRACE_DEPTH_MAX"),
    ("inputs, outputs and events of a trace", "services::TRACE_BYTES_MAX"),
    ("filters and subscriptions of a contract group", "http::FEEDS_MAX"),
    ("JSON-RPC WebSockets of a node", "http::ETH_SOCKETS_MAX"),
    ("subscriptions per JSON-RPC WebSocket", "http::ETH_SUBSCRIPTIONS_MAX"),
    ("waiting transactions of one sender", "http::NONCES_AHEAD_MAX"),
    ("waiting transactions of a contract group", "http::POOL_MAX"),
    ("ledger transaction", "services::TRANSACTION_BYTES_MAX"),
    ("inputs of a ledger transaction", "services::PARTS_MAX"),
    ("items in a page of the ledger", "services::PAGE_MAX"),
    ("GraphQL query", "http::QUERY_BYTES_MAX"),
    ("opening brackets of a query", "http::BRACKETS_MAX"),
    ("fields of a query", "http::SELECTIONS_MAX"),
    ("alias in a query, in bytes", "http::ALIAS_BYTES_MAX"),
    ("subscriptions per GraphQL WebSocket", "http::SUBSCRIPTIONS_MAX"),
    ("memory of a JSON-RPC or GraphQL request", "http::REQUEST_BYTES_MAX"),
    ("request head", "server::HEAD_BYTES_MAX"),
    ("entries in a page of the log", "base::LOG_ENTRIES_MAX"),
    ("unsent answers to native clients", "base::CLIENT_ANSWERS_BYTES_MAX"),
    ("etcd requests arriving and answers unsent", "base::ETCD_CALLS_BYTES_MAX"),
    ("watches", "base::WATCHES_BYTES_MAX"),
    ("recent changes kept for watches", "base::WATCH_CACHE_BYTES_MAX"),
    ("older changes kept for watches that resume", "base::WATCH_SCANS_BYTES_MAX"),
    ("JSON-RPC and GraphQL requests and subscriptions", "base::HTTP_SERVICES_BYTES_MAX"),
    ("admin API requests arriving and responses unsent", "base::ADMIN_BYTES_MAX"),
    ("answers to one batch of a group's writes", "base::WRITE_ANSWERS_BYTES_MAX"),
    ("filters and waiting transactions", "base::ETH_KEPT_BYTES_MAX"),
];

/// Public bounds that no request can meet.
const INTERNAL: &[&str] = &["kv::SWEEP_COMMAND_MAX"];

#[test]
fn every_row_has_the_value_of_its_constant() {
    let page = read(PAGE);
    let tables = page.split("\n\n").filter(|part| part.starts_with("| limit |"));
    let listed = tables.flat_map(rows).map(|row| (row[0], quantity(row[1])));
    let constants = Constants::read();
    assert_same(listed, ROWS.iter().map(|(row, name)| (*row, constants.value(name))));
}

/// The crates named here define what a request or a configuration may hold.
#[test]
fn every_public_bound_of_the_services_has_a_row() {
    for (name, definitions) in &Constants::read().0 {
        let is_bound = ["kv::", "services::", "config::"].iter().any(|it| name.starts_with(it))
            && (name.ends_with("_MAX") || name.ends_with("_MIN"))
            && definitions.iter().any(|it| it.is_public);
        let is_listed = ROWS.iter().any(|(_, it)| it == name) || INTERNAL.contains(&&**name);
        assert!(!is_bound || is_listed, "{PAGE} has no row for {name}");
    }
}

#[test]
fn the_bound_on_memory_follows_from_the_defaults() {
    let limits = Limits::default();
    let (alone, bound) = (memory::bound(&limits, 0), memory::bound(&limits, 2));
    let parts = [
        bound.replication - alone.replication,
        limits.apply_queue_bytes as u64,
        limits.log_cache_bytes as u64,
        memory::DISK_QUEUE_BYTES_MAX as u64,
        memory::APPLIER_ANSWERS_BYTES_MAX as u64,
        bound.databases,
        bound.replication + bound.databases,
    ];

    let page = read(PAGE);
    let table = section(&page, "Memory").split("\n\n").find(|it| it.starts_with("| part |"));
    assert_eq!(Vec::from_iter(rows(table.unwrap()).map(|row| quantity(row[2]))), parts);
}

/// The number that `1,024` or `1.5 MiB` stands for.
fn quantity(text: &str) -> u64 {
    let (number, unit) = match text.split_once(' ') {
        None => (text, 1),
        Some((number, "KiB")) => (number, 1 << 10),
        Some((number, "MiB")) => (number, 1 << 20),
        Some(_) => panic!("{text:?} has an unknown unit"),
    };
    (number.replace(',', "").parse::<f64>().unwrap() * f64::from(unit)) as u64
}

/// The top-level constants of the crates, by `crate::NAME`.
struct Constants(BTreeMap<String, Vec<Definition>>);

struct Definition {
    is_public: bool,
    expression: String,
}

impl Constants {
    fn read() -> Self {
        let mut constants = Self(BTreeMap::new());
        let crates = fs::read_dir(root().join("impl/crates")).unwrap().map(|it| it.unwrap().path());
        for folder in crates.chain([root().join("spec")]) {
            constants.add(folder.file_name().unwrap().to_str().unwrap(), &folder.join("src"));
        }
        constants
    }

    fn add(&mut self, krate: &str, path: &Path) {
        if let Ok(folder) = fs::read_dir(path) {
            return folder.for_each(|entry| self.add(krate, &entry.unwrap().path()));
        }
        let source = fs::read_to_string(path).unwrap_or_default();
        for line in source.lines().filter(|it| it.starts_with("pub") || it.starts_with("const")) {
            if let Some((visibility, rest)) = line.split_once("const ")
                && let Some((name, rest)) = rest.split_once(": ")
                && let Some((_, expression)) = rest.split_once(" = ")
            {
                let expression = expression.trim_end_matches(';').to_owned();
                let definition = Definition { is_public: visibility == "pub ", expression };
                self.0.entry(format!("{krate}::{name}")).or_default().push(definition);
            }
        }
    }

    fn value(&self, name: &str) -> u64 {
        match self.0.get(name).map(Vec::as_slice) {
            Some([only]) => self.evaluate(name.split_once("::").unwrap().0, &only.expression),
            _ => panic!("there is not exactly one constant {name}; correct the list in this file"),
        }
    }

    /// Knows `<<`, `*`, and names of the same crate.
    fn evaluate(&self, krate: &str, expression: &str) -> u64 {
        let of = |part: &str| self.evaluate(krate, part);
        if let Some((left, right)) = expression.split_once(" << ") {
            of(left) << of(right)
        } else if let Some((left, right)) = expression.split_once(" * ") {
            of(left) * of(right)
        } else {
            let number = expression.replace('_', "").parse();
            number.unwrap_or_else(|_| self.value(&format!("{krate}::{expression}")))
        }
    }
}
