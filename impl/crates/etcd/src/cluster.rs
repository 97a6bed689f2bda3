//! etcd's gRPC service `Cluster`. It lists and changes the members of the default group, or of the
//! one that the metadata names.

use super::{
    Etcd, anywhere::SHORT_WAIT, asked::Asked, error, initial_cluster::has_address,
    replicas::Standing, tenant::Dialled,
};
use roadstead_base::{
    api_types::{GroupStatus, MembersChange, NodeStatus, PeerState},
    input,
    settings::HostPort,
};
use roadstead_config::Protocol;
use roadstead_kv::{NodeRequest, Published};
use roadstead_node::{GroupError, Remembered};
use roadstead_proto::etcdserverpb::{self as pb, cluster_server};
use roadstead_rt::time::{sleep, timeout};
use roadstead_shard::NotChanged;
use roadstead_spec::{GroupId, Index, NodeId, raft::Unchanged};
use std::{collections::BTreeMap, time::Duration};
use tonic::{Request, Response, Status, async_trait};

// Source: etcd's `rpctypes/error.go`.
const NOT_FOUND: &str = "etcdserver: member not found";
const BAD_URLS: &str = "etcdserver: given member URLs are invalid";
const URLS_EXIST: &str = "etcdserver: Peer URLs already exists";
const NOT_STARTED: &str = "etcdserver: re-configuration failed due to not enough started members";
const NO_LEARNER: &str = "etcdserver: can only promote a learner member";
const NOT_IN_SYNC: &str =
    "etcdserver: can only promote a learner member which is in sync with leader";

/// How long the answer to a removal or promotion waits for the steps that follow its commit.
const LEAVING_TIME: Duration = Duration::from_millis(500);
const LOOK_AGAIN: Duration = Duration::from_millis(5);

/// The first minor version of gRPC for Go that etcd's client uses without putting a whole URL into
/// the authority of a request. Source: `go.mod` and `Dial` of etcd 3.4.23, 3.4.28 and 3.5.1.
const GO_TAKES_URLS: u32 = 38;

type Answer<T> = Result<Response<T>, Status>;

#[async_trait]
impl cluster_server::Cluster for Etcd {
    async fn member_list(
        &self,
        request: Request<pb::MemberListRequest>,
    ) -> Answer<pb::MemberListResponse> {
        let asked = Asked::of(&request, &self.0.policy)?;
        self.is_user(&asked).await?;
        if request.get_ref().linearizable {
            self.catch_up(&asked).await;
        }
        let seen = self.look(&request).await?;
        Ok(Response::new(pb::MemberListResponse { members: seen.members(), header: seen.header }))
    }

    /// The member is the node with this address. If there is none, or that is gone, it gets an id
    /// that no node has had.
    async fn member_add(
        &self,
        request: Request<pb::MemberAddRequest>,
    ) -> Answer<pb::MemberAddResponse> {
        let (asked, seen) = self.look_to_change(&request).await?;
        let address = address_of(&request.get_ref().peer_ur_ls, self.0.has_unix_peers)?;
        let known = seen.node_at(&address);
        if known.is_some_and(|id| seen.ids().contains(&id))
            || seen.lists_any(&request.get_ref().peer_ur_ls, None)
        {
            return Err(Status::failed_precondition(URLS_EXIST));
        }
        let named = known.map_or("NODE".to_owned(), |id| id.to_string());
        self.needs_no_approvals(&asked, &format!("add {named}")).await?;
        let id = match known {
            Some(id) if !self.is_gone(&seen, id).await => id,
            gone => {
                // Otherwise all nodes would keep dialling it, and find its successor.
                if let Some(id) = gone {
                    self.set_address(id, None).await?;
                }
                let id = seen.unused_id();
                self.set_address(id, Some(address)).await?;
                id
            }
        };
        self.list_peer_urls(&request, id, &request.get_ref().peer_ur_ls).await?;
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
        self.needs_no_approvals(&asked, &format!("remove {id}")).await?;
        // It would keep its vote until the other one has caught up, and the caller would switch it
        // off.
        if seen.group.as_ref().is_some_and(|it| it.voters.contains(&id) && !it.joining.is_empty()) {
            return Err(Status::failed_precondition(NOT_STARTED));
        }
        self.change_members(&asked, |it| it.without(id)).await?;
        // The removal is committed, however long its last step takes.
        let _ = timeout(LEAVING_TIME, self.has_left(&asked, id)).await;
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
        let address = address_of(&request.get_ref().peer_ur_ls, self.0.has_unix_peers)?;
        if seen.node_at(&address).is_some_and(|other| other != id)
            || seen.lists_any(&request.get_ref().peer_ur_ls, Some(id))
        {
            return Err(Status::failed_precondition(URLS_EXIST));
        }
        self.set_address(id, Some(address)).await?;
        self.list_peer_urls(&request, id, &request.get_ref().peer_ur_ls).await?;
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
        // Callers check next that its status no longer says that it is a learner.
        let _ = timeout(LEAVING_TIME, self.has_vote(&asked, id)).await;
        let seen = self.look(&request).await?;
        Ok(Response::new(pb::MemberPromoteResponse {
            members: seen.members(),
            header: seen.header,
        }))
    }
}

