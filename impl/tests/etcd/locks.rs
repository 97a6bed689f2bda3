//! Locks and elections: the same session with a real etcd and with a node of ours.

use crate::{
    protocols::on_both_protocols,
    recorded,
    support::{Alone, Cluster, connect, get, until},
};
use roadstead::config::Protocol;
use roadstead_proto::{
    etcdserverpb::{self as pb, kv_client::KvClient, lease_client::LeaseClient},
    v3electionpb::{self as election, election_client::ElectionClient},
    v3lockpb::{self as lock, lock_client::LockClient},
};
use std::{net::SocketAddr, time::Duration};
use tokio::time::timeout;
use tonic::{Status, transport::Channel};

async fn grant(channel: &Channel, id: i64, ttl: i64) {
    LeaseClient::new(channel.clone()).lease_grant(pb::LeaseGrantRequest { ttl, id }).await.unwrap();
}

fn text(bytes: &[u8]) -> String {
    String::from_utf8(bytes.to_vec()).unwrap()
}

fn why(status: &Status) -> String {
    format!("{:?} {}", status.code(), status.message())
}

async fn acquire(channel: &Channel, lease: i64) -> String {
    let request = lock::LockRequest { name: "job".into(), lease };
    match LockClient::new(channel.clone()).lock(request).await {
        Ok(answer) => text(&answer.get_ref().key),
        Err(status) => why(&status),
    }
}

/// Waits until so many keys are in a queue.
async fn queued(channel: &Channel, prefix: &str, count: i64) {
    until("the queue to have its length", || {
        let mut kv = KvClient::new(channel.clone());
        let range_end = format!("{}0", prefix.trim_end_matches('/'));
        let range = pb::RangeRequest { range_end: range_end.into(), ..get(prefix) };
        async move { (kv.range(range).await.ok()?.into_inner().count == count).then_some(()) }
    })
    .await;
}

pub(crate) async fn locks(address: SocketAddr) -> Vec<String> {
    let channel = connect(address).await;
    let mut lines = Vec::new();
    for id in [10, 11, 12] {
        grant(&channel, id, 60).await;
    }
    lines.push(acquire(&channel, 10).await);
    lines.push(format!("again {}", acquire(&channel, 10).await));
    lines.push(acquire(&channel, 99).await);
    // Two wait in order; one of them gives up.
    let (second, third) = (channel.clone(), channel.clone());
    let second = tokio::spawn(async move { acquire(&second, 11).await });
    queued(&channel, "job/", 2).await;
    let third = tokio::spawn(async move { acquire(&third, 12).await });
    queued(&channel, "job/", 3).await;
    for key in ["job/a", "job/nothing"] {
        let unlock = lock::UnlockRequest { key: key.into() };
        let unlocked = LockClient::new(channel.clone()).unlock(unlock).await;
        lines.push(format!("{key} {}", unlocked.is_ok()));
    }
    lines.push(second.await.unwrap());
    lines.push(format!("waits {}", !third.is_finished()));
    let revoke = pb::LeaseRevokeRequest { id: 11 };
    LeaseClient::new(channel.clone()).lease_revoke(revoke).await.unwrap();
    lines.push(third.await.unwrap());
    lines
}

