//! Addresses on loopback for tests that run side by side, in one process or in several.

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use socket2::{Domain, Socket, Type};
use std::{
    net::{Ipv4Addr, SocketAddr},
    ops::Range,
    os::{
        linux::net::SocketAddrExt,
        unix::net::{self, UnixDatagram},
    },
    sync::{Mutex, PoisonError},
};

/// Below the ephemeral ports, so that no outgoing connection takes one.
const PORTS: Range<u16> = 10_000..30_000;
const BLOCK: u16 = 100;

/// An address that is free now, and that no other test gets while this process runs.
pub fn free_address() -> SocketAddr {
    SocketAddr::from((Ipv4Addr::LOCALHOST, free_ports(1)))
}

/// The first of `count` consecutive ports, each as free as a [`free_address`].
pub fn free_ports(count: u16) -> u16 {
    static UNUSED: Mutex<Range<u16>> = Mutex::new(0..0);
    let mut unused = UNUSED.lock().unwrap_or_else(PoisonError::into_inner);
    loop {
        if unused.len() < count.into() {
            raise_open_file_limit();
            *unused = reserve_block();
        }
        let first = unused.start;
        unused.start += count;
        if (first..unused.start).all(is_free) {
            return first;
        }
    }
}

/// The nodes and connections of eight tests exceed the usual soft limit of 1,024.
fn raise_open_file_limit() {
    let limit = getrlimit(Resource::Nofile);
    setrlimit(Resource::Nofile, Rlimit { current: limit.maximum, ..limit }).ok();
}

/// Binds without listening. A child that another thread is spawning briefly holds a copy of every
/// socket, and the copy of a listener would keep the node from binding.
fn is_free(port: u16) -> bool {
    let bind = |socket: Socket| {
        socket.set_reuse_address(true)?;
        socket.bind(&SocketAddr::from((Ipv4Addr::LOCALHOST, port)).into())
    };
    Socket::new(Domain::IPV4, Type::STREAM, None).and_then(bind).is_ok()
}

/// A port is unbound before its node starts and during restarts, so it cannot be its own lock. An
/// abstract socket has the same scope, the network namespace, and is released when the process ends.
fn reserve_block() -> Range<u16> {
    let blocks = PORTS.step_by(BLOCK.into());
    let (count, skipped) = (blocks.len(), std::process::id() as usize % blocks.len());
    let first = blocks.cycle().skip(skipped).take(count).find(|first| {
        net::SocketAddr::from_abstract_name(format!("roadstead-test-ports-{first}"))
            .and_then(|name| UnixDatagram::bind_addr(&name))
            .map(std::mem::forget)
            .is_ok()
    });
    let first = first.expect("all blocks of test ports are reserved");
    first..first + BLOCK
}
