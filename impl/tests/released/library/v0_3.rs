//! A program written for release 0.3.0: it uses everything that the library offered and that the
//! programs of earlier releases do not use.
#![allow(unused_qualifications, reason = "a second path to an item is a test")]

use super::typed;
use bytes::Bytes;
use roadstead::{
    api::types, applier, cli, client, config, database, jwt, keys, launcher, node, nuraft, service,
    service::contract, service::kv, service::ledger, shard, state_machine, tls,
};
use roadstead_spec as spec;
use serde::{Serialize, de::DeserializeOwned};
use std::{
    collections::{BTreeMap, BTreeSet},
    error::Error,
    fmt::{Debug, Display},
    io::{BufRead, Write},
    net::SocketAddr,
    num::{NonZero, NonZeroUsize},
    ops::Deref,
    path::{Path, PathBuf},
    process::ExitCode,
    str::FromStr,
    time::Duration,
};

/// The programs of the release's `docs/use/leaders.md`.
mod guide {
    use roadstead::{
        EntryId, GroupId, GroupOptions, Launcher, NodeId, NodeOptions, StateMachineError,
        StateRead, StateWrite, Typed, TypedMachine, node::Role,
    };
    use std::error::Error;

    struct Names;

    impl TypedMachine for Names {
        type Command = String;
        type Answer = ();
        type Query = String;
        type Reply = bool;

        fn apply(
            &mut self,
            _: EntryId,
            name: String,
            state: &mut dyn StateWrite,
        ) -> Result<(), StateMachineError> {
            state.put(name.into(), "".into());
            Ok(())
        }

        fn query(&self, name: String, state: &dyn StateRead) -> Result<bool, StateMachineError> {
            Ok(state.get(name.as_bytes())?.is_some())
        }
    }

    #[tokio::test]
    async fn a_leader_writes_typed_commands() -> Result<(), Box<dyn Error>> {
        let (listen, id) = ("127.0.0.1:0".parse()?, GroupId::new(1).ok_or("no group id")?);
        let builder = Launcher::builder(NodeOptions::in_memory(NodeId(1), listen));
        let node = builder.zone("north").priority(2).bind(listen).await?;
        let group =
            node.add_group(GroupOptions::raft(id, "names", &[NodeId(1)]), Typed(Names)).await?;

        let leadership = group.leadership().await?;
        let state = group.watch().await?.get();
        assert_eq!((state.role, state.term.0), (Role::Leader, leadership.token()));
        let mut events = node.handle().events().await.ok_or("the node has stopped")?;
        assert_eq!(events.next().await.map(|state| state.group), Some(id));
        assert_eq!(group.members().await?.voters(), [NodeId(1)]);

        let (names, ada) = (group.typed::<Names>(), "Ada".to_owned());
        assert!(!names.query(&ada).await?);
        names.write_once(&ada).await?;
        assert!(names.query(&ada).await?);
        assert!(group.barrier().await? > state.applied);

        // Logs store typed commands, so their encoding must stay.
        group.write("\x07Barbara").await.answer()?;
        assert!(names.query(&"Barbara".to_owned()).await?);
        Ok(())
    }
}

// `roadstead`

const _: fn(spec::EntryId) -> roadstead::EntryId = |it| it;

const _: fn(spec::raft::Goal) -> roadstead::Goal = |it| it;

const _: fn(spec::GroupId) -> roadstead::GroupId = |it| it;

const _: fn(spec::Index) -> roadstead::Index = |it| it;

const _: fn(shard::NoAnswer) -> roadstead::NoAnswer = |it| it;

const _: fn(spec::NodeId) -> roadstead::NodeId = |it| it;

const _: fn(spec::raft::NodeSet) -> roadstead::NodeSet = |it| it;

const _: fn(shard::Rejection) -> roadstead::Rejection = |it| it;

const _: fn(spec::Term) -> roadstead::Term = |it| it;

// `roadstead::api::types`

fn types_approval(it: types::Approval) {
    typed::<u64>(it.on);
    typed::<Vec<u32>>(it.voters);
    typed::<BTreeMap<u32, String>>(it.keys);
}
const fn types_approval_new(
    on: u64,
    voters: Vec<u32>,
    keys: BTreeMap<u32, String>,
) -> types::Approval {
    types::Approval::new(on, voters, keys)
}
implements! {
    types::Approval: Clone + Debug + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync
}

fn types_approvals(it: types::Approvals) {
    typed::<u32>(it.node);
    typed::<String>(it.key);
    typed::<u64>(it.epoch);
    typed::<u64>(it.index);
    typed::<BTreeMap<u32, String>>(it.members);
    typed::<bool>(it.stored);
    typed::<Vec<types::PendingChange>>(it.changes);
    typed::<BTreeMap<u32, String>>(it.configured);
}
implements! {
    types::Approvals: Clone + Debug + Default + DeserializeOwned + Eq + PartialEq + Send + Serialize
        + Sync
}

const _: fn(&types::Configuration) -> types::MembersChange = types::Configuration::unchanged;

fn types_error_body(
    error: String,
    code: types::ErrorCode,
    hint: Option<String>,
) -> types::ErrorBody {
    types::ErrorBody { error, code, hint }
}
implements! {
    types::ErrorBody: Clone + Debug + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync
}

fn types_error_code(it: types::ErrorCode) {
    match it {
        types::ErrorCode::BadRequest => {}
        types::ErrorCode::Forbidden => {}
        types::ErrorCode::NotFound => {}
        types::ErrorCode::MethodNotAllowed => {}
        types::ErrorCode::NoSuchGroup => {}
        types::ErrorCode::AlreadyRegistered => {}
        types::ErrorCode::Removed => {}
        types::ErrorCode::Busy => {}
        types::ErrorCode::Unavailable => {}
        types::ErrorCode::OutcomeUnknown => {}
        types::ErrorCode::Damaged => {}
        types::ErrorCode::NoSpace => {}
        types::ErrorCode::Internal => {}
    }
}
const fn types_error_code_http_status(it: types::ErrorCode) -> u16 {
    types::ErrorCode::http_status(it)
}
implements! {
    types::ErrorCode: Clone + Copy + Debug + DeserializeOwned + Eq + PartialEq + Send + Serialize
        + Sync
}

fn types_group_changed(id: i32, incarnation: String) -> types::GroupChanged {
    types::GroupChanged { id, incarnation }
}
implements! {
    types::GroupChanged: Clone + Debug + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync
}

