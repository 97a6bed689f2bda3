//! Real processes under faults: several nodes, each a process with sockets and disks of its own,
//! are killed, stopped, cut off, slowed down and set wrong while clients of etcd's interface use
//! them. The cluster has a catalog, and some of the clients are those of its tenants.
//!
//! In a run the history of every key must be linearizable ([`crate::linear`]); watchers get every
//! change once and in order; a member shows what it has acknowledged, and serves while it says that
//! it is ready; no client loses a lease that it renews, or its lock;
//! when the faults are over, every group takes writes in, all members have applied the same and
//! tell the same hash; no process ends by itself unless its disk was full; and the records of all
//! nodes conform ([`crate::replay()`]). What was done, who led, how long answers took and the
//! verdict go onto one page ([`page()`]).
//!
//! The faults are drawn from a seed, but the run is not the seed's alone: real processes are not
//! repeated bit by bit. The [simulation](crate::sim) is.

mod acknowledged;
mod admin;
mod book;
mod certificates;
mod clients;
mod cluster;
mod connections;
mod counter;
mod epochs;
mod fault;
mod faulty_disk;
mod finish;
mod ground;
mod holders;
pub mod host;
mod large;
mod leads;
mod lies;
mod losses;
mod members;
mod names;
mod page;
mod process;
mod readiness;
mod regroup;
mod relay;
mod renewals;
mod silences;
mod survey;
mod target;
mod tenants;
mod visitor;
mod watch;
mod watchers;

pub use book::Latencies;
pub use certificates::Certificates;
pub use counter::Counted;
pub use fault::{Fault, Kind};
pub use ground::Ground;
pub use lies::Lies;
pub(crate) use members::draw as draw_goal;
pub use page::page;
pub use visitor::Kept;

use crate::{files::Unreadable, verdict::Verdict};
use book::Shared;
use clients::Client;
use cluster::Cluster;
use large::Large;
use rand::{RngExt, SeedableRng, rngs::StdRng};
use roadstead::config::{PBFT_MEMBERS_MIN, Protocol};
use silences::Silence;
use std::{
    collections::{BTreeMap, BTreeSet},
    io,
    path::{Path, PathBuf},
    time::{Duration, Instant},
};
use target::Target;
use tokio::{
    task::JoinSet,
    time::{sleep, timeout},
};
use visitor::Visitor;
use watch::{Lead, Seen};

/// Faults at the same time.
const ACTIVE_MAX: usize = 2;
/// The conductor looks this often whether something is due.
const LOOK: Duration = Duration::from_millis(20);
/// Holders that have not given up their leases by then, without any fault, never do.
const RELEASE_MAX: Duration = Duration::from_secs(60);

/// What to run.
#[derive(Clone, Debug)]
pub struct Options {
    /// The program that has the subcommand `nemesis-node`.
    pub program: PathBuf,
    /// An empty folder for everything that the run leaves: data, logs, records.
    pub folder: PathBuf,
    /// Where the nodes run.
    pub ground: Ground,
    /// How many, at least three.
    pub nodes: u32,
    /// The groups in their configurations.
    pub groups: Vec<i32>,
    /// How many tenants they have.
    pub tenants: usize,
    /// How groups and tenants are replicated. With PBFT node 1 lies, from the start to the end.
    pub protocol: Protocol,
    /// Node 1 founds the groups and the catalog alone, and they grow before the faults begin.
    pub founder: bool,
    /// All nodes also have a PBFT group, without clients.
    pub beside_pbft: bool,
    /// With these, every connection has mutual TLS. The relay then cannot lie for a node.
    pub certificates: Option<&'static Certificates>,
    /// Clients at the same time.
    pub clients: usize,
    /// How long there are faults.
    pub duration: Duration,
    /// Which.
    pub faults: Vec<Kind>,
    /// Of whatever is drawn.
    pub seed: u64,
    /// Clients ask for stale reads and call them linearizable: an injected bug, which the run must
    /// notice.
    pub stale_reads: bool,
}

impl Options {
    fn liar(&self) -> Option<u32> {
        (self.protocol == Protocol::Pbft).then_some(1)
    }

    /// The groups that have clients: the configured ones, and those of the tenants.
    fn served(&self) -> Vec<i32> {
        self.groups.iter().copied().chain(tenants::groups(self.tenants)).collect()
    }

    /// The same, and the catalog.
    fn replicated(&self) -> Vec<i32> {
        self.served().into_iter().chain([admin::CATALOG]).collect()
    }

    /// How many voters one of them has while there is no fault.
    fn voters(&self, group: i32) -> usize {
        match (group, self.protocol) {
            (admin::CATALOG, _) => {
                if self.nodes < 5 {
                    3
                } else {
                    5
                }
            }
            (_, Protocol::Raft) if tenants::name(group).is_some() => tenants::REPLICAS,
            _ => self.nodes as usize,
        }
    }

