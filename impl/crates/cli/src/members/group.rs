//! `roadstead group members`: show and change the members of one group.

use super::{Nodes, Seen, approvals};
use crate::{block_on, endpoints::Writer, failure::Failure, output::Output, values::BadValue};
use clap::ValueEnum;
use roadstead_api::types::{Approval, Approvals, GroupStatus, MembersChange};
use roadstead_base::keys::PublicKey;
use roadstead_command::{ids::Ids, terminal::report};
use serde::Serialize;

const AFTER_HELP: &str = "\
Clients can keep writing during a change. A new member first receives the data, and becomes a \
voter when it has caught up. The command returns when the request is committed. The group then \
completes the change by itself, even if its leader changes.

In a pbft group, a quorum of the members must approve the change, and the command requests \
approval from each. If the nodes have different operators, one of them proposes the change with \
--own, and the others review it and run `approve`.

Examples:
  roadstead group members 7
  roadstead group members 7 add 4 --wait
  roadstead group members 7 add 4 --learner
  roadstead group members 7 replace 3 5 --wait
  roadstead group members 7 cancel                 (node 5 never joined)
  roadstead group members 7 replace 3 5 --own --member-key 5=ed25519:…
  roadstead group members 7 approve";

/// Show or change the members of a group
#[derive(clap::Args, Debug)]
#[command(after_help = AFTER_HELP)]
pub(crate) struct Args {
    /// Group id, or a range such as 100..199
    #[arg(value_parser = Ids::valid)]
    id: Ids,
    /// Membership change to make; omit it to show the members
    verb: Option<Verb>,
    /// Ids of the nodes that the change applies to
    #[arg(value_name = "NODE")]
    nodes: Vec<crate::endpoints::List<u32>>,
    /// With `add`: add the nodes as learners (non-voting members)
    #[arg(long)]
    learner: bool,
    /// Wait until the change is complete
    #[arg(long)]
    wait: bool,
    /// For a pbft group whose nodes have different operators: contact only the nodes in
    /// --endpoints, which must all be running; `approve` always does this
    #[arg(long)]
    own: bool,
    /// For pbft: public key of a new or rekeyed member [default: the key that the node reports]
    #[arg(long, value_name = "NODE=KEY", value_parser = member_key)]
    member_key: Vec<(u32, String)>,
    /// With `approve`: code of the change to approve [default: the only pending change]
    #[arg(long, value_name = "CODE")]
    change: Option<String>,
    #[command(flatten)]
    writer: Writer,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(super) enum Verb {
    /// Add the nodes as members
    Add,
    /// Remove the nodes from the group, and delete their replicas
    Remove,
    /// Replace the first node with the second
    Replace,
    /// Promote learners to voters
    Promote,
    /// Demote voters to learners
    Demote,
    /// Cancel a change that is waiting for new members to catch up, and remove those members
    Cancel,
    /// For pbft: approve the members' current signing keys, so that they can vote again
    Rekey,
    /// For pbft: approve a change that another member proposed, on the nodes in --endpoints
    Approve,
}

fn member_key(text: &str) -> Result<(u32, String), BadValue> {
    let parts = text.split_once('=').and_then(|(node, key)| Some((node.trim().parse().ok()?, key)));
    let (node, key) =
        parts.ok_or(BadValue::Expected("a node id and its public key, such as 5=ed25519:…"))?;
    let key = key.trim().trim_matches('"').parse::<PublicKey>()?;
    Ok((node, key.to_string()))
}

/// What `--json` prints.
#[derive(Serialize)]
struct Shown<'a> {
    #[serde(flatten)]
    status: &'a GroupStatus,
    #[serde(skip_serializing_if = "Option::is_none")]
    approvals: Option<Approvals>,
}

pub(crate) fn run(args: &Args, output: Output) -> Result<(), Failure> {
    let approves = args.verb == Some(Verb::Approve);
    let takes_keys = matches!(args.verb, Some(Verb::Add | Verb::Replace | Verb::Rekey));
    if approves && (!args.nodes.is_empty() || args.learner) {
        return Err(Failure::Usage(
            "`approve` takes no nodes; list your own nodes in --endpoints".into(),
        ));
    } else if args.change.is_some() && !approves {
        return Err(Failure::Usage("--change can only be used with `approve`".into()));
    } else if !args.member_key.is_empty() && !takes_keys {
        return Err(Failure::Usage(
            "--member-key can only be used with `add`, `replace` or `rekey`".into(),
        ));
    }
    block_on(async {
        let nodes = Nodes::of(&args.writer, args.own || approves).await?;
        nodes.each(args.id, output, async |id| run_one(args, &nodes, id, output).await).await
    })
}

