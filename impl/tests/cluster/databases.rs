//! State machines with a database of their own: restarts, snapshots, backups, and their faults.

use crate::{
    answer, on_both_protocols,
    support::{Cluster, DEADLINE, until},
};
use bytes::Bytes;
use roadstead::{
    Command, Group, GroupId, NodeId,
    api::types::GroupState,
    config::Protocol,
    database::{
        Database, DatabaseError, DatabaseMachine, Place, Records, Snapshot, testing::check_crashes,
    },
    node::{Data, GroupOptions, Services},
};
use std::{
    fs,
    io::BufRead,
    path::{Path, PathBuf},
    process,
    time::Duration,
};

/// A sum in a file that only `sync` writes, so each restart loses commits. `panic` and `hang` do
/// that on node 1; after `break` its snapshots end with an error.
#[derive(Default)]
struct Sum {
    folder: PathBuf,
    file: PathBuf,
    sum: u64,
    committed: (u64, Records),
    is_faulty: bool,
    breaks: bool,
    /// A bug: the sum is stored before its records.
    stores_early: bool,
}

impl Sum {
    fn new(folder: &Path) -> Self {
        Self { folder: folder.to_owned(), ..Self::default() }
    }
}

impl Database for Sum {
    fn open(&mut self, place: Place) -> Result<Records, DatabaseError> {
        fs::create_dir_all(&self.folder)?;
        self.file = self.folder.join(place.to_string());
        if let Ok(stored) = fs::read(&self.file) {
            let (sum, records): (_, Vec<(Bytes, Bytes)>) = serde_json::from_slice(&stored)?;
            (self.sum, self.committed) = (sum, (sum, records.into_iter().collect()));
        }
        Ok(self.committed.1.clone())
    }

    fn apply(
        &mut self,
        commands: &[Command],
        answers: &mut Vec<Bytes>,
    ) -> Result<(), DatabaseError> {
        for command in commands {
            match str::from_utf8(&command.payload)? {
                // Without the hook, whose backtrace can take longer than the timeout.
                "panic" if self.is_faulty => std::panic::resume_unwind(Box::new("as asked")),
                "hang" if self.is_faulty => loop {
                    std::thread::park();
                },
                "break" => self.breaks = self.is_faulty,
                text => self.sum += text.parse().unwrap_or(0),
            }
            answers.push(self.sum.to_string().into());
        }
        if self.stores_early {
            self.committed.0 = self.sum;
            self.sync()?;
        }
        Ok(())
    }

    fn commit(&mut self, records: &[(Bytes, Option<Bytes>)]) -> Result<(), DatabaseError> {
        self.committed.0 = self.sum;
        for (key, value) in records.iter().cloned() {
            self.committed.1.remove(&key);
            self.committed.1.extend(value.map(|value| (key, value)));
        }
        Ok(())
    }

    fn sync(&mut self) -> Result<(), DatabaseError> {
        let stored = (self.committed.0, Vec::from_iter(&self.committed.1));
        Ok(fs::write(&self.file, serde_json::to_vec(&stored)?)?)
    }

    fn query(&self, _: &[u8]) -> Result<Bytes, DatabaseError> {
        Ok(self.sum.to_string().into())
    }

    /// Several chunks long, if the sum is above 100.
    fn snapshot(&mut self) -> Result<Snapshot, DatabaseError> {
        let (sum, breaks) = (self.sum, self.breaks);
        Ok(Box::new(move |out| {
            write!(out, "{sum}{}", " ".repeat(if sum > 100 { 1 << 20 } else { 300 }))?;
            if breaks { Err("the snapshot breaks off".into()) } else { Ok(()) }
        }))
    }

    fn restore(
        &mut self,
        snapshot: &mut dyn BufRead,
        records: &Records,
    ) -> Result<(), DatabaseError> {
        assert_eq!(self.sum, self.committed.0, "a transaction is open");
        self.sum = std::io::read_to_string(snapshot)?.trim().parse()?;
        self.committed = (self.sum, records.clone());
        self.sync()
    }

