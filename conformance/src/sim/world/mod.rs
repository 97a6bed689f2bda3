//! The operating system of a simulation: machines, processes, workers, clocks and a network.
//!
//! It implements [`roadstead_env::rt::Simulator`], and knows nothing of Raft or of what is checked. Each
//! worker is a coroutine, so a node's blocking threads run unchanged, one at a time, in an order
//! that the seed decides. Time advances only from one [`step`] to the next.

mod calls;
pub(super) mod network;
mod scheduler;
mod socket;
mod tasks;
#[cfg(test)]
mod tests;

pub(super) use scheduler::{WorkerId, kill, step};
pub(super) use tasks::spawn_task;

use super::{
    disk::Disk,
    plan::{MILLI, Micros},
};
use network::Network;
use rand::{SeedableRng, rngs::StdRng};
use roadstead_env::Instant;
use roadstead_spec::NodeId;
use scheduler::Scheduler;
use std::{cell::RefCell, collections::BTreeMap, time::Duration};

/// Counts the processes of all machines.
pub(super) type Pid = u64;

/// Free space on a healthy disk, and the reserve that nodes are configured with. The controller
/// balances replicas only onto nodes that keep one and a half reserves free.
pub(super) const FREE_BYTES: u64 = RESERVE_BYTES * 2;
pub(super) const RESERVE_BYTES: u64 = 1 << 28;

/// What faults change about a machine. It outlasts processes.
#[derive(Debug, Default)]
pub(super) struct Machine {
    /// No worker runs until then.
    pub(super) paused_until: Micros,
    /// The same for the workers with a name.
    pub(super) stalled: BTreeMap<&'static str, Micros>,
    /// The most that a sync takes beyond the usual.
    pub(super) disk_slow: Micros,
    /// Disk space that somebody else uses.
    pub(super) taken_bytes: u64,
    /// The error of its wall clock.
    pub(super) wall_offset_ms: i64,
}

pub(super) struct Process {
    machine: NodeId,
    disk: Disk,
    /// Its source of randomness.
    rng: StdRng,
    /// How far its monotonic clock has jumped.
    jumped: Micros,
    /// The speed of its clock, normally 1.
    pub(super) pace: u64,
}

impl Process {
    const fn clock(&self, now: Micros) -> Micros {
        now * self.pace + self.jumped
    }
}

pub(super) struct World {
    pub(super) network: Network,
    /// The most that a sync usually takes.
    pub(super) disk_max: Micros,
    /// See [`Mounts`](super::disk::Mounts).
    store: Disk,
    scheduler: Scheduler,
    machines: BTreeMap<NodeId, Machine>,
    processes: BTreeMap<Pid, Process>,
    /// An arbitrary origin, since an instant cannot be made from a number.
    origin: Instant,
    batch_sizes: BTreeMap<(usize, usize), usize>,
    rng: StdRng,
}

thread_local! {
    static WORLD: RefCell<Option<World>> = const { RefCell::new(None) };
}

/// Runs `main` in a new world. That gets a thread of its own, so that it inherits no thread-local
/// state from an earlier one.
pub(super) fn run<T: Send>(seed: u64, main: impl FnOnce() -> T + Send) -> T {
    let inside = || {
        WORLD.set(Some(World {
            network: Network::default(),
            disk_max: MILLI,
            store: Disk::new(None),
            scheduler: Scheduler::default(),
            machines: BTreeMap::new(),
            processes: BTreeMap::new(),
            origin: Instant::now(),
            batch_sizes: BTreeMap::new(),
            rng: StdRng::seed_from_u64(seed ^ 0x776f_726c),
        }));
        roadstead_env::rt::install(Some(&calls::Calls));
        let _end = KillAll;
        main()
    };
    let log = tracing::dispatcher::get_default(Clone::clone);
    let inside = || tracing::dispatcher::with_default(&log, inside);
    let ended = std::thread::scope(|scope| scope.spawn(inside).join());
    ended.unwrap_or_else(|panic| std::panic::resume_unwind(panic))
}

struct KillAll;

impl Drop for KillAll {
    fn drop(&mut self) {
        if std::thread::panicking() {
            // Coroutines cannot be unwound during a panic.
            return std::mem::forget(WORLD.take());
        }
        while let Some(pid) = with(|world| world.processes.keys().next().copied()) {
            kill(pid);
        }
        WORLD.take();
    }
}

/// Borrows this thread's world. The closure must not call into a node.
pub(super) fn with<T>(access: impl FnOnce(&mut World) -> T) -> T {
    WORLD.with_borrow_mut(|world| access(world.as_mut().expect("called inside `world::run`")))
}

/// Runs code that needs the real files.
pub(super) fn outside(work: impl FnOnce()) {
    roadstead_env::rt::install(None);
    work();
    roadstead_env::rt::install(Some(&calls::Calls));
}

/// Borrows a machine.
pub(super) fn machine<T>(id: NodeId, access: impl FnOnce(&mut Machine) -> T) -> T {
    with(|world| access(world.machines.entry(id).or_default()))
}

/// Borrows the network.
pub(super) fn network<T>(access: impl FnOnce(&mut Network) -> T) -> T {
    with(|world| access(&mut world.network))
}

impl World {
    pub(super) const fn now(&self) -> Micros {
        self.scheduler.now
    }

    /// Whether the running worker only unwinds.
    pub(super) const fn is_killing(&self) -> bool {
        self.scheduler.is_killing
    }

    /// Starts a process. Returns its first worker, which waits for [tasks](spawn_task).
    pub(super) fn start(&mut self, pid: Pid, machine: NodeId, disk: Disk, seed: u64) -> WorkerId {
        let rng = StdRng::seed_from_u64(seed);
        self.machines.entry(machine).or_default();
        self.processes.insert(pid, Process { machine, disk, rng, jumped: 0, pace: 1 });
        self.spawn_worker(
            pid,
            "main",
            Box::new(|| tasks::block_on(Box::pin(std::future::pending()))),
        )
    }

    pub(super) fn process(&mut self, pid: Pid) -> &mut Process {
        self.processes.get_mut(&pid).expect("the process is running")
    }

    pub(super) fn machine_of(&self, worker: WorkerId) -> NodeId {
        self.processes[&worker.pid].machine
    }

    /// The machine and process of the worker that is running, if one is.
    pub(super) fn running(&self) -> Option<(NodeId, Pid)> {
        let pid = self.scheduler.running?.pid;
        Some((self.processes.get(&pid)?.machine, pid))
    }

    /// Sets the monotonic clock of a process ahead.
    pub(super) fn jump(&mut self, pid: Pid, by: Micros) {
        self.process(pid).jumped += by;
        self.scheduler.wake_all(pid);
    }

    /// How long the running worker's next sync takes.
    pub(super) fn sync_time(&mut self) -> Duration {
        let slow = self.running().map_or(0, |(id, _)| self.machines[&id].disk_slow);
        Duration::from_micros(self.draw(MILLI / 20, self.disk_max + slow))
    }

    /// The free space on the running worker's disk.
    pub(super) fn free_bytes(&self) -> u64 {
        FREE_BYTES - self.running().map_or(0, |(id, _)| self.machines[&id].taken_bytes)
    }

    fn draw(&mut self, least: u64, most: u64) -> u64 {
        rand::RngExt::random_range(&mut self.rng, least..=most)
    }

    fn current(&mut self) -> &mut Process {
        self.process(self.scheduler.current().pid)
    }
}
