//! `roadstead-model walk`: random walks for as long as one likes.

use std::time::Duration;

use clap::Args as ClapArgs;

use super::{
    Machine,
    bar::Bar,
    failure::Failure,
    output::{Output, heading},
};
use crate::{
    catalog::{Catalog, Swarm},
    engine::walk::Plan,
    report::{Lines, Origin, count, duration, rate, stroll, table},
};

const AFTER_HELP: &str = "\
Each walk is determined by the seed and the walk's number, so a seed gives the same walks on every \
machine. A counterexample is shrunk to the fewest actions that still violate the invariant.

Examples:
  roadstead-model walk raft --seed 7 --minutes 10
  roadstead-model walk raft-swarm --seed 7 --steps 1000000 --length 500";

/// Run random walks on a model
#[derive(ClapArgs, Debug)]
#[command(after_help = AFTER_HELP)]
pub(super) struct Args {
    /// A model, a swarm or a configuration
    target: String,
    /// Seed for the random walks
    #[arg(long, default_value_t = 1, value_name = "N")]
    seed: u64,
    /// Total running time in minutes
    #[arg(long, default_value_t = 1.0, value_name = "M")]
    minutes: f64,
    /// Stop each swarm (a set of random walks) after this many steps
    #[arg(long, default_value_t = u64::MAX, hide_default_value = true, value_name = "N")]
    steps: u64,
    /// Steps per walk [default: set by the swarm]
    #[arg(long, value_name = "N")]
    length: Option<u32>,
    #[command(flatten)]
    pub(super) machine: Machine,
}

pub(super) fn run(catalog: &Catalog, args: &Args, output: Output) -> Result<(), Failure> {
    let swarms = chosen(catalog, &args.target)?;
    let minutes = args.minutes.max(0.0) / swarms.len() as f64;
    let time = Duration::try_from_secs_f64(minutes * 60.0)
        .map_err(|error| Failure::Usage(format!("--minutes: {error}")))?;
    let mut broken = 0;
    let mut rows = table(&["walks", ">steps", ">walks", ">time", ">steps/CPU s", "verdict"]);
    let mut seen = table(&["seen in", ">steps", "reachability property"]);
    let mut traces = Vec::new();
    for swarm in &swarms {
        let plan = Plan {
            seed: args.seed,
            steps: args.steps,
            length: args.length.unwrap_or(swarm.plan.length),
            time,
        };
        let bar = Bar::new(
            swarm.name,
            "steps",
            Some(args.steps).filter(|steps| *steps != u64::MAX),
            time,
        );
        let one = stroll(swarm, &plan, args.machine.threads, &bar);
        drop(bar);
        output.value(&one)?;
        let verdict = match (&one.counterexample, one.found_after) {
            (Some(found), Some(after)) => {
                format!(
                    "{} VIOLATED, {} of {after} steps matter",
                    found.invariant,
                    found.trace.len()
                )
            }
            _ => "green".to_owned(),
        };
        rows.add_row([
            one.name.to_owned(),
            count(one.steps),
            count(one.walks),
            duration(one.cost.seconds),
            rate(one.steps_per_cpu_second),
            verdict,
        ]);
        for sometimes in &one.sometimes {
            let depth = sometimes.depth.map_or("never".to_owned(), |depth| depth.to_string());
            seen.add_row([one.name.to_owned(), depth, sometimes.name.to_owned()]);
        }
        if let Some(found) = one.counterexample {
            broken += 1;
            let origin = Origin {
                model: one.model.to_owned(),
                configuration: one.name.to_owned(),
                mutant: None,
                hunt: None,
            };
            traces.push((origin, found));
        }
    }
    output.text(&format!("{}\n{}", rows.text(), seen.text()))?;
    for (origin, found) in traces {
        output.counterexample(&heading(&origin), origin, &found, &args.machine.save)?;
    }
    if broken > 0 {
        Err(Failure::failed(format!(
            "{broken} of {} swarms violated an invariant, with seed {}",
            swarms.len(),
            args.seed
        )))
    } else {
        Ok(())
    }
}

/// The swarms of a model, or the one of that name; a configuration walks as well.
fn chosen(catalog: &Catalog, target: &str) -> Result<Vec<Swarm>, Failure> {
    let of_swarm = |one: &Swarm| Swarm { system: one.system.clone(), ..*one };
    let mut swarms: Vec<_> = catalog
        .swarms()
        .filter(|one| one.model == target || one.name == target)
        .map(of_swarm)
        .collect();
    if swarms.is_empty() {
        let configurations =
            catalog.configurations().filter(|one| one.model == target || one.name == target);
        swarms.extend(configurations.map(|one| Swarm {
            name: one.name,
            model: one.model,
            tier: one.tier,
            bounds: one.bounds,
            plan: Plan::steps(1, u64::MAX),
            system: one.system.clone(),
        }));
    }
    if swarms.is_empty() { Err(Failure::unknown(target, catalog)) } else { Ok(swarms) }
}
