//! Leases: the same session with a real etcd and with a node of ours, and what holds in a cluster.

use crate::{
    protocols::on_both_protocols,
    recorded,
    support::{Alone, Cluster, NODES, connect, default_group, get, group, put, until, with},
};
use roadstead::config::Protocol;
use roadstead_harness::embedded::DEADLINE;
use roadstead_proto::etcdserverpb::{self as pb, kv_client::KvClient, lease_client::LeaseClient};
use roadstead_tools::timing_target;
use std::{
    fmt::Debug,
    net::SocketAddr,
    time::{Duration, Instant},
};
use tonic::{
    Response, Status,
    codegen::tokio_stream::{self},
    transport::Channel,
};

fn grant(id: i64, ttl: i64) -> pb::LeaseGrantRequest {
    pb::LeaseGrantRequest { ttl, id }
}

fn with_lease(key: &str, lease: i64) -> pb::PutRequest {
    pb::PutRequest { lease, ..put(key, "value") }
}

fn show<T: Debug>(answer: Result<Response<T>, Status>, what: impl Fn(&T) -> String) -> String {
    match answer {
        Ok(answer) => what(answer.get_ref()),
        Err(status) => format!("{:?} {}", status.code(), status.message()),
    }
}

async fn keep_alive(leases: &mut LeaseClient<Channel>, id: i64) -> String {
    let request = tokio_stream::once(pb::LeaseKeepAliveRequest { id });
    let mut answers = leases.lease_keep_alive(request).await.unwrap().into_inner();
    let answer = answers.message().await.unwrap().unwrap();
    format!("{} lives for {}", answer.id, answer.ttl)
}

/// What a server says, without revisions and without what depends on the moment.
pub(crate) async fn session(address: SocketAddr) -> Vec<String> {
    let channel = connect(address).await;
    let (mut leases, mut kv) = (LeaseClient::new(channel.clone()), KvClient::new(channel));
    let mut lines = Vec::new();
    for request in [
        grant(7, 60),
        grant(7, 60),
        grant(8, 0),
        grant(9, -5),
        grant(10, 9_000_000_001),
        grant(11, 100 * 365 * 86_400),
    ] {
        let answer = leases.lease_grant(request).await;
        lines.push(show(answer, |lease| format!("{} for {} {}", lease.id, lease.ttl, lease.error)));
    }
    let chosen = leases.lease_grant(grant(0, 60)).await.unwrap().into_inner();
    lines.push(format!("chosen {} for {}", chosen.id > 0, chosen.ttl));
    for (key, lease) in [("a", 7), ("b", 7), ("c", 7), ("a", 0), ("d", 99)] {
        lines.push(show(kv.put(with_lease(key, lease)).await, |_| "put".to_owned()));
    }
    for (id, keys) in [(7, true), (7, false), (99, true)] {
        let request = pb::LeaseTimeToLiveRequest { id, keys };
        lines.push(show(leases.lease_time_to_live(request).await, |lease| {
            let (left, mut keys) = (lease.ttl.clamp(-1, 1), lease.keys.clone());
            keys.sort(); // etcd's come in any order
            format!("{} left {left} of {}: {keys:?}", lease.id, lease.granted_ttl)
        }));
    }
    lines.push(keep_alive(&mut leases, 7).await);
    lines.push(keep_alive(&mut leases, 99).await);
    let kept = pb::PutRequest { ignore_lease: true, ..put("b", "2") };
    lines.push(show(kv.put(kept).await, |_| "put".to_owned()));
    for id in [7, 7, 99] {
        let request = pb::LeaseRevokeRequest { id };
        lines.push(show(leases.lease_revoke(request).await, |_| "revoked".to_owned()));
    }
    for key in ["a", "b", "c"] {
        lines.push(show(kv.range(get(key)).await, |found| format!("{key}: {}", found.count)));
    }
    let all = leases.lease_leases(pb::LeaseLeasesRequest {}).await;
    // Those of two seconds may have expired by now.
    let lasts = |lease: &&pb::LeaseStatus| ![8, 9].contains(&lease.id);
    lines.push(show(all, |all| format!("{} leases", all.leases.iter().filter(lasts).count())));
    lines
}

async fn sessions_are_those_with_etcd(protocol: Protocol) {
    let ours = Alone::start(protocol).await;
    let found = session(ours.address).await;
    assert!(found.len() > 20, "{found:#?}");
    recorded::compare("leases", &found);
    ours.shutdown().await;
}

