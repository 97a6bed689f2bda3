//! Checks the groups that a node is to host, against its options and its data folder, and prepares
//! what they are opened with.

use crate::options::{GroupError, GroupOptions, NodeOptions, StartError, first_incarnation};
use roadstead_applier::StateEpoch;
use roadstead_base::state_machine::{Genesis, StateMachine};
use roadstead_config::{HeaderPolicy, Protocol, genesis_sha256};
use roadstead_shard::OpenGroup;
use roadstead_spec::{
    GroupId, NodeId,
    opening::Identity,
    pbft,
    raft::{self, HardState},
};
use roadstead_store as store;
use roadstead_store::{
    Change, GroupRecord, LogSize, NewGroup, OpenedGroup, Recovered, Registry, registry::FIRST_EPOCH,
};

/// Compares the options with what the data folder records; a difference is an error, never a silent
/// choice. Returns the groups that are not here yet.
pub(super) fn plan_groups(
    options: &NodeOptions,
    catalog: Option<GroupOptions>,
    registry: &mut Registry,
) -> Result<Vec<(GroupRecord, Change)>, StartError> {
    let mut planned = Vec::new();
    // It may have moved, or been restored as another generation.
    let catalog = catalog.filter(|it| {
        registry.group(it.group).is_none()
            && !registry.is_removed(it.group, it.incarnation(options.cluster))
    });
    for group in options.groups.iter().chain(&catalog) {
        // Also after this node has left the group and joined again, or has recovered it.
        if registry.group(group.group).is_some_and(|record| compare(group, record).is_ok()) {
            continue;
        }
        if registry.has_left(group.group, group.incarnation(options.cluster)) {
            roadstead_base::group_info!(
                group = %group.group,
                "this node is no longer a member of the group; you can delete the group's \
                 [[group]] section from this node's configuration"
            );
            continue;
        }
        if registry.is_removed(group.group, group.incarnation(options.cluster)) {
            roadstead_base::group_warn!(
                group = %group.group, generation = group.generation,
                "this group was permanently removed from this node, but the configuration still \
                 lists it; delete its [[group]] section from the configuration of every member, or \
                 increase its `generation` there to create a new group with this id"
            );
            continue;
        }
        if let Some(record) = registry.group(group.group) {
            compare(group, record)?;
            continue;
        }
        if let Some(mut machine) = options.services.make(&group.service) {
            group.check_genesis(options.cluster, &mut *machine)?;
        }
        if registry.has_census() || !registry.boots().may_have_held(store::Protocol::Raft) {
            group.check_new_genesis()?;
        }
        planned.push(plan_group(options, registry, group)?);
    }
    Ok(planned)
}

/// Plans a group that is not here yet.
pub(crate) fn plan_group(
    options: &NodeOptions,
    registry: &mut Registry,
    group: &GroupOptions,
) -> Result<(GroupRecord, Change), GroupError> {
    check_members(options, group)?;
    // Whoever adds a group again sees in its status whether all else is the same.
    if let Some(other) = registry.group(group.group).filter(|it| it.genesis != group.genesis) {
        compare(group, other)?;
    }
    if may_meet_an_older_incarnation(group) && options.header == HeaderPolicy::Legacy {
        return Err(GroupError::PeerIsLegacy {
            group: group.group,
            who: "set `header = \"auto\"` on this node".into(),
        });
    }
    if let Err(error) = group.check_new_genesis() {
        tracing::warn!(%error, "the genesis lists an account more than once; only one balance is used");
    }
    let limit = options.limits.max_groups;
    if registry.groups().len() >= limit {
        return Err(GroupError::TooMany { group: group.group, limit });
    }
    let planned = registry.plan_create(new_group(group, options.cluster));
    let (record, change) =
        planned.map_err(|reason| GroupError::Registry { group: group.group, reason })?;
    Ok((record, if group.is_new { change.of_new_group() } else { change }))
}

pub(crate) fn new_group(group: &GroupOptions, cluster: u128) -> NewGroup {
    NewGroup {
        group: group.group,
        generation: group.generation,
        incarnation: group.incarnation(cluster),
        service: group.service.clone(),
        protocol: match group.protocol {
            Protocol::Raft => store::Protocol::Raft,
            Protocol::Pbft => store::Protocol::Pbft,
        },
        members: sorted(&group.members),
        genesis: group.genesis.clone(),
    }
}

/// Whether a peer that speaks version 0, which carries no incarnation, could take this group for
/// one of its earlier incarnations.
pub(crate) fn may_meet_an_older_incarnation(group: &GroupOptions) -> bool {
    group.group == GroupId::DEFAULT && group.generation > 1
}

fn sorted(members: &[NodeId]) -> Vec<NodeId> {
    let mut members = members.to_vec();
    members.sort_unstable();
    members
}

