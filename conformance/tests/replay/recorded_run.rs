//! Three real processes are written to, killed and restarted; then their run is checked.

use crate::support::Cluster;
use roadstead_conformance::{
    Options,
    coverage::{EFFECTS, EVENTS, FACTS, MESSAGES},
    replay,
};

const GROUPS: [i32; 2] = [1, 7];

/// Goal: what real nodes do conforms, also when they are killed at any moment. Method: writes while
/// the leader is killed and a follower is away until it needs a snapshot; every start, also those
/// after SIGKILL, must be from exactly what was durable.
#[test]
#[ignore = "step slow-tests"]
fn a_run_with_kills_and_restarts_conforms() {
    let mut cluster = Cluster::start(&GROUPS);
    cluster.write(&GROUPS, 100, 100);
    cluster.read(&GROUPS);
    cluster.change_members("7 demote 3");
    cluster.change_members("7 promote 3");
    for round in 0..3 {
        let leader = cluster.leader(GROUPS[round % 2]);
        cluster.kill(leader);
        cluster.write(&GROUPS, 50, 300);
        cluster.start_node(leader);
        cluster.write(&GROUPS, 50, 10);
    }
    // Behind what the others still have.
    let away = cluster.leader(GROUPS[0]) % 3 + 1;
    cluster.kill(away);
    cluster.write(&GROUPS, 600, 50);
    cluster.start_node(away);
    cluster.write(&GROUPS, 200, 50);
    cluster.read(&GROUPS);
    // Before the others, since a node that stops takes no lead.
    cluster.stop_node(cluster.leader(GROUPS[0]));
    cluster.stop();

    let verdict = replay(&cluster.trace(), &Options::default()).unwrap();
    println!("{:?}\n{}", verdict.figures, verdict.coverage);
    if let Some(rejection) = &verdict.rejection {
        panic!(
            "rejected; the trace is kept in {}\n{rejection}",
            crate::support::keep(&cluster.trace(), "rejected").display()
        );
    }
    assert!(verdict.figures.recoveries >= 4 * 2, "every group of a killed node is compared");
    assert_eq!(verdict.figures.killed, 4);
    assert_eq!((verdict.figures.unwitnessed, verdict.notes), (0, vec![]));
    // These need a disk that stalls, a violated invariant or good luck; and the last three a data
    // folder that has lost something.
    let mut rare = vec![
        "SnapshotFailed",
        "DiskStalled",
        "Halt",
        "Refuse",
        "SnapshotReceived",
        "InstallSnapshot",
        "Installed",
        "Dropped",
    ];
    rare.extend(["Recover", "Recovery", "RecoveryResponse"]);
    for kind in [FACTS, EVENTS, MESSAGES, EFFECTS].concat() {
        assert!(rare.contains(&kind) || verdict.coverage.of(kind) > 0, "no {kind} in the run");
    }
}