/// Goal: a lease ends on time, also with another leader.
async fn leases_outlive_leaders_and_never_expire_early(protocol: Protocol) {
    const TTL: i64 = 3;
    let mut cluster = Cluster::of(protocol).await;
    let follower = cluster.follower(1).await;
    let mut leases = LeaseClient::new(cluster.channel(follower).await);
    let mut kv = cluster.kv(follower).await;
    let id = leases.lease_grant(grant(0, TTL)).await.unwrap().into_inner().id;
    kv.put(with_lease("one", id)).await.unwrap();
    let mut renewed = Instant::now();
    for round in 0..6 {
        // Nothing is waited for: longer than it would live, it is renewed now and then.
        tokio::time::sleep(Duration::from_secs(1)).await;
        if round == 2 {
            let leader = cluster.leader(1).await;
            if leader != follower {
                cluster.stop_node(leader).await;
                cluster.leader(1).await;
                cluster.start_node(leader).await;
            }
        }
        renewed = Instant::now();
        assert_eq!(keep_alive(&mut leases, id).await, format!("{id} lives for {TTL}"));
    }
    assert_eq!(kv.range(get("one")).await.unwrap().into_inner().count, 1);
    until("the key to vanish", || {
        let mut kv = kv.clone();
        async move { (kv.range(get("one")).await.ok()?.into_inner().count == 0).then_some(()) }
    })
    .await;
    let lived = renewed.elapsed();
    assert!(lived >= Duration::from_secs(TTL as u64), "it ended after {lived:?}");
    timing_target!(lived < Duration::from_secs(3 * TTL as u64), "it ended after {lived:?}");
    cluster.shutdown().await;
}

/// Goal: a client with many leases does not wait for a sync per lease.
async fn renewals_of_one_stream_share_entries(protocol: Protocol) {
    let cluster = Cluster::of(protocol).await;
    let leader = cluster.leader(1).await;
    let mut leases = LeaseClient::new(cluster.channel(leader).await);
    leases.lease_grant(grant(1, 60)).await.unwrap();
    let ids = || (0..2_000).map(|number| number % 3);
    let requests = tokio_stream::iter(ids().map(|id| pb::LeaseKeepAliveRequest { id }));
    let mut answers = leases.lease_keep_alive(requests).await.unwrap().into_inner();
    for id in ids() {
        let answer = answers.message().await.unwrap().unwrap();
        assert_eq!((answer.id, answer.ttl), (id, if id == 1 { 60 } else { 0 }));
    }
    let entries = cluster.node(leader).handle().group(group(1)).await.unwrap().last;
    assert!(entries < 500, "{entries} entries");
    cluster.shutdown().await;
}

/// Goal: nobody loses a lease because there was no leader. Method: the lead moves to a member by
/// whose count much of the lease is over.
#[tokio::test]
#[ignore = "step slow-tests"]
async fn a_new_leader_gives_leases_their_whole_time_again() {
    const TTL: i64 = 9;
    let cluster = Cluster::start().await;
    let next = cluster.follower(1).await;
    let mut leases = LeaseClient::new(cluster.channel(next).await);
    leases.lease_grant(with("roadstead-group", "1", grant(7, TTL))).await.unwrap();
    let left = async || {
        let request = pb::LeaseTimeToLiveRequest { id: 7, keys: false };
        let answer = leases.clone().lease_time_to_live(with("roadstead-group", "1", request)).await;
        Some(answer.ok()?.into_inner().ttl)
    };
    until("time to pass", || async { left().await.filter(|left| *left <= TTL - 3) }).await;
    let (leader, next) = (cluster.leader(1).await, cluster.follower(1).await);
    let moved = Instant::now();
    cluster.node(leader).handle().lead(group(1), next).await.unwrap();
    until("the lease to end", || async { left().await.filter(|left| *left < 0) }).await;
    assert!(moved.elapsed() >= Duration::from_secs(TTL as u64), "after {:?}", moved.elapsed());
    cluster.shutdown().await;
}

/// A restarted follower counts the full TTL again, but the leader's timer expires the lease.
#[tokio::test]
async fn every_node_reports_the_remaining_ttl_of_the_leader() {
    // Longer than the grace period, so that a leader change does not extend the lease.
    const TTL: i64 = 600;
    let [follower, leader, outsider] = NODES;
    let groups = vec![(1, vec![follower, leader])];
    let mut cluster = Cluster::laid_out(Protocol::Raft, DEADLINE, groups, default_group(1)).await;
    let left = async |cluster: &Cluster, node| {
        let leases = LeaseClient::new(cluster.channel(node).await);
        let request = pb::LeaseTimeToLiveRequest { id: 7, keys: false };
        until("an answer", || async { leases.clone().lease_time_to_live(request).await.ok() })
            .await
            .into_inner()
            .ttl
    };
    let lead = async |cluster: &Cluster| {
        let knows = |node| cluster.node(node).handle().internal().condition(group(1))?.leader;
        until("the transfer", || async {
            cluster.node(knows(leader)?).handle().lead(group(1), leader).await.ok()?;
            (knows(follower)? == leader).then_some(())
        })
        .await;
    };
    lead(&cluster).await;
    LeaseClient::new(cluster.channel(leader).await).lease_grant(grant(7, TTL)).await.unwrap();
    until("time to pass", || async { (left(&cluster, leader).await <= TTL - 4).then_some(()) })
        .await;
    cluster.stop_node(follower).await;
    cluster.start_node(follower).await;
    lead(&cluster).await;
    for node in [follower, outsider] {
        let (before, here) = (left(&cluster, leader).await, left(&cluster, node).await);
        let after = left(&cluster, leader).await;
        assert!((after..=before).contains(&here), "node {node}: {here}, not {after} to {before}");
    }
    cluster.shutdown().await;
}

on_both_protocols! {
    renewals_of_one_stream_share_entries,
    leases_outlive_leaders_and_never_expire_early,
    sessions_are_those_with_etcd,
}
