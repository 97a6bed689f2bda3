//! A tenant's keys, leases and users at one point, without their history. Only the keys are in
//! memory, and the values in a temporary file.

use super::{Point, folder::Records};
use crate::{
    Error, Export, damaged,
    file::{Header, Provenance, Record, Writer, split_item},
    spool::Spool,
};
use bytes::Bytes;
use roadstead_env::fs::OpenFile;
use roadstead_kv::{
    Asker, DeleteRangeRequest, LeaseRequest, PutRequest, Request, RequestLimits, RequestOp,
    TXN_OPS_MAX, TxnRequest, export,
    journal::{Entry, is_journaled},
    restore,
    tenant::charge_of_record,
};
use roadstead_spec::archive::{Content, Goal, Mark, Object};
use sha2::{Digest, Sha256};
use std::{
    collections::{BTreeMap, BTreeSet},
    io::{self, BufWriter, Write},
};

/// The bytes of one transaction that restores keys, unless a single value is larger.
const TXN_BYTES: usize = 512 << 10;
/// The temporary file is written and read in blocks of this size.
const BLOCK_BYTES: usize = 256 << 10;

/// A tenant at one point.
#[derive(Debug)]
pub struct State {
    /// Its revision.
    pub revision: i64,
    /// See [`is_selected`].
    prefixes: Vec<String>,
    saved: Option<(Header, Option<Provenance>)>,
    /// The stored records of leases and users.
    records: BTreeMap<Bytes, Bytes>,
    /// Where the stored key and value of each key's last change are in `values`.
    keys: BTreeMap<Box<[u8]>, Slot>,
    values: BufWriter<Spool>,
    length: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Slot {
    offset: u64,
    key: u32,
    value: u32,
}

impl Slot {
    const fn end(self) -> u64 {
        self.offset + self.key as u64 + self.value as u64
    }

    /// Its key and value, in a block of the file that begins at `start`.
    fn within(self, block: &Bytes, start: u64) -> (Bytes, Bytes) {
        let mut value = block.slice((self.offset - start) as usize..(self.end() - start) as usize);
        (value.split_to(self.key as usize), value)
    }
}

/// What a restore would do to a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Difference {
    /// It comes back.
    Create,
    /// It gets another value or lease.
    Update,
    /// It did not exist then.
    Delete,
}

/// A command that restores keys in a tenant that stays open.
#[derive(Debug)]
pub struct Restoration(pub Bytes);

/// Without prefixes, every key is.
pub(super) fn is_selected(key: &[u8], prefixes: &[String]) -> bool {
    prefixes.is_empty() || prefixes.iter().any(|it| key.starts_with(it.as_bytes()))
}

pub(super) fn undecodable<E>(_: E) -> Error {
    damaged("a key-value record cannot be decoded")
}

/// Visits the stored keys and values of an object, and returns its group.
pub(super) fn scan(
    records: &mut Records,
    mut visit: impl FnMut(&[u8], &[u8]) -> Result<(), Error>,
) -> Result<(Header, Option<Provenance>), Error> {
    let (mut header, mut provenance, mut is_whole) = (None, None, false);
    while let Some(record) = records.record()? {
        match record {
            Record::Provenance(it) => provenance = Some(it),
            Record::Group(it) => header = Some(it),
            Record::Whole(_) => is_whole = true,
            Record::Items(mut items) => {
                while !items.is_empty() {
                    let (key, value) = split_item(&mut items).ok_or(()).map_err(undecodable)?;
                    visit(&key, &value)?;
                }
            }
            _ => {}
        }
    }
    Ok((header.filter(|_| is_whole).ok_or(Error::Cut)?, provenance))
}

