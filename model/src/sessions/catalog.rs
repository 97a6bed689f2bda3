//! Bounds and mutants of the model of the client table.

use super::{FORGED, Judge, Sessions};
use crate::{
    bug::{self, Bug},
    catalog::{Catalog, Tier},
    engine::breadth::Limits,
};
use roadstead_spec::{
    Index,
    sessions::{Stamp, Table, Verdict},
};

const QUICK: Sessions = Sessions { entries: 4, bytes: 240, judge: Table::judge };
const MADE_UP: &str = "a condition of `spec::sessions`, removed";

const BUGS: &[Bug<Judge>] = &[
    Bug {
        id: "B-P13",
        mechanism: "the client table evicts sessions, and treats their retries as new commands",
        source: "ResilientDB",
        invariants: &["I-O1"],
        put_in: |judge| *judge = without_floor,
    },
    Bug {
        id: "B-O1.known",
        mechanism: "the floor counts only for clients that are not in the table",
        source: MADE_UP,
        invariants: &["I-O1"],
        put_in: |judge| {
            *judge = |table, stamp, command, index| {
                let judge = if table.sessions().contains_key(&stamp.client) {
                    without_floor
                } else {
                    Table::judge
                };
                judge(table, stamp, command, index)
            }
        },
    },
    Bug {
        id: "B-O1.ahead",
        mechanism: "a command is executed before the floor that a Byzantine member gave it",
        source: MADE_UP,
        invariants: &["I-O1"],
        put_in: |judge| {
            *judge = |table, stamp, command, _| table.judge(stamp, command, Index(u64::MAX))
        },
    },
    Bug {
        id: "B-O2.forged",
        mechanism: "a command is identified by its stamp alone",
        source: MADE_UP,
        invariants: &["I-O2"],
        put_in: |judge| *judge = |table, stamp, _, index| table.judge(stamp, FORGED, index),
    },
];

fn without_floor<'a>(
    table: &'a Table,
    stamp: &Stamp,
    command: [u8; 16],
    index: Index,
) -> Verdict<'a> {
    table.judge(&Stamp { floor: index.prev(), ..*stamp }, command, index)
}

/// Enters the model into the catalog.
pub fn register(catalog: &mut Catalog) {
    let model =
        catalog.model("sessions", "retried commands, and a client table that evicts sessions");
    model
        .search(
            "sessions-quick",
            Tier::Quick,
            "3 clients, 4 entries, capacity for one session",
            QUICK,
        )
        .golden(69_189, 4);
    let two = Sessions { entries: 5, bytes: 400, ..QUICK };
    model
        .search("sessions-two", Tier::Ci, "3 clients, 5 entries, capacity for two sessions", two)
        .golden(1_452_255, 5);
    bug::register(model, BUGS, |mutant, put_in| {
        let mut model = QUICK;
        put_in(&mut model.judge);
        mutant.breadth("as sessions-quick", model, Limits::DEFAULT);
    });
}
