//! Estimates the work of a request from the index alone, so that a node can charge a tenant for
//! what no response shows: comparisons, and values that are sorted, dropped or copied.
//!
//! No comparison is evaluated. All of them count, and so does the more expensive branch.

use crate::{
    cost::{Budget, Cost, TOUCH},
    error::KvError,
    message::{PutRequest, Request, RequestOp, TxnRequest},
    view::View,
};

/// A value that is stored again costs as much as reading it this many times.
const READS_PER_COPY: u64 = 16;

/// The keys that a request touches, as [`COMMAND_KEYS_MAX`](super::COMMAND_KEYS_MAX) counts them.
/// `None` if that exceeds the budget.
pub(super) fn keys<'a>(view: View<'a>, request: &Request<&'a [u8]>, budget: Budget) -> Option<u64> {
    let cost = &mut Cost::new(view, budget);
    let steps = match request {
        Request::Range(range) => cost.measure(|it| it.range(range)),
        Request::Put(put) => of_put(cost, put),
        Request::Txn(txn) => of_txn(cost, txn),
        _ => Ok(0),
    };
    steps.ok().map(|steps| steps / TOUCH)
}

fn of_txn<'a>(cost: &mut Cost<'a>, txn: &TxnRequest<&'a [u8]>) -> Result<u64, KvError> {
    let mut steps = 0;
    for compare in &txn.compare {
        steps += cost.measure(|it| it.compare(compare))?;
    }
    Ok(steps + of_branch(cost, &txn.success)?.max(of_branch(cost, &txn.failure)?))
}

fn of_branch<'a>(cost: &mut Cost<'a>, branch: &[RequestOp<&'a [u8]>]) -> Result<u64, KvError> {
    let mut steps = 0;
    for operation in branch {
        steps += match operation {
            RequestOp::Range(range) => cost.measure(|it| it.range(range)),
            RequestOp::Put(put) => of_put(cost, put),
            RequestOp::DeleteRange(delete) => cost.measure(|it| it.delete_range(delete)),
            RequestOp::Txn(txn) => of_txn(cost, txn),
        }?;
    }
    Ok(steps)
}

fn of_put<'a>(cost: &mut Cost<'a>, put: &PutRequest<&'a [u8]>) -> Result<u64, KvError> {
    let steps = cost.measure(|it| it.put(put))?;
    // The steps of a copy include both its read and its write.
    Ok(if put.ignore_value { steps * READS_PER_COPY / 2 } else { steps })
}
