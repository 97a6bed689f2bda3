//! Commands and the schedule with `s3://` URLs, against a mock on loopback.

#[expect(dead_code, reason = "the unit tests of the S3 client inject the other faults")]
#[path = "../../crates/backup/src/s3/mock.rs"]
mod mock;

use crate::{
    admin,
    cluster::{Cluster, until},
};
use mock::{ACCESS_KEY, Fault, Mock};
use std::{fs, process::Command};

const SECRET: &str = "mock-secret";

/// Returns stdout or stderr. The command inherits no variable, so it knows no other store.
fn run(mock: &Mock, cluster: &Cluster, line: &str) -> Result<String, String> {
    let output = Command::new(env!("CARGO_BIN_EXE_roadstead"))
        .args(line.split(' '))
        .current_dir(&cluster.nodes[0].folder)
        .env_clear()
        .env("TMPDIR", ".")
        .env("ROADSTEAD_ENDPOINTS", cluster.endpoints().join(","))
        .env("AWS_ENDPOINT_URL", &mock.endpoint)
        .envs([("AWS_ACCESS_KEY_ID", ACCESS_KEY), ("AWS_SECRET_ACCESS_KEY", SECRET)])
        .output()
        .unwrap();
    let text = |bytes| String::from_utf8(bytes).unwrap();
    if output.status.success() { Ok(text(output.stdout)) } else { Err(text(output.stderr)) }
}

#[test]
#[ignore = "step slow-tests"]
fn every_command_takes_a_url() {
    let (mock, cluster) = (Mock::start(), Cluster::new(&[1, 2], "").start_steady());
    cluster.does("kv put order paid --group 1");
    for line in [
        "backup save s3://bucket/all --timeout 30",
        "backup show s3://bucket/all",
        "backup verify s3://bucket/all",
        "backup restore s3://bucket/all --group 1 --to 3 --timeout 30",
        "kv save s3://bucket/keys --group 1 --timeout 30",
        "kv restore s3://bucket/keys --group 2 --timeout 30",
        #[cfg(feature = "etcd")]
        "backup export s3://bucket/etcd --format etcd --group 1 --from s3://bucket/all",
        #[cfg(feature = "etcd")]
        "etcd import s3://bucket/etcd --data-dir new --initial-cluster default=http://127.0.0.1:1",
    ] {
        run(&mock, &cluster, line).expect(line);
    }
    for group in [2, 3] {
        assert_eq!(cluster.does(&format!("kv get order --group {group}")), "order\npaid\n");
    }
    let newest = run(&mock, &cluster, "backup list s3://bucket --newest");
    assert_eq!(newest.unwrap(), "s3://bucket/all\n", "the later files have only one group");
}

#[test]
fn a_truncated_or_altered_object_is_neither_restored_nor_suggested() {
    let (mock, cluster) = (Mock::start(), Cluster::new(&[1], "").start_steady());
    let run = |line: &str| run(&mock, &cluster, line);
    cluster.does(&format!("kv put key {} --group 1", "v".repeat(10_000)));
    run("backup save s3://bucket/all --timeout 30").unwrap();
    let good = mock.state().objects["all"].clone();
    let (truncated, mut altered) = (good[..good.len() - 1].to_vec(), good.clone());
    altered[good.len() / 2] ^= 1;
    // The names sort in the opposite order of their dates.
    let name = |day: usize| format!("dir/0000000a-node{}-2026010{day}T000000Z.backup", 9 - day);
    let objects = [good.clone(), good.clone(), truncated, altered, Vec::new()];
    mock.state().objects.extend((1..=5).map(name).zip(objects));

    for name in (3..=5).map(name) {
        let error = run(&format!("backup restore s3://bucket/{name} --to 9")).unwrap_err();
        assert!(error.contains(&name) && error.contains("copy it again"), "{error}");
    }
    assert!(cluster.nodes.iter().all(|node| node.group(9).is_none()));
    assert_eq!(run("backup list s3://bucket/dir").unwrap().lines().count(), 6);
    let (newest, expected) = ("backup list s3://bucket/dir --newest", name(2));
    assert_eq!(run(newest).unwrap(), format!("s3://bucket/{expected}\n"));

    mock.inject(&expected, Fault::Reject(403, "AccessDenied"), 1);
    assert!(run(newest).unwrap_err().contains("AccessDenied"));
    mock.state().objects.insert(name(6).replace("0000000a", "0000000b"), good);
    assert!(run(newest).unwrap_err().contains("--prefix 0000000a (until 2026-01-05T00:00:00Z) or"));
    assert!(run(&format!("{newest} --prefix 0000000a")).unwrap().contains(&expected));
}

