//! Scheduled backups of tenants, and restores to a time or a revision.

use crate::{
    quota::call,
    support::{Client, Fixture, until},
};
use age::{secrecy::ExposeSecret, x25519::Identity};
use base64::{Engine, prelude::BASE64_STANDARD};
use rand::{RngExt, SeedableRng, rngs::StdRng};
use roadstead_env::clock::unix_time;
use rustix::process::Signal;
use serde_json::{Value, json};
use std::{
    collections::BTreeMap,
    fs,
    path::{Path, PathBuf},
    time::{Duration, UNIX_EPOCH},
};

/// Each key's value, lease and the revision of its last change.
type Keys = BTreeMap<String, (String, u64, u64)>;

fn encode(text: &str) -> String {
    BASE64_STANDARD.encode(text)
}

fn number(value: &Value) -> u64 {
    value.as_str().map_or(0, |it| it.parse().unwrap())
}

/// Returns the revision.
fn send(client: &Client, path: &str, request: &Value) -> u64 {
    number(&call(client, path, request).unwrap()["header"]["revision"])
}

fn put(client: &Client, key: &str, value: &str) -> u64 {
    send(client, "kv/put", &json!({ "key": encode(key), "value": encode(value) }))
}

fn delete_below(client: &Client, prefix: &str) -> u64 {
    send(
        client,
        "kv/deleterange",
        &json!({ "key": encode(&format!("{prefix}/")), "range_end": encode(&format!("{prefix}0")) }),
    )
}

/// The keys and the revision.
fn read(client: &Client) -> (Keys, u64) {
    let response =
        call(client, "kv/range", &json!({ "key": "AA==", "range_end": "AA==" })).unwrap();
    let text = |it: &Value| {
        String::from_utf8(BASE64_STANDARD.decode(it.as_str().unwrap_or("")).unwrap()).unwrap()
    };
    let kvs = response["kvs"].as_array().into_iter().flatten();
    let keys = kvs.map(|it| {
        (text(&it["key"]), (text(&it["value"]), number(&it["lease"]), number(&it["mod_revision"])))
    });
    (keys.collect(), number(&response["header"]["revision"]))
}

fn values(client: &Client) -> Vec<String> {
    read(client)
        .0
        .into_iter()
        .map(|(key, (value, lease, _))| format!("{key}={value}@{lease}"))
        .collect()
}

fn now() -> u64 {
    unix_time().as_secs()
}

fn time(seconds: u64) -> String {
    humantime::format_rfc3339_seconds(UNIX_EPOCH + Duration::from_secs(seconds)).to_string()
}

/// A second that began after all earlier writes, and ends before all later ones.
fn quiet_second() -> u64 {
    let second = now() + 1;
    until("the second's end", || (now() > second).then_some(second))
}

impl Fixture {
    fn back_up(&self, options: &str) {
        let line = format!(
            "cluster set --backup-to {} {options} --timeout 30",
            self.path("saved").display()
        );
        until("the cluster version", || {
            self.command(&line).output().unwrap().status.success().then_some(())
        });
    }

    /// Waits until the archive has all that a tenant has acknowledged.
    pub(crate) fn archive(&self, tenant: &str) {
        let (time, group) =
            (now(), &self.json(&format!("tenant show {tenant}"))["tenant"]["group"]);
        until("the archive", || {
            let (_, status) =
                self.operator().http(1, "GET", &format!("/v1/archive?group={group}"), "");
            let status: Value = serde_json::from_str(&status).ok()?;
            (status["groups"][group.to_string()]["restorable_at"].as_u64()? > time).then_some(())
        });
    }

    fn archived(&self, tenant: &str) -> Vec<PathBuf> {
        let list =
            |path: PathBuf| fs::read_dir(path).into_iter().flatten().map(|it| it.unwrap().path());
        let is_tenants =
            |it: &PathBuf| it.to_str().unwrap().contains(&format!("/tenant.{tenant}."));
        let mut files = Vec::from_iter(
            list(self.path("saved")).flat_map(list).filter(is_tenants).flat_map(list),
        );
        files.sort();
        files
    }

