//! A member shows what it has acknowledged (I-L6). A client changes something through a member, and
//! at once asks the same member in a way that needs no quorum.
//!
//! A member may refuse to answer. An answer from before the change is excused only if the member's
//! process has started since: it applies its log again then.

use super::{
    admin,
    book::stored,
    connections::to,
    visitor::{Member, Visitor},
};
use bytes::Bytes;
use roadstead_proto::etcdserverpb::{self as pb, compare, kv_client::KvClient};
use std::time::{Duration, Instant};
use tokio::{sync::watch, time::sleep};
use tonic::{Code, transport::Channel};

const KEY: Bytes = Bytes::from_static(b"acknowledged");
const PAUSE: Duration = Duration::from_millis(50);

/// What must show the change.
#[derive(Clone, Copy, Debug)]
enum Look {
    /// A serializable read finds a put.
    Read,
    /// A transaction of compares alone, which is serializable, finds it.
    Compare,
    /// A watch from now begins behind it.
    Watch,
    /// A serializable read from before a compaction is refused.
    Compaction,
}

impl Look {
    const ALL: [Self; 4] = [Self::Read, Self::Compare, Self::Watch, Self::Compaction];

    const fn failure(self) -> &'static str {
        match self {
            Self::Read => "I-L6 is violated: a serializable read misses an acknowledged put",
            Self::Compare => "I-L6 is violated: a compare misses an acknowledged put",
            Self::Watch => "I-L6 is violated: a new watch starts before an acknowledged put",
            Self::Compaction => "I-L6 is violated: a read misses an acknowledged compaction",
        }
    }
}

/// Goes from member to member until it is told to stop.
pub(super) async fn run(visitor: Visitor, group: i32, stop: watch::Receiver<bool>) {
    for member in visitor.members.iter().cycle() {
        for look in Look::ALL {
            if *stop.borrow() {
                return;
            }
            sleep(PAUSE).await;
            let begun = Instant::now();
            let Some((revision, is_shown)) = change_and_look(&visitor, member, group, look).await
            else {
                break;
            };
            if is_shown {
                visitor.count(|kept| &mut kept.shown);
            } else if has_run_since(member, begun).await {
                let case = format!("node {}, revision {revision} of group {group}", member.id);
                visitor.report(look.failure(), &case);
            }
        }
    }
}

/// The revision of the change, and whether it is shown; `None` without an answer.
async fn change_and_look(
    visitor: &Visitor,
    member: &Member,
    group: i32,
    look: Look,
) -> Option<(i64, bool)> {
    let mut kv = KvClient::new(member.connections.of(group));
    let revision = match look {
        Look::Compaction => compact(visitor, &mut kv, group).await?,
        _ => put(visitor, &mut kv, group).await?,
    };
    let read = pb::RangeRequest { key: KEY, serializable: true, ..Default::default() };
    let is_shown = match look {
        Look::Read => {
            let found = kv.range(to(group, read)).await.ok()?.into_inner();
            found.kvs.first().is_some_and(|item| item.mod_revision >= revision)
        }
        Look::Compare => {
            let compare = vec![pb::Compare {
                key: KEY,
                result: compare::CompareResult::Greater.into(),
                target: compare::CompareTarget::Mod.into(),
                target_union: Some(compare::TargetUnion::ModRevision(revision - 1)),
                ..Default::default()
            }];
            let txn = pb::TxnRequest { compare, ..Default::default() };
            kv.txn(to(group, txn)).await.ok()?.into_inner().succeeded
        }
        Look::Watch => member.watch_from_now(group).await? >= revision,
        Look::Compaction => {
            match kv.range(to(group, pb::RangeRequest { revision: revision - 1, ..read })).await {
                Ok(_) => false,
                // The other reason for this code is a revision of the future.
                Err(status) if status.code() == Code::OutOfRange => {
                    status.message().contains("compacted")
                }
                Err(_) => return None,
            }
        }
    };
    Some((revision, is_shown))
}

async fn put(visitor: &Visitor, kv: &mut KvClient<Channel>, group: i32) -> Option<i64> {
    let value = visitor.book.lock().tick();
    let put = pb::PutRequest { key: KEY, value: stored(group, value).into(), ..Default::default() };
    let revision = kv.put(to(group, put)).await.ok()?.into_inner().header?.revision;
    visitor.book.lock().revisions_of(group).note(revision, (KEY, Some(value)));
    Some(revision)
}

/// Compacts what no watcher needs any more, so that their check loses no event.
async fn compact(visitor: &Visitor, kv: &mut KvClient<Channel>, group: i32) -> Option<i64> {
    let revision = visitor.book.lock().revisions_of(group).compacts_delivered()?;
    let request = pb::CompactionRequest { revision, physical: false };
    kv.compact(to(group, request)).await.ok().map(|_| revision)
}

/// Whether the process that answers next is older than a moment.
async fn has_run_since(member: &Member, moment: Instant) -> bool {
    // Longer than a node stalls or stays down.
    const TIMEOUT: Duration = Duration::from_secs(20);
    while moment.elapsed() < TIMEOUT {
        let passed = moment.elapsed();
        if let Ok(status) = admin::status(member.target).await {
            return status.uptime_seconds > passed.as_secs_f64();
        }
        sleep(PAUSE).await;
    }
    true
}
