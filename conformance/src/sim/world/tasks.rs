//! The executor of a worker. Like tokio's, it polls tasks in the order in which they were woken.

use super::{
    WorkerId,
    scheduler::{Target, suspend},
    with,
};
use std::{
    cell::Cell,
    collections::{BTreeMap, VecDeque},
    pin::Pin,
    rc::Rc,
    sync::Arc,
    task::{Context, Waker},
};

/// Polls after which other workers and the clock get their turn.
const POLLS_MAX: usize = 64;

pub(super) type Task = Pin<Box<dyn Future<Output = ()>>>;

#[derive(Default)]
pub(super) struct Tasks {
    all: BTreeMap<u64, (Task, Waker)>,
    ready: VecDeque<u64>,
}

impl Tasks {
    pub(super) fn ids(&self) -> impl Iterator<Item = u64> {
        self.all.keys().copied()
    }

    pub(super) fn wake(&mut self, id: u64) {
        if !self.ready.contains(&id) {
            self.ready.push_back(id);
        }
    }

    fn take_ready(&mut self) -> Option<(u64, (Task, Waker))> {
        std::iter::from_fn(|| self.ready.pop_front()).find_map(|id| self.all.remove_entry(&id))
    }
}

/// Gives a task to a worker that exists.
pub(in crate::sim) fn spawn_task(worker: WorkerId, task: impl Future<Output = ()> + 'static) {
    with(|world| {
        let id = world.scheduler.next_id();
        let waker = Waker::from(Arc::new(Target(worker, Some(id))));
        waker.wake_by_ref();
        let worker = world.scheduler.workers.get_mut(&worker).expect("the worker exists");
        worker.tasks.all.insert(id, (Box::pin(task), waker));
    });
}

/// See [`roadstead_env::rt::Simulator::block_on`].
pub(super) fn block_on(main: Task) {
    let (worker, is_done) = (with(|world| world.scheduler.current()), Rc::new(Cell::new(false)));
    let done = Rc::clone(&is_done);
    spawn_task(worker, async move {
        main.await;
        done.set(true);
    });
    while !is_done.get() {
        if (0..POLLS_MAX).all(|_| !is_done.get() && poll_one()) || is_done.get() {
            Target(worker, None).notify();
        }
        suspend();
    }
    drop_all();
}

/// False if no task is ready.
fn poll_one() -> bool {
    let ready = with(|world| {
        world.take_wakes();
        world.scheduler.worker().tasks.take_ready()
    });
    let Some((id, (mut task, waker))) = ready else { return false };
    if task.as_mut().poll(&mut Context::from_waker(&waker)).is_pending() {
        with(|world| world.scheduler.worker().tasks.all.insert(id, (task, waker)));
    }
    true
}

/// Drops the running worker's tasks, and those that their destructors spawn.
pub(super) fn drop_all() {
    while with(|world| world.scheduler.worker().tasks.all.pop_first()).is_some() {}
}