    /// A client of the tenant that a restore creates.
    fn copy(&self, line: &str, name: &str) -> Client {
        self.does(&format!("tenant restore {line} --into {name} --timeout 30"));
        self.does(&format!("tenant cert issue {name} --out {name} --timeout 30"));
        self.client(name)
    }
}

#[test]
fn a_deleted_prefix_comes_back_by_its_time() {
    returns_to_a_time(&Fixture::start(1), "");
}

#[test]
#[ignore = "step slow-tests"]
fn a_deleted_prefix_of_a_pbft_tenant_comes_back_by_its_time() {
    returns_to_a_time(&Fixture::start(4), "--protocol pbft");
}

fn returns_to_a_time(fixture: &Fixture, options: &str) {
    let acme = fixture.create("acme", options);
    fixture.refuses("tenant history acme", "cluster set --backup-to");
    fixture.back_up("--keep 30d");
    put(&acme, "/ns/a", "1");
    send(&acme, "lease/grant", &json!({ "ID": 7, "TTL": 600 }));
    send(&acme, "kv/put", &json!({ "key": encode("/ns/b"), "lease": 7 }));
    put(&acme, "/other\nline", "old");
    send(&acme, "auth/user/add", &json!({ "name": "ann", "options": { "no_password": true } }));
    let (before, at) = (read(&acme), time(quiet_second()));
    let deleted = delete_below(&acme, "/ns");
    send(&acme, "lease/revoke", &json!({ "ID": 7 }));
    send(&acme, "auth/user/delete", &json!({ "name": "ann" }));
    put(&acme, "/ns/new", "2");
    let last = put(&acme, "/other\nline", "new");

    let history = fixture.does("tenant history acme");
    let lines = Vec::from_iter(
        history.lines().map(|it| Vec::from_iter(it.split_whitespace().skip(1)).join(" ")),
    );
    let expected = [
        "1 - the archive begins",
        "2 root put /ns/a",
        "2 root granted 1 lease",
        "3 root put /ns/b",
        "4 root put /other\\nline",
        "4 root changed users or roles",
        "5 root deleted 2 keys below /ns/",
        "5 root ended 1 lease",
        "5 root changed users or roles",
        "6 root put /ns/new",
        "7 root put /other\\nline",
    ];
    assert_eq!(lines, expected, "{history}");
    assert_eq!(
        fixture.json(&format!("tenant history acme --deletions --prefix /ns/a --since {at}"))["revision"],
        deleted
    );

    let copy = fixture.copy(&format!("acme --at {at}"), "copy");
    assert_eq!(read(&copy), before);
    assert_eq!(call(&copy, "auth/user/list", &json!({})).unwrap()["users"], json!(["ann"]));
    assert_eq!(call(&copy, "lease/timetolive", &json!({ "ID": 7 })).unwrap()["grantedTTL"], "600");
    let copy = fixture.copy(&format!("acme --revision {}", before.1), "by-revision");
    assert_eq!(call(&copy, "auth/user/list", &json!({})).unwrap()["users"], json!(["ann"]));
    fixture.refuses(&format!("tenant restore acme --revision {deleted} --into copy"), "exists");
    fixture.does("tenant create customer");
    fixture.refuses(&format!("tenant restore acme --at {at} --into customer"), "exists");
    (0..2).for_each(|_| _ = fixture.does(&format!("tenant restore acme --at {at} --into twice")));
    fixture.refuses(
        "tenant restore acme --at 2020-01-01T00:00Z --yes",
        "before the archive begins; the nearest is --at 20",
    );
    fixture.refuses("tenant restore acme --revision 99 --yes", "the nearest is --revision 7");

    let prefix = format!("tenant restore acme --at {at} --prefix /ns/");
    assert!(
        fixture
            .does(&format!("{prefix} --dry-run"))
            .starts_with("+ /ns/a\n+ /ns/b\n- /ns/new\nkeys of")
    );
    fixture.refuses(&prefix, "2 to create, 0 to update, 1 to delete");
    assert_eq!(read(&acme).1, last);
    fixture.does(&format!("{prefix} --yes"));
    assert_eq!(values(&acme), ["/ns/a=1@0", "/ns/b=@7", "/other\nline=new@0"]);
    assert!(fixture.does(&format!("{prefix} --yes")).contains("0 created, 0 updated, 0 deleted"));
    let history = fixture.does("tenant history acme --prefix /ns/a");
    assert!(history.contains("client from 127.0.0.1"), "{history}");
    fixture.does(&format!("tenant restore acme --revision {last} --prefix /ns/ --yes"));
    let present = values(&acme);
    assert_eq!(present, ["/ns/new=2@0", "/other\nline=new@0"]);

    fixture.refuses(&format!("tenant restore acme --at {at}"), "add --yes");
    fixture.does(&format!("tenant restore acme --at {at} --yes"));
    assert_eq!(read(&acme).0, before.0);
    let restored = time(quiet_second());
    fixture.does("tenant restore acme --undo");
    assert_eq!(values(&acme), present);
    assert_eq!(read(&fixture.copy(&format!("acme --at {restored}"), "between")).0, before.0);
    assert!(fixture.does("status").contains("RESTORABLE UNTIL"));
}

