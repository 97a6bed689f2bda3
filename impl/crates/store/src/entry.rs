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

/// Precedes an opening that is to be stored beside its entry. No encoded opening begins like this.
const DETACHED: &[u8] = &[0xff; 10];

impl Entry {
    /// Whether the payload is one of [`attach`], and the log gets an empty one.
    fn is_detached(&self) -> bool {
        self.kind == EntryKind::Noop && self.payload.starts_with(DETACHED)
    }
}

/// Lets the empty no-ops of a submission carry their [detached](Opening::detached) openings. The
/// store adds those to the group's history, in the same batch, and logs the entries without them.
pub fn attach(first: Index, entries: &mut [Entry], detached: &[Opening]) {
    for opening in detached {
        let place = opening.entry().index.0.checked_sub(first.0);
        if let Some(entry) = place.and_then(|it| entries.get_mut(usize::try_from(it).ok()?))
            && (entry.term, entry.kind) == (opening.term, EntryKind::Noop)
            && entry.payload.is_empty()
        {
            entry.payload = [DETACHED, &opening.to_payload()].concat().into();
        }
    }
}

/// Undoes [`attach`].
pub fn detach(entries: &mut [Entry]) {
    entries.iter_mut().filter(|it| it.is_detached()).for_each(|it| it.payload.clear());
}

/// The openings of terms among entries that begin at index `first`.
pub fn openings(first: Index, entries: &[Entry]) -> impl Iterator<Item = Opening> {
    let noops = entries.iter().zip(first.0..).filter(|(entry, _)| entry.kind == EntryKind::Noop);
    noops.filter_map(|(entry, index)| {
        let payload = entry.payload.strip_prefix(DETACHED).unwrap_or(&entry.payload);
        Opening::from_payload(EntryId { term: entry.term, index: Index(index) }, payload)
    })
}

/// What a trace records of these entries' bytes.
pub fn content<'a>(first: Index, entries: impl IntoIterator<Item = &'a Entry>) -> Content {
    Content::new(
        first,
        entries.into_iter().map(|entry| {
            let payload = if entry.is_detached() { &[][..] } else { &entry.payload[..] };
            (entry.term, Digest::of(entry.kind as u8, payload))
        }),
    )
}
