//! A connection's task: feeds received bytes to the session, carries out its outputs, writes what
//! is queued, and reports events to the node.

use super::{
    ConnId, Frame,
    connection::Connection,
    event::{PortEvent, Via},
    evidence,
    inner::Inner,
    peer::{Links, Peer},
    session::{Remote, Session, Turn},
    slots::{Class, ConnectionSlot},
    status::LinkState,
    stream::{ReadHalf, Stream},
    uploads::UPLOAD_BYTES_MIN,
};
use crate::tls::Proof;
use bytes::{BufMut, Bytes, BytesMut};
use roadstead_base::close::CloseReason;
use roadstead_env::rt::{
    tcp::Socket,
    time::{timeout, timeout_at},
};
use roadstead_spec::{
    NodeId,
    wire::{Lane, Version},
};
use std::{io, pin::pin, rc::Rc, time::Duration};

/// Room that a quiet connection reads into.
const READ_BYTES_MIN: usize = 8 << 10;
/// Room that a busy connection reads into: it doubles while reads fill it.
const READ_BYTES_MAX: usize = 256 << 10;

/// What a port says to those who do not speak TLS with it as it wants: the fatal alert
/// `handshake_failure` (RFC 8446 §6.2) in a TLS 1.2 record.
pub const TLS_ALERT: [u8; 7] = [0x15, 0x03, 0x03, 0x00, 0x02, 0x02, 0x28];

/// Longest time for the last words to a connection that is closed.
const GOODBYE_MAX: Duration = Duration::from_secs(5);

/// Who opened the connection.
pub(crate) enum Origin {
    /// The other end, which has proven this much.
    Accepted { conn: ConnId, slot: ConnectionSlot, proof: Proof, remote: std::net::IpAddr },
    /// We did, to this peer.
    Dialled(Rc<Peer>),
}

/// What the connection has become.
enum State {
    Negotiating(Origin),
    /// `announced`: the node has been told that the link is up, so it is owed the news of its end.
    Peer {
        peer: Rc<Peer>,
        lane: Lane,
        via: Via,
        version: Version,
        announced: bool,
        _slot: Option<ConnectionSlot>,
    },
    Client {
        proof: Proof,
        is_local: bool,
        conn: ConnId,
        _slot: ConnectionSlot,
    },
    Over,
}

/// One connection, owned by its task.
pub(crate) struct Task {
    inner: Rc<Inner>,
    connection: Rc<Connection>,
    session: Session,
    state: State,
}

impl Task {
    /// Runs a connection to its end; `first` is what the session begins with.
    pub(crate) async fn run(
        inner: Rc<Inner>,
        stream: Stream,
        session: Session,
        first: Turn,
        origin: Origin,
    ) -> CloseReason {
        let queue_bytes_max = match &origin {
            Origin::Accepted { .. } => inner.limits.client_queue_bytes,
            Origin::Dialled(_) => inner.limits.peer_queue_bytes,
        };
        let (mut half, socket) = stream.into_split();
        let conn = match &origin {
            Origin::Accepted { conn, .. } => *conn,
            Origin::Dialled(_) => inner.next_conn(),
        };
        let connection = Rc::new(Connection::new(conn, socket, queue_bytes_max));
        let stall = inner.timers.write;
        let mut task = Self {
            inner,
            connection: Rc::clone(&connection),
            session,
            state: State::Negotiating(origin),
        };
        let mut stopping = task.inner.stopping.subscribe();
        let reason = tokio::select! {
            biased;
            reason = connection.closed() => reason,
            reason = connection.write_queued(stall) => reason,
            reason = task.read(&mut half, first) => reason,
            _ = stopping.wait_for(|stopping| *stopping) => CloseReason::Shutdown,
        };
        task.finish(reason, &mut half).await
    }

