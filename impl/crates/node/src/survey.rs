//! Surveys: a node says how it and its members are, to its own handlers and to its peers. So any
//! node can show the whole cluster. Questions and answers are postcard (docs/reference/wire.md).

mod diagnostics;
mod tenants;

use super::{
    event_loop::EventLoop,
    events::Events,
    handle::{Command, Handle},
    open::millis,
    status::StatusView,
};
use crate::Internal;
use bytes::Bytes;
use roadstead_base::{
    api_types::{Alarm, TransferStatus},
    histogram::{Counts, quantile},
    overview::{Election, EventRow},
    response::{Rejection, Response},
};
use roadstead_net::{
    port::LinkState,
    tls::{Expiry, NodeTls},
};
use roadstead_shard::{Hop, Millis, Operation, Summary};
use roadstead_spec::{
    GroupId, NodeId,
    wire::body::{Consistency, Relay, RelayKind},
};
use serde::{Deserialize, Serialize, de::DeserializeOwned};
use std::{collections::BTreeMap, time::Duration};

/// How long a peer may take to answer.
const TIMEOUT: Duration = Duration::from_secs(2);
/// Pages that are taken from one node: a million groups. A peer that lies could go on for long.
pub(super) const PAGES_MAX: usize = 500;
/// Time between two looks at the alarms.
const LOOK_MS: u64 = 500;
/// Times of syncs are those of the current window of this length and the one before.
const SYNC_WINDOW_MS: u64 = 30_000;

/// Variants are only ever added at the end.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(crate) enum Question {
    Ping,
    Node,
    Groups {
        from: i32,
    },
    Group(i32),
    /// Only nodes of 0.4 ask this. The empty answer says that there are none to compare.
    Routes,
    Transfers,
    Census {
        founder: NodeId,
        from: i32,
    },
    /// A message of [`crate::cluster`] follows.
    Cluster,
    /// The answer is a string of JSON, so that later releases can add fields.
    Diagnostics {
        /// Only nodes of 0.4 read this.
        lists_kv_groups: bool,
    },
    /// A call of [`crate::backup`] follows.
    Backup,
    /// The answer is a string of JSON, too.
    Tenants {
        from: i32,
    },
    Holding(i32),
    Elections(i32),
}

/// What a node says of itself.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct NodeReport {
    /// Of the program.
    pub version: String,
    /// Of its configuration.
    pub zone: Option<String>,
    /// Since it began.
    pub uptime_seconds: f64,
    /// The peers that it is connected with.
    pub connected: Vec<u32>,
    /// Size of the data folder's disk.
    pub disk_bytes: u64,
    /// Of it, free.
    pub disk_free_bytes: u64,
    /// With fewer free bytes writes are refused.
    pub reserve_bytes: u64,
    /// p50 and p99 of the syncs of the last 30 to 60 seconds.
    pub sync_seconds: [f64; 2],
    /// When the first of its certificates ends, and the first of their authorities, in Unix time.
    pub certificates_end: [Option<u64>; 2],
    /// Those that last.
    pub alarms: Vec<AlarmReport>,
    /// The newest first.
    pub events: Vec<EventRow>,
}

/// An [`Alarm`] in the compact encoding between nodes.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct AlarmReport {
    /// What it is.
    pub kind: String,
    /// The node that it is about.
    pub node: u32,
    /// The group that it is about.
    pub group: Option<i32>,
    /// In words, with what to do.
    pub reason: String,
}

/// What a node says of one member.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct MemberReport {
    /// Its numbers.
    pub summary: Summary,
    /// What it replicates.
    pub service: String,
    /// Why it takes no writes just now, and what to do.
    pub unavailable: Option<String>,
}

/// Why a survey has no answer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NoReport {
    /// The peer is not connected.
    NotAsked,
    /// No answer came in time, or none that can be read.
    Unanswered,
}

/// Each takes the peer that is asked; `None` is this node.
impl Handle {
    pub(super) async fn survey_peer(&self, peer: NodeId, question: Question) -> Response {
        let bytes = encode(&question).unwrap_or_default();
        let query = Operation::Query { bytes, consistency: Consistency::Stale };
        self.internal()
            .request_as_node(Some(Hop::new(peer, RelayKind::Survey)), Relay::USERS, query, TIMEOUT)
            .await
    }

