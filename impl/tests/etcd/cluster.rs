//! etcd's interface of a cluster: any node serves, groups are chosen by name, and what
//! goes wrong is said in etcd's words.

use crate::{
    protocols::on_both_protocols,
    support::{
        Alone, Cluster, NODES, READ_TIMEOUT, REQUEST_TIMEOUT, connect, get, get_range, group,
        pairs, put, refusal, until, with,
    },
};
use roadstead::{
    config::{EtcdConfig, Protocol},
    service::kv::{self, Answer, Request, SweepResponse, TXN_OPS_MAX, decode},
};
use roadstead_kv::SWEEP_COMMAND_MAX;
use roadstead_proto::{
    etcdserverpb::{
        self as pb, auth_client::AuthClient, cluster_client::ClusterClient, kv_client::KvClient,
        maintenance_client::MaintenanceClient,
    },
    health::{HealthCheckRequest, health_client::HealthClient},
};
use roadstead_shard::Response;
use roadstead_tools::timing_target;
use std::time::{Duration, Instant};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::TcpStream,
};
use tonic::{IntoRequest, transport::Channel};

/// Goal: a client need not know who leads. Method: write through each node, read through each other
/// one, at once.
async fn any_node_serves_reads_and_writes(protocol: Protocol) {
    let cluster = Cluster::of(protocol).await;
    let term = async |id| cluster.node(id).handle().group(group(1)).await.unwrap().epoch;
    let first = term(NODES[0]).await;
    for writer in cluster.ids() {
        let written = cluster
            .kv(writer)
            .await
            .put(put("key", &writer.to_string()))
            .await
            .unwrap()
            .into_inner()
            .header
            .unwrap();
        assert_eq!(written.member_id, u64::from(writer.0));
        assert!((first..=term(writer).await).contains(&written.raft_term));
        for reader in cluster.ids() {
            let read = cluster.kv(reader).await.range(get("key")).await.unwrap().into_inner();
            assert_eq!(pairs(&read), [("key".to_owned(), writer.to_string())]);
            let header = read.header.unwrap();
            assert_eq!(
                (header.cluster_id, header.member_id),
                (written.cluster_id, reader.0.into())
            );
            assert!((first..=term(reader).await).contains(&header.raft_term));
            assert!(header.revision >= written.revision);
        }
    }
    cluster.shutdown().await;
}

/// Goal: without a quorum a member still tells what it has, and says in etcd's words what it cannot
/// do.
async fn a_lone_member_answers_serializable_reads_only(protocol: Protocol) {
    let mut cluster = Cluster::with(protocol, REQUEST_TIMEOUT).await;
    let last = cluster.follower(1).await;
    let mut kv = cluster.kv(last).await;
    kv.put(put("key", "value")).await.unwrap();
    kv.range(get("key")).await.unwrap(); // it has applied the write, too
    for id in cluster.ids().into_iter().filter(|id| *id != last) {
        cluster.stop_node(id).await;
    }
    let serializable = pb::RangeRequest { serializable: true, ..get("key") };
    assert_eq!(
        pairs(kv.range(serializable.clone()).await.unwrap().get_ref()),
        [("key".to_owned(), "value".to_owned())]
    );
    let op = |range| pb::RequestOp { request: Some(pb::request_op::Request::RequestRange(range)) };
    let txn = |range| pb::TxnRequest { success: vec![op(range)], ..Default::default() };
    kv.txn(txn(serializable)).await.unwrap();

    let unavailable =
        ["Unavailable etcdserver: no leader", "Unavailable etcdserver: request timed out"];
    for answer in [
        refusal(kv.range(get("key")).await),
        refusal(kv.put(put("key", "2")).await),
        refusal(kv.txn(txn(get("key"))).await),
    ] {
        assert!(unavailable.contains(&&*answer), "{answer}");
    }
    until("the member to notice that nobody leads", || async {
        let status = cluster.node(last).handle().group(group(1)).await.unwrap();
        status.leader.is_none().then_some(())
    })
    .await;
    let begun = Instant::now();
    assert_eq!(refusal(kv.put(with("hasleader", "true", put("key", "2"))).await), unavailable[0]);
    timing_target!(
        begun.elapsed() < REQUEST_TIMEOUT,
        "who requires a leader does not wait for one"
    );
    // The client's own deadline holds, too.
    let mut patient = put("key", "2").into_request();
    patient.set_timeout(REQUEST_TIMEOUT / 4);
    assert!(kv.put(patient).await.is_err());
    timing_target!(begun.elapsed() < REQUEST_TIMEOUT);
    cluster.shutdown().await;
}

