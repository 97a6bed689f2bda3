//! Data folders that are older than what their node said: restored from a copy, lost, or damaged.
//! What was acknowledged stays, and the member comes back.

use crate::{
    cluster::{Cluster, Node, roadstead, until},
    steps::{bring_up, edit, raft_beside_pbft, run_at, scratch, wait_for_state, wipe},
    writers::{Background, Load, kv},
};
use roadstead::{
    client::Consistency,
    service::kv::{PutRequest, RangeRequest},
};
use roadstead_spec::NodeId;
use roadstead_store::{Expected, Store, Submission, format::read_identity};
use rustix::process::Signal;
use std::{fs, path::Path, time::Duration};

fn copy(from: &Path, to: &Path) {
    fs::create_dir_all(to).unwrap();
    for entry in fs::read_dir(from).unwrap() {
        let entry = entry.unwrap();
        let target = to.join(entry.file_name());
        if entry.file_type().unwrap().is_dir() {
            copy(&entry.path(), &target);
        } else {
            fs::copy(entry.path(), target).unwrap();
        }
    }
}

/// Puts an earlier copy in the place of a stopped node's folder.
pub(crate) fn restore(node: &Node, copy: &Path) {
    wipe(node);
    fs::rename(copy, node.data()).unwrap();
}

#[test]
#[ignore = "step slow-tests"]
fn an_older_copy_catches_up_and_counts_again() {
    let mut cluster = Cluster::start(&[1, 2], "");
    let mut load = Load::new(&cluster, &[1, 2], 4, Duration::from_secs(10)).started(20);
    let follower = cluster.follower(1);
    let node = cluster.node(follower);
    node.terminate();
    let backup = node.folder.join("backup");
    copy(&node.data(), &backup);
    node.start();
    cluster.wait_until_connected();
    load.acknowledged(100);
    cluster.wait_until_level();

    let node = cluster.node(follower);
    node.kill();
    restore(node, &backup);
    bring_up(node);
    load.acknowledged(50);
    cluster.wait_until_level();
    let node = cluster.node(follower);
    until("the notice", || {
        node.log().contains("this data directory is an older copy").then_some(())
    });
    // Two of three are a quorum again, and the restored one is needed for it.
    let other =
        [1, 2, 3].into_iter().find(|id| *id != follower && *id != cluster.leader(1)).unwrap();
    cluster.node(other).kill();
    load.acknowledged(50);
    cluster.node(other).start();
    load.acknowledged(20);
    load.finish(&cluster);
}

#[test]
#[ignore = "step slow-tests"]
fn an_older_copy_does_not_decide_without_those_who_know_more() {
    let mut cluster = Cluster::start(&[1], "");
    let group = kv(&cluster.client(Duration::from_secs(20)), 1);
    let background = Background::start();
    let put = |key: &str| {
        background.block_on(group.put(PutRequest::new(key.to_owned(), "value"))).unwrap()
    };
    put("early");
    cluster.wait_until_level();
    let backup = cluster.node(3).folder.join("backup");
    cluster.node(3).terminate();
    copy(&cluster.node(3).data(), &backup);
    cluster.node(3).start();
    cluster.wait_until_connected();
    cluster.wait_until_level();
    cluster.node(1).kill();
    put("precious");

    cluster.node(3).kill();
    cluster.node(2).kill();
    restore(cluster.node(3), &backup);
    cluster.node(3).start();
    cluster.node(1).start();
    let status = until("the member to ask", || {
        let status = cluster.nodes[2].group(1)?;
        status["unavailable"]
            .as_str()
            .is_some_and(|why| why.contains("older copy") && why.contains("start node 2;"))
            .then_some(status)
    });
    assert_eq!(
        (&status["state"], &status["leader"]),
        (&"recovering".into(), &serde_json::Value::Null),
        "{status}"
    );
    let printed = roadstead(&["status", "--endpoints", &cluster.endpoints().join(",")]);
    assert_eq!(printed.status.code(), Some(1), "a group has no leader");
    let printed = String::from_utf8(printed.stdout).unwrap();
    assert!(printed.contains("is new or an older copy"), "{printed}");
    let [live, ready] = ["/livez", "/readyz"].map(|it| crate::admin::text(cluster.endpoint(3), it));
    assert!(live.is_ok() && ready.unwrap_err().to_string().starts_with("HTTP/1.1 503"));

    cluster.node(2).start();
    cluster.wait_for_leaders();
    let found = background
        .block_on(group.range(RangeRequest::key("precious"), Consistency::Linearizable))
        .unwrap();
    assert_eq!(found.kvs.len(), 1, "what was acknowledged is there");
    cluster.wait_until_level();
}

