use super::*;
use crate::tests::{id, logged, options, raft, run, stepped};
use roadstead_env::engine::{Batch, Durability, Space};

#[test]
fn the_port_gets_the_configured_limits_and_announces_the_release() {
    let mut options = options(&[]);
    let limits = &mut options.limits;
    (limits.max_entry_bytes, limits.peer_queue_bytes) = (1_001, 1_002);
    (limits.max_connections, limits.connection_requests) = (1_003, 1_004);
    let PortOptions { local, limits, seed, .. } =
        port_options(&options, &Registry::default(), 1, 7);
    assert_eq!(Release::announced(local.features), Some((Release::CURRENT, Release::CURRENT)));
    assert_eq!(
        (limits.client_frames.frame_bytes_max, limits.client_frames.entry_bytes_max),
        (1_001, 1_001)
    );
    assert_eq!(
        [limits.peer_queue_bytes, limits.connections_max, limits.requests_per_client_max],
        [1_002, 1_003, 1_004]
    );
    assert_eq!(seed, 6, "the port does not share the shard's seed");
}

#[test]
fn seeds_differ() {
    assert_ne!(random::seed(), random::seed());
}

#[test]
fn a_start_deletes_the_state_of_removed_groups() {
    let (options, mut batch) = (options(&[]), Batch::default());
    let (store, key) =
        (open_store(&options).unwrap(), store::prefix::state_data(store::Local(1), 1).key(b"a"));
    batch.put(Space::State, key.clone(), "left");
    store.state.commit(batch, Durability::Buffered).unwrap();
    let sweep = || logged(|| sweep_removed(&options, &store).unwrap());
    assert!(sweep().contains("keys=1") && sweep().is_empty());
    assert_eq!(store.state.get(Space::State, &key).unwrap(), None);
}

#[test]
fn nuraft_is_forgotten_only_under_the_extended_header() {
    run(async {
        let mut node = stepped(&[raft(0, "text", &[1])]).await;
        let mut group = plan::fresh(node.registry.group(id(0)).unwrap().clone(), false);
        group.log.as_mut().unwrap().kept.record = Some("met".into());
        for (header, is_kept) in [(HeaderPolicy::Auto, true), (HeaderPolicy::Extended, false)] {
            node.options.header = header;
            forget_nuraft(&mut node, &mut group);
            assert_eq!(group.log.as_ref().unwrap().kept.record.is_some(), is_kept);
        }
    });
}
