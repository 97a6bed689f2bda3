//! Rolling restarts: nodes are stopped and started one after the other, and no client notices.

use crate::{
    cluster::{Cluster, until},
    steps::{bring_up, printed, run_at},
    writers::Load,
};
use roadstead_tools::timing_target;
use std::time::Duration;

/// Less than the shortest election timeout: a leader that just vanished would cost more.
const GAP_MAX: Duration = Duration::from_secs(1);

/// Goal: an orderly restart of each node costs no write and leaves no outcome unknown. Method: 64
/// writers on three groups, with the timers of a node that nobody has configured; every node is
/// told to stop, and started again. Run alone, with `--release -- --nocapture`, it measures.
#[test]
#[ignore = "step slow-tests"]
fn a_rolling_restart_costs_no_write() {
    let mut cluster = Cluster::new(&[1, 2, 3], "").steady();
    cluster.start_all();
    let mut load = Load::new(&cluster, &[1, 2, 3], 64, Duration::from_secs(20)).started(200);
    let gaps = load.watch_gaps();
    for id in [1, 2, 3] {
        cluster.node(id).terminate();
        load.acknowledged(200);
        bring_up(cluster.node(id));
        cluster.wait_for_leaders();
        cluster.wait_until_level();
    }
    load.stop();
    let (gap, slowest) = (load.block_on(gaps).unwrap(), load.longest_write());
    let figures = load.check_all();
    println!("{figures:?}, longest gap {gap:?}, slowest write {slowest:?}");
    assert_eq!((figures.unknown, figures.rejected), (0, 0), "{figures:?}");
    timing_target!(gap < GAP_MAX, "{gap:?} without an acknowledgement");
}

/// Goal: an operator chooses who leads. Method: the command, asked through a node that does not
/// lead; and what it cannot do.
#[test]
fn a_group_is_led_by_whom_the_operator_names() {
    let cluster = Cluster::start(&[1], "");
    let lead = |to: u32, asked: u32| {
        let output = run_at(&cluster, asked, &format!("group lead 1 --to {to}"));
        (output.status.code(), printed(&output))
    };
    for to in [1, 2, 3] {
        let asked = cluster.follower(1);
        // Right after an election the leader may ask for a moment of patience.
        let done = until("the transfer to begin", || {
            Some(lead(to, asked)).filter(|(_, text)| !text.contains("try again"))
        });
        assert_eq!(done, (Some(0), format!("group 1: node {to} leads\n")));
        assert_eq!(cluster.leader(1), to);
    }
    let (code, text) = lead(9, 1);
    assert!(code == Some(1) && text.contains("node 9 cannot become leader"), "{text}");
}

/// Until their election timeout, the followers name the dead leader.
#[test]
fn a_transfer_waits_for_the_successor_of_a_dead_leader() {
    let mut cluster = Cluster::new(&[1], "").start_steady();
    cluster.wait_until_connected();
    let (dead, to) = (cluster.leader(1), cluster.follower(1));
    cluster.node(dead).kill();
    let output = until("a follower that names a leader", || {
        let output = run_at(&cluster, to, &format!("group lead 1 --to {to}"));
        let said = String::from_utf8_lossy(&output.stderr);
        (!said.contains("try again")).then_some(output)
    });
    assert!(output.status.success(), "{output:?}");
    assert_eq!(cluster.leader(1), to);
}
