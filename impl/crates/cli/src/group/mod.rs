//! `roadstead group`: list, add and remove groups while the cluster runs.
//!
//! A group is added on and removed from each of its members by a request of its own. The command
//! asks one node for the addresses of the others, so one endpoint is enough; done in part, it says
//! where, and may be repeated.

mod add;
mod founders;
mod ids;
mod list;
mod outcome;
mod place;
mod remove;

pub(crate) use add::{add, refuse, same};
pub(crate) use founders::check_keys;

use super::{
    admin::Admin,
    block_on,
    copies::{ask_each, newest},
    endpoints::{Endpoints, Writer},
    failure::Failure,
    members,
    nodes::addresses,
    output::Output,
    placement::Move,
};
use clap::{Args as ClapArgs, Subcommand};
use roadstead_base::api_types::{GroupStatus, Led};

const LEAD_HELP: &str = "\
The leader stops taking writes, brings the other member's log up to date, and lets it campaign at \
once: clients wait for some milliseconds. The command
ends with 0 when the node leads, also if it did before, and with 1 when it cannot or does not take \
over; then the old leader goes on.

Examples:
  roadstead group lead 7 --to 2
  roadstead group lead 7 --to 2 --endpoints 10.0.0.1:7400 --token \"$TOKEN\"";

/// List, add and remove groups while the cluster runs
#[derive(ClapArgs, Debug)]
#[command(arg_required_else_help = true)]
pub(crate) struct Args {
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// List the groups of all nodes
    #[command(after_help = "Example:\n  roadstead group list --endpoints 10.0.0.1:7400")]
    List(List),
    /// Add groups on all their members
    #[command(after_help = add::HELP)]
    Add(add::Args),
    /// Remove a group, with its data, from all its members
    #[command(after_help = remove::HELP)]
    Remove(remove::Args),
    /// Have another member lead a group
    #[command(after_help = LEAD_HELP)]
    Lead(Lead),
    Balance(members::moves::Balance),
    Members(members::group::Args),
    Recover(members::recover::Args),
    Digest(super::digest::Args),
}

#[derive(ClapArgs, Debug)]
struct Lead {
    /// The group's id
    #[arg(value_parser = clap::value_parser!(i32).range(0..))]
    id: i32,
    /// The node that is to lead
    #[arg(long, value_name = "NODE")]
    to: u32,
    #[command(flatten)]
    writer: Writer,
}

#[derive(ClapArgs, Debug)]
struct List {
    #[command(flatten)]
    endpoints: Endpoints,
}

pub(crate) fn run(args: &Args, output: Output) -> Result<(), Failure> {
    match &args.command {
        Command::List(args) => list::run(&args.endpoints, output),
        Command::Add(args) => add::run(args, output),
        Command::Remove(args) => remove::run(args, output),
        Command::Lead(lead) => run_lead(lead, output),
        Command::Balance(args) => members::moves::balance(args, output),
        Command::Members(args) => members::group::run(args, output),
        Command::Recover(args) => members::recover::run(args, output),
        Command::Digest(args) => super::digest::run(args, output),
    }
}

/// Only the leader can pass the group on, and a member that is behind may not know it.
fn run_lead(args: &Lead, output: Output) -> Result<(), Failure> {
    let admin = Admin::writer(&args.writer)?;
    let path = format!("/v1/groups/{}", args.id);
    let led: Led = block_on(async {
        let (_, group): (_, GroupStatus) = admin.get_any(&args.writer.endpoints, &path).await?;
        let nodes = addresses(&admin, &args.writer.endpoints).await?;
        let leader_and_term = |it: &GroupStatus| Some((it.leader?, it.epoch));
        let mut leader = leader_and_term(&group);
        if leader.is_none() {
            leader = newest(ask_each(&admin, &nodes, &path).await.said.values())
                .and_then(leader_and_term);
        }
        let (leader, term) = leader.ok_or_else(|| {
            let hint = "`roadstead status` says why; try again when it has one";
            Failure::unavailable(format!("group {} has no leader", args.id), hint)
        })?;
        let planned = Move { group: args.id, from: leader, to: args.to };
        members::leaders::transfer_one(&admin, &nodes, planned, term).await
    })?;
    output.value(&led, |led| format!("group {}: node {} leads\n", led.id, led.leader))
}
