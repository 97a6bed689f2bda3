//! The commands that state requests, and what they do when the catalog is in trouble.

use crate::{
    admin,
    cluster::{Cluster, roadstead, until},
    steps::{bring_up, grow, run_at, scratch, wipe},
};
use roadstead_harness::catalog::CATALOG;
use serde_json::{Value, json};
use std::{
    io::Read,
    net::TcpListener,
    process::{Command, Stdio},
};

fn value(cluster: &Cluster, line: &str) -> Value {
    serde_json::from_str(&cluster.does(&format!("{line} --json"))).unwrap()
}

/// Three nodes, and a key in group 1.
fn with_key() -> Cluster {
    let cluster = Cluster::new(&[1], "").start_steady();
    cluster.wait_until_connected();
    cluster.does("kv put key kept --group 1");
    cluster
}

fn add_with_key(cluster: &Cluster, group: i32, members: &str) {
    cluster.does(&format!("group add {group} --members {members} --consensus-protocol raft"));
    cluster.does(&format!("kv put key kept --group {group}"));
}

#[track_caller]
fn assert_kept(cluster: &Cluster, groups: &[i32]) {
    for group in groups {
        assert_eq!(cluster.does(&format!("kv get key --group {group} --value-only")), "kept\n");
    }
}

#[track_caller]
fn wait_until_paused(cluster: &Cluster) {
    until("the pause", || {
        let copy = admin::get(cluster.endpoint(1), "/v1/catalog").ok()?;
        (copy["records"][0]["settings"]["is_paused"] == true).then_some(())
    });
}

#[test]
#[ignore = "step slow-tests"]
fn commands_take_ranges_and_name_what_blocks_them() {
    let cluster = with_key();
    assert!(cluster.does("group add 2..4 --replicas 1").contains("3 added"));
    cluster.does("kv put key kept --group 3");
    cluster.does("cluster pause");
    cluster.refuses("group set 2..9 --replicas 3", "moves are paused");
    cluster.does("cluster resume");
    cluster.does("group set 2..9 --replicas 3");
    assert_eq!(cluster.does("group members 2..9").matches(": 1, 2, 3").count(), 3);
    let file = scratch(&cluster, "backup");
    cluster.does(&format!("backup save {file} --group 2..3"));
    cluster.refuses("group remove 3..9", "this deletes 2 groups");
    assert!(cluster.does("group remove 3..9 --yes").contains("2 removed"));
    assert!(cluster.nodes.iter().all(|it| it.group(3).is_none()));
    cluster.does(&format!("backup restore {file} --group 3..9 --generation 2"));
    until("the record", || {
        (value(&cluster, "group show 3")["record"]["generation"] == 2).then_some(())
    });
    assert_kept(&cluster, &[1, 3]);
}

#[test]
#[ignore = "step slow-tests"]
fn a_catalog_without_a_quorum_stops_only_changes_and_can_be_recovered() {
    let mut cluster = with_key();
    add_with_key(&cluster, 2, "1");
    cluster.kill_all();
    bring_up(cluster.node(1));
    cluster.refuses("group remove 2 --yes", "the catalog has no quorum");
    cluster.does("kv put other value --group 2");
    cluster.does(&format!("group recover {CATALOG} --lost 2,3 --yes"));
    wait_until_paused(&cluster);
    assert_kept(&cluster, &[2]);
}