fn types_group_list(node: u32, groups: Vec<types::GroupStatus>) -> types::GroupList {
    types::GroupList { node, groups }
}
implements! {
    types::GroupList: Clone + Debug + Default + DeserializeOwned + PartialEq + Send + Serialize
        + Sync
}

fn types_group_spec(
    id: i64,
    generation: Option<u64>,
    service: Option<String>,
    members: Vec<u32>,
    consensus_protocol: Option<String>,
    genesis: String,
    is_new: bool,
) -> types::GroupSpec {
    types::GroupSpec { id, generation, service, members, consensus_protocol, genesis, is_new }
}
implements! {
    types::GroupSpec: Clone + Debug + Default + DeserializeOwned + Eq + PartialEq + Send + Serialize
        + Sync
}

const _: u64 = types::LOG_ENTRIES_MAX;

const _: usize = types::LOG_PREVIEW_BYTES;

fn types_led(id: i32, leader: u32) -> types::Led {
    types::Led { id, leader }
}
implements! {
    types::Led: Clone + Copy + Debug + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync
}

fn types_members_change(on: u64, voters: Vec<u32>, learners: Vec<u32>) -> types::MembersChange {
    types::MembersChange { on, voters, learners }
}
const _: fn(&types::MembersChange) -> roadstead::Goal = types::MembersChange::goal;
const _: fn(types::MembersChange, u32) -> types::MembersChange = types::MembersChange::without;
const _: fn(types::MembersChange, u32) -> types::MembersChange = types::MembersChange::with_voter;
const _: fn(types::MembersChange, u32) -> types::MembersChange = types::MembersChange::with_learner;
implements! {
    types::MembersChange: Clone + Debug + DeserializeOwned + Eq + PartialEq + Send + Serialize
        + Sync
}

fn types_named_alarm(it: types::NamedAlarm) {
    typed::<String>(it.kind);
    typed::<u32>(it.node);
    typed::<Option<i32>>(it.group);
    typed::<bool>(it.outvoted);
    typed::<f64>(it.seconds);
    typed::<String>(it.reason);
}
const _: &str = types::NamedAlarm::CORRUPT;
const _: &str = types::NamedAlarm::FLUSH_STALLED;
const _: &str = types::NamedAlarm::NOT_APPLYING;
implements! {
    types::NamedAlarm: Clone + Debug + DeserializeOwned + PartialEq + Send + Serialize + Sync
}

fn types_next_leader(to: u32) -> types::NextLeader {
    types::NextLeader { to }
}
implements! {
    types::NextLeader: Clone + Copy + Debug + DeserializeOwned + Eq + PartialEq + Send + Serialize
        + Sync
}

fn types_node_address(node: u32, addr: Option<String>) -> types::NodeAddress {
    types::NodeAddress { node, addr }
}
implements! {
    types::NodeAddress: Clone + Debug + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync
}

fn types_node_priority(it: types::NodePriority) {
    typed::<u8>(it.priority);
    typed::<Option<i32>>(it.group);
}
const fn types_node_priority_new(group: Option<i32>, priority: u8) -> types::NodePriority {
    types::NodePriority::new(group, priority)
}
implements! {
    types::NodePriority: Clone + Copy + Debug + DeserializeOwned + Eq + PartialEq + Send + Serialize
        + Sync
}

fn types_pending_change(it: types::PendingChange) {
    typed::<String>(it.code);
    typed::<BTreeMap<u32, String>>(it.members);
    typed::<Vec<u32>>(it.approved_by);
    typed::<usize>(it.missing);
    typed::<Vec<u32>>(it.ready);
    typed::<bool>(it.released);
    typed::<String>(it.text);
}
implements! {
    types::PendingChange: Clone + Debug + Default + DeserializeOwned + Eq + PartialEq + Send
        + Serialize + Sync
}

fn types_routed(group: i32) -> types::Routed {
    types::Routed { group }
}
implements! {
    types::Routed: Clone + Copy + Debug + DeserializeOwned + Eq + PartialEq + Send + Serialize
        + Sync
}

fn types_routed_part(it: types::RoutedPart) {
    typed::<String>(it.key);
    typed::<String>(it.range_end);
    typed::<Option<i32>>(it.group);
}
implements! {
    types::RoutedPart: Clone + Debug + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync
}

fn types_routed_parts(it: types::RoutedParts) {
    typed::<Vec<types::RoutedPart>>(it.parts);
}
implements! {
    types::RoutedParts: Clone + Debug + DeserializeOwned + Eq + FromIterator<types::RoutedPart>
        + PartialEq + Send + Serialize + Sync
}

fn types_snapshot_taken(id: i32, index: u64) -> types::SnapshotTaken {
    types::SnapshotTaken { id, index }
}
implements! {
    types::SnapshotTaken: Clone + Copy + Debug + DeserializeOwned + Eq + PartialEq + Send
        + Serialize + Sync
}

fn types_status_answer(it: types::StatusAnswer) {
    typed::<types::NodeStatus>(it.status);
    typed::<Option<u32>>(it.data_format);
    typed::<Vec<types::NamedAlarm>>(it.named_alarms);
    typed::<Option<String>>(it.zone);
    typed::<Option<u8>>(it.priority);
    typed::<BTreeMap<i32, u8>>(it.group_priorities);
}
implements! {
    types::StatusAnswer: Clone + Debug + Deref<Target = types::NodeStatus> + DeserializeOwned
        + PartialEq + Send + Serialize + Sync
}

fn types_take_over(it: types::TakeOver) {
    typed::<u64>(it.last_index);
}
const fn types_take_over_new(last_index: u64) -> types::TakeOver {
    types::TakeOver::new(last_index)
}
implements! {
    types::TakeOver: Clone + Copy + Debug + DeserializeOwned + Eq + PartialEq + Send + Serialize
        + Sync
}

// `roadstead::cli`

const _: fn() -> ExitCode = cli::main;

// `roadstead::client`

fn client_kv_client_with_user(
    it: client::KvClient,
    name: impl Into<String>,
    password: impl Into<String>,
) -> client::KvClient {
    client::KvClient::with_user(it, name, password)
}

// `roadstead::config`

fn config_backup_schedule(it: config::BackupSchedule) {
    typed::<PathBuf>(it.folder);
    typed::<Duration>(it.interval);
    typed::<NonZeroUsize>(it.keep);
}
fn config_backup_schedule_new(
    folder: impl Into<PathBuf>,
    interval: Duration,
    keep: NonZeroUsize,
) -> config::BackupSchedule {
    config::BackupSchedule::new(folder, interval, keep)
}
implements! { config::BackupSchedule: Clone + Debug + Eq + PartialEq + Send + Sync }

