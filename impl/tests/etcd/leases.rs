//! Leases: the same session with a real etcd and with a node of ours, and what holds in a cluster.

use crate::{
    protocols::on_both_protocols,
    recorded,
    support::{Alone, Cluster, NODES, ROUTED, connect, get, group, put, routes, until, with},
};
use roadstead::{NodeId, config::Protocol};
use roadstead_harness::embedded::DEADLINE;
use roadstead_kv::{HeldLease, KvError, NodeRequest, decode};
use roadstead_proto::etcdserverpb::{self as pb, kv_client::KvClient, lease_client::LeaseClient};
use roadstead_shard::{Operation, Trouble};
use roadstead_spec::{Index, wire::body::Consistency};
use roadstead_tools::timing_target;
use std::{
    fmt::Debug,
    net::SocketAddr,
    num::NonZero,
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

/// Goal: a lease ends on time, also with another leader, and in every group that keys are routed
/// to.
async fn leases_outlive_leaders_and_never_expire_early(protocol: Protocol) {
    const TTL: i64 = 3;
    let mut cluster = Cluster::of(protocol).await;
    let follower = cluster.follower(1).await;
    let mut leases = LeaseClient::new(cluster.channel(follower).await);
    let mut kv = cluster.kv(follower).await;
    let id = leases.lease_grant(grant(0, TTL)).await.unwrap().into_inner().id;
    let routed = format!("{ROUTED}1");
    for key in ["one", &routed] {
        kv.put(with_lease(key, id)).await.unwrap();
    }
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
    for key in ["one", &routed] {
        let mut kv = kv.clone();
        assert_eq!(kv.range(get(key)).await.unwrap().into_inner().count, 1, "{key}");
    }
    for key in ["one", &routed] {
        until("the keys to vanish", || {
            let mut kv = kv.clone();
            async move { (kv.range(get(key)).await.ok()?.into_inner().count == 0).then_some(()) }
        })
        .await;
    }
    let lived = renewed.elapsed();
    assert!(lived >= Duration::from_secs(TTL as u64), "it ended after {lived:?}");
    timing_target!(lived < Duration::from_secs(3 * TTL as u64), "it ended after {lived:?}");
    cluster.shutdown().await;
}

/// What group 3 has of lease 7.
async fn routed_lease(cluster: &Cluster, node: NodeId) -> HeldLease {
    let bytes = NodeRequest::Leases(vec![7]).encode();
    let query = Operation::Query { bytes, consistency: Consistency::Linearizable };
    let answer = cluster
        .node(node)
        .handle()
        .internal()
        .request_as_node(None, group(3), query, DEADLINE)
        .await;
    let held: Result<Vec<HeldLease>, KvError> = decode(&answer.answer().unwrap()).unwrap();
    held.unwrap()[0]
}

/// With a timer of its own, the routed group would delete the key during the lease's grace period.
#[tokio::test]
async fn a_routed_group_borrows_a_lease_although_a_member_has_never_started() {
    let groups = [1, 3].map(|id| (id, NODES.into())).into();
    let mut cluster = Cluster::stopped(Protocol::Raft, DEADLINE, groups, routes(1, &[(ROUTED, 3)]));
    for node in &NODES[..2] {
        cluster.start_node(*node).await;
    }
    let (node, kv) = (NODES[0], cluster.kv(NODES[0]).await);
    until("both groups to serve", || async {
        kv.clone().put(put("one", "")).await.ok()?;
        kv.clone().put(put(ROUTED, "")).await.ok()
    })
    .await;
    LeaseClient::new(cluster.channel(node).await).lease_grant(grant(7, 600)).await.unwrap();
    kv.clone().put(with_lease(ROUTED, 7)).await.unwrap();
    assert_eq!(routed_lease(&cluster, node).await.lender, Some(1));
    cluster.shutdown().await;
}

/// Goal: a group that has borrowed a lease has no lease of its own, whoever names that group.
async fn a_borrowed_lease_is_one_with_its_original(protocol: Protocol) {
    let cluster = Cluster::of(protocol).await;
    let node = cluster.follower(1).await;
    let (mut leases, mut kv) =
        (LeaseClient::new(cluster.channel(node).await), cluster.kv(node).await);
    for group in ["1", "3"] {
        leases.lease_grant(grant(7, 60)).await.unwrap();
        for key in ["one", ROUTED] {
            kv.put(with_lease(key, 7)).await.unwrap();
            assert_eq!(kv.range(get(key)).await.unwrap().into_inner().kvs[0].lease, 7);
        }
        let look = with("roadstead-group", group, pb::LeaseTimeToLiveRequest { id: 7, keys: true });
        assert_eq!(
            leases.lease_time_to_live(look).await.unwrap().into_inner().keys,
            ["one", ROUTED]
        );
        let revoke = with("roadstead-group", group, pb::LeaseRevokeRequest { id: 7 });
        leases.lease_revoke(revoke).await.unwrap();
        assert_eq!(keep_alive(&mut leases, 7).await, "7 lives for 0");
        for key in ["one", ROUTED] {
            assert_eq!(kv.range(get(key)).await.unwrap().into_inner().count, 0, "{key}");
            let refused = kv.put(with_lease(key, 7)).await.unwrap_err();
            assert_eq!(refused.message(), "etcdserver: requested lease not found");
        }
    }
    cluster.shutdown().await;
}

/// A routed group times a lease itself after a restore, or if a grant names that group.
#[tokio::test]
async fn a_renewal_reaches_a_group_that_its_node_is_still_copying() {
    let (host, joiner) = (NODES[0], NODES[2]);
    let groups = vec![(1, NODES.into()), (3, vec![host])];
    let mut cluster =
        Cluster::laid_out(Protocol::Raft, DEADLINE / 4, groups, routes(1, &[(ROUTED, 3)])).await;
    cluster.copy_rate = Some(NonZero::<u64>::MIN);
    cluster.roll_out(&[host], cluster.etcd.clone()).await;
    let (mut kv, node) = (cluster.kv(host).await, cluster.node(host).handle());
    for _ in 0..40 {
        kv.put(put(ROUTED, &"x".repeat(512 << 10))).await.unwrap();
    }
    let mut leases = LeaseClient::new(cluster.channel(host).await);
    leases.lease_grant(grant(7, 600)).await.unwrap();
    leases.lease_grant(with("roadstead-group", "3", grant(7, 600))).await.unwrap();
    let renewed = async || routed_lease(&cluster, host).await.renewed;
    let members = node.group(group(3)).await.unwrap().configuration.unwrap();
    let goal = members.unchanged().with_learner(joiner.0).goal();
    node.change_members(group(3), Index(members.index), &goal).await.unwrap();
    let copying = || {
        let condition = cluster.node(joiner).handle().internal().condition(group(3));
        condition.filter(|it| it.trouble == Some(Trouble::Recovering))
    };
    until("the replica to lag", || async { copying()?.leader }).await;
    let (before, mut leases) = (renewed().await, LeaseClient::new(cluster.channel(joiner).await));
    // Until the replica notices its lag, it holds reads for longer than a renewal waits.
    while renewed().await == before {
        assert!(copying().is_some(), "group 3 has missed all renewals during the copy");
        assert_eq!(keep_alive(&mut leases, 7).await, "7 lives for 600");
    }
    assert!(copying().is_some(), "the renewal has waited for the copy");
    cluster.shutdown().await;
}

/// A grant in the log could follow the lease's expiry, and inherit its keys in the routed group.
#[tokio::test]
async fn a_grant_of_an_id_with_routed_keys_is_refused_before_it_is_proposed() {
    let cluster = Cluster::start().await;
    let node = cluster.leader(1).await;
    let (mut leases, mut kv) =
        (LeaseClient::new(cluster.channel(node).await), cluster.kv(node).await);
    leases.lease_grant(grant(7, 600)).await.unwrap();
    kv.put(with_lease(ROUTED, 7)).await.unwrap();
    let commit = async || cluster.node(node).handle().group(group(1)).await.unwrap().commit;
    // Background tasks also write to the log, but not in every round.
    for round in 0.. {
        let before = commit().await;
        let refused = leases.lease_grant(grant(7, 600)).await.unwrap_err();
        assert_eq!(refused.message(), "etcdserver: lease already exists");
        if commit().await == before {
            break;
        }
        assert!(round < 100, "every grant was proposed");
    }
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
    let mut cluster = Cluster::laid_out(Protocol::Raft, DEADLINE, groups, routes(1, &[])).await;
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
    a_borrowed_lease_is_one_with_its_original,
    renewals_of_one_stream_share_entries,
    leases_outlive_leaders_and_never_expire_early,
    sessions_are_those_with_etcd,
}
