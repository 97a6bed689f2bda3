//! A program written for release 0.1.0: it uses everything that the library offered.
//!
//! Where 0.2 contradicts 0.1, a comment that begins with "0.2" says how, and the code uses what
//! both have. `v0_2.rs` has the whole item then.
#![allow(unreachable_patterns, reason = "with release 0.1 nothing is left for `_`")]

use super::typed;
use bytes::Bytes;
use roadstead::{
    GroupId, NodeId, api::types, applier, applier::testing, client, config, launcher, node, port,
    service::kv, shard, state_machine, store,
};
use roadstead_spec as spec;
use serde::{Deserialize, Serialize, de::DeserializeOwned};
use std::{
    collections::BTreeMap,
    error::Error,
    fmt::{Debug, Display},
    hash::Hash,
    io,
    net::SocketAddr,
    ops::{ControlFlow, Range},
    path::{Path, PathBuf},
    str::FromStr,
    sync::Arc,
    sync::atomic::AtomicU64,
    time::Duration,
};

/// The program of the release's `docs/embed.md`, and a client.
mod guide {
    use bytes::Bytes;
    use roadstead::{
        GroupId, NodeId,
        applier::testing::{HarnessError, StateMachineHarness},
        client::{Client, ClientOptions, KvClient, KvFailure},
        config::{NodeConfig, Service, Timers},
        launcher::Launcher,
        node::{GroupOptions, NodeOptions},
        service::kv::PutRequest,
        shard::{Rejection, Response},
        state_machine::{Command, StateMachine, StateMachineError, StateRead, StateWrite},
    };
    use std::{error::Error, net::SocketAddr, ops::ControlFlow, path::Path, time::Duration};
    use tokio::time::{Instant, sleep};

    #[derive(Debug, Default)]
    struct GuestBook {
        guests: u64,
    }

    impl StateMachine for GuestBook {
        fn open(&mut self, state: &dyn StateRead) -> Result<(), StateMachineError> {
            self.guests = 0;
            state.scan(b""..b"", &mut |_, _| {
                self.guests += 1;
                Ok(ControlFlow::Continue(()))
            })
        }

        fn apply(
            &mut self,
            commands: &[Command],
            state: &mut dyn StateWrite,
            answers: &mut Vec<Bytes>,
        ) -> Result<(), StateMachineError> {
            for command in commands {
                self.guests += 1;
                state.put(
                    Bytes::copy_from_slice(&self.guests.to_be_bytes()),
                    command.payload.clone(),
                );
                answers.push(Bytes::from(format!("guest {}", self.guests)));
            }
            Ok(())
        }

        fn query(&self, _: &[u8], state: &dyn StateRead) -> Result<Bytes, StateMachineError> {
            let mut book = Vec::new();
            state.scan(b""..b"", &mut |_, name| {
                book.extend_from_slice(&name);
                book.push(b'\n');
                Ok(ControlFlow::Continue(()))
            })?;
            Ok(book.into())
        }
    }

    async fn visit(folder: &Path, name: &str) -> Result<String, Box<dyn Error>> {
        let listen = SocketAddr::from(([127, 0, 0, 1], 0));
        let options =
            NodeOptions { timers: Timers::fast(), ..NodeOptions::new(NodeId(1), listen, folder) };
        let launcher = Launcher::bind(listen, options).await?;
        let group = GroupOptions::raft(GroupId::DEFAULT, "guest-book", &[NodeId(1)]);
        let group = launcher.add_group(group, GuestBook::default()).await?;
        settled(|| group.write(name.to_owned())).await?;
        let book = settled(|| group.query("")).await?;
        launcher.shutdown(Duration::from_secs(1)).await?;
        Ok(String::from_utf8_lossy(&book).into_owned())
    }

    async fn settled<F: Future<Output = Response>>(
        send: impl Fn() -> F,
    ) -> Result<Bytes, Box<dyn Error>> {
        let deadline = Instant::now() + Duration::from_secs(10);
        loop {
            match send().await {
                Response::Committed { answer, .. } | Response::Answered { answer, .. } => {
                    return Ok(answer);
                }
                Response::Rejected(Rejection::NotLeader { .. } | Rejection::Busy(_))
                    if Instant::now() < deadline =>
                {
                    sleep(Duration::from_millis(20)).await;
                }
                Response::Rejected(why) => return Err(why.into()),
                Response::Unknown { why } => {
                    return Err(format!("it may have happened: {why}").into());
                }
            }
        }
    }

    #[tokio::test]
    async fn the_book_survives_a_restart() -> Result<(), Box<dyn Error>> {
        let folder = tempfile::tempdir()?;
        assert_eq!(visit(folder.path(), "Ada").await?, "Ada\n");
        assert_eq!(visit(folder.path(), "Barbara").await?, "Ada\nBarbara\n");
        Ok(())
    }

    #[test]
    fn the_harness_runs_a_state_machine() -> Result<(), HarnessError> {
        let mut book = StateMachineHarness::new(GuestBook::default)?;
        assert_eq!(book.apply(["Ada", "Barbara"])?, ["guest 1", "guest 2"]);
        assert_eq!(book.copy_by_snapshot()?.query("")?, "Ada\nBarbara\n");
        StateMachineHarness::check_determinism(GuestBook::default, &["Ada", "Barbara"], &[""])
    }

    #[tokio::test]
    async fn a_client_uses_the_key_value_service() -> Result<(), Box<dyn Error>> {
        let listen = "127.0.0.1:0".parse()?;
        let node = Launcher::bind(listen, NodeOptions::in_memory(NodeId(1), listen)).await?;
        let (store, book) = (GroupId::DEFAULT, GroupId::new(1).ok_or("no group id")?);
        node.add_group_of_service(GroupOptions::raft(store, "kv", &[NodeId(1)])).await?;
        let options = GroupOptions::raft(book, "guest-book", &[NodeId(1)]);
        node.add_group(options, GuestBook::default()).await?;

        let options = ClientOptions::of([node.local_addr().to_string()]);
        let client = Client::new(ClientOptions { timeout: Duration::from_secs(60), ..options });
        let kv = KvClient::new(client.group(store));
        kv.put(PutRequest::new("port/hamburg", "open")).await?;
        assert_eq!(kv.get("port/hamburg").await?.as_deref(), Some(&b"open"[..]));
        let other = KvClient::new(client.group(book)).get("port/hamburg").await;
        assert_eq!(other, Err(KvFailure::NotKv(book)));
        Ok(())
    }

    #[test]
    fn a_configuration_names_its_service() -> Result<(), Box<dyn Error>> {
        let text = r#"
        node = 1
        cluster = "example"
        data = "data"
        listen = { addr = "127.0.0.1:7400" }
        group = [{ id = 0, members = [1], consensus_protocol = "raft" }]
    "#;
        let config = NodeConfig::parse(Path::new("node.toml"), text)?;
        assert!(config.groups[0].service == Service::Kv);
        assert!(Service::Kv == config.groups[0].service);
        assert_eq!(config.groups[0].service.to_string(), Service::Kv.to_string());
        assert_eq!(Service::parse(Service::Kv.name()), Some(Service::Kv));
        assert_eq!(Service::parse("KV"), None);
        Ok(())
    }
}

// `roadstead`

const _: GroupId = GroupId::DEFAULT;
const fn group_id_new(id: i32) -> Option<GroupId> {
    GroupId::new(id)
}
const fn group_id_get(it: GroupId) -> i32 {
    GroupId::get(it)
}
implements! {
    GroupId: Clone + Copy + Debug + Default + DeserializeOwned + Display + Eq + Hash + Ord
        + PartialEq + PartialOrd + Send + Serialize + Sync
}
#[allow(unused_qualifications, reason = "the second path is the test")]
const _: fn(spec::GroupId) -> GroupId = |it| it;

fn node_id(value: u32) -> NodeId {
    NodeId(value)
}
const fn node_id_is_valid(it: NodeId) -> bool {
    NodeId::is_valid(it)
}
implements! {
    NodeId: Clone + Copy + Debug + Default + DeserializeOwned + Display + Eq + Hash + Ord
        + PartialEq + PartialOrd + Send + Serialize + Sync
}
#[allow(unused_qualifications, reason = "the second path is the test")]
const _: fn(spec::NodeId) -> NodeId = |it| it;

// `roadstead::applier::testing`

