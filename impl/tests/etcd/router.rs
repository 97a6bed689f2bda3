//! Requests and watches that reach their group through another node, their deadlines and their cost.

use crate::{
    protocols,
    proxy::next_key,
    range_stream::merged,
    support::{Alone, Cluster, NODES, connect, default_group, get, get_range, group, put, until},
    users::Client,
    valve::Valve,
};
use roadstead::{
    Goal, GroupOptions, Index, NodeId, NodeSet,
    config::{Protocol, Timers},
};
use roadstead_harness::embedded::{DEADLINE, Nodes};
use roadstead_proto::{
    etcdserverpb::{self as pb, watch_client::WatchClient, watch_request::RequestUnion},
    v3lockpb::{LockRequest, lock_client::LockClient},
};
use std::{
    net::{SocketAddr, TcpListener},
    time::Duration,
};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::TcpStream,
    time::timeout,
};

const ONE: NodeId = NODES[0];
const TWO: NodeId = NODES[1];
const THREE: NodeId = NODES[2];

/// Starts a node that dials some of its peers at other addresses.
async fn start(nodes: &mut Nodes, id: NodeId, redirects: &[(NodeId, SocketAddr)]) {
    let mut options = nodes.options(id);
    options.timers = Timers { request_timeout: DEADLINE, ..Timers::default() };
    options.etcd = default_group(1);
    let first = GroupOptions { is_new: true, ..GroupOptions::raft(group(1), "kv", &[ONE]) };
    options.groups.extend((id == ONE).then_some(first));
    options.peers.extend(redirects.iter().map(|(peer, address)| (*peer, address.to_string())));
    nodes.launch(options).await;
}

/// Node 1 is the only voter, and so stays the leader.
async fn with_learners(learners: &[NodeId]) -> Nodes {
    let mut nodes = Nodes::new(3);
    for id in NODES {
        start(&mut nodes, id, &[]).await;
    }
    Client::of(nodes.address(THREE)).await.put("first").await.unwrap();
    let mut goal = Goal { voters: NodeSet::of(ONE), learners: NodeSet::new() };
    learners.iter().for_each(|it| _ = goal.learners.insert(*it));
    nodes.node(ONE).handle().change_members(group(1), Index(0), &goal).await.unwrap();
    for id in learners {
        let node = nodes.node(*id);
        until("a replica", || async { node.group(group(1)).await?.barrier().await.ok() }).await;
    }
    nodes
}

/// Disconnects nodes 1 and 3: each dials the returned listener in place of the other.
async fn without_link(mut nodes: Nodes) -> (Nodes, TcpListener) {
    let void = TcpListener::bind("127.0.0.1:0").unwrap();
    for id in [THREE, ONE] {
        nodes.stop_node(id).await;
    }
    start(&mut nodes, ONE, &[(THREE, void.local_addr().unwrap())]).await;
    start(&mut nodes, THREE, &[(ONE, void.local_addr().unwrap())]).await;
    (nodes, void)
}

async fn serves_through_node_two(learners: &[NodeId]) {
    let (nodes, _void) = without_link(with_learners(learners).await).await;
    let nobody = Client::of(nodes.address(THREE)).await;
    nobody.put("first").await.unwrap();
    let mut watch = nobody.watch("a").await;
    for (version, serializable) in [(1, false), (2, true)] {
        nobody.put("a").await.unwrap();
        let read = nobody.kv().range(pb::RangeRequest { serializable, ..get("a") }).await;
        assert_eq!(read.unwrap().into_inner().kvs[0].version, version);
        assert_eq!(next_key(&mut watch).await, "a");
    }
    Client::of(nodes.address(ONE)).await.turn_users_on().await;
    let root = nobody.login("root").await;
    root.put("a").await.unwrap();
    let ended = timeout(DEADLINE, watch.message()).await.unwrap().unwrap().unwrap();
    assert!(ended.canceled && ended.events.is_empty(), "{ended:?}");
    root.grant(7, 600).await.unwrap();
    assert_eq!(root.renew(7).await.unwrap(), 600);
    assert!(nodes.node(THREE).handle().internal().surveys().ping(ONE).await.is_err());
    nodes.shutdown().await;
}

#[tokio::test]
async fn a_member_that_is_cut_off_from_its_leader_serves_through_another() {
    serves_through_node_two(&[TWO, THREE]).await;
}

#[tokio::test]
async fn a_node_without_a_replica_reaches_the_leader_through_a_follower() {
    serves_through_node_two(&[TWO]).await;
}

