//! The feature bits that a peer receives in the handshake.

use super::*;
use crate::probe::{Inspector, Probe, View};
use roadstead_net::port::PortEvent;
use roadstead_shard::{Input, Outputs};
use roadstead_spec::{watermark::FEATURE_WATERMARKS, wire::body::FEATURE_ROUTING};
use roadstead_store::{Backlog, Completion, Store, Submission, storage::RoundProbe};
use std::sync::OnceLock;

#[derive(Debug, Default)]
struct Features {
    withheld: u64,
    received: OnceLock<u64>,
}

impl RoundProbe for Features {
    fn before_round(&self, _: &mut Vec<Submission>) {}
    fn after_round(&self, _: &mut Vec<Completion>) {}
}

impl Probe for Features {
    fn opened(&self, _: &Store) {}
    fn reports_watermarks(&self) -> bool {
        true
    }
    fn withheld_features(&self) -> u64 {
        self.withheld
    }
    fn running(&self, _: Inspector) {}
    fn port_event(&self, _: View<'_>, event: &PortEvent) {
        if let PortEvent::PeerUp { identity: Some(peer), .. } = event {
            self.received.get_or_init(|| peer.features);
        }
    }
    fn before_turn(&self, _: View<'_>, _: &mut Vec<Input>, _: &mut Backlog) {}
    fn after_turn(&self, _: View<'_>, _: &mut Outputs) {}
}

async fn announced(probe: Option<Arc<dyn Probe>>) -> u64 {
    let (observer, listeners, mut nodes) =
        (Arc::new(Features::default()), Default::default(), Vec::new());
    for (node, probe) in [(NodeId(1), probe), (NodeId(2), Some(observer.clone()))] {
        let options = NodeOptions { node, ..options(&[]) };
        let opening =
            crate::open::open_probed(probe, options, &listeners, resources(), None, |_, _| None);
        let (node, handle) = Box::pin(opening).await.unwrap();
        nodes.push((handle, node.local_addr().to_string()));
        spawn_local(node.run());
    }
    assert!(nodes[0].0.set_address(NodeId(2), Some(nodes[1].1.parse().unwrap())).await);
    assert!(nodes[1].0.set_address(NodeId(1), Some(nodes[0].1.parse().unwrap())).await);
    until(async || observer.received.get().is_some()).await;
    *observer.received.get().unwrap()
}

#[test]
fn a_node_announces_its_features_except_the_withheld_ones() {
    run(async {
        let all = announced(None).await;
        assert_eq!(all, 0xda10_fff9 | FEATURE_WATERMARKS, "{all:#x}");
        let older = Features { withheld: FEATURE_ROUTING, ..Features::default() };
        assert_eq!(announced(Some(Arc::new(older))).await, all - FEATURE_ROUTING);
    });
}
