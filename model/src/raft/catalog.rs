//! What is searched of this model, and how its bugs are hunted.

use super::{
    Checker, RaftModel, coverage, members,
    mutants::{self, Bug, Hunt},
    scopes::*,
};
use crate::{
    catalog::{Catalog, ModelEntry, Mutant, Tier},
    engine::{breadth::Limits, walk::Plan},
};

/// Registers the Raft model.
pub fn register(catalog: &mut Catalog) {
    let entry = catalog.model(
        "raft",
        "members with their outboxes, disks that lose unsynced writes, a network, clients",
    );
    configurations(entry);
    swarms(entry);
    entry.coverage(coverage::coverage);
    for bug in mutants::all() {
        hunt(entry, bug);
    }
}

fn configurations(entry: &mut ModelEntry) {
    let mut exhaust = |name, tier, scope: Scope, states: u32, depth: u32| {
        entry
            .search(name, tier, scope.words, RaftModel::new(scope.bounds))
            .golden(states.into(), depth);
    };
    exhaust("raft-alone", Tier::Quick, ALONE, 22_482, 18);
    exhaust("raft-strangers", Tier::Quick, STRANGERS, 11_538, 20);
    exhaust("raft-elections", Tier::Quick, ELECTIONS_3, 159_879, 29);
    exhaust("raft-replication", Tier::Ci, REPLICATION, 88_711, 28);
    exhaust("raft-replication-3-terms", Tier::Ci, REPLICATION_3, 233_560, 40);
    exhaust("raft-conflicts", Tier::Ci, CONFLICTS, 294_022, 33);
    exhaust("raft-elections-crash", Tier::Ci, ELECTIONS, 559_633, 32);
    exhaust("raft-pre-votes", Tier::Ci, PRE_VOTES, 447_553, 44);
    exhaust("raft-reads", Tier::Ci, READS, 297_125, 31);
    exhaust("raft-snapshots", Tier::Ci, SNAPSHOTS, 220_062, 33);
    exhaust("raft-crash", Tier::Ci, CRASH, 119_851, 39);
    exhaust("raft-crashes-2", Tier::Quick, CRASHES_2, 69_650, 33);
    exhaust("raft-lost", Tier::Quick, LOST, 20_123, 22);
    exhaust("raft-lost-entry", Tier::Ci, LOST_ENTRY, 111_524, 32);
    exhaust("raft-transfers", Tier::Quick, TRANSFERS, 47_622, 33);
    exhaust("raft-members-replace", Tier::Ci, members::REPLACE, 40_689, 41);
    exhaust("raft-members-shrink", Tier::Ci, members::SHRINK, 19_513, 29);
    exhaust("raft-members-delete", Tier::Ci, members::DELETE, 147_115, 41);
    // Too large to be exhausted in a night: all states up to some depth.
    let mut shallow = |name, scope: Scope, millions: u64| {
        entry
            .search(name, Tier::Nightly, scope.words, RaftModel::new(scope.bounds))
            .limits(Limits::states(millions * 1_000_000));
    };
    shallow("raft-replication-deep", DEEP_REPLICATION, 10);
    shallow("raft-crash-deep", DEEP_CRASH, 10);
    shallow("raft-lost-vote", LOST_VOTE, 10);
}

fn swarms(entry: &mut ModelEntry) {
    let mut walk = |name, tier, scope: Scope, millions: u64| {
        entry.walks(
            name,
            tier,
            scope.words,
            RaftModel::new(scope.bounds),
            Plan::steps(1, millions * 1_000_000),
        );
    };
    walk("raft-walk-3-quick", Tier::Quick, WIDE_3, 1);
    walk("raft-walk-3", Tier::Ci, WIDE_3, 36);
    walk("raft-walk-3-steps", Tier::Ci, STEPS_3, 25);
    walk("raft-walk-5", Tier::Ci, WIDE_5, 15);
    walk("raft-walk-5-steps", Tier::Ci, STEPS_5, 12);
    walk("raft-walk-4", Tier::Ci, WIDE_4, 12);
    walk("raft-walk-2", Tier::Ci, WIDE_2, 8);
    walk("raft-walk-1", Tier::Ci, WIDE_1, 4);
    walk("raft-walk-liveness", Tier::Ci, LIVENESS_3, 5);
    walk("raft-walk-lost", Tier::Ci, LOST_WIDE, 8);
    walk("raft-walk-lost-5", Tier::Ci, LOST_WIDE_5, 4);
    walk("raft-walk-rejoin-5", Tier::Ci, REJOIN_5, 2);
    walk("raft-walk-rejoin-7", Tier::Ci, REJOIN_7, 1);
    walk("raft-walk-transfers", Tier::Ci, TRANSFERS_WIDE, 8);
    walk("raft-walk-transfers-5", Tier::Ci, TRANSFERS_WIDE_5, 4);
    walk("raft-walk-members", Tier::Ci, members::MANY, 2);
    walk("raft-walk-members-grow", Tier::Ci, members::GROW, 2);
    walk("raft-walk-members-lost", Tier::Ci, members::FORGOTTEN, 2);
    walk("raft-walk-members-late", Tier::Ci, members::WIDE, 2);
    walk("raft-walk-3-long", Tier::Nightly, WIDE_3, 1_000);
    walk("raft-walk-5-long", Tier::Nightly, STEPS_5, 500);
    // Whether an order explains a history takes time that grows exponentially with it.
    let mut histories = |name, tier, steps| {
        entry.walks(
            name,
            tier,
            HISTORIES.words,
            RaftModel::new(HISTORIES.bounds),
            Plan::steps(1, steps),
        );
    };
    histories("raft-walk-histories", Tier::Ci, 300_000);
    histories("raft-walk-histories-long", Tier::Nightly, 5_000_000);
}

fn hunt(entry: &mut ModelEntry, bug: &Bug) {
    let Bug { id, mechanism, source, invariants, build, hunts } = *bug;
    let mutant = if invariants.is_empty() {
        entry.control(id, mechanism, source)
    } else {
        entry.mutant(id, mechanism, source, invariants)
    };
    for way in hunts {
        add(mutant, build, way);
    }
}

fn add(mutant: &mut Mutant, build: super::Build, way: &Hunt) {
    let model = |scope: &Scope| RaftModel::of(scope.bounds, build);
    match way {
        Hunt::Breadth(scope, thousands) => {
            mutant.breadth(scope.words, model(scope), Limits::states(thousands * 1_000))
        }
        Hunt::Walks(scope, seed, thousands) => {
            mutant.walks(scope.words, model(scope), Plan::steps(*seed, thousands * 1_000))
        }
        Hunt::Harm(scope, seed, thousands) => {
            // What only blocks is no harm.
            let mut bounds = scope.bounds;
            bounds.budget.liveness = 0;
            mutant.walks(
                scope.words,
                RaftModel::of(bounds, build).checked_by(Checker::History),
                Plan::steps(*seed, thousands * 1_000),
            )
        }
        Hunt::Clients(seed, thousands) => mutant.walks(
            HISTORIES.words,
            model(&HISTORIES).checked_by(Checker::Clients),
            Plan::steps(*seed, thousands * 1_000),
        ),
        Hunt::Told(script) => {
            let model = model(&script.scope).checked_by(script.checker);
            let (actions, _) = script.play(&model);
            mutant.script(script.name, model, &actions)
        }
    };
}