pub(crate) fn check_member_list(group: &GroupOptions) -> Result<(), GroupError> {
    let checked = raft::Params::new(&group.members, raft::Limits::default()).map(drop);
    checked.map_err(|bad| GroupError::Members { group: group.group, reason: bad.to_string() })
}

pub(crate) fn check_members(options: &NodeOptions, group: &GroupOptions) -> Result<(), GroupError> {
    let refuse = |reason: String| Err(GroupError::Members { group: group.group, reason });
    check_member_list(group)?;
    if group.protocol == Protocol::Pbft {
        check_signers(options, group)?;
    }
    if !group.members.contains(&options.node) {
        return refuse(format!(
            "this node ({}) is not among the members; create the group only on its initial \
             members (in a program, `Launcher::open_group` also works on nodes that join later)",
            options.node
        ));
    }
    match group
        .members
        .iter()
        .find(|member| **member != options.node && !options.peers.contains_key(member))
    {
        Some(member) => refuse(format!(
            "member {member} has no address; add a [[peer]] with id = {member}, or an entry \
                 in `NodeOptions::peers`"
        )),
        None => Ok(()),
    }
}

/// Members of a pbft group sign what they say.
pub(crate) fn check_signers(options: &NodeOptions, group: &GroupOptions) -> Result<(), GroupError> {
    let refuse = |reason: String| Err(GroupError::Members { group: group.group, reason });
    if let Err(bad) = pbft::Params::new(&group.members, pbft::Limits::default()) {
        return refuse(bad.to_string());
    }
    if options.header == HeaderPolicy::Legacy {
        return refuse(
            "the legacy header does not support PBFT; set `header = \"auto\"` \
             (`NodeOptions::header`) on this node"
                .into(),
        );
    }
    let has_key = |member: &&NodeId| {
        options.keys.as_ref().is_some_and(|keys| keys.nodes.contains_key(member))
    };
    match group.members.iter().find(|member| !has_key(member)) {
        Some(member) => refuse(format!(
            "member {member} has no key configured on this node, but PBFT members must sign their \
             messages; see `roadstead keys --help`, or set `NodeOptions::keys`"
        )),
        None => Ok(()),
    }
}

pub(crate) fn compare(group: &GroupOptions, record: &GroupRecord) -> Result<(), GroupError> {
    let members = |members: &[NodeId]| {
        format!("{:?}", members.iter().map(|member| member.0).collect::<Vec<_>>())
    };
    let hash = |genesis: &str| format!("{:?}", genesis_sha256(genesis));
    let pairs = [
        ("generation", group.generation.to_string(), record.generation.to_string()),
        ("service", format!("{:?}", group.service), format!("{:?}", record.service)),
        (
            "consensus_protocol",
            format!("{:?}", group.protocol.name()),
            format!("{:?}", record.protocol.name()),
        ),
        ("members", members(&sorted(&group.members)), members(&record.members)),
        ("genesis_sha256", hash(&group.genesis), hash(&record.genesis)),
    ];
    match pairs.into_iter().find(|(_, found, recorded)| found != recorded) {
        Some((key, found, recorded)) => {
            Err(GroupError::Differs { group: group.group, key, found, recorded })
        }
        None => Ok(()),
    }
}

/// What a group is opened with; a group without a state machine starts as failed and says so.
pub(crate) fn opening(
    options: &NodeOptions,
    group: OpenedGroup,
    machine: Option<Box<dyn StateMachine>>,
) -> OpenGroup {
    let OpenedGroup { record, state_epoch, log, size } = group;
    let machine = machine
        .or_else(|| options.services.make_for(record.group, &record.service))
        .ok_or_else(|| options.services.unknown(record.group, &record.service).to_string());
    let incarnation = first_incarnation(options, &record);
    let genesis = Genesis { incarnation, text: &record.genesis };
    let machine = machine.and_then(|mut machine| machine.genesis(&genesis).map(|()| machine));
    OpenGroup { record, recovered: log, size, epoch: StateEpoch(state_epoch), machine }
}

/// What a group that was just created is opened with. `forgot`: the folder may have held it before.
pub(crate) fn fresh(record: GroupRecord, forgot: bool) -> OpenedGroup {
    let hard = if forgot { HardState::default().forgotten() } else { HardState::default() };
    empty(record, hard)
}

/// A group without entries.
pub(crate) fn empty(record: GroupRecord, hard: HardState) -> OpenedGroup {
    let log = Recovered {
        configs: Default::default(),
        history: Default::default(),
        hard,
        base: Default::default(),
        runs: Vec::new(),
        last: Default::default(),
        kept: Default::default(),
    };
    OpenedGroup { record, state_epoch: FIRST_EPOCH, log: Ok(log), size: LogSize::default() }
}

pub(crate) fn identity(options: &NodeOptions, record: &GroupRecord) -> Identity {
    let first = first_incarnation(options, record);
    Identity::new(first, record.service.clone(), record.protocol == store::Protocol::Pbft)
}
