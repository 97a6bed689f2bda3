//! Passing the leadership on without an election timeout. Dissertation §3.10.
//!
//! ```text
//!   Transfer ──▶ the leader has an heir, and appends nothing more
//!                   │ the heir holds the whole log
//!                   ▼
//!                TimeoutNow ──▶ the heir campaigns at once, without a pre-vote
//!                   │ an election timeout without a new leader, or a connection that broke
//!                   ▼
//!                no heir: the leader goes on as before
//! ```
//!
//! The heir is part of the leadership, and ends with it: whoever is elected again has none.
//!
//! Nothing rests on who asks or when. What an heir does is what any member may do at any moment: to
//! campaign. So a transfer can fail, be repeated or come late, and costs at most an election.

use super::{
    effect::{Effect, Gate},
    message::Message,
    rules::Rules,
    state::{Progress, Role, State},
    step::Step,
};
use crate::{EntryId, NodeId, Term};

impl<R: Rules> Step<'_, R> {
    /// Another member is to lead. Whether the transfer has begun is told by
    /// [`super::Leader::heir`].
    pub(super) fn transfer(&mut self, to: NodeId) {
        if !R::may_transfer(self.state, to) || !self.config().is_voter(to) {
            return;
        }
        if let Role::Leader(leader) = &mut self.state.role {
            leader.heir = Some(to);
            // The heir gets a whole election timeout.
            self.out.push(Effect::ResetElectionTimer);
            self.tell_heir(to);
        }
    }

    /// Tells a member to campaign if it is the heir and has all that it needs to win. Said again
    /// with each of its answers, since messages get lost.
    pub(super) fn tell_heir(&mut self, to: NodeId) {
        let State { hard, log, role: Role::Leader(leader), .. } = &*self.state else { return };
        let heir = leader.peers.get(to).filter(|_| leader.heir == Some(to));
        if heir.is_some_and(|heir| R::is_ready(heir, log)) {
            let message = Message::TimeoutNow { term: hard.term, last: log.last_id() };
            self.send(to, message, Gate::Now);
        }
    }

    /// The leader asks this member to take over.
    pub(super) fn on_timeout_now(&mut self, from: NodeId, term: Term, last: EntryId) {
        if R::takes_over(self.state, from, term, last) && self.config().is_voter(self.state.id) {
            self.campaign();
        }
    }
}

/// Whether this member leads, can name `to` as its heir, and has not named one yet. Before its
/// opening entry is committed a leader has not shown that it can commit anything.
pub(super) fn may_transfer(state: &State, to: NodeId) -> bool {
    state.as_leader().is_some_and(|leader| {
        leader.heir.is_none() && state.commit >= leader.opened_at && leader.peers.get(to).is_some()
    })
}

/// Whether a peer holds the whole log, durably.
pub(super) fn is_ready(progress: &Progress, last: EntryId) -> bool {
    progress.matched == last.index
}

/// Whether the sender leads this member's term, which is not the last one there can be, and this
/// member's log ends as the sender's did.
pub(super) fn takes_over(state: &State, from: NodeId, term: Term, last: EntryId) -> bool {
    let follows =
        matches!(state.role, Role::Follower { leader: Some(leader), .. } if leader == from);
    follows && term == state.hard.term && term.next() > term && last == state.log.last_id()
}