/// Goal: a client of a follower outlives the leader; nothing that was acknowledged is lost, and
/// what failed is *Unavailable*.
async fn clients_outlive_the_leader(protocol: Protocol) {
    let mut cluster = Cluster::of(protocol).await;
    let (leader, follower) = (cluster.leader(1).await, cluster.follower(1).await);
    let mut kv = cluster.kv(follower).await;
    let writes = |count: usize, from: usize| {
        let mut kv = kv.clone();
        async move {
            let mut acknowledged = Vec::new();
            for number in from..from + count {
                match kv.put(put(&format!("k{number:04}"), "v")).await {
                    Ok(_) => acknowledged.push(number),
                    Err(status) => assert_eq!(status.code(), tonic::Code::Unavailable, "{status}"),
                }
            }
            acknowledged
        }
    };
    let mut acknowledged = writes(50, 0).await;
    assert_eq!(acknowledged.len(), 50);
    let (stopped, during) = tokio::join!(cluster.stop_node(leader), writes(50, 50));
    let () = stopped;
    acknowledged.extend(during);
    acknowledged.extend(writes(50, 100).await);
    assert!(acknowledged.iter().any(|number| *number >= 100), "the others go on");
    let all = kv.range(get_range("k", "l")).await.unwrap().into_inner();
    let found: Vec<String> = pairs(&all).into_iter().map(|(key, _)| key).collect();
    assert!(acknowledged.iter().all(|number| found.contains(&format!("k{number:04}"))));
    cluster.shutdown().await;
}

/// Goal: a request goes to the group that its metadata names, or else to the default group.
async fn groups_are_chosen_by_name(protocol: Protocol) {
    let cluster = Cluster::of(protocol).await;
    let mut kv = cluster.kv(NODES[0]).await;
    kv.put(put("key", "default")).await.unwrap();
    kv.put(with("roadstead-group", "3", put("key", "by name"))).await.unwrap();
    for (id, value) in [("1", "default"), ("3", "by name")] {
        let read = kv.range(with("roadstead-group", id, get_range("\0", "\0"))).await.unwrap();
        assert_eq!(pairs(read.get_ref()), [("key".to_owned(), value.to_owned())]);
    }

    let absent = "Unavailable roadstead: group 9 is neither on this node nor on a reachable \
                  peer; `roadstead group list` shows what is where";
    assert_eq!(refusal(kv.range(with("roadstead-group", "9", get("a"))).await), absent);
    assert!(
        refusal(kv.range(with("roadstead-group", "nine", get("a"))).await)
            .starts_with("InvalidArgument roadstead: roadstead-group: ")
    );
    // A group that comes at run time is served as soon as it is there.
    for id in cluster.ids() {
        cluster.node(id).add_group_of_service(cluster.group_of_all(9)).await.unwrap();
    }
    kv.put(with("roadstead-group", "9", put("a", "1"))).await.unwrap();
    kv.range(with("roadstead-group", "9", get("a"))).await.unwrap(); // this node has applied it
    let mut maintenance = MaintenanceClient::new(cluster.channel(NODES[0]).await);
    let nine = maintenance
        .status(with("roadstead-group", "9", pb::StatusRequest {}))
        .await
        .unwrap()
        .into_inner();
    assert_eq!(nine.header.unwrap().revision, 2);
    cluster.shutdown().await;
}