/// Node 3's replica never learns that authentication is enabled.
#[tokio::test]
async fn a_watch_on_a_cut_off_member_obeys_the_newest_users() {
    let (nodes, _void) = without_link(with_learners(&[TWO, THREE]).await).await;
    let at_leader = Client::of(nodes.address(ONE)).await;
    let cut_off = Client::of(nodes.address(THREE)).await;
    cut_off.kv().range(get("a")).await.unwrap();
    let mut watch = cut_off.watch("a").await;
    at_leader.put("a").await.unwrap();
    assert_eq!(next_key(&mut watch).await, "a");
    at_leader.turn_users_on().await.put("a").await.unwrap();
    let ended = timeout(DEADLINE, watch.message()).await.unwrap().unwrap().unwrap();
    assert!(ended.canceled && ended.events.is_empty(), "{ended:?}");
    nodes.shutdown().await;
}

const WATCHED: &str = "only the watch names this key";

/// Node 3 reaches the leader only through node 2, and through a valve.
async fn with_detour(nodes: Nodes) -> (Nodes, Valve, TcpListener) {
    let (mut nodes, void) = without_link(nodes).await;
    let valve = Valve::new(nodes.address(TWO), WATCHED).await;
    nodes.stop_node(THREE).await;
    start(&mut nodes, THREE, &[(ONE, void.local_addr().unwrap()), (TWO, valve.address)]).await;
    (nodes, valve, void)
}

/// The detour ends during the first read that creates the watch, so later ones are local.
async fn watch_while_losing_detour(
    nodes: &Nodes,
    valve: &Valve,
) -> (pb::ResponseHeader, tonic::Streaming<pb::WatchResponse>) {
    let client = Client::of(nodes.address(THREE)).await;
    let hasty = nodes.group(THREE, 1).await.with_timeout(Duration::from_millis(20));
    let lose_detour = until("the detour to end", || async {
        // A member that lets a request time out no longer serves as the detour.
        let _ = hasty.barrier().await;
        (!nodes.node(THREE).handle().internal().router().has_detour(group(1))).then_some(())
    });
    tokio::join!(client.create_watch(WATCHED), valve.while_holding(lose_detour)).0
}

#[tokio::test]
async fn a_watch_begins_after_a_write_that_took_a_lost_detour() {
    let (nodes, valve, _void) = with_detour(with_learners(&[TWO, THREE]).await).await;
    let client = Client::of(nodes.address(THREE)).await;
    let written = client.kv().put(put("a", "")).await.unwrap().into_inner().header.unwrap();
    let (created, _) = watch_while_losing_detour(&nodes, &valve).await;
    assert_eq!(created.revision, written.revision);
    nodes.shutdown().await;
}

/// Node 3's replica never learns that authentication is disabled.
#[tokio::test]
async fn older_users_do_not_cancel_a_permitted_watch() {
    let nodes = with_learners(&[TWO, THREE]).await;
    Client::of(nodes.address(THREE)).await.turn_users_on().await.put("a").await.unwrap();
    nodes.group(THREE, 1).await.barrier().await.unwrap();
    let (nodes, valve, _void) = with_detour(nodes).await;
    let at_leader = Client::of(nodes.address(ONE)).await;
    let root = at_leader.login("root").await;
    root.auth().auth_disable(root.request(pb::AuthDisableRequest {})).await.unwrap();
    // A read finds the detour. After a write, the node would serve no stale reads from its replica.
    Client::of(nodes.address(THREE)).await.kv().range(get("a")).await.unwrap();

    let (_, mut watch) = watch_while_losing_detour(&nodes, &valve).await;
    valve.open();
    at_leader.put(WATCHED).await.unwrap();
    assert_eq!(next_key(&mut watch).await, WATCHED);
    nodes.shutdown().await;
}

/// Node 3 has lost its replica. A new one stops before the entries that follow, while the valve holds.
async fn with_removed_replica() -> (Nodes, Valve) {
    const UNSEEN: &str = "only the log names this key";
    let mut nodes = Nodes::new(3);
    start(&mut nodes, THREE, &[]).await;
    let valve = Valve::new(nodes.address(THREE), UNSEEN).await;
    start(&mut nodes, ONE, &[(THREE, valve.address)]).await;
    let third = nodes.node(THREE);
    // A node that has left all its groups would turn clients away.
    third.handle().add_group(GroupOptions::raft(group(2), "kv", &[THREE]), None).await.unwrap();
    let at_leader = Client::of(nodes.address(ONE)).await;
    at_leader.put("first").await.unwrap();
    set_learners(&nodes, NodeSet::of(THREE)).await;
    until("a replica", || async { third.group(group(1)).await?.barrier().await.ok() }).await;
    set_learners(&nodes, NodeSet::new()).await;
    until("the removal", || async { third.handle().internal().condition(group(1))?.trouble }).await;
    let unseen = pb::DeleteRangeRequest { key: UNSEEN.into(), ..Default::default() };
    at_leader.kv().delete_range(unseen).await.unwrap();
    (nodes, valve)
}

