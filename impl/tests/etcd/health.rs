//! What clients see through a follower, and through a member that is sick, cut off or removed.

use crate::{
    fault_file,
    protocols::{self, on_both_protocols},
    support::{Cluster, connect, default_group, get, group, pairs, put, refusal, until, with},
    users::Client,
};
use roadstead::{
    NodeId,
    config::{Protocol, Timers},
    node::NodeOptions,
};
use roadstead_harness::{
    admin,
    embedded::{DEADLINE, Nodes},
};
use roadstead_proto::{
    etcdserverpb::{
        self as pb, cluster_client::ClusterClient, kv_client::KvClient, lease_client::LeaseClient,
        maintenance_client::MaintenanceClient, watch_client::WatchClient,
        watch_request::RequestUnion,
    },
    v3electionpb::{LeaderRequest, election_client::ElectionClient},
    v3lockpb::{LockRequest, lock_client::LockClient},
};
use std::{
    fmt::Debug,
    fs,
    net::SocketAddr,
    path::PathBuf,
    time::{Duration, Instant},
};
use tokio::{sync::mpsc, task::JoinHandle, time::timeout};
use tonic::{
    Code, Status, Streaming,
    codegen::tokio_stream::{self, Stream, StreamExt, wrappers::ReceiverStream},
    transport::Channel,
};

/// Group 1 on nodes whose disks can be made to stall.
struct Sick {
    nodes: Nodes,
}

impl Sick {
    async fn start(protocol: Protocol) -> Self {
        let ids = protocols::nodes(protocol);
        let mut sick = Self { nodes: Nodes::new(ids.len()) };
        for id in &ids {
            let options = NodeOptions {
                timers: Timers::default(),
                groups: vec![protocols::group(protocol, 1, "kv", &ids)],
                engines: fault_file::governed_by(sick.file(*id)),
                ..sick.nodes.options(*id)
            };
            sick.nodes.launch(options).await;
        }
        sick.nodes.leader(1).await;
        sick
    }

    fn file(&self, id: NodeId) -> PathBuf {
        self.nodes.data(id).with_extension("fault")
    }

    /// The disk reads the file at any moment, so it is replaced whole.
    fn disk(&self, id: NodeId, fault: &str) {
        let fresh = self.file(id).with_extension("fresh");
        fs::write(&fresh, fault).unwrap();
        fs::rename(fresh, self.file(id)).unwrap();
    }

    async fn channel(&self, id: NodeId) -> Channel {
        connect(self.nodes.address(id)).await
    }
}

impl Drop for Sick {
    /// Nobody waits for a disk that was left stalled.
    fn drop(&mut self) {
        self.nodes.ids().into_iter().for_each(|id| self.disk(id, ""));
    }
}

/// The text of a page, or of its refusal.
fn page(address: SocketAddr, path: &str) -> String {
    admin::text(&address.to_string(), path).unwrap_or_else(|refusal| refusal.to_string())
}

fn stale(key: &str) -> pb::RangeRequest {
    pb::RangeRequest { serializable: true, ..get(key) }
}

/// A client's half of a stream, which stays open after these messages.
fn open<T>(messages: Vec<T>) -> impl Stream<Item = T> {
    tokio_stream::iter(messages).chain(tokio_stream::pending())
}

fn watch(key: &'static str) -> Vec<pb::WatchRequest> {
    let create = pb::WatchCreateRequest { key: key.into(), ..Default::default() };
    vec![pb::WatchRequest { request_union: Some(RequestUnion::CreateRequest(create)) }]
}

/// Reads a stream to its error.
fn end<T: Send + 'static>(mut stream: Streaming<T>) -> JoinHandle<Status> {
    tokio::spawn(async move {
        loop {
            match stream.message().await {
                Ok(Some(_)) => {}
                Ok(None) => return Status::ok("it has ended without an error"),
                Err(status) => return status,
            }
        }
    })
}

