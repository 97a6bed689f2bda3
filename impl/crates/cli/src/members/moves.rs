//! `roadstead group balance` and `roadstead node remove`: plan where members go, and move them.

use super::{Nodes, Seen, batch::Batch, layout::Layout, leaders};
use crate::{
    block_on,
    endpoints::Writer,
    failure::Failure,
    output::{Output, list},
    placement::Group,
};
use roadstead_base::api_types::{ErrorBody, GroupState, MembersChange, NodeStatus};
use serde::Serialize;
use std::{cell::RefCell, collections::BTreeSet};

const BALANCE_HELP: &str = "\
Members move until each group is spread over the zones, and nodes have equally many. \
Then leaders move until
nodes lead equally many groups. Clients write on. A group that lacks a member keeps its members. If \
the command is
interrupted, run it again.

Examples:
  roadstead group balance --dry-run
  roadstead group balance --moves 32
  roadstead group balance --leaders-only";

/// Spread members and leaders evenly over the nodes that answer
#[derive(clap::Args, Debug)]
#[command(after_help = BALANCE_HELP)]
pub(crate) struct Balance {
    /// Leave all members where they are
    #[arg(long)]
    leaders_only: bool,
    #[command(flatten)]
    moving: Moving,
    #[command(flatten)]
    writer: Writer,
}

/// Options of the commands that move members.
#[derive(clap::Args, Clone, Copy, Debug)]
pub(crate) struct Moving {
    /// Only say what would move
    #[arg(long)]
    pub(super) dry_run: bool,
    /// Groups whose members change at a time
    #[arg(
        long,
        value_name = "COUNT",
        default_value_t = super::COPIES_MAX as u16,
        value_parser = clap::value_parser!(u16).range(1..=256)
    )]
    moves: u16,
}

/// What `--json` prints of a group whose members move.
#[derive(Serialize)]
struct Moved {
    id: i32,
    from: Vec<u32>,
    to: Vec<u32>,
}

pub(crate) fn balance(args: &Balance, output: Output) -> Result<(), Failure> {
    block_on(async {
        let (mut nodes, dry_run) = (Nodes::find(&args.writer).await?, args.moving.dry_run);
        output.warn_of_silent(&nodes.silent, "no member and no leader moves to or from there");
        let layout = Layout::of(&nodes).await;
        let (mut planned, mut failed) = (layout.groups.clone(), 0);
        let moves = !args.leaders_only && !layout.planner().balance(&mut planned).is_empty();
        if let Some(node) = layout.old_node().filter(|_| moves) {
            output.warn(&format!(
                "node {node} runs an earlier release, so only leaders move; upgrade it"
            ));
            planned.clone_from(&layout.groups);
        }
        let changed = (layout.seen.iter().zip(&layout.groups).zip(&planned))
            .filter(|((_, now), then)| now.voters.iter().any(|it| !then.voters.contains(it)));
        let changed = Vec::from_iter(changed.map(|((seen, _), then)| (seen, then)));
        if !changed.is_empty() {
            failed = carry_out(&nodes, &changed, args.moving, output).await?;
            if dry_run {
                let line = "which leaders move is planned when the members have moved";
                return if output.json { Ok(()) } else { output.line(line) };
            }
            let has_moved =
                |id| failed == 0 && changed.binary_search_by_key(&id, |it| it.1.id).is_ok();
            nodes = Nodes::find_led(&args.writer, has_moved).await?;
        }
        leaders::balance(&nodes, dry_run, output).await?;
        super::all_done(failed, || format!("the members of {failed} groups have not moved"))
    })
}

/// Takes a node out of all its groups. Each keeps its number of voters.
pub(super) async fn empty(
    nodes: &Nodes,
    node: u32,
    moving: Moving,
    output: Output,
) -> Result<(), Failure> {
    let consequence = format!("node {node} stays a member of groups that no other node has");
    output.warn_of_silent(&nodes.silent_besides(node), &consequence);
    if nodes.silent.contains(&node) {
        output.warn_of_silent(
            &[node],
            "a group that has no other member is not moved, and is not listed any more",
        );
    }
    let mut layout = Layout::of(nodes).await;
    layout.targets.retain(|it| *it != node);
    let (mut planner, mut planned) = (layout.planner(), Vec::new());
    let all = layout.seen.iter().zip(layout.groups.iter().cloned());
    for (seen, mut group) in all.filter(|(seen, _)| seen.status.everybody().contains(&node)) {
        group.learners.retain(|it| *it != node);
        let needs_node = group.voters.contains(&node);
        if needs_node && planner.evacuate(&mut group, node).is_none() {
            let Group { id, voters, .. } = group;
            return Err(Failure::unavailable(
                format!(
                    "group {id} has {} voters, and no node is left for the one on node {node}: \
                     besides it, {}",
                    voters.len(),
                    layout.explain_targets()
                ),
                format!(
                    "nothing has moved; add a node, or make the group smaller with `roadstead group \
                     members {id} remove {node}`"
                ),
            ));
        }
        planned.push((seen, group));
    }
    let changed = Vec::from_iter(planned.iter().map(|(seen, group)| (*seen, group)));
    let failed = carry_out(nodes, &changed, moving, output).await?;
    super::all_done(failed, || {
        format!("node {node} is still a member of {failed} of {} groups", changed.len())
    })
}

