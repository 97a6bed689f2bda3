//! Which groups a node accepts: from its configuration, from an operator, and by invitation.

use super::*;
use crate::{GroupError, plan, waiting::Change};
use roadstead_config::{GENESIS_BYTES_MAX, HeaderPolicy};
use roadstead_spec::{
    EntryId, Incarnation,
    wire::{StoreId, body::Invitation},
};
use roadstead_store::Registry;
use tokio::sync::oneshot;

#[test]
fn an_invalid_group_is_refused_with_advice() {
    let genesis = |text: String| GroupOptions { genesis: text, ..raft(1, "text", &[1]) };
    let second = |group| GroupOptions { generation: 2, ..raft(group, "text", &[1]) };
    let legacy = |group| NodeOptions { header: HeaderPolicy::Legacy, ..options(&[group]) };
    let mut full = options(&[second(1), second(2)]);
    full.limits.max_groups = 1;
    let planned = |options| plan::plan_groups(&options, None, &mut Registry::default());
    for (options, advice) in [
        (options(&[raft(1, "text", &[2])]), "not among the members"),
        (NodeOptions { peers: [].into(), ..options(&[pbft(1)]) }, "member 2 has no address"),
        (NodeOptions { keys: None, ..options(&[pbft(1)]) }, "member 1 has no key"),
        (legacy(pbft(1)), "does not support PBFT"),
        (legacy(second(0)), "needs the extended header"),
        (options(&[genesis("bad".into())]), "bad genesis"),
        (options(&[genesis("a".repeat(GENESIS_BYTES_MAX + 1))]), "at most"),
        (full, "limits.max_groups (1)"),
    ] {
        let error = planned(options).unwrap_err();
        assert_eq!(error.exit_code(), 2);
        assert_says(error, advice);
    }
    let largest = genesis("a".repeat(GENESIS_BYTES_MAX));
    for options in [
        legacy(second(1)),
        legacy(raft(0, "text", &[1])),
        options(&[second(0)]),
        options(&[largest]),
    ] {
        assert_eq!(planned(options).unwrap().len(), 1);
    }
}

#[test]
fn a_configured_group_must_match_its_record() {
    let (group, mut registry) = (raft(1, "text", &[2, 1]), Registry::default());
    let options = options(std::slice::from_ref(&group));
    let (record, _) = plan::plan_groups(&options, None, &mut registry).unwrap().remove(0);
    assert_eq!(record.members, [NodeId(1), NodeId(2)]);
    assert!(plan::plan_groups(&options, None, &mut registry).unwrap().is_empty());
    assert_says(plan::plan_group(&options, &mut registry, &group).unwrap_err(), "already exists");
    let other = GroupOptions { genesis: "other".to_owned(), ..group };
    assert_says(plan::plan_group(&options, &mut registry, &other).unwrap_err(), "genesis_sha256");
    let clusters = std::collections::BTreeSet::from_iter((0..256).map(|it| other.incarnation(it)));
    assert_eq!(clusters.len(), 256, "the genesis hides no bit of the cluster id");
}

