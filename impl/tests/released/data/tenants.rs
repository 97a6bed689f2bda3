//! A cluster that `cluster init` made, with tenants in every state, and their backups.
//! `conformance/releases/tenant_scenarios.py` describes it.

use super::{Cluster, Fixture, admin, holds, list, until};
use serde_json::json;
use std::fs;

const ARCHIVE: &str = "0.4.0-tenants";

/// Node 3 applies the tenants' logs with today's code, and must reach the quota at the same entry.
#[test]
#[ignore = "step slow-tests"]
fn tenants_of_0_4_open_whole() {
    let mut fixture = Fixture::unpack(ARCHIVE, 4);
    fixture.start();
    fixture.members_agree();
    fixture.has_its_tenants();
    fixture.rejects("full", "database space exceeded");
    fixture.serves_its_tenants();
    fixture.succeeds("tenant create new --public --timeout 30");
    fixture.succeeds("tenant restore new tenant.db --yes --timeout 30");
    fixture.answers_as("new", "restored");
}

/// They come from `tenant backup`, `etcdctl snapshot save` and `backup export`.
#[test]
fn etcd_snapshots_of_0_4_are_restored_whole() {
    let fixture = Fixture::unpack(ARCHIVE, 4);
    for file in ["tenant.db", "snapshot.db", "export.db"] {
        fixture.is_snapshot_of(file, "active");
    }
}

#[test]
#[ignore = "step slow-tests"]
fn a_backup_of_the_tenants_of_0_4_is_restored_whole() {
    restores_cluster("all.backup");
}

#[test]
#[ignore = "step slow-tests"]
fn a_scheduled_backup_of_0_4_is_restored_whole() {
    restores_cluster("scheduled.backup");
}

fn restores_cluster(file: &str) {
    let mut fixture = Fixture::unpack(ARCHIVE, 4);
    for node in &fixture.cluster.nodes {
        fs::remove_dir_all(node.data()).unwrap();
        fixture.succeeds(&format!(
            "backup restore {file} --keep-revisions --config n{}/node.toml",
            node.id
        ));
    }
    // A restore cancels purges, since their dates may have passed.
    for tenant in fixture.recorded["tenants"].as_array_mut().unwrap() {
        tenant["purge_at"].take();
    }
    fixture.start();
    fixture.has_its_tenants();
    fixture.serves_its_tenants();
}

impl Fixture {
    /// With their states, limits, members and certificates.
    fn has_its_tenants(&self) {
        until(&format!("the tenants {}", self.recorded["tenants"]), || {
            let listed = admin::get(&self.gateway, "/v1/tenants?usage=false").ok()?;
            let is_current = listed["is_stale"] != true;
            (is_current && holds(&listed["tenants"], &self.recorded["tenants"])).then_some(())
        });
    }

    fn serves_its_tenants(&mut self) {
        // The upgrade step for private tenants whose clients have only passwords.
        self.rejects("active", "does not accept");
        for tenant in ["active", "pbft", "restored", "suspended"] {
            self.succeeds(&format!("tenant set {tenant} --public --timeout 30"));
        }
        self.rejects("suspended", "suspended");
        self.succeeds("tenant resume suspended --timeout 30");
        for tenant in ["active", "pbft", "restored", "suspended", "full"] {
            self.answers_as(tenant, tenant);
        }
        self.succeeds("tenant backup deleted deleted.db --timeout 30");
        self.is_snapshot_of("deleted.db", "deleted");
    }

    /// Restores it into another cluster, because a tenant's restore would compact the history.
    fn is_snapshot_of(&self, file: &str, tenant: &str) {
        let cluster = Cluster::start(&[1], "");
        cluster.does(&format!("kv restore {} --group 1", self.folder.join(file).display()));
        let (gateway, folder) = (cluster.endpoint(1).to_owned(), self.folder.clone());
        let recorded = json!({ "questions": self.recorded["questions"][tenant] });
        Self { cluster, folder, recorded, gateway, origin: String::new(), had_route: false }
            .answers_all();
    }

    fn answers_as(&mut self, tenant: &str, original: &str) {
        self.origin = format!("http://{tenant}.db.test");
        list(&self.recorded["questions"][original]).iter().for_each(|it| self.answers(it));
    }

    fn rejects(&self, tenant: &str, why: &str) {
        let (url, put) = (format!("http://{tenant}.db.test/v3/kv/put"), json!({ "key": "aw==" }));
        until(why, || {
            let refusal = admin::send(&self.gateway, "POST", &url, &put).unwrap_err();
            refusal.to_string().contains(why).then_some(())
        });
    }
}
