//! Clients of followers that take a lease, wait for their group's lock with it, and hold that for a
//! while. A holder is first in the lock's queue for as long as its lease lives.

use super::{
    connections::to,
    renewals::{Renewals, TTL},
    visitor::Visitor,
};
use bytes::Bytes;
use roadstead_proto::{
    etcdserverpb::{
        self as pb, compare, kv_client::KvClient, lease_client::LeaseClient, range_request,
        request_op, response_op,
    },
    v3lockpb::{LockRequest, lock_client::LockClient},
};
use std::time::Duration;
use tokio::{
    select,
    sync::watch,
    time::{Instant, sleep},
};
use tonic::Code;

/// Holders of each group.
pub(super) const COUNT: usize = 3;
/// The keys of the lock's queue begin with this. A lease has no other key.
pub(super) const QUEUE: &str = "lock/";
const QUEUE_END: &str = "lock0";
const NAME: &str = "lock";
/// A holder looks so often whether it has the lock, and gives it up then.
const LOOKS: usize = 8;
const PAUSE: Duration = Duration::from_millis(250);

/// Goes on until it is told to stop, and leaves no key behind.
pub(super) async fn run(
    visitor: Visitor,
    group: i32,
    first_turn: usize,
    mut stop: watch::Receiver<bool>,
) {
    for turn in first_turn.. {
        if *stop.borrow() {
            return;
        }
        let mut leases = LeaseClient::new(visitor.follower(group, turn).connections.of(group));
        let (asked, ttl) = (Instant::now(), TTL.as_secs() as i64);
        let Ok(granted) = leases.lease_grant(to(group, pb::LeaseGrantRequest { ttl, id: 0 })).await
        else {
            sleep(PAUSE).await;
            continue;
        };
        let lease = granted.into_inner().id;
        let mut renewals = Renewals::new(&visitor, group, lease, turn, asked);
        let has_lost_lock = select! {
            () = async { while renewals.confirm().await {} } => continue,
            has_kept = hold(&visitor, group, lease, turn) => !has_kept,
            _ = stop.changed() => false,
        };
        if renewals.confirm().await && has_lost_lock {
            let case = format!("the key of lease {lease:x} in group {group} is gone");
            visitor.report("a client loses a lock before its lease expires", &case);
        }
        revoke(&visitor, group, lease, turn).await;
    }
}

/// Takes the lock and holds it. Whether its key has lasted.
async fn hold(visitor: &Visitor, group: i32, lease: i64, mut turn: usize) -> bool {
    let key = loop {
        let mut locks = LockClient::new(visitor.follower(group, turn).connections.of(group));
        if let Ok(locked) = locks.lock(to(group, LockRequest { name: NAME.into(), lease })).await {
            break locked.into_inner().key;
        }
        turn += 1;
        sleep(PAUSE).await;
    };
    for _ in 0..LOOKS {
        let mut kv = KvClient::new(visitor.follower(group, turn).connections.of(group));
        match kv.txn(to(group, first_while_there_is(&key))).await.map(|it| it.into_inner()) {
            Ok(answer) if !answer.succeeded => return false,
            Ok(answer) => match first(answer) {
                Some(first) if first == key => visitor.count(|kept| &mut kept.locks),
                first => {
                    let case = format!(
                        "{key:?} holds the lock of group {group}, but is queued behind {first:?}"
                    );
                    visitor.report("a lock has two holders", &case);
                }
            },
            Err(_) => turn += 1,
        }
        sleep(PAUSE).await;
    }
    true
}

fn first_while_there_is(key: &Bytes) -> pb::TxnRequest {
    let exists = pb::Compare {
        key: key.clone(),
        result: compare::CompareResult::Greater.into(),
        target: compare::CompareTarget::Version.into(),
        target_union: Some(compare::TargetUnion::Version(0)),
        ..Default::default()
    };
    let oldest = pb::RangeRequest {
        key: QUEUE.into(),
        range_end: QUEUE_END.into(),
        sort_order: range_request::SortOrder::Ascend.into(),
        sort_target: range_request::SortTarget::Create.into(),
        limit: 1,
        ..Default::default()
    };
    let oldest = pb::RequestOp { request: Some(request_op::Request::RequestRange(oldest)) };
    pb::TxnRequest { compare: vec![exists], success: vec![oldest], failure: Vec::new() }
}

fn first(mut answer: pb::TxnResponse) -> Option<Bytes> {
    match answer.responses.pop()?.response? {
        response_op::Response::ResponseRange(mut range) => Some(range.kvs.pop()?.key),
        _ => None,
    }
}

async fn revoke(visitor: &Visitor, group: i32, id: i64, turn: usize) {
    for member in visitor.members.iter().cycle().skip(turn % visitor.members.len()) {
        let mut leases = LeaseClient::new(member.connections.of(group));
        match leases.lease_revoke(to(group, pb::LeaseRevokeRequest { id })).await {
            // A node that lacks the group may answer with the same code.
            Err(status)
                if status.code() != Code::NotFound || !status.message().contains("lease") =>
            {
                sleep(PAUSE).await;
            }
            _ => return,
        }
    }
}
