//! What a seed draws before a run begins: the cluster, its clients, and every fault with its
//! moment. A fault can be left out without a change of the others, which is how a failing run is
//! made small.

use super::{
    aims::{Moment, Thread},
    bug::Bug,
    liveness::{Ending, FOREVER},
    losses::Forgetting,
    workload::etcd::restore::Salvage,
};
use rand::{RngExt, SeedableRng, rngs::StdRng, seq::SliceRandom};
use roadstead::config::Protocol;
use roadstead_spec::{GroupId, NodeId};
use std::fmt;

/// A moment of a simulation, in microseconds since its beginning.
pub type Micros = u64;

/// One millisecond.
pub(super) const MILLI: Micros = 1_000;
/// One second.
pub(super) const SECOND: Micros = 1_000_000;

/// Nodes of a run with pbft groups: one of them may fail.
const PBFT_NODES: u32 = 4;

/// The shortest period of faults in any run. Faults are drawn with a margin at both of its ends.
pub const FAULTS_UNTIL_MIN: Micros = 3 * SECOND;

/// Least number of kinds of fault in a run.
pub const KINDS_MIN: usize = 6;

/// What goes wrong.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FaultKind {
    /// `kill -9`: everything that the system was given survives.
    Kill,
    /// The power fails after so many operations of the disk more: unsynced writes may be lost or
    /// torn.
    PowerCut {
        /// Operations.
        after: u64,
    },
    /// The node is stopped in order and started again.
    Restart,
    /// The node stalls, as by SIGSTOP.
    Pause,
    /// The node and one other do not hear each other.
    Partition {
        /// The other.
        other: NodeId,
    },
    /// Nobody reaches the node, and it reaches nobody.
    Isolated,
    /// What the node sends does not arrive; it hears the others.
    Mute,
    /// The node hears nobody; what it sends arrives.
    Deaf,
    /// All connections of the node break, with what is under way.
    Reset,
    /// All connections of the node are dead, and nobody is told: what is sent on them vanishes. New
    /// ones work.
    Forgotten,
    /// Everything that the node sends and hears takes so much longer.
    SlowNetwork {
        /// Milliseconds more, at most.
        by_ms: u64,
    },
    /// Each round of the node's disk takes so much longer.
    SlowDisk {
        /// Milliseconds more, at most.
        by_ms: u64,
    },
    /// The disk finishes no round.
    StalledDisk,
    /// A thread does nothing.
    Stalled(Thread),
    /// Some of the node's connections deliver nothing in one direction, and the others overtake them.
    SomeHeld,
    /// Some of the node's connections break.
    SomeReset,
    /// All leaders are asked to transfer their leadership to the node.
    Lead,
    /// The disk runs full, then there is room again.
    DiskFull,
    /// The node's clock jumps ahead.
    ClockJump {
        /// Milliseconds.
        by_ms: u64,
    },
    /// The node's wall clock is wrong.
    WrongDate {
        /// Milliseconds ahead, or behind if negative.
        by_ms: i64,
    },
    /// The node's link has little bandwidth.
    Throttled {
        /// Of all that reaches the node.
        bytes_per_second: u64,
    },
    /// The node is killed, and comes back with another IP address under the same name.
    Moved,
    /// The node is killed, and a bit of its log database is another one when it starts again. It
    /// must not take part with what it cannot trust.
    BitFlip,
    /// The node is killed, and runs with `header = "legacy"` until the fault ends.
    LegacyHeader,
    /// The node is connected with the liar's twin instead of the liar.
    HearsTwin,
    /// The node is asked for other members of each group.
    Members,
    /// Operators approve other members of each PBFT group.
    Approvals {
        /// The seed that draws them.
        goal: u64,
    },
    /// The node is asked to make all nodes voters of each group.
    Grow,
    /// The node loses its data folder.
    Loses(Forgetting),
    /// A fault waits for this moment, on any node.
    Aimed(Moment),
    /// Further clients write through the node, all at once.
    Burst {
        /// To which group.
        group: GroupId,
        /// How many.
        writes: u64,
    },
    /// The node is asked to compact the log of this group.
    Compact(GroupId),
}