#[test]
fn a_gap_a_damaged_object_and_a_wrong_key_are_named() {
    let (fixture, keys) = (Fixture::start(1), [Identity::generate(), Identity::generate()]);
    let acme = fixture.create("acme", "");
    let secrets = keys.each_ref().map(|it| it.to_string().expose_secret().to_owned());
    fs::write(fixture.path("right"), format!("\u{feff}# created: today\r\n{}\r\n", secrets[0]))
        .unwrap();
    fs::write(fixture.path("wrong"), &secrets[1]).unwrap();
    fixture.back_up(&format!("--backup-lag 30m --backup-recipients {}", keys[0].to_public()));
    fixture.refuses(
        &format!("cluster set --backup-recipients {}", secrets[0]),
        "must be an age public key",
    );
    for value in ["first-secret", "second-secret"] {
        put(&acme, "key", value);
        fixture.archive("acme");
    }
    put(&acme, "key", "lost");
    let revision = put(&acme, "key", "last");
    send(&acme, "kv/compaction", &json!({ "revision": revision }));
    fixture.archive("acme");
    let files = fixture.archived("acme");
    fixture.archive("acme");
    assert_eq!(
        (files.len(), &files),
        (4, &fixture.archived("acme")),
        "an idle tenant writes nothing"
    );
    assert!(files.iter().all(|it| fs::read(it).unwrap().starts_with(b"age-encryption.org/v1")));

    let restore = |revision: u64, key: &str| {
        let mut command =
            fixture.command(&format!("tenant restore acme --revision {revision} --dry-run"));
        let output = command.env("ROADSTEAD_AGE_IDENTITY", key).output().unwrap();
        String::from_utf8([output.stdout, output.stderr].concat()).unwrap()
    };
    let fails = |revision, key, why: &str| {
        let said = restore(revision, key);
        assert!(said.starts_with("error: ") && said.contains(why), "{said}");
    };
    assert!(restore(3, "right").starts_with("~ key\n"));
    fails(4, "right", "in a gap of the archive; the nearest is --revision 3, or --revision 5");
    fails(3, "", "it is encrypted; set ROADSTEAD_AGE_IDENTITY");
    fails(3, "wrong", "encrypted to another key");
    let (name, whole) = (files[1].display(), fs::read(&files[1]).unwrap());
    let mut flipped = whole.clone();
    flipped[whole.len() - 40] ^= 1;
    for bytes in
        [flipped, whole[..whole.len() - 20].to_vec(), Vec::new(), fs::read(&files[2]).unwrap()]
    {
        fs::write(&files[1], bytes).unwrap();
        fails(3, "right", &format!("{name}: the file is "));
    }
    fs::remove_file(&files[1]).unwrap();
    fails(3, "right", &format!("the object before {} is missing", files[2].display()));
    assert!(restore(5, "right").contains("0 to create, 0 to update, 0 to delete"));
}

