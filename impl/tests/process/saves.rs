//! Saving: what a backup knows about its cluster, and what a save survives.

use crate::{
    cluster::{Cluster, roadstead, until},
    steps::{edit, printed, scratch},
};
use roadstead::GroupId;
use roadstead_backup::{Format, Source};
use std::{
    fs,
    io::Read,
    path::Path,
    process::{Child, Command, Stdio},
};

const SCHEDULE: &str = "[backup]\nfolder = \"saved\"\ninterval_seconds = 1\nkeep = 1000\n";

fn groups(source: &Source) -> Vec<i32> {
    source.parts.iter().map(|it| it.group).collect()
}

/// Each value has 100 kB.
fn fill(cluster: &Cluster, group: i32, keys: u32) {
    for key in 0..keys {
        cluster.does(&format!("kv put k{key} {} --group {group}", "v".repeat(100_000)));
    }
}

fn add(cluster: &Cluster, group: i32, members: &str) {
    cluster.does(&format!("group add {group} --members {members} --consensus-protocol raft"));
    cluster.does(&format!("kv put key kept --group {group}"));
}

fn spawn(cluster: &Cluster, words: &[&str]) -> Child {
    let mut command = Command::new(env!("CARGO_BIN_EXE_roadstead"));
    command.args(words).args(["--endpoints", cluster.endpoint(1), "--timeout", "60"]);
    command.stdout(Stdio::piped()).stderr(Stdio::null()).spawn().unwrap()
}

/// Waits until the archive in a node's directory is as wanted, and returns its path.
#[track_caller]
fn wait_for_backup(cluster: &Cluster, node: usize, is_wanted: impl Fn(&Source) -> bool) -> String {
    until("the backup", || {
        let mut entries = fs::read_dir(cluster.nodes[node - 1].folder.join("saved")).unwrap();
        let name = entries.next()?.unwrap().path().display().to_string();
        is_wanted(&Source::open(name.as_str(), true).ok()?).then_some(name)
    })
}

fn verify(files: &[&str]) -> Result<String, String> {
    let output = roadstead(&[&["backup", "verify"], files].concat());
    let text = printed(&output);
    if output.status.success() { Ok(text) } else { Err(text) }
}

#[test]
fn the_parts_of_single_nodes_say_what_they_lack_and_complete_each_other() {
    let mut cluster = Cluster::new(&[], SCHEDULE).without_catalog();
    cluster.start_all();
    cluster.wait_until_connected();
    for id in [1, 2] {
        let spec = serde_json::json!({ "id": id, "members": [id], "consensus_protocol": "raft" });
        crate::admin::send(cluster.endpoint(id), "POST", "/v1/groups", &spec).unwrap();
        cluster.does(&format!("kv put key kept --group {id}"));
    }
    let lacks_2 = |it: &Source| it.gaps == ["the backup lacks groups that other nodes host: 2"];
    let first = wait_for_backup(&cluster, 1, lacks_2);
    assert!(verify(&[&first]).unwrap_err().contains("incomplete"));

    cluster.node(2).terminate();
    wait_for_backup(&cluster, 1, |it| it.gaps.concat().contains("node 2 did not"));
    let second = scratch(&cluster, "second");
    let save = |node: usize| {
        format!("backup save {second} --data-dir {}", cluster.nodes[node - 1].data().display())
    };
    assert!(!cluster.command(&save(1)).0, "node 1 is running");
    cluster.does(&save(2));
    assert!(verify(&[&second]).unwrap_err().contains("may host groups that are not"));
    assert!(verify(&[&first, &second]).unwrap().contains("intact and complete; groups: 2"));
}

