//! The catalog and its controller on real nodes.

use super::*;
use crate::{cluster::open_catalog, command::ClusterCommand};
use roadstead_api::{catalog::Head, types::ErrorCode};
use roadstead_cluster::catalog::{Cursor, Inventory, LocalCopy};
use roadstead_spec::{
    access::{Caller, Denial},
    cluster::{
        CATALOG, FIRST_TENANT_GROUP, Operator, Record, Request, TenantChange, TenantRequest,
        TenantSettings,
    },
    tenant::{TENANT, TenantId},
    version::Release,
};
use serde_json::{Value, from_value, json};

impl Handle {
    pub(crate) fn set_catalog(&self, head: Head, records: impl IntoIterator<Item = Record>) {
        self.catalog().copy.current.send_replace(Some(catalog(head, records)));
    }
}

/// The node's reply to a message of a peer.
async fn reply(node: &Handle, message: &Value) -> Value {
    let reply = node.internal().cluster().respond(message.to_string().as_bytes()).unwrap();
    serde_json::from_slice(&reply.await).unwrap()
}

#[test]
fn a_peer_serves_polls_in_pages_and_forwards_one_hop() {
    run(async {
        let [host, peer] = host_and_peer("text").await;
        let forward = |to: u32, message: Value| json!({"forward": {"to": to, "message": message, "timeout": DEADLINE}});
        (1..=300).for_each(|it| host.catalog().journal.note(Some(id(it))));
        let (mut since, mut replicas) =
            (Some(Cursor::default()), std::collections::BTreeMap::new());
        while since.is_some() {
            let mut page = reply(&peer, &forward(1, json!({"poll": {"since": since}}))).await;
            let page: Inventory = from_value(page["inventory"].take()).unwrap();
            assert!(!page.node.is_full && !page.node.awaits_census && page.node.priority.is_none());
            since = page.has_more.then_some(page.cursor);
            replicas.extend(page.replicas);
        }
        assert_eq!((replicas.len(), replicas.values().flatten().count()), (300, 1));

        let call = || json!({"call": {"progress": {"first": 1, "last": 1}}});
        assert_eq!(reply(&peer, &forward(1, call())).await, "no_controller");
        for message in [forward(2, call()), forward(1, forward(2, call()))] {
            assert_eq!(reply(&peer, &message).await, "not_connected");
        }
    });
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
        node.router.node.catalog = Arc::new(open_catalog(&node_options));
        assert_eq!((node.has_catalog(), node.internal().has_tenants()), (has_catalog, exists));
        assert_eq!(node.catalog().founders().is_some(), founder == Some(1));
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

async fn add_operator(node: &Handle) -> Head {
    let request =
        Request::SetOperator { name: "ops".into(), operator: Some(Operator::Certificate) };
    node.change_cluster("test", request).await.unwrap().head
}

#[test]
fn a_deposed_controller_deletes_nothing() {
    run(async {
        let node = start(options(&[raft(1, "kv", &[1])])).await;
        let head = node.adopt_cluster("test", false).await.unwrap().head;
        add_operator(&node).await;

        let incarnation = node.internal().with_catalog(|it| it.intent.groups()[&id(1)].incarnation);
        let action =
            json!({"node": 1, "group": 1, "incarnation": incarnation, "operation": "delete"});
        let act =
            json!({"act": {"from": {"node": 1, "head": head}, "actions": [action], "forget": []}});
        assert!(reply(&node, &act).await["acted"].is_array());
        assert_eq!(Vec::from_iter(node.groups().await.iter().map(|it| it.id)), [1]);
    });
}

#[test]
fn the_copy_outlasts_the_catalog_and_a_restart() {
    let dir = tempfile::tempdir().unwrap();
    run(async {
        let node = start(on_disk(dir.path(), &[])).await;
        node.adopt_cluster("test", false).await.unwrap();
        let head = add_operator(&node).await;
        until(async || LocalCopy::open(dir.path()).head() >= head).await;
        node.remove_group(head.lineage.group).await.unwrap();
        node.shutdown(DEADLINE).await;
    });
    run(async {
        let node = start(on_disk(dir.path(), &[])).await;
        assert_eq!(node.internal().with_catalog(|it| it.intent.operators().len()), Some(1));
    });
}

#[test]
fn a_node_that_has_lost_its_copy_stays_closed() {
    let dir = tempfile::tempdir().unwrap();
    let options = || on_disk(dir.path(), &[raft(1, "kv", &[1])]);
    let admits = |node: &Handle| node.internal().may_use(Some(id(1)), || Caller::ANONYMOUS);
    run(async {
        let node = start(options()).await;
        assert_eq!(admits(&node), Ok(()));
        node.adopt_cluster("test", false).await.unwrap();
        until(async || node.catalog().version() == Release::CURRENT).await;
        let close = Request::Close { operators: vec!["ops".into()] };
        let head = node.change_cluster("test", close).await.unwrap().head;
        until(async || LocalCopy::open(dir.path()).head() >= head).await;
        reply(&node, &json!({"poll": {"since": Cursor::default()}})).await;
        // Like most nodes of a large cluster, it has no replica to read the catalog from.
        node.remove_group(head.lineage.group).await.unwrap();
        node.shutdown(DEADLINE).await;
    });
    std::fs::remove_file(dir.path().join("catalog")).unwrap();
    run(async {
        assert_eq!(admits(&start(options()).await), Err(Denial::NoCatalog));
    });
}

#[test]
fn a_late_duplicate_does_not_undo_a_suspension() {
    run(async {
        let node = start(options(&[])).await;
        node.adopt_cluster("test", false).await.unwrap();
        let request = |change| TenantRequest::new("acme".parse().unwrap(), change);
        let create = request(TenantChange::Create(TenantSettings::default()));
        node.change_tenant("test", create).await.unwrap();
        let seen = node.internal().with_catalog(|it| {
            let (group, tenant) = it.intent.find_tenant("acme", None).unwrap();
            let replicas = it.intent.groups()[&group].replicas;
            json!({"id": tenant.policy.id, "policy": tenant.policy.version, "replicas": replicas})
        });
        let (resume, new_id) = (request(TenantChange::Resume), TenantId::new(1));
        let call =
            json!({"caller": "", "change": "", "request": resume, "seen": seen, "new_id": new_id});
        let resume = json!({"call": {"tenant": call}});
        assert!(reply(&node, &resume).await["tenant"].is_object());
        node.change_tenant("test", request(TenantChange::Suspend)).await.unwrap();
        assert!(reply(&node, &resume).await["failed"].is_object());
    });
}
