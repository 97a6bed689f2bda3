//! The connections of nodes: in production the port's tasks. Each end is a [`Session`] of
//! production; here is who dials, and what a node is reported.

use super::{
    bug::Bug,
    cluster::{Cluster, Event},
    disk::Loss,
    life::{conn_id, session_limits},
    network::{ConnNumber, Packet, Side},
    plan::{MILLI, Micros, SECOND},
};
use rand::RngExt;
use roadstead::{
    port::{
        CloseReason, Frame, PortEvent, of_refusal,
        session::{Remote, Session, Turn},
    },
    shard::Input,
    store::Met,
};
use roadstead_spec::{
    NodeId,
    trace::Linked,
    wire::{FEATURE_LANES, Lane, Version},
};

/// Longest wait before a peer is dialled again.
const REDIAL_MAX: Micros = 300 * MILLI;

/// The longest time until a machine notices that another one is gone that said nothing.
const NOTICE_MAX: Micros = 3 * SECOND;

impl Cluster {
    pub(super) fn dial(&mut self, id: NodeId, life: u64, peer: NodeId, lane: Lane) {
        if self.postponed(id, || Event::Dial { node: id, life, peer, lane }) {
            return;
        }
        let Some(machine) = self.reached(id, peer) else {
            return self.redial(id, life, peer, lane);
        };
        let (now, nonce) = (self.now, self.rng.random());
        let Some(current) = self.life(id, life) else { return };
        if current.dialled.contains_key(&(peer, lane))
            || (lane == Lane::Bulk && !current.takes_bulk.contains(&peer))
        {
            return;
        }
        if lane == Lane::Control {
            current.roll_call.dial(peer);
        }
        let local = current.local_for(peer);
        let (session, turn) = Session::dial(
            current.since_start(now),
            local.on(lane),
            session_limits(),
            peer,
            current.met(peer),
            nonce,
        );
        let conn = self.network.dial((id, life), machine, session);
        if let Some(current) = self.life(id, life) {
            current.dialled.insert((peer, lane), conn);
        }
        self.send(conn, Side::Acceptor, Packet::Open);
        self.carry_out_session(conn, Side::Dialer, turn);
        self.watch(conn, Side::Dialer);
    }

    fn redial(&mut self, id: NodeId, life: u64, peer: NodeId, lane: Lane) {
        let moment = self.now + self.rng.random_range(MILLI..=REDIAL_MAX);
        self.at(moment, Event::Dial { node: id, life, peer, lane });
    }

    /// Something has reached an end.
    pub(super) fn arrive(&mut self, conn: ConnNumber, to: Side) {
        let Some(end) = self.network.conns.get_mut(&conn).map(|conn| conn.end(to)) else { return };
        let (node, life) = (end.node, end.life);
        if self.postponed(node, || Event::Arrive { conn, to }) {
            return;
        }
        let Some(packet) = self.network.arrived(self.now, conn, to) else { return };
        let is_up = self.node(node).life.as_ref().is_some_and(|current| current.opening.is_empty());
        match packet {
            Packet::Open if is_up => self.accept(conn, node),
            // Nobody listens there, or not any more.
            Packet::Open => self.gone(conn, to),
            Packet::Bytes(_) | Packet::Close if self.life(node, life).is_none() => {
                self.gone(conn, to)
            }
            Packet::Bytes(mut bytes) => {
                self.spoiler.bytes(self.busy && self.events() % 500 == 499, &mut bytes);
                self.receive(conn, to, &bytes);
            }
            Packet::Close => self.closed_by_other(conn, to),
        }
    }

    /// An end does not exist any more; the other one hears of it when it sends something.
    fn gone(&mut self, conn: ConnNumber, side: Side) {
        let Some(end) = self.network.conns.get_mut(&conn).map(|conn| conn.end(side)) else {
            return;
        };
        if !end.closed {
            end.closed = true;
            self.send(conn, side.other(), Packet::Close);
        }
        self.network.forget_closed(conn);
    }

    fn accept(&mut self, conn: ConnNumber, id: NodeId) {
        let now = self.now;
        let Some(current) = self.node(id).life.as_ref() else { return };
        let (life, session) = (
            current.number,
            Session::accept(current.since_start(now), current.local, session_limits()),
        );
        if let Some(end) = self.network.conns.get_mut(&conn).map(|conn| conn.end(Side::Acceptor)) {
            end.life = life;
            end.session = Some(session);
        }
        self.watch(conn, Side::Acceptor);
    }

