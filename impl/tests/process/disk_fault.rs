//! Disks that hang, fail or crawl: the others go on, within a bound, and nothing acknowledged is
//! lost.

use crate::{cluster::until, embedded::Embedded, fault_file};
use roadstead::{
    GroupId, NodeId,
    api::types::PeerState,
    config::Timers,
    launcher::Launcher,
    node::{GroupOptions, NodeOptions},
};
use roadstead_tools::{free_address, timing_target};
use std::time::{Duration, Instant};

/// What a busy machine may add to a bound.
const SLACK: Duration = Duration::from_secs(2);

/// The shortest that is allowed, so that the test is.
fn timers() -> Timers {
    Timers { disk_stall: Duration::from_millis(1_000), ..Timers::fast() }
}

/// A leader that has not handed over steps down at the first heartbeat at which its disk owes an answer for `disk_stall`.
/// The others then hear nothing, wait for at most two election timeouts, and vote.
fn bound(timers: &Timers) -> Duration {
    timers.disk_stall + timers.heartbeat * 2 + timers.election_timeout * 2
}

fn others(id: u32) -> Vec<u32> {
    [1, 2, 3].into_iter().filter(|other| *other != id).collect()
}

#[test]
fn a_peer_is_connected_only_when_its_start_is_on_the_disk() {
    let mut cluster = Embedded::start(timers());
    cluster.fault(1, "stall commit");
    cluster.restart(3);
    let (state, _) = until("the reason", || {
        cluster.peer(1, 3).filter(|(_, reason)| reason.contains("disk to record"))
    });
    assert_eq!(state, PeerState::Connecting);
    cluster.fault(1, "");
    let (_, reason) = until("the link", || {
        cluster.peer(1, 3).filter(|(state, _)| *state == PeerState::Connected)
    });
    assert_eq!(reason, "");
}

#[test]
#[ignore = "step slow-tests"]
fn a_leader_whose_disk_stalls_steps_down_and_catches_up_when_it_is_back() {
    let cluster = Embedded::start(timers());
    let mut load = cluster.load(4).started(50);
    let old = cluster.leader();
    let others = others(old);
    cluster.fault(old, "stall commit");
    let begun = Instant::now();
    until("another leader", || cluster.leader_among(&others));
    let took = begun.elapsed();
    timing_target!(
        took < bound(&cluster.timers) + SLACK,
        "another node led after {took:?}, not within {:?}",
        bound(&cluster.timers)
    );
    // Not at once, either: one slow sync is no reason.
    timing_target!(took > cluster.timers.election_timeout / 2, "{took:?}");
    load.acknowledged(200);
    assert_ne!(
        cluster.group(old).unwrap().leader,
        Some(old),
        "the stalled node takes itself for the leader"
    );
    let epoch = cluster.group(others[0]).unwrap().epoch;

    cluster.fault(old, "");
    cluster.wait_until_level();
    load.acknowledged(50);
    load.stop();
    timing_target!(
        [1, 2, 3].map(|id| cluster.group(id).unwrap().epoch) == [epoch; 3],
        "it comes back without an election"
    );
    load.check_all();
}

#[test]
fn writes_go_on_while_a_followers_disk_stalls() {
    let cluster = Embedded::start(timers());
    let mut load = cluster.load(4).started(50);
    let leader = cluster.leader();
    let (epoch, still) = (cluster.group(leader).unwrap().epoch, others(leader)[0]);
    cluster.fault(still, "stall commit");
    let begun = Instant::now();
    while begun.elapsed() < cluster.timers.disk_stall * 2 {
        load.acknowledged(10); // the others go on
    }
    assert!(cluster.group(still).unwrap().queues.persist > 0, "its disk owes an answer");
    cluster.fault(still, "");
    cluster.wait_until_level();
    load.stop();
    timing_target!((cluster.leader(), cluster.group(leader).unwrap().epoch) == (leader, epoch));
    load.check_all();
}

#[test]
fn a_disk_that_fails_ends_its_node_and_no_other() {
    let mut cluster = Embedded::start(timers());
    let mut load = cluster.load(4).started(50);
    let old = cluster.leader();
    cluster.fault(old, "fail commit");
    let fatal = cluster.ended(old).unwrap_err().to_string();
    assert!(
        fatal.contains("the fault file says so") && fatal.contains("the process must exit"),
        "{fatal}"
    );
    load.acknowledged(200);
    cluster.fault(old, "");
    cluster.start_node(old);
    load.acknowledged(50);
    load.stop();
    cluster.wait_until_level();
    load.check_all();
}

/// Otherwise a kill would let the next start make another group under the id that it has shown.
#[tokio::test]
async fn a_node_answers_only_when_its_groups_are_on_its_disk() {
    let (folder, address) = (tempfile::tempdir().unwrap(), free_address());
    let fault = folder.path().join("fault");
    std::fs::write(&fault, "slow commit 300").unwrap();
    let options = NodeOptions {
        groups: vec![GroupOptions::raft(GroupId::new(1).unwrap(), "kv", &[NodeId(1)])],
        engines: fault_file::governed_by(fault),
        ..NodeOptions::new(NodeId(1), address, folder.path().join("data"))
    };
    let node = Launcher::bind(address, options).await.unwrap();
    assert!(node.handle().status().await.unwrap().storage.rounds > 0);
}
