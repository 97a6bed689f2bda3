//! What a nemesis does to a cluster, drawn from a seed.

use clap::ValueEnum;
use rand::{RngExt, rngs::StdRng};
use std::{collections::BTreeSet, fmt, time::Duration};

/// The longest that a sync takes on a disk that does not stall.
pub(super) const CRAWL_MAX: Duration = Duration::from_secs(4);

/// A kind of fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, ValueEnum)]
pub enum Kind {
    /// SIGKILL, and a restart some time later.
    Kill,
    /// SIGSTOP, and SIGCONT some time later.
    Pause,
    /// A network partition separates some nodes from the others.
    Partition,
    /// One node's messages to some others are dropped, but it still receives theirs.
    OneWay,
    /// Each node reaches only its two neighbours, so each sees a different majority. Needs five
    /// nodes.
    Ring,
    /// All traffic between nodes is delayed.
    Delay,
    /// All connections between nodes are reset, and data in flight is lost.
    Reset,
    /// Each sync of a disk takes longer, by less than a second.
    SlowDisk,
    /// Each sync of a disk takes seconds.
    CrawlingDisk,
    /// Every sync of one disk hangs.
    StalledDisk,
    /// Each sync of all disks takes longer.
    AllDisksSlow,
    /// A disk is full.
    FullDisk,
    /// All disks are nearly full, and the nodes fill them with large values.
    LogGrowth,
    /// The name server hangs, and all connections between nodes are reset.
    Names,
    /// A wall clock is wrong.
    Clock,
    /// A group that the clients do not use is removed and recreated through the catalog.
    Regroup,
    /// A data directory is replaced by an older copy of itself.
    OldCopy,
    /// Existing connections between nodes stay open but drop all data; new connections work.
    Silent,
    /// Additional clients of a group write and read large values. Some responses are larger than
    /// the largest entry.
    Large,
    /// Like `large`, with limited bandwidth between nodes.
    SlowLinks,
    /// A node is shut down gracefully, and restarted some time later.
    Stop,
    /// Leadership is transferred repeatedly.
    Lead,
    /// Members are removed, demoted and added again, by hand and through the catalog; removed ones
    /// delete their data.
    Members,
    /// A node starts with an empty data directory, and later with another one and `--replaces`.
    Wipe,
    /// A node starts with an empty data directory and `--replaces`.
    Replace,
}

impl Kind {
    /// Whether a node forgets what it has said.
    pub(super) const fn loses_data(self) -> bool {
        matches!(self, Self::OldCopy | Self::Wipe | Self::Replace)
    }

    /// Whether a node may take many seconds to store something.
    const fn holds_writes_up(self) -> bool {
        matches!(self, Self::CrawlingDisk | Self::StalledDisk | Self::AllDisksSlow)
    }
}

/// A fault and whom it hits.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Fault {
    /// See [`Kind::Kill`].
    Kill(u32),
    /// See [`Kind::Pause`].
    Pause(u32),
    /// See [`Kind::Partition`]: the nodes on the smaller side.
    Partition(BTreeSet<u32>),
    /// See [`Kind::OneWay`].
    OneWay {
        /// Who is not heard.
        from: u32,
        /// By whom.
        to: BTreeSet<u32>,
    },
    /// See [`Kind::Ring`].
    Ring,
    /// See [`Kind::Delay`].
    Delay(Duration),
    /// See [`Kind::Reset`].
    Reset,
    /// See [`Kind::SlowDisk`].
    SlowDisk(u32, Duration),
    /// See [`Kind::CrawlingDisk`].
    CrawlingDisk(u32, Duration),
    /// See [`Kind::StalledDisk`].
    StalledDisk(u32),
    /// See [`Kind::AllDisksSlow`].
    AllDisksSlow(Duration),
    /// See [`Kind::FullDisk`].
    FullDisk {
        /// Whose.
        node: u32,
        /// Nothing at all is left; otherwise a part of the reserve is.
        entirely: bool,
    },
    /// See [`Kind::LogGrowth`].
    LogGrowth,
    /// See [`Kind::Names`].
    Names,
    /// See [`Kind::Clock`]: seconds that it is ahead.
    Clock(u32, i64),
    /// See [`Kind::Regroup`].
    Regroup,
    /// See [`Kind::OldCopy`]: copied when it begins, replaced when it ends.
    OldCopy(u32),
    /// See [`Kind::Silent`].
    Silent,
    /// See [`Kind::Large`].
    Large,
    /// See [`Kind::SlowLinks`]: Mbit/s of each direction between two nodes.
    SlowLinks(u32),
    /// See [`Kind::Stop`].
    Stop(u32),
    /// See [`Kind::Lead`].
    Lead,
    /// See [`Kind::Members`]: the seed of the goals.
    Members(u64),
    /// See [`Kind::Wipe`].
    Wipe(u32),
    /// See [`Kind::Replace`].
    Replace(u32),
}

