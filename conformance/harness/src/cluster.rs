//! A cluster of processes: generated configurations, start, signals, and an end that comes in any
//! case.

use crate::{admin, catalog, mounts::is_root};
use roadstead_base::keys::{PublicKey, SecretKey};
use roadstead_client::{Client, ClientOptions};
use roadstead_spec::cluster::FIRST_TENANT_GROUP;
use roadstead_tools::free_address;
use rustix::process::{Pid, Signal, WaitId, WaitIdOptions, kill_process, waitid};
use serde_json::Value;
use std::{
    env,
    fs::{self, File},
    io,
    path::{Path, PathBuf},
    process::{Child, Command, ExitStatus, Output, Stdio},
    time::{Duration, Instant},
};
use tempfile::TempDir;

/// What has not happened by then counts as failed. Far longer than anything takes on a machine that
/// has something else to do as well.
pub const DEADLINE: Duration = Duration::from_secs(60);

/// A node's folder, address and, while it runs, process.
pub struct Node {
    /// Counted from 1.
    pub id: u32,
    /// Where it listens.
    pub endpoint: String,
    /// Holds its configuration, its log and its data folder.
    pub folder: PathBuf,
    around: Around,
    process: Option<Process>,
}

/// What a process runs in, if not in what the test runs in.
#[derive(Default)]
pub struct Around {
    /// What runs in place of the program `roadstead`.
    program: Option<PathBuf>,
    /// Process in whose mount namespace it runs.
    within: Option<u32>,
    /// Name of its network namespace.
    network: Option<String>,
    /// More of an environment.
    variables: Vec<(&'static str, PathBuf)>,
    /// Arguments of `ulimit`, if it may not open as many files as the test.
    open_files: Option<&'static str>,
}

impl Around {
    /// Another program, in a network namespace if one is named.
    pub fn of(program: PathBuf, network: Option<String>) -> Self {
        Self { program: Some(program), network, ..Self::default() }
    }

    /// The command that runs the program there, without the program's arguments.
    pub fn command(&self) -> Command {
        let program = &self.program.clone().unwrap_or_else(program);
        let mut command = match self.within {
            None if let Some(network) = &self.network => {
                let mut command = Command::new("ip");
                command.args(["netns", "exec", network]).arg(program);
                command
            }
            None => match self.open_files {
                None => Command::new(program),
                Some(limit) => {
                    let mut command = Command::new("sh");
                    command
                        .args(["-c", &format!("ulimit {limit}; exec \"$0\" \"$@\"")])
                        .arg(program);
                    command
                }
            },
            Some(pid) => {
                // It becomes the program: the process that is killed is the node.
                let mut command = Command::new("nsenter");
                if !is_root() {
                    command
                        .arg(format!("--user=/proc/{pid}/ns/user"))
                        .arg("--preserve-credentials");
                }
                command.arg(format!("--mount=/proc/{pid}/ns/mnt")).arg(program);
                command
            }
        };
        command.envs(self.variables.iter().map(|(name, value)| (name, value)));
        command
    }
}

/// Three nodes, or four with pbft groups. They have a [catalog].
pub struct Cluster {
    /// In the order of their ids.
    pub nodes: Vec<Node>,
    /// The groups that the methods for waiting look at.
    pub groups: Vec<i32>,
    /// The catalog's tables in each configuration.
    pub(crate) catalog: String,
    /// The first members of the tenant, if there is one.
    pub(crate) tenant_members: Vec<u32>,
    _folder: TempDir,
}

/// A process that does not outlive the test: killed by its id when dropped. One from
/// [`Process::spawn`] also ends with its stdin if the test itself is killed.
pub struct Process(pub Child);

impl Process {
    /// Starts `roadstead node` with more arguments; its stderr is appended to `log`.
    pub fn spawn(config: &Path, log: &Path, around: &Around, more: &[&str]) -> Self {
        let mut command = around.command();
        command.args(["node", "--exit-with-stdin", "--config"]).arg(config).args(more);
        Self::start(command, log).unwrap()
    }

