//! Leases as in etcd: keys attached to a lease are deleted unless it is renewed within its TTL.
//!
//! The leases, their keys and the log index of each one's last renewal are replicated. Time is not,
//! so no command reads a clock. Each member measures the time since a lease's last renewal, and the
//! leader proposes to expire those past their TTL. The proposal names the renewal that the leader
//! saw, and has no effect if a later one precedes it in the log. So no lease expires early, even
//! across leader changes. The rules are in [`roadstead_spec::lease`].
//!
//! Releases up to 0.4 let a group *borrow* another's lease. Their logs still apply, and such a lease
//! expires like any other.

use crate::{
    bounds::{COMMAND_KEYS_MAX, LEASE_TTL_MAX, LEASE_TTL_MIN},
    encoding,
    error::{Failure, KvError, corrupt},
    message::{LeaseRequest, LeaseResponse, Request},
    users::Asker,
};
use bytes::Bytes;
use roadstead_base::state_machine::{StateMachineError, StateRead, StateWrite, Timed};
use roadstead_env::batch_size;
use roadstead_spec::lease::{self, Timer};
use serde::{Deserialize, Serialize};
use std::{
    collections::{BTreeMap, BTreeSet},
    ops::ControlFlow,
    time::Duration,
};

/// What begins the keys of leases' records; they sort before all items.
const RECORDS: &[u8] = b"\0lease";
/// Where their space begins: the key without an id holds the provenance of the users.
const RECORDS_START: &[u8] = b"\0lease\0";
/// Where it ends.
const RECORDS_END: &[u8] = b"\0leasf";
/// The same for the lenders of borrowed leases.
pub(super) const LENDERS: &[u8] = b"\0lender";
const LENDERS_END: &[u8] = b"\0lendes";

/// Keys that one proposal deletes at most, if it ends more than one lease.
const EXPIRED_KEYS_MAX: usize = 1_000;
/// Proposals at one reading of the clock. Writes of clients wait behind them.
const PROPOSALS_MAX: usize = 10;

/// A lease's record in the store.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Record {
    ttl: i64,
    /// Index of the command that granted or renewed it last.
    renewed: u64,
}

#[derive(Debug)]
struct Lease {
    record: Record,
    keys: BTreeSet<Box<[u8]>>,
    timer: Timer,
}

impl Lease {
    fn ttl_ms(&self) -> u64 {
        (self.record.ttl as u64).saturating_mul(1_000)
    }
}

/// All leases of a group.
#[derive(Debug, Default)]
pub(super) struct Leases {
    all: BTreeMap<i64, Lease>,
    /// The group that each borrowed one belongs to.
    lenders: BTreeMap<i64, i32>,
    /// The lease of each key that has one.
    of_key: BTreeMap<Box<[u8]>, i64>,
    /// This member's clock, in milliseconds.
    now: u64,
    /// When the timer of each one is due.
    due: BTreeSet<(u64, i64)>,
    /// Whether renewals may have been impossible since the last reading of the clock.
    had_outage: bool,
}

impl Leases {
    /// What the store says; keys are attached as their items are read.
    pub(super) fn load(state: &dyn StateRead) -> Result<Self, StateMachineError> {
        let mut leases = Self::default();
        state.scan(RECORDS_START..RECORDS_END, &mut |key, value| {
            let id = key.strip_prefix(RECORDS).and_then(|id| id.try_into().ok());
            let record = postcard::from_bytes::<Record>(&value).ok();
            let (Some(id), Some(record)) = (id.map(i64::from_be_bytes), record) else {
                return Err(corrupt(format_args!("the lease {key:02x?} cannot be read")));
            };
            leases.insert(id, record);
            Ok(ControlFlow::Continue(()))
        })?;
        state.scan(LENDERS..LENDERS_END, &mut |key, value| {
            let id = key.strip_prefix(LENDERS).and_then(|id| id.try_into().ok());
            let (Some(id), Ok(lender)) = (id, value[..].try_into()) else {
                return Err(corrupt(format_args!(
                    "the record {key:02x?} of a lease granted by another group cannot be decoded"
                )));
            };
            leases.lenders.insert(i64::from_be_bytes(id), i32::from_be_bytes(lender));
            Ok(ControlFlow::Continue(()))
        })?;
        Ok(leases)
    }

    fn insert(&mut self, id: i64, record: Record) {
        self.all.insert(id, Lease { record, keys: BTreeSet::new(), timer: Timer::Renewed });
        self.due.insert((Timer::Renewed.due(), id));
    }

