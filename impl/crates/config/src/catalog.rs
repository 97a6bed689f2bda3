//! `[catalog]`: who founds the cluster's catalog, and when a dead node's replicas are rebuilt.

use crate::{
    group::GroupConfig,
    header::HeaderPolicy,
    schema::File,
    values::{conflict, node_id, word},
};
use roadstead_base::{
    input,
    settings::{HostPort, Invalid},
};
use roadstead_spec::{GroupId, NodeId};
use std::{collections::BTreeMap, time::Duration};

const VOTERS: [usize; 3] = [1, 3, 5];
/// The group that founders create.
const GROUP: i32 = i32::MAX - 1;
const REPLACE_AFTER_SECONDS_MAX: u64 = 10 * 366 * 86_400;

/// A node's settings for the catalog.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct CatalogOptions {
    /// The nodes that create the catalog at their first start; the same on all nodes. Empty if the
    /// cluster adopts one.
    pub founders: Vec<NodeId>,
    /// If set, the cluster is closed. The certificates with these common names are its first
    /// administrators. Once the catalog has recorded them, only its own list counts.
    pub operators: Option<Vec<String>>,
    /// How long a node must be down before its replicas are rebuilt elsewhere.
    pub replace_after: Duration,
    /// The cluster had a catalog when this node joined it.
    pub exists: bool,
    /// Set by the server, whose cluster adopts a catalog by itself if it has none.
    #[doc(hidden)]
    pub adopts: bool,
    /// Set by `roadstead etcd`, whose users manage only this group's members. The catalog gets the
    /// same voters, and needs no operator.
    #[doc(hidden)]
    pub follows: Option<GroupId>,
}

impl Default for CatalogOptions {
    fn default() -> Self {
        Self {
            founders: Vec::new(),
            operators: None,
            replace_after: Duration::from_secs(600),
            exists: false,
            adopts: false,
            follows: None,
        }
    }
}

impl CatalogOptions {
    /// The table for a new cluster of nodes 1 to `nodes`.
    pub fn table_for(nodes: usize) -> String {
        let count = VOTERS.into_iter().rfind(|it| *it <= nodes).unwrap_or(1);
        format!("\n[catalog]\nfounders = {:?}\n", Vec::from_iter(1..=count))
    }

    pub(super) fn read(
        file: &File,
        node: NodeId,
        peers: &BTreeMap<NodeId, HostPort>,
        groups: &[GroupConfig],
    ) -> Result<Self, Invalid> {
        let (table, mut options) = (&file.catalog, Self::default());
        let allowed = "a duration from one second to ten years, such as \"10m\"";
        let replace_after = word("catalog.replace_after", &table.replace_after, allowed, |text| {
            input::duration(text, Duration::from_secs(1))
                .filter(|it| (1..=REPLACE_AFTER_SECONDS_MAX).contains(&it.as_secs()))
        })?;
        options.replace_after = replace_after.unwrap_or(options.replace_after);
        options.operators.clone_from(&table.operators);

        let mut ids = Vec::from_iter(table.founders.iter().filter_map(|it| it.0));
        ids.sort_unstable();
        options.founders = ids.iter().copied().map(node_id).collect();
        let is_unknown = |it: &&NodeId| **it != node && !peers.contains_key(it);
        let rule = if ids.is_empty() {
            return Ok(options);
        } else if !VOTERS.contains(&ids.len()) || ids.windows(2).any(|it| it[0] == it[1]) {
            "the catalog needs 1, 3 or 5 distinct founders (its initial member nodes)".to_owned()
        } else if let Some(id) =
            options.founders.iter().find(is_unknown).filter(|_| options.founders.contains(&node))
        {
            format!("node {id} has no address; add a [[peer]] with id = {id}")
        } else if file.header == HeaderPolicy::Legacy {
            "the legacy header does not support the cluster catalog; remove `founders` or `header`"
                .to_owned()
        } else if groups.iter().any(|it| it.id.get() == GROUP) {
            format!(
                "group id {GROUP} is reserved for the cluster catalog; give that [[group]] \
                 another id"
            )
        } else {
            return Ok(options);
        };
        Err(conflict("catalog.founders", format!("{ids:?}"), rule))
    }
}