fn testing_harness_error(it: testing::HarnessError) {
    match it {
        testing::HarnessError::Stopped(value) => typed::<applier::Failure>(value),
        testing::HarnessError::Diverged { way, what, got, expected } => {
            typed::<(&'static str, String, String, String)>((way, what, got, expected))
        }
        testing::HarnessError::Engine(value) => typed::<store::engine::EngineError>(value),
        testing::HarnessError::Unexpected(value) => typed::<String>(value),
    }
}
implements! {
    testing::HarnessError: Debug + Display + Error + From<applier::Failure>
        + From<store::engine::EngineError> + Send + Sync
}

fn testing_state_machine_harness_new<M: state_machine::StateMachine>(
    make: impl Fn() -> M + 'static,
) -> Result<testing::StateMachineHarness, testing::HarnessError> {
    testing::StateMachineHarness::new(make)
}
fn testing_state_machine_harness_apply<C: Into<Bytes>>(
    it: &mut testing::StateMachineHarness,
    commands: impl IntoIterator<Item = C>,
) -> Result<Vec<Bytes>, testing::HarnessError> {
    testing::StateMachineHarness::apply(it, commands)
}
const _: fn(&mut testing::StateMachineHarness) -> Result<(), testing::HarnessError> =
    testing::StateMachineHarness::apply_noop;
fn testing_state_machine_harness_query(
    it: &mut testing::StateMachineHarness,
    query: impl Into<Bytes>,
) -> Result<Bytes, testing::HarnessError> {
    testing::StateMachineHarness::query(it, query)
}
const _: fn(&mut testing::StateMachineHarness) -> Result<(), testing::HarnessError> =
    testing::StateMachineHarness::restart;
const _: fn(
    &mut testing::StateMachineHarness,
) -> Result<testing::StateMachineHarness, testing::HarnessError> =
    testing::StateMachineHarness::copy_by_snapshot;
const _: fn(&testing::StateMachineHarness) -> Result<Vec<(Bytes, Bytes)>, testing::HarnessError> =
    testing::StateMachineHarness::items;
const _: fn(&testing::StateMachineHarness) -> spec::EntryId = testing::StateMachineHarness::applied;
fn testing_state_machine_harness_check_determinism<M: state_machine::StateMachine>(
    make: impl Fn() -> M + 'static,
    commands: &[impl AsRef<[u8]>],
    queries: &[impl AsRef<[u8]>],
) -> Result<(), testing::HarnessError> {
    testing::StateMachineHarness::check_determinism(make, commands, queries)
}
implements! { testing::StateMachineHarness: Debug }

// `roadstead::client`

fn client_answer(applied: spec::Index, bytes: Bytes) -> client::Answer {
    client::Answer { applied, bytes }
}
implements! { client::Answer: Clone + Debug + Eq + PartialEq + Send + Sync }

const _: fn(client::ClientOptions) -> client::Client = client::Client::new;
const _: fn(&client::Client, GroupId) -> client::GroupClient = client::Client::group;
implements! { client::Client: Clone + Debug + Send + Sync }

// 0.2 added `tls`.
fn client_client_options(it: client::ClientOptions) {
    let _: Vec<String> = it.endpoints;
    let _: spec::wire::ClusterId = it.cluster;
    let _: Duration = it.timeout;
    let _: Duration = it.connect_timeout;
    let _: usize = it.inflight_bytes_max;
    let _: spec::wire::Limits = it.frames;
}
fn client_client_options_of(
    endpoints: impl IntoIterator<Item = impl Into<String>>,
) -> client::ClientOptions {
    client::ClientOptions::of(endpoints)
}
implements! { client::ClientOptions: Clone + Debug + Default + Send + Sync }

fn client_consistency(it: client::Consistency) {
    match it {
        client::Consistency::Linearizable => {}
        client::Consistency::Stale => {}
    }
}
implements! {
    client::Consistency: Clone + Copy + Debug + Default + DeserializeOwned + Eq + Hash + PartialEq
        + Send + Serialize + Sync
}

const fn client_group_client_id(it: &client::GroupClient) -> GroupId {
    client::GroupClient::id(it)
}
const _: fn(client::GroupClient, Duration) -> client::GroupClient =
    client::GroupClient::with_timeout;
async fn client_group_client_write(
    it: &client::GroupClient,
    command: impl AsRef<[u8]>,
) -> client::Outcome {
    client::GroupClient::write(it, command).await
}
fn client_group_client_write_is_send(
    it: &client::GroupClient,
    command: impl AsRef<[u8]> + Send + Sync,
) -> impl Future<Output = client::Outcome> + Send {
    client::GroupClient::write(it, command)
}
async fn client_group_client_query(
    it: &client::GroupClient,
    query: impl AsRef<[u8]>,
    consistency: client::Consistency,
) -> Result<client::Answer, client::Rejected> {
    client::GroupClient::query(it, query, consistency).await
}
fn client_group_client_query_is_send(
    it: &client::GroupClient,
    query: impl AsRef<[u8]> + Send + Sync,
    consistency: client::Consistency,
) -> impl Future<Output = Result<client::Answer, client::Rejected>> + Send {
    client::GroupClient::query(it, query, consistency)
}
implements! { client::GroupClient: Clone + Debug + Send + Sync }

const fn client_kv_client_new(group: client::GroupClient) -> client::KvClient {
    client::KvClient::new(group)
}
fn client_kv_client_put(
    it: &client::KvClient,
    request: kv::PutRequest,
) -> impl Future<Output = Result<kv::PutResponse, client::KvFailure>> + Send {
    client::KvClient::put(it, request)
}
fn client_kv_client_delete(
    it: &client::KvClient,
    request: kv::DeleteRangeRequest,
) -> impl Future<Output = Result<kv::DeleteRangeResponse, client::KvFailure>> + Send {
    client::KvClient::delete(it, request)
}
fn client_kv_client_compact(
    it: &client::KvClient,
    request: kv::CompactRequest,
) -> impl Future<Output = Result<kv::CompactResponse, client::KvFailure>> + Send {
    client::KvClient::compact(it, request)
}
fn client_kv_client_sweep(
    it: &client::KvClient,
) -> impl Future<Output = Result<kv::SweepResponse, client::KvFailure>> + Send {
    client::KvClient::sweep(it)
}
fn client_kv_client_txn(
    it: &client::KvClient,
    request: kv::TxnRequest,
) -> impl Future<Output = Result<kv::TxnResponse, client::KvFailure>> + Send {
    client::KvClient::txn(it, request)
}
fn client_kv_client_range(
    it: &client::KvClient,
    request: kv::RangeRequest,
    consistency: client::Consistency,
) -> impl Future<Output = Result<kv::RangeResponse, client::KvFailure>> + Send {
    client::KvClient::range(it, request, consistency)
}
fn client_kv_client_hash(
    it: &client::KvClient,
    request: kv::HashKvRequest,
    consistency: client::Consistency,
) -> impl Future<Output = Result<kv::HashKvResponse, client::KvFailure>> + Send {
    client::KvClient::hash(it, request, consistency)
}
async fn client_kv_client_get(
    it: &client::KvClient,
    key: impl Into<Bytes>,
) -> Result<Option<Bytes>, client::KvFailure> {
    client::KvClient::get(it, key).await
}
fn client_kv_client_get_is_send(
    it: &client::KvClient,
    key: impl Into<Bytes> + Send + Sync,
) -> impl Future<Output = Result<Option<Bytes>, client::KvFailure>> + Send {
    client::KvClient::get(it, key)
}
implements! { client::KvClient: Clone + Debug + Send + Sync }

fn client_kv_failure(it: client::KvFailure) {
    match it {
        client::KvFailure::Rejected(value) => typed::<client::Rejected>(value),
        client::KvFailure::Unknown(value) => typed::<client::Unknown>(value),
        client::KvFailure::Refused(value) => typed::<kv::KvError>(value),
        // 0.2 has no variant `NotKv`; the guide above uses the function of that name.
        // 0.2 added `OtherService`.
        _ => {}
    }
}
implements! {
    client::KvFailure: Clone + Debug + Display + Eq + Error + From<client::Rejected>
        + From<client::Unknown> + From<kv::KvError> + PartialEq + Send + Sync
}

fn client_outcome(it: client::Outcome) {
    match it {
        client::Outcome::Committed { index, term, answer } => {
            typed::<(spec::Index, spec::Term, Bytes)>((index, term, answer))
        }
        client::Outcome::Rejected { reason } => typed::<client::Rejected>(reason),
        client::Outcome::Unknown { why } => typed::<client::Unknown>(why),
    }
}
implements! { client::Outcome: Clone + Debug + Eq + PartialEq + Send + Sync }

fn client_rejected(it: client::Rejected) {
    match it {
        client::Rejected::TimedOut { group, last } => typed::<(GroupId, String)>((group, last)),
        client::Rejected::NoSuchGroup { group } => typed::<GroupId>(group),
        client::Rejected::TooLarge { group, limit } => typed::<(GroupId, u32)>((group, limit)),
        client::Rejected::Malformed { group, why } => typed::<(GroupId, String)>((group, why)),
        client::Rejected::DeadlineExceeded { group } => typed::<GroupId>(group),
        client::Rejected::NoSpace { group, node } => typed::<(GroupId, NodeId)>((group, node)),
        client::Rejected::PeerIsLegacy { group, why } => typed::<(GroupId, String)>((group, why)),
        client::Rejected::NoEndpoints => {}
        // 0.2 added `AnswerTooLarge`.
        _ => {}
    }
}
implements! { client::Rejected: Clone + Debug + Display + Eq + Error + PartialEq + Send + Sync }

fn client_unknown(it: client::Unknown) {
    match it {
        client::Unknown::Node(value) => typed::<String>(value),
        client::Unknown::ConnectionLost(value) => typed::<String>(value),
        client::Unknown::TimedOut => {}
        client::Unknown::Malformed(value) => typed::<String>(value),
        // 0.2 added `AnswerLost` and `Unverified`.
        _ => {}
    }
}
implements! { client::Unknown: Clone + Debug + Display + Eq + Error + PartialEq + Send + Sync }

// `roadstead::config`

fn config_cluster_id(value: u128) -> config::ClusterId {
    config::ClusterId(value)
}
const _: &str = config::ClusterId::ALLOWED;
const _: fn(&str) -> Option<config::ClusterId> = config::ClusterId::parse;
const _: fn(&str) -> config::ClusterId = config::ClusterId::of_name;
implements! {
    config::ClusterId: Clone + Copy + Debug + Display + Eq + Hash + Ord + PartialEq + PartialOrd
        + Send + Sync
}

fn config_config_error(it: config::ConfigError) {
    match it {
        config::ConfigError::Unreadable { file, source } => {
            typed::<(PathBuf, io::Error)>((file, source))
        }
        config::ConfigError::Syntax { file, line, message } => {
            typed::<(PathBuf, usize, String)>((file, line, message))
        }
        config::ConfigError::Invalid { file, line, invalid } => {
            typed::<(PathBuf, usize, config::Invalid)>((file, line, invalid))
        }
    }
}
implements! { config::ConfigError: Debug + Display + Error + Send + Sync }

// 0.2 added `history`, `progress` and `jwt`.
fn config_etcd_config(it: config::EtcdConfig) {
    let _: Option<GroupId> = it.default_group;
    let _: Vec<config::Route> = it.routes;
}
implements! { config::EtcdConfig: Clone + Debug + Default + Eq + PartialEq + Send + Sync }

// 0.2 added `genesis`; changed the type of `service`.
fn config_group_config(it: config::GroupConfig) {
    let _: GroupId = it.id;
    let _: u64 = it.generation;
    let _: config::Protocol = it.protocol;
    let _: Vec<NodeId> = it.members;
}
fn config_group_config_check_on(
    it: &config::GroupConfig,
    node: NodeId,
    has_address: impl Fn(NodeId) -> bool,
) -> Result<(), config::Invalid> {
    config::GroupConfig::check_on(it, node, has_address)
}
implements! { config::GroupConfig: Clone + Debug + Eq + PartialEq + Send + Sync }

// 0.2 added `genesis`.
fn config_group_draft<'d>(it: config::GroupDraft<'d>) {
    let _: i64 = it.id;
    let _: Option<u64> = it.generation;
    let _: Option<&'d str> = it.service;
    let _: Option<&'d str> = it.protocol;
    let _: &'d [u32] = it.members;
}
fn config_group_draft_check(
    it: &config::GroupDraft<'_>,
) -> Result<config::GroupConfig, config::Invalid> {
    config::GroupDraft::check(it)
}
implements! { config::GroupDraft<'static>: Clone + Debug + Default + Eq + PartialEq + Send + Sync }

const _: u32 = config::HEARTBEATS_PER_ELECTION_TIMEOUT;

fn config_header_policy(it: config::HeaderPolicy) {
    match it {
        config::HeaderPolicy::Auto => {}
        config::HeaderPolicy::Legacy => {}
        config::HeaderPolicy::Extended => {}
    }
}
implements! { config::HeaderPolicy: Clone + Copy + Debug + Default + Eq + PartialEq + Send + Sync }

fn config_host_port(host: String, port: u16) -> config::HostPort {
    config::HostPort { host, port }
}
implements! {
    config::HostPort: Clone + Debug + Display + Eq + FromStr<Err = config::NotHostPort> + Hash + Ord
        + PartialEq + PartialOrd + Send + Sync
}

fn config_invalid(key: String, problem: config::Problem) -> config::Invalid {
    config::Invalid { key, problem }
}
fn config_invalid_new(key: impl Into<String>, problem: config::Problem) -> config::Invalid {
    config::Invalid::new(key, problem)
}
implements! { config::Invalid: Clone + Debug + Display + Eq + Error + PartialEq + Send + Sync }

const _: &[(&str, &[&str])] = config::KEYS;

// 0.2 added `snapshot_bytes`.
fn config_limits(it: config::Limits) {
    let _: usize = it.max_entry_bytes;
    let _: usize = it.max_frame_bytes;
    let _: usize = it.inflight_messages;
    let _: usize = it.inflight_entries;
    let _: usize = it.entries_per_message;
    let _: usize = it.group_writes;
    let _: usize = it.group_write_bytes;
    let _: usize = it.group_reads;
    let _: usize = it.peer_queue_bytes;
    let _: usize = it.apply_queue_bytes;
    let _: usize = it.log_cache_bytes;
    let _: u64 = it.snapshot_entries;
    let _: u64 = it.snapshot_keep_entries;
    let _: usize = it.snapshot_chunk_bytes;
    let _: usize = it.snapshot_window_bytes;
    let _: usize = it.max_connections;
    let _: usize = it.connection_requests;
    let _: usize = it.http_body_bytes;
    let _: usize = it.max_groups;
}
const _: &[config::Parameter] = config::Limits::PARAMETERS;
const _: fn(&config::Limits) -> Result<(), config::Invalid> = config::Limits::check;
implements! { config::Limits: Clone + Copy + Debug + Default + Eq + PartialEq + Send + Sync }

fn config_log_config(format: config::LogFormat, level: config::LogLevel) -> config::LogConfig {
    config::LogConfig { format, level }
}
implements! { config::LogConfig: Clone + Copy + Debug + Default + Eq + PartialEq + Send + Sync }

fn config_log_format(it: config::LogFormat) {
    match it {
        config::LogFormat::Text => {}
        config::LogFormat::Json => {}
    }
}
#[cfg(feature = "cli")]
implements! { config::LogFormat: clap::ValueEnum }
implements! { config::LogFormat: Clone + Copy + Debug + Default + Eq + PartialEq + Send + Sync }

fn config_log_level(it: config::LogLevel) {
    match it {
        config::LogLevel::Error => {}
        config::LogLevel::Warn => {}
        config::LogLevel::Info => {}
        config::LogLevel::Debug => {}
        config::LogLevel::Trace => {}
    }
}
#[cfg(feature = "cli")]
implements! { config::LogLevel: clap::ValueEnum }
implements! {
    config::LogLevel: Clone + Copy + Debug + Default + Eq + Ord + PartialEq + PartialOrd + Send
        + Sync
}

const _: usize = config::MEMBERS_MAX;

// 0.2 added `keys` and `tls`.
fn config_node_config(it: config::NodeConfig) {
    let _: NodeId = it.node;
    let _: config::ClusterId = it.cluster;
    let _: SocketAddr = it.listen;
    let _: PathBuf = it.data;
    let _: BTreeMap<NodeId, config::HostPort> = it.peers;
    let _: config::HeaderPolicy = it.header;
    let _: Vec<config::GroupConfig> = it.groups;
    let _: config::EtcdConfig = it.etcd;
    let _: config::Timers = it.timers;
    let _: config::Limits = it.limits;
    let _: Option<u64> = it.reserve_bytes;
    let _: Option<config::Token> = it.admin_token;
    let _: config::LogConfig = it.log;
}
const _: fn(&Path) -> Result<config::NodeConfig, config::ConfigError> = config::NodeConfig::load;
const _: fn(&Path, &str) -> Result<config::NodeConfig, config::ConfigError> =
    config::NodeConfig::parse;
implements! { config::NodeConfig: Clone + Debug + Send + Sync }

fn config_not_host_port() -> config::NotHostPort {
    config::NotHostPort
}
implements! {
    config::NotHostPort: Clone + Copy + Debug + Display + Eq + Error + PartialEq + Send + Sync
}

const _: usize = config::PBFT_MEMBERS_MIN;

fn config_parameter(
    section: &'static str,
    key: &'static str,
    default: u64,
    fast: u64,
    min: u64,
    max: u64,
    about: &'static str,
) -> config::Parameter {
    config::Parameter { section, key, default, fast, min, max, about }
}
implements! { config::Parameter: Clone + Copy + Debug + Eq + PartialEq + Send + Sync }

fn config_problem(it: config::Problem) {
    match it {
        config::Problem::UnknownKey { allowed } => typed::<String>(allowed),
        config::Problem::Missing { allowed } => typed::<String>(allowed),
        config::Problem::WrongType { found, allowed } => {
            typed::<(String, String)>((found, allowed))
        }
        config::Problem::OutOfRange { value, allowed } => {
            typed::<(String, String)>((value, allowed))
        }
        config::Problem::Duplicate { value } => typed::<String>(value),
        config::Problem::Conflict { value, rule } => typed::<(String, String)>((value, rule)),
        config::Problem::NoPeerAddress { member } => typed::<u32>(member),
        config::Problem::NotAMember { node, members } => typed::<(u32, String)>((node, members)),
        config::Problem::Protocol { asked, because } => {
            typed::<(&'static str, String)>((asked, because))
        }
        // 0.2 added `Key`.
        _ => {}
    }
}
implements! { config::Problem: Clone + Debug + Display + Eq + Error + PartialEq + Send + Sync }

// 0.2 added `Pbft`.
const _: config::Protocol = config::Protocol::Raft;
const fn config_protocol_name(it: config::Protocol) -> &'static str {
    config::Protocol::name(it)
}
const _: fn(Option<&str>, usize) -> Result<config::Protocol, config::Problem> =
    config::Protocol::choose;
implements! {
    config::Protocol: Clone + Copy + Debug + Display + Eq + Hash + PartialEq + Send + Sync
}

fn config_route(prefix: String, group: GroupId) -> config::Route {
    config::Route { prefix, group }
}
implements! { config::Route: Clone + Debug + Eq + PartialEq + Send + Sync }

fn config_service(it: config::Service) {
    match it {
        config::Service::Kv => {}
    }
}
const _: &str = config::Service::ALLOWED;
const fn config_service_name(it: config::Service) -> &'static str {
    config::Service::name(it)
}
const _: fn(&str) -> Option<config::Service> = config::Service::parse;
implements! {
    config::Service: Clone + Copy + Debug + Display + Eq + Hash + PartialEq + Send + Sync
}

