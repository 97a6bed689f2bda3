//! `json.txt`: path and type of the fields that each command prints with `--json`.

use super::{
    super::data::unpack,
    commands,
    lists::{self, Lines, add_fields},
    session::Session,
};
use crate::cluster::{Cluster, free_endpoint, until};
use roadstead::keys::SecretKey;
use rustix::process::{Pid, Signal, kill_process};
use serde_json::Value;
use std::{
    fs,
    io::{BufRead, BufReader, Read, Write},
    net::TcpListener,
    path::Path,
    process::{Child, Stdio},
    thread,
};

/// They print no JSON.
const SILENT: [&str; 1] = ["completions"];

/// Fields of `bench` whose values depend on the system. Only their presence is kept.
const OF_THE_SYSTEM: [&str; 8] = [
    "load_average_before",
    "load_average_after",
    "busy_before",
    "disk_flushes_per_second",
    "cpu_seconds_per_operation",
    "generator_busy",
    "syncs_per_second",
    "interval95",
];

#[test]
fn fields_of_json_stay() {
    let parts: [fn() -> Lines; 11] = [
        groups,
        rekey,
        services,
        one_run,
        comparison,
        dev,
        rare_states,
        nuraft,
        trace,
        catalog,
        tenants,
    ];
    let lines: Lines = thread::scope(|scope| {
        let parts = parts.map(|part| scope.spawn(part));
        parts.into_iter().flat_map(|part| part.join().unwrap()).collect()
    });
    lists::check("json.txt", &lines);
    for (command, help) in commands::helps() {
        let is_run = lines.iter().any(|line| line.starts_with(&format!("{command} .")));
        let prints = !help.contains("\nCommands:\n") && !SILENT.contains(&&*command);
        assert!(is_run || !prints, "run `{command}` in this test");
    }
}

/// A cluster through its life, and then the folder of a node.
fn groups() -> Lines {
    let mut cluster = Cluster::new(&[1], "").start_steady();
    let mut session = Session::new(&cluster.endpoints());
    keys_and_values(&mut session);
    session.run("status", "");
    session.run("group list", "");
    session.run("top", "");
    session.run("log show", "");
    session.run_failing("log show", "--group 9");
    session.run("group add", "2 --members 1 --consensus-protocol raft");
    session.run("kv restore", "backup --group 2");
    session.run("group remove", "2 --yes");
    session.run("group digest", "1");
    session.run("node clear-alarm", "1");
    // These print only leaders that move, and the nodes move some by themselves.
    for command in ["group balance", "node drain"] {
        let mut nodes = [1, 2].into_iter().cycle();
        until("a leader that has to move", || {
            let node = nodes.next().unwrap().to_string();
            session.run("group lead", &format!("1 --to {node}"));
            let moved = session.run(command, if command == "node drain" { &node } else { "" });
            moved.is_none_or(|moved| !moved.is_null()).then_some(())
        });
    }
    // Node 1 stays to the end. As the leader it has a vote, and the progress of the others.
    session.run("group lead", "1 --to 1");
    session.run("group members", "1");
    session.run("node priority", "1 1 --group 1");

    let new = cluster.add_node("");
    cluster.node(new).start();
    cluster.node(new).wait_until_up();
    session.run("node address", &format!("{new} {}", cluster.endpoint(new)));
    session.run("node remove", "2 --dry-run");
    session.run("node replace", &format!("2 {new}"));
    cluster.node(2).kill();
    session.run("group balance", "--dry-run");
    session.run("node remove", "2");
    session.run("node forget", "2");
    cluster.node(new).kill();
    cluster.node(3).kill();
    session.run("group recover", &format!("1 --lost 3,{new}"));
    session.run_failing("status", "");
    cluster.node(1).kill();
    session.run_failing("status", "");
    folder(&mut session, &cluster.node(1).data());
    session.lines
}

fn catalog() -> Lines {
    let (_cluster, mut session) = one_node();
    session.run("cluster adopt", "--yes");
    session.run("cluster set", "--replace-after 5m --moves 4");
    session.run("cluster pause", "");
    session.run("cluster resume", "");
    session.run("group set", "1 --replicas 1");
    session.run("group show", "1");
    session.run("node list", "");
    session.run("cluster audit", "");
    session.file("password", "secret");
    session.run("operator add", "oncall --new-password-file password");
    session.run("operator list", "--user oncall:secret");
    session.run("operator remove", "oncall --user oncall:secret");
    session.lines
}

