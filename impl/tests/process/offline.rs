//! Restores into data directories before the first start, and backups of a stopped node.

use crate::{
    admin,
    cluster::{Cluster, free_endpoint, until},
    mounts::Mounts,
    steps::{bring_up, run_at, scratch, wipe},
};
use roadstead_tools::{Tool, require};
use std::{
    fs,
    process::{Command, Stdio},
};

fn save(cluster: &Cluster, name: &str, options: &str) -> String {
    let file = scratch(cluster, name);
    cluster.does(format!("backup save {file} {options}").trim());
    file
}

fn restore_line(cluster: &mut Cluster, node: u32, arguments: &str) -> String {
    format!("backup restore {arguments} --config {}", cluster.node(node).config().display())
}

fn restore_and_start(cluster: &mut Cluster, node: u32, arguments: &str) {
    wipe(cluster.node(node));
    let line = restore_line(cluster, node, arguments);
    cluster.does(&line);
    bring_up(cluster.node(node));
}

/// Runs a command against one node until it succeeds.
fn on(cluster: &Cluster, node: u32, line: &str) -> String {
    until(line, || {
        let output = run_at(cluster, node, line);
        output.status.success().then(|| String::from_utf8(output.stdout).unwrap())
    })
}

fn get(cluster: &Cluster, node: u32, options: &str) -> String {
    on(cluster, node, &format!("kv get key --value-only {options}"))
}

fn cluster_id(cluster: &Cluster, node: u32) -> serde_json::Value {
    until("a status", || admin::get(cluster.endpoint(node), "/v1/status").ok())["cluster"].take()
}

#[test]
#[ignore = "step slow-tests"]
fn a_restored_quorum_serves_and_other_directories_have_no_effect() {
    let mut cluster = Cluster::new(&[1], "").start_steady();
    cluster.does("group add 2 --members 1,2 --consensus-protocol raft");
    cluster.does("kv put key saved --group 1");
    cluster.does("kv put key added --group 2");
    let file = save(&cluster, "first", "");
    cluster.does("kv put key later --group 1");
    let other = save(&cluster, "second", "");
    [1, 2].into_iter().for_each(|node| cluster.node(node).kill());
    let line = restore_line(&mut cluster, 1, &file);
    cluster.refuses(&line, "a node has run");

    restore_and_start(&mut cluster, 1, &file);
    assert_eq!(get(&cluster, 1, "--group 1 --consistency stale"), "saved\n");
    restore_and_start(&mut cluster, 2, &file);
    assert_ne!(cluster_id(&cluster, 3), cluster_id(&cluster, 1));
    assert_eq!(
        [1, 2].map(|it| get(&cluster, it, &format!("--group {it}"))),
        ["saved\n", "added\n"]
    );
    let bumped = format!("{file} --bump-revision 9 --mark-compacted");
    for arguments in [other, bumped, format!("{file} --cluster-token again")] {
        cluster.node(3).kill();
        restore_and_start(&mut cluster, 3, &arguments);
        assert_ne!(cluster_id(&cluster, 3), cluster_id(&cluster, 1), "{arguments}");
    }
    on(&cluster, 1, "kv put key new --group 1");

    cluster.node(3).kill();
    restore_and_start(&mut cluster, 3, &file);
    cluster.node(1).kill();
    cluster.refuses(&line, "a node has run");
    assert_eq!(get(&cluster, 3, "--group 1"), "new\n");
}

#[test]
#[ignore = "step slow-tests"]
fn empty_members_do_not_outvote_a_restored_one() {
    let mut cluster = Cluster::new(&[1], "").start_steady();
    cluster.does("kv put key saved --group 1");
    let file = save(&cluster, "all", "");
    cluster.kill_all();
    restore_and_start(&mut cluster, 1, &file);
    for node in [2, 3] {
        wipe(cluster.node(node));
        cluster.node(node).start();
        assert_eq!(cluster_id(&cluster, node), cluster_id(&cluster, 1));
        assert_eq!(until("its group", || cluster.node(node).group(1))["state"], "recovering");
    }
}

#[test]
#[ignore = "step pbft-tests"]
fn a_restored_pbft_group_serves_without_its_first_primaries_and_repairs_an_empty_member() {
    let mut cluster = Cluster::pbft(&[1], "").start_steady();
    cluster.does("kv put key saved --group 1");
    let file = save(&cluster, "all", "");
    for absent in [1, 2] {
        cluster.kill_all();
        for node in (1..=4).filter(|it| *it != absent) {
            restore_and_start(&mut cluster, node, &file);
        }
        on(&cluster, 3, "kv put other new --group 1");
        assert_eq!(get(&cluster, 4, "--group 1"), "saved\n");
    }
    wipe(cluster.node(2));
    cluster.node(2).start();
    cluster.wait_until_connected();
    cluster.does("node rekey 2");
    cluster.node(1).kill();
    on(&cluster, 2, "kv put other newer --group 1");
    assert_eq!(get(&cluster, 2, "--group 1 --consistency stale"), "saved\n");
}