// 0.2 added `removed_keep`.
fn config_timers(it: config::Timers) {
    let _: Duration = it.heartbeat;
    let _: Duration = it.election_timeout;
    let _: Duration = it.disk_stall;
    let _: Duration = it.request_timeout;
    let _: Duration = it.connect_timeout;
    let _: Duration = it.handshake_timeout;
    let _: Duration = it.read_timeout;
    let _: Duration = it.reconnect_min;
    let _: Duration = it.reconnect_max;
    let _: Duration = it.state_sync;
    let _: Duration = it.shutdown;
}
const _: &[config::Parameter] = config::Timers::PARAMETERS;
const _: fn() -> config::Timers = config::Timers::fast;
const _: fn(&config::Timers) -> Result<(), config::Invalid> = config::Timers::check;
implements! { config::Timers: Clone + Copy + Debug + Default + Eq + PartialEq + Send + Sync }

const _: &str = config::Token::ALLOWED;
const _: fn(&str) -> Option<config::Token> = config::Token::parse;
const _: fn(&config::Token, &[u8]) -> bool = config::Token::matches;
implements! { config::Token: Clone + Debug + Eq + PartialEq + Send + Sync }

const _: fn(&str) -> Vec<&'static str> = config::keys_of;

// `roadstead::launcher`

