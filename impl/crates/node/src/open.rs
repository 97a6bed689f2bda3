//! Opens a node: data folder, threads, groups. Everything is validated and opened before the port
//! accepts anything.

mod layers;

use crate::{
    cluster::{configured_catalog, open_catalog},
    command::COMMANDS_MAX,
    data_dir::DataDir,
    event_loop::{EventLoop, PortInboxes},
    events::Kind,
    fence::census,
    files,
    flushes::FlushWatch,
    handle::Handle,
    local_node::LocalNode,
    nuraft::{self, NuRaft},
    options::{Data, NodeOptions, StartError},
    peers::peer_options,
    plan,
    probe::Probe,
    readers::Readers,
    set_aside,
    status::Surveyed,
    workers::{
        Applying, Durability, Notice, Workers,
        threads::{Background, LogReads, Signatures},
        watermarks::Saver,
    },
};
use roadstead_applier::Applier;
use roadstead_base::memory::ClientQuotas;
use roadstead_config::HeaderPolicy;
use roadstead_env::{random, rt::time::Instant};
use roadstead_net::port::{
    Entrances, Handlers, Outlets, Port, PortLimits, PortOptions, PortTimers,
};
use roadstead_shard::{
    Millis, Shard, ShardOptions,
    trace::{self, Dumps, TraceFile},
};
use roadstead_spec::{
    Index,
    version::Release,
    wire::{
        self, ClusterId, StoreId,
        negotiation::{Local, Policy},
    },
};
use roadstead_store as store;
use roadstead_store::{
    Boots, Expected, OpenedGroup, Reclaimer, Registry, Store,
    space::{Disk, Reserve, SpaceWatch},
};
use std::{collections::BTreeSet, path::PathBuf, sync::Arc, time::Duration};
use tokio::sync::mpsc;

/// Reads of sockets that wait for the event loop; a full queue makes the readers wait, so TCP
/// pushes back.
const PORT_EVENTS_MAX: usize = 1024;
/// The same for bulk data, of which each may hold the largest entry.
const BULK_EVENTS_MAX: usize = 4;
/// Threads for state machines, and again for signatures. One event loop feeds no more.
const POOL_THREADS_MAX: usize = 4;

/// Opens the node. Must run inside the `LocalSet` of the runtime that will run the loop. `serve`
/// gives what answers HTTP and logins on the port, if anything does.
pub async fn open(
    options: NodeOptions,
    nuraft: Option<NuRaft>,
    serve: impl FnOnce(&Handle, &mut NodeOptions) -> Option<Handlers>,
) -> Result<(EventLoop, Handle), StartError> {
    open_probed(None, options, nuraft, serve).await
}

