//! `roadstead group add`.

use super::{
    check_keys,
    outcome::{Outcome, finish},
    place,
};
use crate::{
    admin::{Admin, AdminError},
    copies::ask_each,
    endpoints::{self, Writer},
    failure::Failure,
    members::Nodes,
    nodes::pick,
    output::Output,
};
use roadstead_base::{
    api_types::{ErrorCode, GroupChanged, GroupSpec, GroupState, GroupStatus},
    settings::{HostPort, Invalid, Problem},
};
use roadstead_command::ids::Ids;
use roadstead_config::{GroupDraft, Protocol, read_genesis};

pub(super) const HELP: &str = "\
With --replicas, the members of each group are put into different zones, and on the nodes that have \
the fewest replicas.
If the cluster has a catalog, the groups are created even if you interrupt the command. Otherwise, \
run the command again to resume it.

Examples:
  roadstead group add 1..1000 --replicas 3
  roadstead group add 9 --members 1,2,3 --consensus-protocol raft
  roadstead group add 9 --members 1,2,3 --consensus-protocol raft --generation 2     (9 was \
  removed before)
  roadstead group add 10 --members 1,2,3,4 --service utxo --genesis coins.toml";

#[derive(clap::Args, Debug)]
#[command(group = clap::ArgGroup::new("placement").required(true).args(["members", "replicas"]))]
pub(super) struct Args {
    /// Group id, 0 to 2147483647, or an inclusive range such as 1..1000
    #[arg(allow_negative_numbers = true)]
    pub(super) id: Ids,
    /// Node ids of the members
    #[arg(long, value_name = "NODE,…")]
    members: Vec<endpoints::List<u32>>,
    /// Number of replicas per group, placed automatically
    #[arg(long, value_name = "COUNT", value_parser = clap::value_parser!(u8).range(1..))]
    pub(super) replicas: Option<u8>,
    /// Consensus protocol: raft or pbft. If omitted: raft with --replicas 1 to 3, otherwise pbft
    #[arg(long, value_name = "PROTOCOL")]
    consensus_protocol: Option<String>,
    /// Service (state machine) that the group runs
    #[arg(long, default_value = "kv")]
    service: String,
    /// Genesis file with the initial state of a contract or utxo group
    #[arg(long, value_name = "FILE", value_parser = |file: &str| read_genesis(file.as_ref()))]
    genesis: Option<String>,
    /// Generation of the group; increase it to reuse the id of a removed group
    #[arg(long, default_value_t = 1)]
    generation: u64,
    /// Let clients use the group without logging in even when authentication is enabled, unless the
    /// group has its own users; in a cluster without a catalog, this is the default
    #[arg(long)]
    pub(super) public: bool,
    #[command(flatten)]
    writer: Writer,
}

pub(super) async fn run(args: &Args, output: Output) -> Result<(), Failure> {
    let replicas = args.replicas.map(usize::from);
    // So few members can only be meant for Raft.
    let only_raft = replicas.filter(|count| Protocol::choose(None, *count).is_err());
    let spec = GroupSpec {
        id: args.id.first,
        generation: Some(args.generation),
        service: Some(args.service.clone()),
        members: endpoints::items(&args.members),
        consensus_protocol: args
            .consensus_protocol
            .clone()
            .or_else(|| only_raft.map(|_| Protocol::Raft.name().to_owned())),
        genesis: args.genesis.clone().unwrap_or_default(),
        is_new: false,
    };
    // The nodes check it, too; but a slip should not cost a request to each of them.
    let any = replicas.map(|count| Vec::from_iter(1..=count as u32));
    let members = any.as_deref().unwrap_or(&spec.members);
    for id in [args.id.first, args.id.last] {
        GroupDraft { id, members, ..GroupDraft::from(&spec) }.check().map_err(refuse)?;
    }
    let nodes = Nodes::reach(&args.writer, &spec.members).await?;
    let (catalog, members) = (nodes.catalog(args.id).await, pick(&nodes.known, &spec.members)?);
    check_keys(&nodes.admin, &members, &spec).await?;
    if catalog.is_some() || replicas.is_some() || args.id.single().is_none() {
        let nodes = if catalog.is_some() { nodes } else { nodes.with_groups().await };
        return place::run(&nodes, catalog.as_ref(), args, &spec, output).await;
    }
    // There is nothing to plan or record, and each member says for itself why it refuses.
    let is_nowhere = refuse_if_elsewhere(&nodes, &members, spec.id, output).await?;
    // If a pbft group has moved to silent nodes, enough founders remember that to refuse.
    let is_new = (is_nowhere || !is_raft(&spec)) && is_new(&nodes.admin, &members, spec.id).await;
    let outcomes = add(&nodes.admin, &members, &GroupSpec { is_new, ..spec.clone() }).await;
    report(output, &spec, outcomes)
}

/// Prints each member's outcome, and then the protocol.
pub(super) fn report(
    output: Output,
    spec: &GroupSpec,
    outcomes: Vec<Outcome>,
) -> Result<(), Failure> {
    finish(output, &format!("group {}", spec.id), outcomes)?;
    let protocol = if is_raft(spec) { Protocol::Raft } else { Protocol::Pbft };
    output.note(&format!("consensus protocol: {protocol}"))
}

pub(super) fn is_raft(spec: &GroupSpec) -> bool {
    spec.consensus_protocol.as_deref().and_then(Protocol::parse) == Some(Protocol::Raft)
}

