//! Renders metrics in the OpenMetrics text format at scrape time. Each value is read from the
//! component that owns it, so nothing is counted twice.
//!
//! Names carry their unit. A counter's name ends in `_total`, which the encoder adds.

use super::process::Process;
use prometheus_client::{
    encoding::{EncodeMetric, MetricEncoder, NoLabelSet},
    metrics::MetricType,
    registry::Registry,
};
use roadstead_base::api_types::{AlarmKind, GroupState, GroupStatus, NamedAlarm, PeerState, Role};
use roadstead_node::{Conditions, Observation};
use roadstead_shard::Trouble;
use roadstead_store::stats::{BOUNDS_US, Histogram, StorageStats};
use std::{
    fmt,
    sync::atomic::{AtomicU64, Ordering::Relaxed},
};

/// The exposition of one moment.
pub(super) fn encode(
    observation: &Observation,
    named_alarms: &[NamedAlarm],
    conditions: &Conditions,
    process: Option<Process>,
    backup_age: Option<std::time::Duration>,
) -> Result<String, fmt::Error> {
    let mut all = Registry::default();
    process.iter().for_each(|process| of_process(&mut all, process));
    let registry = all.sub_registry_with_prefix("roadstead");
    node(registry, observation);
    alarms(registry, observation, named_alarms);
    troubles(registry, conditions);
    peers(registry, observation);
    storage(registry, &observation.storage);
    groups(registry, &observation.groups);
    if let Some(age) = backup_age {
        let help = "Age of the schedule's last good backup; without one, time since the start";
        one(registry, Kind::Gauge, "backup_age_seconds", help, age.as_secs_f64());
    }
    let mut text = String::new();
    prometheus_client::encoding::text::encode(&mut text, &all)?;
    Ok(text)
}

