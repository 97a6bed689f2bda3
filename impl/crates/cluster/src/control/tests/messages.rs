//! Requests for the controller, and messages between nodes.

use super::*;
use crate::{
    catalog::{Cursor, Inventory, Journal},
    control::{
        adopt,
        message::{refused, unavailable},
        poller,
    },
};
use futures_util::FutureExt;
use roadstead_api::types::ErrorCode;
use roadstead_base::response::{Rejection, Response};
use roadstead_spec::{
    cluster::{Refusal, TenantRefusal},
    tenant::TENANT,
};
use serde_json::{from_value, json};
use std::time::Duration;

fn replied(reply: &Reply) -> Response {
    answered(serde_json::to_vec(reply).unwrap())
}

fn responding(peer: impl FnMut(&[u8]) -> Response + Send + 'static) -> ClusterHandle {
    Stub::with_peer(peer).handle()
}

fn inventory(head: Head) -> Box<Inventory> {
    let (cursor, node, replicas) = Default::default();
    Box::new(Inventory { head, time: 0, cursor, has_more: false, node, replicas })
}

#[test]
fn the_controller_hears_of_changes_without_secrets_in_the_audit_text() {
    run(async {
        let (sender, mut calls) = tokio::sync::mpsc::unbounded_channel();
        let node = responding(move |message| {
            let message = serde_json::from_slice(message).unwrap();
            let Message::Call(Call::Change { caller, change, .. }) = message else {
                return replied(&Reply::Progress(Default::default()));
            };
            sender.send((caller, change)).unwrap();
            replied(&Reply::Applied(Default::default()))
        });
        node.set_catalog(head(1, 1), [node_record(2, "active"), node_record(3, "removed")]);
        *node.shared.leader.lock() = Some(NodeId(2));
        for request in [
            json!({"set_operator": {"name": "a", "operator": {"password": format!("$2b$10${:53}", "secret")}}}),
            json!({"add_groups": {"first": 1, "last": 1, "generation": 1, "service": TENANT, "genesis": "secret"}}),
        ] {
            node.change_cluster(&"€".repeat(99), from_value(request).unwrap()).await.unwrap();
            let (caller, change) = calls.try_recv().unwrap();
            assert!(caller == "€".repeat(85) && !change.contains("secret"), "{change}");
        }
        for (peer, has_address, expected) in [
            (2, false, Some("remove_node")),
            (2, true, None),
            (3, true, Some("add_node")),
            (3, false, None),
            (4, false, None),
        ] {
            node.record_address(NodeId(peer), has_address.then(String::new)).await;
            assert_eq!(
                calls.try_recv().ok().as_ref().and_then(|it| it.1.split('"').nth(1)),
                expected
            );
        }
        node.audit("a", "b");
        assert_eq!(calls.recv().await.unwrap(), ("a".into(), "b".into()));
        assert_says(node.adopt_cluster("", true).await.unwrap_err().error, "has a quorum");
        node.adopt_cluster("", false).await.unwrap();
        assert_says(calls.try_recv().unwrap().1, "adopt");
    });
}

#[test]
fn only_an_unanswered_change_has_an_unknown_outcome() {
    run(async {
        let change = Call::Change { caller: "".into(), change: "".into(), request: None };
        let read = Call::Progress { first: id(1), last: id(1) };
        for (call, rejection, code) in [
            (&change, Rejection::DeadlineExceeded, ErrorCode::OutcomeUnknown),
            (&change, Rejection::NoSuchGroup, ErrorCode::Unavailable),
            (&read, Rejection::Busy(""), ErrorCode::Unavailable),
        ] {
            let node = responding(move |_| Response::Rejected(rejection.clone()));
            node.set_catalog(head(1, 1), []);
            *node.shared.leader.lock() = Some(NodeId(2));
            assert_eq!(
                node.call_controller(call.clone(), Duration::ZERO).await.unwrap_err().code,
                code
            );
        }
    });
}

#[test]
fn refusals_have_the_error_code_of_their_cause() {
    for (refusal, code) in [
        (TenantRefusal::Exists("").into(), ErrorCode::AlreadyRegistered),
        (TenantRefusal::IdUsed.into(), ErrorCode::Removed),
        (Refusal::NoSuchGroup, ErrorCode::NoSuchGroup),
        (Refusal::NoSuchNode(NodeId(2)), ErrorCode::NotFound),
        (Refusal::NodeDown(NodeId(2)), ErrorCode::Unavailable),
        (Refusal::Range, ErrorCode::BadRequest),
    ] {
        assert_eq!(refused(&refusal).code, code);
    }
}