#[test]
fn the_object_before_a_base_is_not_replaced_by_an_older_one() {
    let fixture = Fixture::start(1);
    let acme = fixture.create("acme", "");
    fixture.back_up("--backup-lag 30m");
    fixture.archive("acme");
    put(&acme, "key", "old");
    fixture.archive("acme");
    let (at, changes) = (time(quiet_second()), fixture.archived("acme").pop().unwrap());
    fixture.does("tenant restore acme --revision 1 --yes");
    fixture.archive("acme");
    let verify = format!("backup verify {}", fixture.does("backup list saved --newest"));
    let restore = format!("tenant restore acme --at {at} --dry-run");
    assert!(
        fixture.does(&restore).starts_with("+ key\n") && fixture.does(&verify).contains("intact")
    );
    fs::write(&changes, "").unwrap();
    fixture.refuses(&verify, "truncated");
    fs::remove_file(changes).unwrap();
    [restore, verify].iter().for_each(|line| fixture.refuses(line, "is missing"));
}

#[test]
#[ignore = "step slow-tests"]
fn the_archive_of_a_purged_tenant_expires_and_pins_nothing_of_the_others() {
    let fixture = Fixture::start(1);
    let clients = ["stays", "idle", "expires", "erased"].map(|name| fixture.create(name, ""));
    fixture.back_up("--backup-lag 1s --backup-interval 1s");
    clients.iter().for_each(|client| _ = put(client, "key", "value"));
    fixture.archive("erased");
    let id = fixture.json("tenant show erased")["tenant"]["id"].as_str().unwrap().to_owned();
    fixture.refuses("backup erase erased --yes", "is not purged");
    for name in ["expires", "erased"] {
        fixture.does(&format!("tenant delete {name} --purge --yes"));
    }
    until("the purge", || {
        (!fixture.does("tenant list --deleted").contains("erased")).then_some(())
    });
    fixture.refuses("tenant restore erased --revision 2 --into erased", &format!("--from-id {id}"));
    let back = fixture.copy(&format!("erased --revision 2 --from-id {id}"), "back");
    assert_eq!(values(&back), ["key=value@0"]);
    until("the end marker", || {
        fixture.archived("erased").pop().filter(|it| it.to_str().unwrap().ends_with("end-0.v1.lz4"))
    });
    fixture.does("backup erase erased --yes");
    assert!(fixture.archived("erased").is_empty() && !fixture.archived("expires").is_empty());

    let (first, idle) =
        (fixture.archived("stays").remove(0), fixture.archived("idle").pop().unwrap());
    fixture.does("cluster set --keep 2s");
    until("the expiry", || {
        put(&clients[0], "key", "newer");
        (fixture.archived("expires").is_empty() && !first.exists()).then_some(())
    });
    assert!(idle.exists());
    fixture.does("cluster set --keep 1h");
    let archive = fixture.does("backup list saved --newest");
    until("a comparison with a base", || {
        put(&clients[0], "key", "newest");
        let said = fixture.command(&format!("backup verify {archive}")).output().unwrap().stdout;
        let said = String::from_utf8(said).unwrap();
        (said.contains("intact and complete") && !said.ends_with("base: 0\n")).then_some(())
    });
}

#[test]
fn the_archive_alone_brings_a_lost_cluster_back() {
    let mut fixture = Fixture::start(1);
    let (acme, gone) = (fixture.create("acme", "--quota 1MiB"), fixture.create("gone", ""));
    fixture.back_up("--backup-lag 1s");
    put(&acme, "key", "kept");
    put(&gone, "key", "left");
    fixture.does("tenant delete gone --yes");
    let settings = |it: &Fixture| {
        let show = |name, field| it.json(&format!("tenant show {name}"))["tenant"][field].clone();
        [show("acme", "limits"), show("acme", "certificates"), show("gone", "purge_at")]
    };
    let before = settings(&fixture);
    // The catalog with this tenant has all earlier changes.
    fixture.create("marker", "");
    ["acme", "gone"].iter().for_each(|name| fixture.archive(name));
    let archive = fixture.does("backup list saved --newest");
    until("the catalog", || {
        fixture.does(&format!("backup show {archive}")).contains("tenant marker").then_some(())
    });

    fixture.cluster.kill_all();
    let node = &mut fixture.cluster.nodes[0];
    fs::remove_dir_all(node.data()).unwrap();
    let restore = format!("backup restore {archive} --config {}", node.config().display());
    fixture.does(&restore);
    fixture.cluster.nodes[0].start();
    fixture.wait_until_ready(1);
    assert_eq!((values(&acme), settings(&fixture)), (vec!["key=kept@0".to_owned()], before));
    fixture.archive("acme");
    assert_ne!(fixture.does("backup list saved --newest"), archive);
    assert_eq!(
        values(&fixture.copy(&format!("acme {archive} --revision 2"), "copy")),
        ["key=kept@0"]
    );
}

