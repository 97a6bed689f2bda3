//! `roadstead-model check`: exhaustive searches and the walks that belong to them.

use clap::Args as ClapArgs;
use serde_json::json;

use super::{
    Machine,
    bar::Bar,
    failure::Failure,
    output::{Output, heading},
    summary,
};
use crate::{
    catalog::{Catalog, Configuration, Swarm, Tier},
    engine::{Stopwatch, breadth::Ended},
    report::{
        Checked, CrossCheck, Lines, Origin, Strolled, check, count, duration, probability,
        property, rate, stroll, table, unseen,
    },
};

const AFTER_HELP: &str = "\
Visits every state within a configuration's bounds. The state count is compared with a recorded \
(golden) count, so a change to a transition function is noticed. A second engine also counts small \
configurations. Random walks cover bounds that are too large to exhaust. `ci` and `nightly` fail \
if no run of a model reaches one of its reachability properties, since invariants may then hold \
vacuously.

Examples:
  roadstead-model check --config quick
  roadstead-model check raft --config nightly
  roadstead-model check raft-quick --cross-check --sometimes";

/// Check every reachable state within the configured bounds
#[derive(ClapArgs, Debug)]
#[command(after_help = AFTER_HELP)]
pub(super) struct Args {
    /// A model, a configuration or a swarm [default: all]
    target: Option<String>,
    /// Set of checks to run; larger sets include the smaller ones
    #[arg(long, default_value = "ci", value_name = "RUN")]
    config: Tier,
    /// Cross-check all state counts with the second engine, not only the quick ones
    #[arg(long)]
    cross_check: bool,
    /// Show every reachability property with the depth at which it was first seen
    #[arg(long)]
    sometimes: bool,
    #[command(flatten)]
    pub(super) machine: Machine,
}

pub(super) fn run(catalog: &Catalog, args: &Args, output: Output) -> Result<(), Failure> {
    let (configurations, swarms) = chosen(catalog, args)?;
    let stopwatch = Stopwatch::start();
    let cross = if args.cross_check { CrossCheck::Always } else { CrossCheck::Small };
    let threads = args.machine.threads;
    let mut checked = Vec::new();
    for configuration in configurations {
        let total = configuration.golden.map(|golden| golden.states);
        let bar = Bar::new(configuration.name, "states", total, configuration.limits.time);
        let one = check(configuration, cross, threads, &bar);
        drop(bar);
        output.value(&one)?;
        checked.push(one);
    }
    let mut strolled = Vec::new();
    for swarm in swarms {
        let bar = Bar::new(swarm.name, "steps", Some(swarm.plan.steps), swarm.plan.time);
        let one = stroll(swarm, &swarm.plan, threads, &bar);
        drop(bar);
        output.value(&one)?;
        strolled.push(one);
    }
    let is_green = checked.iter().all(Checked::green) && strolled.iter().all(Strolled::green);
    let is_exhausted = checked.iter().all(|one| one.ended == Ended::Exhausted);
    if is_green && is_exhausted && args.target.is_none() && !output.style.full {
        output.text(&summary::by_model(catalog, &checked, &strolled))?;
    } else {
        output.text(&tables(&checked, &strolled))?;
    }
    if args.sometimes {
        output.text(&sometimes(&checked, &strolled))?;
    }
    traces(&checked, &strolled, &args.machine, output)?;
    conclude(catalog, args, &checked, &strolled, stopwatch, output)
}

/// What the target names, as far as it takes part; something named by itself takes part in any run.
fn chosen<'a>(
    catalog: &'a Catalog,
    args: &Args,
) -> Result<(Vec<&'a Configuration>, Vec<&'a Swarm>), Failure> {
    let wants = |model: &str, name: &str, tier: Tier| match &args.target {
        None => tier <= args.config,
        Some(target) if target == model => tier <= args.config,
        Some(target) => target == name,
    };
    let configurations: Vec<_> =
        catalog.configurations().filter(|one| wants(one.model, one.name, one.tier)).collect();
    let swarms: Vec<_> =
        catalog.swarms().filter(|one| wants(one.model, one.name, one.tier)).collect();
    match &args.target {
        Some(target)
            if configurations.is_empty()
                && swarms.is_empty()
                && catalog.entry(target).is_none() =>
        {
            Err(Failure::unknown(target, catalog))
        }
        None | Some(_) => Ok((configurations, swarms)),
    }
}