    pub(super) async fn survey<T: DeserializeOwned>(
        &self,
        peer: Option<NodeId>,
        question: Question,
    ) -> Result<T, NoReport> {
        let answer = match peer {
            None => self.ask(|reply| Command::Survey { question, reply }).await.flatten(),
            Some(peer) => match self.survey_peer(peer, question).await {
                Response::Answered { answer, .. } => Some(answer),
                Response::Rejected(Rejection::NoSuchGroup) => return Err(NoReport::NotAsked),
                _ => None,
            },
        };
        answer.and_then(|it| postcard::from_bytes(&it).ok()).ok_or(NoReport::Unanswered)
    }
}

impl Internal<'_> {
    /// Asks for nothing, to measure the round trip.
    pub async fn ping(self, peer: NodeId) -> Result<(), NoReport> {
        self.0.survey(Some(peer), Question::Ping).await
    }

    /// How a node is.
    pub async fn node_report(self, peer: Option<NodeId>) -> Result<NodeReport, NoReport> {
        self.0.survey(peer, Question::Node).await
    }

    /// What it sends to replicas that are catching up.
    pub async fn transfers(self, peer: Option<NodeId>) -> Vec<TransferStatus> {
        self.0.survey(peer, Question::Transfers).await.unwrap_or_default()
    }

    /// How its member of a group is, if it has one.
    pub async fn member_report(
        self,
        peer: Option<NodeId>,
        group: GroupId,
    ) -> Result<Option<MemberReport>, NoReport> {
        self.0.survey(peer, Question::Group(group.get())).await
    }

    /// The last leaders that its member of a group has seen. Nodes of 0.4 report none.
    pub async fn elections(self, peer: Option<NodeId>, group: GroupId) -> Vec<Election> {
        self.0.survey(peer, Question::Elections(group.get())).await.unwrap_or_default()
    }

    /// All its members, ascending. Each page takes a turn of its own.
    pub async fn summaries(self, peer: Option<NodeId>) -> Result<Vec<Summary>, NoReport> {
        let (mut all, mut from) = (Vec::new(), 0);
        for _ in 0..PAGES_MAX {
            let (page, next): (Vec<Summary>, _) =
                self.0.survey(peer, Question::Groups { from }).await?;
            all.extend(page);
            match next {
                Some(next) if next > from => from = next,
                Some(_) => break,
                None => return Ok(all),
            }
        }
        Err(NoReport::Unanswered)
    }
}

/// What the event loop keeps only for surveys.
#[derive(Debug, Default)]
pub(crate) struct Surveyed {
    pub(crate) zone: Option<String>,
    /// Of all addresses, that of the peers first.
    pub(crate) certificates: Vec<NodeTls>,
    pub(crate) events: Events,
    /// Since when this node leads each membership change.
    changing: BTreeMap<GroupId, Millis>,
    /// The number of founders of each group that has had a forced recovery.
    recovered: BTreeMap<GroupId, usize>,
    looked: u64,
    /// The histogram of syncs when the last window began, and when this one did.
    sync_marks: [Counts; 2],
}

impl Surveyed {
    pub(crate) fn new(zone: Option<String>, certificates: Vec<NodeTls>) -> Self {
        Self { zone, certificates, ..Self::default() }
    }
}

impl EventLoop {
    /// After each turn. Returns whether it has answered a peer, which takes another turn.
    pub(super) fn serve_surveys(&mut self, now: Millis) -> bool {
        for (group, members) in self.shard.take_changed_members() {
            self.router.handle().cluster.journal.note(Some(group));
            let text = || format!("changed the members of group {group} to {members}");
            self.surveyed.events.note_group(now, super::events::Kind::Members, group, text);
        }
        for group in self.shard.take_resized() {
            self.router.handle().cluster.journal.note(Some(group));
        }
        if now.0 >= self.surveyed.looked + LOOK_MS {
            self.look(now);
        }
        let surveys = self.shard.take_surveys();
        for (reply, question) in &surveys {
            let answer = match postcard::take_from_bytes(question) {
                Ok((Question::Cluster, rest))
                    if crate::cluster::serve(self.router.handle(), *reply, rest) =>
                {
                    continue;
                }
                Ok((Question::Backup, rest))
                    if crate::backup::serve(self.router.handle(), *reply, rest) =>
                {
                    continue;
                }
                decoded => decoded.ok().and_then(|it| self.status_view().answer(it.0)),
            };
            self.shard.answer_survey(*reply, answer);
        }
        !surveys.is_empty()
    }

    fn look(&mut self, now: Millis) {
        let raised =
            self.status_view().alarm_reports().into_iter().map(|alarm| alarm.kind).collect();
        let surveyed = &mut self.surveyed;
        surveyed.events.set_alarms(now, raised);
        if now.0 / SYNC_WINDOW_MS > surveyed.looked / SYNC_WINDOW_MS {
            let syncs = self.workers.durability.stats().syncs.counts();
            surveyed.sync_marks = [surveyed.sync_marks[1], syncs];
        }
        surveyed.looked = now.0;
    }
}

