//! What nodes report about themselves and each other.

use super::{Admin, ensure, handle, started, within};
use crate::sim::{
    plan::SECOND,
    tally::Check,
    workload::{any_node, check, draw, group_id, think},
    world,
};
use roadstead::api::types::{Alarm, GroupState, GroupStatus, PeerState, Role};
use roadstead_api::overview::{Health, Overview};
use roadstead_env::rt::{tcp::TcpStream, time::timeout};
use roadstead_spec::{Index, NodeId};
use std::{collections::BTreeMap, fmt::Debug, time::Duration};
use tokio::io::{AsyncReadExt, AsyncWriteExt};

/// The status code and body of an HTTP request, if there is a response.
pub(super) async fn get(node: NodeId, path: &str) -> Option<(u16, String)> {
    let address = world::network(|it| it.address_of(node));
    let exchange = async {
        let (mut stream, mut text) = (TcpStream::connect(address).await.ok()?, String::new());
        let request = format!("GET {path} HTTP/1.0\r\nHost: {address}\r\n\r\n");
        stream.write_all(request.as_bytes()).await.ok()?;
        stream.read_to_string(&mut text).await.ok()?;
        let (head, body) = text.split_once("\r\n\r\n")?;
        Some((head.split(' ').nth(1)?.parse().ok()?, body.to_owned()))
    };
    timeout(Duration::from_secs(5), exchange).await.ok()?
}

pub(super) async fn overview(node: NodeId) -> Result<Overview, String> {
    let (_, body) = get(node, "/v1/cluster").await.ok_or("no response")?;
    serde_json::from_str(&body).map_err(|_| body)
}

/// Whether a node has raised this alarm.
pub(super) async fn has_alarm(node: NodeId, kind: &str) -> Result<(), String> {
    let alarms =
        started(node).await.internal().surveys().node_report(None).await.unwrap_or_default().alarms;
    ensure(alarms.iter().any(|it| it.kind == kind), alarms)
}

/// All nodes must say the same about a place.
fn agree<K: Copy + Debug + Ord, V: Clone + Debug + PartialEq>(
    known: &mut BTreeMap<K, V>,
    place: K,
    said: &V,
) {
    if let Some(before) = known.insert(place, said.clone()) {
        check(Check::Inspection, before == *said, || {
            format!("{place:?} has {before:?} and {said:?}")
        });
    }
}

impl Admin {
    /// Checks what must hold under any fault.
    pub(super) async fn inspect(&self) {
        let (mut entries, mut digests, mut leaders) = Default::default();
        while think(150).await {
            let (Some(node), group) = (handle(any_node()), self.any_group()) else { continue };
            let Some(status) = node.group(group).await else { continue };
            // A sole voter reports its term before that is durable.
            if let Some(leader) = status.leader.as_ref().filter(|it| status.members != [**it]) {
                agree(&mut leaders, (group, status.epoch), leader);
            }
            match draw(0..10) {
                0 => drop(get(any_node(), &format!("/v1/cluster/groups/{group}")).await),
                1 => {
                    let taken = node.snapshot(group).await;
                    check(
                        Check::Inspection,
                        taken
                            .iter()
                            .all(|it| it.0 >= status.snapshot.min(status.first.saturating_sub(1))),
                        || format!("a snapshot reaches {taken:?} after {status:?}"),
                    );
                }
                ..6 => {
                    let Ok(digest) = node.digest(group).await else { continue };
                    agree(&mut digests, (group, digest.applied), &digest.sha256);
                }
                _ => {
                    let from = Index(draw(0..=status.last));
                    let Ok(page) = node.log(group, from, from.plus(50)).await else { continue };
                    for it in page.entries.iter().filter(|it| it.index <= status.commit) {
                        agree(&mut entries, (group, it.index), &(it.kind, it.preview.clone()));
                    }
                }
            }
            let alarms = node.alarms().await;
            let is_false = alarms.iter().any(|it| it.kind == Alarm::CORRUPT);
            check(Check::Status, !is_false, || format!("false corruption alarm: {alarms:?}"));
        }
    }

    /// Without a fault, every alarm must clear, and all nodes must agree on the leaders.
    pub(super) async fn await_health(&self) {
        within(Check::Status, 20 * SECOND, "good health", async || {
            let mut first = None;
            for node in self.plan.members() {
                let place = |it: &GroupStatus| (it.id, it.epoch, it.leader, it.applied);
                let places = Vec::from_iter(self.healthy_groups(node).await?.iter().map(place));
                ensure(*first.get_or_insert(places.clone()) == places, (&first, places))?;
            }
            let probe = get(any_node(), "/readyz").await;
            ensure(matches!(probe, Some((200, _))), probe)?;
            let seen = overview(any_node()).await?;
            let is_whole = seen.groups.len() == self.groups().len();
            ensure(is_whole && seen.groups.iter().all(|it| it.health == Health::Ok), seen)
        })
        .await;
    }

    async fn healthy_groups(&self, id: NodeId) -> Result<Vec<GroupStatus>, String> {
        let node = started(id).await;
        let seen = node.observe().await.ok_or("it is down")?;
        let is_connected = seen.status.peers.iter().all(|it| it.state == PeerState::Connected);
        let is_quiet = seen.status.all_alarms().next().is_none();
        ensure(is_connected && is_quiet && node.internal().is_ready(), &seen.status)?;
        let tuning = self.plan.tuning;
        for it in &seen.groups {
            let serves = it.state == GroupState::Running
                && it.unavailable.is_none()
                && it.leader.is_some_and(|leader| (leader == id.0) == (it.role == Role::Leader));
            let is_even = it.applied == it.last && it.progress.iter().all(|it| it.behind == 0);
            let is_compacted = if self.plan.pbft_groups.contains(&group_id(it.id)) {
                // The larger its state, the fewer checkpoints it takes.
                it.snapshot < it.first + tuning.keep_entries
            } else {
                it.last < it.first + 2 * (tuning.snapshot_entries + tuning.keep_entries)
            };
            ensure(serves && is_even && is_compacted, (id, it))?;
        }
        Ok(seen.groups)
    }
}
