//! Data that earlier releases stored opens whole. Each archive here was made by its release's own
//! program, see `fixture.py` and `scenarios.py` in `conformance/releases`, and never changes.
//! The tests of `examples/sqlite` open the archive of a `Database` machine.

mod etcd;
mod migration;
mod routes;
mod scenarios;
mod tenants;
mod trace;

use crate::{
    admin,
    cluster::{Cluster, free_endpoint, until},
};
use roadstead_backup::{
    Error, Format, Source,
    archive::{Archive, Difference},
};
use roadstead_spec::archive::Goal;
use roadstead_store::{check::check, format::FORMAT};
use serde_json::{Value, json};
use sha2::{Digest, Sha256};
use std::{
    fs,
    path::{Path, PathBuf},
    process::{Command, Output},
};

/// Each release with its data format. A `-dev` one is from a build before that release.
const RELEASES: [(&str, u32); 8] = [
    ("0.1.0", 1),
    ("0.2.0", 2),
    ("0.3.0-dev", 2),
    ("0.3.0", 2),
    ("0.4.0-dev", 3),
    ("0.4.0-dev-segments", 4),
    ("0.4.0", 4),
    ("0.5.0-dev", 5),
];

#[test]
#[ignore = "step slow-tests"]
fn folders_of_0_1_open_whole() {
    opens_whole("0.1.0");
}

#[test]
#[ignore = "step slow-tests"]
fn folders_of_0_2_open_whole() {
    opens_whole("0.2.0");
}

#[test]
#[ignore = "step slow-tests"]
fn folders_of_0_3_open_whole() {
    opens_whole_with_a_derived_key("0.3.0");
}

#[test]
#[ignore = "step slow-tests"]
fn folders_of_0_4_open_whole() {
    opens_whole_with_a_derived_key("0.4.0");
}

#[test]
#[ignore = "long tier"]
fn folders_with_changed_pbft_members_open_whole() {
    opens_whole_with_a_derived_key("0.3.0-dev");
}

#[test]
#[ignore = "long tier"]
fn folders_of_format_3_open_whole() {
    opens_whole_with_a_derived_key("0.4.0-dev");
}

#[test]
#[ignore = "long tier"]
fn folders_of_format_4_open_whole() {
    opens_whole_with_a_derived_key("0.4.0-dev-segments");
}

#[test]
#[ignore = "step slow-tests"]
fn folders_of_format_5_open_whole() {
    opens_whole("0.5.0-dev");
}

/// Without node 3 the group needs the vote of node 4, which signs with a derived key.
fn opens_whole_with_a_derived_key(release: &str) {
    let mut fixture = opens_whole(release);
    fixture.cluster.node(3).kill();
    fixture.succeeds("kv put without 3 --group 13 --timeout 30");
}

/// A change of the format comes with the fixture of the new one.
#[test]
fn every_format_has_a_fixture() {
    assert!((1..=FORMAT).all(|format| RELEASES.iter().any(|(_, of)| *of == format)));
}

/// The file has a `kv` group with history, and a `ledger` group.
#[test]
fn a_backup_of_format_1_is_restored_whole() {
    let (cluster, file) = (Cluster::start(&[1], ""), "tests/released/data/format-1.backup");
    cluster.does(&format!("backup restore {file} --keep-revisions"));
    assert_eq!(cluster.does("kv get hello --value-only --rev 2"), "world\n");
    assert_eq!(cluster.does("kv get hello --value-only"), "again\n");
    assert!(cluster.does("ledger list --group 2").contains("ship"));
}

/// The file has three `kv` groups, and their catalog.
#[test]
fn a_backup_of_format_2_is_restored_whole() {
    let (cluster, file) = (Cluster::start(&[1], ""), "tests/released/data/format-2.backup");
    let source = Source::open(file, true).unwrap();
    assert_eq!(source.parts[1].provenance.as_ref().unwrap().founders, [2, 3]);
    let intent = source.catalog.unwrap().intent;
    let listed = intent.groups().values().filter(|it| it.is_listed());
    assert_eq!(Vec::from_iter(listed.map(|it| it.replicas)), [3, 2, 3]);
    cluster.does(&format!("backup restore {file} --keep-revisions"));
    assert_eq!(cluster.does("kv get hello --value-only --rev 3"), "world\n");
    assert_eq!(cluster.does("kv get order --value-only --group 2"), "paid\n");
}

