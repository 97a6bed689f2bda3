//! Requests for the controller, and messages between nodes.

use super::*;
use crate::{
    catalog::{Cursor, Inventory, Journal},
    cluster::{
        adopt, agent,
        message::{refused, unavailable},
        poller,
    },
    command::{ClusterCommand, Command, RelayCommand},
    tests::{
        answered_with, detached, head, host_and_peer, node_record, policy, reserved, responding,
        scripted, tenant_record, try_open,
    },
};
use futures_util::FutureExt;
use roadstead_base::{api_types::ErrorCode, outcome::Outcome, response::Rejection};
use roadstead_spec::{
    cluster::{CATALOG, FIRST_TENANT_GROUP, Refusal, TenantRefusal},
    tenant::TENANT,
};
use serde_json::{from_value, json};
use std::time::Duration;

fn replied(reply: &Reply) -> Outcome {
    answered_with(serde_json::to_vec(reply).unwrap())
}

fn inventory(head: Head) -> Box<Inventory> {
    let (cursor, node, replicas) = Default::default();
    Box::new(Inventory { head, time: 0, cursor, has_more: false, node, replicas })
}

#[test]
fn requests_are_validated_before_the_catalog_is_needed() {
    run(async {
        let mut options = options(&[]);
        options.limits.max_entry_bytes = 1_024;
        let node = start(options).await;
        let groups = |service, generation| json!({"add_groups": {"first": 1, "last": 1, "generation": generation, "service": service}});
        let operator =
            |name: &str| json!({"set_operator": {"name": name, "operator": "certificate"}});
        let password = |name, prefix, rest: &str| json!({"set_operator": {"name": name, "operator": {"password": format!("{prefix}{rest:x<52}x")}}});
        let peer = |address| json!({"add_node": {"node": 2, "address": address}});
        for (valid, invalid) in [
            (groups("kv", 1), groups("kv", 0)),
            (groups(TENANT, 1), groups(CATALOG, 1)),
            (groups("text", 2), groups("unknown", 1)),
            (peer("127.0.0.1:1"), peer("no port")),
            (operator("a"), operator("")),
            (operator("a:b"), operator("a\n")),
            (operator(&"a".repeat(256)), operator(&"a".repeat(257))),
            (password("a", "$2a$04$", ""), password("a", "$2a$03$", "")),
            (password("a", "$2b$16$", ""), password("a", "$2b$17$", "")),
            (password("a", "$2y$10$", ""), password("a", "$2y$10$x", "")),
            (password("a", "$2y$10$", "/"), password("a", "$2y$10$", "\n")),
            (password("a-b", "$2y$10$", ""), password("a:b", "$2y$10$", "")),
        ] {
            for (request, code) in [(valid, ErrorCode::NotFound), (invalid, ErrorCode::BadRequest)]
            {
                let result = node.change_cluster("", from_value(request.clone()).unwrap()).await;
                assert_eq!(result.unwrap_err().code, code, "{request}");
            }
        }
        for bytes in [254, 255] {
            let mut request = groups("text", 1);
            request["add_groups"]["genesis"] = "g".repeat(bytes).into();
            let why = node.change_cluster("", from_value(request).unwrap()).await.unwrap_err();
            assert_eq!(why.error.contains("does not fit"), bytes == 255);
        }
    });
}

