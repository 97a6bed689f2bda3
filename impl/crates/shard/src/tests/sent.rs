//! Frames between the nodes of a test, by name.

use crate::transfers::stream::PROBE;
use roadstead_base::frame::Frame;
use roadstead_spec::{
    NodeId,
    raft::Message,
    wire::{
        Header, Lane, Limits, MessageType,
        body::{Members, PbftBody, QuietBody, RaftBody, SnapshotChunk, StateTransfer},
    },
};

/// A frame that left a node.
#[derive(Clone, Debug)]
pub(super) struct Sent {
    pub(super) at: u64,
    pub(super) from: NodeId,
    pub(super) to: NodeId,
    pub(super) lane: Lane,
    pub(super) name: String,
    pub(super) bytes: usize,
}

/// The name of its type or of its PBFT message; `Heartbeat` for an append of version 1 without
/// entries.
pub(super) fn name(frame: &Frame) -> String {
    let header = match &frame.header {
        Header::Extended(header) => header,
        Header::LegacyRequest(header) => return variant(header.message_type),
        Header::LegacyResponse(header) => return variant(header.message_type),
    };
    match header.message_type {
        MessageType::AppendEntries => {
            match RaftBody::decode(header, &frame.body, &Limits::default()).unwrap().message {
                Message::AppendEntries { slice, .. } if slice.is_empty() => "Heartbeat".into(),
                message => variant(message),
            }
        }
        MessageType::Pbft => match PbftBody::decode(header, &frame.body).unwrap().1 {
            PbftBody::Signed { signed, .. } => variant(signed.message),
            // To print megabytes takes long.
            PbftBody::Requests(_) => "Requests".into(),
            PbftBody::Part { .. } => "Part".into(),
            PbftBody::Entries(_) => "Entries".into(),
            PbftBody::State(StateTransfer::Piece { sequence: PROBE, .. }) => "Probe".into(),
            PbftBody::State(StateTransfer::Piece { .. }) => "Piece".into(),
            PbftBody::State(said) => variant(said),
            body => variant(body),
        },
        MessageType::InstallSnapshot
            if SnapshotChunk::decode(header, &frame.body).unwrap().1.sequence == PROBE =>
        {
            "Probe".into()
        }
        MessageType::Quiet => {
            let message = QuietBody::decode(header, &frame.body).unwrap().1.message;
            message.map_or("NodeHeartbeat".into(), variant)
        }
        MessageType::Members => match Members::decode(header, &frame.body) {
            Ok((_, Members::Reach(_))) => "Reach".into(),
            Ok((_, Members::Locate(_))) => "Locate".into(),
            _ => "Members".into(),
        },
        other => variant(other),
    }
}

fn variant(value: impl std::fmt::Debug) -> String {
    format!("{value:?}").chars().take_while(char::is_ascii_alphabetic).collect()
}
