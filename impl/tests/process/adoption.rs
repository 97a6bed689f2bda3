//! Servers whose files name no founders adopt a catalog by themselves.

use crate::{
    admin,
    cluster::{Cluster, until},
    steps::{edit, scratch},
};
use roadstead_harness::catalog::HOLD;
use serde_json::{Value, json};
use std::{collections::BTreeSet, time::Duration};

/// The ids of the catalogs of which a node has a replica, with their voters.
fn catalogs(cluster: &Cluster, node: u32) -> Option<Vec<(Value, Value)>> {
    let diagnostics = admin::get(cluster.endpoint(node), "/v1/diagnostics").ok()?;
    let all = diagnostics["catalogs"].as_array()?.iter();
    Some(all.map(|it| (it["id"].clone(), it["members"].clone())).collect())
}

#[track_caller]
fn assert_one_catalog(cluster: &Cluster) {
    let ids = [1, 2, 3].map(|node| {
        let is_whole = |all: &Vec<(Value, Value)>| all.iter().any(|it| it.1 == json!([1, 2, 3]));
        let all = until("three voters", || catalogs(cluster, node).filter(is_whole));
        assert_eq!(all.len(), 1, "{all:?}");
        all[0].0.to_string()
    });
    assert_eq!(BTreeSet::from(ids).len(), 1);
}

#[test]
#[ignore = "step slow-tests"]
fn a_cluster_adopts_once_no_node_is_down_or_holds_the_version_and_moves_nothing() {
    let mut cluster = Cluster::new(&[1], "").without_catalog().start_steady();
    cluster.wait_until_connected();
    let spec = json!({ "id": 2, "members": [3], "consensus_protocol": "raft" });
    admin::send(cluster.endpoint(3), "POST", "/v1/groups", &spec).unwrap();
    cluster.does("kv put key kept --group 2");
    for line in
        ["group add 3 --replicas 1", "group remove 2 --yes", "group balance", "node remove 3"]
    {
        cluster.refuses(line, "no catalog yet: node 1 holds the cluster version back");
    }

    cluster.node(3).kill();
    cluster.node(1).terminate();
    edit(cluster.node(1), |text| text.replace(HOLD, ""));
    cluster.node(1).start();
    cluster.wait_until_connected();
    cluster.refuses("cluster pause", "no catalog yet: node 3 does not respond");
    cluster.refuses("cluster adopt --yes", "node 3 does not respond");
    assert!([1, 2].iter().all(|node| catalogs(&cluster, *node) == Some(Vec::new())));

    cluster.node(3).start();
    assert_one_catalog(&cluster);
    assert!(cluster.does("group show 1").contains("3 replicas, pinned to 1, 2, 3; private"));
    assert!(cluster.does("group show 2").contains("1 replicas, pinned to 3; private"));
    assert_eq!(admin::get(cluster.endpoint(1), "/v1/status").unwrap()["cluster_version"], "0.5");
    assert_eq!(cluster.does("kv get key --group 2 --value-only"), "kept\n");

    cluster.node(3).kill();
    let list: Value = serde_json::from_str(&cluster.does("group list --json")).unwrap();
    assert_eq!(list["missing"], json!([2]));
    let file = scratch(&cluster, "backup");
    cluster.refuses(&format!("backup save {file} --without-node 3"), "group 2 of the catalog");
}

#[test]
fn an_operator_can_adopt_while_the_version_is_held_back() {
    let cluster = Cluster::new(&[1], "").without_catalog().start_steady();
    cluster.wait_until_connected();
    assert!(cluster.does("cluster adopt").contains("would create the catalog, and pin 1"));
    cluster.does("cluster adopt --yes");
    assert_one_catalog(&cluster);
    assert_eq!(admin::get(cluster.endpoint(1), "/v1/status").unwrap()["cluster_version"], "0.4");
}

#[test]
fn the_advice_about_a_lost_node_leads_to_a_catalog() {
    let mut cluster = Cluster::new(&[1], "").without_founders();
    [1, 2].into_iter().for_each(|node| cluster.node(node).start());
    cluster.wait_for_leaders();
    cluster.refuses("node remove 3", "`roadstead group members IDS remove 3`");
    cluster.does("group members 0..100 remove 3 --wait");
    cluster.does("node forget 3");
    until("the catalog", || cluster.command("group add 2 --replicas 2").0.then_some(()));
}

#[test]
fn an_adopter_that_is_killed_on_the_way_completes_the_same_catalog() {
    let mut cluster = Cluster::new(&[1], "").without_founders();
    cluster.nodes.iter_mut().for_each(|it| it.start());
    for millis in [0, 30, 300] {
        until("the catalog's replica", || catalogs(&cluster, 1).filter(|it| !it.is_empty()));
        // The moment of the crash; nothing waits for it.
        std::thread::sleep(Duration::from_millis(millis));
        cluster.kill_all();
        cluster.nodes.iter_mut().for_each(|it| it.start());
    }
    assert_one_catalog(&cluster);
    cluster.does("group add 2 --replicas 3");
}

#[test]
fn nodes_that_are_limited_to_nurafts_header_have_no_placement_commands() {
    let mut cluster = Cluster::new(&[0], "").without_founders();
    cluster.nodes.iter().for_each(|it| it.set_header("legacy"));
    cluster.start_all();
    cluster.refuses("group balance", "`header = \"legacy\"` cannot have one");
}
