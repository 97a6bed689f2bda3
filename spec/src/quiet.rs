//! Quiet groups: an idle group stops its timers, and the heartbeats of its nodes stand in for its
//! own.
//!
//! ```text
//!   leader:    Awake ──idle──▶ Asking ──all that are up have answered──▶ Asleep
//!   follower:  Awake ──asked, and at the same rest─────────────────────▶ Asleep
//! ```
//!
//! Timers are nondeterministic inputs of Raft and PBFT, so leaving them out cannot harm safety. It
//! could leave a group without a leader, or a member behind: I-Q1 to I-Q3 say that it does not.

use crate::{Index, NodeId, Term, raft::NodeSet};
use alloc::{collections::BTreeMap, vec::Vec};
use serde::{Deserialize, Serialize};

/// Changes whenever a member on a node ends without notice to its group.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Epoch {
    /// The node's boot nonce.
    pub boot: u64,
    /// Members that have stopped since the boot. A count needs no acknowledgement, as a list would:
    /// the next heartbeat makes up for a lost one.
    pub withdrawals: u64,
}

/// Where a member with nothing to do stands: all its entries are committed and applied.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Rest {
    /// The leader, or primary.
    pub leader: NodeId,
    /// The term, or view.
    pub term: Term,
    /// The last entry.
    pub last: Index,
}

/// What the members of a group say about sleeping. The order is sent: append only.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Message {
    /// From the leader: sleep if you are here, too.
    Sleep(Rest),
    /// From a follower: I sleep here.
    Asleep(Rest),
    /// I have woken.
    Wake,
}

/// What a node knows of the other nodes, for all of its groups.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Liveness {
    id: NodeId,
    epoch: Epoch,
    peers: BTreeMap<NodeId, Peer>,
    /// How often something was learnt about any peer.
    version: u64,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
struct Peer {
    /// `None` while it is down.
    epoch: Option<Epoch>,
    /// The version at which it came up, changed its epoch, or may have lost frames.
    changed: u64,
}

impl Liveness {
    /// Of a node that has just started, and has heard nobody.
    pub const fn new(id: NodeId, boot: u64) -> Self {
        Self { id, epoch: Epoch { boot, withdrawals: 0 }, peers: BTreeMap::new(), version: 0 }
    }

    /// What this node sends with its heartbeats and with each [`Message`].
    pub const fn epoch(&self) -> Epoch {
        self.epoch
    }

    /// Rises whenever a sleeping group may have to wake.
    pub const fn version(&self) -> u64 {
        self.version
    }

    /// Whether a node is this one, or was heard lately.
    pub fn is_up(&self, node: NodeId) -> bool {
        node == self.id || self.peers.get(&node).is_some_and(|peer| peer.epoch.is_some())
    }

    /// A member on this node has failed, or is being removed.
    pub const fn withdraw(&mut self) {
        self.epoch.withdrawals = self.epoch.withdrawals.wrapping_add(1);
    }

    /// A frame with a peer's epoch has arrived. One that is late counts as a change, too, and so
    /// does the next heartbeat: whatever the late frame has put to sleep wakes again.
    pub fn hear(&mut self, peer: NodeId, epoch: Epoch) {
        if self.peers.entry(peer).or_default().epoch.replace(epoch) != Some(epoch) {
            self.doubt(peer);
        }
    }

    /// Frames from or to a peer may have been lost.
    pub fn doubt(&mut self, peer: NodeId) {
        self.version += 1;
        self.peers.entry(peer).or_default().changed = self.version;
    }

    /// A peer has been silent for an election timeout.
    pub fn lose(&mut self, peer: NodeId) {
        let was_up = self.peers.get_mut(&peer).and_then(|peer| peer.epoch.take()).is_some();
        self.version += u64::from(was_up);
    }

    fn has_changed(&self, node: NodeId, since: u64) -> bool {
        self.peers.get(&node).is_some_and(|peer| peer.changed > since)
    }
}

/// What a member knows of its group just now.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Situation {
    /// `None` while it has something to do.
    pub rest: Option<Rest>,
    /// The other members, each with whether this node is connected to it.
    pub others: Vec<(NodeId, bool)>,
    /// The members whose acknowledgement of the last entry this leader still lacks.
    pub unacknowledged: Vec<NodeId>,
    /// Whether the members whose nodes [are up](Liveness::is_up) are a quorum.
    pub has_quorum: bool,
}

/// What happens to a member.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Event {
    /// Its situation, or what is known of the nodes, may have changed.
    Check,
    /// It has been at the same rest for a while. Repeated for as long as it is awake.
    Idle,
    /// A message of the protocol is about to be stepped that needs its timers.
    Activity,
    /// This member's heartbeat has arrived, and the protocol does not answer it.
    Heartbeat(NodeId),
    /// This member has sent a message.
    Receive(NodeId, Message),
}

