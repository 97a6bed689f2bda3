//! Brings a data folder of an earlier format to [`FORMAT`], when it is opened.
//!
//! Logs and states have the same bytes in all formats, so the time and the room that a
//! migration takes do not depend on the amount of data. Only small records differ:
//!
//! | record | format 1 | format 2 adds |
//! |---|---|---|
//! | mark, in the database and in the witness | boot, batch, digest | the start's number |
//! | term and vote | term, vote | what the member may have held; the digest covers it |
//! | peer | store id | the start in which it was met |
//! | starts (`Boots`) | none | the folder's own starts |
//!
//! Format 3 only adds records and commands that release 0.3 would misread, so a migration from
//! format 2 changes nothing but the number. It cannot wait for the first such record: once a node has
//! announced the format, its peers may commit one while it is down.
//!
//! There are three steps, each atomic and durable before the next: one batch of the log database, a
//! slot of the witness, the identity file. The identity file says whether the migration is
//! complete, so after a crash the next start goes on with it. The witness, the journal and the mark
//! are read in either format until then.

use super::{
    format,
    format::{FORMAT, FormatError, Identity},
    meta,
    meta::MetaError,
    open,
    open::OpenError,
    prefix, registry,
    registry::{Boots, GroupRecord, Met},
    space::{Disk, SpaceError},
    witness::{Mark, Witness},
};
use bytes::Bytes;
use roadstead_base::engine::{Batch, Change, Durability, Engine, EngineError, Read, Space, Visit};
use roadstead_spec::{NodeId, Term, raft::HardState, wire::Start};
use std::{collections::BTreeMap, io, ops::Range, path::Path};

/// Free bytes that a migration asks for. It writes less than 100 bytes per group, to the journal
/// and later to a table.
const ROOM_BYTES: u64 = 16 << 20;

/// Refuses a disk on which the migration might not end. Nothing has been written then.
pub(super) fn check_room(dir: &Path) -> Result<(), FormatError> {
    let Disk { free, total } = Disk::of(dir).map_err(FormatError::io("measure", dir))?;
    if total == 0 || free >= ROOM_BYTES {
        return Ok(());
    }
    let short = SpaceError::CannotStart { free, needed: ROOM_BYTES };
    Err(FormatError::io("migrate", dir)(io::Error::new(io::ErrorKind::StorageFull, short)))
}

/// Carries out the steps that are left. A folder that a start would refuse is left as it is.
pub(super) fn migrate(
    dir: &Path,
    old: Identity,
    log: &dyn Engine,
    witness: &mut Witness,
) -> Result<Identity, OpenError> {
    let batch = plan(log, open::question(log, &old, witness)?)?;
    tracing::warn!(
        folder = %dir.display(), from = old.format, to = FORMAT, records = batch.changes.len(),
        "migrating the data folder; the release that wrote it cannot open it afterwards"
    );
    log.commit(batch, Durability::Synced)?;
    // An earlier attempt may have ended between writing the batch and syncing it.
    log.sync()?;
    witness.write(meta::get_mark(log)?)?;
    let identity = Identity { format: FORMAT, ..old };
    format::write_identity(dir, &identity)?;
    tracing::info!(format = FORMAT, "migrated the data folder");
    Ok(identity)
}

/// The batch that gives the log database the current format; empty if it has that already.
fn plan(log: &dyn Read, mark: Mark) -> Result<Batch, OpenError> {
    let (identity, mut batch) = (meta::get_identity(log)?, Batch::default());
    if identity.format == FORMAT {
        return Ok(batch);
    }
    let digest = match identity.format {
        1 => plan_format_2(log, mark, &mut batch)?,
        _ => mark.digest,
    };
    meta::put_identity(&mut batch, &Identity { format: FORMAT, ..identity })?;
    meta::put_mark(&mut batch, Mark { batch: mark.batch + 1, digest, ..mark })?;
    Ok(batch)
}

