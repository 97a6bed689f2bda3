//! The small searches of the cluster's controller.

use roadstead_model::{
    catalog::{Catalog, Tier},
    engine::Unwatched,
    report::{CrossCheck, check, hunt},
};
use std::collections::BTreeMap;

#[test]
fn the_quick_searches_hold_and_reach_everything() {
    let (catalog, mut reached) = (Catalog::all(), BTreeMap::<_, bool>::new());
    let all = &catalog.entry("controller").unwrap().configurations;
    for configuration in all.iter().filter(|it| it.tier == Tier::Quick) {
        let checked = check(configuration, CrossCheck::Never, 1, &Unwatched);
        assert!(checked.green(), "{:?}", checked.failures);
        for it in &checked.sometimes {
            *reached.entry(it.name).or_default() |= it.depth.is_some();
        }
    }
    assert!(!reached.is_empty() && reached.values().all(|it| *it), "{reached:?}");
}

#[test]
fn the_mutants_are_killed() {
    for mutant in &Catalog::all().entry("controller").unwrap().mutants {
        let hunted = hunt(mutant, 1, &Unwatched);
        assert!(hunted.good(), "{}: {}", mutant.id, hunted.verdict_text());
    }
}