    async fn read(&mut self, half: &mut ReadHalf, first: Turn) -> CloseReason {
        if let Some(reason) = self.carry_out(first).await {
            return reason;
        }
        let mut buffer = BytesMut::new();
        let mut room = READ_BYTES_MIN;
        let inner = Rc::clone(&self.inner);
        let mut upload = None;
        loop {
            let lacking = self.session.bytes_lacking(&buffer);
            if upload.is_none()
                && lacking >= UPLOAD_BYTES_MIN
                && let Some(group) = self.session.group_asked(&buffer)
            {
                match timeout(inner.timers.read, inner.uploads.begin(group, lacking)).await {
                    Ok(begun) => upload = Some(begun),
                    Err(_) => return CloseReason::TooManyUploads,
                }
            }
            let wanted = reserve(&mut buffer, lacking, room);
            let count = match self.read_some(half, &mut buffer, wanted).await {
                Err(reason) => return reason,
                Ok(0) => return CloseReason::Ended,
                Ok(count) => count,
            };
            if count == wanted {
                room = (room * 2).min(READ_BYTES_MAX);
            }
            if self.is_answered_in_tls(&buffer) {
                return CloseReason::TlsOnly;
            }
            if let State::Negotiating(Origin::Accepted { proof, remote, slot, .. }) = &self.state {
                let proof = (proof, slot.terms.demands.peers);
                for event in evidence::of_offer(&inner, &mut self.session, &buffer, proof, *remote)
                {
                    if let Err(reason) = self.tell(event).await {
                        return reason;
                    }
                }
            }
            let turn = self.session.on_bytes(inner.now(), &mut buffer, |node| inner.known(node));
            if let Some(silence) = self.session.silence() {
                silence.report(count, &mut inner.inbound.borrow_mut());
            }
            if !turn.frames.is_empty() {
                upload = None;
            }
            if let Some(reason) = self.carry_out(turn).await {
                return reason;
            }
        }
    }

    async fn read_some(
        &mut self,
        half: &mut ReadHalf,
        buffer: &mut BytesMut,
        wanted: usize,
    ) -> Result<usize, CloseReason> {
        loop {
            let mut bounded = (&mut *buffer).limit(wanted);
            let read = half.read_buf(&mut bounded);
            let count = match self.session.deadline() {
                None => read.await?,
                Some(deadline) => match timeout_at(self.inner.origin + deadline, read).await {
                    Ok(count) => count?,
                    Err(_) => {
                        if let Some(silence) = self.session.silence() {
                            silence.excuse(*self.inner.inbound.borrow(), self.inner.timers.read);
                        }
                        let turn = self.session.on_timer(self.inner.now());
                        self.speak(turn.write);
                        match turn.close {
                            Some(reason) => return Err(reason),
                            None => continue,
                        }
                    }
                },
            };
            self.connection.count(|traffic| traffic.bytes_in += count as u64);
            return Ok(count);
        }
    }

    /// Sends a keepalive, unless queued bytes serve as one.
    fn speak(&self, write: Vec<u8>) {
        if !write.is_empty() && self.connection.queued_bytes() == 0 {
            // A connection that fails here ends by its reader.
            let _ = self.connection.send(write.into());
        }
    }

    /// Whether the peer that we dialled answers in TLS what we said in plain text.
    fn is_answered_in_tls(&self, buffer: &[u8]) -> bool {
        matches!(self.state, State::Negotiating(Origin::Dialled(_)))
            && buffer.first() == TLS_ALERT.first()
    }

    /// Whether the other end has proven what it says it is.
    fn check(&self, remote: &Remote) -> Result<(), CloseReason> {
        let State::Negotiating(Origin::Accepted { proof, slot, .. }) = &self.state else {
            return Ok(()); // the handshake has proven it to whoever dialled
        };
        let demands = slot.terms.demands;
        match remote {
            Remote::Client if slot.terms.is_for_status || slot.terms.is_http_only => {
                Err(CloseReason::Io(
                    "this address is for HTTP requests; native clients must use \
                     an address in --listen-client-urls"
                        .to_owned(),
                ))
            }
            Remote::Client => proof.suffices("clients", demands.clients),
            Remote::Node { peer, .. } => proof.may_be(*peer, demands.peers),
        }
    }

    /// Does what the session decided, in its order; waits where the node or the client's answers
    /// are behind.
    async fn carry_out(&mut self, turn: Turn) -> Option<CloseReason> {
        if let Some(Err(reason)) = turn.opened.as_ref().map(|remote| self.check(remote)) {
            // In place of what the session would say: it would welcome whoever it is.
            if matches!(reason, CloseReason::PlainText(_)) {
                let _ = self.connection.send(Bytes::from_static(&TLS_ALERT));
            }
            return Some(reason);
        }
        if !turn.write.is_empty() && self.connection.send(turn.write.into()).is_err() {
            return Some(CloseReason::Ended);
        }
        if let Some(remote) = turn.opened
            && let Err(reason) = self.open(remote).await
        {
            return Some(reason);
        }
        if let (Some((peer, watermark)), Some(detector)) =
            (turn.watermark, self.inner.detector.get())
        {
            detector.watermarks.lock().receive(peer, watermark);
        }
        if !turn.frames.is_empty()
            && let Err(reason) = self.deliver(turn.frames).await
        {
            return Some(reason);
        }
        turn.close
    }

