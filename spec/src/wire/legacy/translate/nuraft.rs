//! Where a NuRaft server differs from a Roadstead node that speaks version 0.

use crate::EntryId;
use crate::raft::{Message, Round, Slice, State};
use crate::wire::body::SnapshotChunk;
use crate::wire::bytes::Reader;
use crate::wire::header::LegacyRequest;
use crate::wire::legacy::{Entry, Notification, RequestBody, SnapshotSync, Value};
use crate::wire::message_type::MessageType;

/// Whether a request comes from a NuRaft server that leads. Group 0 cannot follow it, and must
/// stop: a member that stays empty and still votes can help to erase the log.
///
/// No release of Roadstead sends any of these. The header's checksum does not cover the body, so
/// no single field of the body decides.
pub fn is_of_nuraft_leader(header: &LegacyRequest, body: &[u8]) -> bool {
    let request = header.message_type;
    let is_foreign = |entry: &Entry<'_>| {
        match (request, Value::decode(request, entry.value_type, entry.value)) {
            (MessageType::AppendEntries, Ok(Value::Config(config))) => !config.servers.is_empty(),
            (MessageType::InstallSnapshot, Ok(Value::SnapshotSync(sync))) => {
                is_nuraft_snapshot(&sync)
            }
            // It comes in place of entries and snapshot.
            (_, Ok(Value::Notification(Notification::OutOfLogRange { .. }))) => true,
            _ => false,
        }
    };
    matches!(request, MessageType::JoinCluster | MessageType::SyncLog | MessageType::LeaveCluster)
        || RequestBody::decode(header.flags, body).is_ok_and(|it| it.entries.iter().any(is_foreign))
}

/// NuRaft's configuration names its entry in the log, and ours does not. Our objects begin with the
/// transfer and a checksum.
pub(super) fn is_nuraft_snapshot(sync: &SnapshotSync<'_>) -> bool {
    let mut reader = Reader::new(sync.data);
    let crc = reader.u64().and_then(|_| reader.u32()).ok();
    sync.snapshot.config.log_index > 0 && crc != Some(SnapshotChunk::crc_of(reader.rest()))
}

/// What a leader sends when a follower has finished the snapshot `at`, or needs none: an empty
/// append behind the snapshot's last entry. The core's heartbeat asks about the base of the leader's
/// log instead. NuRaft refuses that, since the snapshot covers it, and would get snapshots without
/// end.
///
/// "Finished" itself is no match. A Roadstead follower says it before the installation is durable,
/// and a match index never goes back: after a crash the leader would not repair that follower.
pub fn snapshot_probe(state: &State, at: EntryId) -> Option<Message> {
    state.as_leader().map(|_| Message::AppendEntries {
        term: state.hard.term,
        slice: Slice::empty(at),
        commit: state.commit,
        round: Round(0),
    })
}
