//! A program written for release 0.2.0: it uses everything that the library offered.

use super::typed;
use bytes::Bytes;
use roadstead::{
    GroupId, NodeId, api::types, applier, applier::testing, client, config, jwt, keys, launcher,
    node, port, service, service::kv, shard, state_machine, store, tls,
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
        Command, GroupId, GroupOptions, Launcher, NodeId, NodeOptions, StateMachine,
        StateMachineError, StateRead, StateWrite,
        applier::testing::{HarnessError, StateMachineHarness},
        client::{Client, ClientOptions, Consistency, KvClient, KvFailure},
        service::kv::{PutRequest, RangeRequest},
    };
    use std::{error::Error, ops::ControlFlow, path::Path, time::Duration};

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
        let listen = "127.0.0.1:0".parse()?;
        let node = Launcher::bind(listen, NodeOptions::new(NodeId(1), listen, folder)).await?;
        let options = GroupOptions::raft(GroupId::DEFAULT, "guest-book", &[NodeId(1)]);
        let group = node.add_group(options, GuestBook::default()).await?;
        group.write(name.to_owned()).await.answer()?;
        let book = group.query("").await.answer()?;
        node.shutdown(Duration::from_secs(1)).await?;
        Ok(String::from_utf8_lossy(&book).into_owned())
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
        let ports = kv.range(RangeRequest::prefix("port/"), Consistency::Linearizable).await?;
        assert_eq!(ports.count, 1);
        let other = KvClient::new(client.group(book)).get("port/hamburg").await;
        assert_eq!(other, Err(KvFailure::OtherService(book)));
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

fn client_bad_members(it: client::BadMembers) {
    match it {
        client::BadMembers::Syntax(value) => typed::<String>(value),
        client::BadMembers::NoGroup(value) => typed::<GroupId>(value),
        client::BadMembers::NoKey(value) => typed::<u32>(value),
        client::BadMembers::TooFew => {}
        client::BadMembers::SameKey => {}
    }
}
implements! { client::BadMembers: Clone + Debug + Display + Eq + Error + PartialEq + Send + Sync }

fn client_call_failure<E>(it: client::CallFailure<E>) {
    match it {
        client::CallFailure::Rejected(value) => typed::<client::Rejected>(value),
        client::CallFailure::Unknown(value) => typed::<client::Unknown>(value),
        client::CallFailure::Refused(value) => typed::<E>(value),
        client::CallFailure::OtherService(value) => typed::<GroupId>(value),
    }
}
implements! {
    client::CallFailure<kv::KvError>: Clone + Debug + Display + Eq + Error + From<client::Rejected>
        + From<client::Unknown> + PartialEq + Send + Sync
}

const _: fn(client::ClientOptions) -> client::Client = client::Client::new;
const _: fn(&client::Client, GroupId) -> client::GroupClient = client::Client::group;
implements! { client::Client: Clone + Debug + Send + Sync }

fn client_client_options(
    endpoints: Vec<String>,
    cluster: spec::wire::ClusterId,
    timeout: Duration,
    connect_timeout: Duration,
    inflight_bytes_max: usize,
    frames: spec::wire::Limits,
    tls: Option<tls::ClientTls>,
) -> client::ClientOptions {
    client::ClientOptions {
        endpoints,
        cluster,
        timeout,
        connect_timeout,
        inflight_bytes_max,
        frames,
        tls,
    }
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

async fn client_group_client_ticket(
    it: &client::GroupClient,
    command: impl AsRef<[u8]>,
) -> Result<client::Ticket, client::Rejected> {
    client::GroupClient::ticket(it, command).await
}
fn client_group_client_ticket_is_send(
    it: &client::GroupClient,
    command: impl AsRef<[u8]> + Send + Sync,
) -> impl Future<Output = Result<client::Ticket, client::Rejected>> + Send {
    client::GroupClient::ticket(it, command)
}
fn client_group_client_send(
    it: &client::GroupClient,
    ticket: &mut client::Ticket,
) -> impl Future<Output = client::Outcome> + Send {
    client::GroupClient::send(it, ticket)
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
const fn client_kv_client_verifying(group: client::VerifyingClient) -> client::KvClient {
    client::KvClient::verifying(group)
}
const _: fn(&client::KvClient) -> GroupId = client::KvClient::group;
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
fn client_kv_client_export(
    it: &client::KvClient,
    request: kv::ExportRequest,
    consistency: client::Consistency,
) -> impl Future<Output = Result<kv::ExportResponse, client::KvFailure>> + Send {
    client::KvClient::export(it, request, consistency)
}
fn client_kv_client_import(
    it: &client::KvClient,
    request: kv::ImportRequest,
) -> impl Future<Output = Result<kv::ImportResponse, client::KvFailure>> + Send {
    client::KvClient::import(it, request)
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
fn client_kv_client_history(
    it: &client::KvClient,
    key: Bytes,
    top: usize,
) -> impl Future<Output = Result<Vec<kv::KeyValue>, client::KvFailure>> + Send {
    client::KvClient::history(it, key, top)
}
implements! { client::KvClient: Clone + Debug + From<client::ServiceClient> + Send + Sync }

fn client_kv_failure(it: client::KvFailure) -> client::CallFailure<kv::KvError> {
    it
}

const _: fn(Vec<(String, keys::PublicKey)>) -> Result<client::Members, client::BadMembers> =
    client::Members::new;
const _: fn(&str, GroupId) -> Result<client::Members, client::BadMembers> = client::Members::parse;
implements! { client::Members: Clone + Debug + Send + Sync }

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
        client::Rejected::AnswerTooLarge { group, size } => typed::<(GroupId, u64)>((group, size)),
        client::Rejected::Malformed { group, why } => typed::<(GroupId, String)>((group, why)),
        client::Rejected::DeadlineExceeded { group } => typed::<GroupId>(group),
        client::Rejected::NoSpace { group, node } => typed::<(GroupId, NodeId)>((group, node)),
        client::Rejected::PeerIsLegacy { group, why } => typed::<(GroupId, String)>((group, why)),
        client::Rejected::NoEndpoints => {}
    }
}
implements! { client::Rejected: Clone + Debug + Display + Eq + Error + PartialEq + Send + Sync }

fn client_service_client(it: client::ServiceClient) {
    match it {
        client::ServiceClient::OneNode(value) => typed::<client::GroupClient>(value),
        client::ServiceClient::Verified(value) => typed::<client::VerifyingClient>(value),
    }
}
const _: fn(&client::ServiceClient) -> GroupId = client::ServiceClient::group;
async fn client_service_client_call<T: DeserializeOwned, E: DeserializeOwned>(
    it: &client::ServiceClient,
    call: service::Call<T, E>,
) -> Result<T, client::CallFailure<E>> {
    client::ServiceClient::call(it, call).await
}
fn client_service_client_call_is_send<
    T: DeserializeOwned + Send + Sync,
    E: DeserializeOwned + Send + Sync,
>(
    it: &client::ServiceClient,
    call: service::Call<T, E>,
) -> impl Future<Output = Result<T, client::CallFailure<E>>> + Send {
    client::ServiceClient::call(it, call)
}
async fn client_service_client_call_with<T: DeserializeOwned, E: DeserializeOwned>(
    it: &client::ServiceClient,
    call: service::Call<T, E>,
    consistency: client::Consistency,
) -> Result<T, client::CallFailure<E>> {
    client::ServiceClient::call_with(it, call, consistency).await
}
fn client_service_client_call_with_is_send<
    T: DeserializeOwned + Send + Sync,
    E: DeserializeOwned + Send + Sync,
>(
    it: &client::ServiceClient,
    call: service::Call<T, E>,
    consistency: client::Consistency,
) -> impl Future<Output = Result<T, client::CallFailure<E>>> + Send {
    client::ServiceClient::call_with(it, call, consistency)
}
implements! { client::ServiceClient: Clone + Debug + Send + Sync }

implements! { client::Ticket: Debug + Send + Sync }

fn client_unknown(it: client::Unknown) {
    match it {
        client::Unknown::Node(value) => typed::<String>(value),
        client::Unknown::ConnectionLost(value) => typed::<String>(value),
        client::Unknown::TimedOut => {}
        client::Unknown::Malformed(value) => typed::<String>(value),
        client::Unknown::AnswerLost(value) => typed::<spec::Index>(value),
        client::Unknown::Unverified(value) => typed::<String>(value),
    }
}
implements! { client::Unknown: Clone + Debug + Display + Eq + Error + PartialEq + Send + Sync }

const _: fn(GroupId, client::Members, &client::ClientOptions) -> client::VerifyingClient =
    client::VerifyingClient::new;
const _: fn(&client::VerifyingClient) -> GroupId = client::VerifyingClient::id;
async fn client_verifying_client_write(
    it: &client::VerifyingClient,
    command: impl AsRef<[u8]>,
) -> client::Outcome {
    client::VerifyingClient::write(it, command).await
}
fn client_verifying_client_write_is_send(
    it: &client::VerifyingClient,
    command: impl AsRef<[u8]> + Send + Sync,
) -> impl Future<Output = client::Outcome> + Send {
    client::VerifyingClient::write(it, command)
}
implements! { client::VerifyingClient: Clone + Debug + Send + Sync }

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

fn config_etcd_config(
    default_group: Option<GroupId>,
    routes: Vec<config::Route>,
    history: Option<Duration>,
    progress: Option<Duration>,
    jwt: Option<jwt::Jwt>,
) -> config::EtcdConfig {
    config::EtcdConfig { default_group, routes, history, progress, jwt }
}
const _: fn(&config::EtcdConfig) -> Duration = config::EtcdConfig::progress_interval;
implements! { config::EtcdConfig: Clone + Debug + Default + Eq + PartialEq + Send + Sync }

const _: usize = config::GENESIS_BYTES_MAX;

fn config_group_config(
    id: GroupId,
    generation: u64,
    service: String,
    protocol: config::Protocol,
    members: Vec<NodeId>,
    genesis: String,
) -> config::GroupConfig {
    config::GroupConfig { id, generation, service, protocol, members, genesis }
}
fn config_group_config_check_on(
    it: &config::GroupConfig,
    node: NodeId,
    has_address: impl Fn(NodeId) -> bool,
) -> Result<(), config::Invalid> {
    config::GroupConfig::check_on(it, node, has_address)
}
implements! { config::GroupConfig: Clone + Debug + Eq + PartialEq + Send + Sync }

fn config_group_draft<'d>(
    id: i64,
    generation: Option<u64>,
    service: Option<&'d str>,
    protocol: Option<&'d str>,
    members: &'d [u32],
    genesis: &'d str,
) -> config::GroupDraft<'d> {
    config::GroupDraft { id, generation, service, protocol, members, genesis }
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

