//! The test plays NuRaft's leader, on a connection to the node's port.

use crate::{
    Handle, NodeOptions,
    nuraft::{Adapter, NuRaft, Object, Unchanged},
    nuraft_link::{NuRaftError, Report, SILENCE, SILENT},
    tests::{assert_says, id, member, options, raft, reserved, run, try_open, until},
};
use roadstead_applier::database::DatabaseError;
use roadstead_config::HeaderPolicy;
use roadstead_env::rt::time::Instant;
use roadstead_spec::{
    Index, NodeId,
    wire::{
        LegacyRequest, LegacyResponse, MessageType,
        legacy::{ClusterConfig, Entry, LegacyError, Snapshot, SnapshotSync, Value, ValueType},
    },
};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::{TcpSocket, TcpStream},
};

/// Fails on the object `bad`.
struct Strict;

impl Adapter for Strict {
    fn object(&mut self, object: &Object<'_>, stream: &mut Vec<u8>) -> Result<u64, DatabaseError> {
        if object.data == b"bad" { Err("bad".into()) } else { Unchanged.object(object, stream) }
    }
}

struct Leader {
    node: Handle,
    stream: Option<TcpStream>,
    _address: TcpSocket,
}

/// Whether the request is accepted, and the next index; `None` if the connection is closed.
type Reply = Option<(bool, u64)>;

impl Leader {
    /// A step has at most 896 bytes.
    async fn joined() -> Self {
        let ((socket, address), mut options) = (reserved(), options(&[raft(1, "journal", &[1])]));
        options.limits.max_entry_bytes = 1024;
        let nuraft =
            NuRaft::new(id(1), [(NodeId(9), address.parse().unwrap())]).with_adapter(Strict);
        let (event_loop, node) = try_open(options, Some(nuraft)).await.unwrap();
        tokio::task::spawn_local(event_loop.run());
        let mut leader = Self { node, stream: None, _address: socket };
        until(async || leader.problem().await.is_none()).await;
        let config = Value::Config(ClusterConfig::default());
        assert_eq!(leader.send(MessageType::JoinCluster, [0, 0], &[config]).await, Some((true, 1)));
        leader
    }

