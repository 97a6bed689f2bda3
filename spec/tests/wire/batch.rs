//! Batches carry exactly the messages that separate frames would.

use proptest::prelude::*;
use roadstead_spec::{
    GroupId, NodeId,
    wire::{
        BATCH_BYTES_MAX, Direction, ExtendedHeader, Frames, MessageType, SMALL_BYTES_MAX, Sink,
        WireError, batched, unbatch,
    },
};

fn header(message_type: MessageType, to: u32, number: u64) -> ExtendedHeader {
    ExtendedHeader {
        message_type,
        src: Some(NodeId(1)),
        dst: Some(NodeId(to)),
        term: !number,
        index: number,
        accepted: message_type.direction() == Direction::Response && number % 2 == 1,
        group: GroupId::new((number >> 33) as i32).unwrap(),
    }
}

fn put(header: ExtendedHeader, size: usize, fails: bool, out: &mut impl Sink) {
    let result = header.encode(out, |body| {
        body.extend_from_slice(&vec![header.index as u8; size]);
        if fails { Err(WireError::Trailing(0)) } else { Ok(()) }
    });
    assert_eq!(result.is_err(), fails);
}

fn appends(count: u64) -> Vec<u8> {
    let mut frames = Frames::batching();
    (0..count)
        .for_each(|it| put(header(MessageType::AppendEntries, 2, it << 33), 4, false, &mut frames));
    frames.finish()
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    #[test]
    fn unbatching_gives_the_separate_frames(
        messages in prop::collection::vec(
            (
                prop::sample::select(MessageType::ALL),
                prop_oneof![9 => Just(2), 1 => Just(3)],
                any::<u64>(),
                prop_oneof![0..200_usize, SMALL_BYTES_MAX - 2..SMALL_BYTES_MAX + 2, 65_400..65_500_usize],
                prop::bool::weighted(0.1),
            ),
            0..20,
        ),
    ) {
        let (mut batches, mut separate) = (Frames::batching(), Vec::new());
        for (message_type, to, number, size, fails) in messages {
            if message_type.is_extended() && message_type != MessageType::Batch {
                put(header(message_type, to, number), size, fails, &mut batches);
                put(header(message_type, to, number), size, fails, &mut separate);
            }
        }
        prop_assert!(unbatch(&batches.finish()) == Ok(separate));
    }
}

#[test]
fn a_thousand_groups_share_one_frame() {
    let frame = appends(1_000);
    let (header, body) = ExtendedHeader::decode(&frame).unwrap();
    assert!(batched(&header, body).map(|it| it.unwrap().0.group.get()).eq(0..1_000));
}

#[test]
fn a_malformed_batch_ends_with_an_error() {
    let frame = appends(1);
    let (header, body) = ExtendedHeader::decode(&frame).unwrap();
    let is_refused = |header, body: &[u8]| batched(&header, body).last().unwrap().is_err();
    let twice = body.repeat(2);
    for length in 0..twice.len() {
        assert_eq!(is_refused(header, &twice[..length]), length != body.len(), "{length} bytes");
    }
    let types =
        [MessageType::Batch, MessageType::Alive, MessageType::Ping].map(|it| (0, it.number()));
    for (at, byte) in types.into_iter().chain([(0, 255), (1, 1), (5, 0x80), (25, 0xff)]) {
        let mut changed = body.to_vec();
        changed[at] = byte;
        assert!(is_refused(header, &changed), "{byte} at {at}");
    }
    assert!(is_refused(ExtendedHeader { term: 1, ..header }, body));
    let most = BATCH_BYTES_MAX / body.len();
    assert!(!is_refused(header, &body.repeat(most)) && is_refused(header, &body.repeat(most + 1)));
}
