//! What the applier returns for a command or a query.

use crate::{memory::WRITE_ANSWERS_BYTES_MAX, outcome::Reason};
use bytes::Bytes;

/// Answers up to this size are never omitted from a batch.
const SMALL_BYTES: usize = 64 << 10;

/// The state machine's answer, or why there is none.
pub type Answer = Result<Bytes, Withheld>;

/// Why a request has no answer from the state machine.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Withheld {
    /// The group is closed to its clients, and the request has had no effect.
    Closed(Reason),
    /// The answer has this many bytes, which is too many. A command has still been applied.
    TooLarge(u64),
}

/// Bounds the answers to writes that are applied together. A committed write cannot be refused, so
/// beyond the bound it loses its answer. The first answer is always kept.
#[derive(Debug, Default)]
pub struct AnswerBatch {
    bytes: usize,
}

impl AnswerBatch {
    /// Returns the answer if it fits, and else its size.
    pub fn admit(&mut self, answer: Bytes) -> Result<Bytes, u64> {
        if self.bytes >= WRITE_ANSWERS_BYTES_MAX && answer.len() > SMALL_BYTES {
            return Err(answer.len() as u64);
        }
        self.bytes += answer.len();
        Ok(answer)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_full_batch_omits_only_large_answers() {
        let (mut batch, large) = (AnswerBatch::default(), Bytes::from(vec![0; 1 << 20]));
        for _ in 0..WRITE_ANSWERS_BYTES_MAX >> 20 {
            assert_eq!(batch.admit(large.clone()).as_ref(), Ok(&large));
        }
        assert_eq!(batch.admit(large), Err(1 << 20));
        assert_eq!(batch.admit("small".into()), Ok("small".into()));
    }
}
