//! Backups and restores of one tenant, and of a cluster with tenants.

use crate::{
    quota::{call, fill},
    small_disk::SmallDisks,
    support::{Client, Fixture, until},
};
use roadstead_harness::cluster::free_endpoint;
use roadstead_proto::etcdserverpb::{SnapshotRequest, maintenance_client::MaintenanceClient};
use roadstead_tools::{Tool, require};
use serde_json::{Value, json};
use std::{
    fs,
    process::{Child, Command, Stdio},
};

/// "key" in base64.
const KEY: &str = "a2V5";

#[track_caller]
fn write(client: &Client, value: &str) {
    call(client, "kv/put", &json!({ "key": KEY, "value": value })).unwrap();
}

fn read(client: &Client) -> Result<Value, String> {
    call(client, "kv/range", &json!({ "key": KEY })).map(|it| it["kvs"][0]["value"].clone())
}

/// The cluster id and the revision.
fn header(client: &Client) -> (u64, u64) {
    let response = call(client, "kv/range", &json!({ "key": KEY })).unwrap();
    let number = |name| response["header"][name].as_str().unwrap().parse().unwrap();
    (number("cluster_id"), number("revision"))
}

fn add_user(client: &Client, name: &str) {
    call(client, "auth/user/add", &json!({ "name": name, "options": { "no_password": true } }))
        .unwrap();
}

fn field(fixture: &Fixture, tenant: &str, name: &str) -> Value {
    fixture.operator().json(1, &format!("/v1/tenants/{tenant}?usage=false"))["tenant"][name].clone()
}

#[test]
fn a_tenant_is_saved_and_restored_in_every_state() {
    saves_and_restores(&Fixture::start(1), "");
}

#[test]
#[ignore = "step slow-tests"]
fn a_pbft_tenant_is_saved_and_restored_in_every_state() {
    saves_and_restores(&Fixture::start(4), "--protocol pbft");
}

fn saves_and_restores(fixture: &Fixture, options: &str) {
    let acme = fixture.create("acme", &format!("--quota 1MiB {options}"));
    let other = fixture.create("other", "--quota 1MiB");
    add_user(&acme, "ann");
    add_user(&fixture.operator(), "staff");
    write(&acme, "good");
    write(&other, "mine");
    fixture.does("tenant backup acme good.db");
    let group = field(fixture, "acme", "group");
    for native in ["kv get key", "kv put key value", "kv save native.db"] {
        fixture
            .refuses(&format!("{native} --group {group}"), "was not found on any contacted node");
    }
    let past = json!({ "key": KEY, "revision": header(&acme).1 });
    write(&acme, "oops");
    fill(&acme);

    fixture.does("tenant suspend acme");
    fixture.does("tenant backup acme full.db");
    fixture.refuses("tenant restore acme good.db", "add --yes");
    fixture.does("tenant restore acme good.db --yes");
    assert!(read(&acme).unwrap_err().contains("suspended"));
    fixture.does("tenant resume acme");
    assert_eq!(read(&acme).unwrap(), "good");
    write(&acme, "next");
    fixture.refuses("tenant restore acme good.db --yes", "add --start-over");
    fixture.does("tenant restore acme --undo");
    assert_eq!(read(&acme).unwrap(), "oops");
    assert_eq!(call(&acme, "kv/range", &past).unwrap()["kvs"][0]["value"], "good");
    fixture.does("tenant backup acme undone.db");
    fixture.does("tenant restore acme --redo");
    assert_eq!(read(&acme).unwrap(), "next");

    fixture.does("tenant set other --quota 512KiB");
    let id = field(fixture, "acme", "id");
    let from = format!("--from-id {}", id.as_str().unwrap());
    let copy = fixture.create("copy", "");
    fixture.does(&format!("tenant restore copy full.db --yes --keep-revisions {from}"));
    assert_eq!(call(&copy, "kv/range", &past).unwrap()["kvs"][0]["value"], "good");
    let moved = fixture.create("moved", "");
    fixture.does(&format!("tenant restore moved undone.db --yes --keep-revisions {from}"));
    assert!(call(&moved, "kv/range", &past).unwrap_err().contains("compacted"), "etcd has no gaps");
    for options in ["", "--from-group 1"] {
        fixture.refuses(&format!("tenant restore other good.db --yes {options}"), &from);
    }
    fixture
        .refuses(&format!("tenant restore other full.db --yes {from}"), "set other --quota 2MiB");
    assert_eq!(read(&other).unwrap(), "mine");

    fixture.does("tenant delete acme --yes");
    fixture.refuses("tenant restore acme good.db --yes", "is deleted");
    fixture.does("tenant create acme --out second");
    fixture.does(&format!("tenant backup acme last.db --id {}", id.as_str().unwrap()));
    fixture.refuses("tenant restore acme last.db --yes", &from);
    fixture.does(&format!("tenant restore acme last.db --yes {from}"));
    let second = fixture.client("second");
    assert_eq!(read(&second).unwrap(), "next");
    assert_eq!(call(&second, "auth/user/list", &json!({})).unwrap()["users"], json!(["ann"]));
    assert!(read(&acme).is_err());
}

