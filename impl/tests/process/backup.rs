//! `roadstead backup`: what it refuses, and what it survives. `services::matrix` restores each service
//! on each protocol.

use crate::{
    admin,
    cluster::{Cluster, roadstead, until},
    steps::{error_code, run_at, scratch, wipe},
};
use bytes::Bytes;
use roadstead::{
    Command, GroupId, GroupOptions, Launcher, NodeId, NodeOptions, StateMachine, StateMachineError,
    StateRead, StateWrite,
    api::types::ErrorCode,
    client::{GroupClient, Outcome},
    node::Services,
};
use roadstead_backup::{Fault, Plan, Source, Target};
use roadstead_base::restore::{Asked, Begin, Message, Order, OrderRequest, Progress, Reached};
use serde_json::{Value, json};
use std::{cell::Cell, fs, path::Path, process, sync::Arc, time::Duration};

const TIME: Duration = Duration::from_secs(30);

/// Saves a group 1 that makes several pieces. Returns the file and the group's digest.
fn saved(cluster: &Cluster) -> (String, Value) {
    for key in 0..30 {
        cluster.does(&format!("kv put k{key} {} --group 1", "v".repeat(100_000)));
    }
    let file = scratch(cluster, "all.backup");
    let listing: Value =
        serde_json::from_str(&cluster.does(&format!("backup save {file} --json"))).unwrap();
    (file, listing["groups"][0]["sha256"].clone())
}

fn digest(cluster: &Cluster, node: u32, group: i32) -> Value {
    let path = format!("/v1/groups/{group}/digest");
    admin::send(cluster.endpoint(node), "POST", &path, &json!(null))
        .map_or(Value::Null, |it| it["sha256"].clone())
}

/// A command that asks one node to begin, and dies after so many pieces.
struct Mortal<'a> {
    endpoint: &'a str,
    client: GroupClient,
    pieces: Cell<u32>,
}

impl Target for Mortal<'_> {
    fn group(&self) -> i32 {
        self.client.id().get()
    }

    async fn begin(&self, begin: &Begin) -> Result<Progress, Fault> {
        let asked =
            json!(Asked { service: "kv".to_owned(), begin: begin.clone(), check_only: false });
        let answer = admin::send(
            self.endpoint,
            "POST",
            &format!("/v1/groups/{}/restore", self.group()),
            &asked,
        );
        let answer = answer.map_err(|error| Fault::Transient(error.to_string()))?;
        Ok(serde_json::from_value::<Reached>(answer).unwrap().progress)
    }

    async fn write(&self, piece: Bytes) -> Result<Progress, Fault> {
        self.pieces.set(self.pieces.get().checked_sub(1).ok_or(Fault::Final("killed".to_owned()))?);
        let Outcome::Committed { answer, .. } = self.client.write(piece).await else {
            panic!("no commit")
        };
        Ok(Progress::decode(&answer).unwrap())
    }
}

fn mortal(cluster: &Cluster, node: u32, pieces: u32) -> Mortal<'_> {
    let client = cluster.client(TIME).group(GroupId::new(9).unwrap());
    Mortal { endpoint: cluster.endpoint(node), client, pieces: pieces.into() }
}

fn plan(file: &str) -> Arc<Plan> {
    Arc::new(Plan::new(Source::open(Path::new(file), true).unwrap(), 0).unwrap())
}