    /// Starts any command in the same way.
    ///
    /// # Errors
    /// The log cannot be opened, or the program cannot be run.
    pub fn start(mut command: Command, log: &Path) -> io::Result<Self> {
        let log = File::options().create(true).append(true).open(log)?;
        command.stdin(Stdio::piped()).stdout(Stdio::null()).stderr(log).spawn().map(Self)
    }

    /// Sends it a signal. For SIGSTOP, waits until all its threads have stopped.
    pub fn signal(&self, signal: Signal) {
        let pid = Pid::from_child(&self.0);
        kill_process(pid, signal).unwrap();
        if signal == Signal::STOP {
            // `NOWAIT` leaves the exit status, if it has ended, to `wait`.
            let options = WaitIdOptions::STOPPED | WaitIdOptions::EXITED | WaitIdOptions::NOWAIT;
            waitid(WaitId::Pid(pid), options).unwrap();
        }
    }

    /// Its process id.
    pub fn pid(&self) -> u32 {
        self.0.id()
    }

    /// Waits until it has ended by itself.
    pub fn wait(&mut self) -> ExitStatus {
        until("the process to end", || self.0.try_wait().unwrap())
    }

    /// Whether it has ended; does not wait.
    pub fn has_ended(&mut self) -> bool {
        self.0.try_wait().unwrap().is_some()
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        let _ = self.0.kill(); // it may have ended already
        let _ = self.0.wait();
    }
}

impl Cluster {
    /// Three nodes with these groups, not started. `extra` is added to each configuration.
    pub fn new(groups: &[i32], extra: &str) -> Self {
        Self::linked(groups, extra, |_, _, address| address.to_owned())
    }

    /// Four nodes with pbft groups, and keys.
    pub fn pbft(groups: &[i32], extra: &str) -> Self {
        Self::pbft_of(4, groups, extra)
    }

    /// The same with more.
    pub fn pbft_of(nodes: usize, groups: &[i32], extra: &str) -> Self {
        Self::placed(&free_endpoints(nodes), groups, extra, |_, _, address| address.to_owned())
    }

    /// The same as [`Cluster::new`]; `link` says where a node reaches a peer, given both ids and
    /// where the peer really is.
    pub fn linked(groups: &[i32], extra: &str, link: impl FnMut(u32, u32, &str) -> String) -> Self {
        Self::placed(&free_endpoints(3), groups, extra, link)
    }

    /// The same; node N listens on the Nth of these endpoints. Four nodes have keys.
    pub fn placed(
        endpoints: &[String],
        groups: &[i32],
        extra: &str,
        mut link: impl FnMut(u32, u32, &str) -> String,
    ) -> Self {
        let folder = TempDir::new().unwrap();
        let nodes: Vec<Node> = (1..)
            .zip(endpoints)
            .map(|(id, endpoint)| Node {
                id,
                endpoint: endpoint.clone(),
                folder: folder.path().join(format!("n{id}")),
                around: Around::default(),
                process: None,
            })
            .collect();
        nodes.iter().for_each(|node| fs::create_dir(&node.folder).unwrap());
        let key = |node: &Node| SecretKey::create(&node.folder.join("node.key")).unwrap().public();
        let keys: Vec<PublicKey> =
            if endpoints.len() > 3 { nodes.iter().map(key).collect() } else { Vec::new() };
        let catalog = catalog::tables(nodes.len());
        for node in &nodes {
            let peers = (1..).zip(endpoints).filter(|(peer, _)| *peer != node.id);
            let peers: Vec<(u32, String)> =
                peers.map(|(peer, endpoint)| (peer, link(node.id, peer, endpoint))).collect();
            fs::write(node.config(), config(node, &catalog, &peers, &keys, groups, extra)).unwrap();
        }
        Self {
            nodes,
            groups: groups.to_vec(),
            catalog,
            tenant_members: Vec::new(),
            _folder: folder,
        }
    }

