//! The commands that use the admin API, against nodes that are played by this test.

use std::{
    collections::{BTreeMap, BTreeSet},
    io::{BufRead, BufReader, Read, Write},
    net::{TcpListener, TcpStream},
    process::{Command, Output},
    sync::{
        Arc, Mutex,
        atomic::{AtomicBool, Ordering},
    },
    thread,
};

use crate::leaders::Leadership;
use roadstead::api::types::{
    Configuration, ErrorBody, ErrorCode, GroupCounts, GroupList, GroupSpec, GroupState,
    GroupStatus, NodeStatus, PeerState, PeerStatus, Queues, Role, StorageStatus,
};
use serde_json::{Value, json};

type Groups = BTreeMap<i32, GroupSpec>;

/// A played node: its groups, and the requests it got (method and path).
#[derive(Clone)]
pub(crate) struct Node {
    pub(crate) id: u32,
    pub(crate) addresses: Arc<Vec<String>>,
    pub(crate) groups: Arc<Mutex<Groups>>,
    /// It closes connections without an answer.
    pub(crate) is_silent: Arc<AtomicBool>,
    /// Of all groups, and the same on all nodes.
    pub(crate) leadership: Arc<Mutex<Leadership>>,
    seen: Arc<Mutex<Vec<String>>>,
}

/// Three nodes that know each other.
pub(crate) fn cluster() -> Vec<Node> {
    let listeners: Vec<TcpListener> =
        (0..3).map(|_| TcpListener::bind("127.0.0.1:0").unwrap()).collect();
    let addresses = Arc::new(
        listeners
            .iter()
            .map(|listener| listener.local_addr().unwrap().to_string())
            .collect::<Vec<_>>(),
    );
    let leadership = Arc::new(Mutex::new(Leadership::of(2)));
    let play = |(place, listener): (usize, TcpListener)| {
        let node = Node {
            id: place as u32 + 1,
            addresses: Arc::clone(&addresses),
            groups: Arc::default(),
            is_silent: Arc::default(),
            leadership: Arc::clone(&leadership),
            seen: Arc::default(),
        };
        let played = node.clone();
        thread::spawn(move || listener.incoming().for_each(|stream| played.serve(stream.unwrap())));
        node
    };
    listeners.into_iter().enumerate().map(play).collect()
}

impl Node {
    /// One request per connection.
    fn serve(&self, stream: TcpStream) {
        if self.is_silent.load(Ordering::SeqCst) {
            return;
        }
        let mut reader = BufReader::new(stream);
        let (mut line, mut length) = (String::new(), 0);
        reader.read_line(&mut line).unwrap();
        let request: Vec<&str> = line.split_whitespace().collect();
        loop {
            let mut header = String::new();
            reader.read_line(&mut header).unwrap();
            match header.trim().split_once(": ") {
                None => break,
                Some(("content-length", value)) => length = value.parse().unwrap(),
                Some(_) => {}
            }
        }
        let mut body = vec![0; length];
        reader.read_exact(&mut body).unwrap();
        self.seen.lock().unwrap().push(format!("{} {}", request[0], request[1]));
        let (status, answer) = self.answer(request[0], request[1], &body);
        let answer = answer.to_string();
        let head = format!(
            "HTTP/1.1 {status} x\r\ncontent-length: {}\r\nconnection: close\r\n\r\n",
            answer.len()
        );
        reader.into_inner().write_all(format!("{head}{answer}").as_bytes()).unwrap();
    }

    fn answer(&self, method: &str, path: &str, body: &[u8]) -> (u16, Value) {
        let groups = self.groups.lock().unwrap();
        let id = path
            .strip_prefix("/v1/groups/")
            .and_then(|rest| rest.split('/').next()?.parse::<i32>().ok());
        let refuse = |code: ErrorCode, error: &str| {
            (
                code.http_status(),
                json!(ErrorBody {
                    error: error.to_owned(),
                    code,
                    hint: Some("the hint".to_owned())
                }),
            )
        };
        match (method, path, id) {
            ("GET", "/v1/status", _) => (200, json!(self.status())),
            ("GET", "/v1/groups", _) => (
                200,
                json!(GroupList {
                    node: self.id,
                    groups: groups.values().map(|spec| self.group(spec)).collect()
                }),
            ),
            ("POST", "/v1/nodes", _) => (200, serde_json::from_slice(body).unwrap()),
            (_, _, Some(id)) if !groups.contains_key(&id) => {
                refuse(ErrorCode::NoSuchGroup, &format!("node {} has no group {id}", self.id))
            }
            ("GET", _, Some(id)) if path.contains("/log") => (
                200,
                json!({"id": id, "first": 1, "last": 3, "commit": 3, "entries": [
                {"index": 3, "epoch": 1, "kind": "command", "size": 2, "preview": "abcd"}]}),
            ),
            ("GET", _, Some(id)) => (200, json!(self.group(&groups[&id]))),
            ("POST", _, Some(id)) if path.ends_with("/lead") => {
                match self.leadership.lock().unwrap().transfer(self.id, body) {
                    Ok(leader) => (200, json!({"id": id, "leader": leader})),
                    Err((code, error)) => refuse(code, error),
                }
            }
            _ => refuse(ErrorCode::NotFound, "no such path"),
        }
    }

