//! Which node of which cluster this is. etcd's flags have names and URLs, and a node needs ids. As in
//! etcd, the flags `--initial-*` count at the first start alone.

use super::{
    flags::{FlagError, Flags},
    folder::{Folder, FolderError},
    imported::{self, FoundersError},
    node, url,
};
use crate::{
    admin::{Admin, AdminError},
    block_on,
    failure::Failure,
    text::joined,
};
use roadstead_api::types::NodeStatus;
use roadstead_base::{
    input,
    settings::{ClusterId, HostPort},
};
use roadstead_command::connector::Connector;
use roadstead_config::{GroupConfig, NodeConfig, Protocol};
use roadstead_net::tls::Role;
use roadstead_spec::{GroupId, NodeId};
use serde::{Deserialize, Serialize};
use std::{
    collections::{BTreeMap, BTreeSet},
    path::PathBuf,
    time::{Duration, Instant},
};
use tokio::task::JoinSet;

/// The group that has all keys.
pub(super) const GROUP: GroupId = GroupId::new(1).unwrap();
/// How long a member that was added looks for itself at the others.
const JOIN_TIME: Duration = Duration::from_secs(10);
pub(super) const ANSWER_TIME: Duration = Duration::from_secs(2);
const RETRY: Duration = Duration::from_millis(200);

/// Why this node cannot tell which member it is.
#[derive(Debug, thiserror::Error)]
pub(super) enum MemberError {
    #[error(transparent)]
    Flag(#[from] FlagError),
    #[error(transparent)]
    Folder(#[from] FolderError),
    #[error(transparent)]
    Founders(#[from] FoundersError),
    #[error("{file}: {source}; run `roadstead etcd import` again")]
    StagedSnapshot { file: PathBuf, source: roadstead_backup::Error },
    #[error(
        "member.json is corrupt; remove this member, and add it again with an empty data directory"
    )]
    Corrupt,
    #[error("failed to query the other members: {0}")]
    Query(Failure),
    #[error(
        "{0} is a member of another cluster than the one that these flags would bootstrap. After \
         `etcdctl member add`, set --initial-cluster-state existing. Otherwise give all members \
         the same --initial-cluster and token, or import the same snapshot on all"
    )]
    OtherCluster(HostPort),
    #[error("--initial-cluster-state existing needs the other members in --initial-cluster")]
    NoOthers,
    /// With a reason for each of the others.
    #[error(
        "this member cannot join: {}. Run `etcdctl member add` first; the other members must run \
         Roadstead, too",
        .0.join("; ")
    )]
    NotAdded(Vec<String>),
}

/// What is wrong with a value of `--initial-cluster`.
#[derive(Debug, thiserror::Error)]
pub(super) enum ListError {
    #[error("{0:?} is not NAME=http://HOST:PORT")]
    Malformed(String),
    #[error("the member list is empty")]
    Empty,
    #[error("two members have the same URL")]
    SameUrl,
}

/// The content of `member.json`.
#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Member {
    node: u32,
    /// In hexadecimal.
    cluster: String,
    /// Where the nodes that it began with are reached, itself included.
    peers: BTreeMap<u32, String>,
    /// Whether those are the first members. Otherwise it waits until the leader gives it the group.
    is_founder: bool,
}

pub(super) fn find(
    flags: &Flags,
    folder: &Folder,
    connector: &Connector,
) -> Result<Member, MemberError> {
    if let Some(member) = folder.member()?.filter(|_| folder.data().exists()) {
        folder.lock_out_etcd()?;
        return Ok(member);
    }
    let token = flags.text("initial-cluster-token").unwrap_or("etcd-cluster");
    let state = flags.word("initial-cluster-state", &["new", "existing"])?;
    if let Some(import) = folder.imported()? {
        let (own, founders) = imported::cluster(flags, folder, &import)?;
        let mut member = Member::founder(&own, founders, &import.sha256);
        // An import by release 0.3 has no cluster id, and no store.
        let has_store = import.cluster.is_some();
        member.cluster = import.cluster.unwrap_or(member.cluster);
        folder.record(&member)?;
        if has_store {
            folder.use_import(NodeId(member.node))?;
        }
        return Ok(member);
    }
    let (own, cluster) = of_flags(flags)?;
    let member = if state == Some("existing") {
        join(&own, &cluster, connector)?
    } else {
        let answers = ask(&own, &cluster, connector)?;
        let member = Member::founder(&own, cluster, token);
        refuse_other_cluster(&member, answers).map(|()| member)?
    };
    folder.record(&member)?;
    Ok(member)
}