#[tokio::test]
#[ignore = "step slow-tests"]
async fn a_restore_goes_on_after_its_command_and_its_leader_have_died() {
    let mut cluster = Cluster::new(&[1], "").start_steady();
    let (file, wanted) = saved(&cluster);
    cluster.does("group add 9 --members 1,2,3 --consensus-protocol raft");
    let (plan, mut progress) = (plan(&file), [Progress::NotBegun]);
    let targets = [mortal(&cluster, cluster.follower(9), 2)];
    plan.close(&targets, &mut progress, TIME).await.unwrap();
    plan.load(&targets, &mut progress, TIME, || ()).await.unwrap_err();
    assert!(matches!(progress, [Progress::Loading(1 | 2)]), "{progress:?}");

    let leader = cluster.leader(9);
    cluster.node(leader).kill();
    cluster.leader(9);
    let survivor = cluster.nodes.iter().find(|node| node.id != leader).unwrap();
    for request in ["get k0", "get k0 --consistency stale", "put early bird"] {
        let line = format!("kv {request} --group 9 --timeout 1");
        // On a busy machine the time may end during an attempt, which then has no answer.
        until("a refusal that names the restore", || {
            let refused = run_at(&cluster, survivor.id, &line);
            assert!(!refused.status.success(), "{refused:?}");
            String::from_utf8_lossy(&refused.stderr).contains("being restored").then_some(())
        });
    }
    let restore = format!("backup restore {file} --to 9");
    assert!(survivor.group(9).unwrap()["unavailable"].to_string().contains("being restored"));
    assert!(admin::text(&survivor.endpoint, "/metrics").unwrap().contains("\"restoring\"} 1"));
    cluster.refuses(&format!("{restore} --bump-revision 5 --mark-compacted"), "--start-over");
    assert_eq!(cluster.does(&restore), "restored group 9: 30 items\n");
    cluster.node(leader).start();
    for node in 1..=3 {
        until("the digest of the backup", || (digest(&cluster, node, 9) == wanted).then_some(()));
    }
    cluster.does(&restore);
    cluster.does("kv put later write --group 9");
    cluster.refuses(&restore, "clients have written to it since");
}

#[tokio::test]
#[ignore = "step slow-tests"]
async fn neither_a_client_nor_two_members_replace_the_data_of_a_pbft_group() {
    let cluster = Cluster::pbft(&[9], "").start_steady();
    cluster.does("group add 1 --members 1,2,3 --consensus-protocol raft");
    let (file, wanted) = saved(&cluster);
    let mut source = Source::open(Path::new(&file), true).unwrap();
    source.parts.truncate(1);
    let begin = Plan::new(source, 0).unwrap().begin(0).clone();
    let by_client =
        mortal(&cluster, 1, 0).client.write(Message::Begin(begin.clone()).encode()).await;
    assert!(matches!(by_client, Outcome::Rejected { .. }), "{by_client:?}");
    for node in [1, 1, 2, 2] {
        assert_eq!(mortal(&cluster, node, 0).begin(&begin).await, Ok(Progress::NotBegun));
    }
    cluster.does(&format!("backup restore {file} --group 1 --to 9"));
    until("the digest of the backup", || (digest(&cluster, 4, 9) == wanted).then_some(()));
}

/// Rolls group 1 back and forth while a follower is down.
fn restore_in_place(mut cluster: Cluster) {
    let file = scratch(&cluster, "all.backup");
    let restore = format!("backup restore {file} --in-place --keep-revisions");
    cluster.does("kv put a saved");
    cluster.does(&format!("backup save {file}"));
    cluster.does("kv put a live");
    cluster.refuses(&restore, "--yes");
    cluster.refuses("backup undo --group 1", "no in-place restore");
    let (follower, mut revision) = (cluster.follower(1), 3);
    cluster.node(follower).kill();
    for (command, value, moves) in [
        (&*format!("{restore} --yes"), "saved", true),
        (&format!("{restore} --yes"), "saved", false),
        ("backup undo --group 1", "live", true),
        ("backup undo --group 1", "live", false),
        ("backup undo --group 1 --redo", "saved", true),
        ("backup undo --group 1 --discard --yes", "saved", false),
    ] {
        cluster.does(command);
        assert_eq!(cluster.does("kv get a --value-only").trim(), value, "{command}");
        let read: Value = serde_json::from_str(&cluster.does("kv get a --json")).unwrap();
        revision += if moves { 2 } else { 0 };
        assert_eq!(read["revision"], revision, "{command}");
    }
    cluster.refuses("backup undo --group 1", "no in-place restore");
}

#[test]
fn a_raft_group_is_restored_in_place_by_a_quorum() {
    restore_in_place(Cluster::new(&[1], "").start_steady());
}

