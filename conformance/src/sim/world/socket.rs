//! The sockets that processes have on the [network](mod@super::network).

use super::{
    Pid, World, network,
    network::{End, EndId},
    with,
};
use crate::sim::plan::Micros;
use bytes::{Buf, Bytes};
use roadstead_env::rt::tcp::{self, TcpListener, TcpStream};
use roadstead_spec::NodeId;
use std::{
    future::poll_fn,
    io::{self, ErrorKind, IoSlice},
    net::SocketAddr,
    sync::Arc,
    task::{Context, Poll, ready},
};
use tokio::io::ReadBuf;

/// The pause between two attempts to get a connection through a partition.
const SYN_RETRY: Micros = 50_000;

pub(super) fn listen(address: SocketAddr) -> io::Result<TcpListener> {
    with(|world| {
        let (machine, pid) = world.running().ok_or(ErrorKind::NotConnected)?;
        if world.network.listeners.contains_key(&machine) {
            return Err(ErrorKind::AddrInUse.into());
        }
        world.network.listeners.entry(machine).or_default().pid = pid;
        Ok(Box::new(Listener { machine, address }) as _)
    })
}

struct Listener {
    machine: NodeId,
    address: SocketAddr,
}

impl tcp::Listener for Listener {
    fn poll_accept(&self, cx: &mut Context<'_>) -> Poll<io::Result<(TcpStream, SocketAddr)>> {
        let accepted = network(|network| {
            let listener = network.listeners.get_mut(&self.machine)?;
            listener.waker = Some(cx.waker().clone());
            listener.backlog.pop_front()
        });
        let Some((id, remote)) = accepted else { return Poll::Pending };
        Poll::Ready(Ok((TcpStream::simulated(Arc::new(Socket(id))), remote)))
    }

    fn local_addr(&self) -> io::Result<SocketAddr> {
        Ok(self.address)
    }
}

impl Drop for Listener {
    fn drop(&mut self) {
        with(|world| {
            let listener = world.network.listeners.remove(&self.machine).unwrap_or_default();
            listener.backlog.into_iter().for_each(|(id, _)| world.close(id, 0));
        });
    }
}

pub(super) async fn connect(address: SocketAddr) -> io::Result<Arc<dyn tcp::Socket>> {
    let (from, pid) = with(|world| world.running()).ok_or(ErrorKind::NotConnected)?;
    loop {
        let is_open = |to| network(|it| it.is_open(from, to) && it.is_open(to, from));
        if let Some(to) = network(|it| it.machine_at(address)).filter(|to| is_open(*to)) {
            wait(with(|world| world.delay(from, to))).await;
            let id = with(|world| world.open(from, pid, to)).ok_or(ErrorKind::ConnectionRefused)?;
            return Ok(Arc::new(Socket(id)));
        }
        wait(SYN_RETRY).await;
    }
}

/// Waits by the network's clock, which no fault changes.
async fn wait(time: Micros) {
    let until = with(|world| world.now()) + time;
    poll_fn(|cx| with(|world| world.poll_moment(until, cx))).await;
}

impl World {
    fn poll_moment(&mut self, moment: Micros, cx: &Context<'_>) -> Poll<()> {
        if moment <= self.now() {
            return Poll::Ready(());
        }
        self.scheduler.set_timer(moment, cx.waker().clone());
        Poll::Pending
    }

    fn open(&mut self, from: NodeId, pid: Pid, to: NodeId) -> Option<EndId> {
        let (id, network) = (2 * self.scheduler.next_id(), &mut self.network);
        let to = network.diverted.get(&(from, to)).copied().unwrap_or(Some(to))?;
        let address = network.address_of(from);
        let listener = network.listeners.get_mut(&to)?;
        listener.backlog.push_back((id ^ 1, address));
        listener.waker.iter().for_each(|it| it.wake_by_ref());
        let end = |machine, pid, remote| End { machine, pid, remote, ..End::default() };
        network.ends.extend([(id, end(from, pid, to)), (id ^ 1, end(to, listener.pid, from))]);
        Some(id)
    }

    /// When the next segment arrives, unless the network holds it back.
    fn arrival(&self, id: EndId) -> Option<Micros> {
        let end = self.network.ends.get(&id)?;
        let next = end.incoming.front().filter(|_| self.network.is_open(end.remote, end.machine));
        next.map(|it| it.arrives)
    }