/// A way: who speaks, and who does not hear it.
pub(super) type Way = (u32, u32);

impl Fault {
    /// A fault of a kind, and how long it lasts. `leader` is somebody whom faults hit more often
    /// than others.
    pub(super) fn draw(
        rng: &mut StdRng,
        kind: Kind,
        nodes: u32,
        leader: Option<u32>,
    ) -> (Self, Duration) {
        let node =
            leader.filter(|_| rng.random_bool(0.4)).unwrap_or_else(|| rng.random_range(1..=nodes));
        let ms = |rng: &mut StdRng, from, to| Duration::from_millis(rng.random_range(from..=to));
        let fault = match kind {
            Kind::Kill => Self::Kill(node),
            Kind::Pause => Self::Pause(node),
            Kind::Partition => {
                Self::Partition(others(rng, node, nodes, nodes / 2 - 1).chain([node]).collect())
            }
            Kind::OneWay => {
                Self::OneWay { from: node, to: others(rng, node, nodes, nodes - 1).collect() }
            }
            Kind::Ring => Self::Ring,
            Kind::Delay => Self::Delay(ms(rng, 5, 200)),
            Kind::Reset => Self::Reset,
            Kind::SlowDisk => Self::SlowDisk(node, ms(rng, 20, 800)),
            // On both sides of the time after which a node takes its disk for stalled.
            Kind::CrawlingDisk => {
                Self::CrawlingDisk(node, ms(rng, 1_000, CRAWL_MAX.as_millis() as u64))
            }
            Kind::StalledDisk => Self::StalledDisk(node),
            Kind::AllDisksSlow => Self::AllDisksSlow(ms(rng, 100, 1_500)),
            Kind::FullDisk => Self::FullDisk { node, entirely: rng.random_bool(0.5) },
            Kind::Clock => Self::Clock(node, rng.random_range(-400_000_000..400_000_000)),
            Kind::LogGrowth => Self::LogGrowth,
            Kind::Names => Self::Names,
            Kind::Regroup => Self::Regroup,
            Kind::OldCopy => Self::OldCopy(node),
            Kind::Silent => Self::Silent,
            Kind::Large => Self::Large,
            Kind::SlowLinks => Self::SlowLinks(rng.random_range(10..=100)),
            Kind::Stop => Self::Stop(node),
            Kind::Lead => Self::Lead,
            Kind::Members => Self::Members(rng.random()),
            Kind::Wipe => Self::Wipe(node),
            Kind::Replace => Self::Replace(node),
        };
        let lasts = match kind {
            Kind::Reset | Kind::Silent | Kind::Replace => Duration::ZERO,
            Kind::Kill | Kind::Pause | Kind::Stop => ms(rng, 200, 5_000),
            // Longer than anybody waits for a connection or an answer.
            Kind::Names => ms(rng, 7_000, 8_000),
            // Longer than leases live, and than a node may be ready without serving.
            Kind::CrawlingDisk | Kind::StalledDisk | Kind::AllDisksSlow => ms(rng, 7_000, 12_000),
            _ => ms(rng, 1_000, 8_000),
        };
        (fault, lasts)
    }

