//! `roadstead-conformance mutants`: injects one bug after the other into what lies around the
//! nodes, and tells whether a run notices it.

use clap::Args;
use roadstead_conformance::sim::{
    bug::Bug,
    hunt::{Hunted, document, hunt},
    injected::{CONTROLS, Injected, MUTANTS},
};
use serde_json::json;
use std::{fs, num::NonZero, panic, path::PathBuf, process::ExitCode, thread, time::Instant};

const AFTER_HELP: &str = "\
A mutant is an injected bug. It is detected if its seed fails with the expected violation; one that
survives shows that the checks are too weak. A control is a harmless change, or a fault that the
runtime must tolerate: its run must pass.

Examples:
  # Run all mutants; the exit code is 1 if any survives
  roadstead-conformance mutants
  # Run one mutant, and print its violation
  roadstead-conformance mutants VoteLost
  # Print one JSON object per mutant
  roadstead-conformance mutants --json
  # Write a report
  roadstead-conformance mutants --markdown target/mutants-of-the-runtime.md
  # Inject the same bug with other seeds
  roadstead-conformance sim --seeds 1..20 --inject VoteLost";

/// What `mutants` is reported.
#[derive(Args, Debug)]
#[command(after_help = AFTER_HELP)]
pub(crate) struct Options {
    /// The mutant or control to run; default: all
    target: Option<String>,
    /// List the mutants without running them
    #[arg(long, conflicts_with_all = ["json", "markdown"])]
    list: bool,
    /// Print one JSON object per mutant instead of a table
    #[arg(long)]
    json: bool,
    /// Write the results of this run to a Markdown file
    #[arg(long, value_name = "FILE", conflicts_with = "target")]
    markdown: Option<PathBuf>,
    /// Number of parallel runs; default: one per processor
    #[arg(long)]
    threads: Option<NonZero<usize>>,
}

/// Runs them: 0 all are noticed and the controls hold, 1 one is not, 2 it cannot be run.
pub(crate) fn run(options: &Options) -> ExitCode {
    let wanted =
        |bug: Bug| options.target.as_ref().is_none_or(|target| *target == format!("{bug:?}"));
    let mut chosen: Vec<&Injected> =
        MUTANTS.iter().chain(CONTROLS).filter(|one| wanted(one.bug)).collect();
    if chosen.is_empty() {
        let target = options.target.as_deref().unwrap_or_default();
        eprintln!(
            "error: there is no mutant {target:?}; `roadstead-conformance mutants --list` shows \
             them"
        );
        return ExitCode::from(2);
    }
    if options.list {
        chosen.dedup_by_key(|one| one.bug);
        chosen
            .iter()
            .for_each(|one| println!("{:<22} {}", format!("{:?}", one.bug), one.bug.words()));
        return ExitCode::SUCCESS;
    }
    let begun = Instant::now();
    let threads = options.threads.or(thread::available_parallelism().ok()).map_or(1, NonZero::get);
    // A panic of a node's machine is something that is found, and no news for the terminal.
    let hook = panic::take_hook();
    panic::set_hook(Box::new(|_| {}));
    let hunted = hunt(&chosen, threads, |one| {
        if options.json {
            println!("{}", as_json(one));
        }
    });
    panic::set_hook(hook);
    if !options.json {
        tell(&hunted, begun);
    }
    let is_good = hunted.iter().all(Hunted::is_good);
    if let Some(file) = options.markdown.as_ref().filter(|_| is_good)
        && let Err(error) = fs::write(file, document(&hunted))
    {
        eprintln!("error: {}: {error}", file.display());
        return ExitCode::from(2);
    }
    ExitCode::from(u8::from(!is_good))
}

fn tell(hunted: &[Hunted], begun: Instant) {
    println!("{:<22} {:>5} {:>9} {:>9}  detected as", "mutant", "seed", "after", "records");
    let alone = hunted.len() == 1;
    for one in hunted {
        let after = format!("{:.3} s", one.after as f64 / 1e6);
        println!(
            "{:<22} {:>5} {after:>9} {:>9}  {}",
            format!("{:?}", one.injected.bug),
            one.injected.seed,
            one.records,
            one.verdict()
        );
        if alone || !one.is_good() {
            println!(
                "  {}\n  {}",
                one.injected.bug.words(),
                one.found.as_deref().unwrap_or("no violation")
            );
        }
    }
    let (mutants, controls): (Vec<_>, Vec<_>) =
        hunted.iter().partition(|one| one.injected.sign.is_some());
    let good = |all: &[&Hunted]| all.iter().filter(|one| one.is_good()).count();
    println!(
        "mutants: {} of {} detected, {} of {} controls pass; {:.1} s",
        good(&mutants),
        mutants.len(),
        good(&controls),
        controls.len(),
        begun.elapsed().as_secs_f64()
    );
}

fn as_json(one: &Hunted) -> serde_json::Value {
    json!({
        "mutant": format!("{:?}", one.injected.bug),
        "mechanism": one.injected.bug.words(),
        "rows": one.injected.rows,
        "source": one.injected.source,
        "seed": one.injected.seed,
        "expected": one.injected.sign,
        "found": one.found,
        "good": one.is_good(),
        "simulated_seconds": one.after as f64 / 1e6,
        "records": one.records,
    })
}
