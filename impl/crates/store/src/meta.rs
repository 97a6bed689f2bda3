//! The records of the Meta keyspace (groups, terms and votes, snapshot metadata) and their keys.

use super::{
    advice::REPLACE,
    format::Identity,
    prefix,
    prefix::{Local, Prefix},
    record,
    record::RecordError,
    registry::{Boots, Change, Ended, FIRST_EPOCH, GroupRecord, Met, Stored},
    witness::Mark,
};
use bytes::Bytes;
use roadstead_env::engine::{Batch, EngineError, Read, Space};
use roadstead_spec::{
    EntryId, GroupId, Incarnation, Index, NodeId,
    history::History,
    raft::{Configs, HardState},
    tenant::TENANT,
    watermark,
};
use serde::{Deserialize, Serialize, de::DeserializeOwned};
use std::ops::ControlFlow;

/// Where a group's log begins and under which epoch its state data lies.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
pub(crate) struct SnapshotMeta {
    /// The entry before the log's first.
    pub(crate) base: EntryId,
    /// Raised by every installed snapshot.
    pub(crate) state_epoch: u64,
    /// The configuration at the base and those in the log, so that recovery need not look for them.
    #[serde(deserialize_with = "record::or_default")]
    pub(crate) configs: Configs,
    /// The openings of its terms, also of those before the base.
    #[serde(deserialize_with = "record::or_default")]
    pub(crate) history: History,
}

