//! A node between two starts: the machines of production (`Shard`, `Storage`, `Applier`,
//! `LogReader`) over a simulated disk. What threads and the event loop do around them in
//! production, the cluster does ([`super::cluster`]).

use super::{
    bug::Bug,
    control::Awaited,
    disk::Disk,
    losses::Origin,
    network::ConnNumber,
    oracle::Oracle,
    plan::{MILLI, Micros, Plan},
    signatures,
};
use roadstead::{
    applier::{Applier, Job, StateEpoch, SyncTicket},
    config::{self, Limits, Timers},
    keys::{Keyring, SecretKey},
    port::{ConnId, session::SessionLimits},
    service,
    shard::{Input, LogRead, Millis, OpenGroup, Shard, ShardOptions},
    store::{
        self, Backlog, Expected, GroupRecord, LogReader, NewGroup, OpenError, OpenedGroup,
        Protocol, Recovered, Registry, RegistryError, Storage, Store, Submission, Write,
        registry::Change,
    },
};
use roadstead_spec::{
    GroupId, Incarnation, NodeId,
    fence::Witnesses,
    raft::HardState,
    roll_call::RollCall,
    wire::{
        self, ClusterId, FEATURE_DIGESTS, FEATURE_HISTORY, FEATURE_LANES, FEATURE_MEMBERS,
        FEATURE_NUMBERS, FEATURE_TRANSFER, Lane, Starts, StoreId,
        negotiation::{Greeting, Known, Local, Policy},
    },
};
use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    sync::Arc,
    time::Duration,
};

const CLUSTER: u128 = 0x0051_0000;
const SERVICE: &str = "kv";

/// Registry changes are numbered apart from the tickets of groups' outboxes.
pub(super) const REGISTRY_TICKETS: u64 = 1 << 63;

/// Where the state of a new group lies.
const FIRST_EPOCH: u64 = 1;

/// Submissions that may wait for the disk, before clients and peers are told that there is no room.
const WAITING_MAX: usize = 64;