fn config_limits(
    max_entry_bytes: usize,
    max_frame_bytes: usize,
    inflight_messages: usize,
    inflight_entries: usize,
    entries_per_message: usize,
    group_writes: usize,
    group_write_bytes: usize,
    group_reads: usize,
    peer_queue_bytes: usize,
    apply_queue_bytes: usize,
    log_cache_bytes: usize,
    snapshot_entries: u64,
    snapshot_bytes: u64,
    snapshot_keep_entries: u64,
    snapshot_chunk_bytes: usize,
    snapshot_window_bytes: usize,
    max_connections: usize,
    connection_requests: usize,
    http_body_bytes: usize,
    max_groups: usize,
) -> config::Limits {
    config::Limits {
        max_entry_bytes,
        max_frame_bytes,
        inflight_messages,
        inflight_entries,
        entries_per_message,
        group_writes,
        group_write_bytes,
        group_reads,
        peer_queue_bytes,
        apply_queue_bytes,
        log_cache_bytes,
        snapshot_entries,
        snapshot_bytes,
        snapshot_keep_entries,
        snapshot_chunk_bytes,
        snapshot_window_bytes,
        max_connections,
        connection_requests,
        http_body_bytes,
        max_groups,
    }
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

fn config_node_config(
    node: NodeId,
    cluster: config::ClusterId,
    listen: SocketAddr,
    data: PathBuf,
    peers: BTreeMap<NodeId, config::HostPort>,
    keys: Option<Arc<keys::Keyring>>,
    header: config::HeaderPolicy,
    groups: Vec<config::GroupConfig>,
    etcd: config::EtcdConfig,
    timers: config::Timers,
    limits: config::Limits,
    reserve_bytes: Option<u64>,
    tls: Option<tls::TlsOptions>,
    admin_token: Option<config::Token>,
    log: config::LogConfig,
) -> config::NodeConfig {
    config::NodeConfig {
        node,
        cluster,
        listen,
        data,
        peers,
        keys,
        header,
        groups,
        etcd,
        timers,
        limits,
        reserve_bytes,
        tls,
        admin_token,
        log,
    }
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
        config::Problem::Key { why } => typed::<String>(why),
        config::Problem::Protocol { asked, because } => {
            typed::<(&'static str, String)>((asked, because))
        }
    }
}
implements! { config::Problem: Clone + Debug + Display + Eq + Error + PartialEq + Send + Sync }

fn config_protocol(it: config::Protocol) {
    match it {
        config::Protocol::Raft => {}
        config::Protocol::Pbft => {}
    }
}
const _: &str = config::Protocol::ALLOWED;
const fn config_protocol_name(it: config::Protocol) -> &'static str {
    config::Protocol::name(it)
}
const _: fn(config::Protocol, usize) -> usize = config::Protocol::quorum;
const _: fn(&str) -> Option<config::Protocol> = config::Protocol::parse;
const _: fn(Option<&str>, usize) -> Result<config::Protocol, config::Problem> =
    config::Protocol::choose;
implements! {
    config::Protocol: Clone + Copy + Debug + Display + Eq + Hash + PartialEq + Send + Sync
}

fn config_route(prefix: String, group: GroupId) -> config::Route {
    config::Route { prefix, group }
}
implements! { config::Route: Clone + Debug + Eq + PartialEq + Send + Sync }

fn config_timers(
    heartbeat: Duration,
    election_timeout: Duration,
    disk_stall: Duration,
    removed_keep: Duration,
    request_timeout: Duration,
    connect_timeout: Duration,
    handshake_timeout: Duration,
    read_timeout: Duration,
    reconnect_min: Duration,
    reconnect_max: Duration,
    state_sync: Duration,
    shutdown: Duration,
) -> config::Timers {
    config::Timers {
        heartbeat,
        election_timeout,
        disk_stall,
        removed_keep,
        request_timeout,
        connect_timeout,
        handshake_timeout,
        read_timeout,
        reconnect_min,
        reconnect_max,
        state_sync,
        shutdown,
    }
}
const _: &[config::Parameter] = config::Timers::PARAMETERS;
const _: fn() -> config::Timers = config::Timers::fast;
const _: fn(&config::Timers) -> Result<(), config::Invalid> = config::Timers::check;
implements! { config::Timers: Clone + Copy + Debug + Default + Eq + PartialEq + Send + Sync }