    /// Whether a lease can be granted.
    pub(super) fn check_grant(&self, id: i64, ttl: i64) -> Result<(), KvError> {
        if ttl > LEASE_TTL_MAX {
            return Err(KvError::LeaseTtlTooLarge);
        }
        if id == 0 || self.all.contains_key(&id) { Err(KvError::LeaseExists) } else { Ok(()) }
    }

    pub(super) fn grant(
        &mut self,
        (id, ttl): (i64, i64),
        renewed: u64,
        state: &mut dyn StateWrite,
    ) -> Result<i64, Failure> {
        self.check_grant(id, ttl)?;
        let record = Record { ttl: ttl.max(LEASE_TTL_MIN), renewed };
        store(state, id, record)?;
        self.insert(id, record);
        Ok(record.ttl)
    }

    /// Marks a lease that is here as one of another group.
    pub(super) fn set_lender(&mut self, id: i64, lender: i32, state: &mut dyn StateWrite) {
        state.put(lender_key(id), Bytes::copy_from_slice(&lender.to_be_bytes()));
        self.lenders.insert(id, lender);
    }

    /// The time to live that begins anew; `None` if there is no such lease.
    pub(super) fn renew(
        &mut self,
        id: i64,
        renewed: u64,
        state: &mut dyn StateWrite,
    ) -> Result<Option<i64>, StateMachineError> {
        let Some(lease) = self.all.get_mut(&id) else { return Ok(None) };
        lease.record.renewed = renewed;
        store(state, id, lease.record)?;
        self.due.remove(&(lease.timer.due(), id));
        lease.timer = Timer::Renewed;
        self.due.insert((lease.timer.due(), id));
        Ok(Some(lease.record.ttl))
    }

    /// Takes a lease out; its keys are to be deleted.
    pub(super) fn remove(&mut self, id: i64, state: &mut dyn StateWrite) -> Option<Vec<Box<[u8]>>> {
        let lease = self.all.remove(&id)?;
        self.due.remove(&(lease.timer.due(), id));
        state.delete(record_key(id));
        if self.lenders.remove(&id).is_some() {
            state.delete(lender_key(id));
        }
        Some(lease.keys.into_iter().collect())
    }

    /// Whether a proposal that names this renewal ends the lease.
    pub(super) fn expires(&self, id: i64, index: u64) -> bool {
        self.all.get(&id).is_some_and(|lease| lease::expires(index, lease.record.renewed))
    }

    /// Whether a key can be attached: there is such a lease, and it does not hold more than one
    /// command may delete.
    pub(super) fn check(&self, id: i64) -> Result<(), KvError> {
        match self.all.get(&id) {
            None => Err(KvError::LeaseNotFound),
            Some(lease) if lease.keys.len() as u64 >= COMMAND_KEYS_MAX => Err(KvError::TooManyKeys),
            Some(_) => Ok(()),
        }
    }

    /// A key was put with a lease; 0: without one.
    pub(super) fn attach(&mut self, key: &[u8], id: i64) {
        if self.of_key.get(key).is_some_and(|before| *before == id) {
            return;
        }
        self.detach(key);
        if let Some(lease) = self.all.get_mut(&id) {
            lease.keys.insert(key.into());
            self.of_key.insert(key.into(), id);
        }
    }

