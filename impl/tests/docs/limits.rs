//! The values on the page about limits are those of the constants. Many of these are private, so
//! all are read from the source.

use std::{collections::BTreeMap, fs, path::Path};

use roadstead::config::Limits;
use roadstead_base::memory;

use crate::tree::{assert_same, read, root, rows, section};

const PAGE: &str = "docs/reference/limits.md";

/// Each row of the page, and its constant as `crate::NAME`.
const ROWS: &[(&str, &str)] = &[
    ("voters per group", "spec::VOTERS_MAX"),
    ("members per Raft group", "spec::MEMBERS_MAX"),
    ("initial members per group", "config::MEMBERS_MAX"),
    ("minimum members per PBFT group", "base::PBFT_MEMBERS_MIN"),
    ("membership changes per PBFT group", "spec::CHANGES_MAX"),
    ("node addresses set at run time", "store::ADDRESSES_MAX"),
    ("log entry or response between nodes", "spec::ENTRY_BYTES_MAX"),
    ("snapshot chunk", "base::CHUNK_BYTES_MAX"),
    ("state machine key size", "base::KEY_BYTES_MAX"),
    ("state machine value size", "base::VALUE_BYTES_MAX"),
    ("client session table per group", "spec::TABLE_BYTES_MAX"),
    ("cached response in that table", "spec::ANSWER_BYTES_MAX"),
    ("request size", "kv::COMMAND_BYTES_MAX"),
    ("operations per transaction", "kv::TXN_OPS_MAX"),
    ("transaction nesting depth", "kv::TXN_DEPTH_MAX"),
    ("keys that a write touches", "kv::COMMAND_KEYS_MAX"),
    ("write response size", "kv::COMMAND_ANSWER_BYTES_MAX"),
    ("read response size", "kv::ANSWER_BYTES_MAX"),
    ("previous values of one revision, for a watch", "kv::PREVIOUS_BYTES_MAX"),
    ("minimum lease TTL, in seconds", "kv::LEASE_TTL_MIN"),
    ("maximum lease TTL, in seconds", "kv::LEASE_TTL_MAX"),
    ("users and roles of a group", "kv::USERS_BYTES_MAX"),
    ("calls in flight per connection", "server::STREAMS_MAX"),
    ("concurrent non-gRPC requests per connection", "server::REQUESTS_MAX"),
    ("memory charged for an open call", "etcd::CALL_BYTES"),
    ("range stream message size", "etcd::CHUNK_BYTES"),
    ("flow-control window per call", "server::STREAM_WINDOW"),
    ("JSON request size", "etcd::BODY_BYTES_MAX"),
    ("values in a JSON message", "etcd::JSON_VALUES_MAX"),
    ("JSON response size", "etcd::ANSWER_BYTES_MAX"),
    ("password, in bytes", "etcd::BYTES_MAX"),
    ("bcrypt cost of an imported hash", "etcd::COST_MAX"),
    ("queued logins per node", "etcd::WAITING_MAX"),
    ("genesis file", "config::GENESIS_BYTES_MAX"),
    ("gas per contract transaction", "services::GAS_MAX"),
    ("contract transaction", "services::BYTES_MAX"),
    ("calls in a JSON-RPC batch", "service-api::BATCH_MAX"),
    ("past blocks whose state is always retained", "services::RECENT_BLOCKS"),
    ("last minute's state history, per contract group", "services::RECENT_BYTES_MAX"),
    ("calls and events of a trace", "services::TRACE_CALLS_MAX"),
    ("depth of a trace", "services::TRACE_DEPTH_MAX"),
    ("inputs, outputs and events of a trace", "services::TRACE_BYTES_MAX"),
    ("filters and subscriptions of a contract group", "service-api::FEEDS_MAX"),
    ("JSON-RPC WebSockets per node", "http::ETH_SOCKETS_MAX"),
    ("subscriptions per JSON-RPC WebSocket", "service-api::ETH_SUBSCRIPTIONS_MAX"),
    ("pending transactions per sender", "service-api::NONCES_AHEAD_MAX"),
    ("pending transactions per contract group", "service-api::POOL_MAX"),
    ("ledger transaction", "services::TRANSACTION_BYTES_MAX"),
    ("inputs of a ledger transaction", "services::PARTS_MAX"),
    ("items per ledger page", "services::PAGE_MAX"),
    ("GraphQL query", "service-api::QUERY_BYTES_MAX"),
    ("opening brackets per query", "service-api::BRACKETS_MAX"),
    ("fields per query", "service-api::SELECTIONS_MAX"),
    ("alias in a query, in bytes", "service-api::ALIAS_BYTES_MAX"),
    ("subscriptions per GraphQL WebSocket", "service-api::SUBSCRIPTIONS_MAX"),
    ("memory of a JSON-RPC or GraphQL request", "service-api::REQUEST_BYTES_MAX"),
    ("request line and headers", "server::HEAD_BYTES_MAX"),
    ("log entries per page", "api::LOG_ENTRIES_MAX"),
    ("unsent responses to native clients", "base::CLIENT_ANSWERS_BYTES_MAX"),
    ("buffered etcd requests and responses", "base::ETCD_CALLS_BYTES_MAX"),
    ("watches", "base::WATCHES_BYTES_MAX"),
    ("recent changes kept for watches", "base::WATCH_CACHE_BYTES_MAX"),
    ("older changes kept for watches that resume", "base::WATCH_SCANS_BYTES_MAX"),
    ("JSON-RPC and GraphQL requests and subscriptions", "base::HTTP_SERVICES_BYTES_MAX"),
    ("buffered admin API requests and responses", "base::ADMIN_BYTES_MAX"),
    ("responses to writes that were just applied", "base::WRITE_ANSWERS_BYTES_MAX"),
    ("filters and pending transactions", "base::ETH_KEPT_BYTES_MAX"),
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
