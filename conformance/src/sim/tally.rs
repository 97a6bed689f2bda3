//! Counts how often each check decided, each excuse applied, and each situation arose.
//!
//! A check that never decides passes every run, and so does an excuse that always applies. No single
//! run shows either, so a batch of seeds is [audited](Tally::audit).

use serde::Serialize;
use std::{collections::BTreeMap, fmt};

/// Fewer runs say nothing about a check or a share.
pub const RUNS_MIN: u64 = 50;

/// What the simulation checks.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[non_exhaustive]
pub enum Check {
    /// A record passes trace replay.
    Replay,
    /// A restart finds exactly what was durable.
    Recovery,
    /// What a response names has been on the disks of a quorum (I-R6).
    Durability,
    /// What a response names is in the final log.
    Survival,
    /// An operation has its place in a linearizable history.
    Linearizability,
    /// A stale read shows what its node has acknowledged (I-L6).
    ReadFloor,
    /// Two members have the same data at the same index.
    SameData,
    /// Two members of a group that waits serve prefixes of one log.
    SameLog,
    /// A node learns of its loss from a peer that knows of it (I-Y4).
    Detection,
    /// A member acknowledges a write at the end.
    LastWrite,
    /// A member serves a linearizable read at the end.
    LastRead,
    /// A group's members catch up without a client.
    CatchUp,
    /// They do so in about the time that their link needs for the state.
    CatchUpTime,
    /// They receive that state only once.
    CatchUpBytes,
    /// Members that are not in each other's files reach each other.
    Connected,
    /// Healthy nodes soon lead all groups of a node that is down or has a bad disk.
    Handover,
    /// Writes are then as quick as without that node.
    Latency,
    /// The voter with the highest priority soon leads.
    Priority,
    /// Idle groups soon send nothing.
    Sleep,
    /// The time in a log is the true time, although clocks are wrong.
    LogTime,
    /// A lease expires, and its key is deleted.
    LeaseExpiry,
    /// A healthy cluster loses as many nodes as it tolerates.
    Failover,
    /// Status, probes and alarms report a fault while it lasts, and only then.
    Status,
    /// Nodes show the same leaders, committed entries and digests.
    Inspection,
    /// In a drill, a request succeeds in time and finds all that was acknowledged.
    Service,
    /// An operator's change has its documented effect.
    Repair,
    /// The controller gives each group its replicas, on nodes that live, spread over zones and nodes.
    Converged,
    /// It then rests, and moves nothing while it is paused, a node flaps, or too many are down.
    Still,
    /// A revision is what the model of etcd makes of a request, or of an expired lease.
    EtcdWrite,
    /// A response that changes nothing is the model's, and not stale.
    EtcdRead,
    /// A watch delivers exactly the model's events.
    EtcdWatch,
    /// A lease lives for its TTL, and not after its revocation.
    EtcdLease,
    /// Exactly the compacted revisions are gone.
    EtcdCompaction,
    /// A user has exactly the permissions that were granted.
    EtcdPermission,
    /// An error is one that the model predicts, or that a fault explains.
    EtcdError,
    /// A lock or an election is held by the oldest key in its queue.
    EtcdLock,
    /// An alarm blocks exactly the requests that it should.
    EtcdAlarm,
    /// Status, health, members, hashes and snapshots are reported correctly.
    EtcdStatus,
    /// A library's write takes effect once, in real-time order, unless it is rejected.
    TableWrite,
    /// A library's read returns what the model has, and is not stale.
    TableRead,
    /// A replica opens and applies exactly what the model has.
    Replica,
    /// The library refuses a request as invalid exactly if it is.
    Refusal,
    /// The library's watches and events follow a node's status.
    MemberWatch,
    /// Groups and members that are added or removed stay so.
    Lifecycle,
    /// Scheduled backups are valid, and only obsolete ones are deleted.
    Retention,
    /// A point of a tenant's archive is a state that the tenant had (I-X10).
    ArchivePoint,
    /// What the archive could restore, it can until that expires; the newest point never does (I-X11).
    ArchiveRetention,
    /// After the faults, the archive gets a tenant's last write (I-X12).
    ArchiveLag,
    /// A group acknowledges what NuRaft has committed, and takes over only with all of it.
    Migration,
    /// After a barrier, a program's own memory is up to date.
    Barrier,
    /// A fencing token has one owner, and is not below an earlier one.
    FencingToken,
    /// A restored group has all that was acknowledged before its backup.
    Restore,
    /// A backup has exactly the state of one revision between its start and its end (I-X1).
    BackupContent,
    /// That of a stopped node has all that the node has applied (I-X1).
    StoppedBackup,
    /// A response shows a complete state, also during a restore (I-X2).
    CompleteState,
    /// Its revision is not below an earlier response's, or the restored one (I-X3).
    RevisionOrder,
    /// A cache that a watch maintains is right, or the watch is canceled (I-X4).
    WatchCache,
    /// A restore in place replaces the data with the backup's, exactly once (I-X5).
    InPlace,
    /// An undo returns the last state before that (I-X6).
    Undo,
    /// An interrupted restore or undo succeeds when it is repeated (I-X7).
    Resume,
    /// An offline restore succeeds, also after an interrupted one (I-X7).
    OfflineRestore,
    /// No node starts on a directory that is partly restored (I-X2).
    UnfinishedDirectory,
    /// The replicas of a restored group end with the same data (I-X8).
    SameReplicas,
    /// Values, events and leases come from the tenant that a client has selected (I-T1).
    Isolation,
    /// A wrong name or another tenant's credentials reach no data (I-T2).
    Stranger,
    /// An error for a tenant names no other tenant and no group (I-T1).
    Discretion,
    /// A tenant serves nothing once it is deleted, or its name has a new group (I-T3).
    SingleWriter,
    /// Nor does it while it is suspended (I-T4).
    Suspension,
    /// A write leaves a tenant within its quota (I-T5).
    Quota,
    /// A tenant has no more leases than its limit (I-T5).
    LeaseLimit,
    /// A deleted tenant has its data until it is purged, and then no replicas (I-T6).
    Purge,
}

