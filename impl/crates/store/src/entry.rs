//! A log entry with its bytes, as it is stored, sent and applied.

use bytes::Bytes;
use roadstead_spec::{
    EntryId, Index, Term,
    history::Opening,
    trace::{Content, Digest},
};

/// What an entry's payload means; stored as it is sent.
pub use roadstead_spec::wire::body::EntryKind;

/// One entry: its term travels with its bytes, so that the two never part (late materialisation
/// re-checks it). Its index is given by its place.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Entry {
    /// Term of the leader that made it.
    pub term: Term,
    /// What the payload means.
    pub kind: EntryKind,
    /// What its kind says; for most entries a command.
    pub payload: Bytes,
}

/// The openings of terms among entries that begin at index `first`.
pub fn openings(first: Index, entries: &[Entry]) -> impl Iterator<Item = Opening> {
    let noops = entries.iter().zip(first.0..).filter(|(entry, _)| entry.kind == EntryKind::Noop);
    noops.filter_map(|(entry, index)| {
        Opening::from_payload(EntryId { term: entry.term, index: Index(index) }, &entry.payload)
    })
}

/// What a trace records of these entries' bytes.
pub fn content<'a>(first: Index, entries: impl IntoIterator<Item = &'a Entry>) -> Content {
    Content::new(
        first,
        entries.into_iter().map(|entry| (entry.term, Digest::of(entry.kind as u8, &entry.payload))),
    )
}