#[test]
fn an_offline_restore_of_the_cluster_brings_its_tenants_back() {
    survives_the_loss_of(Fixture::start(1), "", true);
}

#[test]
#[ignore = "step slow-tests"]
fn an_offline_restore_of_the_cluster_brings_pbft_tenants_back() {
    survives_the_loss_of(Fixture::start(4), "--protocol pbft", true);
}

#[test]
#[ignore = "step slow-tests"]
fn an_online_restore_of_the_cluster_brings_its_tenants_back() {
    survives_the_loss_of(Fixture::start(4), "--protocol pbft", false);
}

#[test]
fn a_tenant_that_is_restored_online_has_another_cluster_id() {
    survives_the_loss_of(Fixture::start(1), "", false);
}

fn survives_the_loss_of(mut fixture: Fixture, options: &str, is_offline: bool) {
    let (revoked, gone) = (fixture.create("acme", options), fixture.create("gone", ""));
    write(&revoked, "kept");
    write(&gone, "left");
    fixture.does("tenant cert issue acme --out current");
    fixture.does("tenant cert revoke acme acme/client.pem");
    fixture.does("tenant delete gone --yes");
    let notes = |it: &Fixture| [field(it, "acme", "certificates"), field(it, "gone", "state")];
    let before = notes(&fixture);
    assert!(fixture.does("backup save all.backup").contains("tenant acme"));
    write(&fixture.client("current"), "lost");
    let seen = header(&fixture.client("current"));

    fixture.cluster.kill_all();
    for node in &fixture.cluster.nodes {
        fs::remove_dir_all(node.data()).unwrap();
        if is_offline {
            fixture
                .does(&format!("backup restore all.backup --config {}", node.config().display()));
        }
    }
    fixture.cluster.nodes.iter_mut().for_each(|node| node.start());
    fixture.cluster.wait_for_leaders();
    fixture.cluster.nodes.iter().for_each(|node| fixture.wait_until_ready(node.id));
    if !is_offline {
        fixture.does("backup restore all.backup --timeout 30");
    }
    let current = fixture.client("current");
    assert_eq!(read(&current).unwrap(), "kept");
    // Its terms start again, and its revisions go on.
    let now = header(&current);
    assert!(now.0 != seen.0 && now.1 > seen.1, "{seen:?}, then {now:?}");
    assert!(read(&revoked).is_err() && read(&gone).is_err());
    assert_eq!(notes(&fixture), before);
    fixture.does("tenant backup gone gone.db");
    fixture.does("tenant suspend acme");
    assert!(read(&current).unwrap_err().contains("suspended"));
}