const _: Duration = launcher::DROP_DEADLINE;

implements! { launcher::Fatal: Clone + Debug + Display + Eq + Error + PartialEq + Send + Sync }

const _: fn(&launcher::Group) -> GroupId = launcher::Group::id;
const _: fn(launcher::Group, Duration) -> launcher::Group = launcher::Group::with_timeout;
async fn launcher_group_write(it: &launcher::Group, command: impl Into<Bytes>) -> shard::Response {
    launcher::Group::write(it, command).await
}
fn launcher_group_write_is_send(
    it: &launcher::Group,
    command: impl Into<Bytes> + Send + Sync,
) -> impl Future<Output = shard::Response> + Send {
    launcher::Group::write(it, command)
}
async fn launcher_group_query(it: &launcher::Group, query: impl Into<Bytes>) -> shard::Response {
    launcher::Group::query(it, query).await
}
fn launcher_group_query_is_send(
    it: &launcher::Group,
    query: impl Into<Bytes> + Send + Sync,
) -> impl Future<Output = shard::Response> + Send {
    launcher::Group::query(it, query)
}
async fn launcher_group_query_stale(
    it: &launcher::Group,
    query: impl Into<Bytes>,
) -> shard::Response {
    launcher::Group::query_stale(it, query).await
}
fn launcher_group_query_stale_is_send(
    it: &launcher::Group,
    query: impl Into<Bytes> + Send + Sync,
) -> impl Future<Output = shard::Response> + Send {
    launcher::Group::query_stale(it, query)
}
fn launcher_group_status(
    it: &launcher::Group,
) -> impl Future<Output = Option<types::GroupStatus>> + Send {
    launcher::Group::status(it)
}
fn launcher_group_snapshot(
    it: &launcher::Group,
) -> impl Future<Output = Result<spec::Index, node::GroupError>> + Send {
    launcher::Group::snapshot(it)
}
implements! { launcher::Group: Clone + Debug + Send + Sync }

fn launcher_launcher_bind(
    addr: SocketAddr,
    options: node::NodeOptions,
) -> impl Future<Output = Result<launcher::Launcher, node::StartError>> + Send {
    launcher::Launcher::bind(addr, options)
}
const _: fn(&launcher::Launcher) -> SocketAddr = launcher::Launcher::local_addr;
const _: fn(&launcher::Launcher) -> &node::Handle = launcher::Launcher::handle;
async fn launcher_launcher_add_group(
    it: &launcher::Launcher,
    options: node::GroupOptions,
    machine: impl state_machine::StateMachine,
) -> Result<launcher::Group, node::GroupError> {
    launcher::Launcher::add_group(it, options, machine).await
}
fn launcher_launcher_add_group_is_send(
    it: &launcher::Launcher,
    options: node::GroupOptions,
    machine: impl state_machine::StateMachine,
) -> impl Future<Output = Result<launcher::Group, node::GroupError>> + Send {
    launcher::Launcher::add_group(it, options, machine)
}
fn launcher_launcher_add_group_of_service(
    it: &launcher::Launcher,
    options: node::GroupOptions,
) -> impl Future<Output = Result<launcher::Group, node::GroupError>> + Send {
    launcher::Launcher::add_group_of_service(it, options)
}
fn launcher_launcher_remove_group(
    it: &launcher::Launcher,
    group: GroupId,
) -> impl Future<Output = Result<spec::Incarnation, node::GroupError>> + Send {
    launcher::Launcher::remove_group(it, group)
}
fn launcher_launcher_group(
    it: &launcher::Launcher,
    group: GroupId,
) -> impl Future<Output = Option<launcher::Group>> + Send {
    launcher::Launcher::group(it, group)
}
fn launcher_launcher_groups(
    it: &launcher::Launcher,
) -> impl Future<Output = Vec<types::GroupStatus>> + Send {
    launcher::Launcher::groups(it)
}
fn launcher_launcher_status(
    it: &launcher::Launcher,
) -> impl Future<Output = Option<types::NodeStatus>> + Send {
    launcher::Launcher::status(it)
}
fn launcher_launcher_ended(
    it: &mut launcher::Launcher,
) -> impl Future<Output = Result<(), launcher::Fatal>> + Send {
    launcher::Launcher::ended(it)
}
fn launcher_launcher_shutdown(
    it: launcher::Launcher,
    deadline: Duration,
) -> impl Future<Output = Result<(), launcher::Fatal>> + Send {
    launcher::Launcher::shutdown(it, deadline)
}
implements! { launcher::Launcher: Debug + Send + Sync }

// `roadstead::node`

fn node_data(it: node::Data) {
    match it {
        node::Data::Folder(value) => typed::<PathBuf>(value),
        node::Data::Memory => {}
    }
}
implements! { node::Data: Clone + Debug + Display + Eq + PartialEq + Send + Sync }

fn node_factory(it: node::Factory) -> Box<dyn Fn() -> Box<dyn state_machine::StateMachine> + Send> {
    it
}