    /// The other end is settled.
    async fn open(&mut self, remote: Remote) -> Result<(), CloseReason> {
        let State::Negotiating(origin) = std::mem::replace(&mut self.state, State::Over) else {
            return Ok(());
        };
        match (remote, origin) {
            (Remote::Client, Origin::Accepted { conn, slot, proof, remote }) => {
                let is_local =
                    remote.to_canonical().is_loopback() && slot.terms.trusts_local_callers();
                if let Some(user) = proof.client.clone() {
                    let _ = self.connection.client.set(user);
                }
                let slot = slot.promote(Class::Client).ok_or(CloseReason::TooManyConnections)?;
                if self.session.takes_pieces() {
                    self.connection.send_in_pieces(self.inner.local.get().node);
                }
                self.inner.clients.borrow_mut().insert(conn, Rc::clone(&self.connection));
                self.state = State::Client { proof, is_local, conn, _slot: slot };
                Ok(())
            }
            (Remote::Node { peer, identity, version, lane }, origin) => {
                if let Origin::Dialled(peer) = &origin {
                    self.await_roll_call(peer, lane).await?;
                }
                let (peer, via, slot) = self.attach(peer, lane, origin, version)?;
                peer.on_up(lane, via, identity);
                let event = PortEvent::PeerUp {
                    peer: peer.node,
                    lane,
                    via,
                    conn: self.connection.id,
                    identity,
                    version,
                };
                self.state =
                    State::Peer { peer, lane, via, version, announced: false, _slot: slot };
                self.tell(event).await?;
                if let State::Peer { announced, .. } = &mut self.state {
                    *announced = true;
                }
                Ok(())
            }
            (Remote::Client, Origin::Dialled(peer)) => {
                Err(CloseReason::UnknownPeer(peer.node.0.into()))
            }
        }
    }

    async fn await_roll_call(&mut self, peer: &Peer, lane: Lane) -> Result<(), CloseReason> {
        let inner = Rc::clone(&self.inner);
        if let Some(detector) = inner.detector_of(peer, lane) {
            self.keep_alive_during(detector.connect(&inner, peer.node)).await;
        }
        if peer.removed.get() { Err(CloseReason::Removed) } else { Ok(()) }
    }

    /// Puts the link where the port finds it.
    fn attach(
        &self,
        node: NodeId,
        lane: Lane,
        origin: Origin,
        version: Version,
    ) -> Result<(Rc<Peer>, Via, Option<ConnectionSlot>), CloseReason> {
        match origin {
            Origin::Dialled(peer) => {
                peer.on(lane).state.set(LinkState::Connected { version });
                peer.on(lane).dialled.replace(Some(Rc::clone(&self.connection)));
                self.inner.update_rejection();
                Ok((peer, Via::Dialled, None))
            }
            Origin::Accepted { conn, slot, .. } => {
                let unknown = || CloseReason::UnknownPeer(node.0.into());
                let peer = self.inner.peers.borrow().get(&node).cloned().ok_or_else(unknown)?;
                let older =
                    peer.on(lane).accepted.replace(Some((conn, Rc::clone(&self.connection))));
                if let Some((_, older)) = older {
                    older.close(CloseReason::Replaced);
                }
                // The peer has changed its `header`. Our link leads to the process before, and version 0 has no
                // keepalives by which its end would be noticed.
                let was_legacy = LinkState::Connected { version: Version::Legacy };
                if version == Version::Extended
                    && peer.on(lane).state.get() == was_legacy
                    && let Some(dialled) = &*peer.on(lane).dialled.borrow()
                {
                    dialled.close(CloseReason::Replaced);
                }
                Ok((peer, Via::Accepted(conn), slot.promote(Class::Peer)))
            }
        }
    }

    async fn deliver(&mut self, mut frames: Vec<Frame>) -> Result<(), CloseReason> {
        let count = frames.len();
        self.connection.count(|traffic| traffic.frames_in += count as u64);
        match &self.state {
            State::Peer { peer, lane, via, version, .. } => {
                let (peer, lane, via, conn, version) =
                    (peer.node, *lane, *via, self.connection.id, *version);
                self.tell(PortEvent::PeerFrames { peer, lane, via, conn, version, frames }).await
            }
            State::Client { conn, proof, is_local, .. } => {
                super::clients::answer(
                    &self.inner,
                    &self.connection,
                    (proof, *is_local),
                    &mut frames,
                )
                .await?;
                if frames.is_empty() {
                    return Ok(());
                }
                self.connection.requested(frames.len());
                let conn = *conn;
                self.tell(PortEvent::ClientFrames { conn, frames }).await?;
                self.connection.wait_for_answers(self.inner.limits.requests_per_client_max).await;
                Ok(())
            }
            State::Negotiating(_) | State::Over => Ok(()),
        }
    }