fn tables(checked: &[Checked], strolled: &[Strolled]) -> String {
    let mut text = String::new();
    if !checked.is_empty() {
        let headings = [
            "configuration",
            ">states",
            ">depth",
            "searched",
            "2nd engine",
            ">time",
            ">states/CPU s",
            ">B/state",
            ">collision",
            "verdict",
        ];
        let mut rows = table(&headings);
        for one in checked {
            rows.add_row([
                one.name.to_owned(),
                count(one.states),
                one.depth.to_string(),
                ended(one.ended).to_owned(),
                one.cross_checked
                    .map_or("–", |states| if states == one.states { "agrees" } else { "DISAGREES" })
                    .to_owned(),
                duration(one.cost.seconds),
                rate(one.states_per_cpu_second),
                one.bytes_per_state.map_or("–".to_owned(), |bytes| format!("{bytes:.0}")),
                probability(one.collision_probability),
                verdict(one),
            ]);
        }
        text += &rows.text();
    }
    if !strolled.is_empty() {
        let mut rows = table(&[
            "walks",
            ">steps",
            ">walks",
            ">seed",
            ">time",
            ">steps/CPU s",
            ">reached",
            "verdict",
        ]);
        for one in strolled {
            let seen = one.sometimes.iter().filter(|sometimes| sometimes.depth.is_some()).count();
            rows.add_row([
                one.name.to_owned(),
                count(one.steps),
                count(one.walks),
                one.seed.to_string(),
                duration(one.cost.seconds),
                rate(one.steps_per_cpu_second),
                format!("{seen}/{}", one.sometimes.len()),
                one.counterexample
                    .as_ref()
                    .map_or("green".to_owned(), |found| format!("{} VIOLATED", found.invariant)),
            ]);
        }
        text = text + "\n" + &rows.text();
    }
    text
}

const fn ended(ended: Ended) -> &'static str {
    match ended {
        Ended::Exhausted => "exhausted",
        Ended::Broken => "to a violation",
        Ended::States => "to a limit of states",
        Ended::Time => "to a limit of time",
        Ended::Memory => "to a limit of memory",
    }
}

fn verdict(one: &Checked) -> String {
    match (&one.counterexample, one.green(), one.golden) {
        (Some(found), ..) => format!("{} VIOLATED", found.invariant),
        (None, false, _) => "FAILED".to_owned(),
        (None, true, Some(_)) => "green".to_owned(),
        (None, true, None) => "green, no golden count".to_owned(),
    }
}

fn sometimes(checked: &[Checked], strolled: &[Strolled]) -> String {
    let mut rows = table(&["seen in", ">steps", "reachability property"]);
    let checked = checked.iter().map(|one| (one.name, &one.sometimes));
    for (name, sometimes) in checked.chain(strolled.iter().map(|one| (one.name, &one.sometimes))) {
        for sometimes in sometimes {
            let depth = sometimes.depth.map_or("never".to_owned(), |depth| depth.to_string());
            rows.add_row([name.to_owned(), depth, sometimes.name.to_owned()]);
        }
    }
    "\n".to_owned() + &rows.text()
}

fn traces(
    checked: &[Checked],
    strolled: &[Strolled],
    machine: &Machine,
    output: Output,
) -> Result<(), Failure> {
    let checked = checked.iter().map(|one| (one.model, one.name, one.counterexample.as_ref()));
    for (model, name, found) in
        checked.chain(strolled.iter().map(|one| (one.model, one.name, one.counterexample.as_ref())))
    {
        if let Some(found) = found {
            let origin = Origin {
                model: model.to_owned(),
                configuration: name.to_owned(),
                mutant: None,
                hunt: None,
            };
            output.counterexample(&heading(&origin), origin, found, &machine.save)?;
        }
    }
    Ok(())
}

fn conclude(
    catalog: &Catalog,
    args: &Args,
    checked: &[Checked],
    strolled: &[Strolled],
    stopwatch: Stopwatch,
    output: Output,
) -> Result<(), Failure> {
    let mut failures: Vec<String> = checked.iter().flat_map(|one| one.failures.clone()).collect();
    for one in strolled {
        let broken = one.counterexample.as_ref();
        failures.extend(broken.map(|found| {
            format!(
                "{}: {} violated after {} steps: {}",
                one.name,
                property(found.invariant),
                found.trace.len(),
                found.values
            )
        }));
    }
    // What is named by itself is not asked to see everything, nor is the quick run.
    let whole = args.target.as_ref().is_none_or(|target| catalog.entry(target).is_some());
    for model in &catalog.models {
        let unseen = unseen(model.name, checked, strolled);
        if !unseen.is_empty() {
            let line = format!("{}: not reached: {}", model.name, unseen.join("; "));
            if whole && args.config > Tier::Quick {
                failures.push(line);
            } else if output.style.full || args.sometimes {
                output.text(&format!("\n{line}"))?;
            }
        }
    }
    let cost = stopwatch.cost();
    let states = checked.iter().map(|one| one.states).sum();
    let steps = strolled.iter().map(|one| one.steps).sum();
    let green = failures.is_empty();
    output.value(&json!({
        "green": green,
        "states": states,
        "steps": steps,
        "cost": cost,
        "failures": failures,
    }))?;
    if !green {
        let hint = Some(
            "violated invariants are printed above; a golden count changes whenever the protocol's \
             behaviour changes"
                .to_owned(),
        );
        return Err(Failure::Failed {
            error: failures.join("\n       "),
            hint: hint.filter(|_| !output.json),
        });
    }
    output.text(&format!(
        "\nNo violation within these bounds: {} states and {} random steps in {}",
        count(states),
        count(steps),
        duration(cost.seconds)
    ))
}
