//! The models of the dispatcher, the negotiation, the store, all of them together and PBFT, beside
//! what every model of the catalog is tested for.

use roadstead_model::{
    Model,
    catalog::Catalog,
    dispatcher::{self, Dispatcher},
    storage,
};
use std::collections::{BTreeMap, BTreeSet};

const DOCUMENT: &str = include_str!("../../../docs/verify/invariants.md");
const MODELS: [(&str, &str); 23] = [
    ("dispatcher", "## The dispatcher"),
    ("negotiation", "## The negotiation"),
    ("storage", "## The store"),
    ("composed", "## All of them together"),
    ("pbft", "## PBFT"),
    ("watch", "## Watches"),
    ("lease", "## Leases"),
    ("checkpoint", "## Checkpoints"),
    ("epochs", "## Epochs"),
    ("catch-up", "## Fetched entries"),
    ("epoch-start", "## The start of an epoch"),
    ("invitations", "## Invitations to a PBFT group"),
    ("sessions", "## The client table"),
    ("clients", "## Verifying clients"),
    ("database", "## A state machine's own database"),
    ("nuraft", "## A learner beside NuRaft"),
    ("histories", "## Two histories"),
    ("joining", "## Raft invitations"),
    ("watermarks", "## Restored snapshots"),
    ("archive", "## The archive"),
    ("quiet", "## Quiet groups"),
    ("controller", "## The controller"),
    ("tenants", "## The tenant lifecycle"),
];

/// Goal: the document lists every invariant of a model, in its words, and no other. Method: the
/// table of the model's section is rebuilt from the invariants.
#[test]
fn the_document_lists_every_invariant() {
    let catalog = Catalog::all();
    for (name, heading) in MODELS {
        let section = DOCUMENT
            .split_once(heading)
            .expect("the model has a section")
            .1
            .split("\n## ")
            .next()
            .unwrap_or_default();
        let rows: BTreeSet<&str> = section
            .lines()
            .filter(|line| line.starts_with("| ") && !line.starts_with("| invariant "))
            .collect();
        let configuration = catalog
            .configurations()
            .find(|configuration| configuration.model == name)
            .expect("a configuration");
        let invariants: BTreeSet<String> = configuration
            .system
            .invariants()
            .iter()
            .map(|invariant| format!("| {} | {} |", invariant.id, invariant.statement))
            .collect();
        assert_eq!(
            rows,
            invariants.iter().map(String::as_str).collect(),
            "docs/verify/invariants.md, {heading}"
        );
    }
}

/// Goal: every reachability property of a model is reached by a configuration or a walk of it; an
/// invariant whose twin nobody sees says nothing. Method: names only, what was reached is counted
/// by the searches themselves; here each reachability property must name invariants of its model.
#[test]
fn reachability_properties_are_twins_of_invariants() {
    let catalog = Catalog::all();
    for (name, _) in MODELS {
        let configuration = catalog
            .configurations()
            .find(|configuration| configuration.model == name)
            .expect("a configuration");
        let invariants: BTreeSet<&str> =
            configuration.system.invariants().iter().map(|invariant| invariant.id).collect();
        for sometimes in configuration.system.sometimes() {
            assert!(
                sometimes.twin_of.iter().all(|invariant| invariants.contains(invariant)),
                "{name}: {sometimes:?}"
            );
        }
    }
}

/// Goal: a mutant names invariants that its model has, and is there once.
#[test]
fn mutants_are_killed_by_invariants_of_their_model() {
    let catalog = Catalog::all();
    let mut seen: BTreeMap<&str, &str> = BTreeMap::new();
    for mutant in
        catalog.mutants().filter(|mutant| MODELS.iter().any(|(name, _)| *name == mutant.model))
    {
        assert_eq!(seen.insert(mutant.id, mutant.model), None, "{} is there twice", mutant.id);
        let configuration = catalog
            .configurations()
            .find(|configuration| configuration.model == mutant.model)
            .expect("a configuration");
        let invariants: BTreeSet<&str> =
            configuration.system.invariants().iter().map(|invariant| invariant.id).collect();
        assert!(
            mutant.invariants.iter().all(|invariant| invariants.contains(invariant)),
            "{}: {:?}",
            mutant.id,
            mutant.invariants
        );
    }
    assert!(seen.len() > 60, "the mutants are found");
}

