//! `roadstead node` as a process: how it starts, serves, refuses and ends.

use roadstead_harness::cluster::{free_endpoint, roadstead};
use std::{
    fs,
    io::Read,
    path::PathBuf,
    process::{Child, Command, Output, Stdio},
};

/// A folder with the configuration of a single node; `group` is the table of its one group.
struct Node {
    _dir: tempfile::TempDir,
    config: PathBuf,
    endpoint: String,
}

const GROUP: &str = "[[group]]\nid = 1\nmembers = [1]\nconsensus_protocol = \"raft\"\n";

fn node(group: &str) -> Node {
    let dir = tempfile::tempdir().unwrap();
    let endpoint = free_endpoint();
    let config = dir.path().join("node.toml");
    let text = format!(
        "node = 1\ncluster = \"test\"\ndata = \"data\"\n[timers]\nprofile = \
         \"fast\"\n[listen]\naddr = \"{endpoint}\"\n{group}"
    );
    fs::write(&config, text).unwrap();
    Node { _dir: dir, config, endpoint }
}

impl Node {
    fn start(&self, args: &[&str]) -> Child {
        let mut command = Command::new(env!("CARGO_BIN_EXE_roadstead"));
        command.arg("node").arg("--config").arg(&self.config).args(args);
        command.stdin(Stdio::piped()).stderr(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap()
    }

    /// A request waits until the node is there and the group has a leader.
    fn kv(&self, args: &[&str]) -> Output {
        roadstead(&[&["kv"], args, &["--endpoints", &self.endpoint, "--timeout", "30"]].concat())
    }

    /// Runs to an end that comes by itself: exit code and log.
    fn refused(&self, args: &[&str]) -> (Option<i32>, String) {
        let output = self.start(args).wait_with_output().unwrap();
        assert!(output.stdout.is_empty());
        (output.status.code(), String::from_utf8_lossy(&output.stderr).into_owned())
    }
}

fn stdout(output: &Output) -> String {
    assert!(output.status.success(), "{output:?}");
    String::from_utf8_lossy(&output.stdout).into_owned()
}

/// SIGTERM, and the orderly end awaited.
fn terminate(child: &mut Child) {
    assert!(Command::new("kill").arg(child.id().to_string()).status().unwrap().success());
    assert_eq!(child.wait().unwrap().code(), Some(0));
}

fn log(mut child: Child) -> String {
    let mut log = String::new();
    child.stderr.take().unwrap().read_to_string(&mut log).unwrap();
    log
}

#[test]
fn a_node_keeps_what_it_acknowledged_over_orderly_stops_and_kills() {
    let node = node(GROUP);
    let mut child = node.start(&[]);
    assert_eq!(stdout(&node.kv(&["put", "hello", "world"])), "OK\n");
    assert_eq!(stdout(&node.kv(&["get", "hello"])), "hello\nworld\n");
    terminate(&mut child);
    let log = log(child);
    assert!(
        log.contains(&format!("listening on {}", node.endpoint)) && log.contains("stopping"),
        "{log}"
    );
    assert!(!log.contains("ERROR") && !log.contains("WARN"), "{log}");

    let mut child = node.start(&[]);
    assert_eq!(stdout(&node.kv(&["get", "hello", "--value-only"])), "world\n");
    assert_eq!(stdout(&node.kv(&["put", "hello", "again", "--prev-kv"])), "OK\nhello\nworld\n");
    child.kill().unwrap();
    child.wait().unwrap();

    let mut child = node.start(&[]);
    assert_eq!(stdout(&node.kv(&["get", "hello", "--value-only"])), "again\n");
    let range: serde_json::Value =
        serde_json::from_str(&stdout(&node.kv(&["range", "--json"]))).unwrap();
    assert_eq!((&range["kvs"][0]["version"], &range["count"]), (&2.into(), &1.into()), "{range}");
    assert_eq!(stdout(&node.kv(&["del", "h", "--prefix"])), "1\n");
    assert_eq!(stdout(&node.kv(&["get", "hello"])), "");
    terminate(&mut child);
    let data = node.config.with_file_name("data");
    assert!(stdout(&roadstead(&["check", data.to_str().unwrap()])).ends_with("sound\n"));
}

/// Goal: what clients of etcd wrote is found by `roadstead kv`, and the other way round. Method:
/// two groups, of which the second is the default group.
#[test]
fn keys_are_looked_for_in_the_default_group() {
    let second = GROUP.replace("id = 1", "id = 2");
    let node = node(&format!("{GROUP}{second}[etcd]\ndefault_group = 2\n"));
    let mut child = node.start(&[]);
    assert_eq!(stdout(&node.kv(&["put", "/orders/7", "shoes"])), "OK\n");
    assert_eq!(stdout(&node.kv(&["put", "hello", "world", "--group", "1"])), "OK\n");
    assert_eq!(stdout(&node.kv(&["range", "--group", "2"])), "/orders/7\nshoes\n");
    assert_eq!(stdout(&node.kv(&["range", "--group", "1"])), "hello\nworld\n");
    assert_eq!(stdout(&node.kv(&["get", "/orders/", "--prefix"])), "/orders/7\nshoes\n");
    terminate(&mut child);
}

#[test]
fn limits_that_release_0_1_took_are_lowered_with_a_warning() {
    let limits = "[limits]\nsnapshot_chunk_bytes = 1048576\nsnapshot_window_bytes = 33554432\n";
    let node = node(&format!("{GROUP}{limits}"));
    let mut child = node.start(&["--exit-with-stdin"]);
    assert_eq!(stdout(&node.kv(&["put", "a", "1"])), "OK\n");
    drop(child.stdin.take());
    assert_eq!(child.wait().unwrap().code(), Some(0));
    let log = log(child);
    for advice in ["snapshot_chunk_bytes = 262144", "snapshot_window_bytes = 16777216"] {
        assert!(log.lines().any(|line| line.contains("WARN") && line.contains(advice)), "{log}");
    }
}

#[test]
fn version_and_status_name_the_data_format() {
    let format = roadstead_store::format::FORMAT;
    let version = format!("roadstead {} (data format {format})\n", env!("CARGO_PKG_VERSION"));
    assert_eq!(stdout(&roadstead(&["--version"])), version);
    let node = node(GROUP);
    let mut child = node.start(&["--exit-with-stdin"]);
    assert_eq!(stdout(&node.kv(&["put", "a", "1"])), "OK\n");
    let status = stdout(&roadstead(&["status", "--json", "--endpoints", &node.endpoint]));
    let status: serde_json::Value = serde_json::from_str(&status).unwrap();
    assert_eq!(status["nodes"][0]["status"]["data_format"], format);
    // A supervisor that is killed cannot stop its nodes; the end of their stdin does.
    drop(child.stdin.take());
    assert_eq!(child.wait().unwrap().code(), Some(0));
}

#[test]
fn a_transaction_takes_the_branch_that_its_comparisons_choose() {
    let node = node(GROUP);
    let mut child = node.start(&[]);
    let file = node.config.with_file_name("txn");
    let txn = |text: &str| {
        fs::write(&file, text).unwrap();
        stdout(&node.kv(&["txn", file.to_str().unwrap()]))
    };
    let lock = "version(lock) = 0\n\nput lock me\n\nget lock\n";
    assert_eq!(txn(lock), "SUCCESS\n\nOK\n");
    assert_eq!(txn(lock), "FAILURE\n\nlock\nme\n");
    let json = r#"{"compare": [{"target": "value", "key": "lock", "result": "=", "value": "me"}],
                   "success": [{"txn": {"success": [{"del": {"key": "lock"}}]}}]}"#;
    assert_eq!(txn(json), "SUCCESS\n\nSUCCESS\n\n1\n");
    child.kill().unwrap();
    child.wait().unwrap();
}

