//! The member list can be followed, and etcd's recipes change it.

use crate::support::{Alone, Cluster, connect, get, pairs, put, until};
use roadstead::{Launcher, NodeId, config::Protocol, node::NodeOptions, tls::TlsOptions};
use roadstead_harness::{admin, cluster as processes};
use roadstead_net::tls::authority::Authority;
use roadstead_proto::etcdserverpb::{self as pb, cluster_client::ClusterClient};
use roadstead_tools::free_address;
use serde_json::json;
use std::{fs, net::SocketAddr};
use tonic::transport::Channel;

type Members = ClusterClient<Channel>;

async fn listed(members: &mut Members) -> Vec<pb::Member> {
    let request = pb::MemberListRequest { linearizable: true };
    members.member_list(request).await.unwrap().into_inner().members
}

async fn ids(members: &mut Members) -> Vec<u64> {
    listed(members).await.iter().map(|member| member.id).collect()
}

async fn add(members: &mut Members, url: String, is_learner: bool) -> u64 {
    let request = pb::MemberAddRequest { peer_ur_ls: vec![url], is_learner };
    members.member_add(request).await.unwrap().into_inner().member.unwrap().id
}

async fn remove(members: &mut Members, id: u64) {
    members.member_remove(pb::MemberRemoveRequest { id }).await.unwrap();
}

async fn client_urls(address: SocketAddr, agent: &str) -> Vec<String> {
    let endpoint = Channel::from_shared(format!("http://{address}")).unwrap();
    let channel = endpoint.user_agent(agent).unwrap().connect().await.unwrap();
    listed(&mut Members::new(channel)).await.remove(0).client_ur_ls
}

/// The node with TLS takes plain text, too, as while a cluster turns TLS on.
#[tokio::test]
async fn urls_have_their_scheme_unless_the_client_cannot_dial_it() {
    let (folder, authority) = (tempfile::tempdir().unwrap(), Authority::new().unwrap());
    let signed = authority.node(NodeId(1), &[], 1).unwrap();
    let [cert, key, ca] = ["cert", "key", "ca"].map(|name| folder.path().join(name));
    for (file, text) in [(&cert, signed.cert), (&key, signed.key), (&ca, authority.own().cert)] {
        fs::write(file, text).unwrap();
    }
    let tls = Some(TlsOptions { demands: Default::default(), ..TlsOptions::new(cert, key, ca) });
    let address = free_address();
    let options = NodeOptions { tls, ..NodeOptions::in_memory(NodeId(1), address) };
    let _secure = Launcher::bind(address, options).await.unwrap();
    let plain = Alone::start(Protocol::Raft).await;

    for (address, scheme) in [(address, "https"), (plain.address, "http")] {
        for agent in ["grpc-go/1.38.0", "etcdctl grpc-go/1.100.1-dev", "grpc-python/1.26.0"] {
            assert_eq!(client_urls(address, agent).await, [format!("{scheme}://{address}")]);
        }
        assert_eq!(client_urls(address, "grpc-go/1.33.3").await, [address.to_string()]);
    }
    plain.shutdown().await;
}

#[test]
fn a_node_lists_itself_where_its_file_or_an_operator_says() {
    let mut cluster = processes::Cluster::new(&[1], "");
    let (file, listens) = (cluster.node(1).config(), cluster.endpoint(1).to_owned());
    let named = listens.replace(listens.split_once(':').unwrap().0, "localhost");
    let own = format!("[[peer]]\nid = 1\naddr = \"{named}\"\n");
    fs::write(&file, fs::read_to_string(&file).unwrap() + &own).unwrap();
    cluster.start_all();
    let own_url = || {
        let list = || admin::send(&listens, "POST", "/v3/cluster/member/list", &json!({})).ok();
        processes::until("the list", list)["members"][0]["clientURLs"][0].take()
    };
    assert_eq!(own_url(), format!("http://{named}"));

    admin::send(&listens, "POST", "/v1/nodes", &json!({"node": 1, "addr": listens})).unwrap();
    assert_eq!(own_url(), format!("http://{listens}"));
}

/// etcd's recipe for a lost disk, without a pause between the steps, and through two members.
#[tokio::test]
async fn a_member_is_removed_wiped_and_added_again() {
    let mut cluster = Cluster::with_one_group().await;
    let (leader, lost) = (cluster.leader(1).await, cluster.follower(1).await);
    let follower = NodeId(6 - leader.0 - lost.0);
    cluster.kv(lost).await.put(put("kept", "yes")).await.unwrap();
    cluster.stop_node(lost).await;
    fs::remove_dir_all(cluster.data(lost)).unwrap();
    cluster.leader(1).await;

    remove(&mut Members::new(cluster.channel(leader).await), lost.0.into()).await;
    let mut members = Members::new(cluster.channel(follower).await);
    assert_eq!(add(&mut members, cluster.url(lost), false).await, 4);
    let etcd = cluster.etcd.clone();
    let options = NodeOptions { node: NodeId(4), keys: None, etcd, ..cluster.options(lost) };
    cluster.launch(options).await;

    let kv = cluster.kv(lost).await;
    let read = until("the key", || async { kv.clone().range(get("kept")).await.ok() }).await;
    assert_eq!(pairs(read.get_ref()), [("kept".to_owned(), "yes".to_owned())]);
    let peers = cluster.node(follower).status().await.unwrap().peers;
    assert_eq!(Vec::from_iter(peers.iter().map(|peer| peer.id)), [leader.0, 4]);
    cluster.shutdown().await;
}

/// Each change takes several steps, and the next one is asked for at once, of another member. A
/// member that is removed while it runs keeps its id.
#[tokio::test]
async fn no_change_fails_on_its_own_effect_or_on_that_of_the_one_before() {
    let cluster = Cluster::with_one_group().await;
    let (leader, moved) = (cluster.leader(1).await, cluster.follower(1).await);
    let mut one = Members::new(cluster.channel(leader).await);
    let mut other = Members::new(connect(cluster.address(NodeId(6 - leader.0 - moved.0))).await);
    let spare = format!("http://{}", free_address());
    for _ in 0..3 {
        remove(&mut one, moved.0.into()).await;
        assert_eq!(ids(&mut other).await.len(), 2);
        assert_eq!(add(&mut other, cluster.url(moved), false).await, u64::from(moved.0));
        assert_eq!(add(&mut one, spare.clone(), true).await, 4);
        remove(&mut other, 4).await;
        assert_eq!(ids(&mut one).await, [1, 2, 3]);
        std::mem::swap(&mut one, &mut other);
    }
    cluster.shutdown().await;
}

#[tokio::test]
async fn calls_for_a_pbft_group_name_the_approvals_and_change_nothing() {
    let cluster = Cluster::of(Protocol::Pbft).await;
    let mut members = Members::new(cluster.channel(cluster.follower(1).await).await);
    let add = pb::MemberAddRequest {
        peer_ur_ls: vec![format!("http://{}", free_address())],
        is_learner: false,
    };
    let refusals = [
        members.member_add(add).await.unwrap_err(),
        members.member_remove(pb::MemberRemoveRequest { id: 4 }).await.unwrap_err(),
    ];
    for refusal in refusals {
        assert!(
            refusal.message().contains("approval of 3 of its members (1, 2, 3, 4)"),
            "{refusal}"
        );
    }
    assert_eq!(ids(&mut members).await, [1, 2, 3, 4]);
}
