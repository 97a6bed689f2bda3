//! `roadstead group add`.

use super::{check_keys, place};
use crate::{
    endpoints::{self, Writer},
    failure::Failure,
    members::Nodes,
    nodes::pick,
    output::Output,
};
use roadstead_api::types::{GroupSpec, GroupStatus};
use roadstead_base::settings::{Invalid, Problem};
use roadstead_command::ids::Ids;
use roadstead_config::{GroupDraft, Protocol, read_genesis};

pub(super) const HELP: &str = "\
With --replicas, the members of each group are put into different zones, and on the nodes that have \
the fewest replicas.
The groups are created even if you interrupt the command.

Examples:
  roadstead group add 1..1000 --replicas 3
  roadstead group add 9 --members 1,2,3 --consensus-protocol raft
  roadstead group add 9 --members 1,2,3 --consensus-protocol raft --generation 2     (9 was \
  removed before)
  roadstead group add 10 --members 1,2,3,4 --service utxo --genesis coins.toml";

#[derive(clap::Args, Debug)]
#[command(group = clap::ArgGroup::new("placement").required(true).args(["members", "replicas"]))]
pub(crate) struct Args {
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
    /// Admit every client, unless the group has its own users. Without this, only administrators
    /// may use the group if the cluster is closed, or if it is a kv group beside a default group
    /// with authentication enabled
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
    check_keys(&nodes.admin, &pick(&nodes.known, &spec.members)?, &spec).await?;
    place::run(&nodes, args, &spec, output).await
}

pub(crate) fn is_raft(spec: &GroupSpec) -> bool {
    spec.consensus_protocol.as_deref().and_then(Protocol::parse) == Some(Protocol::Raft)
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
    use roadstead_api::types::Role;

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
