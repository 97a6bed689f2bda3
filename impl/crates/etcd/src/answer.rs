//! Translates responses of the key-value service into etcd's protobuf messages. Keys and values
//! remain slices of the response's bytes: nothing is copied before framing.

use bytes::Bytes;
use roadstead_proto::{
    etcdserverpb::{self as pb, response_op},
    mvccpb::{self, event::EventType},
};

use roadstead_kv::{
    DeleteRangeResponse, KeyChange, KeyValue, PutResponse, RangeResponse, ResponseOp, TxnResponse,
};

/// Who answers; the revision is the answer's.
#[derive(Clone, Copy, Debug)]
pub(super) struct Answerer {
    pub(super) cluster_id: u64,
    pub(super) member_id: u64,
    pub(super) raft_term: u64,
}

impl Answerer {
    /// Within a transaction headers have a revision only.
    const NESTED: Self = Self { cluster_id: 0, member_id: 0, raft_term: 0 };

    pub(super) fn header(self, revision: i64) -> Option<pb::ResponseHeader> {
        let Self { cluster_id, member_id, raft_term } = self;
        Some(pb::ResponseHeader { cluster_id, member_id, revision, raft_term })
    }
}

pub(super) fn range(
    by: Answerer,
    response: RangeResponse<&[u8]>,
    from: &Bytes,
) -> pb::RangeResponse {
    let RangeResponse { revision, kvs, more, count } = response;
    pb::RangeResponse { header: by.header(revision), kvs: key_values(kvs, from), more, count }
}

pub(super) fn put(by: Answerer, response: PutResponse<&[u8]>, from: &Bytes) -> pb::PutResponse {
    let prev_kv = response.prev_kv.map(|kv| key_value(kv, from));
    pb::PutResponse { header: by.header(response.revision), prev_kv }
}

pub(super) fn delete_range(
    by: Answerer,
    response: DeleteRangeResponse<&[u8]>,
    from: &Bytes,
) -> pb::DeleteRangeResponse {
    pb::DeleteRangeResponse {
        header: by.header(response.revision),
        deleted: response.deleted,
        prev_kvs: key_values(response.prev_kvs, from),
    }
}

pub(super) fn txn(by: Answerer, response: TxnResponse<&[u8]>, from: &Bytes) -> pb::TxnResponse {
    use response_op::Response::{ResponseDeleteRange, ResponsePut, ResponseRange, ResponseTxn};
    let operation = |op| {
        let by = Answerer::NESTED;
        let response = match op {
            ResponseOp::Range(it) => ResponseRange(range(by, it, from)),
            ResponseOp::Put(it) => ResponsePut(put(by, it, from)),
            ResponseOp::DeleteRange(it) => ResponseDeleteRange(delete_range(by, it, from)),
            ResponseOp::Txn(it) => ResponseTxn(txn(by, it, from)),
        };
        pb::ResponseOp { response: Some(response) }
    };
    pb::TxnResponse {
        header: by.header(response.revision),
        succeeded: response.succeeded,
        responses: response.responses.into_iter().map(operation).collect(),
    }
}

/// A change as a watch tells it.
pub(super) fn event(change: KeyChange<&[u8]>, from: &Bytes) -> mvccpb::Event {
    let kind = if change.deleted { EventType::Delete } else { EventType::Put };
    mvccpb::Event {
        r#type: kind as i32,
        kv: Some(key_value(change.kv, from)),
        prev_kv: change.prev_kv.map(|kv| key_value(kv, from)),
    }
}

fn key_values(kvs: Vec<KeyValue<&[u8]>>, from: &Bytes) -> Vec<mvccpb::KeyValue> {
    kvs.into_iter().map(|kv| key_value(kv, from)).collect()
}

fn key_value(kv: KeyValue<&[u8]>, from: &Bytes) -> mvccpb::KeyValue {
    let KeyValue { key, create_revision, mod_revision, version, value, lease } = kv;
    mvccpb::KeyValue {
        key: from.slice_ref(key),
        create_revision,
        mod_revision,
        version,
        value: from.slice_ref(value),
        lease,
    }
}
