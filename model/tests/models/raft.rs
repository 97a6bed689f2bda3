//! The Raft model under the engines, within seconds: nothing is broken, everything worth to be seen
//! is seen, known traces end as they are reported. What takes longer is
//! `roadstead-model check raft` and `roadstead-model mutants raft`.

use crate::dice::Dice;
use roadstead_model::{
    Model, Seen,
    engine::{
        Unwatched,
        breadth::{self, Limits},
        walk::{self, Plan},
    },
    raft::{
        Action, Bounds, Build, Checker, NOBODY, RaftModel,
        group::id_at,
        members,
        mutants::{self, Hunt},
        scopes::{
            ALONE, HISTORIES, LIVENESS_3, LOST_WIDE, REJOIN_5, STEPS_3, STEPS_5, STRANGERS, Scope,
            TRANSFERS_WIDE, WIDE_1, WIDE_2, WIDE_3, WIDE_4,
        },
        script::{
            ASKS_TOO_EARLY, COUNTS_ITSELF_TOO_EARLY, READS_AT_A_FORMER_LEADER, REJOINS_TOO_EARLY,
            Script,
        },
        sometimes::SOMETIMES,
    },
};
use roadstead_spec::{
    EntryId, NodeId, Term, outbox,
    raft::{self, Role, Rules, State},
};

/// Goal: within small bounds nothing is broken. Method: all states.
#[test]
fn small_models_are_exhausted() {
    for scope in [ALONE, STRANGERS] {
        let searched = breadth::search(
            &RaftModel::new(scope.bounds),
            &Limits::states(1_000_000),
            2,
            &Unwatched,
        );
        assert_eq!(searched.found, None, "{}", scope.words);
        assert!(searched.exhausted(), "{}: {} states", scope.words, searched.states);
    }
}

/// Goal: no invariant holds for want of anything to break it. Method: walks in every kind of model
/// see every reachability property.
#[test]
#[ignore = "step slow-tests"]
fn everything_worth_to_be_seen_is_seen() {
    let mut missing: Vec<usize> = (0..SOMETIMES.len()).collect();
    for (scope, steps) in [
        (WIDE_3, 200_000),
        (STEPS_3, 200_000),
        (STEPS_5, 60_000),
        (WIDE_4, 30_000),
        (WIDE_2, 30_000),
        (WIDE_1, 10_000),
        (LIVENESS_3, 30_000),
        (HISTORIES, 30_000),
        (LOST_WIDE, 30_000),
        (REJOIN_5, 30_000),
        (TRANSFERS_WIDE, 30_000),
        (members::MANY, 60_000),
        (members::GROW, 20_000),
    ] {
        let walked =
            walk::walk(&RaftModel::new(scope.bounds), &Plan::steps(3, steps), 2, &Unwatched);
        assert_eq!(walked.found, None, "{}", scope.words);
        missing.retain(|sometimes| walked.sometimes.depth(*sometimes).is_none());
    }
    let missing: Vec<&str> =
        missing.into_iter().map(|sometimes| SOMETIMES[sometimes].name).collect();
    assert!(missing.is_empty(), "never seen: {missing:#?}");
}

/// Goal: the invariants hold in longer runs than the scopes', for other sizes and limits too.
/// Method: walks under limits that are drawn small, so that windows fill and logs are compacted.
#[test]
#[ignore = "step slow-tests"]
fn long_walks_keep_every_invariant_under_any_limits() {
    for seed in 0..24 {
        let mut dice = Dice(seed);
        let mut bounds = if seed < 8 { STEPS_3.bounds } else { WIDE_3.bounds };
        bounds.voters = [1, 2, 3, 3, 4, 5, 5, 7][seed as usize % 8];
        let keep_entries = dice.roll(4) as u64;
        bounds.limits = raft::Limits {
            inflight_messages_max: 1 + dice.roll(3) as u16,
            inflight_entries_max: 1 + dice.roll(6) as u32,
            slice_entries_max: 1 + dice.roll(3) as u32,
            keep_entries,
            keep_entries_transfer: keep_entries + dice.roll(10) as u64,
            reads_max: 3,
        };
        let budget = &mut bounds.budget;
        (budget.timeouts, budget.heartbeats, budget.proposals) = (24, 40, 30);
        (budget.reads, budget.crashes, budget.transfers) = (12, 8, 2);
        let plan = Plan::steps(seed, 12_000).length(600);
        let walked = walk::walk(&RaftModel::new(bounds), &plan, 2, &Unwatched);
        assert_eq!(walked.found, None, "seed {seed}: {bounds:?}");
    }
}

/// Goal: the traces that searches miss end badly under their bugs, and well under the papers'
/// rules.
#[test]
fn known_traces_end_as_they_are_reported() {
    let told =
        |id: &str| mutants::all().find(|mutant| mutant.id == id).expect("it is listed").build;
    check(&COUNTS_ITSELF_TOO_EARLY, told("B-C09"), "I-R4");
    check(&ASKS_TOO_EARLY, told("B-E02b"), "I-R1");
    check(&READS_AT_A_FORMER_LEADER, told("B-R02"), "I-L2");
    check(&READS_AT_A_FORMER_LEADER, told("B-R03"), "I-L2");
    check(&READS_AT_A_FORMER_LEADER, told("B-R04"), "I-L2");
    check(&REJOINS_TOO_EARLY, told("B-L08"), "I-R1");
}

