//! `roadstead group`: list, add and remove groups while the cluster runs.

mod add;
mod founders;
mod lead;
pub(crate) mod list;
mod outcome;
mod place;
mod remove;
mod set;

pub(crate) use add::{is_raft, refuse, same};
pub(crate) use founders::check_keys;

use super::{block_on, endpoints::Writer, failure::Failure, members, output::Output};

#[derive(Debug, clap::Subcommand)]
pub(crate) enum Command {
    /// List the groups of all nodes
    #[command(after_help = "Example:\n  roadstead group list --endpoints 10.0.0.1:7400")]
    List(Writer),
    Show(list::Show),
    Set(set::Args),
    /// Create a group, or a range of groups, on their member nodes
    #[command(after_help = add::HELP)]
    Add(add::Args),
    /// Remove a group, with its data, from all its members
    #[command(after_help = remove::HELP)]
    Remove(remove::Args),
    /// Transfer a group's leadership to another member
    #[command(after_help = lead::HELP)]
    Lead(lead::Args),
    Balance(members::moves::Balance),
    Members(members::group::Args),
    Recover(members::recover::Args),
    Digest(super::digest::Args),
}

pub(crate) fn run(command: &Command, output: Output) -> Result<(), Failure> {
    match command {
        Command::List(args) => block_on(list::groups(args, output)),
        Command::Show(args) => block_on(list::show(args, output)),
        Command::Set(args) => block_on(set::run(args, output)),
        Command::Add(args) => block_on(add::run(args, output)),
        Command::Remove(args) => block_on(remove::run(args, output)),
        Command::Lead(args) => block_on(lead::run(args, output)),
        Command::Balance(args) => block_on(members::moves::balance(args, output)),
        Command::Members(args) => members::group::run(args, output),
        Command::Recover(args) => members::recover::run(args, output),
        Command::Digest(args) => super::digest::run(args, output),
    }
}