impl Etcd {
    async fn look<T: Sync>(&self, request: &Request<T>) -> Result<Seen, Status> {
        let asked = &Asked::of(request, &self.0.policy)?;
        self.0.named_group(asked)?;
        let group = match self.0.group_of(asked) {
            Ok(group) => Some(self.0.standing(group).await?),
            Err(_) => None,
        };
        let agent = request.metadata().get("user-agent").and_then(|agent| agent.to_str().ok());
        let scheme = schemes(self.0.has_unix_peers)[usize::from(self.0.has_tls)];
        let takes_urls = !agent.is_some_and(is_old_go);
        let from = group.as_ref().map(|it| self.0.answerer(it.id, it.term));
        let header = from.unwrap_or_else(|| self.0.answerer_without_group()).header(0);
        let node = self.0.handle.status().await.ok_or_else(error::stopped)?;
        let remembered = self.0.handle.internal().remembered().await.ok_or_else(error::stopped)?;
        let named = remembered.own_address.as_ref().or(self.0.advertised.as_ref());
        let own_address = named.unwrap_or(&node.listen).clone();
        let (published, peer_urls) = match &self.0.tenancy {
            Some(tenancy) => (tenancy.published().await?, BTreeMap::new()),
            None => {
                (self.all_published().await?, self.stored_peer_urls().await.unwrap_or_default())
            }
        };
        let etcd = self.clone();
        Ok(Seen {
            etcd,
            node,
            group,
            remembered,
            own_address,
            scheme,
            takes_urls,
            published,
            peer_urls,
            header,
        })
    }

    async fn stored_peer_urls(&self) -> Result<BTreeMap<u32, Vec<String>>, Status> {
        let asked = &Asked::by_this_node().within(SHORT_WAIT);
        self.0.node_query(asked, self.0.default_group()?, &NodeRequest::PeerUrls, true).await
    }

    /// Peers dial one address, but the member list returns all URLs that an operator has given.
    async fn list_peer_urls<T: Sync>(
        &self,
        request: &Request<T>,
        node: u32,
        urls: &[String],
    ) -> Result<(), Status> {
        if urls.len() == 1 && self.look(request).await?.member(node).peer_ur_ls.len() <= 1 {
            return Ok(());
        }
        let mut urls = urls.to_vec();
        urls.sort_unstable();
        let set = NodeRequest::SetPeerUrls { node, urls };
        self.0.node_write(&Asked::by_this_node(), self.0.default_group()?, &set).await
    }

    /// Waits until a node votes in the group.
    async fn has_vote(&self, asked: &Asked, id: u32) {
        let is_pending = |it: GroupStatus| !it.members.contains(&id) || !it.is_settled();
        if let Ok(group) = self.0.group_of(asked) {
            while self.0.handle.group(group).await.is_some_and(is_pending) {
                sleep(LOOK_AGAIN).await;
            }
        }
    }

    /// Lets this node learn of the changes that other members have acknowledged. Members must be
    /// listed without a quorum, too, so a failure changes nothing.
    async fn catch_up(&self, asked: &Asked) {
        if let Ok(group) = self.0.group_of(asked) {
            let _ = self.0.revision(&asked.within(SHORT_WAIT), group, false).await;
        }
    }

    /// Whether a node has had a data folder, does not run, and is in no group. Whoever is added at
    /// its address begins with an empty folder, which would be refused under its id.
    async fn is_gone(&self, seen: &Seen, id: u32) -> bool {
        if !seen.remembered.taken.contains(&NodeId(id)) || seen.runs(id) {
            return false;
        }
        let local = self.0.handle.groups().await;
        // A local replica knows of a removal before the catalog does.
        let is_local = |group: GroupId| local.iter().any(|it| it.id == group.get());
        let is_member_elsewhere = self.0.handle.internal().with_catalog(|catalog| {
            let mut groups = catalog.intent.groups().iter();
            groups.any(|(group, it)| it.is_listed() && it.involves(NodeId(id)) && !is_local(*group))
        });
        is_member_elsewhere != Some(true) && !local.iter().any(|it| it.everybody().contains(&id))
    }

