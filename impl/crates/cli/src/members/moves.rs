//! `roadstead group balance`, `node remove`, `node replace` and `node drain`: state a request, and
//! print what moves.

use super::{COPIES_MAX, ELECTION_MAX, Nodes, Seen, all_done, batch::Batch, late::LateTransfers};
use crate::{
    endpoints::Writer,
    failure::Failure,
    intent::{Job, numbers, preview},
    output::{Output, list},
};
use roadstead_api::types::Led;
use roadstead_command::ids::Ids;
use roadstead_spec::{GroupId, cluster::Request};
use serde_json::json;
use std::collections::{BTreeMap, BTreeSet};

const BALANCE_HELP: &str = "\
Moves replicas until each group is spread across zones and all nodes have about the same number \
of replicas. Then transfers leadership until all nodes lead about the same number of groups. \
Clients can keep writing. The replicas of a group with a missing member are not moved.

The operation continues even if you interrupt the command. For pbft groups, run it again.

Examples:
  roadstead group balance --dry-run
  roadstead group balance --moves 32
  roadstead group balance --leaders-only";

/// Balance replicas and leaders across the reachable nodes
#[derive(clap::Args, Debug)]
#[command(after_help = BALANCE_HELP)]
pub(crate) struct Balance {
    /// Only transfer leadership; do not move replicas
    #[arg(long)]
    leaders_only: bool,
    #[command(flatten)]
    moving: Moving,
    #[command(flatten)]
    writer: Writer,
}

/// Options of the commands that move members.
#[derive(clap::Args, Clone, Copy, Debug, Default)]
pub(crate) struct Moving {
    /// Print the planned moves without making them
    #[arg(long)]
    pub(super) dry_run: bool,
    /// Maximum number of groups to move concurrently; overrides the cluster's setting [default: 8]
    #[arg(long, value_name = "COUNT", value_parser = clap::value_parser!(u16).range(1..=256))]
    moves: Option<u16>,
}

pub(crate) async fn balance(args: &Balance, output: Output) -> Result<(), Failure> {
    let nodes = Nodes::find(&args.writer).await?;
    output.warn_of_silent(
        &nodes.silent,
        "no replica or leader is moved to or from an unreachable node",
    );
    let request = Request::Balance { leaders_only: args.leaders_only };
    run(&nodes, request, args.moving, output).await
}

/// Carries out a request that moves members or leaders.
pub(crate) async fn run(
    nodes: &Nodes,
    request: Request,
    moving: Moving,
    output: Output,
) -> Result<(), Failure> {
    if moving.moves.is_none() || moving.dry_run {
        return follow(nodes, request, moving, output).await;
    }
    let before = nodes.require_catalog(Ids::ALL).await?;
    let set = |moves| Request::Set { is_paused: None, replace_after_ms: None, moves };
    before.submit(&set(moving.moves)).await?;
    let done = follow(nodes, request, moving, output).await;
    if let Some(catalog) = nodes.catalog(Ids::ALL).await {
        catalog.submit(&set(before.intent.settings().moves.or(Some(COPIES_MAX as u16)))).await?;
    }
    done
}

async fn follow(
    nodes: &Nodes,
    request: Request,
    Moving { dry_run, moves }: Moving,
    output: Output,
) -> Result<(), Failure> {
    let before = BTreeMap::from_iter(nodes.all().map(|it| (it.status.id, it)));
    let (job, (intent, changed)) = if dry_run {
        (None, preview(nodes, nodes.require_catalog(Ids::ALL).await?.intent, &request).await?)
    } else {
        let job = Job::state(nodes, Ids::ALL, request.clone()).await?;
        let recorded = (job.catalog.intent.clone(), job.groups.clone());
        (Some(job), recorded)
    };
    let is_pending = |it: &Seen| match request {
        Request::RemoveNode { node, .. } => it.status.everybody().contains(&node.0),
        Request::DrainLeaders { node } => it.is_raft() && it.status.leader == Some(node.0),
        _ => false,
    };
    // The controller or an interrupted command may have recorded or begun some moves.
    let unfinished = intent.groups().iter().filter(|(id, it)| match request {
        Request::RemoveNode { node, .. } => {
            it.involves(node) || before.get(&id.get()).is_some_and(is_pending)
        }
        Request::Balance { leaders_only } => {
            if it.target.is_some() {
                !leaders_only
            } else {
                it.next_leader.is_some()
            }
        }
        _ => false,
    });
    let mut ids = BTreeSet::from_iter(unfinished.map(|it| it.0).chain(&changed).copied());
    ids.retain(|id| !dry_run || before.contains_key(&id.get()));
    let batch = Batch::new(output, "moving", moves.map_or(COPIES_MAX, usize::from));
    let shows_leaders = matches!(request, Request::Balance { .. } | Request::DrainLeaders { .. });
    let late = LateTransfers::new(ELECTION_MAX);
    let work = async |id: GroupId| {
        let Some(job) = &job else {
            let (mut seen, record) = (before[&id.get()].clone(), &intent.groups()[&id]);
            seen.status.members = numbers(&record.planned().voters);
            seen.status.leader = record.next_leader.map(|it| it.0);
            return Ok(seen);
        };
        // The catalog's controller gives up a transfer that keeps failing.
        let planned = intent.groups().get(&id).and_then(|it| Some(it.next_leader?.0));
        let old =
            planned.and_then(|to| before.get(&id.get())?.status.leader.filter(|it| *it != to));
        let has_moved = |it: &Seen| !is_pending(it) && (old.is_none() || it.status.leader != old);
        let mut seen = job.follow(id, &batch).await?;
        if shows_leaders {
            let is_done = |it: &Seen| has_moved(it) && it.status.leader.is_some();
            seen = late.wait(seen, is_done, async || nodes.group(id.get()).await).await?;
        }
        Some(seen).filter(has_moved).ok_or_else(|| {
            Failure::unavailable(
                "the move of a replica or leader did not complete",
                "run `roadstead status` to see the cause",
            )
        })
    };
    let (moved, leads) = if dry_run { ("would move", "would lead") } else { ("moved", "leads") };
    let mut has_new_leader = false;
    let show = |seen: Seen| {
        let (id, to) = (seen.status.id, &seen.status.members);
        let Some(Seen { status: was, .. }) = before.get(&id) else { return Ok(()) };
        if let Request::RemoveNode { successor: Some(_), .. } = request {
            return output.value(&seen.status, |_| seen.progress());
        } else if was.members != *to || matches!(request, Request::RemoveNode { .. }) {
            let text = format!("group {id}: {moved} from {} to {}", list(&was.members), list(to));
            output.value(&json!({ "id": id, "from": was.members, "to": to }), |_| text)?;
        }
        let leaders = was.leader.zip(seen.status.leader).filter(|it| shows_leaders && it.0 != it.1);
        let Some((from, leader)) = leaders else { return Ok(()) };
        has_new_leader = true;
        let text = format!("group {id}: node {leader} {leads} in place of node {from}");
        output.value(&Led { id, leader }, |_| text)
    };
    let failed = batch.run(ids.iter().copied(), work, show).await?;
    all_done(failed, || format!("{failed} of {} groups have not moved", ids.len()))?;
    if shows_leaders && !has_new_leader && !output.json {
        output.line("no leadership transfer is needed")?;
    }
    Ok(())
}
