//! Splits large answers to a client into pieces, sent round robin and after small answers. Sent
//! whole, one of 64 MiB would block all others on its connection for five seconds at 100 Mbit/s.

use bytes::{Buf, Bytes};
use roadstead_spec::{
    NodeId,
    wire::{Header, Limits, PIECE_BYTES_MAX, Version, announced_frame, encode_piece},
};
use std::collections::VecDeque;

/// Large frames that wait or have begun.
#[derive(Debug)]
pub(crate) struct Pieces {
    from: NodeId,
    /// The requests that they answer, and what of them is still to be sent.
    frames: VecDeque<(u64, Bytes)>,
    bytes: usize,
}

impl Pieces {
    pub(crate) const fn new(from: NodeId) -> Self {
        Self { from, frames: VecDeque::new(), bytes: 0 }
    }

    /// Bytes that wait.
    pub(crate) const fn bytes(&self) -> usize {
        self.bytes
    }

    /// Takes the large frames out of a buffer of whole frames; `small` gets the rest.
    pub(crate) fn take(&mut self, mut buffer: Bytes, mut small: impl FnMut(Bytes)) {
        let mut whole = 0;
        while buffer.len() > PIECE_BYTES_MAX {
            let rest = buffer.get(whole..).unwrap_or_default();
            let announced = announced_frame(Version::Extended, rest, &Limits::default());
            // We have encoded them ourselves: what is no frame is the buffer's end.
            let Ok(Some(span)) = announced else { break };
            if span.len() <= PIECE_BYTES_MAX {
                whole += span.len();
                continue;
            }
            small(buffer.split_to(whole));
            whole = 0;
            let frame = buffer.split_to(span.len().min(buffer.len()));
            if let Header::Extended(header) = span.header {
                self.bytes += frame.len();
                self.frames.push_back((header.index, frame));
            }
        }
        small(buffer);
    }

    /// The next piece, as a frame.
    pub(crate) fn next(&mut self) -> Option<Bytes> {
        let (request, mut rest) = self.frames.pop_front()?;
        let piece = rest.split_to(rest.len().min(PIECE_BYTES_MAX));
        self.bytes -= piece.len();
        let mut frame = Vec::with_capacity(PIECE_BYTES_MAX + 64);
        // A piece is smaller than any limit.
        encode_piece(self.from, request, &piece, rest.is_empty(), &mut frame).ok()?;
        if rest.has_remaining() {
            self.frames.push_back((request, rest));
        }
        Some(frame.into())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use roadstead_spec::{
        GroupId,
        wire::{MessageType, body::ClientResponse, next_frame},
    };

    fn answer(request: u64, bytes: usize) -> Bytes {
        let (index, term, answer) = (Default::default(), Default::default(), vec![7; bytes]);
        let mut out = Vec::new();
        ClientResponse::Committed { index, term, bytes: &answer }
            .encode(NodeId(1), GroupId::DEFAULT, request, &mut out)
            .unwrap();
        out.into()
    }

    #[test]
    fn large_frames_leave_in_turn_and_come_together_again() {
        let sizes = [10, 3 * PIECE_BYTES_MAX, 0, 1000, PIECE_BYTES_MAX, 5 * PIECE_BYTES_MAX, 20];
        let frames: Vec<Bytes> = (0..).zip(sizes).map(|(n, bytes)| answer(n, bytes)).collect();
        let (mut pieces, mut small) = (Pieces::new(NodeId(1)), Vec::new());
        pieces.take(frames.concat().into(), |frame| small.extend_from_slice(&frame));
        assert_eq!(small, [&frames[0][..], &frames[2], &frames[3], &frames[6]].concat());
        let (mut order, mut found) = (Vec::new(), vec![Vec::new(); sizes.len()]);
        while let Some(piece) = pieces.next() {
            let span = next_frame(Version::Extended, &piece, &Limits::default()).unwrap().unwrap();
            let Header::Extended(header) = span.header else { panic!("{span:?}") };
            assert_eq!(header.message_type, MessageType::AnswerPiece);
            found[header.index as usize].extend_from_slice(&piece[span.body]);
            order.push(header.index);
            let is_whole = found[header.index as usize] == frames[header.index as usize];
            assert_eq!(header.accepted, is_whole);
        }
        assert_eq!(order, [1, 4, 5, 1, 4, 5, 1, 5, 1, 5, 5, 5]);
        assert_eq!(pieces.bytes(), 0);
    }
}
