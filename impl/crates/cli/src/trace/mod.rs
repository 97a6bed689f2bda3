//! `roadstead trace`: reads what nodes recorded with `--trace` (`docs/verify/replay.md`).

mod check;
mod show;

use crate::{failure::Failure, output::Output};

const PROGRESS: &str = "{bar:30} {bytes} of {total_bytes}, {eta} left";

#[derive(Debug, clap::Subcommand)]
pub(crate) enum Command {
    Check(check::Args),
    Show(show::Args),
}

pub(crate) fn run(command: &Command, output: Output) -> Result<(), Failure> {
    match command {
        Command::Check(args) => check::run(args, output),
        Command::Show(args) => show::run(args, output),
    }
}
