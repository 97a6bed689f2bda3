//! Cuts small keys and values out of shared chunks, so that each needs no allocation of its own.

use bytes::{Bytes, BytesMut};

/// Small, because one live piece keeps its whole chunk alive.
const CHUNK_BYTES_MAX: usize = 8 << 10;

/// Chunks start small and double, so an arena that is used only once wastes little.
#[derive(Debug, Default)]
pub(super) struct Arena {
    free: BytesMut,
    chunk_bytes: usize,
}

impl Arena {
    pub(super) fn concat(&mut self, head: &[u8], tail: &[u8]) -> Bytes {
        let length = head.len() + tail.len();
        if length > CHUNK_BYTES_MAX / 4 {
            return [head, tail].concat().into();
        }
        if self.free.capacity() < length {
            self.chunk_bytes = (2 * self.chunk_bytes).clamp(length, CHUNK_BYTES_MAX);
            self.free = BytesMut::with_capacity(self.chunk_bytes);
        }
        self.free.extend_from_slice(head);
        self.free.extend_from_slice(tail);
        self.free.split().freeze()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_chunk_is_filled_before_a_larger_one_is_allocated() {
        let mut arena = Arena::default();
        for left in [0, 1, 0, 3, 2, 1, 0, 3] {
            assert_eq!(arena.concat(&[7; 48], &[7; 2_000]), vec![7; 2_048]);
            assert_eq!(arena.free.capacity(), left * 2_048);
        }
    }
}