#[test]
#[ignore = "step slow-tests"]
fn a_scheduled_backup_restores_a_tenant_and_never_another_with_its_group_id() {
    let source =
        Fixture::with(1, "[backup]\nfolder = \"../saved\"\ninterval_seconds = 1\nkeep = 100");
    let target = Fixture::start(1);
    write(&source.create("acme", ""), "kept");
    let other = target.create("other", "");
    source.archive("acme");
    let archive = source.path(source.does("backup list saved --newest").trim());
    std::os::unix::fs::symlink(archive, target.path("all.archive")).unwrap();
    until("a scheduled backup", || {
        target.command("backup verify all.archive").output().ok().filter(|it| it.status.success())
    });
    until("its tenant", || target.does("backup show all.archive").find("tenant acme"));
    for options in ["", "--in-place --yes"] {
        target.refuses(&format!("backup restore all.archive {options}"), "another tenant");
    }
    target.refuses("tenant restore other all.archive --yes", "has no tenant other");
    assert_eq!(read(&other).unwrap(), Value::Null);
    let acme = target.create("acme", "");
    let from = format!("--from-id {}", field(&source, "acme", "id").as_str().unwrap());
    target.refuses("tenant restore acme all.archive --yes", &from);
    assert_eq!(read(&acme).unwrap(), Value::Null);
    target.does(&format!("tenant restore acme all.archive --yes {from}"));
    assert_eq!(read(&acme).unwrap(), "kept");
}

#[test]
fn a_closed_backup_needs_a_closed_cluster_whose_operators_keep_their_credentials() {
    let (source, target) = (Fixture::start(1), Fixture::start(1));
    let close = |it: &Fixture| {
        until("the version", || {
            it.command("cluster close --yes").output().unwrap().status.success().then_some(())
        });
    };
    for (fixture, password) in [(&source, "old-password"), (&target, "new-password")] {
        fs::write(fixture.path("password"), password).unwrap();
        fixture.does("operator add olga --new-password-file password");
    }
    source.does("operator add saved --certificate");
    close(&source);
    write(&source.operator(), "kept");
    for (file, options) in [("all.backup", ""), ("one.backup", "--group 1")] {
        source.does(&format!("backup save {} {options}", target.path(file).display()));
    }
    for line in
        ["backup restore all.backup", "backup restore one.backup --to 9", "kv restore one.backup"]
    {
        target.refuses(&format!("{line} --timeout 2"), "this cluster is open");
    }
    target.does("backup restore one.backup --to 9 --catalog never");
    close(&target);
    target.does("backup restore all.backup --catalog always");
    assert_eq!(read(&target.operator()).unwrap(), "kept");
    assert!(read(&target.anonymous()).is_err());

    assert!(target.does("operator list").contains("saved"));
    // `olga:old-password` and `olga:new-password`.
    let statuses = ["b2xnYTpvbGQtcGFzc3dvcmQ=", "b2xnYTpuZXctcGFzc3dvcmQ="].map(|login| {
        let header = format!("authorization: Basic {login}\r\n");
        target.anonymous().try_http(1, "GET", "/v1/catalog", &header, "").unwrap().0
    });
    assert_eq!(statuses, [403, 200]);
}

struct Etcd(Child);

impl Drop for Etcd {
    fn drop(&mut self) {
        let _ = self.0.kill().and_then(|()| self.0.wait());
    }
}