    fn destroy(&mut self) -> Result<(), DatabaseError> {
        Ok(fs::remove_file(&self.file)?)
    }

    fn has_canonical_snapshots(&self) -> bool {
        true
    }

    fn timeout(&self) -> Duration {
        Duration::from_secs(if self.is_faulty { 2 } else { 60 })
    }
}

pub(crate) fn prepare(protocol: Protocol, groups: &[i32]) -> Cluster {
    let mut cluster = Cluster::prepare_of(protocol, groups);
    cluster.adjust(|options| {
        let Data::Folder(data) = &options.data else { panic!() };
        let (folder, is_faulty) = (data.with_extension("sums"), options.node == NodeId(1));
        let make = move || DatabaseMachine::new(Sum { is_faulty, ..Sum::new(&folder) });
        options.services = Services::none().with("counter", move || Box::new(make()));
    });
    cluster
}

async fn start(protocol: Protocol, groups: &[i32]) -> Cluster {
    let mut cluster = prepare(protocol, groups);
    cluster.start_all().await;
    cluster
}

pub(crate) async fn member(cluster: &Cluster, node: u32, group: i32) -> Group {
    cluster.group(NodeId(node), group).await.with_timeout(DEADLINE)
}

fn file(cluster: &Cluster, node: u32) -> Option<PathBuf> {
    let mut files = cluster.data(NodeId(node)).with_extension("sums").read_dir().unwrap();
    Some(files.next()?.unwrap().path())
}

async fn compact(cluster: &Cluster, group: i32, through: u64) {
    for node in cluster.running() {
        let member = member(cluster, node.0, group).await;
        until("a compacted log", || async {
            member.snapshot().await.ok()?;
            (member.status().await?.first > through).then_some(())
        })
        .await;
    }
}

async fn why_stopped(member: &Group) -> String {
    until("the group to stop", || async {
        let GroupState::Failed { reason } = member.status().await?.state else { return None };
        Some(reason)
    })
    .await
}

async fn a_database_catches_up_by_the_log_and_by_a_snapshot(protocol: Protocol) {
    let mut cluster = start(protocol, &[1]).await;
    let second = member(&cluster, 2, 1).await;
    // Of another session, or later writes would take its slot.
    let mut ticket = member(&cluster, 2, 1).await.ticket("200").await.unwrap();
    cluster.stop_node(NodeId(3)).await;
    assert_eq!(answer(member(&cluster, 2, 1).await.send(&mut ticket).await), "200");
    for _ in 0..20 {
        answer(second.write_once("1").await);
    }
    compact(&cluster, 1, 20).await;
    cluster.start_node(NodeId(3)).await;
    for restarts in [false, true] {
        if restarts {
            cluster.stop_node(NodeId(3)).await;
            cluster.start_node(NodeId(3)).await;
        }
        let third = member(&cluster, 3, 1).await;
        until("node 3 to catch up", || async { third.barrier().await.ok() }).await;
        assert_eq!(answer(third.send(&mut ticket).await), "200", "it has the records, too");
        answer(third.write_once("1").await);
    }
    let digest = async |node| cluster.node(NodeId(node)).handle().digest(second.id()).await.ok();
    until("equal digests", || async { (digest(2).await? == digest(3).await?).then_some(()) }).await;
    assert_eq!(answer(member(&cluster, 3, 1).await.query("").await), "222");

    cluster.node(NodeId(3)).remove_group(second.id()).await.unwrap();
    until("the file to go", || async { file(&cluster, 3).is_none().then_some(()) }).await;
    cluster.shutdown().await;
}

