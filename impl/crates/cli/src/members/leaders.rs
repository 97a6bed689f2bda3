//! `roadstead group balance` and `roadstead node drain`: even out leaders, or move them off a node.

use super::{Nodes, Seen};
use crate::{block_on, endpoints::Writer, failure::Failure, output::Output};
use clap::Args as ClapArgs;
use roadstead_base::api_types::{Led, NextLeader, Role};
use roadstead_spec::{GroupId, balance::preference};

/// Spread the leaders of Raft groups evenly over the nodes that answer
#[derive(ClapArgs, Debug)]
#[command(after_help = "Example:\n  roadstead group balance --dry-run")]
pub(crate) struct Args {
    /// Only say which leaders would move
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    writer: Writer,
}

pub(crate) fn run(args: &Args, output: Output) -> Result<(), Failure> {
    block_on(async {
        let nodes = Nodes::find(&args.writer).await?;
        output.warn_of_silent(&nodes.silent, "no leader moves to or from there");
        let led = led(&nodes, |_| true)?.into_iter();
        let moves = led.filter_map(|seen| Some((preferred(&nodes, &seen, None)?, seen)));
        let moves: Vec<_> = moves.filter(|(to, seen)| *to != seen.node).collect();
        carry_out(&nodes, &moves, args.dry_run, output).await
    })
}

pub(super) async fn drain(nodes: &Nodes, node: u32, output: Output) -> Result<(), Failure> {
    if !nodes.addresses.contains_key(&node) {
        return Err(Failure::refused(format!("node {node} does not answer")));
    }
    let away = |seen: Seen| match preferred(nodes, &seen, Some(node)) {
        Some(to) => Ok((to, seen)),
        None => Err(Failure::refused(format!(
            "group {} has no other voter that answers",
            seen.status.id
        ))),
    };
    let moves: Result<Vec<_>, _> = led(nodes, |it| it == node)?.into_iter().map(away).collect();
    carry_out(nodes, &moves?, false, output).await
}

/// The Raft groups whose leader answers and is one of `these`. An error if one cannot be moved.
fn led(nodes: &Nodes, these: impl Fn(u32) -> bool) -> Result<Vec<Seen>, Failure> {
    let leads = |it: &Seen| it.status.role == Role::Leader && it.is_raft() && these(it.node);
    let led: Vec<Seen> = nodes.all().filter(leads).collect();
    led.iter().try_for_each(|seen| seen.configuration().map(drop))?;
    Ok(led)
}

fn preferred(nodes: &Nodes, Seen { status, .. }: &Seen, except: Option<u32>) -> Option<u32> {
    let order = preference(GroupId::new(status.id)?, &status.configuration.as_ref()?.goal().voters);
    let can = |id: &u32| status.members.contains(id) && nodes.addresses.contains_key(id);
    order.into_iter().map(|id| id.0).find(|id| can(id) && Some(*id) != except)
}

async fn carry_out(
    nodes: &Nodes,
    moves: &[(u32, Seen)],
    dry_run: bool,
    output: Output,
) -> Result<(), Failure> {
    for (to, seen) in moves {
        if !dry_run {
            nodes.post(seen, "lead", &NextLeader { to: *to }).await?;
        }
        let verb = if dry_run { "would lead" } else { "leads" };
        let led = Led { id: seen.status.id, leader: *to };
        output.value(&led, |led| {
            format!("group {}: node {to} {verb} in place of node {}", led.id, seen.node)
        })?;
    }
    if moves.is_empty() && !output.json { output.line("no leader has to move") } else { Ok(()) }
}
