//! Sessions without sockets: what comes out depends on the bytes, never on how they were cut into
//! reads.

use crate::support::{CLUSTER, frame, local, request};
use bytes::BytesMut;
use proptest::prelude::*;
use roadstead_net::port::session::{Remote, Session, SessionLimits, Turn};
use roadstead_net::port::{CloseReason, Frame};
use roadstead_spec::NodeId;
use roadstead_spec::wire::negotiation::{
    Caller, Dialer, FEATURES, Known, Link, Local, Policy, Refusal, Target,
};
use roadstead_spec::wire::{
    ExtendedHeader, Lane, Limits, MessageType, Start, StoreId, Version, WireError,
};
use std::time::Duration;

const LIMITS: SessionLimits = SessionLimits {
    client_frames: Limits { frame_bytes_max: 4096, entry_bytes_max: 4096, legacy_bytes_max: 4096 },
    handshake: Duration::from_secs(3),
    read: Duration::from_secs(10),
    silence: Duration::from_secs(1),
};

const UNMET: Known = Known::Peer { store: None, start: None };

fn known(node: NodeId) -> Known {
    if node == NodeId(2) { UNMET } else { Known::Stranger }
}

/// A session that was accepted by node 1 and has heard `opening`.
fn accepted(opening: &[u8]) -> (Session, Turn) {
    let mut session = Session::accept(Duration::ZERO, local(1), LIMITS);
    let turn = session.on_bytes(Duration::ZERO, &mut BytesMut::from(opening), known);
    (session, turn)
}

/// A session in which node 2 dials node 1.
fn dial(known: Known) -> (Session, Turn) {
    Session::dial(Duration::ZERO, local(2), LIMITS, NodeId(1), known, 77)
}

fn offer(caller: Caller) -> Vec<u8> {
    let mut out = Vec::new();
    Dialer::start(caller, Target { node: Some(NodeId(1)), store: None, start: None }, 5, &mut out);
    out
}

fn client() -> Caller {
    Caller::Client { cluster: CLUSTER, boot: 1, features: FEATURES }
}

/// Feeds a session in pieces of these sizes; returns all frames and the end.
fn feed(mut session: Session, bytes: &[u8], cuts: &[usize]) -> (Vec<Frame>, Option<CloseReason>) {
    let (mut buffer, mut frames, mut rest) = (BytesMut::new(), Vec::new(), bytes);
    let mut cuts = cuts.iter().cycle();
    while !rest.is_empty() {
        let (piece, after) = rest.split_at((*cuts.next().expect("a size")).min(rest.len()));
        rest = after;
        buffer.extend_from_slice(piece);
        let turn = session.on_bytes(Duration::ZERO, &mut buffer, known);
        frames.extend(turn.frames);
        if turn.close.is_some() {
            return (frames, turn.close);
        }
    }
    (frames, None)
}

proptest! {
    /// Good frames, with perhaps one byte changed somewhere: cut anywhere, the same frames come
    /// out, and the same end.
    #[test]
    fn cutting_changes_nothing(
        bodies in proptest::collection::vec(proptest::collection::vec(any::<u8>(), 1..200), 1..20),
        cuts in proptest::collection::vec(1_usize..300, 1..20),
        damage in proptest::option::of((any::<prop::sample::Index>(), 1_u8..)),
    ) {
        let mut bytes: Vec<u8> =
            bodies.iter().zip(0..).flat_map(|(body, id)| request(id, body)).collect();
        if let Some((place, change)) = damage {
            let place = place.index(bytes.len());
            bytes[place] ^= change;
        }
        let (whole, end) = feed(accepted(&offer(client())).0, &bytes, &[usize::MAX]);
        let (cut, cut_end) = feed(accepted(&offer(client())).0, &bytes, &cuts);
        prop_assert_eq!(&whole, &cut);
        prop_assert_eq!(&end, &cut_end);
        if damage.is_none() {
            prop_assert_eq!((whole.len(), end), (bodies.len(), None));
        } else {
            // One that seems too large comes without its body.
            let delivered = whole.iter().filter(|frame| !frame.body.is_empty()).count();
            prop_assert!(delivered < bodies.len(), "a damaged frame was delivered");
        }
    }

    /// Bytes of nobody: no panic, no frame, whatever the first byte is.
    #[test]
    fn noise_is_never_a_frame(
        bytes in proptest::collection::vec(any::<u8>(), 1..3000),
        cuts in proptest::collection::vec(1_usize..300, 1..20),
    ) {
        let (frames, _) = feed(Session::accept(Duration::ZERO, local(1), LIMITS), &bytes, &cuts);
        prop_assert!(frames.is_empty());
    }
}

