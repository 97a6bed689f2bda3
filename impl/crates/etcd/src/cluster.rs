//! etcd's gRPC service `Cluster`. It lists and changes the members of the default group, or of the
//! one that the metadata names.

mod dialled;
mod initial;
mod seen;

pub(super) use self::dialled::Dialled;
use self::{initial::InitialCluster, seen::Seen};
use super::{
    asked::Asked,
    error,
    flags::Directory,
    groups::{Groups, SHORT_WAIT},
    permission::{is_root, is_user, overlapped},
};
use futures_util::future::join;
use roadstead_api::types::{GroupStatus, MembersChange};
use roadstead_base::settings::HostPort;
use roadstead_config::Protocol;
use roadstead_env::rt::time::{sleep, timeout};
use roadstead_kv::NodeRequest;
use roadstead_node::{GroupError, NodeOptions};
use roadstead_proto::etcdserverpb::{self as pb, cluster_server};
use roadstead_shard::NotChanged;
use roadstead_spec::{GroupId, Index, NodeId, raft::Unchanged};
use std::{collections::BTreeMap, sync::Arc, time::Duration};
use tonic::{Request, Response, Status, async_trait};

// Source: etcd's `rpctypes/error.go`.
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

/// Lists and changes the members of groups.
#[derive(Clone, Debug)]
pub(super) struct Members {
    groups: Arc<Groups>,
    directory: Arc<Directory>,
    addresses: Addresses,
    initial_cluster: InitialCluster,
    /// Of a tenant's client that has selected it by its server name.
    dialled: Option<Dialled>,
}

/// How others reach this node.
#[derive(Clone, Debug)]
struct Addresses {
    /// Its own address, if its configuration says so.
    advertised: Option<String>,
    has_tls: bool,
    has_unix_peers: bool,
}

/// A request extension: the caller may do what the admin API's callers may.
#[derive(Clone, Copy)]
pub(super) struct IsAdmin;

#[async_trait]
impl cluster_server::Cluster for Members {
    async fn member_list(
        &self,
        request: Request<pb::MemberListRequest>,
    ) -> Answer<pb::MemberListResponse> {
        let asked = Asked::of(&request, &self.groups.policy)?;
        let look = async {
            if request.get_ref().linearizable {
                self.catch_up(&asked).await;
            }
            self.look(&request).await
        };
        let ((), seen) = overlapped(is_user(&self.groups, &asked), look).await?;
        Ok(Response::new(pb::MemberListResponse { members: seen.members(), header: seen.header }))
    }

