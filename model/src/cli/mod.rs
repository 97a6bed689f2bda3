//! The `roadstead-model` command: one file per subcommand.
//!
//! Answers go to stdout, aligned for people or as stable JSON with `--json`; a progress bar goes to
//! stderr where that is a terminal, errors always. Exit codes: 0 all is as it must be, 1 it is not,
//! 2 wrong usage.

mod bar;
mod check;
mod coverage;
mod explore;
mod failure;
mod list;
mod mutants;
mod output;
mod replay;
mod steps;
mod summary;
mod walk;

use std::{
    cell::RefCell,
    ffi::OsString,
    io::{self, Write},
    process::ExitCode,
};

use clap::{Args as ClapArgs, Parser, Subcommand};

use self::{failure::Failure, output::Output};
use crate::{catalog::Catalog, engine::cores, report::Style};

const AFTER_HELP: &str = "\
Examples:
  roadstead-model list                              list models and configurations
  roadstead-model check --config ci                 run the checks that CI requires
  roadstead-model walk raft --seed 7 --minutes 10   run random walks on larger models
  roadstead-model mutants                           check that injected bugs are detected
  roadstead-model replay target/model/raft.json     print a counterexample again
  roadstead-model explore raft --port 3000          inspect states in a browser

From the repository: cargo run --profile checked -p roadstead-model -- list

Exit codes: 0 success, 1 an invariant is violated, a recorded state count differs or a mutant \
is not detected, 2 usage error.";

/// Model-check Roadstead's production code for invariant violations.
#[derive(Debug, Parser)]
#[command(name = "roadstead-model", version, after_help = AFTER_HELP, propagate_version = true)]
struct Cli {
    /// Print JSON: one value per line
    #[arg(long, global = true)]
    json: bool,
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, Subcommand)]
enum Command {
    List(list::Args),
    Check(check::Args),
    Walk(walk::Args),
    Mutants(mutants::Args),
    Explore(explore::Args),
    Replay(replay::Args),
    Coverage(coverage::Args),
    Steps(steps::Args),
}

/// What several commands have in common.
#[derive(ClapArgs, Debug)]
struct Machine {
    /// Number of search threads; does not affect the results
    #[arg(long, default_value_t = cores(), value_name = "N")]
    threads: usize,
    /// Directory for counterexamples
    #[arg(long, default_value = "target/model", value_name = "DIR")]
    save: std::path::PathBuf,
    #[command(flatten)]
    style: Style,
}

/// Runs the command of this process's arguments over every model of this crate.
pub fn main() -> ExitCode {
    ExitCode::from(run(&Catalog::all(), std::env::args_os()))
}

/// Runs a command over a catalog; the exit code.
pub fn run(
    catalog: &Catalog,
    arguments: impl IntoIterator<Item = impl Into<OsString> + Clone>,
) -> u8 {
    match Cli::try_parse_from(arguments) {
        Ok(cli) => execute(catalog, cli, &RefCell::new(io::stdout())),
        Err(error) => {
            // Help and version are errors to clap, and go to stdout.
            let _ = error.print();
            exit_code(&error)
        }
    }
}

/// Like [`run`], but returns the report or the usage message instead of printing it.
pub fn capture(catalog: &Catalog, arguments: &[&str]) -> (u8, String) {
    match Cli::try_parse_from(arguments) {
        Ok(cli) => {
            let stdout = RefCell::new(Vec::<u8>::new());
            let code = execute(catalog, cli, &stdout);
            (code, String::from_utf8_lossy(&stdout.into_inner()).into_owned())
        }
        Err(error) => (exit_code(&error), error.to_string()),
    }
}

fn exit_code(error: &clap::Error) -> u8 {
    if error.use_stderr() { 2 } else { 0 }
}

fn execute(catalog: &Catalog, Cli { json, command }: Cli, stdout: &RefCell<dyn Write>) -> u8 {
    let style = match &command {
        Command::Check(args) => args.machine.style,
        Command::Walk(args) => args.machine.style,
        Command::Mutants(args) => args.machine.style,
        Command::Replay(args) => args.style,
        _ => Style::default(),
    };
    // clap misses the conflict if `--json` comes before the subcommand.
    if json && style.mermaid {
        return Failure::Usage("use either --json or --mermaid".to_owned()).report(json);
    }
    let output = Output { json, style, stdout };
    let done = match command {
        Command::List(args) => list::run(catalog, &args, output),
        Command::Check(args) => check::run(catalog, &args, output),
        Command::Walk(args) => walk::run(catalog, &args, output),
        Command::Mutants(args) => mutants::run(catalog, &args, output),
        Command::Explore(args) => explore::run(catalog, &args, output),
        Command::Replay(args) => replay::run(catalog, &args, output),
        Command::Coverage(args) => coverage::run(catalog, &args, output),
        Command::Steps(args) => steps::run(catalog, &args),
    };
    done.map_or_else(|failure| failure.report(json), |()| 0)
}