/// Goal: many small calls at once on one connection do not look like an attack to HTTP/2. Method:
/// as many as a connection may have, again and again.
async fn one_connection_carries_a_thousand_calls_at_once(protocol: Protocol) {
    let cluster = Cluster::of(protocol).await;
    let kv = cluster.kv(cluster.leader(1).await).await;
    for streams in [256, 1024] {
        let mut calls = tokio::task::JoinSet::new();
        for client in 0..streams {
            let mut kv = kv.clone();
            calls.spawn(async move {
                for round in 0..3 {
                    let key = format!("c{client}");
                    kv.put(put(&key, &round.to_string())).await.unwrap();
                    assert_eq!(
                        pairs(kv.range(get(&key)).await.unwrap().get_ref()),
                        [(key, round.to_string())]
                    );
                }
            });
        }
        while let Some(done) = calls.join_next().await {
            done.unwrap();
        }
    }
    cluster.shutdown().await;
}

/// Goal: a message that is too large is refused before memory is taken for it, and costs the
/// connection nothing else.
async fn a_message_that_is_too_large_is_refused_alone(protocol: Protocol) {
    let cluster = Cluster::of(protocol).await;
    let mut kv = cluster.kv(NODES[0]).await;
    let large = |bytes: usize| pb::PutRequest {
        key: "k".into(),
        value: vec![0; bytes].into(),
        ..Default::default()
    };
    assert_eq!(
        refusal(kv.put(large(1600 << 10)).await),
        "InvalidArgument etcdserver: request is too large"
    );
    assert_eq!(
        refusal(kv.put(large(3 << 20)).await),
        "ResourceExhausted grpc: received message larger than max (3145736 vs. 2097152)"
    );
    kv.put(large(1500 << 10)).await.unwrap();
    assert_eq!(kv.range(get("k")).await.unwrap().get_ref().kvs[0].value.len(), 1500 << 10);
    cluster.shutdown().await;
}

