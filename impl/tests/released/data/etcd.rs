//! Directories of `roadstead etcd`, and snapshots of etcd. `conformance/releases/etcd_scenarios.py`
//! describes each.

use super::{Fixture, free_endpoint, until};
use roadstead_harness::cluster::Process;
use std::{fs::File, process::Command};

/// Starts each node as `roadstead etcd`. No flag names the other members: they come from the disk.
fn start(fixture: &mut Fixture) -> Vec<Process> {
    let mut members = Vec::new();
    for node in &fixture.cluster.nodes {
        fixture.gateway = free_endpoint();
        let (id, peer, client) = (node.id, &node.endpoint, &fixture.gateway);
        let line = format!(
            "etcd --name n{id} --data-dir data \
             --listen-peer-urls http://{peer} --initial-advertise-peer-urls http://{peer} \
             --listen-client-urls http://{client} --advertise-client-urls http://{client}"
        );
        let mut command = Command::new(env!("CARGO_BIN_EXE_roadstead"));
        command.args(line.split(' ')).current_dir(&node.folder);
        command.stderr(File::create(node.folder.join("log")).unwrap());
        members.push(Process(command.spawn().unwrap()));
    }
    members
}

#[test]
fn members_of_0_3_open_whole() {
    members_open_whole("0.3.0-etcd");
}

#[test]
#[ignore = "step slow-tests"]
fn members_of_0_4_open_whole() {
    members_open_whole("0.4.0-etcd");
}

fn members_open_whole(archive: &str) {
    let mut fixture = Fixture::unpack(archive, 3);
    let _members = start(&mut fixture);
    fixture.answers_all();
    fixture.keeps_its_cluster_id();
}

/// No member has raised limits now, and the one that is asked applies the requests for the first time.
#[test]
fn requests_above_the_default_limits_are_replayed() {
    let mut fixture = Fixture::unpack("0.4.0-dev-limits", 3);
    let _members = start(&mut fixture);
    fixture.answers_all();
}

#[test]
fn an_import_that_0_3_prepared_is_loaded() {
    finishes_import("0.3.0-snapshot");
}

/// The group accepts only the pieces whose hashes 0.3 has chained, so today's must be the same.
#[test]
fn an_import_that_0_3_began_resumes() {
    finishes_import("0.3.0-import");
}

#[test]
fn an_import_that_0_3_prepared_is_refused_if_a_file_has_changed_or_is_missing() {
    for (name, changed) in [("import.db", "is damaged"), ("import.plan", "has changed")] {
        let mut fixture = Fixture::unpack("0.3.0-snapshot", 1);
        let file = fixture.cluster.node(1).data().join(name);
        let mut refuses = |why: &str| {
            let mut members = start(&mut fixture);
            assert!(!until("the refusal", || members[0].0.try_wait().unwrap()).success());
            let log = std::fs::read_to_string(fixture.cluster.nodes[0].folder.join("log")).unwrap();
            assert!(log.contains(why) && log.contains("`roadstead etcd import`"), "{log}");
        };
        let mut staged = std::fs::read(&file).unwrap();
        staged[30] ^= 1;
        std::fs::write(&file, staged).unwrap();
        refuses(changed);
        std::fs::remove_file(&file).unwrap();
        refuses("is incomplete");
    }
}

fn finishes_import(archive: &str) {
    let mut fixture = Fixture::unpack(archive, 1);
    let snapshot = fixture.cluster.node(1).data().join("import.db");
    assert!(snapshot.exists());
    let _members = start(&mut fixture);
    until("the end of the import", || (!snapshot.exists()).then_some(()));
    fixture.answers_all();
}

#[test]
fn a_snapshot_of_etcd_is_restored_whole() {
    let mut fixture = Fixture::unpack("0.3.0-snapshot", 1);
    fixture.cluster.node(1).set("ROADSTEAD_CONFIG_DATA", "empty");
    fixture.cluster.node(1).set("ROADSTEAD_CONFIG_ETCD_DEFAULT_GROUP", "1");
    fixture.start();
    fixture.succeeds("group add 1 --members 1 --consensus-protocol raft");
    fixture.succeeds("kv restore etcd.db --timeout 30");
    fixture.answers_all();
}