fn node_group_error(it: node::GroupError) {
    match it {
        node::GroupError::Registry { group, reason } => {
            typed::<(GroupId, store::RegistryError)>((group, reason))
        }
        node::GroupError::Differs { group, key, found, recorded } => {
            typed::<(GroupId, &'static str, String, String)>((group, key, found, recorded))
        }
        node::GroupError::Service { group, service, known } => {
            typed::<(GroupId, String, String)>((group, service, known))
        }
        node::GroupError::Members { group, reason } => typed::<(GroupId, String)>((group, reason)),
        node::GroupError::PeerIsLegacy { group, who } => typed::<(GroupId, String)>((group, who)),
        node::GroupError::TooMany { group, limit } => typed::<(GroupId, usize)>((group, limit)),
        node::GroupError::NoSuchGroup(value) => typed::<GroupId>(value),
        node::GroupError::Failed { group, reason } => typed::<(GroupId, String)>((group, reason)),
        node::GroupError::ShuttingDown => {}
        // 0.2 added `Genesis`, `NotPassedOn`, `NotChanged` and `Busy`.
        _ => {}
    }
}
implements! { node::GroupError: Clone + Debug + Display + Eq + Error + PartialEq + Send + Sync }

// 0.2 added `genesis` and `is_new`.
fn node_group_options(it: node::GroupOptions) {
    let _: GroupId = it.group;
    let _: u64 = it.generation;
    let _: String = it.service;
    let _: config::Protocol = it.protocol;
    let _: Vec<NodeId> = it.members;
}
const _: fn(GroupId, &str, &[NodeId]) -> node::GroupOptions = node::GroupOptions::raft;
implements! {
    node::GroupOptions: Clone + Debug + Eq + From<config::GroupConfig> + PartialEq + Send + Sync
}

fn node_handle_request(
    it: &node::Handle,
    group: GroupId,
    operation: shard::Operation,
    timeout: Duration,
) -> impl Future<Output = shard::Response> + Send {
    node::Handle::request(it, group, operation, timeout)
}
fn node_handle_add_group(
    it: &node::Handle,
    options: node::GroupOptions,
    machine: Option<Box<dyn state_machine::StateMachine>>,
) -> impl Future<Output = Result<spec::Incarnation, node::GroupError>> + Send {
    node::Handle::add_group(it, options, machine)
}
fn node_handle_remove_group(
    it: &node::Handle,
    group: GroupId,
) -> impl Future<Output = Result<spec::Incarnation, node::GroupError>> + Send {
    node::Handle::remove_group(it, group)
}
fn node_handle_group(
    it: &node::Handle,
    group: GroupId,
) -> impl Future<Output = Option<types::GroupStatus>> + Send {
    node::Handle::group(it, group)
}
fn node_handle_groups(it: &node::Handle) -> impl Future<Output = Vec<types::GroupStatus>> + Send {
    node::Handle::groups(it)
}
fn node_handle_status(it: &node::Handle) -> impl Future<Output = Option<types::NodeStatus>> + Send {
    node::Handle::status(it)
}
fn node_handle_log(
    it: &node::Handle,
    group: GroupId,
    from: spec::Index,
    to: spec::Index,
) -> impl Future<Output = Result<types::LogPage, node::GroupError>> + Send {
    node::Handle::log(it, group, from, to)
}
fn node_handle_snapshot(
    it: &node::Handle,
    group: GroupId,
) -> impl Future<Output = Result<spec::Index, node::GroupError>> + Send {
    node::Handle::snapshot(it, group)
}
fn node_handle_observe(
    it: &node::Handle,
) -> impl Future<Output = Option<node::Observation>> + Send {
    node::Handle::observe(it)
}
fn node_handle_shutdown(it: &node::Handle, deadline: Duration) -> impl Future<Output = ()> + Send {
    node::Handle::shutdown(it, deadline)
}
implements! { node::Handle: Clone + Debug + Send + Sync }

// 0.2 added `tls` and `keys`.
fn node_node_options(it: node::NodeOptions) {
    let _: NodeId = it.node;
    let _: u128 = it.cluster;
    let _: SocketAddr = it.listen;
    let _: node::Data = it.data;
    let _: BTreeMap<NodeId, String> = it.peers;
    let _: config::HeaderPolicy = it.header;
    let _: config::Timers = it.timers;
    let _: config::Limits = it.limits;
    let _: Option<u64> = it.reserve_bytes;
    let _: Option<config::Token> = it.admin_token;
    let _: Vec<node::GroupOptions> = it.groups;
    let _: config::EtcdConfig = it.etcd;
    let _: node::Services = it.services;
    let _: store::open::Engines = it.engines;
    let _: Option<PathBuf> = it.trace;
    let _: Option<PathBuf> = it.dumps;
}
fn node_node_options_new(
    node: NodeId,
    listen: SocketAddr,
    data: impl Into<PathBuf>,
) -> node::NodeOptions {
    node::NodeOptions::new(node, listen, data)
}
const _: fn(NodeId, SocketAddr) -> node::NodeOptions = node::NodeOptions::in_memory;
implements! { node::NodeOptions: Debug + From<config::NodeConfig> + Send }

// 0.2 added `latencies`.
fn node_observation(it: node::Observation) {
    let _: types::NodeStatus = it.status;
    let _: Vec<types::GroupStatus> = it.groups;
    let _: shard::Counters = it.counters;
    let _: port::PortStatus = it.port;
    let _: Arc<store::stats::StorageStats> = it.storage;
}
implements! { node::Observation: Send + Sync }

const _: fn() -> node::Services = node::Services::none;
fn node_services_with(
    it: node::Services,
    name: &str,
    factory: impl Fn() -> Box<dyn state_machine::StateMachine> + Send + 'static,
) -> node::Services {
    node::Services::with(it, name, factory)
}
implements! { node::Services: Debug + Default + Send }

fn node_start_error(it: node::StartError) {
    match it {
        node::StartError::Store { folder, source } => {
            typed::<(String, store::OpenError)>((folder, source))
        }
        node::StartError::Space { folder, source } => {
            typed::<(String, store::space::SpaceError)>((folder, source))
        }
        node::StartError::Trace { folder, source } => {
            typed::<(String, io::Error)>((folder, source))
        }
        node::StartError::Bind(value) => typed::<port::BindError>(value),
        node::StartError::Group(value) => typed::<node::GroupError>(value),
        node::StartError::System { what, source } => {
            typed::<(&'static str, io::Error)>((what, source))
        }
        node::StartError::Stopped(value) => typed::<String>(value),
        // 0.2 added `Files` and `Tls`.
        _ => {}
    }
}
const _: fn(&node::StartError) -> u8 = node::StartError::exit_code;
implements! {
    node::StartError: Debug + Display + Error + From<node::GroupError> + From<port::BindError>
        + Send + Sync
}

// `roadstead::service::kv`

const _: usize = kv::ANSWER_BYTES_MAX;

fn kv_answer<B>(it: kv::Answer<B>) -> Result<kv::Response<B>, kv::KvError> {
    it
}

const _: usize = kv::COMMAND_BYTES_MAX;

fn kv_compact_request(revision: i64) -> kv::CompactRequest {
    kv::CompactRequest { revision }
}
implements! {
    kv::CompactRequest: Clone + Copy + Debug + Default + DeserializeOwned + Eq + PartialEq + Send
        + Serialize + Sync
}

fn kv_compact_response(revision: i64) -> kv::CompactResponse {
    kv::CompactResponse { revision }
}
implements! {
    kv::CompactResponse: Clone + Copy + Debug + Default + DeserializeOwned + Eq + PartialEq + Send
        + Serialize + Sync
}

fn kv_compare<B>(
    key: B,
    range_end: B,
    result: kv::CompareResult,
    target: kv::CompareTarget<B>,
) -> kv::Compare<B> {
    kv::Compare { key, range_end, result, target }
}
implements! {
    kv::Compare: Clone + Debug + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync
}

fn kv_compare_result(it: kv::CompareResult) {
    match it {
        kv::CompareResult::Equal => {}
        kv::CompareResult::Greater => {}
        kv::CompareResult::Less => {}
        kv::CompareResult::NotEqual => {}
    }
}
implements! {
    kv::CompareResult: Clone + Copy + Debug + DeserializeOwned + Eq + PartialEq + Send + Serialize
        + Sync
}

fn kv_compare_target<B>(it: kv::CompareTarget<B>) {
    match it {
        kv::CompareTarget::Version(value) => typed::<i64>(value),
        kv::CompareTarget::Create(value) => typed::<i64>(value),
        kv::CompareTarget::Mod(value) => typed::<i64>(value),
        kv::CompareTarget::Value(value) => typed::<B>(value),
        kv::CompareTarget::Lease(value) => typed::<i64>(value),
    }
}
implements! { kv::CompareTarget<&'static [u8]>: Copy }
implements! {
    kv::CompareTarget: Clone + Debug + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync
}

fn kv_delete_range_request<B>(key: B, range_end: B, prev_kv: bool) -> kv::DeleteRangeRequest<B> {
    kv::DeleteRangeRequest { key, range_end, prev_kv }
}
fn kv_delete_range_request_key(key: impl Into<Bytes>) -> kv::DeleteRangeRequest {
    kv::DeleteRangeRequest::key(key)
}
fn kv_delete_range_request_prefix(prefix: impl Into<Bytes>) -> kv::DeleteRangeRequest {
    kv::DeleteRangeRequest::prefix(prefix)
}
implements! {
    kv::DeleteRangeRequest: Clone + Debug + Default + DeserializeOwned + Eq + PartialEq + Send
        + Serialize + Sync
}

fn kv_delete_range_response<B>(
    revision: i64,
    deleted: i64,
    prev_kvs: Vec<kv::KeyValue<B>>,
) -> kv::DeleteRangeResponse<B> {
    kv::DeleteRangeResponse { revision, deleted, prev_kvs }
}
implements! {
    kv::DeleteRangeResponse: Clone + Debug + Default + DeserializeOwned + Eq + PartialEq + Send
        + Serialize + Sync
}

fn kv_hash_kv_request(revision: i64) -> kv::HashKvRequest {
    kv::HashKvRequest { revision }
}
implements! {
    kv::HashKvRequest: Clone + Copy + Debug + Default + DeserializeOwned + Eq + PartialEq + Send
        + Serialize + Sync
}

fn kv_hash_kv_response(
    revision: i64,
    hash: u32,
    hash_revision: i64,
    compact_revision: i64,
) -> kv::HashKvResponse {
    kv::HashKvResponse { revision, hash, hash_revision, compact_revision }
}
implements! {
    kv::HashKvResponse: Clone + Copy + Debug + Default + DeserializeOwned + Eq + PartialEq + Send
        + Serialize + Sync
}

fn kv_key_value<B>(
    key: B,
    create_revision: i64,
    mod_revision: i64,
    version: i64,
    value: B,
    lease: i64,
) -> kv::KeyValue<B> {
    kv::KeyValue { key, create_revision, mod_revision, version, value, lease }
}
implements! {
    kv::KeyValue: Clone + Debug + Default + DeserializeOwned + Eq + PartialEq + Send + Serialize
        + Sync
}

implements! { kv::Kv: Debug + Default + Send + Sync + state_machine::StateMachine }

fn kv_kv_error(it: kv::KvError) {
    match it {
        kv::KvError::Compacted => {}
        kv::KvError::FutureRevision => {}
        kv::KvError::EmptyKey => {}
        kv::KvError::KeyNotFound => {}
        kv::KvError::ValueProvided => {}
        kv::KvError::LeaseProvided => {}
        kv::KvError::LeaseNotFound => {}
        kv::KvError::TooManyOps => {}
        kv::KvError::DuplicateKey => {}
        kv::KvError::Malformed => {}
        kv::KvError::TooLarge => {}
        kv::KvError::QueryWrites => {}
        kv::KvError::AnswerTooLarge => {}
        // 0.2 added `TooManyKeys`, `LeaseExists`, `LeaseTtlTooLarge`, `Auth`, `NotEmpty`,
        // `NoSpace`, `Corrupt` and `TooManyAlarms`.
        _ => {}
    }
}
implements! {
    kv::KvError: Clone + Copy + Debug + DeserializeOwned + Display + Eq + Error + Hash + PartialEq
        + Send + Serialize + Sync
}

fn kv_malformed() -> kv::Malformed {
    kv::Malformed
}
implements! { kv::Malformed: Clone + Copy + Debug + Display + Eq + Error + PartialEq + Send + Sync }

fn kv_put_request<B>(
    key: B,
    value: B,
    lease: i64,
    prev_kv: bool,
    ignore_value: bool,
    ignore_lease: bool,
) -> kv::PutRequest<B> {
    kv::PutRequest { key, value, lease, prev_kv, ignore_value, ignore_lease }
}
fn kv_put_request_new(key: impl Into<Bytes>, value: impl Into<Bytes>) -> kv::PutRequest {
    kv::PutRequest::new(key, value)
}
implements! {
    kv::PutRequest: Clone + Debug + Default + DeserializeOwned + Eq + PartialEq + Send + Serialize
        + Sync
}

fn kv_put_response<B>(revision: i64, prev_kv: Option<kv::KeyValue<B>>) -> kv::PutResponse<B> {
    kv::PutResponse { revision, prev_kv }
}
implements! {
    kv::PutResponse: Clone + Debug + Default + DeserializeOwned + Eq + PartialEq + Send + Serialize
        + Sync
}

fn kv_range_request<B>(
    key: B,
    range_end: B,
    limit: i64,
    revision: i64,
    sort_order: kv::SortOrder,
    sort_target: kv::SortTarget,
    keys_only: bool,
    count_only: bool,
    min_mod_revision: i64,
    max_mod_revision: i64,
    min_create_revision: i64,
    max_create_revision: i64,
) -> kv::RangeRequest<B> {
    kv::RangeRequest {
        key,
        range_end,
        limit,
        revision,
        sort_order,
        sort_target,
        keys_only,
        count_only,
        min_mod_revision,
        max_mod_revision,
        min_create_revision,
        max_create_revision,
    }
}
fn kv_range_request_key(key: impl Into<Bytes>) -> kv::RangeRequest {
    kv::RangeRequest::key(key)
}
fn kv_range_request_prefix(prefix: impl Into<Bytes>) -> kv::RangeRequest {
    kv::RangeRequest::prefix(prefix)
}
implements! {
    kv::RangeRequest: Clone + Debug + Default + DeserializeOwned + Eq + PartialEq + Send + Serialize
        + Sync
}

fn kv_range_response<B>(
    revision: i64,
    kvs: Vec<kv::KeyValue<B>>,
    more: bool,
    count: i64,
) -> kv::RangeResponse<B> {
    kv::RangeResponse { revision, kvs, more, count }
}
implements! {
    kv::RangeResponse: Clone + Debug + Default + DeserializeOwned + Eq + PartialEq + Send
        + Serialize + Sync
}

fn kv_request<B>(it: kv::Request<B>) {
    match it {
        kv::Request::Range(value) => typed::<kv::RangeRequest<B>>(value),
        kv::Request::Put(value) => typed::<kv::PutRequest<B>>(value),
        kv::Request::DeleteRange(value) => typed::<kv::DeleteRangeRequest<B>>(value),
        kv::Request::Txn(value) => typed::<kv::TxnRequest<B>>(value),
        kv::Request::Compact(value) => typed::<kv::CompactRequest>(value),
        kv::Request::Sweep => {}
        kv::Request::HashKv(value) => typed::<kv::HashKvRequest>(value),
        // 0.2 added `Changes`, `Lease`, `Auth`, `Export`, `Import` and `Alarm`.
        _ => {}
    }
}
fn kv_request_is_read_only<B>(it: &kv::Request<B>) -> bool {
    kv::Request::is_read_only(it)
}
const _: fn(&kv::Request) -> Bytes = kv::Request::encode;
implements! {
    kv::Request: Clone + Debug + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync
}

fn kv_request_op<B>(it: kv::RequestOp<B>) {
    match it {
        kv::RequestOp::Range(value) => typed::<kv::RangeRequest<B>>(value),
        kv::RequestOp::Put(value) => typed::<kv::PutRequest<B>>(value),
        kv::RequestOp::DeleteRange(value) => typed::<kv::DeleteRangeRequest<B>>(value),
        kv::RequestOp::Txn(value) => typed::<kv::TxnRequest<B>>(value),
    }
}
implements! {
    kv::RequestOp: Clone + Debug + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync
}

fn kv_response<B>(it: kv::Response<B>) {
    match it {
        kv::Response::Range(value) => typed::<kv::RangeResponse<B>>(value),
        kv::Response::Put(value) => typed::<kv::PutResponse<B>>(value),
        kv::Response::DeleteRange(value) => typed::<kv::DeleteRangeResponse<B>>(value),
        kv::Response::Txn(value) => typed::<kv::TxnResponse<B>>(value),
        kv::Response::Compact(value) => typed::<kv::CompactResponse>(value),
        kv::Response::Sweep(value) => typed::<kv::SweepResponse>(value),
        kv::Response::HashKv(value) => typed::<kv::HashKvResponse>(value),
        // 0.2 added `Changes`, `Lease`, `Auth`, `Export`, `Import` and `Alarm`.
        _ => {}
    }
}
const _: fn(&kv::Answer) -> Bytes = kv::Response::encode;
implements! {
    kv::Response: Clone + Debug + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync
}

fn kv_response_op<B>(it: kv::ResponseOp<B>) {
    match it {
        kv::ResponseOp::Range(value) => typed::<kv::RangeResponse<B>>(value),
        kv::ResponseOp::Put(value) => typed::<kv::PutResponse<B>>(value),
        kv::ResponseOp::DeleteRange(value) => typed::<kv::DeleteRangeResponse<B>>(value),
        kv::ResponseOp::Txn(value) => typed::<kv::TxnResponse<B>>(value),
    }
}
implements! {
    kv::ResponseOp: Clone + Debug + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync
}

const _: usize = kv::SWEEP_COMMAND_MAX;

fn kv_sort_order(it: kv::SortOrder) {
    match it {
        kv::SortOrder::None => {}
        kv::SortOrder::Ascend => {}
        kv::SortOrder::Descend => {}
    }
}
implements! {
    kv::SortOrder: Clone + Copy + Debug + Default + DeserializeOwned + Eq + PartialEq + Send
        + Serialize + Sync
}

fn kv_sort_target(it: kv::SortTarget) {
    match it {
        kv::SortTarget::Key => {}
        kv::SortTarget::Version => {}
        kv::SortTarget::Create => {}
        kv::SortTarget::Mod => {}
        kv::SortTarget::Value => {}
    }
}
implements! {
    kv::SortTarget: Clone + Copy + Debug + Default + DeserializeOwned + Eq + PartialEq + Send
        + Serialize + Sync
}

fn kv_sweep_response(revision: i64, pending: bool) -> kv::SweepResponse {
    kv::SweepResponse { revision, pending }
}
implements! {
    kv::SweepResponse: Clone + Copy + Debug + Default + DeserializeOwned + Eq + PartialEq + Send
        + Serialize + Sync
}

const _: u8 = kv::TXN_DEPTH_MAX;

const _: usize = kv::TXN_OPS_MAX;

fn kv_txn_request<B>(
    compare: Vec<kv::Compare<B>>,
    success: Vec<kv::RequestOp<B>>,
    failure: Vec<kv::RequestOp<B>>,
) -> kv::TxnRequest<B> {
    kv::TxnRequest { compare, success, failure }
}
fn kv_txn_request_is_read_only<B>(it: &kv::TxnRequest<B>) -> bool {
    kv::TxnRequest::is_read_only(it)
}
implements! {
    kv::TxnRequest: Clone + Debug + Default + DeserializeOwned + Eq + PartialEq + Send + Serialize
        + Sync
}

fn kv_txn_response<B>(
    revision: i64,
    succeeded: bool,
    responses: Vec<kv::ResponseOp<B>>,
) -> kv::TxnResponse<B> {
    kv::TxnResponse { revision, succeeded, responses }
}
implements! {
    kv::TxnResponse: Clone + Debug + Default + DeserializeOwned + Eq + PartialEq + Send + Serialize
        + Sync
}

fn kv_decode<'a, T: Deserialize<'a>>(bytes: &'a [u8]) -> Result<T, kv::Malformed> {
    kv::decode(bytes)
}

const _: fn(&[u8]) -> Bytes = kv::prefix_end;

// `roadstead::state_machine`

// 0.2 added `awaited`.
fn state_machine_command(it: state_machine::Command) {
    let _: spec::EntryId = it.id;
    let _: Bytes = it.payload;
}
implements! { state_machine::Command: Clone + Debug + Send + Sync }

const _: usize = state_machine::KEY_BYTES_MAX;

struct LeastStateMachine;
impl state_machine::StateMachine for LeastStateMachine {
    fn apply(
        &mut self,
        _: &[state_machine::Command],
        _: &mut dyn state_machine::StateWrite,
        _: &mut Vec<Bytes>,
    ) -> Result<(), state_machine::StateMachineError> {
        unreachable!()
    }
    fn query(
        &self,
        _: &[u8],
        _: &dyn state_machine::StateRead,
    ) -> Result<Bytes, state_machine::StateMachineError> {
        unreachable!()
    }
}
struct WholeStateMachine;
impl state_machine::StateMachine for WholeStateMachine {
    fn open(
        &mut self,
        _: &dyn state_machine::StateRead,
    ) -> Result<(), state_machine::StateMachineError> {
        unreachable!()
    }
    fn apply(
        &mut self,
        _: &[state_machine::Command],
        _: &mut dyn state_machine::StateWrite,
        _: &mut Vec<Bytes>,
    ) -> Result<(), state_machine::StateMachineError> {
        unreachable!()
    }
    fn query(
        &self,
        _: &[u8],
        _: &dyn state_machine::StateRead,
    ) -> Result<Bytes, state_machine::StateMachineError> {
        unreachable!()
    }
}
const _: Option<&dyn state_machine::StateMachine> = None;
fn state_machine_state_machine_supertraits(
    it: impl state_machine::StateMachine,
) -> impl Send + 'static {
    it
}

fn state_machine_state_machine_error(it: state_machine::StateMachineError) {
    match it {
        state_machine::StateMachineError::Engine(value) => {
            typed::<store::engine::EngineError>(value)
        }
        state_machine::StateMachineError::Corrupt(value) => typed::<String>(value),
    }
}
implements! {
    state_machine::StateMachineError: Debug + Display + Error + From<store::engine::EngineError>
        + Send + Sync
}

struct LeastStateRead;
impl state_machine::StateRead for LeastStateRead {
    fn get(&self, _: &[u8]) -> Result<Option<Bytes>, state_machine::StateMachineError> {
        unreachable!()
    }
    fn scan(
        &self,
        _: Range<&[u8]>,
        _: state_machine::VisitState<'_>,
    ) -> Result<(), state_machine::StateMachineError> {
        unreachable!()
    }
}
const _: Option<&dyn state_machine::StateRead> = None;

impl state_machine::StateWrite for LeastStateRead {
    fn put(&mut self, _: Bytes, _: Bytes) {
        unreachable!()
    }
    fn delete(&mut self, _: Bytes) {
        unreachable!()
    }
}
const _: Option<&dyn state_machine::StateWrite> = None;
fn state_machine_state_write_supertraits(
    it: &dyn state_machine::StateWrite,
) -> &dyn state_machine::StateRead {
    it
}

const _: usize = state_machine::VALUE_BYTES_MAX;

fn state_machine_visit_state<'a>(
    it: state_machine::VisitState<'a>,
) -> &'a mut dyn FnMut(&[u8], Bytes) -> Result<ControlFlow<()>, state_machine::StateMachineError> {
    it
}