/// Values of one name, each with its labels.
#[derive(Debug)]
struct Values {
    kind: Kind,
    values: Vec<(Vec<(&'static str, String)>, f64)>,
}

#[derive(Clone, Copy, Debug)]
enum Kind {
    Counter,
    Gauge,
    /// The name stays as it is written.
    Unknown,
}

impl Kind {
    fn encode(self, encoder: &mut MetricEncoder<'_>, value: &f64) -> Result<(), fmt::Error> {
        match self {
            Self::Counter => encoder.encode_counter::<NoLabelSet, _, u64>(value, None),
            Self::Gauge | Self::Unknown => encoder.encode_gauge(value),
        }
    }
}

impl EncodeMetric for Values {
    fn encode(&self, mut encoder: MetricEncoder<'_>) -> Result<(), fmt::Error> {
        for (labels, value) in &self.values {
            if labels.is_empty() {
                self.kind.encode(&mut encoder, value)?;
            } else {
                self.kind.encode(&mut encoder.encode_family(labels)?, value)?;
            }
        }
        Ok(())
    }

    fn metric_type(&self) -> MetricType {
        match self.kind {
            Kind::Counter => MetricType::Counter,
            Kind::Gauge => MetricType::Gauge,
            Kind::Unknown => MetricType::Unknown,
        }
    }
}

fn one(registry: &mut Registry, kind: Kind, name: &str, help: &str, value: f64) {
    registry.register(name, help, Values { kind, values: vec![(Vec::new(), value)] });
}

fn many<'a, T: 'a>(
    registry: &mut Registry,
    kind: Kind,
    (name, help): (&str, &str),
    items: impl IntoIterator<Item = &'a T>,
    of: impl Fn(&T) -> (Vec<(&'static str, String)>, f64),
) {
    registry.register(name, help, Values { kind, values: items.into_iter().map(of).collect() });
}

/// Durations under one name.
#[derive(Debug)]
struct Times(Vec<Series>);

/// A histogram in seconds, with its labels.
#[derive(Debug)]
struct Series {
    labels: Vec<(&'static str, String)>,
    sum: f64,
    /// Upper bounds and counts; not cumulative.
    buckets: Vec<(f64, u64)>,
}

impl EncodeMetric for Times {
    fn encode(&self, mut encoder: MetricEncoder<'_>) -> Result<(), fmt::Error> {
        for Series { labels, sum, buckets } in &self.0 {
            let count = buckets.iter().map(|(_, count)| count).sum();
            if labels.is_empty() {
                encoder.encode_histogram::<NoLabelSet>(*sum, count, buckets, None)?;
            } else {
                encoder
                    .encode_family(labels)?
                    .encode_histogram::<NoLabelSet>(*sum, count, buckets, None)?;
            }
        }
        Ok(())
    }

    fn metric_type(&self) -> MetricType {
        MetricType::Histogram
    }
}

/// Upper bounds of a histogram's buckets, in seconds.
fn bounds() -> impl Iterator<Item = f64> {
    BOUNDS_US.iter().map(|us| *us as f64 / 1e6).chain([f64::INFINITY])
}

fn times(
    registry: &mut Registry,
    name: &str,
    help: &str,
    histograms: &[(&[(&'static str, &str)], &Histogram)],
) {
    let series = histograms.iter().map(|(labels, histogram)| {
        let labels = labels.iter().map(|(name, value)| (*name, (*value).to_owned())).collect();
        Series {
            labels,
            sum: histogram.sum().as_secs_f64(),
            buckets: bounds().zip(histogram.counts()).collect(),
        }
    });
    registry.register(name, help, Times(series.collect()));
}

/// Without our prefix: these names are the same for all programs.
fn of_process(registry: &mut Registry, process: &Process) {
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

fn node(registry: &mut Registry, observation: &Observation) {
    let counters = &observation.counters;
    one(
        registry,
        Kind::Gauge,
        "uptime_seconds",
        "Time since the node started",
        observation.status.uptime_seconds,
    );
    let asleep = counters.sleeps - counters.wakes;
    one(registry, Kind::Gauge, "groups_asleep", "Groups whose timers stand still", asleep as f64);
    let counts = [
        ("wakes", "Groups that have woken", counters.wakes),
        ("writes", "Writes acknowledged", counters.writes),
        ("queries", "Queries answered", counters.queries),
        ("busy", "Requests answered busy, since a queue was full", counters.busy),
        ("no_space", "Writes refused for lack of disk space", counters.no_space),
        ("elections", "Elections begun by groups of this node", counters.elections),
        ("comparisons", "Slices of states compared with other members", counters.comparisons),
        ("frames_received", "Frames of peers given to a group", counters.frames_received),
        ("messages_sent", "Messages of groups sent to peers", counters.messages_sent),
        (
            "messages_dropped",
            "Messages of groups dropped, since a queue was full",
            counters.dropped,
        ),
        ("frames_no_such_group", "Frames for groups that are not here", counters.no_such_group),
        (
            "frames_wrong_incarnation",
            "Frames for another life of a group",
            counters.wrong_incarnation,
        ),
        ("frames_malformed", "Frames whose body made no sense", counters.malformed),
    ];
    for (name, help, value) in counts {
        one(registry, Kind::Counter, name, help, value as f64);
    }
    let latencies = &observation.latencies;
    let requests: [(&[_], _); 2] =
        [(&[("kind", "read")], &latencies.reads), (&[("kind", "write")], &latencies.writes)];
    times(
        registry,
        "request_seconds",
        "Time until a request was answered by the node that served it",
        &requests,
    );
    times(
        registry,
        "apply_seconds",
        "Time in which committed entries were applied",
        &[(&[], &latencies.applies)],
    );
    let disk = &observation.status.storage;
    let sizes = [
        ("disk_bytes", "Size of the data folder's disk", disk.disk_bytes),
        ("disk_free_bytes", "Free bytes of the data folder's disk", disk.disk_free_bytes),
        ("disk_reserve_bytes", "With fewer free bytes writes are refused", disk.reserve_bytes),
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
        ("connections", "Connections of the port, by what they carry"),
        &kinds,
        |(kind, count)| (vec![("kind", (*kind).to_owned())], *count as f64),
    );
    let closed: Vec<_> = observation.port.closed.iter().collect();
    many(
        registry,
        Kind::Counter,
        ("connections_closed", "Connections that the port closed, by reason"),
        &closed,
        |(reason, count)| (vec![("reason", (**reason).to_owned())], **count as f64),
    );
}

fn alarms(registry: &mut Registry, observation: &Observation, named: &[NamedAlarm]) {
    let raised = observation.status.alarms.iter().map(|alarm| alarm.kind.name());
    let raised: Vec<&str> = raised.chain(named.iter().map(|alarm| alarm.kind.as_str())).collect();
    let kinds = AlarmKind::ALL.map(AlarmKind::name).into_iter();
    let named_kinds = [NamedAlarm::CORRUPT, NamedAlarm::FLUSH_STALLED, NamedAlarm::NOT_APPLYING];
    let kinds: Vec<&str> = kinds.chain(named_kinds).collect();
    many(registry, Kind::Gauge, ("alarm", "1 while the alarm lasts"), &kinds, |kind| {
        (vec![("alarm", (*kind).to_owned())], f64::from(u8::from(raised.contains(kind))))
    });
    let corrupt = named.iter().filter(|alarm| alarm.kind == NamedAlarm::CORRUPT);
    let about = ("group_corrupt", "1 for a member whose state differs from that of others");
    many(registry, Kind::Gauge, about, corrupt, |alarm| {
        let group = alarm.group.unwrap_or_default();
        (vec![("group", group.to_string()), ("member", alarm.node.to_string())], 1.0)
    });
}

fn troubles(registry: &mut Registry, conditions: &Conditions) {
    let about = ("groups_not_applying", "Members on this node that apply nothing new, by cause");
    many(registry, Kind::Gauge, about, &Trouble::ALL, |cause| {
        let count = conditions.troubles().filter(|(_, trouble)| trouble == cause).count();
        (vec![("cause", cause.name().to_owned())], count as f64)
    });
}

fn peers(registry: &mut Registry, observation: &Observation) {
    let label = |id: u32| vec![("peer", id.to_string())];
    many(
        registry,
        Kind::Gauge,
        ("peer_connected", "1 while the connection to the peer stands"),
        &observation.status.peers,
        |peer| (label(peer.id), f64::from(u8::from(peer.state == PeerState::Connected))),
    );
    let peers = &observation.port.peers;
    many(
        registry,
        Kind::Counter,
        ("peer_sent_bytes", "Bytes given to the connection"),
        peers,
        |peer| (label(peer.node.0), peer.traffic.bytes_out as f64),
    );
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
        ("peer_dropped_bytes", "Bytes dropped, since the peer's queue was full"),
        peers,
        |peer| (label(peer.node.0), peer.traffic.bytes_dropped as f64),
    );
    many(
        registry,
        Kind::Gauge,
        ("peer_queued_bytes", "Bytes that wait for the peer"),
        peers,
        |peer| (label(peer.node.0), peer.queued_bytes as f64),
    );
}

fn storage(registry: &mut Registry, stats: &StorageStats) {
    let read = |counter: &AtomicU64| counter.load(Relaxed) as f64;
    let counts = [
        (
            "storage_rounds",
            "Batches committed to the log database, one sync each",
            read(&stats.rounds),
        ),
        ("storage_witness_syncs", "Syncs of the witness", read(&stats.witness_syncs)),
        ("storage_submissions", "Writes of groups made durable", read(&stats.submissions)),
        ("storage_entries", "Log entries made durable", read(&stats.entries)),
        (
            "storage_items",
            "Log items written; each carries the entries of one group and round",
            read(&stats.items),
        ),
        ("storage_bytes", "Bytes of log items written", read(&stats.bytes)),
    ];
    for (name, help, value) in counts {
        one(registry, Kind::Counter, name, help, value);
    }
    times(
        registry,
        "storage_sync_seconds",
        "Time of a commit to the log database with its sync",
        &[(&[], &stats.syncs)],
    );
    syncs_as_totals(registry, &stats.syncs);
}

/// The histogram of syncs under the names that release 0.1 gave its parts. They cannot be counters:
/// a counter's family has no `_total`, and would clash with the histogram's `_sum` and `_bucket`.
fn syncs_as_totals(registry: &mut Registry, syncs: &Histogram) {
    let help = "The same as roadstead_storage_sync_seconds_sum";
    one(registry, Kind::Unknown, "storage_sync_seconds_sum_total", help, syncs.sum().as_secs_f64());
    let cumulative = syncs.counts().into_iter().scan(0, |below, count| {
        *below += count;
        Some(*below)
    });
    let buckets: Vec<_> = bounds().zip(cumulative).collect();
    let about =
        ("storage_sync_seconds_bucket_total", "The same as roadstead_storage_sync_seconds_bucket");
    many(registry, Kind::Unknown, about, &buckets, |(bound, count)| {
        let bound = if bound.is_finite() { bound.to_string() } else { "+Inf".to_owned() };
        (vec![("le", bound)], *count as f64)
    });
}

/// Name, meaning and value of a gauge that every group has.
type GroupGauge = (&'static str, &'static str, fn(&GroupStatus) -> f64);

fn groups(registry: &mut Registry, groups: &[GroupStatus]) {
    let gauges: [GroupGauge; 14] = [
        ("group_leader", "1 while this node leads the group", |group| {
            f64::from(u8::from(group.role == Role::Leader))
        }),
        ("group_leader_node", "The leader that this node knows; 0: none", |group| {
            f64::from(group.leader.unwrap_or(0))
        }),
        ("group_failed", "1 once the group has stopped on this node", |group| {
            f64::from(u8::from(matches!(group.state, GroupState::Failed { .. })))
        }),
        ("group_epoch", "Raft's term", |group| group.epoch as f64),
        ("group_first_index", "First index in the log", |group| group.first as f64),
        ("group_last_index", "Last index in the log", |group| group.last as f64),
        ("group_commit_index", "Last index known to be on a quorum", |group| group.commit as f64),
        ("group_applied_index", "Last index that the state machine has", |group| {
            group.applied as f64
        }),
        ("group_snapshot_index", "Last index of the newest snapshot", |group| {
            group.snapshot as f64
        }),
        ("group_waiting_writes", "Writes without an outcome", |group| group.queues.writes as f64),
        ("group_waiting_write_bytes", "Bytes of those writes", |group| {
            group.queues.write_bytes as f64
        }),
        ("group_waiting_reads", "Reads that wait for their confirmation", |group| {
            group.queues.reads as f64
        }),
        ("group_waiting_persists", "Writes of the log that are not durable yet", |group| {
            group.queues.persist as f64
        }),
        ("group_idle_seconds", "Time since something of the group last happened here", |group| {
            group.idle_seconds
        }),
    ];
    for (name, help, of) in gauges {
        many(registry, Kind::Gauge, (name, help), groups, |group| {
            (vec![("group", group.id.to_string())], of(group))
        });
    }
    let liars: Vec<_> = groups
        .iter()
        .flat_map(|group| group.equivocations.iter().map(|it| (group.id, it.member)))
        .collect();
    let about = ("group_equivocation", "1 for a member that is proved to lie");
    many(registry, Kind::Gauge, about, &liars, |(group, member)| {
        (vec![("group", group.to_string()), ("member", member.to_string())], 1.0)
    });
}

#[cfg(test)]
mod tests {
    use super::{Registry, StorageStats, groups, storage};
    use roadstead_base::api_types::{Equivocation, GroupStatus, Queues};
    use std::time::Duration;

    #[test]
    fn a_member_that_equivocates_is_named() {
        let group: GroupStatus = serde_json::from_value(serde_json::json!({
            "id": 1, "generation": 1, "incarnation": "", "service": "kv", "members": [1, 2, 3, 4],
            "consensus_protocol": "pbft", "state": "running", "role": "follower", "epoch": 7,
            "first": 1, "last": 9, "commit": 9, "applied": 9, "snapshot": 0, "progress": [],
            "queues": Queues::default(), "idle_seconds": 0.5,
        }))
        .unwrap();
        let (signed, signatures) = Default::default();
        let equivocations = vec![Equivocation { member: 3, view: 7, signed, signatures }];
        let (mut registry, mut text) = (Registry::default(), String::new());
        groups(&mut registry, &[GroupStatus { equivocations, ..group }]);
        prometheus_client::encoding::text::encode(&mut text, &registry).unwrap();
        assert!(text.contains(r#"group_equivocation{group="1",member="3"} 1"#), "{text}");
    }

    #[test]
    fn the_totals_of_syncs_have_the_values_of_the_histogram_and_families_of_their_own() {
        let stats = StorageStats::default();
        for millis in [250, 750, 60_000] {
            stats.synced(Duration::from_millis(millis));
        }
        let (mut registry, mut text) = (Registry::default(), String::new());
        storage(&mut registry, &stats);
        prometheus_client::encoding::text::encode(&mut text, &registry).unwrap();
        for line in [
            "# TYPE storage_sync_seconds_sum_total unknown",
            "# TYPE storage_sync_seconds_bucket_total unknown",
            "storage_sync_seconds_sum 61.0",
            "storage_sync_seconds_sum_total 61.0",
            r#"storage_sync_seconds_bucket_total{le="0.00005"} 0.0"#,
            r#"storage_sync_seconds_bucket_total{le="0.5"} 1.0"#,
            r#"storage_sync_seconds_bucket_total{le="1"} 2.0"#,
            r#"storage_sync_seconds_bucket_total{le="+Inf"} 3.0"#,
        ] {
            assert!(text.lines().any(|it| it == line), "no {line} in\n{text}");
        }
    }
}
