//! Writes of the native client happen once, and a verifying client believes no single member.

use crate::{
    protocols::{self, on_both_protocols},
    support::{Cluster, DEADLINE},
};
use roadstead::{
    GroupId, NodeId,
    client::{Client, ClientOptions, Consistency, Members, Outcome, Unknown, VerifyingClient},
    config::Protocol,
};
use std::{
    net::SocketAddr,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
    time::Duration,
};
use tokio::{
    io::{self, AsyncReadExt, AsyncWriteExt},
    net::{TcpListener, TcpStream},
};

const GROUP: GroupId = GroupId::new(1).unwrap();

fn said(outcome: Outcome) -> String {
    let Outcome::Committed { answer, .. } = outcome else { panic!("{outcome:?}") };
    String::from_utf8(answer.to_vec()).unwrap()
}

/// An address that leads to a node, and a switch: the next answer is lost, with its connection.
async fn losing(node: SocketAddr) -> (String, Arc<AtomicBool>) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let (address, switch) = (listener.local_addr().unwrap(), Arc::<AtomicBool>::default());
    let loses = Arc::clone(&switch);
    tokio::spawn(async move {
        while let Ok((mut near, _)) = listener.accept().await {
            let mut far = TcpStream::connect(node).await.unwrap();
            let ((mut asks, mut hears), (mut answers, mut is_asked)) = (near.split(), far.split());
            let back = async {
                let mut bytes = Vec::with_capacity(1 << 16);
                while answers.read_buf(&mut bytes).await? > 0 && !loses.swap(false, Relaxed) {
                    hears.write_all(&bytes).await?;
                    bytes.clear();
                }
                io::Result::Ok(())
            };
            tokio::select! { _ = io::copy(&mut asks, &mut is_asked) => {} _ = back => {} }
        }
    });
    (address.to_string(), switch)
}

async fn a_write_whose_answer_is_lost_happens_once(protocol: Protocol) {
    let cluster = Cluster::of(protocol, &[1]).await;
    let follower = NodeId(cluster.leader(1).await.0 % 3 + 1);
    let (address, loses) = losing(cluster.address(follower)).await;
    let group = Client::new(ClientOptions::of([address])).group(GROUP).with_timeout(DEADLINE);
    for sum in 1..=5 {
        assert_eq!(said(group.write("add 1").await), sum.to_string());
        assert!(!loses.swap(true, Relaxed), "the answer was lost");
    }
    assert_eq!(said(group.write("say 1024").await).len(), 1_024);
    loses.store(true, Relaxed);
    let long = group.write("say 1025").await;
    assert!(matches!(long, Outcome::Unknown { why: Unknown::AnswerLost(_) }), "{long:?}");
    assert_eq!(group.query("get", Consistency::Linearizable).await.unwrap().bytes, "5");
    cluster.shutdown().await;
}

on_both_protocols! {
    a_write_whose_answer_is_lost_happens_once,
    a_client_that_the_table_has_forgotten_goes_on,
}

async fn a_client_that_the_table_has_forgotten_goes_on(protocol: Protocol) {
    let cluster = Cluster::smallest(protocol, &[1]).await;
    let options = ClientOptions::of([cluster.address(NodeId(1)).to_string()]);
    let client = || Client::new(options.clone()).group(GROUP).with_timeout(DEADLINE);
    let (quiet, busy) = (client(), client());
    assert_eq!(said(quiet.write("add 1").await), "1");
    let writes =
        vec![busy; 1_500].into_iter().map(async |group| said(group.write("say 1024").await));
    writes.collect::<tokio::task::JoinSet<_>>().join_all().await;
    assert_eq!(said(quiet.write("add 1").await), "2");
    cluster.shutdown().await;
}

/// Method: the liar is node 1 of another cluster with the same keys, and with another sum.
#[tokio::test]
async fn a_verifying_client_outvotes_a_member_that_lies_or_is_silent() {
    let (cluster, other) =
        tokio::join!(Cluster::of(Protocol::Pbft, &[1]), Cluster::of(Protocol::Pbft, &[1]));
    crate::write_until_done(&other.group(NodeId(1), 1).await, "add 100").await;
    let silent = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let keys = protocols::keys(0, &cluster.running(), NodeId(1));
    let client = |addresses: [SocketAddr; 4]| {
        let members = addresses.iter().map(ToString::to_string).zip(keys.nodes.values().copied());
        let options =
            ClientOptions { timeout: Duration::from_secs(12), ..ClientOptions::default() };
        VerifyingClient::new(GROUP, Members::new(members.collect()).unwrap(), &options)
    };
    let [second, third, fourth] = [2, 3, 4].map(|node| cluster.address(NodeId(node)));
    let liar = other.address(NodeId(1));
    for (first, sum) in [(liar, "1"), (silent.local_addr().unwrap(), "2")] {
        let group = client([first, second, third, fourth]);
        assert_eq!(said(group.write("add 1").await), sum);
        assert_eq!(said(group.write("say 100000").await).len(), 100_000);
    }
    let copies = client([liar; 4]).write("add 1").await;
    assert!(matches!(copies, Outcome::Unknown { why: Unknown::Unverified(_) }), "{copies:?}");
    tokio::join!(cluster.shutdown(), other.shutdown());
}
