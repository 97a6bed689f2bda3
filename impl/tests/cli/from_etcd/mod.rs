//! `roadstead etcd`, and snapshots of a real etcd.
#![cfg(feature = "etcd")]

mod limits;
mod members;
mod recovery;
mod security;
mod sockets;
mod way_back;

use roadstead_harness::{
    admin,
    cluster::{Cluster, Process, free_endpoint, roadstead, until},
};
use roadstead_tools::{Tool, require};
use serde_json::Value;
use std::{
    env,
    fs::{self, File},
    path::{Path, PathBuf},
    process::Command,
};
use tempfile::TempDir;

const ROOT: &str = "--user root:pw";

struct Member {
    name: String,
    data: PathBuf,
    peer: String,
    client: String,
}

impl Member {
    fn new(dir: &Path, name: &str) -> Self {
        Self {
            name: name.to_owned(),
            data: dir.join(name),
            peer: free_endpoint(),
            client: free_endpoint(),
        }
    }

    /// Members in a new directory.
    fn several<const N: usize>(names: [&str; N]) -> (TempDir, [Self; N]) {
        let dir = TempDir::new().unwrap();
        let members = names.map(|name| Self::new(dir.path(), name));
        (dir, members)
    }

    /// Repeats a call of the JSON gateway until it succeeds.
    fn call(&self, path: &str, body: &Value) -> Value {
        until(path, || admin::send(&self.client, "POST", &format!("/v3/{path}"), body).ok())
    }

    fn flags(&self, cluster: &[&Self], more: &str) -> Vec<String> {
        let Self { name, data, peer, client } = self;
        let cluster = initial_cluster(cluster);
        let flags = format!(
            "--name {name} --data-dir {} --listen-peer-urls http://{peer} \
             --initial-advertise-peer-urls http://{peer} --listen-client-urls http://{client} \
             --advertise-client-urls http://{client} --initial-cluster {cluster} {more}",
            data.display()
        );
        flags.split_whitespace().map(str::to_owned).collect()
    }

    fn start(&self, mut program: Command, cluster: &[&Self], more: &str) -> Process {
        let log = File::create(self.data.with_extension("log")).unwrap();
        Process(program.args(self.flags(cluster, more)).stderr(log).spawn().unwrap())
    }
}

fn initial_cluster(members: &[&Member]) -> String {
    Vec::from_iter(members.iter().map(|it| format!("{}=http://{}", it.name, it.peer))).join(",")
}

fn ours() -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_roadstead"));
    command.arg("etcd");
    command
}

fn etcdctl(endpoint: &str, line: &str) -> Result<String, String> {
    let mut command = Command::new("etcdctl");
    let ended = command
        .env("ETCDCTL_API", "3")
        .args(["--endpoints", endpoint])
        .args(line.split(' '))
        .output()
        .unwrap();
    let text = |bytes| String::from_utf8(bytes).unwrap();
    if ended.status.success() { Ok(text(ended.stdout)) } else { Err(text(ended.stderr)) }
}

fn does(endpoint: &str, line: &str) -> String {
    until(line, || etcdctl(endpoint, line).ok())
}

/// What clients see of keys at several revisions, of leases, and of what they may not.
fn seen(endpoint: &str) -> Vec<String> {
    let get = |asked: &str| {
        let answer: Value =
            serde_json::from_str(&does(endpoint, &format!("{ROOT} get {asked} -w json"))).unwrap();
        format!("{} {}", answer["header"]["revision"], answer["kvs"])
    };
    let mut seen = Vec::from(
        ["/a/ --prefix", "/a/ --prefix --rev 3", "/orders/ --prefix", "/orders/ --prefix --rev 5"]
            .map(get),
    );
    seen.extend(
        [
            format!("{ROOT} lease list"),
            format!("{ROOT} role get reader"),
            "--user ada:pw get /a/1".to_owned(),
        ]
        .map(|it| does(endpoint, &it)),
    );
    for (line, why) in [
        (&*format!("{ROOT} get /a/1 --rev 2"), "compacted"),
        ("--user ada:pw get /orders/1", "permission denied"),
        ("get /orders/1", "user name is empty"),
    ] {
        assert!(etcdctl(endpoint, line).unwrap_err().contains(why), "{line}");
    }
    seen
}

