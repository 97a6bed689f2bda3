//! Builds the records of a catalog.

use super::id;
use roadstead_api::catalog::{Catalog, Head};
use roadstead_spec::{
    NodeId,
    cluster::Record,
    tenant::{Policy, TENANT, TenantId},
};
use serde_json::{Value, from_value, json};

pub(crate) fn head(epoch: u64, revision: u64) -> Head {
    let mut head = Head::default();
    (head.lineage.epoch, head.lineage.group, head.revision) = (epoch, id(9), revision);
    head
}

pub(crate) fn catalog(head: Head, records: impl IntoIterator<Item = Record>) -> Catalog {
    let mut catalog = Catalog::default();
    catalog.head = head;
    catalog.intent.extend(records);
    catalog
}

pub(crate) fn node_record(node: u32, state: &str) -> Record {
    Record::Node(NodeId(node), from_value(json!({"state": state})).unwrap())
}

pub(crate) fn group_record(group: i32, fields: Value) -> Record {
    Record::Group(id(group), from_value(fields).unwrap())
}

pub(crate) fn policy(group: i32, version: u64) -> Policy {
    let mut policy = Policy::new(format!("t{group}").parse().unwrap(), TenantId::new(group as u64));
    policy.version = version;
    policy
}

pub(crate) fn tenant_record(group: i32, policy: &Policy) -> Record {
    let tenant = json!({"policy": policy, "effective": 1, "purge_at": 7, "certificates": []});
    group_record(group, json!({"service": TENANT, "tenant": tenant}))
}
