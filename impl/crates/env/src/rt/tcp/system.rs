//! The operating system's sockets.

use super::{Listener, Socket, TcpListener, TcpStream};
use socket2::{SockRef, TcpKeepalive};
use std::{
    io::{self, IoSlice},
    net::{Ipv6Addr, Shutdown, SocketAddr},
    task::{Context, Poll},
    time::Duration,
};
use tokio::{
    io::ReadBuf,
    net::{self, TcpSocket},
};

/// Connections that the system queues while the node is busy.
const BACKLOG: u32 = 1024;
const KEEPALIVE_IDLE: Duration = Duration::from_secs(15);
const KEEPALIVE_INTERVAL: Duration = Duration::from_secs(5);

pub(super) fn listen(address: SocketAddr) -> io::Result<TcpListener> {
    let socket = if address.is_ipv4() { TcpSocket::new_v4() } else { TcpSocket::new_v6() }?;
    bind(socket, address)
}

pub(super) fn listen_dual_stack(port: u16) -> io::Result<TcpListener> {
    let socket = TcpSocket::new_v6()?;
    SockRef::from(&socket).set_only_v6(false)?;
    bind(socket, (Ipv6Addr::UNSPECIFIED, port).into())
}

fn bind(socket: TcpSocket, address: SocketAddr) -> io::Result<TcpListener> {
    // A restarted node must not wait until its old connections have left TIME_WAIT.
    socket.set_reuseaddr(true)?;
    socket.bind(address)?;
    Ok(Box::new(socket.listen(BACKLOG)?))
}

impl Listener for net::TcpListener {
    fn poll_accept(&self, cx: &mut Context<'_>) -> Poll<io::Result<(TcpStream, SocketAddr)>> {
        self.poll_accept(cx).map_ok(|(stream, mut remote)| {
            // A socket of both families shows an IPv4 client as `::ffff:a.b.c.d`.
            remote.set_ip(remote.ip().to_canonical());
            (stream.into(), remote)
        })
    }

    fn local_addr(&self) -> io::Result<SocketAddr> {
        self.local_addr()
    }
}

impl Socket for net::TcpStream {
    fn try_read(&self, buffer: &mut [u8]) -> io::Result<usize> {
        self.try_read(buffer)
    }

    fn try_write(&self, bytes: &[u8]) -> io::Result<usize> {
        self.try_write(bytes)
    }

    fn try_write_vectored(&self, slices: &[IoSlice<'_>]) -> io::Result<usize> {
        self.try_write_vectored(slices)
    }

    fn poll_read_ready(&self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.poll_read_ready(cx)
    }

    fn poll_write_ready(&self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.poll_write_ready(cx)
    }

    fn poll_peek(&self, cx: &mut Context<'_>, buffer: &mut ReadBuf<'_>) -> Poll<io::Result<usize>> {
        self.poll_peek(cx, buffer)
    }

    fn shutdown_write(&self) -> io::Result<()> {
        SockRef::from(self).shutdown(Shutdown::Write)
    }

    fn tune(&self) -> io::Result<()> {
        if SockRef::from(self).local_addr()?.is_unix() {
            return Ok(());
        }
        self.set_nodelay(true)?;
        let probes =
            TcpKeepalive::new().with_time(KEEPALIVE_IDLE).with_interval(KEEPALIVE_INTERVAL);
        SockRef::from(self).set_tcp_keepalive(&probes)
    }

    #[cfg(target_os = "linux")]
    fn limit_unsent(&self, bytes: u32) -> io::Result<()> {
        let socket = SockRef::from(self);
        if socket.local_addr()?.is_unix() { Ok(()) } else { socket.set_tcp_notsent_lowat(bytes) }
    }
}
