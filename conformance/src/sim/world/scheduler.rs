//! Decides which worker runs next.

use super::{Pid, World, tasks::Tasks, with};
use crate::sim::plan::{MILLI, Micros};
use generator::{Generator, Gn};
use std::{
    cell::RefCell,
    collections::{BTreeMap, BTreeSet},
    panic::{AssertUnwindSafe, catch_unwind, resume_unwind},
    sync::Arc,
    task::{Wake, Waker},
};

/// The stack of a coroutine. Only the pages that it touches take memory.
const STACK_WORDS: usize = 1 << 19;
/// The longest usual delay between waking a worker and running it.
const WAKE_MAX: Micros = MILLI / 5;
/// One in so many delays may be this many times as long, as if the worker had lost its core.
const PREEMPTION: u64 = 16;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(in crate::sim) struct WorkerId {
    pub(super) pid: Pid,
    number: u64,
}

/// What a waker wakes: a worker, and perhaps one of its tasks.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Target(pub(super) WorkerId, pub(super) Option<u64>);

thread_local! {
    /// A set, because tokio's `watch` wakes its receivers in random order. It is outside the world,
    /// so that wakers work while that is borrowed.
    static WOKEN: RefCell<BTreeSet<Target>> = const { RefCell::new(BTreeSet::new()) };
}

impl Target {
    pub(super) fn notify(self) {
        // Other thread-locals may wake something when the thread ends.
        let _ = WOKEN.try_with(|woken| woken.borrow_mut().insert(self));
    }
}

impl Wake for Target {
    fn wake(self: Arc<Self>) {
        self.notify();
    }
}

pub(super) struct Worker {
    pub(super) name: &'static str,
    pub(super) waker: Waker,
    pub(super) tasks: Tasks,
    /// Time that it has spent computing, and that only it sees on the clock.
    pub(super) computed: Micros,
    /// `None` while it runs.
    coroutine: Option<Generator<'static, (), ()>>,
    is_scheduled: bool,
}

enum Entry {
    Timer(Waker),
    Run(WorkerId),
}

/// The payload with which the workers of a killed process unwind.
struct Killed;

#[derive(Default)]
pub(super) struct Scheduler {
    pub(super) now: Micros,
    pub(super) running: Option<WorkerId>,
    pub(super) workers: BTreeMap<WorkerId, Worker>,
    calendar: BTreeMap<(Micros, u64), Entry>,
    /// When each timer fires.
    timers: BTreeMap<u64, Micros>,
    last_id: u64,
    pub(super) is_killing: bool,
    panic: Option<String>,
}

impl Scheduler {
    pub(super) const fn next_id(&mut self) -> u64 {
        self.last_id += 1;
        self.last_id
    }

    pub(super) const fn current(&self) -> WorkerId {
        self.running.expect("called by a worker")
    }

    pub(super) fn worker(&mut self) -> &mut Worker {
        self.workers.get_mut(&self.current()).expect("the running worker exists")
    }

    pub(super) fn set_timer(&mut self, moment: Micros, waker: Waker) -> u64 {
        let (moment, id) = (moment.max(self.now + 1), self.next_id());
        self.calendar.insert((moment, id), Entry::Timer(waker));
        self.timers.insert(id, moment);
        id
    }

    pub(super) fn cancel_timer(&mut self, id: u64) {
        self.timers.remove(&id).and_then(|moment| self.calendar.remove(&(moment, id)));
    }

    /// Has a process look at all its deadlines again.
    pub(super) fn wake_all(&self, pid: Pid) {
        for (id, worker) in self.workers.iter().filter(|(id, _)| id.pid == pid) {
            worker.tasks.ids().map(Some).chain([None]).for_each(|task| Target(*id, task).notify());
        }
    }

    fn run_at(&mut self, moment: Micros, worker: WorkerId) {
        let id = self.next_id();
        self.calendar.insert((moment, id), Entry::Run(worker));
    }
}

