//! Groups that survive a member that lies, over real processes: primaries that die one after the
//! other, members that were away for longer than the log, and configurations that cannot work.

use crate::{
    cluster::{Cluster, until},
    steps::{bring_up, raft_beside_pbft},
    writers::Load,
};
use std::{fs, os::unix::fs::PermissionsExt, process::Command, time::Duration};

const PATIENCE: Duration = Duration::from_secs(20);

/// Goal: a primary that does not answer costs writers some seconds, and no write. Method: each in
/// turn dies when the one before is back.
#[test]
#[ignore = "step slow-tests"]
fn primaries_that_die_are_replaced() {
    let mut cluster = Cluster::pbft(&[1], "");
    cluster.start_all();
    let mut load = Load::new(&cluster, &[1], 4, PATIENCE).started(100);
    for _ in 0..3 {
        let primary = cluster.leader(1);
        cluster.node(primary).kill();
        let next = until("another primary", || Some(cluster.leader(1)).filter(|id| *id != primary));
        assert_eq!(next, primary % 4 + 1, "members take turns");
        load.acknowledged(100);
        bring_up(cluster.node(primary));
    }
    load.acknowledged(100);
    load.finish(&cluster);
}

/// Goal: the view change goes on when the next primary is silent, too. Method: seven members, so
/// that two may fail.
#[test]
#[ignore = "step slow-tests"]
fn two_silent_primaries_in_a_row_are_passed_over() {
    let mut cluster = Cluster::pbft_of(7, &[1], "").start_steady();
    let mut load = Load::new(&cluster, &[1], 2, PATIENCE).started(10);
    let primary = cluster.leader(1);
    let silent = [primary % 7 + 1, primary];
    silent.into_iter().for_each(|id| cluster.node(id).kill());
    cluster.leader(1);
    load.acknowledged(10);
    silent.into_iter().for_each(|id| cluster.node(id).start());
    load.finish(&cluster);
}

/// Goal: without a quorum nothing is acknowledged and nothing breaks; with one the group goes on.
#[test]
fn two_of_four_wait_for_a_third() {
    let mut cluster = Cluster::pbft(&[1], "");
    cluster.start_all();
    let mut load = Load::new(&cluster, &[1], 4, PATIENCE).started(50);
    cluster.node(3).kill();
    cluster.node(4).kill();
    // Until node 1 has lost both connections, the reason may be a view change.
    until("a reason that names both members", || {
        let group = cluster.nodes[0].group(1)?;
        let why = group["unavailable"].as_str()?;
        why.contains("3 of 4 members are needed; not reachable: 3, 4").then_some(())
    });
    cluster.node(4).start();
    load.acknowledged(50);
    cluster.node(3).start();
    load.acknowledged(50);
    load.finish(&cluster);
}

/// Goal: a member that was away for longer than the others' logs reach gets a state that a quorum
/// signed, and takes part again: another one may go then.
#[test]
#[ignore = "step slow-tests"]
fn a_member_that_missed_more_than_the_logs_hold_gets_a_certified_state() {
    let small = "[limits]\nsnapshot_entries = 200\nsnapshot_keep_entries = 20";
    let mut cluster = Cluster::pbft(&[1], small);
    cluster.start_all();
    let mut load = Load::new(&cluster, &[1], 8, PATIENCE).started(20);
    let away = cluster.follower(1);
    let had = cluster.nodes[away as usize - 1].group(1).unwrap()["last"].as_u64().unwrap();
    cluster.node(away).kill();
    until("the others' logs to begin behind what it has", || {
        let others = cluster.nodes.iter().filter(|node| node.id != away);
        let first: Option<Vec<u64>> = others.map(|node| node.group(1)?["first"].as_u64()).collect();
        first?.iter().all(|first| *first > had + 100).then_some(())
    });
    cluster.node(away).start();
    until("the state of a checkpoint", || {
        let status = cluster.nodes[away as usize - 1].group(1)?;
        (status["first"].as_u64()? > had + 1).then_some(())
    });
    load.acknowledged(50);
    let primary = cluster.leader(1);
    cluster.node(primary).kill();
    load.acknowledged(50);
    cluster.node(primary).start();
    load.finish(&cluster);
}

