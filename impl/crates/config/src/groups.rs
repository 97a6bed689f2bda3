//! Reads the `[[group]]` tables, and checks them against the peers and their keys.

use crate::{
    genesis,
    group::{GroupConfig, GroupDraft, Protocol},
    keys,
    schema::{File, Group},
    values::{conflict, required, within, word},
};
use roadstead_base::{
    keys::Keyring,
    settings::{HostPort, Invalid, Problem},
};
use roadstead_services as services;
use roadstead_spec::{
    NodeId,
    priority::{DEFAULT, Priorities},
};
use std::{collections::BTreeMap, path::Path};

pub(super) fn read_groups(
    file: &File,
    folder: &Path,
    node: NodeId,
    peers: &BTreeMap<NodeId, HostPort>,
    keys: Option<&Keyring>,
) -> Result<(Vec<GroupConfig>, Priorities), Invalid> {
    let mut groups = BTreeMap::new();
    let priority = file.priority.0.map_or(DEFAULT, |it| it as u8);
    let mut priorities = Priorities { node: priority, ..Priorities::default() };
    let mut add = |table: &Group| {
        let id = required("id", 1, table.id.0)?;
        let members = required("members", format!("[{node}, 2, 3]"), table.members.as_ref())?;
        let draft = GroupDraft {
            id: id as i64,
            generation: table.generation.0,
            service: word("service", &table.service, &services::allowed(), services::known)?,
            protocol: table.consensus_protocol.as_deref().map(str::trim),
            members: &Vec::from_iter(members.iter().filter_map(|it| Some(it.0? as u32))),
            genesis: &genesis::of_group(table, folder)?,
        };
        let group = draft.check()?;
        group.check_on(node, |member| peers.contains_key(&member))?;
        if let Some(because) = keys::missing(&group, keys) {
            let asked = Protocol::asked(draft.protocol);
            return Err(Invalid::new("consensus_protocol", Problem::Protocol { asked, because }));
        }
        if let Some(priority) = table.priority.0 {
            if group.protocol == Protocol::Pbft {
                return Err(conflict("priority", priority, "only raft groups have priorities"));
            }
            priorities.set(Some(group.id), priority as u8);
        }
        if groups.insert(group.id, group).is_some() {
            return Err(Invalid::new("id", Problem::Duplicate { value: format!("group {id}") }));
        }
        Ok(())
    };
    for (place, table) in file.group.iter().enumerate() {
        add(table).map_err(within("group", place))?;
    }
    Ok((groups.into_values().collect(), priorities))
}