#[test]
fn a_prefix_that_does_not_fit_the_quota_raises_no_alarm() {
    let fixture = Fixture::start(1);
    let acme = fixture.create("acme", "--quota 1MiB");
    fixture.back_up("");
    put(&acme, "key", "value");
    fixture.archive("acme");
    let revision = put(&acme, "/ns/large", &"x".repeat(600_000));
    delete_below(&acme, "/ns");
    let restore = format!("tenant restore acme --revision {revision} --prefix /ns/ --yes");
    fixture.refuses(&restore, "--quota 2MiB");
    put(&acme, "key", "still open");
    fixture.does("tenant set acme --quota 2MiB");
    assert!(fixture.does(&restore).contains("1 created"));
}

#[test]
fn a_deleted_tenant_comes_back_for_its_clients() {
    let fixture = Fixture::start(1);
    let acme = fixture.create("acme", "--quota 1MiB --rate 500");
    put(&acme, "key", "old");
    put(&acme, "key", "new");
    let limits = || fixture.json("tenant show acme")["tenant"]["limits"].clone();
    let before = (read(&acme), limits());
    fixture.refuses("tenant undelete acme", "tenant acme exists");
    fixture.does("tenant delete acme --yes");
    fixture.does("tenant create acme --out namesake");
    fixture.refuses("tenant undelete acme", "tenant acme exists");
    let id = fixture.json("tenant show acme")["tenant"]["id"].as_str().unwrap().to_owned();
    fixture.does(&format!("tenant delete acme --purge --yes --id {id}"));
    fixture.does("tenant undelete acme");
    assert!(fixture.does("tenant undelete acme").contains("already back"));
    assert_eq!((read(&acme), limits()), before);
    let past = call(&acme, "kv/range", &json!({ "key": encode("key"), "revision": 2 })).unwrap();
    assert_eq!(past["kvs"][0]["value"], encode("old"));
    assert!(call(&fixture.client("namesake"), "kv/range", &json!({ "key": "AA==" })).is_err());
}

#[test]
#[ignore = "step slow-tests"]
fn a_lost_tenant_holds_up_no_other_and_another_node_takes_over() {
    let mut fixture = Fixture::start(3);
    let shop = fixture.create("shop", "");
    fixture.create("small", "--members 3");
    fixture.back_up("--backup-lag 2s");
    fixture.cluster.node(3).kill();
    let paid = put(&shop, "order", "paid");
    fixture.archive("shop");
    let revision = send(&shop, "kv/deleterange", &json!({ "key": encode("order") }));
    send(&shop, "kv/compaction", &json!({ "revision": revision }));
    until("the reason", || fixture.does("backup status").find("no reachable node hosts it"));
    fixture.does(&format!("tenant restore shop --revision {paid} --prefix order --yes"));
    assert_eq!(values(&shop), ["order=paid@0"]);

    fixture.cluster.node(3).start();
    fixture.wait_until_ready(3);
    fixture.archive("shop");
    let last = put(&shop, "order", "sent");
    fixture.cluster.node(1).process().signal(Signal::STOP);
    until("node 2", || {
        fixture
            .command("backup status --timeout 2")
            .output()
            .ok()
            .and_then(|it| String::from_utf8(it.stdout).ok())?
            .find("node 2 writes")
    });
    fixture.cluster.node(1).kill();
    let said =
        fixture.does(&format!("tenant restore shop --revision {last} --dry-run --timeout 30"));
    assert!(said.contains("0 to create, 0 to update, 0 to delete"), "{said}");
}

