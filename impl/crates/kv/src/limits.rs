//! The request limits of one node: etcd's `--max-request-bytes` and `--max-txn-ops`.
//!
//! Members may have different limits, so the state machine never reads them. The node that receives
//! a request checks it, and marks it if it exceeds the defaults. The mark is part of the log entry,
//! so every member applies the command alike, also on replay after the limits have changed.

use crate::{
    bounds::{COMMAND_BYTES_MAX, IMPORT_BYTES_MAX, TXN_OPS_MAX, TXN_OPS_RAISED_MAX},
    encoding::{self, Mark},
    error::KvError,
    message::Request,
    users::Asker,
};
use bytes::Bytes;
use roadstead_base::state_machine::VALUE_BYTES_MAX;
use roadstead_spec::tenant::Caller;

// A stored item has its revisions and its lease in addition to what was put.
const _: () = assert!(RequestLimits::REQUEST_BYTES_MAX + 1024 <= VALUE_BYTES_MAX);

/// How large a request may be. The defaults are [`COMMAND_BYTES_MAX`] and [`TXN_OPS_MAX`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RequestLimits {
    request_bytes: usize,
    txn_ops: usize,
}

impl Default for RequestLimits {
    fn default() -> Self {
        Self { request_bytes: COMMAND_BYTES_MAX, txn_ops: TXN_OPS_MAX }
    }
}

impl RequestLimits {
    /// The highest limit on the size of a request.
    pub const REQUEST_BYTES_MAX: usize = 32 << 20;
    /// The highest limit on the operations of a transaction: as many as it may touch keys.
    pub const TXN_OPS_MAX: usize = TXN_OPS_RAISED_MAX;

    /// Sets the size of a request. Zero changes nothing. Returns `None` if it is too high.
    pub fn with_request_bytes(self, bytes: u64) -> Option<Self> {
        let request_bytes = setting(bytes, self.request_bytes, Self::REQUEST_BYTES_MAX)?;
        Some(Self { request_bytes, ..self })
    }

    /// Sets the operations of a transaction. Zero changes nothing. Returns `None` if it is too high.
    pub fn with_txn_ops(self, ops: u64) -> Option<Self> {
        Some(Self { txn_ops: setting(ops, self.txn_ops, Self::TXN_OPS_MAX)?, ..self })
    }

    /// The maximum size of a command that writes keys.
    pub const fn request_bytes(self) -> usize {
        self.request_bytes
    }

    /// The maximum length of each list of a transaction.
    pub const fn txn_ops(self) -> usize {
        self.txn_ops
    }

    /// Checks and encodes a command.
    ///
    /// # Errors
    /// When the request is malformed, or exceeds these limits.
    pub fn command(self, request: &Request, asker: Option<&Asker>) -> Result<Bytes, KvError> {
        self.command_for(request, asker, None)
    }

    /// The same, in the envelope of a tenant's caller. The limits exclude the envelope.
    pub fn command_for(
        self,
        request: &Request,
        asker: Option<&Asker>,
        caller: Option<&Caller>,
    ) -> Result<Bytes, KvError> {
        request.check_within(self.txn_ops)?;
        let size = encoding::request_size(asker, request);
        if size > self.bytes_for(request) {
            return Err(KvError::TooLarge);
        }
        let is_raised = size > Self::default().bytes_for(request) || self.raises_ops_of(request);
        let mark = if is_raised { Mark::Raised } else { Mark::Exact };
        Ok(encoding::encode_request(caller, mark, asker, request))
    }

    /// Encodes a query. As in etcd, its size is not limited here.
    ///
    /// # Errors
    /// When it is a transaction that is malformed, or has too many operations.
    pub fn query(self, request: &Request, asker: Option<&Asker>) -> Result<Bytes, KvError> {
        self.query_for(request, asker, None)
    }

    /// The same, in the envelope of a tenant's caller.
    pub fn query_for(
        self,
        request: &Request,
        asker: Option<&Asker>,
        caller: Option<&Caller>,
    ) -> Result<Bytes, KvError> {
        if matches!(request, Request::Txn(_)) {
            request.check_within(self.txn_ops)?;
        }
        let mark = if self.raises_ops_of(request) { Mark::Raised } else { Mark::None };
        Ok(encoding::encode_request(caller, mark, asker, request))
    }

    /// Whether an encoded request is marked as exceeding the defaults.
    pub fn is_raised(encoded: &[u8]) -> bool {
        encoded.starts_with(&encoding::RAISED)
    }

    /// The limits that the state machine enforces on an encoded request.
    pub(super) fn of(encoded: &[u8]) -> Self {
        if Self::is_raised(encoded) {
            let request_bytes = Self::REQUEST_BYTES_MAX + encoding::RAISED.len();
            Self { request_bytes, txn_ops: Self::TXN_OPS_MAX }
        } else {
            Self::default()
        }
    }

    /// The maximum size of this request as a command. Nodes batch lease renewals and copy users, so
    /// a lowered limit must not apply to those.
    pub(super) const fn bytes_for<B>(self, request: &Request<B>) -> usize {
        match request {
            Request::Put(_) | Request::DeleteRange(_) | Request::Txn(_) => self.request_bytes,
            Request::Import(_) => IMPORT_BYTES_MAX,
            _ => COMMAND_BYTES_MAX,
        }
    }

    fn raises_ops_of(self, request: &Request) -> bool {
        self.txn_ops > TXN_OPS_MAX && request.check() == Err(KvError::TooManyOps)
    }
}

fn setting(value: u64, current: usize, max: usize) -> Option<usize> {
    if value == 0 { Some(current) } else { usize::try_from(value).ok().filter(|it| *it <= max) }
}