#[test]
#[ignore = "step slow-tests"]
fn the_schedule_prunes_survives_a_failing_store_and_hides_its_credentials() {
    let (mock, mut cluster) = (Mock::start(), Cluster::new(&[1], ""));
    let credentials = cluster.nodes[0].folder.join("credentials");
    let keys = format!(
        "aws_access_key_id={ACCESS_KEY}\naws_secret_access_key={SECRET}\naws_session_token={SECRET}"
    );
    fs::write(&credentials, keys).unwrap();
    let node = cluster.node(1);
    node.set("ROADSTEAD_CONFIG_BACKUP_FOLDER", "s3://bucket/dir");
    node.set("ROADSTEAD_CONFIG_BACKUP_S3_ENDPOINT", &mock.endpoint);
    node.set("ROADSTEAD_CONFIG_BACKUP_S3_CREDENTIALS_FILE", credentials);
    node.set("ROADSTEAD_CONFIG_BACKUP_INTERVAL_SECONDS", "1");
    node.set("ROADSTEAD_CONFIG_BACKUP_KEEP", "1");
    node.set("ROADSTEAD_CONFIG_LOG_LEVEL", "debug");
    let foreign = ["dir/-a", "dir/-b"];
    mock.state().objects.extend(foreign.map(|key| (key.to_owned(), Vec::new())));
    let cluster = cluster.start_steady();
    cluster.does("kv put order paid --group 1");
    let newest = || mock.state().objects.keys().rfind(|it| it.contains("/group.1.")).cloned();
    let write = || cluster.does("kv put order paid --group 1");
    until("a backup", newest);

    mock.inject("PUT ", Fault::Reject(403, "QuotaExceeded"), usize::MAX);
    write();
    until("a failed upload", || cluster.nodes[0].log().find("QuotaExceeded"));
    let last = newest().expect("the last backup stays");
    mock.inject("list-type", Fault::Reject(403, "AccessDenied"), 1);
    until("its deletion", || {
        write();
        (!mock.state().objects.contains_key(&last)).then_some(())
    });
    assert!(newest() > Some(last));
    assert!(foreign.iter().all(|key| mock.state().objects.contains_key(*key)));

    let pages = ["/v1/status", "/v1/diagnostics", "/metrics"];
    let pages = pages.map(|path| admin::text(cluster.endpoint(1), path).unwrap());
    let shown = pages.concat() + &cluster.nodes[0].log();
    assert!(!shown.contains(ACCESS_KEY) && !shown.contains(SECRET), "{shown}");
}

#[test]
fn a_node_rejects_wrong_s3_settings_without_quoting_a_password() {
    let mut cluster = Cluster::new(&[1], "");
    let node = cluster.node(1);
    let config = fs::read_to_string(node.config()).unwrap();
    for (folder, more, expected) in [
        ("gs://bucket", "", "s3://BUCKET/PREFIX"),
        ("s3:/bucket", "", "s3://BUCKET/PREFIX"),
        ("s3://id:mock-secret@bucket", "", "without credentials"),
        ("s3://bucket", "s3_credentials = 'mock-secret'", "set either"),
        ("s3://bucket", "", "missing-file"),
    ] {
        let table = format!(
            "[backup]\nfolder = '{folder}'\ns3_endpoint = 'http://127.0.0.1:1'\n\
             s3_credentials_file = 'missing-file'\n{more}"
        );
        fs::write(node.config(), format!("{config}\n{table}")).unwrap();
        let (_, error) = node.refused();
        assert!(error.contains(expected) && !error.contains(SECRET), "{error}");
    }
}
