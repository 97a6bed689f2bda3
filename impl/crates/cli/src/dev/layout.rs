//! Folders, files and ports of a cluster on this machine.

use roadstead_checker::files::has_traces;
use std::{
    collections::BTreeMap,
    fmt::{self, Write},
    fs, io,
    net::{Ipv4Addr, TcpListener},
    path::{Path, PathBuf},
};

use roadstead_base::{
    keys::{PublicKey, SecretKey},
    settings::{ClusterId, HostPort, PBFT_MEMBERS_MIN},
};
use roadstead_command::dev::TLS;
use roadstead_config::{CatalogOptions, GroupConfig, NodeConfig, Protocol};
use roadstead_net::tls::{authority, authority::Plan};
use roadstead_services as service;

use super::{Args, CLUSTER, users};
use crate::{certs::LOCAL_HOSTS, failure::Failure, init::OPERATORS, text::joined};

const NODES: u32 = 3;
/// The fewest of which one may lie.
const PBFT_NODES: u32 = PBFT_MEMBERS_MIN as u32;
const GROUPS: u32 = 8;
const PORT: u16 = 7400;
/// Name of a node's key, in its folder.
const KEY: &str = "node.key";
/// Many resolvers map all names below `localhost` to loopback. OpenSSL rejects `*.localhost`.
const TENANT_DOMAIN: &str = "db.localhost";
/// How long the certificates are valid: a cluster to try things with may lie around.
const CERTIFICATE_DAYS: i32 = 3650;

/// All of it: the files are written, the ports were free.
#[derive(Clone, Debug)]
pub(super) struct Layout {
    /// The cluster's folder.
    pub(super) dir: PathBuf,
    /// Ascending by id, from 1.
    pub(super) nodes: Vec<Place>,
    /// Ids of the groups, ascending.
    pub(super) groups: Vec<i32>,
    /// What they replicate.
    pub(super) service: String,
    /// Their consensus protocol.
    pub(super) protocol: Protocol,
    /// The cluster that the nodes belong to.
    pub(super) cluster: ClusterId,
    /// The folder with their certificates, if they speak TLS.
    pub(super) tls: Option<PathBuf>,
}

/// Where one node lives.
#[derive(Clone, Debug)]
pub(super) struct Place {
    /// The node.
    pub(super) id: u32,
    /// Its one port.
    pub(super) endpoint: HostPort,
    /// `DIR/nN`.
    pub(super) folder: PathBuf,
    /// Where it records what it does, as an absolute path.
    pub(super) trace: Option<PathBuf>,
}

impl Place {
    fn new(dir: &Path, id: u32, port: u16) -> Self {
        let endpoint = HostPort { host: Ipv4Addr::LOCALHOST.to_string(), port };
        Self { id, endpoint, folder: dir.join(format!("n{id}")), trace: None }
    }

    /// Its configuration.
    pub(super) fn config(&self) -> PathBuf {
        self.folder.join("node.toml")
    }

    /// What it signs with in pbft groups.
    fn key(&self) -> PathBuf {
        self.folder.join(KEY)
    }

    /// Holds the process id while the node runs.
    pub(super) fn pid(&self) -> PathBuf {
        self.folder.join("pid")
    }

    /// What the node says on stdout and stderr.
    pub(super) fn log(&self) -> PathBuf {
        self.folder.join("log")
    }
}

