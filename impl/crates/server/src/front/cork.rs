//! Gathers what one poll of an HTTP/2 connection writes into one write to its socket.
//!
//! h2 flushes after each DATA frame of 256 bytes or more. Without this, each such response would
//! cost a system call, a TLS record and a packet, and its trailers another. Nothing is delayed
//! beyond the end of the poll.

use parking_lot::{Mutex, MutexGuard};
use std::{
    future::poll_fn,
    io::{self, IoSlice},
    pin::Pin,
    sync::Arc,
    task::{Context, Poll, ready},
};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

/// Bytes that are gathered at most. A write that finds no space waits for the socket.
const BUFFER_BYTES_MAX: usize = 32 << 10;

/// A socket, shared by a connection and by the [`Self::drive`] around it. Only one task uses it at
/// a time, but hyper requires `Send`.
pub(super) struct Corked<S>(Arc<Mutex<State<S>>>);

struct State<S> {
    socket: S,
    is_corked: bool,
    buffer: Vec<u8>,
}

impl<S: AsyncWrite + Unpin> State<S> {
    fn poll_drain(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        while !self.buffer.is_empty() {
            match ready!(Pin::new(&mut self.socket).poll_write(cx, &self.buffer))? {
                0 => return Poll::Ready(Err(io::ErrorKind::WriteZero.into())),
                written => drop(self.buffer.drain(..written)),
            }
        }
        Poll::Ready(Ok(()))
    }

    fn poll_flush(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        ready!(self.poll_drain(cx))?;
        self.buffer = Vec::new(); // an idle connection keeps none
        Pin::new(&mut self.socket).poll_flush(cx)
    }
}

impl<S: AsyncWrite + Unpin> Corked<S> {
    pub(super) fn new(socket: S) -> Self {
        Self(Arc::new(Mutex::new(State { socket, is_corked: false, buffer: Vec::new() })))
    }

    /// Runs a connection, and corks the socket if it `is_http2`. HTTP/1 may pass its socket on to a
    /// WebSocket's task, which nobody would flush for.
    pub(super) async fn drive<F: Future>(
        &self,
        mut connection: Pin<&mut F>,
        is_http2: bool,
    ) -> io::Result<F::Output> {
        poll_fn(|cx| {
            let poll = connection.as_mut().poll(cx);
            if is_http2 {
                let mut state = self.lock();
                state.is_corked = true;
                // A connection that ends in order has shut its socket down, which drains it.
                if let (Poll::Ready(Err(error)), Poll::Pending) = (state.poll_flush(cx), &poll) {
                    return Poll::Ready(Err(error));
                }
            }
            poll.map(Ok)
        })
        .await
    }

    fn lock(&self) -> MutexGuard<'_, State<S>> {
        self.0.lock()
    }
}

impl<S> Clone for Corked<S> {
    fn clone(&self) -> Self {
        Self(Arc::clone(&self.0))
    }
}

impl<S: AsyncRead + AsyncWrite + Unpin> AsyncRead for Corked<S> {
    fn poll_read(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.lock().socket).poll_read(cx, buffer)
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for Corked<S> {
    fn poll_write(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        self.poll_write_vectored(cx, &[IoSlice::new(bytes)])
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        slices: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let (mut state, bytes) = (self.lock(), slices.iter().map(|it| it.len()).sum::<usize>());
        // Full frames are not worth a copy.
        let is_gathered = state.is_corked && bytes < BUFFER_BYTES_MAX / 2;
        if !is_gathered || state.buffer.len() + bytes > BUFFER_BYTES_MAX {
            ready!(state.poll_drain(cx))?;
        }
        if !is_gathered {
            return Pin::new(&mut state.socket).poll_write_vectored(cx, slices);
        }
        let used = state.buffer.len();
        state.buffer.reserve_exact((used + bytes).next_power_of_two() - used);
        slices.iter().for_each(|slice| state.buffer.extend_from_slice(slice));
        Poll::Ready(Ok(bytes))
    }

    fn is_write_vectored(&self) -> bool {
        self.lock().socket.is_write_vectored()
    }

    fn poll_flush(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let mut state = self.lock();
        if state.is_corked { Poll::Ready(Ok(())) } else { state.poll_flush(cx) }
    }

    fn poll_shutdown(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let mut state = self.lock();
        ready!(state.poll_flush(cx))?;
        Pin::new(&mut state.socket).poll_shutdown(cx)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::{future::pending, pin::pin, time::Duration};
    use tokio::io::{AsyncReadExt, AsyncWriteExt, duplex};

    #[tokio::test]
    async fn flushes_take_effect_when_the_poll_ends() {
        let corked = Corked::new(Vec::new());
        let mut socket = corked.clone();
        let connection = pin!(async {
            roadstead_env::rt::task::yield_now().await;
            socket.write_all(b"data").await.unwrap();
            socket.flush().await.unwrap();
            assert_eq!(socket.lock().socket, b"");
            roadstead_env::rt::task::yield_now().await;
            assert_eq!(socket.lock().socket, b"data");
        });
        corked.drive(connection, true).await.unwrap();
    }

    #[tokio::test]
    async fn a_slow_reader_gets_every_byte_in_order() {
        for shuts_down in [false, true] {
            let (near, mut far) = duplex(1000);
            let corked = Corked::new(near);
            let sizes = [1, 300, 9_000, 9_000, 9_000, 9_000, 40_000, 7, 5_000];
            let writes = Vec::from_iter(sizes.iter().zip(0u8..).map(|(size, it)| vec![it; *size]));
            let (expected, mut socket) = (writes.concat(), corked.clone());
            let connection = pin!(async {
                roadstead_env::rt::task::yield_now().await;
                for bytes in writes {
                    socket.write_all(&bytes).await.unwrap();
                    assert!(socket.lock().buffer.capacity() <= BUFFER_BYTES_MAX);
                }
                if shuts_down { socket.shutdown().await.unwrap() } else { pending().await }
            });
            let mut read = vec![0; expected.len()];
            tokio::select! {
                biased;
                () = roadstead_env::rt::time::sleep(Duration::from_secs(60)) => panic!("bytes are lost"),
                Err(error) = corked.drive(connection, true) => panic!("{error}"),
                count = far.read_exact(&mut read) => count.unwrap(),
            };
            assert!(read == expected);
        }
    }
}