#[test]
fn compaction_gives_up_old_revisions_and_keeps_the_newest() {
    let node = node(GROUP);
    let mut child = node.start(&[]);
    for value in ["a", "b", "c"] {
        assert_eq!(stdout(&node.kv(&["put", "key", value])), "OK\n");
    }
    assert_eq!(stdout(&node.kv(&["get", "key", "--rev", "3", "--value-only"])), "b\n");
    assert_eq!(stdout(&node.kv(&["compact", "3"])), "revisions below 3 are compacted\n");
    assert_eq!(stdout(&node.kv(&["get", "key", "--rev", "3", "--value-only"])), "b\n");
    let gone = node.kv(&["get", "key", "--rev", "2"]);
    assert!(
        !gone.status.success() && String::from_utf8_lossy(&gone.stderr).contains("compacted"),
        "{gone:?}"
    );
    assert_eq!(stdout(&node.kv(&["compact", "--physical", "--json"])), "{\"compacted\":4}\n");
    assert_eq!(stdout(&node.kv(&["get", "key", "--value-only"])), "c\n");
    let again = node.kv(&["compact", "4"]);
    assert!(
        !again.status.success() && String::from_utf8_lossy(&again.stderr).contains("compacted"),
        "{again:?}"
    );
    child.kill().unwrap();
    child.wait().unwrap();
}

