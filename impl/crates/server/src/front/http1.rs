//! The settings of HTTP/1 connections.
//!
//! hyper has one timeout for a request's head, and it also runs between requests. A request that is
//! sent just as it expires is lost, and Patroni, for one, polls at the same interval of ten seconds.
//! So an idle connection gets its own limit.

use super::{HEAD_BYTES_MAX, flow::Flow, glue::LocalExecutor};
use hyper::rt::{Sleep, Timer};
use hyper_util::server::conn::auto;
use roadstead_base::settings::Timers;
use roadstead_env::rt::time::{self, Instant};
use std::{
    pin::Pin,
    sync::atomic::{AtomicBool, Ordering::Relaxed},
    task::{Context, Poll},
    time::Duration,
};

/// How long a connection stays open between requests. Connection pools give theirs up sooner, and it
/// is no round interval of polling. Without a limit, a client that has vanished would keep its slot.
const IDLE_MAX: Duration = Duration::from_secs(620);

pub(super) fn configure(builder: &mut auto::Builder<LocalExecutor>, flow: &Flow, timers: &Timers) {
    builder
        .http1()
        .max_buf_size(HEAD_BYTES_MAX)
        .header_read_timeout(timers.read_timeout)
        .timer(HeadTimer { flow: flow.clone(), is_reused: AtomicBool::new(false) });
}

/// Starts the timeout of each head at its first byte.
struct HeadTimer {
    flow: Flow,
    is_reused: AtomicBool,
}

impl Timer for HeadTimer {
    fn sleep(&self, timeout: Duration) -> Pin<Box<dyn Sleep>> {
        // The port has read the first bytes of the first request.
        let idle_at = self.is_reused.swap(true, Relaxed).then(|| self.flow.received());
        let sleep = Box::pin(time::sleep(if idle_at.is_some() { IDLE_MAX } else { timeout }));
        Box::pin(HeadWait { flow: self.flow.clone(), idle_at, timeout, sleep })
    }

    fn sleep_until(&self, deadline: std::time::Instant) -> Pin<Box<dyn Sleep>> {
        self.sleep(deadline.saturating_duration_since(self.now()))
    }

    fn now(&self) -> std::time::Instant {
        Instant::now().into_std()
    }
}

/// The connection's task polls it, so it needs no waker for the bytes that the same task reads.
struct HeadWait {
    flow: Flow,
    /// The bytes that the connection had received, until the head begins.
    idle_at: Option<u64>,
    timeout: Duration,
    sleep: Pin<Box<time::Sleep>>,
}

impl Sleep for HeadWait {}

impl Future for HeadWait {
    type Output = ();

    fn poll(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<()> {
        let Self { flow, idle_at, timeout, sleep } = self.get_mut();
        if idle_at.take_if(|it| *it != flow.received()).is_some() {
            sleep.set(time::sleep(*timeout));
        }
        sleep.as_mut().poll(cx)
    }
}
