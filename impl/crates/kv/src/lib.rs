//! A key-value store with the semantics of etcd v3, as a [state
//! machine](roadstead_base::state_machine::StateMachine).
//!
//! Every change has a revision, and the changes of one command share a main revision. Storage holds
//! one record per change, ordered by revision. An in-memory index maps keys to revisions, which
//! reads use to fetch the records. The behavior follows etcd (3.5, `server/etcdserver/txn` and
//! `server/storage/mvcc`); differences are documented on the affected type or function.
//!
//! Servers implement watches with [`ChangesRequest`]s.
//!
//! The modules form layers. Each imports only from its own and from earlier ones:
//!
//! 1. Messages and errors: `bounds`, `codec`, `users`, `jwt`, `error`, `message`, `versions`.
//! 2. Encoded requests: `encoding`, `envelope`, `limits`, `describe`.
//! 3. Items, and the index over them: `item`, `index`, `rewrites`, `import`.
//! 4. The other stored records: `alarms`, `leases`, `auth`, `compaction`, `gaps`, `members`,
//!    `policy`; and all of them from outside: `export`, `journal`, `restore`.
//! 5. Reads and writes: `view`, `fetch`, `changes`, `tail`, `cost`, `estimate`, `write`, `txn`,
//!    `answer_size`.
//! 6. The state machines: `machine`, `tenant`.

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
mod bounds;
mod changes;
mod codec;
mod compaction;
mod cost;
mod describe;
mod encoding;
mod envelope;
mod error;
mod estimate;
pub mod export;
mod fetch;
mod gaps;
mod import;
mod index;
mod item;
pub mod journal;
pub mod jwt;
mod leases;
mod limits;
mod machine;
mod members;
mod message;
mod policy;
pub mod restore;
mod rewrites;
mod tail;
pub mod tenant;
mod txn;
mod users;
mod versions;
mod view;
mod write;

pub use auth::Tokens;
pub use bounds::{
    ANSWER_BYTES_MAX, COMMAND_ANSWER_BYTES_MAX, COMMAND_BYTES_MAX, COMMAND_KEYS_MAX, LEASE_TTL_MAX,
    LEASE_TTL_MIN, TXN_DEPTH_MAX, TXN_OPS_MAX,
};
pub use codec::{Malformed, decode};
pub use compaction::SWEEP_COMMAND_MAX;
pub use describe::holds_secrets;
pub use error::KvError;
pub use limits::RequestLimits;
pub use machine::{Kv, loader::Loader};
pub use message::{
    Alarm, AlarmRequest, AlarmResponse, Answer, ChangesRequest, ChangesResponse, CompactRequest,
    CompactResponse, Compare, CompareResult, CompareTarget, DeleteRangeRequest,
    DeleteRangeResponse, ExportRequest, ExportResponse, HashKvRequest, HashKvResponse,
    ImportRequest, ImportResponse, KeyChange, KeyValue, LeaseRequest, LeaseResponse, NodeRequest,
    Published, PutRequest, PutResponse, RangeRequest, RangeResponse, Request, RequestOp, Response,
    ResponseOp, SortOrder, SortTarget, SweepResponse, TxnRequest, TxnResponse, prefix_end,
};
pub use users::{
    Access, Asker, AuthError, AuthRequest, AuthResponse, Decider, Login, LoginAnswer, Origin,
    Permission, Provenance, ROOT, USERS_BYTES_MAX, Users, UsersVersion, accounts,
};
pub use versions::{Conflict, history};