    /// Waits while the node's inbox is full: nothing more is read meanwhile, and TCP pushes back. A
    /// peer goes on hearing that we live.
    async fn tell(&mut self, event: PortEvent) -> Result<(), CloseReason> {
        let inner = Rc::clone(&self.inner);
        let sent = self.keep_alive_during(inner.events.of(&event).send(event)).await;
        sent.map_err(|_| CloseReason::Shutdown)
    }

    async fn keep_alive_during<T>(&mut self, wait: impl Future<Output = T>) -> T {
        let inner = Rc::clone(&self.inner);
        let mut wait = pin!(wait);
        loop {
            let outcome = match self.session.speak_at() {
                None => Ok(wait.as_mut().await),
                Some(moment) => timeout_at(inner.origin + moment, wait.as_mut()).await,
            };
            match outcome {
                Ok(output) => return output,
                Err(_) => {
                    let write = self.session.on_wait(inner.now());
                    self.speak(write);
                }
            }
        }
    }

    async fn finish(self, reason: CloseReason, half: &mut ReadHalf) -> CloseReason {
        let Self { inner, connection, state, session } = self;
        connection.close(reason.clone());
        if says_goodbye(&reason) {
            // Nobody is owed more than this: the other end may be gone. A shutdown's own deadline
            // cuts it off earlier.
            let goodbye = async {
                connection.drain(inner.timers.write).await?;
                connection.end_of_stream()?;
                discard(half).await
            };
            let _ = timeout(GOODBYE_MAX, goodbye).await;
        }
        let event = match state {
            State::Peer { peer, lane, via, version, announced, .. } => {
                peer.on_link_over(&connection);
                detach(peer.on(lane), via, &connection);
                announced.then(|| PortEvent::PeerDown {
                    peer: peer.node,
                    lane,
                    via,
                    conn: connection.id,
                    version,
                    reason: reason.clone(),
                })
            }
            State::Client { conn, .. } => {
                inner.clients.borrow_mut().remove(&conn);
                inner.note_client_traffic(&connection);
                Some(PortEvent::ClientGone { conn })
            }
            // After a change of address, a newer connection may have reported later watermarks than
            // this offer shows. If data is really lost, that connection is refused too.
            State::Negotiating(Origin::Dialled(peer)) if !peer.removed.get() => {
                evidence::of_refusal(peer.node, session.boot(), &reason)
            }
            State::Negotiating(_) | State::Over => None,
        };
        inner.count_closed(&reason);
        if let Some(event) = event {
            // A node that listens no more needs no news.
            let _ = inner.events.of(&event).send(event).await;
        }
        reason
    }
}

/// Makes room for the next read and returns how much to read at most. A frame that lacks much gets
/// at most as much again as has come: an announced size alone costs no memory.
fn reserve(buffer: &mut BytesMut, lacking: usize, room: usize) -> usize {
    let lacking = lacking.min(buffer.len());
    let spare = buffer.capacity() - buffer.len();
    if spare < lacking || spare < READ_BYTES_MIN / 2 {
        buffer.reserve(lacking.max(room));
    }
    (buffer.capacity() - buffer.len()).min(lacking.max(room))
}

/// Whether bytes that wait are worth a last effort: the words of a refusal, or answers when we
/// stop.
const fn says_goodbye(reason: &CloseReason) -> bool {
    matches!(reason, CloseReason::Refused(_) | CloseReason::PlainText(_) | CloseReason::Shutdown)
}

/// Reads on until the other end has seen our end of the stream: closing over unread bytes would
/// reset the connection, and the last words with it.
async fn discard(half: &mut ReadHalf) -> Result<(), CloseReason> {
    let mut nowhere = BytesMut::with_capacity(READ_BYTES_MIN);
    while half.read_buf(&mut (&mut nowhere).limit(READ_BYTES_MIN)).await? > 0 {
        nowhere.clear();
    }
    Ok(())
}

fn detach(links: &Links, via: Via, connection: &Rc<Connection>) {
    match via {
        Via::Dialled => {
            links.dialled.replace(None);
            links.state.set(LinkState::Waiting);
        }
        Via::Accepted(_) => {
            let mut accepted = links.accepted.borrow_mut();
            if accepted.as_ref().is_some_and(|(_, current)| current.id == connection.id) {
                *accepted = None;
            }
        }
    }
}

/// Options of a socket: small writes leave at once, and a peer whose machine vanished is noticed.
pub fn tune(socket: &dyn Socket) -> io::Result<()> {
    socket.tune()
}
