//! Random reads, writes, transactions and compactions.

use super::{
    Etcd, ROOT, Space,
    connection::{Channel, Session},
    history::{Call, EMPTY},
    model::Reply,
};
use crate::sim::{
    tally::Check,
    workload::{check, draw, think},
};
use bytes::Bytes;
use roadstead_proto::etcdserverpb::{
    self as pb,
    compare::{CompareTarget, TargetUnion},
    kv_client::KvClient,
    request_op::Request,
    response_op::Response,
};
use tonic::Code;

const KEYS: i64 = 5;

/// etcd's protocol identifies this error by its message.
const NO_LEADER: &str = "etcdserver: no leader";

impl Space {
    pub(super) fn key(&self, number: i64) -> Bytes {
        format!("{}{number}", self.prefix).into()
    }

    /// The range of all keys.
    pub(super) fn all(&self) -> (Bytes, Bytes) {
        (self.prefix.into(), format!("{}~", self.prefix).into())
    }

    pub(super) fn any_range(&self) -> (Bytes, Bytes) {
        let first = draw(0..KEYS);
        (
            self.key(first),
            if draw(0..2) == 0 { Bytes::new() } else { self.key(draw(first..KEYS) + 1) },
        )
    }

    pub(super) fn read_all(&self) -> Request {
        let (key, range_end) = self.all();
        Request::RequestRange(pb::RangeRequest { key, range_end, ..Default::default() })
    }

    pub(super) fn recent_revision(&self) -> i64 {
        (self.history.borrow().highest - draw(0..20)).max(EMPTY)
    }

    fn any_read(&self) -> Request {
        let ((key, range_end), kind) = (self.any_range(), draw(0..4));
        let revision = if kind == 0 { self.recent_revision() } else { 0 };
        let (limit, serializable) = (draw(0..4), kind == 1);
        Request::RequestRange(pb::RangeRequest {
            key,
            range_end,
            revision,
            limit,
            serializable,
            ..Default::default()
        })
    }

    fn any_compare(&self) -> pb::Compare {
        let (target, value) = match draw(0..4) {
            0 => (CompareTarget::Version, TargetUnion::Version(draw(0..3))),
            1 => (CompareTarget::Create, TargetUnion::CreateRevision(self.recent_revision())),
            2 => (CompareTarget::Mod, TargetUnion::ModRevision(self.recent_revision())),
            _ => (CompareTarget::Value, TargetUnion::Value("5".into())),
        };
        let (key, range_end) = (self.key(draw(0..KEYS)), Bytes::new());
        pb::Compare {
            result: draw(0..4),
            target: target.into(),
            key,
            range_end,
            target_union: Some(value),
        }
    }

    /// Only what is recorded, so that the recording has no gap.
    async fn compact(&self, session: &mut Session) {
        let revision = self.history.borrow().recorded();
        self.history.borrow_mut().compacting = revision;
        let mut request = tonic::Request::new(pb::CompactionRequest { revision, physical: false });
        request.metadata_mut().insert("roadstead-group", self.group.into());
        if session.call(async |it| KvClient::new(it).compact(request).await).await.is_ok() {
            let compacted = &mut self.history.borrow_mut().compacted;
            *compacted = revision.max(*compacted);
        }
    }
}

fn delete((key, range_end): (Bytes, Bytes)) -> Request {
    Request::RequestDeleteRange(pb::DeleteRangeRequest { key, range_end, prev_kv: true })
}

impl Etcd {
    pub(super) fn put(&self, key: Bytes, lease: i64) -> Request {
        let value = self.unique().to_string().into();
        Request::RequestPut(pb::PutRequest {
            key,
            value,
            lease,
            prev_kv: true,
            ..Default::default()
        })
    }

    fn any_txn(&self, space: &Space) -> Request {
        let first = draw(0..KEYS);
        let key = |offset| space.key((first + offset) % KEYS);
        let branch = |length| {
            let all = [
                space.read_all(),
                self.put(key(0), 0),
                delete((key(1), Bytes::new())),
                self.put(key(2), 0),
                space.read_all(),
            ];
            all.into_iter().take(length).map(|it| pb::RequestOp { request: Some(it) }).collect()
        };
        let compare = (0..draw(0..3)).map(|_| space.any_compare()).collect();
        Request::RequestTxn(pb::TxnRequest {
            compare,
            success: branch(draw(1..6)),
            failure: branch(draw(1..3)),
        })
    }

    pub(super) async fn use_keys(&self) {
        let mut session = Session::new(ROOT, None);
        while think(100).await {
            let space = self.any_space();
            let lease = self.leases.borrow().keys().next_back().copied().unwrap_or_default();
            let request = match draw(0..40) {
                0 => {
                    space.compact(&mut session).await;
                    continue;
                }
                1..4 => delete(space.any_range()),
                4..10 => self.put(space.key(draw(0..KEYS)), 0),
                // Half of these keys stay until their lease ends.
                10..14 => self.put(space.key(draw(0..2 * KEYS)), lease),
                14..24 => self.any_txn(space),
                _ => space.any_read(),
            };
            let code = self.send(&mut session, space, request).await.err();
            if code == Some(Code::NotFound) {
                self.check_ended(lease);
            }
        }
    }

    /// Makes a request, and adds it to the history unless it certainly had no effect.
    pub(super) async fn send(
        &self,
        session: &mut Session,
        space: &Space,
        request: Request,
    ) -> Result<Reply, Code> {
        let (floor, compacted) = (space.history.borrow().highest, space.history.borrow().compacted);
        let result = session.call(async |channel| call(channel, request.clone()).await).await;
        let mut history = space.history.borrow_mut();
        let code = result.as_ref().map_or_else(tonic::Status::code, |_| Code::Ok);
        if let Request::RequestRange(pb::RangeRequest { revision: at @ 1.., .. }) = request
            && matches!(code, Code::Ok | Code::OutOfRange)
        {
            let holds = if code == Code::Ok { compacted <= at } else { at < history.compacting };
            check(Check::EtcdCompaction, holds, || {
                format!("revision {at} after compaction {compacted}: {result:?}")
            });
        }
        let response = match &result {
            Ok((header, response)) => {
                Some((header.unwrap_or_default().revision, response.clone().into()))
            }
            Err(status) if status.message() == NO_LEADER => return Err(code),
            Err(_)
                if matches!(
                    code,
                    Code::Unavailable
                        | Code::DeadlineExceeded
                        | Code::Cancelled
                        | Code::Unknown
                        | Code::Internal
                ) =>
            {
                None
            }
            Err(_) => return Err(code),
        };
        history.highest = response.as_ref().map_or(0, |it| it.0).max(history.highest);
        history.calls.push(Call { request, floor, response });
        result.map(|(_, response)| response.into()).map_err(|_| code)
    }
}

async fn call(
    channel: Channel,
    request: Request,
) -> tonic::Result<tonic::Response<(Option<pb::ResponseHeader>, Response)>> {
    let mut kv = KvClient::new(channel);
    Ok(match request {
        Request::RequestRange(it) => {
            kv.range(it).await?.map(|it| (it.header, Response::ResponseRange(it)))
        }
        Request::RequestPut(it) => {
            kv.put(it).await?.map(|it| (it.header, Response::ResponsePut(it)))
        }
        Request::RequestDeleteRange(it) => {
            kv.delete_range(it).await?.map(|it| (it.header, Response::ResponseDeleteRange(it)))
        }
        Request::RequestTxn(it) => {
            kv.txn(it).await?.map(|it| (it.header, Response::ResponseTxn(it)))
        }
    })
}