impl Point {
    /// Reads and checks all objects of a tenant's point, and keeps the keys that have one of the prefixes.
    pub fn state(&self, prefixes: &[String]) -> Result<State, Error> {
        let mut state = State::new(self.folder.0.temporary()?, prefixes);
        let last = self.path.last().map(|it| it.0);
        self.folder.read(&self.path, |object, records| {
            let saved = match object.content {
                Content::Changes { from } => state.apply(
                    records,
                    from,
                    object,
                    self.goal.filter(|_| Some(*object) == last),
                )?,
                _ => scan(records, |key, value| state.add(key, value))?,
            };
            let is_base = !matches!(object.content, Content::Changes { .. });
            if saved.0.applied != object.applied
                || (is_base && object.to.entry > 0 && state.revision != object.to.revision)
            {
                return Err(damaged("its content does not match its name"));
            }
            let service =
                state.saved.take().map_or_else(|| saved.0.service.clone(), |it| it.0.service);
            state.saved = Some((Header { service, ..saved.0 }, saved.1));
            Ok(())
        })?;
        state.values.flush()?;
        Ok(state)
    }
}

impl State {
    fn new(values: Spool, prefixes: &[String]) -> Self {
        let (prefixes, values) = (prefixes.to_vec(), BufWriter::with_capacity(BLOCK_BYTES, values));
        let (saved, records, keys, length) = Default::default();
        Self { revision: 1, prefixes, saved, records, keys, values, length }
    }

    /// The present state of a tenant.
    pub fn of_export(export: Export, prefixes: &[String]) -> Result<Self, Error> {
        let mut state = Self::new(Spool::create(None)?, prefixes);
        let scanned =
            export.scan(&mut |key, value| state.add(key, value).map_err(io::Error::other));
        scanned?.map_err(Error::Unfit)?;
        state.values.flush()?;
        Ok(state)
    }

    /// Takes a record of a base, or an item of changes.
    fn add(&mut self, key: &[u8], value: &[u8]) -> Result<(), Error> {
        match export::Record::decode(key, value).map_err(undecodable)? {
            export::Record::Change { kv, is_deletion, .. } => {
                self.revision = self.revision.max(kv.mod_revision);
                if is_deletion {
                    self.keys.remove(kv.key);
                } else if is_selected(kv.key, &self.prefixes) {
                    let slot = Slot {
                        offset: self.length,
                        key: key.len() as u32,
                        value: value.len() as u32,
                    };
                    self.values.write_all(key)?;
                    self.values.write_all(value)?;
                    self.length += (key.len() + value.len()) as u64;
                    self.keys.insert(kv.key.into(), slot);
                }
            }
            export::Record::Revision(revision) => self.revision = self.revision.max(revision),
            // Without the index of its last renewal, so that every path leads to the same bytes.
            export::Record::Lease { id, ttl } => self.records.extend([restore::lease(id, ttl)]),
            _ if is_journaled(key) => {
                self.records.insert(Bytes::copy_from_slice(key), Bytes::copy_from_slice(value));
            }
            _ => {}
        }
        Ok(())
    }

    /// Applies changes up to a goal. All entries of the journal come before the items.
    fn apply(
        &mut self,
        records: &mut Records,
        from: Mark,
        object: &Object,
        goal: Option<Goal>,
    ) -> Result<(Header, Option<Provenance>), Error> {
        let mut last = if let Some(Goal::Revision(revision)) = goal { revision } else { i64::MAX };
        let (mut reached, mut is_cut) =
            (Mark { entry: from.entry.saturating_sub(1), ..from }, false);
        let saved = scan(records, |key, value| {
            if let Some((number, entry)) = Entry::decode(key, value).map_err(undecodable)? {
                reached.entry += u64::from(number == reached.entry + 1);
                is_cut |= entry.revision > last;
                if !is_cut && matches!(goal, Some(Goal::Time(time)) if entry.time >= time) {
                    (is_cut, last) = (true, entry.revision);
                }
                for (key, value) in
                    entry.records.into_iter().filter(|_| !is_cut && number > from.entry)
                {
                    match value {
                        Some(value) => self.add(&key, &value)?,
                        // The end of a lease may be what makes the next revision.
                        None if entry.revision == last => {}
                        None => drop(self.records.remove(&key)),
                    }
                }
            } else if let export::Record::Change { kv, .. } =
                export::Record::decode(key, value).map_err(undecodable)?
            {
                reached.revision += i64::from(kv.mod_revision == reached.revision + 1);
                if kv.mod_revision <= last {
                    self.add(key, value)?;
                }
            }
            Ok(())
        })?;
        if (reached.entry, reached.revision) != (object.to.entry, object.to.revision) {
            return Err(damaged("it lacks changes that its name promises"));
        }
        Ok(saved)
    }

