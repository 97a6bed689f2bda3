//! etcd's gRPC service `Cluster`. It lists the members of the default group; a change applies to
//! all groups that keys are routed to, or to the one that the metadata names.

use super::{Etcd, asked::Asked, error};
use roadstead_base::{
    api_types::{GroupStatus, MembersChange, NodeStatus, PeerState},
    settings::HostPort,
};
use roadstead_proto::etcdserverpb::{self as pb, cluster_server};
use roadstead_spec::{GroupId, Index, NodeId};
use std::collections::BTreeMap;
use tonic::{Request, Response, Status, async_trait};

// Source: etcd's `rpctypes/error.go`.
const NOT_FOUND: &str = "etcdserver: member not found";
const BAD_URLS: &str = "etcdserver: given member URLs are invalid";
const URLS_EXIST: &str = "etcdserver: Peer URLs already exists";
const NOT_STARTED: &str = "etcdserver: re-configuration failed due to not enough started members";
const NO_LEARNER: &str = "etcdserver: can only promote a learner member";
const NOT_IN_SYNC: &str =
    "etcdserver: can only promote a learner member which is in sync with leader";

type Answer<T> = Result<Response<T>, Status>;

#[async_trait]
impl cluster_server::Cluster for Etcd {
    async fn member_list(
        &self,
        request: Request<pb::MemberListRequest>,
    ) -> Answer<pb::MemberListResponse> {
        self.is_user(&Asked::of(&request, &self.0.policy)?).await?;
        let seen = self.look(&request).await?;
        Ok(Response::new(pb::MemberListResponse { members: seen.members(), header: seen.header }))
    }

    /// The member is the node with this address. If there is none, it gets the next free id.
    async fn member_add(
        &self,
        request: Request<pb::MemberAddRequest>,
    ) -> Answer<pb::MemberAddResponse> {
        let (asked, seen) = self.look_to_change(&request).await?;
        let address = address_of(&request.get_ref().peer_ur_ls)?;
        let known = seen.node_at(&address);
        if known.is_some_and(|id| seen.ids().contains(&id)) {
            return Err(Status::failed_precondition(URLS_EXIST));
        }
        let remembered = self.0.handle.highest_node().await.map(|id| id.0);
        let highest = seen.addresses().into_keys().chain(seen.ids()).chain(remembered).max();
        let id = known.unwrap_or(highest.unwrap_or(0) + 1);
        if known.is_none() {
            self.set_address(id, address).await?;
        }
        let is_learner = request.get_ref().is_learner;
        self.change_members(&asked, |it| {
            if is_learner { it.with_learner(id) } else { it.with_voter(id) }
        })
        .await?;
        let seen = self.look(&request).await?;
        let (member, members) = (Some(seen.member(id)), seen.members());
        Ok(Response::new(pb::MemberAddResponse { header: seen.header, member, members }))
    }

    async fn member_remove(
        &self,
        request: Request<pb::MemberRemoveRequest>,
    ) -> Answer<pb::MemberRemoveResponse> {
        let (asked, seen) = self.look_to_change(&request).await?;
        let id = seen.find(request.get_ref().id)?;
        // It would keep its vote until the other one has caught up, and the caller would switch it
        // off.
        let waits = |it: &GroupStatus| {
            it.everybody().iter().any(|id| !it.members.contains(id) && !it.is_learner(*id))
        };
        if seen.group.as_ref().is_some_and(|it| it.members.contains(&id) && waits(it)) {
            return Err(Status::failed_precondition(NOT_STARTED));
        }
        self.change_members(&asked, |it| it.without(id)).await?;
        // This node may be the one that was removed, so it does not look again.
        let members = seen.members().into_iter().filter(|it| it.id != u64::from(id)).collect();
        Ok(Response::new(pb::MemberRemoveResponse { header: seen.header, members }))
    }

    async fn member_update(
        &self,
        request: Request<pb::MemberUpdateRequest>,
    ) -> Answer<pb::MemberUpdateResponse> {
        let (_, seen) = self.look_to_change(&request).await?;
        let id = seen.find(request.get_ref().id)?;
        let address = address_of(&request.get_ref().peer_ur_ls)?;
        if seen.node_at(&address).is_some_and(|other| other != id) {
            return Err(Status::failed_precondition(URLS_EXIST));
        }
        self.set_address(id, address).await?;
        let seen = self.look(&request).await?;
        Ok(Response::new(pb::MemberUpdateResponse { members: seen.members(), header: seen.header }))
    }

    /// A learner that runs but lags is promoted as soon as it has caught up.
    async fn member_promote(
        &self,
        request: Request<pb::MemberPromoteRequest>,
    ) -> Answer<pb::MemberPromoteResponse> {
        let (asked, seen) = self.look_to_change(&request).await?;
        let id = seen.find(request.get_ref().id)?;
        if !seen.member(id).is_learner {
            return Err(Status::failed_precondition(NO_LEARNER));
        }
        if !seen.has_started(id) {
            return Err(Status::failed_precondition(NOT_IN_SYNC));
        }
        self.change_members(&asked, |it| it.with_voter(id)).await?;
        let seen = self.look(&request).await?;
        Ok(Response::new(pb::MemberPromoteResponse {
            members: seen.members(),
            header: seen.header,
        }))
    }
}