implements! {
    config::BadName: Clone + Copy + Debug + Display + Eq + Error + PartialEq + Send + Sync
}

implements! { config::HostName: Clone + Debug + Eq + FromStr + PartialEq + Send + Sync }

implements! { config::Origin: Clone + Debug + Eq + FromStr + PartialEq + Send + Sync }

// `roadstead::database`

struct LeastDatabase;
impl database::Database for LeastDatabase {
    fn open(&mut self, _: database::Place) -> Result<database::Records, database::DatabaseError> {
        unreachable!()
    }
    fn apply(
        &mut self,
        _: &[state_machine::Command],
        _: &mut Vec<Bytes>,
    ) -> Result<(), database::DatabaseError> {
        unreachable!()
    }
    fn commit(&mut self, _: &[(Bytes, Option<Bytes>)]) -> Result<(), database::DatabaseError> {
        unreachable!()
    }
    fn sync(&mut self) -> Result<(), database::DatabaseError> {
        unreachable!()
    }
    fn query(&self, _: &[u8]) -> Result<Bytes, database::DatabaseError> {
        unreachable!()
    }
    fn snapshot(&mut self) -> Result<database::Snapshot, database::DatabaseError> {
        unreachable!()
    }
    fn restore(
        &mut self,
        _: &mut dyn BufRead,
        _: &database::Records,
    ) -> Result<(), database::DatabaseError> {
        unreachable!()
    }
    fn destroy(&mut self) -> Result<(), database::DatabaseError> {
        unreachable!()
    }
}
struct WholeDatabase;
impl database::Database for WholeDatabase {
    fn open(&mut self, _: database::Place) -> Result<database::Records, database::DatabaseError> {
        unreachable!()
    }
    fn apply(
        &mut self,
        _: &[state_machine::Command],
        _: &mut Vec<Bytes>,
    ) -> Result<(), database::DatabaseError> {
        unreachable!()
    }
    fn commit(&mut self, _: &[(Bytes, Option<Bytes>)]) -> Result<(), database::DatabaseError> {
        unreachable!()
    }
    fn sync(&mut self) -> Result<(), database::DatabaseError> {
        unreachable!()
    }
    fn query(&self, _: &[u8]) -> Result<Bytes, database::DatabaseError> {
        unreachable!()
    }
    fn snapshot(&mut self) -> Result<database::Snapshot, database::DatabaseError> {
        unreachable!()
    }
    fn restore(
        &mut self,
        _: &mut dyn BufRead,
        _: &database::Records,
    ) -> Result<(), database::DatabaseError> {
        unreachable!()
    }
    fn destroy(&mut self) -> Result<(), database::DatabaseError> {
        unreachable!()
    }
    fn has_canonical_snapshots(&self) -> bool {
        unreachable!()
    }
    fn timeout(&self) -> Duration {
        unreachable!()
    }
}
fn database_database_supertraits(it: impl database::Database) -> impl Send + 'static {
    it
}

fn database_database_error(it: database::DatabaseError) -> Box<dyn Error + Send + Sync> {
    it
}
const _: fn(applier::database::DatabaseError) -> database::DatabaseError = |it| it;

fn database_database_machine_new(database: impl database::Database) -> database::DatabaseMachine {
    database::DatabaseMachine::new(database)
}
implements! { database::DatabaseMachine: Debug + Send + state_machine::StateMachine }
const _: fn(applier::database::DatabaseMachine) -> database::DatabaseMachine = |it| it;

fn database_place(it: database::Place) {
    typed::<roadstead::GroupId>(it.group);
    typed::<u32>(it.copy);
}
implements! { database::Place: Clone + Copy + Debug + Display + Eq + PartialEq + Send + Sync }
const _: fn(applier::database::Place) -> database::Place = |it| it;

fn database_records(it: database::Records) -> BTreeMap<Bytes, Bytes> {
    it
}
const _: fn(applier::database::Records) -> database::Records = |it| it;

fn database_snapshot(
    it: database::Snapshot,
) -> Box<dyn FnOnce(&mut dyn Write) -> Result<(), database::DatabaseError> + Send> {
    it
}
const _: fn(applier::database::Snapshot) -> database::Snapshot = |it| it;

// `roadstead::database::testing`

fn database_testing_check_crashes<D: database::Database>(
    scratch: &Path,
    make: impl Fn(&Path) -> D,
    commands: &[impl AsRef<[u8]>],
    queries: &[impl AsRef<[u8]>],
) -> Result<usize, database::DatabaseError> {
    database::testing::check_crashes(scratch, make, commands, queries)
}

// `roadstead::jwt`

const _: &str = jwt::ALGORITHMS;

const _: fn(&jwt::Jwt, String, u64) -> Option<String> = jwt::Jwt::sign;

const _: fn(Option<&jwt::Jwt>, &str) -> kv::Asker = jwt::asker;

// `roadstead::keys`

const _: fn(keys::Keyring, keys::Verify) -> keys::Keyring = keys::Keyring::verifying_with;

const _: fn(&keys::PublicKey, &[u8], &spec::wire::body::Signature) -> bool =
    keys::PublicKey::has_signed;

const _: fn(&keys::SecretKey, &[u8]) -> spec::wire::body::Signature = keys::SecretKey::sign;

fn keys_verify(
    it: keys::Verify,
) -> fn(&keys::PublicKey, &[u8], &spec::wire::body::Signature) -> bool {
    it
}

// `roadstead::launcher`

const _: fn(node::NodeOptions) -> launcher::LauncherBuilder = launcher::Launcher::builder;

fn launcher_launcher_builder_allow_origins(
    it: launcher::LauncherBuilder,
    origins: impl IntoIterator<Item = config::Origin>,
) -> launcher::LauncherBuilder {
    launcher::LauncherBuilder::allow_origins(it, origins)
}
fn launcher_launcher_builder_allow_hosts(
    it: launcher::LauncherBuilder,
    hosts: impl IntoIterator<Item = config::HostName>,
) -> launcher::LauncherBuilder {
    launcher::LauncherBuilder::allow_hosts(it, hosts)
}
const _: fn(launcher::LauncherBuilder, config::HostPort) -> launcher::LauncherBuilder =
    launcher::LauncherBuilder::advertise;
fn launcher_launcher_builder_zone(
    it: launcher::LauncherBuilder,
    zone: impl Into<String>,
) -> launcher::LauncherBuilder {
    launcher::LauncherBuilder::zone(it, zone)
}
const _: fn(launcher::LauncherBuilder, u8) -> launcher::LauncherBuilder =
    launcher::LauncherBuilder::priority;
