mod messages;
mod storage;

use super::{
    ClusterHandle,
    message::{Call, Message, Reply},
    store,
};
use crate::tests::*;
use roadstead_api::catalog::Head;
use roadstead_spec::{
    NodeId,
    cluster::{Intent, Record},
};

impl ClusterHandle {
    fn set_catalog(&self, head: Head, records: impl IntoIterator<Item = Record>) {
        self.catalog().copy.current.send_replace(Some(catalog(head, records)));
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