async fn a_backup_of_a_database_is_restored(protocol: Protocol) {
    let mut cluster = start(protocol, &[1]).await;
    answer(member(&cluster, 2, 1).await.write_once("300").await);
    let file = cluster.data(NodeId(1)).with_extension("backup").display().to_string();
    for line in [vec!["save", &file], vec!["restore", &file, "--group", "1", "--to", "2"]] {
        let mut command = process::Command::new(env!("CARGO_BIN_EXE_roadstead"));
        command.arg("backup").args(line).args(["--timeout", "30", "--endpoints"]);
        let output = command.arg(cluster.endpoints().join(",")).output().unwrap();
        assert!(output.status.success(), "{output:?}");
    }
    assert_eq!(answer(member(&cluster, 2, 2).await.write_once("1").await), "301");
    cluster.stop_node(NodeId(3)).await;
    cluster.start_node(NodeId(3)).await;
    let third = member(&cluster, 3, 2).await;
    until("node 3 to catch up", || async { third.barrier().await.ok() }).await;
    assert_eq!(answer(third.query("").await), "301");
    cluster.shutdown().await;
}

on_both_protocols!(
    a_database_catches_up_by_the_log_and_by_a_snapshot,
    a_backup_of_a_database_is_restored
);

#[tokio::test]
async fn databases_that_panic_or_hang_stop_their_own_groups_only() {
    // More hang than there are threads.
    let cluster = start(Protocol::Raft, &Vec::from_iter(1..=11)).await;
    for group in 2..=11 {
        let command = if group == 2 { "panic" } else { "hang" };
        let writer = member(&cluster, 2, group).await;
        tokio::spawn(async move { writer.write_once(command).await });
    }
    assert!(why_stopped(&member(&cluster, 1, 2).await).await.contains("panicked"));
    for group in 3..=11 {
        assert!(why_stopped(&member(&cluster, 1, group).await).await.contains("timeout of 2s"));
        assert_eq!(answer(member(&cluster, 2, group).await.write_once("1").await), "1");
    }
    let healthy = member(&cluster, 1, 1).await;
    assert_eq!(answer(healthy.write_once("5").await), "5");
    healthy.barrier().await.unwrap();
    cluster.shutdown().await;
}

#[tokio::test]
async fn a_snapshot_that_breaks_off_stops_its_sender_and_is_not_installed() {
    let mut cluster = start(Protocol::Raft, &[1]).await;
    cluster.stop_node(NodeId(3)).await;
    let first = member(&cluster, 1, 1).await;
    for command in ["200", "break", "1"] {
        answer(first.write_once(command).await);
    }
    compact(&cluster, 1, 3).await;
    let second = member(&cluster, 2, 1).await;
    until("node 1 to lead", || async {
        let _ = second.transfer_leadership(NodeId(1)).await;
        (first.status().await?.leader == Some(1)).then_some(())
    })
    .await;
    cluster.start_node(NodeId(3)).await;
    assert!(why_stopped(&first).await.contains("the snapshot breaks off"));
    let third = member(&cluster, 3, 1).await;
    until("the snapshot of node 2", || async { third.barrier().await.ok() }).await;
    assert_eq!(answer(third.query("").await), "201");
    cluster.shutdown().await;
}

#[tokio::test]
async fn a_database_that_does_not_fit_the_log_stops_its_group() {
    let mut cluster = start(Protocol::Raft, &[1]).await;
    let [own, other] = [3, 2].map(|node| file(&cluster, node).unwrap());
    let (old, second) = (fs::read(&own).unwrap(), member(&cluster, 2, 1).await);
    answer(second.write_once("1").await);
    // Or it would catch up by a snapshot.
    member(&cluster, 3, 1).await.barrier().await.unwrap();
    compact(&cluster, 1, 2).await;
    cluster.stop_node(NodeId(3)).await;
    for _ in 0..5 {
        answer(second.write_once("1").await);
    }
    second.barrier().await.unwrap();
    second.snapshot().await.unwrap();
    for (content, why) in
        [(old, "is behind the log"), (fs::read(other).unwrap(), "is ahead of the log")]
    {
        fs::write(&own, content).unwrap();
        cluster.start_node(NodeId(3)).await;
        let reason = why_stopped(&member(&cluster, 3, 1).await).await;
        assert!(reason.contains(why) && reason.contains("roadstead repair"), "{reason}");
        cluster.stop_node(NodeId(3)).await;
    }
    cluster.shutdown().await;
}