/// The same, with the simulation's probe.
pub async fn open_probed(
    probe: Option<Arc<dyn Probe>>,
    mut options: NodeOptions,
    nuraft: Option<NuRaft>,
    serve: impl FnOnce(&Handle, &mut NodeOptions) -> Option<Handlers>,
) -> Result<(EventLoop, Handle), StartError> {
    options.limits = options.limits.bounded();
    options.limits.max_connections =
        files::connections_max(options.limits.max_connections, options.peers.len())?;
    let (tls, entrances) = Entrances::open(&options.listeners, options.tls.as_ref(), options.node)?;
    let certificates = tls.iter().cloned().chain(entrances.tls()).collect();
    let mut surveyed = Surveyed::new(options.zone.clone(), certificates);
    surveyed.events.note(Millis(0), Kind::Start, "started".to_owned());
    let room = measure(&options)?;
    let is_just_restored =
        matches!(&options.data, Data::Folder(dir) if store::offline::is_just_restored(dir));
    let mut store = open_store(&options)?;
    if let Some(probe) = &probe {
        probe.opened(&store);
        store.storage.set_probe(probe.clone());
    }
    let watermarks = store.storage.watermarks().clone();
    let crashed = crate::clean_stop::crashed_replicas(&options.data, &store, is_just_restored);
    let unlisted = StartError::system("list set-aside/ in the data directory");
    let set_aside = set_aside::Alarms::load(&options.data).map_err(unlisted)?;
    let copies = set_aside::Copies::load(&options.data, set_aside.clone()).map_err(unlisted)?;
    let header = trace::Header::new(options.node, store.identity.store, store.boot);
    let dumps = dumps(&options, &header);
    let trace = begin_trace(&options, &header)?;
    let duplicates = crate::duplicates::Settings::open(&options.data, store.registry.groups());
    // A node that has lost its copy must not take the cluster for one without a catalog, which is open.
    options.catalog.exists |= store.registry.has_catalog();
    let catalog = Arc::new(open_catalog(&options));
    let founded = || catalog.founders().map(configured_catalog);
    let planned = plan::plan_groups(&options, founded(), &mut store.registry)?;
    sweep_removed(&options, &store)?;
    let (internal_sender, mut internal) = mpsc::unbounded_channel();
    let (port_events, port_inboxes) = port_channels();
    let (commands_sender, commands) = mpsc::channel(COMMANDS_MAX);
    let access = Arc::new(crate::access::Shared::open(&options));
    let handle = Handle {
        access,
        duplicates: Arc::new(duplicates),
        quotas: Arc::new(ClientQuotas::within(options.client_memory_bytes)),
        ..Handle::new(LocalNode::new(commands_sender, Arc::clone(&catalog)))
    };

    let reclaimer = room.as_ref().map(|(folder, reserve, _)| {
        let (shrank, erased) = (internal_sender.clone(), internal_sender.clone());
        let shrank = move |bytes| drop(shrank.send(Notice::StateShrank { bytes }));
        let erased = move |replicas| drop(erased.send(Notice::Erased(replicas)));
        Reclaimer::spawn(folder.clone(), *reserve, store.databases(), shrank, erased)
    });
    let reclaimer = reclaimer
        .transpose()
        .map_err(StartError::system("start the thread that reclaims disk space"))?;
    let erasing = crate::purge::resume(&store.registry, reclaimer.as_ref());

    let flushes = room.as_ref().map(|_| FlushWatch::spawn(options.node, store.databases()));
    let flushes =
        flushes.transpose().map_err(StartError::system("start the flush monitor thread"))?;

    let threads = options.pool_threads().min(POOL_THREADS_MAX);
    let applier = Applier::new(Arc::clone(&store.state))
        .reading_chunks_once()
        .charging(handle.quotas.write_answers.clone());
    let applier = if trace.is_some() { applier.traced() } else { applier };
    let (durability, applying) = match options.data {
        Data::Folder(_) => (
            Durability::on_disk(store.storage, internal_sender.clone())
                .map_err(StartError::system("start the storage thread"))?,
            Applying::on_threads(applier, threads, &internal_sender)
                .map_err(StartError::system("start the applier thread"))?,
        ),
        Data::Memory => (Durability::in_memory(store.storage), Applying::inline(applier)),
    };

    let watch = room.map(|(folder, reserve, disk)| {
        let changed = internal_sender.clone();
        SpaceWatch::spawn(folder, reserve, disk, Arc::downgrade(&store.state), move |room| {
            drop(changed.send(Notice::Room(room)))
        })
    });
    let space =
        watch.transpose().map_err(StartError::system("start the disk space monitor thread"))?;

    let log_reads = LogReads::start(store.reader.clone(), internal_sender.clone())
        .map_err(StartError::system("start the log reader thread"))?;
    let signature_threads = if options.keys.is_some() { threads } else { 0 };
    let signatures = Signatures::start(signature_threads, &internal_sender)
        .map_err(StartError::system("start a thread for signatures"))?;
    let background = |name| {
        Background::start(name).map_err(StartError::system("start a thread for background jobs"))
    };
    let (background, digests) = (background("background")?, background("digests")?);

    let seed = random::seed();
    let port_options =
        PortOptions { tls, ..port_options(&options, &store.registry, store.identity.store, seed) };
    let handlers = serve(&handle, &mut options);
    let (http, others) = handlers.map(|(http, logins, tenants)| (http, (logins, tenants))).unzip();
    let port = Port::bind_all(port_options, entrances, port_events, http)?;
    port.set_version(catalog.version());
    port.report_rejection(handle.rejection.clone());
    handle.tenants.divide(port.spare_connections());
    if probe.as_ref().is_none_or(|it| it.reports_watermarks()) {
        port.detect_rollbacks(watermarks.clone());
    }
    crate::access::start(&handle, &port);
    if let Some((logins, tenants)) = others {
        port.serve_logins(logins);
        port.serve_tenants(tenants);
    }
    let mut shard = Shard::new(shard_options(&options, store.boot), seed);
    shard.set_crashed(crashed);
    shard.set_priority(None, options.priorities.node);
    for (group, priority) in options.priorities.groups.clone() {
        shard.set_priority(Some(group), priority);
    }
    shard.set_free_space(space.as_ref().and_then(SpaceWatch::free_space));
    shard.set_disk_size(space.as_ref().map_or(0, |it| it.disk().total));
    shard.set_copy_bandwidth(options.copy_bytes_per_second);
    if signature_threads > 0 {
        shard.lend_checks();
    }
    store.registry.superseded().for_each(|(group, old)| shard.supersede(group, old));
    store.registry.stores().for_each(|(node, store)| shard.set_store(node, store));
    let (store_id, boot, short_since) = (store.identity.store, store.boot, None);
    let Store { registry, state, reader, lock, .. } = store;
    let mut node = EventLoop {
        started: Instant::now(),
        shard,
        registry,
        workers: Workers::new(durability, Saver::new(watermarks), applying, log_reads, signatures),
        readers: Readers { background, digests, internal: internal_sender, state, reader },
        port,
        options,
        data_dir: DataDir {
            store_id,
            boot,
            lock,
            space,
            reclaimer,
            flushes,
            set_aside,
            copies,
            erasing,
            short_since,
        },
        conditions: handle.node().conditions.clone(),
        catalog: Arc::clone(&catalog),
        reserved: handle.backups.reservations.subscribe(),
        calls: handle.calls.clone(),
        tokens: handle.internal().tokens(),
        router: crate::router::Server::new(handle.router.clone()),
        surveyed,
        trace,
        dumps,
        probe,
        inboxes: None,
        inbox: Vec::new(),
        jobs: Vec::new(),
        waiting: Default::default(),
        peers: Default::default(),
        unclaimed: Default::default(),
        callers: Default::default(),
        client_answers: handle.quotas.native_answers.clone(),
        ending: None,
        not_applying: Default::default(),
        told: Default::default(),
        census: Default::default(),
        hooks: Box::new(layers::Layers::new(handle.clone())),
        nuraft: None,
    };
    node.peer_handler().use_addresses();
    let follow = |it| nuraft::start(it, &node.options, &node.port, &handle);
    node.nuraft = nuraft.map(follow).transpose()?;
    let generations = store.groups.iter().map(|it| (it.record.group, it.record.generation));
    handle.backups.reservations.load(&node.options.data, &node.readers.state, generations).await;
    node.founding_handler().hold_new_replicas(founded().as_ref(), &store.groups);
    for mut group in store.groups {
        forget_nuraft(&mut node, &mut group);
        node.group_handler().open_recovered(group);
    }
    for (record, change) in planned {
        let is_new = node.registry.has_census();
        let change = if is_new { change.of_new_group() } else { change };
        node.group_handler().create(record, change, None, is_new);
    }
    node.record_catalog();
    node.wait_until_open(&mut internal).await?;
    node.start(internal, port_inboxes, commands);
    let due = Arc::clone(&node.census.due);
    roadstead_env::rt::spawn_local(census::run(handle.node().clone(), node.options.node, due));
    if !node.waiting.founding.claims.is_empty() {
        roadstead_env::rt::spawn_local(crate::founding::run(handle.node().clone()));
    }
    roadstead_env::rt::spawn_local(handle.internal().backups().expire_reservations());
    roadstead_env::rt::spawn_local(roadstead_cluster::catalog::keep_saved(catalog));
    Ok((node, handle))
}