    /// The member is the node with this address. If there is none, or that is gone, it gets an id
    /// that no node has had.
    async fn member_add(
        &self,
        request: Request<pb::MemberAddRequest>,
    ) -> Answer<pb::MemberAddResponse> {
        let (asked, seen) = self.look_to_change(&request).await?;
        let address = address_of(&request.get_ref().peer_ur_ls, self.addresses.has_unix_peers)?;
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
        let address = address_of(&request.get_ref().peer_ur_ls, self.addresses.has_unix_peers)?;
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

impl Members {
    pub(super) fn new(groups: &Arc<Groups>, options: &NodeOptions) -> Self {
        Self {
            groups: Arc::clone(groups),
            directory: Arc::new(Directory::new(groups, &options.etcd)),
            addresses: Addresses {
                advertised: options.advertised.as_ref().map(HostPort::to_string),
                has_tls: options.tls.is_some(),
                has_unix_peers: options.listeners.has_unix_peers,
            },
            initial_cluster: InitialCluster::new(options),
            dialled: None,
        }
    }

    /// A tenant learns the addresses of nodes, but not how the default group was founded.
    pub(super) fn for_tenant(&self, groups: &Arc<Groups>, dialled: Option<Dialled>) -> Self {
        Self {
            groups: Arc::clone(groups),
            directory: Arc::clone(&self.directory),
            addresses: self.addresses.clone(),
            initial_cluster: InitialCluster::default(),
            dialled,
        }
    }

    pub(super) fn directory(&self) -> Arc<Directory> {
        Arc::clone(&self.directory)
    }

    async fn look<T: Sync>(&self, request: &Request<T>) -> Result<Seen<'_>, Status> {
        let asked = &Asked::of(request, &self.groups.policy)?;
        self.groups.named_group(asked)?;
        let group = match self.groups.group_of(asked) {
            Ok(group) => Some(self.groups.replicas().standing(group).await?),
            Err(_) => None,
        };
        let agent = request.metadata().get("user-agent").and_then(|agent| agent.to_str().ok());
        let scheme = schemes(self.addresses.has_unix_peers)[usize::from(self.addresses.has_tls)];
        let takes_urls = !agent.is_some_and(is_old_go);
        let from = group.as_ref().map(|it| self.groups.answerer(it.id, it.term));
        let header = from.unwrap_or_else(|| self.groups.answerer_without_group()).header(0);
        let handle = &self.groups.handle;
        let (node, remembered) = join(handle.status(), handle.internal().remembered()).await;
        let (node, remembered) = node.zip(remembered).ok_or_else(error::stopped)?;
        let named = remembered.own_address.as_ref().or(self.addresses.advertised.as_ref());
        let own_address = named.unwrap_or(&node.listen).clone();
        let (published, peer_urls) = if self.groups.is_tenant() {
            (self.directory.all().await.map_err(error::redact)?, BTreeMap::new())
        } else {
            (self.directory.all().await?, self.stored_peer_urls().await.unwrap_or_default())
        };
        Ok(Seen {
            initial_cluster: &self.initial_cluster,
            dialled: self.dialled.as_ref(),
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
        self.groups
            .node_query(asked, self.groups.default_group()?, &NodeRequest::PeerUrls, true)
            .await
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
        self.groups.node_write(&Asked::by_this_node(), self.groups.default_group()?, &set).await
    }

    /// Waits until a node votes in the group.
    async fn has_vote(&self, asked: &Asked, id: u32) {
        let is_pending = |it: GroupStatus| !it.members.contains(&id) || !it.is_settled();
        if let Ok(group) = self.groups.group_of(asked) {
            while self.groups.handle.group(group).await.is_some_and(is_pending) {
                sleep(LOOK_AGAIN).await;
            }
        }
    }

    /// Lets this node learn of the changes that other members have acknowledged. Members must be
    /// listed without a quorum, too, so a failure changes nothing.
    async fn catch_up(&self, asked: &Asked) {
        if let Ok(group) = self.groups.group_of(asked) {
            let _ = self.groups.revision(&asked.within(SHORT_WAIT), group, false).await;
        }
    }

    /// Whether a node has had a data folder, does not run, and is in no group. Whoever is added at
    /// its address begins with an empty folder, which would be refused under its id.
    async fn is_gone(&self, seen: &Seen<'_>, id: u32) -> bool {
        if !seen.remembered.taken.contains(&NodeId(id)) || seen.runs(id) {
            return false;
        }
        let local = self.groups.handle.groups().await;
        // A local replica knows of a removal before the catalog does.
        let is_local = |group: GroupId| local.iter().any(|it| it.id == group.get());
        let is_member_elsewhere = self.groups.handle.internal().with_catalog(|catalog| {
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
        if let Ok(group) = self.groups.group_of(asked) {
            while self.groups.handle.group(group).await.is_some_and(lists) {
                sleep(LOOK_AGAIN).await;
            }
        }
    }

    /// A new node becomes a peer for all groups. So besides etcd's rule the admin API's holds.
    async fn look_to_change<T: Sync>(
        &self,
        request: &Request<T>,
    ) -> Result<(Asked, Seen<'_>), Status> {
        let asked = Asked::of(request, &self.groups.policy)?;
        if self.groups.is_tenant() {
            return Err(error::not_for_tenants());
        }
        if request.extensions().get::<IsAdmin>().is_none() {
            return Err(Status::permission_denied(
                "roadstead: not authorized to change members; send the request from the node's \
                 own machine, or with a client certificate",
            ));
        }
        is_root(&self.groups, &asked).await?;
        self.catch_up(&asked).await;
        Ok((asked, self.look(request).await?))
    }

    /// A call reaches one node, and has no room for a key. So for a PBFT group it changes nothing,
    /// and names who must approve.
    async fn needs_no_approvals(&self, asked: &Asked, change: &str) -> Result<(), Status> {
        let group = self.groups.group_of(asked)?;
        let is_pbft = |it: &GroupStatus| it.consensus_protocol == Protocol::Pbft.name();
        if let Some(status) = self.groups.handle.group(group).await.filter(is_pbft) {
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
        let group = self.groups.group_of(asked)?;
        let mut seen =
            self.groups.replicas().status(group).await?.configuration.unwrap_or_default();
        loop {
            let goal = edit(seen.unchanged()).goal();
            let Err(why) = self.groups.handle.change_members(group, Index(seen.index), &goal).await
            else {
                return Ok(());
            };
            let is_outdated = matches!(
                why,
                GroupError::NotChanged { why: NotChanged::Core(Unchanged::Outdated(_)), .. }
            );
            let now = self.groups.handle.group(group).await.and_then(|it| it.configuration);
            seen = now
                .filter(|now| is_outdated && now.index > seen.index && now.goal() == seen.goal())
                .ok_or_else(|| error::of_change(&why))?;
        }
    }

    async fn set_address(&self, id: u32, address: Option<HostPort>) -> Result<(), Status> {
        let is_set = self.groups.handle.set_address(NodeId(id), address).await;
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
