//! Tests that hold for groups of either protocol run on both.

use std::sync::Arc;

use roadstead_base::keys::{Keyring, SecretKey};
use roadstead_config::{PBFT_MEMBERS_MIN, Protocol};
use roadstead_node::GroupOptions;
use roadstead_spec::{GroupId, NodeId};

/// Makes two tests of each function, one per protocol. That on PBFT costs about twice as much, and
/// runs in a step of its own.
#[macro_export]
macro_rules! on_both_protocols {
    ($($(#[$attribute:meta])* $test:ident),* $(,)?) => {
        mod on_raft {
            $(#[tokio::test]
            $(#[$attribute])*
            async fn $test() {
                super::$test(roadstead::config::Protocol::Raft).await;
            })*
        }
        #[allow(unused_attributes, reason = "a test may be ignored on both protocols")]
        mod on_pbft {
            $(#[tokio::test]
            #[ignore = "step pbft-tests"]
            $(#[$attribute])*
            async fn $test() {
                super::$test(roadstead::config::Protocol::Pbft).await;
            })*
        }
    };
}
pub use on_both_protocols;

/// As many nodes as it takes for one that fails.
pub fn nodes(protocol: Protocol) -> Vec<NodeId> {
    let nodes = if protocol == Protocol::Pbft { PBFT_MEMBERS_MIN as u32 } else { 3 };
    (1..=nodes).map(NodeId).collect()
}

/// A group of all these nodes.
pub fn group(protocol: Protocol, id: i32, service: &str, nodes: &[NodeId]) -> GroupOptions {
    GroupOptions { protocol, ..GroupOptions::raft(GroupId::new(id).unwrap(), service, nodes) }
}

/// What a node signs with and knows the others by. The keys are no secrets.
pub fn keys(cluster: u128, nodes: &[NodeId], own: NodeId) -> Arc<Keyring> {
    let key = |node: NodeId| SecretKey::from_bytes([node.0 as u8; 32]);
    let public = nodes.iter().map(|node| (*node, key(*node).public())).collect();
    Arc::new(Keyring::new(cluster, key(own), public))
}
