//! The series that etcd's usual alerts and dashboards read, under etcd's names. What concerns a
//! member is about the default group; the rest is about the node.

use super::{
    encode::{Kind, NO_LABELS, many, one, times},
    etcd_meter::{CODES, EtcdMeter, Method},
};
use prometheus_client::registry::Registry;
use roadstead_api::types::{GroupStatus, Role};
use roadstead_node::{Conditions, Observation};
use roadstead_shard::Summary;
use std::sync::atomic::Ordering::Relaxed;

/// etcd writes the ids of members in hexadecimal.
fn id(label: &'static str, node: u32) -> Vec<(&'static str, String)> {
    vec![(label, format!("{node:x}"))]
}

pub(super) fn server(registry: &mut Registry, meter: &EtcdMeter, observation: &Observation) {
    let own = format!("{:x}", observation.status.node);
    for (name, label, value) in [
        ("etcd_server_id", "server_id", own.as_str()),
        ("etcd_server_version", "server_version", meter.versions[0]),
        ("etcd_cluster_version", "cluster_version", meter.versions[1]),
    ] {
        let about = (name, "Always 1; the label holds the value reported to etcd clients");
        many(registry, Kind::Gauge, about, [&value], |it| (vec![(label, (*it).to_owned())], 1.0));
    }
    let help =
        "Requests that ended with an unknown outcome (they may or may not have been applied)";
    let unknown = observation.counters.unknown as f64;
    one(registry, Kind::Counter, "etcd_server_proposals_failed", help, unknown);
    let syncs = [(NO_LABELS, &observation.storage.syncs)];
    times(
        registry,
        "etcd_disk_wal_fsync_duration_seconds",
        "Latency of write-ahead log fsyncs",
        &syncs,
    );
    let (help, applies) = (
        "Time to apply committed entries; unlike in etcd, this does not measure an fsync",
        &observation.latencies.applies,
    );
    times(registry, "etcd_disk_backend_commit_duration_seconds", help, &[(NO_LABELS, applies)]);
    network(registry, meter, observation);
}

fn network(registry: &mut Registry, meter: &EtcdMeter, observation: &Observation) {
    let links = &observation.port.peers;
    many(
        registry,
        Kind::Counter,
        ("etcd_network_peer_sent_bytes", "Bytes sent to the peer"),
        links,
        |it| (id("To", it.node.0), it.traffic.bytes_out as f64),
    );
    let about = ("etcd_network_peer_received_bytes", "Bytes received from the peer");
    many(registry, Kind::Counter, about, links, |it| {
        (id("From", it.node.0), it.traffic.bytes_in as f64)
    });
    let peers = meter.peers();
    let about = (
        "etcd_network_peer_sent_failures",
        "Pings to the peer that got no response; each scrape sends one ping",
    );
    many(registry, Kind::Counter, about, links, |it| {
        (id("To", it.node.0), peers.get(&it.node.0).map_or(0, |peer| peer.failures) as f64)
    });
    let trips = Vec::from_iter(peers.iter().map(|(node, it)| (id("To", *node), &it.round_trips)));
    times(
        registry,
        "etcd_network_peer_round_trip_time_seconds",
        "Round-trip time to the peer, measured with one ping per scrape",
        &trips,
    );
    for (name, help, bytes) in [
        (
            "etcd_network_client_grpc_received_bytes",
            "Bytes received from gRPC clients",
            &meter.received_bytes,
        ),
        ("etcd_network_client_grpc_sent_bytes", "Bytes sent to gRPC clients", &meter.sent_bytes),
    ] {
        one(registry, Kind::Counter, name, help, bytes.load(Relaxed) as f64);
    }
}