#[tokio::test]
async fn a_database_of_another_group_is_refused() {
    let mut cluster = start(Protocol::Raft, &[1, 2]).await;
    for group in [1, 2] {
        let third = member(&cluster, 3, group).await;
        third.barrier().await.unwrap();
        third.snapshot().await.unwrap();
    }
    cluster.stop_node(NodeId(3)).await;
    let files = cluster.data(NodeId(3)).with_extension("sums").read_dir().unwrap();
    let mut files = Vec::from_iter(files.map(|it| it.unwrap().path()));
    files.sort();
    fs::copy(&files[0], &files[1]).unwrap();
    cluster.start_node(NodeId(3)).await;
    assert!(why_stopped(&member(&cluster, 3, 2).await).await.contains("belongs to group-1."));
    cluster.shutdown().await;
}

#[tokio::test]
async fn a_node_in_memory_runs_a_database_too() {
    let (mut cluster, folder) =
        (Cluster::prepare(1, &[], Default::default()), tempfile::tempdir().unwrap());
    cluster.adjust(|options| options.data = Data::Memory);
    cluster.start_all().await;
    let options = GroupOptions::raft(GroupId::new(1).unwrap(), "sum", &[NodeId(1)]);
    let machine = DatabaseMachine::new(Sum::new(folder.path()));
    let group = cluster.node(NodeId(1)).add_group(options, machine).await.unwrap();
    assert_eq!(answer(group.write("3").await), "3");
    assert_eq!(group.snapshot().await.unwrap(), group.barrier().await.unwrap());
    cluster.shutdown().await;
}

#[test]
fn the_test_kit_finds_data_that_is_stored_apart_from_its_records() {
    for stores_early in [false, true] {
        let scratch = tempfile::tempdir().unwrap();
        let make = |folder: &Path| Sum { stores_early, ..Sum::new(folder) };
        let checked = check_crashes(scratch.path(), make, &["1", "2", "3", "4", "5", "6"], &[""]);
        match checked.map_err(|error| error.to_string()) {
            Ok(crashes) => assert!(!stores_early && crashes > 10, "{crashes}"),
            Err(why) => {
                assert!(stores_early && why.contains("step 3: the response to command 0"), "{why}")
            }
        }
    }
}

#[tokio::test]
async fn a_database_joins_and_reopens_without_a_registered_service() {
    let mut cluster = Cluster::start(2, &[]).await;
    let open = async |cluster: &Cluster, node: NodeId| {
        let options = GroupOptions::raft(GroupId::new(1).unwrap(), "sum", &[NodeId(1)]);
        let dir = cluster.data(node).with_extension("sums");
        let make = move || DatabaseMachine::new(Sum::new(&dir));
        let opened = cluster.node(node).open_group(options, make).await.unwrap();
        opened.into_group().unwrap().with_timeout(DEADLINE)
    };
    let (first, second) = (open(&cluster, NodeId(1)).await, open(&cluster, NodeId(2)).await);
    assert_eq!(answer(first.write("5").await), "5");
    first.change_members(first.members().await.unwrap().with_voter(NodeId(2))).await.unwrap();
    second.joined().await.unwrap();
    cluster.stop_node(NodeId(2)).await;
    cluster.start_node(NodeId(2)).await;
    let second = open(&cluster, NodeId(2)).await;
    assert_eq!(until("a read", || async { second.query("").await.answer().ok() }).await, "5");
    cluster.shutdown().await;
}