/// Adds a group on each of its members.
pub(crate) async fn add(
    admin: &Admin,
    members: &[(u32, HostPort)],
    spec: &GroupSpec,
) -> Vec<Outcome> {
    let mut outcomes = Vec::new();
    for &(node, ref endpoint) in members {
        outcomes.push(match admin.post::<GroupChanged>(endpoint, "/v1/groups", spec).await {
            Ok(_) if waits(admin, endpoint, spec.id).await => Outcome::done(node, WAITS),
            Ok(_) => Outcome::done(node, "added"),
            Err(error) if is_there(admin, endpoint, spec, &error).await => {
                Outcome::done(node, "was there already")
            }
            Err(error) if has_left(admin, endpoint, spec.id, &error).await => {
                Outcome::failed(node, &error).saying(format!(
                    "node {node} has left group {id} but still stores its old replica; `roadstead \
                     group remove {id} --only-on {node} --yes` deletes the replica",
                    id = spec.id
                ))
            }
            Err(error) => Outcome::failed(node, &error),
        });
    }
    outcomes
}

const WAITS: &str = "added; this node lost data earlier and may have hosted the group, so it first recovers from the other members; `roadstead status` shows which members it is waiting for";

/// Whether a member that was just added takes no part yet.
async fn waits(admin: &Admin, endpoint: &HostPort, id: i64) -> bool {
    let status = admin.get::<GroupStatus>(endpoint, &format!("/v1/groups/{id}")).await;
    status.is_ok_and(|status| status.state == GroupState::Recovering)
}

/// A group may have moved to other nodes than a client's endpoints. Its id is not free then.
/// Returns whether all other nodes have said that they do not have it.
async fn refuse_if_elsewhere(
    Nodes { admin, known, statuses, .. }: &Nodes,
    members: &[(u32, HostPort)],
    id: i64,
    output: Output,
) -> Result<bool, Failure> {
    // An endpoint that has lost its disk may know only some of the nodes.
    let peers = statuses.values().flat_map(|it| &it.peers);
    let peers = peers.filter_map(|it| Some((it.id, it.addr.parse().ok()?)));
    let mut nodes = std::collections::BTreeMap::from_iter(peers.chain(known.clone()));
    nodes.retain(|_, address| members.iter().all(|(_, member)| member != address));
    let copies = ask_each::<GroupStatus>(admin, &nodes, &format!("/v1/groups/{id}")).await;
    let Some(node) = copies.said.keys().next() else {
        output.warn_of_silent(
            &copies.silent,
            &format!("cannot check whether group {id} already exists there"),
        );
        return Ok(copies.silent.is_empty());
    };
    Err(Failure::refused(format!("group {id} exists on node {node}; choose another id")))
}

/// Whether all members say that they do not have the group. Then none of them has anything to ask
/// the others for, whatever its folder has forgotten.
async fn is_new(admin: &Admin, members: &[(u32, HostPort)], id: i64) -> bool {
    for (_, endpoint) in members {
        if !lacks(admin, endpoint, id).await {
            return false;
        }
    }
    true
}

/// The configuration's words with the option in place of the line.
pub(crate) fn refuse(invalid: Invalid) -> Failure {
    Failure::Usage(match invalid.problem {
        Problem::Protocol { asked, because } => {
            format!(
                "consensus_protocol: {asked}, but {because}; for Raft (it tolerates crashed \
                 members, not Byzantine ones) add --consensus-protocol raft"
            )
        }
        _ => invalid.to_string(),
    })
}

/// Whether the member refused only because an earlier, partly done command had added the very same
/// group.
async fn is_there(
    admin: &Admin,
    endpoint: &HostPort,
    spec: &GroupSpec,
    error: &AdminError,
) -> bool {
    if error.code() != Some(ErrorCode::AlreadyRegistered) {
        return false;
    }
    let path = format!("/v1/groups/{}", spec.id);
    admin.get::<GroupStatus>(endpoint, &path).await.is_ok_and(|group| same(&group, spec))
}

/// Whether the id is taken by the copy of a former member, which a node does not show.
async fn has_left(admin: &Admin, endpoint: &HostPort, id: i64, error: &AdminError) -> bool {
    error.code() == Some(ErrorCode::AlreadyRegistered) && lacks(admin, endpoint, id).await
}

/// Whether a node says that it does not have a group.
pub(super) async fn lacks(admin: &Admin, endpoint: &HostPort, id: i64) -> bool {
    let answer = admin.get::<GroupStatus>(endpoint, &format!("/v1/groups/{id}")).await;
    answer.err().and_then(|error| error.code()) == Some(ErrorCode::NoSuchGroup)
}

pub(crate) fn same(group: &GroupStatus, spec: &GroupSpec) -> bool {
    let mut members = spec.members.clone();
    members.sort_unstable();
    let protocol = spec.consensus_protocol.as_deref().unwrap_or(Protocol::Pbft.name());
    group.members == members
        && Some(group.generation) == spec.generation
        && Some(&group.service) == spec.service.as_ref()
        && group.consensus_protocol.eq_ignore_ascii_case(protocol)
}

#[cfg(test)]
mod tests {
    use super::{GroupSpec, same};
    use crate::cluster::tests::group;
    use roadstead_base::api_types::Role;

    #[test]
    fn a_group_that_is_there_counts_as_added_only_if_it_is_the_same() {
        let there = group(9, Role::Follower, None, 1, 1);
        let spec = GroupSpec {
            id: 9,
            genesis: String::new(),
            generation: Some(1),
            service: Some("kv".to_owned()),
            members: vec![3, 1, 2],
            consensus_protocol: Some("Raft".to_owned()),
            is_new: false,
        };
        assert!(same(&there, &spec));
        assert!(!same(&there, &GroupSpec { generation: Some(2), ..spec.clone() }));
        assert!(!same(&there, &GroupSpec { members: vec![1, 2], ..spec.clone() }));
        assert!(!same(&there, &GroupSpec { service: Some("ledger".to_owned()), ..spec }));
    }
}
