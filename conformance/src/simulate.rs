//! `roadstead-conformance sim`: runs seeds, and reports one that fails as one command.

use clap::Args;
use indicatif::{ProgressBar, ProgressStyle};
use rand::{RngExt, rngs::StdRng};
use roadstead_conformance::sim::{
    self, Report,
    bug::Bug,
    mix::Mix,
    plan::Plan,
    tally::{Situation, Tally},
};
use serde::Serialize;
use serde_json::json;
use std::{
    io::{self, IsTerminal},
    num::NonZero,
    path::PathBuf,
    process::ExitCode,
    sync::{
        Mutex, PoisonError,
        atomic::{AtomicU64, Ordering::Relaxed},
    },
    thread,
    time::{Duration, Instant},
};

/// What `sim` is reported.
#[derive(Args, Debug)]
pub(crate) struct Options {
    /// One seed, or an inclusive range such as 1..1000
    #[arg(long, default_value = "1..100", value_parser = seeds)]
    seeds: Seeds,
    /// Run this many consecutive seeds from a random start, and print the range
    #[arg(long, value_name = "COUNT", conflicts_with_all = ["seeds", "faults", "trace"])]
    new_seeds: Option<NonZero<u32>>,
    /// Stop starting new seeds after this many minutes
    #[arg(long)]
    minutes: Option<u64>,
    /// Inject only these of the seed's faults, by number; without a value, none
    #[arg(long, value_delimiter = ',', num_args = 0..=1)]
    faults: Option<Vec<usize>>,
    #[command(flatten)]
    mix: Mix,
    /// Inject a runtime bug; `mutants --list` shows the names
    #[arg(long, value_name = "MUTANT", value_parser = bug)]
    inject: Option<Bug>,
    /// Write the nodes' traces to this directory, for `replay`; requires a single seed
    #[arg(long)]
    trace: Option<PathBuf>,
    /// Print the faults and the log of all nodes as one timeline: error, warn, info or debug
    #[arg(long, value_name = "LEVEL")]
    log: Option<tracing::Level>,
    /// Print one JSON object per seed, and one with the summary
    #[arg(long)]
    json: bool,
    /// Number of seeds to run in parallel; default: one per processor
    #[arg(long)]
    threads: Option<NonZero<usize>>,
}

