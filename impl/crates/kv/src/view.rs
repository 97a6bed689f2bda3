//! The read path, shared by queries, read-only commands, and reads inside a transaction, which see
//! its writes.

use crate::{
    encoding::Counting,
    error::{KvError, corrupt},
    gaps::Gaps,
    index::{Generation, Index, Span},
    item::{Revision, key_value},
    leases::Leases,
    message::{
        Compare, CompareResult, CompareTarget, KeyValue, PutRequest, RangeRequest, RangeResponse,
        SortOrder, SortTarget,
    },
};
use bytes::Bytes;
use roadstead_base::state_machine::{StateMachineError, StateRead};
use std::cmp::Ordering;

/// The data as a request finds it.
#[derive(Clone, Copy)]
pub(super) struct View<'a> {
    pub(super) index: &'a Index,
    pub(super) state: &'a dyn StateRead,
    pub(super) leases: &'a Leases,
    /// Newest revision.
    pub(super) current: i64,
    /// Oldest readable revision; -1 before the first compaction.
    pub(super) compacted: i64,
    pub(super) gaps: &'a Gaps,
}

impl View<'_> {
    /// Whether a read at this revision is possible; 0 means the newest.
    ///
    /// A negative revision is refused here and means the newest in [`Self::range`]: etcd does so
    /// inside and outside of transactions.
    pub(super) fn check_revision(&self, revision: i64) -> Result<(), KvError> {
        match revision {
            0 => Ok(()),
            _ if revision > self.current => Err(KvError::FutureRevision),
            _ if revision < self.compacted || self.gaps.contains(revision) => {
                Err(KvError::Compacted)
            }
            _ => Ok(()),
        }
    }

    /// The revision that a range request reads at.
    pub(super) fn read_at(&self, request: &RangeRequest<&[u8]>) -> Result<i64, KvError> {
        let at = if request.revision <= 0 { self.current } else { request.revision };
        self.check_revision(at).map(|()| at)
    }

    /// Refuses what a put needs and does not find.
    pub(super) fn check_put(
        &self,
        request: &PutRequest<&[u8]>,
        counting: Counting,
    ) -> Result<(), KvError> {
        if request.needs_key() && self.index.live(request.key).is_none() {
            return Err(KvError::KeyNotFound);
        }
        let is_attached = || {
            counting == Counting::Exact
                && self.leases.keys(request.lease).is_some_and(|keys| keys.contains(request.key))
        };
        if request.lease == 0 || is_attached() { Ok(()) } else { self.leases.check(request.lease) }
    }

    /// The same outside a transaction. There etcd 3.5 names a missing lease before a missing key.
    pub(super) fn check_single_put(
        &self,
        request: &PutRequest<&[u8]>,
        counting: Counting,
    ) -> Result<(), KvError> {
        if request.lease != 0 && self.leases.check(request.lease) == Err(KvError::LeaseNotFound) {
            return Err(KvError::LeaseNotFound);
        }
        self.check_put(request, counting)
    }

    /// Carries out a range request, whose [cost](super::cost) was found to be bearable. Source:
    /// etcd's `executeRange` (`server/etcdserver/txn`).
    pub(super) fn range(
        &self,
        request: &RangeRequest<&[u8]>,
    ) -> Result<RangeResponse, StateMachineError> {
        let at = if request.revision <= 0 { self.current } else { request.revision };
        let span = Span::new(request.key, request.range_end);
        if request.count_only {
            let count = self.index.count_at(span, at).live;
            return Ok(RangeResponse {
                revision: self.current,
                count: signed(count),
                ..RangeResponse::default()
            });
        }
        let limit = request.limit_or_all();
        let discards = request.has_filters() || request.fetched_max() > limit.saturating_add(1);
        let (mut kvs, count) = if discards {
            (self.select(request, at)?, self.index.count_at(span, at).live)
        } else {
            // Unless they are compared, values that nobody asked for are dropped as they come.
            let values = !request.keys_only || request.sort_target == SortTarget::Value;
            // The key after the limit is needed only if sorting can move it into the answer.
            let is_in_order = request.sort_target == SortTarget::Key;
            let max = if is_in_order { limit } else { request.fetched_max() };
            let (mut kvs, count) = self.fetch(span, at, max, values)?;
            sort_range(&mut kvs, request.sort_order, request.sort_target);
            (kvs, count)
        };
        let more = limit < if discards { kvs.len() } else { count };
        kvs.truncate(limit);
        if discards && !request.keys_only && request.sort_target != SortTarget::Value {
            let puts = kvs.iter().flat_map(|kv| self.index.puts_at(Span::new(&kv.key, &[]), at));
            kvs = self.load_all(puts, true)?;
        }
        if request.keys_only {
            kvs.iter_mut().for_each(|kv| kv.value.clear());
        }
        Ok(RangeResponse { revision: self.current, kvs, more, count: signed(count) })
    }

    /// Filters and sorts a range in batches, and returns one key more than its limit. So memory
    /// follows the answer and not the range. Values are kept only if they decide the order.
    pub(super) fn select(
        &self,
        request: &RangeRequest<&[u8]>,
        at: i64,
    ) -> Result<Vec<KeyValue>, StateMachineError> {
        let values = request.sort_target == SortTarget::Value;
        let batch = if values { 8 } else { 4096 };
        let wanted = request.limit_or_all().saturating_add(1);
        let mut puts = self.index.puts_at(Span::new(request.key, request.range_end), at).peekable();
        let mut kvs = Vec::new();
        while puts.peek().is_some() {
            let loaded = self.load_all(puts.by_ref().take(batch), values)?;
            kvs.extend(loaded.into_iter().filter(|kv| passes(request, kv)));
            if kvs.len() / 2 >= wanted || puts.peek().is_none() {
                // The sort is stable and later batches have later keys, so ties stay in key order.
                sort_range(&mut kvs, request.sort_order, request.sort_target);
                kvs.truncate(wanted);
            }
        }
        Ok(kvs)
    }

    /// All keys of a span with their newest values.
    pub(super) fn newest(&self, span: Span<'_>) -> Result<Vec<KeyValue>, StateMachineError> {
        Ok(self.fetch(span, self.current, usize::MAX, true)?.0)
    }

    /// One key with its newest value.
    pub(super) fn get(&self, key: &[u8]) -> Result<Option<KeyValue>, StateMachineError> {
        self.index.live(key).map(|(revision, _)| self.load(revision)).transpose()
    }

    /// The first keys of a span as of a revision, and how many there are in all.
    fn fetch(
        &self,
        span: Span<'_>,
        at: i64,
        max: usize,
        values: bool,
    ) -> Result<(Vec<KeyValue>, usize), StateMachineError> {
        let kvs = self.load_all(self.index.puts_at(span, at).take(max), values)?;
        let is_all = kvs.len() < max || span.is_one_key();
        let count = if is_all { kvs.len() } else { self.index.count_at(span, at).live };
        Ok((kvs, count))
    }

    fn load_all(
        &self,
        mut puts: impl Iterator<Item = Revision>,
        values: bool,
    ) -> Result<Vec<KeyValue>, StateMachineError> {
        let decode = |revision, stored: &Bytes| {
            let mut kv = decode_put(revision, stored)?;
            if !values {
                // The key is a part of the stored item: as such it would keep the value in memory.
                (kv.key, kv.value) = (Bytes::copy_from_slice(&kv.key), Bytes::new());
            }
            Ok::<_, StateMachineError>(kv)
        };
        let Some(first) = puts.next() else { return Ok(Vec::new()) };
        let Some(second) = puts.next() else {
            return Ok(vec![decode(first, &self.stored(first)?)?]);
        };
        let wanted = Vec::from_iter([first, second].into_iter().chain(puts).zip(0..));
        let mut kvs = Vec::from_iter(wanted.iter().map(|_| KeyValue::default()));
        self.fetch_items(wanted, |(revision, place), stored| {
            decode(revision, stored).map(|kv| kvs[place] = kv)
        })?;
        Ok(kvs)
    }

    pub(super) fn load(&self, revision: Revision) -> Result<KeyValue, StateMachineError> {
        decode_put(revision, &self.stored(revision)?)
    }

    /// The item of a change that the index has.
    pub(super) fn stored(&self, revision: Revision) -> Result<Bytes, StateMachineError> {
        self.state.get(&revision.key())?.ok_or_else(|| gone(revision))
    }

    /// Whether a comparison holds. Source: etcd's `applyCompare`.
    pub(super) fn holds(&self, compare: &Compare<&[u8]>) -> Result<bool, StateMachineError> {
        let span = Span::new(compare.key, compare.range_end);
        let matches = |ordering| match compare.result {
            CompareResult::Equal => ordering == Ordering::Equal,
            CompareResult::NotEqual => ordering != Ordering::Equal,
            CompareResult::Greater => ordering == Ordering::Greater,
            CompareResult::Less => ordering == Ordering::Less,
        };
        // The index alone knows versions and revisions; values and leases are in the items. A key
        // that does not exist has zeroes.
        let by_index = |number: fn(Revision, Generation) -> i64, given: i64| {
            let mut found = self.index.live_in(span).map(|(at, it)| number(at, it)).peekable();
            Ok(if found.peek().is_none() {
                matches(0.cmp(&given))
            } else {
                found.all(|stored| matches(stored.cmp(&given)))
            })
        };
        match compare.target {
            CompareTarget::Version(given) => by_index(|_, generation| generation.version, given),
            CompareTarget::Create(given) => by_index(|_, generation| generation.create, given),
            CompareTarget::Mod(given) => by_index(|revision, _| revision.main, given),
            CompareTarget::Value(given) => {
                self.all_items(span, false, |kv| matches(kv.value.as_ref().cmp(given)))
            }
            CompareTarget::Lease(given) => {
                self.all_items(span, matches(0.cmp(&given)), |kv| matches(kv.lease.cmp(&given)))
            }
        }
    }

    /// Whether all keys of a span satisfy a predicate, one after the other so that a large range is
    /// never in memory as a whole.
    fn all_items(
        &self,
        span: Span<'_>,
        if_none: bool,
        holds: impl Fn(&KeyValue) -> bool,
    ) -> Result<bool, StateMachineError> {
        let mut none = true;
        for (revision, _) in self.index.live_in(span) {
            none = false;
            if !holds(&self.load(revision)?) {
                return Ok(false);
            }
        }
        Ok(!none || if_none)
    }
}

