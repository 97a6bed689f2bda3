//! Reads the `[[group]]` tables, and checks them against the peers and their keys.

use crate::{
    genesis,
    group::{GroupConfig, GroupDraft, Protocol},
    keys,
    schema::{NODE_MAX, keys_of, node_id},
};
use roadstead_base::{
    keys::Keyring,
    settings::{ConfigError, HostPort, Invalid, Problem, section::Section},
};
use roadstead_spec::NodeId;
use std::collections::BTreeMap;

pub(super) fn read_groups(
    top: &Section<'_>,
    node: NodeId,
    peers: &BTreeMap<NodeId, HostPort>,
    keys: Option<&Keyring>,
) -> Result<Vec<GroupConfig>, ConfigError> {
    let mut groups: BTreeMap<_, GroupConfig> = BTreeMap::new();
    for mut section in top.tables("group", &keys_of("group"))? {
        let id = section.integer("id", 0, NODE_MAX)?;
        let id = section.required("id", 1, id)?;
        section.relabel(format!("group {id}: "));
        let members = section.integers("members", 1, NODE_MAX)?;
        let members = section.required("members", format!("[{node}, 2, 3]"), members)?;
        let members: Vec<u32> = members.into_iter().map(|member| node_id(member).0).collect();
        let genesis = genesis::of_group(&section)?;
        let draft = GroupDraft {
            id: i64::try_from(id).unwrap_or(i64::MAX),
            generation: section.integer("generation", 1, i64::MAX as u64)?,
            service: section.parsed(
                "service",
                &roadstead_services::allowed(),
                roadstead_services::known,
            )?,
            protocol: section.string("consensus_protocol", Protocol::ALLOWED)?.map(str::trim),
            members: &members,
            genesis: &genesis,
        };
        let group = draft.check().and_then(|group| {
            group.check_on(node, |member| peers.contains_key(&member)).map(|()| group)
        });
        let group = group.map_err(|Invalid { key, problem }| section.refuse(&key, problem))?;
        if let Some(because) = keys::missing(&group, keys) {
            let asked = Protocol::asked(draft.protocol);
            let problem = Problem::Protocol { asked, because };
            return Err(section.refuse("consensus_protocol", problem));
        }
        let value = format!("group {id}");
        if groups.insert(group.id, group).is_some() {
            return Err(section.refuse("id", Problem::Duplicate { value }));
        }
    }
    Ok(groups.into_values().collect())
}
