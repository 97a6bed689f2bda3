//! What a configuration allows, and the named ones.

use super::{Build, PbftModel, mutants};
use crate::{
    bug,
    catalog::{Catalog, Tier},
    engine::{breadth::Limits, walk::Plan},
};

/// How long a disk takes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Pace {
    /// No time: what is written is durable.
    AtOnce,
    /// As long as it likes, one write after the other.
    Late,
}

/// What may happen.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Bounds {
    /// Members of the group.
    pub members: u8,
    /// Ids of those that lie.
    pub liars: &'static [u8],
    /// The last view.
    pub views: u8,
    /// Entries of the longest log; each is a batch.
    pub length: u8,
    /// Crashes.
    pub crashes: u8,
    /// How often view-change timers expire. With `None`, all members complain whenever that has an
    /// effect, which allows more view changes with fewer states.
    pub timeouts: Option<u8>,
    /// State transfers.
    pub transfers: u8,
    /// How long disks take.
    pub pace: Pace,
    /// Whether members hear COMMITs. What is committed is decided by what was signed, so without
    /// that only their own knowledge of it is left out, and many states.
    pub commits: bool,
    /// Whether messages are delivered as well that nobody may listen to: votes of other views and
    /// for other logs, proposals for places in the middle, beginnings that too few members back or
    /// that a certificate of the view itself proves.
    pub mixed: bool,
    /// Whether each state must lead to a new batch when faults stop there.
    pub liveness: bool,
}

/// Four members, two views, one batch; who lies leads the first view.
pub(super) const QUICK: Bounds = Bounds {
    members: 4,
    liars: &[1],
    views: 2,
    length: 1,
    crashes: 0,
    timeouts: None,
    transfers: 0,
    pace: Pace::AtOnce,
    commits: true,
    mixed: false,
    liveness: false,
};

/// Who lies leads the second view.
const SECOND: Bounds = Bounds { liars: &[2], ..QUICK };

/// Who lies leads no view.
const BACKUP: Bounds = Bounds { liars: &[3], ..QUICK };

/// Every message is delivered, whoever should not listen to it.
const MIXED: Bounds = Bounds { mixed: true, ..QUICK };

/// Two batches in one view.
const BRANCHES: Bounds = Bounds { views: 1, length: 2, ..QUICK };

/// Two batches in two views.
const LOG: Bounds = Bounds { length: 2, commits: false, ..QUICK };

/// Three views.
const VIEWS: Bounds = Bounds { views: 3, commits: false, ..QUICK };

/// For walks: everything, in four views.
const WIDE: Bounds =
    Bounds { liars: &[2], views: 4, length: 3, crashes: 3, pace: Pace::Late, mixed: true, ..QUICK };

/// For walks: three views and disks that take no time.
const DEEP: Bounds = Bounds { liars: &[2], views: 3, length: 2, mixed: true, ..QUICK };

/// A member starts anew; who lies leads the second view.
const RESTART: Bounds = Bounds { crashes: 1, ..SECOND };

/// Slow disks, and a crash.
const CRASH: Bounds = Bounds { crashes: 1, pace: Pace::Late, ..QUICK };

/// Five members, of which one lies: a quorum is four.
const FIVE: Bounds = Bounds { members: 5, ..QUICK };

/// For walks: seven members, of which two lie.
const SEVEN: Bounds = Bounds { members: 7, liars: &[1, 3], ..WIDE };

/// For walks: as many batches as a log of the model holds, in six views.
const LONG: Bounds = Bounds { views: 6, length: 8, crashes: 4, ..WIDE };

/// For walks: after each step faults may stop.
const LIVE: Bounds = Bounds { liveness: true, ..WIDE };

/// A timeout and a state transfer, under correct primaries. Members learn of commits only from it.
const TIMEOUT: Bounds = Bounds { timeouts: Some(1), transfers: 1, commits: false, ..BACKUP };

/// The same with more of each; the Byzantine member leads the second view.
const TRANSFER: Bounds = Bounds { timeouts: Some(2), transfers: 2, ..SECOND };

/// A state may arrive after the next batch.
const LATE: Bounds = Bounds { transfers: 2, ..BRANCHES };

/// Faults may stop in every state; the Byzantine member leads the first view.
const TIMEOUT_LIVE: Bounds = Bounds { liars: &[1], liveness: true, ..TIMEOUT };

/// For walks: timeouts and state transfers with all other faults.
const RECOVERY: Bounds = Bounds { timeouts: Some(8), transfers: 4, ..WIDE };

/// For walks: the same without crashes and slow disks; the Byzantine member leads the first view.
const RECOVERY_DEEP: Bounds = Bounds { liars: &[1], crashes: 0, pace: Pace::AtOnce, ..RECOVERY };

/// For walks: timeouts and state transfers, and faults may stop after each step.
const RECOVERY_LIVE: Bounds = Bounds { liveness: true, ..RECOVERY };