/// Two sessions, back to back: both know the other, and frames go one way.
#[test]
fn two_sessions_introduce_themselves() {
    let (mut dialer, first) = dial(UNMET);
    let (mut acceptor, answer) = accepted(&first.write);
    let Some(Remote::Node { peer: NodeId(2), version: Version::Extended, .. }) = answer.opened
    else {
        panic!("{answer:?}")
    };
    let settled = dialer
        .on_bytes(Duration::ZERO, &mut BytesMut::from(&answer.write[..]), |_| Known::Stranger);
    let Some(Remote::Node { peer: NodeId(1), identity: Some(identity), .. }) = settled.opened
    else {
        panic!("{settled:?}")
    };
    assert_eq!(identity.store, crate::support::store_of(1));
    let frames = [
        frame(MessageType::AppendEntries, 2, 1, 1, b"a"),
        frame(MessageType::AppendEntriesResponse, 2, 1, 2, b"b"),
    ]
    .concat();
    let turn = acceptor.on_bytes(Duration::ZERO, &mut BytesMut::from(&frames[..]), known);
    assert_eq!((turn.frames.len(), turn.close), (2, None));
    // The peer answers on its own connection: what comes back on this one is a violation.
    let turn = dialer.on_bytes(
        Duration::ZERO,
        &mut BytesMut::from(&frame(MessageType::AppendEntriesResponse, 1, 2, 1, b"")[..]),
        known,
    );
    assert!(matches!(turn.close, Some(CloseReason::OutOfPlace { .. })), "{turn:?}");
}

/// Both ends of either lane send keepalives that nobody is told of, and whoever dialled gives up
/// first. A node that does not read goes on speaking.
#[test]
fn silence_ends_a_connection_between_nodes() {
    let second = Duration::from_secs_f64;
    for lane in Lane::ALL {
        let ours = Local { features: lane.offered_by(FEATURES), ..local(2) };
        let (mut dialer, first) = Session::dial(second(0.0), ours, LIMITS, NodeId(1), UNMET, 77);
        let mut acceptor = Session::accept(second(0.0), local(1), LIMITS);
        let answer = acceptor.on_bytes(second(0.0), &mut BytesMut::from(&first.write[..]), known);
        assert!(
            matches!(answer.opened, Some(Remote::Node { lane: opened, .. }) if opened == lane),
            "{answer:?}"
        );
        dialer.on_bytes(second(0.0), &mut BytesMut::from(&answer.write[..]), known);
        for quarter in 1..=20 {
            let now = second(f64::from(quarter) / 4.0);
            assert_eq!((dialer.deadline(), acceptor.deadline()), (Some(now), Some(now)));
            let (ours, theirs) = (dialer.on_timer(now), acceptor.on_timer(now));
            let heard = acceptor.on_bytes(now, &mut BytesMut::from(&ours.write[..]), known);
            let back = dialer.on_bytes(now, &mut BytesMut::from(&theirs.write[..]), known);
            assert!(
                !ours.write.is_empty() && heard.frames.is_empty() && heard.close.is_none(),
                "{heard:?}"
            );
            assert!(
                !theirs.write.is_empty() && back.frames.is_empty() && back.close.is_none(),
                "{back:?}"
            );
        }
        assert_eq!(dialer.on_timer(second(5.9)).close, None);
        assert_eq!(dialer.on_timer(second(6.0)).close, Some(CloseReason::Silent(second(1.0))));
        assert!(
            !acceptor.on_wait(second(6.5)).is_empty(),
            "it does not read, and says that it lives"
        );
        assert_eq!(acceptor.on_timer(second(8.4)).close, None);
        assert_eq!(acceptor.on_timer(second(8.5)).close, Some(CloseReason::Silent(second(2.0))));
    }
}

/// The answer to an offer is for one data folder only.
#[test]
fn a_dialer_refuses_another_data_folder() {
    let (mut dialer, first) = dial(Known::Peer { store: Some(StoreId(3)), start: None });
    let (_, answer) = accepted(&first.write);
    let turn = dialer.on_bytes(Duration::ZERO, &mut BytesMut::from(&answer.write[..]), known);
    assert!(
        turn.opened.is_none() && matches!(turn.close, Some(CloseReason::Refused(_))),
        "{turn:?}"
    );
}