#[test]
#[ignore = "step slow-tests"]
fn a_pbft_group_is_restored_in_place_only_by_three_owners() {
    let cluster = Cluster::pbft(&[1], "").start_steady();
    let order = Order::Replace { run: 1, begin: Begin { first: [1; 32], origin: None } };
    let request = json!(OrderRequest { service: "kv".to_owned(), order });
    for node in [1, 2, 2] {
        let post = |to| {
            admin::send(
                cluster.endpoint(node),
                "POST",
                &format!("/v1/groups/1/restore/{to}"),
                &request,
            )
        };
        assert_eq!(error_code(post("orders")), ErrorCode::Forbidden);
        assert_eq!(post("approvals").unwrap()["stage"], "idle");
    }
    restore_in_place(cluster);
}

#[test]
fn a_group_that_is_created_for_a_restore_stays_closed_across_restarts() {
    let mut cluster = Cluster::new(&[1], "").start_steady();
    let file = scratch(&cluster, "all.backup");
    cluster.does("kv put a saved");
    cluster.does(&format!("backup save {file}"));
    let spec = json!({ "id": 9, "members": [1, 2, 3], "consensus_protocol": "raft" });
    for node in [1, 2] {
        admin::send(cluster.endpoint(node), "POST", "/v1/groups?closed=true", &spec).unwrap();
    }
    cluster.kill_all();
    cluster.start_all();
    until("a refusal that names the restore", || {
        let refused = run_at(&cluster, 1, "kv put a early --group=9 --timeout=1");
        assert!(!refused.status.success(), "{refused:?}");
        String::from_utf8_lossy(&refused.stderr).contains("being restored").then_some(())
    });
    cluster.wait_until_connected();
    cluster.does(&format!("backup restore {file} --to 9"));
    assert_eq!(cluster.does("kv get a --group 9 --value-only"), "saved\n");
}

#[test]
#[ignore = "step slow-tests"]
fn what_is_wrong_is_refused_before_anything_is_written() {
    let cluster = Cluster::new(&[1], "").start_steady();
    let (good, _) = saved(&cluster);
    let (whole, bad) = (fs::read(&good).unwrap(), scratch(&cluster, "bad"));
    let mut flipped = whole.clone();
    flipped[whole.len() - 1000] ^= 1;
    for (content, why) in [
        (&whole[..whole.len() - 1], "is truncated"),
        (&flipped, "wrong checksum"),
        (b"roadstead backup 3\n", "has format 3"),
        (b"\x1f\x8b\x08 and so on", "decompress it"),
    ] {
        fs::write(&bad, content).unwrap();
        cluster.refuses(&format!("backup restore {bad} --to 9"), why);
        assert_eq!(roadstead(&["backup", "verify", &bad]).status.code(), Some(1));
    }
    cluster.refuses(&format!("backup restore {good}"), "group 1 is not empty");
    cluster
        .refuses(&format!("backup restore {good} --to 9 --consensus-protocol pbft"), "--members");
    assert!(cluster.nodes.iter().all(|node| node.group(9).is_none()));

    // A limit on the size of files stands for a full disk.
    let save = format!(
        "trap '' XFSZ; ulimit -f 100; exec $0 backup save {good} --endpoints {}",
        cluster.endpoint(1)
    );
    let full = process::Command::new("sh")
        .args(["-c", &save, env!("CARGO_BIN_EXE_roadstead")])
        .output()
        .unwrap();
    assert!(
        String::from_utf8_lossy(&full.stderr).contains("all.backup: File too large"),
        "{full:?}"
    );
    assert!(!Path::new(&format!("{good}.part")).exists());
    assert_eq!(fs::read(&good).unwrap(), whole, "it has not replaced the good one");
}

/// Only a catalog could tell that the silent node has no further group.
#[test]
fn without_a_catalog_a_save_is_incomplete_while_a_node_is_down() {
    let mut cluster = Cluster::new(&[1], "").without_catalog();
    cluster.start_all();
    let good = scratch(&cluster, "all.backup");
    cluster.does("kv put a b");
    cluster.does(&format!("backup save {good}"));
    let whole = fs::read(&good).unwrap();
    let follower = cluster.follower(1);
    cluster.node(follower).kill();
    cluster.refuses(&format!("backup save {good}"), &format!("node {follower} did not respond"));
    assert_eq!(fs::read(&good).unwrap(), whole, "it has not replaced the good one");
    cluster.refuses(&format!("backup restore {good}.incomplete --to 9"), "--allow-incomplete");
    cluster.does(&format!("backup save {good} --without-node {follower}"));
}

