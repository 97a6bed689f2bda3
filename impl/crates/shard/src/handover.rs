//! Who leads next. A leader passes its group on when its node stops, when somebody says so, and to
//! a member that has come back and should lead it. So nobody waits for an election timeout
//! (dissertation §3.10).
//!
//! While a leader has an heir it takes no writes. They are refused as they are while a group has no
//! leader: nothing has happened, and whoever asked repeats them until somebody leads.
//!
//! Everything here decides only *when* the core steps [`Event::Transfer`]; it cannot harm safety.

use super::{
    Shard,
    context::{Context, encoded},
    replica::{Payloads, Replica},
    timers::Millis,
};
use roadstead_spec::{
    GroupId, NodeId,
    balance::preference,
    raft::{Event, Flow},
    wire::{ExtendedHeader, FEATURE_TRANSFER, Lane, MessageType, body::NotTaken},
};
use std::collections::{BTreeMap, BTreeSet};

/// Entries that an heir may lack: the group takes no writes until it has them.
const LAG_MAX: u64 = 1_000;
/// A node that stops is no heir for so long. By then its connections are gone.
const DECLINED_MS: u64 = 5_000;
/// A node that has come back leads again after this long: it may be restarted once more.
const SETTLED_MS: u64 = 30_000;
/// Groups that a leader gives back with one tick.
const GIVEN_BACK_MAX: usize = 10;

/// What a node knows of its peers as heirs.
#[derive(Debug, Default)]
pub(crate) struct Heirs {
    /// What each of them understands, as its last hello said.
    features: BTreeMap<NodeId, u64>,
    /// Those that ran release 0.1 when an earlier start of this node met them last.
    pub(crate) met_as_0_1: BTreeSet<NodeId>,
    /// Those that stop, and until when that is believed.
    stopping: BTreeMap<NodeId, Millis>,
    /// Those that have come back and were not given their groups yet, and since when they are
    /// there.
    back: BTreeMap<NodeId, Millis>,
    /// This node stops, and takes no lead.
    pub(crate) none_here: bool,
}

impl Heirs {
    pub(crate) fn introduced(&mut self, peer: NodeId, features: u64) {
        self.features.insert(peer, features);
    }

    /// A node that `leads` nothing yet has nothing to give back: the peer takes part in all
    /// elections from now on. So no leader moves in a cluster whose nodes have started together.
    pub(crate) fn up(&mut self, now: Millis, peer: NodeId, leads: bool) {
        if leads {
            self.back.insert(peer, now);
        }
        self.stopping.remove(&peer);
    }

    pub(crate) fn down(&mut self, peer: NodeId) {
        self.back.remove(&peer);
    }

    /// Whether the peer understands that it is to lead. To an older release the word would be a
    /// frame that ends the connection.
    fn understands(&self, peer: NodeId) -> bool {
        self.has(peer, FEATURE_TRANSFER)
    }

    /// Whether the peer's last hello had a feature.
    pub(crate) fn has(&self, peer: NodeId, feature: u64) -> bool {
        self.features.get(&peer).is_some_and(|features| features & feature != 0)
    }

    /// Whether the peer's last hello was without a feature.
    pub(crate) fn lacks(&self, peer: NodeId, feature: u64) -> bool {
        self.features.get(&peer).is_some_and(|features| features & feature == 0)
    }

    /// The same, over restarts of this node: a member that is down will apply the log, too.
    pub(crate) fn may_lack(&self, peer: NodeId, features: u64) -> bool {
        let announced = self.features.get(&peer).copied();
        let announced = announced.or_else(|| self.met_as_0_1.contains(&peer).then_some(0));
        announced.is_some_and(|announced| features & !announced != 0)
    }

    /// The peers whose features are known.
    pub(crate) fn met(&self) -> impl Iterator<Item = NodeId> {
        self.features.keys().chain(&self.met_as_0_1).copied()
    }

    fn stops(&self, now: Millis, peer: NodeId) -> bool {
        self.stopping.get(&peer).is_some_and(|until| *until > now)
    }

    /// Those that have been there for long enough to lead again.
    fn settled(&self, now: Millis) -> BTreeSet<NodeId> {
        let settled = |(_, since): &(&NodeId, &Millis)| now.since(**since) >= SETTLED_MS;
        self.back.iter().filter(settled).map(|(peer, _)| *peer).collect()
    }
}

/// Why a group's lead is not passed on.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum NotPassedOn {
    /// Somebody else must be asked.
    #[error(
        "this node does not lead the group; {}",
        leader.map_or("no leader is known, try again".into(), |id| format!("ask node {id}"))
    )]
    NotLeader {
        /// Who leads, if this node knows.
        leader: Option<NodeId>,
    },
    /// The protocol says who leads.
    #[error("members of a pbft group take turns; nobody chooses who leads")]
    TakeTurns,
    /// The node has no vote in the group.
    #[error("node {0} is no member of the group, or has no vote")]
    NoMember(NodeId),
    /// The node is not connected.
    #[error("node {0} is not connected to the leader; start it, or name another member")]
    Away(NodeId),
    /// The node runs a release without transfers.
    #[error("node {0} runs a release that cannot be told to lead; upgrade it")]
    TooOld(NodeId),
    /// The node stops.
    #[error("node {0} is stopping; name another member")]
    Stops(NodeId),
    /// Only one at a time, and none before the leader's first entry is committed.
    #[error(
        "the leader was elected just now, or passes the group on already; try again in a second"
    )]
    TooEarly,
    /// The heir did not take over in time.
    #[error(
        "node {0} has not taken over within an election timeout; `roadstead status` shows whether \
         it lags"
    )]
    GivenUp(NodeId),
}