const _: fn(launcher::LauncherBuilder, usize) -> launcher::LauncherBuilder =
    launcher::LauncherBuilder::threads;
const _: fn(launcher::LauncherBuilder, u64) -> launcher::LauncherBuilder =
    launcher::LauncherBuilder::memory_bytes;
const _: fn(launcher::LauncherBuilder, NonZero<u64>) -> launcher::LauncherBuilder =
    launcher::LauncherBuilder::copy_bytes_per_second;
const _: fn(launcher::LauncherBuilder, config::BackupSchedule) -> launcher::LauncherBuilder =
    launcher::LauncherBuilder::back_up;
const _: fn(launcher::LauncherBuilder, nuraft::NuRaft) -> launcher::LauncherBuilder =
    launcher::LauncherBuilder::follow_nuraft;
fn launcher_launcher_builder_bind(
    it: launcher::LauncherBuilder,
    addr: SocketAddr,
) -> impl Future<Output = Result<launcher::Launcher, node::StartError>> + Send {
    launcher::LauncherBuilder::bind(it, addr)
}
implements! { launcher::LauncherBuilder: Debug + Send }

// `roadstead::node`

const _: fn(&node::Conditions) -> Option<shard::Condition> = node::Conditions::of_default_group;
fn node_conditions_troubles(
    it: &node::Conditions,
) -> impl Iterator<Item = (roadstead::GroupId, shard::Trouble)> {
    node::Conditions::troubles(it)
}
const _: fn(&node::Conditions) -> Option<String> = node::Conditions::unready;
implements! { node::Conditions: Clone + Debug + Default + Send + Sync }

fn node_events_next(
    it: &mut node::Events,
) -> impl Future<Output = Option<node::MemberState>> + Send {
    node::Events::next(it)
}
implements! { node::Events: Debug + Send + Sync }

const _: fn(launcher::Fatal) -> node::Fatal = |it| it;

fn node_group_watch(
    it: &node::Group,
) -> impl Future<Output = Result<node::Watch, node::GroupError>> + Send {
    node::Group::watch(it)
}
fn node_group_barrier(
    it: &node::Group,
) -> impl Future<Output = Result<roadstead::Index, roadstead::NoAnswer>> + Send {
    node::Group::barrier(it)
}
fn node_group_leadership(
    it: &node::Group,
) -> impl Future<Output = Result<node::Leadership, node::GroupError>> + Send {
    node::Group::leadership(it)
}
fn node_group_set_priority(
    it: &node::Group,
    priority: u8,
) -> impl Future<Output = Result<(), node::GroupError>> + Send {
    node::Group::set_priority(it, priority)
}
fn node_group_transfer_leadership(
    it: &node::Group,
    to: roadstead::NodeId,
) -> impl Future<Output = Result<(), node::GroupError>> + Send {
    node::Group::transfer_leadership(it, to)
}
fn node_group_members(
    it: &node::Group,
) -> impl Future<Output = Result<node::Members, node::GroupError>> + Send {
    node::Group::members(it)
}
fn node_group_change_members(
    it: &node::Group,
    members: node::Members,
) -> impl Future<Output = Result<(), node::GroupError>> + Send {
    node::Group::change_members(it, members)
}
async fn node_group_write_once(it: &node::Group, command: impl AsRef<[u8]>) -> roadstead::Response {
    node::Group::write_once(it, command).await
}
fn node_group_write_once_is_send(
    it: &node::Group,
    command: impl AsRef<[u8]> + Send + Sync,
) -> impl Send {
    node::Group::write_once(it, command)
}
async fn node_group_ticket(
    it: &node::Group,
    command: impl AsRef<[u8]>,
) -> Result<node::Ticket, roadstead::NoAnswer> {
    node::Group::ticket(it, command).await
}
fn node_group_ticket_is_send(
    it: &node::Group,
    command: impl AsRef<[u8]> + Send + Sync,
) -> impl Send {
    node::Group::ticket(it, command)
}
fn node_group_send(
    it: &node::Group,
    ticket: &mut node::Ticket,
) -> impl Future<Output = roadstead::Response> + Send {
    node::Group::send(it, ticket)
}
fn node_group_typed<M: node::TypedMachine>(it: &node::Group) -> node::TypedGroup<M> {
    node::Group::typed(it)
}
const _: fn(launcher::Group) -> node::Group = |it| it;
const _: fn(roadstead::Group) -> node::Group = |it| it;

fn node_handle_named_alarms(
    it: &node::Handle,
) -> impl Future<Output = Vec<types::NamedAlarm>> + Send {
    node::Handle::named_alarms(it)
}
fn node_handle_approvals(
    it: &node::Handle,
    group: roadstead::GroupId,
) -> impl Future<Output = Result<types::Approvals, node::NotApproved>> + Send {
    node::Handle::approvals(it, group)
}
fn node_handle_approve_members(
    it: &node::Handle,
    group: roadstead::GroupId,
    approval: types::Approval,
) -> impl Future<Output = Result<types::Approvals, node::NotApproved>> + Send {
    node::Handle::approve_members(it, group, approval)
}
fn node_handle_set_priority(
    it: &node::Handle,
    group: Option<roadstead::GroupId>,
    priority: u8,
) -> impl Future<Output = Result<(), node::GroupError>> + Send {
    node::Handle::set_priority(it, group, priority)
}
fn node_handle_nuraft_status(
    it: &node::Handle,
) -> impl Future<Output = Result<nuraft::NuRaftStatus, nuraft::NuRaftError>> + Send {
    node::Handle::nuraft_status(it)
}
fn node_handle_take_over(
    it: &node::Handle,
    last_index: u64,
) -> impl Future<Output = Result<nuraft::NuRaftStatus, nuraft::NuRaftError>> + Send {
    node::Handle::take_over(it, last_index)
}
fn node_handle_events(it: &node::Handle) -> impl Future<Output = Option<node::Events>> + Send {
    node::Handle::events(it)
}

const _: fn(&node::Leadership) -> u64 = node::Leadership::token;
fn node_leadership_lost(it: &mut node::Leadership) -> impl Future<Output = ()> + Send {
    node::Leadership::lost(it)
}
implements! { node::Leadership: Clone + Debug + Send + Sync }

