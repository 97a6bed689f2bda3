//! Bounds and mutants of the model of joining members.

use super::{Budget, Decisions, Joining};
use crate::{
    bug::{self, Bug},
    catalog::{Catalog, Tier},
    engine::breadth::Limits,
};
use roadstead_spec::{
    EntryId,
    invitation::{self, Sender},
    raft::HardState,
};

const MADE_UP: &str = "a part of `spec::invitation`, removed";

const BUGS: &[Bug<Decisions>] = &[
    Bug {
        id: "B-J1",
        mechanism: "a member trusts every notice of its removal",
        source: MADE_UP,
        invariants: &["I-J1"],
        put_in: |decisions| decisions.believes_removal = |_, _| true,
    },
    Bug {
        id: "B-J2",
        mechanism: "a removal is announced as soon as it is requested",
        source: MADE_UP,
        invariants: &["I-J1"],
        put_in: |decisions| {
            decisions.absence = |params, state, peer| {
                let stays = params.config(&state.log).goal().voters.contains(peer);
                (!stays).then(|| state.log.last_id())
            }
        },
    },
    Bug {
        id: "B-J3",
        mechanism: "an invitation has no floor",
        source: MADE_UP,
        invariants: &["I-J2"],
        put_in: |decisions| {
            decisions.floor = |params, state, peer| {
                let floor = invitation::floor(params, state, peer)?;
                (floor != HardState::UNKNOWN).then(EntryId::default)
            }
        },
    },
    Bug {
        id: "B-J4",
        mechanism: "a node that announces itself as leader to a joining member stays trusted",
        source: "Roadstead 0.3, reproduced",
        invariants: &["I-J3"],
        put_in: |decisions| {
            decisions.receive = |referral, params, state, from, leader| {
                let may_lie = !referral.trusts(params, state, from);
                referral.receive(params, state, Sender { may_lie, ..from }, leader);
            }
        },
    },
    Bug {
        id: "B-J5",
        mechanism: "a member that was invited trusts every node permanently",
        source: MADE_UP,
        invariants: &["I-J3"],
        put_in: |decisions| {
            decisions.trusts = |referral, params, state, from| {
                referral.trusts(params, state, from) || state.hard.held != EntryId::default()
            }
        },
    },
    Bug {
        id: "B-J6",
        mechanism: "a node whose addition was truncated is told so only after another change",
        source: "Roadstead 0.3, reproduced",
        invariants: &["I-J4"],
        put_in: |decisions| decisions.absence = invitation::removal,
    },
    Bug {
        id: "B-J7",
        mechanism: "a member that is added again still believes that it was removed",
        source: MADE_UP,
        invariants: &["I-J1"],
        put_in: |decisions| decisions.is_added_again = |_, _| false,
    },
];

fn returning(started: u32) -> Joining {
    let budget = Budget { changes: 2, timeouts: 1, heartbeats: 1, notices: 1, lies: 0 };
    Joining::new(started, &[&[1, 2], &[1, 2, 3]], budget)
}

fn replacing() -> Joining {
    let budget = Budget { changes: 1, timeouts: 1, heartbeats: 2, notices: 0, lies: 1 };
    Joining::new(3, &[&[2, 3, 4]], budget)
}

fn truncated() -> Joining {
    let budget = Budget { changes: 1, timeouts: 1, heartbeats: 1, notices: 1, lies: 0 };
    Joining::new(2, &[&[1, 2, 3, 4]], budget)
}

/// Enters the model into the catalog.
pub fn register(catalog: &mut Catalog) {
    let model = catalog.model("joining", "Raft members that are invited, referred and removed");
    let words = "a voter leaves and returns, 1 late notice, 1 timeout";
    model.search("joining-return", Tier::Quick, words, returning(3)).golden(10_868, 7);
    let words = "the same for a founder that never had the group";
    model.search("joining-absent", Tier::Quick, words, returning(2)).golden(2_351, 7);
    let words = "a new node replaces the leader, 1 false leader claim, 1 timeout";
    model.search("joining-replace", Tier::Quick, words, replacing()).golden(842, 5);
    let words = "an addition that the next leader may truncate, 1 late notice, 1 timeout";
    model.search("joining-truncated", Tier::Quick, words, truncated()).golden(236, 6);
    let budget = Budget { changes: 2, timeouts: 2, heartbeats: 2, notices: 1, lies: 1 };
    let wide = Joining::new(3, &[&[1, 2], &[1, 2, 3], &[2, 3, 4]], budget);
    let words = "4 nodes, 2 changes, 1 late notice, 1 false leader claim, 2 timeouts";
    model.search("joining-wide", Tier::Ci, words, wide).golden(1_080_874, 10);
    bug::register(model, BUGS, |mutant, put_in| {
        for (bounds, mut model) in [
            ("as joining-return", returning(3)),
            ("as joining-absent", returning(2)),
            ("as joining-replace", replacing()),
            ("as joining-truncated", truncated()),
        ] {
            put_in(&mut model.decisions);
            mutant.breadth(bounds, model, Limits::DEFAULT);
        }
    });
}