#[test]
#[ignore = "step slow-tests"]
fn a_cluster_that_starts_empty_leaves_the_archive_of_its_predecessor_alone() {
    let mut cluster =
        Cluster::new(&[1], "[backup]\nfolder = \"saved\"\ninterval_seconds = \"1s\"\nkeep = 2")
            .start_steady();
    cluster.does("kv put a b");
    let folder = cluster.nodes[0].folder.join("saved");
    let newest = || {
        let listed = roadstead(&["backup", "list", folder.to_str().unwrap(), "--newest"]);
        String::from_utf8(listed.stdout).unwrap().trim().to_owned()
    };
    let written = roadstead_env::clock::unix_time().as_secs();
    let is_saved = |cluster: &Cluster, after: u64| {
        let status: Value =
            serde_json::from_str(&cluster.command("backup status --json").1).ok()?;
        (status["groups"]["1"]["restorable_at"].as_u64()? > after).then_some(())
    };
    until("a backup", || is_saved(&cluster, written));
    let archive = until("its list of groups", || {
        Some(newest()).filter(|it| roadstead(&["backup", "verify", it]).status.success())
    });
    assert!(
        admin::metric(cluster.endpoint(1), "roadstead_backup_age_seconds").unwrap()
            < TIME.as_secs_f64()
    );

    cluster.kill_all();
    cluster.nodes.iter().for_each(wipe);
    cluster.start_all();
    until("an attempt", || is_saved(&cluster, written));
    assert_eq!(newest(), archive);
    cluster.does(&format!("backup restore {archive}"));
    assert_eq!(cluster.does("kv get a --value-only"), "b\n");
}

/// Remembers the last command.
struct Register;

impl StateMachine for Register {
    fn apply(
        &mut self,
        commands: &[Command],
        state: &mut dyn StateWrite,
        answers: &mut Vec<Bytes>,
    ) -> Result<(), StateMachineError> {
        for command in commands {
            state.put("value".into(), command.payload.clone());
            answers.push(Bytes::new());
        }
        Ok(())
    }

    fn query(&self, _: &[u8], state: &dyn StateRead) -> Result<Bytes, StateMachineError> {
        Ok(state.get(b"value")?.unwrap_or_default())
    }
}

#[tokio::test]
async fn the_service_of_an_embedder_is_restored() {
    let (listen, folder) = (roadstead_tools::free_address(), tempfile::tempdir().unwrap());
    let services = Services::none().with("register", || Box::new(Register));
    let options = NodeOptions { services, ..NodeOptions::in_memory(NodeId(1), listen) };
    let node = Launcher::bind(listen, options).await.unwrap();
    let [first, second, third] =
        [1, 2, 3].map(|id| GroupOptions::raft(GroupId::new(id).unwrap(), "register", &[NodeId(1)]));
    // Larger than a piece.
    let value = Bytes::from(Vec::from_iter((0..2_500_000_u32).map(|it| (it % 251) as u8)));
    let group = node.add_group(first, Register).await.unwrap();
    group.write(value.clone()).await.answer().unwrap();
    let (file, endpoint) = (folder.path().join("file").display().to_string(), listen.to_string());
    let does = |words: &[&str]| {
        let done = roadstead(&[&["backup"], words, &[&file, "--endpoints", &endpoint]].concat());
        assert!(done.status.success(), "{done:?}");
    };
    does(&["save"]);
    // One is there already, and the command adds the other.
    node.add_group(second.clone(), Register).await.unwrap();
    for id in [second.group, third.group] {
        does(&["restore", "--to", &id.to_string()]);
        assert!(node.group(id).await.unwrap().query("").await.answer().unwrap() == value);
    }
}