/// Why something may go wrong that normally must not.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[non_exhaustive]
pub enum Excuse {
    /// An operation was served by a node that had lost data, and could not know it yet.
    Unaware,
    /// An operation or replica fell victim to a loss that no reachable peer knew of.
    Unwitnessed,
    /// An operation was only ever on the disk of a sole voter, which lost it.
    OnlyCopy,
    /// A group's replicas contradict each other after a loss that no reachable peer knew of.
    Fork,
    /// A group waits, because the available disks can elect nobody.
    NoQuorum,
    /// A group waits, because its disks hold two histories.
    TwoHistories,
    /// A node is retired, because peers have met different data directories of it.
    Disputed,
}

impl Excuse {
    /// The largest share of runs in which it may apply: well above the highest that was measured
    /// with the options that CI uses.
    const fn percent_max(self) -> u64 {
        match self {
            Self::Unaware | Self::NoQuorum => 50,
            Self::Unwitnessed | Self::OnlyCopy | Self::Fork => 10,
            Self::TwoHistories | Self::Disputed => 5,
        }
    }
}

/// What a run has really exercised. Its options only make that possible.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[non_exhaustive]
pub enum Situation {
    /// A node has opened a replica that the controller placed on it.
    Placement,
    /// The controller has removed a node from the members of such a group.
    Move,
    /// A tenant has acknowledged its first write.
    Tenant,
    /// A tenant was restored in place.
    TenantRestore,
    /// Other groups were.
    InPlaceRestore,
    /// A backup was restored into a new group.
    NewGroupRestore,
    /// A lost cluster was restored offline, and has accepted writes.
    OfflineRestore,
}

/// How often something happened.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
struct Count {
    times: u64,
    /// Runs that called for the check, or in which the excuse applied or the situation arose.
    runs: u64,
}

/// The counts of one run, or of many.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Tally {
    checks: BTreeMap<Check, Count>,
    excuses: BTreeMap<Excuse, Count>,
    situations: BTreeMap<Situation, Count>,
}

const THIS_RUN: Count = Count { times: 0, runs: 1 };