impl Layout {
    /// Checks that everything can start, and only then touches files.
    pub(super) fn prepare(args: &Args) -> Result<Self, Failure> {
        let found = find(&args.dir)?;
        let kept: &[NodeConfig] = if args.fresh { &[] } else { &found };
        let protocol = choose(args, kept, "protocol", args.protocol, |group| group.protocol)?;
        let protocol = protocol.unwrap_or(Protocol::Raft);
        let service = choose(args, kept, "service", args.service.map(str::to_owned), |group| {
            group.service.clone()
        })?;
        let service = service.unwrap_or_else(|| service::DEFAULT.to_owned());
        let fewest = if protocol == Protocol::Pbft { PBFT_NODES } else { NODES };
        let nodes = args.nodes.unwrap_or_else(|| count(kept).unwrap_or(fewest));
        if protocol == Protocol::Pbft && nodes < PBFT_NODES {
            return Err(Failure::Usage(format!(
                "pbft groups need at least {PBFT_NODES} members to tolerate a Byzantine one; \
                 pass --nodes {PBFT_NODES}, or omit --nodes"
            )));
        }
        if let Some(there) = count(kept).filter(|&there| there != nodes) {
            return Err(Failure::Usage(format!(
                "{} holds a cluster of {there} nodes; omit --nodes, delete the cluster and start \
                 over with --fresh, or choose another directory with --dir",
                args.dir.display()
            )));
        }
        let groups = choose_groups(args, kept)?;
        let port =
            args.port.or_else(|| kept.first().map(|first| first.listen.port())).unwrap_or(PORT);
        let trace = args.trace.as_deref().map(std::path::absolute).transpose();
        let trace = trace.map_err(|error| Failure::failed(format!("--trace: {error}")))?;
        if let Some(trace) = trace.as_deref().filter(|it| kept.is_empty() && has_traces(it)) {
            return Err(Failure::Usage(format!(
                "{} contains trace files from another cluster; delete them, or choose a new \
                 directory with --trace",
                trace.display()
            )));
        }
        let place = |id| Place {
            trace: trace.clone(),
            ..Place::new(&args.dir, id, port.saturating_add(id as u16 - 1))
        };
        let places: Vec<Place> = (1..=nodes).map(place).collect();
        for place in &places {
            check_port(place)?;
        }
        if args.fresh {
            clear(&args.dir, &found)?;
        }
        let tls = args.tls || kept.iter().any(|node| node.tls.is_some());
        let tls = tls.then(|| certificates(&args.dir, nodes)).transpose()?;
        let keys = (protocol == Protocol::Pbft).then(|| keys(&places)).transpose()?;
        let content = Content {
            places: &places,
            groups: &groups,
            service: &service,
            genesis: users::prepare(&args.dir, &service, groups.keys().copied())?,
            keys,
            tls: tls.is_some(),
            has_catalog: kept.is_empty()
                || !NodeConfig::load(&places[0].config())?.catalog.founders.is_empty(),
        };
        let mut cluster = ClusterId::of_name(CLUSTER);
        for place in &places {
            cluster = write_config(place, &content)?;
        }
        Ok(Self {
            dir: args.dir.clone(),
            nodes: places,
            groups: groups.into_keys().collect(),
            protocol,
            service,
            cluster,
            tls,
        })
    }
}

/// What the nodes' files say.
struct Content<'a> {
    places: &'a [Place],
    /// Generations by id.
    groups: &'a BTreeMap<i32, u64>,
    service: &'a str,
    /// More lines, by group.
    genesis: BTreeMap<i32, String>,
    /// Public keys by node; `None`: the groups are Raft's.
    keys: Option<BTreeMap<u32, PublicKey>>,
    tls: bool,
    has_catalog: bool,
}

/// The nodes' public keys. Those that have no secret yet get one.
fn keys(places: &[Place]) -> Result<BTreeMap<u32, PublicKey>, Failure> {
    let key = |place: &Place| {
        fs::create_dir_all(&place.folder)
            .map_err(|error| Failure::of_file(&place.folder, &error))?;
        let file = place.key();
        let key = if file.exists() { SecretKey::load(&file) } else { SecretKey::create(&file) }?;
        Ok((place.id, key.public()))
    };
    places.iter().map(key).collect()
}

/// What was asked for, or what the folder's groups have: a group keeps its protocol and its service
/// for its life.
fn choose<T: PartialEq + fmt::Display>(
    args: &Args,
    kept: &[NodeConfig],
    what: &str,
    asked: Option<T>,
    of: impl Fn(&GroupConfig) -> T,
) -> Result<Option<T>, Failure> {
    let there = kept.iter().flat_map(|node| &node.groups).map(of).next();
    match (asked, there) {
        (Some(asked), Some(there)) if asked != there => Err(Failure::Usage(format!(
            "{} contains {there} groups, and a group's {what} cannot be changed; omit --{what}, \
             delete the cluster and start over with --fresh, or choose another directory with \
             --dir",
            args.dir.display()
        ))),
        (asked, there) => Ok(asked.or(there)),
    }
}

/// The folder with the nodes' certificates; what is there already is used.
fn certificates(dir: &Path, nodes: u32) -> Result<PathBuf, Failure> {
    let folder = dir.join(TLS);
    if !folder.exists() {
        let mut hosts = LOCAL_HOSTS.map(str::to_owned).to_vec();
        hosts.push(format!("*.{TENANT_DOMAIN}"));
        let plan = Plan { nodes, hosts, client: "client".to_owned(), days: CERTIFICATE_DAYS };
        authority::init(&folder, &plan)?;
    }
    Ok(folder)
}

