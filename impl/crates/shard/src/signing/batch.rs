//! Builds, packs and validates the batches of which a log consists:
//!
//! ```text
//! batch  = the digest of the log before it, then bundles, a checkpoint or a change of the members
//! bundle = a header with a signature, then commands of one node's clients
//! ```
//!
//! Whether a batch is valid depends on its bytes alone, not on a clock and not on a state: members
//! must not disagree about it after a view change.

use super::signer::{Signer, Statement};
use bytes::Bytes;
use roadstead_base::sha256::Sha256;
use roadstead_spec::{
    Index, NodeId, Term,
    pbft::{ChainDigest, Position, View},
    wire::{
        BodyError,
        body::{Bundle, Resolution, pack_entries, packed_bytes, unpack_entries},
    },
};
use roadstead_store::{EntryKind, entry::Entry};

/// Entries of a batch at most.
pub(crate) const BATCH_ENTRIES_MAX: usize = 4_096;

/// Whether a batch between these indices is too short for a command. A full disk still takes it,
/// since it may be the checkpoint that lets the log be compacted.
pub(crate) fn is_without_commands(after: Index, end: Index) -> bool {
    end.0.saturating_sub(after.0) <= 2
}

/// Packs entries for a frame or a record.
pub fn pack<'a>(entries: impl IntoIterator<Item = &'a Entry>) -> Bytes {
    let parts = entries.into_iter().map(|entry| (entry.term, entry.kind, &entry.payload[..]));
    pack_entries(parts).into()
}

/// Unpacks entries. Their payloads are slices of what was packed, not copies.
///
/// # Errors
/// When the bytes are no packed entries.
pub fn unpack(packed: &Bytes) -> Result<Vec<Entry>, BodyError> {
    let entries = unpack_entries(packed)?.into_iter();
    Ok(entries
        .map(|entry| Entry {
            term: entry.view,
            kind: entry.kind,
            payload: packed.slice(entry.payload),
        })
        .collect())
}

/// Bytes that entries take when they are packed.
pub(crate) fn bytes_of(entries: &[Entry]) -> usize {
    entries.iter().map(|entry| packed_bytes(entry.payload.len())).sum()
}

fn digest_of(commands: &[Entry]) -> [u8; 32] {
    let mut hash = Sha256::new();
    for command in commands {
        hash.update(&[command.kind as u8]);
        hash.update(&(command.payload.len() as u64).to_le_bytes());
        hash.update(&command.payload);
    }
    hash.finish()
}

/// Signs commands of this node's clients. They have no view yet: the primary gives it to them.
pub fn bundle(
    signer: &Signer,
    by: NodeId,
    (boot, number): (u64, u64),
    commands: impl IntoIterator<Item = (EntryKind, Bytes)>,
) -> Vec<Entry> {
    let entry = |kind, payload| Entry { term: Term(0), kind, payload };
    let mut entries = vec![entry(EntryKind::Bundle, Bytes::new())];
    entries.extend(commands.into_iter().map(|(kind, command)| entry(kind, command)));
    let commands = &entries[1..];
    let signature = signer.sign(&Statement::bundle(boot, number, digest_of(commands)));
    let header = Bundle { by, boot, number, count: commands.len() as u32, signature };
    entries[0].payload = header.to_payload().into();
    entries
}

/// The header of a bundle, if this entry is one.
pub(crate) fn header(entry: &Entry) -> Option<Bundle> {
    (entry.kind == EntryKind::Bundle).then(|| Bundle::from_payload(&entry.payload).ok())?
}

/// Header and commands of the first bundle, if it is whole, and the entries behind it.
fn first_bundle(entries: &[Entry]) -> Option<(Bundle, &[Entry], &[Entry])> {
    let (first, rest) = entries.split_first()?;
    let header = header(first)?;
    let (commands, rest) = rest.split_at_checked(header.count as usize)?;
    let is_right = commands.iter().all(|entry| entry.kind.is_command());
    is_right.then_some((header, commands, rest))
}

