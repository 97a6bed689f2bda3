//! Each mutant overrides one rule, or drops one duty of the runtime.

use super::{
    Epochs, HOST, Host,
    bounds::{APPROVAL, Bounds, CHAIN, RIVAL, STATES},
};
use crate::{catalog::ModelEntry, engine::breadth::Limits};
use roadstead_spec::{
    Index,
    pbft::{
        Paper, View,
        epoch::{Roster, Rules, Seat},
    },
};

const STRAY: Bounds =
    Bounds { text: "2 changes in a row, a stray proposal", strays: 1, restarts: 0, ..CHAIN };

pub(super) fn register(model: &mut ModelEntry) {
    macro_rules! mutant {
        ($id:literal, $invariant:literal, $bounds:ident, $mechanism:literal, { $rule:item }) => {{
            struct Mutant;
            impl Rules for Mutant {
                $rule
            }
            let epochs = Epochs::new::<Mutant>($bounds, HOST);
            let mutant = model.mutant($id, $mechanism, "a rule, weakened", &[$invariant]);
            mutant.breadth($bounds.text, epochs, Limits::DEFAULT);
        }};
    }
    mutant!("B-EP.quorum", "I-E1", APPROVAL, "f + 1 members are a quorum", {
        fn is_quorum(members: &Roster, signed: impl Fn(&Seat) -> bool) -> bool {
            members.seats().iter().filter(|it| signed(it)).count() >= 2
        }
    });
    mutant!("B-EP.invite", "I-E1", APPROVAL, "one approval invites a newcomer", {
        fn is_approved(members: &Roster, approves: impl Fn(&Seat) -> bool) -> bool {
            members.seats().iter().any(approves)
        }
    });
    mutant!("B-EP.release", "I-E1", APPROVAL, "a member releases without approving", {
        fn releases(
            _: bool,
            members: &Roster,
            next: &Roster,
            is_ready: impl Fn(&Seat) -> bool,
        ) -> bool {
            Paper::releases(true, members, next, is_ready)
        }
    });
    mutant!("B-EP.valid", "I-E1", APPROVAL, "one signature makes a change valid", {
        fn is_valid(members: &Roster, has_released: impl Fn(&Seat) -> bool) -> bool {
            members.seats().iter().any(has_released)
        }
    });
    mutant!("B-EP.extend", "I-E2", RIVAL, "a batch is accepted after a change", {
        fn extends(_: Option<Index>) -> bool {
            true
        }
    });
    mutant!("B-EP.execute", "I-E2", STATES, "a change is executed in its own epoch", {
        fn executes(committed: Index, _: Option<Index>) -> Index {
            committed
        }
    });
    mutant!("B-EP.end", "I-E3", RIVAL, "an epoch's end is signed before it is durable", {
        fn signs_end(_: Index, _: Index) -> bool {
            true
        }
    });
    mutant!("B-EP.old", "I-E3", RIVAL, "the old members alone certify", {
        fn is_certified(members: &Roster, _: &Roster, has_ended: impl Fn(&Seat) -> bool) -> bool {
            Self::is_quorum(members, has_ended)
        }
    });
    mutant!("B-EP.next", "I-E1", RIVAL, "the next members alone certify", {
        fn is_certified(_: &Roster, next: &Roster, has_ended: impl Fn(&Seat) -> bool) -> bool {
            Self::is_quorum(next, has_ended)
        }
    });
    mutant!("B-EP.count", "I-E2", STATES, "signatures of another epoch count", {
        fn counts(_: u64, _: View) -> bool {
            true
        }
    });
    mutant!("B-EP.base", "I-E4", STRAY, "a member votes without the base", {
        fn votes(has_seat: bool, _: Index, _: Index) -> bool {
            has_seat
        }
    });
    mutant!("B-EP.seat", "I-E4", RIVAL, "a learner votes", {
        fn votes(_: bool, committed: Index, base: Index) -> bool {
            committed >= base
        }
    });
    mutant!("B-EP.leave", "I-E3", RIVAL, "a node deletes before a quorum has begun", {
        fn deletes(_: &Roster, _: impl Fn(&Seat) -> bool, change: Option<Index>) -> bool {
            change.is_none()
        }
    });
    mutant!("B-EP.open", "I-E3", RIVAL, "a learner deletes a log with a change", {
        fn deletes(members: &Roster, has_begun: impl Fn(&Seat) -> bool, _: Option<Index>) -> bool {
            Self::is_quorum(members, has_begun)
        }
    });
    mutant!("B-EP.join", "I-E2", RIVAL, "a node follows an old invitation", {
        fn joins(_: u64, _: u64) -> bool {
            true
        }
    });

    for (id, invariants, mechanism, host) in [
        (
            "B-EP.record",
            &["I-E3"],
            "a restart forgets that a signed end is committed",
            Host { records_commit: false, ..HOST },
        ),
        (
            "B-EP.restart",
            &["I-E2"],
            "a restart forgets that the log is closed",
            Host { recovers_change: false, ..HOST },
        ),
    ] {
        let mutant = model.mutant(id, mechanism, "a runtime duty, omitted", invariants);
        mutant.breadth(RIVAL.text, Epochs::new::<Paper>(RIVAL, host), Limits::DEFAULT);
    }
}
