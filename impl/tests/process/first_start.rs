//! Nodes with hand-written files start with empty directories (I-Y9, I-Y10).

use crate::{
    cluster::{Cluster, until},
    steps::{edit, run_at, wait_for_state, wipe},
};

/// Waits until the status of group 1 on a node says why it does not serve.
fn waits(cluster: &Cluster, node: usize, why: &str) {
    until(why, || {
        cluster.nodes[node - 1].group(1)?["unavailable"].as_str()?.contains(why).then_some(())
    });
}

fn writes(cluster: &Cluster, node: u32, value: &str) -> bool {
    run_at(cluster, node, &format!("kv put key {value} --timeout 2")).status.success()
}

#[test]
fn a_wiped_founder_and_a_late_one_do_not_found_the_group_again() {
    let mut cluster = Cluster::new(&[1], "").without_catalog();
    [1, 2].into_iter().for_each(|node| cluster.node(node).start());
    until("a write on the first majority", || writes(&cluster, 1, "kept").then_some(()));
    [1, 2].into_iter().for_each(|node| cluster.node(node).kill());
    wipe(cluster.node(1));
    [1, 3].into_iter().for_each(|node| cluster.node(node).start());
    waits(&cluster, 1, "start node 2");
    assert!(!writes(&cluster, 3, "second"));

    cluster.node(2).start();
    wait_for_state(&cluster, 1, 1, "recovering");
    let read = "kv get key --value-only";
    until("the write", || (run_at(&cluster, 3, read).stdout == b"kept\n").then_some(()));
}

#[test]
fn a_late_founder_that_is_wiped_makes_no_quorum_with_a_member_that_never_met_it() {
    let mut cluster = Cluster::new(&[1], "").without_catalog();
    [1, 2].into_iter().for_each(|node| cluster.node(node).start());
    until("a write", || writes(&cluster, 1, "early").then_some(()));
    cluster.node(2).kill();
    cluster.node(3).start();
    until("a write", || writes(&cluster, 1, "kept").then_some(()));
    [1, 3].into_iter().for_each(|node| cluster.node(node).kill());
    wipe(cluster.node(3));
    [2, 3].into_iter().for_each(|node| cluster.node(node).start());
    waits(&cluster, 3, "start node 1");
    assert!(!writes(&cluster, 2, "second"));
}

#[test]
fn of_several_configured_groups_with_one_id_only_one_serves() {
    let mut cluster = Cluster::new(&[1], "").without_catalog();
    for node in 1..=3 {
        edit(cluster.node(node), |it| {
            it.replace("members = [1, 2, 3]", &format!("members = [{node}]"))
        });
    }
    cluster.node(3).start();
    waits(&cluster, 3, "start node 1, 2");
    [1, 2].into_iter().for_each(|node| cluster.node(node).start());
    until("a write", || writes(&cluster, 1, "first").then_some(()));
    for node in [2, 3] {
        waits(&cluster, node, "has another group with this id");
        assert!(!writes(&cluster, node as u32, "second"));
    }

    // Deleting the table does not delete the replica.
    cluster.node(2).kill();
    edit(cluster.node(2), |it| it.split("[[group]]").next().unwrap().to_owned());
    cluster.node(2).start();
    waits(&cluster, 2, "has another group with this id");
}

#[test]
fn a_majority_starts_beside_a_node_with_other_members() {
    let mut cluster = Cluster::new(&[1], "").without_catalog();
    edit(cluster.node(3), |it| it.replace("members = [1, 2, 3]", "members = [3]"));
    [3, 1, 2].into_iter().for_each(|node| cluster.node(node).start());
    until("a write", || writes(&cluster, 1, "first").then_some(()));
    waits(&cluster, 3, "has another group with this id");
    assert!(!writes(&cluster, 3, "second"));
}
