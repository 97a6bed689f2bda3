//! Loads within a tenant's limits. Any error ends them.

use crate::{IN_FLIGHT, LATENCIES, Outcome, count, put, receive, watch};
use roadstead_proto::etcdserverpb::{self as pb, kv_client::KvClient, lease_client::LeaseClient};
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
/// Between a write and a read of the probe.
const PROBE_INTERVAL: Duration = Duration::from_micros(2_500);

/// `phase`, from 0 to 1, spreads the tenants' writes. Simultaneous ones would share their fsyncs.
pub(crate) async fn light(tasks: &mut JoinSet<Outcome>, channel: Channel, phase: f64) -> Outcome {
    static START: LazyLock<Instant> = LazyLock::new(Instant::now);
    let (mut leases, mut kv) = (LeaseClient::new(channel.clone()), KvClient::new(channel.clone()));
    let grant = pb::LeaseGrantRequest { ttl: TTL_SECONDS.into(), id: 0 };
    let lease = leases.lease_grant(grant).await?.into_inner().id;
    tasks.spawn(renew(leases, lease));
    tasks.spawn(receive(watch(channel, KEY, "", 0).await?));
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
    KvClient::new(channel.clone()).put(put(KEY, 100)).await?;
    ticks.reset();
    for kind in ["put", "get"].into_iter().cycle() {
        ticks.tick().await;
        let (mut kv, begun) = (KvClient::new(channel.clone()), Instant::now());
        requests.spawn(async move {
            let _in_flight = IN_FLIGHT.read().await;
            if kind == "put" {
                kv.put(put(KEY, 100)).await?;
            } else {
                kv.range(pb::RangeRequest { key: KEY.into(), ..Default::default() }).await?;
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