#[test]
fn the_controller_hears_of_changes_without_secrets_in_the_audit_text() {
    run(async {
        let (sender, mut calls) = tokio::sync::mpsc::unbounded_channel();
        let node = responding(move |_, operation| {
            let message = serde_json::from_slice(&operation.payload()[1..]).unwrap();
            let Message::Call(Call::Change { caller, change, .. }) = message else {
                return replied(&Reply::Progress(Default::default()));
            };
            sender.send((caller, change)).unwrap();
            replied(&Reply::Applied(Default::default()))
        });
        node.set_catalog(head(1, 1), [node_record(2, "active"), node_record(3, "removed")]);
        *node.cluster.shared.leader.lock() = Some(NodeId(2));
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
            node.cluster.record_address(NodeId(peer), has_address.then(String::new)).await;
            assert_eq!(
                calls.try_recv().ok().as_ref().and_then(|it| it.1.split('"').nth(1)),
                expected
            );
        }
        node.internal().cluster().audit("a", "b");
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
            let node = responding(move |_, _| rejection.clone().into());
            node.set_catalog(head(1, 1), []);
            *node.cluster.shared.leader.lock() = Some(NodeId(2));
            assert_eq!(
                node.cluster.call_controller(call.clone(), Duration::ZERO).await.unwrap_err().code,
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
            let mut node = scripted(move |command| match command {
                Command::Cluster(ClusterCommand::Inventory(_, reply)) => {
                    let mut own = inventory(head(1, 5));
                    own.node.peers.insert(NodeId(2), String::new());
                    reply.send(own).unwrap();
                }
                Command::Relay(RelayCommand::Request { reply, .. }) => {
                    _ = reply.send(replied(&replies.pop().unwrap()))
                }
                _ => {}
            });
            node.configure_catalog(&options(&[]));
            let why = adopt::found(&node.cluster, String::new(), rebuilds).await.unwrap_err();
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
fn a_peer_serves_polls_in_pages_and_forwards_one_hop() {
    run(async {
        let [host, peer] = host_and_peer("text").await;
        (1..=300).for_each(|it| host.catalog().journal.note(Some(id(it))));
        let mut found =
            poller::fetch(&peer.cluster, NodeId(1), None, Cursor::default()).await.unwrap();
        let replicas = std::collections::BTreeMap::from_iter(found.replicas);
        assert_eq!((replicas.len(), replicas.values().flatten().count()), (300, 1));
        assert!(!found.node.is_full && !found.node.awaits_census && found.node.priority.is_none());
        found.cursor.session ^= 2;
        assert!(poller::fetch(&peer.cluster, NodeId(1), None, found.cursor).await.is_err());

        let forward = |to, message| Message::Forward {
            to: NodeId(to),
            message: Box::new(message),
            timeout: DEADLINE,
        };
        let call = || Message::Call(Call::Progress { first: id(1), last: id(1) });
        assert!(matches!(
            agent::reply(&peer.cluster, forward(1, call())).await,
            Reply::NoController
        ));
        for message in [forward(2, call()), forward(1, forward(2, call()))] {
            assert!(matches!(agent::reply(&peer.cluster, message).await, Reply::NotConnected));
        }
    });
}

#[test]
fn a_node_adds_active_peers_and_forgets_removed_ones_outside_its_groups() {
    run(async {
        let (mut node, handle) =
            try_open(options(&[raft(1, "text", &[1, 2])]), None).await.unwrap();
        let (_socket, address) = reserved();
        let record = |node, state| {
            from_value(json!({"node": [node, {"address": address, "state": state}]})).unwrap()
        };
        let active = [1, 2, 3, 4].map(|it| record(it, "active"));
        let mut step = |records: &[Record], commands: Vec<ClusterCommand>| {
            handle.set_catalog(head(1, 1), [&active, records].concat());
            commands.into_iter().for_each(|it| node.command(Command::Cluster(it)));
            assert_ne!(node.options.peers[&NodeId(2)], address);
            Vec::from_iter(node.options.peers.keys().map(|it| it.0))
        };
        let add = |returned| vec![ClusterCommand::AddPeers { returned }];
        let forget = [2, 3, 4].map(|it| ClusterCommand::Forget(NodeId(it))).into();
        assert_eq!(
            step(&[record(5, "draining"), node_record(6, "active")], add(vec![])),
            [2, 3, 4]
        );
        assert_eq!(step(&[record(2, "removed"), record(3, "removed")], forget), [2, 4]);
        assert_eq!(step(&[], add(vec![])), [2, 4]);
        assert_eq!(step(&[], add(vec![NodeId(2), NodeId(3)])), [2, 3, 4]);
    });
}

#[test]
fn the_configuration_tells_a_node_without_a_copy_about_the_catalog() {
    let first = FIRST_TENANT_GROUP.get();
    let mut node_options = options(&[first - 1, first].map(|it| raft(it, "kv", &[1])));
    for (exists, founder, has_catalog) in
        [(false, None, false), (true, None, true), (false, Some(1), true), (false, Some(2), true)]
    {
        let (mut node, options) = (detached(), &mut node_options.catalog);
        (options.exists, options.founders) = (exists, Vec::from_iter(founder.map(NodeId)));
        node.configure_catalog(&node_options);
        assert_eq!((node.has_catalog(), node.internal().has_tenants()), (has_catalog, exists));
        assert_eq!(node.catalog().founded_group().is_some(), founder == Some(1));
        assert_eq!(node.catalog().configured.lock().is_empty(), founder.is_none());
        node.internal().cluster().reserve_groups([id(1), id(first + 1)]);
        assert_eq!(*node.catalog().reserved.lock(), [id(first), id(first + 1)].into());
        for (head, may_have_tenants) in [(Head::default(), true), (head(1, 1), false)] {
            node.set_catalog(head, []);
            assert_eq!(
                (node.has_catalog(), node.internal().has_tenants()),
                (true, may_have_tenants)
            );
        }
    }
}

#[test]
fn an_operator_cannot_add_or_remove_a_tenants_replica_directly() {
    run(async {
        let plain = start(options(&[raft(1, "text", &[1])])).await;
        plain.internal().cluster().check_removed_group(id(1)).await.unwrap();
        let mut status = plain.group(id(1)).await.unwrap();
        (status.service, status.incarnation) = (TENANT.into(), "7".into());
        let node = scripted(move |command| {
            if let Command::Group { reply, .. } = command {
                _ = reply.send(Some(status.clone()));
            }
        });
        for (generation, incarnation, voter, is_allowed) in
            [(1, 7, 0, false), (1, 7, 2, true), (1, 8, 0, true), (0, 8, 2, false)]
        {
            let members = json!({"voters": [voter], "learners": []});
            let fields =
                json!({"generation": generation, "incarnation": incarnation, "members": members});
            node.set_catalog(head(1, 1), [crate::tests::group_record(1, fields)]);
            assert_eq!(
                node.internal().cluster().check_removed_group(id(1)).await.is_ok(),
                is_allowed
            );
        }
        node.set_catalog(head(1, 1), [tenant_record(1, &policy(1, 1))]);
        for (group, service, refusal) in [
            (1, "kv", Some(Refusal::TenantGroup(id(1)))),
            (2, "kv", None),
            (2, TENANT, Some(Refusal::TenantService)),
        ] {
            let checked = node
                .internal()
                .cluster()
                .check_added_group(&raft(group, service, &[1]), false)
                .await;
            assert_eq!(checked.err(), refusal.as_ref().map(refused));
        }
    });
}
