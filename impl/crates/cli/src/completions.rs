//! What is generated from the definition of the commands: scripts that let a shell complete them,
//! and manual pages.

use clap_complete::Shell;

use super::command;
use roadstead_command::{failure::Failure, output::Output};

const AFTER_HELP: &str = "\
Examples:
  roadstead completions bash > /etc/bash_completion.d/roadstead
  roadstead completions fish > ~/.config/fish/completions/roadstead.fish";

/// Print a completion script for a shell
#[derive(clap::Args, Debug)]
#[command(after_help = AFTER_HELP)]
pub(super) struct Args {
    /// The shell
    shell: Shell,
}

pub(super) fn run(args: &Args, output: Output) -> Result<(), Failure> {
    let mut script = Vec::new();
    clap_complete::generate(args.shell, &mut command(), "roadstead", &mut script);
    output.line(String::from_utf8_lossy(&script).trim_end())
}

/// Generate the man pages of all commands, for packaging
#[derive(clap::Args, Debug)]
pub(super) struct Man {
    /// Output directory
    dir: std::path::PathBuf,
}

pub(super) fn man(Man { dir }: &Man) -> Result<(), Failure> {
    let written =
        std::fs::create_dir_all(dir).and_then(|()| clap_mangen::generate_to(command(), dir));
    written.map_err(|error| Failure::of_file(dir, &error))
}