/// A fault with its place and time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Fault {
    /// When it begins.
    pub at: Micros,
    /// How long it lasts; a node that is killed is started again behind it.
    pub lasts: Micros,
    /// Whose.
    pub node: NodeId,
    /// What.
    pub kind: FaultKind,
}

impl fmt::Display for Fault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:8.3} s: node {} {:?}", self.at as f64 / 1e6, self.node, self.kind)?;
        match self.lasts {
            FOREVER => write!(f, " permanently"),
            lasts => write!(f, " for {} ms", lasts / MILLI),
        }
    }
}

/// Everything that a run draws in advance.
#[derive(Clone, Debug)]
pub struct Plan {
    /// The seed.
    pub seed: u64,
    /// Nodes 1 to this.
    pub nodes: u32,
    /// Each on all nodes. Group 0 is among them: the legacy header carries no other.
    pub groups: Vec<GroupId>,
    /// Clients, each with one request at a time.
    pub clients: usize,
    /// Keys of each group.
    pub keys: u64,
    /// Longest pause of a client between two requests.
    pub think: Micros,
    /// When the faults are over; at least [`FAULTS_UNTIL_MIN`].
    pub faults_until: Micros,
    /// In the order of their moments.
    pub faults: Vec<Fault>,
    /// What stays wrong afterwards.
    pub ending: Ending,
    /// An injected bug.
    pub bug: Option<Bug>,
    /// Limits of the nodes.
    pub tuning: Tuning,
    /// The groups of PBFT; the others are Raft's.
    pub pbft_groups: Vec<GroupId>,
    /// The node that founds the Raft groups alone. Without one, all nodes found them.
    pub founder: Option<NodeId>,
    /// The run ends with outages, see `bounds`.
    pub has_bounds: bool,
    /// The members of the PBFT groups change, see `epochs.rs`.
    pub has_epochs: bool,
    /// See `workload/admin`.
    pub has_admin: bool,
    /// See `workload/admin/controller`.
    pub has_controller: bool,
    /// See `workload/etcd/tenants`. Its operator takes the place of the controller's.
    pub has_tenants: bool,
    /// See `workload/etcd/tenants/archive.rs`.
    pub has_archive: bool,
    /// See `workload/etcd`.
    pub has_etcd_clients: bool,
    /// See `workload/library`.
    pub has_programs: bool,
    /// See `workload/etcd/restore`.
    pub has_restores: bool,
    /// The nodes are restored from this before their first start.
    pub salvage: Option<Salvage>,
    /// A node that lies, see `liar.rs`.
    pub liar: Option<NodeId>,
    /// A machine on which that node runs a second time, see `twins.rs`. Then that is all its lie.
    pub twin: Option<NodeId>,
}

/// Small limits, so that a short run meets them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Tuning {
    /// See `limits.snapshot_entries`.
    pub snapshot_entries: u64,
    /// See `limits.snapshot_keep_entries`.
    pub keep_entries: u64,
    /// See `limits.entries_per_message`.
    pub entries_per_message: usize,
    /// See `limits.inflight_messages`.
    pub inflight_messages: usize,
    /// See `limits.log_cache_bytes`.
    pub cache_bytes: usize,
    /// Longest way of bytes between two nodes, without a fault.
    pub network_max: Micros,
    /// Longest sync of a disk, without a fault.
    pub disk_max: Micros,
    /// Unread bytes at which a connection pushes back.
    pub window_bytes: usize,
    /// The size of the pools; see `threads`.
    pub threads: usize,
}

