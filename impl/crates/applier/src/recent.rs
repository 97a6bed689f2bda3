//! The newest chunks of a snapshot. Its source can be read only once.

use crate::{RESUME_CHUNKS_MAX, chunk::Chunk, job::Gone};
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