impl World {
    pub(super) fn spawn_worker(
        &mut self,
        pid: Pid,
        name: &'static str,
        work: Box<dyn FnOnce() + Send>,
    ) -> WorkerId {
        let id = WorkerId { pid, number: self.scheduler.next_id() };
        let coroutine = Gn::new_opt(STACK_WORDS, move || {
            let is_killing = || with(|world| world.scheduler.is_killing);
            let work = || if is_killing() { drop(work) } else { work() };
            if let Err(panic) = catch_unwind(AssertUnwindSafe(work))
                && !is_killing()
            {
                let text = format!("panic in {name}: {}", roadstead_applier::panic_text(&*panic));
                with(|world| world.scheduler.panic = Some(text));
            }
        });
        let worker = Worker {
            name,
            waker: Arc::new(Target(id, None)).into(),
            tasks: Tasks::default(),
            computed: 0,
            coroutine: Some(coroutine),
            is_scheduled: false,
        };
        worker.waker.wake_by_ref();
        self.scheduler.workers.insert(id, worker);
        id
    }

    /// Schedules the workers that were woken. The one that is running sees its tasks by itself.
    pub(super) fn take_wakes(&mut self) {
        while let Some(Target(id, task)) = WOKEN.with_borrow_mut(BTreeSet::pop_first) {
            let Some(worker) = self.scheduler.workers.get_mut(&id) else { continue };
            task.inspect(|task| worker.tasks.wake(*task));
            if self.scheduler.running != Some(id)
                && !std::mem::replace(&mut worker.is_scheduled, true)
            {
                let most =
                    if self.draw(1, PREEMPTION) == 1 { PREEMPTION * WAKE_MAX } else { WAKE_MAX };
                let moment = self.now() + self.draw(1, most);
                self.scheduler.run_at(moment, id);
            }
        }
    }

    /// Advances the clock to the next worker that may run, or else to `until`.
    pub(in crate::sim) fn advance(&mut self, until: Micros) -> Option<WorkerId> {
        loop {
            self.take_wakes();
            let scheduler = &mut self.scheduler;
            let Some(first) = scheduler.calendar.first_entry().filter(|it| it.key().0 <= until)
            else {
                scheduler.now = scheduler.now.max(until);
                return None;
            };
            let ((moment, number), entry) = first.remove_entry();
            scheduler.now = moment;
            match entry {
                Entry::Timer(waker) => {
                    scheduler.timers.remove(&number);
                    waker.wake();
                }
                Entry::Run(id) => {
                    let Some(worker) = scheduler.workers.get_mut(&id) else { continue };
                    let machine = &self.machines[&self.processes[&id.pid].machine];
                    let stalled = machine.stalled.get(worker.name).copied().unwrap_or_default();
                    let free = stalled.max(machine.paused_until);
                    if free <= moment {
                        worker.is_scheduled = false;
                        return Some(id);
                    }
                    // The fault may be healed early.
                    scheduler.run_at(free.min(moment + 100 * MILLI), id);
                }
            }
        }
    }
}

/// Runs a worker until it waits or ends.
///
/// # Errors
/// The message of its panic.
pub(in crate::sim) fn step(id: WorkerId) -> Result<(), String> {
    let mut coroutine = with(|world| {
        world.scheduler.running = Some(id);
        world.scheduler.worker().coroutine.take().expect("no worker steps another")
    });
    coroutine.resume();
    if coroutine.is_done() {
        super::tasks::drop_all();
    }
    with(|World { scheduler, .. }| {
        if coroutine.is_done() {
            scheduler.workers.remove(&id);
        } else {
            scheduler.worker().coroutine = Some(coroutine);
        }
        scheduler.running = None;
        scheduler.panic.take().map_or(Ok(()), Err)
    })
}

/// Returns control to [`step`]. False if the worker is unwinding.
pub(super) fn suspend() -> bool {
    let is_killing = || with(|world| world.scheduler.is_killing);
    if std::thread::panicking() || !generator::is_generator() {
        return false;
    }
    if !is_killing() {
        #[expect(
            deprecated,
            reason = "its replacement needs a handle passed through every caller"
        )]
        generator::yield_with(());
    }
    if is_killing() {
        resume_unwind(Box::new(Killed));
    }
    true
}

/// Ends a process. Its workers unwind, which frees their memory; so that their destructors have no
/// other effect, its sockets are closed first, and the caller has taken a copy of its disk.
pub(in crate::sim) fn kill(pid: Pid) {
    with(|world| {
        world.close_sockets(pid, 0);
        world.scheduler.is_killing = true;
    });
    let next = |world: &mut World| world.scheduler.workers.keys().copied().find(|it| it.pid == pid);
    while let Some(id) = with(next) {
        let _ = step(id);
    }
    with(|world| {
        world.scheduler.is_killing = false;
        world.processes.remove(&pid);
    });
}