/// A file in place of the archive's directory stands for an outage of the store.
#[test]
#[ignore = "long tier"]
fn random_points_equal_what_a_client_saw_despite_compactions_kills_and_outages() {
    const POINTS: usize = 200;
    let (mut fixture, mut random) = (Fixture::start(3), StdRng::seed_from_u64(96));
    let acme = fixture.create("acme", "");
    fixture.back_up("--backup-lag 1s --backup-interval 3s");
    let (saved, away) = (fixture.path("saved"), fixture.path("away"));
    let (mut states, mut goals, mut compacted) = (BTreeMap::new(), Vec::new(), 0);
    for step in 0..2_400 {
        let (key, lease) = (
            format!("/{}/{}", random.random_range(0..4), random.random_range(0..8)),
            step / 40 + 1,
        );
        let (path, request) = match random.random_range(0..20) {
            _ if step % 40 == 0 => ("lease/grant", json!({ "ID": lease, "TTL": 6_000 })),
            _ if step % 40 == 39 => ("lease/revoke", json!({ "ID": lease - 1 })),
            0 => (
                "kv/deleterange",
                json!({ "key": encode(&key[..3]), "range_end": encode(&format!("{}0", &key[..2])) }),
            ),
            1..4 => ("kv/deleterange", json!({ "key": encode(&key) })),
            4..8 => (
                "kv/put",
                json!({ "key": encode(&key), "value": encode(&step.to_string()), "lease": lease }),
            ),
            _ => ("kv/put", json!({ "key": encode(&key), "value": encode(&step.to_string()) })),
        };
        let _ = call(&acme, path, &request);
        let (keys, revision) = read(&acme);
        states.insert(revision, keys);
        goals.push((format!("--revision {revision}"), revision));
        match (step % 60 == 59).then(|| random.random_range(0..8)) {
            Some(0) => {
                compacted = revision.saturating_sub(random.random_range(0..150)).max(compacted + 1);
                let _ = call(&acme, "kv/compaction", &json!({ "revision": compacted }));
            }
            Some(1 | 2) => {
                let node = fixture.cluster.node(random.random_range(1..=3));
                node.kill();
                node.start();
            }
            Some(3) => {
                fixture.cluster.kill_all();
                fixture.cluster.nodes.iter_mut().for_each(|node| node.start());
            }
            Some(4) if !away.exists() => {
                fs::rename(&saved, &away).unwrap();
                until("the outage", || {
                    let _ = fs::remove_dir_all(&saved);
                    fs::write(&saved, "").ok()
                });
            }
            Some(_) if away.exists() => end_outage(&saved, &away),
            Some(_) => goals.extend(vec![(format!("--at {}", time(quiet_second())), revision); 30]),
            None => continue,
        }
        (1..=3).for_each(|node| fixture.wait_until_ready(node));
    }
    if away.exists() {
        end_outage(&saved, &away);
    }
    fixture.archive("acme");

    let (mut restored, mut gaps) = (0, 0);
    while restored < POINTS {
        let (goal, revision) = &goals[random.random_range(0..goals.len())];
        let name = format!("copy-{restored}");
        let output = fixture
            .command(&format!("tenant restore acme {goal} --into {name} --timeout 30"))
            .output()
            .unwrap();
        let said = String::from_utf8_lossy(&output.stderr);
        if said.contains("it is in a gap") {
            gaps += 1;
            assert!(gaps < POINTS / 2, "most points are in gaps");
            continue;
        }
        assert!(output.status.success(), "{goal}: {said}");
        fixture.does(&format!("tenant cert issue {name} --out {name} --timeout 30"));
        assert_eq!(read(&fixture.client(&name)), (states[revision].clone(), *revision), "{goal}");
        restored += 1;
    }
    println!("{restored} points restored, {gaps} more were in gaps");
}

fn end_outage(saved: &Path, away: &Path) {
    until("the store", || {
        let _ = fs::remove_file(saved).or_else(|_| fs::remove_dir_all(saved));
        fs::rename(away, saved).ok()
    });
}