fn single_node() -> Cluster {
    Cluster::placed(&[free_endpoint()], &[], "", |_, _, address| address.to_owned()).start_steady()
}

/// One node with some megabytes in group 1, and its backup. The node's directory is gone.
fn lost_node() -> (Cluster, String) {
    let mut cluster = single_node();
    on(&cluster, 1, "group add 1 --members 1 --consensus-protocol raft");
    for key in 0..20 {
        on(&cluster, 1, &format!("kv put k{key} {} --group 1", "v".repeat(100_000)));
    }
    on(&cluster, 1, "kv put key saved --group 1");
    let file = save(&cluster, "all", "--group 1");
    cluster.node(1).kill();
    wipe(cluster.node(1));
    (cluster, file)
}

#[test]
fn a_killed_restore_lets_no_node_start_and_can_be_repeated() {
    let (mut cluster, file) = lost_node();
    let (line, data) = (restore_line(&mut cluster, 1, &file), cluster.node(1).data());
    let whole = fs::read(&file).unwrap();
    fs::write(&file, &whole[..whole.len() / 2]).unwrap();
    cluster.refuses(&line, "copy it again");
    assert!(!data.exists());
    fs::write(&file, whole).unwrap();

    for step in ["restore-unfinished", "state", "identity"] {
        until("a kill before the end", || {
            let _ = fs::remove_dir_all(&data);
            let mut command = Command::new(env!("CARGO_BIN_EXE_roadstead"));
            let mut child = command.args(line.split(' ')).stdout(Stdio::null()).spawn().unwrap();
            while !data.join(step).exists() && child.try_wait().unwrap().is_none() {
                std::thread::yield_now();
            }
            child.kill().and_then(|()| child.wait()).unwrap();
            (!data.join("restore-finished").exists()).then_some(())
        });
        let (code, said) = cluster.node(1).refused();
        assert!(code == Some(1) && said.contains("has not finished"), "{step}: {said}");
        cluster.does(&line);
    }
    cluster.does(&line);
    cluster.node(1).start();
    assert_eq!(get(&cluster, 1, "--group 1"), "saved\n");
}

#[test]
#[ignore = "needs root"]
fn a_restore_onto_a_full_disk_lets_no_node_start_and_can_be_repeated() {
    require(Tool::Root);
    let (mut cluster, file) = lost_node();
    let (line, data) = (restore_line(&mut cluster, 1, &file), cluster.node(1).data());
    fs::create_dir(&data).unwrap();
    let data = data.display();
    let mounts = Mounts::hold(&mut cluster, &format!("mount -t tmpfs -o size=64k tmpfs {data}"));
    let inside = |line: String| {
        let pid = mounts.pid().to_string();
        Command::new("nsenter").args(["-m", "-t", &pid]).args(line.split(' ')).output().unwrap()
    };
    let restore = || inside(format!("{} {line}", env!("CARGO_BIN_EXE_roadstead")));
    let failed = restore();
    assert!(String::from_utf8_lossy(&failed.stderr).contains("free some space"), "{failed:?}");
    assert!(cluster.node(1).refused().1.contains("has not finished"));
    assert!(inside(format!("mount -o remount,size=512m {data}")).status.success());
    assert!(restore().status.success());
    cluster.node(1).start();
    assert_eq!(get(&cluster, 1, "--group 1"), "saved\n");
}

#[test]
fn a_backup_of_a_stopped_node_includes_entries_that_its_state_lacks() {
    let mut cluster = single_node();
    let data = cluster.node(1).data();
    let (state, old) = (data.join("state"), data.with_extension("old"));
    on(&cluster, 1, "group add 1 --members 1 --consensus-protocol raft");
    on(&cluster, 1, "kv put key old --group 1");
    cluster.node(1).kill();
    assert!(Command::new("cp").arg("-r").args([&state, &old]).status().unwrap().success());
    cluster.node(1).start();
    on(&cluster, 1, "kv put key acknowledged --group 1");
    let options = format!("--data-dir {}", data.display());
    cluster.refuses(&format!("backup save {}.backup {options}", old.display()), "in use");
    cluster.node(1).kill();
    // As after a power failure: only the log was synced.
    fs::remove_dir_all(&state).and_then(|()| fs::rename(old, state)).unwrap();

    let witness = fs::read(data.join("witness")).unwrap();
    let file = save(&cluster, "all", &options);
    assert_eq!(fs::read(data.join("witness")).unwrap(), witness);
    restore_and_start(&mut cluster, 1, &file);
    assert_eq!(get(&cluster, 1, "--group 1"), "acknowledged\n");
}