#[test]
#[ignore = "needs etcd"]
fn a_tenant_moves_to_etcd_and_back() {
    require(Tool::Etcd);
    let fixture = Fixture::start(1);
    let acme = fixture.create("acme", "");
    write(&acme, "b3V0");
    call(&acme, "lease/grant", &json!({ "ID": 5, "TTL": 600 })).unwrap();
    fixture.does("tenant backup acme out.db");

    let (client, peer) = (free_endpoint(), free_endpoint());
    let run = |program, line: &str| {
        let output =
            Command::new(program).args(line.split(' ')).current_dir(fixture.path("")).output();
        String::from_utf8(output.ok().filter(|it| it.status.success())?.stdout).ok()
    };
    let etcdctl = |line| run("etcdctl", &format!("--endpoints {client} {line}"));
    let member = format!(
        "--data-dir etcd --initial-cluster default=http://{peer} --initial-advertise-peer-urls http://{peer}"
    );
    // Before 3.5, the command was part of etcdctl.
    let restore = format!("snapshot restore out.db {member}");
    run("etcdutl", &restore).or_else(|| run("etcdctl", &restore)).unwrap();
    let flags = format!(
        "{member} --listen-peer-urls http://{peer} --listen-client-urls http://{client} \
         --advertise-client-urls http://{client}"
    );
    let mut etcd = roadstead_tools::etcd();
    etcd.args(flags.split(' '))
        .current_dir(fixture.path(""))
        .stdout(Stdio::null())
        .stderr(Stdio::null());
    let _etcd = Etcd(etcd.spawn().unwrap());
    assert_eq!(until("etcd", || etcdctl("get key")), "key\nout\n");
    for line in [
        "put key new --lease 5",
        "user add root:secret",
        "auth enable",
        "--user root:secret snapshot save in.db",
    ] {
        etcdctl(line).expect(line);
    }

    fixture.create("twin", "");
    let clients = ["acme", "twin"].map(|name| {
        fixture.does(&format!("tenant restore {name} in.db --yes"));
        fixture.does(&format!("tenant set {name} --public"));
        fixture.anonymous().named(name)
    });
    assert_eq!(read(&acme).unwrap(), "bmV3");
    let login =
        call(&clients[0], "auth/authenticate", &json!({ "name": "root", "password": "secret" }));
    let header = format!("authorization: {}\r\n", login.unwrap()["token"].as_str().unwrap());
    let list = |it: Client| it.try_http(1, "POST", "/v3/lease/leases", &header, "{}").unwrap().0;
    assert_eq!(clients.map(list), [200, 401]);
}

#[tokio::test]
async fn exports_and_restores_are_logged_with_their_tenant_and_caller() {
    let fixture = Fixture::start(1);
    let acme = fixture.create("acme", "");
    let tenant = format!("tenant acme (id {}, ", field(&fixture, "acme", "id").as_str().unwrap());
    let exports = |caller: &str| {
        let (log, export) = (fixture.cluster.nodes[0].log(), format!("export {tenant}"));
        log.lines().filter(|it| it.contains(&export) && it.contains(caller)).count()
    };
    for (count, line) in (1..).zip(["tenant backup acme acme.db", "backup save all.backup"]) {
        fixture.does(line);
        until(line, || (exports("client from") == count).then_some(()));
    }
    MaintenanceClient::new(acme.channel(1)).snapshot(SnapshotRequest {}).await.unwrap();
    until("the tenant's own export", || (exports("certificate root from") == 1).then_some(()));
    fixture.does("tenant restore acme acme.db --yes");
    until("the entry", || {
        let audit = fixture.does("cluster audit");
        let entry = audit.lines().find(|it| it.contains(&format!("restore {tenant}")))?;
        assert!(entry.contains("client from") && entry.contains("replace the data"), "{entry}");
        let exports =
            Vec::from_iter(audit.lines().filter(|it| it.contains(&format!("export {tenant}"))));
        assert!(
            exports.len() == 2 && exports.iter().all(|it| it.contains("client from")),
            "{audit}"
        );
        Some(())
    });
}

#[test]
#[ignore = "long tier"]
fn a_restore_that_does_not_fit_on_a_disk_changes_nothing() {
    let mut disks = None;
    let fixture = Fixture::prepared(1, "", |it| disks = Some(SmallDisks::mount(it, 256)));
    let (disks, data) = (disks.unwrap(), fixture.cluster.nodes[0].data());
    let acme = fixture.create("acme", "");
    (0..24).for_each(|_| write(&acme, &"A".repeat(1 << 20)));
    fixture.does("tenant backup acme acme.db");
    write(&acme, "next");
    // The reserve is 64 MiB, and the history has 18.
    disks.leave(&data, 76 << 10);
    until("the new free space", || {
        let status = fixture.operator().json(1, "/v1/status");
        (status["storage"]["disk_free_bytes"].as_u64()? <= 76 << 20).then_some(())
    });
    fixture.refuses("tenant restore acme acme.db --yes", "does not fit on node 1");
    assert_eq!(read(&acme).unwrap(), "next");
    disks.make_room(&data);
    until("the restore", || {
        fixture.command("tenant restore acme acme.db --yes").status().ok().filter(|it| it.success())
    });
    assert_ne!(read(&acme).unwrap(), "next");
}