async fn set_learners(nodes: &Nodes, learners: NodeSet) {
    let leader = nodes.node(ONE).handle();
    let on = leader.internal().condition(group(1)).unwrap().configured_at;
    let goal = Goal { voters: NodeSet::of(ONE), learners };
    leader.change_members(group(1), on, &goal).await.unwrap();
}

/// `writer` writes at the leader and watches through node 3. Then that node gets a replica, and an
/// anonymous client watches from the last write. Returns its revision and the response, or `None`
/// if the client is to retry.
async fn resume_at_new_replica(
    (nodes, valve): &(Nodes, Valve),
    writer: &Client,
) -> Option<(i64, pb::WatchResponse)> {
    let nobody = Client::of(nodes.address(THREE)).await;
    let mut proxied = Client { token: writer.token.clone(), ..nobody.clone() }.watch("a").await;
    let mut last = 0;
    for _ in 0..2 {
        let written = writer.kv().put(writer.request(put("a", ""))).await.unwrap();
        last = written.into_inner().header.unwrap().revision;
        assert_eq!(next_key(&mut proxied).await, "a");
    }
    let mut resumed = None;
    let resume = valve.while_holding(async {
        resumed = Some(nobody.watch_from("a", last).await);
        // The replica must stay behind for as long as the proxied feed can serve the new watch.
        timeout(DEADLINE, proxied.message()).await.unwrap().unwrap_err();
    });
    tokio::join!(set_learners(nodes, NodeSet::of(THREE)), resume);
    match timeout(DEADLINE, resumed.unwrap().1.message()).await.unwrap() {
        Ok(response) => Some((last, response.unwrap())),
        Err(status) => {
            assert_eq!(status.code(), tonic::Code::Unavailable, "{status}");
            None
        }
    }
}

#[tokio::test]
async fn a_watch_does_not_go_back_when_its_node_gets_a_replica() {
    let setup = with_removed_replica().await;
    let writer = Client::of(setup.0.address(ONE)).await;
    if let Some((last, response)) = resume_at_new_replica(&setup, &writer).await {
        assert_eq!(response.events[0].kv.as_ref().unwrap().mod_revision, last);
    }
    setup.0.shutdown().await;
}

/// Flow control holds the stream in its first page of ten keys, which the leader has served.
#[tokio::test]
async fn a_range_stream_keeps_its_revision_when_its_node_gets_a_replica() {
    let (nodes, valve) = with_removed_replica().await;
    let mut at_leader = Client::of(nodes.address(ONE)).await.kv();
    for key in 0..11 {
        at_leader.put(put(&format!("k{key:02}"), &"v".repeat(600 << 10))).await.unwrap();
    }
    let range = pb::RangeRequest { serializable: true, ..get_range("k", "l") };
    let mut kv = Client::of(nodes.address(THREE)).await.kv();
    let mut chunks = kv.range_stream(range).await.unwrap().into_inner();
    chunks.message().await.unwrap();
    let finish_page = valve.while_holding(async {
        for _ in 1..10 {
            chunks.message().await.unwrap();
        }
    });
    tokio::join!(set_learners(&nodes, NodeSet::of(THREE)), finish_page);
    match merged(chunks).await {
        Ok(rest) => assert_eq!((rest.kvs.len(), rest.count), (1, 11)),
        // The valve breaks the connection to the leader. Clients retry after this error.
        Err(status) => assert_eq!(status.code(), tonic::Code::Unavailable, "{status}"),
    }
    nodes.shutdown().await;
}

/// The new replica does not know yet that authentication is enabled.
#[tokio::test]
async fn a_watch_obeys_the_newest_users_when_its_node_gets_a_replica() {
    let setup = with_removed_replica().await;
    let root = Client::of(setup.0.address(ONE)).await.turn_users_on().await;
    if let Some((_, response)) = resume_at_new_replica(&setup, &root).await {
        assert!(response.canceled && response.events.is_empty(), "{response:?}");
    }
    setup.0.shutdown().await;
}

#[tokio::test]
async fn a_proxied_watch_keeps_up_with_compaction() {
    let groups = vec![(1, vec![TWO])];
    let cluster = Cluster::laid_out(Protocol::Raft, DEADLINE, groups, default_group(1)).await;
    let mut kv = cluster.kv(TWO).await;
    let mut watch = Client::at(&cluster, ONE).await.watch("a").await;
    for round in 0..20 {
        kv.put(put("a", "")).await.unwrap();
        assert_eq!(next_key(&mut watch).await, "a");
        // The first event may come from the read that precedes the stream.
        if round > 0 {
            kv.put(put("b", "")).await.unwrap();
            let revision =
                kv.put(put("b", "")).await.unwrap().into_inner().header.unwrap().revision;
            kv.compact(pb::CompactionRequest { revision, physical: false }).await.unwrap();
        }
    }
    cluster.shutdown().await;
}