/// The tenant put two keys, one with a lease, and added a user. Then it deleted one, and put a third.
#[test]
fn an_archive_of_format_1_is_restored_whole() {
    let directory = tempfile::tempdir().unwrap();
    unpack("0.5.0-dev-archive", directory.path(), &[]);
    let path = directory.path().join("efa6f188-7536c2c5.archive");
    let source = Source::open(path.as_path(), true).unwrap();
    let intent = source.catalog.as_ref().unwrap().intent.clone();
    assert_eq!(intent.tenant("acme").unwrap().1.policy.limits.quota_bytes, Some(8 << 20));
    assert_eq!(Vec::from_iter(source.parts.iter().map(|it| it.group)), [1, 1_000_000_001]);

    let archive = Archive::at(&path.as_path().into()).unwrap();
    let tenant = archive.subjects().unwrap().into_iter().find(|it| it.tenant().is_some()).unwrap();
    let listing = archive.folder(&tenant).list().unwrap();
    let [empty, earlier, last] = [Goal::Revision(1), Goal::Time(1_799_513_951), Goal::Revision(5)]
        .map(|goal| listing.find(goal, 0).unwrap().state(&[]).unwrap());
    assert_eq!((earlier.revision, earlier.keys(), last.revision), (3, 2, 5));
    assert_eq!(
        earlier.differences(&last).unwrap(),
        [(&b"/ns/a"[..], Difference::Create), (b"/ns/c", Difference::Delete)]
    );
    assert_eq!(last.has_other_leases_and_users(&empty), (true, true));
}

#[test]
#[ignore = "step slow-tests"]
fn backups_of_0_2_are_restored_whole() {
    let fixture = Fixture::unpack("0.2.0", 4);
    fixture.cluster.nodes.iter().for_each(|node| fs::remove_dir_all(node.data()).unwrap());
    restores_keys(fixture);
}

#[test]
fn backups_of_0_3_are_restored_whole() {
    restores_keys(Fixture::unpack("0.3.0-backup", 4));
}

#[test]
fn backups_of_0_4_are_restored_whole() {
    restores_keys(Fixture::unpack("0.4.0-backup", 4));
}

#[test]
fn a_damaged_file_of_kv_save_of_0_3_is_refused() {
    let directory = tempfile::tempdir().unwrap();
    unpack("0.3.0-backup", directory.path(), &["./plain.backup"]);
    let path = directory.path().join("plain.backup");
    let file = fs::read(&path).unwrap();
    let open = |bytes: &[u8]| {
        fs::write(&path, bytes).unwrap();
        Source::open(path.as_path(), true)
    };
    assert_eq!(open(&file).unwrap().format, Format::Keys);
    assert!(matches!(open(&file[1..]), Err(Error::Foreign)));
    for at in [20, 32, file.len() - 1] {
        assert!(matches!(open(&file[..at]), Err(Error::Damaged(_))), "{at}");
        let mut corrupt = file.clone();
        corrupt[at] ^= 1;
        assert!(matches!(open(&corrupt), Err(Error::Damaged(_))), "{at}");
    }
}

/// Restores the files of `kv save` and `etcdctl snapshot save` into empty nodes.
fn restores_keys(mut fixture: Fixture) {
    fixture.start();
    for backup in list(&fixture.recorded["backups"]) {
        for group in list(&backup["groups"]) {
            fixture.succeeds(&format!(
                "group add {group} --members 1,2,3 --consensus-protocol raft --public"
            ));
        }
        fixture.succeeds(&format!(
            "kv restore --keep-revisions --timeout 30 {}",
            words(&backup["restore"]).join(" ")
        ));
        list(&backup["questions"]).iter().for_each(|question| fixture.answers(question));
    }
}