fn node_member_state(it: node::MemberState) {
    typed::<roadstead::GroupId>(it.group);
    typed::<node::Role>(it.role);
    typed::<Option<roadstead::NodeId>>(it.leader);
    typed::<roadstead::Term>(it.term);
    typed::<Vec<roadstead::NodeId>>(it.voters);
    typed::<Vec<roadstead::NodeId>>(it.learners);
    typed::<roadstead::Index>(it.applied);
}
implements! { node::MemberState: Clone + Debug + Eq + PartialEq + Send + Sync }

const _: fn(&node::Members) -> Vec<roadstead::NodeId> = node::Members::voters;
const _: fn(&node::Members) -> Vec<roadstead::NodeId> = node::Members::learners;
const _: fn(node::Members, roadstead::NodeId) -> node::Members = node::Members::with_voter;
const _: fn(node::Members, roadstead::NodeId) -> node::Members = node::Members::with_learner;
const _: fn(node::Members, roadstead::NodeId) -> node::Members = node::Members::without;
implements! { node::Members: Clone + Debug + Eq + PartialEq + Send + Sync }

fn node_not_approved(it: node::NotApproved) {
    match it {
        node::NotApproved::NotHere => {}
        node::NotApproved::Raft => {}
        node::NotApproved::NoSeat => {}
        node::NotApproved::Outdated(value) => typed::<u64>(value),
        node::NotApproved::AnotherChange(value) => typed::<String>(value),
        node::NotApproved::Released(value) => typed::<String>(value),
        node::NotApproved::Members(value) => typed::<spec::pbft::epoch::BadRoster>(value),
        node::NotApproved::NoAddress(value) => typed::<roadstead::NodeId>(value),
        node::NotApproved::NoKey(value) => typed::<roadstead::NodeId>(value),
        node::NotApproved::BadKey(first, second) => {
            typed::<(roadstead::NodeId, keys::NotPublicKey)>((first, second))
        }
        node::NotApproved::StrayKey(value) => typed::<roadstead::NodeId>(value),
        node::NotApproved::TooOld(value) => typed::<roadstead::NodeId>(value),
        node::NotApproved::Exhausted => {}
        node::NotApproved::NotStored => {}
        _ => {}
    }
}
implements! {
    node::NotApproved: Clone + Debug + Display + Eq + Error + From<spec::pbft::epoch::BadRoster>
        + PartialEq + Send + Sync
}

fn node_role(it: node::Role) {
    match it {
        node::Role::Leader => {}
        node::Role::Follower => {}
        node::Role::Learner => {}
        node::Role::Stopped => {}
        _ => {}
    }
}
implements! { node::Role: Clone + Copy + Debug + Eq + PartialEq + Send + Sync }

implements! { node::Ticket: Debug + Send + Sync }

fn node_typed<M>(value: M) -> node::Typed<M> {
    node::Typed(value)
}
implements! {
    node::Typed<LeastTypedMachine>: Clone + Debug + Default + Send + Sync
        + state_machine::StateMachine
}
const _: fn(roadstead::Typed<LeastTypedMachine>) -> node::Typed<LeastTypedMachine> = |it| it;

async fn node_typed_group_write<M: node::TypedMachine>(
    it: &node::TypedGroup<M>,
    command: &M::Command,
) -> Result<M::Answer, roadstead::NoAnswer> {
    node::TypedGroup::write(it, command).await
}
async fn node_typed_group_write_once<M: node::TypedMachine>(
    it: &node::TypedGroup<M>,
    command: &M::Command,
) -> Result<M::Answer, roadstead::NoAnswer> {
    node::TypedGroup::write_once(it, command).await
}
async fn node_typed_group_query<M: node::TypedMachine>(
    it: &node::TypedGroup<M>,
    query: &M::Query,
) -> Result<M::Reply, roadstead::NoAnswer> {
    node::TypedGroup::query(it, query).await
}
implements! { node::TypedGroup<LeastTypedMachine>: Clone + Debug + Send + Sync }

#[derive(Clone, Debug, Default)]
struct LeastTypedMachine;
impl node::TypedMachine for LeastTypedMachine {
    type Command = String;
    type Answer = String;
    type Query = String;
    type Reply = String;
    fn apply(
        &mut self,
        _: roadstead::EntryId,
        _: Self::Command,
        _: &mut dyn state_machine::StateWrite,
    ) -> Result<Self::Answer, state_machine::StateMachineError> {
        unreachable!()
    }
    fn query(
        &self,
        _: Self::Query,
        _: &dyn state_machine::StateRead,
    ) -> Result<Self::Reply, state_machine::StateMachineError> {
        unreachable!()
    }
}
struct WholeTypedMachine;
impl node::TypedMachine for WholeTypedMachine {
    type Command = String;
    type Answer = String;
    type Query = String;
    type Reply = String;
    fn open(
        &mut self,
        _: &dyn state_machine::StateRead,
    ) -> Result<(), state_machine::StateMachineError> {
        unreachable!()
    }
    fn apply(
        &mut self,
        _: roadstead::EntryId,
        _: Self::Command,
        _: &mut dyn state_machine::StateWrite,
    ) -> Result<Self::Answer, state_machine::StateMachineError> {
        unreachable!()
    }
    fn query(
        &self,
        _: Self::Query,
        _: &dyn state_machine::StateRead,
    ) -> Result<Self::Reply, state_machine::StateMachineError> {
        unreachable!()
    }
}
fn node_typed_machine_supertraits(it: impl node::TypedMachine) -> impl Send + 'static {
    it
}

const _: fn(&node::Watch) -> node::MemberState = node::Watch::get;
fn node_watch_changed(
    it: &mut node::Watch,
) -> impl Future<Output = Option<node::MemberState>> + Send {
    node::Watch::changed(it)
}
async fn node_watch_wait_for(
    it: &mut node::Watch,
    holds: impl Fn(&node::MemberState) -> bool,
) -> Option<node::MemberState> {
    node::Watch::wait_for(it, holds).await
}
fn node_watch_wait_for_is_send(
    it: &mut node::Watch,
    holds: impl Fn(&node::MemberState) -> bool + Send + Sync,
) -> impl Send {
    node::Watch::wait_for(it, holds)
}
implements! { node::Watch: Clone + Debug + Send + Sync }

// `roadstead::nuraft`

struct LeastAdapter;
impl nuraft::Adapter for LeastAdapter {}
struct WholeAdapter;
impl nuraft::Adapter for WholeAdapter {
    fn command(&mut self, _: u64, _: Bytes) -> Result<Bytes, database::DatabaseError> {
        unreachable!()
    }
    fn object(
        &mut self,
        _: &nuraft::Object<'_>,
        _: &mut Vec<u8>,
    ) -> Result<u64, database::DatabaseError> {
        unreachable!()
    }
}
fn nuraft_adapter_supertraits(it: impl nuraft::Adapter) -> impl Send + 'static {
    it
}

