//! `metrics.txt`: the name of each series with its labels, and the values of those labels that do
//! not depend on the cluster.

use super::lists::{self, Lines};
use crate::{
    admin,
    cluster::{Cluster, roadstead, until},
};
use serde_json::json;
use std::fs;

/// Labels whose values are ids, versions or events of this run.
const OPEN: [&str; 12] = [
    "group",
    "peer",
    "member",
    "reason",
    "node",
    "zone",
    "version",
    "server_id",
    "server_version",
    "cluster_version",
    "To",
    "From",
];

/// Turns on the metrics of backups and certificates.
const TABLES: &str = r#"
[backup]
folder = "backups"
[tls]
cert = "../tls/node-NODE.pem"
key = "../tls/node-NODE-key.pem"
ca = "../tls/ca.pem"
clients = "plain"
admin = "plain"
"#;

/// Series that appear only after some event.
const LATE: [&str; 4] = [
    "{reason=",
    "roadstead_group_replication_lag_entries{",
    "etcd_network_peer_round_trip_time_seconds_count{",
    "grpc_server_handling_seconds_count{",
];

#[test]
fn metrics_stay() {
    let mut cluster = Cluster::new(&[1], TABLES);
    let tls = cluster.nodes[0].folder.with_file_name("tls");
    assert!(roadstead(&["certs", "init", tls.to_str().unwrap()]).status.success());
    // Node 3 stays down, so that connections fail.
    for node in &mut cluster.nodes[..2] {
        let text = fs::read_to_string(node.config()).unwrap();
        fs::write(node.config(), text.replace("NODE", &node.id.to_string())).unwrap();
        node.start();
    }
    let text = until(&format!("the series {LATE:?}"), || {
        let leader = cluster.endpoint(cluster.leader(1));
        admin::send(leader, "POST", "/v3/kv/put", &json!({"key": "YQ=="})).ok()?;
        let text = admin::text(leader, "/metrics").ok()?;
        LATE.iter().all(|series| text.contains(series)).then_some(text)
    });
    let mut lines = Lines::new();
    for line in text.lines() {
        match line.strip_prefix("# TYPE ").and_then(|rest| rest.split_once(' ')) {
            // Some gauges have no series while all is well.
            Some((name, "gauge")) => drop(lines.insert(name.to_owned())),
            _ if line.starts_with('#') => {}
            _ => drop(lines.insert(series(line))),
        }
    }
    lists::check("metrics.txt", &lines);
}

fn series(sample: &str) -> String {
    let (series, _value) = sample.rsplit_once(' ').unwrap();
    let (name, labels) = series.trim_end_matches('}').split_once('{').unwrap_or((series, ""));
    let labels = labels.split(',').filter_map(|label| {
        let (name, _) = label.split_once('=')?;
        Some(if OPEN.contains(&name) { name } else { label })
    });
    match Vec::from_iter(labels).join(",") {
        labels if labels.is_empty() => name.to_owned(),
        labels => format!("{name}{{{labels}}}"),
    }
}