/// Goal: a client that stalls is let go, with all that the node holds for it. Method: one that
/// speaks HTTP/2 and never answers a ping; one that only waits meanwhile is served afterwards.
async fn a_client_that_stalls_is_let_go(protocol: Protocol) {
    let cluster = Cluster::of(protocol).await;
    let mut waiting = cluster.kv(NODES[0]).await;
    let mut still = TcpStream::connect(cluster.address(NODES[0])).await.unwrap();
    let empty_settings = [0, 0, 0, 4, 0, 0, 0, 0, 0];
    still
        .write_all(&[b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n", &empty_settings[..]].concat())
        .await
        .unwrap();
    let begun = Instant::now();
    let mut received = Vec::new();
    tokio::time::timeout(8 * READ_TIMEOUT, still.read_to_end(&mut received))
        .await
        .expect("the node closes the connection")
        .unwrap();
    assert!(begun.elapsed() >= READ_TIMEOUT && !received.is_empty());
    waiting.put(put("a", "1")).await.unwrap();
    cluster.shutdown().await;
}

/// Goal: `read_timeout_ms` limits the head of a request, and not the pause before it. Method: the
/// closing of two later connections, one new and one reused, shows that the time has passed.
#[tokio::test]
async fn an_idle_http_1_connection_outlasts_those_that_stall_in_a_request() {
    async fn ask(stream: &mut TcpStream) {
        stream.write_all(b"HEAD /version HTTP/1.1\r\nHost: localhost\r\n\r\n").await.unwrap();
        let mut head = Vec::new();
        while !head.ends_with(b"\r\n\r\n") {
            head.push(stream.read_u8().await.expect("the connection is open"));
        }
    }
    let cluster = Cluster::of(Protocol::Raft).await;
    let dial = async || TcpStream::connect(cluster.address(NODES[0])).await.unwrap();
    let (mut idle, mut reused) = (dial().await, dial().await);
    ask(&mut idle).await;
    ask(&mut reused).await;
    let mut stalled = [dial().await, reused];
    for stream in &mut stalled {
        stream.write_all(b"GET /version HTTP/1.1\r\nHost: loc").await.unwrap();
    }
    for stream in &mut stalled {
        tokio::time::timeout(8 * READ_TIMEOUT, stream.read_to_end(&mut Vec::new()))
            .await
            .expect("the node closes the connection")
            .unwrap();
    }
    ask(&mut idle).await;
    cluster.shutdown().await;
}

/// Goal: what is not served says so at once, and login as an etcd without authentication does.
async fn what_is_not_served_says_so(protocol: Protocol) {
    let cluster = Cluster::of(protocol).await;
    let channel = cluster.channel(NODES[0]).await;
    let downgraded =
        MaintenanceClient::new(channel.clone()).downgrade(pb::DowngradeRequest::default()).await;
    assert_eq!(
        refusal(downgraded),
        "Unimplemented roadstead does not implement etcdserverpb.Maintenance/Downgrade"
    );
    let mut auth = AuthClient::new(channel.clone());
    let not_enabled = "FailedPrecondition etcdserver: authentication is not enabled";
    assert_eq!(refusal(auth.authenticate(pb::AuthenticateRequest::default()).await), not_enabled);
    let status = auth.auth_status(pb::AuthStatusRequest {}).await.unwrap().into_inner();
    assert!(!status.enabled);
    cluster.shutdown().await;
}

/// Goal: `etcdctl move-leader` does what it says, and what it cannot do is said in etcd's words.
#[tokio::test]
async fn the_leader_moves() {
    let cluster = Cluster::start().await;
    let (old, next) = (cluster.leader(1).await, cluster.follower(1).await);
    cluster.kv(old).await.put(put("a", "1")).await.unwrap(); // it has committed something
    let channels = [cluster.channel(old).await, cluster.channel(next).await];
    let [mut leader, mut follower] = channels.map(MaintenanceClient::new);
    let to = |id: u32| pb::MoveLeaderRequest { target_id: id.into() };
    assert_eq!(
        refusal(follower.move_leader(to(next.0)).await),
        "FailedPrecondition etcdserver: not leader"
    );
    assert_eq!(
        refusal(leader.move_leader(to(9)).await),
        "FailedPrecondition etcdserver: bad leader transferee"
    );
    leader.move_leader(to(next.0)).await.unwrap();
    assert_eq!(cluster.leader(1).await, next);
    cluster.shutdown().await;
}

/// Goal: members, hashes, status and health say how things are. Method: compare what the nodes say
/// with each other and with the cluster.
async fn maintenance_tells_how_things_are(protocol: Protocol) {
    let cluster = Cluster::of(protocol).await;
    let leader = cluster.leader(1).await;
    cluster.kv(leader).await.put(put("a", "1")).await.unwrap();
    let mut hashes = Vec::new();
    for id in cluster.ids() {
        let channel = cluster.channel(id).await;
        cluster.kv(id).await.range(get("a")).await.unwrap(); // it has applied the write
        hashes.push(hash(&channel, 2).await);
        let status = MaintenanceClient::new(channel.clone())
            .status(pb::StatusRequest {})
            .await
            .unwrap()
            .into_inner();
        assert_eq!(
            (status.leader, status.version.as_str(), status.errors.len()),
            (leader.0.into(), "3.5.16", 0)
        );
        assert!(
            status.db_size > 0
                && status.raft_index >= 2
                && status.raft_applied_index >= 2
                && status.raft_term >= 1
        );
        let listed = ClusterClient::new(channel.clone())
            .member_list(pb::MemberListRequest::default())
            .await
            .unwrap()
            .into_inner();
        let listed_ids: Vec<u64> = listed.members.iter().map(|member| member.id).collect();
        assert_eq!(listed_ids, cluster.ids().iter().map(|id| id.0.into()).collect::<Vec<u64>>());
        let urls: Vec<String> =
            listed.members.iter().flat_map(|member| member.peer_ur_ls.clone()).collect();
        assert_eq!(urls, cluster.ids().iter().map(|id| cluster.url(*id)).collect::<Vec<_>>());
        let mut health = HealthClient::new(channel.clone());
        assert_eq!(health.check(HealthCheckRequest::default()).await.unwrap().get_ref().status, 1);
        let unknown = HealthCheckRequest { service: "nonsense".into() };
        assert_eq!(refusal(health.check(unknown).await), "NotFound unknown service");
        let alarms = MaintenanceClient::new(channel)
            .alarm(pb::AlarmRequest::default())
            .await
            .unwrap()
            .into_inner();
        assert_eq!((alarms.alarms.len(), alarms.header.unwrap().revision), (0, 2));
    }
    assert!(hashes.iter().all(|other| *other == hashes[0]), "{hashes:?}");
    cluster.shutdown().await;
}

async fn hash(channel: &Channel, revision: i64) -> u32 {
    let mut maintenance = MaintenanceClient::new(channel.clone());
    maintenance.hash_kv(pb::HashKvRequest { revision }).await.unwrap().get_ref().hash
}

/// Goal: physical compaction answers when the superseded data is gone. Method: more of it than two
/// sweeps remove; then a sweep leaves nothing.
async fn physical_compaction_waits_until_the_data_is_gone(protocol: Protocol) {
    const TXNS: usize = 2 * SWEEP_COMMAND_MAX / TXN_OPS_MAX + 20;
    let cluster = Cluster::of(protocol).await;
    let mut kv = cluster.kv(cluster.leader(1).await).await;
    let mut calls = tokio::task::JoinSet::new();
    for _ in 0..TXNS {
        let op = |key: usize| pb::RequestOp {
            request: Some(pb::request_op::Request::RequestPut(put(&format!("k{key:03}"), "v"))),
        };
        let txn =
            pb::TxnRequest { success: (0..TXN_OPS_MAX).map(op).collect(), ..Default::default() };
        let mut kv = kv.clone();
        calls.spawn(async move { kv.txn(txn).await.unwrap() });
    }
    while let Some(done) = calls.join_next().await {
        done.unwrap();
    }
    let revision = 1 + TXNS as i64;
    kv.compact(pb::CompactionRequest { revision, physical: true }).await.unwrap();
    let group =
        cluster.node(NODES[0]).group(group(1)).await.unwrap().with_timeout(Duration::from_secs(10));
    let Response::Committed { answer, .. } = group.write(Request::Sweep.encode()).await else {
        panic!("a sweep is a write")
    };
    let swept: Answer = decode(&answer).unwrap();
    assert_eq!(swept, Ok(kv::Response::Sweep(SweepResponse { revision, pending: false })));
    cluster.shutdown().await;
}

/// Goal: old revisions go by themselves, and young ones stay. Method: write until the first one is
/// gone.
async fn history_is_kept_for_as_long_as_configured(protocol: Protocol) {
    let kept = Duration::from_secs(1);
    let node =
        Alone::with(protocol, EtcdConfig { history: Some(kept), ..EtcdConfig::default() }).await;
    let mut kv = KvClient::new(connect(node.address).await);
    let begun = Instant::now();
    let at = |revision| pb::RangeRequest { revision, ..get("a") };
    let mut last = 0;
    loop {
        let put = kv.put(put("a", "1")).await.unwrap().into_inner();
        last = put.header.unwrap().revision.max(last);
        match kv.range(at(2)).await {
            Ok(_) => assert!(
                begun.elapsed() < roadstead_harness::embedded::DEADLINE,
                "nothing is compacted"
            ),
            Err(status) => {
                let compacted = "etcdserver: mvcc: required revision has been compacted";
                break assert_eq!(status.message(), compacted);
            }
        }
    }
    assert!(begun.elapsed() >= kept);
    kv.range(at(last)).await.unwrap();
    node.shutdown().await;
}

on_both_protocols! {
    any_node_serves_reads_and_writes,
    a_lone_member_answers_serializable_reads_only,
    clients_outlive_the_leader,
    groups_are_chosen_by_name,
    #[ignore = "long tier"]
    one_connection_carries_a_thousand_calls_at_once,
    maintenance_tells_how_things_are,
    #[ignore = "step slow-tests"]
    physical_compaction_waits_until_the_data_is_gone,
    a_message_that_is_too_large_is_refused_alone,
    a_client_that_stalls_is_let_go,
    what_is_not_served_says_so,
    history_is_kept_for_as_long_as_configured,
}
