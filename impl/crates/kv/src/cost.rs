//! Computes and limits a request's cost from the index alone, before any item is read, key changed
//! or response built.
//!
//! The cost is deterministic and independent of the machine, because a command that is too
//! expensive must be refused on all members or on none.

use crate::{
    bounds::{ANSWER_BYTES_MAX, COMMAND_ANSWER_BYTES_MAX, COMMAND_KEYS_MAX},
    encoding::Counting,
    error::KvError,
    index::{Size, Span},
    message::{
        Compare, CompareTarget, DeleteRangeRequest, PutRequest, RangeRequest, Request, SortTarget,
    },
    view::View,
};
use std::collections::BTreeMap;

/// Steps for a key whose item is read or written; looking at a key in the index is one.
pub(super) const TOUCH: u64 = 16;
/// Memory of a key with its value beside their bytes, and of an operation's answer beside its keys;
/// generous.
const PAIR_BYTES: u64 = 128;

/// How much a request may cost.
#[derive(Clone, Copy, Debug)]
pub(super) struct Budget {
    /// Work: see `TOUCH`.
    steps: u64,
    /// Bytes of the answer.
    bytes: u64,
    pub(super) counting: Counting,
}

impl Budget {
    /// All members carry a command out, one after the other with those of other groups: a fifth of
    /// a second at most.
    const COMMAND: Self = Self::exact(COMMAND_KEYS_MAX * TOUCH, COMMAND_ANSWER_BYTES_MAX);
    /// One member answers a query, and only its group waits: some seconds at most.
    const QUERY: Self = Self::exact(100 * Self::COMMAND.steps, ANSWER_BYTES_MAX as u64);
    /// A range reads each key once, but a transaction can read the same keys thousands of times.
    const TRANSACTION: Self = Self::exact(10 * Self::COMMAND.steps, ANSWER_BYTES_MAX as u64);
    /// Where an [estimate](super::estimate) stops counting.
    pub(super) const ESTIMATE: Self = Self::exact(Self::TRANSACTION.steps, u64::MAX);
    /// Everything, once.
    const HASH: Self = Self::exact(u64::MAX, u64::MAX);
    /// Nobody notices: about a millisecond.
    pub(super) const SHORT: Self = Self::exact(Self::COMMAND.steps / 200, 256 << 10);

    const fn exact(steps: u64, bytes: u64) -> Self {
        Self { steps, bytes, counting: Counting::Exact }
    }

    pub(super) const fn of_command(counting: Counting) -> Self {
        Self { counting, ..Self::COMMAND }
    }

    pub(super) fn of_query(request: &Request<&[u8]>) -> Self {
        match request {
            Request::HashKv(_) => Self::HASH,
            Request::Txn(_) => Self::TRANSACTION,
            _ => Self::QUERY,
        }
    }

    /// The keys that it may touch.
    pub(super) const fn keys(self) -> u64 {
        self.steps / TOUCH
    }

    /// Whether it suffices to read one key, however large that is.
    pub(super) const fn covers_any_key(self) -> bool {
        self.steps >= Self::QUERY.steps && self.bytes >= Self::QUERY.bytes
    }

    /// The same with a smaller answer.
    pub(super) fn within(self, bytes: u64) -> Self {
        Self { bytes: self.bytes.min(bytes), ..self }
    }

    fn work(&mut self, steps: u64) -> Result<(), KvError> {
        self.steps = self.steps.checked_sub(steps).ok_or(KvError::TooManyKeys)?;
        Ok(())
    }

    fn answer(&mut self, bytes: u64) -> Result<(), KvError> {
        self.bytes = self.bytes.checked_sub(bytes).ok_or(KvError::AnswerTooLarge)?;
        Ok(())
    }

    /// Gives back steps that the next operation, which is on the same key, includes.
    fn include(&mut self, steps: u64) {
        if self.counting == Counting::Exact {
            self.steps += steps;
        }
    }

    /// An item is read or written.
    pub(super) fn touch(&mut self, value_bytes: u32) -> Result<(), KvError> {
        self.work(TOUCH + TOUCH * u64::from(value_bytes >> 10))
    }

    /// An item is read, and becomes part of the answer.
    fn read(&mut self, size: Size, with_value: bool) -> Result<(), KvError> {
        self.touch(size.value)?;
        self.answer(PAIR_BYTES + size.key as u64 + if with_value { size.value.into() } else { 0 })
    }
}

/// Takes what operations cost out of a budget, in their order.
pub(super) struct Cost<'a> {
    view: View<'a>,
    left: Budget,
    /// Keys that operations before have put, with the bytes of their values: later ones find them.
    puts: BTreeMap<&'a [u8], u32>,
    /// Not yet in `puts`, so that a transaction with one put allocates no map.
    last_put: Option<(&'a [u8], u32)>,
    /// Steps that were taken for keys which the index counts without a walk.
    counted: u64,
}

