//! `roadstead-model list`: list models and configurations.

use clap::Args as ClapArgs;
use serde_json::json;

use super::{failure::Failure, output::Output};
use crate::{
    catalog::{Catalog, ModelEntry},
    report::{Lines, count, table},
};

/// Show the models, the bounds under which they are searched, and the mutants
#[derive(ClapArgs, Debug)]
#[command(
    after_help = "Examples:\n  roadstead-model list\n  roadstead-model list raft --invariants"
)]
pub(super) struct Args {
    /// Show only this model
    model: Option<String>,
    /// Show invariants and reachability properties too
    #[arg(long)]
    invariants: bool,
}

pub(super) fn run(catalog: &Catalog, args: &Args, output: Output) -> Result<(), Failure> {
    if let Some(model) = &args.model
        && catalog.entry(model).is_none()
    {
        return Err(Failure::unknown(model, catalog));
    }
    for model in catalog
        .models
        .iter()
        .filter(|model| args.model.as_ref().is_none_or(|name| name == model.name))
    {
        output.value(&as_json(model))?;
        output.text(&as_text(model, args.invariants))?;
    }
    Ok(())
}

fn as_json(model: &ModelEntry) -> serde_json::Value {
    let configurations: Vec<_> = model
        .configurations
        .iter()
        .map(|one| {
            json!({
                "name": one.name,
                "tier": one.tier,
                "bounds": one.bounds,
                "golden": one.golden,
            })
        })
        .collect();
    let swarms: Vec<_> = model
        .swarms
        .iter()
        .map(|one| {
            json!({
                "name": one.name,
                "tier": one.tier,
                "bounds": one.bounds,
                "seed": one.plan.seed,
                "steps": one.plan.steps,
            })
        })
        .collect();
    let mutants: Vec<_> = model
        .mutants
        .iter()
        .map(|one| {
            json!({
                "id": one.id,
                "mechanism": one.mechanism,
                "source": one.source,
                "invariants": one.invariants,
                "control": one.negative_control,
            })
        })
        .collect();
    json!({
        "model": model.name,
        "summary": model.summary,
        "configurations": configurations,
        "swarms": swarms,
        "mutants": mutants,
    })
}

fn as_text(model: &ModelEntry, invariants: bool) -> String {
    let mut text = format!("{}: {}\n", model.name, model.summary);
    let mut bounds = table(&["  name", "run", "search", ">size", "bounds"]);
    for one in &model.configurations {
        let size = one
            .golden
            .map_or("unknown".to_owned(), |golden| format!("{} states", count(golden.states)));
        bounds.add_row([
            format!("  {}", one.name),
            tier(one.tier),
            "exhaustive".to_owned(),
            size,
            one.bounds.to_owned(),
        ]);
    }
    for one in &model.swarms {
        let size = format!("{} steps", count(one.plan.steps));
        bounds.add_row([
            format!("  {}", one.name),
            tier(one.tier),
            "random walks".to_owned(),
            size,
            one.bounds.to_owned(),
        ]);
    }
    text += &bounds.text();
    if !model.mutants.is_empty() {
        let mut mutants = table(&["  mutant", "invariants", "mechanism"]);
        for one in &model.mutants {
            let invariants = if one.negative_control {
                "negative control".to_owned()
            } else {
                one.invariants.join(", ")
            };
            mutants.add_row([format!("  {}", one.id), invariants, one.mechanism.to_owned()]);
        }
        text += &mutants.text();
    }
    let systems = model
        .configurations
        .iter()
        .map(|one| &one.system)
        .chain(model.swarms.iter().map(|one| &one.system));
    if let Some(system) = systems.into_iter().next().filter(|_| invariants) {
        let mut rows = table(&["  invariant", "statement", "seen by"]);
        for invariant in system.invariants() {
            let twins: Vec<_> = system
                .sometimes()
                .iter()
                .filter(|sometimes| sometimes.twin_of.contains(&invariant.id))
                .map(|sometimes| sometimes.name)
                .collect();
            rows.add_row([
                format!("  {}", invariant.id),
                invariant.statement.to_owned(),
                twins.join("; "),
            ]);
        }
        text += &rows.text();
    }
    text + "\n"
}

fn tier(tier: crate::catalog::Tier) -> String {
    format!("{tier:?}").to_lowercase()
}
