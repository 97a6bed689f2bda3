//! TCP sockets. An item behaves like its namesake in [`tokio::net`].

mod stream;
mod system;

pub use stream::{ReadHalf, TcpStream, WriteHalf};

use super::simulator;
use std::{
    fmt::Debug,
    io::{self, IoSlice},
    net::{Ipv4Addr, SocketAddr, ToSocketAddrs},
    task::{Context, Poll},
};
use tokio::io::ReadBuf;

/// One end of a connection. No call blocks.
pub trait Socket: Debug + Send + Sync {
    /// Fails with [`io::ErrorKind::WouldBlock`] if nothing has arrived.
    fn try_read(&self, buffer: &mut [u8]) -> io::Result<usize>;
    /// Fails with [`io::ErrorKind::WouldBlock`] if the send buffer is full.
    fn try_write(&self, bytes: &[u8]) -> io::Result<usize>;
    /// The same for several buffers.
    fn try_write_vectored(&self, slices: &[IoSlice<'_>]) -> io::Result<usize>;
    /// Waits until a read may succeed.
    fn poll_read_ready(&self, cx: &mut Context<'_>) -> Poll<io::Result<()>>;
    /// Waits until a write may succeed.
    fn poll_write_ready(&self, cx: &mut Context<'_>) -> Poll<io::Result<()>>;
    /// Reads without consuming.
    fn poll_peek(&self, cx: &mut Context<'_>, buffer: &mut ReadBuf<'_>) -> Poll<io::Result<usize>>;
    /// Sends the end of the stream.
    fn shutdown_write(&self) -> io::Result<()>;
    /// Sends small writes at once, and probes an idle connection.
    fn tune(&self) -> io::Result<()>;
    /// Makes writes wait while this many bytes have not been sent yet, where the system can. It does
    /// not limit the bytes in flight.
    fn limit_unsent(&self, _bytes: u32) -> io::Result<()> {
        Ok(())
    }
}

/// A listening socket.
pub type TcpListener = Box<dyn Listener>;

/// The calls on a [`TcpListener`].
pub trait Listener {
    /// Waits for a connection.
    fn poll_accept(&self, cx: &mut Context<'_>) -> Poll<io::Result<(TcpStream, SocketAddr)>>;
    /// The address that it is bound to.
    fn local_addr(&self) -> io::Result<SocketAddr>;
}

/// Opens a listening socket.
pub fn listen(address: SocketAddr) -> io::Result<TcpListener> {
    simulator().map_or_else(|| system::listen(address), |it| it.listen(address))
}

/// Listens on all addresses of both families, or on those of IPv4 if the host has no IPv6.
pub fn listen_everywhere(port: u16) -> io::Result<TcpListener> {
    let ipv4 = SocketAddr::from((Ipv4Addr::UNSPECIFIED, port));
    if simulator().is_some() {
        return listen(ipv4);
    }
    // If the port is taken in one family, clients must not reach another program there.
    system::listen_dual_stack(port).or_else(|error| match error.kind() {
        io::ErrorKind::AddrInUse => Err(error),
        _ => listen(ipv4),
    })
}

/// Resolves `HOST:PORT`. This may block for a long time, so it needs a worker of its own.
pub fn resolve(name: &str) -> io::Result<Vec<SocketAddr>> {
    simulator().map_or_else(|| name.to_socket_addrs().map(Vec::from_iter), |it| it.resolve(name))
}
