//! Compatibility with NuRaft: group 0 over connections with the legacy header (version 0).
//! `roadstead_spec::wire::legacy::translate` translates the messages; this module matches answers
//! to requests. Raft's driver calls it through [`crate::raft::legacy`].
//!
//! Two rules hold everything together. The k-th answer of a connection belongs to its k-th request:
//! so frames go to the very connection that they were made for, and one that cannot take them is
//! closed. And every request is answered or its connection is closed: so nobody's answer can be
//! taken for somebody else's, whatever is dropped within this node.

pub(crate) mod answer_order;
mod asking;

use crate::{io::Outputs, timers::Millis};
use answer_order::Answering;
use asking::Asking;
use roadstead_base::{close::CloseReason, frame::ConnId};
use roadstead_spec::{
    GroupId, NodeId, Term,
    raft::State,
    wire::legacy::translate::{Asked, Ends},
};
use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

/// All version 0 connections of a node, seen from group 0.
#[derive(Debug, Default)]
pub(crate) struct Links {
    /// Those that we dialled, by peer.
    asking: BTreeMap<NodeId, Asking>,
    /// Those that others dialled. Numbers of connections grow, so they are in the order of their
    /// age.
    answering: BTreeMap<ConnId, Answering>,
    /// Those of them that are being closed: a request that is on its way already gets no answer, or
    /// it would come in another one's place.
    closing: BTreeSet<ConnId>,
    /// Group 0 as it was last stepped; `None` while it does not run here.
    pub(crate) view: Option<View>,
    /// Group 0 is not in its first incarnation, which is the one that version 0 means. Then nothing
    /// travels by version 0: a peer that missed the new incarnation would count as a member of it.
    is_reincarnated: bool,
}

/// What version 0 tells of group 0 in answers that the core has no part in.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct View {
    /// The term that it is in.
    term: Term,
    /// Who leads it.
    pub(crate) leader: Option<NodeId>,
}

impl Links {
    /// Whether requests to `peer` travel by version 0: group 0 is all that it gets.
    pub(crate) fn speaks_legacy(&self, peer: NodeId) -> bool {
        self.asking.contains_key(&peer)
    }

    /// Whether messages of this group travel to `peer` by version 0.
    pub(crate) fn carries(&self, group: GroupId, peer: NodeId) -> bool {
        self.can_carry(group) && self.speaks_legacy(peer)
    }

    pub(crate) fn can_carry(&self, group: GroupId) -> bool {
        group == GroupId::DEFAULT && !self.is_reincarnated
    }

    /// A group opens on this node.
    pub(crate) fn opened(&mut self, group: GroupId, generation: u64) {
        if group == GroupId::DEFAULT {
            self.is_reincarnated = generation > 1;
        }
    }

    /// A group was stepped, or (`None`) does not run as a Raft group.
    pub(crate) fn follow(&mut self, group: GroupId, state: Option<&State>) {
        if group == GroupId::DEFAULT {
            self.view = state.map(|it| View { term: it.hard.term, leader: it.leader() });
        }
    }

    /// Whether there is no such connection at all, as in a cluster of nodes of this release.
    pub(crate) fn is_idle(&self) -> bool {
        self.asking.is_empty() && self.answering.is_empty()
    }

    /// A connection that we dialled is up. A ping tells the peer who we are, as only a frame can.
    pub(crate) fn up(&mut self, now: Millis, node: NodeId, peer: NodeId, conn: ConnId) {
        let mut asking = Asking::new(conn);
        asking.ask(now, |out| Asked::encode_ping(Ends::nodes(node, peer), out));
        self.asking.insert(peer, asking);
    }

    /// The connection to `peer` is gone, unless a newer one took its place. Returns whether it was
    /// ours.
    pub(crate) fn down(&mut self, peer: NodeId, conn: ConnId) -> bool {
        let current = self.asking.get(&peer).is_some_and(|asking| asking.conn == conn);
        if current {
            self.asking.remove(&peer);
        }
        current
    }

