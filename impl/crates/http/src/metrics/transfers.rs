//! The metrics of transfers to replicas that are catching up.

use super::encode::{Kind, many};
use prometheus_client::registry::Registry;
use roadstead_api::types::TransferStatus;

/// At most `series_max` transfers get series of their own.
pub(super) fn register(registry: &mut Registry, all: &[TransferStatus], series_max: usize) {
    let phases = [TransferStatus::QUEUED, TransferStatus::SNAPSHOT, TransferStatus::LOG];
    let about = (
        "transfers",
        "Number of snapshot or log transfers from this node to replicas that are catching up",
    );
    many(registry, Kind::Gauge, about, &phases, |phase| {
        let count = all.iter().filter(|it| it.phase == *phase).count();
        (vec![("phase", (*phase).to_owned())], count as f64)
    });
    let mut gauge = |about, value: fn(&TransferStatus) -> u64| {
        let running = all.iter().filter(|it| it.phase != TransferStatus::QUEUED).take(series_max);
        many(registry, Kind::Gauge, about, running, |it| {
            (vec![("group", it.group.to_string()), ("peer", it.to.to_string())], value(it) as f64)
        });
    };
    gauge(
        (
            "transfer_sent_bytes",
            "Bytes of the snapshot that the receiving replica has acknowledged",
        ),
        |it| it.sent_bytes,
    );
    gauge(("transfer_snapshot_bytes", "Estimated size of a snapshot; 0 if unknown"), |it| {
        it.snapshot_bytes.unwrap_or_default()
    });
    gauge(
        ("transfer_log_bytes", "Bytes of log entries that the receiving replica still needs"),
        |it| it.log_bytes,
    );
}
