//! Watches the bytes of a connection below hyper and h2, which see only requests and frames.
//!
//! - **Keep-alive.** hyper closes a connection whose ping is not acknowledged in time, even if the
//!   ping waits behind responses that the client is still reading. [`Flow`] is its timer, and
//!   starts each wait again when bytes make progress.
//! - **Backpressure.** h2 reads all input before it hands out a stream, and also while it cannot
//!   write. Here, one poll reads a limited amount, and a client that does not read is not read.

use super::preface::FrameCounter;
use hyper::rt::{Sleep, Timer};
use parking_lot::{Mutex, MutexGuard};
use roadstead_env::rt::time::{self, Instant};
use std::{
    future::poll_fn,
    io::{self, IoSlice},
    mem::take,
    pin::{Pin, pin},
    sync::Arc,
    task::{Context, Poll, ready},
    time::Duration,
};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

/// One poll of a connection stops reading after this many bytes.
pub(super) const READ_BYTES_MAX: usize = 128 << 10;
/// Frames that are read while output waits for the socket. Each may queue a reset of a few hundred
/// bytes. Large uploads must not use this up: a grpc-go client whose writes are blocked may stop
/// reading, and then both ends would wait.
const BACKLOG_FRAMES_MAX: usize = 32 << 10;
/// Writing this many bytes allows one more frame. A reset has 13.
const WRITTEN_PER_FRAME: usize = 32;

/// What a connection's socket, timers and task share.
#[derive(Clone)]
pub(super) struct Flow(Arc<Mutex<State>>);

struct State {
    /// When the client last sent bytes, or made space for more.
    progress: Instant,
    /// Bytes that the connection has read.
    received: u64,
    /// Bytes that this poll has read.
    read: usize,
    /// Bytes that this poll has written.
    written: usize,
    /// Frames that were read while output was waiting, less those that writes have made up for.
    frames: usize,
    /// The latest write had to wait.
    is_full: bool,
    /// A write or a flush had to wait in this poll.
    has_backlog: bool,
}

impl State {
    const fn may_read(&self) -> bool {
        self.read < READ_BYTES_MAX && self.frames < BACKLOG_FRAMES_MAX
    }

    /// Returns whether output is waiting.
    fn end_poll(&mut self, cx: &Context<'_>) -> bool {
        let (was_held, has_backlog) = (!self.may_read(), take(&mut self.has_backlog));
        let left = self.frames.saturating_sub(take(&mut self.written) / WRITTEN_PER_FRAME);
        (self.read, self.frames) = (0, if has_backlog { left } else { 0 });
        // The socket wakes nobody for input that was left in it.
        if was_held && self.may_read() {
            cx.waker().wake_by_ref();
        }
        has_backlog
    }
}

impl Flow {
    pub(super) fn new() -> Self {
        let state = State {
            progress: Instant::now(),
            received: 0,
            read: 0,
            frames: 0,
            written: 0,
            is_full: false,
            has_backlog: false,
        };
        Self(Arc::new(Mutex::new(state)))
    }

    /// Only HTTP/2 has `frames`, and only its reads are limited.
    pub(super) fn meter<S>(&self, socket: S, frames: Option<FrameCounter>) -> Metered<S> {
        Metered { socket, frames, flow: self.clone() }
    }

    /// How many bytes have been read from the socket.
    pub(super) fn received(&self) -> u64 {
        self.lock().received
    }

    /// Runs an HTTP/2 connection. It fails if its output waits for `stall` without progress: hyper
    /// would keep it until the client has read the GOAWAY frame.
    pub(super) async fn drive<T>(
        &self,
        connection: impl Future<Output = io::Result<T>>,
        stall: Duration,
    ) -> io::Result<T> {
        let (mut connection, mut stalled) = (pin!(connection), None);
        poll_fn(|cx| {
            if let Poll::Ready(ended) = connection.as_mut().poll(cx) {
                return Poll::Ready(ended);
            }
            if !self.lock().end_poll(cx) {
                stalled = None;
                return Poll::Pending;
            }
            ready!(Pin::new(stalled.get_or_insert_with(|| self.silence(stall))).poll(cx));
            Poll::Ready(Err(io::Error::new(io::ErrorKind::TimedOut, "the client stopped reading")))
        })
        .await
    }

    fn silence(&self, duration: Duration) -> Silence {
        let sleep = Box::pin(time::sleep(duration));
        Silence { flow: self.clone(), duration, sleep, is_due: false }
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.0.lock()
    }
}

impl Timer for Flow {
    fn sleep(&self, duration: Duration) -> Pin<Box<dyn Sleep>> {
        Box::pin(self.silence(duration))
    }

    fn sleep_until(&self, deadline: std::time::Instant) -> Pin<Box<dyn Sleep>> {
        self.sleep(deadline.saturating_duration_since(self.now()))
    }

    fn now(&self) -> std::time::Instant {
        Instant::now().into_std()
    }
}

/// Waits until a connection has made no progress for a duration.
struct Silence {
    flow: Flow,
    duration: Duration,
    sleep: Pin<Box<time::Sleep>>,
    is_due: bool,
}

impl Sleep for Silence {}

impl Future for Silence {
    type Output = ();

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<()> {
        loop {
            if !self.is_due {
                ready!(self.sleep.as_mut().poll(cx));
                // If the node itself was paused, the client's bytes are still in the socket.
                self.is_due = true;
                cx.waker().wake_by_ref();
                return Poll::Pending;
            }
            let deadline = self.flow.lock().progress + self.duration;
            if deadline <= Instant::now() {
                return Poll::Ready(());
            }
            self.sleep.set(time::sleep_until(deadline));
            self.is_due = false;
        }
    }
}

/// A socket that reports to its [`Flow`].
pub(super) struct Metered<S> {
    socket: S,
    frames: Option<FrameCounter>,
    flow: Flow,
}

impl<S> Metered<S> {
    fn note_wait<T>(&self, poll: Poll<T>) -> Poll<T> {
        if poll.is_pending() {
            let mut state = self.flow.lock();
            (state.is_full, state.has_backlog) = (true, true);
        }
        poll
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for Metered<S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        if !self.flow.lock().may_read() {
            return Poll::Pending;
        }
        let before = buffer.filled().len();
        ready!(Pin::new(&mut self.socket).poll_read(cx, buffer))?;
        let read = &buffer.filled()[before..];
        let frames = self.frames.as_mut().map(|it| it.count(read));
        let mut state = self.flow.lock();
        state.received += read.len() as u64;
        if let Some(frames) = frames {
            state.progress = Instant::now();
            state.read += read.len();
            state.frames += frames;
        }
        Poll::Ready(Ok(()))
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for Metered<S> {
    fn poll_write(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        self.poll_write_vectored(cx, &[IoSlice::new(bytes)])
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        slices: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let poll = Pin::new(&mut self.socket).poll_write_vectored(cx, slices);
        let written = ready!(self.note_wait(poll))?;
        let mut state = self.flow.lock();
        // A socket with free space also accepts bytes for a dead client.
        if take(&mut state.is_full) {
            state.progress = Instant::now();
        }
        state.written = state.written.saturating_add(written);
        Poll::Ready(Ok(written))
    }

    fn is_write_vectored(&self) -> bool {
        self.socket.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let poll = Pin::new(&mut self.socket).poll_flush(cx);
        self.note_wait(poll)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let poll = Pin::new(&mut self.socket).poll_shutdown(cx);
        self.note_wait(poll)
    }
}
