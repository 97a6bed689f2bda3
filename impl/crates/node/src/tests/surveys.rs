//! What a node reports about itself, and how it reads the reports of peers.

use super::*;
use crate::{NoReport, NodeReport};
use roadstead_base::response::Rejection;
use roadstead_shard::{Millis, Summary};
use serde_json::json;

#[test]
fn resources_have_the_slow_syncs_and_the_time_until_expiry() {
    let (_clock, now) = (Clock::stop(), Clock::UNIX_SECONDS);
    let (sync_seconds, certificates_end) = ([0.125, 0.25], [Some(now + 30), Some(now - 5)]);
    let it = NodeReport { sync_seconds, certificates_end, ..NodeReport::default() }.resources();
    assert_eq!((it.sync_ms, it.expiry_seconds), (250, [Some(30), Some(-5)]));
}

#[test]
fn diagnostics_list_the_groups_that_admit_anonymous_clients() {
    run(async {
        let node =
            start(options(&[raft(1, "kv", &[1]), raft(2, "kv", &[1]), raft(3, "text", &[1])]))
                .await;
        node.internal().set_default_group(id(1));
        let found = async || node.internal().diagnostics(None).await.unwrap();
        assert_eq!(found().await.default_group, [id(1)]);

        let public = |id, service, state| {
            group_record(id, json!({"service": service, "is_public": true, "state": state}))
        };
        let mut records = vec![
            public(1, "kv", "serving"),
            group_record(2, json!({"service": "kv"})),
            public(3, "text", "serving"),
            public(4, "kv", "serving"),
            public(5, "kv", "deleted"),
        ];
        node.set_catalog(head(1, 1), records.clone());
        assert!(found().await.anonymous.is_empty(), "it matters only with tenants");

        records.push(tenant_record(6, &policy(6, 1)));
        for (index, is_closed, open) in
            [(2, false, &[1, 2, 3, 4].map(id)[..]), (3, true, &[1, 3, 4].map(id)[..])]
        {
            let settings =
                serde_json::from_value(json!({"settings": {"is_closed": is_closed}})).unwrap();
            node.set_catalog(head(1, index), [records.clone(), vec![settings]].concat());
            assert_eq!(
                [node.internal().open_groups().await, found().await.anonymous],
                [open, open]
            );
        }
    });
}

#[test]
fn diagnostics_list_a_recovered_group_until_that_is_withdrawn() {
    run(async {
        let (mut node, handle) = try_open(options(&[]), None).await.unwrap();
        for (group, founders) in [(1, Some(3)), (2, Some(5)), (1, None)] {
            node.surveyed.note_members(Millis(0), id(group), false, founders);
        }
        spawn_local(node.run());
        assert_eq!(
            handle.internal().diagnostics(None).await.unwrap().recovered,
            [(id(2), 5)].into()
        );
    });
}

#[test]
fn a_peers_pages_must_advance() {
    run(async {
        let page = |next: Option<i32>| answered(&(vec![Summary::default()], next));
        for (second, expected) in [
            (page(Some(6)), Ok(3)),
            (page(Some(5)), Err(NoReport::Unanswered)),
            (Rejection::NoSuchGroup.into(), Err(NoReport::NotAsked)),
        ] {
            let mut pages = [page(Some(5)), second, page(None)].into_iter();
            let node = responding(move |_, _| pages.next().unwrap());
            assert_eq!(
                node.internal().surveys().summaries(Some(NodeId(2))).await.map(|it| it.len()),
                expected
            );
        }
    });
}