/// Nodes 2 and 3 have never run together.
#[test]
fn a_founder_that_never_met_a_member_refuses_its_empty_disk() {
    let mut cluster = Cluster::new(&[1], "");
    for other in [2, 3] {
        cluster.node(other).start();
        if other == 2 {
            cluster.node(1).start();
        }
        cluster.does("kv put precious data");
        until("node 1 to lead", || cluster.command("group lead 1 --to 1").0.then_some(()));
        cluster.does("kv put precious data");
        cluster.node(other).terminate();
    }
    cluster.node(1).kill();
    wipe(cluster.node(2));
    cluster.node(2).start();
    cluster.node(3).start();
    until("the refusal", || (cluster.nodes[2].peer(2)?["state"] == "refused").then_some(()));
    wait_for_state(&cluster, 2, 1, "recovering");
}

/// If the handshake misses such a copy, its leader can still tell.
#[test]
fn a_copy_of_a_running_node_is_noticed_by_its_leader() {
    let mut cluster = Cluster::new(&[1], "").start_steady();
    cluster.wait_until_level();
    let follower = cluster.follower(1);
    let backup = undetectable_copy(cluster.node(follower));
    cluster.does("kv put precious data");
    let leader = &cluster.nodes[cluster.leader(1) as usize - 1];
    until("all members to acknowledge it", || {
        let status = leader.group(1)?;
        let has_all = |member: &serde_json::Value| member["matched"] == status["last"];
        status["progress"].as_array()?.iter().all(has_all).then_some(())
    });
    let node = cluster.node(follower);
    node.kill();
    restore(node, &backup);
    node.start();
    until("the notice", || node.log().contains("made while the node was running").then_some(()));
    cluster.wait_until_level();
}

/// The folder as a snapshot of the machine has it.
pub(crate) fn copy_while_running(node: &mut Node) -> std::path::PathBuf {
    let backup = node.folder.join("backup");
    node.process().signal(Signal::STOP);
    copy(&node.data(), &backup);
    node.process().signal(Signal::CONT);
    backup
}

/// The same with watermarks that pass every handshake.
pub(crate) fn undetectable_copy(node: &mut Node) -> std::path::PathBuf {
    let backup = copy_while_running(node);
    let identity = read_identity(&backup).unwrap().unwrap();
    let expected = Expected { cluster: identity.cluster, node: identity.node };
    let mut store = Store::open(&backup, expected).unwrap();
    for peer in [1, 2, 3].map(NodeId) {
        store.storage.watermarks().lock().connect(peer);
    }
    store.storage.turn(&mut vec![Submission::of_nobody()]).unwrap();
    backup
}

