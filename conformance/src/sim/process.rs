//! The program on each machine. It embeds a real node through [`Launcher`], as a user's would.

use super::{
    bounds,
    bug::Bug,
    cluster::Event,
    disk::{self, DATA, TRACE},
    losses::Origin,
    plan::Plan,
    probe::{Taps, observe},
    signatures,
    workload::{admin, etcd, library},
    world::{self, RESERVE_BYTES, network::name_of},
};
use rand::{SeedableRng, rngs::StdRng};
use roadstead::{
    GroupOptions, Launcher, NodeOptions,
    config::{HeaderPolicy, Limits, Timers},
    keys::{Keyring, SecretKey},
    node::StartError,
};
use roadstead_spec::{GroupId, NodeId};
use roadstead_store::{Expected, OpenError, Store, format::read_identity, provision};
use std::{path::Path, sync::Arc, time::Duration};

const CLUSTER: u128 = 0x0051_0000;

/// Why a process has ended by itself.
#[derive(Debug)]
pub(super) enum Exit {
    /// It was asked to.
    Stopped,
    /// The store has refused its disk.
    Refused(String),
    Failed(String),
}

/// The main task of a process.
pub(super) fn main(
    plan: &Plan,
    machine: NodeId,
    node: NodeId,
    header: HeaderPolicy,
    origin: &Origin,
) -> impl Future<Output = ()> + use<> {
    let mut options = NodeOptions { header, ..options(plan, machine, node) };
    if plan.has_bounds {
        bounds::configure(plan, &mut options);
    } else {
        plan.tighten(&mut options);
    }
    if plan.has_admin {
        admin::configure(plan, &mut options);
    }
    if plan.has_etcd_clients {
        etcd::configure(plan, &mut options);
    }
    if plan.has_programs {
        library::configure(plan, &mut options);
    }
    options.etcd.bcrypt_cost = Some(4);
    etcd::configure_flags(plan, &mut options);
    if plan.has_controller {
        admin::controller::configure(plan, &mut options);
    }
    if plan.has_tenants {
        etcd::tenants::configure(plan, &mut options);
    }
    options.groups.retain(|it| it.members.contains(&node));
    let (listen, replaces, has_program) = (options.listen, origin.replaces, plan.has_programs);
    let store = u128::from(origin.wipes) << 96 | u128::from(plan.seed) << 32 | u128::from(node.0);
    let plan = plan.clone();
    let run = async move {
        flip_pending_bit();
        if let Some(salvage) = &plan.salvage {
            salvage.restore(&options, store).await;
        }
        let builder = Launcher::builder(options)
            .threads(plan.tuning.threads)
            .priority(plan.priority(node).unwrap_or(1))
            .probe(Arc::new(Taps));
        let builder = library::extend(&plan, node, builder);
        prepare(node, store, replaces).map_err(|error| Exit::Refused(error.to_string()))?;
        let mut launcher = builder.bind(listen).await.map_err(|error| match error {
            StartError::Store { .. } => Exit::Refused(error.to_string()),
            _ => Exit::Failed(error.to_string()),
        })?;
        observe(|cluster, id| cluster.running(id).handle = Some(launcher.handle().clone()));
        if has_program {
            roadstead_env::rt::spawn_local(library::program(node, launcher.handle().clone()));
        }
        launcher.ended().await.map_err(|error| Exit::Failed(error.to_string()))
    };
    async move {
        let exit = run.await.err().unwrap_or(Exit::Stopped);
        observe(|cluster, node| {
            let life = cluster.running(node).number;
            cluster.at(0, Event::Exit { node, life, exit });
        });
    }
}

fn flip_pending_bit() {
    if let Some(seed) = observe(|cluster, id| cluster.node(id).pending_flip.take()).flatten() {
        let place = disk::flip_a_bit(&mut StdRng::seed_from_u64(seed));
        observe(|cluster, id| cluster.node(id).damaged = place);
    }
}

/// Creates the store, if there is none, with an id that tells the oracle which one it is.
fn prepare(node: NodeId, store: u128, replaces: bool) -> Result<(), OpenError> {
    let (dir, expected) = (Path::new(DATA), Expected { cluster: CLUSTER, node });
    if read_identity(dir)?.is_some() {
        Ok(())
    } else if replaces {
        Store::replace(dir, expected, store)
    } else {
        provision::create(dir).expect("the simulated disk has no errors");
        provision::prepare(dir, expected, store).map(drop)
    }
}

fn options(plan: &Plan, machine: NodeId, node: NodeId) -> NodeOptions {
    let tuning = plan.tuning;
    let limits = Limits {
        snapshot_entries: tuning.snapshot_entries,
        snapshot_keep_entries: tuning.keep_entries,
        snapshot_chunk_bytes: 1024,
        entries_per_message: tuning.entries_per_message,
        inflight_messages: tuning.inflight_messages,
        log_cache_bytes: tuning.cache_bytes,
        // Below what any real process may open, so that its limit has no effect on a run.
        max_connections: 128,
        ..Limits::default()
    };
    let removed_keep = Duration::from_millis(if plan.has_epochs { 300 } else { 3_600_000 });
    let peers = plan.members().into_iter().filter(|it| *it != node && plan.is_in_file(node, *it));
    let groups = plan.groups.iter().map(|group| founded(plan, *group));
    NodeOptions {
        cluster: CLUSTER,
        peers: peers.map(|it| (it, name_of(it))).collect(),
        groups: groups.collect(),
        timers: Timers { removed_keep, ..Timers::fast() },
        limits,
        reserve_bytes: Some(RESERVE_BYTES),
        keys: (plan.has_pbft() || plan.has_pbft_tenants()).then(|| keys(plan, node)),
        engines: disk::engines_with(plan.bug),
        trace: Some(TRACE.into()),
        ..NodeOptions::new(node, world::network(|it| it.address_of(machine)), DATA)
    }
}

/// A group as its founders configure it.
pub(super) fn founded(plan: &Plan, group: GroupId) -> GroupOptions {
    let raft = GroupOptions::raft(group, "kv", &plan.founders_of(group));
    GroupOptions { protocol: plan.protocol_of(group), ..raft }
}

/// Each node's key is its id.
pub(super) fn keys(plan: &Plan, node: NodeId) -> Arc<Keyring> {
    let key = |node: NodeId| SecretKey::from_bytes([node.0 as u8; 32]);
    let nodes = plan.members().into_iter().map(|node| (node, key(node).public())).collect();
    Arc::new(Keyring::new(CLUSTER, key(node), nodes).verifying_with(signatures::verify_once))
}

/// The speed of a node's clock once it has started.
pub(super) const fn pace(plan: &Plan) -> u64 {
    match plan.bug {
        Some(Bug::ClockStands) => 0,
        Some(Bug::ClockRaces) => 50,
        _ => 1,
    }
}
