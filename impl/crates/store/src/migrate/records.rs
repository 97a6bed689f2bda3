//! The records that differ between formats. Log items and states have the same bytes in all.
//!
//! | record | format 1 | format 2 adds |
//! |---|---|---|
//! | mark, in the database and in the witness | boot, batch, digest | the start's number |
//! | term and vote | term, vote | what the member may have held; the digest covers it |
//! | peer | store id | the start in which it was met |
//! | starts (`Boots`) | none | the directory's own starts |
//!
//! Format 3 only adds records and commands, and later ones only change the files that hold them.

use crate::{
    format::{FORMAT, Identity},
    meta::{self, MetaError},
    open::OpenError,
    overlay::Overlay,
    prefix,
    registry::{self, Boots, GroupRecord, Met},
    witness::Mark,
};
use roadstead_env::engine::{Batch, Durability, Engine, Read};
use roadstead_spec::{NodeId, Term, raft::HardState, wire::Start};
use std::sync::Arc;

/// The log database as it will read after its migration. Nothing is written to `log`.
pub(crate) fn preview(log: Arc<dyn Engine>) -> Result<Arc<dyn Engine>, OpenError> {
    let (identity, mark) = (meta::get_identity(&*log)?, meta::get_mark(&*log)?);
    if identity.format >= super::SEGMENTS {
        return Ok(log);
    }
    let mut batch = Batch::default();
    let digest = match identity.format {
        1 => plan_format_2(&*log, mark, &mut batch)?,
        _ => mark.digest,
    };
    meta::put_identity(&mut batch, &Identity { format: FORMAT, ..identity })?;
    // With a new batch number, the witness is merely behind, even if the digest has changed.
    meta::put_mark(&mut batch, Mark { batch: mark.batch + 1, digest, ..mark })?;
    let preview = Overlay::new(log);
    preview.commit(batch, Durability::Buffered)?;
    Ok(Arc::new(preview))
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
