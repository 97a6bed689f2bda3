//! A group that follows NuRaft: captured requests of real leaders, and others made like them.

use crate::{
    answer,
    databases::{member, prepare},
    legacy_wire::Hand,
    nuraft_frames::captured,
    support::{Cluster, until},
};
use bytes::Bytes;
use roadstead::{
    GroupId, NodeId, Response,
    config::Protocol,
    database::DatabaseError,
    nuraft::{Adapter, NuRaft, NuRaftStatus, Object},
};
use roadstead_spec::wire::{
    LegacyRequest, LegacyResponse, MessageType,
    legacy::{
        ClusterConfig, Entry, LegacyError, RequestBody, Server, Snapshot, SnapshotSync, Value,
        ValueType,
    },
};
use std::process;
use tokio::net::TcpSocket;

const LEARNER: NodeId = NodeId(2);
const SERVER: i32 = 9;

/// Objects have even ids, and only their digits and blanks count.
struct Digits;

impl Adapter for Digits {
    fn command(&mut self, _: u64, data: Bytes) -> Result<Bytes, DatabaseError> {
        assert_ne!(data, "bad");
        Ok(data)
    }

    fn object(&mut self, object: &Object<'_>, stream: &mut Vec<u8>) -> Result<u64, DatabaseError> {
        stream.extend(object.data.iter().filter(|it| it.is_ascii_digit() || **it == b' '));
        Ok(object.id + 2)
    }
}

/// A cluster, and the NuRaft leader that the test plays.
struct Leader {
    cluster: Cluster,
    /// Holds the server's address, and refuses connections.
    socket: TcpSocket,
    hand: Option<Hand>,
}

/// Whether it was accepted, and the next index; `None` if the connection was closed.
type Reply = Option<(bool, u64)>;

impl Leader {
    async fn start(mut cluster: Cluster) -> Self {
        cluster.start_all().await;
        let socket = TcpSocket::new_v4().unwrap();
        socket.bind("127.0.0.1:0".parse().unwrap()).unwrap();
        let mut leader = Self { cluster, socket, hand: None };
        leader.restart().await;
        leader
    }

    async fn joined() -> Self {
        let mut leader = Self::start(prepare(Protocol::Raft, &[1])).await;
        assert_eq!(leader.replay(1).await, Some((true, 2)));
        leader
    }

    async fn restart(&mut self) {
        self.hand = None;
        self.cluster.stop_node(LEARNER).await;
        let address = self.socket.local_addr().unwrap().to_string().parse().unwrap();
        let nuraft = NuRaft::new(GroupId::new(1).unwrap(), [(NodeId(SERVER as u32), address)]);
        let options = self.cluster.options_of(LEARNER);
        self.cluster.launch_with(options, |it| it.follow_nuraft(nuraft.with_adapter(Digits))).await;
        until("the group's answer", || async {
            let problem = self.status().await.problem.unwrap_or_default();
            (!problem.contains("waiting for group") && !problem.contains("group 1:")).then_some(())
        })
        .await;
    }

    async fn status(&self) -> NuRaftStatus {
        self.cluster.node(LEARNER).handle().nuraft_status().await.unwrap()
    }

    async fn assert_problem(&self, text: &str) {
        let problem = self.status().await.problem.unwrap();
        assert!(problem.contains(text), "{problem}");
    }

    async fn send(&mut self, header: LegacyRequest, body: &[u8]) -> Reply {
        let header = LegacyRequest { src: SERVER, dst: LEARNER.0 as i32, ..header };
        let (body, mut frame) = (RequestBody::decode(header.flags, body).unwrap(), Vec::new());
        header.encode::<LegacyError>(&mut frame, |out| body.encode(header.flags, out)).unwrap();
        let mut hand = match self.hand.take() {
            Some(hand) => hand,
            None => Hand::to(self.cluster.address(LEARNER)).await,
        };
        hand.send(&frame).await;
        let (answer, _) = LegacyResponse::decode(&hand.answer().await?).unwrap();
        self.hand = Some(hand);
        assert_eq!(Some(answer.message_type), header.message_type.legacy_answer());
        assert_eq!(answer.term, header.term);
        Some((answer.accepted, answer.next_index))
    }

    async fn replay(&mut self, number: u32) -> Reply {
        let frame = captured(number);
        let (header, body) = LegacyRequest::decode(&frame).unwrap();
        self.send(header, body).await
    }