    /// Waits until the group no longer lists a node, so that its address can be added again.
    async fn has_left(&self, asked: &Asked, id: u32) {
        let lists = |it: GroupStatus| {
            it.everybody().contains(&id) || it.configuration.is_some_and(|c| c.index > it.commit)
        };
        if let Ok(group) = self.0.group_of(asked) {
            while self.0.handle.group(group).await.is_some_and(lists) {
                sleep(LOOK_AGAIN).await;
            }
        }
    }

    /// A new node becomes a peer for all groups. So besides etcd's rule the admin API's holds.
    async fn look_to_change<T: Sync>(&self, request: &Request<T>) -> Result<(Asked, Seen), Status> {
        let asked = Asked::of(request, &self.0.policy)?;
        if self.0.is_tenant() {
            return Err(error::not_for_tenants());
        }
        if !asked.share.as_ref().is_some_and(|share| share.is_admin) {
            return Err(Status::permission_denied(
                "roadstead: not authorized to change members; send the request from the node's \
                 own machine, or with a client certificate",
            ));
        }
        self.is_root(&asked).await?;
        self.catch_up(&asked).await;
        Ok((asked, self.look(request).await?))
    }

    /// A call reaches one node, and has no room for a key. So for a PBFT group it changes nothing,
    /// and names who must approve.
    async fn needs_no_approvals(&self, asked: &Asked, change: &str) -> Result<(), Status> {
        let group = self.0.group_of(asked)?;
        let is_pbft = |it: &GroupStatus| it.consensus_protocol == Protocol::Pbft.name();
        if let Some(status) = self.0.handle.group(group).await.filter(is_pbft) {
            let quorum = Protocol::Pbft.quorum(status.members.len());
            let members = status.configuration.unwrap_or_default().text;
            return Err(Status::failed_precondition(format!(
                "roadstead: group {group} uses pbft, so a membership change needs the \
                     approval of {quorum} of its members ({members}); use `roadstead node replace \
                     OLD NEW`, or, if the group will still have 4 to 7 members, `roadstead group \
                     members {group} {change}`"
            )));
        }
        Ok(())
    }

    /// The change before this one may take further steps by itself, each with a new configuration
    /// and the same goal. The caller has named none of them, so they outdate nothing.
    async fn change_members(
        &self,
        asked: &Asked,
        edit: impl Fn(MembersChange) -> MembersChange,
    ) -> Result<(), Status> {
        let group = self.0.group_of(asked)?;
        let mut seen = self.0.status(group).await?.configuration.unwrap_or_default();
        loop {
            let goal = edit(seen.unchanged()).goal();
            let Err(why) = self.0.handle.change_members(group, Index(seen.index), &goal).await
            else {
                return Ok(());
            };
            let is_outdated = matches!(
                why,
                GroupError::NotChanged { why: NotChanged::Core(Unchanged::Outdated(_)), .. }
            );
            let now = self.0.handle.group(group).await.and_then(|it| it.configuration);
            seen = now
                .filter(|now| is_outdated && now.index > seen.index && now.goal() == seen.goal())
                .ok_or_else(|| error::of_change(&why))?;
        }
    }

    async fn set_address(&self, id: u32, address: Option<HostPort>) -> Result<(), Status> {
        let is_set = self.0.handle.set_address(NodeId(id), address).await;
        is_set.then_some(()).ok_or_else(error::too_many_requests)
    }
}

/// The schemes of peer URLs, without and with TLS.
const fn schemes(is_unix: bool) -> [&'static str; 2] {
    if is_unix { ["unix://", "unixs://"] } else { ["http://", "https://"] }
}

/// Peers dial the smallest of a member's URLs, as with `--initial-cluster`.
fn address_of(urls: &[String], is_unix: bool) -> Result<HostPort, Status> {
    let parse =
        |url: &String| schemes(is_unix).iter().find_map(|it| url.strip_prefix(it))?.parse().ok();
    let smallest = urls.iter().min().filter(|_| urls.iter().all(|url| parse(url).is_some()));
    smallest.and_then(parse).ok_or_else(|| Status::invalid_argument(BAD_URLS))
}