    /// A connection of a peer or a client is gone: its answers have nowhere to go.
    pub(crate) fn gone(&mut self, conn: ConnId) {
        self.answering.remove(&conn);
        self.closing.remove(&conn);
    }

    pub(crate) fn is_closing(&self, conn: ConnId) -> bool {
        self.closing.contains(&conn)
    }

    /// Closes a connection that somebody else dialled.
    pub(crate) fn close(&mut self, out: &mut Outputs, conn: ConnId, reason: CloseReason) {
        if self.answering.remove(&conn).is_some() {
            self.closing.insert(conn);
            out.closes.push((conn, reason));
        }
    }

    /// An answer to `peer` was dropped: the connections whose answers it would shift are closed.
    pub(crate) fn dropped(&mut self, out: &mut Outputs, group: GroupId, peer: NodeId) {
        if group == GroupId::DEFAULT {
            self.close_waiting(out, Some(peer), CloseReason::LegacyDropped);
        }
    }

    /// Closes the connections, of one peer or of all, that wait for an answer of the core.
    fn close_waiting(&mut self, out: &mut Outputs, of: Option<NodeId>, reason: CloseReason) {
        let waits = |it: &Answering| it.waits_for_core() && (of.is_none() || it.peer == of);
        let waiting = self.answering.iter().filter(|(_, answering)| waits(answering));
        for conn in Vec::from_iter(waiting.map(|(conn, _)| *conn)) {
            self.close(out, conn, reason.clone());
        }
    }

    /// Writes every answer whose turn has come, and every request.
    pub(crate) fn flush(&mut self, node: NodeId, out: &mut Outputs) {
        if self.is_idle() {
            return;
        }
        if self.view.is_none() {
            // Group 0 has stopped here, or never ran.
            self.close_waiting(out, None, CloseReason::NoGroupZero);
        }
        let term = self.view.map_or(Term(0), |view| view.term);
        for (conn, answering) in &mut self.answering {
            answering.flush(*conn, node, term, out);
        }
        for (peer, asking) in &mut self.asking {
            asking.flush(*peer, out);
        }
    }

    /// Gives up connections on which the core's requests got no answer for longer than `timeout`;
    /// returns their peers.
    pub(crate) fn overdue(&mut self, now: Millis, timeout: u64, out: &mut Outputs) -> Vec<NodeId> {
        let overdue = self.asking.iter().filter(|(_, asking)| asking.is_overdue(now, timeout));
        let peers: Vec<NodeId> = overdue.map(|(peer, _)| *peer).collect();
        for peer in &peers {
            self.give_up(out, *peer, CloseReason::LegacySilent(Duration::from_millis(timeout)));
        }
        peers
    }

    /// Closes the connection to `peer`.
    pub(crate) fn give_up(&mut self, out: &mut Outputs, peer: NodeId, reason: CloseReason) {
        if let Some(asking) = self.asking.remove(&peer) {
            out.closes.push((asking.conn, reason));
        }
    }

    /// The connection that we dialled to `peer`.
    pub(crate) fn asking(&mut self, peer: NodeId) -> Option<&mut Asking> {
        self.asking.get_mut(&peer)
    }

    /// Whether somebody else has dialled a connection.
    pub(crate) fn is_asked(&self) -> bool {
        !self.answering.is_empty()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_connection_that_is_silent_for_too_long_is_closed() {
        let (mut links, mut out) = (Links::default(), crate::tests::parts::context().out);
        links.up(Millis(0), NodeId(1), NodeId(2), ConnId(20));
        links.up(Millis(1), NodeId(1), NodeId(3), ConnId(30));
        assert_eq!(links.overdue(Millis(501), 500, &mut out), [NodeId(2)]);
        assert!(matches!(out.closes[..], [(ConnId(20), CloseReason::LegacySilent(_))]));
        assert_eq!([2, 3].map(|it| links.speaks_legacy(NodeId(it))), [false, true]);
    }
}
