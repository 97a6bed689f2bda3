//! Bounds and mutants of the lease model.

use super::{Decisions, Lease, TTL};
use crate::{
    bug::{self, Bug},
    catalog::{Catalog, Tier},
    engine::breadth::Limits,
};
use roadstead_spec::lease::Timer;

const QUICK: Lease = Lease { seconds: 3, entries: 1, decisions: Decisions::PRODUCTION };
const MADE_UP: &str = "a condition of `spec::lease`, removed";

const BUGS: &[Bug<Decisions>] = &[
    Bug {
        id: "B-K8",
        mechanism: "a lease expires although a renewal precedes the expiry in the log",
        source: MADE_UP,
        invariants: &["I-K3"],
        put_in: |it| it.expires = |_, _| true,
    },
    Bug {
        id: "B-K9",
        mechanism: "a renewal counts from the last reading of the clock",
        source: MADE_UP,
        invariants: &["I-K3"],
        put_in: |it| it.renewed = |read| Timer::Running(read + TTL),
    },
    Bug {
        id: "B-K10",
        mechanism: "time without a leader counts against the lease",
        source: "an early draft of Roadstead",
        invariants: &["I-K4"],
        put_in: |it| it.extended = |timer, _, _| timer,
    },
    Bug {
        id: "B-K11",
        mechanism: "a new leader proposes expiries from timers that fired before it was elected",
        source: MADE_UP,
        invariants: &["I-K4"],
        put_in: |it| it.may_propose = |_, _| true,
    },
];

/// Enters the model into the catalog.
pub fn register(catalog: &mut Catalog) {
    let model = catalog.model("lease", "lease expiry, with renewals and leader changes");
    model
        .search("lease-quick", Tier::Quick, "2 members, 3 s, a renewal or an election", QUICK)
        .golden(45_063, 17);
    let two = Lease { seconds: 4, entries: 2, ..QUICK };
    model
        .search("lease-two", Tier::Ci, "2 members, 4 s, 2 renewals or elections", two)
        .golden(2_100_273, 21);
    bug::register(model, BUGS, |mutant, put_in| {
        let mut model = QUICK;
        put_in(&mut model.decisions);
        mutant.breadth("as lease-quick", model, Limits::DEFAULT);
    });
}
