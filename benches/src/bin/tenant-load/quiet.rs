//! Loads within a tenant's limits. Any error ends them.

use crate::{IN_FLIGHT, LATENCIES, Outcome, count, of_key, put, range, receive, txn, watch};
use rand::{RngExt, SeedableRng, rngs::StdRng};
use roadstead_proto::etcdserverpb::{
    self as pb, kv_client::KvClient, lease_client::LeaseClient, request_op::Request,
};
use std::{sync::LazyLock, time::Duration};
use tokio::{
    sync::mpsc,
    task::JoinSet,
    time::{Instant, MissedTickBehavior, interval, interval_at},
};
use tonic::{codegen::tokio_stream::wrappers::ReceiverStream, transport::Channel};

const KEY: &str = "key";
const TTL_SECONDS: u32 = 15;
const WRITE_INTERVAL: Duration = Duration::from_millis(200);
/// Between two requests of the probe, which sends 440 per second.
const PROBE_INTERVAL: Duration = Duration::from_micros(2_273);
const LIST_KEYS: usize = 100;
const CHURN_KEYS: usize = 128;
const CHURN_VALUE_BYTES: usize = 8 << 10;
const CHURN_INTERVAL: Duration = Duration::from_secs(5);
/// Writes between two compactions.
const CHURN_HISTORY: usize = 30;

static START: LazyLock<Instant> = LazyLock::new(Instant::now);

/// `phase`, from 0 to 1, spreads the tenants' writes. Simultaneous ones would share their fsyncs.
pub(crate) async fn light(tasks: &mut JoinSet<Outcome>, channel: Channel, phase: f64) -> Outcome {
    let (mut leases, mut kv) = (LeaseClient::new(channel.clone()), KvClient::new(channel.clone()));
    let grant = pb::LeaseGrantRequest { ttl: TTL_SECONDS.into(), id: 0 };
    let lease = leases.lease_grant(grant).await?.into_inner().id;
    tasks.spawn(renew(leases, lease));
    tasks.spawn(receive(watch(channel, of_key(KEY)).await?));
    tasks.spawn(async move {
        let mut ticks = interval_at(*START + WRITE_INTERVAL.mul_f64(phase), WRITE_INTERVAL);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Skip);
        loop {
            ticks.tick().await;
            kv.put(pb::PutRequest { lease, ..put(KEY, 100) }).await?;
            count("requests", 1);
        }
    });
    Ok(())
}

/// The values are random, so that the server cannot compress them.
pub(crate) async fn churn(tasks: &mut JoinSet<Outcome>, channel: Channel, phase: f64) -> Outcome {
    let write = move |number: usize| {
        let mut value = vec![0_u8; CHURN_VALUE_BYTES];
        StdRng::seed_from_u64(phase.to_bits() ^ number as u64).fill(&mut value[..]);
        pb::PutRequest { value: value.into(), ..put(&(number % CHURN_KEYS).to_string(), 0) }
    };
    let mut kv = KvClient::new(channel);
    kv.txn(txn((0..CHURN_KEYS).map(write).map(Request::RequestPut))).await?;
    tasks.spawn(async move {
        let mut ticks = interval_at(*START + CHURN_INTERVAL.mul_f64(phase), CHURN_INTERVAL);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Skip);
        for number in 1.. {
            ticks.tick().await;
            let header = kv.put(write(number)).await?.into_inner().header.ok_or("no header")?;
            count("requests", 1);
            if number % CHURN_HISTORY == 0 {
                kv.compact(pb::CompactionRequest { revision: header.revision, physical: false })
                    .await?;
            }
        }
        Ok(())
    });
    Ok(())
}

/// Three times per TTL, as etcd's client does.
async fn renew(mut leases: LeaseClient<Channel>, id: i64) -> Outcome {
    let (requests, queued) = mpsc::channel(1);
    requests.send(pb::LeaseKeepAliveRequest { id }).await?;
    let mut responses = leases.lease_keep_alive(ReceiverStream::new(queued)).await?.into_inner();
    while responses.message().await?.is_some_and(|it| it.ttl > 0) {
        tokio::time::sleep(Duration::from_secs(TTL_SECONDS.into()) / 3).await;
        requests.send(pb::LeaseKeepAliveRequest { id }).await?;
    }
    Err("a lease has expired".into())
}

/// An open loop, so that a stall counts for every request that it holds up.
pub(crate) async fn probe(channel: Channel) -> Outcome {
    let (mut ticks, mut requests) = (interval(PROBE_INTERVAL), JoinSet::<Outcome>::new());
    // It wakes the group.
    let list = (0..LIST_KEYS).map(|it| Request::RequestPut(put(&format!("list/{it}"), 200)));
    KvClient::new(channel.clone()).txn(txn(list)).await?;
    ticks.reset();
    for kind in ["put", "get"].repeat(5).into_iter().chain(["list"]).cycle() {
        ticks.tick().await;
        let (mut kv, begun) = (KvClient::new(channel.clone()), Instant::now());
        requests.spawn(async move {
            let _in_flight = IN_FLIGHT.read().await;
            match kind {
                "put" => drop(kv.put(put(KEY, 100)).await?),
                "get" => drop(kv.range(range(KEY, "")).await?),
                _ => drop(kv.range(range("list/", "list0")).await?),
            }
            LATENCIES.lock().unwrap().entry(kind).or_default().push(begun.elapsed().as_secs_f64());
            Ok(())
        });
        while let Some(ended) = requests.try_join_next() {
            ended??;
        }
    }
    Ok(())
}