#[test]
#[ignore = "step slow-tests"]
fn the_advice_of_node_remove_recovers_all_groups_from_the_loss_of_two_nodes() {
    let mut cluster = with_key();
    add_with_key(&cluster, 2, "1");
    add_with_key(&cluster, 3, "1,2,3");
    for group in [1, 3, CATALOG] {
        until("equal replicas", || {
            cluster.command(&format!("group digest {group}")).0.then_some(())
        });
    }
    cluster.kill_all();
    bring_up(cluster.node(1));
    assert_kept(&cluster, &[2]);
    // Group 2 lies within the range, and has kept its quorum.
    let recover = "group recover 1..3 --lost 2,3";
    let advice = format!("first run `roadstead {recover}`");
    cluster.refuses("node replace 3 4", &advice);
    cluster.refuses("node remove 3", &advice);
    assert_eq!(cluster.does(&format!("{recover} --yes")).matches("done;").count(), 2);
    assert_eq!(cluster.does(&format!("{recover} --yes")), "");
    cluster.refuses("node remove 3", "`roadstead cluster adopt --rebuild`");
    cluster.does("cluster adopt --rebuild --yes");
    wait_until_paused(&cluster);
    let paused = run_at(&cluster, 1, "node remove 3");
    let said = String::from_utf8_lossy(&paused.stderr);
    assert!(!paused.status.success() && said.contains("`roadstead cluster resume`"), "{said}");
    cluster.does("cluster resume");
    cluster.does("node remove 3");
    assert_kept(&cluster, &[1, 2, 3]);
}

#[test]
#[ignore = "step slow-tests"]
fn removing_a_running_node_advises_stopping_it() {
    let mut cluster = with_key();
    for _ in 0..3 {
        grow(&mut cluster, "");
        cluster.wait_until_connected();
    }
    let advises_stopping = |cluster: &Cluster, line: &str| {
        let output = run_at(cluster, 5, &format!("{line} --timeout 30"));
        assert!(output.status.success(), "{line}: {output:?}");
        String::from_utf8_lossy(&output.stderr).contains("is still running; stop it")
    };
    assert!(advises_stopping(&cluster, "node replace 1 4"));
    assert!(advises_stopping(&cluster, "node remove 2"));
    cluster.node(3).terminate();
    assert!(!advises_stopping(&cluster, "node remove 3"));
}

#[test]
#[ignore = "step slow-tests"]
fn a_lost_catalog_is_rebuilt_from_the_copies() {
    let cluster = with_key();
    cluster.does("group set 1 --replicas 3 --private");
    cluster.refuses("cluster adopt --rebuild --yes", "the catalog has a quorum");
    cluster.does(&format!("group remove {CATALOG} --yes"));
    assert!(cluster.does("cluster adopt --rebuild --yes").contains("moves are paused"));
    assert!(cluster.does("group show 1").contains("placed on 1, 2, 3; private"));
    cluster.does("cluster resume");
    add_with_key(&cluster, 2, "2");
    assert_kept(&cluster, &[1, 2]);
}

#[test]
#[ignore = "step slow-tests"]
fn a_restore_into_an_empty_cluster_brings_the_catalog_back() {
    let mut cluster = with_key();
    let file = scratch(&cluster, "backup");
    cluster.does("group add 2 --replicas 3 --public");
    cluster.does("operator add olga --certificate");
    cluster.does(&format!("backup save {file}"));
    cluster.kill_all();
    cluster.nodes.iter().for_each(wipe);
    cluster.start_all();
    cluster.wait_until_connected();
    cluster.does(&format!("backup restore {file}"));
    assert!(cluster.does("group show 2").contains("placed on 1, 2, 3; public"));
    assert!(cluster.does("operator list").contains("olga"));
    assert_kept(&cluster, &[1]);
}

#[test]
#[ignore = "step slow-tests"]
fn a_catalog_from_an_old_backup_reports_newer_groups() {
    let cluster = with_key();
    let file = scratch(&cluster, "backup");
    assert!(cluster.does(&format!("group show {CATALOG}")).contains("roadstead.catalog"));
    cluster.does(&format!("backup save {file} --group {CATALOG}"));
    add_with_key(&cluster, 2, "1,2");
    cluster.refuses(&format!("backup restore {file}"), "is not empty");
    cluster.does(&format!("group remove {CATALOG} --yes"));
    cluster.does(&format!("backup restore {file} --generation 2"));
    wait_until_paused(&cluster);
    until("the report", || {
        cluster.does("group show 2").contains("may have been deleted").then_some(())
    });
    cluster.refuses("group add 3 --replicas 1", "the catalog was restored");
    assert_eq!(value(&cluster, "cluster adopt --yes")["groups"], json!([2]));
    cluster.does("cluster resume");
    assert!(cluster.does("group show 2").contains("pinned to 1, 2"));
    assert_kept(&cluster, &[1, 2]);
}

