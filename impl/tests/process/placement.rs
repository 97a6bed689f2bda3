//! Commands that choose and move members, by the manual and through one endpoint.

use crate::{
    admin,
    cluster::{Cluster, until},
    steps::{bring_up, client_of, edit, printed, run_at, scratch, wait_for_state},
    writers::Load,
};
use serde_json::Value;
use std::time::Duration;

/// Runs a command against node 1 alone: its exit code, and all that it says.
fn ask(cluster: &Cluster, line: &str) -> (i32, String) {
    let output = run_at(cluster, 1, &format!("{line} --timeout 30"));
    (output.status.code().unwrap(), printed(&output))
}

#[track_caller]
fn does(cluster: &Cluster, line: &str) -> String {
    let (code, said) = ask(cluster, line);
    assert_eq!(code, 0, "{line}: {said}");
    said
}

#[track_caller]
fn refuses(cluster: &Cluster, line: &str, why: &str) {
    let (code, said) = ask(cluster, line);
    assert!(code != 0 && said.contains(why), "{line}: {said}");
}

/// Three running nodes without groups, and further ones that do not run yet; one for each zone.
fn nodes(zones: &[&str]) -> Cluster {
    let mut cluster = Cluster::new(&[], "");
    (3..zones.len()).for_each(|_| _ = cluster.add_node(""));
    for (node, zone) in cluster.nodes.iter().zip(zones).filter(|(_, zone)| !zone.is_empty()) {
        edit(node, |text| format!("zone = \"{zone}\"\n{text}"));
    }
    let mut cluster = cluster.steady();
    (1..=3).for_each(|node| cluster.node(node).start());
    cluster.wait_until_connected();
    cluster.wait_for_catalog();
    cluster
}

fn join(cluster: &mut Cluster, node: u32) {
    bring_up(cluster.node(node));
    does(cluster, &format!("node address {node} {}", cluster.endpoint(node)));
    cluster.wait_until_connected();
}

/// The cluster as node 1 finds it, once it is well and has so many groups and nodes.
fn overview(cluster: &Cluster, groups: usize, nodes: usize) -> Value {
    until("a cluster that is well", || {
        let view = admin::get(cluster.endpoint(1), "/v1/cluster").ok()?;
        let count = |what: &str| view[what].as_array().unwrap().len();
        let members: u64 = figures(&view, "groups").iter().sum();
        let is_whole = count("groups") == groups && members == 3 * groups as u64;
        (view["health"] == "ok" && is_whole && count("nodes") == nodes).then_some(view)
    })
}

fn figures(view: &Value, name: &str) -> Vec<u64> {
    view["nodes"].as_array().unwrap().iter().map(|it| it[name].as_u64().unwrap()).collect()
}

/// Waits until nodes have equally many members and leaders.
fn assert_even(cluster: &Cluster, groups: usize, nodes: usize) {
    let spread = |all: Vec<u64>| all.iter().max().unwrap() - all.iter().min().unwrap();
    until("even nodes", || {
        let view = overview(cluster, groups, nodes);
        (spread(figures(&view, "groups")) <= 1 && spread(figures(&view, "leading")) <= 2)
            .then_some(())
    });
}

fn grow_and_shrink(groups: usize) {
    let mut cluster = nodes(&[""; 5]);
    let add = format!("group add 1..{groups} --replicas 3");
    assert!(does(&cluster, &add).contains(&format!("raft, 3 members each; {groups} added")));
    assert_even(&cluster, groups, 3);
    let client = client_of(&[cluster.endpoint(1)], Duration::from_secs(30));
    let written = Vec::from_iter((1..=groups as i32).step_by(groups / 10));
    let mut load = Load::through(&client, &written, written.len()).started(50);

    // Or the controller would begin by itself.
    does(&cluster, "cluster pause");
    [4, 5].into_iter().for_each(|node| join(&mut cluster, node));
    let planned = does(&cluster, "group balance --dry-run");
    assert!(planned.contains(": would move from 1, 2, 3 to "), "{planned}");
    for node in [4, 5] {
        let hosted = admin::get(cluster.endpoint(node), "/v1/groups").unwrap();
        assert_eq!(hosted["groups"], Value::Array(Vec::new()));
    }
    does(&cluster, "cluster resume");
    does(&cluster, "group balance --moves 16");
    assert_even(&cluster, groups, 5);
    load.acknowledged(50);
    assert_eq!(does(&cluster, "group balance"), "no leadership transfer is needed\n");
    assert!(does(&cluster, &add).contains(&format!("0 added, {groups} there already")));
    assert!(
        does(&cluster, "status").starts_with(&format!("{groups} of {groups} groups healthy\n"))
    );

    // One leaves in order, and the other one is lost.
    assert!(does(&cluster, "node remove 5").contains("node 5 is no longer a peer\n"));
    let left = admin::get(cluster.endpoint(5), "/v1/groups").unwrap();
    assert_eq!(left["groups"], Value::Array(Vec::new()));
    cluster.node(4).kill();
    does(&cluster, "node remove 4");
    // Node 5 runs, and answers as an endpoint.
    cluster.does("group balance");
    assert_even(&cluster, groups, 3);
    load.acknowledged(50);
    load.stop();
    let figures = load.check_all();
    assert_eq!(figures.rejected, 0, "{figures:?}");
}