/// The address of each name. Of several, all members take the same one.
pub(super) fn initial_cluster(text: &str) -> Result<BTreeMap<String, HostPort>, ListError> {
    let mut members = BTreeMap::<_, HostPort>::new();
    let mut sorted = Vec::from_iter(input::list(text));
    sorted.sort_unstable();
    for member in sorted {
        let parsed = member.split_once('=').and_then(|(name, url)| Some((name, url::peer(url)?)));
        let (name, address) = parsed.ok_or_else(|| ListError::Malformed(member.to_owned()))?;
        members.entry(name.to_owned()).or_insert(address);
    }
    if members.is_empty() {
        return Err(ListError::Empty);
    }
    if BTreeSet::from_iter(members.values().map(ToString::to_string)).len() < members.len() {
        return Err(ListError::SameUrl);
    }
    Ok(members)
}

/// `--initial-cluster`, unless it has etcd's default.
pub(super) fn named_cluster(flags: &Flags) -> Option<&str> {
    flags.text("initial-cluster").filter(|it| *it != "default=http://localhost:2380")
}

/// This member's address, and those of all.
pub(super) fn of_flags(flags: &Flags) -> Result<(String, BTreeSet<String>), FlagError> {
    let (name, advertised) = (node::name(flags), node::advertised(flags)?.to_string());
    let Some(text) = named_cluster(flags) else {
        return Ok((advertised.clone(), [advertised].into()));
    };
    let refuse = |why: &str| flags.refuse("initial-cluster", why);
    let members = initial_cluster(text).map_err(|why| refuse(&why.to_string()))?;
    let own = members.get(name).ok_or_else(|| {
        refuse(&format!("no member is named {name:?}; add it to this list, or correct --name"))
    })?;
    let all = BTreeSet::from_iter(members.values().map(ToString::to_string));
    let named = flags.list("initial-advertise-peer-urls");
    if !named.is_empty() && !named.iter().any(|url| url::peer(url).as_ref() == Some(own)) {
        return Err(refuse(&format!(
            "the list has {name} at {own}, which is not in --initial-advertise-peer-urls"
        )));
    }
    Ok((own.to_string(), all))
}

impl Member {
    /// All founders have the same list, and so come to the same ids.
    fn founder(own: &str, all: BTreeSet<String>, token: &str) -> Self {
        let cluster = ClusterId::of_name(&format!("{token} {}", joined(&all, " ")));
        let peers = BTreeMap::from_iter((1..).zip(all));
        let node = peers.iter().find(|(_, address)| *address == own).map_or(1, |(id, _)| *id);
        Self { node, cluster: format!("0x{:032x}", cluster.0), peers, is_founder: true }
    }

    pub(super) fn configure(
        self,
        folder: &Folder,
        config: &mut NodeConfig,
    ) -> Result<(), MemberError> {
        let peers =
            self.peers.iter().map(|(id, address)| Some((NodeId(*id), address.parse().ok()?)));
        config.peers = peers.collect::<Option<_>>().ok_or(MemberError::Corrupt)?;
        config.cluster = u128::from_str_radix(self.cluster.trim_start_matches("0x"), 16)
            .map(ClusterId)
            .map_err(|_| MemberError::Corrupt)?;
        (config.node, config.data, config.etcd.default_group) =
            (NodeId(self.node), folder.data(), Some(GROUP));
        let group = config.etcd.default_group.filter(|_| self.is_founder).map(|id| GroupConfig {
            id,
            generation: 1,
            service: roadstead_services::DEFAULT.to_owned(),
            protocol: Protocol::Raft,
            members: config.peers.keys().copied().collect(),
            genesis: String::new(),
        });
        config.groups.extend(group);
        // As in etcd, any majority of the initial members starts the cluster.
        config.empty_means_new = true;
        config.advertised = config.peers.remove(&config.node);
        // The flags name the host only if they still have the settings of the first start.
        let further = config.listeners.further.iter_mut().filter_map(|it| it.tls.as_mut());
        let policies = further.map(|(_, policy)| policy).chain([&mut config.listeners.policy]);
        for policy in policies.filter(|it| it.role == Role::Peer) {
            policy.advertised_hosts.extend(config.advertised.iter().map(|it| it.host.clone()));
        }
        config.etcd.import = folder.snapshot();
        Ok(())
    }
}