/// Fills a real etcd, and returns its snapshot and what was seen there.
fn snapshot(member: &Member) -> (String, Vec<String>) {
    let etcd = roadstead_tools::etcd();
    let _etcd = member.start(etcd, &[member], "--bcrypt-cost 4");
    does(&member.client, "endpoint health");
    let lease = does(&member.client, "lease grant 600").split(' ').nth(1).unwrap().to_owned();
    let file = member.data.with_extension("db").display().to_string();
    let lines = format!(
        "put /a/1 one;put /a/1 two;put /a/2 gone;put /orders/1 {};put /orders/1 held --lease \
         {lease};del /a/2;compact 3;user add root:pw;user grant-role root root;user add \
         ada:pw;role add reader;role grant-permission reader read /a/ --prefix;user grant-role ada \
         reader;auth enable;{ROOT} snapshot save {file}",
        "v".repeat(50_000)
    );
    lines.split(';').for_each(|line| drop(etcdctl(&member.client, line).unwrap()));
    (file, seen(&member.client))
}

/// The malformed URL keeps a member from starting. It is reported only if all flags were accepted.
#[test]
fn the_flags_of_etcd_are_accepted() {
    let dir = TempDir::new().unwrap();
    fs::write(dir.path().join("1"), "listen-peer-urls: not-a-url").unwrap(); // for `--config-file`
    let is_accepted = |flag: &str| {
        let arguments = [format!("{flag}=1"), "--listen-peer-urls=not-a-url".to_owned()];
        let ended = ours().current_dir(&dir).args(arguments).output().unwrap();
        String::from_utf8_lossy(&ended.stderr).contains("not-a-url")
    };
    let refused = include_str!("flags.txt").lines().chain(["--no-such-flag"]);
    assert_eq!(Vec::from_iter(refused.filter(|it| !is_accepted(it))), ["--no-such-flag"]);
}

#[test]
#[ignore = "needs etcd"]
fn a_snapshot_of_etcd_moves_in_whole() {
    require(Tool::Etcd);
    let dir = TempDir::new().unwrap();
    let member = Member::new(dir.path(), "a");
    let (file, wanted) = snapshot(&member);
    let import = |file: &str| {
        roadstead(&["etcd", "import", file, "--data-dir", member.data.to_str().unwrap()])
    };
    for refused in [import(&file), ours().args(member.flags(&[&member], "")).output().unwrap()] {
        assert!(
            String::from_utf8_lossy(&refused.stderr).contains("an etcd data directory"),
            "{refused:?}"
        );
    }
    assert_eq!(fs::read_dir(&member.data).unwrap().count(), 1);
    fs::remove_dir_all(&member.data).unwrap();

    let (whole, bad) = (fs::read(&file).unwrap(), format!("{file}.bad"));
    let mut flipped = whole.clone();
    flipped[whole.len() / 2] ^= 1;
    for content in [&flipped, &whole[..whole.len() - 32], &whole[..whole.len() / 2]] {
        fs::write(&bad, content).unwrap();
        assert_eq!((import(&bad).status.code(), member.data.exists()), (Some(1), false));
    }
    for name in ["import", "import.json"] {
        assert!(import(&file).status.success());
        fs::rename(member.data.join(name), dir.path().join(name)).unwrap();
        let refused = ours().args(member.flags(&[&member], "")).output().unwrap();
        let said = String::from_utf8_lossy(&refused.stderr);
        assert!(said.contains("is incomplete; run `roadstead etcd import` again"), "{said}");
    }
    assert!(import(&file).status.success());
    for _start in 0..2 {
        let _running = member.start(ours(), &[&member], "");
        assert_eq!(seen(&member.client), wanted);
    }

    let cluster = Cluster::new(&[1, 2], "[etcd]\ndefault_group = 2").start_steady();
    assert_eq!(cluster.does(&format!("kv restore {file}")).lines().count(), 1);
    let follower = cluster.endpoint(cluster.follower(2));
    assert_eq!(seen(follower), wanted);
    let lease = wanted[4].lines().last().unwrap();
    does(follower, &format!("{ROOT} lease revoke {lease}"));
    until("the leased key to go", || {
        does(follower, &format!("{ROOT} get /orders/1")).is_empty().then_some(())
    });
}