/// Header and commands of each bundle.
pub(crate) fn bundles(entries: &[Entry]) -> impl Iterator<Item = (Bundle, &[Entry])> {
    (0..entries.len()).filter_map(|at| first_bundle(&entries[at..])).map(|it| (it.0, it.1))
}

/// The change of the members, if this entry is one.
pub(crate) fn change(entry: &Entry) -> Option<Resolution> {
    (entry.kind == EntryKind::Config).then(|| Resolution::from_payload(&entry.payload))?
}

/// The header, if these entries are exactly one bundle and its node has signed it.
pub(crate) fn check_bundle(signer: &Signer, entries: &[Entry]) -> Option<Bundle> {
    let (header, commands, rest) = first_bundle(entries)?;
    let statement = Statement::bundle(header.boot, header.number, digest_of(commands));
    (rest.is_empty() && signer.has_signed(header.by, &statement, &header.signature))
        .then_some(header)
}

/// The batch that a primary proposes behind `prev`.
pub fn batch(prev: Position, view: View, bundles: Vec<Entry>) -> Vec<Entry> {
    let payload = Bytes::copy_from_slice(&prev.digest.0);
    let first = Entry { term: view, kind: EntryKind::Batch, payload };
    let bundles = bundles.into_iter().map(|entry| Entry { term: view, ..entry });
    std::iter::once(first).chain(bundles).collect()
}

/// A batch that orders a checkpoint.
pub(crate) fn checkpoint(prev: Position, view: View) -> Vec<Entry> {
    let payload = Bytes::new();
    batch(prev, view, vec![Entry { term: view, kind: EntryKind::Checkpoint, payload }])
}

/// Whether this is a batch that follows `prev`, and every bundle in it was signed by its node.
/// The signature of the proposal serves for those of the `primary`.
pub(crate) fn is_batch(
    signer: &Signer,
    primary: NodeId,
    prev: Position,
    view: View,
    entries: &[Entry],
) -> bool {
    let Some((first, mut rest)) = entries.split_first() else { return false };
    if link(first) != Some(prev.digest)
        || entries.len() > BATCH_ENTRIES_MAX
        || entries.iter().any(|entry| entry.term != view)
    {
        return false;
    }
    if let [Entry { kind: EntryKind::Checkpoint, payload, .. }] = rest {
        return payload.is_empty();
    }
    if let [entry] = rest
        && let Some(change) = change(entry)
    {
        return signer.epoch().is_change(&change);
    }
    while let Some((header, commands, behind)) = first_bundle(rest) {
        if header.by != primary && check_bundle(signer, &rest[..=commands.len()]).is_none() {
            return false;
        }
        rest = behind;
    }
    rest.is_empty()
}

/// The digest of the log before a batch, as its first entry names it.
pub(crate) fn link(entry: &Entry) -> Option<ChainDigest> {
    let digest = <[u8; 32]>::try_from(&entry.payload[..]).ok()?;
    (entry.kind == EntryKind::Batch).then_some(ChainDigest(digest))
}

/// How many of these entries, which begin where a bundle may begin, go to the state machine in one
/// job. It gets whole bundles only, since it must know whether they were executed before. A job
/// ends at a checkpoint, since the state there is hashed.
pub(crate) fn whole(entries: &[Entry]) -> usize {
    let mut rest = entries;
    loop {
        rest = match (rest.first(), first_bundle(rest)) {
            (Some(entry), _) if matches!(entry.kind, EntryKind::Batch | EntryKind::Config) => {
                &rest[1..]
            }
            (Some(entry), _) if entry.kind == EntryKind::Checkpoint => {
                return entries.len() - rest.len() + 1;
            }
            (_, Some((_, _, behind))) => behind,
            _ => return entries.len() - rest.len(),
        }
    }
}
