//! The wait queue behind locks and elections: keys under a prefix, ordered by creation revision. It
//! uses etcd's key layout, so callers of these services and client-side implementations share one
//! queue. Source: etcd's `client/v3/concurrency`.

mod election;
mod lock;

use super::{
    asked::Asked,
    error,
    groups::{Answered, Groups},
    kv::Keys,
    lease::{DEFAULT_TTL, Leases},
    monitor::{Monitor, outlast_election},
    watch::{Wanted, Watches},
};
use bytes::Bytes;
use roadstead_kv as kv;
use roadstead_kv::{
    Compare, CompareResult, CompareTarget, DeleteRangeRequest, KeyValue, PutRequest, RangeRequest,
    Request, RequestOp, ResponseOp, SortOrder, SortTarget, TxnRequest, prefix_end,
};
use roadstead_proto::etcdserverpb as pb;
use roadstead_spec::GroupId;
use std::sync::Arc;
use tonic::Status;

/// The header of an answer.
type Header = Option<pb::ResponseHeader>;

/// Serves locks and elections.
#[derive(Clone, Debug)]
pub(super) struct Queues {
    groups: Arc<Groups>,
    keys: Keys,
    leases: Leases,
    watches: Watches,
}

impl Queues {
    pub(super) fn new(groups: &Arc<Groups>, watches: &Watches) -> Self {
        Self {
            groups: Arc::clone(groups),
            keys: Keys::new(groups),
            leases: Leases::new(groups),
            watches: watches.clone(),
        }
    }
}

/// A queue in its group.
#[derive(Clone, Debug)]
struct Queue {
    queues: Queues,
    asked: Asked,
    group: GroupId,
    prefix: Bytes,
}

/// A key in a queue. Dropped before its turn has come, it leaves the queue: whoever waited is gone.
#[derive(Debug)]
struct Waiter {
    queue: Queue,
    key: Bytes,
    /// The revision that created it.
    created: i64,
    lease: i64,
    /// Of the write that joined the queue.
    joined: Header,
    /// The value that an earlier call with the same lease has left.
    found: Option<Bytes>,
    is_kept: bool,
}

impl Queue {
    /// The queue of a name.
    fn new(queues: &Queues, asked: &Asked, name: &[u8]) -> Result<Self, Status> {
        let prefix: Bytes = [name, b"/"].concat().into();
        let group = queues.groups.admitted_group(asked)?;
        Ok(Self { queues: queues.clone(), asked: asked.clone(), group, prefix })
    }

    /// The queue of a waiter, whose key says the rest.
    fn of_waiter(queues: &Queues, asked: &Asked) -> Result<Self, Status> {
        let group = queues.groups.admitted_group(asked)?;
        Ok(Self { queues: queues.clone(), asked: asked.clone(), group, prefix: Bytes::new() })
    }

    /// Joins at the end, or finds the waiter that this lease has. Lease 0 stands for a new one.
    async fn join(&self, lease: i64, value: Bytes) -> Result<Waiter, Status> {
        // In a task of its own: if the client goes meanwhile, there is a waiter to be dropped.
        let mut queue = self.clone();
        // A write that is abandoned at the deadline could leave a key that nobody deletes.
        (queue.asked.timeout, queue.asked.deadline) = (self.queues.groups.policy.timeout, None);
        let joined = roadstead_env::rt::spawn(async move { queue.put_key(lease, value).await });
        joined.await.map_err(|_| error::stopped())?
    }

    async fn put_key(&self, lease: i64, value: Bytes) -> Result<Waiter, Status> {
        let lease = match lease {
            0 => self.queues.leases.grant(&self.asked, 0, DEFAULT_TTL).await?.id,
            lease => lease,
        };
        let key: Bytes = [&self.prefix[..], format!("{lease:x}").as_bytes()].concat().into();
        let put = PutRequest { lease, ..PutRequest::new(key.clone(), value) };
        // An earlier call may still wait, on another node. A new version keeps it from deleting the
        // key.
        let adopt = PutRequest { lease, ignore_value: true, ..PutRequest::new(key.clone(), "") };
        let txn = TxnRequest {
            compare: vec![created(&key, 0)],
            success: vec![RequestOp::Put(put)],
            failure: vec![RequestOp::Put(adopt), RequestOp::Range(RangeRequest::key(key.clone()))],
        };
        let (joined, mut answer) = self.txn(txn).await?;
        let (created, found) = match answer.responses.pop() {
            Some(ResponseOp::Range(mut found)) => {
                let KeyValue { create_revision, value, .. } = found.kvs.pop().unwrap_or_default();
                (create_revision, Some(value))
            }
            _ => (answer.revision, None),
        };
        // What was there before this call is not for it to take away.
        let is_kept = found.is_some();
        Ok(Waiter { queue: self.clone(), key, created, lease, joined, found, is_kept })
    }

