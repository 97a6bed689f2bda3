//! The wires between nodes: whatever a node says to another passes a relay, which can hold it back,
//! deliver it later or more slowly, or break the connection.
//!
//! Node `from` finds node `to` under an address of its own, the *face* that `to` shows to `from`;
//! there the relay listens, and from the face that `from` shows to `to` it goes on. So each way can
//! be told from every other by addresses alone, and be cut by a route as well as here.

use super::{fault::Way, lies::Lies};
use crate::liar::Liar;
use roadstead_spec::NodeId;
use std::{
    collections::{BTreeMap, BTreeSet},
    future::pending,
    io,
    net::SocketAddr,
    pin::pin,
    sync::{Arc, Mutex, PoisonError},
    time::Duration,
};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::{
        TcpListener, TcpSocket, TcpStream,
        tcp::{OwnedReadHalf, OwnedWriteHalf},
    },
    select, spawn,
    sync::{mpsc, watch},
    time::{Instant, sleep_until},
};

/// Pieces of one connection's one direction that are under way, each up to [`PIECE_BYTES`].
const PIECES_MAX: usize = 64;
const PIECE_BYTES: usize = 16 << 10;

/// What holds for all wires.
#[derive(Clone, Debug, Default)]
struct Wires {
    held: BTreeSet<Way>,
    delay: Duration,
    bandwidth: Option<Arc<Bandwidth>>,
    /// Counts the breaks of all connections.
    breaks: u64,
    /// Counts how often all connections fell silent.
    silences: u64,
}

/// What each way carries at most. Its connections share it.
#[derive(Debug)]
struct Bandwidth {
    mbit: u32,
    busy_until: Mutex<BTreeMap<Way, Instant>>,
}

impl Bandwidth {
    /// When a piece has passed that begins to wait now.
    fn passed(&self, now: Instant, way: Way, bytes: usize) -> Instant {
        let mut ways = self.busy_until.lock().unwrap_or_else(PoisonError::into_inner);
        let until = ways.entry(way).or_insert(now);
        *until = now.max(*until) + Duration::from_micros(8 * bytes as u64) / self.mbit;
        *until
    }
}

/// All wires between the nodes.
pub(super) struct Relay {
    wires: watch::Sender<Wires>,
}

impl Relay {
    /// Listens at every face. `faces` has for each pair what the second shows to the first; `nodes`
    /// is where they really are.
    pub(super) async fn start(
        faces: &BTreeMap<Way, SocketAddr>,
        nodes: &BTreeMap<u32, SocketAddr>,
        liar: Option<(u32, Arc<Mutex<Liar>>)>,
    ) -> io::Result<Self> {
        let (wires, watched) = watch::channel(Wires::default());
        for ((dialer, target), face) in faces {
            let listener = TcpListener::bind(face).await?;
            let back =
                faces.get(&(*target, *dialer)).map_or(*face, |face| SocketAddr::new(face.ip(), 0));
            let liar = liar.clone().filter(|(node, _)| node == dialer || node == target);
            let lies = liar.map(|(_, liar)| Lies::new(liar, NodeId(*target)));
            let wire = Wire {
                ways: [(*dialer, *target), (*target, *dialer)],
                lies,
                wires: watched.clone(),
            };
            if let Some(node) = nodes.get(target) {
                spawn(listen(listener, back, *node, wire));
            }
        }
        Ok(Self { wires })
    }

    /// Holds back what flows these ways, and nothing else.
    pub(super) fn hold(&self, held: BTreeSet<Way>) {
        self.wires.send_modify(|wires| wires.held = held);
    }

    /// Everything that comes in from now on takes this long.
    pub(super) fn delay(&self, delay: Duration) {
        self.wires.send_modify(|wires| wires.delay = delay);
    }

    /// Each way carries so many Mbit/s from now on, or as much as the machine does.
    pub(super) fn limit(&self, mbit: Option<u32>) {
        let bandwidth = mbit.map(|mbit| Arc::new(Bandwidth { mbit, busy_until: Mutex::default() }));
        self.wires.send_modify(|wires| wires.bandwidth = bandwidth);
    }

    /// Breaks all connections.
    pub(super) fn reset(&self) {
        self.wires.send_modify(|wires| wires.breaks += 1);
    }

    /// All connections stay open and carry nothing any more, as if a firewall had forgotten them.
    pub(super) fn silence(&self) {
        self.wires.send_modify(|wires| wires.silences += 1);
    }
}

