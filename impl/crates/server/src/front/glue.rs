//! Gives hyper its tasks and timers.

use roadstead_rt::time::{self, Instant};
use std::{
    pin::Pin,
    task::{Context, Poll},
    time::Duration,
};

/// Runs HTTP/2 streams on the thread of their connection.
#[derive(Clone, Copy, Debug)]
pub(super) struct LocalExecutor;

impl<F: Future + 'static> hyper::rt::Executor<F> for LocalExecutor {
    fn execute(&self, future: F) {
        roadstead_rt::spawn_local(future);
    }
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Timer;

impl hyper::rt::Timer for Timer {
    fn sleep(&self, duration: Duration) -> Pin<Box<dyn hyper::rt::Sleep>> {
        Box::pin(Sleep(Box::pin(time::sleep(duration))))
    }

    fn sleep_until(&self, deadline: std::time::Instant) -> Pin<Box<dyn hyper::rt::Sleep>> {
        Box::pin(Sleep(Box::pin(time::sleep_until(Instant::from_std(deadline)))))
    }

    fn now(&self) -> std::time::Instant {
        Instant::now().into_std()
    }
}

struct Sleep(Pin<Box<time::Sleep>>);

impl hyper::rt::Sleep for Sleep {}

impl Future for Sleep {
    type Output = ();

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<()> {
        self.0.as_mut().poll(cx)
    }
}
