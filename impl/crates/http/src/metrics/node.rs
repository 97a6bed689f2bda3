//! The metrics of a node as a whole: process, requests, alarms, peers and storage.

use super::encode::{Kind, NO_LABELS, many, one, times};
use crate::process::Process;
use prometheus_client::registry::Registry;
use roadstead_api::types::{Alarm, NodeStatus, PeerState};
use roadstead_node::{Conditions, NodeReport, Observation};
use roadstead_shard::Trouble;
use roadstead_store::stats::StorageStats;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

/// Without our prefix: these names are the same for all programs.
pub(super) fn of_process(registry: &mut Registry, process: &Process) {
    one(
        registry,
        Kind::Counter,
        "process_cpu_seconds",
        "Total user and system CPU time spent in seconds",
        process.cpu_seconds,
    );
    let gauges = [
        (
            "process_start_time_seconds",
            "Start time of the process since unix epoch in seconds",
            Some(process.start_seconds),
        ),
        (
            "process_virtual_memory_bytes",
            "Virtual memory size in bytes",
            Some(process.virtual_bytes),
        ),
        (
            "process_resident_memory_bytes",
            "Resident memory size in bytes",
            Some(process.resident_bytes),
        ),
        ("process_threads", "Number of OS threads in the process", Some(process.threads)),
        ("process_open_fds", "Number of open file descriptors", Some(process.open_files)),
        ("process_max_fds", "Maximum number of open file descriptors", process.open_files_max),
    ];
    for (name, help, value) in gauges {
        value.into_iter().for_each(|value| one(registry, Kind::Gauge, name, help, value));
    }
}

pub(super) fn node(registry: &mut Registry, observation: &Observation) {
    let counters = &observation.counters;
    one(
        registry,
        Kind::Gauge,
        "uptime_seconds",
        "Time since the node started",
        observation.status.uptime_seconds,
    );
    let asleep = counters.sleeps - counters.wakes;
    one(
        registry,
        Kind::Gauge,
        "groups_asleep",
        "Number of idle groups whose heartbeat and election timers are paused",
        asleep as f64,
    );
    let counts = [
        ("wakes", "Number of times that an idle group became active again", counters.wakes),
        ("writes", "Writes acknowledged", counters.writes),
        (
            "unknown_outcomes",
            "Requests that ended with an unknown outcome (they may or may not have been applied)",
            counters.unknown,
        ),
        ("queries", "Reads served, including internal ones", counters.queries),
        ("busy", "Requests rejected because a queue was full", counters.busy),
        ("no_space", "Writes refused for lack of disk space", counters.no_space),
        (
            "elections",
            "Raft elections started by this node, excluding pre-votes, and PBFT view changes",
            counters.elections,
        ),
        (
            "comparisons",
            "Ranges of data compared with other members to detect corruption",
            counters.comparisons,
        ),
        (
            "frames_received",
            "Network frames received from peers and delivered to a group",
            counters.frames_received,
        ),
        ("messages_sent", "Consensus messages sent to peers", counters.messages_sent),
        (
            "messages_dropped",
            "Consensus messages dropped because a queue was full, or the disk was slow or full",
            counters.dropped,
        ),
        (
            "frames_no_such_group",
            "Network frames received for groups that are not on this node",
            counters.no_such_group,
        ),
        (
            "frames_wrong_incarnation",
            "Network frames received for another incarnation of a group (same id, created \
             separately)",
            counters.wrong_incarnation,
        ),
        ("frames_malformed", "Network frames received with a malformed body", counters.malformed),
    ];
    for (name, help, value) in counts {
        one(registry, Kind::Counter, name, help, value as f64);
    }
    let latencies = &observation.latencies;
    let requests =
        [([("kind", "read")], &latencies.reads), ([("kind", "write")], &latencies.writes)];
    times(
        registry,
        "request_seconds",
        "Request latency, measured on the node that served the request",
        &requests,
    );
    times(
        registry,
        "apply_seconds",
        "Time spent applying committed entries",
        &[(NO_LABELS, &latencies.applies)],
    );
    let disk = &observation.status.storage;
    let sizes = [
        ("disk_bytes", "Size of the disk that holds the data directory, in bytes", disk.disk_bytes),
        (
            "disk_free_bytes",
            "Free bytes on the disk that holds the data directory",
            disk.disk_free_bytes,
        ),
        (
            "disk_reserve_bytes",
            "Reserved disk space in bytes; writes are rejected when less is free",
            disk.reserve_bytes,
        ),
    ];
    for (name, help, value) in sizes {
        one(registry, Kind::Gauge, name, help, value as f64);
    }
    let connections = &observation.port.connections;
    let kinds = [
        ("client", connections.clients),
        ("http", connections.http),
        ("peer", connections.peers),
        ("unknown", connections.strangers),
    ];
    many(
        registry,
        Kind::Gauge,
        ("connections", "Open connections, by type of traffic"),
        &kinds,
        |(kind, count)| (vec![("kind", (*kind).to_owned())], *count as f64),
    );
    let closed: Vec<_> = observation.port.closed.iter().collect();
    many(
        registry,
        Kind::Counter,
        ("connections_closed", "Connections closed by either end, by reason"),
        &closed,
        |(reason, count)| (vec![("reason", (**reason).to_owned())], **count as f64),
    );
}