    fn receive(&mut self, conn: ConnNumber, side: Side, bytes: &[u8]) {
        let (now, nodes) = (self.now, self.plan.nodes);
        let Some(ends) = self.network.conns.get_mut(&conn) else { return };
        let peer = ends.end(side.other()).node;
        let end = ends.end(side);
        if end.closed {
            return;
        }
        end.buffer.extend_from_slice(bytes);
        end.bytes_read += bytes.len();
        let Some(current) = self.nodes[end.node.0 as usize - 1]
            .life
            .as_ref()
            .filter(|life| life.number == end.life)
        else {
            return;
        };
        let Some(session) = &mut end.session else { return };
        session.answer_as(current.local_for(peer));
        let turn = session
            .on_bytes(current.since_start(now), &mut end.buffer, |node| current.known(node, nodes));
        if let Some((peer, watermark)) = turn.watermark {
            current.storage.watermarks().lock().receive(peer, watermark);
        }
        self.carry_out_session(conn, side, turn);
        self.note_read(conn);
        self.watch(conn, side);
    }

    fn carry_out_session(&mut self, conn: ConnNumber, side: Side, turn: Turn) {
        let Turn { write, opened, frames, close, .. } = turn;
        self.send_bytes(conn, side, write);
        if let Some(remote) = opened {
            self.settled(conn, side, remote);
        }
        if !frames.is_empty() {
            self.frames(conn, side, frames);
        }
        if let Some(reason) = close {
            self.closes_for(conn, side, &reason);
            self.close(conn, side);
        }
    }

    /// A session ends. That matters if a peer that was dialled has refused this node's data folder.
    fn closes_for(&mut self, conn: ConnNumber, side: Side, reason: &CloseReason) {
        let Some(ends) = self.network.conns.get_mut(&conn).filter(|_| side == Side::Dialer) else {
            return;
        };
        let peer = self.plan.node_on(ends.end(Side::Acceptor).node);
        let end = ends.end(side);
        let (id, life) = (end.node, end.life);
        let event =
            end.session.as_ref().and_then(|session| of_refusal(peer, session.boot(), reason));
        let Some(PortEvent::Outdated { loss, boot: told, .. }) = event else { return };
        let Some(current) = self.life(id, life) else { return };
        let (boot, pbft) = (current.registry.boots().boot, current.registry.pbft_groups(peer));
        let fence = current.witnesses.refused(peer, loss, (told, boot), pbft);
        self.tell_of_loss(id, life, peer, fence);
    }

    /// It is settled who is at the other end.
    fn settled(&mut self, conn: ConnNumber, side: Side, remote: Remote) {
        let Some(ends) = self.network.conns.get_mut(&conn) else { return };
        let other_life = ends.end(side.other()).life;
        let end = ends.end(side);
        end.remote = Some(remote);
        let (id, life) = (end.node, end.life);
        let Remote::Node { peer, identity, version, lane } = remote else { return };
        if let Some(identity) = identity {
            let met = Met { store: identity.store.0, start: identity.start };
            if (side, lane) == (Side::Acceptor, Lane::Control) {
                self.accepts_offer((id, life), (peer, other_life));
            }
            self.meets(id, (peer, other_life), met);
            if !self.remember(id, life, peer, met) {
                return self.close(conn, side);
            }
            if let Some(current) = self.life(id, life) {
                current.inbox.push(Input::Introduced { peer, features: identity.features });
            }
        }
        if (side, lane) == (Side::Dialer, Lane::Control) {
            self.accepted_by(id, life, peer, identity.map_or(0, |it| it.features));
        }
        let untold = self.plan.bug == Some(Bug::UpUntold);
        let Some(current) = self.life(id, life) else { return };
        let (boot, dialled) = (identity.map(|identity| identity.start.boot), side == Side::Dialer);
        current.inbox.push(Input::Linked(Linked { peer, boot, dialled, version }));
        if lane == Lane::Control && side == Side::Dialer {
            if identity.is_some_and(|identity| identity.features & FEATURE_LANES != 0) {
                current.takes_bulk.insert(peer);
            } else {
                current.takes_bulk.remove(&peer);
            }
        }
        match side {
            Side::Acceptor => {
                let own = current.dialled.get(&(peer, lane)).copied();
                if let Some(older) = current.accepted.insert((peer, lane), conn) {
                    self.close(older, Side::Acceptor);
                }
                // The peer was upgraded: our link leads to the process before.
                if let Some(own) = own.filter(|_| version == Version::Extended)
                    && let Some(ends) = self.network.conns.get_mut(&own)
                    && let Some(Remote::Node { version: Version::Legacy, .. }) =
                        ends.end(Side::Dialer).remote
                {
                    self.close(own, Side::Dialer);
                }
                // It lives: do not sit out the rest of a long wait.
                self.at(self.now, Event::Dial { node: id, life, peer, lane });
            }
            Side::Dialer if lane == Lane::Bulk => {}
            Side::Dialer if untold => {}
            Side::Dialer if version == Version::Legacy => {
                current.inbox.push(Input::LegacyUp { peer, conn: conn_id(conn) })
            }
            Side::Dialer => {
                current.held_up.insert(peer);
                current.release_peers();
            }
        }
        if lane == Lane::Control && side == Side::Dialer {
            self.at(self.now, Event::Dial { node: id, life, peer, lane: Lane::Bulk });
        }
        self.wake(id, life);
    }