pub(super) fn member(registry: &mut Registry, group: &GroupStatus, conditions: &Conditions) {
    let figures = [
        (
            Kind::Gauge,
            "has_leader",
            "1 if this node knows the default group's leader, otherwise 0",
            group.leader.is_some().into(),
        ),
        (
            Kind::Gauge,
            "is_leader",
            "1 if this node is the default group's leader, otherwise 0",
            (group.role == Role::Leader).into(),
        ),
        (
            Kind::Counter,
            "leader_changes_seen",
            "Number of leader changes seen in the default group",
            conditions.leader_changes(),
        ),
        (
            Kind::Gauge,
            "proposals_pending",
            "Number of pending write proposals in the default group",
            group.queues.writes,
        ),
        // Gauges in etcd too, whatever their names say.
        (
            Kind::Gauge,
            "proposals_committed_total",
            "Index of the default group's last committed log entry",
            group.commit,
        ),
        (
            Kind::Gauge,
            "proposals_applied_total",
            "Index of the default group's last applied log entry",
            group.applied,
        ),
    ];
    for (kind, name, help, value) in figures {
        one(registry, kind, &format!("etcd_server_{name}"), help, value as f64);
    }
}

/// The size, and the size at which writes are refused. Databases give their free space back by
/// themselves, so all of the size is in use.
pub(super) fn size(
    registry: &mut Registry,
    meter: &EtcdMeter,
    observation: &Observation,
    default: Option<&Summary>,
) {
    let (disk, held) = (&observation.status.storage, default.and_then(|it| it.size));
    let folder = meter.folder_bytes.load(Relaxed);
    let on_disk = (folder + disk.disk_free_bytes).saturating_sub(disk.reserve_bytes).max(1);
    let (bytes, quota) =
        held.map(|it| it.bytes).zip(meter.quota_bytes).unwrap_or((folder, on_disk));
    let figures = [
        (
            "etcd_mvcc_db_total_size_in_bytes",
            "Size of the data directory in bytes; with --quota-backend-bytes, size of the default \
             group's keys and values, including history",
            Some(bytes),
        ),
        (
            "etcd_mvcc_db_total_size_in_use_in_bytes",
            "Same value as etcd_mvcc_db_total_size_in_bytes",
            Some(bytes),
        ),
        (
            "etcd_server_quota_backend_bytes",
            "Storage quota in bytes, above which writes are rejected",
            Some(quota),
        ),
        (
            "etcd_debugging_mvcc_keys_total",
            "Number of keys in the default group",
            held.map(|it| it.keys),
        ),
    ];
    for (name, help, value) in figures {
        value.into_iter().for_each(|value| one(registry, Kind::Gauge, name, help, value as f64));
    }
}

/// Times, and codes other than OK and Unavailable, appear once they have occurred. A rate misses the
/// first step of a series, and etcd's dashboard needs one error code.
pub(super) fn calls(registry: &mut Registry, meter: &EtcdMeter) {
    let labels = |method: &Method| {
        let names = ["grpc_service", "grpc_method", "grpc_type"];
        Vec::from_iter(names.into_iter().zip(method.names.map(str::to_owned)))
    };
    many(
        registry,
        Kind::Counter,
        ("grpc_server_started", "Number of RPCs started on the server"),
        &meter.methods,
        |it| (labels(it), it.started.load(Relaxed) as f64),
    );
    let handled = meter.methods.iter().flat_map(|method| {
        let counts = CODES.into_iter().zip(method.handled.iter().map(|it| it.load(Relaxed)));
        counts
            .filter(|(code, count)| matches!(*code, "OK" | "Unavailable") || *count > 0)
            .map(move |it| (method, it))
    });
    let (about, handled) = (
        ("grpc_server_handled", "Number of RPCs completed on the server, by status code"),
        Vec::from_iter(handled),
    );
    many(registry, Kind::Counter, about, &handled, |(method, (code, count))| {
        ([labels(method), vec![("grpc_code", (*code).to_owned())]].concat(), *count as f64)
    });
    let called = meter.methods.iter().filter(|it| it.started.load(Relaxed) > 0);
    let timed = Vec::from_iter(called.filter_map(|it| Some((labels(it), it.times.as_ref()?))));
    times(
        registry,
        "grpc_server_handling_seconds",
        "Latency of unary RPCs, excluding blocking calls such as Lock",
        &timed,
    );
}