    /// With the default timers, for tests that allow no election: under load a debug build may
    /// stall for longer than the fast ones allow.
    pub fn steady(self) -> Self {
        for node in &self.nodes {
            let text = fs::read_to_string(node.config()).unwrap();
            fs::write(node.config(), text.replace("profile = \"fast\"\n", "")).unwrap();
        }
        self
    }

    /// The same, started without a tenant: most of these tests list, count or save all groups.
    pub fn start_steady(self) -> Self {
        let mut cluster = self.steady();
        cluster.start_without_tenant();
        cluster
    }

    /// Three running nodes that have met each other, with a tenant, and whose groups have leaders.
    pub fn start(groups: &[i32], extra: &str) -> Self {
        let mut cluster = Self::new(groups, extra);
        cluster.start_all();
        cluster.wait_until_connected();
        cluster
    }

    /// Starts all nodes and waits for leaders. A new cluster also [gets a tenant](Self::add_tenant).
    pub fn start_all(&mut self) {
        let is_new = self.nodes.iter().all(|node| node.log().is_empty());
        self.start_without_tenant();
        if is_new && self.has_catalog() {
            self.add_tenant();
        }
    }

    /// Starts all nodes, and waits for leaders and for the catalog if the nodes found it.
    pub fn start_without_tenant(&mut self) {
        let is_empty = self.nodes.iter().all(|node| !node.data().join("identity").exists());
        self.nodes.iter_mut().for_each(Node::start);
        self.wait_for_leaders();
        if is_empty && self.has_catalog() {
            self.wait_for_catalog();
        }
    }

    pub(crate) fn running(&self) -> impl Iterator<Item = &Node> {
        self.nodes.iter().filter(|node| node.process.is_some())
    }

    /// Waits until a node has stored the start that its peer is in. Only from then on can it tell
    /// that peer's folder from an older or an empty one.
    pub fn wait_until_met(&self, node: u32, peer: u32) {
        let node = &self.nodes[node as usize - 1];
        until("the link", || (node.peer(peer)?["state"] == "connected").then_some(()));
    }

    /// The same for all pairs of running nodes.
    pub fn wait_until_connected(&self) {
        let running = || self.running().map(|it| it.id);
        for node in running() {
            running().filter(|peer| *peer != node).for_each(|peer| self.wait_until_met(node, peer));
        }
    }

    /// One more node, not started, that knows the others and has no group.
    pub fn add_node(&mut self, extra: &str) -> u32 {
        let id = self.nodes.len() as u32 + 1;
        let (endpoint, folder) =
            (free_endpoint(), self.nodes[0].folder.with_file_name(format!("n{id}")));
        let node = Node { id, endpoint, folder, around: Around::default(), process: None };
        let peers: Vec<_> = (1..).zip(self.endpoints()).collect();
        fs::create_dir(&node.folder).unwrap();
        let key =
            |node: &Node| SecretKey::load(&node.folder.join("node.key")).map(|it| it.public());
        let keys = Vec::from_iter(self.nodes.iter().flat_map(key));
        if !keys.is_empty() {
            SecretKey::create(&node.folder.join("node.key")).unwrap();
        }
        fs::write(node.config(), config(&node, &self.catalog, &peers, &keys, &[], extra)).unwrap();
        self.nodes.push(node);
        id
    }

    /// SIGKILL to every node.
    pub fn kill_all(&mut self) {
        self.nodes.iter_mut().for_each(Node::kill);
    }

    /// The node with this id.
    pub fn node(&mut self, id: u32) -> &mut Node {
        &mut self.nodes[id as usize - 1]
    }

    /// Where a node listens.
    pub fn endpoint(&self, id: u32) -> &str {
        &self.nodes[id as usize - 1].endpoint
    }

    /// Where all nodes listen.
    pub fn endpoints(&self) -> Vec<String> {
        self.nodes.iter().map(|node| node.endpoint.clone()).collect()
    }

