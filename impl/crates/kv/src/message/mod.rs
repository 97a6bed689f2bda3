//! The requests and responses of the key-value service, as plain data.
//!
//! Requests lie in logs, so their fields and variants are a stored format.
//! [`crate::encoding`] turns them into bytes.

mod alarm;
mod check;
mod copy;
mod lease;
mod node;
mod request;
mod response;

pub use self::{
    alarm::{Alarm, AlarmRequest, AlarmResponse},
    copy::{ExportRequest, ExportResponse, ImportRequest, ImportResponse},
    lease::{LeaseRequest, LeaseResponse},
    node::{NodeRequest, Opening, Published},
    request::{
        ChangesRequest, CompactRequest, Compare, CompareResult, CompareTarget, DeleteRangeRequest,
        HashKvRequest, PutRequest, RangeRequest, Request, RequestOp, SortOrder, SortTarget,
        TxnRequest, prefix_end,
    },
    response::{
        Answer, ChangesResponse, CompactResponse, DeleteRangeResponse, HashKvResponse, KeyChange,
        KeyValue, PutResponse, RangeResponse, Response, ResponseOp, SweepResponse, TxnResponse,
    },
};
