//! A NuRaft leader is told from a Roadstead node that speaks version 0.

use crate::nuraft_frames::captured;
use roadstead_spec::raft::{Message, ReadId, Round, Run, Slice};
use roadstead_spec::wire::body::{EntryKind, SnapshotChunk};
use roadstead_spec::wire::legacy::Server;
use roadstead_spec::wire::legacy::translate::{
    Asked, Ends, Question, Untranslatable, is_of_nuraft_leader,
};
use roadstead_spec::wire::{LegacyRequest, Limits, MessageType};
use roadstead_spec::{EntryId, Index, NodeId, Term};

#[test]
fn a_nuraft_leader_is_known_by_its_requests() {
    let configurations = [3, 11, 23, 33, 37, 39, 44, 58, 85];
    let others = [1, 29, 31, 35, 42, 54, 60, 83];
    for number in 1..=86 {
        let frame = captured(number);
        if frame[0] == 0 {
            let (header, body) = LegacyRequest::decode(&frame).unwrap();
            let expected = configurations.contains(&number) || others.contains(&number);
            assert_eq!(is_of_nuraft_leader(&header, body), expected, "frame {number}");
        }
    }
}

#[test]
fn a_nuraft_snapshot_is_not_called_damaged() {
    for number in [29, 31, 83] {
        let frame = captured(number);
        let (header, body) = LegacyRequest::decode(&frame).unwrap();
        let error = Question::read(&header, body, Round(1), &Limits::default()).unwrap_err();
        assert_eq!(error, Untranslatable::NotServed(MessageType::InstallSnapshot));
        assert!(error.to_string().contains("NuRaft"), "{error}");
    }
}

/// No checksum covers the body, so each of its bytes takes each value here.
#[test]
fn no_request_of_ours_is_taken_for_nurafts_even_if_damaged() {
    let (ends, term) = (Ends::nodes(NodeId(1), NodeId(2)), Term(4));
    let at = EntryId { term, index: Index(40) };
    let [mut append, mut read, mut piece] = [Vec::new(), Vec::new(), Vec::new()];

    let runs = [Run { term, first: Index(41) }].into_iter().collect();
    let slice = Slice { prev: at, runs, last: Index(42), configs: Default::default() };
    let message = Message::AppendEntries { term, slice, commit: at.index, round: Round(1) };
    let payloads = [(EntryKind::Noop, &b""[..]), (EntryKind::Command, &[0; 25][..])];
    Asked::encode(ends, &message, at.index, payloads, &mut append).unwrap();

    let message = Message::ReadIndex { term, id: ReadId { node: NodeId(1), boot: 1, number: 1 } };
    Asked::encode(ends, &message, at.index, [], &mut read).unwrap();

    let items = b"key and value";
    let crc = SnapshotChunk::crc_of(items);
    let chunk = SnapshotChunk { term, transfer: 7, at, sequence: 0, done: true, crc, items };
    let members = (1..=3).map(|id| Server { id, priority: 1, ..Server::default() }).collect();
    Asked::encode_chunk(ends, &chunk, at.index, members, &mut piece).unwrap();

    for frame in [append, read, piece] {
        let (header, body) = LegacyRequest::decode(&frame).unwrap();
        for place in 0..body.len() {
            let mut damaged = body.to_vec();
            for byte in 0..=u8::MAX {
                damaged[place] = byte;
                assert!(!is_of_nuraft_leader(&header, &damaged), "{header:?}: {byte} at {place}");
            }
        }
    }
}