/// Calls of every kind that waits, each with its name.
async fn waiting_calls(channel: Channel, leader: &str) -> Vec<(&'static str, JoinHandle<Status>)> {
    let (mut watches, mut leases) =
        (WatchClient::new(channel.clone()), LeaseClient::new(channel.clone()));
    let (mut locks, mut elections) =
        (LockClient::new(channel.clone()), ElectionClient::new(channel.clone()));
    let lock = || with("hasleader", leader, LockRequest { name: "lock".into(), lease: 0 });
    locks.lock(lock()).await.unwrap();
    let second = lock();
    let waiter = tokio::spawn(async move { locks.lock(second).await.unwrap_err() });
    let kv = KvClient::new(channel);
    let queued = pb::RangeRequest { range_end: "lock0".into(), ..get("lock/") };
    until("the second waiter", || async {
        (kv.clone().range(queued.clone()).await.ok()?.get_ref().count == 2).then_some(())
    })
    .await;
    let idle = watches.watch(with("hasleader", leader, open(Vec::new()))).await;
    let watching = watches.watch(with("hasleader", leader, open(watch("key")))).await;
    let mut watching = watching.unwrap().into_inner();
    assert!(watching.message().await.unwrap().unwrap().created);
    let renewals = leases.lease_keep_alive(with("hasleader", leader, open(Vec::new()))).await;
    let observed = with("hasleader", leader, LeaderRequest { name: "election".into() });
    vec![
        ("a stream without watches", end(idle.unwrap().into_inner())),
        ("a watch", end(watching)),
        ("renewals", end(renewals.unwrap().into_inner())),
        ("an observer", end(elections.observe(observed).await.unwrap().into_inner())),
        ("a lock", waiter),
    ]
}

async fn all_end(calls: Vec<(&str, JoinHandle<Status>)>, with_any_of: &[&str]) {
    for (name, call) in calls {
        let status = timeout(DEADLINE, call).await.expect(name).unwrap();
        assert_eq!(status.code(), Code::Unavailable, "{name}: {status}");
        assert!(with_any_of.iter().any(|it| status.message().contains(it)), "{name}: {status}");
    }
}

/// Goal: I-L6, for reads, compares, watches from now, and compactions. Method: the follower's disk
/// is slower than the leader's answer.
async fn a_follower_shows_what_it_has_acknowledged(protocol: Protocol) {
    let cluster = Sick::start(protocol).await;
    let follower = cluster.nodes.follower(1).await;
    cluster.disk(follower, "slow commit 20");
    let channel = cluster.channel(follower).await;
    let (mut kv, mut watches) = (KvClient::new(channel.clone()), WatchClient::new(channel));
    for round in 0..16 {
        let value = round.to_string();
        let written = kv.put(put("key", &value)).await.unwrap().into_inner();
        let revision = written.header.unwrap().revision;
        match round % 4 {
            0 => assert_eq!(pairs(kv.range(stale("key")).await.unwrap().get_ref())[0].1, value),
            1 => {
                let compare = vec![pb::Compare {
                    key: "key".into(),
                    target: pb::compare::CompareTarget::Mod.into(),
                    target_union: Some(pb::compare::TargetUnion::ModRevision(revision)),
                    ..Default::default()
                }];
                let txn = kv.txn(pb::TxnRequest { compare, ..Default::default() }).await;
                assert!(txn.unwrap().get_ref().succeeded);
            }
            2 => {
                let mut stream = watches.watch(open(watch("key"))).await.unwrap().into_inner();
                let created = stream.message().await.unwrap().unwrap();
                assert_eq!(created.header.unwrap().revision, revision);
            }
            _ => {
                kv.compact(pb::CompactionRequest { revision, physical: false }).await.unwrap();
                let old = pb::RangeRequest { revision: revision - 1, ..stale("key") };
                assert!(refusal(kv.range(old).await).ends_with("has been compacted"));
            }
        }
    }
}

async fn waits_for_an_election<T: Debug>(call: impl Future<Output = Result<T, Status>>) {
    let begun = Instant::now();
    assert_eq!(refusal(call.await), "Unavailable etcdserver: no leader");
    assert!(begun.elapsed() > Duration::from_secs(1));
}

async fn calls_that_require_a_leader_end_without_one(protocol: Protocol) {
    let mut cluster = Cluster::of(protocol).await;
    let last = cluster.follower(1).await;
    let calls = waiting_calls(cluster.channel(last).await, "true").await;
    let mut watches = WatchClient::new(cluster.channel(last).await);
    let mut patient = watches.watch(open(watch("key"))).await.unwrap().into_inner();
    assert!(patient.message().await.unwrap().unwrap().created);
    let patient = end(patient);
    for id in cluster.ids().into_iter().filter(|id| *id != last) {
        cluster.stop_node(id).await;
    }
    all_end(calls, &["etcdserver: no leader"]).await;
    assert!(!patient.is_finished(), "it does not require a leader");
    let read = cluster.kv(last).await.range(with("hasleader", "true", stale("key"))).await;
    assert_eq!(refusal(read), "Unavailable etcdserver: no leader");
    // A client whose member has died logs in here, and resumes its watch.
    let resumed = async {
        watches
            .watch(with("hasleader", "true", open(watch("key"))))
            .await?
            .get_mut()
            .message()
            .await
    };
    let mut auth = Client::at(&cluster, last).await.auth();
    let login = auth.authenticate(with("hasleader", "true", pb::AuthenticateRequest::default()));
    tokio::join!(waits_for_an_election(resumed), waits_for_an_election(login));
    patient.abort();
    cluster.shutdown().await;
}

