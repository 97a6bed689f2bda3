//! The example's figures: `cargo bench -p sqlite-tenants`. `MEGABYTES` sets the size of the snapshot.

#[path = "../tests/nodes/mod.rs"]
mod nodes;

use nodes::{Nodes, sql, tenant};
use sqlite_tenants::Value;
use std::{
    env, fs,
    time::{Duration, Instant},
};
use tokio::{task::JoinSet, time::sleep};

const TENANTS: i32 = 100;
const WRITERS: i32 = 2_000;
const RUN: Duration = Duration::from_secs(10);

async fn transactions() {
    let nodes = Nodes::start(TENANTS, "");
    let client = nodes.client();
    for id in 1..=TENANTS {
        sql(&tenant(&client, id), "CREATE TABLE t (x)", vec![]).await;
    }
    let begun = Instant::now();
    let writers = JoinSet::from_iter((0..WRITERS).map(|writer| {
        let tenant = tenant(&client, writer % TENANTS + 1);
        async move {
            let mut count = 0;
            while begun.elapsed() < RUN {
                sql(&tenant, "INSERT INTO t VALUES (?)", vec![Value::Integer(count)]).await;
                count += 1;
            }
            count
        }
    }));
    let rate = writers.join_all().await.iter().sum::<i64>() as f64 / begun.elapsed().as_secs_f64();
    println!("{rate:.0} transactions a second, of {WRITERS} writers in {TENANTS} groups");
}

/// Resident memory in MiB.
fn memory(nodes: &Nodes, node: u32) -> u64 {
    let status = fs::read_to_string(format!("/proc/{}/status", nodes.running[&node].id())).unwrap();
    let line = status.lines().find_map(|line| line.strip_prefix("VmRSS:")).unwrap();
    line.trim().trim_end_matches(" kB").parse::<u64>().unwrap() >> 10
}

async fn snapshot() {
    let megabytes = env::var("MEGABYTES").map_or(1_000, |it| it.parse().unwrap());
    let nodes = Nodes::start(1, "[limits]\nsnapshot_keep_entries = 0");
    let tenant = tenant(&nodes.client(), 1);
    sql(&tenant, "CREATE TABLE t (x)", vec![]).await;
    let fill = "WITH RECURSIVE n(i) AS (VALUES (1) UNION ALL SELECT i + 1 FROM n WHERE i < 1000)
                INSERT INTO t SELECT zeroblob(10000) FROM n";
    for _ in 0..megabytes / 10 {
        sql(&tenant, fill, vec![]).await;
    }
    let all = || [1, 2, 3, 4].map(|node| memory(&nodes, node));
    let (before, mut most, begun) = (all(), all(), Instant::now());
    nodes.begin_replacement(1);
    while !nodes.is_replaced(1) {
        most.iter_mut().zip(all()).for_each(|(most, now)| *most = now.max(*most));
        sleep(Duration::from_millis(20)).await;
    }
    let extra = Vec::from_iter(most.iter().zip(before).map(|(most, before)| most - before));
    println!(
        "{megabytes} MB reach node 4 in {:.0?}; MiB more on nodes 1 to 4: {extra:?}",
        begun.elapsed()
    );
}

#[tokio::main(flavor = "current_thread")]
async fn main() {
    // `cargo test --benches` runs this, too.
    if env::args().any(|it| it == "--bench") {
        transactions().await;
        snapshot().await;
    }
}