impl Etcd {
    async fn look<T: Sync>(&self, request: &Request<T>) -> Result<Seen, Status> {
        let group = match self.0.group_without_keys(&Asked::of(request, &self.0.policy)?) {
            Ok(group) => Some(self.0.status(group).await?),
            Err(_) => None,
        };
        // gRPC for Go, as in etcdctl, puts a member's address into the request's authority as it
        // got it, and HTTP/2 servers other than Go's refuse a scheme there.
        let agent = request.metadata().get("user-agent").and_then(|agent| agent.to_str().ok());
        let scheme = if self.0.has_tls { "https://" } else { "http://" };
        let is_go = agent.is_some_and(|it| it.contains("grpc-go/"));
        let of_group = |it: &GroupStatus| Some(self.0.answerer(GroupId::new(it.id)?, it.epoch));
        let from = group.as_ref().and_then(of_group);
        let header = from.unwrap_or_else(|| self.0.answerer_without_group()).header(0);
        let node = self.0.handle.status().await.ok_or_else(error::stopped)?;
        Ok(Seen { node, group, scheme, is_go, header })
    }

    /// A new node becomes a peer for all groups. So besides etcd's rule the admin API's holds.
    async fn look_to_change<T: Sync>(&self, request: &Request<T>) -> Result<(Asked, Seen), Status> {
        let asked = Asked::of(request, &self.0.policy)?;
        if !asked.share.as_ref().is_some_and(|share| share.is_admin) {
            return Err(Status::permission_denied(
                "roadstead: members are changed from the node's own machine, or with a client \
                 certificate",
            ));
        }
        self.is_root(&asked).await?;
        Ok((asked, self.look(request).await?))
    }

    /// The default group comes last: a change that was made in part can be asked for again.
    async fn change_members(
        &self,
        asked: &Asked,
        edit: impl Fn(MembersChange) -> MembersChange,
    ) -> Result<(), Status> {
        for group in self.0.groups_of(asked)?.into_iter().rev() {
            let now = self.0.status(group).await?.configuration.unwrap_or_default();
            let change = edit(now.unchanged());
            let changed =
                self.0.handle.change_members(group, Index(change.on), &change.goal()).await;
            changed.map_err(|why| error::of_change(&why))?;
        }
        Ok(())
    }

    async fn set_address(&self, id: u32, address: HostPort) -> Result<(), Status> {
        let is_set = self.0.handle.set_address(NodeId(id), Some(address)).await;
        is_set.then_some(()).ok_or_else(error::too_many_requests)
    }
}

/// A node has one port, so it has one URL.
fn address_of(urls: &[String]) -> Result<HostPort, Status> {
    let [url] = urls else { return Err(Status::invalid_argument(BAD_URLS)) };
    let address = url.strip_prefix("http://").or_else(|| url.strip_prefix("https://"));
    address.and_then(|it| it.parse().ok()).ok_or_else(|| Status::invalid_argument(BAD_URLS))
}

/// The cluster as this node sees it.
struct Seen {
    node: NodeStatus,
    /// Without a default group every node counts as a member.
    group: Option<GroupStatus>,
    scheme: &'static str,
    /// Whether the client's own URLs must come without the scheme.
    is_go: bool,
    header: Option<pb::ResponseHeader>,
}

impl Seen {
    fn addresses(&self) -> BTreeMap<u32, &str> {
        let peers = self.node.peers.iter().map(|peer| (peer.id, peer.addr.as_str()));
        peers.chain([(self.node.node, self.node.listen.as_str())]).collect()
    }

    fn node_at(&self, address: &HostPort) -> Option<u32> {
        self.addresses().into_iter().find(|(_, it)| *it == address.to_string()).map(|(id, _)| id)
    }

    fn ids(&self) -> Vec<u32> {
        self.group
            .as_ref()
            .map_or_else(|| self.addresses().into_keys().collect(), GroupStatus::everybody)
    }

    fn find(&self, id: u64) -> Result<u32, Status> {
        self.ids()
            .into_iter()
            .find(|it| u64::from(*it) == id)
            .ok_or_else(|| Status::not_found(NOT_FOUND))
    }

    fn has_started(&self, id: u32) -> bool {
        let is_connected =
            self.node.peers.iter().any(|it| it.id == id && it.state == PeerState::Connected);
        is_connected
            || id == self.node.node
            || self.group.as_ref().is_none_or(|it| it.members.contains(&id))
    }

    fn members(&self) -> Vec<pb::Member> {
        self.ids().into_iter().map(|id| self.member(id)).collect()
    }

    /// Peers and clients share a port, so both lists name the same one. A node that listens on all
    /// addresses of its machine knows none that others could use, so it names none.
    fn member(&self, id: u32) -> pb::Member {
        let is_any =
            |it: &str| it.parse::<std::net::SocketAddr>().is_ok_and(|it| it.ip().is_unspecified());
        let address = self.addresses().remove(&id).filter(|address| !is_any(address));
        let urls = |scheme| address.iter().map(|address| format!("{scheme}{address}")).collect();
        let (has_started, for_clients) =
            (self.has_started(id), if self.is_go { "" } else { self.scheme });
        pb::Member {
            id: id.into(),
            name: if has_started { format!("node-{id}") } else { String::new() },
            peer_ur_ls: urls(self.scheme),
            client_ur_ls: if has_started { urls(for_clients) } else { Vec::new() },
            is_learner: self.group.as_ref().is_some_and(|group| group.is_learner(id)),
        }
    }
}