    /// Runs a command against all nodes: whether it succeeds, and what it says.
    pub fn command(&self, line: &str) -> (bool, String) {
        let endpoints = self.endpoints().join(",");
        let options = ["--endpoints", &endpoints, "--timeout", "30"];
        let words: Vec<&str> = line.split(' ').chain(options).collect();
        let output = roadstead(&words);
        let said = if output.status.success() { output.stdout } else { output.stderr };
        (output.status.success(), String::from_utf8_lossy(&said).into_owned())
    }

    /// Runs a command that must succeed; returns what it prints.
    #[track_caller]
    pub fn does(&self, line: &str) -> String {
        let (is_done, said) = self.command(line);
        assert!(is_done, "{line}: {said}");
        said
    }

    /// Runs a command that must fail for this reason.
    #[track_caller]
    pub fn refuses(&self, line: &str, why: &str) {
        let (is_done, said) = self.command(line);
        assert!(!is_done && said.contains(why), "{line}: {said}");
    }

    /// A native client that knows all nodes.
    pub fn client(&self, timeout: Duration) -> Client {
        Client::new(ClientOptions { timeout, ..ClientOptions::of(self.endpoints()) })
    }

    /// The running node that leads a group and that every running member takes for the leader.
    pub fn leader(&self, group: i32) -> u32 {
        until("a leader that all running nodes know", || self.leader_now(group))
    }

    fn leader_now(&self, group: i32) -> Option<u32> {
        let running: Vec<&Node> = self.running().collect();
        let known: Option<Vec<u64>> =
            running.iter().map(|node| node.group(group)?["leader"].as_u64()).collect();
        let known = known?;
        let leader = *known.first()? as u32;
        (known.iter().all(|other| *other == u64::from(leader))
            && running.iter().any(|node| node.id == leader))
        .then_some(leader)
    }

    /// Waits until each group has a leader.
    pub fn wait_for_leaders(&self) {
        for group in &self.groups {
            self.leader(*group);
        }
    }

    /// A running node that does not lead the group.
    pub fn follower(&self, group: i32) -> u32 {
        let leader = self.leader(group);
        self.running().find(|node| node.id != leader).unwrap().id
    }

    /// Waits until each node has applied what any of them knows to be committed. With a tenant, the
    /// same holds for its members, and for those of the catalog.
    pub fn wait_until_level(&self) {
        let mut groups = Vec::from_iter(self.groups.iter().map(|group| (*group, true)));
        if !self.tenant_members.is_empty() {
            groups.extend([(catalog::CATALOG, false), (FIRST_TENANT_GROUP.get(), false)]);
        }
        for (group, is_everywhere) in groups {
            let statuses = || self.replicas(group, is_everywhere);
            let wanted = until("all nodes to answer", statuses)
                .iter()
                .filter_map(|status| status["commit"].as_u64())
                .max()
                .unwrap();
            until("all nodes to catch up", || {
                statuses()?
                    .iter()
                    .all(|status| status["applied"].as_u64() >= Some(wanted))
                    .then_some(())
            });
        }
    }

    /// A group as each of its members sees it; `None` while one of them does not have it.
    fn replicas(&self, group: i32, is_everywhere: bool) -> Option<Vec<Value>> {
        let mut views = Vec::from_iter(self.nodes.iter().map(|it| (it.id, it.group(group))));
        if !is_everywhere {
            let newest =
                views.iter().flat_map(|it| &it.1).max_by_key(|it| it["commit"].as_u64())?;
            let members = newest["members"].as_array()?.clone();
            views.retain(|(node, _)| members.contains(&(*node).into()));
        }
        views.into_iter().map(|it| it.1).collect()
    }
}

impl Drop for Cluster {
    fn drop(&mut self) {
        let _logs = LogsOnFailure(&self.nodes);
        if !std::thread::panicking() && self.tenant_has_quorum() {
            self.check_tenant();
        }
    }
}

/// A failed test shows what the nodes said.
struct LogsOnFailure<'a>(&'a [Node]);

