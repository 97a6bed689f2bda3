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
  roadstead dev --trace run-1                          record every node of a cluster, with \
                                                       kill -9 if you like
  roadstead-conformance replay run-1                   check what they did
  roadstead-conformance replay run-1 --json            the verdict for programs
  roadstead-conformance replay run-1 run-2 --outcomes runs.md  and how each rule decided, in which \
                                                               role
  roadstead-conformance sim --seeds 1..1000            deterministic simulation
  roadstead-conformance mutants                        bugs injected into that simulation, and how \
                                                       each is noticed
  roadstead-conformance nemesis --minutes 30 --dir run  fault injection; writes \
                                                        run/report.html
  roadstead-conformance show n1/dumps/FILE.ring        the last records of a node on which \
                                                       something was wrong
  roadstead-conformance tla run-1 --group 1 --out out  the beginning of group 1's run, for \
                                                       `tla/check traces out`
  roadstead-conformance steps run-1 --group 1 | model/proof/check runs  is it a run of the protocol that \
                                                                  is proved?";

/// Check recorded runs of real nodes
#[derive(Parser, Debug)]
#[command(name = "roadstead-conformance", version, after_help = EXAMPLES)]
struct Args {
    #[command(subcommand)]
    command: Command,
}

#[derive(Subcommand, Debug)]
enum Command {
    /// Execute the traces of a folder again: 0 the run conforms, 1 it is rejected, 2 it cannot be
    /// read
    Replay {
        /// Folder with the *.trace files of all nodes; several are several runs, each checked for
        /// itself
        #[arg(required = true)]
        folders: Vec<PathBuf>,
        /// Print the verdict as JSON
        #[arg(long, conflicts_with = "to_json")]
        json: bool,
        /// Do not check: print every record as one line of JSON, node by node
        #[arg(long)]
        to_json: bool,
        /// Count also how each rule of the core decided, in which role, and write all that the runs
        /// made use of to this file, in Markdown
        #[arg(long, value_name = "FILE", conflicts_with = "to_json")]
        outcomes: Option<PathBuf>,
    },
    /// Run deterministic simulation tests with faults, by seed: 0 all is well, 1 something is
    /// violated
    Sim(simulate::Options),
    /// Crash and damage the log store on a simulated disk, by seed: 0 all is well, 1 something is
    /// violated
    LogStore(log_store::Options),
    /// Inject bugs into what lies around simulated nodes: 0 all are noticed, 1 one is not, 2 it
    /// cannot be run
    Mutants(mutants::Options),
    /// Kill, stop, cut off and slow down real nodes while clients use them: 0 nothing is violated,
    /// 1 something is, 2 it cannot be run
    Nemesis(disturb::Told),
    /// One node of `nemesis`
    #[command(hide = true)]
    NemesisNode(roadstead_conformance::nemesis::host::Host),
    /// Print the last records of a node on which something was wrong: 0 it is reported, 1 its steps
    /// do not give its states, 2 it cannot be read
    Show {
        /// A dump, DATA/dumps/*.ring
        file: PathBuf,
        /// Only what happened to this group
        #[arg(long, value_parser = group_id, allow_negative_numbers = true)]
        group: Option<GroupId>,
        /// Print every record as one line of JSON, and nothing else
        #[arg(long, conflicts_with = "group")]
        json: bool,
    },
    /// Write a part of one group's run as a module for `tla/check traces`: 0 it is written, 2 it
    /// cannot be
    Tla {
        /// Folder with the *.trace files of all nodes
        folder: PathBuf,
        /// The group
        #[arg(long, value_parser = group_id, allow_negative_numbers = true)]
        group: GroupId,
        /// Where the module goes
        #[arg(long, default_value = ".")]
        out: PathBuf,
        /// Events of the run to leave out before it begins
        #[arg(long, default_value_t = 0)]
        from: u64,
        /// Most events of it
        #[arg(long, default_value_t = 200)]
        events: usize,
    },
    /// Print one group's run as it is seen from outside, for `model/proof/check runs`: 0 it is printed, 2
    /// it cannot be
    Steps {
        /// Folder with the *.trace files of all nodes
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
        .ok_or_else(|| format!("a group is a number from 0 to {}", i32::MAX))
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
                "{bar:40} {bytes}/{total_bytes} {elapsed} (to go {eta})",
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
        "{} records of {} nodes in {} boots ({} killed), {:.1} MB; {} steps executed again, {} \
         recoveries compared; {:.1} s, {:.0} records/s",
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
