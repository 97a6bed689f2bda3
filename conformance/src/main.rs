//! `roadstead-conformance`: checks recorded runs.
#![forbid(unsafe_code)]

mod disturb;
mod log_store;
mod mutants;
mod outcomes;
mod simulate;

use clap::{Parser, Subcommand};
use indicatif::{ProgressBar, ProgressStyle};
use roadstead_checker::show;
use roadstead_conformance::{
    Options,
    coverage::Coverage,
    files::Unreadable,
    replay, steps,
    tla::{self, NoModule, Part},
    verdict::Verdict,
};
use roadstead_model::raft::coverage::{Outcome, Tally};
use roadstead_spec::GroupId;
use std::{
    fs,
    io::{self, BufWriter, IsTerminal, Write},
    path::{Path, PathBuf},
    process::ExitCode,
};

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

const EXAMPLES: &str = "\
Examples:
  # Record traces of every node; they survive kill -9
  roadstead dev --trace run-1
  # Check the traces; add --json for machine-readable output
  roadstead-conformance replay run-1
  # Also report the coverage of protocol rules
  roadstead-conformance replay run-1 run-2 --outcomes runs.md
  # Run deterministic simulations
  roadstead-conformance sim --seeds 1..1000
  # Show how the simulation detects injected bugs
  roadstead-conformance mutants
  # Inject faults into real nodes, and write run/report.html
  roadstead-conformance nemesis --minutes 30 --dir run
  # Print the records that a node dumped after a failure
  roadstead-conformance show n1/dumps/FILE.ring
  # Export the start of group 1's trace for `tla/check traces out`
  roadstead-conformance tla run-1 --group 1 --out out
  # Check a trace against the formally proved protocol
  roadstead-conformance steps run-1 --group 1 | model/proof/check runs";

/// Check recorded runs of real nodes
#[derive(Parser, Debug)]
#[command(name = "roadstead-conformance", version, after_help = EXAMPLES)]
struct Args {
    #[command(subcommand)]
    command: Command,
}

#[derive(Subcommand, Debug)]
enum Command {
    /// Replay traces against the specification (exit code 0: conforms, 1: rejected, 2: unreadable)
    Replay {
        /// Directory with the *.trace files of all nodes; each directory is checked as one run
        #[arg(required = true)]
        folders: Vec<PathBuf>,
        /// Print the verdict as JSON
        #[arg(long, conflicts_with = "to_json")]
        json: bool,
        /// Do not check: print every record as one line of JSON, node by node
        #[arg(long)]
        to_json: bool,
        /// Also count the outcomes of each protocol rule by role, and write the coverage to this
        /// Markdown file
        #[arg(long, value_name = "FILE", conflicts_with = "to_json")]
        outcomes: Option<PathBuf>,
    },
    /// Run deterministic simulations with faults (exit code 0: passed, 1: violation)
    Sim(simulate::Options),
    /// Crash and corrupt the log store on a simulated disk (exit code 0: passed, 1: violation)
    LogStore(log_store::Options),
    /// Inject runtime bugs into the simulation (exit code 0: all detected, 1: some missed, 2:
    /// failed to run)
    Mutants(mutants::Options),
    /// Kill, pause, partition and slow down real nodes under load (exit code 0: passed, 1:
    /// violation, 2: failed to run)
    Nemesis(disturb::Told),
    /// One node of `nemesis`
    #[command(hide = true)]
    NemesisNode(roadstead_conformance::nemesis::host::Host),
    /// Print a node's dump of its latest trace records (exit code 0: printed, 1: replay does not
    /// reproduce the recorded states, 2: unreadable)
    Show {
        /// A dump, DATA/dumps/*.ring
        file: PathBuf,
        /// Print only this group's records
        #[arg(long, value_parser = group_id, allow_negative_numbers = true)]
        group: Option<GroupId>,
        /// Print every record as one line of JSON, and nothing else
        #[arg(long, conflicts_with = "group")]
        json: bool,
    },
    /// Export part of one group's trace as a TLA+ module for `tla/check traces` (exit code 0:
    /// written, 2: failed)
    Tla {
        /// Directory with the *.trace files of all nodes
        folder: PathBuf,
        /// The group
        #[arg(long, value_parser = group_id, allow_negative_numbers = true)]
        group: GroupId,
        /// Output directory
        #[arg(long, default_value = ".")]
        out: PathBuf,
        /// Number of initial events to skip
        #[arg(long, default_value_t = 0)]
        from: u64,
        /// Maximum number of events to export
        #[arg(long, default_value_t = 200)]
        events: usize,
    },
    /// Print one group's observable steps for `model/proof/check runs` (exit code 0: printed, 2:
    /// failed)
    Steps {
        /// Directory with the *.trace files of all nodes
        folder: PathBuf,
        /// The group
        #[arg(long, value_parser = group_id, allow_negative_numbers = true)]
        group: GroupId,
    },
}

fn group_id(text: &str) -> Result<GroupId, String> {
    text.parse()
        .ok()
        .and_then(GroupId::new)
        .ok_or_else(|| format!("expected a group id from 0 to {}", i32::MAX))
}