// `roadstead::api::types`

fn types_alarm(kind: types::AlarmKind, seconds: f64, reason: String) -> types::Alarm {
    types::Alarm { kind, seconds, reason }
}
implements! { types::Alarm: Clone + Debug + DeserializeOwned + PartialEq + Send + Serialize + Sync }

fn types_alarm_kind(it: types::AlarmKind) {
    match it {
        types::AlarmKind::NoSpace => {}
    }
}
const _: [types::AlarmKind; 1] = types::AlarmKind::ALL;
const fn types_alarm_kind_name(it: types::AlarmKind) -> &'static str {
    types::AlarmKind::name(it)
}
implements! {
    types::AlarmKind: Clone + Copy + Debug + DeserializeOwned + Display + Eq + PartialEq + Send
        + Serialize + Sync
}

fn types_entry_kind(it: types::EntryKind) {
    match it {
        types::EntryKind::Noop => {}
        types::EntryKind::Command => {}
        // 0.2 added `Batch`, `Bundle`, `Checkpoint` and `Members`.
        _ => {}
    }
}
implements! {
    types::EntryKind: Clone + Copy + Debug + DeserializeOwned + Eq + PartialEq + Send + Serialize
        + Sync
}

fn types_flow(it: types::Flow) {
    match it {
        types::Flow::Probe => {}
        types::Flow::Replicate => {}
        types::Flow::Snapshot => {}
    }
}
implements! {
    types::Flow: Clone + Copy + Debug + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync
}