    /// Copies from the next segment.
    fn peek(&self, id: EndId, buffer: &mut [u8]) -> io::Result<usize> {
        self.arrival(id).filter(|it| *it <= self.now()).ok_or(ErrorKind::WouldBlock)?;
        io::Read::read(&mut &*self.network.ends[&id].incoming[0].bytes, buffer)
    }

    /// Returns the new offset.
    fn consume(&mut self, id: EndId, count: usize) -> usize {
        let Some(end) = self.network.ends.get_mut(&id) else { return 0 };
        end.incoming[0].bytes.advance(count);
        end.incoming.pop_front_if(|it| it.bytes.is_empty());
        end.writers.drain(..).for_each(|it| it.wake());
        end.read += count;
        end.read
    }

    /// How much an end has been sent, and how much more fits. Writes to a dead end vanish.
    fn room(&self, to: EndId) -> (usize, usize) {
        let end = self.network.ends.get(&to).filter(|it| !it.is_cut);
        let window = self.network.window.unwrap_or(usize::MAX);
        end.map_or((0, window), |it| (it.sent, window - (it.sent - it.read)))
    }
}

#[derive(Debug)]
struct Socket(EndId);

impl tcp::Socket for Socket {
    fn try_read(&self, buffer: &mut [u8]) -> io::Result<usize> {
        let (total, offset) = with(|world| {
            let (mut count, mut total, mut offset) = (world.peek(self.0, buffer)?, 0, 0);
            while count > 0 {
                (total, offset) = (total + count, world.consume(self.0, count));
                count = world.peek(self.0, &mut buffer[total..]).unwrap_or(0);
            }
            io::Result::Ok((total, offset))
        })?;
        network(|it| it.wiretap).inspect(|tap| tap.read(self.0, offset));
        Ok(total)
    }

    fn try_write(&self, bytes: &[u8]) -> io::Result<usize> {
        self.try_write_vectored(&[IoSlice::new(bytes)])
    }

    fn try_write_vectored(&self, slices: &[IoSlice<'_>]) -> io::Result<usize> {
        let (to, mut bytes) = (self.0 ^ 1, Vec::new());
        let (sent, room @ 1..) = with(|world| world.room(to)) else {
            return Err(ErrorKind::WouldBlock.into());
        };
        slices.iter().for_each(|it| bytes.extend_from_slice(it));
        bytes.truncate(room);
        let count = bytes.len();
        network(|it| it.wiretap).inspect(|tap| tap.sent(to, sent + count, &mut bytes));
        with(|world| {
            let mut rest = Bytes::from(bytes);
            while !rest.is_empty() {
                let all = rest.len() as u64;
                let length = if world.draw(1, 5) == 1 { world.draw(1, all) } else { all };
                world.send(to, rest.split_to(length as usize), 0);
            }
        });
        Ok(count)
    }

    fn poll_read_ready(&self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        with(|world| {
            let end = world.network.ends.get_mut(&self.0).ok_or(ErrorKind::NotConnected)?;
            end.reader = Some(cx.waker().clone());
            world.arrival(self.0).map_or(Poll::Pending, |it| world.poll_moment(it, cx)).map(Ok)
        })
    }

    fn poll_write_ready(&self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        with(|world| match (world.room(self.0 ^ 1), world.network.ends.get_mut(&(self.0 ^ 1))) {
            ((_, 0), Some(end)) => {
                end.writers.push(cx.waker().clone());
                Poll::Pending
            }
            _ => Poll::Ready(Ok(())),
        })
    }

    fn poll_peek(&self, cx: &mut Context<'_>, buffer: &mut ReadBuf<'_>) -> Poll<io::Result<usize>> {
        ready!(self.poll_read_ready(cx))?;
        let peeked = with(|world| world.peek(self.0, buffer.initialize_unfilled()));
        Poll::Ready(peeked.inspect(|count| buffer.advance(*count)))
    }

    fn shutdown_write(&self) -> io::Result<()> {
        with(|world| world.send(self.0 ^ 1, Bytes::new(), 0));
        Ok(())
    }

    fn tune(&self) -> io::Result<()> {
        Ok(())
    }
}

impl Drop for Socket {
    fn drop(&mut self) {
        with(|world| world.close(self.0, 0));
    }
}
