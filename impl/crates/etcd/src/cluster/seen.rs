//! Makes etcd's member list of what this node knows about its peers and one group.

use super::{
    dialled::Dialled,
    initial::{InitialCluster, has_address},
};
use crate::replicas::Standing;
use roadstead_api::types::{NodeStatus, PeerState};
use roadstead_base::{input, settings::HostPort};
use roadstead_kv::Published;
use roadstead_node::Remembered;
use roadstead_proto::etcdserverpb as pb;
use std::collections::BTreeMap;
use tonic::Status;

// Source: etcd's `rpctypes/error.go`.
const NOT_FOUND: &str = "etcdserver: member not found";

/// The cluster as this node sees it.
pub(super) struct Seen<'a> {
    pub(super) initial_cluster: &'a InitialCluster,
    pub(super) dialled: Option<&'a Dialled>,
    pub(super) node: NodeStatus,
    /// Without a default group every node counts as a member.
    pub(super) group: Option<Standing>,
    pub(super) remembered: Remembered,
    pub(super) own_address: String,
    pub(super) scheme: &'static str,
    /// Whether this client can dial an address that has a scheme.
    pub(super) takes_urls: bool,
    /// Where nodes were started with etcd's flags, and clients have addresses of their own.
    pub(super) published: Option<BTreeMap<u32, Published>>,
    /// Of members that were added or updated with several.
    pub(super) peer_urls: BTreeMap<u32, Vec<String>>,
    pub(super) header: Option<pb::ResponseHeader>,
}

impl Seen<'_> {
    fn addresses(&self) -> BTreeMap<u32, &str> {
        let peers = self.node.peers.iter().map(|peer| (peer.id, peer.addr.as_str()));
        peers.chain([(self.node.node, self.own_address.as_str())]).collect()
    }

    pub(super) fn node_at(&self, address: &HostPort) -> Option<u32> {
        let address = address.to_string();
        let own = (self.node.node, self.node.listen.as_str());
        // Of two the newer one counts: a node that replaces another may have its address.
        let all = self.addresses().into_iter().chain([own]);
        all.filter(|(_, it)| *it == address).map(|(id, _)| id).max()
    }

    pub(super) fn unused_id(&self) -> u32 {
        let Remembered { highest, taken, .. } = &self.remembered;
        let remembered = highest.iter().chain(taken).map(|id| id.0);
        self.addresses().into_keys().chain(self.ids()).chain(remembered).max().unwrap_or(0) + 1
    }

    pub(super) fn ids(&self) -> Vec<u32> {
        self.group
            .as_ref()
            .map_or_else(|| self.addresses().into_keys().collect(), Standing::everybody)
    }

    pub(super) fn find(&self, id: u64) -> Result<u32, Status> {
        self.ids()
            .into_iter()
            .find(|it| u64::from(*it) == id)
            .ok_or_else(|| Status::not_found(NOT_FOUND))
    }

    pub(super) fn runs(&self, id: u32) -> bool {
        id == self.node.node
            || self.node.peers.iter().any(|it| it.id == id && it.state == PeerState::Connected)
    }

    pub(super) fn has_started(&self, id: u32) -> bool {
        self.runs(id) || self.group.as_ref().is_none_or(|it| it.voters.contains(&id))
    }

    /// Whether a member other than `except` has one of these peer URLs.
    pub(super) fn lists_any(&self, urls: &[String], except: Option<u32>) -> bool {
        let others = self.ids().into_iter().filter(|id| Some(*id) != except);
        others.flat_map(|id| self.member(id).peer_ur_ls).any(|url| urls.contains(&url))
    }

    /// The peer URLs of a member, if it has several. A list without its address is out of date.
    fn several_urls(&self, id: u32, address: &str) -> Option<Vec<String>> {
        let initial = || self.initial_cluster.peer_urls(address);
        let urls = self.peer_urls.get(&id).cloned().unwrap_or_else(initial);
        (urls.len() > 1 && urls.iter().any(|url| has_address(url, address))).then_some(urls)
    }

    /// A member's client URL under a tenant's server name.
    fn url_under(&self, dialled: &Dialled, id: u32, url: Option<&String>) -> Option<String> {
        let addresses = self.addresses();
        // A node that listens on all addresses may have no URL, but only its port is needed.
        let (scheme, address) = match url {
            Some(url) => url.split_at(url.find("://")? + "://".len()),
            None if self.published.is_some() || !self.has_started(id) => return None,
            None => (self.scheme, *addresses.get(&id)?),
        };
        let published = self.published.iter().flatten().flat_map(|(_, it)| &it.client_urls);
        let nodes = addresses.values().copied().chain(published.map(String::as_str));
        Some(format!("{scheme}{}", dialled.address_of(address, nodes)?))
    }

    pub(super) fn members(&self) -> Vec<pb::Member> {
        self.ids().into_iter().map(|id| self.member(id)).collect()
    }

    /// Peers and clients share a port, so both lists name the same one. "All addresses of the
    /// machine" is none that others could use.
    pub(super) fn member(&self, id: u32) -> pb::Member {
        let is_any =
            |it: &str| it.parse::<std::net::SocketAddr>().is_ok_and(|it| it.ip().is_unspecified());
        let address = self.addresses().remove(&id).filter(|address| !is_any(address));
        let urls = |scheme| address.iter().map(|address| format!("{scheme}{address}")).collect();
        let Published { name, mut client_urls } = match &self.published {
            Some(all) => all.get(&id).cloned().unwrap_or_else(|| {
                let name = address.and_then(|it| self.initial_cluster.founder_name(id, it));
                Published { name: name.cloned().unwrap_or_default(), client_urls: Vec::new() }
            }),
            None if self.has_started(id) => {
                Published { name: format!("node-{id}"), client_urls: urls(self.scheme) }
            }
            None => Published::default(),
        };
        let several = address.and_then(|it| self.several_urls(id, it));
        let mut peer_urls = several.unwrap_or_else(|| urls(self.scheme));
        if let Some(dialled) = self.dialled {
            client_urls = Vec::from_iter(self.url_under(dialled, id, client_urls.first()));
            peer_urls.clone_from(&client_urls);
        }
        if !self.takes_urls {
            client_urls.iter_mut().for_each(|url| *url = input::url(url).0.to_owned());
        }
        pb::Member {
            id: id.into(),
            name,
            peer_ur_ls: peer_urls,
            client_ur_ls: client_urls,
            is_learner: self.group.as_ref().is_some_and(|group| group.learners.contains(&id)),
        }
    }
}