/// Whether this is the user agent of a client that sends a member's URL, as it got it, as the
/// authority of its requests. HTTP/2 servers other than Go's refuse a scheme there.
fn is_old_go(agent: &str) -> bool {
    let version = agent.split_once("grpc-go/1.").map(|(_, rest)| rest);
    let minor = version.and_then(|it| it.split('.').next()?.parse::<u32>().ok());
    minor.is_some_and(|minor| minor < GO_TAKES_URLS)
}

/// The cluster as this node sees it.
struct Seen {
    etcd: Etcd,
    node: NodeStatus,
    /// Without a default group every node counts as a member.
    group: Option<Standing>,
    remembered: Remembered,
    own_address: String,
    scheme: &'static str,
    /// Whether this client can dial an address that has a scheme.
    takes_urls: bool,
    /// Where nodes were started with etcd's flags, and clients have addresses of their own.
    published: Option<BTreeMap<u32, Published>>,
    /// Of members that were added or updated with several.
    peer_urls: BTreeMap<u32, Vec<String>>,
    header: Option<pb::ResponseHeader>,
}

impl Seen {
    fn addresses(&self) -> BTreeMap<u32, &str> {
        let peers = self.node.peers.iter().map(|peer| (peer.id, peer.addr.as_str()));
        peers.chain([(self.node.node, self.own_address.as_str())]).collect()
    }

    fn node_at(&self, address: &HostPort) -> Option<u32> {
        let address = address.to_string();
        let own = (self.node.node, self.node.listen.as_str());
        // Of two the newer one counts: a node that replaces another may have its address.
        let all = self.addresses().into_iter().chain([own]);
        all.filter(|(_, it)| *it == address).map(|(id, _)| id).max()
    }

    fn unused_id(&self) -> u32 {
        let Remembered { highest, taken, .. } = &self.remembered;
        let remembered = highest.iter().chain(taken).map(|id| id.0);
        self.addresses().into_keys().chain(self.ids()).chain(remembered).max().unwrap_or(0) + 1
    }

    fn ids(&self) -> Vec<u32> {
        self.group
            .as_ref()
            .map_or_else(|| self.addresses().into_keys().collect(), Standing::everybody)
    }

    fn find(&self, id: u64) -> Result<u32, Status> {
        self.ids()
            .into_iter()
            .find(|it| u64::from(*it) == id)
            .ok_or_else(|| Status::not_found(NOT_FOUND))
    }

    fn runs(&self, id: u32) -> bool {
        id == self.node.node
            || self.node.peers.iter().any(|it| it.id == id && it.state == PeerState::Connected)
    }

    fn has_started(&self, id: u32) -> bool {
        self.runs(id) || self.group.as_ref().is_none_or(|it| it.voters.contains(&id))
    }

    /// Whether a member other than `except` has one of these peer URLs.
    fn lists_any(&self, urls: &[String], except: Option<u32>) -> bool {
        let others = self.ids().into_iter().filter(|id| Some(*id) != except);
        others.flat_map(|id| self.member(id).peer_ur_ls).any(|url| urls.contains(&url))
    }

    /// The peer URLs of a member, if it has several. A list without its address is out of date.
    fn several_urls(&self, id: u32, address: &str) -> Option<Vec<String>> {
        let initial = || self.etcd.0.initial_cluster.peer_urls(address);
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

    fn members(&self) -> Vec<pb::Member> {
        self.ids().into_iter().map(|id| self.member(id)).collect()
    }

    /// Peers and clients share a port, so both lists name the same one. "All addresses of the
    /// machine" is none that others could use.
    fn member(&self, id: u32) -> pb::Member {
        let is_any =
            |it: &str| it.parse::<std::net::SocketAddr>().is_ok_and(|it| it.ip().is_unspecified());
        let address = self.addresses().remove(&id).filter(|address| !is_any(address));
        let urls = |scheme| address.iter().map(|address| format!("{scheme}{address}")).collect();
        let Published { name, mut client_urls } = match &self.published {
            Some(all) => all.get(&id).cloned().unwrap_or_else(|| {
                let name = address.and_then(|it| self.etcd.0.initial_cluster.founder_name(id, it));
                Published { name: name.cloned().unwrap_or_default(), client_urls: Vec::new() }
            }),
            None if self.has_started(id) => {
                Published { name: format!("node-{id}"), client_urls: urls(self.scheme) }
            }
            None => Published::default(),
        };
        let several = address.and_then(|it| self.several_urls(id, it));
        let mut peer_urls = several.unwrap_or_else(|| urls(self.scheme));
        if let Some(dialled) = self.etcd.0.tenancy.as_ref().and_then(|it| it.dialled.as_ref()) {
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