/// The nodes that the folder holds, ascending; none if there is no folder yet.
fn find(dir: &Path) -> Result<Vec<NodeConfig>, Failure> {
    let mut nodes = Vec::new();
    for id in 1.. {
        let config = Place::new(dir, id, PORT).config();
        if !config.exists() {
            break;
        }
        nodes.push(NodeConfig::load(&config)?);
    }
    Ok(nodes)
}

fn count(nodes: &[NodeConfig]) -> Option<u32> {
    u32::try_from(nodes.len()).ok().filter(|&count| count > 0)
}

/// Generations by group id: those of the folder, and new ones up to the number that was asked for.
fn choose_groups(args: &Args, kept: &[NodeConfig]) -> Result<BTreeMap<i32, u64>, Failure> {
    let mut groups: BTreeMap<i32, u64> = kept
        .iter()
        .flat_map(|node| &node.groups)
        .map(|group| (group.id.get(), group.generation))
        .collect();
    let wanted = match (args.groups, groups.len()) {
        (None, 0) => GROUPS,
        (None, _) => 0,
        (Some(wanted), there) if (wanted as usize) < there => {
            return Err(Failure::Usage(format!(
                "{} holds {there} groups, more than --groups {wanted}; remove some with `roadstead \
                 group remove`, delete the cluster and start over with --fresh, or choose another \
                 directory with --dir",
                args.dir.display()
            )));
        }
        (Some(wanted), _) => wanted,
    };
    for id in 1.. {
        if groups.len() >= wanted as usize {
            break;
        }
        groups.entry(id).or_insert(1);
    }
    Ok(groups)
}

/// Nothing starts unless every port is free: half a cluster would only confuse.
fn check_port(place: &Place) -> Result<(), Failure> {
    let Err(error) = TcpListener::bind((Ipv4Addr::LOCALHOST, place.endpoint.port)) else {
        return Ok(());
    };
    let port = place.endpoint.port;
    let why = if error.kind() == io::ErrorKind::AddrInUse {
        "is in use".to_owned()
    } else {
        format!("cannot be used: {error}")
    };
    let earlier =
        fs::read_to_string(place.pid()).ok().filter(|_| error.kind() == io::ErrorKind::AddrInUse);
    let hint = match earlier {
        Some(pid) => {
            format!(
                "node {} may still be running from an earlier start (kill {}); otherwise choose \
                 other ports with --port",
                place.id,
                pid.trim()
            )
        }
        None => "stop the process that uses the port, or choose other ports with --port".to_owned(),
    };
    Err(Failure::unavailable(format!("port {port} {why}; nothing was started"), hint))
}

/// Deletes what an earlier start made, and nothing else that may be in the folder.
fn clear(dir: &Path, found: &[NodeConfig]) -> Result<(), Failure> {
    let remove = |dir: &Path| fs::remove_dir_all(dir).map_err(|it| Failure::of_file(dir, &it));
    for id in 1..=count(found).unwrap_or(0) {
        remove(&Place::new(dir, id, PORT).folder)?;
    }
    found.iter().for_each(|node| users::clear(dir, &node.groups));
    let certificates = dir.join(TLS);
    if found.iter().any(|node| node.tls.is_some()) && certificates.exists() {
        remove(&certificates)?;
    }
    Ok(())
}

/// Writes the node's file unless the one that is there says the same about nodes, ports and groups:
/// other changes are the user's. Returns the cluster that the file names.
fn write_config(place: &Place, content: &Content<'_>) -> Result<ClusterId, Failure> {
    let file = place.config();
    let text = config_text(place, content);
    fs::create_dir_all(&place.folder).map_err(|error| Failure::of_file(&place.folder, &error))?;
    let new = NodeConfig::parse(&file, &text)?;
    if file.exists() {
        let old = NodeConfig::load(&file)?;
        if (old.node, old.listen, &old.peers, &old.groups, old.tls.is_some())
            == (new.node, new.listen, &new.peers, &new.groups, content.tls)
        {
            return Ok(old.cluster);
        }
    }
    fs::write(&file, text).map_err(|error| Failure::of_file(&file, &error))?;
    Ok(new.cluster)
}