/// Gives each group its planned members, in one change. Returns how many have not got them.
async fn carry_out(
    nodes: &Nodes,
    changed: &[(&Seen, &Group)],
    Moving { dry_run, moves }: Moving,
    output: Output,
) -> Result<usize, Failure> {
    let batch = Batch::new(output, "moving members", moves.into());
    // Each move to a node that has gone since would wait for it, and leave a change under way.
    let gone = RefCell::new(BTreeSet::new());
    let work = async |&(seen, group): &(&Seen, &Group)| {
        let change = request(nodes, seen, group)?;
        let joiners = || change.voters.iter().filter(|it| !seen.status.members.contains(it));
        if let Some(node) = joiners().find(|it| gone.borrow().contains(*it)) {
            let error = format!("group {}: node {node} has stopped answering", group.id);
            return Err(Failure::unavailable(error, "the group keeps its members"));
        }
        if !dry_run
            && let Err(failure) = nodes.change(seen, &change, &|line| batch.note(line)).await
        {
            for (node, address) in joiners().filter_map(|it| nodes.addresses.get_key_value(it)) {
                if nodes.admin.get::<NodeStatus>(address, "/v1/status").await.is_err() {
                    gone.borrow_mut().insert(*node);
                }
            }
            return Err(naming(group.id, failure));
        }
        Ok(Moved { id: group.id, from: seen.status.members.clone(), to: change.voters })
    };
    let verb = if dry_run { "would move" } else { "moved" };
    let show = |moved: Moved| {
        let text = |it: &Moved| {
            format!("group {}: {verb} from {} to {}", it.id, list(&it.from), list(&it.to))
        };
        output.value(&moved, text)
    };
    batch.run(changed.iter(), work, show).await
}

/// The request for a plan, unless the group cannot follow it.
fn request(nodes: &Nodes, seen: &Seen, planned: &Group) -> Result<MembersChange, Failure> {
    let (now, id) = (seen.configuration()?, planned.id);
    let (mut voters, learners) = (planned.voters.clone(), planned.learners.clone());
    voters.sort_unstable();
    let change = MembersChange { on: now.index, voters, learners };
    // A change that waits for the very node that is to go would never end.
    let is_given_up = |it: &u32| !seen.status.members.contains(it) && !change.voters.contains(it);
    if now.changing && change.goal() != now.goal() && !now.voters.iter().any(is_given_up) {
        return Err(super::another_change(seen));
    }
    let has_other = |node: &&u32| {
        let copy = nodes.copy(**node, id).filter(|it| it.state == GroupState::Running);
        copy.is_some_and(|it| it.incarnation != seen.status.incarnation)
    };
    if let Some(node) = change.voters.iter().find(has_other) {
        let error = format!("group {id}: node {node} has another group with this id");
        return Err(Failure::unavailable(error, "`roadstead status` says how to delete one"));
    }
    if !nodes.has_quorum(seen, &seen.status.members) || !nodes.has_quorum(seen, &change.voters) {
        return Err(Failure::unavailable(
            format!("group {id}: too few of its voters run to keep a quorum through a move"),
            "start them; if most are permanently lost, see `roadstead group recover --help`",
        ));
    }
    Ok(change)
}

/// Among thousands, a failure must say which group it is about.
pub(super) fn naming(id: i32, failure: Failure) -> Failure {
    match failure {
        Failure::Failed(body) => {
            let prefix = format!("group {id}: ");
            let error = format!("{prefix}{}", body.error.trim_start_matches(&prefix));
            Failure::Failed(ErrorBody { error, ..body })
        }
        other => other,
    }
}
