//! `roadstead group members`: show and change the members of one group.

use super::{Nodes, Seen};
use crate::{block_on, endpoints::Writer, failure::Failure, output::Output};
use clap::{Args as ClapArgs, ValueEnum};
use roadstead_base::api_types::MembersChange;

const AFTER_HELP: &str = "\
Clients go on writing. A new member gets the data first, and its vote when it has caught up. The \
command ends when the
change is committed; the group then finishes it by itself, whoever leads. Raft groups only.

Examples:
  roadstead group members 7
  roadstead group members 7 add 4 --wait
  roadstead group members 7 add 4 --learner
  roadstead group members 7 replace 3 5 --wait
  roadstead group members 7 cancel                 (node 5 never came)";

/// Show or change the members of a group
#[derive(ClapArgs, Debug)]
#[command(after_help = AFTER_HELP)]
pub(crate) struct Args {
    /// The group's id
    #[arg(value_parser = clap::value_parser!(i32).range(0..))]
    id: i32,
    /// What to do
    verb: Option<Verb>,
    /// To which nodes
    #[arg(value_name = "NODE")]
    nodes: Vec<crate::endpoints::List<u32>>,
    /// With `add`: the nodes get the data, and no vote
    #[arg(long)]
    learner: bool,
    /// End when the change is over
    #[arg(long)]
    wait: bool,
    #[command(flatten)]
    writer: Writer,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(super) enum Verb {
    /// Make them members
    Add,
    /// Take them out; they delete their copies
    Remove,
    /// The second node takes the place of the first
    Replace,
    /// Make learners voters
    Promote,
    /// Make voters learners
    Demote,
    /// Give up a change that waits for nodes to catch up; those are removed
    Cancel,
}

pub(crate) fn run(args: &Args, output: Output) -> Result<(), Failure> {
    let seen = block_on(async {
        let nodes = Nodes::find(&args.writer).await?;
        let seen = nodes.group(args.id).await?;
        let mut change = seen.configuration()?.unchanged();
        if let Some(verb) = args.verb {
            change = edit(&seen, verb, &crate::endpoints::items(&args.nodes), args.learner)?;
            nodes.post(&seen, "members", &change).await?;
        }
        if args.wait {
            nodes.wait(args.id, &change, &roadstead_command::terminal::report).await
        } else {
            nodes.group(args.id).await
        }
    })?;
    output.value(&seen.status, |_| seen.progress())
}

/// The request for a verb. What is done already, or under way, may be asked for again.
pub(super) fn edit(
    seen: &Seen,
    verb: Verb,
    nodes: &[u32],
    learner: bool,
) -> Result<MembersChange, Failure> {
    let (now, id) = (seen.configuration()?, seen.status.id);
    let is_member = |node: &u32| seen.status.everybody().contains(node);
    let no_member = |node| Err(Failure::refused(format!("node {node} is no member of group {id}")));
    let each = |edit: fn(_, _) -> _| nodes.iter().copied().fold(now.unchanged(), edit);
    let change = match (verb, nodes) {
        (verb, _) if learner && verb != Verb::Add => {
            return Err(Failure::Usage("--learner goes with add".into()));
        }
        (Verb::Cancel, []) => {
            let none = MembersChange { voters: Vec::new(), ..now.unchanged() };
            return Ok(seen.status.members.iter().copied().fold(none, MembersChange::with_voter));
        }
        (Verb::Replace, &[old, new]) => {
            match (now.voters.contains(&old), now.learners.contains(&old)) {
                (false, false) if is_member(&new) => now.unchanged(),
                (false, false) => return no_member(old),
                _ if now.voters.contains(&new) => {
                    return Err(Failure::refused(format!(
                        "node {new} is a voter of group {id} already; name another node, or remove \
                         node {old}"
                    )));
                }
                (true, _) => now.unchanged().without(old).with_voter(new),
                (false, true) => now.unchanged().without(old).with_learner(new),
            }
        }
        (Verb::Cancel | Verb::Replace, _) | (_, []) => {
            return Err(Failure::Usage(
                "replace takes two nodes, cancel none, the others one or more".into(),
            ));
        }
        (Verb::Add, _) if learner && nodes.iter().any(|it| now.voters.contains(it)) => {
            return Err(Failure::refused("a voter becomes a learner by `demote`"));
        }
        (Verb::Add, _) if learner => each(MembersChange::with_learner),
        (Verb::Add | Verb::Promote, _) => each(MembersChange::with_voter),
        (Verb::Demote, _) => each(MembersChange::with_learner),
        (Verb::Remove, _) => each(MembersChange::without),
    };
    if let Some(node) = nodes.iter().find(|node| !is_member(node))
        && !matches!(verb, Verb::Add | Verb::Replace)
    {
        return no_member(*node);
    }
    if now.changing && change.goal() != now.goal() {
        return Err(super::another_change(seen));
    }
    Ok(change)
}