pub(super) fn alarms(registry: &mut Registry, status: &NodeStatus) {
    many(registry, Kind::Gauge, ("alarm", "1 while the alarm is active"), Alarm::KINDS, |kind| {
        let is_active = status.all_alarms().any(|it| it.kind == *kind);
        (vec![("alarm", (*kind).to_owned())], f64::from(u8::from(is_active)))
    });
    let corrupt = status.all_alarms().filter(|alarm| alarm.kind == Alarm::CORRUPT);
    let about =
        ("group_corrupt", "1 for a member whose data differs from that of the other members");
    many(registry, Kind::Gauge, about, corrupt, |alarm| {
        let group = alarm.group.unwrap_or_default();
        (vec![("group", group.to_string()), ("member", alarm.node.to_string())], 1.0)
    });
}

pub(super) fn identity(registry: &mut Registry, node: u32, report: &NodeReport) {
    let about = ("node_info", "Always 1; the labels hold the node's id, release and zone");
    many(registry, Kind::Gauge, about, [report], |it| {
        let zone = it.zone.clone().unwrap_or_default();
        (vec![("node", node.to_string()), ("version", it.version.clone()), ("zone", zone)], 1.0)
    });
    let ends = ["node", "authority"].into_iter().zip(report.certificates_end);
    let ends = Vec::from_iter(ends.filter_map(|(name, end)| Some((name, end?))));
    let about = (
        "certificate_expiry_timestamp_seconds",
        "Expiry time of a TLS certificate, in seconds since the Unix epoch",
    );
    many(registry, Kind::Gauge, about, &ends, |(name, end)| {
        (vec![("certificate", (*name).to_owned())], *end as f64)
    });
}

pub(super) fn troubles(registry: &mut Registry, conditions: &Conditions) {
    let about = (
        "groups_not_applying",
        "Number of replicas on this node that are not applying new entries, by cause",
    );
    many(registry, Kind::Gauge, about, &Trouble::ALL, |cause| {
        let count = conditions.troubles().filter(|(_, trouble)| trouble == cause).count();
        (vec![("cause", cause.name().to_owned())], count as f64)
    });
}

pub(super) fn peers(registry: &mut Registry, observation: &Observation) {
    let label = |id: u32| vec![("peer", id.to_string())];
    many(
        registry,
        Kind::Gauge,
        ("peer_connected", "1 if the peer is connected, otherwise 0"),
        &observation.status.peers,
        |peer| (label(peer.id), f64::from(u8::from(peer.state == PeerState::Connected))),
    );
    let peers = &observation.port.peers;
    many(registry, Kind::Counter, ("peer_sent_bytes", "Bytes sent to the peer"), peers, |peer| {
        (label(peer.node.0), peer.traffic.bytes_out as f64)
    });
    many(
        registry,
        Kind::Counter,
        ("peer_received_bytes", "Bytes read from the peer"),
        peers,
        |peer| (label(peer.node.0), peer.traffic.bytes_in as f64),
    );
    many(
        registry,
        Kind::Counter,
        ("peer_dropped_bytes", "Bytes dropped because the peer's send queue was full"),
        peers,
        |peer| (label(peer.node.0), peer.traffic.bytes_dropped as f64),
    );
    many(
        registry,
        Kind::Gauge,
        ("peer_queued_bytes", "Bytes queued for sending to the peer"),
        peers,
        |peer| (label(peer.node.0), peer.queued_bytes as f64),
    );
}

pub(super) fn storage(registry: &mut Registry, stats: &StorageStats) {
    let read = |counter: &AtomicU64| counter.load(Relaxed) as f64;
    let counts = [
        (
            "storage_rounds",
            "Batches committed to the write-ahead log, with one fsync each",
            read(&stats.rounds),
        ),
        (
            "storage_witness_syncs",
            "Number of fsyncs of the witness file, which detects lost log writes",
            read(&stats.witness_syncs),
        ),
        (
            "storage_submissions",
            "Per-group writes committed to the write-ahead log; one batch can hold many",
            read(&stats.submissions),
        ),
        ("storage_entries", "Log entries made durable", read(&stats.entries)),
        (
            "storage_items",
            "Write-ahead log records written; each holds one group's entries from one batch",
            read(&stats.items),
        ),
        ("storage_bytes", "Bytes of write-ahead log records written", read(&stats.bytes)),
    ];
    for (name, help, value) in counts {
        one(registry, Kind::Counter, name, help, value);
    }
    times(
        registry,
        "storage_sync_seconds",
        "Latency of a commit to the write-ahead log, including fsync",
        &[(NO_LABELS, &stats.syncs)],
    );
}