/// What each of the other members says of itself.
fn ask(
    own: &str,
    cluster: &BTreeSet<String>,
    connector: &Connector,
) -> Result<Vec<Answer>, MemberError> {
    let others =
        cluster.iter().filter(|it| *it != own).filter_map(|it| it.parse::<HostPort>().ok());
    let asking = async {
        let admin = Admin::with_connector(ANSWER_TIME, None, connector.clone())?;
        let questions = others.map(|address| {
            let admin = admin.clone();
            async move { admin.get(&address, "/v1/status").await.map(|status| (address, status)) }
        });
        Ok(JoinSet::from_iter(questions).join_all().await)
    };
    block_on(asking).map_err(MemberError::Query)
}

type Answer = Result<(HostPort, NodeStatus), AdminError>;

/// A founder beside a cluster that is another one would only be refused, at each start.
fn refuse_other_cluster(member: &Member, answers: Vec<Answer>) -> Result<(), MemberError> {
    let other = answers.into_iter().flatten().find(|(_, status)| status.cluster != member.cluster);
    other.map_or(Ok(()), |(address, _)| Err(MemberError::OtherCluster(address)))
}

/// Asks the others which id `etcdctl member add` has given to this address.
fn join(
    own: &str,
    cluster: &BTreeSet<String>,
    connector: &Connector,
) -> Result<Member, MemberError> {
    if cluster.len() < 2 {
        return Err(MemberError::NoOthers);
    }
    tracing::info!("requesting this member's id from the other members");
    let begun = Instant::now();
    loop {
        let (mut found, mut reasons) = (Vec::new(), Vec::new());
        for answer in ask(own, cluster, connector)? {
            match answer.map(|(address, status)| (seen_by(status, &address, own), address)) {
                Ok((Some(member), _)) => found.push(member),
                Ok((None, address)) => {
                    reasons.push(format!("{address} has no member with the peer address {own}"))
                }
                Err(error) => reasons.push(error.to_string()),
            }
        }
        // A member that lags may still know the one that had this address before.
        if let Some(member) = found.into_iter().max_by_key(|member| member.node) {
            return Ok(member);
        } else if begun.elapsed() >= JOIN_TIME {
            return Err(MemberError::NotAdded(reasons));
        }
        std::thread::sleep(RETRY);
    }
}

fn seen_by(status: NodeStatus, address: &HostPort, own: &str) -> Option<Member> {
    let node = status.peers.iter().filter(|peer| peer.addr == own).map(|peer| peer.id).max()?;
    let peers = status.peers.into_iter().filter(|peer| peer.addr != own || peer.id == node);
    let peers: BTreeMap<_, _> = peers
        .map(|peer| (peer.id, peer.addr))
        .chain([(status.node, address.to_string())])
        .collect();
    // Nobody invites a founder that has missed the import, so it creates the group itself.
    let imported = base_cluster_id(peers.values());
    let is_founder = peers.keys().copied().eq(1..=peers.len() as u32)
        && ClusterId::parse(&status.cluster).is_some_and(|it| it.matches(imported));
    Some(Member { node, cluster: status.cluster, peers, is_founder })
}

/// The id from which an import for these founders, in the order of their ids, derives the cluster's.
pub(super) fn base_cluster_id<'a>(founders: impl Iterator<Item = &'a String>) -> ClusterId {
    ClusterId::of_name(&joined(founders, " "))
}

#[cfg(test)]
mod tests {
    use super::{super::flags::tests::read, *};

    #[test]
    fn founders_agree_on_ids_in_whatever_order_they_are_listed() {
        let member = |name: &str, cluster: &str| {
            let (own, all) =
                of_flags(&read(&format!("--name {name} --initial-cluster {cluster}"), &[])?)?;
            Ok::<_, FlagError>(Member::founder(&own, all, "token"))
        };
        let (a, b) = (
            member("a", "a=http://y:1,b=http://x:1").unwrap(),
            member("b", "b=http://x:1/,a=http://y:1,").unwrap(),
        );
        assert_eq!((a.node, b.node, &a.cluster, &a.peers), (2, 1, &b.cluster, &b.peers));
        assert!(
            member("c", "a=http://y:1")
                .unwrap_err()
                .to_string()
                .contains("no member is named \"c\"")
        );
        assert!(
            member("a", "a=http://y:1,b=http://y:1").unwrap_err().to_string().contains("same URL")
        );
    }
}
