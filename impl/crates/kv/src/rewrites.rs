//! Bounds the stored data that a command writes again, from its bytes alone.

use crate::{
    bounds::COMMAND_KEYS_MAX,
    encoding,
    message::{
        DeleteRangeRequest, LeaseRequest, NodeRequest, PutRequest, Request, RequestOp, TxnRequest,
    },
    users::Asker,
};
use roadstead_base::state_machine::{Rewrites, StoredSizes};

/// A copied value is read and written, and each KiB of both counts as a key.
const COPIED_BYTES_MAX: u64 = (COMMAND_KEYS_MAX / 2) << 10;

pub(super) fn of_command(command: &[u8], sizes: StoredSizes) -> Rewrites {
    let Count { copies, deletions } = match NodeRequest::decode(command) {
        Some(Ok(NodeRequest::ReturnLeases(leases))) => Count::deletions(leases.len()),
        Some(_) => Count::default(),
        None => encoding::decode_request(command).map(Count::of_request).unwrap_or_default(),
    };
    Rewrites {
        values: (copies * sizes.largest_value).min(COPIED_BYTES_MAX),
        keys: (deletions * COMMAND_KEYS_MAX).saturating_mul(sizes.largest_key).min(sizes.all_keys),
    }
}

#[derive(Clone, Copy, Default)]
struct Count {
    /// Puts that store the previous value again.
    copies: u64,
    /// Deletions of up to [`COMMAND_KEYS_MAX`] keys that the command does not name.
    deletions: u64,
}

impl Count {
    const fn deletions(count: usize) -> Self {
        Self { copies: 0, deletions: count as u64 }
    }

    fn of_request((asker, request): encoding::Asked<'_>) -> Self {
        match &request {
            Request::Put(put) => Self::of_put(put),
            Request::DeleteRange(delete) => Self::of_delete(delete),
            Request::Txn(txn) => Self::of_txn(txn),
            // A node puts leases into one command only if they have few keys.
            Request::Lease(LeaseRequest::Expire { leases })
                if !matches!(asker, Some(Asker::Node)) =>
            {
                Self::deletions(leases.len())
            }
            Request::Lease(LeaseRequest::Revoke { .. } | LeaseRequest::Expire { .. }) => {
                Self::deletions(1)
            }
            _ => Self::default(),
        }
    }

    fn of_put(put: &PutRequest<&[u8]>) -> Self {
        Self { copies: put.ignore_value.into(), deletions: 0 }
    }

    fn of_delete(delete: &DeleteRangeRequest<&[u8]>) -> Self {
        Self::deletions((!delete.range_end.is_empty()).into())
    }

    /// Both branches count. All deletions of a transaction share one limit of keys.
    fn of_txn(txn: &TxnRequest<&[u8]>) -> Self {
        let counts = txn.success.iter().chain(&txn.failure).map(|operation| match operation {
            RequestOp::Put(put) => Self::of_put(put),
            RequestOp::DeleteRange(delete) => Self::of_delete(delete),
            RequestOp::Txn(txn) => Self::of_txn(txn),
            RequestOp::Range(_) => Self::default(),
        });
        counts.fold(Self::default(), |sum, it| Self {
            copies: sum.copies + it.copies,
            deletions: sum.deletions.max(it.deletions),
        })
    }
}
