//! Plays the leader of a NuRaft cluster that a node follows, until the group takes over. Entry `n` of
//! its log is the command of version `n`.

use super::{
    MIGRATED, PATIENCE,
    caller::{Caller, draw_command},
    handle, history,
    table::encode,
};
use crate::sim::{
    tally::Check,
    workload::{CLIENTS, check, draw, group_id, retry, think},
    world::{self, network::name_of},
};
use roadstead::nuraft::NuRaft;
use roadstead_env::rt::{tcp::TcpStream, time::timeout};
use roadstead_spec::{
    NodeId,
    wire::{
        LegacyRequest, LegacyResponse, MessageType,
        body::Consistency,
        legacy::{ClusterConfig, Entry, LegacyError, Snapshot, SnapshotSync, Value, ValueType},
    },
};
use tokio::io::{AsyncReadExt, AsyncWriteExt};

const OBJECT_BYTES: usize = 700;

pub(super) fn cluster() -> NuRaft {
    let address = name_of(CLIENTS).parse().expect("a host and a port");
    NuRaft::new(group_id(MIGRATED.group), [(CLIENTS, address)])
}

struct Leader {
    learner: NodeId,
    stream: Option<TcpStream>,
    commit: u64,
    /// The last entry that the learner has acknowledged.
    matched: u64,
    needs_snapshot: bool,
}

pub(super) async fn run(learner: NodeId) {
    let mut leader = Leader { learner, stream: None, commit: 0, matched: 0, needs_snapshot: false };
    let config = [Value::Config(ClusterConfig::default())];
    retry(async || leader.send(MessageType::JoinCluster, 0, &config).await).await;
    for _ in 0..draw(5..60) {
        leader.commit_some();
        leader.replicate().await;
        if let Some(caller) = Caller::on(NodeId(draw(1..=3)), MIGRATED) {
            caller.read_all(Consistency::Stale).await;
        }
        if !think(200).await {
            break;
        }
    }
    leader.commit_some();
    leader.stream = None;
    think(200).await;
    let last = leader.commit;
    let take_over = async || handle(learner)?.take_over(last).await.ok();
    let early = take_over().await;
    check(Check::Migration, early.is_none(), || format!("{early:?} lacks entry {last}"));
    retry(async || leader.replicate().await.filter(|()| leader.matched == last)).await;
    drop(leader);
    let status = retry(take_over).await;
    check(Check::Migration, status.taken_over && status.applied == last, || {
        format!("{status:?} after a takeover at {last}")
    });
    history(MIGRATED, |it| it.seen = it.newest());
}

impl Leader {
    fn commit_some(&mut self) {
        for _ in 0..draw(1..4) {
            let command = draw_command(MIGRATED);
            history(MIGRATED, |it| it.order(&command, None));
            self.commit += 1;
        }
    }

    async fn replicate(&mut self) -> Option<()> {
        self.needs_snapshot |= draw(0..8) == 0;
        if self.needs_snapshot { self.send_snapshot().await } else { self.append().await }
    }

    /// Repeats some entries, and adds one that is never committed.
    async fn append(&mut self) -> Option<()> {
        let after = self.matched.saturating_sub(draw(0..3));
        let mut commands = history(MIGRATED, |it| {
            let versions = it.versions[after as usize + 1..].iter();
            Vec::from_iter(versions.filter_map(|it| it.command.as_ref().map(encode)))
        });
        commands.push("uncommitted".into());
        let values = Vec::from_iter(commands.iter().map(|it| Value::App(it)));
        let response = self.send(MessageType::AppendEntries, after, &values).await?;
        // A piece of a snapshot that was given up may have arrived late.
        self.needs_snapshot = !response.accepted;
        let expected = if response.accepted { self.commit + 1 } else { 1 };
        check(Check::Migration, response.next_index == expected, || {
            format!("{response:?} to the entries from {after} to {}", self.commit)
        });
        response.accepted.then(|| self.matched = self.commit)
    }

    async fn send_snapshot(&mut self) -> Option<()> {
        let bytes = history(MIGRATED, |it| encode(&it.versions[it.newest()].map));
        let (objects, mut next) = (Vec::from_iter(bytes.chunks(OBJECT_BYTES)), 0);
        while let Some(data) = objects.get(next) {
            let snapshot = Snapshot {
                snapshot_type: 2,
                last_log_index: self.commit,
                last_log_term: 1,
                ..Snapshot::default()
            };
            let done = (next + 1 == objects.len()).into();
            let sync = [Value::SnapshotSync(SnapshotSync {
                snapshot,
                object_id: next as u64,
                done,
                data,
            })];
            let response = self.send(MessageType::InstallSnapshot, self.commit, &sync).await?;
            match draw(0..20) {
                // The learner has this state already.
                _ if !response.accepted => break,
                0 => return None,
                // NuRaft sends objects twice under load.
                1..4 => {}
                _ => next = response.next_index as usize,
            }
        }
        (self.matched, self.needs_snapshot) = (self.commit, false);
        Some(())
    }

    async fn send(
        &mut self,
        message_type: MessageType,
        after: u64,
        values: &[Value<'_>],
    ) -> Option<LegacyResponse> {
        let header = LegacyRequest {
            message_type,
            src: CLIENTS.0 as i32,
            dst: self.learner.0 as i32,
            term: 1,
            last_log_term: after.min(1),
            last_log_index: after,
            commit_index: self.commit,
            flags: 0,
        };
        let mut frame = Vec::new();
        let encoded = header.encode::<LegacyError>(&mut frame, |out| {
            for value in values {
                let mut bytes = Vec::new();
                value.encode(&mut bytes);
                let kind = ValueType::from_u8(value.value_type()).expect("the type is known");
                Entry::plain(1, kind, &bytes).encode(0, out).expect("the entry is small");
            }
            Ok(())
        });
        encoded.expect("the frame is small");
        timeout(PATIENCE, self.exchange(&frame)).await.ok()?
    }

    async fn exchange(&mut self, frame: &[u8]) -> Option<LegacyResponse> {
        let mut stream = match self.stream.take() {
            Some(stream) => stream,
            None => {
                TcpStream::connect(world::network(|it| it.address_of(self.learner))).await.ok()?
            }
        };
        stream.write_all(frame).await.ok()?;
        let mut bytes = Vec::new();
        while stream.read_buf(&mut bytes).await.ok()? > 0 {
            if let Ok((response, _)) = LegacyResponse::decode(&bytes) {
                self.stream = Some(stream);
                return Some(response);
            }
        }
        None
    }
}
