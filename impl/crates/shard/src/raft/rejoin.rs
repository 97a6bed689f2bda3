//! Shortens the election that a member forces when it recovers from the loss of its data.
//!
//! Its next message has a higher term. A leader that stepped down for it would leave the group
//! without a leader for an election timeout. So the leader drops the message, as a network may, and
//! transfers its leadership, which also ends its term. If that fails, the next message gets through.

use super::{Replica, leadership};
use crate::context::Context;
use roadstead_spec::{NodeId, Term, priority::successor, raft::Message};
use std::collections::BTreeSet;

/// What a leader knows of recovering members, in one term.
#[derive(Debug, Default)]
pub(super) struct Rejoining {
    term: Term,
    members: BTreeSet<NodeId>,
    has_transferred: bool,
}

impl Replica {
    /// Whether a transfer takes the place of this message.
    pub(super) fn transfers_for(
        &mut self,
        ctx: &mut Context,
        from: NodeId,
        message: &Message,
    ) -> bool {
        let (core, it, own) = (&self.core, &mut self.rejoining, self.core.state.hard.term);
        if !core.leads() {
            return false;
        }
        if it.term != own {
            *it = Rejoining { term: own, ..Rejoining::default() };
        }
        if message.is_recovery_request() {
            it.members.insert(from);
        }
        let (Message::ReadIndex { term, .. } | Message::AppendEntriesResponse { term, .. }) =
            message
        else {
            return false;
        };
        if *term != own.next() || !it.members.contains(&from) {
            return false;
        }
        if !std::mem::replace(&mut it.has_transferred, true) {
            let intact =
                leadership::candidates(ctx, core).filter(|to| !it.members.contains(&to.node));
            let transfer = successor(intact).map(|to| leadership::transfer(core, to));
            self.step(ctx, transfer);
        }
        self.core.state.as_leader().is_some_and(|leader| leader.heir.is_some())
    }
}