const _: &str = config::Token::ALLOWED;
const _: fn(&str) -> Option<config::Token> = config::Token::parse;
const _: fn(&config::Token, &[u8]) -> bool = config::Token::matches;
implements! { config::Token: Clone + Debug + Eq + PartialEq + Send + Sync }

const _: fn(&str) -> String = config::genesis_sha256;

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
const _: fn(roadstead::Group) -> launcher::Group = |it| it;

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
const _: fn(roadstead::Launcher) -> launcher::Launcher = |it| it;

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
        node::GroupError::Genesis { group, why } => typed::<(GroupId, String)>((group, why)),
        node::GroupError::Members { group, reason } => typed::<(GroupId, String)>((group, reason)),
        node::GroupError::PeerIsLegacy { group, who } => typed::<(GroupId, String)>((group, who)),
        node::GroupError::TooMany { group, limit } => typed::<(GroupId, usize)>((group, limit)),
        node::GroupError::NoSuchGroup(value) => typed::<GroupId>(value),
        node::GroupError::Failed { group, reason } => typed::<(GroupId, String)>((group, reason)),
        node::GroupError::NotPassedOn { group, why } => {
            typed::<(GroupId, shard::NotPassedOn)>((group, why))
        }
        node::GroupError::NotChanged { group, why } => {
            typed::<(GroupId, shard::NotChanged)>((group, why))
        }
        node::GroupError::Busy => {}
        node::GroupError::ShuttingDown => {}
    }
}
implements! { node::GroupError: Clone + Debug + Display + Eq + Error + PartialEq + Send + Sync }

fn node_group_options(
    group: GroupId,
    generation: u64,
    service: String,
    protocol: config::Protocol,
    members: Vec<NodeId>,
    genesis: String,
    is_new: bool,
) -> node::GroupOptions {
    node::GroupOptions { group, generation, service, protocol, members, genesis, is_new }
}
const _: fn(GroupId, &str, &[NodeId]) -> node::GroupOptions = node::GroupOptions::raft;
implements! {
    node::GroupOptions: Clone + Debug + Eq + From<config::GroupConfig> + PartialEq + Send + Sync
}
const _: fn(roadstead::GroupOptions) -> node::GroupOptions = |it| it;