/// What a connection is to know: its way there and back.
#[derive(Clone)]
struct Wire {
    ways: [Way; 2],
    lies: Option<Lies>,
    wires: watch::Receiver<Wires>,
}

async fn listen(listener: TcpListener, back: SocketAddr, node: SocketAddr, wire: Wire) {
    loop {
        // What fails here are sockets that went away at once.
        let Ok((near, _)) = listener.accept().await else { continue };
        spawn(join(near, back, node, wire.clone()));
    }
}

/// Connects both ends until one closes. Who cannot be reached is seen by the dialer as one that
/// closes at once.
async fn join(near: TcpStream, back: SocketAddr, node: SocketAddr, wire: Wire) -> io::Result<()> {
    let Wires { breaks, silences, .. } = *wire.wires.borrow();
    let socket = TcpSocket::new_v4()?;
    socket.bind(back)?;
    let far = socket.connect(node).await?;
    near.set_nodelay(true)?;
    far.set_nodelay(true)?;
    let ((near_in, near_out), (far_in, far_out)) = (near.into_split(), far.into_split());
    let [there, back] = wire.ways;
    let there = pass(near_in, far_out, there, silences, wire.lies, wire.wires.clone());
    let back = pass(far_in, near_out, back, silences, None, wire.wires.clone());
    let mut wires = wire.wires.clone();
    let broken = async { drop(wires.wait_for(|wires| wires.breaks != breaks).await) };
    let (mut there, mut back, mut broken) = (pin!(there), pin!(back), pin!(broken));
    let near_closed = select! {
        () = &mut there => true,
        () = &mut back => false,
        () = &mut broken => return Ok(()),
    };
    if wire.wires.borrow().silences != silences {
        // The other end hears nothing of that either, and has to close by itself.
        select! {
            () = there, if !near_closed => {}
            () = back, if near_closed => {}
            () = broken => {}
        }
    }
    Ok(())
}

/// Copies one direction until it ends.
async fn pass(
    from: OwnedReadHalf,
    to: OwnedWriteHalf,
    way: Way,
    silences: u64,
    lies: Option<Lies>,
    wires: watch::Receiver<Wires>,
) {
    let (put, take) = mpsc::channel(PIECES_MAX);
    // What was sent before the end still arrives.
    let reading = async {
        read(from, put, lies, wires.clone()).await;
        pending().await
    };
    select! {
        () = reading => {}
        () = write(to, take, way, silences, wires.clone()) => {}
    }
}

async fn read(
    mut from: OwnedReadHalf,
    put: mpsc::Sender<(Instant, Vec<u8>)>,
    mut lies: Option<Lies>,
    wires: watch::Receiver<Wires>,
) {
    loop {
        let mut piece = Vec::with_capacity(PIECE_BYTES);
        if !matches!(from.read_buf(&mut piece).await, Ok(1..)) {
            return;
        }
        if let Some(lies) = &mut lies {
            piece = lies.twist(&piece);
        }
        let due = Instant::now() + wires.borrow().delay;
        if put.send((due, piece)).await.is_err() {
            return;
        }
    }
}

/// `silences`: how many there were when the connection was made. Another one swallows what comes.
async fn write(
    mut to: OwnedWriteHalf,
    mut take: mpsc::Receiver<(Instant, Vec<u8>)>,
    way: Way,
    silences: u64,
    mut wires: watch::Receiver<Wires>,
) {
    while let Some((due, piece)) = take.recv().await {
        sleep_until(due).await;
        let bandwidth = wires.borrow().bandwidth.clone();
        if let Some(bandwidth) = bandwidth {
            sleep_until(bandwidth.passed(Instant::now(), way, piece.len())).await;
        }
        let Ok(is_silent) = wires
            .wait_for(|wires| !wires.held.contains(&way))
            .await
            .map(|wires| wires.silences != silences)
        else {
            return;
        };
        if !is_silent && to.write_all(&piece).await.is_err() {
            return;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_connections_of_a_way_share_its_bandwidth() {
        let (links, now) = (Bandwidth { mbit: 10, busy_until: Mutex::default() }, Instant::now());
        let takes = |now, way| (links.passed(now, way, 12_500) - now).as_millis();
        assert_eq!([takes(now, (1, 2)), takes(now, (1, 2)), takes(now, (2, 1))], [10, 20, 10]);
        assert_eq!(takes(now + Duration::from_secs(1), (1, 2)), 10, "idle time is not saved up");
    }
}