impl<'a> Cost<'a> {
    pub(super) fn new(view: View<'a>, budget: Budget) -> Self {
        Self { view, left: budget, puts: BTreeMap::new(), last_put: None, counted: 0 }
    }

    /// The steps of real work that an operation takes. An invalid operation takes none.
    pub(super) fn measure(
        &mut self,
        operation: impl FnOnce(&mut Self) -> Result<(), KvError>,
    ) -> Result<u64, KvError> {
        let before = self.left.steps + self.counted;
        match operation(self) {
            Err(why @ (KvError::TooManyKeys | KvError::AnswerTooLarge)) => Err(why),
            _ => Ok(before.saturating_sub(self.left.steps + self.counted)),
        }
    }

    pub(super) fn range(&mut self, request: &RangeRequest<&'a [u8]>) -> Result<(), KvError> {
        self.left.answer(PAIR_BYTES)?;
        let span = Span::new(request.key, request.range_end);
        // A value that the order looks at is dropped only when all are sorted.
        let with_values = !request.keys_only || request.sort_target == SortTarget::Value;
        let mut wanted = if request.count_only { 0 } else { request.fetched_max() };
        let at = self.view.read_at(request)?;
        for (seen, size) in self.view.index.sizes_at(span, at).enumerate() {
            if wanted == 0 {
                // The rest is counted without a walk. It costs a step per key all the same, since
                // a replayed log must refuse the same commands.
                let rest = (self.view.index.count_at(span, at).keys - seen) as u64;
                self.counted += rest;
                return self.left.work(rest);
            }
            self.left.work(1)?;
            if let Some(size) = size {
                wanted -= 1;
                self.left.include(1);
                self.left.read(size, with_values)?;
            }
        }
        if wanted > 0 { self.find_puts(span, Some(with_values)) } else { Ok(()) }
    }

    pub(super) fn counting(&self) -> Counting {
        self.left.counting
    }

    pub(super) fn put(&mut self, request: &PutRequest<&'a [u8]>) -> Result<(), KvError> {
        self.left.answer(PAIR_BYTES)?;
        let span = Span::new(request.key, &[]);
        let look_up = || self.view.index.sizes_at(span, self.view.current).flatten().next();
        let before = request.reads_previous().then(look_up).flatten();
        if let Some(size) = before {
            self.left.read(size, request.prev_kv)?;
            self.left.include(TOUCH);
        }
        let value_bytes = match before {
            Some(size) if request.ignore_value => size.value,
            _ => request.value.len() as u32,
        };
        self.puts.extend(self.last_put.replace((request.key, value_bytes)));
        self.left.touch(value_bytes)
    }

    pub(super) fn delete_range(
        &mut self,
        request: &DeleteRangeRequest<&'a [u8]>,
    ) -> Result<(), KvError> {
        self.left.answer(PAIR_BYTES)?;
        let span = Span::new(request.key, request.range_end);
        for size in self.view.index.sizes_at(span, self.view.current) {
            self.left.work(1)?;
            if let Some(size) = size {
                self.left.include(1);
                self.left.touch(0)?;
                if request.prev_kv {
                    self.left.include(TOUCH);
                    self.left.read(size, true)?;
                }
            }
        }
        self.find_puts(span, request.prev_kv.then_some(true))
    }

    /// Compares by number need the index alone; the others read items, one after the other.
    pub(super) fn compare(&mut self, compare: &Compare<&'a [u8]>) -> Result<(), KvError> {
        let reads = matches!(compare.target, CompareTarget::Value(_) | CompareTarget::Lease(_));
        for size in
            self.view.index.sizes_at(Span::new(compare.key, compare.range_end), self.view.current)
        {
            self.left.work(1)?;
            if let Some(size) = size.filter(|_| reads) {
                self.left.include(1);
                self.left.touch(size.value)?;
            }
        }
        Ok(())
    }

    /// Keys that operations before have put. One that was there before counts twice, which is
    /// simple and harms nobody.
    fn find_puts(&mut self, span: Span<'_>, read: Option<bool>) -> Result<(), KvError> {
        let Some(bounds) = span.bounds() else { return Ok(()) };
        self.puts.extend(self.last_put.take());
        for (key, value_bytes) in self.puts.range::<[u8], _>(bounds) {
            self.left.touch(0)?;
            if let Some(with_value) = read {
                self.left.read(Size { key: key.len(), value: *value_bytes }, with_value)?;
            }
        }
        Ok(())
    }
}
