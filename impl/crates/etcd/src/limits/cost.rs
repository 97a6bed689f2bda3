//! What a tenant's requests cost. The unit is that of the rate limit: one small request.

use roadstead_kv::{
    COMMAND_KEYS_MAX, CompareTarget, RangeRequest, RangeResponse, Request, RequestOp, Response,
    ResponseOp, SortOrder, TxnRequest, TxnResponse,
};
use roadstead_spec::wire::SMALL_BYTES_MAX;

/// Request bytes per unit. They cost more than response bytes, because every member stores them.
const REQUEST_BYTES: usize = 4 << 10;
/// The same beyond [`SMALL_BYTES_MAX`]. All groups wait for the fsync of a large write, so such
/// writes must be rare.
const BULK_BYTES: usize = 1 << 10;
/// Response bytes per unit.
const RESPONSE_BYTES: usize = 32 << 10;
/// Keys that are read per unit.
const READ_KEYS: u64 = 64;
/// Writing or deleting a key costs as much as reading this many.
const READS_PER_WRITE: u64 = 8;
/// A call that hashes a password.
pub(super) const PASSWORD: u64 = 10;
/// The most that work of unknown size costs.
const UNKNOWN_MAX: u64 = 1_000;
/// One transaction may cost this many seconds of the rate. The bucket would forgive further debt.
const TRANSACTION_SECONDS: u64 = 10;

/// What is known when a request has arrived.
pub(super) fn of_request(method: &str, bytes: usize, rate: Option<u64>) -> u64 {
    let base = match method {
        "Hash" | "HashKV" | "Snapshot" => of_unknown_work(rate),
        _ if hashes_password(method) => PASSWORD,
        _ => 1,
    };
    let bulk = bytes.saturating_sub(SMALL_BYTES_MAX);
    base + ((bytes - bulk) / REQUEST_BYTES + bulk / BULK_BYTES) as u64
}

pub(super) fn hashes_password(method: &str) -> bool {
    matches!(method, "Authenticate" | "UserAdd" | "UserChangePassword")
}

/// Work that may cover all keys: half a second of the rate.
pub(crate) fn of_unknown_work(rate: Option<u64>) -> u64 {
    rate.map_or(1, |rate| rate.div_ceil(2).min(UNKNOWN_MAX))
}

pub(crate) const fn of_response(bytes: usize) -> u64 {
    (bytes / RESPONSE_BYTES) as u64
}

pub(crate) const fn of_keys(keys: u64) -> u64 {
    keys / READ_KEYS
}

/// The most that one transaction may cost. However low the rate, it may touch as many keys as a
/// write.
pub(crate) fn transaction_max(rate: u64) -> u64 {
    rate.saturating_mul(TRANSACTION_SECONDS).max(of_keys(COMMAND_KEYS_MAX))
}

/// Whether a request can do much more work than it and its response show.
pub(crate) fn hides_work(request: &Request) -> bool {
    match request {
        Request::Range(range) => range.keys_only || Reach::of_range(range) == Reach::Range,
        Request::Put(put) => put.ignore_value,
        Request::Txn(txn) => Reach::of_txn(txn) != Reach::Keys || hides_values(txn),
        _ => false,
    }
}

/// Whether a transaction reads values that it does not return.
fn hides_values(txn: &TxnRequest) -> bool {
    let mut compares = txn.compare.iter();
    compares.any(|it| matches!(it.target, CompareTarget::Value(_) | CompareTarget::Lease(_)))
        || txn.success.iter().chain(&txn.failure).any(|it| match it {
            RequestOp::Range(range) => range.keys_only,
            RequestOp::Put(put) => put.ignore_value,
            RequestOp::DeleteRange(_) => false,
            RequestOp::Txn(txn) => hides_values(txn),
        })
}

/// How many keys a request reads.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Reach {
    /// Only those that it names.
    Keys,
    /// Those that it returns or deletes. The rest of a range is counted without being read.
    Page,
    /// All of a range, in order to sort or filter them.
    Range,
}

impl Reach {
    pub(crate) fn of(request: &Request) -> Self {
        match request {
            Request::Range(range) => Self::of_range(range),
            Request::DeleteRange(delete) => Self::until(&delete.range_end),
            Request::Txn(txn) => Self::of_txn(txn),
            _ => Self::Keys,
        }
    }

    /// The cost of the keys behind a response.
    pub(crate) fn cost<B>(self, response: &Response<B>) -> u64 {
        let reads = match response {
            Response::Range(range) => self.range_reads(range),
            Response::DeleteRange(it) => READS_PER_WRITE * it.deleted.unsigned_abs(),
            Response::Txn(txn) => self.txn_reads(txn),
            _ => 0,
        };
        of_keys(reads)
    }

    const fn until(range_end: &[u8]) -> Self {
        if range_end.is_empty() { Self::Keys } else { Self::Page }
    }

    fn of_range(range: &RangeRequest) -> Self {
        let filters = [
            range.min_mod_revision,
            range.max_mod_revision,
            range.min_create_revision,
            range.max_create_revision,
        ];
        match Self::until(&range.range_end) {
            Self::Page if range.sort_order != SortOrder::None || filters != [0; 4] => Self::Range,
            reach => reach,
        }
    }

    fn of_txn(txn: &TxnRequest) -> Self {
        let operations = txn.success.iter().chain(&txn.failure).map(|it| match it {
            RequestOp::Range(range) => Self::of_range(range),
            RequestOp::Put(_) => Self::Keys,
            RequestOp::DeleteRange(delete) => Self::until(&delete.range_end),
            RequestOp::Txn(txn) => Self::of_txn(txn),
        });
        let compares = txn.compare.iter().map(|it| Self::until(&it.range_end));
        operations.chain(compares).max().unwrap_or(Self::Keys)
    }

    fn range_reads<B>(self, range: &RangeResponse<B>) -> u64 {
        if self == Self::Range { range.count.unsigned_abs() } else { range.kvs.len() as u64 }
    }

    fn txn_reads<B>(self, txn: &TxnResponse<B>) -> u64 {
        let reads = txn.responses.iter().map(|it| match it {
            ResponseOp::Range(range) => self.range_reads(range),
            ResponseOp::Put(_) => READS_PER_WRITE,
            ResponseOp::DeleteRange(it) => READS_PER_WRITE * it.deleted.unsigned_abs(),
            ResponseOp::Txn(txn) => self.txn_reads(txn),
        });
        reads.sum()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn large_requests_cost_more_per_byte() {
        assert_eq!([0, 64, 256].map(|kib| of_request("Put", kib << 10, None)), [1, 17, 209]);
    }

    #[test]
    fn a_page_costs_its_keys_unless_the_whole_range_is_sorted() {
        let kvs = vec![Default::default(); 128];
        let page: Response =
            Response::Range(RangeResponse { kvs, count: 6_400, ..Default::default() });
        let costs = [SortOrder::None, SortOrder::Descend].map(|sort_order| {
            let range = RangeRequest { range_end: "z".into(), sort_order, ..Default::default() };
            Reach::of(&Request::Range(range)).cost(&page)
        });
        assert_eq!(costs, [2, 100]);
    }
}