impl Tally {
    /// With zero `times`, notes only that the run calls for this check.
    pub(super) fn decide(&mut self, check: Check, times: u64) {
        self.checks.entry(check).or_insert(THIS_RUN).times += times;
    }

    pub(super) fn excuse(&mut self, excuse: Excuse) {
        self.excuses.entry(excuse).or_insert(THIS_RUN).times += 1;
    }

    pub(super) fn reach(&mut self, situation: Situation, times: u64) {
        self.situations.entry(situation).or_insert(THIS_RUN).times += times;
    }

    /// Whether a situation arose.
    pub fn has_reached(&self, situation: Situation) -> bool {
        self.situations.contains_key(&situation)
    }

    /// How often a check decided.
    pub fn decisions(&self, check: Check) -> u64 {
        self.checks.get(&check).map_or(0, |count| count.times)
    }

    /// The excuses that applied.
    pub fn excuses(&self) -> Vec<Excuse> {
        self.excuses.keys().copied().collect()
    }

    /// Adds the counts of other runs.
    pub fn add(&mut self, other: &Self) {
        fn add<K: Copy + Ord>(sums: &mut BTreeMap<K, Count>, counts: &BTreeMap<K, Count>) {
            for (key, count) in counts {
                let sum = sums.entry(*key).or_default();
                (sum.times, sum.runs) = (sum.times + count.times, sum.runs + count.runs);
            }
        }
        add(&mut self.checks, &other.checks);
        add(&mut self.excuses, &other.excuses);
        add(&mut self.situations, &other.situations);
    }

    /// Adds the decisions and situations of a later part of the same run.
    pub(super) fn extend_run(&mut self, later: &Self) {
        later.checks.iter().for_each(|(check, count)| self.decide(*check, count.times));
        later.situations.iter().for_each(|(it, count)| self.reach(*it, count.times));
    }

    /// What makes a batch of so many runs worthless, although none of them failed.
    pub fn audit(&self, runs: u64) -> Vec<String> {
        let idle = self.checks.iter().filter(|(_, it)| it.runs >= RUNS_MIN && it.times == 0);
        let idle = idle.map(|(check, it)| {
            format!("the check {check:?} decided nothing in {} runs that call for it", it.runs)
        });
        let common = self.excuses.iter().filter_map(|(excuse, it)| {
            let (applied, max) = (it.runs, excuse.percent_max());
            (runs >= RUNS_MIN && 100 * applied > max * runs).then(|| {
                format!("the excuse {excuse:?} applied in {applied} of {runs} runs, above {max} %")
            })
        });
        idle.chain(common).collect()
    }
}

impl fmt::Display for Tally {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let checks = self.checks.iter().map(|(it, count)| (format!("check  {it:?}"), count));
        let excuses = self.excuses.iter().map(|(it, count)| (format!("excuse {it:?}"), count));
        let reached = self.situations.iter().map(|(it, count)| (format!("reach  {it:?}"), count));
        checks.chain(excuses).chain(reached).try_for_each(|(name, Count { times, runs })| {
            writeln!(f, "{name:26}{times:>10} times in {runs} runs")
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn findings(runs: u64, run: impl Fn(u64, &mut Tally)) -> usize {
        let mut sum = Tally::default();
        for number in 0..runs {
            let mut tally = Tally::default();
            run(number, &mut tally);
            sum.add(&tally);
        }
        sum.audit(runs).len()
    }

    #[test]
    fn a_check_that_never_decides_fails_a_batch() {
        assert_eq!(findings(RUNS_MIN, |_, it| it.decide(Check::LastRead, 0)), 1);
        assert_eq!(findings(RUNS_MIN - 1, |_, it| it.decide(Check::LastRead, 0)), 0);
        assert_eq!(findings(RUNS_MIN, |run, it| it.decide(Check::LastRead, run % 2)), 0);
    }

    #[test]
    fn an_excuse_above_its_share_fails_a_batch() {
        for extra in [0, 1] {
            let excuse = |run, tally: &mut Tally| {
                if run < Excuse::Fork.percent_max() + extra {
                    tally.excuse(Excuse::Fork);
                    tally.excuse(Excuse::Fork);
                }
            };
            assert_eq!(findings(100, excuse) as u64, extra);
        }
    }
}