fn opens_whole(release: &str) -> Fixture {
    let mut fixture = Fixture::unpack(release, if release == "0.1.0" { 3 } else { 4 });
    let format = RELEASES.iter().find(|(name, _)| *name == release).unwrap().1;
    // Not node 1: its start is to find the folder as `kill -9` left it.
    let report = check(&fixture.cluster.node(2).data()).unwrap();
    assert_eq!((report.identity.format, report.problems), (format, Vec::new()));
    assert!(report.groups.iter().any(|group| group.log.unwrap().base.index.0 > 0), "a snapshot");

    // The second start reads what the first has migrated.
    for _ in 0..2 {
        fixture.start();
        fixture.members_agree();
        fixture.answers_all();
        fixture.keeps_its_cluster_id();
        fixture.cluster.kill_all();
    }
    fixture.start();
    for group in list(&fixture.recorded["removed"]) {
        let spec = json!({ "id": group, "members": [1, 2, 3], "consensus_protocol": "raft" });
        let root = "Authorization: Basic cm9vdDpyb290J3MgcGFzc3dvcmQ=\r\n";
        until("the refusal", || {
            let added = admin::send_with(&fixture.gateway, "POST", "/v1/groups", root, &spec);
            added.unwrap_err().to_string().contains("was removed").then_some(())
        });
    }
    for group in list(&fixture.recorded["kv"]) {
        fixture.succeeds(&format!("kv put after upgrade --group {group} --timeout 30"));
    }
    fixture.members_agree();
    for node in &fixture.cluster.nodes {
        let log = node.log();
        assert_eq!(
            log.matches("migrating the data directory").count(),
            usize::from(format < FORMAT)
        );
        assert!(!log.contains("older copy"), "{log}");
    }
    fixture
}

/// Unpacks a release's archive, or the named parts of it.
pub(super) fn unpack(release: &str, into: &Path, parts: &[&str]) {
    let archive = format!("{}/tests/released/data/{release}.tar.gz", env!("CARGO_MANIFEST_DIR"));
    let mut tar = Command::new("tar");
    tar.args(["--no-same-owner", "-xzf", &archive]).args(parts).current_dir(into);
    assert!(tar.status().unwrap().success());
}

/// A release's cluster, and what that release answered.
struct Fixture {
    cluster: Cluster,
    folder: PathBuf,
    recorded: Value,
    /// Where HTTP questions go: by default to node 3, which has missed writes.
    gateway: String,
    /// What precedes their paths: nothing, or the scheme and host of a tenant.
    origin: String,
    had_route: bool,
}

impl Fixture {
    fn unpack(release: &str, nodes: usize) -> Self {
        let endpoints: Vec<String> = (0..nodes).map(|_| free_endpoint()).collect();
        let cluster = Cluster::placed(&endpoints, &[], "", |_, _, address| address.to_owned());
        let folder = cluster.nodes[0].folder.parent().unwrap().to_owned();
        unpack(release, &folder, &[]);
        let files =
            cluster.nodes.iter().flat_map(|it| [it.config(), it.data().join("member.json")]);
        let mut had_route = false;
        for file in files.filter(|file| file.exists()) {
            let mut text = fs::read_to_string(&file).unwrap();
            for (id, endpoint) in (1..).zip(&endpoints) {
                text = text.replace(&format!("ADDRESS_{id}"), endpoint);
            }
            had_route |= text.contains(routes::ROUTE);
            fs::write(file, text.replace(routes::ROUTE, "")).unwrap();
        }
        let recorded = serde_json::from_slice(&fs::read(folder.join("answers.json")).unwrap());
        let gateway = endpoints[nodes.min(3) - 1].clone();
        Self {
            cluster,
            folder,
            recorded: recorded.unwrap(),
            gateway,
            origin: String::new(),
            had_route,
        }
    }

    fn start(&mut self) {
        self.cluster.start_without_tenant();
        self.cluster.nodes.iter_mut().for_each(|node| node.wait_until_up());
    }

    fn command(&self, words: &[&str]) -> Output {
        let mut command = Command::new(env!("CARGO_BIN_EXE_roadstead"));
        command.env("ROADSTEAD_ENDPOINTS", self.cluster.endpoints().join(","));
        command.args(words).current_dir(&self.folder).output().unwrap()
    }

    fn run(&self, line: &str) -> Output {
        self.command(&Vec::from_iter(line.split(' ')))
    }

    /// The cluster of release 0.2 has users.
    fn run_as_root(&self, line: &str) -> Output {
        self.command(&Vec::from_iter(line.split(' ').chain(["--user", "root:root's password"])))
    }