#[test]
#[ignore = "step slow-tests"]
fn with_a_catalog_one_node_saves_the_cluster_and_another_takes_over() {
    let mut cluster = Cluster::new(&[], "");
    for node in &cluster.nodes[1..] {
        let shared = SCHEDULE.replace("saved", &scratch(&cluster, "saved"));
        edit(node, |text| text + &shared);
    }
    cluster.start_without_tenant();
    add(&cluster, 1, "1");
    fill(&cluster, 1, 5);
    cluster.does("group add 2 --members 3 --consensus-protocol raft --public");
    let is_whole = |it: &Source| groups(it) == [1, 2] && it.gaps.is_empty();
    let whole = wait_for_backup(&cluster, 1, is_whole);
    let catalog = Source::open(whole.as_str(), true).unwrap().catalog.unwrap();
    let record = &catalog.intent.groups()[&GroupId::new(2).unwrap()];
    assert_eq!((record.replicas, record.is_public), (1, true));
    let is_on_duty = |cluster: &Cluster, node| {
        cluster.command("backup status").1.find(&format!("node {node} writes"))
    };
    until("the first node with a table", || is_on_duty(&cluster, 2));

    cluster.node(2).kill();
    cluster.does("group add 3 --members 1 --consensus-protocol raft");
    wait_for_backup(&cluster, 1, |it| groups(it) == [1, 2, 3] && it.gaps.is_empty());
    until("the next one", || is_on_duty(&cluster, 3));
    let save = format!("backup save {}", scratch(&cluster, "all"));
    until("a save that needs no --without-node", || cluster.command(&save).0.then_some(()));
}

#[test]
fn a_killed_save_keeps_the_old_file_and_a_lone_survivor_replaces_it() {
    let mut cluster = Cluster::start(&[2], "");
    add(&cluster, 1, "1");
    fill(&cluster, 1, 1);
    let (good, part) = (scratch(&cluster, "all"), scratch(&cluster, "all.part"));
    cluster.does(&format!("backup save {good}"));
    let before = fs::read(&good).unwrap();
    cluster.node(2).kill();
    cluster.node(3).kill();

    // It has written group 1, and waits for the quorum of group 2.
    let mut save = spawn(&cluster, &["backup", "save", &good]);
    until("the first group", || (fs::metadata(&part).ok()?.len() > 100_000).then_some(()));
    save.kill().unwrap();
    save.wait().unwrap();
    assert!(fs::read(&good).unwrap() == before);
    assert!(verify(&[&part]).unwrap_err().contains("is truncated"));

    cluster.does(&format!("backup save {good} --consistency stale --without-node 2,3"));
    assert!(verify(&[&good]).unwrap().contains("intact and complete; groups: 3"));
    assert!(fs::read(&good).unwrap() != before && !Path::new(&part).exists());
}

#[test]
#[ignore = "step slow-tests"]
fn kv_save_survives_a_compaction_and_reports_a_full_target() {
    let cluster = Cluster::start(&[], "");
    add(&cluster, 1, "2");
    fill(&cluster, 1, 12);
    // The command blocks on its pipe, at a node that does not host the group.
    let mut save = spawn(&cluster, &["kv", "save", "-", "--group", "1"]);
    let (mut pipe, mut bytes) = (save.stdout.take().unwrap(), vec![0; 1_000]);
    pipe.read_exact(&mut bytes).unwrap();
    cluster.does("kv del k11 --group 1");
    cluster.does("kv compact 15 --group 1");
    pipe.read_to_end(&mut bytes).unwrap();
    assert!(save.wait().unwrap().success());

    let good = scratch(&cluster, "keys");
    fs::write(&good, &bytes).unwrap();
    assert_eq!(Source::open(good.as_str(), true).unwrap().format, Format::Backup);
    assert_eq!(
        cluster.does(&format!("backup restore {good} --to 9")),
        "restored group 9: 13 items\nconsensus protocol: raft\n"
    );

    let script = "trap '' XFSZ; ulimit -f 100; exec $0 kv save $1 --group 1 --endpoints $2";
    let words = ["-c", script, env!("CARGO_BIN_EXE_roadstead"), &good, cluster.endpoint(2)];
    let full = Command::new("sh").args(words).output().unwrap();
    assert!(String::from_utf8_lossy(&full.stderr).contains("keys: File too large"), "{full:?}");
    assert!(fs::read(&good).unwrap() == bytes && !Path::new(&format!("{good}.part")).exists());
}