/// Enters the model into the catalog.
pub fn register(catalog: &mut Catalog) {
    let model = catalog
        .model("pbft", "correct and Byzantine members, and every message that was ever signed");
    let mut exhaust = |name, tier, words, bounds, states: u32, depth| {
        let configuration = model.search(name, tier, words, PbftModel::new(bounds));
        // 0: nobody has counted them yet.
        if states > 0 {
            configuration.golden(states.into(), depth);
        }
    };
    let quick = Tier::Quick;
    exhaust(
        "pbft-quick",
        quick,
        "4 members, the first is Byzantine; 2 views, a batch",
        QUICK,
        21_151,
        18,
    );
    exhaust("pbft-second", quick, "the same; the second is Byzantine", SECOND, 21_356, 19);
    exhaust(
        "pbft-backup",
        quick,
        "the same; the third is Byzantine, and is never the primary",
        BACKUP,
        7_250,
        18,
    );
    exhaust("pbft-mixed", quick, "as pbft-quick; every message is delivered", MIXED, 21_151, 18);
    exhaust("pbft-restart", Tier::Nightly, "as pbft-second; a member restarts", RESTART, 0, 0);
    exhaust("pbft-branches", quick, "4 members, 1 view, 2 batches", BRANCHES, 28_366, 16);
    exhaust("pbft-five", quick, "5 members, 2 views, a batch", FIVE, 78_193, 24);
    exhaust("pbft-crash", Tier::Ci, "as pbft-quick; slow disks, a crash", CRASH, 794_738, 40);
    exhaust("pbft-timeout", quick, "as pbft-backup; a timeout, a transfer", TIMEOUT, 12_960, 17);
    let words = "as pbft-second; 2 timeouts, 2 transfers";
    exhaust("pbft-transfer", Tier::Ci, words, TRANSFER, 290_122, 21);
    exhaust("pbft-late-state", Tier::Ci, "as pbft-branches; 2 transfers", LATE, 96_978, 16);
    let words = "as pbft-timeout; the first is Byzantine; faults stop in each state";
    exhaust("pbft-timeout-live", Tier::Ci, words, TIMEOUT_LIVE, 48_772, 17);
    exhaust("pbft-views", Tier::Nightly, "4 members, 3 views, a batch", VIEWS, 0, 0);
    exhaust("pbft-log", Tier::Nightly, "4 members, 2 views, 2 batches", LOG, 0, 0);
    let mut walk = |name, words, bounds, steps| {
        model.walks(name, Tier::Ci, words, PbftModel::new(bounds), Plan::steps(1, steps));
    };
    walk("pbft-walk", "4 members, 4 views, 3 batches, 3 crashes", WIDE, 3_000_000);
    walk("pbft-walk-deep", "4 members, 3 views, 2 batches, no crash", DEEP, 3_000_000);
    walk("pbft-walk-views", "as pbft-views, not exhausted", VIEWS, 300_000);
    walk("pbft-walk-log", "as pbft-log, not exhausted", LOG, 300_000);
    walk("pbft-walk-7", "as pbft-walk; 7 members, two are Byzantine", SEVEN, 300_000);
    walk("pbft-walk-live", "as pbft-walk; faults stop after each step", LIVE, 100_000);
    walk("pbft-walk-transfer", "as pbft-walk; 8 timeouts, 4 transfers", RECOVERY, 1_000_000);
    walk(
        "pbft-walk-restore",
        "the same; the first is Byzantine, no crash",
        RECOVERY_DEEP,
        1_000_000,
    );
    walk("pbft-walk-timeout", "as pbft-walk-live; 8 timeouts, 4 transfers", RECOVERY_LIVE, 30_000);
    let (words, plan) = ("4 members, 6 views, 8 batches, 4 crashes", Plan::steps(1, 300_000));
    model.walks("pbft-walk-long", Tier::Ci, words, PbftModel::new(LONG), plan.length(600));
    bug::register(model, mutants::ALL, |mutant, put_in| {
        let mut build = Build::PAPER;
        put_in(&mut build);
        let model = |bounds| PbftModel::of(bounds, build);
        let limits = Limits::states(100_000);
        mutant
            .breadth("as pbft-quick", model(QUICK), limits)
            .breadth("as pbft-mixed", model(MIXED), limits)
            .breadth("as pbft-restart", model(RESTART), limits)
            .breadth("as pbft-branches", model(BRANCHES), limits)
            .breadth("as pbft-five", model(FIVE), limits)
            .breadth("as pbft-crash", model(CRASH), limits)
            .walks("as pbft-walk-live", model(LIVE), Plan::steps(1, 100))
            .walks("as pbft-walk-deep", model(DEEP), Plan::steps(1, 2_000_000))
            .walks("as pbft-walk", model(WIDE), Plan::steps(1, 2_000_000))
            .begins_with(&[
                ("B-P19", "as pbft-crash"),
                ("B-X1", "as pbft-five"),
                ("B-X2", "as pbft-walk-deep"),
                ("B-X3", "as pbft-crash"),
                ("B-X4", "as pbft-crash"),
                ("B-X25", "as pbft-walk-deep"),
            ]);
    });
    bug::register(model, mutants::RECOVERY, |mutant, put_in| {
        let mut build = Build::PAPER;
        put_in(&mut build);
        let model = |bounds| PbftModel::of(bounds, build);
        mutant
            .breadth("as pbft-timeout", model(TIMEOUT), Limits::DEFAULT)
            .breadth("as pbft-late-state", model(LATE), Limits::DEFAULT)
            .breadth("as pbft-timeout-live", model(TIMEOUT_LIVE), Limits::DEFAULT)
            .walks("as pbft-walk-timeout", model(RECOVERY_LIVE), Plan::steps(1, 100))
            .walks("as pbft-walk-restore", model(RECOVERY_DEEP), Plan::steps(1, 1_000_000))
            .begins_with(&[
                ("B-ST.late", "as pbft-late-state"),
                ("B-ST.view", "as pbft-walk-restore"),
                ("B-VC.quorum", "as pbft-timeout-live"),
                ("B-VC.stay", "as pbft-timeout-live"),
                ("B-VC.timer", "as pbft-walk-timeout"),
            ]);
    });
}
