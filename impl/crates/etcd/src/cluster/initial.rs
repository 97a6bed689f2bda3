//! What `--initial-cluster` adds to the member list, until the group's log says otherwise.

use roadstead_node::NodeOptions;

/// Empty unless the node was started with etcd's flags.
#[derive(Clone, Debug, Default)]
pub(super) struct InitialCluster {
    /// Names and peer URLs. A name may have several.
    urls: Vec<(String, String)>,
    founders: Vec<u32>,
}

impl InitialCluster {
    pub(super) fn new(options: &NodeOptions) -> Self {
        let founders = options.groups.first().into_iter().flat_map(|group| &group.members);
        Self {
            urls: options.etcd.initial_cluster.clone(),
            founders: founders.map(|id| id.0).collect(),
        }
    }

    /// The name of a founder. A member that is added at its address has none until it starts, which
    /// is how installers recognize it.
    pub(super) fn founder_name(&self, id: u32, address: &str) -> Option<&String> {
        self.name_at(address).filter(|_| self.founders.contains(&id))
    }

    /// All peer URLs of the member at an address, sorted as in etcd.
    pub(super) fn peer_urls(&self, address: &str) -> Vec<String> {
        let name = self.name_at(address);
        let named = self.urls.iter().filter(|(it, _)| Some(it) == name);
        let mut urls = Vec::from_iter(named.map(|(_, url)| url.clone()));
        urls.sort_unstable();
        urls
    }

    fn name_at(&self, address: &str) -> Option<&String> {
        self.urls.iter().find(|(_, url)| has_address(url, address)).map(|(name, _)| name)
    }
}

/// Whether a URL names this `HOST:PORT`.
pub(super) fn has_address(url: &str, address: &str) -> bool {
    url.split_once("://").is_some_and(|(_, rest)| rest.trim_end_matches('/') == address)
}
