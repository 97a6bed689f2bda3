//! The requests of a NuRaft leader, as its [learner](crate::nuraft) reads them.

use super::asking::SNAPSHOT_OF_OBJECTS;
use super::{Untranslatable, check_range};
use crate::wire::header::LegacyRequest;
use crate::wire::legacy::{
    ClusterConfig, Entry, Notification, RequestBody, SnapshotSync, Value, server_type,
};
use crate::wire::message_type::MessageType;
use crate::{Index, Term};
use alloc::vec::Vec;

/// What a request asks of the learner.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ToLearner<'a> {
    /// `add_srv` invites it.
    Join,
    /// `remove_srv` removes it.
    Leave,
    /// Entries, or a heartbeat.
    Append {
        /// Of each entry.
        terms: Vec<Term>,
        /// Of each entry; `None` where NuRaft gives its state machine nothing.
        commands: Vec<Option<&'a [u8]>>,
        /// The last of them that lists the receiver as a voter.
        voter_at: Option<Index>,
    },
    /// An object of a snapshot.
    Object {
        /// The object.
        sync: SnapshotSync<'a>,
        /// The index of the snapshot's configuration, if that lists the receiver as a voter.
        voter_at: Option<Index>,
    },
    /// The leader has neither the entries that it lacks nor a snapshot.
    OutOfLogRange,
    /// A vote or pre-vote.
    Vote,
    /// What concerns no learner.
    Other,
}

impl<'a> ToLearner<'a> {
    /// Reads a request.
    pub fn read(header: &LegacyRequest, body: &'a [u8]) -> Result<Self, Untranslatable> {
        let &LegacyRequest { message_type, term, last_log_index, commit_index, .. } = header;
        check_range(&[term, header.last_log_term, last_log_index, commit_index])?;
        let entries = RequestBody::decode(header.flags, body)?.entries;
        let value = |it: &Entry<'a>| Value::decode(message_type, it.value_type, it.value);
        let values = entries.iter().map(value).collect::<Result<Vec<_>, _>>()?;
        let votes = |config: &ClusterConfig<'_>| {
            let mut own = config.servers.iter().filter(|it| it.id == header.dst);
            own.any(|it| it.server_type & server_type::LEARNER == 0)
        };
        Ok(match (message_type, &values[..]) {
            (MessageType::JoinCluster, [Value::Config(_)]) => Self::Join,
            (MessageType::LeaveCluster, _) => Self::Leave,
            (MessageType::AppendEntries, _) => {
                let command =
                    |it: &Value<'a>| if let Value::App(it) = it { Some(*it) } else { None };
                let voter =
                    values.iter().rposition(|it| matches!(it, Value::Config(it) if votes(it)));
                Self::Append {
                    terms: entries.iter().map(|it| Term(it.term)).collect(),
                    commands: values.iter().map(command).collect(),
                    voter_at: voter.map(|offset| Index(last_log_index + 1 + offset as u64)),
                }
            }
            (MessageType::InstallSnapshot, [Value::SnapshotSync(sync)])
                if sync.snapshot.snapshot_type == SNAPSHOT_OF_OBJECTS =>
            {
                let config = &sync.snapshot.config;
                let voter_at = votes(config).then_some(Index(config.log_index));
                Self::Object { sync: sync.clone(), voter_at }
            }
            (_, [Value::Notification(Notification::OutOfLogRange { .. })]) => Self::OutOfLogRange,
            (MessageType::PreVote | MessageType::RequestVote, _) => Self::Vote,
            (MessageType::JoinCluster | MessageType::InstallSnapshot | MessageType::SyncLog, _) => {
                return Err(Untranslatable::NotServed(message_type));
            }
            _ => Self::Other,
        })
    }
}
