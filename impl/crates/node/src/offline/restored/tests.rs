use super::*;
use crate::{
    cluster::configured_catalog,
    tests::{catalog, group_record, head, id, node_record, pbft, policy, raft, tenant_record},
};
use serde_json::json;

#[test]
fn a_restored_catalog_keeps_the_configured_id_only_with_the_same_founders() {
    let (nodes, first) = ([1, 2, 3, 4].map(NodeId), FIRST_ID.get());
    let mut saved = catalog(head(1, 1), nodes.map(|it| node_record(it.0, "active")));
    saved.intent.extend([group_record(first - 1, json!({}))]);
    saved.head.lineage.incarnation = configured_catalog(&nodes[..3]).incarnation(7);
    for (group, cluster, members, expected) in [
        (first, Some(7), None, first),
        (first, None, None, first - 2),
        (first, Some(7), Some(&nodes[1..]), first - 2),
        (9, None, None, 9),
    ] {
        saved.head.lineage.group = id(group);
        let options = super::group(&saved, cluster, members);
        assert_eq!(
            (options.group, &options.members[..]),
            (id(expected), members.unwrap_or(&nodes[..3]))
        );
    }
}

#[test]
fn an_offline_restore_records_what_it_has_placed() {
    let nodes = [node_record(1, "active"), node_record(2, "draining"), node_record(3, "active")];
    let mut saved = catalog(head(4, 99), nodes);
    saved.intent.extend([
        tenant_record(1, &policy(1, 1)),
        group_record(2, json!({"state": "deleted"})),
        group_record(3, json!({})),
    ]);
    let members = [NodeId(1), NodeId(2)];
    let [own, placed] = [raft(9, "store", &[1]), pbft(1)]
        .map(|options| Placed { options, voters: members.to_vec() });
    for (kept, nodes) in [(None, &[1, 2, 3][..]), (Some(&members[..]), &[1])] {
        let new = rewrite(&saved, 7, &own, [&placed].into_iter(), kept, false);
        assert_eq!(Vec::from_iter(new.intent.nodes().keys().map(|it| it.0)), nodes);
        assert!(new.intent.groups().keys().eq(&[id(1), id(2)]));
        let group = &new.intent.groups()[&id(1)];
        assert!(group.is_pbft && group.members.voters.iter().eq(members));
        assert_eq!(group.tenant.as_ref().map(|it| (it.effective, it.purge_at)), Some((0, None)));
        assert_eq!((group.incarnation, new.head.lineage.epoch), (pbft(1).incarnation(7), 5));
        assert_eq!(new.head.revision, new.intent.records().count() as u64);
    }
}