fn check(script: &Script, build: Build, invariant: &str) {
    let model = RaftModel::of(script.scope.bounds, build).checked_by(script.checker);
    let (actions, broken) = script.play(&model);
    assert_eq!(
        broken.map(|broken| broken.invariant),
        Some(invariant),
        "{} in {} steps",
        script.name,
        actions.len()
    );
    let mut group = model.initial();
    let model = RaftModel::new(script.scope.bounds);
    // What the bug sent is not always there to arrive, so only as much as is possible is played.
    for action in actions {
        let mut possible = Vec::new();
        model.actions(&group, &mut possible);
        if !possible.contains(&action) {
            break;
        }
        model
            .step(&mut group, action, &mut Seen::default())
            .expect("the papers' rules keep every invariant");
    }
}

/// Goal: bugs that an invariant of single steps sees are caught within moments. Method: short walks
/// of those that need few steps.
#[test]
fn plain_bugs_are_caught_at_once() {
    for id in
        ["B-E01", "B-E16", "B-C03", "B-C04", "B-F26", "B-N4", "B-O13.raft", "B-S11", "B-F31.raft"]
    {
        let mutant = mutants::all().find(|mutant| mutant.id == id).expect("it is listed");
        let caught = mutant.hunts.iter().any(|hunt| {
            let model = |scope: &Scope| RaftModel::of(scope.bounds, mutant.build);
            let found = match hunt {
                Hunt::Breadth(scope, _) => {
                    breadth::search(&model(scope), &Limits::states(50_000), 2, &Unwatched)
                        .found
                        .map(|found| found.broken)
                }
                Hunt::Walks(scope, seed, _) => {
                    walk::walk(&model(scope), &Plan::steps(*seed, 600_000), 2, &Unwatched)
                        .found
                        .map(|found| found.broken)
                }
                Hunt::Harm(..) | Hunt::Clients(..) | Hunt::Told(_) => None,
            };
            found.is_some_and(|broken| mutant.invariants.contains(&broken.invariant))
        });
        assert!(caught, "{id} is not caught");
    }
}

/// Goal: walks notice a bug in each of the core's main rules. Method: the mutant's own walks, under
/// all invariants, since those of single steps see most bugs long before they do harm.
#[test]
fn walks_catch_bugs_in_elections_replication_and_snapshots() {
    let elections = ["B-E02.raft", "B-E06", "B-E08", "B-E12", "B-F37"];
    let logs = ["B-C03b", "B-C05", "B-C06", "B-C09", "B-C10", "B-O01", "B-O11", "B-S02"];
    for id in elections.into_iter().chain(logs) {
        let mutant = mutants::all().find(|mutant| mutant.id == id).expect("it is listed");
        let caught = mutant.hunts.iter().any(|hunt| match *hunt {
            Hunt::Walks(scope, seed, thousands) => {
                is_caught(scope.bounds, mutant.build, seed, thousands)
            }
            Hunt::Harm(mut scope, seed, thousands) => {
                scope.bounds.budget.liveness = 0; // as in the catalog, so that the walks are the same
                is_caught(scope.bounds, mutant.build, seed, thousands)
            }
            Hunt::Breadth(..) | Hunt::Clients(..) | Hunt::Told(_) => false,
        });
        assert!(caught, "{id} is not caught");
    }
}

/// Goal: the same for two rules about whom to vote for, which the catalog breaks in other ways.
#[test]
fn walks_catch_votes_that_are_granted_too_easily() {
    struct AnyLogIsUpToDate;
    impl Rules for AnyLogIsUpToDate {
        fn is_up_to_date(_: EntryId, _: EntryId) -> bool {
            true
        }
    }
    struct HeardLeaderIsDisturbed;
    impl Rules for HeardLeaderIsDisturbed {
        fn grants_pre_vote(state: &State, from: NodeId, term: Term, last: EntryId) -> bool {
            let hard = Self::hard_after(state.hard, term);
            !matches!(state.role, Role::Leader(_))
                && Self::grants_vote(hard, &state.log, from, term, last)
        }
    }
    let any_log = Build::of::<AnyLogIsUpToDate, outbox::Paper>();
    assert!(is_caught(STEPS_3.bounds, any_log, 1, 5_000));
    let disturbed = Build::of::<HeardLeaderIsDisturbed, outbox::Paper>();
    assert!(is_caught(STEPS_3.bounds, disturbed, 1, 5_000));
}

/// Whether walks of so many thousand steps violate an invariant.
fn is_caught(bounds: Bounds, build: Build, seed: u64, thousands: u64) -> bool {
    let plan = Plan::steps(seed, thousands * 1_000);
    walk::walk(&RaftModel::of(bounds, build), &plan, 2, &Unwatched).found.is_some()
}

/// Goal: a group at rest recovers whoever is missing, and a bug that only blocks is seen by the
/// liveness phase alone.
#[test]
fn a_liveness_elects_commits_and_applies() {
    let mut bounds = WIDE_3.bounds;
    bounds.budget.timeouts = 0;
    let model = RaftModel::new(bounds);
    for (without, stalled) in [(NOBODY, false), (0, false), (1, true), (2, true)] {
        let mut group = model.initial();
        model
            .step(&mut group, Action::Liveness { without, stalled }, &mut Seen::default())
            .expect("it recovers");
        assert!(group.history.committed.len() >= 2, "the opening entry and a write");
    }
    let deaf = mutants::all().find(|mutant| mutant.id == "B-F14").expect("it is listed");
    let model = RaftModel::of(bounds, deaf.build).checked_by(Checker::History);
    let broken = model.step(
        &mut model.initial(),
        Action::Liveness { without: 0, stalled: false },
        &mut Seen::default(),
    );
    assert_eq!(broken.map_err(|broken| broken.invariant), Err("I-V1"));
}

/// Goal: bounds name groups. Method: each size.
#[test]
fn every_size_has_its_members() {
    for voters in 1..=7 {
        let model = RaftModel::new(Bounds { voters, ..Bounds::SMALL });
        assert!(model.params().founders().voters().eq((0..voters.into()).map(id_at)));
    }
}