    /// The number of keys.
    pub fn keys(&self) -> usize {
        self.keys.len()
    }

    fn block(&self, start: u64, end: u64) -> io::Result<Bytes> {
        let mut bytes = vec![0; (end - start) as usize];
        self.values.get_ref().read_exact_at(&mut bytes, start).map(|()| bytes.into())
    }

    fn stored(&self, slot: Slot) -> io::Result<(Bytes, Bytes)> {
        Ok(slot.within(&self.block(slot.offset, slot.end())?, slot.offset))
    }

    /// A key's value and lease.
    fn get(&self, key: &[u8]) -> Result<Option<(Bytes, i64)>, Error> {
        let Some(slot) = self.keys.get(key) else { return Ok(None) };
        let (key, value) = self.stored(*slot)?;
        match export::Record::decode(&key, &value) {
            Ok(export::Record::Change { kv, .. }) => {
                Ok(Some((value.slice_ref(kv.value), kv.lease)))
            }
            _ => Err(undecodable(())),
        }
    }

    /// Visits what a group with this state stores, in ascending order.
    pub(crate) fn visit(
        &self,
        mut visit: impl FnMut(Bytes, Bytes) -> Result<(), Error>,
    ) -> Result<(), Error> {
        let mut records = self.records.clone();
        if self.revision > 1 {
            records.extend(restore::compacted_at(self.revision));
        }
        records.into_iter().try_for_each(|(key, value)| visit(key, value))?;
        // The file has the items in the order of their revisions.
        let mut slots = Vec::from_iter(self.keys.values().copied());
        slots.sort_unstable();
        let mut slots = &slots[..];
        while let Some(first) = slots.first() {
            // Adjacent slots only, or a few live values would keep many blocks of dead ones in memory.
            let adjacent = slots.array_windows().take_while(|[slot, next]| {
                slot.end() == next.offset && next.end() - first.offset <= BLOCK_BYTES as u64
            });
            let (run, rest) = slots.split_at(1 + adjacent.count());
            let block = self.block(first.offset, run[run.len() - 1].end())?;
            for (key, value) in run.iter().map(|it| it.within(&block, first.offset)) {
                visit(key, value)?;
            }
            slots = rest;
        }
        Ok(())
    }

    /// Equal for equal states, whatever objects they were read from.
    pub fn digest(&self) -> Result<[u8; 32], Error> {
        let mut hash = Sha256::new();
        self.visit(|key, value| {
            for part in [key, value] {
                hash.update(part.len().to_be_bytes());
                hash.update(part);
            }
            Ok(())
        })?;
        Ok(hash.finalize().into())
    }

    pub(crate) fn saved(&self) -> Result<(Header, Option<Provenance>), Error> {
        self.saved.clone().ok_or(Error::Cut)
    }

    pub(super) fn write_to(&self, to: &mut Writer<impl Write>) -> Result<(), Error> {
        let (header, provenance) = self.saved()?;
        provenance.into_iter().try_for_each(|it| to.record(&Record::Provenance(it)))?;
        to.record(&Record::Group(header))?;
        self.visit(|key, value| Ok(to.item(&key, &value)?))?;
        Ok(to.end_group().map(drop)?)
    }

