//! Bounds and mutants of the watch model.

use super::{Decisions, Watch};
use crate::{
    bug::{self, Bug},
    catalog::{Catalog, Tier},
    engine::breadth::Limits,
};
use roadstead_spec::watch::{Cursor, Window};

const QUICK: Watch = Watch { revisions: 4, decisions: Decisions::PRODUCTION };
const OURS: &str = "an early draft of Roadstead";
const MADE_UP: &str = "a condition of `spec::watch`, removed";

const BUGS: &[Bug<Decisions>] = &[
    Bug {
        id: "B-K1",
        mechanism: "a watch that has not caught up gets a progress notification",
        source: OURS,
        invariants: &["I-K1"],
        put_in: |it| {
            it.progress = |cursor, window| match cursor {
                Cursor::Unsynced(next) if next <= window.through => Some(window.through),
                other => other.progress(window),
            }
        },
    },
    Bug {
        id: "B-K2",
        mechanism: "a member that is behind the start of a watch sends a progress notification",
        source: OURS,
        invariants: &["I-K1"],
        put_in: |it| {
            it.progress = |cursor, window| match cursor {
                Cursor::Ahead(_) => Some(window.through),
                other => other.progress(window),
            }
        },
    },
    Bug {
        id: "B-K3",
        mechanism: "a snapshot does not wake a watch that starts in the future",
        source: OURS,
        invariants: &["I-K2"],
        put_in: |it| {
            it.moved = |cursor, window| {
                if window.since == window.through { cursor } else { cursor.moved(window) }
            }
        },
    },
    Bug {
        id: "B-K4",
        mechanism: "a snapshot does not wake synced watches",
        source: MADE_UP,
        invariants: &["I-K2"],
        put_in: |it| it.skipped = |cursor, _| cursor,
    },
    Bug {
        id: "B-K5",
        mechanism: "a slow watch reads from memory what is no longer there",
        source: MADE_UP,
        invariants: &["I-K1", "I-K2"],
        put_in: |it| it.poll = |cursor, window| cursor.poll(Window { since: 0, ..window }),
    },
    Bug {
        id: "B-K6",
        mechanism: "a watch resumes at the last revision that it has already sent",
        source: MADE_UP,
        invariants: &["I-K1"],
        put_in: |it| it.sent = Cursor::Unsynced,
    },
    Bug {
        id: "B-K7",
        mechanism: "a new change advances a watch past older changes that it has not sent",
        source: MADE_UP,
        invariants: &["I-K1"],
        put_in: |it| {
            it.changed = |cursor, revision| match cursor {
                Cursor::Unsynced(next) => Cursor::Unsynced(next.max(revision)),
                other => other.changed(revision),
            }
        },
    },
];

/// Enters the model into the catalog.
pub fn register(catalog: &mut Catalog) {
    let model = catalog.model("watch", "a watch across snapshots, compactions and members");
    model
        .search("watch-quick", Tier::Quick, "every history of 4 revisions", QUICK)
        .golden(40_773, 17);
    let six = Watch { revisions: 6, ..QUICK };
    model.search("watch-six", Tier::Ci, "every history of 6 revisions", six).golden(796_751, 21);
    bug::register(model, BUGS, |mutant, put_in| {
        let mut model = QUICK;
        put_in(&mut model.decisions);
        mutant.breadth("as watch-quick", model, Limits::DEFAULT);
    });
}
