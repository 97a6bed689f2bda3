//! Timers. A function behaves like its namesake in [`tokio::time`].

use super::{Simulator, simulator};
use futures_util::future::Either;
use pin_project_lite::pin_project;
use std::{
    pin::Pin,
    task::{Context, Poll},
    time::Duration,
};
use tokio::task::coop::{Unconstrained, unconstrained};

pub use crate::Instant;

/// Longer waits are cut to this, so that their deadlines do not overflow.
const FOREVER: Duration = Duration::from_secs(30 * 365 * 24 * 3600);

/// The future of [`sleep`].
pub type Sleep = Either<tokio::time::Sleep, SimulatedSleep>;

/// Waits for a duration, which begins with this call.
pub fn sleep(duration: Duration) -> Sleep {
    sleep_until(Instant::now() + duration.min(FOREVER))
}

/// Waits for a deadline.
pub fn sleep_until(deadline: Instant) -> Sleep {
    match simulator() {
        None => Either::Left(tokio::time::sleep_until(deadline.into_std().into())),
        Some(simulator) => Either::Right(SimulatedSleep { simulator, deadline, timer: None }),
    }
}

/// Gives up on a future after a duration.
pub fn timeout<F: Future>(duration: Duration, future: F) -> Timeout<F> {
    Timeout { future, limit: unconstrained(sleep(duration)) }
}

/// Gives up on a future at a deadline.
pub fn timeout_at<F: Future>(deadline: Instant, future: F) -> Timeout<F> {
    Timeout { future, limit: unconstrained(sleep_until(deadline)) }
}

/// The error of a [`timeout`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Elapsed;

pin_project! {
    /// The future of [`timeout`].
    #[must_use = "futures do nothing unless they are awaited"]
    pub struct Timeout<F> {
        #[pin]
        future: F,
        // It must fire even if `future` uses up the task's budget in every poll.
        #[pin]
        limit: Unconstrained<Sleep>,
    }
}

impl<F: Future> Future for Timeout<F> {
    type Output = Result<F::Output, Elapsed>;

    fn poll(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Self::Output> {
        let this = self.project();
        match this.future.poll(cx) {
            Poll::Ready(output) => Poll::Ready(Ok(output)),
            Poll::Pending => this.limit.poll(cx).map(|()| Err(Elapsed)),
        }
    }
}

/// Ticks once per period. A late tick delays the following ones.
#[derive(Debug)]
pub struct Interval {
    next: Instant,
    period: Duration,
}

impl Interval {
    /// With its first tick at `start`.
    pub const fn new(start: Instant, period: Duration) -> Self {
        Self { next: start, period }
    }

    /// Waits for the next tick. Cancelling the call loses none.
    pub async fn tick(&mut self) {
        sleep_until(self.next).await;
        self.next = Instant::now() + self.period;
    }
}

/// A timer of a simulation. It yields at least once, so that a loop around it lets time pass.
pub struct SimulatedSleep {
    simulator: &'static dyn Simulator,
    deadline: Instant,
    timer: Option<u64>,
}

impl SimulatedSleep {
    fn cancel(&mut self) -> bool {
        self.timer.take().inspect(|id| self.simulator.cancel_timer(*id)).is_some()
    }
}

impl Future for SimulatedSleep {
    type Output = ();

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<()> {
        if self.cancel() && self.deadline <= self.simulator.now() {
            return Poll::Ready(());
        }
        self.timer = Some(self.simulator.set_timer(self.deadline, cx.waker().clone()));
        Poll::Pending
    }
}

impl Drop for SimulatedSleep {
    fn drop(&mut self) {
        self.cancel();
    }
}