    /// Nothing of a peer counts before its folder and its start are durable. False if the peer is
    /// refused.
    fn remember(&mut self, id: NodeId, life: u64, peer: NodeId, met: Met) -> bool {
        let Some(current) = self.life(id, life) else { return false };
        match current.registry.plan_peer(peer, met) {
            Ok(None) => {}
            Ok(Some(change)) => {
                let ticket = current.submit_change(change);
                current.unsettled.insert(peer, ticket);
                current.use_stores();
                self.start_disk(id, life);
            }
            // Its other folder became known during the negotiation.
            Err(_) if self.plan.forgets(peer) => return false,
            Err(error) => self.violated(
                Some(id),
                format!("the port of node {id} let in whom it knows otherwise: {error}"),
            ),
        }
        true
    }

    /// A change of the registry is durable.
    pub(super) fn peer_settled(&mut self, id: NodeId, life: u64, ticket: u64) {
        let Some(current) = self.life(id, life) else { return };
        let Some(peer) =
            current.unsettled.iter().find(|(_, waited)| **waited == ticket).map(|(peer, _)| *peer)
        else {
            return;
        };
        current.unsettled.remove(&peer);
        current.release_peers();
    }

    fn frames(&mut self, conn: ConnNumber, side: Side, mut frames: Vec<Frame>) {
        let (twice, due) = (self.plan.bug == Some(Bug::FramesTwice), Bug::is_due(self.events()));
        self.spoiler.frames(due, &self.plan.groups, &mut frames);
        if frames.is_empty() {
            return;
        }
        let wrong_sender = (self.plan.bug == Some(Bug::WrongSender)).then(|| self.plan.members());
        let Some(end) = self.network.conns.get_mut(&conn).map(|conn| conn.end(side)) else {
            return;
        };
        let (id, life) = (end.node, end.life);
        let Some(Remote::Node { mut peer, version, .. }) = end.remote else { return };
        if let Some(members) = wrong_sender {
            peer = members.into_iter().find(|other| ![id, peer].contains(other)).unwrap_or(peer);
        }
        let is_closed = end.closed;
        let is_unsettled = self.life(id, life).is_some_and(|it| it.unsettled.contains_key(&peer));
        if is_closed || (version == Version::Extended && is_unsettled) {
            return;
        }
        self.hears(id, conn, side);
        self.overhear(id, peer, &frames);
        self.aim_at_frames(id, peer, &frames);
        let Some(current) = self.life(id, life) else { return };
        let conn = conn_id(conn);
        match (version, side) {
            (Version::Extended, _) => {
                if twice {
                    current.inbox.push(Input::PeerFrames { peer, frames: frames.clone() });
                }
                current.inbox.push(Input::PeerFrames { peer, frames });
            }
            (Version::Legacy, Side::Dialer) => {
                current.inbox.push(Input::LegacyAnswers { peer, conn, frames })
            }
            (Version::Legacy, Side::Acceptor) => {
                current.inbox.push(Input::LegacyRequests { peer, conn, frames })
            }
        }
        self.wake(id, life);
    }

    /// A session may have waited long enough.
    fn watch(&mut self, conn: ConnNumber, side: Side) {
        let Some(end) = self.network.conns.get_mut(&conn).map(|conn| conn.end(side)) else {
            return;
        };
        let Some(deadline) = end.session.as_ref().and_then(Session::deadline) else { return };
        let (id, life) = (end.node, end.life);
        if let Some(current) = self.life(id, life) {
            let moment = current.moment_of(deadline);
            self.at(moment, Event::Overdue { conn, side });
        }
    }

