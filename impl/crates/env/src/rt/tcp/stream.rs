//! A connection and its halves. They use tokio's own reads and writes, which save a system call
//! after a short transfer, and dereference to a [`Socket`] for everything else.

use super::Socket;
use crate::rt::simulator;
use std::{
    future::poll_fn,
    io::{self, IoSlice},
    net::SocketAddr,
    ops::Deref,
    pin::Pin,
    sync::Arc,
    task::{Context, Poll, ready},
};
use tokio::{
    io::{AsyncRead, AsyncWrite, ReadBuf},
    net::{self, tcp},
};

/// The most that one simulated read returns, so that it need not zero a large buffer.
const SIMULATED_READ_BYTES: usize = 4096;

#[derive(Debug)]
enum End<T> {
    System(T),
    Simulated(Arc<dyn Socket>),
}

impl<T> End<T> {
    fn socket(&self, stream: fn(&T) -> &net::TcpStream) -> &(dyn Socket + 'static) {
        match self {
            Self::System(it) => stream(it),
            Self::Simulated(socket) => &**socket,
        }
    }

    fn try_map<U>(self, map: fn(T) -> io::Result<U>) -> io::Result<End<U>> {
        match self {
            Self::System(it) => map(it).map(End::System),
            Self::Simulated(socket) => Ok(End::Simulated(socket)),
        }
    }
}

impl<T: AsyncRead + Unpin> End<T> {
    fn poll_read(&mut self, cx: &mut Context<'_>, into: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        match self {
            Self::System(it) => Pin::new(it).poll_read(cx, into),
            Self::Simulated(socket) => {
                ready!(socket.poll_read_ready(cx))?;
                let room = into.initialize_unfilled_to(into.remaining().min(SIMULATED_READ_BYTES));
                Poll::Ready(socket.try_read(room).map(|count| into.advance(count)))
            }
        }
    }
}

/// A connection.
#[derive(Debug)]
pub struct TcpStream(End<net::TcpStream>);

impl From<net::TcpStream> for TcpStream {
    fn from(stream: net::TcpStream) -> Self {
        Self(End::System(stream))
    }
}

impl TcpStream {
    /// Wraps a socket whose reports of readiness are exact.
    pub const fn simulated(socket: Arc<dyn Socket>) -> Self {
        Self(End::Simulated(socket))
    }

    /// Opens a connection.
    pub async fn connect(address: SocketAddr) -> io::Result<Self> {
        match simulator() {
            None => net::TcpStream::connect(address).await.map(Self::from),
            Some(simulator) => simulator.connect(address).await.map(Self::simulated),
        }
    }

    /// Removes the stream from this executor. The result attaches it to that of its caller.
    pub fn detach(self) -> io::Result<impl FnOnce() -> io::Result<Self> + Send> {
        let detached = self.0.try_map(net::TcpStream::into_std)?;
        Ok(move || detached.try_map(net::TcpStream::from_std).map(Self))
    }

    /// `None` in a simulation.
    pub fn into_tokio(self) -> Option<net::TcpStream> {
        match self.0 {
            End::System(stream) => Some(stream),
            End::Simulated(_) => None,
        }
    }

    /// Its two directions.
    pub fn into_split(self) -> (ReadHalf, WriteHalf) {
        match self.0 {
            End::System(stream) => {
                let (read, write) = stream.into_split();
                (ReadHalf(End::System(read)), WriteHalf(End::System(write)))
            }
            End::Simulated(socket) => {
                (ReadHalf(End::Simulated(Arc::clone(&socket))), WriteHalf(End::Simulated(socket)))
            }
        }
    }
}

impl Deref for TcpStream {
    type Target = dyn Socket;

    fn deref(&self) -> &Self::Target {
        self.0.socket(|it| it)
    }
}

impl AsyncRead for TcpStream {
    fn poll_read(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        self.get_mut().0.poll_read(cx, buffer)
    }
}

impl AsyncWrite for TcpStream {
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
        match &mut self.get_mut().0 {
            End::System(stream) => Pin::new(stream).poll_write_vectored(cx, slices),
            End::Simulated(socket) => {
                ready!(socket.poll_write_ready(cx))?;
                Poll::Ready(socket.try_write_vectored(slices))
            }
        }
    }

    fn is_write_vectored(&self) -> bool {
        true
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        match &mut self.get_mut().0 {
            End::System(stream) => Pin::new(stream).poll_shutdown(cx),
            End::Simulated(socket) => Poll::Ready(socket.shutdown_write()),
        }
    }
}

/// The receiving direction.
#[derive(Debug)]
pub struct ReadHalf(End<tcp::OwnedReadHalf>);

impl Deref for ReadHalf {
    type Target = dyn Socket;

    fn deref(&self) -> &Self::Target {
        self.0.socket(AsRef::as_ref)
    }
}

impl AsyncRead for ReadHalf {
    fn poll_read(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        self.get_mut().0.poll_read(cx, buffer)
    }
}

/// The sending direction. Dropping it sends the end of the stream.
#[derive(Debug)]
pub struct WriteHalf(End<tcp::OwnedWriteHalf>);

impl WriteHalf {
    /// Waits until a write may succeed. Several tasks may wait at once.
    pub async fn writable(&self) -> io::Result<()> {
        match &self.0 {
            End::System(half) => half.writable().await,
            End::Simulated(socket) => poll_fn(|cx| socket.poll_write_ready(cx)).await,
        }
    }
}

impl Deref for WriteHalf {
    type Target = dyn Socket;

    fn deref(&self) -> &Self::Target {
        self.0.socket(AsRef::as_ref)
    }
}

impl Drop for WriteHalf {
    fn drop(&mut self) {
        if let End::Simulated(socket) = &self.0 {
            let _ = socket.shutdown_write();
        }
    }
}