fn tenants() -> Lines {
    let address = roadstead_tools::free_address();
    let mut session = Session::new(&[address.to_string()]);
    let mut dev =
        session.command(&format!("dev --tls --nodes 1 --groups 1 --port {}", address.port()));
    let _supervisor = Supervisor(dev.stdin(Stdio::null()).stdout(Stdio::null()).spawn().unwrap());
    until("the node", || {
        session.command("tenant list").output().unwrap().status.success().then_some(())
    });
    for (command, arguments) in [
        ("create", "acme --rate 500 --out acme"),
        ("set", "acme --quota 1GiB"),
        ("list", ""),
        ("show", "acme"),
        ("cert issue", "acme --out ada --common-name ada"),
        ("cert rotate", "acme ada"),
        ("cert revoke", "acme ada/previous.pem"),
        ("cert add", "acme ada/previous.pem"),
        ("suspend", "acme"),
        ("resume", "acme"),
        ("backup", "acme acme.db"),
        ("restore", "acme acme.db --yes"),
        ("delete", "acme --yes"),
    ] {
        session.run(&format!("tenant {command}"), arguments);
    }
    session.lines
}

fn trace() -> Lines {
    let directory = tempfile::tempdir().unwrap();
    unpack("0.3.0-trace", directory.path(), &["./trace"]);
    let trace = directory.path().join("trace").display().to_string();
    let mut session = Session::new(&[]);
    session.run("trace check", &trace);
    session.run("trace show", &format!("{trace} --to 20"));
    session.lines
}

fn rekey() -> Lines {
    let cluster = Cluster::pbft(&[1], "").start_steady();
    let mut session = Session::new(&cluster.endpoints());
    session.run("node rekey", "4");
    // One approval is no quorum, so this change stays pending.
    session.endpoints = cluster.endpoint(1).to_owned();
    let key = SecretKey::generate().unwrap().public();
    session.run("group members", &format!("1 rekey 4 --own --member-key 4={key}"));
    session.lines
}