    pub(super) fn overdue(&mut self, conn: ConnNumber, side: Side) {
        let now = self.now;
        let Some(end) =
            self.network.conns.get_mut(&conn).map(|conn| conn.end(side)).filter(|end| !end.closed)
        else {
            return;
        };
        let Some(current) = self.nodes[end.node.0 as usize - 1]
            .life
            .as_ref()
            .filter(|life| life.number == end.life)
        else {
            return;
        };
        if let Some(session) = &mut end.session {
            let turn = session.on_timer(current.since_start(now));
            self.carry_out_session(conn, side, turn);
            self.watch(conn, side);
        }
    }

    /// A node closes a connection of its own.
    pub(super) fn close_here(&mut self, id: NodeId, life: u64, conn: ConnNumber) {
        for (number, side) in self.network.of(id, life) {
            if number == conn {
                self.close(number, side);
            }
        }
    }

    /// This end is closed, and the other one will hear of it.
    pub(super) fn close(&mut self, conn: ConnNumber, side: Side) {
        if self.network.conns.get_mut(&conn).is_some_and(|conn| !conn.end(side).closed) {
            self.detach(conn, side);
            self.send(conn, side.other(), Packet::Close);
            self.network.forget_closed(conn);
        }
    }

    fn closed_by_other(&mut self, conn: ConnNumber, side: Side) {
        if self.network.conns.get_mut(&conn).is_some_and(|conn| !conn.end(side).closed) {
            self.detach(conn, side);
        }
        self.network.forget_closed(conn);
    }

    /// Takes a connection away from its node and tells it.
    fn detach(&mut self, conn: ConnNumber, side: Side) {
        let Some(end) = self.network.conns.get_mut(&conn).map(|conn| conn.end(side)) else {
            return;
        };
        end.closed = true;
        let (id, life, remote, untold) =
            (end.node, end.life, end.remote, self.plan.bug == Some(Bug::DownUntold));
        let Some(current) = self.life(id, life) else { return };
        match (side, remote) {
            (Side::Dialer, remote) => {
                let Some((peer, lane)) = current
                    .dialled
                    .iter()
                    .find(|(_, number)| **number == conn)
                    .map(|(way, _)| *way)
                else {
                    return;
                };
                current.dialled.remove(&(peer, lane));
                if lane == Lane::Control {
                    current.held_up.remove(&peer);
                    current.roll_call.disconnect(peer);
                    current.storage.watermarks().lock().disconnect(peer);
                }
                match remote {
                    Some(_) if untold => {}
                    Some(_) if lane == Lane::Bulk => current.inbox.push(Input::BulkDown(peer)),
                    Some(Remote::Node { version: Version::Extended, .. }) => {
                        current.inbox.push(Input::PeerDown(peer))
                    }
                    Some(Remote::Node { version: Version::Legacy, .. }) => {
                        current.inbox.push(Input::LegacyDown { peer, conn: conn_id(conn) });
                    }
                    Some(Remote::Client) | None => {}
                }
                self.redial(id, life, peer, lane);
            }
            (Side::Acceptor, Some(Remote::Node { peer, lane, version, .. })) => {
                if current.accepted.get(&(peer, lane)) == Some(&conn) {
                    current.accepted.remove(&(peer, lane));
                }
                current.inbox.push(match version {
                    Version::Extended => Input::AnswersLost(peer),
                    Version::Legacy => Input::Gone(conn_id(conn)),
                });
            }
            (Side::Acceptor, _) => {}
        }
        self.wake(id, life);
    }

    /// A process is gone. Its system closes its connections; a machine without power says nothing,
    /// and the others notice late.
    pub(super) fn drop_connections(&mut self, id: NodeId, life: u64, loss: Loss) {
        for (conn, side) in self.network.of(id, life) {
            if let Some(end) = self.network.conns.get_mut(&conn).map(|conn| conn.end(side)) {
                end.closed = true;
            }
            let silent =
                if loss == Loss::Power { self.rng.random_range(0..=NOTICE_MAX) } else { 0 };
            for moment in self.network.send(self.now + silent, conn, side.other(), Packet::Close) {
                self.at(moment, Event::Arrive { conn, to: side.other() });
            }
        }
    }
}