/// Stops all nodes, and starts the first one again.
async fn restart_alone(cluster: &mut Cluster) -> Channel {
    for id in cluster.ids() {
        cluster.stop_node(id).await;
    }
    cluster.start_node(NodeId(1)).await;
    cluster.channel(NodeId(1)).await
}

#[tokio::test]
async fn calls_that_require_a_leader_wait_for_the_first_one_after_a_restart() {
    let mut cluster = Cluster::start().await;
    let channel = restart_alone(&mut cluster).await;
    let (mut kv, mut watches) = (KvClient::new(channel.clone()), WatchClient::new(channel));
    let (read, watching, ()) = tokio::join!(
        kv.range(with("hasleader", "true", stale("key"))),
        watches.watch(with("hasleader", "true", open(watch("key")))),
        cluster.start_node(NodeId(2)),
    );
    assert_eq!(read.unwrap().get_ref().count, 0);
    assert!(watching.unwrap().get_mut().message().await.unwrap().unwrap().created);
    cluster.shutdown().await;
}

#[tokio::test]
async fn the_wait_for_a_first_leader_ends_with_the_request_timeout() {
    let mut cluster = Cluster::with(Protocol::Raft, Duration::from_secs(2)).await;
    let mut kv = KvClient::new(restart_alone(&mut cluster).await);
    let read = timeout(DEADLINE, kv.range(with("hasleader", "true", get("key")))).await;
    assert_eq!(read.unwrap().unwrap_err().code(), Code::Unavailable);
    cluster.shutdown().await;
}