fn config_text(place: &Place, content: &Content<'_>) -> String {
    let Content { places, groups, service, genesis, keys, tls, has_catalog } = content;
    let secret = if keys.is_some() { format!("key = \"{KEY}\"\n") } else { String::new() };
    let protocol = if keys.is_some() { Protocol::Pbft } else { Protocol::Raft };
    let mut text = format!(
        "# Written by `roadstead dev`. Edits are kept as long as nodes, ports and groups stay \
         the same.\nnode = {}\ncluster = \"{CLUSTER}\"\ndata = \
         \"data\"\n{secret}\n[listen]\naddr = \"{}\"\n",
        place.id, place.endpoint
    );
    if *has_catalog {
        text += &CatalogOptions::table_for(places.len());
        text.extend(tls.then_some(OPERATORS));
        let _ = write!(text, "\n[tenants]\ndomain = \"{TENANT_DOMAIN}\"\n");
    }
    for peer in *places {
        let _ = write!(text, "\n[[peer]]\nid = {}\naddr = \"{}\"\n", peer.id, peer.endpoint);
        if let Some(key) = keys.as_ref().and_then(|keys| keys.get(&peer.id)) {
            let _ = writeln!(text, "key = \"{key}\"");
        }
    }
    let members = joined(places.iter().map(|place| place.id), ", ");
    for (id, generation) in *groups {
        let _ = write!(
            text,
            "\n[[group]]\nid = {id}\ngeneration = {generation}\nservice = \"{service}\"\nmembers = \
             [{members}]\nconsensus_protocol = \"{protocol}\"\n"
        );
        text.extend(genesis.get(id).cloned());
    }
    if *tls {
        let id = place.id;
        let _ = write!(
            text,
            "\n[tls]\ncert = \"../{TLS}/node-{id}.pem\"\nkey = \"../{TLS}/node-{id}-key.pem\"\n\
             ca = \"../{TLS}/ca.pem\"\nclients = \"certificate\"\n"
        );
    }
    if let Some(first) = groups.keys().next()
        && *service == service::DEFAULT
    {
        let _ = write!(text, "\n[etcd]\ndefault_group = {first}\n");
    }
    text
}

#[cfg(test)]
mod tests {
    use super::{Args, Layout, NodeConfig};
    use roadstead_config::Protocol;
    use roadstead_tools::free_ports;
    use std::{fs, net::TcpListener, path::Path};

    fn args(dir: &Path) -> Args {
        Args {
            nodes: None,
            groups: None,
            dir: dir.join("cluster"),
            port: None,
            fresh: false,
            protocol: None,
            service: None,
            tls: false,
            trace: None,
        }
    }

    fn prepare(args: &Args) -> Layout {
        Layout::prepare(args).unwrap_or_else(|failure| panic!("{failure:?}"))
    }

    fn refusal(args: &Args) -> String {
        Layout::prepare(args).unwrap_err().to_string()
    }

    #[test]
    fn a_folder_remembers_its_cluster_and_fresh_forgets_it() {
        let dir = tempfile::tempdir().unwrap();
        let first =
            Args { nodes: Some(5), groups: Some(2), port: Some(free_ports(8)), ..args(dir.path()) };
        let made = prepare(&first);
        assert_eq!((made.nodes.len(), made.groups), (5, vec![1, 2]));
        let config = NodeConfig::load(&made.nodes[4].config()).unwrap();
        assert_eq!(
            config.etcd.default_group.map(|group| group.get()),
            Some(1),
            "clients of etcd are served"
        );
        fs::create_dir(dir.path().join("cluster/n1/data")).unwrap();
        fs::write(dir.path().join("cluster/notes"), "mine").unwrap();

        let again = prepare(&args(dir.path()));
        assert_eq!(
            (again.nodes.len(), again.groups, again.nodes[4].endpoint.port),
            (5, vec![1, 2], first.port.unwrap() + 4)
        );
        let more = prepare(&Args { groups: Some(3), ..args(dir.path()) });
        assert_eq!(more.groups, [1, 2, 3]);
        let fewer = refusal(&Args { groups: Some(1), ..args(dir.path()) });
        assert!(fewer.contains("holds 3 groups"), "{fewer}");
        let other = refusal(&Args { nodes: Some(3), ..args(dir.path()) });
        assert!(other.contains("holds a cluster of 5 nodes"), "{other}");
        assert!(dir.path().join("cluster/n1/data").exists());

        let fresh =
            prepare(&Args { nodes: Some(3), port: first.port, fresh: true, ..args(dir.path()) });
        assert_eq!((fresh.nodes.len(), fresh.groups.len()), (3, 8));
        assert!(
            !dir.path().join("cluster/n1/data").exists() && !dir.path().join("cluster/n4").exists()
        );
        assert!(dir.path().join("cluster/notes").exists(), "what we did not make stays");
    }

