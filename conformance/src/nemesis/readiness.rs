//! A node that says that it is ready serves.
//!
//! To serve is to answer a linearizable read, and to begin a watch behind all that was acknowledged
//! anywhere when the probe began; in one group at least, since `/readyz` speaks for the node. A node
//! has [`POLLS`] times [`POLL`] for that, unless it says meanwhile that it is not ready, or says
//! nothing.

use super::{
    admin,
    clients::to,
    visitor::{Member, Visitor},
};
use roadstead::api::types::GroupStatus;
use roadstead_proto::etcdserverpb::{self as pb, kv_client::KvClient};
use std::time::Duration;
use tokio::{select, task::JoinSet, time::sleep};

const POLL: Duration = Duration::from_millis(200);
/// As long as a request may wait, and more than twice the time after which a disk counts as
/// stalled. Polls are counted, so that a stall of this process takes no time from the node.
const POLLS: u32 = 25;

/// Probes one node until it is dropped.
pub(super) async fn run(visitor: Visitor, member: usize, groups: Vec<i32>) {
    let member = &visitor.members[member];
    loop {
        let newest = |group: &i32| (*group, visitor.book.lock().revisions_of(*group).newest());
        let newest: Vec<_> = groups.iter().map(newest).collect();
        let mut probes: JoinSet<()> =
            newest.iter().map(|(group, at)| served(member.clone(), *group, *at)).collect();
        select! {
            _ = probes.join_next() => visitor.count(|kept| &mut kept.served),
            is_ready = stays_ready(member, &groups) => if is_ready {
                let case = format!(
                    "node {} has been ready for {:?}, and has served none of these groups at these \
                     revisions: {newest:?}",
                    member.id,
                    POLL * POLLS
                );
                visitor.report("a node says that it is ready, and does not serve", &case);
            },
        }
        drop(probes);
        sleep(POLL).await;
    }
}

async fn served(member: Member, group: i32, revision: i64) {
    let mut kv = KvClient::new(member.channel.clone());
    let read = pb::RangeRequest { key: "nothing".into(), ..Default::default() };
    while kv.range(to(group, read.clone())).await.is_err() {
        sleep(POLL).await;
    }
    while member.watch_from_now(group).await.is_none_or(|behind| behind < revision) {
        sleep(POLL).await;
    }
}

async fn stays_ready(member: &Member, groups: &[i32]) -> bool {
    for _ in 0..POLLS {
        sleep(POLL).await;
        let Ok(present) = admin::groups(member.address).await else { return false };
        if is_about_other_groups(&present, groups) || !admin::is_ready(member.address).await {
            return false;
        }
    }
    true
}

/// A node is also ready without a group, or for one that has no clients here. That explains its
/// answer only while none of the clients' groups knows a leader on it.
fn is_about_other_groups(present: &[GroupStatus], groups: &[i32]) -> bool {
    let (probed, others): (Vec<_>, Vec<_>) = present.iter().partition(|it| groups.contains(&it.id));
    probed.is_empty() || (!others.is_empty() && probed.iter().all(|it| it.leader.is_none()))
}