impl StatusView<'_> {
    pub(super) fn answer(&self, question: Question) -> Option<Bytes> {
        let shard = self.shard;
        match question {
            Question::Cluster | Question::Backup => None,
            Question::Ping => encode(&()),
            Question::Routes => Some(Bytes::new()),
            Question::Node => encode(&self.report()),
            Question::Diagnostics { .. } => {
                encode(&serde_json::to_string(&self.diagnostics()).ok()?)
            }
            Question::Tenants { from } => {
                encode(&serde_json::to_string(&self.tenants_page(GroupId::new(from)?)).ok()?)
            }
            Question::Holding(id) => encode(&self.holding(GroupId::new(id)?)),
            Question::Elections(id) => {
                encode(&self.surveyed.events.elections(GroupId::new(id)?, millis(self.started)))
            }
            Question::Transfers => encode(&shard.transfers()),
            Question::Census { founder, from } => encode(&self.census_page(founder, from)),
            Question::Groups { from } => {
                let (page, next) = shard.summaries(GroupId::new(from)?);
                encode(&(page, next.map(GroupId::get)))
            }
            Question::Group(id) => {
                let group = GroupId::new(id)?;
                let found = shard.summary(group).zip(shard.status(group));
                encode(&found.map(|(summary, status)| MemberReport {
                    summary,
                    service: status.service,
                    unavailable: status.unavailable,
                }))
            }
        }
    }

    fn report(&self) -> NodeReport {
        let surveyed = self.surveyed;
        let peers = self.port_status().peers.into_iter();
        let connected = peers.filter(|peer| matches!(peer.state, LinkState::Connected { .. }));
        let disk =
            self.data_dir.space.as_ref().map(|watch| (watch.disk(), watch.reserve().bytes()));
        let mut syncs = self.workers.durability.stats().syncs.counts();
        syncs.iter_mut().zip(surveyed.sync_marks[0]).for_each(|(count, before)| *count -= before);
        let first_end = |of: fn(Expiry) -> Option<Duration>| {
            let ends = surveyed.certificates.iter().filter_map(|tls| of(tls.expiry()));
            ends.min().map(|end| end.as_secs())
        };
        NodeReport {
            version: env!("CARGO_PKG_VERSION").to_owned(),
            zone: surveyed.zone.clone(),
            uptime_seconds: self.started.elapsed().as_secs_f64(),
            connected: connected.map(|peer| peer.node.0).collect(),
            disk_bytes: disk.map_or(0, |(disk, _)| disk.total),
            disk_free_bytes: disk.map_or(0, |(disk, _)| disk.free),
            reserve_bytes: disk.map_or(0, |(_, reserve)| reserve),
            sync_seconds: [0.5, 0.99].map(|share| quantile(&syncs, share)),
            certificates_end: [first_end(|it| Some(it.own)), first_end(|it| it.authority)],
            alarms: self.alarm_reports(),
            events: surveyed.events.rows(self.options.node, millis(self.started)),
        }
    }

    fn alarm_reports(&self) -> Vec<AlarmReport> {
        let report =
            |Alarm { kind, node, group, reason, .. }| AlarmReport { kind, node, group, reason };
        self.alarms().into_iter().map(report).collect()
    }
}

fn encode(value: &impl Serialize) -> Option<Bytes> {
    postcard::to_allocvec(value).ok().map(Bytes::from)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tests::{run, stepped};
    use roadstead_store::space::Room;

    #[test]
    fn alarms_become_events_at_the_next_poll() {
        run(async {
            let mut node = stepped(&[]).await;
            node.look(Millis(1_000));
            node.room_changed(Room::Tight);
            for (now, newest) in
                [(1_499, "node 1 started"), (1_500, "node 1 raised the alarm no_space")]
            {
                assert!(!node.serve_surveys(Millis(now)));
                assert_eq!(node.status_view().report().events[0].text, newest);
            }
        });
    }

    #[test]
    fn a_sync_is_reported_for_two_windows() {
        run(async {
            let mut node = stepped(&[]).await;
            node.workers.durability.stats().synced(Duration::from_millis(50));
            for now in [1, 29_999, 30_000, 30_001, 59_999, 60_000] {
                node.look(Millis(now));
                assert_eq!(
                    node.status_view().report().sync_seconds[0] > 0.0,
                    now < 60_000,
                    "at {now}"
                );
            }
        });
    }
}
