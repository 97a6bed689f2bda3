//! The catalog of a [`Cluster`], and a tenant whose data must outlive the test's faults.

use crate::{
    admin,
    cluster::{Cluster, Node, until},
};
use roadstead_config::CatalogOptions;
use serde_json::{Value, json};
use std::fs;

/// The id of the group that a catalog's founders create.
pub const CATALOG: i32 = i32::MAX - 1;
/// The host name `NAME.db.test` selects a tenant. No test resolves it.
pub const DOMAIN: &str = "db.test";

/// The line by which [`Cluster::without_catalog`] has node 1 hold the cluster version back.
pub const HOLD: &str = "max_cluster_version = \"0.4\"\n";

const TENANT: &str = "bystander";
/// The tenant's key and value, in base64: `kept` and `yes`.
const KEY: &str = "a2VwdA==";
const VALUE: &str = "eWVz";

/// What `roadstead cluster init --tenant-domain` writes for so many nodes.
pub(crate) fn tables(nodes: usize) -> String {
    format!("\n[tenants]\ndomain = \"{DOMAIN}\"\n{}", CatalogOptions::table_for(nodes))
}

impl Cluster {
    /// For a test whose subject is a cluster without a catalog. Servers have none only for as long as
    /// one of them holds the cluster version back.
    pub fn without_catalog(self) -> Self {
        let file = self.nodes[0].config();
        fs::write(&file, format!("{HOLD}{}", fs::read_to_string(&file).unwrap())).unwrap();
        self.without_founders()
    }

    /// The nodes adopt a catalog by themselves. The cluster gets no tenant.
    pub fn without_founders(mut self) -> Self {
        self.nodes.iter().for_each(|node| self.remove_catalog(node.id));
        self.catalog.clear();
        self
    }

    /// Takes the catalog's tables out of one node's configuration.
    pub fn remove_catalog(&self, node: u32) {
        let file = self.nodes[node as usize - 1].config();
        fs::write(&file, fs::read_to_string(&file).unwrap().replace(&self.catalog, "")).unwrap();
    }

    /// A test may have replaced the configurations by its own.
    pub(crate) fn has_catalog(&self) -> bool {
        let config = fs::read_to_string(self.nodes[0].config()).unwrap();
        !self.catalog.is_empty() && config.contains(&self.catalog)
    }

    /// Waits until the copy of each running node lists the running nodes and [`Cluster::groups`].
    pub fn wait_for_catalog(&self) {
        let is_complete = |copy: &Value| {
            let records = copy["records"].as_array().map_or(&[][..], Vec::as_slice);
            let lists = |kind, id: i64| records.iter().any(|it| it[kind][0] == id);
            self.running().all(|node| lists("node", node.id.into()))
                && self.groups.iter().all(|group| lists("group", (*group).into()))
        };
        for node in self.running() {
            let copy = || {
                // This refreshes the copy, which the controller's next poll would do a second later.
                // Only loopback may ask for it.
                let _ = admin::get(&node.endpoint, "/v1/tenants?usage=false");
                admin::get(&node.endpoint, "/v1/catalog").ok()
            };
            until("a copy of the catalog", || copy().filter(is_complete));
        }
    }

    /// Creates a tenant, and writes to it. If most of its members run when the cluster is dropped,
    /// it must pass [`Cluster::check_tenant`] then.
    pub fn add_tenant(&mut self) {
        let (path, settings) = (format!("/v1/tenants/{TENANT}"), json!({ "is_public": true }));
        let mut created = until("the tenant", || {
            self.running().find_map(|it| admin::send(&it.endpoint, "PUT", &path, &settings).ok())
        });
        self.tenant_members = serde_json::from_value(created["tenant"]["members"].take()).unwrap();
        self.call_tenant("put", &json!({ "key": KEY, "value": VALUE }));
    }

    /// The tenant serves a linearizable read of what [`Cluster::add_tenant`] has written.
    pub fn check_tenant(&self) {
        let read = self.call_tenant("range", &json!({ "key": KEY }));
        assert_eq!(read["kvs"][0]["value"], VALUE, "the tenant has lost its key: {read}");
    }

    /// For a test that destroys the data of most nodes, and with it the tenant's quorum.
    pub fn give_up_tenant(&mut self) {
        self.tenant_members.clear();
    }

    pub(crate) fn tenant_has_quorum(&self) -> bool {
        let members = self.running().filter(|it| self.tenant_members.contains(&it.id));
        2 * members.count() > self.tenant_members.len()
    }

    fn call_tenant(&self, method: &str, request: &Value) -> Value {
        let (host, path) = (format!("{TENANT}.{DOMAIN}"), format!("/v3/kv/{method}"));
        let call = |node: &Node| admin::post_to_host(&node.endpoint, &host, &path, request).ok();
        until("the tenant to serve", || self.running().find_map(call))
    }
}