/// The peer is met on another connection while the offer is on its way.
#[test]
fn a_dialer_checks_the_answer_against_what_it_knows_then() {
    let (mut dialer, first) = dial(UNMET);
    let (_, answer) = accepted(&first.write);
    let later = Start { boot: local(1).boot + 1, number: 9 };
    let met = |_| Known::Peer { store: Some(local(1).store), start: Some(later) };
    let turn = dialer.on_bytes(Duration::ZERO, &mut BytesMut::from(&answer.write[..]), met);
    assert!(
        matches!(turn.close, Some(CloseReason::Refused(Refusal::OlderCopy { .. }))),
        "{turn:?}"
    );
}

/// Time runs while a negotiation or a frame is unfinished, and bytes count as progress only if they
/// are many or the frame's last.
#[test]
fn deadlines_follow_progress() {
    let second = Duration::from_secs;
    let mut silent = Session::accept(second(1), local(1), LIMITS);
    assert_eq!(silent.deadline(), Some(second(4)));
    assert_eq!(silent.on_timer(second(3)).close, None);
    assert_eq!(silent.on_timer(second(4)).close, Some(CloseReason::HandshakeTimeout));

    let (mut session, _) = accepted(&offer(client()));
    assert_eq!(session.deadline(), None, "an idle client is welcome");
    let bytes = request(1, &[0; 3000]);
    let mut buffer = BytesMut::new();
    for (at, byte) in bytes.iter().take(20).enumerate() {
        buffer.extend_from_slice(&[*byte]);
        session.on_bytes(second(10 + at as u64), &mut buffer, known);
        assert_eq!(session.deadline(), Some(second(20)), "one byte now and then is no progress");
    }
    buffer.extend_from_slice(&bytes[20..]);
    assert_eq!(session.on_bytes(second(19), &mut buffer, known).frames.len(), 1);
    assert_eq!(session.deadline(), None);
    assert_eq!(session.on_timer(second(1000)).close, None);
}

/// A node without negotiation (policy `legacy`) and one that offers: version 0 on both sides, and
/// nothing of the offer reaches the node.
#[test]
fn an_offer_to_a_legacy_node_is_answered_plainly() {
    let mut legacy = local(1);
    legacy.policy = Policy::Legacy;
    let (mut dialer, first) = dial(UNMET);
    let mut acceptor = Session::accept(Duration::ZERO, legacy, LIMITS);
    let answer = acceptor.on_bytes(Duration::ZERO, &mut BytesMut::from(&first.write[..]), known);
    assert!(answer.frames.is_empty() && answer.close.is_none(), "{answer:?}");
    let settled = dialer.on_bytes(Duration::ZERO, &mut BytesMut::from(&answer.write[..]), known);
    assert_eq!(
        settled.opened,
        Some(Remote::Node {
            peer: NodeId(1),
            identity: None,
            version: Version::Legacy,
            lane: Lane::Control
        })
    );
    assert_eq!(Link::Legacy.version(), Version::Legacy);
}

#[test]
fn a_batch_is_delivered_whole_or_ends_the_connection() {
    let plain = frame(MessageType::AppendEntries, 2, 1, 0, b"");
    let (message_type, group) = (MessageType::Batch, roadstead_spec::GroupId::DEFAULT);
    let header = ExtendedHeader {
        message_type,
        group,
        term: 0,
        ..ExtendedHeader::decode(&plain).unwrap().0
    };
    let two = [[MessageType::AppendEntries.number()].as_slice(), &[0; 25]].concat().repeat(2);
    for (body, delivered) in [(&two[..], 3), (&two[..51], 1)] {
        let mut session = Session::accept(Duration::ZERO, local(1), LIMITS);
        let offer = offer(local(2).into());
        session.on_bytes(Duration::ZERO, &mut BytesMut::from(&offer[..]), known);
        let mut bytes = plain.clone();
        let body = |out: &mut Vec<u8>| {
            out.extend_from_slice(body);
            Ok::<_, WireError>(())
        };
        header.encode(&mut bytes, body).unwrap();
        let (frames, close) = feed(session, &bytes, &[1_000]);
        assert_eq!((frames.len(), close.is_some()), (delivered, delivered == 1));
    }
}
