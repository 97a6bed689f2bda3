mod messages;
mod storage;

use super::{
    message::{Call, Controller, Message, Reply, TenantCall, TenantVersion, send},
    store,
};
use crate::{
    Handle, NodeOptions,
    catalog::LocalCatalog,
    tests::{DEADLINE, assert_says, id, on_disk, options, raft, run, start, until},
};
use roadstead_base::catalog::Head;
use roadstead_spec::{
    NodeId,
    cluster::{Intent, Operator, Record, Request, TenantChange, TenantRequest, TenantSettings},
    tenant::TenantId,
};
use std::sync::Arc;

impl Handle {
    fn configure_catalog(&mut self, options: &NodeOptions) {
        self.cluster.router.node.catalog = Arc::new(LocalCatalog::open(options));
    }

    pub(crate) fn set_catalog(&self, head: Head, records: impl IntoIterator<Item = Record>) {
        self.catalog().copy.current.send_replace(Some(crate::tests::catalog(head, records)));
    }
}

/// Records as format 1 stores them. Later releases must read them like this.
const FORMAT_1: &str = r#"[
{"node":[2,{"address":"b:1","zone":"west","state":"draining","is_dead":true}]},
{"group":[7,{"state":"creating","generation":2,"incarnation":9,"service":"kv","is_pbft":true,
"genesis":"g","replicas":1,"is_pinned":true,"is_public":true,"members":{"voters":[1],"learners":[2]},
"index":4,"target":{"voters":[2],"learners":[]},"next_leader":2,"tombstones":[8]}]},
{"group":[8,{"state":"serving","generation":1,"incarnation":9,"service":"roadstead.tenant",
"is_pbft":false,"genesis":null,"replicas":1,"is_pinned":false,"is_public":false,
"members":{"voters":[1],"learners":[]},"index":0,"target":null,"next_leader":null,"tombstones":[],
"tenant":{"policy":{"name":"acme","id":"00000000000000ab","version":3,"state":"deleted",
"limits":{"quota_bytes":1,"leases":2,"rate":3,"connections":4,"watches":5},
"certificates":["cdcdcdcdcdcdcdcdcdcdcdcdcdcdcdcdcdcdcdcdcdcdcdcdcdcdcdcdcdcdcdcd"],"is_public":true},
"effective":2,"created_at":5,"deleted_at":6,"purge_at":7,"certificates":[
{"fingerprint":"cdcdcdcdcdcdcdcdcdcdcdcdcdcdcdcdcdcdcdcdcdcdcdcdcdcdcdcdcdcdcdcd",
"user":"root","expires_at":8}]},"purged_tenant":"00000000000000ab"}]},
{"operator":["a","certificate"]},{"operator":["b",{"password":"hash"}]},
{"audit":{"number":1,"time":5,"caller":"a","change":"c"}},
{"settings":{"is_paused":true,"is_restored":true,"may_lack_tenants":true,
"replace_after_ms":1000,"moves":3}}]"#;

#[test]
fn stored_records_are_read_whole() {
    let intent = Intent::from_iter(serde_json::from_str::<Vec<Record>>(FORMAT_1).unwrap());
    let written = serde_json::to_string(&Vec::from_iter(intent.records())).unwrap();
    assert_eq!(written, FORMAT_1.replace('\n', ""));
}

async fn add_operator(node: &Handle) -> Head {
    let request =
        Request::SetOperator { name: "ops".into(), operator: Some(Operator::Certificate) };
    node.change_cluster("test", request).await.unwrap().head
}

#[test]
fn a_deposed_controller_neither_records_nor_deletes() {
    run(async {
        let node = start(options(&[raft(1, "kv", &[1])])).await;
        let head = node.adopt_cluster("test", false).await.unwrap().head;
        add_operator(&node).await;
        let removal = [Record::Operator("ops".into(), None)];
        let refusal = store::write(&node.cluster, head, head.lineage, &removal).await.unwrap_err();
        assert_says(refusal.error, "another controller");

        let incarnation = node.internal().with_catalog(|it| it.intent.groups()[&id(1)].incarnation);
        let action = serde_json::json!({"node": 1, "group": 1, "incarnation": incarnation, "operation": "delete"});
        let (from, actions) =
            (Controller { node: NodeId(1), head }, vec![serde_json::from_value(action).unwrap()]);
        let reply = send(
            &node.cluster,
            NodeId(1),
            Message::Act { from, actions, forget: vec![] },
            DEADLINE,
        );
        assert!(matches!(reply.await, Reply::Acted(_)));
        assert_eq!(Vec::from_iter(node.groups().await.iter().map(|it| it.id)), [1]);
    });
}

#[test]
fn the_copy_outlasts_the_catalog_and_a_restart() {
    let dir = tempfile::tempdir().unwrap();
    run(async {
        let node = start(on_disk(dir.path(), &[])).await;
        node.adopt_cluster("test", false).await.unwrap();
        let (head, data) = (add_operator(&node).await, on_disk(dir.path(), &[]).data);
        until(async || crate::catalog::LocalCopy::open(&data).head() >= head).await;
        node.remove_group(head.lineage.group).await.unwrap();
        node.shutdown(DEADLINE).await;
    });
    run(async {
        let node = start(on_disk(dir.path(), &[])).await;
        assert_eq!(node.internal().with_catalog(|it| it.intent.operators().len()), Some(1));
    });
}

#[test]
fn a_late_duplicate_does_not_undo_a_suspension() {
    run(async {
        let node = start(options(&[])).await;
        node.adopt_cluster("test", false).await.unwrap();
        let request = |change| TenantRequest::new("acme".parse().unwrap(), change);
        let create = request(TenantChange::Create(TenantSettings::default()));
        node.change_tenant("test", create.clone()).await.unwrap();
        let resume = TenantCall {
            caller: String::new(),
            change: String::new(),
            request: request(TenantChange::Resume),
            seen: node
                .internal()
                .with_catalog(|it| TenantVersion::of(&it.intent, &create))
                .flatten(),
            new_id: TenantId::new(1),
        };
        let resume = Message::Call(Call::Tenant(Box::new(resume)));
        assert!(matches!(
            send(&node.cluster, NodeId(1), resume.clone(), DEADLINE).await,
            Reply::Tenant(_)
        ));
        node.change_tenant("test", request(TenantChange::Suspend)).await.unwrap();
        assert!(matches!(send(&node.cluster, NodeId(1), resume, DEADLINE).await, Reply::Failed(_)));
    });
}