/// Why a node does not start.
#[derive(Debug, thiserror::Error)]
pub(super) enum NoStart {
    /// The store refuses its disk.
    #[error(transparent)]
    Store(#[from] OpenError),
    /// The registry refuses a group.
    #[error(transparent)]
    Registry(#[from] RegistryError),
}

/// A running process.
pub(super) struct Life {
    /// Counts the lives of all nodes.
    pub(super) number: u64,
    pub(super) started: Micros,
    /// What its clock has jumped ahead, in milliseconds.
    pub(super) jumped: u64,
    /// How many times as fast as it should its clock goes.
    pace: u64,
    pub(super) boot: u64,
    pub(super) local: Local,
    pub(super) shard: Shard,
    pub(super) registry: Registry,
    pub(super) inbox: Vec<Input>,
    pub(super) reader: LogReader,
    pub(super) reads: VecDeque<LogRead>,
    pub(super) storage: Storage,
    /// What waits for the disk, and the round that it does.
    pub(super) waiting: Vec<Submission>,
    pub(super) round: Vec<Submission>,
    pub(super) applier: Applier,
    pub(super) jobs: Vec<Job>,
    /// The next turn of the applier that is on the calendar.
    pub(super) apply_at: Option<Micros>,
    pub(super) sync: Option<SyncTicket>,
    /// Groups that are not open yet: the port accepts nobody before.
    pub(super) opening: BTreeSet<GroupId>,
    /// The connections that we dialled to each peer.
    pub(super) dialled: BTreeMap<(NodeId, Lane), ConnNumber>,
    /// Those that each peer dialled.
    pub(super) accepted: BTreeMap<(NodeId, Lane), ConnNumber>,
    /// Peers with a lane for bulk data.
    pub(super) takes_bulk: BTreeSet<NodeId>,
    /// Peers whose store id is not durable yet, with the ticket.
    pub(super) unsettled: BTreeMap<NodeId, u64>,
    /// Peers that can be sent to, once that is durable and the roll call is complete.
    pub(super) held_up: BTreeSet<NodeId>,
    pub(super) roll_call: RollCall,
    /// Like a liar, a twin shows no watermark and holds no roll call. Both would silence it.
    pub(super) is_twin: bool,
    pub(super) roll_call_ends: Micros,
    /// Since when watermarks wait for a round of the disk.
    pub(super) idle_since: Micros,
    /// What follows when a change of the registry is durable, by its ticket.
    pub(super) awaited: BTreeMap<u64, Awaited>,
    /// Who has refused this node's folder, and the starts that single peers are shown since.
    pub(super) witnesses: Witnesses,
    pub(super) shown: BTreeMap<NodeId, (u64, Starts)>,
    /// Groups that have stopped because their history is not the others'.
    pub(super) yielding: BTreeSet<GroupId>,
    next_ticket: u64,
    /// The next turn that is on the calendar.
    pub(super) wake: Option<Micros>,
}

/// What a life begins with.
pub(super) struct Birth {
    pub(super) node: NodeId,
    pub(super) number: u64,
    pub(super) now: Micros,
    pub(super) seed: u64,
    pub(super) policy: Policy,
    pub(super) origin: Origin,
}

impl Life {
    /// Opens everything on a disk, as `roadstead node` does. Groups of the plan that are not there
    /// yet are made.
    pub(super) fn begin(
        disk: &Disk,
        plan: &Plan,
        birth: &Birth,
        oracle: &mut Oracle,
    ) -> Result<Self, NoStart> {
        let Origin { wipes, replaces, .. } = birth.origin;
        let fresh_store =
            u128::from(wipes) << 96 | u128::from(plan.seed) << 32 | u128::from(birth.node.0);
        let open = if replaces { Store::replace_with } else { Store::open_with };
        let store = open(
            disk.seams(fresh_store, birth.seed),
            Expected { cluster: CLUSTER, node: birth.node },
        )?;
        oracle.start(birth.node, &store.groups);
        let options = options(plan, birth.node, store.boot);
        let mut life = Self {
            number: birth.number,
            started: birth.now,
            jumped: 0,
            pace: pace(plan),
            boot: store.boot,
            local: Local {
                node: birth.node,
                cluster: ClusterId(CLUSTER),
                store: StoreId(store.identity.store),
                boot: store.boot,
                starts: store.registry.boots().starts,
                features: FEATURE_LANES
                    | FEATURE_TRANSFER
                    | FEATURE_NUMBERS
                    | FEATURE_MEMBERS
                    | FEATURE_HISTORY
                    | FEATURE_DIGESTS
                    | wire::body::FEATURE_USERS
                    | wire::body::FEATURE_EPOCHS
                    | wire::body::FEATURE_QUIET
                    | wire::body::FEATURE_REJOIN
                    | wire::body::FEATURE_REACH
                    | wire::body::FEATURE_DISCOVERY,
                policy: birth.policy,
            },
            shard: Shard::new(options, birth.seed),
            registry: store.registry,
            inbox: Vec::new(),
            reader: store.reader,
            reads: VecDeque::new(),
            storage: store.storage,
            waiting: Vec::new(),
            round: Vec::new(),
            applier: Applier::new(store.state).reading_chunks_once().traced(),
            jobs: Vec::new(),
            apply_at: None,
            sync: None,
            opening: BTreeSet::new(),
            dialled: BTreeMap::new(),
            accepted: BTreeMap::new(),
            takes_bulk: BTreeSet::new(),
            unsettled: BTreeMap::new(),
            held_up: BTreeSet::new(),
            roll_call: RollCall::default(),
            is_twin: plan.twin.is_some() && plan.lies(birth.node),
            roll_call_ends: birth.now,
            idle_since: birth.now,
            awaited: BTreeMap::new(),
            witnesses: Witnesses::default(),
            shown: BTreeMap::new(),
            yielding: BTreeSet::new(),
            next_ticket: 0,
            wake: None,
        };
        plan.priority(birth.node).into_iter().for_each(|it| life.shard.set_priority(None, it));
        life.use_stores();
        life.open_groups(store.groups, plan)?;
        Ok(life)
    }

    fn open_groups(&mut self, recovered: Vec<OpenedGroup>, plan: &Plan) -> Result<(), NoStart> {
        let mut groups = recovered;
        for group in &plan.groups {
            let is_founder = plan.founders_of(*group).contains(&self.local.node);
            let has_left = self.registry.has_left(*group, new_group(*group, plan).incarnation);
            if is_founder && !has_left && self.registry.group(*group).is_none() {
                let (record, change) = self.registry.plan_create(new_group(*group, plan))?;
                self.submit_change(change);
                let hard = HardState::default();
                let forgot = self.registry.boots().may_have_held(record.protocol);
                groups.push(empty(record, if forgot { hard.forgotten() } else { hard }));
            }
        }
        for group in groups {
            self.opening.insert(group.record.group);
            self.open(Millis(0), group);
        }
        Ok(())
    }

    pub(super) fn open(
        &mut self,
        now: Millis,
        OpenedGroup { record, state_epoch, log, size }: OpenedGroup,
    ) {
        let machine =
            service::create(SERVICE).ok_or_else(|| format!("there is no service {SERVICE}"));
        let (recovered, epoch) = (log.map_err(|it| it.to_string()), StateEpoch(state_epoch));
        // The registry of the store and that of the shard hold the same groups.
        let _ = self.shard.open(now, OpenGroup { record, recovered, size, epoch, machine });
    }

    /// The ticket of the last change of the registry.
    pub(super) const fn newest_ticket(&self) -> u64 {
        REGISTRY_TICKETS | self.next_ticket
    }

    /// Whether one is on its way to the disk.
    pub(super) fn changes_registry(&self) -> bool {
        self.round.iter().chain(&self.waiting).any(|it| it.ticket & REGISTRY_TICKETS != 0)
    }

    /// The group with this local number.
    pub(super) fn group_at(&self, local: store::Local) -> Option<GroupId> {
        self.registry.groups().find(|record| record.local == local).map(|record| record.group)
    }

    /// Gives a change to the disk and returns its ticket.
    pub(super) fn submit_change(&mut self, change: Change) -> u64 {
        self.next_ticket += 1;
        let ticket = self.newest_ticket();
        self.waiting.push(Submission {
            local: change.local(),
            incarnation: Incarnation::default(),
            ticket,
            write: Write::Registry(change),
        });
        ticket
    }

    /// The node's clock: milliseconds since its start, and what it jumped ahead.
    pub(super) const fn clock(&self, now: Micros) -> Millis {
        Millis(now.saturating_sub(self.started) * self.pace / MILLI + self.jumped)
    }

    /// The moment at which the clock shows this, if it does not jump; none if it stalls.
    pub(super) fn moment(&self, millis: Millis) -> Option<Micros> {
        let wait = millis.0.saturating_sub(self.jumped).saturating_mul(MILLI);
        wait.checked_div(self.pace).map(|wait| self.started.saturating_add(wait))
    }

    /// The clock of its connections.
    pub(super) fn since_start(&self, now: Micros) -> Duration {
        Duration::from_micros(now.saturating_sub(self.started))
    }

    /// When the clock of its connections shows this.
    pub(super) fn moment_of(&self, since_start: Duration) -> Micros {
        self.started + since_start.as_micros() as u64
    }

    pub(super) fn backlog(&self) -> Backlog {
        if self.waiting.len() < WAITING_MAX { Backlog::Light } else { Backlog::Full }
    }

    /// Who this node tells a peer that it is.
    pub(super) fn local_for(&self, peer: NodeId) -> Greeting {
        let watermarks = self.storage.watermarks().lock().pair(peer);
        Greeting::new(
            self.local,
            (!self.is_twin).then_some(watermarks),
            self.shown.get(&peer).copied(),
        )
    }

    /// What it knows of a node that introduces itself.
    pub(super) fn known(&self, node: NodeId, nodes: u32) -> Known {
        if node.0 == 0 || node.0 > nodes || node == self.local.node {
            return Known::Stranger;
        }
        self.met(node)
    }

    /// What it remembers of a peer.
    pub(super) fn met(&self, node: NodeId) -> Known {
        let met = self.registry.peer(node);
        Known::Peer { store: met.map(|met| StoreId(met.store)), start: met.map(|met| met.start) }
    }
}

fn pace(plan: &Plan) -> u64 {
    match plan.bug {
        Some(Bug::ClockStands) => 0,
        Some(Bug::ClockRaces) => 50,
        _ => 1,
    }
}

/// How long a peer may be silent. Longer than the usual ways and the slow ones.
pub(super) const SILENCE: Duration = Duration::from_secs(1);

/// Bounds of a connection.
pub(super) fn session_limits() -> SessionLimits {
    let timers = Timers::fast();
    SessionLimits {
        client_frames: wire::Limits::default(),
        handshake: timers.handshake_timeout,
        read: timers.read_timeout,
        silence: SILENCE,
    }
}

/// The name of a connection within a node.
pub(super) const fn conn_id(number: ConnNumber) -> ConnId {
    ConnId(number)
}

fn options(plan: &Plan, node: NodeId, boot: u64) -> ShardOptions {
    let tuning = plan.tuning;
    let limits = Limits {
        snapshot_entries: tuning.snapshot_entries,
        snapshot_keep_entries: tuning.keep_entries,
        snapshot_chunk_bytes: 1024,
        entries_per_message: tuning.entries_per_message,
        inflight_messages: tuning.inflight_messages,
        log_cache_bytes: tuning.cache_bytes,
        ..Limits::default()
    };
    ShardOptions {
        node,
        boot,
        timers: Timers {
            removed_keep: Duration::from_millis(if plan.has_epochs { 300 } else { 3_600_000 }),
            ..Timers::fast()
        },
        limits,
        addresses: plan
            .members()
            .into_iter()
            .map(|member| (member, format!("node-{member}")))
            .collect(),
        keys: plan.has_pbft().then(|| keys(plan, node)),
        traced: true,
    }
}

/// Each node's key is its id.
pub(super) fn keys(plan: &Plan, node: NodeId) -> Arc<Keyring> {
    let key = |node: NodeId| SecretKey::from_bytes([node.0 as u8; 32]);
    let nodes = plan.members().into_iter().map(|node| (node, key(node).public())).collect();
    Arc::new(Keyring::new(CLUSTER, key(node), nodes).verifying_with(signatures::verify_once))
}

pub(super) fn new_group(group: GroupId, plan: &Plan) -> NewGroup {
    let members = plan.founders_of(group);
    NewGroup {
        group,
        generation: 1,
        incarnation: Incarnation::of(CLUSTER, group, 1, &members),
        service: SERVICE.to_owned(),
        protocol: match plan.protocol_of(group) {
            config::Protocol::Raft => Protocol::Raft,
            config::Protocol::Pbft => Protocol::Pbft,
        },
        members,
        genesis: String::new(),
    }
}

pub(super) fn empty(record: GroupRecord, hard: HardState) -> OpenedGroup {
    let log = Recovered {
        history: Default::default(),
        hard,
        base: Default::default(),
        runs: Vec::new(),
        last: Default::default(),
        kept: Default::default(),
        configs: Default::default(),
    };
    OpenedGroup { record, state_epoch: FIRST_EPOCH, log: Ok(log), size: Default::default() }
}
