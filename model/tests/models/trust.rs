//! The searches of `spec::history::Trust` and `spec::invitation` that take a fraction of a second.

use roadstead_model::{
    catalog::{Catalog, Tier},
    engine::Unwatched,
    report::{CrossCheck, check, hunt},
};

const STATES_MAX: u64 = 50_000;

#[test]
fn small_searches_hold_and_kill_their_mutants() {
    let catalog = Catalog::all();
    for name in ["histories", "joining"] {
        let model = catalog.entry(name).unwrap();
        let small = Vec::from_iter(model.configurations.iter().filter(|it| {
            it.tier == Tier::Quick && it.golden.is_some_and(|golden| golden.states <= STATES_MAX)
        }));
        for configuration in &small {
            let checked = check(configuration, CrossCheck::Never, 1, &Unwatched);
            assert!(checked.green(), "{checked:#?}");
        }
        let is_small = |bounds: &str| small.iter().any(|it| bounds.ends_with(it.name));
        let mutants =
            Vec::from_iter(model.mutants.iter().filter(|it| is_small(it.hunts[0].bounds)));
        assert!(mutants.len() >= 5, "{name}");
        for mutant in mutants {
            assert!(hunt(mutant, 1, &Unwatched).good(), "{} survives", mutant.id);
        }
    }
}
