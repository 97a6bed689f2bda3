//! A group loses writes that its clients have seen, by a forced recovery or a restore. Nothing that
//! a client remembers may then pass for current (I-X9).

use crate::{
    admin,
    cluster::{Cluster, until},
    steps::{run_at, scratch, wipe},
};
use serde_json::{Value, json};
use std::collections::BTreeSet;

/// In base64, as are the values.
const KEY: &str = "a2V5";

fn call(cluster: &Cluster, node: u32, call: &str, body: &Value) -> Value {
    let path = format!("/v3/kv/{call}");
    until(call, || admin::send(cluster.endpoint(node), "POST", &path, body).ok())
}

/// What a client remembers of a write.
#[derive(Debug)]
struct Seen {
    cluster_id: u64,
    revision: u64,
    term: u64,
}

fn put(cluster: &Cluster, node: u32, value: &str) -> Seen {
    let response = call(cluster, node, "put", &json!({ "key": KEY, "value": value }));
    let number = |name| response["header"][name].as_str().unwrap().parse().unwrap();
    Seen {
        cluster_id: number("cluster_id"),
        revision: number("revision"),
        term: number("raft_term"),
    }
}

/// Node 1 has lost the write that was `seen`. Returns the next one.
fn assert_outdated(cluster: &Cluster, seen: &Seen) -> Seen {
    let next = put(cluster, 1, "next");
    assert!(next.revision > seen.revision, "{seen:?}, then {next:?}");
    assert!(next.term >= seen.term || next.cluster_id != seen.cluster_id, "{seen:?}, {next:?}");

    let compare = json!({ "key": KEY, "target": "MOD", "mod_revision": seen.revision });
    let swapped = call(cluster, 1, "txn", &json!({ "compare": [compare] }));
    assert_ne!(swapped["succeeded"], true, "{swapped}");
    let watched = run_at(cluster, 1, &format!("kv watch key --rev {}", seen.revision + 1));
    assert!(String::from_utf8_lossy(&watched.stderr).contains("compacted"), "{watched:?}");
    next
}

#[test]
fn a_forced_recovery_skips_the_revisions_and_terms_of_the_lost_members() {
    let mut cluster = Cluster::new(&[1], "").without_catalog().start_steady();
    put(&cluster, 1, "kept");
    cluster.wait_until_level();
    cluster.node(1).kill();
    for node in [2, 3, 2] {
        put(&cluster, node, "lost");
        cluster.node(node).kill();
        cluster.node(node).start();
    }
    let seen = put(&cluster, 2, "lost");
    cluster.kill_all();
    cluster.node(1).start();
    until("the recovery", || cluster.command("group recover 1 --lost 2,3 --yes").0.then_some(()));
    // A tenant keeps its cluster id until the catalog learns of the recovery.
    assert!(assert_outdated(&cluster, &seen).term > seen.term);
}

fn wipe_all(cluster: &mut Cluster) {
    cluster.kill_all();
    cluster.nodes.iter().for_each(wipe);
}

fn restore_offline(cluster: &mut Cluster, file: &str) {
    for node in &cluster.nodes {
        cluster.does(&format!("backup restore {file} --config {}", node.config().display()));
    }
    cluster.start_all();
}

fn restores(options: impl Fn(&mut Cluster) -> Option<String>) {
    let mut cluster = Cluster::new(&[1], "").without_catalog().start_steady();
    let file = scratch(&cluster, "all.backup");
    put(&cluster, 1, "kept");
    cluster.does(&format!("backup save {file}"));
    let seen = (0..4).map(|_| put(&cluster, 1, "lost")).max_by_key(|it| it.revision).unwrap();
    wipe_all(&mut cluster);
    if let Some(command) = options(&mut cluster) {
        cluster.does(&command.replace("FILE", &file));
    } else {
        restore_offline(&mut cluster, &file);
    }
    assert_outdated(&cluster, &seen);
}

#[test]
fn an_offline_restore_skips_the_revisions_since_the_backup() {
    restores(|_| None);
}

#[test]
#[ignore = "step slow-tests"]
fn an_online_restore_skips_the_revisions_since_the_backup() {
    for command in ["backup restore FILE", "kv restore FILE"] {
        restores(|cluster| {
            cluster.start_all();
            Some(command.to_owned())
        });
    }
}

#[test]
fn an_in_place_restore_of_a_new_cluster_skips_the_revisions_of_the_lost_one() {
    restores(|cluster| {
        cluster.start_all();
        put(cluster, 1, "soon");
        Some("backup restore FILE --in-place --yes".to_owned())
    });
}

/// Nothing raises the revision of a snapshot, and both restores write the same directories.
#[test]
fn each_offline_restore_of_one_snapshot_has_its_own_cluster_id() {
    let mut cluster = Cluster::new(&[1], "").without_catalog().start_steady();
    let file = scratch(&cluster, "snapshot.db");
    let mut ids = BTreeSet::from([put(&cluster, 1, "kept").cluster_id]);
    cluster.does(&format!("backup export --format etcd --group 1 {file}"));
    for _ in 0..2 {
        wipe_all(&mut cluster);
        restore_offline(&mut cluster, &format!("{file} --to 1"));
        let agreed = until("one id on all members", || {
            let [one, two, three] = [1, 2, 3].map(|node| put(&cluster, node, "lost").cluster_id);
            (one == two && two == three).then_some(one)
        });
        assert!(ids.insert(agreed), "{agreed} is among {ids:?}");
    }
}

#[test]
#[ignore = "step pbft-tests"]
fn a_pbft_group_that_a_restore_creates_has_another_cluster_id() {
    let mut cluster = Cluster::pbft(&[], "[etcd]\ndefault_group = 1").start_steady();
    let file = scratch(&cluster, "all.backup");
    cluster.wait_until_connected();
    cluster.does("group add 1 --members 1,2,3,4 --consensus-protocol pbft");
    let seen = put(&cluster, 1, "kept");
    cluster.does(&format!("backup save {file}"));
    wipe_all(&mut cluster);
    cluster.start_all();
    cluster.wait_until_connected();
    cluster.does(&format!("backup restore {file} --keep-revisions"));
    assert_ne!(put(&cluster, 1, "next").cluster_id, seen.cluster_id);
}
