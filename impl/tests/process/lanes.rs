//! What keeps a cluster alive never waits behind bulk data, and connections that are dead without
//! being closed are noticed.

use crate::{
    cluster::{Cluster, until},
    links::Links,
    meter::peak_mib,
    network,
    writers::{Background, Load, kv},
};
use roadstead::service::kv::PutRequest;
use roadstead_tools::{Tool, require, timing_target};
use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU64, Ordering::Relaxed},
    },
    time::{Duration, Instant},
};

const PATIENCE: Duration = Duration::from_secs(20);
/// More than nodes, so two have the same leader.
const GROUPS: [i32; 4] = [1, 2, 3, 4];
/// Clients that write large values to one group.
const FLOOD: usize = 24;
const LARGE: usize = 1 << 20;
/// How long the other groups are measured, without the flood and with it.
const MEASURED: Duration = Duration::from_secs(5);
/// The flood may make the others slower by this much, on a machine with two cores and in a debug
/// build.
const SLOWER_MAX: u64 = 10;
/// The documented bound: two peers' queues and windows, what waits for disk and state machines, the
/// cache, the databases, and one group's writes.
const MEMORY_MAX_MIB: u64 = 600;

/// Writes that the load gets done in a while.
fn written(load: &Load) -> u64 {
    let (begun, before) = (Instant::now(), load.count());
    while begun.elapsed() < MEASURED {
        load.acknowledged(1);
    }
    load.count() - before
}

fn epochs(cluster: &Cluster, groups: &[i32]) -> Vec<String> {
    groups
        .iter()
        .map(|group| cluster.nodes[0].group(*group).unwrap()["epoch"].to_string())
        .collect()
}

/// Goal: large values of one group cost no other group its leader, and the others go on. They share
/// disk, processors and state machines with the flood, so their pace falls; with one connection per
/// peer it fell to a fortieth.
#[test]
#[ignore = "long tier"]
fn large_values_of_one_group_depose_no_leader_of_another() {
    flood_one_group(Cluster::new(&GROUPS, ""));
}

/// Goal: the same where the network is what the others share with the flood.
#[test]
#[ignore = "long tier"]
fn large_values_over_slow_links_depose_no_leader_of_another() {
    let test = "lanes::large_values_over_slow_links_depose_no_leader_of_another";
    require(Tool::Networks);
    if network::is_inside(test, 100) {
        flood_one_group(network::cluster(&GROUPS, ""));
    }
}

/// Method: the same writers before and during a flood, whose writers have a client each. The two
/// groups have the same leader, so their frames leave by the same links.
fn flood_one_group(cluster: Cluster) {
    let mut cluster = cluster.start_steady();
    let leaders = GROUPS.map(|group| (cluster.leader(group), group));
    let pair = |(leader, one): &(u32, i32)| {
        Some((*one, leaders.iter().find(|it| it.0 == *leader && it.1 != *one)?.1))
    };
    let (flooded, beside) = leaders.iter().find_map(pair).unwrap();
    let others = Vec::from_iter(GROUPS.into_iter().filter(|group| *group != flooded));
    let mut load = Load::new(&cluster, &[beside], 4, PATIENCE).started(50);
    let (epochs_before, before) = (epochs(&cluster, &others), written(&load));

    let troubles = Background::start();
    let (over, done) = (Arc::new(AtomicBool::new(false)), Arc::new(AtomicU64::new(0)));
    let flooding: Vec<_> = (0..FLOOD)
        .map(|n| {
            let (flood, over, done) =
                (kv(&cluster.client(PATIENCE), flooded), Arc::clone(&over), Arc::clone(&done));
            troubles.spawn(async move {
                while !over.load(Relaxed) {
                    done.fetch_add(
                        u64::from(
                            flood
                                .put(PutRequest::new(format!("flood/{n}"), vec![b'x'; LARGE]))
                                .await
                                .is_ok(),
                        ),
                        Relaxed,
                    );
                }
            })
        })
        .collect();
    until("the flood to begin", || (done.load(Relaxed) > 2).then_some(()));
    let during = written(&load);
    over.store(true, Relaxed);
    load.stop();
    flooding.into_iter().for_each(|task| troubles.block_on(task).unwrap());
    let peaks = [1, 2, 3].map(|id| peak_mib(cluster.node(id).process().pid()));
    eprintln!(
        "{before} writes to the others before, {during} during {} MiB to one group; memory \
         {peaks:?} MiB",
        done.load(Relaxed)
    );
    timing_target!(
        epochs(&cluster, &others) == epochs_before,
        "a leader of another group was deposed"
    );
    timing_target!(
        during * SLOWER_MAX > before,
        "the others fell from {before} writes to {during}"
    );
    assert!(peaks.iter().all(|peak| *peak < MEMORY_MAX_MIB));
    cluster.wait_until_level();
    load.check_all();
}

/// Goal: connections that a firewall forgot are replaced, though nobody closes them. Method:
/// proxies between the nodes swallow what comes on the connections of now, and pass on what comes
/// on new ones.
#[test]
#[ignore = "step slow-tests"]
fn connections_that_die_in_silence_are_dialled_again() {
    let (links, mut cluster) = Links::cluster(&[1], "");
    cluster.start_all();
    // A client that was told the leader's address has a proxy's, and its connection dies, too.
    let mut load = Load::new(&cluster, &[1], 4, Duration::from_secs(2)).started(50);
    links.forget();
    let begun = Instant::now();
    until("a node to notice", || {
        (1..=3).any(|id| cluster.nodes[id - 1].log().contains("was silent for")).then_some(())
    });
    load.acknowledged(100);
    let took = begun.elapsed();
    eprintln!("writes go on {took:.1?} after all connections died");
    timing_target!(took < Duration::from_secs(10), "the first writes came after {took:?}");
    load.finish(&cluster);
}
