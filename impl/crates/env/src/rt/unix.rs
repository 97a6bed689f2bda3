//! Unix domain sockets. The simulation has none.
//!
//! A connected stream socket takes the same system calls in either address family, so connections
//! are returned as [`TcpStream`]s, which expose no addresses.

use crate::rt::tcp::{Listener, TcpListener, TcpStream};
use socket2::{Domain, SockAddr, Socket, Type};
use std::{
    fs,
    io::{self, ErrorKind},
    net::{IpAddr, Ipv4Addr, SocketAddr},
    os::{
        fd::OwnedFd,
        unix::fs::{FileTypeExt, MetadataExt},
    },
    path::{Path, PathBuf},
    task::{Context, Poll, ready},
};
use tokio::net::{UnixListener, UnixStream};

/// The address reported for both ends of a connection: this machine, and no port.
pub const ADDRESS: SocketAddr = SocketAddr::new(IpAddr::V4(Ipv4Addr::LOCALHOST), 0);

/// Creates a socket file, which is removed when the listener is dropped. Replaces a socket that a
/// dead process left behind, but neither a live one nor any other file.
pub fn listen(path: &Path) -> io::Result<TcpListener> {
    if let Ok(existing) = fs::symlink_metadata(path) {
        if !existing.file_type().is_socket() {
            return Err(io::Error::new(
                ErrorKind::AlreadyExists,
                "the path exists and is not a socket",
            ));
        }
        if is_stale(path)? {
            fs::remove_file(path)?;
        }
    }
    let listener = UnixListener::bind(path)?;
    Ok(Box::new(SocketFile { listener, inode: fs::metadata(path)?.ino(), path: path.to_owned() }))
}

/// Opens a connection.
pub async fn connect(path: impl AsRef<Path>) -> io::Result<TcpStream> {
    convert(UnixStream::connect(path).await?)
}

fn is_stale(path: &Path) -> io::Result<bool> {
    let probe = Socket::new(Domain::UNIX, Type::STREAM, None)?;
    // A blocking connect would wait for a listener whose backlog is full.
    probe.set_nonblocking(true)?;
    let connected = probe.connect(&SockAddr::unix(path)?);
    Ok(connected.is_err_and(|error| error.kind() == ErrorKind::ConnectionRefused))
}

fn convert(stream: UnixStream) -> io::Result<TcpStream> {
    let descriptor = OwnedFd::from(stream.into_std()?);
    tokio::net::TcpStream::from_std(descriptor.into()).map(TcpStream::from)
}

struct SocketFile {
    listener: UnixListener,
    path: PathBuf,
    inode: u64,
}

impl Listener for SocketFile {
    fn poll_accept(&self, cx: &mut Context<'_>) -> Poll<io::Result<(TcpStream, SocketAddr)>> {
        let (stream, _) = ready!(self.listener.poll_accept(cx))?;
        Poll::Ready(Ok((convert(stream)?, ADDRESS)))
    }

    fn local_addr(&self) -> io::Result<SocketAddr> {
        Ok(ADDRESS)
    }
}

impl Drop for SocketFile {
    fn drop(&mut self) {
        // Another process may have taken the path over.
        if fs::symlink_metadata(&self.path).is_ok_and(|it| it.ino() == self.inode) {
            let _ = fs::remove_file(&self.path);
        }
    }
}
