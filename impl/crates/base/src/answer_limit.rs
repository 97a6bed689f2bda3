//! Limits on the size of answers, as they pass between the shard and the applier.
//!
//! The applier's jobs and outcomes are public types that take no further field. So a limit travels
//! in front of its query, and a marker takes the place of an omitted answer. Neither is stored or
//! leaves the process.

use crate::memory::WRITE_ANSWERS_BYTES_MAX;
use bytes::Bytes;

const PREFIX: &[u8] = b"\xff\0roadstead size\0\xff";
/// Answers up to this size are never omitted from a batch.
const SMALL_BYTES: usize = 64 << 10;

fn prefixed(size: u64, rest: &[u8]) -> Bytes {
    [PREFIX, &size.to_be_bytes(), rest].concat().into()
}

fn parse(bytes: &[u8]) -> Option<(u64, &[u8])> {
    let (size, rest) = bytes.strip_prefix(PREFIX)?.split_first_chunk()?;
    Some((u64::from_be_bytes(*size), rest))
}

/// Attaches a limit to a query. [`detach`] returns the same query, whatever its bytes are.
pub fn attach(bytes_max: Option<u64>, query: Bytes) -> Bytes {
    if bytes_max.is_none() && !query.starts_with(PREFIX) {
        return query;
    }
    prefixed(bytes_max.unwrap_or(u64::MAX), &query)
}

/// Splits the result of [`attach`].
pub fn detach(query: &[u8]) -> (Option<u64>, &[u8]) {
    parse(query).map_or((None, query), |(bytes_max, query)| (Some(bytes_max), query))
}

/// The marker for an omitted answer of this size.
pub fn omitted(size: u64) -> Bytes {
    prefixed(size, &[])
}

/// The size in such a marker; `None` for a real answer.
pub fn omitted_size(answer: &[u8]) -> Option<u64> {
    parse(answer).filter(|(_, rest)| rest.is_empty()).map(|(size, _)| size)
}

/// Bounds the answers to writes that are applied together. A committed write cannot be refused, so
/// beyond the bound it loses its answer. The first answer is always kept.
#[derive(Debug, Default)]
pub struct AnswerBatch {
    bytes: usize,
}

impl AnswerBatch {
    /// Returns the answer, or its marker.
    pub fn admit(&mut self, answer: Bytes) -> Bytes {
        if self.bytes >= WRITE_ANSWERS_BYTES_MAX && answer.len() > SMALL_BYTES {
            return omitted(answer.len() as u64);
        }
        self.bytes += answer.len();
        answer
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Otherwise a client could hide a query that only nodes may send behind a limit.
    #[test]
    fn a_query_that_looks_limited_reaches_the_machine_unchanged() {
        let query = attach(Some(7), "query".into());
        assert_eq!(detach(&query), (Some(7), &b"query"[..]));
        for limit in [None, Some(9)] {
            assert_eq!(detach(&attach(limit, query.clone())).1, query);
        }
    }

    #[test]
    fn a_full_batch_omits_only_large_answers() {
        let (mut batch, large) = (AnswerBatch::default(), Bytes::from(vec![0; 1 << 20]));
        for _ in 0..WRITE_ANSWERS_BYTES_MAX >> 20 {
            assert_eq!(omitted_size(&batch.admit(large.clone())), None);
        }
        assert_eq!(omitted_size(&batch.admit(large)), Some(1 << 20));
        assert_eq!(batch.admit("small".into()), "small");
    }
}
