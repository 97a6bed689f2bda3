//! The order in which an executor polls its main future and its tasks.
//!
//! On a node's thread, the main future is the event loop, and tasks serve the sockets. A plain
//! [`LocalSet`] polls the main future before the tasks, whether or not it was woken, and polls the
//! sockets again before the main future sees what the tasks have read. Here, one poll of the sockets
//! is followed by the tasks that read, the main future if it was woken, and the tasks that write.
//!
//! The main future is not made a task, because it would then queue behind all ready tasks. A
//! `LocalSet` runs only a few dozen of them at a time.

use futures_util::{future::LocalBoxFuture, task::AtomicWaker};
use std::{
    cell::Cell,
    future::poll_fn,
    pin::pin,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering::SeqCst},
    },
    task::{Context, Poll, Wake, Waker},
};
use tokio::task::LocalSet;

struct MainWaker {
    is_woken: AtomicBool,
    /// Empty while the executor polls, so that waking it then costs no system call.
    executor: AtomicWaker,
}

impl Wake for MainWaker {
    fn wake(self: Arc<Self>) {
        self.is_woken.store(true, SeqCst);
        self.executor.wake();
    }
}

/// Runs `tasks` until `main` ends.
pub(crate) async fn run(tasks: &LocalSet, mut main: LocalBoxFuture<'static, ()>) {
    let state = Arc::new(MainWaker { is_woken: true.into(), executor: AtomicWaker::new() });
    let (waker, polls_main) = (Waker::from(Arc::clone(&state)), Cell::new(false));
    let mut running = pin!(tasks.run_until(poll_fn(|_| {
        if polls_main.take() {
            main.as_mut().poll(&mut Context::from_waker(&waker))
        } else {
            Poll::Pending
        }
    })));
    poll_fn(|cx| {
        state.executor.take();
        let mut poll = running.as_mut().poll(cx);
        if state.is_woken.swap(false, SeqCst) {
            polls_main.set(true);
            poll = running.as_mut().poll(cx);
        }
        state.executor.register(cx.waker());
        if state.is_woken.load(SeqCst) {
            cx.waker().wake_by_ref();
        }
        poll
    })
    .await;
}
