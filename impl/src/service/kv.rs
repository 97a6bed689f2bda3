//! The key-value service: a state machine with the semantics of etcd v3.
//!
//! [`Kv`] is the state machine. It applies a [`Request`] and returns an [`Answer`];
//! [`KvClient`](crate::client::KvClient) sends requests from another process. All changes of one
//! command share a revision, and a [`ChangesRequest`] reads them in order, as a watch does.
//! Differences from etcd 3.5 are documented on the type or function concerned.

#[doc(inline)]
pub use roadstead_kv::{
    ANSWER_BYTES_MAX, Access, Alarm, AlarmRequest, AlarmResponse, Answer, Asker, AuthError,
    AuthRequest, AuthResponse, COMMAND_ANSWER_BYTES_MAX, COMMAND_BYTES_MAX, COMMAND_KEYS_MAX,
    ChangesRequest, ChangesResponse, CompactRequest, CompactResponse, Compare, CompareResult,
    CompareTarget, Conflict, DeleteRangeRequest, DeleteRangeResponse, ExportRequest,
    ExportResponse, HashKvRequest, HashKvResponse, ImportRequest, ImportResponse, KeyChange,
    KeyValue, Kv, KvError, LEASE_TTL_MAX, LEASE_TTL_MIN, LeaseRequest, LeaseResponse, Login,
    Malformed, Permission, Published, PutRequest, PutResponse, ROOT, RangeRequest, RangeResponse,
    Request, RequestLimits, RequestOp, Response, ResponseOp, SortOrder, SortTarget, SweepResponse,
    TXN_DEPTH_MAX, TXN_OPS_MAX, TxnRequest, TxnResponse, USERS_BYTES_MAX, Users, decode, history,
    prefix_end,
};