    /// Its kind.
    pub const fn kind(&self) -> Kind {
        match self {
            Self::Kill(_) => Kind::Kill,
            Self::Pause(_) => Kind::Pause,
            Self::Partition(_) => Kind::Partition,
            Self::OneWay { .. } => Kind::OneWay,
            Self::Ring => Kind::Ring,
            Self::Delay(_) => Kind::Delay,
            Self::Reset => Kind::Reset,
            Self::SlowDisk(..) => Kind::SlowDisk,
            Self::CrawlingDisk(..) => Kind::CrawlingDisk,
            Self::StalledDisk(_) => Kind::StalledDisk,
            Self::AllDisksSlow(_) => Kind::AllDisksSlow,
            Self::FullDisk { .. } => Kind::FullDisk,
            Self::LogGrowth => Kind::LogGrowth,
            Self::Names => Kind::Names,
            Self::Clock(..) => Kind::Clock,
            Self::Regroup => Kind::Regroup,
            Self::OldCopy(_) => Kind::OldCopy,
            Self::Silent => Kind::Silent,
            Self::Large => Kind::Large,
            Self::SlowLinks(_) => Kind::SlowLinks,
            Self::Stop(_) => Kind::Stop,
            Self::Lead => Kind::Lead,
            Self::Members(_) => Kind::Members,
            Self::Wipe(_) => Kind::Wipe,
            Self::Replace(_) => Kind::Replace,
        }
    }

    /// The node whose process, disk or clock it is.
    pub(super) const fn node(&self) -> Option<u32> {
        match self {
            Self::Kill(node)
            | Self::Pause(node)
            | Self::SlowDisk(node, _)
            | Self::CrawlingDisk(node, _)
            | Self::StalledDisk(node)
            | Self::FullDisk { node, .. }
            | Self::Clock(node, _)
            | Self::OldCopy(node)
            | Self::Wipe(node)
            | Self::Replace(node)
            | Self::Stop(node) => Some(*node),
            Self::Partition(_)
            | Self::OneWay { .. }
            | Self::Ring
            | Self::Delay(_)
            | Self::Reset
            | Self::AllDisksSlow(_)
            | Self::LogGrowth
            | Self::Names
            | Self::Regroup
            | Self::Silent
            | Self::Large
            | Self::SlowLinks(_)
            | Self::Lead
            | Self::Members(_) => None,
        }
    }

    /// Whether both may be there at the same time: not two of a kind, not two on one node, of which
    /// one would undo the other, and no two losses of data. Several kinds have the same clients
    /// with large values, two take a disk's room, and a disk without room takes no copy. A
    /// loss needs peers that have stored whom they have met.
    pub(super) fn goes_with(&self, other: &Self) -> bool {
        let kinds = [self.kind(), other.kind()];
        let is_twice = kinds[0] == kinds[1]
            || kinds
                .iter()
                .all(|kind| matches!(kind, Kind::Large | Kind::SlowLinks | Kind::LogGrowth))
            || kinds.iter().all(|kind| matches!(kind, Kind::FullDisk | Kind::LogGrowth))
            || kinds.iter().all(|kind| kind.loses_data() || *kind == Kind::LogGrowth);
        let clash = |one: Kind, other: Kind| {
            (one.holds_writes_up() && other.loses_data())
                || (one == Kind::AllDisksSlow
                    && (other.holds_writes_up() || other == Kind::SlowDisk))
        };
        let is_twice = is_twice || clash(kinds[0], kinds[1]) || clash(kinds[1], kinds[0]);
        !is_twice && (self.node().is_none() || self.node() != other.node())
    }

    /// The ways between `nodes` nodes that it cuts.
    pub(super) fn cuts(&self, nodes: u32) -> BTreeSet<Way> {
        let cut = |from: u32, to: u32| match self {
            Self::Partition(island) => island.contains(&from) != island.contains(&to),
            Self::OneWay { from: silent, to: deaf } => *silent == from && deaf.contains(&to),
            Self::Ring => !matches!(from.abs_diff(to), 0 | 1) && from.abs_diff(to) != nodes - 1,
            _ => false,
        };
        (1..=nodes)
            .flat_map(|from| (1..=nodes).map(move |to| (from, to)))
            .filter(|(from, to)| from != to && cut(*from, *to))
            .collect()
    }
}

/// Up to `most` of the other nodes, at least one if `most` is not 0.
fn others(rng: &mut StdRng, node: u32, nodes: u32, most: u32) -> impl Iterator<Item = u32> {
    let count = rng.random_range(most.min(1)..=most);
    let mut left: Vec<u32> = (1..=nodes).filter(|other| *other != node).collect();
    (0..count)
        .map(|_| left.swap_remove(rng.random_range(0..left.len())))
        .collect::<Vec<_>>()
        .into_iter()
}