fn node_handle_change_members(
    it: &node::Handle,
    group: GroupId,
    on: spec::Index,
    goal: &spec::raft::Goal,
) -> impl Future<Output = Result<(), node::GroupError>> + Send {
    node::Handle::change_members(it, group, on, goal)
}
fn node_handle_recover(
    it: &node::Handle,
    group: GroupId,
) -> impl Future<Output = Result<spec::Incarnation, node::GroupError>> + Send {
    node::Handle::recover(it, group)
}
fn node_handle_highest_node(it: &node::Handle) -> impl Future<Output = Option<NodeId>> + Send {
    node::Handle::highest_node(it)
}
fn node_handle_set_address(
    it: &node::Handle,
    node: NodeId,
    address: Option<config::HostPort>,
) -> impl Future<Output = bool> + Send {
    node::Handle::set_address(it, node, address)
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
fn node_handle_digest(
    it: &node::Handle,
    group: GroupId,
) -> impl Future<Output = Result<types::StateDigest, node::GroupError>> + Send {
    node::Handle::digest(it, group)
}
fn node_handle_data_bytes(it: &node::Handle) -> impl Future<Output = Option<u64>> + Send {
    node::Handle::data_bytes(it)
}
fn node_handle_reclaim(it: &node::Handle) -> impl Future<Output = Result<(), String>> + Send {
    node::Handle::reclaim(it)
}
fn node_handle_snapshot(
    it: &node::Handle,
    group: GroupId,
) -> impl Future<Output = Result<spec::Index, node::GroupError>> + Send {
    node::Handle::snapshot(it, group)
}
fn node_handle_lead(
    it: &node::Handle,
    group: GroupId,
    to: NodeId,
) -> impl Future<Output = Result<(), node::GroupError>> + Send {
    node::Handle::lead(it, group, to)
}
fn node_handle_follow(
    it: &node::Handle,
    group: GroupId,
) -> impl Future<Output = Option<tokio::sync::watch::Receiver<spec::Index>>> + Send {
    node::Handle::follow(it, group)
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

fn node_node_options(
    node: NodeId,
    cluster: u128,
    listen: SocketAddr,
    data: node::Data,
    peers: BTreeMap<NodeId, String>,
    header: config::HeaderPolicy,
    timers: config::Timers,
    limits: config::Limits,
    reserve_bytes: Option<u64>,
    tls: Option<tls::TlsOptions>,
    admin_token: Option<config::Token>,
    keys: Option<Arc<keys::Keyring>>,
    groups: Vec<node::GroupOptions>,
    etcd: config::EtcdConfig,
    services: node::Services,
    engines: store::open::Engines,
    trace: Option<PathBuf>,
    dumps: Option<PathBuf>,
) -> node::NodeOptions {
    node::NodeOptions {
        node,
        cluster,
        listen,
        data,
        peers,
        header,
        timers,
        limits,
        reserve_bytes,
        tls,
        admin_token,
        keys,
        groups,
        etcd,
        services,
        engines,
        trace,
        dumps,
    }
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
const _: fn(roadstead::NodeOptions) -> node::NodeOptions = |it| it;

fn node_observation(
    status: types::NodeStatus,
    groups: Vec<types::GroupStatus>,
    counters: shard::Counters,
    latencies: Arc<shard::Latencies>,
    port: port::PortStatus,
    storage: Arc<store::stats::StorageStats>,
) -> node::Observation {
    node::Observation { status, groups, counters, latencies, port, storage }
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
        node::StartError::Files(value) => typed::<node::TooFewFiles>(value),
        node::StartError::Trace { folder, source } => {
            typed::<(String, io::Error)>((folder, source))
        }
        node::StartError::Tls(value) => typed::<tls::TlsError>(value),
        node::StartError::Bind(value) => typed::<port::BindError>(value),
        node::StartError::Group(value) => typed::<node::GroupError>(value),
        node::StartError::System { what, source } => {
            typed::<(&'static str, io::Error)>((what, source))
        }
        node::StartError::Stopped(value) => typed::<String>(value),
    }
}
const _: fn(&node::StartError) -> u8 = node::StartError::exit_code;
implements! {
    node::StartError: Debug + Display + Error + From<node::GroupError> + From<node::TooFewFiles>
        + From<port::BindError> + From<tls::TlsError> + Send + Sync
}

fn node_too_few_files(limit: u64, needed: u64) -> node::TooFewFiles {
    node::TooFewFiles { limit, needed }
}
implements! {
    node::TooFewFiles: Clone + Copy + Debug + Display + Eq + Error + PartialEq + Send + Sync
}

// `roadstead::service::kv`

const _: usize = kv::ANSWER_BYTES_MAX;

fn kv_access(it: kv::Access) {
    match it {
        kv::Access::Read => {}
        kv::Access::Write => {}
        kv::Access::ReadWrite => {}
    }
}
implements! {
    kv::Access: Clone + Copy + Debug + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync
}

fn kv_alarm(it: kv::Alarm) {
    match it {
        kv::Alarm::NoSpace(value) => typed::<u64>(value),
        kv::Alarm::Corrupt(value) => typed::<u64>(value),
    }
}
implements! {
    kv::Alarm: Clone + Copy + Debug + DeserializeOwned + Eq + Ord + PartialEq + PartialOrd + Send
        + Serialize + Sync
}

fn kv_alarm_request(it: kv::AlarmRequest) {
    match it {
        kv::AlarmRequest::List => {}
        kv::AlarmRequest::Activate(value) => typed::<kv::Alarm>(value),
        kv::AlarmRequest::Deactivate(value) => typed::<kv::Alarm>(value),
    }
}
implements! {
    kv::AlarmRequest: Clone + Copy + Debug + DeserializeOwned + Eq + PartialEq + Send + Serialize
        + Sync
}

fn kv_alarm_response(revision: i64, alarms: Vec<kv::Alarm>) -> kv::AlarmResponse {
    kv::AlarmResponse { revision, alarms }
}
implements! {
    kv::AlarmResponse: Clone + Debug + Default + DeserializeOwned + Eq + PartialEq + Send
        + Serialize + Sync
}

fn kv_answer<B>(it: kv::Answer<B>) -> Result<kv::Response<B>, kv::KvError> {
    it
}

fn kv_asker<S>(it: kv::Asker<S>) {
    match it {
        kv::Asker::Token(value) => typed::<S>(value),
        kv::Asker::Certificate(value) => typed::<S>(value),
        kv::Asker::Node => {}
        kv::Asker::Jwt { user, revision } => typed::<(S, u64)>((user, revision)),
    }
}
implements! {
    kv::Asker: Clone + Debug + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync
}

fn kv_auth_error(it: kv::AuthError) {
    match it {
        kv::AuthError::NoRootUser => {}
        kv::AuthError::NoRootRole => {}
        kv::AuthError::UserExists => {}
        kv::AuthError::NoUserName => {}
        kv::AuthError::UserNotFound => {}
        kv::AuthError::RoleExists => {}
        kv::AuthError::NoRoleName => {}
        kv::AuthError::RoleNotFound => {}
        kv::AuthError::Failed => {}
        kv::AuthError::Denied => {}
        kv::AuthError::RoleNotGranted => {}
        kv::AuthError::PermissionNotGranted => {}
        kv::AuthError::NotEnabled => {}
        kv::AuthError::InvalidToken => {}
        kv::AuthError::InvalidManagement => {}
        kv::AuthError::TooMany => {}
        kv::AuthError::NodesOnly => {}
        kv::AuthError::NoPassword => {}
    }
}
implements! {
    kv::AuthError: Clone + Copy + Debug + DeserializeOwned + Display + Eq + Error + Hash + PartialEq
        + Send + Serialize + Sync
}

fn kv_auth_request(it: kv::AuthRequest) {
    match it {
        kv::AuthRequest::Enable { secret } => typed::<[u8; 32]>(secret),
        kv::AuthRequest::Disable => {}
        kv::AuthRequest::AddUser { name, password } => {
            typed::<(String, Option<String>)>((name, password))
        }
        kv::AuthRequest::DeleteUser(value) => typed::<String>(value),
        kv::AuthRequest::SetPassword { name, password } => {
            typed::<(String, String)>((name, password))
        }
        kv::AuthRequest::GrantRole { user, role } => typed::<(String, String)>((user, role)),
        kv::AuthRequest::RevokeRole { user, role } => typed::<(String, String)>((user, role)),
        kv::AuthRequest::AddRole(value) => typed::<String>(value),
        kv::AuthRequest::DeleteRole(value) => typed::<String>(value),
        kv::AuthRequest::GrantPermission { role, permission } => {
            typed::<(String, kv::Permission)>((role, permission))
        }
        kv::AuthRequest::RevokePermission { role, key, range_end } => {
            typed::<(String, Bytes, Bytes)>((role, key, range_end))
        }
        kv::AuthRequest::Status => {}
        kv::AuthRequest::GetUser(value) => typed::<String>(value),
        kv::AuthRequest::ListUsers => {}
        kv::AuthRequest::GetRole(value) => typed::<String>(value),
        kv::AuthRequest::ListRoles => {}
        kv::AuthRequest::MayRead { key, range_end } => typed::<(Bytes, Bytes)>((key, range_end)),
        kv::AuthRequest::Login(value) => typed::<String>(value),
        kv::AuthRequest::Read { newer_than } => typed::<u64>(newer_than),
        kv::AuthRequest::Install(value) => typed::<Box<kv::Users>>(value),
    }
}
implements! {
    kv::AuthRequest: Clone + Debug + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync
}

fn kv_auth_response(
    revision: i64,
    enabled: bool,
    users_revision: u64,
    names: Vec<String>,
    permissions: Vec<kv::Permission>,
    login: Option<kv::Login>,
    users: Option<Box<kv::Users>>,
) -> kv::AuthResponse {
    kv::AuthResponse { revision, enabled, users_revision, names, permissions, login, users }
}
implements! {
    kv::AuthResponse: Clone + Debug + Default + DeserializeOwned + Eq + PartialEq + Send + Serialize
        + Sync
}

fn kv_backup_error(it: kv::BackupError) {
    match it {
        kv::BackupError::Io(value) => typed::<io::Error>(value),
        kv::BackupError::Foreign => {}
        kv::BackupError::Damaged => {}
    }
}
implements! { kv::BackupError: Debug + Display + Error + From<io::Error> + Send + Sync }

const _: fn(&Path) -> Result<kv::BackupReader, kv::BackupError> = kv::BackupReader::open;
const _: fn(
    &mut kv::BackupReader,
) -> Result<Option<(GroupId, kv::ExportResponse)>, kv::BackupError> = kv::BackupReader::page;
implements! { kv::BackupReader: Debug + Send + Sync }

const _: fn(&mut kv::BackupWriter) -> Bytes = kv::BackupWriter::begin;
const _: fn(&mut kv::BackupWriter, GroupId, &[u8]) -> Bytes = kv::BackupWriter::page;
const _: fn(kv::BackupWriter) -> Bytes = kv::BackupWriter::end;
implements! { kv::BackupWriter: Clone + Debug + Default + Send + Sync }

const _: u64 = kv::COMMAND_ANSWER_BYTES_MAX;

const _: usize = kv::COMMAND_BYTES_MAX;

const _: u64 = kv::COMMAND_KEYS_MAX;

fn kv_changes_request<B>(key: B, range_end: B, from: i64, prev_kv: bool) -> kv::ChangesRequest<B> {
    kv::ChangesRequest { key, range_end, from, prev_kv }
}
implements! {
    kv::ChangesRequest: Clone + Debug + Default + DeserializeOwned + Eq + PartialEq + Send
        + Serialize + Sync
}

fn kv_changes_response<B>(
    revision: i64,
    through: i64,
    compact_revision: i64,
    changes: Vec<kv::KeyChange<B>>,
) -> kv::ChangesResponse<B> {
    kv::ChangesResponse { revision, through, compact_revision, changes }
}
implements! {
    kv::ChangesResponse: Clone + Debug + Default + DeserializeOwned + Eq + PartialEq + Send
        + Serialize + Sync
}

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
const fn kv_compare_version(key: Bytes, version: i64) -> kv::Compare {
    kv::Compare::version(key, version)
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

fn kv_conflict(current: i64) -> kv::Conflict {
    kv::Conflict { current }
}
implements! { kv::Conflict: Clone + Copy + Debug + Display + Eq + Error + PartialEq + Send + Sync }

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

fn kv_export_request<B>(after: B, revision: i64) -> kv::ExportRequest<B> {
    kv::ExportRequest { after, revision }
}
implements! {
    kv::ExportRequest: Clone + Debug + Default + DeserializeOwned + Eq + PartialEq + Send
        + Serialize + Sync
}

fn kv_export_response<B>(
    revision: i64,
    through: B,
    items: Vec<(B, B)>,
    leases: Vec<(i64, i64)>,
    users: Option<Box<kv::Users>>,
) -> kv::ExportResponse<B> {
    kv::ExportResponse { revision, through, items, leases, users }
}
implements! {
    kv::ExportResponse: Clone + Debug + Default + DeserializeOwned + Eq + PartialEq + Send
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

fn kv_import_request<B>(
    after: B,
    leases: Vec<(i64, i64)>,
    items: Vec<(B, B)>,
    users: Option<Box<kv::Users>>,
) -> kv::ImportRequest<B> {
    kv::ImportRequest { after, leases, items, users }
}
implements! {
    kv::ImportRequest: Clone + Debug + Default + DeserializeOwned + Eq + PartialEq + Send
        + Serialize + Sync
}

fn kv_import_response(revision: i64) -> kv::ImportResponse {
    kv::ImportResponse { revision }
}
implements! {
    kv::ImportResponse: Clone + Copy + Debug + Default + DeserializeOwned + Eq + PartialEq + Send
        + Serialize + Sync
}

fn kv_key_change<B>(
    kv: kv::KeyValue<B>,
    deleted: bool,
    prev_kv: Option<kv::KeyValue<B>>,
) -> kv::KeyChange<B> {
    kv::KeyChange { kv, deleted, prev_kv }
}
implements! {
    kv::KeyChange: Clone + Debug + Default + DeserializeOwned + Eq + PartialEq + Send + Serialize
        + Sync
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
        kv::KvError::TooManyKeys => {}
        kv::KvError::LeaseExists => {}
        kv::KvError::LeaseTtlTooLarge => {}
        kv::KvError::Auth(value) => typed::<kv::AuthError>(value),
        kv::KvError::NotEmpty => {}
        kv::KvError::NoSpace => {}
        kv::KvError::Corrupt => {}
        kv::KvError::TooManyAlarms => {}
    }
}
implements! {
    kv::KvError: Clone + Copy + Debug + DeserializeOwned + Display + Eq + Error
        + From<kv::AuthError> + Hash + PartialEq + Send + Serialize + Sync
}
implements! { client::KvFailure: From<kv::KvError> }

const _: i64 = kv::LEASE_TTL_MAX;

const _: i64 = kv::LEASE_TTL_MIN;

fn kv_lease_request(it: kv::LeaseRequest) {
    match it {
        kv::LeaseRequest::Grant { id, ttl } => typed::<(i64, i64)>((id, ttl)),
        kv::LeaseRequest::Revoke { id } => typed::<i64>(id),
        kv::LeaseRequest::Renew { ids } => typed::<Vec<i64>>(ids),
        kv::LeaseRequest::Expire { leases } => typed::<Vec<(i64, u64)>>(leases),
        kv::LeaseRequest::Get { id, keys } => typed::<(i64, bool)>((id, keys)),
        kv::LeaseRequest::List => {}
        kv::LeaseRequest::MayRevoke { id } => typed::<i64>(id),
    }
}
implements! {
    kv::LeaseRequest: Clone + Debug + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync
}

fn kv_lease_response(
    revision: i64,
    ttl: i64,
    remaining: i64,
    keys: Vec<Bytes>,
    ids: Vec<i64>,
    ttls: Vec<i64>,
) -> kv::LeaseResponse {
    kv::LeaseResponse { revision, ttl, remaining, keys, ids, ttls }
}
implements! {
    kv::LeaseResponse: Clone + Debug + Default + DeserializeOwned + Eq + PartialEq + Send
        + Serialize + Sync
}

fn kv_login(password: String, token: String) -> kv::Login {
    kv::Login { password, token }
}
implements! {
    kv::Login: Clone + Debug + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync
}

fn kv_malformed() -> kv::Malformed {
    kv::Malformed
}
implements! { kv::Malformed: Clone + Copy + Debug + Display + Eq + Error + PartialEq + Send + Sync }

fn kv_permission(access: kv::Access, key: Bytes, range_end: Bytes) -> kv::Permission {
    kv::Permission { access, key, range_end }
}
implements! {
    kv::Permission: Clone + Debug + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync
}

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
const _: fn(kv::PutRequest, i64) -> kv::TxnRequest = kv::PutRequest::if_version;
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

const _: &str = kv::ROOT;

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
        kv::Request::Changes(value) => typed::<kv::ChangesRequest<B>>(value),
        kv::Request::Lease(value) => typed::<kv::LeaseRequest>(value),
        kv::Request::Auth(value) => typed::<kv::AuthRequest>(value),
        kv::Request::Export(value) => typed::<kv::ExportRequest<B>>(value),
        kv::Request::Import(value) => typed::<kv::ImportRequest<B>>(value),
        kv::Request::Alarm(value) => typed::<kv::AlarmRequest>(value),
    }
}
fn kv_request_check<B: AsRef<[u8]>>(it: &kv::Request<B>) -> Result<(), kv::KvError> {
    kv::Request::check(it)
}
fn kv_request_is_read_only<B>(it: &kv::Request<B>) -> bool {
    kv::Request::is_read_only(it)
}
fn kv_request_makes_room<B>(it: &kv::Request<B>) -> bool {
    kv::Request::makes_room(it)
}
const _: fn(&kv::Request) -> Bytes = kv::Request::encode;
const _: fn(&kv::Request, &kv::Asker) -> Bytes = kv::Request::encode_for;
const _: fn(&kv::Request, Option<&kv::Asker>) -> service::Call<kv::Response, kv::KvError> =
    kv::Request::call;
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
        kv::Response::Changes(value) => typed::<kv::ChangesResponse<B>>(value),
        kv::Response::Lease(value) => typed::<kv::LeaseResponse>(value),
        kv::Response::Auth(value) => typed::<kv::AuthResponse>(value),
        kv::Response::Export(value) => typed::<kv::ExportResponse<B>>(value),
        kv::Response::Import(value) => typed::<kv::ImportResponse>(value),
        kv::Response::Alarm(value) => typed::<kv::AlarmResponse>(value),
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
const _: fn(&kv::TxnRequest) -> Vec<(&Bytes, &Bytes)> = kv::TxnRequest::ranges;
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
const _: fn(&kv::TxnResponse) -> Option<kv::Conflict> = kv::TxnResponse::conflict;
implements! {
    kv::TxnResponse: Clone + Debug + Default + DeserializeOwned + Eq + PartialEq + Send + Serialize
        + Sync
}

const _: usize = kv::USERS_BYTES_MAX;

const fn kv_users_revision(it: &kv::Users) -> u64 {
    kv::Users::revision(it)
}
implements! {
    kv::Users: Clone + Debug + Default + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync
}

fn kv_decode<'a, T: Deserialize<'a>>(bytes: &'a [u8]) -> Result<T, kv::Malformed> {
    kv::decode(bytes)
}

async fn kv_history<E, F: Future<Output = Result<Option<kv::KeyValue>, E>>>(
    key: Bytes,
    top: usize,
    read: impl Fn(kv::RangeRequest) -> F,
) -> Result<Vec<kv::KeyValue>, E> {
    kv::history(key, top, read).await
}
fn kv_history_is_send<
    E: Send + Sync,
    F: Future<Output = Result<Option<kv::KeyValue>, E>> + Send + Sync,
>(
    key: Bytes,
    top: usize,
    read: impl Fn(kv::RangeRequest) -> F + Send + Sync,
) -> impl Future<Output = Result<Vec<kv::KeyValue>, E>> + Send {
    kv::history(key, top, read)
}

const _: fn(&[u8]) -> Bytes = kv::prefix_end;

// `roadstead::shard`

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
const _: fn(shard::Response) -> Result<Bytes, shard::NoAnswer> = shard::Response::answer;
implements! { shard::Response: Clone + Debug + Eq + PartialEq + Send + Sync }
const _: fn(roadstead::Response) -> shard::Response = |it| it;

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

fn shard_latencies(it: shard::Latencies) {
    let _: store::stats::Histogram = it.writes;
    let _: store::stats::Histogram = it.reads;
    let _: store::stats::Histogram = it.applies;
}
implements! { shard::Latencies: Debug + Default + Send + Sync }

fn shard_no_answer(it: shard::NoAnswer) {
    match it {
        shard::NoAnswer::Rejected(value) => typed::<shard::Rejection>(value),
        shard::NoAnswer::Unknown(value) => typed::<String>(value),
    }
}
implements! {
    shard::NoAnswer: Clone + Debug + Display + Eq + Error + From<shard::Rejection> + PartialEq
        + Send + Sync
}

fn shard_not_changed(it: shard::NotChanged) {
    match it {
        shard::NotChanged::Core(value) => typed::<spec::raft::Unchanged>(value),
        shard::NotChanged::Fixed => {}
        shard::NotChanged::NotHere => {}
        shard::NotChanged::NoLeader => {}
        shard::NotChanged::NoQuorum => {}
        shard::NotChanged::NoAddress(value) => typed::<NodeId>(value),
        shard::NotChanged::TooOld(value) => typed::<NodeId>(value),
        shard::NotChanged::HasQuorum => {}
        shard::NotChanged::Unknown => {}
    }
}
implements! {
    shard::NotChanged: Clone + Copy + Debug + Display + Eq + Error + From<spec::raft::Unchanged>
        + PartialEq + Send + Sync
}

fn shard_not_passed_on(it: shard::NotPassedOn) {
    match it {
        shard::NotPassedOn::NotLeader { leader } => typed::<Option<NodeId>>(leader),
        shard::NotPassedOn::TakeTurns => {}
        shard::NotPassedOn::NoMember(value) => typed::<NodeId>(value),
        shard::NotPassedOn::Away(value) => typed::<NodeId>(value),
        shard::NotPassedOn::TooOld(value) => typed::<NodeId>(value),
        shard::NotPassedOn::Stops(value) => typed::<NodeId>(value),
        shard::NotPassedOn::TooEarly => {}
        shard::NotPassedOn::GivenUp(value) => typed::<NodeId>(value),
    }
}
implements! {
    shard::NotPassedOn: Clone + Copy + Debug + Display + Eq + Error + PartialEq + Send + Sync
}

fn shard_operation(it: shard::Operation) {
    match it {
        shard::Operation::Write(value) => typed::<Bytes>(value),
        shard::Operation::Numbered(value) => typed::<Bytes>(value),
        shard::Operation::Query { bytes, consistency } => {
            typed::<(Bytes, client::Consistency)>((bytes, consistency))
        }
    }
}
const fn shard_operation_payload(it: &shard::Operation) -> &Bytes {
    shard::Operation::payload(it)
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
        shard::Rejection::AnswerTooLarge { size } => typed::<u64>(size),
        shard::Rejection::PeerIsLegacy(value) => typed::<String>(value),
        shard::Rejection::Unnumbered => {}
    }
}
implements! { shard::Rejection: Clone + Debug + Display + Eq + Error + PartialEq + Send + Sync }

// `roadstead::state_machine`

fn state_machine_command(
    id: spec::EntryId,
    payload: Bytes,
    awaited: bool,
) -> state_machine::Command {
    state_machine::Command { id, payload, awaited }
}
implements! { state_machine::Command: Clone + Debug + Send + Sync }
const _: fn(roadstead::Command) -> state_machine::Command = |it| it;

fn state_machine_describes(it: state_machine::Describes) -> fn(&[u8]) -> Option<String> {
    it
}

fn state_machine_genesis<'a>(
    incarnation: spec::Incarnation,
    text: &'a str,
) -> state_machine::Genesis<'a> {
    state_machine::Genesis { incarnation, text }
}
fn state_machine_genesis_id(it: &state_machine::Genesis<'_>) -> [u8; 32] {
    state_machine::Genesis::id(it)
}
fn state_machine_genesis_expect_empty(it: &state_machine::Genesis<'_>) -> Result<(), String> {
    state_machine::Genesis::expect_empty(it)
}
implements! { state_machine::Genesis<'static>: Clone + Copy + Debug + Default + Send + Sync }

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
    fn genesis(&mut self, _: &state_machine::Genesis<'_>) -> Result<(), String> {
        unreachable!()
    }
    fn open(
        &mut self,
        _: &dyn state_machine::StateRead,
    ) -> Result<(), state_machine::StateMachineError> {
        unreachable!()
    }
    fn makes_room(&self) -> state_machine::Tells {
        unreachable!()
    }
    fn is_for_nodes(&self) -> state_machine::Tells {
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
    fn waits_for_time(&self) -> bool {
        unreachable!()
    }
    fn time_passed(&mut self, _: Duration) -> Vec<Bytes> {
        unreachable!()
    }
    fn leader_changed(&mut self) {
        unreachable!()
    }
    fn takes_long(&self, _: &[u8], _: &dyn state_machine::StateRead) -> bool {
        unreachable!()
    }
    fn is_slow(&self) -> bool {
        unreachable!()
    }
    fn describes(&self) -> state_machine::Describes {
        unreachable!()
    }
}
const _: Option<&dyn state_machine::StateMachine> = None;
fn state_machine_state_machine_supertraits(
    it: impl state_machine::StateMachine,
) -> impl Send + 'static {
    it
}
const _: fn(Box<dyn roadstead::StateMachine>) -> Box<dyn state_machine::StateMachine> = |it| it;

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
const _: fn(roadstead::StateMachineError) -> state_machine::StateMachineError = |it| it;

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
const _: fn(Box<dyn roadstead::StateRead>) -> Box<dyn state_machine::StateRead> = |it| it;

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
const _: fn(Box<dyn roadstead::StateWrite>) -> Box<dyn state_machine::StateWrite> = |it| it;