    /// The key at the front.
    async fn front(&self) -> Result<(Header, i64, Option<KeyValue>), Status> {
        self.find(SortOrder::Ascend, 0).await
    }

    /// The first or the last key of those that were created up to a revision; 0: of all.
    async fn find(
        &self,
        sort_order: SortOrder,
        max_create_revision: i64,
    ) -> Result<(Header, i64, Option<KeyValue>), Status> {
        let range = RangeRequest {
            limit: 1,
            sort_order,
            sort_target: SortTarget::Create,
            max_create_revision,
            ..RangeRequest::prefix(self.prefix.clone())
        };
        let request = Request::Range(range);
        let query = || self.queues.groups.query(&self.asked, self.group, &request, false);
        let answered = outlast_election(&self.asked, query).await?;
        let kv::Response::Range(range) = answered.response()? else {
            return Err(answered.foreign());
        };
        let found = range.kvs.first().map(|kv| owned(kv, &answered));
        Ok((answered.from.header(range.revision), range.revision, found))
    }

    /// Waits until something changes in the queue behind a revision, or the users do.
    async fn changed(&self, revision: i64) -> Result<(), Status> {
        let (key, range_end) = (self.prefix.clone(), prefix_end(&self.prefix));
        self.queues.watches.changed(self.group, Wanted { key, range_end }, revision).await
    }

    /// Waits for something in the queue, for as long as this member serves.
    async fn guard<T>(&self, work: impl Future<Output = Result<T, Status>>) -> Result<T, Status> {
        Monitor::new(&self.queues.groups, &self.asked)
            .guard(&self.queues.groups, self.group, work)
            .await
    }

    /// Carries a transaction out.
    async fn txn(&self, txn: TxnRequest) -> Result<(Header, kv::TxnResponse), Status> {
        let answered =
            self.queues.groups.write(&self.asked, self.group, &Request::Txn(txn)).await?;
        let answer: kv::Answer = kv::decode(&answered.bytes).map_err(|_| answered.foreign())?;
        // etcd gives these services' errors no code of their own.
        match answer.map_err(|error| Status::unknown(error.to_string()))? {
            kv::Response::Txn(txn) => Ok((answered.from.header(txn.revision), txn)),
            _ => Err(answered.foreign()),
        }
    }
}

impl Waiter {
    /// Waits until this waiter is at the front. Others that are before it are waited for one by
    /// one, the last of them first, so that one that leaves wakes one.
    async fn reach_front(mut self) -> Result<(Header, Self), Status> {
        loop {
            let (header, revision, before) =
                self.queue.find(SortOrder::Descend, self.created - 1).await?;
            let Some(before) = before else {
                self.still_exists().await?;
                self.is_kept = true;
                return Ok((header, self));
            };
            let (watches, group) = (&self.queue.queues.watches, self.queue.group);
            let wanted = Wanted { key: before.key, range_end: Bytes::new() };
            self.queue.guard(watches.changed(group, wanted, revision)).await?;
        }
    }
}

impl Waiter {
    /// Its lease may have ended while others were waited for.
    async fn still_exists(&self) -> Result<(), Status> {
        let (_, answer) = self
            .queue
            .txn(TxnRequest {
                compare: vec![created(&self.key, self.created)],
                ..TxnRequest::default()
            })
            .await?;
        if answer.succeeded { Ok(()) } else { Err(Status::unknown("mutex: session is expired")) }
    }
}

impl Drop for Waiter {
    fn drop(&mut self) {
        if self.is_kept {
            return;
        }
        let mut txn = leave(self.key.clone(), self.created);
        txn.compare.push(Compare { target: CompareTarget::Version(1), ..created(&self.key, 0) });
        // The client's timeout no longer applies. If this fails, the key ends with its
        // lease.
        let mut queue = self.queue.clone();
        queue.asked.deadline = None;
        (queue.asked.timeout, queue.asked.require_leader) =
            (queue.queues.groups.policy.timeout, false);
        roadstead_env::rt::spawn(async move { queue.txn(txn).await.map(drop) });
    }
}

/// Deletes a key unless it was created anew.
fn leave(key: Bytes, revision: i64) -> TxnRequest {
    TxnRequest {
        compare: vec![created(&key, revision)],
        success: vec![RequestOp::DeleteRange(DeleteRangeRequest::key(key))],
        failure: Vec::new(),
    }
}

/// Holds if a key was created by this revision; 0: if there is none.
fn created(key: &Bytes, revision: i64) -> Compare {
    Compare {
        key: key.clone(),
        range_end: Bytes::new(),
        result: CompareResult::Equal,
        target: CompareTarget::Create(revision),
    }
}

fn owned(kv: &KeyValue<&[u8]>, answered: &Answered) -> KeyValue {
    KeyValue {
        key: answered.bytes.slice_ref(kv.key),
        create_revision: kv.create_revision,
        mod_revision: kv.mod_revision,
        version: kv.version,
        value: answered.bytes.slice_ref(kv.value),
        lease: kv.lease,
    }
}