    fn target(&self, node: u32) -> Target {
        Target { address: self.ground.node(node), certificates: self.certificates }
    }

    /// All nodes, in the order of their ids.
    fn targets(&self) -> Vec<Target> {
        (1..=self.nodes).map(|id| self.target(id)).collect()
    }

    /// The nodes that clients of etcd may trust.
    fn honest(&self) -> Vec<(u32, Target)> {
        (1..).zip(self.targets()).filter(|(id, _)| Some(*id) != self.liar()).collect()
    }
}

/// A fault that was there.
#[derive(Clone, Debug)]
pub struct Span {
    /// Which.
    pub fault: Fault,
    /// When it began, since the beginning of the run.
    pub from: Duration,
    /// When it ended.
    pub to: Duration,
}

/// What a run came to.
#[derive(Debug)]
pub struct Outcome {
    /// What is wrong; empty: nothing.
    pub violations: Vec<String>,
    /// The faults, in the order of their ends.
    pub faults: Vec<Span>,
    /// Requests that were answered.
    pub answered: usize,
    /// Those of them that tenants' clients made while faults were injected.
    pub tenant_operations: usize,
    /// Changes that may have happened.
    pub unknown: u64,
    /// Operations whose histories were checked.
    pub checked: usize,
    /// Events of watches that were checked.
    pub events: u64,
    /// What single members were seen to keep of their promises.
    pub kept: Kept,
    /// Queries that came while the name server hung.
    pub held_queries: u64,
    /// What a native client has counted.
    pub counted: Counted,
    /// Nodes that are proved to lie.
    pub accused: BTreeSet<u32>,
    /// How long answers took.
    pub latencies: Latencies,
    /// Errors that clients got instead of an answer, and how often.
    pub errors: BTreeMap<String, u64>,
    /// How long the clients ran.
    pub lasted: Duration,
    /// The records' verdict.
    pub verdict: Verdict,
    leads: Vec<Lead>,
    answers: Vec<book::Answered>,
}

impl Outcome {
    /// Leads of a group that were seen, one after the other.
    pub fn leads(&self) -> usize {
        self.leads.len()
    }
}