fn types_group_counts(
    total: u64,
    leading: u64,
    leaderless: u64,
    failed: u64,
) -> types::GroupCounts {
    types::GroupCounts { total, leading, leaderless, failed }
}
implements! {
    types::GroupCounts: Clone + Copy + Debug + Default + DeserializeOwned + Eq + PartialEq + Send
        + Serialize + Sync
}

fn types_group_state(it: types::GroupState) {
    match it {
        types::GroupState::Running => {}
        types::GroupState::Recovering => {}
        types::GroupState::Failed { reason } => typed::<String>(reason),
        types::GroupState::Removing => {}
    }
}
implements! {
    types::GroupState: Clone + Debug + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync
}

// 0.2 added `configuration`, `last_epoch` and `equivocations`.
fn types_group_status(it: types::GroupStatus) {
    let _: i32 = it.id;
    let _: u64 = it.generation;
    let _: String = it.incarnation;
    let _: String = it.service;
    let _: String = it.consensus_protocol;
    let _: Vec<u32> = it.members;
    let _: types::GroupState = it.state;
    let _: types::Role = it.role;
    let _: Option<u32> = it.leader;
    let _: u64 = it.epoch;
    let _: u64 = it.first;
    let _: u64 = it.last;
    let _: u64 = it.commit;
    let _: u64 = it.applied;
    let _: u64 = it.snapshot;
    let _: Vec<types::MemberProgress> = it.progress;
    let _: types::Queues = it.queues;
    let _: f64 = it.idle_seconds;
    let _: Option<String> = it.unavailable;
}
implements! {
    types::GroupStatus: Clone + Debug + DeserializeOwned + PartialEq + Send + Serialize + Sync
}

fn types_log_entry(
    index: u64,
    epoch: u64,
    kind: types::EntryKind,
    size: u64,
    preview: String,
    command: Option<String>,
) -> types::LogEntry {
    types::LogEntry { index, epoch, kind, size, preview, command }
}
implements! {
    types::LogEntry: Clone + Debug + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync
}

fn types_log_page(
    id: i32,
    first: u64,
    last: u64,
    commit: u64,
    entries: Vec<types::LogEntry>,
) -> types::LogPage {
    types::LogPage { id, first, last, commit, entries }
}
implements! {
    types::LogPage: Clone + Debug + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync
}

fn types_member_progress(
    node: u32,
    matched: u64,
    behind: u64,
    flow: types::Flow,
) -> types::MemberProgress {
    types::MemberProgress { node, matched, behind, flow }
}
implements! {
    types::MemberProgress: Clone + Copy + Debug + DeserializeOwned + Eq + PartialEq + Send
        + Serialize + Sync
}

fn types_node_status(
    node: u32,
    cluster: String,
    version: String,
    pid: u32,
    uptime_seconds: f64,
    listen: String,
    peers: Vec<types::PeerStatus>,
    storage: types::StorageStatus,
    groups: types::GroupCounts,
    alarms: Vec<types::Alarm>,
) -> types::NodeStatus {
    types::NodeStatus {
        node,
        cluster,
        version,
        pid,
        uptime_seconds,
        listen,
        peers,
        storage,
        groups,
        alarms,
    }
}
implements! {
    types::NodeStatus: Clone + Debug + DeserializeOwned + PartialEq + Send + Serialize + Sync
}

fn types_peer_state(it: types::PeerState) {
    match it {
        types::PeerState::Connected => {}
        types::PeerState::Connecting => {}
        types::PeerState::Refused => {}
    }
}
implements! {
    types::PeerState: Clone + Copy + Debug + DeserializeOwned + Eq + PartialEq + Send + Serialize
        + Sync
}

fn types_peer_status(
    id: u32,
    addr: String,
    state: types::PeerState,
    header_version: Option<u8>,
    reason: Option<String>,
) -> types::PeerStatus {
    types::PeerStatus { id, addr, state, header_version, reason }
}
implements! {
    types::PeerStatus: Clone + Debug + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync
}

fn types_queues(
    writes: u64,
    write_bytes: u64,
    reads: u64,
    mailbox: u64,
    persist: u64,
    apply: u64,
) -> types::Queues {
    types::Queues { writes, write_bytes, reads, mailbox, persist, apply }
}
implements! {
    types::Queues: Clone + Copy + Debug + Default + DeserializeOwned + Eq + PartialEq + Send
        + Serialize + Sync
}

fn types_role(it: types::Role) {
    match it {
        types::Role::Leader => {}
        types::Role::Follower => {}
        types::Role::Candidate => {}
        types::Role::None => {}
    }
}
implements! {
    types::Role: Clone + Copy + Debug + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync
}

fn types_storage_status(
    sync_seconds_p50: f64,
    sync_seconds_p99: f64,
    rounds: u64,
    disk_bytes: u64,
    disk_free_bytes: u64,
    reserve_bytes: u64,
) -> types::StorageStatus {
    types::StorageStatus {
        sync_seconds_p50,
        sync_seconds_p99,
        rounds,
        disk_bytes,
        disk_free_bytes,
        reserve_bytes,
    }
}
implements! {
    types::StorageStatus: Clone + Debug + Default + DeserializeOwned + PartialEq + Send + Serialize
        + Sync
}

// `roadstead::applier`