    /// The keys in which the `present` state differs from this one, in ascending order.
    pub fn differences<'a>(
        &'a self,
        present: &'a Self,
    ) -> Result<Vec<(&'a [u8], Difference)>, Error> {
        let mut differences = Vec::new();
        for key in BTreeSet::from_iter(self.keys.keys().chain(present.keys.keys())) {
            let difference = match (self.keys.contains_key(key), present.keys.contains_key(key)) {
                (true, false) => Difference::Create,
                (false, _) => Difference::Delete,
                _ if self.get(key)? != present.get(key)? => Difference::Update,
                _ => continue,
            };
            differences.push((&**key, difference));
        }
        Ok(differences)
    }

    /// What writing these keys adds to a tenant's usage.
    pub fn charge(&self, differences: &[(&[u8], Difference)]) -> Result<u64, Error> {
        let slots = differences.iter().filter_map(|it| self.keys.get(it.0));
        let stored = slots.map(|slot| self.stored(*slot));
        Ok(stored.map(|it| it.map(|it| charge_of_record(&it.0, &it.1))).sum::<io::Result<_>>()?)
    }

    /// Whether its leases, and whether its users, differ from those of another state.
    pub fn has_other_leases_and_users(&self, other: &Self) -> (bool, bool) {
        let users = |it: &Self| {
            it.records.iter().find_map(|(key, value)| match export::Record::decode(key, value) {
                Ok(export::Record::Users(users)) => Some(roadstead_kv::accounts(*users)),
                _ => None,
            })
        };
        let users =
            |it| users(it).map(|it| (it.is_enabled, it.users, it.roles)).unwrap_or_default();
        (self.leases() != other.leases(), users(self) != users(other))
    }

    fn leases(&self) -> BTreeMap<i64, i64> {
        let lease = |(key, value): (&Bytes, &Bytes)| match export::Record::decode(key, value) {
            Ok(export::Record::Lease { id, ttl }) => Some((id, ttl)),
            _ => None,
        };
        self.records.iter().filter_map(lease).collect()
    }

    /// The commands that give these keys their values of this state, and grant their leases again.
    /// Deletions come first, since they may make room in the quota.
    pub fn restorations<'a>(
        &'a self,
        differences: &'a [(&'a [u8], Difference)],
    ) -> impl Iterator<Item = Result<Restoration, Error>> + 'a {
        let deletions = differences.iter().filter(|it| it.1 == Difference::Delete);
        let others = differences.iter().filter(|it| it.1 != Difference::Delete);
        let (mut keys, mut leases) =
            (deletions.chain(others).map(|it| it.0).peekable(), self.leases());
        let mut next = move || -> Result<Option<Request>, Error> {
            let (mut success, mut bytes) = (Vec::new(), 0);
            while let Some(key) = keys.peek().map(|it| Bytes::copy_from_slice(it)) {
                let stored = self.get(&key)?;
                bytes += key.len() + stored.as_ref().map_or(0, |it| it.0.len());
                let grant = stored.as_ref().and_then(|it| Some((it.1, *leases.get(&it.1)?)));
                let is_full = success.len() == TXN_OPS_MAX || bytes > TXN_BYTES;
                if !success.is_empty() && (is_full || grant.is_some()) {
                    break;
                } else if let Some((id, ttl)) = grant {
                    leases.remove(&id);
                    return Ok(Some(Request::Lease(LeaseRequest::Grant { id, ttl })));
                }
                keys.next();
                success.push(match stored {
                    Some((value, lease)) => {
                        RequestOp::Put(PutRequest { lease, ..PutRequest::new(key, value) })
                    }
                    None => RequestOp::DeleteRange(DeleteRangeRequest::key(key)),
                });
            }
            Ok((!success.is_empty())
                .then(|| Request::Txn(TxnRequest { success, ..TxnRequest::default() })))
        };
        // The tenant has held each value before, under whatever limits its nodes had then.
        let limits =
            RequestLimits::default().with_request_bytes(RequestLimits::REQUEST_BYTES_MAX as u64);
        std::iter::from_fn(move || next().transpose()).map(move |request| {
            let command = limits.unwrap_or_default().command(&request?, Some(&Asker::Node));
            command.map(Restoration).map_err(|error| Error::Unfit(error.to_string()))
        })
    }
}