fn nuraft_nuraft_new(
    group: roadstead::GroupId,
    servers: impl IntoIterator<Item = (roadstead::NodeId, config::HostPort)>,
) -> nuraft::NuRaft {
    nuraft::NuRaft::new(group, servers)
}
fn nuraft_nuraft_with_adapter(it: nuraft::NuRaft, adapter: impl nuraft::Adapter) -> nuraft::NuRaft {
    nuraft::NuRaft::with_adapter(it, adapter)
}
implements! { nuraft::NuRaft: Debug + Send }
const _: fn(node::nuraft::NuRaft) -> nuraft::NuRaft = |it| it;

fn nuraft_nuraft_error(it: nuraft::NuRaftError) {
    match it {
        nuraft::NuRaftError::NotFollowing => {}
        nuraft::NuRaftError::Refused(value) => typed::<String>(value),
        nuraft::NuRaftError::Unavailable(value) => typed::<String>(value),
        _ => {}
    }
}
implements! { nuraft::NuRaftError: Clone + Debug + Display + Eq + Error + PartialEq + Send + Sync }
const _: fn(node::nuraft::NuRaftError) -> nuraft::NuRaftError = |it| it;

fn nuraft_nuraft_status(it: nuraft::NuRaftStatus) {
    typed::<i32>(it.group);
    typed::<bool>(it.joined);
    typed::<bool>(it.receives_snapshot);
    typed::<bool>(it.taken_over);
    typed::<u64>(it.applied);
    typed::<u64>(it.commit);
    typed::<Option<u32>>(it.leader);
    typed::<Option<f64>>(it.heard_seconds_ago);
    typed::<Option<String>>(it.problem);
}
implements! {
    nuraft::NuRaftStatus: Clone + Debug + Default + DeserializeOwned + PartialEq + Send + Serialize
        + Sync
}
const _: fn(types::NuRaftStatus) -> nuraft::NuRaftStatus = |it| it;
const _: fn(node::nuraft::NuRaftStatus) -> nuraft::NuRaftStatus = |it| it;

