//! The storage model's named configurations.

use super::{Budget, Decisions, Storage, mutants};
use crate::{
    bug,
    catalog::{Catalog, Tier},
    engine::{breadth::Limits, walk::Plan},
};

const NONE: Budget = Budget {
    votes: 0,
    appends: 0,
    overwrites: 0,
    repeats: 0,
    installs: 0,
    checkpoints: 0,
    removals: 0,
    creations: 0,
    crashes: 1,
    rots: 0,
    failures: 1,
};

const fn model(groups: u8, budget: Budget) -> Storage {
    Storage { groups, budget, decisions: Decisions::PRODUCTION }
}

/// Two groups write into common rounds, a little.
const QUICK: Storage = model(2, Budget { votes: 1, appends: 1, overwrites: 1, ..NONE });

/// Two groups write into common rounds.
const ROUNDS: Storage =
    model(2, Budget { votes: 1, appends: 2, overwrites: 1, repeats: 1, ..NONE });

/// A journal loses its tail in silence.
const WITNESS: Storage = model(2, Budget { votes: 2, appends: 2, rots: 1, ..NONE });

/// Applying, compacting, snapshots.
const STATES: Storage =
    model(1, Budget { appends: 2, overwrites: 1, installs: 1, checkpoints: 2, crashes: 1, ..NONE });

/// Groups end and begin.
const LIVES: Storage =
    model(2, Budget { appends: 2, checkpoints: 1, removals: 1, creations: 1, crashes: 2, ..NONE });

/// For walks.
const WIDE: Storage = model(
    2,
    Budget {
        votes: 3,
        appends: 6,
        overwrites: 3,
        repeats: 2,
        installs: 2,
        checkpoints: 4,
        removals: 2,
        creations: 2,
        crashes: 4,
        rots: 1,
        failures: 1,
    },
);

/// Enters the model into the catalog.
pub fn register(catalog: &mut Catalog) {
    let model = catalog.model(
        "storage",
        "one node's write rounds, syncs, witness file and state database, with crashes at any \
         point",
    );
    model
        .search(
            "storage-quick",
            Tier::Quick,
            "2 groups, a vote, an entry, one overwritten, a crash",
            QUICK,
        )
        .golden(2_689, 19);
    model
        .search(
            "storage-rounds",
            Tier::Ci,
            "2 groups, a vote, 2 entries, one overwritten, a duplicate request, a crash",
            ROUNDS,
        )
        .golden(373_165, 29);
    model
        .search(
            "storage-witness",
            Tier::Ci,
            "2 groups, 2 votes, 2 entries, a journal that loses its tail",
            WITNESS,
        )
        .golden(265_638, 29);
    model
        .search(
            "storage-states",
            Tier::Ci,
            "1 group, 2 entries, one overwritten, a snapshot, 2 syncs of the state, a crash",
            STATES,
        )
        .golden(179_568, 37);
    model
        .search(
            "storage-lives",
            Tier::Ci,
            "2 groups, 2 entries, a removal, a creation, 2 crashes",
            LIVES,
        )
        .golden(162_949, 36);
    model.walks(
        "storage-walks",
        Tier::Ci,
        "2 groups, everything, 4 crashes",
        WIDE,
        Plan::steps(1, 34_000_000).length(150),
    );
    let with = |mut model: Storage, put_in: fn(&mut Decisions)| {
        put_in(&mut model.decisions);
        model
    };
    bug::register(model, mutants::ALL, |mutant, put_in| {
        if mutant.negative_control {
            mutant.breadth("as storage-quick", with(QUICK, put_in), Limits::states(200_000)).walks(
                "as storage-walks",
                with(WIDE, put_in),
                Plan::steps(1, 500_000).length(150),
            );
            return;
        }
        let limits = Limits::states(300_000);
        // Where the invariants that may kill it are at stake comes first; the order changes how
        // long a hunt takes, not how it ends.
        let mut places = [
            ("as storage-states", STATES, &["DUTY-5", "I-N2"]),
            ("as storage-lives", LIVES, &["I-D3", "I-D5"]),
            ("as storage-witness", WITNESS, &["I-S1", "I-S1"]),
            ("as storage-rounds", ROUNDS, &["I-F4", "DUTY-3"]),
        ];
        let invariants = mutant.invariants;
        places.sort_by_key(|(_, _, at_stake)| {
            !at_stake.iter().any(|invariant| invariants.contains(invariant))
        });
        mutant.breadth("as storage-quick", with(QUICK, put_in), limits);
        for (bounds, model, _) in places {
            mutant.breadth(bounds, with(model, put_in), limits);
        }
        mutant.walks("as storage-walks", with(WIDE, put_in), Plan::steps(1, 3_000_000).length(150));
        mutant.begins_with(&[
            ("B-C10-duplicate", "as storage-rounds"),
            ("B-S13", "as storage-states"),
            ("B-M14-destroys", "as storage-lives"),
        ]);
    });
}