#[test]
#[ignore = "step slow-tests"]
fn a_killed_command_cancels_nothing_and_a_removed_node_stays_out() {
    let mut cluster = with_key();
    grow(&mut cluster, "");
    cluster.wait_until_connected();
    // The pause ensures that nothing has moved when the command dies.
    cluster.does("cluster pause");
    cluster.node(3).kill();
    let mut command = Command::new(env!("CARGO_BIN_EXE_roadstead"));
    command.args(["node", "remove", "3", "--endpoints", cluster.endpoint(1)]);
    let mut command = command.stdout(Stdio::null()).stderr(Stdio::null()).spawn().unwrap();
    let state = |cluster: &Cluster| value(cluster, "node list")["nodes"][2]["state"].clone();
    until("the request", || (state(&cluster) == "draining").then_some(()));
    command.kill().and_then(|()| command.wait()).unwrap();
    cluster.does("cluster resume");
    until("the removal", || (state(&cluster) == "removed").then_some(()));
    assert!(cluster.does("node remove 3").contains("node 3 is no longer a peer"));

    bring_up(cluster.node(3));
    cluster
        .refuses("group add 2 --members 3 --consensus-protocol raft", "the cluster has no node 3;");
    assert_eq!(state(&cluster), "removed");
    assert_eq!(value(&cluster, "group show 1")["status"]["members"], json!([1, 2, 4]));
    assert!(cluster.node(3).group(1).is_some(), "its replica is not deleted");
    cluster.node(3).kill();
    assert_kept(&cluster, &[1]);
}

#[test]
#[ignore = "step slow-tests"]
fn a_command_waits_for_a_hung_endpoint_only_once() {
    let mut cluster = Cluster::new(&[1], "").start_steady();
    cluster.wait_until_connected();
    let dir = cluster.node(1).folder.display().to_string();
    cluster.does("tenant create acme --public");
    cluster.does(&format!("tenant backup acme {dir}/acme.db"));
    cluster.node(1).kill();
    // Connections wait in its backlog, as they do at a stopped process.
    let hung = TcpListener::bind(cluster.endpoint(1)).unwrap();
    hung.set_nonblocking(true).unwrap();
    let endpoints = cluster.endpoints().join(",");
    let requests = || {
        // Peers connect too, but do not speak HTTP.
        let requests = hung.incoming().map_while(Result::ok).filter(|stream| {
            let mut method = [0; 4];
            (&*stream).read_exact(&mut method).is_ok() && [b"GET ", b"POST"].contains(&&method)
        });
        requests.count()
    };
    let digest = roadstead(&["group", "digest", "1..2", "--endpoints", &endpoints]);
    let said = String::from_utf8_lossy(&digest.stderr);
    assert!(said.contains("member 1 at") && requests() == 1, "{said}");
    for line in [
        "group members 1..2",
        &format!("tenant restore acme {dir}/acme.db --yes"),
        "tenant restore acme --undo",
        &format!("tenant create other --public --out {dir}/other"),
        "tenant delete acme --yes",
    ] {
        let output = roadstead(&Vec::from_iter(line.split(' ').chain(["--endpoints", &endpoints])));
        assert!(output.status.success(), "{line}: {output:?}");
        assert_eq!(requests(), 1, "{line}");
    }
}

#[test]
#[ignore = "step slow-tests"]
fn the_advice_after_a_replacement_by_a_missing_node_works() {
    let mut cluster = with_key();
    let new = cluster.add_node("");
    let address = cluster.endpoint(new).to_owned();
    cluster.refuses(&format!("node replace 3 66 --addr {address}"), "`roadstead node remove 66`");
    cluster.does("node remove 66");
    let replace = format!("node replace 3 {new} --addr {address}");
    cluster.refuses(&replace, "start it and run this command again");
    bring_up(cluster.node(new));
    cluster.does(&replace);
    assert!(cluster.does("group members 1").starts_with("group 1: 1, 2, 4"));
}