#[test]
#[ignore = "step slow-tests"]
fn a_cluster_grows_to_five_nodes_and_back_under_load() {
    grow_and_shrink(20);
}

#[test]
#[ignore = "long tier: a thousand groups"]
fn a_thousand_groups_go_to_five_nodes_and_back_under_load() {
    grow_and_shrink(1_000);
}

#[test]
#[ignore = "step slow-tests"]
fn members_go_to_different_zones_and_no_move_costs_a_quorum() {
    let mut cluster = nodes(&["a", "A", "b", "c"]);
    refuses(
        &cluster,
        "group add 1..6 --replicas 4 --consensus-protocol raft",
        "needs as many nodes",
    );
    does(&cluster, "group add 1..6 --replicas 2");
    refuses(&cluster, "group add 6..9 --replicas 3", "group 6 exists");
    let members = |cluster: &Cluster| {
        let status: Value = serde_json::from_str(&does(cluster, "status --json")).unwrap();
        let of = |group: &Value| {
            let members = group["members"].as_array().unwrap().iter();
            Vec::from_iter(members.map(|it| it["node"].as_u64().unwrap()))
        };
        Vec::from_iter(status["groups"].as_array().unwrap().iter().map(of))
    };
    let placed = members(&cluster);
    assert!(placed.len() == 6 && placed.iter().all(|it| it.contains(&3)), "{placed:?}");

    does(&cluster, "group add 7 --replicas 3");
    refuses(&cluster, "node remove 2", "group 7 has 3 voters, and no other node can host");
    join(&mut cluster, 4);
    does(&cluster, "group balance");
    let balanced = members(&cluster);
    assert!(balanced.iter().all(|it| !(it.contains(&1) && it.contains(&2))), "{balanced:?}");

    // A group of two has no quorum without node 4.
    cluster.node(4).kill();
    refuses(&cluster, "node remove 4", "too few of its voters are running");
    refuses(&cluster, "node remove 9", "no node 9");
    assert_eq!(members_of(&cluster, 7).len(), 3, "the group that had a quorum has moved");
    assert!(!members_of(&cluster, 7).contains(&4.into()));
}

#[test]
fn a_node_that_is_lost_while_it_joins_can_be_removed() {
    let mut cluster = nodes(&[""; 4]);
    does(&cluster, "group add 1 --replicas 3");
    join(&mut cluster, 4);
    cluster.node(4).kill();
    does(&cluster, "group members 1 replace 3 4");
    assert!(does(&cluster, "node remove 4").contains("only on that node, if any, cannot be moved"));
    assert_eq!(does(&cluster, "group members 1"), "group 1: 1, 2, 3\n");
}

#[test]
fn a_client_of_one_endpoint_leaves_a_member_that_has_stopped() {
    let mut cluster = nodes(&[""; 3]);
    does(&cluster, "group add 1 --replicas 3");
    does(&cluster, "kv put key value --group 1");
    until("node 2 to have all", || {
        let commit = cluster.nodes[0].group(1)?["commit"].as_u64();
        (cluster.nodes[1].group(1)?["applied"].as_u64() >= commit).then_some(())
    });
    // The group goes on as node 2 alone, which stops the member on node 1.
    [1, 3].into_iter().for_each(|node| cluster.node(node).kill());
    let recover = "group recover 1 --lost 1,3 --yes";
    until("the recovery", || cluster.command(recover).0.then_some(()));
    cluster.node(1).start();
    wait_for_state(&cluster, 1, 1, "failed");
    assert!(does(&cluster, "kv get key --group 1").contains("value"));
}

fn members_of(cluster: &Cluster, group: i32) -> Vec<Value> {
    cluster.nodes[2].group(group).unwrap()["members"].as_array().unwrap().clone()
}

#[test]
fn one_endpoint_finds_a_group_that_it_lacks_and_names_who_does_not_answer() {
    let mut cluster = nodes(&[""; 3]);
    does(&cluster, "group add 2 --members 2,3 --consensus-protocol raft");
    let backup = scratch(&cluster, "backup");
    for (line, part) in [
        ("kv put key value --group 2", "OK"),
        ("kv get key --group 2", "value"),
        (&format!("kv save {backup} --group 2"), ""),
        ("group digest 2", "SHA-256"),
        ("group lead 2 --to 3", "node 3 leads"),
        ("log show --group 2", "key"),
        ("group list", "0 groups on node 1, 1 only on other nodes"),
        ("status", "1 of 1 groups healthy"),
    ] {
        assert!(does(&cluster, line).contains(part), "{line}");
    }
    refuses(&cluster, "kv get key --group 8", "group 8");
    cluster.node(3).kill();
    let silent = cluster.endpoint(3).to_owned();
    refuses(&cluster, "log show --group 8", &format!("no response from {silent}"));
    refuses(&cluster, "status", &format!("! {silent}"));
    assert!(does(&cluster, "group list").contains("no response from node 3"));
    let output = run_at(&cluster, 1, "kv get key --group 8 --timeout 1");
    assert!(String::from_utf8_lossy(&output.stderr).contains(&silent), "{output:?}");
}
