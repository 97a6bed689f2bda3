//! What counts against a tenant's quota.
//!
//! The charge depends on the stored records alone, which only log entries change. So all members
//! reject the same commands, and these rules are part of the stored format.

use super::Kv;
use crate::{
    error::{Failure, KvError},
    export::Record,
    index::Span,
    message::{Alarm, LeaseRequest, PutRequest, Request, RequestOp, TxnRequest},
    users::Users,
};
use roadstead_base::state_machine::StateWrite;

/// The charge for a lease, and for each revision of a key in addition to its key and value. Without
/// it, tiny keys could take many times the quota in memory and on disk.
const RECORD_BYTES: u64 = 64;

/// The quota applies to the whole group, so its alarm names no member.
pub(super) const ALARM: Alarm = Alarm::NoSpace(0);

/// The charge for a stored record of a backup.
pub fn charge_of_record(key: &[u8], value: &[u8]) -> u64 {
    match Record::decode(key, value) {
        Ok(Record::Change { kv, .. }) => RECORD_BYTES + (kv.key.len() + kv.value.len()) as u64,
        Ok(Record::Lease { .. }) => RECORD_BYTES,
        Ok(Record::Users(users)) => charge_of_users(&users),
        _ => 0,
    }
}

/// The charge for the users and roles of a backup.
pub fn charge_of_users(users: &Users) -> u64 {
    crate::codec::size(users) as u64
}

impl Kv {
    pub(super) fn charged_bytes(&self) -> u64 {
        let records = self.index.revisions() + self.leases.len();
        self.index.bytes() + records * RECORD_BYTES + self.auth.stored_bytes()
    }

    /// The part of that charge which compacting all old revisions would free.
    pub(super) const fn charged_history_bytes(&self) -> u64 {
        let (records, bytes) = self.index.old_revisions();
        bytes + records * RECORD_BYTES
    }

    /// Rejects a request that could exceed the quota, and raises the alarm. Source: etcd's
    /// `quotaAlarmer`.
    pub(super) fn enforce_quota(
        &mut self,
        quota: Option<u64>,
        request: &Request<&[u8]>,
        state: &mut dyn StateWrite,
    ) -> Result<(), Failure> {
        if quota.is_none_or(|it| self.growth(request) <= it.saturating_sub(self.charged_bytes())) {
            return Ok(());
        }
        self.alarms.set(ALARM, true, state)?;
        Err(KvError::NoSpace.into())
    }

    /// Tombstones are not counted in advance: a full tenant must be able to delete its keys.
    fn growth(&self, request: &Request<&[u8]>) -> u64 {
        match request {
            Request::Put(put) => self.growth_of_put(put),
            Request::Txn(txn) => self.growth_of_txn(txn),
            Request::Lease(LeaseRequest::Grant { .. }) => RECORD_BYTES,
            Request::Auth(request) => self.auth.growth(request) as u64,
            _ => 0,
        }
    }

    fn growth_of_put(&self, put: &PutRequest<&[u8]>) -> u64 {
        // With `ignore_value`, a short request stores the old value again.
        let value = if put.ignore_value {
            let sizes = self.index.sizes_at(Span::new(put.key, &[]), self.current);
            sizes.flatten().map(|it| u64::from(it.value)).sum()
        } else {
            put.value.len() as u64
        };
        RECORD_BYTES + put.key.len() as u64 + value
    }

    /// As in etcd, the larger branch counts.
    fn growth_of_txn(&self, txn: &TxnRequest<&[u8]>) -> u64 {
        let growth = |operation: &RequestOp<&[u8]>| match operation {
            RequestOp::Put(put) => self.growth_of_put(put),
            RequestOp::Txn(txn) => self.growth_of_txn(txn),
            RequestOp::Range(_) | RequestOp::DeleteRange(_) => 0,
        };
        u64::max(txn.success.iter().map(growth).sum(), txn.failure.iter().map(growth).sum())
    }
}