fn keys_and_values(session: &mut Session) {
    let operations = r#"{"put": {"key": "t", "value": "1", "prev_kv": true}},
        {"get": {"key": "t"}}, {"del": {"key": "a", "prev_kv": true}},
        {"txn": {"success": [{"get": {"key": "t"}}]}}"#;
    session.file("txn", &format!(r#"{{"success": [{operations}]}}"#));
    for (command, arguments) in [
        ("put", "a 1"),
        ("put", "a 2 --prev-kv"),
        ("put", "61 33 --prev-kv --hex"),
        ("put", "t 0"),
        ("get", "a"),
        ("get", "61 --hex"),
        ("range", ""),
        ("range", "--hex"),
        ("history", "a"),
        ("history", "61 --hex"),
        ("txn", "txn"),
        ("cas", "b 0 1"),
        ("put", "c 1"),
        ("put", "d 1"),
        ("del", "c --prev-kv"),
        ("del", "64 --prev-kv --hex"),
        ("compact", ""),
        ("save", "backup"),
    ] {
        session.run(&format!("kv {command}"), arguments);
    }
    watch(session);
}

fn watch(session: &mut Session) -> Option<()> {
    session.run("kv put", "w 1");
    let put = session.run("kv put", "w 2")?;
    for key in ["w", "77 --hex"] {
        let words = format!("--timeout 30 kv watch {key} --prev-kv --rev {}", put["revision"]);
        let mut watch = Supervisor(session.command(&words).stdout(Stdio::piped()).spawn().unwrap());
        let line = BufReader::new(watch.0.stdout.take()?).lines().next()?.unwrap();
        add_fields(&mut session.lines, "kv watch", &serde_json::from_str(&line).unwrap());
    }
    Some(())
}

fn folder(session: &mut Session, data: &Path) {
    let name = data.to_str().unwrap();
    session.run("check", name);
    session.run("repair", name);
    session.run("repair", &format!("{name} --group 1"));
    // A torn write behind the last batch.
    let segment = data.join("log/0000000001.seg");
    let mut bytes = fs::read(&segment).unwrap();
    let last = roadstead::store::segments::records(&segment).unwrap().pop().unwrap();
    bytes.truncate(last.end as usize);
    bytes.extend([0xff; 64]);
    fs::write(&segment, &bytes).unwrap();
    session.run("repair", name);
    // Damage to what was acknowledged.
    let middle = bytes.len() / 2;
    bytes[middle..].fill(0xff);
    fs::write(&segment, &bytes).unwrap();
    session.run_failing("check", name);
}

/// A running node for groups that it has alone.
fn one_node() -> (Cluster, Session) {
    let group = "[[group]]\nid = 1\nmembers = [1]\nconsensus_protocol = \"raft\"";
    let mut cluster = Cluster::placed(&[free_endpoint()], &[], group, |_, _, _| String::new());
    cluster.node(1).start();
    cluster.leader(1);
    let session = Session::new(&cluster.endpoints());
    (cluster, session)
}

fn services() -> Lines {
    let (_cluster, mut session) = one_node();
    session.run("certs init", "tls --nodes 1");
    session.run("certs add", "tls --client ada");
    session.run("cluster init", "--nodes 127.0.0.1");
    session.run("config check", "cluster/n1/node.toml");
    for command in ["save", "show", "verify", "restore"] {
        session.run(&format!("backup {command}"), "all.backup");
    }
    session.run("backup list", ".");
    session.run("backup export", "--format etcd --group 1 exported.db");
    session.run("backup restore", "all.backup --group 1 --in-place --start-over --yes");
    session.run("backup undo", "--group 1");
    unpack("0.3.0-snapshot", session.folder.path(), &["./etcd.db"]);
    session.run("etcd import", "etcd.db --data-dir imported");
    session.run("backup show", "etcd.db");
    session.run("group add", "10..11 --replicas 1 --protocol raft");
    session.run("group remove", "10..11 --yes");
    session.run("keys new", "node.key");
    session.run("keys show", "node.key");
    ledger(&mut session, "utxo", 2);
    ledger(&mut session, "ledger", 3);
    contract(&mut session);
    session.lines
}

fn add_group(session: &mut Session, id: i32, service: &str, genesis: &str) {
    session.file("genesis", genesis);
    let group = "--members 1 --consensus-protocol raft --genesis genesis";
    session.run("group add", &format!("{id} {group} --service {service}"));
}

fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

fn ledger(session: &mut Session, service: &str, id: i32) -> Option<()> {
    let owner = session.run(&format!("{service} keys"), &format!("{service}.key --new"))?;
    let genesis = format!("[balances]\n{owner} = 100\n");
    add_group(session, id, service, if service == "utxo" { &genesis } else { "" });
    let mut run = |command: &str, arguments: &str| {
        session.run(&format!("{service} {command}"), &format!("{arguments} --group {id}"))
    };
    let mut from = format!("--from {service}.key");
    if service == "ledger" {
        let asset = run("create", &format!("ship --amount 100 {from}"))?;
        run("transaction", text(&asset["id"]));
        from = format!("{from} --asset {}", text(&asset["id"]));
    }
    let transfer = run("transfer", &format!("{}=10 {from}", text(&owner)))?;
    run("transaction", text(&transfer["id"]));
    run("wallet", text(&owner));
    run("list", "").map(drop)
}

fn contract(session: &mut Session) -> Option<()> {
    let owner = session.run("contract keys", "contract.key --new")?;
    let genesis = format!("chain_id = 1\nhard_fork = \"osaka\"\n[balances]\n{owner} = \"1000\"\n");
    add_group(session, 4, "contract", &genesis);
    session.file("token", include_str!("../../../crates/bench/data/Token.json"));
    let mut run = |command: &str, arguments: &str| {
        session.run(&format!("contract {command}"), &format!("{arguments} --group 4"))
    };
    // With an amount of gas the node need not search for an estimate.
    let from = "--from contract.key --gas 5000000";
    let deployed = run("deploy", &format!("token Gold 1000 {from}"))?;
    let (token, owner) = (text(&deployed["created"]), text(&owner));
    let sent = run("send", &format!("{token} transfer(address,uint256) {owner} 1 {from}"))?;
    run("receipt", text(&deployed["hash"]));
    run("receipt", text(&sent["hash"]));
    run("duplicates", "");
    run("call", &format!("{token} balanceOf(address)(uint256) {owner}")).map(drop)
}

const SHORT: &str = "--seconds 1 --warmup 0 --save results";

fn one_run() -> Lines {
    let (_cluster, mut session) = one_node();
    session.run("bench", &format!("{SHORT} --clients 1 --expected-interval-ms 1"));
    session.run("bench", &format!("{SHORT} --rate 50 --target etcd"));
    session.run("bench plot", "results -o results.svg");
    portable(session.lines)
}

fn comparison() -> Lines {
    let (_cluster, mut session) = one_node();
    let compare = "--compare a=native b=native --rounds 1 --allow-load";
    session.run("bench", &format!("{SHORT} --clients 1 {compare}"));
    portable(session.lines)
}

/// Without what another machine, or a busy one, may not report.
fn portable(lines: Lines) -> Lines {
    let portable = |line: String| {
        let (field, _) = line.rsplit_once(' ')?;
        if field.contains("by_thread[]") || field.contains("failure") && !field.ends_with("ures") {
            return None;
        }
        let varies = OF_THE_SYSTEM.iter().any(|name| field.ends_with(name));
        Some(if varies { format!("{field} null") } else { line })
    };
    lines.into_iter().filter_map(portable).collect()
}

/// Its nodes end with it.
struct Supervisor(Child);

impl Drop for Supervisor {
    fn drop(&mut self) {
        let _ = self.0.kill(); // it may have ended already
        let _ = self.0.wait();
    }
}

fn dev() -> Lines {
    let address = roadstead_tools::free_address();
    let mut session = Session::new(&[address.to_string()]);
    let (port, file) = (address.port(), session.folder.path().join("out"));
    let mut lines = Lines::new();
    let mut command = session.command(&format!("dev --nodes 1 --groups 1 --port {port}"));
    command.stdin(Stdio::null()).stdout(fs::File::create(&file).unwrap());
    let _supervisor = Supervisor(command.spawn().unwrap());
    let mut note = |name: &str, is_wanted: fn(&Value) -> bool| {
        let event = until(name, || {
            let text = fs::read_to_string(&file).unwrap();
            let mut events = text.lines().filter_map(|line| serde_json::from_str(line).ok());
            events.find(|event: &Value| event["event"] == name && is_wanted(event))
        });
        add_fields(&mut lines, "dev", &event);
        event
    };
    note("ready", |_| true);
    // The first leaders are no events.
    session.run("group add", "2 --members 1 --consensus-protocol raft");
    note("leader", |event| event["leader"].is_number());
    let node = note("up", |_| true)["pid"].as_i64().unwrap();
    kill_process(Pid::from_raw(node as i32).unwrap(), Signal::KILL).unwrap();
    note("down", |_| true);
    lines
}

/// Alarms, failed groups and members that lie take long to bring about, so the test plays a node
/// that has them all. Commands pass on the fields that they know, with the types of the admin API.
fn rare_states() -> Lines {
    let mut session = mock_node(serde_json::from_str(include_str!("rare.json")).unwrap());
    session.run_failing("status", "");
    session.run("group list", "");
    session.run("top", "");
    session.lines
}

/// A real learner would need a NuRaft cluster.
fn nuraft() -> Lines {
    let mut answers: Value = serde_json::from_str(include_str!("rare.json")).unwrap();
    answers["/v1/status"]["peers"] = Value::Array(Vec::new());
    answers["/v1/nuraft/take-over"] = answers["/v1/nuraft"].clone();
    let mut session = mock_node(answers);
    session.run_failing("nuraft status", "");
    session.run_failing("nuraft take-over", "--last-index 1");
    session.lines
}

/// A session with a server that has these responses, by path.
fn mock_node(answers: Value) -> Session {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let session = Session::new(&[listener.local_addr().unwrap().to_string()]);
    thread::spawn(move || {
        for stream in listener.incoming().map(Result::unwrap) {
            let mut reader = BufReader::new(&stream);
            let lines = reader.by_ref().lines().map(Result::unwrap);
            let head = Vec::from_iter(lines.take_while(|line| !line.is_empty()));
            // Closing with an unread body would reset the connection.
            let length =
                head.iter().find_map(|it| it.strip_prefix("content-length: ")?.parse().ok());
            reader.read_exact(&mut vec![0; length.unwrap_or(0)]).unwrap();
            let answer = &answers[head[0].split(' ').nth(1).unwrap()];
            write!(&stream, "HTTP/1.1 200 OK\r\nconnection: close\r\n\r\n{answer}").unwrap();
        }
    });
    session
}
