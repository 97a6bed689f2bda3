//! Several nodes in memory, connected over loopback.

use super::*;
use crate::{GroupError, Role};
use roadstead_api::types::{Approval, PeerState};
use roadstead_base::{outcome::Reason, response::Rejection};
use roadstead_config::HeaderPolicy;
use roadstead_shard::{Hop, Operation};
use roadstead_spec::wire::body::{Purpose, RelayKind};

/// Nodes 1 to `size`. The members of `group` have it.
pub(super) async fn cluster(size: u32, group: GroupOptions, header: HeaderPolicy) -> Vec<Handle> {
    let (mut nodes, mut addresses) = (Vec::new(), Vec::new());
    for node in (1..=size).map(NodeId) {
        let mut options = NodeOptions { node, keys: Some(keys(node.0)), ..options(&[]) };
        if node.0 == size {
            options.header = header;
        }
        let (node, handle) = try_open(options, None).await.unwrap();
        addresses.push(node.local_addr().to_string());
        nodes.push((node, handle));
    }
    let mut handles = Vec::new();
    for (mut node, handle) in nodes {
        for (peer, address) in (1..).zip(&addresses) {
            node.peer_handler().set_address(
                NodeId(peer),
                Some(address.clone()),
                tokio::sync::oneshot::channel().0,
            );
        }
        spawn_local(node.run());
        handles.push(handle);
    }
    for node in &handles {
        until(async || {
            node.status().await.unwrap().peers.iter().all(|it| it.state == PeerState::Connected)
        })
        .await;
    }
    for node in &group.members {
        handles[node.0 as usize - 1].add_group(group.clone(), None).await.unwrap();
    }
    handles
}

#[test]
fn a_group_moves_to_another_node() {
    run(async {
        let nodes = cluster(2, raft(1, "text", &[1]), HeaderPolicy::Auto).await;
        let (old, new) = (member(&nodes[0], 1), member(&nodes[1], 1));
        old.write("a").await.answer().unwrap();
        let founders = old.members().await.unwrap();
        old.change_members(founders.clone().with_learner(NodeId(2))).await.unwrap();
        let members = old.members().await.unwrap();
        assert_eq!((members.voters(), members.learners()), (vec![NodeId(1)], vec![NodeId(2)]));
        assert!(matches!(old.change_members(founders).await, Err(GroupError::NotChanged { .. })));
        let page = nodes[0].log(id(1), Index(3), Index(3)).await.unwrap();
        assert_says(page.entries[0].command.as_ref().unwrap(), "2");

        until(async || new.barrier().await.is_ok()).await;
        let mut watch = new.watch().await.unwrap();
        assert_eq!(watch.get().role, Role::Learner);
        old.change_members(members.with_voter(NodeId(2))).await.unwrap();
        until(async || {
            old.transfer_leadership(NodeId(2)).await.is_ok() || watch.get().role == Role::Leader
        })
        .await;
        watch.wait_for(|it| it.voters.len() == 2).await.unwrap();
        until(async || {
            new.change_members(new.members().await.unwrap().without(NodeId(1))).await.is_ok()
        })
        .await;
        until(async || matches!(nodes[0].digest(id(1)).await, Err(GroupError::NoSuchGroup(_))))
            .await;
        assert_eq!(new.write_once("b").await.answer().unwrap(), "ab");
    });
}

#[test]
fn peers_survey_each_other() {
    run(async {
        let nodes = cluster(2, raft(1, "text", &[2]), HeaderPolicy::Auto).await;
        let (node, peer) = (&nodes[0], NodeId(2));
        until(async || {
            node.internal().surveys().ping(peer).await.is_ok() && node.internal().can_relay().await
        })
        .await;
        until(async || {
            node.internal()
                .surveys()
                .node_report(Some(peer))
                .await
                .is_ok_and(|it| it.connected == [1])
        })
        .await;
        assert_eq!(node.highest_node().await, Some(peer));
        let remembered = node.internal().remembered().await.unwrap();
        assert_eq!(remembered.taken, [peer].into());
        assert_eq!(remembered.own_address, Some(node.status().await.unwrap().listen));
        assert!(node.set_address(peer, None).await);
        until(async || node.status().await.unwrap().peers.is_empty()).await;
    });
}

#[test]
fn a_legacy_peer_replicates_only_the_first_generation_of_group_0() {
    run(async {
        let first = raft(0, "text", &[1, 2]);
        let nodes = cluster(2, first.clone(), HeaderPolicy::Legacy).await;
        for node in &nodes {
            until(async || node.group(id(0)).await.unwrap().applied > 0).await;
        }
        for (node, advice) in nodes.iter().zip(["switch node 2", "on this node"]) {
            let second = GroupOptions { generation: 2, ..first.clone() };
            assert_says(node.add_group(second, None).await.unwrap_err(), advice);
        }
    });
}

#[test]
fn a_node_joins_a_pbft_group_that_has_approved_it() {
    run(async {
        let nodes = cluster(5, pbft(1), HeaderPolicy::Auto).await;
        assert_eq!(member(&nodes[0], 1).write_once("a").await.answer().unwrap(), "a");
        for node in &nodes[..3] {
            let approval = Approval::new(0, vec![1, 2, 3, 4, 5], [].into());
            assert!(node.approve_members(id(1), approval).await.unwrap().stored);
        }
        until(async || {
            member(&nodes[4], 1).query_stale("").await.answer().is_ok_and(|it| it == "a")
        })
        .await;
    });
}

#[test]
fn a_group_without_a_quorum_is_recovered_under_a_new_incarnation() {
    run(async {
        let nodes = cluster(2, raft(1, "text", &[1, 2]), HeaderPolicy::Auto).await;
        let (node, group) = (&nodes[0], member(&nodes[0], 1));
        group.write_once("a").await.answer().unwrap();
        let before = node.internal().condition(id(1)).unwrap().lineage;
        nodes[1].shutdown(Duration::ZERO).await;
        until(async || node.recover(id(1)).await.is_ok()).await;
        assert_eq!(group.write("b").await.answer().unwrap(), "ab");
        assert_ne!(node.internal().condition(id(1)).unwrap().lineage, before);
    });
}

#[test]
fn a_peer_sends_the_reason_of_a_rejection_and_checks_the_incarnation() {
    run(async {
        let nodes = cluster(2, raft(1, "kv", &[2]), HeaderPolicy::Auto).await;
        nodes[1].backups.reservations.current.send_replace([(id(1), 1)].into());
        let hop = Hop::new(NodeId(2), RelayKind::Proxy).with(Purpose::Forward);
        let write = async || {
            nodes[0]
                .node()
                .relay(Some(hop), id(1), Operation::Write("a".into()), DEADLINE)
                .await
                .outcome()
                .await
        };
        assert_eq!(write().await, Reason::Restoring.into());
        let other = GroupOptions { generation: 2, ..raft(1, "text", &[1]) };
        nodes[0].add_group(other, None).await.unwrap();
        assert_eq!(write().await, Rejection::NoSuchGroup.into());
    });
}