/// A PBFT group, and a node without a replica. Each read of that node takes as much of the group's
/// log as a write.
async fn with_proxy() -> (Nodes, NodeId) {
    let mut nodes = Nodes::new(5);
    let ids = nodes.ids();
    let (proxy, members) = ids.split_last().unwrap();
    for id in &ids {
        let mut options = nodes.options(*id);
        options.timers = Timers { request_timeout: DEADLINE, ..Timers::default() };
        options.etcd = default_group(1);
        if id != proxy {
            options.groups.push(protocols::group(Protocol::Pbft, 1, "kv", members));
        }
        nodes.launch(options).await;
    }
    Client::of(nodes.address(ONE)).await.put("first").await.unwrap();
    (nodes, *proxy)
}

#[tokio::test]
async fn progress_requests_do_not_hold_up_a_watch_that_catches_up() {
    const REQUESTS: usize = 100;
    let (nodes, proxy) = with_proxy().await;
    let commit = async || nodes.node(ONE).handle().group(group(1)).await.unwrap().commit;
    let before = commit().await;
    let create =
        pb::WatchCreateRequest { key: "first".into(), start_revision: 1, ..Default::default() };
    let mut requests = vec![RequestUnion::CreateRequest(create)];
    requests.resize(1 + REQUESTS, RequestUnion::ProgressRequest(pb::WatchProgressRequest {}));
    let requests = requests.into_iter().map(|it| pb::WatchRequest { request_union: Some(it) });
    let mut client = WatchClient::new(connect(nodes.address(proxy)).await);
    let mut watch =
        client.watch(tonic::codegen::tokio_stream::iter(requests)).await.unwrap().into_inner();
    assert!(watch.message().await.unwrap().unwrap().created);
    assert_eq!(next_key(&mut watch).await, "first");
    let progress = timeout(DEADLINE, watch.message()).await.unwrap().unwrap().unwrap();
    assert_eq!((progress.watch_id, progress.header.unwrap().revision), (-1, 2));
    let entries = commit().await - before;
    assert!(entries < REQUESTS as u64, "{entries} entries");
    nodes.shutdown().await;
}

#[tokio::test]
#[ignore = "step slow-tests"]
async fn a_proxied_watch_receives_events_without_polling() {
    const EVENTS: usize = 20;
    let (nodes, proxy) = with_proxy().await;
    let writer = Client::of(nodes.address(ONE)).await;
    let commit = async || nodes.node(ONE).handle().group(group(1)).await.unwrap().commit;
    let before = commit().await;
    for _ in 0..EVENTS {
        writer.put("a").await.unwrap();
    }
    let unwatched = commit().await - before;

    let mut watch = Client::of(nodes.address(proxy)).await.watch("a").await;
    let before = commit().await;
    for _ in 0..EVENTS {
        writer.put("a").await.unwrap();
        assert_eq!(next_key(&mut watch).await, "a");
    }
    let watched = commit().await - before;
    assert!(2 * watched < 3 * unwatched, "{watched} entries with the watch, {unwatched} without");
    nodes.shutdown().await;
}

/// Through the JSON gateway, since a gRPC client would enforce the deadline itself.
#[tokio::test]
async fn a_waiting_call_ends_at_its_deadline() {
    let node = Alone::start(Protocol::Raft).await;
    let client = Client::of(node.address).await;
    client.grant(7, 600).await.unwrap();
    LockClient::new(client.channel)
        .lock(LockRequest { name: "job".into(), lease: 7 })
        .await
        .unwrap();
    for (path, body) in
        [("lock/lock", r#"{"name":"am9i"}"#), ("watch", r#"{"create_request":{"key":"YQ=="}}"#)]
    {
        let request = format!(
            "POST /v3/{path} HTTP/1.1\r\nhost: localhost\r\nconnection: close\r\n\
             grpc-timeout: 200m\r\ncontent-length: {}\r\n\r\n{body}",
            body.len()
        );
        let (mut stream, mut response) =
            (TcpStream::connect(node.address).await.unwrap(), String::new());
        stream.write_all(request.as_bytes()).await.unwrap();
        timeout(DEADLINE, stream.read_to_string(&mut response)).await.unwrap().unwrap();
        assert!(response.contains("request timed out"), "{response}");
    }
    node.shutdown().await;
}