impl Shard {
    /// Peers that have come back get the groups that they should lead. Each comes back once, so a
    /// lead that somebody has given to another node by hand stays there meanwhile.
    pub(super) fn give_back(&mut self) {
        let settled = self.ctx.heirs.settled(self.ctx.now);
        if settled.is_empty() || self.ctx.heirs.none_here {
            return;
        }
        let mut begun = 0;
        self.for_each_raft(|replica, ctx| {
            if begun < GIVEN_BACK_MAX
                && let Some(heir) = replica.rightful(ctx).filter(|heir| settled.contains(heir))
            {
                begun += 1;
                replica.transfer(ctx, heir);
            }
        });
        if begun < GIVEN_BACK_MAX {
            self.ctx.heirs.back.retain(|peer, _| !settled.contains(peer));
        }
    }

    /// Has another member lead a group that this node leads. It has begun when this returns; the
    /// group's status tells who leads.
    ///
    /// # Errors
    /// When it cannot begin.
    pub fn pass_on(&mut self, now: Millis, group: GroupId, to: NodeId) -> Result<(), NotPassedOn> {
        self.ctx.now = now;
        let mut result = Err(NotPassedOn::NotLeader { leader: None });
        if let Ok(&local) = self.registry.route_any(group, now.0) {
            self.with_running(local, |running, ctx| {
                result = match running.raft() {
                    Some(replica) => replica.pass_on(ctx, to),
                    None => Err(NotPassedOn::TakeTurns),
                };
            });
        }
        result
    }
}

impl Replica {
    fn pass_on(&mut self, ctx: &mut Context, to: NodeId) -> Result<(), NotPassedOn> {
        if !self.leads() {
            return Err(NotPassedOn::NotLeader { leader: self.state.leader() });
        }
        if !self.config().is_voter(to) {
            return Err(NotPassedOn::NoMember(to));
        }
        if to == ctx.options.node {
            return Ok(());
        }
        if !ctx.reaches(self.group, to) {
            return Err(NotPassedOn::Away(to));
        }
        if !ctx.heirs.understands(to) {
            return Err(NotPassedOn::TooOld(to));
        }
        if ctx.heirs.stops(ctx.now, to) {
            return Err(NotPassedOn::Stops(to));
        }
        self.transfer(ctx, to);
        let heir = self.state.as_leader().and_then(|leader| leader.heir);
        if heir == Some(to) { Ok(()) } else { Err(NotPassedOn::TooEarly) }
    }

    pub(crate) fn transfer(&mut self, ctx: &mut Context, to: NodeId) {
        tracing::debug!(group = %self.group, %to, "another member is to lead");
        self.step(ctx, Event::Transfer { to }, Payloads::None);
    }

    /// Who can take over at once: the first in the order of preference that keeps up, or else the
    /// first that lags but a little.
    pub(crate) fn best_heir(&self, ctx: &Context) -> Option<NodeId> {
        let heirs = preference(self.group, &self.config().voters().collect())
            .into_iter()
            .filter(|peer| ctx.may_lead(*peer))
            .filter_map(|peer| Some((peer, self.lag(peer)?)));
        heirs.min_by_key(|(_, lag)| *lag > LAG_MAX).map(|(peer, _)| peer)
    }

    /// How many entries a member lacks that is sent entries; none if it must first be found out
    /// where its log ends, or needs a snapshot.
    fn lag(&self, peer: NodeId) -> Option<u64> {
        let progress = self.state.as_leader()?.peers.get(peer)?;
        let is_sent = matches!(progress.flow, Flow::Replicate { .. });
        is_sent.then(|| self.state.log.last().0.saturating_sub(progress.matched.0))
    }

    /// Who should lead this group in place of this node.
    fn rightful(&self, ctx: &Context) -> Option<NodeId> {
        self.state.as_leader().filter(|leader| leader.heir.is_none())?;
        let is_there = |voter: &NodeId| *voter == ctx.options.node || ctx.links.contains(voter);
        let first =
            preference(self.group, &self.config().voters().collect()).into_iter().find(is_there)?;
        let keeps_up = self.lag(first).is_some_and(|lag| lag <= LAG_MAX);
        (keeps_up && ctx.may_lead(first)).then_some(first)
    }

    /// The leader asks this node to take over. One that stops leaves the word unheard, as if the
    /// network had lost it, and says so.
    pub(crate) fn declines(&self, ctx: &mut Context, from: NodeId, word: &ExtendedHeader) -> bool {
        if ctx.heirs.none_here {
            let answer = NotTaken { refused: word.message_type, index: word.index };
            let route = self.route(ctx, from);
            encoded(answer.encode_busy(&route, ctx.out.peer(from, Lane::Control)));
        }
        ctx.heirs.none_here
    }

    /// A member did not take a frame: if it was to lead, its node stops; otherwise its copy has.
    pub(crate) fn declined(&mut self, ctx: &mut Context, peer: NodeId, refused: MessageType) {
        if refused == MessageType::TimeoutNow {
            ctx.heirs.stopping.insert(peer, ctx.now.plus(DECLINED_MS));
            self.unreachable(ctx, peer);
        } else {
            self.out_of_order.insert(peer);
        }
    }
}

impl Context {
    /// Whether a peer may be asked to lead.
    fn may_lead(&self, peer: NodeId) -> bool {
        self.links.contains(&peer)
            && self.heirs.understands(peer)
            && !self.heirs.stops(self.now, peer)
            && !self.space.is_short_at(peer, self.now)
    }
}