    fn status(&self) -> NodeStatus {
        let peers = (1..=3).filter(|id| *id != self.id).map(|id| PeerStatus {
            id,
            addr: self.addresses[id as usize - 1].clone(),
            state: PeerState::Connected,
            header_version: Some(1),
            reason: None,
        });
        NodeStatus {
            node: self.id,
            cluster: "0x00000000000000000000000000000001".to_owned(),
            version: "0.1.0".to_owned(),
            pid: 1,
            uptime_seconds: 1.0,
            listen: self.addresses[self.id as usize - 1].clone(),
            peers: peers.collect(),
            storage: StorageStatus::default(),
            groups: GroupCounts::default(),
            alarms: Vec::new(),
            named_alarms: Vec::new(),
            data_format: None,
            cluster_version: None,
            max_cluster_version: None,
            zone: None,
            priority: None,
            group_priorities: Default::default(),
            transfers: Vec::new(),
        }
    }

    fn group(&self, spec: &GroupSpec) -> GroupStatus {
        let (leader, epoch) = self.leadership.lock().unwrap().look();
        let has_configuration = spec.consensus_protocol.is_some();
        GroupStatus {
            id: spec.id as i32,
            generation: spec.generation.unwrap(),
            incarnation: "00000000000000aa".to_owned(),
            service: "kv".to_owned(),
            consensus_protocol: spec.consensus_protocol.as_deref().unwrap_or("pbft").to_owned(),
            members: BTreeSet::from_iter(spec.members.iter().copied()).into_iter().collect(),
            state: GroupState::Running,
            role: if leader == Some(self.id) { Role::Leader } else { Role::Follower },
            leader,
            epoch,
            first: 1,
            last: 3,
            commit: 3,
            applied: 3,
            snapshot: 0,
            progress: Vec::new(),
            queues: Queues::default(),
            idle_seconds: 0.0,
            stored_bytes: None,
            unavailable: None,
            equivocations: Vec::new(),
            configuration: has_configuration.then(|| Configuration {
                voters: spec.members.clone(),
                ..Configuration::default()
            }),
            last_epoch: 0,
        }
    }
}

pub(crate) fn roadstead(node: &Node, args: &[&str]) -> Output {
    let endpoint = &node.addresses[node.id as usize - 1];
    Command::new(env!("CARGO_BIN_EXE_roadstead"))
        .args(args)
        .args(["--endpoints", endpoint])
        .env_remove("ROADSTEAD_TOKEN")
        .output()
        .unwrap()
}

pub(crate) fn stdout(output: &Output) -> String {
    String::from_utf8_lossy(&output.stdout).into_owned()
}

/// Gives these nodes group 9.
pub(crate) fn add(nodes: &[Node]) {
    let members = Vec::from_iter(nodes.iter().map(|it| it.id));
    let spec = json!({"id": 9, "generation": 1, "members": members, "consensus_protocol": "raft"});
    for node in nodes {
        node.groups.lock().unwrap().insert(9, serde_json::from_value(spec.clone()).unwrap());
    }
}

#[test]
fn an_unknown_member_costs_no_request() {
    let nodes = cluster();
    let output = roadstead(
        &nodes[0],
        &["group", "add", "9", "--members", "1,4", "--consensus-protocol", "raft"],
    );
    assert_eq!(output.status.code(), Some(2));
    assert!(
        String::from_utf8_lossy(&output.stderr)
            .contains("node 4 is unknown to the cluster; it has nodes 1, 2, 3"),
        "{output:?}"
    );
    assert_eq!(*nodes[0].seen.lock().unwrap(), ["GET /v1/status", "GET /v1/client-addresses"]);
}

#[test]
fn status_and_log_show_what_the_nodes_say() {
    let nodes = cluster();
    add(&nodes);
    let all = nodes[0].addresses.join(",");
    let program = || Command::new(env!("CARGO_BIN_EXE_roadstead"));
    let status = program().args(["status", "--endpoints", &all]).output().unwrap();
    assert!(stdout(&status).starts_with("1 of 1 groups healthy\n"), "{}", stdout(&status));
    let json = program().args(["status", "--json", "--endpoints", &all]).output().unwrap();
    let report: Value = serde_json::from_slice(&json.stdout).unwrap();
    assert_eq!(
        (&report["groups"][0]["leader"], report["nodes"].as_array().unwrap().len()),
        (&json!(2), 3)
    );

    let log = roadstead(&nodes[1], &["log", "show", "--group", "9"]);
    assert!(
        stdout(&log).contains("committed  command") && stdout(&log).contains("abcd"),
        "{}",
        stdout(&log)
    );
    let seen = nodes[1].seen.lock().unwrap();
    assert!(
        seen.iter()
            .any(|request| request
                .starts_with("GET /v1/groups/9/log?from=1&to=18446744073709551615")),
        "{seen:?}"
    );
}