fn nuraft_object(it: nuraft::Object<'_>) {
    typed::<u64>(it.index);
    typed::<u64>(it.id);
    typed::<&[u8]>(it.data);
    typed::<bool>(it.is_last);
}
implements! { nuraft::Object<'static>: Clone + Copy + Debug + Send + Sync }
const _: fn(node::nuraft::Object<'static>) -> nuraft::Object<'static> = |it| it;

// `roadstead::service`

const _: &str = service::DEFAULT;

fn service_make(it: service::Make) -> fn() -> Box<dyn state_machine::StateMachine> {
    it
}

const _: &[(&str, service::Make)] = service::SERVICES;

const _: fn(&str) -> Option<Box<dyn state_machine::StateMachine>> = service::create;

fn service_names() -> impl Iterator<Item = &'static str> {
    service::names()
}

// `roadstead::service::contract`

fn contract_about(chain_id: u64, gas_limit: u64, base_fee: u64, latest: u64) -> contract::About {
    contract::About { chain_id, gas_limit, base_fee, latest }
}
implements! {
    contract::About: Clone + Copy + Debug + DeserializeOwned + Eq + PartialEq + Send + Serialize
        + Sync
}
const _: fn(contract::calls::About) -> contract::About = |it| it;

fn contract_account(
    balance: contract::U256,
    nonce: u64,
    code: Option<contract::B256>,
) -> contract::Account {
    contract::Account { balance, nonce, code }
}
implements! {
    contract::Account: Clone + Copy + Debug + Default + DeserializeOwned + Eq + PartialEq + Send
        + Serialize + Sync
}
const _: fn(contract::calls::Account) -> contract::Account = |it| it;

const _: fn(alloy_primitives::Address) -> contract::Address = |it| it;

const _: fn(alloy_primitives::B256) -> contract::B256 = |it| it;

const _: usize = contract::BYTES_MAX;

fn contract_block(
    number: u64,
    hash: contract::B256,
    parent: contract::B256,
    time: u64,
    receipt: Option<contract::Receipt>,
) -> contract::Block {
    contract::Block { number, hash, parent, time, receipt }
}
fn contract_block_events(it: &contract::Block) -> impl Iterator<Item = contract::Found> {
    contract::Block::events(it)
}
implements! {
    contract::Block: Clone + Debug + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync
}
const _: fn(contract::calls::Block) -> contract::Block = |it| it;

implements! { contract::Contracts: Debug + Default + Send + Sync + state_machine::StateMachine }

const _: fn(alloy_primitives::Bytes) -> contract::Data = |it| it;

fn contract_event(
    address: contract::Address,
    topics: Vec<contract::B256>,
    data: contract::Data,
) -> contract::Event {
    contract::Event { address, topics, data }
}
implements! {
    contract::Event: Clone + Debug + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync
}
const _: fn(contract::calls::Event) -> contract::Event = |it| it;

fn contract_filter(
    from: Option<u64>,
    to: Option<u64>,
    addresses: BTreeSet<contract::Address>,
    topics: Vec<BTreeSet<contract::B256>>,
) -> contract::Filter {
    contract::Filter { from, to, addresses, topics }
}
implements! {
    contract::Filter: Clone + Debug + Default + DeserializeOwned + Eq + PartialEq + Send + Serialize
        + Sync
}
const _: fn(contract::calls::Filter) -> contract::Filter = |it| it;

fn contract_found(
    block: (u64, contract::B256),
    transaction: contract::B256,
    index: u64,
    event: contract::Event,
) -> contract::Found {
    contract::Found { block, transaction, index, event }
}
implements! {
    contract::Found: Clone + Debug + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync
}
const _: fn(contract::calls::Found) -> contract::Found = |it| it;

const _: u64 = contract::GAS_MAX;

fn contract_message(
    from: contract::Address,
    to: Option<contract::Address>,
    value: contract::U256,
    data: contract::Data,
    gas: Option<u64>,
) -> contract::Message {
    contract::Message { from, to, value, data, gas }
}
implements! {
    contract::Message: Clone + Debug + Default + DeserializeOwned + Eq + PartialEq + Send
        + Serialize + Sync
}
const _: fn(contract::calls::Message) -> contract::Message = |it| it;

fn contract_receipt(
    transaction: contract::Data,
    hash: contract::B256,
    from: contract::Address,
    gas_used: u64,
    failure: Option<String>,
    created: Option<contract::Address>,
    events: Vec<contract::Event>,
) -> contract::Receipt {
    contract::Receipt { transaction, hash, from, gas_used, failure, created, events }
}
implements! {
    contract::Receipt: Clone + Debug + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync
}
const _: fn(contract::calls::Receipt) -> contract::Receipt = |it| it;

fn contract_refusal(it: contract::Refusal) {
    match it {
        contract::Refusal::Malformed => {}
        contract::Refusal::TooLarge => {}
        contract::Refusal::Type => {}
        contract::Refusal::Signature => {}
        contract::Refusal::ChainId(value) => typed::<u64>(value),
        contract::Refusal::NonceLow(value) => typed::<u64>(value),
        contract::Refusal::NonceHigh(value) => typed::<u64>(value),
        contract::Refusal::Funds => {}
        contract::Refusal::Gas(value) => typed::<u64>(value),
        contract::Refusal::Invalid(value) => typed::<String>(value),
        contract::Refusal::Failed { reason, data } => {
            typed::<(String, Option<contract::Data>)>((reason, data))
        }
        contract::Refusal::NotLatest(value) => typed::<u64>(value),
        contract::Refusal::Range(value) => typed::<u64>(value),
    }
}
implements! {
    contract::Refusal: Clone + Debug + DeserializeOwned + Display + Eq + Error + PartialEq + Send
        + Serialize + Sync
}

const _: fn(alloy_primitives::U256) -> contract::U256 = |it| it;

const _: fn() -> Result<contract::Wallet, keys::KeyError> = contract::Wallet::generate;
const _: fn([u8; 32]) -> Option<contract::Wallet> = contract::Wallet::from_bytes;
const _: fn(&Path) -> Result<contract::Wallet, keys::KeyError> = contract::Wallet::create;
const _: fn(&Path) -> Result<contract::Wallet, keys::KeyError> = contract::Wallet::load;
const _: fn(&contract::Wallet) -> contract::Address = contract::Wallet::address;
const _: fn(&contract::Wallet, &contract::About, u64, contract::Message) -> contract::Data =
    contract::Wallet::sign;
implements! { contract::Wallet: Clone + Send + Sync }

const _: fn(&[u8]) -> Result<alloy_consensus::TxEnvelope, contract::Refusal> = contract::envelope;

// `roadstead::service::contract::calls`

const _: fn() -> service::Call<contract::About, contract::Refusal> = contract::calls::about;

const _: fn(contract::Address, Option<u64>) -> service::Call<contract::Account, contract::Refusal> =
    contract::calls::account;

const _: fn(Option<u64>) -> service::Call<Option<contract::Block>, contract::Refusal> =
    contract::calls::block;

const _: fn(contract::Message, Option<u64>) -> service::Call<contract::Data, contract::Refusal> =
    contract::calls::call;

const _: fn(contract::Address, Option<u64>) -> service::Call<contract::Data, contract::Refusal> =
    contract::calls::code;

const _: fn(contract::Message, Option<u64>) -> service::Call<u64, contract::Refusal> =
    contract::calls::estimate;

const _: fn(contract::Filter) -> service::Call<Vec<contract::Found>, contract::Refusal> =
    contract::calls::events;

const _: fn(contract::B256) -> service::Call<Option<contract::Block>, contract::Refusal> =
    contract::calls::find;

const _: fn(contract::Data) -> service::Call<(contract::B256, bool), contract::Refusal> =
    contract::calls::send;

const _: fn(
    contract::Address,
    contract::U256,
    Option<u64>,
) -> service::Call<contract::U256, contract::Refusal> = contract::calls::storage;

// `roadstead::service::kv`

const _: fn(&mut [kv::KeyValue], kv::SortOrder, kv::SortTarget) = kv::sort_range;

// `roadstead::service::ledger`

fn ledger_about(group: ledger::Id, coin: Option<ledger::Id>, transactions: u64) -> ledger::About {
    ledger::About { group, coin, transactions }
}
implements! {
    ledger::About: Clone + Copy + Debug + DeserializeOwned + Eq + PartialEq + Send + Serialize
        + Sync
}
const _: fn(ledger::calls::About) -> ledger::About = |it| it;

fn ledger_body(
    operation: ledger::Operation,
    outputs: Vec<ledger::Output>,
    metadata: String,
) -> ledger::Body {
    ledger::Body { operation, outputs, metadata }
}
const _: fn(&ledger::Body, ledger::Id) -> ledger::Id = ledger::Body::id;
fn ledger_body_sign<'k>(
    it: ledger::Body,
    group: ledger::Id,
    keys: impl IntoIterator<Item = &'k keys::SecretKey>,
) -> ledger::Transaction {
    ledger::Body::sign(it, group, keys)
}
const _: fn(&ledger::Body) -> &[ledger::OutputId] = ledger::Body::inputs;
implements! {
    ledger::Body: Clone + Debug + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync
}

fn ledger_id(value: [u8; 32]) -> ledger::Id {
    ledger::Id(value)
}
implements! {
    ledger::Id: Clone + Copy + Debug + Default + DeserializeOwned + Display + Eq + FromStr + Ord
        + PartialEq + PartialOrd + Send + Serialize + Sync
}

const _: fn() -> ledger::Ledger = ledger::Ledger::utxo;
implements! { ledger::Ledger: Debug + Default + Send + Sync + state_machine::StateMachine }

fn ledger_not_id() -> ledger::NotId {
    ledger::NotId
}
implements! {
    ledger::NotId: Clone + Copy + Debug + Display + Eq + Error + PartialEq + Send + Sync
}

fn ledger_operation(it: ledger::Operation) {
    match it {
        ledger::Operation::Create { issuer, data } => {
            typed::<(ledger::Owner, String)>((issuer, data))
        }
        ledger::Operation::Transfer { asset, inputs } => {
            typed::<(ledger::Id, Vec<ledger::OutputId>)>((asset, inputs))
        }
    }
}
implements! {
    ledger::Operation: Clone + Debug + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync
}

fn ledger_output(owner: ledger::Owner, amount: u64) -> ledger::Output {
    ledger::Output { owner, amount }
}
implements! {
    ledger::Output: Clone + Copy + Debug + DeserializeOwned + Eq + PartialEq + Send + Serialize
        + Sync
}

fn ledger_output_id(transaction: ledger::Id, index: u16) -> ledger::OutputId {
    ledger::OutputId { transaction, index }
}
implements! {
    ledger::OutputId: Clone + Copy + Debug + DeserializeOwned + Display + Eq + FromStr + Ord
        + PartialEq + PartialOrd + Send + Serialize + Sync
}