/// Rewrites the records of format 1, and returns the new digest of terms and votes.
fn plan_format_2(log: &dyn Read, mark: Mark, batch: &mut Batch) -> Result<u64, OpenError> {
    let digest = plan_hard_states(log, mark, batch)?;
    let mut peers = Vec::new();
    meta::each(log, prefix::PEERS, "a peer's store id", |rest, store: u128| {
        let node = rest.try_into().map(|node| NodeId(u32::from_be_bytes(node)));
        node.map(|node| peers.push((node, store))).is_ok()
    })?;
    for (node, store) in peers {
        let met = Met { store, start: Start::UNCOUNTED, features: 0 };
        meta::put_change(batch, &registry::Change::Peer { node, met })?;
    }
    meta::put_boots(batch, &Boots { boot: mark.boot, ..Boots::default() })?;
    Ok(digest)
}

/// Rewrites terms and votes, and returns their new digest. The old one is checked first: a new
/// digest would vouch for whatever is there.
fn plan_hard_states(log: &dyn Read, mark: Mark, batch: &mut Batch) -> Result<u64, OpenError> {
    let mut records: Vec<GroupRecord> = Vec::new();
    meta::each(log, prefix::REGISTRY, "a group record", |_, record| {
        records.push(record);
        true
    })?;
    let (mut old, mut new, mut is_complete) = (0u64, 0u64, true);
    for GroupRecord { local, incarnation, .. } in records {
        let (term, vote): (Term, Option<NodeId>) =
            match meta::get(log, prefix::hard_state(local).as_slice(), String::new) {
                Ok(hard) => hard,
                Err(MetaError::Engine(error)) => return Err(error.into()),
                // The record stays as it is, and its group fails alone.
                Err(MetaError::Damaged { .. } | MetaError::Missing { .. }) => {
                    is_complete = false;
                    continue;
                }
            };
        let voted = vote.map_or(0, |node| u64::from(node.0) + 1);
        old = old.wrapping_add(meta::hash(&[local.0.into(), incarnation.0, term.0, voted]));
        let hard = HardState::new(term, vote);
        new = new.wrapping_add(meta::fingerprint(local, incarnation, hard));
        meta::put_hard(batch, local, hard)?;
    }
    if is_complete && old != mark.digest {
        return Err(OpenError::OtherVotes { who: "the last batch", batch: mark.batch });
    }
    Ok(new)
}

/// A log database as it will read after its migration, for those who must not change it.
pub(super) struct Preview<'a> {
    log: &'a dyn Read,
    records: BTreeMap<Bytes, Bytes>,
}

impl<'a> Preview<'a> {
    pub(super) fn of(log: &'a dyn Read, mark: Mark) -> Result<Self, OpenError> {
        let puts = plan(log, mark)?.changes.into_iter().filter_map(|change| match change {
            Change::Put(_, key, value) => Some((key, value)),
            Change::Delete(..) => None,
        });
        Ok(Self { log, records: puts.collect() })
    }

    fn record(&self, space: Space, key: &[u8]) -> Option<Bytes> {
        self.records.get(key).filter(|_| space == Space::Meta).cloned()
    }
}

/// Scans visit the keys that are stored. The one key that a migration adds is read by `get`.
impl Read for Preview<'_> {
    fn get(&self, space: Space, key: &[u8]) -> Result<Option<Bytes>, EngineError> {
        self.record(space, key).map_or_else(|| self.log.get(space, key), |value| Ok(Some(value)))
    }

    fn scan(&self, space: Space, range: Range<&[u8]>, visit: Visit<'_>) -> Result<(), EngineError> {
        self.log
            .scan(space, range, &mut |key, old| visit(key, self.record(space, key).unwrap_or(old)))
    }

    fn scan_back(
        &self,
        space: Space,
        range: Range<&[u8]>,
        visit: Visit<'_>,
    ) -> Result<(), EngineError> {
        self.log.scan_back(space, range, &mut |key, old| {
            visit(key, self.record(space, key).unwrap_or(old))
        })
    }
}

#[cfg(test)]
mod tests;