/// Why there is no outcome.
#[derive(Debug, thiserror::Error)]
pub enum Failed {
    /// A file or a program.
    #[error("{}: {source}", path.display())]
    Io {
        /// Which.
        path: PathBuf,
        /// Why.
        #[source]
        source: io::Error,
    },
    /// The namespaces cannot be made.
    #[error("failed to set up the nodes' network or disks: {0}; try --ground loopback")]
    Ground(String),
    /// What this kind of fault needs is missing.
    #[error("{0:?} needs {1}; leave it out of --faults, or fix that")]
    Needs(Kind, &'static str),
    /// Too few nodes.
    #[error("pbft needs {PBFT_MEMBERS_MIN} nodes; raise --nodes")]
    TooFew,
    /// The cluster did not serve at first.
    #[error("the cluster failed to start: {0}; see n*/log in the run's directory")]
    NeverServed(String),
    /// The records.
    #[error("failed to replay the traces: {0}")]
    Records(#[from] Unreadable),
}

impl Failed {
    pub(crate) fn io(path: impl AsRef<Path>) -> impl FnOnce(io::Error) -> Self {
        let path = path.as_ref().to_owned();
        |source| Self::Io { path, source }
    }
}

/// Runs a cluster under faults, and checks it. `tell` hears of each fault when it begins and when
/// it ends.
///
/// # Errors
/// When it cannot be run or checked. That something is violated is no error: see [`Outcome`].
pub async fn run(
    options: &Options,
    mut tell: impl FnMut(Duration, String),
) -> Result<Outcome, Failed> {
    check(options)?;
    let (begun, book, seen) = (Instant::now(), Shared::default(), Seen::default());
    let targets: Vec<_> = options.honest().into_iter().map(|(_, target)| target).collect();
    let counter = counter::client(options).ok_or(Failed::TooFew)?;
    let groups = options.served();
    let client =
        |seed| Client::new(seed, &targets, &groups, options.stale_reads, begun, book.clone());
    let mut cluster = Cluster::start(options, Large::new(client(options.seed))).await?;
    let mut last = client(options.seed);
    cluster.add_tenants(options).await?;
    if options.founder {
        cluster.members.end();
    }
    finish::serve(&mut last, options).await.map_err(Failed::NeverServed)?;
    cluster.members.restored().await.map_or(Ok(()), |late| Err(Failed::NeverServed(late)))?;
    finish::level(options).await.map_err(Failed::NeverServed)?;
    cluster.losses.ready().await.map_or(Ok(()), |late| Err(Failed::NeverServed(late)))?;
    let (stop, stopped) = tokio::sync::watch::channel(false);
    let counter = tokio::spawn(counter::run(counter, groups[0], stopped.clone()));
    let mut asking = JoinSet::new();
    for number in 1..=options.clients as u64 {
        asking.spawn(
            client(options.seed.wrapping_mul(1000).wrapping_add(number)).run(stopped.clone()),
        );
    }
    let mut watching = JoinSet::new();
    for node in 1..=options.nodes {
        watching.spawn(watch::watch(node, options.target(node), begun, seen.clone()));
    }
    for group in &groups {
        for watcher in 0..watchers::STAYS.len() {
            watching.spawn(watchers::run(watcher, *group, targets.clone(), book.clone()));
        }
    }
    let visitor = || Visitor::new(options, &book, &seen, begun);
    let mut holding = JoinSet::new();
    for group in &groups {
        asking.spawn(acknowledged::run(visitor(), *group, stopped.clone()));
        for turn in 0..holders::COUNT {
            holding.spawn(holders::run(visitor(), *group, turn, stopped.clone()));
        }
    }
    let probe = |member| readiness::run(visitor(), member, groups.clone());
    let probing: JoinSet<()> = (0..targets.len()).map(probe).collect();
    let mut violations = Vec::new();
    let answered_before = book.lock().answered.len();
    let faults = disturb(options, &mut cluster, begun, &seen, &mut violations, &mut tell).await?;
    stop.send_replace(true);
    let is_tenants = |it: &&book::Answered| tenants::name(it.group).is_some();
    let tenant_operations =
        book.lock().answered[answered_before..].iter().filter(is_tenants).count();
    if tenant_operations == 0 {
        violations
            .push("no operation of a tenant succeeded, so tenants were not tested".to_owned());
    }
    asking.join_all().await;
    if timeout(RELEASE_MAX, holding.join_all()).await.is_err() {
        violations
            .push(format!("a lease could not be revoked within {RELEASE_MAX:?} of the last fault"));
    }
    drop(probing);
    cluster.large.answered().await;
    let counted = counter.await.unwrap_or_else(|error| Err(error.to_string()));
    let counted = counted.map_err(|why| violations.push(why)).unwrap_or_default();
    let accused = finish::accused(options).await;
    let wronged = accused.iter().filter(|node| Some(**node) != options.liar());
    violations.extend(
        wronged.map(|node| format!("node {node} is correct, but was reported as Byzantine")),
    );
    let lasted = begun.elapsed();
    violations.extend(finish::settle(&mut cluster, &mut last, &book, options).await?);
    drop(watching);
    violations.extend(
        seen.two_in_one_epoch().map(|(one, other)| {
            format!("two nodes lead a group in one term: {one:?} and {other:?}")
        }),
    );
    let verdict = crate::replay(&options.folder.join("trace"), &crate::Options::default())?;
    violations.extend(verdict.rejection.as_ref().map(ToString::to_string));
    let is_missing = |id: &i32| !verdict.groups.iter().any(|it| it.get() == *id);
    let missing = Vec::from_iter(options.replicated().into_iter().filter(is_missing));
    if verdict.conforms && !missing.is_empty() {
        violations.push(format!("the traces have no step of the groups {missing:?}"));
    }
    let checked = match book.lock().check() {
        Ok(checked) => checked,
        Err(broken) => {
            violations.push(format!(
                "{broken}; the full history is in {}",
                broken.keep(&options.folder)?.display()
            ));
            0
        }
    };
    let book = book.lock();
    for (group, revisions) in &book.revisions {
        violations.extend(revisions.violation.as_ref().map(|why| format!("group {group}: {why}")));
    }
    violations.extend(book.tally.violations());
    // Beside a liar, one sick disk is a fault too many.
    let is_checked = options.liar().is_none();
    let (owed, excused): (Vec<&Silence>, Vec<_>) =
        book.tally.silences.iter().partition(|it| is_checked && !it.is_excused(&faults));
    let silence_checked_percent =
        if is_checked { silences::checked_percent(&faults, lasted) } else { 0 };
    violations.extend(owed.first().map(|Silence { group, from, to }| {
        format!(
            "a client must give its lease up ({} times): group {group} acknowledges no renewal \
             from {from:.1?} to {to:.1?}",
            owed.len()
        )
    }));
    Ok(Outcome {
        kept: Kept {
            excused_silences: excused.len() as u64,
            silence_checked_percent,
            ..book.tally.kept
        },
        events: book.revisions.values().map(|revisions| revisions.events).sum(),
        violations,
        faults,
        answered: book.answered.len(),
        tenant_operations,
        unknown: book.unknown,
        checked,
        held_queries: cluster.names.held(),
        counted,
        accused,
        latencies: book.latencies(),
        errors: book.errors.clone(),
        lasted,
        verdict,
        leads: seen.lock().clone(),
        answers: book.answered.clone(),
    })
}

/// Whether all faults are possible.
///
/// # Errors
/// The first that is not.
pub fn check(options: &Options) -> Result<(), Failed> {
    if options.beside_pbft && (options.nodes as usize) < PBFT_MEMBERS_MIN {
        return Err(Failed::TooFew);
    }
    let missing = |kind: &Kind| {
        needs(*kind, options.nodes, options.ground, options.protocol)
            .map(|needs| Failed::Needs(*kind, needs))
    };
    options.faults.iter().find_map(missing).map_or(Ok(()), Err)
}

/// What a kind of fault needs and has not got; `None`: it is possible.
pub fn needs(kind: Kind, nodes: u32, ground: Ground, protocol: Protocol) -> Option<&'static str> {
    match kind {
        Kind::Lead if protocol == Protocol::Pbft => Some("--protocol raft"),
        Kind::Members if protocol == Protocol::Pbft && nodes < 5 => Some("five nodes (--nodes 5)"),
        _ if kind.loses_data() && protocol == Protocol::Pbft && nodes < 7 => {
            Some("seven nodes (--nodes 7), because one is already Byzantine")
        }
        Kind::Ring if nodes < 5 => Some("five nodes (--nodes 5)"),
        Kind::FullDisk | Kind::LogGrowth if ground == Ground::Loopback => {
            Some("small disks (--ground namespaces, as root)")
        }
        Kind::Names if ground == Ground::Loopback => {
            Some("a network of its own (--ground namespaces, as root)")
        }
        Kind::Names if !Path::new(names::RESOLV_CONF).exists() => Some("the file /etc/resolv.conf"),
        Kind::Clock if process::fake_time().is_none() => {
            Some("libfaketime (the package `faketime`)")
        }
        _ => None,
    }
}

/// Begins faults and ends them, until the time is over.
async fn disturb(
    options: &Options,
    cluster: &mut Cluster,
    begun: Instant,
    seen: &Seen,
    violations: &mut Vec<String>,
    tell: &mut impl FnMut(Duration, String),
) -> Result<Vec<Span>, Failed> {
    let mut rng = StdRng::seed_from_u64(options.seed);
    let (mut active, mut over): (Vec<Span>, Vec<Span>) = Default::default();
    // A busy machine takes its time before the cluster serves.
    let (mut next, end) =
        (begun.elapsed() + Duration::from_secs(1), begun.elapsed() + options.duration);
    while begun.elapsed() < end {
        let now = begun.elapsed();
        let is_over = |span: &Span| span.to <= now && cluster.losses.may_end(&span.fault);
        if let Some(place) = active.iter().position(is_over) {
            let span = active.swap_remove(place);
            tell(now, format!("over: {}", span.fault));
            cluster.set(active.iter().map(|span| &span.fault)).await?;
            violations.extend(cluster.undo(&span.fault).await?);
            over.push(Span { to: begun.elapsed(), ..span });
        } else if now >= next && active.len() < ACTIVE_MAX && !options.faults.is_empty() {
            let kind = options.faults[rng.random_range(0..options.faults.len())];
            let (mut fault, lasts) = Fault::draw(&mut rng, kind, options.nodes, seen.leader());
            if let (Fault::Clock(_, ahead), Some(_)) = (&mut fault, options.certificates) {
                *ahead %= certificates::CLOCK_ERROR_MAX;
            }
            next = now + Duration::from_millis(rng.random_range(200..2_500));
            let fits = active.iter().all(|span| span.fault.goes_with(&fault));
            // Under a new key the liar could not sign its lies.
            let rekeys_liar = fault.kind().loses_data() && fault.node() == options.liar();
            if fits && !rekeys_liar && cluster.losses.may_begin(&fault) {
                tell(now, fault.to_string());
                cluster.apply(&fault).await?;
                active.push(Span { fault, from: now, to: begun.elapsed() + lasts });
                cluster.set(active.iter().map(|span| &span.fault)).await?;
            }
        }
        violations.extend(cluster.revive(active.iter().map(|span| &span.fault))?);
        sleep(LOOK).await;
    }
    cluster.set([].into_iter()).await?;
    // An older copy waits until all nodes have met.
    active.sort_by_key(|span| span.fault.kind() == Kind::OldCopy);
    for span in active {
        violations.extend(cluster.undo(&span.fault).await?);
        over.push(Span { to: begun.elapsed(), ..span });
    }
    Ok(over)
}
