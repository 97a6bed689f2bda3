//! Recovery of a member that lost data, while other members are down or have lost data too.
//!
//! A silent member may hold a vote that this one has forgotten, in a term that nobody else knows.
//! No quorum can bound that term. So the member does not try to learn its votes: it waits until
//! they can no longer elect anybody.
//!
//! 1. It asks the leader for a read index. The response proves that a quorum was still in the
//!    leader's term `T` after the loss, so no later term had a leader before the loss.
//! 2. It moves to term `T + 1` and asks again. That ends term `T`, and the others elect a leader.
//! 3. It gets a read index in a term `U > T`, which proves that an entry of `U` is committed. It
//!    resumes in `U` with its vote spent, and votes only for logs that reach that index.
//!
//! *Votes.* It never votes in a term up to `U` again. A campaign for a later term that began before
//! the loss has a log that ends in term `T` at most. Every quorum has a member that committed the
//! entry of `U` and refuses that log, so the forgotten vote elects nobody.
//!
//! *Entries.* The member has been silent since the loss, as if it had crashed. So the leader of `U`
//! has all that its forgotten acknowledgements can commit, at or before the read index.
//!
//! *Acknowledgements.* That leader was elected after the loss, and has counted none of them.
//!
//! The member counts no quorum itself, so it need not know the configuration, and any number of
//! members can recover at once. Leaders serve these requests as they serve any read.

use super::{
    effect::Gate,
    message::{Message, ReadId},
    rules::Rules,
    state::Role,
    step::Step,
};
use crate::{EntryId, Index, NodeId, Term};

impl ReadId {
    /// The id under which a recovering member asks for read indices. No client's read has it.
    pub const fn of_recovery(node: NodeId, nonce: u64) -> Self {
        Self { node, boot: nonce, number: u64::MAX }
    }

    /// Whether [`Self::of_recovery`] made it.
    pub const fn is_of_recovery(self) -> bool {
        self.number == u64::MAX
    }
}

impl Message {
    /// Whether only a recovering member sends this.
    pub const fn is_recovery_request(&self) -> bool {
        match self {
            Self::Recovery { .. } => true,
            Self::ReadIndex { id, .. } => id.is_of_recovery(),
            _ => false,
        }
    }
}

impl<R: Rules> Step<'_, R> {
    /// A recovering member hears a leader. It asks once per term and election timeout, since each
    /// request causes further heartbeats.
    pub(super) fn ask_leader(&mut self, from: NodeId, message: &Message) {
        if let (Role::Recovering(recovering), Message::AppendEntries { term, .. }) =
            (&mut self.state.role, message)
            && R::asks_leader(recovering, *term)
        {
            recovering.asks_from = Some(term.next());
            let id = ReadId::of_recovery(self.state.id, recovering.nonce);
            self.send(from, Message::ReadIndex { term: self.state.hard.term, id }, Gate::Now);
        }
    }

    /// The response to that request. It has an index if a quorum confirmed the leader of `term`.
    pub(super) fn on_confirmation(
        &mut self,
        from: NodeId,
        term: Term,
        id: ReadId,
        index: Option<Index>,
    ) {
        let Role::Recovering(recovering) = &mut self.state.role else { return };
        let is_current = id == ReadId::of_recovery(self.state.id, recovering.nonce);
        let Some(index) = index.filter(|_| is_current) else { return };
        if R::is_elected_after_loss(recovering, term) {
            self.resume(R::hard_after_rejoin(self.state, EntryId { term, index }));
        } else if recovering.confirmed.is_none() {
            recovering.confirmed = Some(term);
            self.set_hard(R::hard_after(self.state.hard, R::term_after_confirmation(term)));
            self.send(from, Message::ReadIndex { term: self.state.hard.term, id }, Gate::Now);
        }
    }
}