#[test]
fn errors_name_services_and_directories() {
    let services = Services::none().with("b", || Box::new(Text)).with("a", || Box::new(Text));
    assert_says(services.unknown(id(1), "c"), "known services: a, b");
    assert_eq!(format!("{services:?}"), r#"{"a", "b"}"#);
    assert_eq!(
        NodeOptions::new(NodeId(1), ANY_PORT.parse().unwrap(), "data").data.to_string(),
        "data"
    );
}

fn invite(node: &mut EventLoop, group: i32, incarnation: u64, service: &str) -> Option<u64> {
    let invitation = Invitation {
        generation: 1,
        founders: vec![NodeId(2)],
        service: service.to_owned(),
        genesis: String::new(),
        floor: EntryId::default(),
        stores: vec![(NodeId(1), StoreId(10)), (NodeId(2), StoreId(20))],
    };
    node.group_handler().invited(id(group), Incarnation(incarnation), invitation);
    node.registry.group(id(group)).map(|it| it.incarnation.0)
}

#[test]
fn an_invitation_needs_a_service_and_capacity_and_replaces_no_live_group() {
    run(async {
        let mut node = stepped(&[]).await;
        node.options.limits.max_groups = 1;
        assert_eq!(invite(&mut node, 1, 5, "unknown"), None);
        assert_eq!(invite(&mut node, 1, 5, "text"), Some(5));
        assert_eq!(invite(&mut node, 2, 5, "text"), None);
        let (reply, mut removed) = oneshot::channel();
        node.group_handler().remove(id(1), reply);
        assert!(matches!(removed.try_recv(), Ok(Err(GroupError::Failed { .. }))), "it is opening");
        node.turn();
        assert!(node.shard.reports().status(id(1)).is_some());
        assert_eq!(invite(&mut node, 1, 6, "text"), Some(5));

        node.peer_handler().learn_stores(&[(NodeId(1), StoreId(10)), (NodeId(3), StoreId(30))]);
        let stores = Vec::from_iter(node.registry.stores());
        assert_eq!(stores, [(NodeId(2), StoreId(20)), (NodeId(3), StoreId(30))]);
        node.group_handler().left(id(1), Default::default());
        assert!(node.registry.has_left(id(1), Incarnation(5)));
    });
}

fn add(node: &mut EventLoop, options: GroupOptions, is_new: bool) {
    let options = GroupOptions { is_new, ..options };
    node.command(Command::Add { options, machine: None, reply: oneshot::channel().0 });
}

fn pending_as_new(node: &EventLoop) -> Vec<i32> {
    let new = |change: &Change| match change {
        Change::Add { record, is_new: true, .. } => Some(record.group.get()),
        _ => None,
    };
    node.waiting.changes.values().filter_map(new).collect()
}

pub(super) fn is_recovering(node: &EventLoop, group: i32) -> bool {
    node.shard.reports().status(id(group)).unwrap().state
        == roadstead_api::types::GroupState::Recovering
}

#[test]
fn a_fence_reaches_raft_groups_that_are_not_open_yet() {
    run(async {
        assert!(!stepped(&[]).await.group_handler().can_know_that_a_group_is_new());
        let mut node = stepped(&[pbft(1)]).await;
        add(&mut node, pbft(2), true);
        add(&mut node, pbft(3), false);
        add(&mut node, raft(4, "text", &[1, 2]), true);
        assert_eq!(pending_as_new(&node), [2], "unreachable peers may have the Raft group");
        let (record, change) =
            plan::plan_group(&node.options, &mut node.registry, &raft(5, "text", &[1, 2])).unwrap();
        node.group_handler().create(record, change, None, true);
        invite(&mut node, 6, 5, "text");
        node.fence_handler().lost(id(4), NodeId(2));
        assert_eq!(pending_as_new(&node), [2]);
        let is_forgotten = |change: &Change| matches!(change, Change::Open(it) if it.log.as_ref().is_ok_and(|it| it.hard == it.hard.forgotten()));
        assert!(node.waiting.changes.values().any(is_forgotten));
        node.turn();
        assert_eq!(
            [1, 2, 3, 4, 5].map(|it| is_recovering(&node, it)),
            [false, false, false, true, true]
        );
    });
}

#[test]
fn a_diverged_member_starts_empty_under_new_keys_once() {
    run(async {
        let mut node = stepped(&[raft(1, "text", &[1, 2])]).await;
        let watch = node.callers.listeners.watch(&mut node.shard, node.options.node, id(1));
        assert_eq!(watch.unwrap().get().role, crate::Role::Follower);
        let key = |node: &EventLoop| node.shard.reports().log_extent(id(1)).unwrap().0;
        let old = key(&node);
        node.set_aside_handler().begin_without_data(old, id(1), Err("disk full".to_owned()));
        node.turn();
        assert_eq!(key(&node), old);
        for _ in 0..2 {
            node.set_aside_handler().set_aside(old, id(1));
            node.turn();
            assert_eq!(key(&node).local.0, old.local.0 + 1);
        }
        assert!(is_recovering(&node, 1));
    });
}

#[test]
fn a_failure_to_set_data_aside_is_retried_with_growing_pauses() {
    run(async {
        let mut node = stepped(&[raft(1, "text", &[1, 2])]).await;
        let key = |node: &EventLoop| node.shard.reports().log_extent(id(1)).unwrap().0;
        let (old, mut due) = (key(&node), node.now());
        for pause_ms in [1_000, 2_000, 4_000] {
            let before = node.now();
            node.set_aside_handler().begin_without_data(old, id(1), Err("disk full".to_owned()));
            due = node.waiting.set_aside[&id(1)].due;
            assert!((before.plus(pause_ms)..=node.now().plus(pause_ms)).contains(&due));
            node.set_aside_handler().start_due(before);
            node.turn();
            assert_eq!(key(&node), old);
        }
        node.set_aside_handler().start_due(due);
        node.turn();
        assert!(key(&node) != old && node.waiting.set_aside.is_empty());
    });
}

#[test]
fn a_duplicate_account_is_refused_only_in_a_group_that_is_certainly_new() {
    let genesis = "[balances]\n0xab = 1\n0xAB = 2".to_owned();
    let group = GroupOptions { genesis, ..raft(1, "contract", &[1]) };
    let (options, mut registry) =
        (NodeOptions { services: Services::none(), ..options(&[group]) }, Registry::default());
    assert_says(
        plan::plan_groups(&options, None, &mut registry).unwrap_err(),
        "give it one balance",
    );
    registry.plan_fence();
    assert_eq!(plan::plan_groups(&options, None, &mut registry).unwrap().len(), 1);
}

#[test]
fn a_group_that_blocks_an_invitation_is_logged_unless_it_is_newer() {
    run(async {
        let mut node = stepped(&[GroupOptions { generation: 2, ..raft(2, "text", &[1]) }]).await;
        invite(&mut node, 1, 5, "text");
        for (group, incarnation, warns) in [(1, 5, false), (1, 6, true), (2, 6, false)] {
            let log = logged(|| _ = invite(&mut node, group, incarnation, "text"));
            assert_eq!(log.contains("has another group with this id"), warns);
        }
    });
}
