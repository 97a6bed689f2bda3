//! `roadstead group recover`: recovers a group from quorum loss, using the best surviving log.

use super::{Nodes, Seen};
use crate::{
    block_on,
    endpoints::Writer,
    failure::Failure,
    output::{Output, list},
    text::joined,
};
use futures_util::TryFutureExt;
use roadstead_api::types::Role;
use roadstead_command::ids::Ids;
use serde::Serialize;
use std::collections::BTreeSet;

const AFTER_HELP: &str = "\
Use this only as a last resort: acknowledged writes that were stored only on the lost nodes are \
lost. The surviving member with the newest log restarts the group as a new incarnation, and the \
other survivors copy its data. The lost nodes must stay off: if they run where no survivor can \
reach them, they continue as a second group (split brain). Without --yes, this is a dry run. In a \
range, groups that have a quorum are skipped.

Example:
  roadstead group recover 7 --lost 1,2";

/// Recover a group that has permanently lost its quorum
#[derive(clap::Args, Debug)]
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

/// Commands that one warning names at most. Its next occurrence names the others.
const ADVISED_MAX: usize = 5;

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
    let mut views = nodes.views(id).await;
    views.retain(|seen| seen.status.configuration.is_some());
    // This also lets the command be repeated after it has failed for some groups.
    if args.id.single().is_none() && has_quorum(&views) {
        output.warn(&format!("group {id}: skipped, because a quorum of its voters is running"));
        return Ok(());
    }
    let (best, plan) = plan(args, id, &views)?;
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
            "done; the group now runs on node"
        } else {
            "nothing was changed; with --yes the group restarts on node"
        };
        format!(
            "group {id}: node {from} has the newest log, through entry {last}; {uncommitted} of \
             its entries may never have been acknowledged\nany later writes were stored only on \
             the lost members, and are lost\n{end} {}",
            list(survivors)
        )
    })
}

fn is_majority(voters: &[u32], counts: impl Fn(&u32) -> bool) -> bool {
    2 * voters.iter().filter(|it| counts(it)).count() > voters.len()
}

fn has_quorum(views: &[Seen]) -> bool {
    let votes =
        |node: &u32| views.iter().any(|it| it.node == *node && it.status.role != Role::None);
    Seen::newest(views.iter().cloned()).is_some_and(|Seen { status, .. }| {
        status.configuration.is_some_and(|it| !it.changing) && is_majority(&status.members, votes)
    })
}

fn plan(args: &Args, id: i32, views: &[Seen]) -> Result<(Seen, Plan), Failure> {
    let refuse = |why: String| Err(Failure::refused(format!("group {id}: {why}")));
    let lost = crate::endpoints::items(&args.lost);
    if let Some(alive) = views.iter().find(|seen| lost.contains(&seen.node)) {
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
    if let Some(node) = silent.iter().find(|node| !lost.contains(node)) {
        return refuse(format!(
            "member {node} does not respond, and may have newer writes; start it, or add it to \
             --lost"
        ));
    }
    if has_quorum(views) {
        return refuse(roadstead_api::types::HAS_QUORUM.to_owned());
    }
    let commit = views.iter().map(|seen| seen.status.commit).max().unwrap_or(0);
    let (from, last) = (best.node, best.status.last);
    let uncommitted = last.saturating_sub(commit);
    Ok((best, Plan { id, from, last, uncommitted, survivors, done: args.yes }))
}

/// Advises recovery for the groups of `node` that lack a quorum. Any other advice for them, such as
/// removing a member, would need a leader.
pub(super) fn warn_of_lost_quorums(nodes: &Nodes, node: u32, output: Output) {
    let is_reachable = |node: &u32| nodes.addresses.contains_key(node);
    let has_lost_quorum = |it: &Seen| {
        let voters = &it.status.members;
        it.is_raft() && voters.contains(&node) && !is_majority(voters, is_reachable)
    };
    let groups = Vec::from_iter(nodes.all().filter(has_lost_quorum).map(|it| it.status));
    let named = match &groups[..] {
        [] => return,
        [group] => format!("group {}", group.id),
        _ => format!("{} groups", groups.len()),
    };
    let members = groups.iter().flat_map(|it| it.everybody());
    let lost = joined(BTreeSet::from_iter(members.filter(|it| !is_reachable(it))), ",");
    let ranges = Ids::covering(groups.iter().map(|it| it.id)).into_iter().take(ADVISED_MAX);
    let command = |ids: Ids| format!("`roadstead group recover {} --lost {lost}`", ids.argument());
    output.warn(&format!(
        "no quorum is reachable for {named}, and a membership change needs one; start the missing \
         nodes or, if they are permanently lost, first run {}",
        joined(ranges.map(command), " and ")
    ));
}
