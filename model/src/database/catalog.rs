//! Bounds and mutants of the database model.

use super::{
    Data, Database, Decisions,
    Entry::{Begin, Command, Empty, Open, Piece},
    Records,
    Step::{Commit, DeletePieces, Restore, Sync},
};
use crate::{
    bug::{self, Bug},
    catalog::{Catalog, Tier},
    engine::breadth::Limits,
};
use roadstead_spec::{
    Index,
    database::{Resume, durable, resume},
};

const PRODUCTION: Decisions = Decisions {
    resume,
    durable,
    may_name: |is_synced| is_synced,
    kept: |records| records,
    with_database: &[Sync, DeletePieces],
    with_image: |image| vec![Restore(image), DeletePieces],
    commit: |_, after| vec![Commit(after)],
    after_open: &[Sync, DeletePieces],
};

const QUICK: Database =
    Database { log: &[Empty, Begin, Piece, Open, Command], snapshots: 1, decisions: PRODUCTION };
const MADE_UP: &str = "a design rule, violated";

const BUGS: &[Bug<Decisions>] = &[
    Bug {
        id: "B-H1",
        mechanism: "the log is compacted through what is applied, synced or not",
        source: MADE_UP,
        invariants: &["I-H1"],
        put_in: |it| it.durable = |_, applied, _| applied,
    },
    Bug {
        id: "B-H2",
        mechanism: "an image's pieces are deleted before the database is restored from them",
        source: MADE_UP,
        invariants: &["I-H2"],
        put_in: |it| it.with_image = |image| vec![DeletePieces, Restore(image)],
    },
    Bug {
        id: "B-H3",
        mechanism: "a backup's pieces are deleted before the sync that follows `Open`",
        source: MADE_UP,
        invariants: &["I-H2"],
        put_in: |it| it.after_open = &[DeletePieces, Sync],
    },
    Bug {
        id: "B-H4",
        mechanism: "startup treats what the database has applied as synced",
        source: MADE_UP,
        invariants: &["I-H1", "I-H2"],
        put_in: |it| it.with_database = &[DeletePieces],
    },
    Bug {
        id: "B-H5",
        mechanism: "the log names an epoch before the host's store is synced",
        source: MADE_UP,
        invariants: &["I-H1"],
        put_in: |it| it.may_name = |_| true,
    },
    Bug {
        id: "B-H6",
        mechanism: "an image is preferred to a newer database",
        source: MADE_UP,
        invariants: &["I-H2"],
        put_in: |it| {
            it.resume = |found| match resume(found) {
                Resume::Database if Index(0) < found.image && found.image < found.database => {
                    Resume::Image
                }
                other => other,
            };
        },
    },
    Bug {
        id: "B-H7",
        mechanism: "`Open` restores the database with empty records",
        source: MADE_UP,
        invariants: &["I-H1", "I-H2"],
        put_in: |it| it.kept = |_| Records::default(),
    },
    Bug {
        id: "B-H8",
        mechanism: "a batch's content is committed before its records",
        source: MADE_UP,
        invariants: &["I-H3"],
        put_in: |it| {
            it.commit = |before, after| {
                vec![Commit(Data { content: after.content, ..before }), Commit(after)]
            };
        },
    },
];

/// Enters the model into the catalog.
pub fn register(catalog: &mut Catalog) {
    let model = catalog
        .model("database", "a state machine's own database, with the log and snapshot images");
    model
        .search("database-quick", Tier::Quick, "a backup and a command, 1 snapshot", QUICK)
        .golden(97_965, 27);
    let plain = Database { log: &[Command, Command, Begin, Command], snapshots: 2, ..QUICK };
    model
        .search("database-plain", Tier::Quick, "3 commands, a refused backup, 2 snapshots", plain)
        .golden(36_262, 28);
    bug::register(model, BUGS, |mutant, put_in| {
        let mut model = QUICK;
        put_in(&mut model.decisions);
        mutant.breadth("as database-quick", model, Limits::DEFAULT);
    });
}