/// Node 4 shares only a pbft group with the copy, and is the only one that can tell it.
#[test]
#[ignore = "step slow-tests"]
fn one_word_fences_raft_groups_beside_a_pbft_group_and_over_a_restart() {
    let mut cluster = raft_beside_pbft(3, 4);
    cluster.does("kv put early data --group 1");
    cluster.node(2).kill();
    cluster.node(3).terminate();
    let backup = cluster.node(3).folder.join("backup");
    copy(&cluster.node(3).data(), &backup);
    cluster.node(3).start();
    cluster.does("kv put precious data --group 1");
    cluster.wait_until_connected();

    cluster.node(1).kill();
    cluster.node(3).kill();
    restore(cluster.node(3), &backup);
    cluster.node(3).start();
    let state = |cluster: &Cluster, group| Some(cluster.nodes[2].group(group)?["state"].clone());
    cluster.wait_until_met(3, 4);
    assert_eq!([1, 2].map(|it| state(&cluster, it).unwrap()), ["recovering", "running"]);
    cluster.node(4).kill();
    cluster.node(3).kill();
    cluster.node(3).start();
    cluster.node(2).start();
    until("the member to wait for node 1 alone", || {
        cluster.nodes[2].group(1)?["unavailable"].as_str()?.contains("start node 1;").then_some(())
    });

    cluster.node(1).start();
    until("the recovery", || (state(&cluster, 1)? == "running").then_some(()));
    assert_eq!(cluster.does("kv get precious --group 1 --value-only").trim(), "data");
}

#[test]
fn a_lost_disk_is_replaced_by_an_empty_one() {
    let mut cluster = Cluster::start(&[1, 2], "");
    let mut load = Load::new(&cluster, &[1, 2], 4, Duration::from_secs(10)).started(50);
    let lost = cluster.leader(1);
    let node = cluster.node(lost);
    node.kill();
    wipe(node);
    bring_up(node);
    let witness = [1, 2, 3].into_iter().find(|id| *id != lost).unwrap();
    let refusal = until("the refusal", || {
        let peer = cluster.nodes[witness as usize - 1].peer(lost)?;
        peer["reason"].as_str().filter(|reason| reason.contains("--replaces ")).map(str::to_owned)
    });
    // The operator does what is said there.
    let id = refusal.split("--replaces ").nth(1).unwrap().trim_end_matches('`').to_owned();
    let node = cluster.node(lost);
    node.kill();
    let (code, said) = node.refused_with(&["--replaces", &id]);
    assert!(code == Some(1) && said.contains("move the directory away first"), "{said}");
    wipe(node);
    node.start_with(&["--replaces", &id]);
    node.wait_until_up();
    load.acknowledged(50);
    cluster.wait_until_level();
    let other = [1, 2, 3].into_iter().find(|id| *id != lost && *id != cluster.leader(1)).unwrap();
    cluster.node(other).kill();
    load.acknowledged(50);
    cluster.node(other).start();
    load.finish(&cluster);
}

#[test]
#[ignore = "step slow-tests"]
fn a_damaged_group_comes_back_from_its_other_members() {
    let mut cluster = Cluster::start(&[1, 2], "");
    let mut load = Load::new(&cluster, &[1, 2], 4, Duration::from_secs(10)).started(50);
    let follower = cluster.follower(1);
    let node = cluster.node(follower);
    node.kill();
    let data = node.data();
    let repair = |more: &[&str]| {
        let output =
            roadstead(&[&["repair", data.to_str().unwrap(), "--group", "1"], more].concat());
        assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
        String::from_utf8(output.stdout).unwrap()
    };
    assert!(repair(&[]).starts_with("would discard this node's replica of group 1"));
    assert!(repair(&["--yes"]).contains("start the node"));
    assert!(repair(&[]).contains("entries through 0"));
    bring_up(node);
    cluster.wait_until_level();
    load.acknowledged(20);
    load.finish(&cluster);
}

/// A stopped node's disk is lost; it starts with an empty one in its place, as the operator is told
/// to do it.
pub(crate) fn replace_disk(node: &mut Node) {
    let identity = fs::read_to_string(node.data().join("identity")).unwrap();
    let store = identity.lines().find_map(|line| line.strip_prefix("store = ")).unwrap();
    wipe(node);
    node.start_with(&["--replaces", store.trim_matches('"')]);
    node.wait_until_up();
}

