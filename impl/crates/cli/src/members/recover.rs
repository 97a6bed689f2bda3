//! `roadstead group recover`: recovers a group from quorum loss, using the best surviving log.

use super::{Nodes, Seen};
use crate::{
    block_on,
    endpoints::Writer,
    failure::Failure,
    output::{Output, list},
};
use clap::Args as ClapArgs;
use futures_util::TryFutureExt;
use roadstead_base::api_types::Role;
use roadstead_command::ids::Ids;
use serde::Serialize;

const AFTER_HELP: &str = "\
Use this only as a last resort: acknowledged writes that were stored only on the lost nodes are \
lost. The surviving member with the newest log restarts the group as a new incarnation, and the \
other survivors copy its data. The lost nodes must stay off: if they run where no survivor can \
reach them, they continue as a second group (split brain). Without --yes, this is a dry run.

Example:
  roadstead group recover 7 --lost 1,2";

/// Recover a group that has permanently lost its quorum
#[derive(ClapArgs, Debug)]
#[command(after_help = AFTER_HELP)]
pub(crate) struct Args {
    /// Group id, or a range such as 100..199
    #[arg(value_parser = Ids::valid)]
    id: Ids,
    /// Ids of all permanently lost members
    #[arg(long, value_name = "NODE,…")]
    lost: Vec<crate::endpoints::List<u32>>,
    /// Recover the group (default: dry run)
    #[arg(long)]
    yes: bool,
    #[command(flatten)]
    writer: Writer,
}

/// What is done, or would be.
#[derive(Serialize)]
struct Plan {
    id: i32,
    /// The survivor whose log is kept.
    from: u32,
    /// Its last entry; later ones are lost.
    last: u64,
    /// Entries of it that no survivor knows to be committed.
    uncommitted: u64,
    /// The voters afterwards.
    survivors: Vec<u32>,
    done: bool,
}

pub(crate) fn run(args: &Args, output: Output) -> Result<(), Failure> {
    block_on(async {
        let nodes = Nodes::reach(&args.writer, &[]).await?;
        nodes.each(args.id, output, async |id| recover(args, &nodes, id, output).await).await
    })
}

async fn recover(args: &Args, nodes: &Nodes, id: i32, output: Output) -> Result<(), Failure> {
    let seen = nodes.group(id).await?;
    if !seen.is_raft() {
        return Err(Failure::refused(format!(
            "group {id}: only raft groups can be recovered from a surviving member; if a pbft \
             group has lost its quorum, restore a backup into a new group"
        )));
    }
    seen.configuration()?;
    let (best, plan) = plan(args, id, nodes.views(id).await)?;
    if args.yes {
        nodes.post(&best, "recover", &()).await?;
        let add = async |survivor| {
            let seen = nodes.group(id).await?;
            let change = seen.configuration()?.unchanged().with_voter(survivor);
            nodes.change(&seen, &change, &roadstead_command::terminal::report).await
        };
        // One by one: two that have lost data would wait for each other.
        for &survivor in &plan.survivors {
            // The controller's repair may overtake the first attempt.
            add(survivor).or_else(|_| add(survivor)).await?;
        }
    }
    output.value(&plan, |Plan { id, from, last, uncommitted, survivors, done }| {
        let end = if *done {
            "done; the voters are"
        } else {
            "nothing was changed; with --yes the voters become"
        };
        format!(
            "group {id}: node {from} has the newest log, through entry {last}; {uncommitted} of \
             its entries may never have been acknowledged\nlater writes, which only lost members \
             can have held, are lost\n{end} {}",
            list(survivors)
        )
    })
}

fn plan(args: &Args, id: i32, mut views: Vec<Seen>) -> Result<(Seen, Plan), Failure> {
    let refuse = |why: String| Err(Failure::refused(format!("group {id}: {why}")));
    views.retain(|seen| seen.status.configuration.is_some());
    if let Some(alive) =
        views.iter().find(|seen| crate::endpoints::items(&args.lost).contains(&seen.node))
    {
        return refuse(format!(
            "node {} is listed in --lost, but is still running this group",
            alive.node
        ));
    }
    let Some(best) = Seen::newest(views.iter().cloned()) else {
        return refuse("no reachable node is running this group".into());
    };
    let runs = |node: &u32| views.iter().any(|seen| seen.node == *node);
    let (survivors, silent): (Vec<u32>, Vec<u32>) =
        best.status.everybody().into_iter().partition(runs);
    if let Some(node) =
        silent.iter().find(|node| !crate::endpoints::items(&args.lost).contains(node))
    {
        return refuse(format!(
            "member {node} does not respond, and may have newer writes; start it, or add it to \
             --lost"
        ));
    }
    let votes =
        |node: &u32| views.iter().any(|it| it.node == *node && it.status.role != Role::None);
    let voters = &best.status.members;
    if !best.configuration()?.changing
        && 2 * voters.iter().filter(|it| votes(it)).count() > voters.len()
    {
        return refuse(roadstead_base::api_types::HAS_QUORUM.to_owned());
    }
    let commit = views.iter().map(|seen| seen.status.commit).max().unwrap_or(0);
    let (from, last) = (best.node, best.status.last);
    let uncommitted = last.saturating_sub(commit);
    Ok((best, Plan { id, from, last, uncommitted, survivors, done: args.yes }))
}
