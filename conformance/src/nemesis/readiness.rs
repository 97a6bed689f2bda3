//! A node that says that it is ready serves.
//!
//! To serve is to answer a linearizable read, and to begin a watch behind all that was acknowledged
//! anywhere when the probe began; in one group at least, since `/readyz` speaks for the node. A node
//! has [`POLLS`] times [`POLL`] for that, unless it says meanwhile that it is not ready, or says
//! nothing.

use super::{
    admin,
    connections::to,
    visitor::{Member, Visitor},
};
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
        probes.spawn(served_beside(member.clone(), groups.clone()));
        select! {
            _ = probes.join_next() => visitor.count(|kept| &mut kept.served),
            led = stays_ready(member) => if let Some(led) = led {
                let case = format!(
                    "node {} has been ready for {:?}, and has served none of these groups at these \
                     revisions: {newest:?}; groups with a leader, poll by poll: {led:?}",
                    member.id,
                    POLL * POLLS
                );
                visitor.report("a node reports ready, but does not serve requests", &case);
            },
        }
        drop(probes);
        sleep(POLL).await;
    }
}

async fn served(member: Member, group: i32, revision: i64) {
    let mut kv = KvClient::new(member.connections.of(group));
    let read = pb::RangeRequest { key: "nothing".into(), ..Default::default() };
    let reads = async {
        while kv.range(to(group, read.clone())).await.is_err() {
            sleep(POLL).await;
        }
    };
    let watches = async {
        while member.watch_from_now(group).await.is_none_or(|behind| behind < revision) {
            sleep(POLL).await;
        }
    };
    // Side by side, since each of the two may take the time of a request.
    tokio::join!(reads, watches);
}

/// A node is also ready for a group that has no clients here. It may be removed at any time, so it
/// is asked from the start.
async fn served_beside(member: Member, of_clients: Vec<i32>) {
    // The groups of clients go first.
    let first = sleep(POLL * (POLLS / 2));
    let (mut asked, mut probes) = (of_clients, JoinSet::new());
    while probes.try_join_next().is_none() {
        for group in admin::groups(member.target).await.unwrap_or_default() {
            if !asked.contains(&group.id) {
                asked.push(group.id);
                probes.spawn(served(member.clone(), group.id, 0));
            }
        }
        sleep(POLL).await;
    }
    first.await;
}

/// A node without any group is ready, and has nothing to serve. Returns the groups that had a
/// leader at each poll.
async fn stays_ready(member: &Member) -> Option<Vec<Vec<i32>>> {
    let mut led = Vec::new();
    for _ in 0..POLLS {
        sleep(POLL).await;
        let present = admin::groups(member.target).await.ok()?;
        if present.is_empty() || !admin::is_ready(member.target).await {
            return None;
        }
        led.push(present.iter().filter(|it| it.leader.is_some()).map(|it| it.id).collect());
    }
    Some(led)
}
