//! A key-value store with the semantics of etcd v3, as a [state
//! machine](roadstead_base::state_machine::StateMachine).
//!
//! Every change has a revision, and the changes of one command share a main revision. Storage holds
//! one record per change, ordered by revision. An in-memory index maps keys to revisions, which
//! reads use to fetch the records. The behavior follows etcd (3.5, `server/etcdserver/txn` and
//! `server/storage/mvcc`); differences are documented on the affected type or function.
//!
//! Servers implement watches with [`ChangesRequest`]s.

#![cfg_attr(
    test,
    allow(
        clippy::disallowed_methods,
        clippy::disallowed_types,
        reason = "tests use the real system"
    )
)]

mod alarms;
mod answer_size;
mod auth;
mod changes;
mod check;
mod codec;
mod command;
mod compaction;
mod copy;
mod cost;
mod describe;
mod estimate;
pub mod export;
mod fetch;
mod gaps;
mod index;
mod internal;
mod item;
pub mod journal;
pub mod jwt;
mod leases;
mod limits;
mod machine;
mod members;
mod response;
pub mod restore;
mod rewrites;
mod tail;
pub mod tenant;
mod txn;
mod versions;
mod view;
mod write;

pub use alarms::{Alarm, AlarmRequest, AlarmResponse};
pub use auth::{
    Access, Asker, AuthError, AuthRequest, AuthResponse, Login, Permission, ROOT, USERS_BYTES_MAX,
    Users, accounts,
};
pub use auth::{Decider, LoginAnswer, Origin, Provenance, Tokens, UsersVersion};
pub use codec::{Malformed, decode};
pub use command::{
    COMMAND_BYTES_MAX, ChangesRequest, CompactRequest, Compare, CompareResult, CompareTarget,
    DeleteRangeRequest, HashKvRequest, PutRequest, RangeRequest, Request, RequestOp, SortOrder,
    SortTarget, TXN_DEPTH_MAX, TXN_OPS_MAX, TxnRequest, prefix_end,
};
pub use compaction::SWEEP_COMMAND_MAX;
pub use copy::{ExportRequest, ExportResponse, ImportRequest, ImportResponse};
pub use cost::{ANSWER_BYTES_MAX, COMMAND_ANSWER_BYTES_MAX, COMMAND_KEYS_MAX};
pub use describe::holds_secrets;
pub use internal::NodeRequest;
pub use leases::{LEASE_TTL_MAX, LEASE_TTL_MIN, LeaseRequest, LeaseResponse};
pub use limits::RequestLimits;
pub use machine::Kv;
pub use machine::loader::Loader;
pub use members::Published;
pub use response::{
    Answer, ChangesResponse, CompactResponse, DeleteRangeResponse, HashKvResponse, KeyChange,
    KeyValue, KvError, PutResponse, RangeResponse, Response, ResponseOp, SweepResponse,
    TxnResponse,
};
pub use versions::{Conflict, history};
