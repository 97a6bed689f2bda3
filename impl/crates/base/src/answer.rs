//! What the applier returns for a command or a query.

use crate::{flow::Account, outcome::Reason};
use bytes::Bytes;
use std::sync::Arc;

/// Answers up to this size are never omitted.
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

/// Charges the answer to a write to its group, for as long as the bytes live. A committed write
/// cannot be refused, so it loses a large answer that finds no room. A group that holds nothing may
/// exceed its share, unless the whole quota is used up.
pub fn charge(group: &Account, answer: Bytes) -> Answer {
    if answer.len() <= SMALL_BYTES {
        return Ok(answer);
    }
    let needed = if group.held() == 0 { 1 } else { answer.len() };
    if needed > group.available() {
        return Err(Withheld::TooLarge(answer.len() as u64));
    }
    let mut permit = group.permit();
    let _ = permit.add(answer.len());
    Ok(Arc::new(permit).attach(answer))
}

/// Bounds the answers that a state machine builds in one call. The first one is always kept.
#[derive(Debug)]
pub struct AnswerBatch {
    bytes: usize,
    bytes_max: usize,
}

impl AnswerBatch {
    /// A batch that is full beyond `bytes_max`.
    pub const fn new(bytes_max: usize) -> Self {
        Self { bytes: 0, bytes_max }
    }

    /// Returns the answer if it fits, and else its size.
    pub fn admit(&mut self, answer: Bytes) -> Result<Bytes, u64> {
        if self.bytes > self.bytes_max && answer.len() > SMALL_BYTES {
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
        let (mut batch, large) = (AnswerBatch::new(0), Bytes::from(vec![0; 1 << 20]));
        assert_eq!(batch.admit(large.clone()).as_ref(), Ok(&large));
        assert_eq!(batch.admit(large), Err(1 << 20));
        assert_eq!(batch.admit("small".into()), Ok("small".into()));
    }

    #[test]
    fn a_group_leaves_room_for_the_first_large_answer_of_another() {
        let (quota, large) =
            (crate::flow::AtomicQuota::new(3 << 19), Bytes::from(vec![0; 1 << 20]));
        let [one, two, three] = [(); 3].map(|()| quota.account());
        let (first, omitted) = (charge(&one, large.clone()), Err(Withheld::TooLarge(1 << 20)));
        assert_eq!(charge(&one, large.clone()), omitted);
        let second = charge(&two, large.clone());
        assert_eq!(charge(&three, large.clone()), omitted);
        assert_eq!(charge(&three, "small".into()), Ok("small".into()));
        assert_eq!([first, second], [Ok(large.clone()), Ok(large)]);
        assert_eq!(quota.used(), 0);
    }
}
