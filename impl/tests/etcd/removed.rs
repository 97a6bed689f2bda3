//! gRPC clients stop using a node that was removed and still runs.

use crate::support::{Cluster, NODES, group, until};
use roadstead::NodeId;
use roadstead_harness::embedded::DEADLINE;
use roadstead_proto::etcdserverpb::{
    self as pb, cluster_client::ClusterClient, watch_client::WatchClient,
};
use std::process::Command;
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::TcpStream,
    time::timeout,
};
use tonic::{Code, codegen::tokio_stream};

const SETTINGS: u8 = 4;
const GOAWAY: u8 = 7;

/// Connects as gRPC does: it sends a preface and empty SETTINGS, and waits for the server's.
async fn dial(cluster: &Cluster, node: NodeId) -> TcpStream {
    let mut stream = TcpStream::connect(cluster.address(node)).await.unwrap();
    stream.write_all(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\x04\0\0\0\0\0").await.unwrap();
    stream
}

/// Returns the type of the next frame, or `None` if the node has closed the connection.
async fn next_frame(stream: &mut TcpStream) -> Option<u8> {
    const PING: u8 = 6;
    let mut header = [0; 9];
    timeout(DEADLINE, stream.read_exact(&mut header)).await.unwrap().ok()?;
    let [high, middle, low, kind, ..] = header;
    let mut payload = vec![0; u32::from_be_bytes([0, high, middle, low]) as usize];
    stream.read_exact(&mut payload).await.ok()?;
    if kind == PING {
        header[4] = 1; // ACK
        stream.write_all(&[&header[..], &payload].concat()).await.ok()?;
    }
    Some(kind)
}

async fn remove(cluster: &Cluster, node: NodeId) {
    let other = NODES.into_iter().find(|it| *it != node).unwrap();
    let request = pb::MemberRemoveRequest { id: node.0.into() };
    ClusterClient::new(cluster.channel(other).await).member_remove(request).await.unwrap();
    let handle = cluster.node(node).handle();
    until("the removal", || async { handle.internal().has_left().then_some(()) }).await;
}

#[tokio::test]
async fn a_removed_node_is_no_ready_endpoint_until_it_is_added_again() {
    let cluster = Cluster::with_one_group().await;
    let gone = cluster.follower(1).await;
    let mut idle = dial(&cluster, gone).await;
    assert_eq!(next_frame(&mut idle).await, Some(SETTINGS));
    let dismissed = async { while next_frame(&mut idle).await.unwrap() != GOAWAY {} };
    timeout(DEADLINE, async { tokio::join!(remove(&cluster, gone), dismissed) }).await.unwrap();
    assert_eq!(next_frame(&mut dial(&cluster, gone).await).await, None);

    let stayed = cluster.node(NODES.into_iter().find(|it| *it != gone).unwrap()).handle();
    let members = stayed.group(group(1)).await.unwrap().configuration.unwrap();
    let change = members.unchanged().with_voter(gone.0);
    stayed.change_members(group(1), roadstead::Index(change.on), &change.goal()).await.unwrap();
    let is_ready = async || next_frame(&mut dial(&cluster, gone).await).await == Some(SETTINGS);
    until("a ready endpoint", || async { is_ready().await.then_some(()) }).await;
    cluster.shutdown().await;
}

#[tokio::test]
async fn a_node_that_has_missed_its_removal_ends_its_watches() {
    let mut cluster = Cluster::start().await;
    let gone = cluster.follower(1).await;
    cluster.stop_node(gone).await;
    let others = NODES.into_iter().filter(|it| *it != gone);
    for other in others.clone() {
        assert!(cluster.node(other).handle().set_address(gone, None).await);
    }
    // The node can learn nothing until its watch is open.
    for other in others.clone() {
        cluster.stop_node(other).await;
    }
    cluster.start_node(gone).await;
    assert_eq!(next_frame(&mut dial(&cluster, gone).await).await, Some(SETTINGS));
    let mut watches = WatchClient::new(cluster.channel(gone).await);
    let mut events = watches.watch(tokio_stream::pending()).await.unwrap().into_inner();
    for other in others {
        cluster.start_node(other).await;
    }
    let ended = timeout(DEADLINE, events.message()).await.unwrap().unwrap_err();
    assert!(ended.code() == Code::Unavailable && ended.message().contains("removed"), "{ended}");
    assert_eq!(next_frame(&mut dial(&cluster, gone).await).await, None);
    cluster.shutdown().await;
}

#[tokio::test]
#[ignore = "needs etcdctl"]
async fn etcdctl_writes_although_an_endpoint_was_removed() {
    let cluster = Cluster::with_one_group().await;
    remove(&cluster, cluster.follower(1).await).await;
    let endpoints = NODES.map(|it| cluster.url(it)).join(",");
    for _ in 0..30 {
        let mut put = Command::new("etcdctl");
        put.env("ETCDCTL_API", "3").args(["--endpoints", &endpoints, "put", "key", "value"]);
        let output = put.output().unwrap();
        assert!(output.status.success(), "{output:?}");
    }
    cluster.shutdown().await;
}