    /// A key was deleted.
    pub(super) fn detach(&mut self, key: &[u8]) {
        if !self.of_key.is_empty()
            && let Some(id) = self.of_key.remove(key)
            && let Some(lease) = self.all.get_mut(&id)
        {
            lease.keys.remove(key);
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.all.is_empty()
    }

    pub(super) fn len(&self) -> u64 {
        self.all.len() as u64
    }

    /// The number of leases and of their keys.
    pub(super) fn items(&self) -> usize {
        self.all.len() + self.of_key.len()
    }

    /// Gives every lease its whole TTL again.
    pub(super) fn restart_timers(&mut self) {
        self.all.values_mut().for_each(|lease| lease.timer = Timer::Renewed);
        self.due = self.all.keys().map(|id| (Timer::Renewed.due(), *id)).collect();
    }

    pub(super) fn leader_changed(&mut self) {
        self.had_outage = true;
    }

    pub(super) fn is_borrowed(&self, id: i64) -> bool {
        self.lenders.contains_key(&id)
    }

    /// Time has passed on this member; the commands that end what has expired.
    pub(super) fn time_passed(&mut self, elapsed: Duration) -> Vec<Bytes> {
        self.now = self.now.saturating_add(elapsed.as_millis() as u64);
        if std::mem::take(&mut self.had_outage) {
            let extend = |(id, lease): (&i64, &mut Lease)| {
                lease.timer = lease.timer.extended(self.now, lease.ttl_ms());
                (lease.timer.due(), *id)
            };
            self.due = self.all.iter_mut().map(extend).collect();
        }
        let mut commands = Vec::new();
        let (mut expired, mut keys) = (Vec::new(), 0);
        while commands.len() < PROPOSALS_MAX
            && let Some(&(_, id)) = self.due.first().filter(|(due, _)| *due <= self.now)
        {
            self.due.pop_first();
            let Some(lease) = self.all.get_mut(&id) else { continue };
            let is_over = lease.timer.tick(self.now, lease.ttl_ms());
            self.due.insert((lease.timer.due(), id));
            if !is_over {
                continue;
            }
            if keys + lease.keys.len() > batch_size(1, EXPIRED_KEYS_MAX) && !expired.is_empty() {
                commands.push(expire(&mut expired));
                keys = 0;
            }
            keys += lease.keys.len() + 1;
            expired.push((id, lease.record.renewed));
        }
        if !expired.is_empty() {
            commands.push(expire(&mut expired));
        }
        commands
    }

    /// What this member knows of a lease.
    pub(super) fn get(&self, id: i64, keys: bool) -> LeaseResponse {
        let Some(lease) = self.all.get(&id) else { return LeaseResponse::default() };
        LeaseResponse {
            ttl: lease.record.ttl,
            remaining: (lease.timer.remaining(self.now, lease.ttl_ms()) / 1_000) as i64,
            keys: lease
                .keys
                .iter()
                .filter(|_| keys)
                .map(|key| Bytes::copy_from_slice(key))
                .collect(),
            ..LeaseResponse::default()
        }
    }

    /// The keys of a lease.
    pub(super) fn keys(&self, id: i64) -> Option<&BTreeSet<Box<[u8]>>> {
        self.all.get(&id).map(|lease| &lease.keys)
    }

    pub(super) fn ids(&self) -> Vec<i64> {
        self.all.keys().copied().collect()
    }
}

pub(super) fn timed() -> Timed {
    let expiries = |command: &[u8]| match encoding::decode_request(command) {
        Ok((_, Request::Lease(LeaseRequest::Expire { leases }))) => leases,
        _ => Vec::new(),
    };
    Timed { expiries, expire: |mut leases| expire(&mut leases), ..Timed::default() }
}

fn expire(leases: &mut Vec<(i64, u64)>) -> Bytes {
    Request::<Bytes>::Lease(LeaseRequest::Expire { leases: std::mem::take(leases) })
        .encode_for(&Asker::Node)
}

/// The record of a lease that no command of this log has granted.
pub(super) fn stored(id: i64, ttl: i64) -> (Bytes, Bytes) {
    let record = Record { ttl: ttl.clamp(LEASE_TTL_MIN, LEASE_TTL_MAX), renewed: 0 };
    (record_key(id), postcard::to_allocvec(&record).unwrap_or_default().into())
}

/// The id and TTL of a lease; `None` if this is another record.
pub(super) fn decode(key: &[u8], value: &[u8]) -> Result<Option<(i64, i64)>, crate::Malformed> {
    let Some(Ok(id)) = key.strip_prefix(RECORDS).map(TryInto::try_into) else { return Ok(None) };
    crate::codec::whole(value).map(|it: Record| Some((i64::from_be_bytes(id), it.ttl)))
}

pub(super) fn is_record(key: &[u8]) -> bool {
    key.len() == RECORDS.len() + size_of::<i64>() && key.starts_with(RECORDS)
}

fn record_key(id: i64) -> Bytes {
    [RECORDS, &id.to_be_bytes()].concat().into()
}

fn lender_key(id: i64) -> Bytes {
    [LENDERS, &id.to_be_bytes()].concat().into()
}

fn store(state: &mut dyn StateWrite, id: i64, record: Record) -> Result<(), StateMachineError> {
    let bytes = postcard::to_allocvec(&record)
        .map_err(|error| corrupt(format_args!("a lease cannot be encoded: {error}")))?;
    state.put(record_key(id), bytes.into());
    Ok(())
}