fn state_machine_tells(it: state_machine::Tells) -> fn(&[u8]) -> bool {
    it
}

const _: usize = state_machine::VALUE_BYTES_MAX;

fn state_machine_visit_state<'a>(
    it: state_machine::VisitState<'a>,
) -> &'a mut dyn FnMut(&[u8], Bytes) -> Result<ControlFlow<()>, state_machine::StateMachineError> {
    it
}

// `roadstead::tls`

fn tls_client_name(value: Arc<str>) -> tls::ClientName {
    tls::ClientName(value)
}
implements! { tls::ClientName: Clone + Debug + Display + Eq + Hash + PartialEq + Send + Sync }

const _: fn(&Path, Option<(&Path, &Path)>) -> Result<tls::ClientTls, tls::TlsError> =
    tls::ClientTls::load;
implements! { tls::ClientTls: Clone + Debug + Send + Sync }

const _: &str = tls::DOMAIN;

fn tls_demands(
    clients: tls::Protection,
    peers: tls::Protection,
    admin: tls::Protection,
) -> tls::Demands {
    tls::Demands { clients, peers, admin }
}
const _: tls::Demands = tls::Demands::STRICT;
implements! { tls::Demands: Clone + Copy + Debug + Default + Eq + PartialEq + Send + Sync }

