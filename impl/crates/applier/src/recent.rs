//! The newest chunks of a snapshot. Its source can be read only once.

use crate::{RESUME_CHUNKS_MAX, chunk::Chunk, transfer_error::Gone};
use std::collections::VecDeque;

pub(crate) struct Recent {
    chunks: VecDeque<Chunk>,
    bytes: usize,
    bytes_max: usize,
    next: u64,
    is_complete: bool,
}

impl Recent {
    pub(crate) const fn new(bytes_max: usize) -> Self {
        Self { chunks: VecDeque::new(), bytes: 0, bytes_max, next: 0, is_complete: false }
    }

    /// `None` if `wanted` is the next chunk of the source.
    pub(crate) fn get(&self, wanted: u64) -> Option<Result<Chunk, Gone>> {
        (wanted != self.next || self.is_complete).then(|| {
            let kept = self.chunks.iter().find(|chunk| chunk.sequence == wanted).cloned();
            kept.ok_or(Gone::OutOfReach { wanted, next: self.next })
        })
    }

    pub(crate) fn push(&mut self, chunk: &Chunk) {
        (self.next, self.is_complete) = (chunk.sequence + 1, chunk.done);
        self.bytes += chunk.items.len();
        while (self.bytes > self.bytes_max || self.chunks.len() > RESUME_CHUNKS_MAX)
            && let Some(oldest) = self.chunks.pop_front()
        {
            self.bytes -= oldest.items.len();
        }
        self.chunks.push_back(chunk.clone());
    }

    pub(crate) const fn keep_only_newest(&mut self) {
        self.bytes_max = 0;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn chunk(sequence: u64, done: bool) -> Chunk {
        Chunk { sequence, items: vec![0; 10].into(), done, crc: 0 }
    }

    #[test]
    fn the_newest_chunks_are_kept_within_both_limits() {
        let kept =
            |it: &Recent| Vec::from_iter((0..400).filter(|at| matches!(it.get(*at), Some(Ok(_)))));
        for (bytes_max, count) in [(5, 1), (29, 2), (30, 3), (9_999, RESUME_CHUNKS_MAX as u64 + 1)]
        {
            let mut recent = Recent::new(bytes_max);
            (0..300).for_each(|sequence| recent.push(&chunk(sequence, false)));
            assert_eq!(kept(&recent), Vec::from_iter(300 - count..300));
            assert_eq!((recent.get(299), recent.get(300)), (Some(Ok(chunk(299, false))), None));
            recent.keep_only_newest();
            recent.push(&chunk(300, true));
            assert_eq!(kept(&recent), [300]);
            assert_eq!(recent.get(301), Some(Err(Gone::OutOfReach { wanted: 301, next: 301 })));
        }
    }
}
