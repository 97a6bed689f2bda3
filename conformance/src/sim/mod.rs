//! Deterministic simulation of whole nodes: the code of production from `Launcher` down, with all
//! its workers, on simulated clocks, sockets and disks (`world`).
//!
//! A seed draws a cluster, its clients and at least six kinds of fault ([`plan`]). The run is a
//! calendar of events on one thread, so the same seed gives the same run, record by record, in
//! every process and on every machine. What is watched all the time: every record is checked as
//! `replay` checks it (steps executed again, invariants, DUTY-1 to DUTY-6, recovery from exactly
//! what was durable); a group that stops, a node that does not start or a panic is a violation.
//! When the faults are over: everybody catches up within a bound, all members hold the same data,
//! and the history of every key is linearizable ([`crate::linear`]), whose reads and writes tell
//! what they found, so that a write that was lost, doubled or refused and done all the same is
//! seen.
//!
//! A failing run is made small by leaving out faults ([`shrink`]), and told as one command.

mod addresses;
pub mod aims;
mod bounds;
pub mod bug;
mod clients;
mod cluster;
mod disk;
mod epochs;
mod evidence;
mod faults;
mod finish;
pub mod hunt;
pub mod injected;
mod life;
pub mod liveness;
pub mod log_store;
pub mod losses;
mod members;
pub mod mix;
mod oracle;
mod owed;
mod places;
pub mod plan;
mod probe;
mod process;
mod progress;
mod rollbacks;
mod signatures;
mod spoil;
mod survey;
mod swarm;
pub mod tally;
mod twins;
mod workload;
mod world;

use cluster::Cluster;
pub use evidence::Violation;
use plan::{Micros, Plan};
use std::{
    fmt, io,
    panic::{AssertUnwindSafe, catch_unwind},
    path::PathBuf,
};
use tracing_subscriber::fmt::{format::Writer, writer::MakeWriterExt};
pub use workload::etcd::restore::Salvage;

/// What a run came to.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Report {
    /// What broke, if anything did.
    pub violation: Option<Violation>,
    /// Names everything that all nodes recorded: equal for equal plans.
    pub digest: u64,
    /// Records that were checked.
    pub records: u64,
    /// Events on the calendar.
    pub events: u64,
    /// Simulated time.
    pub lasted: Micros,
    /// Requests that were answered, and those of which nobody knows.
    pub answered: u64,
    /// See `answered`.
    pub unknown: u64,
    /// Recoveries that were compared with what the life before left.
    pub recoveries: u64,
    /// Nodes that refused to take part with a damaged disk.
    pub refused: usize,
    /// Whether members ended with evidence against the one that lies.
    pub exposed: bool,
    /// Numbered writes that were sent again, and answered from the client table.
    pub repeated: u64,
    /// Aimed faults that met their moment.
    pub struck: u64,
    /// Data folders that were wiped, replaced, or exchanged for an older copy.
    pub lost: u64,
    /// Changes of the members of PBFT groups.
    pub epochs: u64,
    /// Histories that a member has set aside.
    pub set_aside: u64,
    /// Whether an excuse applied.
    pub excused: bool,
    /// How often each check decided, and each excuse applied.
    pub tally: tally::Tally,
    /// Groups that rightly wait for an operator in the end.
    pub waiting: usize,
}

/// Executes a plan. With a folder every node's records are also written there, for `replay`.
pub fn run(plan: &Plan, folder: Option<PathBuf>) -> Report {
    let run = |plan: &Plan, folder| world::run(plan.seed, || execute(plan, folder));
    let Some((before, after)) = plan.split_at_disaster() else { return run(plan, folder).0 };
    let subfolder = |name| folder.as_ref().map(|it| it.join(name));
    match run(&before, subfolder("lost")) {
        (report, _) if report.violation.is_some() => report,
        (report, salvage) => report.then(run(&Plan { salvage, ..after }, subfolder("restored")).0),
    }
}

impl Report {
    /// Adds the run of the cluster that was restored from this one. Neither has lies or excuses.
    fn then(mut self, next: Self) -> Self {
        self.tally.extend_run(&next.tally);
        let label = |it: Violation| Violation {
            what: format!("after the offline restore: {}", it.what),
            ..it
        };
        Self {
            violation: next.violation.map(label),
            digest: self.digest ^ next.digest,
            records: self.records + next.records,
            events: self.events + next.events,
            lasted: self.lasted + next.lasted,
            answered: self.answered + next.answered,
            unknown: self.unknown + next.unknown,
            recoveries: self.recoveries + next.recoveries,
            repeated: self.repeated + next.repeated,
            struck: self.struck + next.struck,
            ..self
        }
    }
}

fn execute(plan: &Plan, folder: Option<PathBuf>) -> (Report, Option<Salvage>) {
    let mut cluster = Cluster::new(plan.clone(), folder);
    let panicked = catch_unwind(AssertUnwindSafe(|| finish::run(&mut cluster))).err();
    if let Some(panic) = panicked {
        let text = panic
            .downcast_ref::<String>()
            .map(String::as_str)
            .or_else(|| panic.downcast_ref::<&str>().copied());
        cluster.violated(None, format!("panic: {}", text.unwrap_or("no message")));
    }
    let report = Report {
        violation: cluster.evidence.broken.clone(),
        digest: cluster.evidence.digest(),
        records: cluster.evidence.records,
        events: cluster.events(),
        lasted: cluster.now,
        answered: cluster.clients.answered,
        unknown: cluster.clients.unknown,
        recoveries: cluster.evidence.checker.recoveries,
        exposed: !finish::accused(&cluster).is_empty(),
        repeated: cluster.clients.repeated,
        struck: cluster.struck,
        lost: cluster.losses.count,
        epochs: cluster.epochs(),
        set_aside: cluster.losses.set_aside,
        excused: !cluster.tally.excuses().is_empty(),
        tally: cluster.tally.clone(),
        waiting: cluster.waiting.len(),
        refused: cluster.nodes.iter().filter(|node| node.refused.is_some()).count(),
    };
    (report, cluster.workloads.salvage.take())
}

/// The numbers of the fewest faults found with which a failing plan still fails: each is left out
/// if the run fails without it, too.
pub fn shrink(plan: &Plan) -> Vec<usize> {
    // The timeline is that of the first run.
    let _quiet = tracing::dispatcher::set_default(&tracing::Dispatch::none());
    let mut kept: Vec<usize> = (0..plan.faults.len()).collect();
    for number in 0..plan.faults.len() {
        let without: Vec<usize> = kept.iter().copied().filter(|other| *other != number).collect();
        if run(&plan.clone().with_only(&without), None).violation.is_some() {
            kept = without;
        }
    }
    kept
}

/// Prints the log of all nodes, with the simulated time and the node in front of each line.
pub fn print_log(level: tracing::Level) {
    let prefix: fn(&mut Writer<'_>) -> fmt::Result = |out| {
        let (now, running) = world::with(|it| (it.now(), it.running()));
        let node = running.map(|(id, _)| format!("node {id}")).unwrap_or_default();
        write!(out, "{:8.3} s {node:6}", now as f64 / 1e6)
    };
    tracing_subscriber::fmt()
        .with_timer(prefix)
        .with_max_level(level)
        .with_target(false)
        .with_ansi(false)
        .with_writer(io::stdout.with_filter(|_| !world::with(|it| it.is_killing())))
        .init();
}