impl Drop for LogsOnFailure<'_> {
    fn drop(&mut self) {
        for node in self.0.iter().filter(|_| std::thread::panicking()) {
            let log = node.log();
            let lines: Vec<&str> = log.lines().collect();
            eprintln!(
                "---- the last lines of node {}:\n{}",
                node.id,
                lines[lines.len().saturating_sub(60)..].join("\n")
            );
        }
    }
}

impl Node {
    /// Its configuration file.
    pub fn config(&self) -> PathBuf {
        self.folder.join("node.toml")
    }

    /// From its next start on it is a process of this program.
    pub fn use_program(&mut self, program: impl Into<PathBuf>) {
        self.around.program = Some(program.into());
    }

    /// From its next start on it sees the mounts of this process's namespace.
    pub fn enter(&mut self, pid: u32) {
        self.around.within = Some(pid);
    }

    /// From its next start on it runs in the network namespace of this name.
    pub fn enter_network(&mut self, name: String) {
        self.around.network = Some(name);
    }

    /// From its next start on it has this variable in its environment.
    pub fn set(&mut self, name: &'static str, value: impl Into<PathBuf>) {
        self.around.variables.push((name, value.into()));
    }

    /// From its next start on it may open as many files as these arguments of `ulimit` say.
    pub fn limit_open_files(&mut self, limit: &'static str) {
        self.around.open_files = Some(limit);
    }

    /// Its data folder.
    pub fn data(&self) -> PathBuf {
        self.folder.join("data")
    }

    /// Everything that it wrote on stderr, over all its starts.
    pub fn log(&self) -> String {
        fs::read_to_string(self.folder.join("log")).unwrap_or_default()
    }

    /// Starts its process, and does not wait for it.
    pub fn start(&mut self) {
        self.start_with(&[]);
    }

    /// Starts it with more arguments.
    pub fn start_with(&mut self, more: &[&str]) {
        assert!(self.process.is_none(), "node {} runs already", self.id);
        self.process =
            Some(Process::spawn(&self.config(), &self.folder.join("log"), &self.around, more));
    }

    /// Its process, which must run.
    pub fn process(&mut self) -> &mut Process {
        self.process.as_mut().unwrap()
    }

    /// SIGKILL, and the death awaited.
    pub fn kill(&mut self) {
        self.process = None;
    }

    /// SIGTERM, and the orderly end awaited.
    pub fn terminate(&mut self) {
        self.process().signal(Signal::TERM);
        assert!(self.wait().success(), "node {} ends in order", self.id);
    }

    /// Writes `header` into the configuration, for the next start.
    pub fn set_header(&self, header: &str) {
        let text = fs::read_to_string(self.config()).unwrap();
        let kept: Vec<&str> = text.lines().filter(|line| !line.starts_with("header = ")).collect();
        fs::write(self.config(), format!("header = \"{header}\"\n{}\n", kept.join("\n"))).unwrap();
    }

    /// Waits for an end that comes by itself.
    pub fn wait(&mut self) -> ExitStatus {
        self.process.take().unwrap().wait()
    }

    /// Whether its port answers.
    pub fn wait_until_up(&mut self) {
        let endpoint = self.endpoint.clone();
        let process = self.process();
        until("the node to answer", || {
            assert!(!process.has_ended(), "the node on {endpoint} has ended");
            admin::get(&endpoint, "/v1/status").ok()
        });
    }

    /// A group as this node sees it; `None` while it does not answer or does not have the group.
    pub fn group(&self, group: i32) -> Option<Value> {
        admin::get(&self.endpoint, &format!("/v1/groups/{group}")).ok()
    }

    /// A peer as this node sees it.
    pub fn peer(&self, id: u32) -> Option<Value> {
        let status = admin::get(&self.endpoint, "/v1/status").ok()?;
        status["peers"].as_array()?.iter().find(|peer| peer["id"] == id).cloned()
    }

