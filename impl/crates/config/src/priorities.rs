//! Reads `priority`, at the top of the file and in each `[[group]]`.

use crate::{
    group::{GroupConfig, Protocol},
    schema::{NODE_MAX, keys_of},
};
use roadstead_base::settings::{ConfigError, Problem, section::Section};
use roadstead_spec::priority::{DEFAULT, Priorities};

/// `groups` are those of the file, ascending.
pub(super) fn read(top: &Section<'_>, groups: &[GroupConfig]) -> Result<Priorities, ConfigError> {
    let mut priorities = Priorities { node: of(top)?.unwrap_or(DEFAULT), ..Priorities::default() };
    for mut section in top.tables("group", &keys_of("group"))? {
        let id = section.integer("id", 0, NODE_MAX)?.unwrap_or_default() as i32;
        section.relabel(format!("group {id}: "));
        let place = groups.binary_search_by_key(&id, |group| group.id.get());
        let (Some(priority), Ok(place)) = (of(&section)?, place) else { continue };
        if groups[place].protocol == Protocol::Pbft {
            let rule = "only raft groups have priorities".to_owned();
            let problem = Problem::Conflict { value: priority.to_string(), rule };
            return Err(section.refuse("priority", problem));
        }
        priorities.set(Some(groups[place].id), priority);
    }
    Ok(priorities)
}

fn of(section: &Section<'_>) -> Result<Option<u8>, ConfigError> {
    Ok(section.integer("priority", 0, u8::MAX.into())?.map(|priority| priority as u8))
}
