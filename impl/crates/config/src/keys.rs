//! The nodes' signing keys: `key` at the top of the file, and in each `[[peer]]`.

use crate::{
    group::{GroupConfig, Protocol},
    schema::File,
    values::{path, unusable},
};
use roadstead_base::{
    keys::{Keyring, PublicKey, SecretKey},
    settings::{ClusterId, Invalid},
};
use roadstead_spec::NodeId;
use std::{collections::BTreeMap, path::Path, sync::Arc};

/// This node's secret, with the keys that the file lists. `None` if it has none: then there can be
/// no pbft group.
pub(super) fn read(
    top: &File,
    folder: &Path,
    (cluster, node): (ClusterId, NodeId),
    mut nodes: BTreeMap<NodeId, PublicKey>,
) -> Result<Option<Arc<Keyring>>, Invalid> {
    let Some(file) = path("key", &top.key, folder)? else { return Ok(None) };
    let own = SecretKey::load(&file).map_err(|error| unusable("key", error))?;
    let public = own.public();
    if let Some(listed) = nodes.insert(node, public).filter(|listed| *listed != public) {
        let why = format!(
            "{} contains the private key for {public}, but the [[peer]] of this node lists \
             {listed}; set `key = \"{public}\"` there, in the configuration files of all nodes",
            file.display()
        );
        return Err(unusable("key", why));
    }
    let twice = nodes.iter().find_map(|(one, key)| {
        let other = nodes.iter().find(|(other, of)| *other > one && *of == key)?;
        Some((*one, *other.0))
    });
    if let Some((one, other)) = twice {
        let why = format!(
            "nodes {one} and {other} have the same key, so one could impersonate the other; \
             generate a new key for one of them with `roadstead keys new`"
        );
        return Err(unusable("key", why));
    }
    Ok(Some(Arc::new(Keyring::new(cluster.0, own, nodes))))
}

/// Why members of a pbft group could not sign; `None` if they can, or need not.
pub(super) fn missing(group: &GroupConfig, keys: Option<&Keyring>) -> Option<String> {
    if group.protocol != Protocol::Pbft {
        return None;
    }
    let Some(keys) = keys else {
        return Some(
            "this node has no key for signing (create one with `roadstead keys new n1.key`, then \
             set `key = \"n1.key\"` at the top of the configuration file)"
                .to_owned(),
        );
    };
    let lacks = group.members.iter().find(|member| !keys.nodes.contains_key(member))?;
    Some(format!(
        "member {lacks} has no key configured (run `roadstead keys show` on that node's key file, \
         and add the printed line to its [[peer]])"
    ))
}
