//! The test harness for one group, in virtual time. A test decides which frames are lost, and sees
//! all that were sent. The simulation asks whether a group survives; these tests ask how soon, and
//! at what cost.

use super::{
    STEP_MS, frames,
    host::Host,
    machine::count_of,
    opening,
    sent::{Sent, name},
    up,
};
use crate::{Input, Millis, Operation, Outputs, ReplyTo, Request};
use bytes::Bytes;
use roadstead_api::types::{GroupStatus, Queues, Role};
use roadstead_base::{
    frame::{ConnId, Frame},
    response::Response,
    settings::Limits,
};
use roadstead_spec::{
    GroupId, NodeId,
    wire::{
        Header, Lane, MessageType, Version,
        body::{Consistency, PbftBody, Route},
    },
};
use std::collections::{BTreeMap, BTreeSet, VecDeque};

/// The one that the legacy header carries.
pub(super) const GROUP: GroupId = GroupId::DEFAULT;
/// How long a request may take, in milliseconds.
pub(super) const DEADLINE_MS: u64 = 8_000;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    Raft,
    /// Raft with the legacy header.
    Legacy,
    Pbft,
}

/// Makes a test of a function for each of the kinds behind its name.
macro_rules! on {
    ($($test:ident: $($kind:ident)+;)*) => {
        $(#[expect(non_snake_case, reason = "named as their kinds")]
        mod $test {
            $(#[test]
            fn $kind() {
                super::$test(super::Kind::$kind);
            })+
        })*
    };
}
pub(super) use on;

/// Gets who says what, and says something in its place.
type Change = Box<dyn Fn(NodeId, PbftBody<'_>, &mut dyn FnMut(PbftBody<'_>))>;

pub(super) struct Group {
    kind: Kind,
    pub(super) now: Millis,
    pub(super) hosts: BTreeMap<NodeId, Host>,
    /// Who led at first, and two of the others.
    pub(super) leader: NodeId,
    pub(super) follower: NodeId,
    pub(super) third: NodeId,
    /// Since the group first had a leader.
    pub(super) sent: Vec<Sent>,
    /// Frames for native clients.
    pub(super) told: Vec<Frame>,
    /// By request.
    pub(super) answers: Vec<Option<Response>>,
    /// How long frames of version 1 are under way, beside their step.
    pub(super) delay_ms: u64,
    under_way: VecDeque<(Millis, NodeId, Input)>,
    /// The bandwidth of the bulk lanes to the third member, in bytes per millisecond.
    pub(super) bulk_rate: Option<u64>,
    /// How long their frames wait behind those of other groups.
    pub(super) bulk_queue_ms: u64,
    /// Frames on those lanes, each with the microsecond of its arrival.
    slow_link: VecDeque<(u64, Input)>,
    away: BTreeSet<NodeId>,
    is_lost: Box<dyn FnMut(&Sent) -> bool>,
    change: Option<Change>,
}

impl Group {
    pub(super) fn new(kind: Kind) -> Self {
        Self::with(kind, Limits::default())
    }

    /// A group with a leader and the default timers.
    pub(super) fn with(kind: Kind, limits: Limits) -> Self {
        Self::of(kind, 3 + u32::from(kind == Kind::Pbft), limits)
    }

    pub(super) fn of(kind: Kind, members: u32, limits: Limits) -> Self {
        let nodes: Vec<_> = (1..=members).map(NodeId).collect();
        let mut group = Self {
            kind,
            now: Millis(0),
            hosts: nodes.iter().map(|id| (*id, Host::new(kind, *id, &nodes, limits))).collect(),
            leader: nodes[0],
            follower: nodes[1],
            third: nodes[2],
            sent: Vec::new(),
            told: Vec::new(),
            answers: Vec::new(),
            delay_ms: 0,
            under_way: VecDeque::new(),
            bulk_rate: None,
            bulk_queue_ms: 0,
            slow_link: VecDeque::new(),
            away: nodes.iter().copied().collect(),
            is_lost: Box::new(|_| false),
            change: None,
        };
        group.pass(20);
        nodes.iter().for_each(|node| group.connect(*node));
        group.within(3_000, |group| group.leads().is_some());
        group.pass(1_000);
        group.leader = group.leads().unwrap();
        let others: Vec<_> = nodes.into_iter().filter(|node| *node != group.leader).collect();
        (group.follower, group.third) = (others[0], others[1]);
        group.sent.clear();
        group
    }