#[test]
#[ignore = "needs etcd"]
fn members_join_and_keep_their_addresses_apart_as_in_etcd() {
    require(Tool::Etcd);
    let (_dir, [a, b]) = Member::several(["a", "b"]);
    let quota = "--quota-backend-bytes 50000";
    let _a = a.start(ours(), &[&a], quota);
    does(&a.client, "put key value");
    etcdctl(&a.client, &format!("member add b --peer-urls http://{}", b.peer)).unwrap();
    let as_founder = ours().args(b.flags(&[&a, &b], "")).output().unwrap();
    assert!(
        String::from_utf8_lossy(&as_founder.stderr).contains("state existing"),
        "{as_founder:?}"
    );
    let _b = b.start(ours(), &[&a, &b], &format!("{quota} --initial-cluster-state existing"));
    assert_eq!(does(&b.client, "get key"), "key\nvalue\n");
    let (start, end) =
        (format!("2, started, b, http://{}, ", b.peer), format!("{}, false", b.client));
    let is_listed = |line: &str| line.starts_with(&start) && line.ends_with(&end);
    until("the member list", || {
        does(&a.client, "member list").lines().any(is_listed).then_some(())
    });

    // One endpoint leads to the other members' addresses for clients.
    let digest = roadstead(&["group", "digest", "1", "--endpoints", &a.client]);
    assert!(digest.status.success(), "{digest:?}");
    assert!(etcdctl(&a.peer, "get key").unwrap_err().contains("does not serve client requests"));
    assert!(
        admin::text(&a.peer, "/v1/groups/1/log").is_err()
            && admin::text(&a.client, "/v1/groups/1/log").is_ok()
    );
    assert!(
        !roadstead(&[
            "kv",
            "get",
            "key",
            "--group",
            "1",
            "--timeout",
            "0.3",
            "--endpoints",
            &a.peer
        ])
        .status
        .success()
    );

    does(&a.client, &format!("put large {}", "v".repeat(60_000)));
    until("the quota", || {
        etcdctl(&b.client, "put key other").err().filter(|why| why.contains("space exceeded"))
    });
}

#[test]
#[ignore = "needs etcd"]
fn etcd_refuses_our_data_directory() {
    require(Tool::Etcd);
    let dir = TempDir::new().unwrap();
    let member = Member::new(dir.path(), "a");
    let marker = member.data.join("member");
    for (line, response) in [("put key value", "OK\n"), ("get key", "key\nvalue\n")] {
        let running = member.start(ours(), &[&member], "");
        assert_eq!(does(&member.client, line), response);
        drop(running);
        let mut etcd = member.start(roadstead_tools::etcd(), &[&member], "");
        assert!(!until("etcd to exit", || etcd.0.try_wait().unwrap()).success());
        let log = fs::read_to_string(member.data.with_extension("log")).unwrap();
        assert!(log.contains(marker.to_str().unwrap()), "{log}");
        assert!(!marker.exists(), "0.3 would refuse the directory");
        // The second round starts on a directory as 0.3 left it.
        fs::remove_file(&marker).unwrap();
    }
}

#[test]
#[ignore = "needs etcd"]
fn an_import_asks_for_the_members_if_the_snapshot_is_in_doubt() {
    require(Tool::Etcd);
    let (dir, [a, b]) = Member::several(["a", "b"]);
    let file = dir.path().join("snapshot.db").display().to_string();
    let etcd = a.start(roadstead_tools::etcd(), &[&a], "");
    does(&a.client, "put key value");
    does(&a.client, &format!("member add b --peer-urls http://{}", b.peer));
    does(&a.client, &format!("snapshot save {file}"));
    drop(etcd);
    let import = |options: &[&str]| {
        ours().args(["import", &file, "--data-dir"]).arg(&b.data).args(options).output().unwrap()
    };
    let error = String::from_utf8(import(&[]).stderr).unwrap();
    assert!(error.contains("--initial-cluster") && !b.data.exists(), "{error}");
    let suggested = error.split('"').nth(1).unwrap();
    let imported = String::from_utf8(import(&["--initial-cluster", suggested]).stdout).unwrap();
    assert!(imported.contains(&a.peer) && imported.contains(&b.peer), "{imported}");
    assert!(import(&["--initial-cluster", &format!("b=http://{}", b.peer)]).status.success());
    let mut contradicting = b.start(ours(), &[&a, &b], "");
    assert_eq!(until("the refusal", || contradicting.0.try_wait().unwrap()).code(), Some(2));
    let _running = b.start(ours(), &[&b], "");
    assert_eq!(does(&b.client, "get key"), "key\nvalue\n");
}