fn ledger_owner(value: [u8; 32]) -> ledger::Owner {
    ledger::Owner(value)
}
implements! {
    ledger::Owner: Clone + Copy + Debug + Default + DeserializeOwned + Display + Eq
        + From<keys::PublicKey> + FromStr + Ord + PartialEq + PartialOrd + Send + Serialize + Sync
}

const _: u32 = ledger::PAGE_MAX;

const _: usize = ledger::PARTS_MAX;

fn ledger_recorded(
    number: u64,
    id: ledger::Id,
    transaction: ledger::Transaction,
) -> ledger::Recorded {
    ledger::Recorded { number, id, transaction }
}
const fn ledger_recorded_asset(it: &ledger::Recorded) -> ledger::Id {
    ledger::Recorded::asset(it)
}
implements! {
    ledger::Recorded: Clone + Debug + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync
}
const _: fn(ledger::calls::Recorded) -> ledger::Recorded = |it| it;

fn ledger_refusal(it: ledger::Refusal) {
    match it {
        ledger::Refusal::Malformed => {}
        ledger::Refusal::TooLarge => {}
        ledger::Refusal::Parts => {}
        ledger::Refusal::Amount => {}
        ledger::Refusal::Duplicate(value) => typed::<u64>(value),
        ledger::Refusal::Mint => {}
        ledger::Refusal::UnknownAsset(value) => typed::<ledger::Id>(value),
        ledger::Refusal::UnknownInput(value) => typed::<ledger::OutputId>(value),
        ledger::Refusal::OtherAsset(value) => typed::<ledger::OutputId>(value),
        ledger::Refusal::InputTwice(value) => typed::<ledger::OutputId>(value),
        ledger::Refusal::Spent(value) => typed::<ledger::OutputId>(value),
        ledger::Refusal::Sums { inputs, outputs } => typed::<(u64, u64)>((inputs, outputs)),
        ledger::Refusal::Unsigned(value) => typed::<ledger::Owner>(value),
        ledger::Refusal::Signer(value) => typed::<ledger::Owner>(value),
        ledger::Refusal::Signature(value) => typed::<ledger::Owner>(value),
    }
}
implements! {
    ledger::Refusal: Clone + Debug + DeserializeOwned + Display + Eq + Error + PartialEq + Send
        + Serialize + Sync
}

const _: usize = ledger::TRANSACTION_BYTES_MAX;

fn ledger_transaction(
    body: ledger::Body,
    signatures: Vec<(ledger::Owner, spec::wire::body::Signature)>,
) -> ledger::Transaction {
    ledger::Transaction { body, signatures }
}
implements! {
    ledger::Transaction: Clone + Debug + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync
}

fn ledger_unspent(id: ledger::OutputId, asset: ledger::Id, amount: u64) -> ledger::Unspent {
    ledger::Unspent { id, asset, amount }
}
implements! {
    ledger::Unspent: Clone + Copy + Debug + DeserializeOwned + Eq + PartialEq + Send + Serialize
        + Sync
}
const _: fn(ledger::calls::Unspent) -> ledger::Unspent = |it| it;

// `roadstead::service::ledger::calls`

const _: fn() -> service::Call<ledger::About, ledger::Refusal> = ledger::calls::about;

const _: fn(Option<ledger::Id>, u64, u32) -> service::Call<Vec<ledger::Recorded>, ledger::Refusal> =
    ledger::calls::list;

const _: fn(ledger::Transaction) -> service::Call<(u64, ledger::Id), ledger::Refusal> =
    ledger::calls::submit;

const _: fn(ledger::Id) -> service::Call<Option<ledger::Recorded>, ledger::Refusal> =
    ledger::calls::transaction;

const _: fn(
    ledger::Owner,
    Option<ledger::Id>,
    Option<ledger::OutputId>,
) -> service::Call<Vec<ledger::Unspent>, ledger::Refusal> = ledger::calls::unspent;

// `roadstead::state_machine`

fn state_machine_predicate(it: state_machine::Predicate) -> fn(&[u8]) -> bool {
    it
}

const _: fn(&state_machine::SizeGauge, u64, u64) = state_machine::SizeGauge::set;
const _: fn(&state_machine::SizeGauge) -> u64 = state_machine::SizeGauge::keys;
const _: fn(&state_machine::SizeGauge) -> u64 = state_machine::SizeGauge::bytes;
implements! { state_machine::SizeGauge: Clone + Debug + Default + Send + Sync }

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
    fn changes(
        &self,
        _: &dyn state_machine::StateRead,
    ) -> Result<u64, state_machine::StateMachineError> {
        unreachable!()
    }
    fn makes_room(&self) -> state_machine::Predicate {
        unreachable!()
    }
    fn is_renewal(&self) -> state_machine::Predicate {
        unreachable!()
    }
    fn is_for_nodes(&self) -> state_machine::Predicate {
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
    fn size(&self) -> Option<state_machine::SizeGauge> {
        unreachable!()
    }
    fn describes(&self) -> state_machine::Describes {
        unreachable!()
    }
}

// `roadstead::tls::authority`

const _: fn(&Path) -> Result<tls::authority::Authority, tls::authority::InitError> =
    tls::authority::Authority::load;

const _: fn(&tls::authority::Signed, &Path, &str) -> Result<PathBuf, tls::authority::InitError> =
    tls::authority::Signed::save;

/// Second paths to traits, functions and constants, and the names of the applier's internals.
#[allow(unused_imports, reason = "resolving the path is the test")]
mod paths {
    use roadstead::{
        TypedMachine,
        applier::database::Database,
        applier::database::testing::check_crashes,
        applier::{
            ANSWER_BYTES_MAX, Applier, ApplierSender, ApplierThread, CHUNK_BYTES_MAX, Chunk, Done,
            Gone, GroupKey, Job, JobName, NotSent, Outcome, QUEUED_BATCHES_MAX, QueryId,
            RESUME_CHUNKS_MAX, Refusal, SLOW_THREADS, SWEEP_KEYS_MAX, SWEEP_PAUSE,
            SWEEPS_PER_GROUP_MAX, SliceDigest, SyncTicket, Synced, TURN_COST_MAX, TURN_JOBS_MAX,
            TransferId, VIEW_AGE_MAX, VIEW_IDLE_MAX, VIEWS_MAX, Work,
        },
        node::nuraft::Adapter,
        service::kv::jwt::ALGORITHMS,
        service::kv::jwt::asker,
        service::ledger::calls::PAGE_MAX,
    };
}