#[test]
fn an_absent_protocol_ends_with_2_an_error_line_and_the_line_to_add() {
    let absent = node("[[group]]\nid = 1\nmembers = [1]\n");
    let (code, log) = absent.refused(&[]);
    assert_eq!(code, Some(2));
    assert!(
        log.contains("ERROR")
            && log.contains("node.toml:8: group 1: consensus_protocol: the default is \"pbft\""),
        "{log}"
    );
    assert!(log.ends_with("\n    consensus_protocol = \"raft\"\n"), "{log}");
    assert!(!absent.config.with_file_name("data").exists(), "nothing was begun");

    let (code, log) = absent.refused(&["--log", "json"]);
    let line: serde_json::Value = serde_json::from_str(&log).unwrap();
    assert_eq!((code, &line["level"]), (Some(2), &"ERROR".into()));
}

#[cfg(all(target_os = "linux", feature = "http"))]
#[test]
fn pools_have_as_many_threads_as_the_file_allows() {
    for threads in [0, 2] {
        let node = node(GROUP);
        let text = fs::read_to_string(&node.config).unwrap();
        fs::write(&node.config, format!("threads = {threads}\n{text}")).unwrap();
        let mut child = node.start(&[]);
        assert!(node.kv(&["put", "a", "1"]).status.success());
        let connections = [(); 5].map(|()| {
            let mut connection = std::net::TcpStream::connect(&node.endpoint).unwrap();
            let request = b"GET /v1/groups HTTP/1.1\r\nHost: localhost\r\n\r\n";
            std::io::Write::write_all(&mut connection, request).unwrap();
            let mut status = [0; 12];
            connection.read_exact(&mut status).unwrap();
            assert_eq!(&status, b"HTTP/1.1 200");
            connection
        });
        let tasks = fs::read_dir(format!("/proc/{}/task", child.id())).unwrap();
        let names = tasks.filter_map(|it| fs::read_to_string(it.unwrap().path().join("comm")).ok());
        let names = Vec::from_iter(names);
        for pool in ["clients\n", "machines\n"] {
            assert_eq!(names.iter().filter(|name| *name == pool).count(), threads, "{pool}");
        }
        terminate(&mut child);
        drop(connections);
    }
}

/// The load exceeds the burst that the state database writes to its journal.
#[test]
fn a_kill_under_heavy_load_loses_nothing_acknowledged() {
    let (node, value) = (node(GROUP), "v".repeat(1_400_000));
    let (mut child, file) = (node.start(&[]), node.config.with_file_name("value"));
    fs::write(&file, &value).unwrap();
    let puts = [(); 12].map(|()| {
        let mut put = Command::new(env!("CARGO_BIN_EXE_roadstead"));
        put.args(["kv", "put", "key", "--endpoints", &node.endpoint, "--timeout", "30"]);
        put.stdin(fs::File::open(&file).unwrap()).stdout(Stdio::null()).spawn().unwrap()
    });
    let acknowledged = puts.map(|mut put| put.wait().unwrap().success());
    child.kill().unwrap();
    child.wait().unwrap();
    assert_eq!(acknowledged, [true; 12]);

    let mut child = node.start(&[]);
    let range = node.kv(&["range", "--json"]);
    let stored = node.kv(&["get", "key", "--value-only"]);
    child.kill().unwrap();
    child.wait().unwrap();
    let range: serde_json::Value = serde_json::from_str(&stdout(&range)).unwrap();
    assert_eq!(range["kvs"][0]["version"], 12);
    assert!(stdout(&stored).trim_end() == value);
}

/// Goal: what the database says only through the crate `log` reaches the operator. Method: a stray
/// file among its tables; the error that it returns does not name the file.
#[test]
fn the_log_has_the_cause_that_only_the_database_knows() {
    let node = node(GROUP);
    let mut child = node.start(&[]);
    assert_eq!(stdout(&node.kv(&["put", "hello", "world"])), "OK\n");
    terminate(&mut child);
    assert!(!log(child).contains("database:"), "a database that works says nothing");
    fs::write(node.config.with_file_name("data/state/fjall/keyspaces/1/tables/stray"), "").unwrap();
    let (_, log) = node.refused(&[]);
    assert!(log.contains("ERROR") && log.contains("invalid table file name \"stray\""), "{log}");
}