fn bug(name: &str) -> Result<Bug, String> {
    Bug::named(name).ok_or_else(|| {
        format!("there is no mutant {name:?}; `roadstead-conformance mutants --list` shows them")
    })
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct Seeds {
    pub(crate) first: u64,
    pub(crate) last: u64,
}

pub(crate) fn seeds(text: &str) -> Result<Seeds, String> {
    let wrong = || format!("{text:?}: write one seed as 7, or a range as 1..1000");
    let number = |text: &str| text.parse().map_err(|_| wrong());
    let (first, last) = match text.split_once("..") {
        Some((first, last)) => (number(first)?, number(last.trim_start_matches('='))?),
        None => (number(text)?, number(text)?),
    };
    if first > last { Err(wrong()) } else { Ok(Seeds { first, last }) }
}

/// Sums over all runs.
#[derive(Debug, Default)]
struct Sums {
    runs: u64,
    violated: Vec<(u64, Report)>,
    records: u64,
    answered: u64,
    unknown: u64,
    recoveries: u64,
    refused: usize,
    repeated: u64,
    exposed: u64,
    struck: u64,
    lost: u64,
    epochs: u64,
    set_aside: u64,
    tally: Tally,
    lasted: u64,
    had: Had,
}

/// The number of seeds that have really exercised each of these.
#[derive(Debug, Default, Serialize)]
struct Had {
    controller: u64,
    tenants: u64,
    restore: u64,
}

impl Had {
    fn add(&mut self, tally: &Tally) {
        use Situation::*;
        let any = |of: &[Situation]| u64::from(of.iter().any(|it| tally.has_reached(*it)));
        self.controller += any(&[Placement, Move]);
        self.tenants += any(&[Tenant]);
        self.restore += any(&[TenantRestore, InPlaceRestore, NewGroupRestore, OfflineRestore]);
    }
}

/// Runs them: 0 all is well, 1 something is violated, 2 it cannot be run.
pub(crate) fn run(options: &Options) -> ExitCode {
    let seeds = options.new_seeds.map_or(options.seeds, new_seeds);
    if options.trace.is_some() && seeds.first != seeds.last {
        eprintln!("error: --trace records a single run; select one seed with --seeds");
        return ExitCode::from(2);
    }
    options.log.into_iter().for_each(sim::print_log);
    let begun = Instant::now();
    let sums = run_all(options, seeds, begun);
    if options.json {
        let Sums { runs, violated, had, tally, .. } = &sums;
        let summary =
            json!({"seeds": runs, "violated": violated.len(), "had": had, "tally": tally});
        println!("{}", json!({"summary": summary}));
    } else {
        tell(&sums, begun.elapsed());
        for (seed, report) in &sums.violated {
            explain(*seed, report, options);
        }
    }
    // Runs that end early, or lack some of their faults, reach fewer checks.
    let is_whole = sums.violated.is_empty() && options.faults.is_none();
    let findings = if is_whole { sums.tally.audit(sums.runs) } else { Vec::new() };
    findings.iter().for_each(|finding| eprintln!("error: {finding}"));
    ExitCode::from(u8::from(!sums.violated.is_empty() || !findings.is_empty()))
}

/// Says them before they run: a run that hangs is to be repeated, too.
fn new_seeds(count: NonZero<u32>) -> Seeds {
    let first = rand::make_rng::<StdRng>().random_range(1 << 20..1 << 48);
    let last = first + u64::from(count.get() - 1);
    eprintln!("sim: --seeds {first}..{last}");
    Seeds { first, last }
}

fn run_all(options: &Options, Seeds { first, last }: Seeds, begun: Instant) -> Sums {
    let progress = progress(last - first + 1);
    let (next, sums) = (AtomicU64::new(first), Mutex::new(Sums::default()));
    let until = options.minutes.map(|minutes| begun + Duration::from_secs(60 * minutes));
    let threads = options.threads.or(thread::available_parallelism().ok()).map_or(1, NonZero::get);
    thread::scope(|scope| {
        for _ in 0..threads {
            scope.spawn(|| {
                while until.is_none_or(|until| Instant::now() < until) {
                    let seed = next.fetch_add(1, Relaxed);
                    if seed > last {
                        break;
                    }
                    let report = sim::run(&plan(seed, options), options.trace.clone());
                    if options.json {
                        println!("{}", as_json(seed, &options.mix.of(seed), &report));
                    }
                    sums.lock().unwrap_or_else(PoisonError::into_inner).add(seed, report);
                    progress.inc(1);
                }
            });
        }
    });
    progress.finish_and_clear();
    sums.into_inner().unwrap_or_else(PoisonError::into_inner)
}

fn whole_plan(seed: u64, options: &Options) -> Plan {
    Plan { bug: options.inject, ..options.mix.plan(seed) }
}

fn plan(seed: u64, options: &Options) -> Plan {
    let plan = whole_plan(seed, options);
    match &options.faults {
        None => plan,
        Some(numbers) => plan.with_only(numbers),
    }
}

fn progress(seeds: u64) -> ProgressBar {
    if !io::stderr().is_terminal() {
        return ProgressBar::hidden();
    }
    let style = ProgressStyle::with_template("{bar:40} {pos}/{len} seeds {elapsed} (ETA {eta})");
    ProgressBar::new(seeds).with_style(style.unwrap_or_else(|_| ProgressStyle::default_bar()))
}

impl Sums {
    fn add(&mut self, seed: u64, report: Report) {
        self.runs += 1;
        self.records += report.records;
        self.answered += report.answered;
        self.unknown += report.unknown;
        self.recoveries += report.recoveries;
        self.refused += report.refused;
        self.repeated += report.repeated;
        self.exposed += u64::from(report.exposed);
        self.struck += report.struck;
        self.lost += report.lost;
        self.epochs += report.epochs;
        self.set_aside += report.set_aside;
        self.tally.add(&report.tally);
        self.had.add(&report.tally);
        self.lasted += report.lasted;
        if report.violation.is_some() {
            self.violated.push((seed, report));
            self.violated.sort_by_key(|(seed, _)| *seed);
        }
    }
}

fn tell(sums: &Sums, took: Duration) {
    println!(
        "sim: {} seeds, {} violated; {:.1} simulated minutes, {} records checked, {} recoveries \
         compared, {} requests answered, {} of unknown outcome, {} answered again, {} damaged \
         disks refused, {} Byzantine nodes exposed; {:.1} s",
        sums.runs,
        sums.violated.len(),
        sums.lasted as f64 / 60e6,
        sums.records,
        sums.recoveries,
        sums.answered,
        sums.unknown,
        sums.repeated,
        sums.refused,
        sums.exposed,
        took.as_secs_f64()
    );
    if sums.struck > 0 {
        println!("{} aimed faults were triggered", sums.struck);
    }
    if sums.lost > 0 {
        println!("{} data directories lost, {} histories set aside", sums.lost, sums.set_aside);
    }
    if sums.epochs > 0 {
        println!("{} membership changes in PBFT groups", sums.epochs);
    }
    let Had { controller, tenants, restore } = sums.had;
    println!(
        "seeds with a controller at work: {controller}, with tenants: {tenants}, with a restore: {restore}"
    );
    print!("{}", sums.tally);
}

/// The trace of a run that failed, with as few faults as are needed.
fn explain(seed: u64, report: &Report, options: &Options) {
    let Some(violation) = &report.violation else { return };
    println!("\nseed {seed}: VIOLATED at {:.3} s\n  {}", violation.at as f64 / 1e6, violation.what);
    if !violation.timeline.is_empty() {
        println!("  last trace records:");
        violation.timeline.iter().for_each(|line| println!("    {line}"));
    }
    let whole = whole_plan(seed, options);
    let kept = options.faults.clone().unwrap_or_else(|| sim::shrink(&whole));
    let numbers: Vec<String> = kept.iter().map(ToString::to_string).collect();
    println!("  minimal set of faults:");
    kept.iter()
        .filter_map(|number| whole.faults.get(*number))
        .for_each(|fault| println!("    {fault}"));
    let mix = options.mix.of(seed);
    let inject = options.inject.map(|bug| format!(" --inject {bug:?}")).unwrap_or_default();
    println!(
        "  reproduce: roadstead-conformance sim --seeds {seed} --faults {}{mix}{inject} --log info",
        numbers.join(",")
    );
}

fn as_json(seed: u64, mix: &Mix, report: &Report) -> serde_json::Value {
    json!({
        "seed": seed,
        "options": mix.to_string().trim_start(),
        "violation": report.violation.as_ref().map(|violation| &violation.what),
        "digest": format!("{:016x}", report.digest),
        "records": report.records,
        "answered": report.answered,
        "unknown": report.unknown,
        "recoveries": report.recoveries,
        "refused": report.refused,
        "struck": report.struck,
        "lost": report.lost,
        "epochs": report.epochs,
        "set_aside": report.set_aside,
        "excused": report.excused,
        "tally": report.tally,
        "waiting": report.waiting,
        "simulated_seconds": report.lasted as f64 / 1e6,
    })
}