    /// Connects a node that does not have the group.
    pub(super) fn add(&mut self, node: NodeId, limits: Limits) {
        self.hosts.insert(node, Host::new(self.kind, node, &self.nodes(), limits));
        self.away.insert(node);
        self.connect(node);
        self.pass(20);
    }

    pub(super) fn host(&mut self, node: NodeId) -> &mut Host {
        self.hosts.get_mut(&node).unwrap()
    }

    pub(super) fn status(&self, node: NodeId) -> GroupStatus {
        self.hosts[&node].shard.reports().status(GROUP).unwrap()
    }

    /// The nodes that are connected.
    pub(super) fn nodes(&self) -> Vec<NodeId> {
        self.hosts.keys().copied().filter(|node| !self.away.contains(node)).collect()
    }

    /// Who of them leads in the newest term.
    pub(super) fn leads(&self) -> Option<NodeId> {
        let leaders =
            self.nodes().into_iter().filter(|node| self.status(*node).role == Role::Leader);
        leaders.max_by_key(|node| self.status(*node).epoch)
    }

    /// From now on these frames are lost, and no others.
    pub(super) fn lose(&mut self, is_lost: impl FnMut(&Sent) -> bool + 'static) {
        self.is_lost = Box::new(is_lost);
    }

    /// From now on the frames of a PBFT group go through this.
    pub(super) fn change(
        &mut self,
        change: impl Fn(NodeId, PbftBody<'_>, &mut dyn FnMut(PbftBody<'_>)) + 'static,
    ) {
        self.change = Some(Box::new(change));
    }

    /// Delivers a frame that no shard has sent.
    pub(super) fn say(&mut self, peer: NodeId, to: &[NodeId], body: &PbftBody<'_>) {
        for to in to {
            self.host(*to).inbox.push(Input::PeerFrames { peer, frames: encoded(peer, *to, body) });
        }
        self.pass(30);
    }

    pub(super) fn restart(&mut self, node: NodeId) {
        let now = self.now;
        self.disconnect(node);
        self.host(node).restart(now);
        self.pass(20);
        self.connect(node);
    }

    pub(super) fn sent(&self, name: &str) -> Vec<&Sent> {
        self.sent.iter().filter(|sent| sent.name == name).collect()
    }

    pub(super) fn disconnect(&mut self, node: NodeId) {
        self.away.insert(node);
        for (one, peer) in self.pairs(node) {
            let down = match self.kind {
                Kind::Legacy => vec![
                    Input::LegacyDown { peer, conn: dialled(one, peer) },
                    Input::Gone(dialled(peer, one)),
                ],
                Kind::Raft | Kind::Pbft => vec![Input::PeerDown(peer)],
            };
            self.host(one).inbox.extend(down);
        }
    }

    pub(super) fn connect(&mut self, node: NodeId) {
        for (one, peer) in self.pairs(node) {
            match self.kind {
                Kind::Legacy => {
                    self.host(one).inbox.push(Input::LegacyUp { peer, conn: dialled(one, peer) })
                }
                Kind::Raft | Kind::Pbft => self.host(one).inbox.extend(up(peer)),
            }
        }
        self.away.remove(&node);
    }

    fn pairs(&self, node: NodeId) -> Vec<(NodeId, NodeId)> {
        self.nodes().into_iter().flat_map(|other| [(node, other), (other, node)]).collect()
    }

    /// Begins a write; its place in `answers`.
    pub(super) fn write(&mut self, node: NodeId, command: impl Into<Bytes>) -> usize {
        self.ask(node, Operation::Write(command.into()))
    }

    pub(super) fn read(&mut self, node: NodeId, consistency: Consistency) -> usize {
        self.ask(node, Operation::Query { bytes: Bytes::new(), consistency })
    }

    pub(super) fn ask(&mut self, node: NodeId, operation: Operation) -> usize {
        let (place, deadline) = (self.answers.len(), self.now.plus(DEADLINE_MS));
        let request = Request { operation, deadline, reply: ReplyTo::Local(place as u64) };
        self.host(node).inbox.push(Input::Local { group: GROUP, request });
        self.answers.push(None);
        place
    }

    #[track_caller]
    pub(super) fn answer(&mut self, request: usize, within_ms: u64) -> Response {
        self.within(within_ms, |group| group.answers[request].is_some());
        self.answers[request].clone().unwrap()
    }

    /// The number of commands that a request has found, its own included.
    #[track_caller]
    pub(super) fn count(&mut self, request: usize, within_ms: u64) -> u64 {
        count_of(&self.answer(request, within_ms).answer().unwrap())
    }

    /// So many writes of so many bytes through the first leader, one after the other.
    #[track_caller]
    pub(super) fn fill(&mut self, writes: usize, bytes: usize) {
        for _ in 0..writes {
            let write = self.write(self.leader, vec![7; bytes]);
            self.count(write, 80);
        }
    }

    pub(super) fn pass(&mut self, ms: u64) {
        (0..ms / STEP_MS).for_each(|_| self.step());
    }

    /// Steps until something holds; how long that took.
    #[track_caller]
    pub(super) fn within(&mut self, ms: u64, holds: impl Fn(&Self) -> bool) -> u64 {
        let begun = self.now;
        while !holds(self) {
            assert!(self.now.since(begun) < ms, "not within {ms} ms");
            self.step();
        }
        self.now.since(begun)
    }

    /// Waits until all connected nodes have applied as much.
    #[track_caller]
    pub(super) fn level(&mut self, within_ms: u64) -> u64 {
        self.within(within_ms, |group| {
            let applied = group.nodes().into_iter().map(|node| group.status(node).applied);
            applied.collect::<BTreeSet<_>>().len() == 1
        })
    }

    /// The end of a test: all connected nodes have so many commands, and hold nothing any more.
    #[track_caller]
    pub(super) fn rests_with(mut self, commands: u64) {
        self.lose(|_| false);
        self.pass(11_000);
        self.sent.clear();
        self.pass(2_000);
        let idle = ["Heartbeat", "AppendEntries", "AppendEntriesResponse", "Standing"];
        let quiet = ["NodeHeartbeat", "Reach", "Sleep", "Asleep", "Wake"];
        let is_idle = |sent: &Sent| idle.iter().chain(&quiet).any(|name| *name == sent.name);
        let seeks = |sent: &Sent| sent.name == "Locate" && !self.away.is_empty();
        let needless = self.sent.iter().find(|sent| !is_idle(sent) && !seeks(sent));
        assert!(needless.is_none(), "{needless:?}");
        for node in self.nodes() {
            let read = self.read(node, Consistency::Stale);
            assert_eq!(self.count(read, 20), commands, "on node {node}");
            let (status, host) = (self.status(node), &self.hosts[&node]);
            assert_eq!((status.queues, status.unavailable), (Queues::default(), None));
            assert_eq!((status.commit, status.applied), (status.last, status.last));
            assert!(host.log.keys().map(|index| index.0).eq(status.first..=status.last));
            assert_eq!(host.applier.background_due(), None, "node {node} holds a view");
            assert!(host.shard.is_quiet() && host.shard.ctx.quotas.applying_bytes == 0);
            assert!(host.shard.ctx.quotas.tail_bytes == 0 || !self.away.is_empty());
        }
    }

    fn step(&mut self) {
        self.now = self.now.plus(STEP_MS);
        let turns: Vec<_> =
            self.hosts.iter_mut().map(|(node, host)| (*node, host.turn(self.now))).collect();
        turns.into_iter().for_each(|(node, out)| self.carry_out(node, out));
    }

    fn carry_out(&mut self, peer: NodeId, out: Outputs) {
        for ((to, lane), bytes) in out.peers {
            let frames = self.arriving(peer, to, lane, bytes);
            let due = self.now.plus(self.delay_ms);
            let Some(rate) = self.bulk_rate.filter(|_| (to, lane) == (self.third, Lane::Bulk))
            else {
                self.under_way.push_back((due, to, Input::PeerFrames { peer, frames }));
                continue;
            };
            for frame in frames {
                let free = self
                    .slow_link
                    .back()
                    .map_or(0, |(at, _)| *at)
                    .max(due.plus(self.bulk_queue_ms).0 * 1_000);
                let arrival = free + frame.body.len() as u64 * 1_000 / rate;
                self.slow_link
                    .push_back((arrival, Input::PeerFrames { peer, frames: vec![frame] }));
            }
        }
        while let Some((_, input)) =
            self.slow_link.pop_front_if(|(at, _)| *at <= self.now.0 * 1_000)
        {
            self.host(self.third).inbox.push(input);
        }
        while let Some((_, to, input)) = self.under_way.pop_front_if(|(due, ..)| *due <= self.now) {
            self.host(to).inbox.push(input);
        }
        for asked in out.legacy_requests {
            let frames = self.arriving(peer, asked.peer, Lane::Control, asked.frames);
            self.host(asked.peer).inbox.push(Input::LegacyRequests {
                peer,
                conn: asked.conn,
                frames,
            });
        }
        for said in out.legacy_answers {
            let frames = self.arriving(peer, said.peer, Lane::Control, said.frames);
            self.host(said.peer).inbox.push(Input::LegacyAnswers { peer, conn: said.conn, frames });
        }
        for (_, answers) in out.clients {
            let frames = frames(Version::Extended, answers.frames);
            assert_eq!(frames.len(), answers.count);
            self.told.extend(frames);
        }
        for (request, response) in out.local {
            assert_eq!(self.answers[request as usize].replace(response), None, "answered twice");
        }
        assert!(out.closes.is_empty(), "{:?}", out.closes);
    }

    fn arriving(&mut self, from: NodeId, to: NodeId, lane: Lane, bytes: Vec<u8>) -> Vec<Frame> {
        let version = if self.kind == Kind::Legacy { Version::Legacy } else { Version::Extended };
        let mut frames = frames(version, bytes);
        frames.retain(|frame| {
            let sent =
                Sent { at: self.now.0, from, to, lane, name: name(frame), bytes: frame.body.len() };
            let is_lost =
                self.away.contains(&from) || self.away.contains(&to) || (self.is_lost)(&sent);
            self.sent.push(sent);
            !is_lost
        });
        let Some(change) = &self.change else { return frames };
        let mut changed = Vec::new();
        for frame in frames {
            let Header::Extended(header) = frame.header else { panic!("no pbft group") };
            if header.message_type != MessageType::Pbft {
                changed.push(frame);
                continue;
            }
            let (_, body) = PbftBody::decode(&header, &frame.body).unwrap();
            change(from, body, &mut |body| changed.extend(encoded(from, to, &body)));
        }
        changed
    }
}

pub(super) fn encoded(from: NodeId, to: NodeId, body: &PbftBody<'_>) -> Vec<Frame> {
    let (incarnation, mut bytes) = (opening(1).record.incarnation, Vec::new());
    body.encode(&Route { from, to, group: GROUP, incarnation }, &mut bytes).unwrap();
    frames(Version::Extended, bytes)
}

fn dialled(by: NodeId, to: NodeId) -> ConnId {
    ConnId((10 * by.0 + to.0).into())
}

/// Asserts that a number lies in a range.
#[track_caller]
pub(super) fn between<T: PartialOrd + std::fmt::Debug>(least: T, found: T, most: T) {
    assert!(least <= found && found <= most, "{found:?} is not between {least:?} and {most:?}");
}
