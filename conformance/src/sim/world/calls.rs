//! The system calls of a simulated process.

use super::{
    Pid, World, network,
    scheduler::suspend,
    socket,
    tasks::{self, Task},
    with,
};
use crate::sim::{
    disk::Mounts,
    plan::{MILLI, Micros},
};
use rand::{Rng, RngExt};
use roadstead_env::{
    self as env, Instant,
    engine::Engine,
    fs::FileSystem,
    rt::tcp::{Socket, TcpListener},
};
use std::{io, net::SocketAddr, path::Path, pin::Pin, sync::Arc, task::Waker, time::Duration};

/// The wall clock at the beginning, in milliseconds since 1970.
const BEGINNING_MS: u64 = 1_800_000_000_000;

/// Workers that compute for a time slice. Their clocks advance with each reading, or no slice
/// would ever end before its work.
const POOLS: [&str; 4] = ["machines", "slow-machines", "long-queries", "databases"];
const COMPUTING_MAX: Micros = 4 * MILLI;

pub(super) struct Calls;

impl World {
    /// The monotonic clock of the running worker.
    fn clock(&mut self) -> Micros {
        let now = self.now();
        match self.scheduler.running {
            Some(_) => self.current().clock(now) + self.scheduler.worker().computed,
            None => now,
        }
    }

    fn set_timer(&mut self, deadline: Instant, waker: Waker) -> u64 {
        let due = (deadline - self.origin).as_nanos().div_ceil(1000) as u64;
        let moment = match (due.saturating_sub(self.clock()), self.current().pace) {
            (_, 0) => Micros::MAX,
            (wait, pace) => self.now().saturating_add(wait.div_ceil(pace)),
        };
        self.scheduler.set_timer(moment, waker)
    }
}

impl env::Simulator for Calls {
    fn now(&self) -> Instant {
        with(|world| {
            if world.scheduler.running.is_some() && POOLS.contains(&world.scheduler.worker().name) {
                world.scheduler.worker().computed += world.draw(0, COMPUTING_MAX);
            }
            world.origin + Duration::from_micros(world.clock())
        })
    }

    fn unix_time(&self) -> Duration {
        with(|world| {
            let offset = world.running().map_or(0, |(id, _)| world.machines[&id].wall_offset_ms);
            Duration::from_millis(
                (BEGINNING_MS + world.now() / MILLI).saturating_add_signed(offset),
            )
        })
    }

    fn uptime(&self) -> Duration {
        Duration::from_micros(with(World::clock))
    }

    fn fill_random(&self, bytes: &mut [u8]) {
        with(|world| match world.scheduler.running {
            Some(_) => world.current().rng.fill_bytes(bytes),
            None => world.rng.fill_bytes(bytes),
        });
    }

    fn file_system(&self) -> Arc<dyn FileSystem> {
        Arc::new(with(|world| Mounts {
            own: world.current().disk.clone(),
            store: world.store.clone(),
            is_reliable: world.scheduler.current().pid == Pid::MAX,
        }))
    }

    fn open_database(&self, path: &Path) -> Arc<dyn Engine> {
        Arc::new(with(|world| world.current().disk.open_database(path)))
    }

    fn spawn_worker(&self, name: &'static str, work: Box<dyn FnOnce() + Send>) {
        with(|world| world.spawn_worker(world.scheduler.current().pid, name, work));
    }

    fn waker(&self) -> Waker {
        with(|world| world.scheduler.worker().waker.clone())
    }

    fn park(&self, deadline: Option<Instant>) -> bool {
        let waker = self.waker();
        let timer = deadline.map(|it| with(|world| world.set_timer(it, waker)));
        let has_waited = suspend();
        timer.inspect(|id| with(|world| world.scheduler.cancel_timer(*id)));
        has_waited
    }

    fn batch_size(&self, least: usize, usual: usize) -> usize {
        with(|world| {
            let draw = || match world.rng.random_range(1..=6) {
                times @ ..=3 => usual.min(times * least),
                _ => usual,
            };
            *world.batch_sizes.entry((least, usual)).or_insert_with(draw)
        })
    }
}

impl roadstead_env::rt::Simulator for Calls {
    fn block_on(&self, main: Task) {
        tasks::block_on(main);
    }

    fn spawn_task(&self, task: Task) {
        tasks::spawn_task(with(|world| world.scheduler.current()), task);
    }

    fn set_timer(&self, deadline: Instant, waker: Waker) -> u64 {
        with(|world| world.set_timer(deadline, waker))
    }

    fn cancel_timer(&self, id: u64) {
        with(|world| world.scheduler.cancel_timer(id));
    }

    fn resolve(&self, name: &str) -> io::Result<Vec<SocketAddr>> {
        network(|it| it.resolve(name)).map(|it| vec![it]).ok_or(io::ErrorKind::NotFound.into())
    }

    fn listen(&self, address: SocketAddr) -> io::Result<TcpListener> {
        socket::listen(address)
    }

    fn connect(
        &self,
        to: SocketAddr,
    ) -> Pin<Box<dyn Future<Output = io::Result<Arc<dyn Socket>>> + Send>> {
        Box::pin(socket::connect(to))
    }
}