fn main() -> ExitCode {
    let done = match Args::parse().command {
        Command::Sim(options) => return simulate::run(&options),
        Command::LogStore(options) => return log_store::run(&options),
        Command::Mutants(options) => return mutants::run(&options),
        Command::Nemesis(told) => return disturb::run(&told),
        Command::NemesisNode(host) => return disturb::host(&host),
        Command::Replay { folders, to_json: true, .. } => {
            let mut codes = folders.iter().map(|folder| print_records(folder, None, true));
            return codes.find(|code| *code != ExitCode::SUCCESS).unwrap_or(ExitCode::SUCCESS);
        }
        Command::Replay { folders, json, outcomes, .. } => {
            check(&folders, json, outcomes.as_deref()).map_err(NoModule::from)
        }
        Command::Show { file, group, json } => return print_records(&file, group, json),
        Command::Tla { folder, group, out, from, events } => {
            write_module(&folder, &out, group, from, events)
        }
        Command::Steps { folder, group } => print_steps(&folder, group),
    };
    done.unwrap_or_else(|error| {
        eprintln!("error: {error}");
        ExitCode::from(2)
    })
}

fn write_module(
    folder: &Path,
    out: &Path,
    group: GroupId,
    from: u64,
    events: usize,
) -> Result<ExitCode, NoModule> {
    let window = tla::window(folder, Part { group, from, events })?;
    let path = out.join(window.file_name());
    let written = fs::create_dir_all(out).and_then(|()| fs::write(&path, window.to_string()));
    written.map_err(|source| Unreadable::Io { path: path.clone(), source })?;
    println!(
        "{}: {} events from number {} on, entries {} to {}; {}",
        path.display(),
        window.events.len(),
        window.first,
        window.offset() + 1,
        window.last(),
        window.ended
    );
    Ok(ExitCode::SUCCESS)
}

fn print_steps(folder: &Path, group: GroupId) -> Result<ExitCode, NoModule> {
    let mut out = BufWriter::new(io::stdout().lock());
    steps::write(folder, group, &mut out)?;
    out.flush().map_err(|source| Unreadable::Io { path: "(stdout)".into(), source })?;
    Ok(ExitCode::SUCCESS)
}

fn check(folders: &[PathBuf], json: bool, outcomes: Option<&Path>) -> Result<ExitCode, Unreadable> {
    let (mut runs, mut met, mut conforms) = (Vec::new(), Coverage::default(), true);
    let mut all_decided = Vec::new();
    for folder in folders {
        let progress = io::stderr().is_terminal().then(|| {
            let style = ProgressStyle::with_template(
                "{bar:40} {bytes}/{total_bytes} {elapsed} (ETA {eta})",
            );
            ProgressBar::new(0).with_style(style.unwrap_or_else(|_| ProgressStyle::default_bar()))
        });
        let tally = outcomes.map(|_| Tally::begin());
        let build = tally.as_ref().map(outcomes::counting).unwrap_or_default();
        let options = Options { progress, build };
        let verdict = replay(folder, &options)?;
        options.progress.iter().for_each(ProgressBar::finish_and_clear);
        let decided = tally.map(|tally| tally.outcomes()).unwrap_or_default();
        let written = if json {
            let mut verdict = serde_json::json!(verdict);
            if !decided.is_empty() {
                verdict["coverage"]["outcomes"] = serde_json::json!(decided);
            }
            serde_json::to_writer_pretty(io::stdout(), &verdict)
                .map_err(io::Error::from)
                .map(|()| println!())
        } else {
            if folders.len() > 1 {
                println!("{}", folder.display());
            }
            tell(&verdict, &decided)
        };
        written.map_err(|source| Unreadable::Io { path: "(stdout)".into(), source })?;
        conforms &= verdict.conforms;
        met.join(&verdict.coverage);
        outcomes::join(&mut all_decided, decided);
        runs.push((
            folder.file_name().unwrap_or_default().to_string_lossy().into_owned(),
            verdict.figures,
        ));
    }
    if let Some(path) = outcomes {
        fs::write(path, outcomes::page(&runs, &met, &all_decided))
            .map_err(|source| Unreadable::Io { path: path.to_owned(), source })?;
    }
    Ok(ExitCode::from(u8::from(!conforms)))
}

fn tell(verdict: &Verdict, decided: &[(Outcome, u64)]) -> io::Result<()> {
    let (figures, mut out) = (&verdict.figures, io::stdout().lock());
    writeln!(
        out,
        "{} records of {} nodes from {} process starts ({} killed), {:.1} MB; {} steps replayed, \
         {} recoveries compared; {:.1} s, {:.0} records/s",
        figures.records,
        figures.nodes,
        figures.boots,
        figures.killed,
        figures.bytes as f64 / 1e6,
        figures.steps,
        figures.recoveries,
        figures.seconds,
        figures.rate()
    )?;
    write!(out, "{}", verdict.coverage)?;
    if !decided.is_empty() {
        writeln!(out, "  {}", outcomes::summary(decided))?;
    }
    for note in &verdict.notes {
        writeln!(out, "  {note}")?;
    }
    match &verdict.rejection {
        None => writeln!(out, "verdict: conforms"),
        Some(rejection) => writeln!(out, "verdict: REJECTED\n{rejection}"),
    }
}

fn print_records(path: &Path, group: Option<GroupId>, json: bool) -> ExitCode {
    let mut options = show::Options::default();
    (options.group, options.json) = (group, json);
    match show::show(path, &options, &mut BufWriter::new(io::stdout().lock())) {
        Ok(shown) => {
            shown.warnings.iter().for_each(|warning| eprintln!("warning: {warning}"));
            ExitCode::from(u8::from(shown.diverges && !json))
        }
        Err(error) => {
            eprintln!("error: {error}");
            ExitCode::from(2)
        }
    }
}