impl Plan {
    /// What this seed draws.
    pub fn new(seed: u64) -> Self {
        let mut rng = StdRng::seed_from_u64(seed);
        let nodes = if rng.random_bool(0.2) { 5 } else { 3 };
        let groups = (0..rng.random_range(1..=3)).filter_map(GroupId::new).collect();
        let faults_until = rng.random_range(8 * SECOND..=14 * SECOND);
        let tuning = Tuning {
            snapshot_entries: rng.random_range(20..=200),
            keep_entries: rng.random_range(0..=30),
            entries_per_message: rng.random_range(1..=32),
            inflight_messages: rng.random_range(1..=16),
            cache_bytes: if rng.random_bool(0.5) { 0 } else { 1 << 20 },
            network_max: rng.random_range(MILLI / 2..=20 * MILLI),
            disk_max: rng.random_range(MILLI / 2..=20 * MILLI),
            window_bytes: 1 << rng.random_range(13..=20),
            threads: rng.random_range(0..=2),
        };
        let faults = faults(&mut rng, nodes, faults_until);
        Self {
            seed,
            nodes,
            groups,
            clients: rng.random_range(2..=6),
            keys: rng.random_range(1..=3),
            think: rng.random_range(10 * MILLI..=100 * MILLI),
            faults_until,
            faults,
            ending: Ending::Heals,
            bug: None,
            tuning,
            pbft_groups: Vec::new(),
            founder: None,
            has_bounds: false,
            has_epochs: false,
            has_admin: false,
            has_controller: false,
            has_tenants: false,
            has_archive: false,
            has_etcd_clients: false,
            has_programs: false,
            has_restores: false,
            salvage: None,
            liar: None,
            twin: None,
        }
    }

    /// The same seed with pbft groups, on four nodes. In every second seed one of them lies, and no
    /// other one stays away for good.
    pub fn pbft(seed: u64) -> Self {
        let plan = Self::new(seed);
        let place = |node: NodeId| NodeId((node.0 + seed as u32 % PBFT_NODES) % PBFT_NODES + 1);
        let liar = (seed % 2 == 1).then(|| place(NodeId(seed as u32 / 2 % PBFT_NODES)));
        let faults = plan.faults.iter().filter(|fault| match fault.kind {
            FaultKind::LegacyHeader => false, // the legacy header carries Raft alone
            FaultKind::BitFlip => liar.is_none(),
            _ => true,
        });
        let moved = |fault: &Fault| {
            let node = place(fault.node);
            let kind = match fault.kind {
                FaultKind::Partition { other } => {
                    FaultKind::Partition { other: other_than(node, place(other), PBFT_NODES) }
                }
                kind => kind,
            };
            Fault { node, kind, ..*fault }
        };
        let groups: Vec<_> = (1..=plan.groups.len() as i32).filter_map(GroupId::new).collect();
        Self {
            nodes: PBFT_NODES,
            pbft_groups: groups.clone(),
            groups,
            faults: faults.map(moved).collect(),
            liar,
            ..plan
        }
    }

    /// One more group, of PBFT, and enough nodes for it.
    pub(super) fn add_pbft_group(&mut self) {
        self.keep_all_nodes();
        self.nodes = self.nodes.max(PBFT_NODES);
        self.pbft_groups.extend(GroupId::new(self.groups.len() as i32));
        self.groups.extend(&self.pbft_groups);
    }

    /// Leaves out the faults after which a node stays away, or speaks the legacy header.
    pub(super) fn keep_all_nodes(&mut self) {
        self.faults.retain(|it| !matches!(it.kind, FaultKind::BitFlip | FaultKind::LegacyHeader));
    }

    pub(super) fn has_pbft(&self) -> bool {
        !self.pbft_groups.is_empty()
    }

    /// The controller's groups have three replicas, and PBFT groups tolerate one faulty member.
    pub(super) fn tolerates_only_one_node(&self) -> bool {
        self.has_controller || self.has_pbft()
    }

    pub(super) fn has_losses(&self) -> bool {
        self.members().into_iter().any(|node| self.forgets(node))
    }

    pub(super) fn protocol_of(&self, group: GroupId) -> Protocol {
        if self.pbft_groups.contains(&group) { Protocol::Pbft } else { Protocol::Raft }
    }

    /// Whether a node is correct in PBFT's sense: it neither lies nor forgets.
    pub(super) fn is_witness(&self, node: NodeId) -> bool {
        !self.lies(node) && !self.forgets(node)
    }

    /// The nodes whose files name a group.
    pub(super) fn founders_of(&self, group: GroupId) -> Vec<NodeId> {
        if self.has_epochs {
            return (1..=PBFT_NODES).map(NodeId).collect();
        }
        let founder = self.founder.filter(|_| self.protocol_of(group) == Protocol::Raft);
        founder.map_or_else(|| self.members(), |founder| vec![founder])
    }