fn decode_put(revision: Revision, stored: &Bytes) -> Result<KeyValue, StateMachineError> {
    key_value(revision, stored)?.ok_or_else(|| gone(revision))
}

fn gone(Revision { main, sub }: Revision) -> StateMachineError {
    corrupt(format_args!(
        "revision {main}.{sub} is indexed, but its record is missing from storage"
    ))
}

/// A count as etcd's signed number.
pub(super) fn signed(count: usize) -> i64 {
    i64::try_from(count).unwrap_or(i64::MAX)
}

fn passes(request: &RangeRequest<&[u8]>, kv: &KeyValue) -> bool {
    let within =
        |revision, min, max| (min == 0 || revision >= min) && (max == 0 || revision <= max);
    within(kv.mod_revision, request.min_mod_revision, request.max_mod_revision)
        && within(kv.create_revision, request.min_create_revision, request.max_create_revision)
}

/// Sorts `kvs`, which must be in key order. Ties keep that order, so that members agree; etcd
/// leaves their order unspecified.
fn sort_range(kvs: &mut [KeyValue], order: SortOrder, target: SortTarget) {
    let by_target = |a: &KeyValue, b: &KeyValue| match target {
        SortTarget::Key => a.key.cmp(&b.key),
        SortTarget::Version => a.version.cmp(&b.version),
        SortTarget::Create => a.create_revision.cmp(&b.create_revision),
        SortTarget::Mod => a.mod_revision.cmp(&b.mod_revision),
        SortTarget::Value => a.value.cmp(&b.value),
    };
    match (order, target) {
        (SortOrder::None | SortOrder::Ascend, SortTarget::Key) => {}
        (SortOrder::None | SortOrder::Ascend, _) => kvs.sort_by(by_target),
        (SortOrder::Descend, _) => kvs.sort_by(|a, b| by_target(b, a)),
    }
}