    /// Goal: a cluster that speaks TLS goes on doing so, with the certificates that it has.
    #[test]
    fn a_folder_remembers_its_certificates() {
        let dir = tempfile::tempdir().unwrap();
        let port = Some(free_ports(8));
        let plain = prepare(&Args { port, ..args(dir.path()) });
        assert_eq!(plain.tls, None);
        let made = prepare(&Args { tls: true, ..args(dir.path()) });
        let folder = made.tls.unwrap();
        let certificate = fs::read(folder.join("node-3.pem")).unwrap();
        let config = NodeConfig::load(&made.nodes[2].config()).unwrap();
        assert_eq!(fs::read(config.tls.unwrap().cert).unwrap(), certificate);
        assert_eq!(prepare(&args(dir.path())).tls, Some(folder.clone()));
        assert_eq!(fs::read(folder.join("node-3.pem")).unwrap(), certificate);
        let fresh = prepare(&Args { fresh: true, port, ..args(dir.path()) });
        assert!(fresh.tls.is_none() && !folder.exists(), "a fresh one asks for it anew");
    }

    #[test]
    fn a_new_cluster_refuses_a_used_trace_directory_before_it_deletes_anything() {
        let (dir, traces) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
        let trace = Some(traces.path().to_owned());
        let traced = Args { port: Some(free_ports(8)), trace, ..args(dir.path()) };
        let log = prepare(&traced).nodes[0].log();
        fs::write(&log, "").unwrap();
        fs::write(traces.path().join("node-001-boot-000002.trace"), "").unwrap();
        prepare(&traced);
        assert!(refusal(&Args { fresh: true, ..traced }).contains("from another cluster"));
        assert!(log.exists());
    }

    /// Goal: a cluster whose groups survive a lie keeps its keys, and its protocol.
    #[test]
    fn a_folder_remembers_its_protocol_and_keys() {
        let dir = tempfile::tempdir().unwrap();
        let port = Some(free_ports(8));
        let pbft = Args { protocol: Some(Protocol::Pbft), port, ..args(dir.path()) };
        let made = prepare(&pbft);
        let load = |at: usize| NodeConfig::load(&made.nodes[at].config()).unwrap();
        let (first, last) = (load(0), load(3));
        assert_eq!((made.nodes.len(), first.groups[0].protocol), (4, Protocol::Pbft));
        let (one, other) = (first.keys.unwrap(), last.keys.unwrap());
        assert!(one.nodes == other.nodes && one.own.public() != other.own.public());
        prepare(&args(dir.path()));
        assert_eq!(load(0).keys.unwrap().own.public(), one.own.public());
        let raft = refusal(&Args { protocol: Some(Protocol::Raft), ..args(dir.path()) });
        assert!(raft.contains("contains pbft groups"), "{raft}");
        let few = refusal(&Args { nodes: Some(3), fresh: true, ..pbft });
        assert!(few.contains("pass --nodes 4"), "{few}");
    }

    #[test]
    fn changes_by_hand_stay() {
        let dir = tempfile::tempdir().unwrap();
        let first = Args { port: Some(free_ports(8)), ..args(dir.path()) };
        let file = prepare(&first).nodes[0].config();
        let edited = fs::read_to_string(&file).unwrap() + "[log]\nlevel = \"debug\"\n";
        fs::write(&file, &edited).unwrap();
        prepare(&first);
        assert_eq!(fs::read_to_string(&file).unwrap(), edited);
    }

    #[test]
    fn a_port_in_use_is_named_and_nothing_is_written() {
        let dir = tempfile::tempdir().unwrap();
        let taken = TcpListener::bind("127.0.0.1:0").unwrap();
        let port = taken.local_addr().unwrap().port();
        let refused = refusal(&Args { nodes: Some(2), port: Some(port - 1), ..args(dir.path()) });
        assert!(
            refused.contains(" is in use; nothing was started") && refused.contains("--port"),
            "{refused}"
        );
        assert!(!dir.path().join("cluster").exists());
    }
}
