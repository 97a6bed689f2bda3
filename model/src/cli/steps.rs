//! `roadstead-model steps`: every step of small models, for `model/proof/check runs`.

use std::{
    collections::HashMap,
    hash::Hash,
    io::{self, BufWriter, Write},
};

use clap::Args as ClapArgs;
use serde_json::{Value, json};

use super::failure::Failure;
use crate::{
    catalog::Catalog,
    pbft,
    raft::{
        Build, mutants,
        observation::Observation,
        small::{ALL, Small},
        steps::{self, Step},
    },
};

const AFTER_HELP: &str = "\
Prints JSON Lines. An object starts a model. An array that starts with a string is an observation; \
observations are numbered from 0. Any other array is a step: its source state, its target state \
(null if that state is not expanded), the numbers of its observations, and the name of each member \
in the target state.

Examples:
  roadstead-model steps | model/proof/check runs
  roadstead-model steps conflicts --mutant B-C01 | model/proof/check runs    the proof detects the bug";

/// Print the observable steps of small models, for the proof to check
#[derive(ClapArgs, Debug)]
#[command(after_help = AFTER_HELP)]
pub(super) struct Args {
    /// Models to include [default: all]
    names: Vec<String>,
    /// Inject this bug
    #[arg(long, value_name = "ID")]
    mutant: Option<String>,
}

pub(super) fn run(catalog: &Catalog, args: &Args) -> Result<(), Failure> {
    let (raft, pbft) = match &args.mutant {
        None => (Some(Build::PAPER), Some(pbft::Build::PAPER)),
        Some(id) => injected(catalog, id)?,
    };
    let names = || {
        ALL.iter().map(|small| small.name).chain(pbft::steps::ALL.iter().map(|small| small.name))
    };
    if let Some(name) = args.names.iter().find(|name| names().all(|known| known != **name)) {
        let names: Vec<_> = names().collect();
        return Err(Failure::Usage(format!(
            "unknown model {name}; models are: {}",
            names.join(", ")
        )));
    }
    let is_wanted = |name| args.names.is_empty() || args.names.iter().any(|wanted| wanted == name);
    let mut out = BufWriter::new(io::stdout().lock());
    for (small, build) in ALL.iter().zip(raft.into_iter().cycle()) {
        for number in 0..small.bounds.len() {
            if is_wanted(small.name) {
                print(small, number, build, &mut out)?;
            }
        }
    }
    for (small, build) in pbft::steps::ALL.iter().zip(pbft.into_iter().cycle()) {
        if is_wanted(small.name) {
            print_pbft(small, build, &mut out)?;
        }
    }
    Ok(out.flush()?)
}

/// The protocol that has this bug, with it.
fn injected(catalog: &Catalog, id: &str) -> Result<(Option<Build>, Option<pbft::Build>), Failure> {
    if let Some(mutant) = mutants::all().find(|mutant| mutant.id == id) {
        return Ok((Some(mutant.build), None));
    }
    let bug = pbft::mutants::ALL.iter().find(|bug| bug.id == id);
    let mut build = pbft::Build::PAPER;
    (bug.ok_or_else(|| Failure::unknown(id, catalog))?.put_in)(&mut build);
    Ok((None, Some(build)))
}

fn print(
    small: &Small,
    number: usize,
    build: Build,
    out: &mut impl Write,
) -> Result<(), io::Error> {
    let members: Vec<u8> = (1..=small.bounds[number].voters).collect();
    writeln!(out, "{}", json!({ "model": small.name, "members": members }))?;
    let mut known = HashMap::new();
    steps::each(small, number, build, |Step { from, to, renamed, seen }| {
        let seen = numbers(&mut known, seen, Observation::value, out)?;
        writeln!(out, "{}", json!([from, to, seen, renamed]))
    })
}

fn print_pbft(
    small: &pbft::steps::Small,
    build: pbft::Build,
    out: &mut impl Write,
) -> Result<(), io::Error> {
    let pbft::Bounds { members, liars, views, length, .. } = small.bounds;
    let quorum = pbft::steps::quorum(&small.bounds);
    let members: Vec<u8> = (1..=members).collect();
    let head = json!({
        "model": small.name,
        "members": members,
        "liars": liars,
        "quorum": quorum,
        "views": views,
        "length": length,
    });
    writeln!(out, "{head}")?;
    let mut known = HashMap::new();
    pbft::steps::each(small, build, |pbft::steps::Step { from, to, seen }| {
        let seen = numbers(&mut known, seen, Value::clone, out)?;
        writeln!(out, "{}", json!([from, to, seen, []]))
    })
}

/// The numbers of what was seen. What is new is printed first.
fn numbers<T: Eq + Hash>(
    known: &mut HashMap<T, usize>,
    seen: Vec<T>,
    value: fn(&T) -> Value,
    out: &mut impl Write,
) -> Result<Vec<usize>, io::Error> {
    let mut numbers = Vec::with_capacity(seen.len());
    for observation in seen {
        let next = known.len();
        numbers.push(match known.get(&observation) {
            Some(number) => *number,
            None => {
                writeln!(out, "{}", value(&observation))?;
                known.insert(observation, next);
                next
            }
        });
    }
    Ok(numbers)
}