/// Goal: nobody starts half a group. Method: each mistake in one file, with exit code 2 and what to
/// do about it.
#[test]
fn what_cannot_work_is_refused_before_the_port_opens() {
    let mut cluster = Cluster::pbft(&[1], "");
    let file = cluster.nodes[0].config();
    let good = fs::read_to_string(&file).unwrap();
    let second = good.lines().find(|line| line.starts_with("key = \"ed25519:")).unwrap().to_owned();
    let third = good.lines().filter(|line| line.starts_with("key = \"ed25519:")).nth(1).unwrap();
    let neutral_point = format!("key = \"ed25519:01{}\"", "00".repeat(31));
    let cases = [
        (good.replace(third, &second), "nodes 2 and 3 have the same key"),
        (
            good.replace(&second, &neutral_point),
            "key of small order, for which anyone can forge signatures",
        ),
        (
            good.replace("key = \"node.key\"\n", ""),
            "this node has no key for signing (create one with `roadstead keys new",
        ),
        (good.replacen(&second, "", 1), "member 2 has no key configured (run `roadstead keys show"),
        (good.replace("[1, 2, 3, 4]", "[1, 2, 3]"), "pbft needs at least 4 members and this group"),
        (good.replace("\"pbft\"", "\"paxos\""), "allowed: \"raft\" or \"pbft\""),
        (good.replace("node.key", "other.key"), "other.key: cannot be read"),
        (
            format!("header = \"legacy\"\n{}", good.replace("founders = [1, 2, 3]", "")),
            "the legacy header does not support PBFT",
        ),
        (
            format!("{good}\n[[peer]]\nid = 1\naddr = \"127.0.0.1:1\"\n{second}\n"),
            "contains the private key for ed25519:",
        ),
    ];
    for (text, expected) in cases {
        fs::write(&file, text).unwrap();
        let (code, said) = cluster.node(1).refused();
        assert!(code == Some(2) && said.contains(expected), "{expected}: {code:?} {said}");
    }
    fs::write(&file, good.replace("consensus_protocol = \"pbft\"\n", "")).unwrap();
    let secret = cluster.nodes[0].folder.join("node.key");
    fs::set_permissions(&secret, fs::Permissions::from_mode(0o644)).unwrap();
    let (code, said) = cluster.node(1).refused();
    assert!(code == Some(2) && said.contains("run `chmod 600 "), "{code:?} {said}");
    fs::set_permissions(&secret, fs::Permissions::from_mode(0o600)).unwrap();
    cluster.start_all(); // absent means pbft
    cluster.kill_all();
    fs::write(&file, good.replace("\"pbft\"", "\"raft\"")).unwrap();
    let (code, said) = cluster.node(1).refused();
    let recorded = "consensus_protocol is \"raft\", but the data directory records \"pbft\"";
    assert!(code == Some(2) && said.contains(recorded), "{code:?} {said}");
}

/// Four nodes on which group 1 uses Raft and group 2 PBFT.
fn both_protocols() -> Cluster {
    let cluster = raft_beside_pbft(4, 4);
    for group in [1, 2] {
        cluster.leader(group);
    }
    cluster
}

/// Goal: the protocols share thread, connections and disk, and neither starves the other.
#[test]
#[ignore = "long tier"]
fn each_protocol_serves_one_writer_beside_many_of_the_other() {
    for (quiet, busy) in [(1, 2), (2, 1)] {
        let cluster = both_protocols();
        let mut loads = [(busy, 32), (quiet, 1)]
            .map(|(group, writers)| Load::new(&cluster, &[group], writers, PATIENCE).started(50));
        loads.iter_mut().for_each(Load::stop);
        loads.iter().for_each(|load| _ = load.check_all());
    }
}

/// Goal: the measurement of `benches/compare/protocols` works. Its figures depend on the machine.
#[test]
#[ignore = "long tier"]
fn the_benchmark_compares_the_protocols_and_records_it() {
    let cluster = both_protocols();
    let folder = &cluster.nodes[0].folder;
    let command = "bench --compare raft=native?group=1 pbft=native?group=2 --rounds 1 --clients 4 \
                   --seconds 4 --warmup 0 --allow-load --save result.json";
    let output = Command::new(env!("CARGO_BIN_EXE_roadstead"))
        .args(command.split(' '))
        .env("ROADSTEAD_ENDPOINTS", cluster.endpoints().join(","))
        .current_dir(folder)
        .output()
        .unwrap();
    assert!(output.status.success(), "{output:?}");
    let saved: serde_json::Value =
        serde_json::from_slice(&fs::read(folder.join("result.json")).unwrap()).unwrap();
    for target in ["a", "b"] {
        assert!(saved["rounds"][0][target]["result"]["operations"].as_u64() > Some(0), "{saved}");
    }
}
