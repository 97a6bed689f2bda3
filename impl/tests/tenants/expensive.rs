//! One tenant sends expensive requests to nodes with small disks, which are killed in turn.

use crate::{
    cluster::{DEADLINE, from_env},
    language::{Sent, sent},
    random::Requests,
    small_disk::SmallDisks,
    support::{Client, Fixture, get, put},
};
use bytes::Bytes;
use rand::{RngExt, SeedableRng, rngs::StdRng};
use roadstead_proto::etcdserverpb::{
    self as pb, alarm_request::AlarmAction, kv_client::KvClient, lease_client::LeaseClient,
    maintenance_client::MaintenanceClient, request_op::Request as Operation,
};
use std::{
    sync::{Arc, Weak},
    thread,
    time::{Duration, Instant},
};
use tonic::{Code, Status, transport::Channel};

const NODES: [u32; 3] = [1, 2, 3];
const DISK_MIB: u64 = 256;
/// How long the neighbour is checked with all nodes, and again without each.
const PHASE: Duration = Duration::from_secs(7);
/// A round adds so many batches of 128 keys, and then sends so many random requests.
const BATCHES: usize = 32;
const REQUESTS: usize = 48;
/// How often a transaction repeats each comparison and read. Its lists stay below 128.
const REPEATS_MAX: usize = 20;
/// The neighbour's list is long enough for the threads of long queries.
const NEIGHBOUR_KEYS: usize = 1_024;
const PAUSE: Duration = Duration::from_millis(20);

/// A client of the expensive tenant, on one node.
struct Generator {
    channel: Channel,
    requests: Requests,
    rng: StdRng,
    /// Random bytes, which no database can compress.
    noise: Bytes,
    /// Random requests that have succeeded.
    served: usize,
}

impl Generator {
    /// Runs while the test holds `running`, and returns how many random requests have succeeded.
    async fn run(client: Client, node: u32, seed: u64, running: Weak<()>) -> usize {
        let (mut rng, mut noise) = (StdRng::seed_from_u64(seed), vec![0_u8; 1 << 20]);
        rng.fill(&mut noise[..]);
        let (channel, requests) = (client.channel(node), Requests::new(seed));
        let mut generator = Self { channel, requests, rng, noise: noise.into(), served: 0 };
        while running.strong_count() > 0 {
            if generator.round().await.is_err() {
                tokio::time::sleep(PAUSE).await;
            }
        }
        generator.served
    }

    async fn round(&mut self) -> Result<(), Status> {
        let mut kv = KvClient::new(self.channel.clone());
        let revision = kv.range(get("a")).await?.into_inner().header.unwrap().revision;
        // The tenant reaches its quota again and again, and recovers as the manual says.
        let _ = kv.compact(pb::CompactionRequest { revision, physical: true }).await;
        let mut maintenance = MaintenanceClient::new(self.channel.clone());
        for it in maintenance.alarm(pb::AlarmRequest::default()).await?.into_inner().alarms {
            let action = AlarmAction::Deactivate as i32;
            let disarm = pb::AlarmRequest { action, member_id: it.member_id, alarm: it.alarm };
            maintenance.alarm(disarm).await?;
        }
        let _ = maintenance.hash_kv(pb::HashKvRequest::default()).await;
        for _ in 0..BATCHES {
            // These lie in the ranges of the random requests.
            let _ = kv.txn(batch("c/3", self.rng.random_range(0..4 * BATCHES))).await;
        }
        for _ in 0..REQUESTS {
            let newest = kv.range(get("none")).await?.into_inner().header.unwrap().revision;
            let request = sent(&self.requests.draw(newest), 0);
            let is_served = self.send(request).await.is_ok();
            self.served += usize::from(is_served);
        }
        Ok(())
    }

    async fn send(&mut self, request: Sent) -> Result<(), Status> {
        let mut kv = KvClient::new(self.channel.clone()).max_decoding_message_size(usize::MAX);
        let mut leases = LeaseClient::new(self.channel.clone());
        match request {
            Sent::Range(it) => kv.range(it).await.map(drop),
            Sent::Put(mut it) => {
                self.enlarge(&mut it);
                kv.put(it).await.map(drop)
            }
            Sent::DeleteRange(it) => kv.delete_range(it).await.map(drop),
            Sent::Txn(mut it) => {
                self.multiply(&mut it);
                kv.txn(it).await.map(drop)
            }
            Sent::Compact(it) => kv.compact(it).await.map(drop),
            Sent::Grant(it) => leases.lease_grant(it).await.map(drop),
            Sent::Revoke(it) => leases.lease_revoke(it).await.map(drop),
            Sent::HashKv(_) => unreachable!("each round sends its own"),
        }
    }

    /// Gives a put a value of 64 KiB to 1 MiB.
    fn enlarge(&mut self, put: &mut pb::PutRequest) {
        let bytes = self.noise.len() >> self.rng.random_range(0..5_u32);
        put.value = self.noise.slice(..if put.ignore_value { 0 } else { bytes });
    }

