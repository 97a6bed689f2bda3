//! Whether the catalog itself is in order.

use std::collections::BTreeSet;

use crate::{
    catalog::{Catalog, Mutant},
    engine::NO_PANIC,
};

/// What is not in order, as sentences: names that are taken twice, invariants without a twin,
/// mutants that nothing can kill.
pub fn disorder(catalog: &Catalog) -> Vec<String> {
    let mut wrong = Vec::new();
    let models = catalog.models.iter().map(|model| model.name);
    let names = models
        .chain(catalog.configurations().map(|one| one.name))
        .chain(catalog.swarms().map(|one| one.name))
        .chain(catalog.mutants().map(|one| one.id));
    let mut known = BTreeSet::new();
    wrong.extend(
        names
            .filter(|name| !known.insert(*name))
            .map(|name| format!("the name {name} is used twice")),
    );
    for model in &catalog.models {
        let systems = model
            .configurations
            .iter()
            .map(|one| &one.system)
            .chain(model.swarms.iter().map(|one| &one.system));
        let Some(system) = systems.into_iter().next() else {
            wrong.push(format!("{} has no bounds to search", model.name));
            continue;
        };
        let has_twin = |invariant: &str| {
            system.sometimes().iter().any(|sometimes| sometimes.twin_of.contains(&invariant))
        };
        let alone = system.invariants().iter().filter(|invariant| !has_twin(invariant.id));
        wrong.extend(alone.map(|invariant| {
            format!("{}: no reachability property is the twin of {}", model.name, invariant.id)
        }));
        for sometimes in system.sometimes() {
            let unknown = sometimes
                .twin_of
                .iter()
                .filter(|id| !system.invariants().iter().any(|invariant| invariant.id == **id));
            wrong.extend(unknown.map(|id| {
                format!(
                    "{}: \"{}\" is the twin of {id}, which is no invariant",
                    model.name, sometimes.name
                )
            }));
        }
    }
    catalog.mutants().for_each(|mutant| of_mutant(mutant, &mut wrong));
    wrong
}

fn of_mutant(mutant: &Mutant, wrong: &mut Vec<String>) {
    let id = mutant.id;
    if mutant.hunts.is_empty() {
        wrong.push(format!("{id} has no search"));
    }
    if !mutant.negative_control && mutant.invariants.is_empty() && mutant.blinds.is_empty() {
        wrong.push(format!("{id}: nothing may kill it"));
    }
    for hunt in &mutant.hunts {
        let invariants = hunt.system.invariants();
        let unknown = mutant.invariants.iter().filter(|id| {
            **id != NO_PANIC && !invariants.iter().any(|invariant| invariant.id == **id)
        });
        wrong.extend(
            unknown.map(|invariant| {
                format!("{id}: {invariant} is no invariant of \"{}\"", hunt.bounds)
            }),
        );
        let sometimes = hunt.system.sometimes();
        let unknown = mutant
            .blinds
            .iter()
            .filter(|name| !sometimes.iter().any(|sometimes| sometimes.name == **name));
        wrong.extend(unknown.map(|sometimes| {
            format!("{id}: \"{sometimes}\" is no reachability property of \"{}\"", hunt.bounds)
        }));
    }
}