/// Checks the `[backup]` table, and makes its directory. What is returned starts the schedule, which
/// ends with the node.
///
/// # Errors
/// If the directory cannot be made, or a setting is invalid.
pub fn keep_schedule(options: &NodeOptions) -> Result<impl FnOnce(Handle) + use<>, StartError> {
    let start = crate::backup::prepare_schedule(options)?;
    Ok(move |node: Handle| start(node.internal().backups()))
}

/// A group that has stopped for a NuRaft leader goes on, with its data, once the node refuses the
/// legacy header: it can then neither vote for a NuRaft server nor overwrite its log.
fn forget_nuraft(node: &mut EventLoop, OpenedGroup { record, log, .. }: &mut OpenedGroup) {
    if let Ok(log) = log
        && log.has_met_nuraft(record.protocol)
        && node.options.header == HeaderPolicy::Extended
    {
        tracing::warn!(
            group = %record.group,
            "resuming the group, which had stopped because a NuRaft leader contacted it; \
             `header = \"extended\"` now rejects NuRaft servers"
        );
        log.kept.record = None;
        let write = store::Write::Keep { record: bytes::Bytes::new(), since: Index(0) };
        node.workers.submit(record.local, record.incarnation, write);
    }
}

fn port_channels() -> (Outlets, PortInboxes) {
    let (control, control_inbox) = mpsc::channel(PORT_EVENTS_MAX);
    let (clients, clients_inbox) = mpsc::channel(PORT_EVENTS_MAX);
    let (bulk, bulk_inbox) = mpsc::channel(BULK_EVENTS_MAX);
    (
        Outlets { control, clients, bulk },
        PortInboxes { control: control_inbox, clients: clients_inbox, bulk: bulk_inbox },
    )
}

