//! Counts the operations of a transaction before it is decoded. Two bytes of a request can take
//! hundreds as an operation.

use crate::{error, protobuf};
use roadstead_base::flow::Permit;
use roadstead_kv::KvError;
use tonic::Status;

/// Memory of an operation, decoded and translated.
const OPERATION_BYTES: usize = 320;
/// A shorter request is only charged. Its errors are found later, in etcd's order.
const CHECKED_BYTES: usize = 16 << 10;
/// The field `request_txn` of a `RequestOp`.
const NESTED: u32 = 4;
/// Bounds the recursion. The decoder refuses a transaction long before this depth.
const DEPTH_MAX: usize = 128;

/// Adds the operations of an encoded transaction to the permit for its message.
pub(super) fn admit(txn: &[u8], held: &mut Permit, ops_max: usize) -> Result<(), Status> {
    let count = match operations(txn, ops_max, DEPTH_MAX) {
        Some(count) => count,
        None if txn.len() < CHECKED_BYTES => txn.len() / 2,
        None => return Err(error::of_service(KvError::TooManyOps)),
    };
    held.add_fairly(count * OPERATION_BYTES).map_err(error::exceeded)
}

/// Compares and operations, nested ones included; `None` if a list is too long. A nested transaction
/// gets what its parent left.
fn operations(txn: &[u8], list_max: usize, depth_max: usize) -> Option<usize> {
    let depth_left = depth_max.checked_sub(1)?;
    let mut lengths = [0; 3];
    for field in protobuf::fields(txn).filter(|it| matches!(it.number, 1..=3)) {
        lengths[field.number as usize - 1] += 1;
    }
    let left = list_max.checked_sub(lengths.into_iter().max()?)?;
    protobuf::fields(txn)
        .filter(|field| matches!(field.number, 2 | 3))
        .flat_map(|operation| protobuf::fields(operation.content))
        .filter(|field| field.number == NESTED)
        .try_fold(lengths.iter().sum(), |sum: usize, it| {
            Some(sum + operations(it.content, left, depth_left)?)
        })
}

#[cfg(test)]
mod tests {
    use super::*;
    use prost_reflect::prost::Message;
    use roadstead_proto::etcdserverpb::{Compare, RequestOp, TxnRequest, request_op::Request};

    #[test]
    fn operations_are_counted_without_decoding() {
        let count = |compares| {
            let inner =
                TxnRequest { compare: vec![Compare::default(); compares], ..Default::default() };
            let failure = vec![RequestOp { request: Some(Request::RequestTxn(inner)) }; 2];
            operations(
                &TxnRequest { failure, ..Default::default() }.encode_to_vec(),
                roadstead_kv::TXN_OPS_MAX,
                DEPTH_MAX,
            )
        };
        assert_eq!([count(126), count(127)], [Some(254), None]);
    }

    #[test]
    fn a_raised_limit_does_not_deepen_the_recursion() {
        let nest = |inner, _| {
            let success = vec![RequestOp { request: Some(Request::RequestTxn(inner)) }];
            TxnRequest { success, ..Default::default() }
        };
        let txn = (0..3).fold(TxnRequest::default(), nest).encode_to_vec();
        assert_eq!([4, 3].map(|depth| operations(&txn, usize::MAX, depth)), [Some(3), None]);
    }
}
