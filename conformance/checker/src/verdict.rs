//! What a replay finds.

use crate::{coverage::Coverage, gaps::Gap};
use roadstead_spec::{GroupId, Incarnation, NodeId};
use serde::Serialize;
use std::{collections::BTreeSet, fmt};

/// What a run is measured by.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize)]
pub enum Rule {
    /// The records of a boot follow each other without a gap.
    Stream,
    /// Executed again, a step gives the recorded effects and state.
    Step,
    /// The invariants of `spec::invariants`, and those of whole histories.
    Invariant,
    /// A gated send leaves only when its ticket is durable.
    Duty1,
    /// Writes become durable in order, and a crash loses a suffix only.
    Duty2,
    /// `Persisted` reports a mark that was synced in this boot.
    Duty3,
    /// Bytes and ids belong together.
    Duty4,
    /// Each effect once; commands in index order.
    Duty5,
    /// What is received was sent.
    Duty6,
    /// What a PBFT core hears was signed by whom it names.
    Duty7,
    /// The dispatcher's steps, executed again, are the same; who hears something is registered.
    Dispatch,
    /// Both ends of a link agree, and what is received comes over one.
    Link,
}

impl fmt::Display for Rule {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Stream => "STREAM (records have no gaps)",
            Self::Step => "STEP (every step matches the specification)",
            Self::Invariant => "INVARIANT",
            Self::Duty1 => "DUTY-1 (a node sends only what was decided and is durable)",
            Self::Duty2 => "DUTY-2 (writes become durable as decided, and in order)",
            Self::Duty3 => "DUTY-3 (only synced writes are reported as persisted)",
            Self::Duty4 => "DUTY-4 (an entry has the same bytes everywhere)",
            Self::Duty5 => "DUTY-5 (effects run once, entries are applied in order)",
            Self::Duty6 => "DUTY-6 (every received message was sent)",
            Self::Duty7 => "DUTY-7 (every accepted message was signed)",
            Self::Link => "LINK (messages use a connection and its negotiated version)",
            Self::Dispatch => "DISPATCH (messages reach only registered groups)",
        })
    }
}

/// A rule that does not hold.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Broken {
    /// Which.
    pub rule: Rule,
    /// How.
    pub why: String,
}

/// Shorthand: the rule holds, or this breaks it.
pub(crate) fn ensure(rule: Rule, holds: bool, why: impl FnOnce() -> String) -> Result<(), Broken> {
    if holds { Ok(()) } else { Err(Broken { rule, why: why() }) }
}

/// Why a run is rejected, and where.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Rejection {
    /// Name of the file.
    pub file: String,
    /// Number of the record within its boot.
    pub record: u64,
    /// Whose record.
    pub node: NodeId,
    /// Which group, if it is about one.
    pub group: Option<(GroupId, Incarnation)>,
    /// The group's latest step on this node, counted from 1 over all boots; 0 before the first.
    pub step: Option<u64>,
    /// Which rule.
    pub rule: Rule,
    /// How it is broken.
    pub why: String,
    /// The last records of this group on this node, the rejected one last.
    pub timeline: Vec<String>,
    /// Missing records that would explain it.
    pub gap: Option<Gap>,
}

impl fmt::Display for Rejection {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "violation: {}\n  at node {}", self.rule, self.node)?;
        if let (Some((group, _)), Some(step)) = (self.group, self.step) {
            write!(f, ", group {group}, step {step}")?;
        }
        writeln!(f, " (record {} of {})", self.record, self.file)?;
        self.why.lines().try_for_each(|line| writeln!(f, "  {line}"))?;
        if let Some(gap) = &self.gap {
            writeln!(f, "  note: {gap}")?;
        }
        if !self.timeline.is_empty() {
            writeln!(f, "last records of this replica:")?;
        }
        self.timeline.iter().try_for_each(|line| writeln!(f, "  {line}"))
    }
}

/// Counts of a replay.
#[derive(Clone, Debug, Default, PartialEq, Serialize)]
pub struct Figures {
    /// Records that were checked.
    pub records: u64,
    /// Bytes that they take on disk.
    pub bytes: u64,
    /// Steps that were executed again.
    pub steps: u64,
    /// Nodes.
    pub nodes: usize,
    /// Groups.
    pub groups: usize,
    /// Starts of nodes.
    pub boots: usize,
    /// Starts that were compared with what the boot before must have left on the disk.
    pub recoveries: u64,
    /// Boots that ended without a last word: killed, or still running.
    pub killed: usize,
    /// Messages received from nodes whose traces are not here: whether they were sent is unknown.
    pub unwitnessed: u64,
    /// Messages that came in NuRaft's bodies, which do not carry enough to compare them with what
    /// was sent.
    pub translated: u64,
    /// Seconds that it took.
    pub seconds: f64,
}

impl Figures {
    /// Records per second.
    pub fn rate(&self) -> f64 {
        self.records as f64 / self.seconds.max(1e-9)
    }
}

/// The outcome of a replay.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct Verdict {
    /// Whether the run conforms.
    pub conforms: bool,
    /// Why not.
    pub rejection: Option<Rejection>,
    /// What was checked.
    pub figures: Figures,
    /// The groups of which a step was executed again.
    #[serde(skip)]
    pub groups: BTreeSet<GroupId>,
    /// Warnings about what could not be checked.
    pub notes: Vec<String>,
    /// What the run made use of.
    pub coverage: Coverage,
}