/// Goal: a cluster in which two disks were replaced at some time takes new groups. Method: each
/// member of the new group whose folder has forgotten something would ask the other one.
#[test]
#[ignore = "step slow-tests"]
fn a_new_group_needs_nobody_to_remember_it() {
    let mut cluster = Cluster::start(&[1], "");
    for id in [1, 2] {
        cluster.node(id).kill();
        replace_disk(cluster.node(id));
        cluster.wait_until_connected();
        cluster.wait_for_leaders();
        cluster.wait_until_level();
    }
    cluster.does("group add 9 --members 1,2,3 --consensus-protocol raft");
    cluster.groups.push(9);
    cluster.wait_for_leaders();
    cluster.does("kv put hello nine --group 9");
}

/// Replaces disks one after the other, then adds group 9 to the files with a rolling restart.
fn add_to_the_files_after_losses(mut cluster: Cluster, lost: &[u32], protocol: &str) {
    cluster.start_all();
    for &id in lost {
        cluster.wait_until_connected();
        let node = cluster.node(id);
        node.kill();
        replace_disk(node);
        until("the census", || node.log().contains("identified all groups").then_some(()));
    }
    let members = Vec::from_iter(1..=cluster.nodes.len());
    let group = format!("id = 9\nmembers = {members:?}\nconsensus_protocol = {protocol:?}\n");
    for id in 1..=members.len() as u32 {
        if protocol == "raft" && id == 3 {
            // The others invite it, and it knows that it has not lost this group.
            cluster.does("kv put early nine --group 9");
            assert_eq!(cluster.node(id).group(9), None);
        }
        let node = cluster.node(id);
        node.terminate();
        edit(node, |text| format!("{text}[[group]]\n{group}"));
        bring_up(node);
        assert_eq!(node.group(9).unwrap()["state"], "running");
    }
    cluster.leader(9);
    cluster.does("kv put hello nine --group 9");
}

#[test]
#[ignore = "step slow-tests"]
fn a_group_in_the_files_starts_after_every_disk_was_replaced() {
    add_to_the_files_after_losses(Cluster::new(&[], ""), &[1, 2, 3], "raft");
}

#[test]
#[ignore = "step slow-tests"]
fn a_pbft_group_in_the_files_needs_no_new_key_for_a_disk_replaced_earlier() {
    add_to_the_files_after_losses(Cluster::pbft(&[], ""), &[3, 4], "pbft");
}

/// Goal: two of three members that forgot at the same time do not decide what was acknowledged; the
/// status says so, and what it advises brings back what the third one has. Method: two disks are
/// lost at once.
#[test]
#[ignore = "step slow-tests"]
fn two_members_that_forgot_wait_for_the_operator() {
    let mut cluster = Cluster::start(&[9], "");
    cluster.does("kv put hello nine --group 9");
    cluster.wait_until_level();
    cluster.give_up_tenant();
    cluster.node(1).kill();
    cluster.node(2).kill();
    replace_disk(cluster.node(1));
    replace_disk(cluster.node(2));
    for (id, other) in [(1, 2), (2, 1)] {
        until("the members to wait for each other", || {
            let status = cluster.nodes[id - 1].group(9)?;
            let why = status["unavailable"].as_str()?;
            (why.contains(&format!("start node {other};"))
                && why.contains("Lost and damaged disks"))
            .then_some(())
        });
    }
    let file = scratch(&cluster, "nine.backup");
    let save = format!("kv save {file} --group 9 --consistency stale");
    assert!(run_at(&cluster, 3, &save).status.success());
    cluster.does("cluster adopt --rebuild --yes");
    cluster.does("cluster resume");
    cluster.does("group remove 9 --yes");
    cluster.does("group add 9 --members 1,2,3 --consensus-protocol raft --generation 2");
    cluster.leader(9);
    cluster.does(&format!("kv restore {file} --group 9"));
    assert_eq!(cluster.does("kv get hello --group 9 --value-only"), "nine\n");
}