    fn succeeds(&self, line: &str) {
        let ended = self.run(line);
        assert!(ended.status.success(), "{line}: {ended:?}");
    }

    /// Node 3 has missed writes. It applies them with today's code, and must come to the bytes that
    /// the release has written on the others.
    fn members_agree(&self) {
        for group in list(&self.recorded["groups"]) {
            until(&format!("the members of group {group} to hold the same bytes"), || {
                self.run_as_root(&format!("group digest {group}")).status.success().then_some(())
            });
        }
    }

    fn login(&self, question: &Value, headers: &str) -> Value {
        let url = format!("{}/v3/auth/authenticate", self.origin);
        until("a login", || {
            admin::send_with(&self.gateway, "POST", &url, headers, &question["user"]).ok()
        })
    }

    /// The default group, which answers logins, keeps the id that it had in its first answer.
    fn keeps_its_cluster_id(&self) {
        let id = |answer: &Value| answer["header"]["cluster_id"].clone();
        let mut questions = list(&self.recorded["questions"]).iter();
        if let Some(question) =
            questions.find(|it| it["post"].is_string() && !id(&it["answer"]).is_null())
        {
            assert_eq!(id(&self.login(question, "")), id(&question["answer"]));
        }
    }

    fn answers_all(&self) {
        // The changelog's step for a default group with users, once the cluster has a catalog.
        if self.had_route && admin::get(&self.gateway, "/v1/catalog").is_ok() {
            let set = || self.run_as_root("group set 1..99 --public").status.success();
            until("public groups", || set().then_some(()));
        }
        list(&self.recorded["questions"]).iter().for_each(|question| self.answers(question));
    }

    fn answers(&self, question: &Value) {
        if !self.had_route {
            return self.answers_in(question, "");
        }
        for (is_routed, headers) in [(false, ""), (true, "roadstead-group: 12\r\n")] {
            routes::part(question, is_routed).inspect(|it| self.answers_in(it, headers));
        }
    }

    fn answers_in(&self, question: &Value, headers: &str) {
        let answer = if let Some(path) = question["post"].as_str() {
            let token = question.get("user").map_or_else(String::new, |_| {
                format!(
                    "Authorization: {}\r\n",
                    self.login(question, headers)["token"].as_str().unwrap()
                )
            });
            let url = format!("{}{path}", self.origin);
            admin::send_with(&self.gateway, "POST", &url, &(token + headers), &question["body"])
                .unwrap()
        } else {
            let ended = self.command(&words(&question["run"]));
            let said = String::from_utf8_lossy(&ended.stderr);
            assert_eq!(json!(ended.status.code()), question["code"], "{}: {said}", question["run"]);
            if let Some(digest) = question["sha256"].as_str() {
                let found = Sha256::digest(&ended.stdout);
                return assert_eq!(
                    String::from_iter(found.iter().map(|it| format!("{it:02x}"))),
                    digest
                );
            }
            let lines = serde_json::Deserializer::from_slice(&ended.stdout).into_iter::<Value>();
            lines.map(Result::unwrap).collect()
        };
        let mut recorded = question["answer"].clone();
        // A restored group has a cluster id of its own.
        let header = recorded.get_mut("header").and_then(Value::as_object_mut);
        header.and_then(|header| header.remove("cluster_id"));
        assert!(holds(&answer, &recorded), "{question}\nis answered with\n{answer}");
    }
}

/// Whether an answer says all that the recorded one does. Objects may have gained fields.
fn holds(answer: &Value, recorded: &Value) -> bool {
    match (answer, recorded) {
        (Value::Object(answer), Value::Object(recorded)) => {
            recorded.iter().all(|(name, it)| answer.get(name).is_some_and(|found| holds(found, it)))
        }
        (Value::Array(answer), Value::Array(recorded)) => {
            answer.len() == recorded.len() && answer.iter().zip(recorded).all(|(a, r)| holds(a, r))
        }
        _ => answer == recorded,
    }
}

fn list(value: &Value) -> &[Value] {
    let list = value.as_array().unwrap();
    assert!(!list.is_empty());
    list
}

fn words(value: &Value) -> Vec<&str> {
    list(value).iter().map(|word| word.as_str().unwrap()).collect()
}