async fn run_one(args: &Args, nodes: &Nodes, id: i32, output: Output) -> Result<(), Failure> {
    let seen = match (nodes.group(id).await, nodes.addresses.keys().next()) {
        // The owner of a node that is to join must send the others its key.
        (Err(failure), Some(node)) if args.own && args.verb.is_none() => {
            let own = nodes.approvals(*node, id).await.map_err(|_| failure)?;
            return output.value(&own, |it| {
                format!(
                    "node {node} is not a member; to add it, pass `--member-key {node}={}`",
                    it.key
                )
            });
        }
        (seen, _) => seen?,
    };
    let seen = if seen.is_raft() {
        raft(args, nodes, id, &seen).await?
    } else {
        pbft(args, nodes, id, &seen).await?
    };
    let mut shown = Shown { status: &seen.status, approvals: None };
    if !seen.is_raft() && (args.verb.is_none() || nodes.are_own) {
        shown.approvals = Some(nodes.approvals(seen.node, id).await?);
    }
    output.value(&shown, |it| match &it.approvals {
        Some(said) => format!("{}\n{}", seen.progress(), approvals::describe(said)),
        None => seen.progress(),
    })
}

async fn raft(args: &Args, nodes: &Nodes, id: i32, seen: &Seen) -> Result<Seen, Failure> {
    if matches!(args.verb, Some(Verb::Rekey | Verb::Approve)) || !args.member_key.is_empty() {
        return Err(Failure::refused(format!(
            "group {id} uses raft; `rekey`, `approve` and --member-key apply only to pbft groups"
        )));
    }
    let mut change = seen.configuration()?.unchanged();
    if let Some(verb) = args.verb {
        change = edit(seen, verb, &crate::endpoints::items(&args.nodes), args.learner)?;
        nodes.post(seen, "members", &change).await?;
    }
    if args.wait { nodes.wait(id, &change, &report).await } else { nodes.group(id).await }
}

async fn pbft(args: &Args, nodes: &Nodes, id: i32, seen: &Seen) -> Result<Seen, Failure> {
    let (now, named) = (seen.configuration()?, crate::endpoints::items(&args.nodes));
    let approval = match args.verb {
        None => Approval::new(now.index, now.voters.clone(), Default::default()),
        Some(Verb::Approve) => {
            let said = nodes.approvals(seen.node, id).await?;
            approvals::pending(id, &said, args.change.as_deref())?
        }
        Some(verb) => {
            let change = edit(seen, verb, &named, args.learner)?;
            let keys = approvals::Keys::from_iter(args.member_key.clone());
            if let Some(node) = keys.keys().find(|it| !named.contains(it)) {
                return Err(Failure::Usage(format!(
                    "--member-key names node {node}, which is not among the nodes to change"
                )));
            }
            nodes
                .approval(seen, &change, if verb == Verb::Rekey { &named } else { &[] }, keys)
                .await?
        }
    };
    // What is so already must not be asked for: that would cancel another change.
    if args.verb == Some(Verb::Cancel) || (args.verb.is_some() && !nodes.has(seen, &approval).await)
    {
        nodes.approve(seen, &approval).await?;
    }
    let after = if args.wait {
        nodes.wait_for_epoch(id, &approval, &report).await
    } else {
        nodes.group(id).await
    };
    // With --own, all nodes that are asked may have left by now.
    match after {
        Err(_)
            if nodes.are_own
                && nodes.addresses.keys().all(|it| !approval.voters.contains(it))
                && nodes.views(id).await.is_empty() =>
        {
            Ok(seen.clone())
        }
        after => after,
    }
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
    let no_member =
        |node| Err(Failure::refused(format!("node {node} is not a member of group {id}")));
    let each = |edit: fn(_, _) -> _| nodes.iter().copied().fold(now.unchanged(), edit);
    let change = match (verb, nodes) {
        (verb, _) if learner && verb != Verb::Add => {
            return Err(Failure::Usage("--learner can only be used with `add`".into()));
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
                        "node {new} is already a voter of group {id}; choose another node, or \
                         remove node {old}"
                    )));
                }
                (true, _) => now.unchanged().without(old).with_voter(new),
                (false, true) => now.unchanged().without(old).with_learner(new),
            }
        }
        (Verb::Cancel | Verb::Replace, _) | (_, []) => {
            return Err(Failure::Usage(
                "wrong number of nodes: `replace` takes two, `cancel` takes none, and the other \
                 actions take one or more"
                    .into(),
            ));
        }
        (Verb::Add, _) if learner && nodes.iter().any(|it| now.voters.contains(it)) => {
            return Err(Failure::refused("cannot add a voter as a learner; use `demote`"));
        }
        (Verb::Add, _) if learner => each(MembersChange::with_learner),
        (Verb::Add | Verb::Promote, _) => each(MembersChange::with_voter),
        (Verb::Demote, _) => each(MembersChange::with_learner),
        (Verb::Rekey | Verb::Approve, _) => {
            MembersChange { voters: seen.status.members.clone(), ..now.unchanged() }
        }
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