    /// Starts a node that must refuse: exit code, and what it said.
    pub fn refused(&mut self) -> (Option<i32>, String) {
        self.refused_with(&[])
    }

    /// The same with more arguments.
    pub fn refused_with(&mut self, more: &[&str]) -> (Option<i32>, String) {
        let before = self.log().len();
        self.start_with(more);
        let code = self.wait().code();
        (code, self.log().split_off(before))
    }
}

/// With keys the groups are of pbft and on all nodes; without, on the first three.
fn config(
    node: &Node,
    catalog: &str,
    peers: &[(u32, String)],
    keys: &[PublicKey],
    groups: &[i32],
    extra: &str,
) -> String {
    let secret = if keys.is_empty() { "" } else { "key = \"node.key\"\n" };
    let insecure = if node.endpoint.starts_with("127.") { "" } else { "insecure = true\n" };
    let mut text = format!(
        "node = {}\ncluster = \"faults\"\ndata = \"data\"\n{secret}\n[listen]\naddr = \
         \"{}\"\n{insecure}\n[timers]\nprofile = \"fast\"\n{catalog}",
        node.id, node.endpoint
    );
    for (peer, endpoint) in peers {
        text += &peer_table(*peer, endpoint, keys.get(*peer as usize - 1));
    }
    let (last, protocol) = if keys.is_empty() { (3, "raft") } else { (keys.len() as u32, "pbft") };
    text.extend(groups.iter().map(|id| group_table(*id, &Vec::from_iter(1..=last), protocol)));
    text + "\n" + extra + "\n"
}

/// A `[[peer]]` of a configuration.
pub fn peer_table(id: u32, endpoint: &str, key: Option<&PublicKey>) -> String {
    let key = key.map(|key| format!("key = \"{key}\"\n")).unwrap_or_default();
    format!("\n[[peer]]\nid = {id}\naddr = \"{endpoint}\"\n{key}")
}

/// A `[[group]]` of a configuration.
pub fn group_table(id: i32, members: &[u32], protocol: &str) -> String {
    format!("\n[[group]]\nid = {id}\nmembers = {members:?}\nconsensus_protocol = \"{protocol}\"\n")
}

fn free_endpoints(count: usize) -> Vec<String> {
    (0..count).map(|_| free_endpoint()).collect()
}

/// An address that no other test gets.
pub fn free_endpoint() -> String {
    free_address().to_string()
}

/// The program `roadstead`. Cargo names it to the tests that it runs. A test program that is started
/// directly lies in `deps`, one folder below it.
fn program() -> PathBuf {
    let beside = || env::current_exe().unwrap().parent().unwrap().with_file_name("roadstead");
    env::var_os("CARGO_BIN_EXE_roadstead").map_or_else(beside, PathBuf::from)
}

/// Runs a command of the program to its end.
pub fn roadstead(args: &[&str]) -> Output {
    Command::new(program()).args(args).output().unwrap()
}

/// A number that the environment says.
pub fn from_env(name: &str) -> Option<u64> {
    env::var(name)
        .ok()
        .map(|text| text.parse().unwrap_or_else(|_| panic!("{name}={text} is no number")))
}

/// Waits for a condition, with a deadline.
#[track_caller]
pub fn until<T>(what: &str, condition: impl FnMut() -> Option<T>) -> T {
    until_within(DEADLINE, what, condition)
}

/// [`until`], for what may take longer than [`DEADLINE`].
#[track_caller]
pub fn until_within<T>(limit: Duration, what: &str, mut condition: impl FnMut() -> Option<T>) -> T {
    let begun = Instant::now();
    loop {
        if let Some(value) = condition() {
            return value;
        }
        assert!(begun.elapsed() < limit, "waited in vain for {what}");
        // Most conditions send requests, which take CPU time from the nodes that are waited for.
        std::thread::sleep(
            (begun.elapsed() / 4).clamp(Duration::from_millis(10), Duration::from_millis(50)),
        );
    }
}