fn applier_failure(it: applier::Failure) {
    match it {
        applier::Failure::NotOpen => {}
        applier::Failure::Gap { expected, got } => {
            typed::<(spec::Index, spec::Index)>((expected, got))
        }
        applier::Failure::Repeat { expected, got } => {
            typed::<(spec::Index, spec::Index)>((expected, got))
        }
        applier::Failure::StateLost { applied, log_base } => {
            typed::<(spec::EntryId, spec::Index)>((applied, log_base))
        }
        applier::Failure::Machine { doing, applied, text } => {
            typed::<(&'static str, spec::EntryId, String)>((doing, applied, text))
        }
        applier::Failure::Panicked { doing, applied, text } => {
            typed::<(&'static str, spec::EntryId, String)>((doing, applied, text))
        }
        applier::Failure::AnswerCount { commands, answers, applied } => {
            typed::<(usize, usize, spec::EntryId)>((commands, answers, applied))
        }
        applier::Failure::ItemTooLarge { key_bytes, value_bytes, applied } => {
            typed::<(usize, usize, spec::EntryId)>((key_bytes, value_bytes, applied))
        }
        applier::Failure::AppliedRecord { epoch, what } => {
            typed::<(applier::StateEpoch, String)>((epoch, what))
        }
        applier::Failure::Unreadable(value) => typed::<String>(value),
        applier::Failure::NotStaged(value) => typed::<applier::StateEpoch>(value),
    }
}
implements! { applier::Failure: Clone + Debug + Display + Eq + Error + PartialEq + Send + Sync }

implements! {
    applier::StateEpoch: Clone + Copy + Debug + Default + Display + Eq + Hash + Ord + PartialEq
        + PartialOrd + Send + Sync
}

// `roadstead::port`

fn port_bind_error(it: port::BindError) {
    match it {
        port::BindError::InUse { address } => typed::<SocketAddr>(address),
        port::BindError::Io { address, source } => {
            typed::<(SocketAddr, io::Error)>((address, source))
        }
    }
}
implements! { port::BindError: Debug + Display + Error + Send + Sync }

implements! {
    port::ConnectionCounts: Clone + Copy + Debug + Default + Eq + PartialEq + Send + Sync
}

implements! { port::PeerStatus: Clone + Debug + Send + Sync }

fn port_port_status(it: port::PortStatus) {
    let _: SocketAddr = it.local_addr;
    let _: Vec<port::PeerStatus> = it.peers;
    let _: port::ConnectionCounts = it.connections;
    let _: port::Traffic = it.clients;
    let _: BTreeMap<&'static str, u64> = it.closed;
}
implements! { port::PortStatus: Clone + Debug + Send + Sync }

implements! { port::Traffic: Clone + Copy + Debug + Default + Eq + PartialEq + Send + Sync }

// `roadstead::shard`

fn shard_counters(it: shard::Counters) {
    let _: u64 = it.frames_received;
    let _: u64 = it.messages_sent;
    let _: u64 = it.no_such_group;
    let _: u64 = it.wrong_incarnation;
    let _: u64 = it.malformed;
    let _: u64 = it.dropped;
    let _: u64 = it.busy;
    let _: u64 = it.no_space;
    let _: u64 = it.writes;
    let _: u64 = it.queries;
    let _: u64 = it.elections;
}
implements! { shard::Counters: Clone + Copy + Debug + Default + Send + Sync }

fn shard_operation(it: shard::Operation) {
    match it {
        shard::Operation::Write(value) => typed::<Bytes>(value),
        shard::Operation::Query { bytes, consistency } => {
            typed::<(Bytes, client::Consistency)>((bytes, consistency))
        }
        // 0.2 added `Numbered`.
        _ => {}
    }
}
implements! { shard::Operation: Clone + Debug + Eq + PartialEq + Send + Sync }

fn shard_rejection(it: shard::Rejection) {
    match it {
        shard::Rejection::NotLeader { leader } => typed::<Option<NodeId>>(leader),
        shard::Rejection::NoSuchGroup => {}
        shard::Rejection::Busy(value) => typed::<&'static str>(value),
        shard::Rejection::TooLarge { limit } => typed::<u32>(limit),
        shard::Rejection::GroupFailed(value) => typed::<String>(value),
        shard::Rejection::ShuttingDown => {}
        shard::Rejection::Malformed(value) => typed::<String>(value),
        shard::Rejection::DeadlineExceeded => {}
        shard::Rejection::NoSpace { node } => typed::<NodeId>(node),
        shard::Rejection::PeerIsLegacy(value) => typed::<String>(value),
        // 0.2 added `AnswerTooLarge` and `Unnumbered`.
        _ => {}
    }
}
implements! { shard::Rejection: Clone + Debug + Display + Eq + Error + PartialEq + Send + Sync }

fn shard_response(it: shard::Response) {
    match it {
        shard::Response::Committed { index, term, answer } => {
            typed::<(spec::Index, spec::Term, Bytes)>((index, term, answer))
        }
        shard::Response::Answered { applied, term, answer } => {
            typed::<(spec::Index, spec::Term, Bytes)>((applied, term, answer))
        }
        shard::Response::Rejected(value) => typed::<shard::Rejection>(value),
        shard::Response::Unknown { why } => typed::<String>(why),
    }
}
implements! { shard::Response: Clone + Debug + Eq + PartialEq + Send + Sync }

// `roadstead::store`

implements! {
    store::MetaError: Debug + Display + Error + From<store::engine::EngineError> + Send + Sync
}

fn store_open_error(it: store::OpenError) {
    match it {
        store::OpenError::Format(value) => typed::<store::format::FormatError>(value),
        store::OpenError::Behind { found, witnessed } => typed::<(u64, u64)>((found, witnessed)),
        store::OpenError::OtherVotes { who, batch } => typed::<(&'static str, u64)>((who, batch)),
        store::OpenError::OtherDatabase { expected, found } => {
            typed::<(u128, u128)>((expected, found))
        }
        store::OpenError::Journal(value) => typed::<store::journal::JournalError>(value),
        store::OpenError::Engine(value) => typed::<store::engine::EngineError>(value),
        store::OpenError::Witness(value) => typed::<store::witness::WitnessError>(value),
        store::OpenError::Meta(value) => typed::<store::MetaError>(value),
        store::OpenError::Record(value) => typed::<store::record::RecordError>(value),
        store::OpenError::Clash(value) => typed::<store::ledger::Clash>(value),
        store::OpenError::Random(value) => typed::<io::Error>(value),
        // 0.2 added `InTheWay`.
        _ => {}
    }
}
implements! {
    store::OpenError: Debug + Display + Error + From<store::MetaError>
        + From<store::engine::EngineError> + From<store::format::FormatError>
        + From<store::journal::JournalError> + From<store::ledger::Clash>
        + From<store::record::RecordError> + From<store::witness::WitnessError> + Send + Sync
}

fn store_registry_error(it: store::RegistryError) {
    match it {
        store::RegistryError::Exists(value) => typed::<GroupId>(value),
        store::RegistryError::Removed { group, incarnation } => {
            typed::<(GroupId, spec::Incarnation)>((group, incarnation))
        }
        store::RegistryError::Unknown(value) => typed::<GroupId>(value),
        store::RegistryError::Exhausted => {}
        store::RegistryError::PeerStore { node, known, found } => {
            typed::<(NodeId, u128, u128)>((node, known, found))
        }
        store::RegistryError::Clash(value) => typed::<store::ledger::Clash>(value),
        // 0.2 added `Left`, `Disputed` and `TooManyNodes`.
        _ => {}
    }
}
implements! {
    store::RegistryError: Clone + Debug + Display + Eq + Error + From<store::ledger::Clash>
        + PartialEq + Send + Sync
}

// `roadstead::store::engine`

fn engine_engine_error(
    what: &'static str,
    place: String,
    source: Box<dyn Error + Send + Sync>,
) -> store::engine::EngineError {
    store::engine::EngineError { what, place, source }
}
implements! { store::engine::EngineError: Debug + Display + Error + Send + Sync }

// `roadstead::store::format`

implements! { store::format::FormatError: Debug + Display + Error + Send + Sync }

// `roadstead::store::journal`

implements! { store::journal::JournalError: Debug + Display + Error + Send + Sync }

// `roadstead::store::ledger`

implements! { store::ledger::Clash: Clone + Debug + Display + Eq + Error + PartialEq + Send + Sync }

// `roadstead::store::open`

implements! { store::open::Engines: Clone + Debug + Default + Send + Sync }

// `roadstead::store::record`

implements! {
    store::record::RecordError: Clone + Debug + Display + Eq + Error + PartialEq + Send + Sync
}

// `roadstead::store::space`

fn space_space_error(it: store::space::SpaceError) {
    match it {
        store::space::SpaceError::Senseless { asked, total } => typed::<(u64, u64)>((asked, total)),
        store::space::SpaceError::CannotStart { free, needed } => {
            typed::<(u64, u64)>((free, needed))
        }
    }
}
implements! {
    store::space::SpaceError: Clone + Debug + Display + Eq + Error + PartialEq + Send + Sync
}

// `roadstead::store::stats`

// 0.2 removed `sync_nanos` and `sync_histogram`.
fn stats_storage_stats(it: store::stats::StorageStats) {
    let _: AtomicU64 = it.rounds;
    let _: AtomicU64 = it.witness_syncs;
    let _: AtomicU64 = it.submissions;
    let _: AtomicU64 = it.entries;
    let _: AtomicU64 = it.items;
    let _: AtomicU64 = it.bytes;
}
implements! { store::stats::StorageStats: Debug + Default + Send + Sync }

// `roadstead::store::witness`

implements! {
    store::witness::WitnessError: Debug + Display + Error + From<io::Error> + Send + Sync
}

// `roadstead_spec`

fn spec_entry_id(term: spec::Term, index: spec::Index) -> spec::EntryId {
    spec::EntryId { term, index }
}
implements! {
    spec::EntryId: Clone + Copy + Debug + Default + DeserializeOwned + Display + Eq + Hash + Ord
        + PartialEq + PartialOrd + Send + Serialize + Sync
}

fn spec_incarnation(value: u64) -> spec::Incarnation {
    spec::Incarnation(value)
}
const _: fn(u128, GroupId, u64, &[NodeId]) -> spec::Incarnation = spec::Incarnation::of;
implements! {
    spec::Incarnation: Clone + Copy + Debug + Default + DeserializeOwned + Display + Eq + Hash + Ord
        + PartialEq + PartialOrd + Send + Serialize + Sync
}

fn spec_index(value: u64) -> spec::Index {
    spec::Index(value)
}
const fn spec_index_next(it: spec::Index) -> spec::Index {
    spec::Index::next(it)
}
const fn spec_index_prev(it: spec::Index) -> spec::Index {
    spec::Index::prev(it)
}
const fn spec_index_plus(it: spec::Index, count: u64) -> spec::Index {
    spec::Index::plus(it, count)
}
implements! {
    spec::Index: Clone + Copy + Debug + Default + DeserializeOwned + Display + Eq + Hash + Ord
        + PartialEq + PartialOrd + Send + Serialize + Sync
}

fn spec_term(value: u64) -> spec::Term {
    spec::Term(value)
}
const fn spec_term_next(it: spec::Term) -> spec::Term {
    spec::Term::next(it)
}
implements! {
    spec::Term: Clone + Copy + Debug + Default + DeserializeOwned + Display + Eq + Hash + Ord
        + PartialEq + PartialOrd + Send + Serialize + Sync
}

// `roadstead_spec::wire`

fn wire_cluster_id(value: u128) -> spec::wire::ClusterId {
    spec::wire::ClusterId(value)
}
const _: spec::wire::ClusterId = spec::wire::ClusterId::ANY;
implements! {
    spec::wire::ClusterId: Clone + Copy + Debug + Default + DeserializeOwned + Display + Eq + Hash
        + Ord + PartialEq + PartialOrd + Send + Serialize + Sync
}

fn wire_limits(
    frame_bytes_max: u32,
    entry_bytes_max: u32,
    legacy_bytes_max: u32,
) -> spec::wire::Limits {
    spec::wire::Limits { frame_bytes_max, entry_bytes_max, legacy_bytes_max }
}
implements! {
    spec::wire::Limits: Clone + Copy + Debug + Default + Eq + Hash + PartialEq + Send + Sync
}