    /// Only these of the faults, by number; the rest of the run is drawn as before.
    #[must_use]
    pub fn with_only(mut self, numbers: &[usize]) -> Self {
        let mut number = 0;
        self.faults.retain(|_| {
            number += 1;
            numbers.contains(&(number - 1))
        });
        self
    }

    /// The node ids.
    pub fn members(&self) -> Vec<NodeId> {
        (1..=self.nodes).map(NodeId).collect()
    }
}

fn faults(rng: &mut StdRng, nodes: u32, until: Micros) -> Vec<Fault> {
    let any = |rng: &mut StdRng| NodeId(rng.random_range(1..=nodes));
    let mut kinds = vec![
        FaultKind::Kill,
        FaultKind::PowerCut { after: 0 },
        FaultKind::Restart,
        FaultKind::Pause,
        FaultKind::Partition { other: NodeId(1) },
        FaultKind::Isolated,
        FaultKind::Mute,
        FaultKind::Deaf,
        FaultKind::Moved,
        FaultKind::WrongDate { by_ms: 0 },
        FaultKind::Throttled { bytes_per_second: 0 },
        FaultKind::Reset,
        FaultKind::Forgotten,
        FaultKind::SlowNetwork { by_ms: 0 },
        FaultKind::SlowDisk { by_ms: 0 },
        FaultKind::DiskFull,
        FaultKind::ClockJump { by_ms: 0 },
        FaultKind::BitFlip,
        FaultKind::LegacyHeader,
    ];
    kinds.shuffle(rng);
    kinds.truncate(rng.random_range(KINDS_MIN..=KINDS_MIN + 4));
    let count = rng.random_range(kinds.len()..=kinds.len() + 6);
    // Faults that gather on one node meet what the earlier ones have left.
    let victim = rng.random_bool(0.3).then(|| any(rng));
    let mut faults: Vec<Fault> = (0..count)
        .map(|number| {
            // Each kind at least once.
            let kind = kinds[number % kinds.len()];
            let node = victim.filter(|_| rng.random_bool(0.7)).unwrap_or_else(|| any(rng));
            let kind = match kind {
                FaultKind::PowerCut { .. } => {
                    FaultKind::PowerCut { after: rng.random_range(0..12) }
                }
                FaultKind::Partition { .. } => {
                    FaultKind::Partition { other: other_than(node, any(rng), nodes) }
                }
                FaultKind::SlowNetwork { .. } => {
                    FaultKind::SlowNetwork { by_ms: rng.random_range(10..500) }
                }
                FaultKind::SlowDisk { .. } => {
                    FaultKind::SlowDisk { by_ms: rng.random_range(10..3_000) }
                }
                FaultKind::WrongDate { .. } => FaultKind::WrongDate {
                    by_ms: rng.random_range(-1000..1000) << rng.random_range(0..24),
                },
                FaultKind::Throttled { .. } => {
                    FaultKind::Throttled { bytes_per_second: 1 << rng.random_range(12..18) }
                }
                FaultKind::ClockJump { .. } => {
                    FaultKind::ClockJump { by_ms: rng.random_range(10..5_000) }
                }
                kind => kind,
            };
            let lasts = rng.random_range(20 * MILLI..=2 * SECOND);
            Fault { at: rng.random_range(SECOND..until - 2 * SECOND), lasts, node, kind }
        })
        .collect();
    // A node that lost its disk stays away for good: a second one could cost the quorum, which is
    // no bug of anybody.
    let mut flips = 0;
    faults.retain(|fault| {
        flips += usize::from(fault.kind == FaultKind::BitFlip);
        fault.kind != FaultKind::BitFlip || flips == 1
    });
    faults.sort_by_key(|fault| fault.at);
    faults
}

fn other_than(node: NodeId, drawn: NodeId, nodes: u32) -> NodeId {
    if drawn == node { NodeId(drawn.0 % nodes + 1) } else { drawn }
}