    async fn request(
        &mut self,
        message_type: MessageType,
        [term, last_log_term, last_log_index, commit_index]: [u64; 4],
        values: &[(u64, Value<'_>)],
    ) -> Reply {
        let (mut body, (src, dst, flags)) = (Vec::new(), (0, 0, 0));
        for (term, value) in values {
            let mut bytes = Vec::new();
            value.encode(&mut bytes);
            let value_type = ValueType::from_u8(value.value_type()).unwrap();
            Entry::plain(*term, value_type, &bytes).encode(flags, &mut body).unwrap();
        }
        let header = LegacyRequest {
            message_type,
            src,
            dst,
            term,
            last_log_term,
            last_log_index,
            commit_index,
            flags,
        };
        self.send(header, &body).await
    }

    /// `head`: the leader's term, term and index of the entry before, the commit index.
    async fn append(&mut self, head: [u64; 4], entries: &[(u64, &str)]) -> Reply {
        let values = entries.iter().map(|(term, it)| (*term, Value::App(it.as_bytes())));
        self.request(MessageType::AppendEntries, head, &Vec::from_iter(values)).await
    }

    async fn object(&mut self, at: u64, object_id: u64, data: &str, is_last: bool) -> Reply {
        let snapshot = Snapshot {
            snapshot_type: 2,
            last_log_index: at,
            last_log_term: 1,
            ..Snapshot::default()
        };
        let sync =
            SnapshotSync { snapshot, object_id, done: is_last.into(), data: data.as_bytes() };
        self.request(
            MessageType::InstallSnapshot,
            [1, 1, at, at],
            &[(1, Value::SnapshotSync(sync))],
        )
        .await
    }

    async fn sum(&self) -> String {
        answer(member(&self.cluster, LEARNER.0, 1).await.query_stale("").await)
    }

    /// What the command prints, through a node that does not follow.
    fn run(&self, line: &str) -> Result<String, String> {
        let mut command = process::Command::new(env!("CARGO_BIN_EXE_roadstead"));
        command.arg("nuraft").args(line.split(' ')).args(["--timeout", "30", "--endpoints"]);
        let output = command.arg(self.cluster.address(NodeId(1)).to_string()).output().unwrap();
        let text = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
        if output.status.success() { Ok(text) } else { Err(text) }
    }

    async fn take_over(&mut self, last: u64) -> Result<String, String> {
        self.hand = None;
        until("the node to miss the server", || async {
            Some(self.run(&format!("take-over --last-index {last}")))
                .filter(|it| !it.as_ref().is_err_and(|it| it.contains("is still running")))
        })
        .await
    }
}

fn assert_follows(response: Response) {
    assert!(
        matches!(&response, Response::Rejected(it) if it.to_string().contains("NuRaft")),
        "{response:?}"
    );
}

#[tokio::test]
async fn a_group_copies_what_nuraft_commits_once_and_takes_over() {
    let mut leader = Leader::joined().await;
    let log = [(1, "1"), (1, "20"), (3, "300"), (3, "4000")];
    assert_eq!(leader.append([3, 0, 0, 2], &log[..2]).await, None, "no entry of its term is known");
    assert_eq!(leader.append([3, 3, 3, 2], &[]).await, Some((false, 1)));
    assert_eq!(leader.append([3, 0, 0, 2], &log).await, Some((true, 1)), "figure 8");
    assert_eq!(leader.append([3, 0, 0, 3], &log[..2]).await, Some((true, 3)));
    leader.restart().await;
    leader.assert_problem("no contact with a NuRaft leader").await;
    assert_eq!(leader.append([3, 0, 0, 3], &log).await, Some((true, 4)));
    assert_eq!(leader.append([3, 0, 0, 3], &log[..1]).await, Some((true, 2)));
    assert_eq!(leader.sum().await, "321");
    assert!(leader.run("status").unwrap().contains("applied 3 of 3"));
    assert_eq!(leader.cluster.node(LEARNER).status().await.unwrap().peers.len(), 2);

    let group = member(&leader.cluster, LEARNER.0, 1).await;
    assert_follows(group.write("5").await);
    assert_follows(group.write_once("5").await);
    assert_follows(group.query("").await);
    assert!(group.barrier().await.is_err());
    assert!(group.status().await.unwrap().unavailable.unwrap().contains("NuRaft"));

    assert!(
        leader.run("take-over --last-index 3").unwrap_err().contains("server 9 is still running")
    );
    assert!(leader.take_over(4).await.unwrap_err().contains("the log ends at 4"));
    assert!(leader.take_over(2).await.unwrap_err().contains("stop the writers"));
    for _ in 0..2 {
        assert!(leader.take_over(3).await.unwrap().contains("has taken over"));
    }
    assert!(leader.take_over(4).await.unwrap_err().contains("already taken over"));
    assert_eq!(answer(group.write_once("5").await), "326");
    leader.restart().await;
    assert_eq!(leader.append([3, 0, 0, 4], &log).await, None);
    assert!(leader.run("status").unwrap_err().contains("since the takeover"));
    assert_eq!(answer(member(&leader.cluster, 3, 1).await.query("").await), "326");
    leader.cluster.shutdown().await;
}

#[tokio::test]
async fn a_nuraft_snapshot_that_broke_off_is_replaced_by_a_whole_one() {
    let mut leader = Leader::joined().await;
    // The learner goes on without it, and it then gets commands and snapshots in one batch.
    leader.cluster.stop_node(NodeId(3)).await;
    leader.restart().await;
    assert_eq!(leader.append([1, 0, 0, 1], &[(1, "1")]).await, Some((true, 2)));
    assert_eq!(leader.object(50, 0, &"7".repeat(800 << 10), false).await, Some((true, 2)));
    leader.restart().await;
    assert_follows(member(&leader.cluster, LEARNER.0, 1).await.query_stale("").await);
    assert!(leader.take_over(1).await.unwrap_err().contains("complete state yet"));
    assert_eq!(leader.object(50, 2, "7", true).await, Some((true, 0)));
    assert_eq!(leader.append([1, 1, 1, 2], &[(1, "1")]).await, Some((false, 1)));
    assert_eq!(leader.append([1, 0, 0, 2], &[(1, "1")]).await, None);
    leader.assert_problem("transfer was interrupted").await;

    assert_eq!(leader.object(60, 0, &(" ".repeat(300 << 10) + "4"), false).await, Some((true, 2)));
    for _ in 0..2 {
        assert_eq!(leader.object(60, 2, "sum:2", false).await, Some((true, 4)));
    }
    assert_eq!(leader.status().await.problem, None);
    assert_eq!(leader.object(60, 4, "", true).await, Some((true, 5)));
    assert_eq!(leader.object(50, 0, "7", true).await, Some((false, 51)));
    assert_eq!(leader.append([1, 1, 60, 61], &[(1, "100")]).await, Some((true, 62)));
    leader.take_over(61).await.unwrap();
    leader.cluster.start_node(NodeId(3)).await;
    for node in 1..=3 {
        let group = member(&leader.cluster, node, 1).await;
        until("the member to catch up", || async { group.barrier().await.ok() }).await;
        assert_eq!(answer(group.query_stale("").await), "142");
    }
    leader.cluster.shutdown().await;
}

#[tokio::test]
async fn a_learner_names_what_it_does_not_take_from_nuraft() {
    let mut leader = Leader::start(prepare(Protocol::Raft, &[0, 1])).await;
    assert_eq!(leader.replay(5).await, None);
    leader.assert_problem("has not invited").await;
    for _ in 0..2 {
        assert_eq!(leader.replay(1).await, Some((true, 2)));
    }
    // A configuration, a pre-vote, a vote, a snapshot; a log pack; "out of log range".
    let voter = [3, 25, 27, 29].map(|number| (number, "as a voter"));
    for (number, text) in [(42, "sync_log"), (60, "create_snapshot")].into_iter().chain(voter) {
        assert_eq!(leader.replay(number).await, None, "frame {number}");
        leader.assert_problem(text).await;
    }
    // The voter of entry 1 is from before the invitation.
    let configs = [0, 1].map(|server_type| {
        let servers = vec![Server { id: LEARNER.0 as i32, server_type, ..Server::default() }];
        (1, Value::Config(ClusterConfig { servers, ..ClusterConfig::default() }))
    });
    let reply = leader.request(MessageType::AppendEntries, [1, 0, 0, 2], &configs).await;
    assert_eq!((reply, leader.status().await.problem), (Some((true, 3)), None));
    assert_eq!(leader.replay(7).await, Some((false, 3)), "it leaves a gap");
    assert_eq!(leader.append([1, 1, 2, 3], &[(1, "bad")]).await, None);
    leader.assert_problem("adapter failed on entry 3").await;
    assert_eq!(leader.append([2, 2, 2, 3], &[(2, "1")]).await, None);
    leader.assert_problem("differs").await;
    assert_eq!(leader.replay(1).await, None);
    leader.assert_problem("from an earlier migration").await;
    assert_eq!(leader.replay(35).await, Some((true, 3)));
    leader.assert_problem("has removed").await;
    assert!(leader.take_over(2).await.unwrap_err().contains("the log ends at 3"));
    assert_eq!(answer(member(&leader.cluster, LEARNER.0, 0).await.query("").await), "0");
    leader.cluster.shutdown().await;
}

#[tokio::test]
async fn only_an_unused_raft_group_with_a_database_follows_nuraft() {
    let mut used = prepare(Protocol::Raft, &[1]);
    used.start_all().await;
    answer(member(&used, 1, 1).await.write_once("1").await);
    for node in used.ids() {
        used.stop_node(node).await;
    }
    for (cluster, text) in [
        (used, "already contains data"),
        (prepare(Protocol::Pbft, &[1]), "a Raft group with a `Database`"),
        (Cluster::prepare_of(Protocol::Raft, &[1]), "a Raft group with a `Database`"),
    ] {
        let mut leader = Leader::start(cluster).await;
        assert_eq!(leader.replay(1).await, None);
        leader.assert_problem(text).await;
        answer(member(&leader.cluster, 1, 1).await.write_once("add 1").await);
        leader.cluster.shutdown().await;
    }
}