    fn multiply(&mut self, txn: &mut pb::TxnRequest) {
        let repeats = self.rng.random_range(1..=REPEATS_MAX);
        txn.compare = vec![txn.compare.clone(); repeats].concat();
        for branch in [&mut txn.success, &mut txn.failure] {
            let mut reads = Vec::new();
            for operation in branch.iter_mut() {
                match &mut operation.request {
                    Some(Operation::RequestPut(put)) => self.enlarge(put),
                    Some(Operation::RequestTxn(nested)) => self.multiply(nested),
                    Some(Operation::RequestRange(_)) => reads.push(operation.clone()),
                    Some(Operation::RequestDeleteRange(_)) | None => {}
                }
            }
            branch.extend(vec![reads; repeats - 1].concat());
        }
    }
}

/// Puts 128 small keys.
fn batch(prefix: &str, number: usize) -> pb::TxnRequest {
    let operation = |key: usize| pb::RequestOp {
        request: Some(Operation::RequestPut(put(&format!("{prefix}/{number}/{key}"), "v"))),
    };
    pb::TxnRequest { success: (0..128).map(operation).collect(), ..Default::default() }
}

/// A put, a get and a list of the neighbour.
async fn probe(kv: &mut KvClient<Channel>) -> Result<(), Status> {
    let written = kv.put(put("key", "value")).await?.into_inner().header.unwrap().revision;
    assert!(kv.range(get("key")).await?.into_inner().kvs[0].mod_revision >= written);
    let list = pb::RangeRequest { range_end: "list0".into(), ..get("list/") };
    assert_eq!(kv.range(list).await?.into_inner().kvs.len(), NEIGHBOUR_KEYS);
    Ok(())
}

/// A kill or a start explains that a node is unavailable, until it first serves the neighbour again.
async fn check_neighbour(neighbour: &Client, nodes: &[u32], seed: u64) {
    let mut clients = Vec::from_iter(nodes.iter().map(|node| (node, neighbour.kv(*node))));
    let deadline = Instant::now() + DEADLINE;
    for (node, kv) in &mut clients {
        while let Err(why) = probe(kv).await {
            let is_explained = why.code() == Code::Unavailable && Instant::now() < deadline;
            assert!(is_explained, "seed {seed}, node {node} of {nodes:?}: {why}");
            tokio::time::sleep(PAUSE).await;
        }
    }
    let end = Instant::now() + PHASE;
    while Instant::now() < end {
        for (node, kv) in &mut clients {
            if let Err(why) = probe(kv).await {
                panic!("seed {seed}, node {node} of {nodes:?}: {why}");
            }
        }
    }
}

fn assert_all_run(fixture: &mut Fixture, seed: u64) {
    for node in &mut fixture.cluster.nodes {
        let has_ended = node.process().has_ended();
        assert!(!has_ended, "seed {seed}: node {} has exited:\n{}", node.id, node.log());
    }
}

/// `ROADSTEAD_SEED` chooses other requests. Their interleaving is not seeded.
#[tokio::test]
#[ignore = "long tier"]
async fn expensive_requests_stop_no_node_and_fail_no_neighbour() {
    let (seed, mut disks) = (from_env("ROADSTEAD_SEED").unwrap_or(1), None);
    let mut fixture = Fixture::prepared(NODES.len(), "", |cluster| {
        disks = Some(SmallDisks::mount(cluster, DISK_MIB));
    });
    let _mounted = disks.unwrap();
    let (acme, neighbour) = (fixture.create("acme", "--quota 16MiB"), fixture.create("other", ""));
    for number in 0..NEIGHBOUR_KEYS / 128 {
        neighbour.kv(1).txn(batch("list", number)).await.unwrap();
    }
    let running = Arc::new(());
    let generators = NODES.map(|node| {
        let own_seed = seed.wrapping_mul(4).wrapping_add(node.into());
        let (client, running) = (acme.clone(), Arc::downgrade(&running));
        // The test's own thread blocks while it kills and starts nodes.
        thread::spawn(move || {
            let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
            runtime.unwrap().block_on(Generator::run(client, node, own_seed, running))
        })
    });
    check_neighbour(&neighbour, &NODES, seed).await;
    for victim in NODES {
        assert_all_run(&mut fixture, seed);
        fixture.cluster.node(victim).kill();
        let live = Vec::from_iter(NODES.into_iter().filter(|node| *node != victim));
        check_neighbour(&neighbour, &live, seed).await;
        fixture.cluster.node(victim).start();
        fixture.wait_until_ready(victim);
        check_neighbour(&neighbour, &NODES, seed).await;
    }
    drop(running);
    let served: usize = generators.into_iter().map(|it| it.join().unwrap()).sum();
    assert!(served > REQUESTS, "seed {seed}: only {served} expensive requests have succeeded");
    assert_all_run(&mut fixture, seed);
}
