//! `metrics.txt`: the name of each series with its labels, and the values of those labels that do
//! not depend on the cluster.

use super::lists::{self, Lines};
use crate::{
    admin,
    cluster::{Cluster, until},
};

/// Labels whose values are ids or events of this run.
const OPEN: [&str; 4] = ["group", "peer", "member", "reason"];

#[test]
fn metrics_stay() {
    let mut cluster = Cluster::new(&[1], "");
    cluster.node(1).start();
    cluster.node(1).wait_until_up();
    let text = until("a closed connection to be counted", || {
        let text = admin::text(cluster.endpoint(1), "/metrics").ok()?;
        text.contains("{reason=").then_some(text)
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
