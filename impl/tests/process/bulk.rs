//! Very many keys in one group: loading, ranges, the start of a node that holds them, and their
//! deletion.
//!
//! CI runs it small. The figures of `docs/performance.md`:
//! `ROADSTEAD_KEYS=1000000 cargo test --release -p roadstead --test process many_keys
//! -- --nocapture --include-ignored --test-threads 1`

use crate::{
    cluster::{Cluster, from_env, until, until_within},
    steps::bring_up,
    usage::{Usage, disk_usage},
    writers::{Background, kv},
};
use roadstead::{
    client::{Client, Consistency},
    service::kv::{
        CompactRequest, DeleteRangeRequest, PutRequest, RangeRequest, RequestOp, TxnRequest,
    },
};
use std::time::{Duration, Instant};
use tokio::task::JoinSet;

const KEYS: u64 = 20_000;
const KEYS_PER_TXN: u64 = 100;
const LOADERS: u64 = 32;
const PATIENCE: Duration = Duration::from_secs(60);
/// Each kind of range is asked for so often.
const ASKED: usize = 50;
/// Keys of the long range.
const LONG: u64 = 1_000;

fn key(number: u64) -> String {
    format!("key/{number:012}")
}

async fn load_all(client: Client, keys: u64) {
    let mut tasks = JoinSet::new();
    for loader in 0..LOADERS {
        let kv = kv(&client, 1);
        tasks.spawn(async move {
            for first in (loader * KEYS_PER_TXN..keys).step_by((LOADERS * KEYS_PER_TXN) as usize) {
                let put = |number| RequestOp::Put(PutRequest::new(key(number), vec![b'v'; 100]));
                let success = (first..keys.min(first + KEYS_PER_TXN)).map(put).collect();
                kv.txn(TxnRequest { success, ..TxnRequest::default() }).await.unwrap();
            }
        });
    }
    while let Some(done) = tasks.join_next().await {
        done.unwrap();
    }
}

/// Median and worst time of a range that must hold `count` keys.
async fn ranges(
    client: &Client,
    what: &str,
    count: usize,
    request: impl Fn(usize) -> RangeRequest,
) {
    let kv = kv(client, 1);
    let mut times = Vec::new();
    for turn in 0..ASKED {
        let begun = Instant::now();
        let response = kv.range(request(turn), Consistency::Linearizable).await.unwrap();
        times.push(begun.elapsed());
        assert_eq!(response.kvs.len(), count, "{what}");
    }
    times.sort();
    eprintln!("{what}: p50 {:.2?}, worst of {ASKED} {:.2?}", times[ASKED / 2], times[ASKED - 1]);
}

#[test]
#[ignore = "step slow-tests"]
fn many_keys_load_range_and_survive_a_restart() {
    let keys = from_env("ROADSTEAD_KEYS").unwrap_or(KEYS);
    let mut cluster = Cluster::start(&[1], "");
    let background = Background::start();
    let client = cluster.client(PATIENCE);
    let begun = Instant::now();
    background.block_on(load_all(client.clone(), keys));
    eprintln!("{keys} keys in {:.1?}", begun.elapsed());

    let spread = |turn: usize| turn as u64 * keys / ASKED as u64;
    let from = |first: u64, limit: u64| RangeRequest {
        limit: limit as i64,
        ..RangeRequest { range_end: "key0".into(), ..RangeRequest::key(key(first)) }
    };
    background.block_on(async {
        ranges(&client, "one key", 1, |turn| RangeRequest::key(key(spread(turn)))).await;
        ranges(&client, "1,000 keys", LONG as usize, |turn| {
            from(spread(turn).min(keys - LONG), LONG)
        })
        .await;
        ranges(&client, "count of all keys", 0, |_| RangeRequest {
            count_only: true,
            ..from(0, 0)
        })
        .await;
    });
    let leader = cluster.leader(1);
    for id in [leader % 3 + 1, leader] {
        eprintln!(
            "node {id} holds {:.0} MB",
            Usage::of(cluster.node(id).process().pid()).resident_bytes as f64 / 1e6
        );
        cluster.node(id).kill();
        let begun = Instant::now();
        bring_up(cluster.node(id));
        eprintln!("node {id} was killed: its port answers after {:.2?}", begun.elapsed());
    }
    let count = RangeRequest { count_only: true, ..from(0, 0) };
    let counted = until("the cluster to count", || {
        background.block_on(kv(&client, 1).range(count.clone(), Consistency::Linearizable)).ok()
    });
    assert_eq!(counted.count, keys as i64, "every key is there");
}

/// Goal: after a deletion and a compaction each node returns memory and disk space to the system by
/// itself. The caches of the databases stay, and so do the allocator's own tables.
#[test]
#[ignore = "long tier"]
fn many_keys_give_memory_and_disk_space_back() {
    const MIB: u64 = 1 << 20;
    const KEYS_PER_DELETION: u64 = 10_000;
    let keys = from_env("ROADSTEAD_KEYS").unwrap_or(300_000);
    let mut cluster = Cluster::new(&[1], "").start_steady();
    let nodes = [1, 2, 3].map(|id| (cluster.node(id).process().pid(), cluster.node(id).data()));
    let memory =
        || nodes.iter().map(|(pid, _)| Usage::of(*pid).anonymous_bytes / MIB).max().unwrap();
    let disk = || nodes.iter().map(|(_, folder)| disk_usage(folder) / MIB).max().unwrap();
    let sizes = || format!("memory {} MiB, folder {} MiB", memory(), disk());
    let (memory_max, disk_max) = (96, 16);

    let background = Background::start();
    let client = cluster.client(PATIENCE);
    background.block_on(async {
        load_all(client.clone(), keys).await;
        let (kv, mut revision) = (kv(&client, 1), 0);
        for first in (0..keys).step_by(KEYS_PER_DELETION as usize) {
            let range_end = key(first + KEYS_PER_DELETION).into();
            let deletion = DeleteRangeRequest { range_end, ..DeleteRangeRequest::key(key(first)) };
            revision = kv.delete(deletion).await.unwrap().revision;
        }
        eprintln!("{keys} keys are deleted: {}", sizes());
        assert!(memory() > memory_max && disk() > disk_max, "too few keys to tell");
        kv.compact(CompactRequest { revision }).await.unwrap();
    });
    let begun = Instant::now();
    let mut shown = None;
    until_within(4 * PATIENCE, "small folders", || {
        let now = nodes
            .each_ref()
            .map(|(_, it)| ["log", "state"].map(|db| disk_usage(&it.join(db)) / MIB));
        if shown.replace(now) != Some(now) {
            eprintln!("{:.0?}: MiB of each node's log and state: {now:?}", begun.elapsed());
        }
        (disk() <= disk_max).then_some(())
    });
    until_within(4 * PATIENCE, "little memory", || (memory() <= memory_max).then_some(()));
    eprintln!("{:.0?} after the compaction: {}", begun.elapsed(), sizes());
}
