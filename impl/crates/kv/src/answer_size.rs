//! Finds out whether a read's answer exceeds the limit of its interface, without building it.
//!
//! A [cost](super::cost) is an upper bound. Here a lower bound decides, so that every answer that
//! fits is delivered.

use crate::{
    cost::{Budget, Cost},
    error::Failure,
    index::{Size, Span},
    message::{RangeRequest, Request, RequestOp, SortOrder, SortTarget, TxnRequest},
    txn::Plan,
    view::View,
};

/// An encoded pair has two lengths and four numbers.
const PAIR_BYTES_MIN: u64 = 6;

impl View<'_> {
    /// A lower bound of the answer's size, if that exceeds `bytes_max`. `None` also for a request
    /// that fails for another reason.
    pub(super) fn oversized(&self, request: &Request<&[u8]>, bytes_max: u64) -> Option<u64> {
        let budget = Budget::of_query(request);
        let limited = budget.within(bytes_max);
        let size = match request {
            Request::Range(range) if self.index.bytes() > bytes_max => {
                Cost::new(*self, limited).range(range).err()?;
                Cost::new(*self, budget).range(range).ok()?;
                self.range_bytes(range)
            }
            Request::Txn(txn) if txn.is_read_only() => {
                Plan::of(txn, *self, limited).err()?;
                let branches = Plan::of(txn, *self, budget).ok()?;
                self.txn_bytes(txn, &mut branches.into_iter())
            }
            _ => return None,
        };
        size.ok().filter(|size| *size > bytes_max)
    }

    fn txn_bytes(
        &self,
        txn: &TxnRequest<&[u8]>,
        branches: &mut impl Iterator<Item = bool>,
    ) -> Result<u64, Failure> {
        let operations = if branches.next() == Some(true) { &txn.success } else { &txn.failure };
        let sizes = operations.iter().map(|operation| match operation {
            RequestOp::Range(range) => self.range_bytes(range),
            RequestOp::Txn(txn) => self.txn_bytes(txn, branches),
            RequestOp::Put(_) | RequestOp::DeleteRange(_) => Ok(0),
        });
        sizes.sum()
    }

    fn range_bytes(&self, range: &RangeRequest<&[u8]>) -> Result<u64, Failure> {
        if range.count_only {
            return Ok(0);
        }
        let (at, limit) = (self.read_at(range)?, range.limit_or_all());
        let bytes = |size: Size| {
            PAIR_BYTES_MIN + size.key as u64 + if range.keys_only { 0 } else { size.value.into() }
        };
        if !range.has_filters() && (range.sort_order == SortOrder::None || limit == usize::MAX) {
            let span = Span::new(range.key, range.range_end);
            let mut sizes = self.index.sizes_at(span, at).flatten().map(bytes);
            let first = sizes.by_ref().take(limit);
            let (sum, largest) = first.fold((0, 0), |(sum, max), it| (sum + it, it.max(max)));
            // As in etcd, the key after the limit is sorted too, so it may displace any other.
            let next = sizes.next().filter(|_| range.sort_target != SortTarget::Key);
            return Ok(sum - next.map_or(0, |next| largest.saturating_sub(next)));
        }
        // To sort by value is the work that this avoids, so there the smallest pairs count.
        let by_value = range.sort_target == SortTarget::Value;
        let all = RangeRequest { limit: 0, sort_target: SortTarget::Key, ..*range };
        let kvs = self.select(if by_value { &all } else { range }, at)?;
        let sizes = kvs.iter().flat_map(|kv| self.index.sizes_at(Span::new(&kv.key, &[]), at));
        let mut sizes = Vec::from_iter(sizes.flatten().map(bytes));
        if by_value {
            sizes.sort_unstable();
        }
        Ok(sizes.iter().take(limit).sum())
    }
}