/// Walks along an action list; names of groups and lives are given by `names`.
fn dispatched(model: &Dispatcher, actions: &[dispatcher::Action]) -> u64 {
    let mut state = model.initial();
    for action in actions {
        model
            .step(&mut state, *action, &mut Default::default())
            .unwrap_or_else(|broken| panic!("{broken}"));
    }
    model.fingerprint(&state)
}

/// Goal: how ordinary groups and their lives are named does not matter, and which group is the
/// default one does.
#[test]
fn the_dispatchers_groups_and_lives_are_interchangeable() {
    use dispatcher::{Action, Budget, Decisions, Link};
    let budget = Budget {
        frames: 3,
        legacy: 1,
        requests: 1,
        forged: 1,
        registrations: 3,
        stops: 1,
        failures: 1,
    };
    let model = Dispatcher { groups: 3, lives: 2, budget, decisions: Decisions::PRODUCTION };
    let trace = |one: u8, other: u8, first: u8, second: u8| {
        [
            Action::Register { group: one, life: first },
            Action::Register { group: other, life: 1 },
            Action::Send { link: Link::Extended, group: one, life: second },
            Action::Send { link: Link::Extended, group: one, life: first },
            Action::Send { link: Link::Extended, group: other, life: 2 },
            Action::Stop { group: other, remove: true },
            Action::Read(Link::Extended),
            Action::Read(Link::Extended),
        ]
    };
    let fingerprint = dispatched(&model, &trace(1, 2, 1, 2));
    assert_eq!(dispatched(&model, &trace(2, 1, 1, 2)), fingerprint, "other groups");
    assert_eq!(dispatched(&model, &trace(1, 2, 2, 1)), fingerprint, "other lives");
    assert_ne!(
        dispatched(&model, &trace(0, 1, 1, 2)),
        fingerprint,
        "the default group is another matter"
    );
    let swapped = [
        Action::Register { group: 1, life: 1 },
        Action::Send { link: Link::Extended, group: 1, life: 2 },
    ];
    let straight = [
        Action::Register { group: 1, life: 1 },
        Action::Send { link: Link::Extended, group: 1, life: 1 },
    ];
    assert_ne!(
        dispatched(&model, &swapped),
        dispatched(&model, &straight),
        "whether a frame is for the life that is there matters"
    );
}

/// Goal: both groups of the store are interchangeable.
#[test]
fn the_stores_groups_are_interchangeable() {
    use storage::{Action, Budget, Decisions, Storage};
    let budget = Budget {
        votes: 1,
        appends: 3,
        overwrites: 1,
        repeats: 1,
        installs: 1,
        checkpoints: 1,
        removals: 1,
        creations: 1,
        crashes: 1,
        rots: 0,
        failures: 0,
    };
    let model = Storage { groups: 2, budget, decisions: Decisions::PRODUCTION };
    let trace = |one: u8, other: u8| {
        let crash = Action::Crash { batches: 1, torn: false, states: 1, slot: 0, rot: 0 };
        let begin = [
            Action::Append(one),
            Action::Append(other),
            Action::Vote(other),
            Action::Write,
            Action::Sync,
            Action::Testify,
        ];
        let middle = [
            Action::Testified,
            Action::Commit(one),
            Action::Apply(one),
            Action::Stage(other),
            Action::Remove(other),
            Action::Write,
        ];
        [begin.to_vec(), middle.to_vec(), vec![crash, Action::Create { group: other, life: 2 }]]
            .concat()
    };
    let run = |actions: Vec<Action>| {
        let mut state = model.initial();
        let mut all = Vec::new();
        for action in actions {
            model
                .step(&mut state, action, &mut Default::default())
                .unwrap_or_else(|broken| panic!("{broken}"));
            all.push(model.fingerprint(&state));
        }
        all
    };
    assert_eq!(run(trace(1, 2)), run(trace(2, 1)));
}
