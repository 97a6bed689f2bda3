//! Priorities from the configuration file and from the command line.

use crate::{
    admin,
    cluster::{Cluster, until},
    steps::{bring_up, edit},
};

fn wait_for_leaders(cluster: &Cluster, leaders: [u32; 2]) {
    until("the preferred leaders", || {
        ([cluster.leader(1), cluster.leader(2)] == leaders).then_some(())
    });
}

#[test]
fn leaders_follow_the_priorities_of_files_and_commands() {
    let mut cluster = Cluster::new(&[1, 2], "");
    edit(cluster.node(1), |text| format!("priority = 0\n{text}"));
    edit(cluster.node(2), |text| format!("priority = 5\n{text}"));
    edit(cluster.node(3), |text| text.replacen("[[group]]\n", "[[group]]\npriority = 9\n", 1));
    let mut cluster = cluster.start_steady();
    wait_for_leaders(&cluster, [3, 2]);
    let status = cluster.does("status");
    assert!(status.contains("node 2 has priority 5\n"), "{status}");
    assert!(status.contains("node 3 has priority 1; 9 in group 1\n"), "{status}");
    assert!(
        cluster.does("group balance --leaders-only").contains("no leadership transfer is needed")
    );

    cluster.does("node priority 1 7 --group 2");
    wait_for_leaders(&cluster, [3, 1]);
    cluster.refuses("node priority 1 7 --group 9", "group 9");
    cluster.refuses("node priority 4 7", "node 4 does not respond");
    let drained = cluster.does("node drain 3");
    assert!(drained.contains("group 1: node 2 leads"), "{drained}");

    cluster.node(1).terminate();
    bring_up(cluster.node(1));
    let status = admin::get(cluster.endpoint(1), "/v1/status").unwrap();
    assert!(status["priority"] == 0 && status["group_priorities"].is_null(), "{status}");
    until("the next priority", || (cluster.leader(2) == 2).then_some(()));
}