/// Whether a member's timers run.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub enum Quiet {
    /// They do.
    #[default]
    Awake,
    /// They do, and this leader has asked its followers to sleep.
    Asking {
        /// Where.
        rest: Rest,
        /// The [version](Liveness::version) at which it first asked.
        since: u64,
        /// Those that have answered.
        asleep: NodeSet,
    },
    /// They do not.
    Asleep {
        /// Where.
        rest: Rest,
        /// The version at which it, or its leader, began.
        since: u64,
    },
}

impl Quiet {
    /// Whether the timers stand still.
    pub const fn is_asleep(&self) -> bool {
        matches!(self, Self::Asleep { .. })
    }

    /// The rest that it sleeps at, or has asked its followers to.
    pub const fn rest(&self) -> Option<Rest> {
        match self {
            Self::Awake => None,
            Self::Asking { rest, .. } | Self::Asleep { rest, .. } => Some(*rest),
        }
    }

    /// Whether a Raft member with this leader and last entry may omit the [`Message::Wake`] of its
    /// next step. Only a leader that is awake appends, and the append wakes its followers. I-Q1 to
    /// I-Q3 hold even if neither message arrives.
    pub fn is_woken_by_append(&self, leader: Option<NodeId>, last: Index) -> bool {
        self.rest().is_some_and(|rest| leader == Some(rest.leader) && last > rest.last)
    }

    /// Takes one step, and returns the messages to send.
    pub fn step(
        &mut self,
        nodes: &Liveness,
        group: &Situation,
        event: Event,
    ) -> Vec<(NodeId, Message)> {
        let others = || group.others.iter().map(|(member, _)| *member);
        let from = match event {
            Event::Heartbeat(from) | Event::Receive(from, _) => Some(from),
            Event::Check | Event::Idle | Event::Activity => None,
        };
        let mut out = Vec::new();
        if from.is_some_and(|from| others().all(|member| member != from)) {
            return out;
        }
        let allowed = group.rest.filter(|rest| group.has_quorum && nodes.is_up(rest.leader));

        if let Self::Asking { rest, since, .. } | Self::Asleep { rest, since } = *self {
            let is_called = matches!(event, Event::Activity | Event::Receive(_, Message::Wake));
            let has_changed = others().any(|member| nodes.has_changed(member, since));
            if is_called || has_changed || allowed != Some(rest) {
                *self = Self::Awake;
                // Only for speed: without it a timeout does the same.
                let is_concerned = |to: &NodeId| [nodes.id, *to].contains(&rest.leader);
                let is_awake = |to: &NodeId| event == Event::Receive(*to, Message::Wake);
                let called = others().filter(|to| is_concerned(to) && !is_awake(to));
                out.extend(called.map(|to| (to, Message::Wake)));
            }
        }

        let Some(rest) = allowed else { return out };
        let (leads, since) = (rest.leader == nodes.id, nodes.version);
        // A member that is connected and not up speaks only NuRaft's header, or hangs.
        let is_known = group.others.iter().all(|(it, is_reached)| nodes.is_up(*it) || !is_reached);
        match (event, &mut *self) {
            (Event::Idle, Self::Awake | Self::Asking { .. }) if leads && is_known => {
                if *self == Self::Awake {
                    *self = Self::Asking { rest, since, asleep: NodeSet::new() };
                }
                let asked = others().filter(|member| nodes.is_up(*member));
                out.extend(asked.map(|to| (to, Message::Sleep(rest))));
            }
            (Event::Receive(from, Message::Sleep(at)), _) if (from, at) == (rest.leader, rest) => {
                *self = Self::Asleep { rest, since };
                out.push((from, Message::Asleep(rest)));
            }
            // If an acknowledgement was lost, the leader would see that follower as behind for as long
            // as it sleeps (I-Q2). The next heartbeat gets another, and the leader then asks again.
            (Event::Receive(from, Message::Asleep(at)), Self::Asking { asleep, .. })
                if at == rest && !group.unacknowledged.contains(&from) =>
            {
                asleep.insert(from);
            }
            (Event::Heartbeat(from), Self::Asleep { .. }) => {
                out.push((from, if leads { Message::Sleep(rest) } else { Message::Asleep(rest) }));
            }
            _ => {}
        }

        if let Self::Asking { since, asleep, .. } = self
            && is_known
            && others().all(|member| asleep.contains(member) || !nodes.is_up(member))
        {
            *self = Self::Asleep { rest, since: *since };
        }
        out
    }
}
