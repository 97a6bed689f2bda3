//! The small searches of how a PBFT member catches up, times out, joins and begins an epoch.

use roadstead_model::{
    catalog::Catalog,
    engine::Unwatched,
    report::{CrossCheck, check, hunt},
};

/// Exhausts a configuration, and returns the reachability properties that it does not reach.
fn unreached(catalog: &Catalog, name: &str) -> Vec<&'static str> {
    let configuration = catalog.configurations().find(|it| it.name == name).unwrap();
    let checked = check(configuration, CrossCheck::Never, 1, &Unwatched);
    assert!(checked.green(), "{:?}", checked.failures);
    checked.sometimes.iter().filter(|it| it.depth.is_none()).map(|it| it.name).collect()
}

#[test]
fn the_small_models_hold_reach_everything_and_kill_their_mutants() {
    let catalog = Catalog::all();
    for model in ["catch-up", "invitations", "epoch-start"] {
        assert_eq!(unreached(&catalog, &format!("{model}-quick")), [""; 0]);
        for mutant in &catalog.entry(model).unwrap().mutants {
            let hunted = hunt(mutant, 1, &Unwatched);
            assert!(hunted.good(), "{}: {}", mutant.id, hunted.verdict_text());
        }
    }
}

#[test]
fn a_state_transfer_overlaps_with_a_view_change_after_a_timeout() {
    let unreached = unreached(&Catalog::all(), "pbft-timeout");
    // These need slow disks and a second batch, which the long tier has.
    assert_eq!(unreached, ["a crash loses a write", "a state arrives after the log has passed it"]);
}

#[test]
fn wrong_state_transfers_and_view_changes_are_detected() {
    let catalog = Catalog::all();
    for id in ["B-ST.late", "B-ST.keep", "B-VC.one", "B-VC.quorum", "B-VC.follow", "B-VC.stay"] {
        let hunted = hunt(catalog.mutant(id).unwrap(), 1, &Unwatched);
        assert!(hunted.good(), "{id}: {}", hunted.verdict_text());
    }
}