impl fmt::Display for Fault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Kill(node) => write!(f, "node {node} is killed"),
            Self::Pause(node) => write!(f, "node {node} is paused"),
            Self::Partition(island) => {
                write!(f, "nodes {island:?} are partitioned from the others")
            }
            Self::OneWay { from, to } => {
                write!(f, "packets from node {from} to nodes {to:?} are dropped")
            }
            Self::Ring => write!(f, "each node reaches only its neighbours"),
            Self::Delay(delay) => write!(f, "traffic between nodes is delayed by {delay:?}"),
            Self::Reset => write!(f, "all connections between nodes are reset"),
            Self::SlowDisk(node, longer) | Self::CrawlingDisk(node, longer) => {
                write!(f, "each fsync on node {node} takes {longer:?} longer")
            }
            Self::StalledDisk(node) => write!(f, "fsync hangs on node {node}"),
            Self::AllDisksSlow(longer) => {
                write!(f, "each fsync on all nodes takes {longer:?} longer")
            }
            Self::FullDisk { node, entirely: true } => {
                write!(f, "the disk of node {node} is full")
            }
            Self::FullDisk { node, entirely: false } => {
                write!(f, "the disk of node {node} is almost full")
            }
            Self::LogGrowth => write!(f, "values of 1 MB fill all disks"),
            Self::Names => write!(f, "the name server hangs, and all nodes reconnect"),
            Self::Clock(node, ahead) => write!(f, "the clock of node {node} is {ahead} s ahead"),
            Self::Regroup => write!(f, "a group is removed and added again"),
            Self::OldCopy(node) => write!(
                f,
                "the data directory of node {node} is copied, and later replaced by the copy"
            ),
            Self::Silent => {
                write!(f, "all connections between nodes stay open, but drop all data")
            }
            Self::Large => write!(f, "clients write and read values of 1 MB"),
            Self::SlowLinks(mbit) => write!(f, "values of 1 MB go over links of {mbit} Mbit/s"),
            Self::Stop(node) => write!(f, "node {node} shuts down gracefully"),
            Self::Lead => write!(f, "leaders transfer their leadership"),
            Self::Members(_) => write!(f, "the membership changes"),
            Self::Wipe(node) => {
                write!(f, "node {node} is wiped, and later restarted with --replaces")
            }
            Self::Replace(node) => write!(f, "node {node} is wiped, and restarted with --replaces"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use rand::SeedableRng;

    #[test]
    fn a_ring_leaves_each_node_a_majority_and_no_two_the_same() {
        let cuts = Fault::Ring.cuts(5);
        let hears = |node| {
            (1..=5)
                .filter(|other| *other == node || !cuts.contains(&(*other, node)))
                .collect::<BTreeSet<u32>>()
        };
        let rings = [1, 2, 3, 4, 5].map(hears);
        assert!(rings.iter().all(|ring| ring.len() == 3), "{rings:?}");
        assert_eq!(BTreeSet::from(rings.clone()).len(), 5, "{rings:?}");
    }

    #[test]
    fn one_folder_is_lost_at_a_time_beside_other_faults() {
        let copy = Fault::OldCopy(1);
        for (other, may) in [
            (Fault::Reset, true),
            (Fault::Kill(2), true),
            (Fault::Ring, true),
            (Fault::SlowDisk(2, Duration::ZERO), true),
            (Fault::StalledDisk(2), false),
            (Fault::Clock(1, 0), false),
            (Fault::OldCopy(2), false),
            (Fault::Wipe(2), false),
        ] {
            assert_eq!([copy.goes_with(&other), other.goes_with(&copy)], [may; 2], "{other}");
        }
    }

    /// Goal: a partition has two sides and cuts both ways; one way is one way.
    #[test]
    fn what_is_drawn_cuts_what_it_says() {
        let mut rng = StdRng::seed_from_u64(1);
        for nodes in [3, 5] {
            for _ in 0..200 {
                let (partition, _) = Fault::draw(&mut rng, Kind::Partition, nodes, Some(1));
                let cuts = partition.cuts(nodes);
                assert!(
                    !cuts.is_empty() && cuts.iter().all(|(from, to)| cuts.contains(&(*to, *from))),
                    "{partition}"
                );
                let (one_way, _) = Fault::draw(&mut rng, Kind::OneWay, nodes, None);
                let cuts = one_way.cuts(nodes);
                assert!(
                    !cuts.is_empty() && cuts.iter().all(|(from, to)| !cuts.contains(&(*to, *from))),
                    "{one_way}"
                );
            }
        }
    }
}