#[derive(Deserialize)]
struct Tombstone(#[serde(deserialize_with = "record::or_default")] Ended);

/// Why a record cannot be read.
#[derive(Debug, thiserror::Error)]
pub enum MetaError {
    /// The store failed.
    #[error(transparent)]
    Engine(#[from] EngineError),
    /// The record is corrupt.
    #[error("{what}: {source}")]
    Damaged {
        /// Which record.
        what: String,
        /// What is wrong with it.
        #[source]
        source: RecordError,
    },
    /// A required record is missing.
    #[error("{what} is missing: the log database lost data; {REPLACE}")]
    Missing {
        /// Which record.
        what: String,
    },
}

fn identity_key() -> Bytes {
    prefix::NODE.key(b"identity")
}

/// The batch number's key; `roadstead check` looks for it in the journal.
pub(crate) fn mark_key() -> Bytes {
    prefix::NODE.key(b"mark")
}

fn boots_key() -> Bytes {
    prefix::NODE.key(b"lives")
}

fn addresses_key() -> Bytes {
    prefix::NODE.key(b"addresses")
}

fn watermarks_key() -> Bytes {
    prefix::NODE.key(b"watermarks")
}

fn catalog_key() -> Bytes {
    prefix::NODE.key(b"catalog")
}

fn last_local_key() -> Bytes {
    prefix::NODE.key(b"last-local")
}

fn record_key(local: Local) -> Bytes {
    prefix::REGISTRY.key(&local.0.to_be_bytes())
}

fn unerased_key(local: Local) -> Bytes {
    prefix::UNERASED.key(&local.0.to_be_bytes())
}

fn purge_key(group: GroupId) -> Bytes {
    prefix::PURGES.key(&group.get().to_be_bytes())
}

fn tombstone_key(group: GroupId, incarnation: Incarnation) -> Bytes {
    let mut suffix = [0; 12];
    let bytes = group.get().to_be_bytes().into_iter().chain(incarnation.0.to_be_bytes());
    suffix.iter_mut().zip(bytes).for_each(|(to, from)| *to = from);
    prefix::TOMBSTONES.key(&suffix)
}

fn peer_key(node: NodeId) -> Bytes {
    prefix::PEERS.key(&node.0.to_be_bytes())
}

fn put(batch: &mut Batch, key: Bytes, record: &impl Serialize) -> Result<(), RecordError> {
    let value = record::encode(&key, record)?;
    batch.put(Space::Meta, key, value);
    Ok(())
}

pub(crate) fn put_identity(batch: &mut Batch, identity: &Identity) -> Result<(), RecordError> {
    put(batch, identity_key(), identity)
}

pub(crate) fn put_last_local(batch: &mut Batch, local: Local) -> Result<(), RecordError> {
    put(batch, last_local_key(), &local.0)
}

pub(crate) fn put_boots(batch: &mut Batch, boots: &Boots) -> Result<(), RecordError> {
    put(batch, boots_key(), boots)
}

pub(crate) fn put_mark(batch: &mut Batch, mark: Mark) -> Result<(), RecordError> {
    put(batch, mark_key(), &mark)
}

pub(crate) fn put_watermarks(
    batch: &mut Batch,
    record: &watermark::Record,
) -> Result<(), RecordError> {
    put(batch, watermarks_key(), record)
}

pub(crate) fn put_hard(
    batch: &mut Batch,
    local: Local,
    hard: HardState,
) -> Result<(), RecordError> {
    put(batch, prefix::hard_state(local).key(&[]), &hard)
}

pub(crate) fn put_snapshot(
    batch: &mut Batch,
    local: Local,
    snapshot: &SnapshotMeta,
) -> Result<(), RecordError> {
    let key = prefix::snapshot_meta(local).key(&[]);
    let SnapshotMeta { base, state_epoch, configs, history } = snapshot;
    let fields = (base, state_epoch, configs, history);
    if configs.is_empty() {
        return put(batch, key, &fields);
    }
    let value = record::encode_as(record::WITH_MEMBERS, &key, &fields)?;
    batch.put(Space::Meta, key, value);
    Ok(())
}

/// What a group's protocol keeps, see [`super::submission::Write::Keep`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Kept {
    pub(crate) record: Bytes,
    pub(crate) since: Index,
}

pub(crate) fn put_kept(batch: &mut Batch, local: Local, kept: &Kept) -> Result<(), RecordError> {
    put(batch, prefix::kept(local).key(&[]), kept)
}

/// `None` if the protocol never kept anything.
pub(crate) fn get_kept(read: &dyn Read, record: &GroupRecord) -> Result<Option<Kept>, MetaError> {
    let what = || format!("the consensus protocol state of group {}", record.group);
    find(read, prefix::kept(record.local).as_slice(), what)
}

fn members_key(local: Local) -> Bytes {
    prefix::kept(local).key(b"members")
}

pub(crate) fn put_members(batch: &mut Batch, local: Local, it: &Bytes) -> Result<(), RecordError> {
    put(batch, members_key(local), it)
}

/// See [`super::submission::Write::KeepMembers`].
pub(crate) fn get_members(read: &dyn Read, of: &GroupRecord) -> Result<Option<Bytes>, MetaError> {
    find(read, &members_key(of.local), || format!("the members of group {}", of.group))
}

fn delete_group(batch: &mut Batch, local: Local) {
    batch.delete(Space::Meta, record_key(local));
    batch.delete(Space::Meta, prefix::hard_state(local).key(&[]));
    batch.delete(Space::Meta, prefix::snapshot_meta(local).key(&[]));
    batch.delete(Space::Meta, prefix::kept(local).key(&[]));
    batch.delete(Space::Meta, members_key(local));
}

/// Writes a change of the registry.
pub(crate) fn put_change(batch: &mut Batch, change: &Change) -> Result<(), RecordError> {
    match change {
        Change::Create(record) | Change::Begin(record) | Change::Join { record, .. } => {
            put(batch, record_key(record.local), record)?;
            put_last_local(batch, record.local)?;
            put_snapshot(
                batch,
                record.local,
                &SnapshotMeta {
                    base: EntryId::default(),
                    state_epoch: FIRST_EPOCH,
                    configs: Configs::NONE,
                    history: History::default(),
                },
            )
        }
        Change::JoinEpoch { record, kept, members, .. } => {
            put_kept(batch, record.local, &Kept { record: kept.clone(), since: Index(0) })?;
            put_members(batch, record.local, members)?;
            put_change(batch, &Change::Create(record.clone()))
        }
        Change::Reset { old, record } => {
            delete_group(batch, *old);
            if record.service == TENANT {
                put(batch, unerased_key(*old), &record.group)?;
            }
            put_change(batch, &Change::Create(record.clone()))
        }
        Change::Remove { local, group, incarnation, ended, is_tenant } => {
            put(batch, tombstone_key(*group, *incarnation), ended)?;
            delete_group(batch, *local);
            if *is_tenant {
                batch.delete(Space::Meta, purge_key(*group));
                put(batch, unerased_key(*local), group)?;
            }
            Ok(())
        }
        Change::ApprovePurge { group, not_before } => put(batch, purge_key(*group), not_before),
        Change::Erased(replicas) => {
            replicas.iter().for_each(|local| batch.delete(Space::Meta, unerased_key(*local)));
            Ok(())
        }
        Change::Seat { group, incarnation, hard } => {
            put(batch, tombstone_key(*group, *incarnation), &Ended::Left(*hard))
        }
        Change::NewLife { old, record } => {
            put(batch, tombstone_key(record.group, *old), &Ended::Superseded)?;
            put(batch, record_key(record.local), record)
        }
        Change::HasCatalog => put(batch, catalog_key(), &true),
        Change::Addresses(addresses) => put(batch, addresses_key(), addresses),
        Change::Peer { node, met } => put(batch, peer_key(*node), met),
        Change::Forgot { lives: boots, .. } => put_boots(batch, boots),
    }
}

/// A record that may be absent.
fn find<T: DeserializeOwned>(
    read: &dyn Read,
    key: &[u8],
    what: impl FnOnce() -> String,
) -> Result<Option<T>, MetaError> {
    let decoded = read.get(Space::Meta, key)?.map(|value| record::decode(key, &value));
    decoded.transpose().map_err(|source| MetaError::Damaged { what: what(), source })
}

pub(super) fn get<T: DeserializeOwned>(
    read: &dyn Read,
    key: &[u8],
    what: impl Fn() -> String,
) -> Result<T, MetaError> {
    find(read, key, &what)?.ok_or_else(|| MetaError::Missing { what: what() })
}

pub(crate) fn get_identity(read: &dyn Read) -> Result<Identity, MetaError> {
    get(read, &identity_key(), || "the store's identity".to_owned())
}

pub(crate) fn get_mark(read: &dyn Read) -> Result<Mark, MetaError> {
    let what = || "the number of the last batch".to_owned();
    let value = read.get(Space::Meta, &mark_key())?;
    decode_mark(&value.ok_or_else(|| MetaError::Missing { what: what() })?)
        .map_err(|source| MetaError::Damaged { what: what(), source })
}

/// A mark of any format: journals keep those from before a migration. That of format 1 is one
/// number shorter.
pub(crate) fn decode_mark(value: &[u8]) -> Result<Mark, RecordError> {
    let key = mark_key();
    record::decode(&key, value).or_else(|_| {
        let (boot, batch, digest) = record::decode(&key, value)?;
        Ok(Mark { boot, start: 0, batch, digest })
    })
}

pub(crate) fn get_hard(read: &dyn Read, record: &GroupRecord) -> Result<HardState, MetaError> {
    get(read, prefix::hard_state(record.local).as_slice(), || {
        format!("term and vote of group {}", record.group)
    })
}

pub(crate) fn get_snapshot(
    read: &dyn Read,
    record: &GroupRecord,
) -> Result<SnapshotMeta, MetaError> {
    get(read, prefix::snapshot_meta(record.local).as_slice(), || {
        format!("snapshot record of group {}", record.group)
    })
}

/// The groups, and the rest of the registry.
pub(crate) fn get_registry(read: &dyn Read) -> Result<(Vec<GroupRecord>, Stored), MetaError> {
    let mut stored = Stored {
        last_local: get(read, &last_local_key(), || "the last local replica number".to_owned())?,
        boots: get(read, &boots_key(), || "the record of node restarts".to_owned())?,
        addresses: find(read, &addresses_key(), || "the addresses of nodes".to_owned())?
            .unwrap_or_default(),
        // Releases before 0.4 neither write nor read this record.
        watermarks: find(read, &watermarks_key(), || "the record of watermarks".to_owned())?
            .unwrap_or_default(),
        // Releases before 0.5 neither write nor read this record.
        has_catalog: find(read, &catalog_key(), || "the record of the catalog".to_owned())?
            .unwrap_or_default(),
        ..Stored::default()
    };
    let mut records: Vec<GroupRecord> = Vec::new();
    each(read, prefix::REGISTRY, "a group record", |rest, record: GroupRecord| {
        // Two replicas with one number would share their keys.
        let local = record.local.0;
        stored.last_local = stored.last_local.max(local);
        records.push(record);
        rest == local.to_be_bytes()
    })?;
    each(read, prefix::TOMBSTONES, "a tombstone", |rest, Tombstone(ended)| {
        let Some((group, incarnation)) = rest.split_first_chunk::<4>() else { return false };
        let (Some(group), Ok(incarnation)) =
            (GroupId::new(i32::from_be_bytes(*group)), incarnation.try_into())
        else {
            return false;
        };
        stored.tombstones.insert((group, Incarnation(u64::from_be_bytes(incarnation))), ended);
        true
    })?;
    each(read, prefix::PEERS, "a peer's store id", |rest, met: Met| {
        let Ok(node) = rest.try_into() else { return false };
        stored.peers.insert(NodeId(u32::from_be_bytes(node)), met);
        true
    })?;
    each(read, prefix::UNERASED, "the record of a deleted replica", |rest, group: GroupId| {
        let Ok(local) = rest.try_into() else { return false };
        stored.unerased.insert(Local(u32::from_be_bytes(local)), group);
        true
    })?;
    each(read, prefix::PURGES, "the approval of a purge", |rest, not_before: u64| {
        let group = rest.try_into().ok().map(i32::from_be_bytes).and_then(GroupId::new);
        stored.approved_purges.extend(group.map(|it| (it, not_before)));
        group.is_some()
    })?;
    Ok((records, stored))
}

/// Decodes all records under a prefix; `take` says whether the rest of the key was well-formed.
pub(super) fn each<T: DeserializeOwned>(
    read: &dyn Read,
    prefix: Prefix,
    what: &str,
    mut take: impl FnMut(&[u8], T) -> bool,
) -> Result<(), MetaError> {
    let (begin, end) = prefix.range();
    let mut result = Ok(());
    read.scan(Space::Meta, &begin..&end, &mut |key, value| {
        let decoded = record::decode(key, &value).and_then(|record| {
            let rest = prefix.strip(key).unwrap_or_default();
            if take(rest, record) { Ok(()) } else { Err(RecordError::Content) }
        });
        match decoded {
            Ok(()) => ControlFlow::Continue(()),
            Err(source) => {
                result = Err(MetaError::Damaged { what: what.to_owned(), source });
                ControlFlow::Break(())
            }
        }
    })?;
    result
}

/// Hash of one group's term and vote. The digest of a store is the wrapping sum over its groups, so
/// a round updates it without visiting the others.
pub(crate) fn fingerprint(local: Local, incarnation: Incarnation, hard: HardState) -> u64 {
    let vote = hard.vote.map_or(0, |node| u64::from(node.0) + 1);
    let HardState { term, vote: _, held } = hard;
    hash(&[u64::from(local.0), incarnation.0, term.0, vote, held.term.0, held.index.0])
}

pub(super) fn hash(words: &[u64]) -> u64 {
    words.iter().fold(0x9e37_79b9_7f4a_7c15, |hash, word| mix(hash ^ word))
}

/// The finaliser of splitmix64: every input bit reaches every output bit.
fn mix(mut word: u64) -> u64 {
    word = (word ^ (word >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    word = (word ^ (word >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    (word ^ (word >> 31)).wrapping_add(0x9e37_79b9_7f4a_7c15)
}

#[cfg(test)]
mod tests {
    use super::{HardState, Incarnation, Local, fingerprint};
    use roadstead_spec::{NodeId, Term};

    /// Goal: witnesses on disks hold sums of these, so with another function no node would start.
    #[test]
    fn the_fingerprint_is_part_of_the_format() {
        let hard = HardState::new(Term(3), Some(NodeId(4)));
        assert_eq!(fingerprint(Local(1), Incarnation(2), hard), 0x5b_d685_aeac_e317);
    }

    #[test]
    fn two_replicas_never_share_a_number() {
        use super::*;
        use roadstead_env::engine::{Durability, Engine};
        let engine = crate::memory::MemoryEngine::new();
        let record = GroupRecord {
            local: Local(7),
            group: GroupId::DEFAULT,
            generation: 0,
            incarnation: Incarnation(1),
            service: String::new(),
            protocol: crate::Protocol::Raft,
            members: Vec::new(),
            genesis: String::new(),
        };
        let store = |at| {
            let mut batch = Batch::default();
            put_last_local(&mut batch, Local(0)).unwrap();
            put_boots(&mut batch, &Boots::default()).unwrap();
            put(&mut batch, record_key(Local(at)), &record).unwrap();
            engine.commit(batch, Durability::Synced).unwrap();
            get_registry(&engine).map(|(_, stored)| stored.last_local)
        };
        assert_eq!(store(7).unwrap(), 7);
        assert!(matches!(store(8), Err(MetaError::Damaged { .. })));
    }

    #[test]
    fn the_keys_are_part_of_the_format() {
        use super::*;
        let node = [identity_key(), mark_key(), boots_key(), addresses_key(), last_local_key()];
        assert_eq!(
            node,
            ["\x01identity", "\x01mark", "\x01lives", "\x01addresses", "\x01last-local"]
        );
        assert_eq!(watermarks_key(), "\x01watermarks");
        assert_eq!(catalog_key(), "\x01catalog");
        assert_eq!(members_key(Local(2)), "\x07\0\0\0\x02members");
    }
}
