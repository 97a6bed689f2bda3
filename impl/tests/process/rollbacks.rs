//! Nodes that are restored from a snapshot of their running machine.

use crate::{
    admin,
    cluster::{Cluster, until},
    copies::{copy_while_running, restore},
    steps::{bring_up, wait_for_state},
};
use roadstead_spec::wire::STARTS_MAX;

fn put(cluster: &Cluster, key: &str, value: &str) {
    until("a write", || cluster.command(&format!("kv put {key} {value}")).0.then_some(()));
}

fn term_of(cluster: &Cluster, node: usize) -> u64 {
    until("a term", || cluster.nodes[node - 1].group(1)?["epoch"].as_u64())
}

fn wait_until_fenced(cluster: &Cluster) {
    wait_for_state(cluster, 1, 1, "recovering");
}

/// All nodes are stopped, and only node 2 has the last write: node 3 was down, node 1 is restored.
/// Also returns the last term that they reached.
fn rolled_back() -> (Cluster, u64) {
    let mut cluster = Cluster::start(&[1], "");
    put(&cluster, "order", "open");
    cluster.wait_until_level();
    cluster.node(3).kill();
    let snapshot = copy_while_running(cluster.node(1));
    put(&cluster, "order", "paid");
    until("node 2 to apply it", || {
        let [first, second] = [0, 1].map(|node| cluster.nodes[node].group(1));
        (second?["applied"] == first?["last"]).then_some(())
    });
    cluster.node(2).terminate();
    let term = term_of(&cluster, 1);
    cluster.node(1).kill();
    restore(cluster.node(1), &snapshot);
    (cluster, term)
}

#[test]
fn a_restarted_peer_detects_a_rollback_after_many_restarts() {
    let (mut cluster, _) = rolled_back();
    for _ in 0..=STARTS_MAX {
        bring_up(cluster.node(1));
        cluster.node(1).kill();
    }
    cluster.node(2).start();
    cluster.node(1).start();
    wait_until_fenced(&cluster);
    cluster.node(3).start();
    cluster.wait_until_level();
    assert_eq!(cluster.does("kv get order --value-only").trim(), "paid");
}

#[test]
fn a_rolled_back_pbft_member_needs_a_new_key() {
    let mut cluster = Cluster::pbft(&[1], "");
    cluster.start_all();
    let snapshot = copy_while_running(cluster.node(1));
    cluster.node(4).kill();
    put(&cluster, "order", "paid");
    cluster.node(1).kill();
    restore(cluster.node(1), &snapshot);
    cluster.node(1).start();
    wait_until_fenced(&cluster);
    // The tenant needs it, and no new key.
    cluster.node(4).start();
}

#[test]
#[ignore = "step slow-tests"]
fn giving_up_a_committed_write_raises_an_alarm_until_it_is_cleared() {
    let (mut cluster, lost_term) = rolled_back();
    cluster.node(1).start();
    cluster.node(3).start();
    // Otherwise node 2 may have the newest entry, and the other two yield.
    until("node 3 to lead a later term", || {
        cluster.command("group lead 1 --to 1");
        (cluster.command("group lead 1 --to 3").0 && term_of(&cluster, 3) > lost_term).then_some(())
    });
    put(&cluster, "later", "write");
    cluster.node(2).start();
    let has_alarm =
        |cluster: &Cluster| cluster.command("status").1.contains("node 2, alarm set_aside");
    until("the alarm", || has_alarm(&cluster).then_some(()));
    put(&cluster, "last", "write");
    cluster.wait_until_level();
    until("node 2 to be healthy", || admin::text(cluster.endpoint(2), "/health").ok());
    for is_raised in [true, false] {
        cluster.node(2).kill();
        bring_up(cluster.node(2));
        assert_eq!(has_alarm(&cluster), is_raised);
        assert_eq!(cluster.does("node clear-alarm 2").contains("cleared the set_aside"), is_raised);
        assert!(!has_alarm(&cluster));
    }
    let kept = std::fs::read(cluster.node(2).data().join("set-aside/cleared/group-1.1.backup"));
    assert!(kept.unwrap().escape_ascii().to_string().contains("paid"));
}
