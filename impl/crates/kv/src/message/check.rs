//! Validates a request before any state is read. Source: etcd's
//! `server/etcdserver/api/v3rpc/key.go`; the order of the checks decides which of several errors a
//! client gets.

use super::request::{
    DeleteRangeRequest, PutRequest, RangeRequest, Request, RequestOp, TxnRequest,
};
use crate::{bounds::TXN_OPS_MAX, error::KvError};
use std::collections::{BTreeMap, BTreeSet};

impl<B: AsRef<[u8]>> Request<B> {
    /// Checks that the request is well-formed. Call this before proposing to keep invalid requests
    /// out of the log. The state machine always repeats the check.
    pub fn check(&self) -> Result<(), KvError> {
        self.check_within(TXN_OPS_MAX)
    }

    /// The same with another limit on the operations of a transaction.
    pub(crate) fn check_within(&self, ops_max: usize) -> Result<(), KvError> {
        match self {
            Self::Range(request) => range(request),
            Self::Put(request) => put(request),
            Self::DeleteRange(request) => delete_range(request),
            Self::Txn(request) => txn(request, ops_max),
            Self::Changes(request) => key(&request.key),
            Self::Lease(_)
            | Self::Auth(_)
            | Self::Compact(_)
            | Self::Sweep
            | Self::HashKv(_)
            | Self::Export(_)
            | Self::Alarm(_)
            | Self::Import(_) => Ok(()),
        }
    }
}

fn range<B: AsRef<[u8]>>(request: &RangeRequest<B>) -> Result<(), KvError> {
    key(&request.key)
}

fn put<B: AsRef<[u8]>>(request: &PutRequest<B>) -> Result<(), KvError> {
    key(&request.key)?;
    if request.ignore_value && !request.value.as_ref().is_empty() {
        return Err(KvError::ValueProvided);
    }
    if request.ignore_lease && request.lease != 0 {
        return Err(KvError::LeaseProvided);
    }
    Ok(())
}

fn delete_range<B: AsRef<[u8]>>(request: &DeleteRangeRequest<B>) -> Result<(), KvError> {
    key(&request.key)
}

fn txn<B: AsRef<[u8]>>(request: &TxnRequest<B>, ops_max: usize) -> Result<(), KvError> {
    operations(request, ops_max)?;
    for branch in [&request.success, &request.failure] {
        // A lone put collides with nothing.
        if !matches!(branch[..], [RequestOp::Put(_)]) {
            Touched::by(branch)?;
        }
    }
    Ok(())
}

fn key<B: AsRef<[u8]>>(key: &B) -> Result<(), KvError> {
    if key.as_ref().is_empty() { Err(KvError::EmptyKey) } else { Ok(()) }
}

fn operations<B: AsRef<[u8]>>(request: &TxnRequest<B>, ops_max: usize) -> Result<(), KvError> {
    let used = request.compare.len().max(request.success.len()).max(request.failure.len());
    let left = ops_max.checked_sub(used).ok_or(KvError::TooManyOps)?;
    request.compare.iter().try_for_each(|compare| key(&compare.key))?;
    request.success.iter().chain(&request.failure).try_for_each(|op| match op {
        RequestOp::Range(request) => range(request),
        RequestOp::Put(request) => put(request),
        RequestOp::DeleteRange(request) => delete_range(request),
        RequestOp::Txn(request) => operations(request, left),
    })
}

/// What a list of operations writes, to find keys that are written twice. Source: etcd's
/// `checkIntervals`.
#[derive(Default)]
struct Touched<'a> {
    /// Keys that are put.
    puts: BTreeSet<&'a [u8]>,
    deletes: Deletes<'a>,
}

impl<'a> Touched<'a> {
    fn by<B: AsRef<[u8]>>(ops: &'a [RequestOp<B>]) -> Result<Self, KvError> {
        let mut touched = Self::default();
        // Deletes of this level come first: they also collide with puts of the levels below.
        for op in ops {
            if let RequestOp::DeleteRange(request) = op {
                touched.deletes.add(request.key.as_ref(), request.range_end.as_ref());
            }
        }
        for op in ops {
            if let RequestOp::Txn(request) = op {
                let (then, otherwise) = (Self::by(&request.success)?, Self::by(&request.failure)?);
                touched.add_puts(&then.puts, &BTreeSet::new())?;
                // Only one of the branches is done, so both may put the same key.
                touched.add_puts(&otherwise.puts, &then.puts)?;
                touched.deletes.merge(then.deletes);
                touched.deletes.merge(otherwise.deletes);
            }
        }
        for op in ops {
            if let RequestOp::Put(request) = op {
                touched.add_put(request.key.as_ref(), false)?;
            }
        }
        Ok(touched)
    }

    fn add_puts(
        &mut self,
        puts: &BTreeSet<&'a [u8]>,
        may_repeat: &BTreeSet<&[u8]>,
    ) -> Result<(), KvError> {
        puts.iter().try_for_each(|key| self.add_put(key, may_repeat.contains(key)))
    }

    fn add_put(&mut self, key: &'a [u8], may_repeat: bool) -> Result<(), KvError> {
        let is_new = self.puts.insert(key);
        if self.deletes.collide(key) || (!is_new && !may_repeat) {
            Err(KvError::DuplicateKey)
        } else {
            Ok(())
        }
    }
}

/// A place between keys: just before a key, or just after it.
type Edge<'a> = (&'a [u8], bool);

/// A set of deleted ranges, from start to end, merged where they touch, so that a transaction of
/// any size is checked in n log n.
#[derive(Default)]
struct Deletes<'a>(BTreeMap<&'a [u8], Edge<'a>>);

impl<'a> Deletes<'a> {
    fn add(&mut self, key: &'a [u8], range_end: &'a [u8]) {
        match range_end {
            [] => self.insert(key, (key, true)),
            // Everything from a key on: etcd does not see a collision there, and carries out what
            // it is reported in order.
            [0] => {}
            end => self.insert(key, (end, false)),
        }
    }

    fn insert(&mut self, mut start: &'a [u8], mut end: Edge<'a>) {
        if end <= (start, false) {
            return;
        }
        if let Some((&before, &before_end)) = self.0.range(..=start).next_back()
            && before_end >= (start, false)
        {
            start = before;
        }
        while let Some((&after, &after_end)) = self.0.range(start..).next()
            && (after, false) <= end
        {
            self.0.remove(after);
            end = end.max(after_end);
        }
        self.0.insert(start, end);
    }

    fn merge(&mut self, other: Self) {
        other.0.into_iter().for_each(|(start, end)| self.insert(start, end));
    }

    fn collide(&self, key: &[u8]) -> bool {
        self.0.range(..=key).next_back().is_some_and(|(_, &end)| (key, false) < end)
    }
}