const _: fn(&tls::TlsOptions, NodeId) -> Result<tls::NodeTls, tls::TlsError> = tls::NodeTls::open;
implements! { tls::NodeTls: Clone + Debug + Send + Sync }

fn tls_proof(
    protection: tls::Protection,
    nodes: Vec<NodeId>,
    client: Option<tls::ClientName>,
) -> tls::Proof {
    tls::Proof { protection, nodes, client }
}
implements! { tls::Proof: Clone + Debug + Default + Eq + PartialEq + Send + Sync }

fn tls_protection(it: tls::Protection) {
    match it {
        tls::Protection::Plain => {}
        tls::Protection::Tls => {}
        tls::Protection::Certificate => {}
    }
}
const fn tls_protection_name(it: tls::Protection) -> &'static str {
    tls::Protection::name(it)
}
implements! {
    tls::Protection: Clone + Copy + Debug + Default + Eq + Hash + Ord + PartialEq + PartialOrd
        + Send + Sync
}

fn tls_tls_error(it: tls::TlsError) {
    match it {
        tls::TlsError::Unreadable { key, file, source } => {
            typed::<(&'static str, PathBuf, io::Error)>((key, file, source))
        }
        tls::TlsError::Malformed { key, file, why } => {
            typed::<(&'static str, PathBuf, String)>((key, file, why))
        }
        tls::TlsError::OtherNode { file, expected, found } => {
            typed::<(PathBuf, String, String)>((file, expected, found))
        }
        tls::TlsError::Thread(value) => typed::<io::Error>(value),
        tls::TlsError::NotBuilt => {}
    }
}
implements! { tls::TlsError: Debug + Display + Error + Send + Sync }

fn tls_tls_options(
    cert: PathBuf,
    key: PathBuf,
    ca: PathBuf,
    domain: String,
    demands: tls::Demands,
    look_every: Duration,
    handshakes_max: usize,
) -> tls::TlsOptions {
    tls::TlsOptions { cert, key, ca, domain, demands, look_every, handshakes_max }
}
fn tls_tls_options_new(
    cert: impl Into<PathBuf>,
    key: impl Into<PathBuf>,
    ca: impl Into<PathBuf>,
) -> tls::TlsOptions {
    tls::TlsOptions::new(cert, key, ca)
}
const _: fn(&tls::TlsOptions, NodeId) -> String = tls::TlsOptions::node_name;
implements! { tls::TlsOptions: Clone + Debug + Eq + PartialEq + Send + Sync }

// `roadstead::tls::authority`

#[cfg(feature = "cli")]
mod authority {
    use super::*;
    use roadstead::tls::authority;

    const _: fn() -> Result<authority::Authority, rcgen::Error> = authority::Authority::new;
    const _: fn(&authority::Authority) -> authority::Signed = authority::Authority::own;
    const _: fn(
        &authority::Authority,
        NodeId,
        &[String],
        i32,
    ) -> Result<authority::Signed, rcgen::Error> = authority::Authority::node;
    const _: fn(&authority::Authority, &str, i32) -> Result<authority::Signed, rcgen::Error> =
        authority::Authority::client;
    implements! { authority::Authority: Debug + Send + Sync }

    fn authority_init_error(it: authority::InitError) {
        match it {
            authority::InitError::Exists(value) => typed::<PathBuf>(value),
            authority::InitError::Certificate(value) => typed::<rcgen::Error>(value),
            authority::InitError::Write { file, source } => {
                typed::<(PathBuf, io::Error)>((file, source))
            }
        }
    }
    implements! {
        authority::InitError: Debug + Display + Error + From<rcgen::Error> + Send + Sync
    }

    fn authority_plan(
        nodes: u32,
        hosts: Vec<String>,
        client: String,
        days: i32,
    ) -> authority::Plan {
        authority::Plan { nodes, hosts, client, days }
    }
    implements! { authority::Plan: Clone + Debug + Send + Sync }

    fn authority_signed(cert: String, key: String) -> authority::Signed {
        authority::Signed { cert, key }
    }
    implements! { authority::Signed: Debug + Send + Sync }

    const _: fn(&Path, &str) -> (PathBuf, PathBuf) = authority::files;

    const _: fn(&Path, &authority::Plan) -> Result<Vec<PathBuf>, authority::InitError> =
        authority::init;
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

fn types_configuration(
    index: u64,
    voters: Vec<u32>,
    learners: Vec<u32>,
    changing: bool,
    text: String,
) -> types::Configuration {
    types::Configuration { index, voters, learners, changing, text }
}
const _: fn(&types::Configuration) -> spec::raft::Goal = types::Configuration::goal;
implements! {
    types::Configuration: Clone + Debug + Default + DeserializeOwned + Eq + PartialEq + Send
        + Serialize + Sync
}

fn types_entry_kind(it: types::EntryKind) {
    match it {
        types::EntryKind::Noop => {}
        types::EntryKind::Command => {}
        types::EntryKind::Batch => {}
        types::EntryKind::Bundle => {}
        types::EntryKind::Checkpoint => {}
        types::EntryKind::Members => {}
    }
}
implements! {
    types::EntryKind: Clone + Copy + Debug + DeserializeOwned + Eq + PartialEq + Send + Serialize
        + Sync
}

fn types_equivocation(
    member: u32,
    view: u64,
    signed: [String; 2],
    signatures: [String; 2],
) -> types::Equivocation {
    types::Equivocation { member, view, signed, signatures }
}
const _: &str = types::Equivocation::ADVICE;
implements! {
    types::Equivocation: Clone + Debug + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync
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

fn types_group_status(
    id: i32,
    generation: u64,
    incarnation: String,
    service: String,
    consensus_protocol: String,
    members: Vec<u32>,
    configuration: Option<types::Configuration>,
    state: types::GroupState,
    role: types::Role,
    leader: Option<u32>,
    epoch: u64,
    first: u64,
    last: u64,
    last_epoch: u64,
    commit: u64,
    applied: u64,
    snapshot: u64,
    progress: Vec<types::MemberProgress>,
    queues: types::Queues,
    idle_seconds: f64,
    unavailable: Option<String>,
    equivocations: Vec<types::Equivocation>,
) -> types::GroupStatus {
    types::GroupStatus {
        id,
        generation,
        incarnation,
        service,
        consensus_protocol,
        members,
        configuration,
        state,
        role,
        leader,
        epoch,
        first,
        last,
        last_epoch,
        commit,
        applied,
        snapshot,
        progress,
        queues,
        idle_seconds,
        unavailable,
        equivocations,
    }
}
const _: fn(&types::GroupStatus) -> Vec<u32> = types::GroupStatus::everybody;
const _: fn(&types::GroupStatus, u32) -> bool = types::GroupStatus::is_learner;
const _: fn(&types::GroupStatus) -> bool = types::GroupStatus::is_settled;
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

fn types_state_digest(applied: u64, sha256: String) -> types::StateDigest {
    types::StateDigest { applied, sha256 }
}
implements! {
    types::StateDigest: Clone + Debug + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync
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

// `roadstead::jwt`

const _: fn(&str, &[u8], Option<&[u8]>, Duration) -> Result<jwt::Jwt, jwt::JwtError> =
    jwt::Jwt::new;
implements! { jwt::Jwt: Clone + Debug + Eq + PartialEq + Send + Sync }

fn jwt_jwt_error(it: jwt::JwtError) {
    match it {
        jwt::JwtError::Algorithm => {}
        jwt::JwtError::PublicKey => {}
        jwt::JwtError::PrivateKey => {}
        jwt::JwtError::NoPair => {}
        jwt::JwtError::NotBuilt => {}
    }
}
implements! { jwt::JwtError: Clone + Debug + Display + Eq + Error + PartialEq + Send + Sync }

// `roadstead::keys`

fn keys_key_error(it: keys::KeyError) {
    match it {
        keys::KeyError::Exists(value) => typed::<PathBuf>(value),
        keys::KeyError::Unwritable { file, source } => {
            typed::<(PathBuf, io::Error)>((file, source))
        }
        keys::KeyError::Unreadable { file, source } => {
            typed::<(PathBuf, io::Error)>((file, source))
        }
        keys::KeyError::Open { file, mode } => typed::<(PathBuf, u32)>((file, mode)),
        keys::KeyError::Malformed(value) => typed::<PathBuf>(value),
        keys::KeyError::NoWallet(value) => typed::<PathBuf>(value),
        keys::KeyError::Random(value) => typed::<io::Error>(value),
    }
}
implements! { keys::KeyError: Debug + Display + Error + Send + Sync }

fn keys_keyring(it: keys::Keyring) {
    let _: u128 = it.cluster;
    let _: keys::SecretKey = it.own;
    let _: BTreeMap<NodeId, keys::PublicKey> = it.nodes;
}
const _: fn(u128, keys::SecretKey, BTreeMap<NodeId, keys::PublicKey>) -> keys::Keyring =
    keys::Keyring::new;
implements! { keys::Keyring: Clone + Debug + Send + Sync }

fn keys_not_public_key(it: keys::NotPublicKey) {
    match it {
        keys::NotPublicKey::Malformed => {}
        keys::NotPublicKey::SmallOrder => {}
    }
}
implements! {
    keys::NotPublicKey: Clone + Copy + Debug + Display + Eq + Error + PartialEq + Send + Sync
}

const _: &str = keys::PublicKey::ALLOWED;
const _: fn(&[u8; 32]) -> Option<keys::PublicKey> = keys::PublicKey::from_bytes;
const _: fn(&keys::PublicKey) -> &[u8; 32] = keys::PublicKey::as_bytes;
implements! {
    keys::PublicKey: Clone + Copy + Debug + Display + Eq + FromStr<Err = keys::NotPublicKey>
        + PartialEq + Send + Sync
}

const _: fn() -> Result<keys::SecretKey, keys::KeyError> = keys::SecretKey::generate;
const _: fn([u8; 32]) -> keys::SecretKey = keys::SecretKey::from_bytes;
const _: fn(&Path) -> Result<keys::SecretKey, keys::KeyError> = keys::SecretKey::create;
const _: fn(&keys::SecretKey, &Path) -> Result<(), keys::KeyError> = keys::SecretKey::save;
const _: fn(&Path) -> Result<keys::SecretKey, keys::KeyError> = keys::SecretKey::load;
const _: fn(&keys::SecretKey) -> keys::PublicKey = keys::SecretKey::public;
implements! { keys::SecretKey: Clone + Debug + Send + Sync }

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

// `roadstead::service`

fn service_call<T, E>(it: service::Call<T, E>) {
    let _: Bytes = it.bytes;
    let _: bool = it.writes;
}
fn service_call_read<T: DeserializeOwned, E: DeserializeOwned>(
    it: &service::Call<T, E>,
    answer: &[u8],
) -> Option<Result<T, E>> {
    service::Call::read(it, answer)
}
implements! { service::Call<kv::PutResponse, kv::KvError>: Debug + Send + Sync }

// `roadstead::store`

implements! {
    store::MetaError: Debug + Display + Error + From<store::engine::EngineError> + Send + Sync
}

fn store_open_error(it: store::OpenError) {
    match it {
        store::OpenError::Format(value) => typed::<store::format::FormatError>(value),
        store::OpenError::Behind { found, witnessed } => typed::<(u64, u64)>((found, witnessed)),
        store::OpenError::OtherVotes { who, batch } => typed::<(&'static str, u64)>((who, batch)),
        store::OpenError::InTheWay { found } => typed::<u128>(found),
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
        store::RegistryError::Left(value) => typed::<GroupId>(value),
        store::RegistryError::Unknown(value) => typed::<GroupId>(value),
        store::RegistryError::Exhausted => {}
        store::RegistryError::PeerStore { node, known, found } => {
            typed::<(NodeId, u128, u128)>((node, known, found))
        }
        store::RegistryError::Disputed { node, known, told } => {
            typed::<(NodeId, u128, u128)>((node, known, told))
        }
        store::RegistryError::TooManyNodes => {}
        store::RegistryError::Clash(value) => typed::<store::ledger::Clash>(value),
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

implements! { store::stats::Histogram: Debug + Default + Send + Sync }

fn stats_storage_stats(it: store::stats::StorageStats) {
    let _: AtomicU64 = it.rounds;
    let _: AtomicU64 = it.witness_syncs;
    let _: AtomicU64 = it.submissions;
    let _: AtomicU64 = it.entries;
    let _: AtomicU64 = it.items;
    let _: AtomicU64 = it.bytes;
    let _: store::stats::Histogram = it.syncs;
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

// `roadstead_spec::raft`

fn raft_bad_config(it: spec::raft::BadConfig) {
    match it {
        spec::raft::BadConfig::Voters(value) => typed::<usize>(value),
        spec::raft::BadConfig::Members(value) => typed::<usize>(value),
        spec::raft::BadConfig::InvalidId(value) => typed::<NodeId>(value),
        spec::raft::BadConfig::TwiceNamed(value) => typed::<NodeId>(value),
    }
}
implements! {
    spec::raft::BadConfig: Clone + Copy + Debug + Display + Eq + Error + PartialEq + Send + Sync
}

fn raft_goal(voters: spec::raft::NodeSet, learners: spec::raft::NodeSet) -> spec::raft::Goal {
    spec::raft::Goal { voters, learners }
}
implements! {
    spec::raft::Goal: Clone + Debug + Default + DeserializeOwned + Eq + Hash + PartialEq + Send
        + Serialize + Sync
}

const _: fn() -> spec::raft::NodeSet = spec::raft::NodeSet::new;
const _: fn(NodeId) -> spec::raft::NodeSet = spec::raft::NodeSet::of;
const _: fn(&mut spec::raft::NodeSet, NodeId) -> bool = spec::raft::NodeSet::insert;
const _: fn(&spec::raft::NodeSet, NodeId) -> bool = spec::raft::NodeSet::contains;
const _: fn(&spec::raft::NodeSet) -> usize = spec::raft::NodeSet::len;
const _: fn(&spec::raft::NodeSet) -> bool = spec::raft::NodeSet::is_empty;
fn raft_node_set_iter(it: &spec::raft::NodeSet) -> impl ExactSizeIterator<Item = NodeId> + '_ {
    spec::raft::NodeSet::iter(it)
}
implements! {
    spec::raft::NodeSet: Clone + Debug + Default + DeserializeOwned + Eq + From<Vec<NodeId>>
        + FromIterator<NodeId> + Hash + PartialEq + Send + Serialize + Sync
}

fn raft_unchanged(it: spec::raft::Unchanged) {
    match it {
        spec::raft::Unchanged::NotNow => {}
        spec::raft::Unchanged::Outdated(value) => typed::<spec::Index>(value),
        spec::raft::Unchanged::Bad(value) => typed::<spec::raft::BadConfig>(value),
    }
}
implements! {
    spec::raft::Unchanged: Clone + Copy + Debug + Display + Eq + Error + From<spec::raft::BadConfig>
        + PartialEq + Send + Sync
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
