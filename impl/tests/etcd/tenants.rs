//! Tenants, through a node without their replica. `compare` has the requests for keys.

use crate::{
    auth, gateway, leases, locks,
    protocols::on_both_protocols,
    recorded,
    support::{connect, get, put, refusal, until},
    tenant_cluster::TenantCluster,
    watch,
};
use roadstead::config::{EtcdConfig, Protocol};
use roadstead_harness::embedded::DEADLINE;
use roadstead_kv::NodeRequest;
use roadstead_proto::{
    etcdserverpb::{
        self as pb, kv_client::KvClient, lease_client::LeaseClient, watch_client::WatchClient,
        watch_request::RequestUnion,
    },
    v3electionpb::{LeaderRequest, election_client::ElectionClient},
    v3lockpb::{LockRequest, lock_client::LockClient},
};
use roadstead_shard::Operation;
use roadstead_spec::tenant::Denial;
use std::time::Duration;
use tokio::{task::JoinSet, time::timeout};
use tonic::{Code, codegen::tokio_stream};

/// Each session gets a new tenant, which must look like a new etcd whatever the others have done.
async fn sessions_are_those_with_etcd(protocol: Protocol) {
    let mut cluster = TenantCluster::start(protocol, EtcdConfig::default()).await;
    // A certificate would name a user where the session expects none.
    recorded::compare("auth", &auth::session(cluster.create("auth").await.named).await);
    recorded::compare("leases", &leases::session(cluster.create("leases").await.far).await);
    recorded::compare("watch", &watch::session(cluster.create("watch").await.far).await);
    recorded::compare("gateway", &gateway::session(cluster.create("json").await.far).await);
    let far = cluster.create("locks").await.far;
    recorded::compare("locks", &[locks::locks(far).await, locks::elections(far).await].concat());
    cluster.nodes.shutdown().await;
}

/// Revokes a certificate in the tenant's log alone, so every node's catalog is stale.
async fn a_revocation_ends_streams_despite_a_stale_catalog(protocol: Protocol) {
    let mut cluster = TenantCluster::start(protocol, EtcdConfig::default()).await;
    let (tenant, mut ends) = (cluster.create("acme").await, JoinSet::new());
    let (other, lock) = (connect(tenant.named).await, LockRequest { name: "l".into(), lease: 0 });
    LockClient::new(other.clone()).lock(lock.clone()).await.unwrap();
    let watch = async |channel| {
        let create = pb::WatchCreateRequest { key: "e/1".into(), ..Default::default() };
        let create = pb::WatchRequest { request_union: Some(RequestUnion::CreateRequest(create)) };
        let events = WatchClient::new(channel).watch(tokio_stream::once(create)).await;
        let mut events = events.unwrap().into_inner();
        assert!(events.message().await.unwrap().is_some_and(|it| it.created && !it.canceled));
        events
    };
    for address in [tenant.near, tenant.far] {
        let (channel, lock) = (connect(address).await, lock.clone());
        let mut events = watch(channel.clone()).await;
        ends.spawn(async move { refusal(events.message().await) });
        let idle = WatchClient::new(channel.clone()).watch(tokio_stream::pending()).await.unwrap();
        ends.spawn(async { refusal(idle.into_inner().message().await) });
        let mut leases = LeaseClient::new(channel.clone());
        let renewals = leases.lease_keep_alive(tokio_stream::pending()).await.unwrap();
        ends.spawn(async { refusal(renewals.into_inner().message().await) });
        let mut elections = ElectionClient::new(channel.clone());
        let leaders = elections.observe(LeaderRequest { name: "e".into() }).await.unwrap();
        ends.spawn(async { refusal(leaders.into_inner().message().await) });
        ends.spawn(async { refusal(LockClient::new(channel).lock(lock).await) });
    }
    // It shares the feed that a revoked client has started.
    let mut survivor = watch(other.clone()).await;
    let queue = || async {
        let range = pb::RangeRequest { range_end: "l0".into(), ..get("l/") };
        KvClient::new(other.clone()).range(range).await.ok().filter(|it| it.get_ref().count == 3)
    };
    until("both locks to wait", queue).await;

    let node = cluster.nodes.node(tenant.member).handle();
    let read =
        || node.internal().with_catalog(|it| it.intent.tenant("acme").unwrap().1.policy.clone());
    let mut policy = read().unwrap();
    policy.version += 1;
    policy.certificates.clear();
    let revoke = Operation::Write(NodeRequest::SetPolicy(policy.into()).encode());
    node.request(tenant.group, revoke, DEADLINE).await.answer().unwrap();
    KvClient::new(other).put(put("e/1", "secret")).await.unwrap();

    let denied = format!("PermissionDenied roadstead: {}", Denial::Unknown);
    assert_eq!(timeout(DEADLINE, ends.join_all()).await.unwrap(), [denied.as_str(); 10]);
    assert_eq!(survivor.message().await.unwrap().unwrap().events.len(), 1);
    assert_eq!(refusal(KvClient::new(connect(tenant.far).await).range(get("e/1")).await), denied);
    assert_eq!(read().unwrap().certificates.len(), 1, "the catalog was to stay stale");
    cluster.nodes.shutdown().await;
}

on_both_protocols! {
    #[ignore = "step slow-tests"]
    sessions_are_those_with_etcd,
    #[ignore = "step slow-tests"]
    a_revocation_ends_streams_despite_a_stale_catalog,
}

#[tokio::test]
#[ignore = "step slow-tests"]
async fn old_revisions_are_compacted_automatically() {
    let etcd = EtcdConfig { history: Some(Duration::from_secs(1)), ..EtcdConfig::default() };
    let mut cluster = TenantCluster::start(Protocol::Raft, etcd).await;
    let kv = KvClient::new(connect(cluster.create("acme").await.far).await);
    for revision in 1..=2 {
        kv.clone().put(put("a", "1")).await.unwrap();
        let read =
            || async { kv.clone().range(pb::RangeRequest { revision, ..get("a") }).await.err() };
        assert_eq!(until("a compaction", read).await.code(), Code::OutOfRange);
    }
    cluster.nodes.shutdown().await;
}