/// A database that meets a full disk while it is opened is worse off than one that was not opened.
fn measure(options: &NodeOptions) -> Result<Option<(PathBuf, Reserve, Disk)>, StartError> {
    let Data::Folder(folder) = &options.data else { return Ok(None) };
    let look =
        || Disk::of(folder).map_err(StartError::system("get the data directory's free space"));
    let mut disk = look()?;
    let short = |source| StartError::Space { folder: options.data.to_string(), source };
    let reserve = Reserve::choose(options.reserve_bytes, disk).map_err(short)?;
    if reserve.check_start(disk).is_err() {
        roadstead_store::space::free_for_start(folder);
        disk = look()?;
    }
    reserve.check_start(disk).map_err(short)?;
    Ok(Some((folder.clone(), reserve, disk)))
}

fn open_store(options: &NodeOptions) -> Result<Store, StartError> {
    let expected = Expected { cluster: options.cluster, node: options.node };
    let opened = match &options.data {
        Data::Folder(folder) => Store::open_through(folder, expected, &options.engines),
        Data::Memory => Store::in_memory(expected),
    };
    opened.map_err(|source| StartError::Store { folder: options.data.to_string(), source })
}

/// Where the last records go when something is wrong.
fn dumps(options: &NodeOptions, header: &trace::Header) -> Option<Dumps> {
    let folder = match (&options.dumps, &options.data) {
        (Some(folder), _) => folder.clone(),
        (None, Data::Folder(folder)) => folder.join("dumps"),
        (None, Data::Memory) => return None,
    };
    Some(Dumps::new(folder, header.clone()))
}

fn begin_trace(
    options: &NodeOptions,
    header: &trace::Header,
) -> Result<Option<TraceFile>, StartError> {
    let Some(folder) = &options.trace else { return Ok(None) };
    let begun = TraceFile::create(folder, header);
    begun
        .map(Some)
        .map_err(|source| StartError::Trace { folder: folder.display().to_string(), source })
}

/// Deletes state of groups whose removal was durable when the process ended, but whose data was not
/// gone yet.
fn sweep_removed(options: &NodeOptions, store: &Store) -> Result<(), StartError> {
    let live = store.groups.iter().map(|group| (group.record.local, group.state_epoch)).collect();
    let swept = store::sweep::sweep(&*store.state, &live, &BTreeSet::new()).map_err(|error| {
        StartError::Store { folder: options.data.to_string(), source: error.into() }
    })?;
    if swept > 0 {
        tracing::info!(keys = swept, "deleted leftover data of removed groups");
    }
    Ok(())
}

/// What this node takes from clients.
fn client_limits(options: &NodeOptions) -> wire::Limits {
    let bytes = |size: usize| u32::try_from(size).unwrap_or(u32::MAX);
    let entry = bytes(options.limits.max_entry_bytes);
    wire::Limits { frame_bytes_max: entry, entry_bytes_max: entry, ..wire::Limits::default() }
}

fn shard_options(options: &NodeOptions, boot: u64) -> ShardOptions {
    let mut addresses = options.peers.clone();
    addresses.insert(options.node, options.listen.to_string());
    ShardOptions {
        node: options.node,
        boot,
        timers: options.timers,
        limits: options.limits,
        addresses,
        keys: options.keys.clone(),
        traced: options.trace.is_some(),
    }
}

/// A peer that says nothing for less than this may have a busy machine.
const SILENCE_MIN: Duration = Duration::from_secs(1);

fn port_options(options: &NodeOptions, registry: &Registry, store: u128, seed: u64) -> PortOptions {
    let &Boots { boot, starts, .. } = registry.boots();
    let policy = match options.header {
        HeaderPolicy::Auto => Policy::Auto,
        HeaderPolicy::Legacy => Policy::Legacy,
        HeaderPolicy::Extended => Policy::Extended,
    };
    let (timers, limits) = (&options.timers, &options.limits);
    PortOptions {
        listen: options.listen,
        local: Local {
            node: options.node,
            cluster: ClusterId(options.cluster),
            store: StoreId(store),
            boot,
            starts,
            features: Release::CURRENT.announce(options.max_cluster_version),
            version: Release::PREVIOUS,
            policy,
        },
        peers: options.peers.iter().map(|(id, at)| peer_options(registry, *id, at)).collect(),
        timers: PortTimers {
            connect: timers.connect_timeout,
            handshake: timers.handshake_timeout,
            read: timers.read_timeout,
            write: timers.read_timeout,
            silence: timers.election_timeout.max(SILENCE_MIN),
            reconnect_min: timers.reconnect_min,
            reconnect_max: timers.reconnect_max,
        },
        limits: PortLimits {
            client_frames: client_limits(options),
            peer_queue_bytes: limits.peer_queue_bytes,
            connections_max: limits.max_connections,
            requests_per_client_max: limits.connection_requests,
            ..PortLimits::default()
        },
        tls: None, // the caller has read the certificates
        seed: seed ^ 1,
    }
}

#[cfg(test)]
mod tests;