#[test]
fn adoption_needs_all_nodes_and_a_rebuild_the_newest_copy() {
    run(async {
        let has = |revision| Reply::Inventory(inventory(head(1, revision)));
        for (peer, rebuilds, expected) in [
            (has(4), false, "node 1 reports"),
            (has(5), false, "node 1 reports"),
            (has(6), false, "node 2 reports"),
            (Reply::Silence, false, "start it"),
            (has(6), true, "sent to node 2"),
            (Reply::Silence, true, "node 1 stopped"),
        ] {
            let mut replies = vec![Reply::Failed(unavailable("sent to node 2")), peer];
            let stub = Stub {
                inventory: Some(|| {
                    let mut own = inventory(head(1, 5));
                    own.node.peers.insert(NodeId(2), String::new());
                    own
                }),
                ..Stub::with_peer(move |_| replied(&replies.pop().unwrap()))
            };
            let node = stub.handle();
            let why = adopt::found(&node, String::new(), rebuilds).await.unwrap_err();
            assert_says(format!("{why:?}"), expected);
        }
    });
}

#[test]
fn the_journal_lists_each_changed_group_once() {
    let journal = Journal::default();
    (0..=251).chain([0]).for_each(|it| journal.note(Some(id(it))));
    let (first, middle, has_more) = journal.page(Cursor::default());
    assert!(has_more && first.iter().copied().eq((1..=250).map(id)));
    let (rest, mut end, has_more) = journal.page(middle);
    assert_eq!((rest, has_more), (vec![id(251), id(0)], false));
    assert!(journal.changed(end).now_or_never().is_none());
    journal.note(None);
    assert!(journal.changed(end).now_or_never().is_some() && journal.page(end).0.is_empty());
    end.session ^= 2;
    assert_eq!(journal.page(end).0, first, "a cursor from before a restart");
}

#[test]
fn a_poll_collects_all_pages_unless_the_peer_has_restarted() {
    run(async {
        let journal = Journal::default();
        (1..=300).for_each(|it| journal.note(Some(id(it))));
        let node = responding(move |message| {
            let Ok(Message::Poll { since, .. }) = serde_json::from_slice(message) else { panic!() };
            let ((groups, cursor, has_more), node) = (journal.page(since), Default::default());
            let replicas = groups.into_iter().map(|it| (it, None)).collect();
            let page = Inventory { head: head(1, 1), time: 0, cursor, has_more, node, replicas };
            replied(&Reply::Inventory(Box::new(page)))
        });
        let mut found = poller::fetch(&node, NodeId(2), None, Cursor::default()).await.unwrap();
        assert!(found.replicas.iter().map(|it| it.0).eq((1..=300).map(id)));
        found.cursor.session ^= 2;
        assert!(poller::fetch(&node, NodeId(2), None, found.cursor).await.is_err());
    });
}

#[test]
fn an_operator_cannot_add_or_remove_a_tenants_replica_directly() {
    run(async {
        let with_replica =
            |service| Stub { replica: Some(replica(service)), ..Stub::new() }.handle();
        with_replica("text").check_removed_group(id(1)).await.unwrap();
        let node = with_replica(TENANT);
        for (generation, incarnation, voter, is_allowed) in
            [(1, 7, 1, false), (1, 7, 2, true), (1, 8, 1, true), (0, 8, 2, false)]
        {
            let members = json!({"voters": [voter], "learners": []});
            let fields =
                json!({"generation": generation, "incarnation": incarnation, "members": members});
            node.set_catalog(head(1, 1), [group_record(1, fields)]);
            assert_eq!(node.check_removed_group(id(1)).await.is_ok(), is_allowed);
        }
        node.set_catalog(head(1, 1), [tenant_record(1, &policy(1, 1))]);
        for (group, service, refusal) in [
            (1, "kv", Some(Refusal::TenantGroup(id(1)))),
            (2, "kv", None),
            (2, TENANT, Some(Refusal::TenantService)),
        ] {
            let checked = node.check_added_group(id(group), service, "", false).await;
            assert_eq!(checked.err(), refusal.as_ref().map(refused));
        }
    });
}
