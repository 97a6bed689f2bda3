//! The catalog of this crate: it is in order, and its quick run is green.

use roadstead_model::{
    catalog::{Catalog, Tier},
    engine::{Unwatched, cores},
    report::{CrossCheck, check, disorder, stroll},
};

#[test]
fn the_catalog_is_in_order() {
    assert_eq!(disorder(&Catalog::all()), Vec::<String>::new());
}

#[test]
#[ignore = "long tier"]
fn the_quick_run_is_green() {
    let catalog = Catalog::all();
    let mut failures = Vec::new();
    for configuration in catalog.configurations().filter(|one| one.tier == Tier::Quick) {
        let checked = check(configuration, CrossCheck::Small, cores(), &Unwatched);
        failures.extend(checked.failures);
        failures.extend(checked.counterexample.map(|found| found.trace.join("\n")));
    }
    for swarm in catalog.swarms().filter(|one| one.tier == Tier::Quick) {
        let strolled = stroll(swarm, &swarm.plan, cores(), &Unwatched);
        failures.extend(strolled.counterexample.map(|found| {
            format!(
                "{}: {}: {}\n{}",
                swarm.name,
                found.invariant,
                found.values,
                found.trace.join("\n")
            )
        }));
    }
    assert_eq!(failures, Vec::<String>::new());
}

/// Goal: what symmetry takes for one state is one. Method: in the models of every configuration,
/// states that are met with a known fingerprint have the successors, up to names, of the state that
/// was met first. (A fingerprint of the dispatcher's model once took a removed first life of the
/// default group for a removed second one, though frames of version 0 mean the first; the search
/// was exhausted, with 422 states fewer than there are.)
#[test]
#[ignore = "step slow-tests"]
fn states_with_one_fingerprint_behave_alike() {
    for configuration in Catalog::all().configurations() {
        let alike = configuration.system.alike(3_000);
        let pairs = alike.unwrap_or_else(|unlike| panic!("{}: {unlike}", configuration.name)).pairs;
        println!("{}: {pairs} pairs", configuration.name);
    }
}