async fn a_member_whose_disk_stalls_steps_aside(protocol: Protocol) {
    let cluster = Sick::start(protocol).await;
    let (leader, sick) = (cluster.nodes.leader(1).await, cluster.nodes.follower(1).await);
    let (address, channel) = (cluster.nodes.address(sick), cluster.channel(sick).await);
    let calls = waiting_calls(channel.clone(), "false").await;
    for name in ["data_corruption", "serializable_read", "linearizable_read", "non_learner"] {
        assert_eq!(page(address, &format!("/readyz/{name}")), "ok\n");
    }
    cluster.disk(sick, "stall commit");
    KvClient::new(cluster.channel(leader).await).put(put("key", "new")).await.unwrap();

    let why = "the member's disk is slow or stalled";
    all_end(calls, &[why]).await;
    for path in ["/readyz", "/readyz/linearizable_read", "/v1/status"] {
        assert!(page(address, path).contains(why), "{path}: {}", page(address, path));
    }
    assert_eq!(page(address, "/livez/serializable_read"), "ok\n");
    assert!(page(address, "/health").contains("ALARM NOT_APPLYING"));
    let metrics = page(address, "/metrics");
    assert!(metrics.contains(r#"roadstead_groups_not_applying{cause="disk_stalled"} 1"#));
    assert!(metrics.contains(r#"roadstead_alarm{alarm="not_applying"} 1"#));
    let status = MaintenanceClient::new(channel.clone()).status(pb::StatusRequest {}).await;
    assert!(status.unwrap().get_ref().errors.iter().any(|error| error.contains(why)));
    let created = async {
        WatchClient::new(channel.clone()).watch(open(watch("key"))).await?.get_mut().message().await
    };
    assert_eq!(created.await.unwrap_err().code(), Code::Unavailable);
    let mut kv = KvClient::new(channel);
    for read in [get("key"), stale("key")] {
        let answer = kv.range(read).await;
        match protocol {
            Protocol::Raft => assert_eq!(pairs(answer.unwrap().get_ref())[0].1, "new"),
            Protocol::Pbft => assert_eq!(answer.unwrap_err().code(), Code::Unavailable),
        }
    }

    cluster.disk(sick, "");
    until("the member to be ready", || async {
        (page(address, "/readyz") == "ok\n").then_some(())
    })
    .await;
    assert_eq!(pairs(kv.range(stale("key")).await.unwrap().get_ref())[0].1, "new");
}

/// etcd's clients retry a watch after this error, but not after "no leader".
#[tokio::test]
async fn a_lagging_member_without_a_leader_rejects_watches_for_its_lag() {
    let mut cluster = Sick::start(Protocol::Raft).await;
    let (leader, sick) = (cluster.nodes.leader(1).await, cluster.nodes.follower(1).await);
    let client = Client::of(cluster.nodes.address(leader)).await;
    let root = Client { channel: cluster.channel(sick).await, ..client.turn_users_on().await };
    let watching = end(root.watch("key").await);
    cluster.disk(sick, "stall commit");
    root.put("key").await.unwrap();
    let why = "the member's disk is slow or stalled";
    all_end(vec![("a watch", watching)], &[why]).await;
    for id in cluster.nodes.ids().into_iter().filter(|id| *id != sick) {
        cluster.nodes.stop_node(id).await;
    }
    let mut request = root.request(open(watch("key")));
    request.metadata_mut().insert("hasleader", "true".parse().unwrap());
    let resumed = WatchClient::new(root.channel).watch(request).await.unwrap();
    all_end(vec![("a new watch", end(resumed.into_inner()))], &[why]).await;
}

/// Goal: a client that renews through a follower sees no error, and keeps its lease.
async fn a_short_lease_outlives_a_leader_whose_disk_stalls(protocol: Protocol) {
    let cluster = Sick::start(protocol).await;
    let (leader, follower) = (cluster.nodes.leader(1).await, cluster.nodes.follower(1).await);
    let mut leases = LeaseClient::new(cluster.channel(follower).await);
    let id =
        leases.lease_grant(pb::LeaseGrantRequest { ttl: 3, id: 0 }).await.unwrap().get_ref().id;
    let (requests, outgoing) = mpsc::channel(1);
    let renewals = with("hasleader", "true", ReceiverStream::new(outgoing));
    let mut answers = leases.lease_keep_alive(renewals).await.unwrap().into_inner();
    cluster.disk(leader, "stall commit");
    // As etcd's clients do, and for more than the time to live.
    let mut thirds = tokio::time::interval(Duration::from_secs(1));
    for _ in 0..6 {
        thirds.tick().await;
        requests.send(pb::LeaseKeepAliveRequest { id }).await.unwrap();
        assert_eq!(answers.message().await.unwrap().unwrap().ttl, 3);
    }
    assert_ne!(
        cluster.nodes.group(follower, 1).await.status().await.unwrap().leader,
        Some(leader.0)
    );
}

on_both_protocols! {
    a_follower_shows_what_it_has_acknowledged,
    calls_that_require_a_leader_end_without_one,
    a_member_whose_disk_stalls_steps_aside,
    a_short_lease_outlives_a_leader_whose_disk_stalls,
}

#[tokio::test]
async fn a_removed_member_sends_its_clients_on() {
    let cluster = Cluster::with_one_group().await;
    let (leader, gone) = (cluster.leader(1).await, cluster.follower(1).await);
    let calls = waiting_calls(cluster.channel(gone).await, "false").await;
    let remove = pb::MemberRemoveRequest { id: gone.0.into() };
    ClusterClient::new(cluster.channel(leader).await).member_remove(remove).await.unwrap();
    all_end(calls, &["the member was removed", "is not on this node"]).await;
    let mut kv = cluster.kv(gone).await;
    assert_eq!(kv.range(get("key")).await.unwrap_err().code(), Code::Unavailable);
    assert_eq!(kv.put(put("key", "1")).await.unwrap_err().code(), Code::Unavailable);
    assert!(page(cluster.address(gone), "/readyz").contains("the member was removed"));
    cluster.shutdown().await;
}

/// Goal: under one cluster id neither term nor revision goes back. Method: the default group gets
/// ahead of another one in both; then all data is lost, and the same files found the cluster again.
#[tokio::test]
async fn counters_go_back_only_with_another_cluster_id() {
    async fn header(cluster: &Cluster, node: NodeId, group: &str) -> pb::ResponseHeader {
        let request = with("roadstead-group", group, put("key", "1"));
        cluster.kv(node).await.put(request).await.unwrap().into_inner().header.unwrap()
    }
    let groups = [1, 3].map(|id| (id, protocols::nodes(Protocol::Raft))).into();
    let mut cluster = Cluster::laid_out(Protocol::Raft, DEADLINE, groups, default_group(1)).await;
    let first = header(&cluster, NodeId(1), "1").await;
    let (leader, next) = (cluster.leader(1).await, cluster.follower(1).await);
    cluster.node(leader).handle().lead(group(1), next).await.unwrap();
    for node in cluster.ids() {
        let default = header(&cluster, node, "1").await;
        assert_eq!(default.cluster_id, first.cluster_id);
        assert!(default.raft_term > first.raft_term);
        assert_ne!(header(&cluster, node, "3").await.cluster_id, first.cluster_id);
    }

    for node in cluster.ids() {
        cluster.stop_node(node).await;
        fs::remove_dir_all(cluster.data(node)).unwrap();
    }
    for node in cluster.ids() {
        cluster.start_node(node).await;
    }
    let anew = header(&cluster, NodeId(1), "1").await;
    assert_eq!(anew.revision, first.revision);
    assert_ne!(anew.cluster_id, first.cluster_id);
    cluster.shutdown().await;
}