pub(crate) async fn elections(address: SocketAddr) -> Vec<String> {
    let channel = connect(address).await;
    let mut client = ElectionClient::new(channel.clone());
    let mut lines = Vec::new();
    let name = || election::LeaderRequest { name: "chief".into() };
    lines.push(why(&client.leader(name()).await.unwrap_err()));
    for id in [20, 21] {
        grant(&channel, id, 60).await;
    }
    let candidate = client.clone();
    let campaign = |lease, value: &'static str| {
        let mut client = candidate.clone();
        let (name, value) = ("chief".into(), value.into());
        async move {
            let request = election::CampaignRequest { name, lease, value };
            client.campaign(request).await.unwrap().into_inner().leader.unwrap()
        }
    };
    let first = campaign(20, "one").await;
    lines.push(format!("{} {} {}", text(&first.name), text(&first.key), first.lease));
    let again = campaign(20, "uno").await;
    lines.push(format!("the same {}", again == first));
    let mut watcher = client.clone();
    let mut seen = watcher.observe(name()).await.unwrap().into_inner();
    let mut next = async || {
        let response = timeout(Duration::from_secs(10), seen.message()).await;
        let kv = response.unwrap().unwrap().unwrap().kv.unwrap();
        format!("observed {} {}", text(&kv.key), text(&kv.value))
    };
    lines.push(next().await);
    let proclaim = election::ProclaimRequest { leader: Some(first.clone()), value: "eins".into() };
    lines.push(format!("{}", client.proclaim(proclaim.clone()).await.is_ok()));
    lines.push(next().await);
    let second = tokio::spawn(campaign(21, "two"));
    queued(&channel, "chief/", 2).await;
    let leader = client.leader(name()).await.unwrap().into_inner().kv.unwrap();
    lines.push(format!("{} {}", text(&leader.key), text(&leader.value)));
    for leader in [Some(first), None] {
        let resigned = client.resign(election::ResignRequest { leader }).await;
        lines.push(resigned.map_or_else(|status| why(&status), |_| "resigned".to_owned()));
    }
    lines.push(text(&second.await.unwrap().key));
    lines.push(next().await);
    lines.push(why(&client.proclaim(proclaim).await.unwrap_err()));
    lines
}

async fn sessions_are_those_with_etcd(protocol: Protocol) {
    let ours = Alone::start(protocol).await;
    let found = [locks(ours.address).await, elections(ours.address).await];
    assert_eq!(
        found[0],
        [
            "job/a",
            "again job/a",
            "Unknown etcdserver: requested lease not found",
            "job/a true",
            "job/nothing true",
            "job/b",
            "waits true",
            "job/c"
        ]
    );
    recorded::compare("locks", &found.concat());
    ours.shutdown().await;
}

/// Goal: whoever waited and is gone holds nobody up.
async fn a_client_that_gives_up_leaves_the_queue(protocol: Protocol) {
    let cluster = Cluster::of(protocol).await;
    let node = cluster.follower(1).await;
    let channel = cluster.channel(node).await;
    assert!(acquire(&channel, 0).await.starts_with("job/"), "lease 0 stands for a new one");
    let waiting = cluster.channel(node).await;
    let waits = tokio::spawn(async move { acquire(&waiting, 0).await });
    queued(&channel, "job/", 2).await;
    waits.abort();
    queued(&channel, "job/", 1).await;
    cluster.shutdown().await;
}

/// Goal: a client that has asked again, through another node, keeps its place when its first call
/// ends. That place may be the lock itself by then.
async fn an_earlier_call_does_not_take_the_place_of_a_later_one(protocol: Protocol) {
    let cluster = Cluster::of(protocol).await;
    let channel = cluster.channel(cluster.leader(1).await).await;
    let grant = pb::LeaseGrantRequest { id: 7, ttl: 600 };
    LeaseClient::new(channel.clone()).lease_grant(grant).await.unwrap();
    acquire(&channel, 0).await;
    let wait = |lease| {
        let channel = channel.clone();
        tokio::spawn(async move { acquire(&channel, lease).await })
    };
    let version = async || {
        let found = cluster.kv(cluster.ids()[0]).await.range(get("job/7")).await;
        found.unwrap().into_inner().kvs.first().map(|kv| kv.version)
    };
    let (first, other) = (wait(7), wait(0));
    queued(&channel, "job/", 3).await;
    let again = wait(7);
    until("the second call", || async { version().await.filter(|it| *it == 2) }).await;
    // When the other one has left, the end of the first call has been carried out, too.
    first.abort();
    other.abort();
    queued(&channel, "job/", 2).await;
    assert_eq!(version().await, Some(2));
    again.abort();
    cluster.shutdown().await;
}

on_both_protocols! {
    an_earlier_call_does_not_take_the_place_of_a_later_one,
    a_client_that_gives_up_leaves_the_queue,
    sessions_are_those_with_etcd,
}