    async fn send(
        &mut self,
        message_type: MessageType,
        [last_log_index, commit_index]: [u64; 2],
        values: &[Value<'_>],
    ) -> Reply {
        let last_log_term = last_log_index.min(1);
        let header = LegacyRequest {
            message_type,
            src: 9,
            dst: 1,
            term: 1,
            last_log_term,
            last_log_index,
            commit_index,
            flags: 0,
        };
        let mut frame = Vec::new();
        let encoded = header.encode::<LegacyError>(&mut frame, |out| {
            for value in values {
                let mut bytes = Vec::new();
                value.encode(&mut bytes);
                Entry::plain(1, ValueType::from_u8(value.value_type()).unwrap(), &bytes)
                    .encode(0, out)
                    .unwrap();
            }
            Ok(())
        });
        encoded.unwrap();
        let mut stream = match self.stream.take() {
            Some(stream) => stream,
            None => TcpStream::connect(self.node.status().await.unwrap().listen).await.unwrap(),
        };
        stream.write_all(&frame).await.unwrap();
        let mut response = Vec::new();
        while stream.read_buf(&mut response).await.ok()? > 0 {
            if let Ok((response, _)) = LegacyResponse::decode(&response) {
                self.stream = Some(stream);
                return Some((response.accepted, response.next_index));
            }
        }
        None
    }

    async fn append(&mut self, after: u64, commit: u64, commands: &[&str]) -> Reply {
        let values = Vec::from_iter(commands.iter().map(|it| Value::App(it.as_bytes())));
        self.send(MessageType::AppendEntries, [after, commit], &values).await
    }

    /// Entry 60 is committed.
    async fn object(&mut self, at: u64, object_id: u64, data: &str, is_last: bool) -> Reply {
        let snapshot = Snapshot {
            snapshot_type: 2,
            last_log_index: at,
            last_log_term: 1,
            ..Snapshot::default()
        };
        let sync =
            SnapshotSync { snapshot, object_id, done: is_last.into(), data: data.as_bytes() };
        self.send(MessageType::InstallSnapshot, [at, 60], &[Value::SnapshotSync(sync)]).await
    }

    async fn problem(&self) -> Option<String> {
        self.node.nuraft_status().await.unwrap().problem
    }

    async fn last(&self) -> u64 {
        self.node.group(id(1)).await.unwrap().last
    }
}

#[test]
fn committed_entries_are_copied_once_until_the_takeover() {
    run(async {
        let mut leader = Leader::joined().await;
        assert_eq!(leader.append(0, 1, &["a", "b"]).await, Some((true, 2)));
        assert_eq!(leader.append(0, 2, &["a", "b"]).await, Some((true, 3)));
        assert_eq!(leader.append(5, 2, &[]).await, Some((false, 3)));
        let node = leader.node.clone();
        let status = node.nuraft_status().await.unwrap();
        assert_eq!(
            (status.group, status.applied, status.leader, status.problem),
            (1, 2, Some(9), None)
        );
        assert!(node.status().await.unwrap().peers.is_empty());
        assert_says(node.take_over(2).await.unwrap_err(), "server 9 is still running");
        leader.send(MessageType::LeaveCluster, [2, 2], &[]).await.unwrap();
        assert_says(leader.problem().await.unwrap(), "has removed this node");

        leader.stream = None;
        until(async || {
            node.take_over(3).await.unwrap_err().to_string().contains("the log ends at 3")
        })
        .await;
        for _ in 0..2 {
            assert!(node.take_over(2).await.unwrap().taken_over);
        }
        assert_says(node.take_over(3).await.unwrap_err(), "already taken over");
        assert_eq!(leader.append(2, 3, &["x"]).await, None);
        assert_eq!(member(&node, 1).write("c").await.answer().unwrap(), "abc");
    });
}

#[test]
fn commands_are_packed_into_steps_that_fit_an_entry() {
    run(async {
        let (mut leader, mut index) = (Leader::joined().await, 0);
        for (count, bytes, steps) in [(2, 443, 1), (2, 444, 2), (5, 400, 3), (1, 900, 1)] {
            let (before, command) = (leader.last().await, "a".repeat(bytes));
            leader.append(index, 99, &vec![&*command; count]).await.unwrap();
            index += count as u64;
            assert_eq!(leader.last().await - before, steps, "{count} of {bytes} bytes");
        }
        assert_eq!(leader.append(index, 99, &[&"a".repeat(1024)]).await, None);
        assert_says(leader.problem().await.unwrap(), "raise that limit");
    });
}

#[test]
fn a_snapshot_survives_repeated_and_failed_objects() {
    run(async {
        let (mut leader, long) = (Leader::joined().await, "a".repeat(2_000));
        assert_eq!(leader.object(61, 0, "", false).await, None, "it is not committed");
        assert_eq!(leader.object(50, 0, "x", false).await, Some((true, 1)));
        assert_eq!(leader.object(60, 1, "x", false).await, Some((true, 0)), "another snapshot");
        assert_eq!(leader.object(60, 0, "x", false).await, Some((true, 1)));
        assert_eq!(leader.object(60, 1, "bad", false).await, None);
        let before = leader.last().await;
        assert_eq!(leader.object(60, 0, &long, false).await, Some((true, 1)));
        assert_eq!(leader.last().await - before, 2, "only full pieces are written");
        assert_says(leader.problem().await.unwrap(), "adapter failed on object 1");
        for _ in 0..2 {
            assert_eq!(leader.object(60, 1, "b", false).await, Some((true, 2)));
        }
        assert_eq!(leader.problem().await, None);
        assert!(leader.node.nuraft_status().await.unwrap().receives_snapshot);
        assert_eq!(leader.object(60, 2, "c", true).await, Some((true, 3)));
        assert_eq!(leader.object(50, 0, "x", true).await, Some((false, 51)));
        assert_eq!(member(&leader.node, 1).query_stale("").await.answer().unwrap(), long + "bc");
    });
}

#[test]
fn silence_is_a_problem_between_the_join_and_the_takeover() {
    let mut report =
        Report { leader: Some((NodeId(9), Instant::now() - SILENCE * 2)), ..Report::default() };
    assert_eq!(report.status().problem, None);
    report.following.position.joined_at = Some(Index(1));
    assert_eq!(report.status().problem.unwrap(), SILENT);
    report.following.has_taken_over = true;
    assert_eq!(report.status().problem, None);
}

#[test]
fn a_node_that_cannot_follow_says_why() {
    run(async {
        let (_socket, address) = reserved();
        for (server, header, advice) in [
            (1, HeaderPolicy::Auto, "1 is used by both"),
            (2, HeaderPolicy::Auto, "2 is used by both"),
            (9, HeaderPolicy::Extended, "use \"auto\""),
        ] {
            let nuraft = NuRaft::new(id(1), [(NodeId(server), address.parse().unwrap())]);
            assert_says(format!("{nuraft:?}"), "servers");
            let options = NodeOptions { header, ..options(&[raft(1, "journal", &[1, 2])]) };
            assert_says(try_open(options, Some(nuraft)).await.err().unwrap(), advice);
        }
        let node =
            crate::tests::start(options(&[raft(1, "journal", &[1]), raft(2, "text", &[1])])).await;
        assert_eq!(node.take_over(1).await.unwrap_err(), NuRaftError::NotFollowing);
        member(&node, 1).write("a").await.answer().unwrap();
        for (group, why) in [(1, "already contains data"), (2, "cannot follow")] {
            let mut copier = super::Copier::new(&node, id(group), 1024, Box::new(Unchanged));
            assert_says(copier.following().await.unwrap_err(), why);
        }
    });
}

#[test]
fn a_leader_is_silent_after_more_than_ten_seconds() {
    let clock = crate::tests::Clock::stop();
    let mut report = Report { leader: Some((NodeId(9), Instant::now())), ..Report::default() };
    report.following.position.joined_at = Some(Index(1));
    clock.advance_ms(10_000);
    assert_eq!((report.status().heard_seconds_ago, report.status().problem), (Some(10.0), None));
    clock.advance_ms(1);
    assert_eq!(report.status().problem.unwrap(), SILENT);
}
