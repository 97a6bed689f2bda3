//! The verdict on the whole cluster, as this node finds it.

use super::encode::{Kind, many};
use crate::cluster::Latest;
use prometheus_client::registry::Registry;
use roadstead_api::overview::Health;
use std::collections::BTreeMap;

/// There are no series before the first survey has ended.
pub(super) fn register(registry: &mut Registry, latest: Option<&Latest>) {
    let (mut states, mut causes) = (Vec::new(), BTreeMap::new());
    if let Some(Latest { overview, .. }) = latest {
        states.extend(Health::ALL.iter().map(|health| {
            let groups = overview.groups.iter().filter(|it| it.health == *health).count();
            (vec![("health", health.name().to_owned())], overview.health == *health, groups)
        }));
        for problem in overview.problems.iter().chain(&overview.notices) {
            *causes.entry(&problem.cause).or_insert(0) += problem.count;
        }
    }
    let about = ("cluster_health", "Cluster health: 1 for the current state, 0 for the others");
    many(registry, Kind::Gauge, about, &states, |it| (it.0.clone(), u8::from(it.1).into()));
    let about = ("cluster_groups", "Number of groups in the cluster, by health");
    many(registry, Kind::Gauge, about, &states, |it| (it.0.clone(), it.2 as f64));
    let about =
        ("cluster_problems", "Number of groups or nodes with a problem or a notice, by cause");
    many(registry, Kind::Gauge, about, &Vec::from_iter(causes), |(cause, count)| {
        (vec![("cause", cause.to_string())], *count as f64)
    });
}
