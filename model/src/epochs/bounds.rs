//! What is searched.

use super::{Epochs, HOST, mutants};
use crate::{
    catalog::{Catalog, Tier},
    engine::walk::Plan,
};
use roadstead_spec::pbft::Paper;

#[derive(Clone, Copy, Debug)]
pub(super) struct Bounds {
    pub(super) text: &'static str,
    pub(super) changes: usize,
    pub(super) commands: usize,
    /// The first change is approved and released step by step. Other changes are from the start.
    pub(super) operators: bool,
    /// Two changes of epoch 0 are valid.
    pub(super) rival: bool,
    /// How often a member accepts a change that no quorum locks.
    pub(super) strays: u8,
    pub(super) installs: u8,
    pub(super) restarts: u8,
}

const ONE: Bounds = Bounds {
    text: "",
    changes: 1,
    commands: 0,
    operators: false,
    rival: false,
    strays: 0,
    installs: 0,
    restarts: 0,
};
pub(super) const APPROVAL: Bounds =
    Bounds { text: "a change, with approvals and withdrawals", operators: true, ..ONE };
pub(super) const RIVAL: Bounds = Bounds {
    text: "2 rival changes, 2 stray proposals, 2 restarts",
    rival: true,
    strays: 2,
    restarts: 2,
    ..ONE
};
pub(super) const STATES: Bounds =
    Bounds { text: "a change, a command, 2 state transfers", commands: 1, installs: 2, ..ONE };
pub(super) const CHAIN: Bounds =
    Bounds { text: "2 changes in a row, a restart", changes: 2, restarts: 1, ..ONE };
pub(super) const WIDE: Bounds = Bounds {
    text: "2 changes, a rival, 6 commands, 4 faults of each kind",
    changes: 2,
    commands: 6,
    operators: true,
    rival: true,
    strays: 4,
    installs: 4,
    restarts: 4,
};

/// Enters the model into the catalog.
pub fn register(catalog: &mut Catalog) {
    let model = catalog
        .model("epochs", "a PBFT group changes its members; each epoch has a Byzantine replica");
    for (name, tier, bounds, states, depth) in [
        ("epochs-approval", Tier::Quick, APPROVAL, 46_827, 23),
        ("epochs-rival", Tier::Quick, RIVAL, 31_725, 19),
        ("epochs-states", Tier::Ci, STATES, 99_321, 25),
        ("epochs-chain", Tier::Quick, CHAIN, 42_485, 30),
    ] {
        model
            .search(name, tier, bounds.text, Epochs::new::<Paper>(bounds, HOST))
            .golden(states, depth);
    }
    let wide = Epochs::new::<Paper>(WIDE, HOST);
    model.walks("epochs-swarm", Tier::Ci, WIDE.text, wide, Plan::steps(1, 500_000));
    mutants::register(model);
}
