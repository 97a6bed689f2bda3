//! Coming back with less than was acknowledged: a folder that was replaced by an older copy of
//! itself, or a lost disk.
//!
//! Such a member has forgotten votes, entries, or both, and knows it. It takes part in nothing until
//! one of two exchanges has completed. `rejoin.rs` needs a quorum with a leader. The one here
//! needs no leader: it asks *every* other member for its term and its last entry.
//!
//! ```text
//!   Recover ──▶ Recovering ── all others answered ──▶ Follower, in a term in which it has no
//!              deaf and mute                          vote left to give twice;
//!                                                     no vote for a log behind `held`, no
//!                                                     campaign before its own log reaches it
//! ```
//!
//! Why that is enough. *Votes:* whoever got its vote had made that term durable before it asked,
//! and is among those who answer: no answer is below a term in which a vote was forgotten.
//! *Entries:* what was committed with its lost copy lies on at least one other voter, and the
//! newest of the others' last entries is at least as new; a log that reaches it passes the election
//! restriction (paper §5.4.1) against each of those copies. *Acknowledgements:* in the new term no
//! leader counts what it acknowledged before.
//!
//! A quorum of the others is not enough: the one who got the forgotten vote may be the one who was
//! not asked. The question and its nonce are those of Viewstamped Replication (Liskov and Cowling,
//! "Viewstamped Replication Revisited", 2012, §4.3).
//!
//! It may have forgotten changes of the members, too. So each answer names the members that the
//! answerer knows ([`Roster`]), and those of the latest committed configuration must all answer.
//! That trail ends at a configuration in which it was the only voter, because the next change needed
//! nobody else. Whoever holds such a configuration does not answer, and the member does not resume
//! with one of its own. It then waits for a member that knows of later voters, or for an operator.

use super::{
    effect::{Effect, Gate, HardState},
    message::Message,
    params::{NodeSet, Params},
    rules::Rules,
    state::{Recovering, Role, State},
    step::Step,
};
use crate::{EntryId, Index, NodeId, Term};
use alloc::boxed::Box;
use serde::{Deserialize, Serialize};

/// Who can still be elected or count for a quorum, as far as somebody knows.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Roster {
    /// Index of a configuration that is committed; 0: the founders.
    pub since: Index,
    /// Its members, and those of configurations that were appended right behind it.
    pub members: NodeSet,
}

impl Roster {
    /// What a member knows; `None` if its log has no change. All configurations but the newest are
    /// committed (I-C2).
    pub fn of(params: &Params, state: &State) -> Option<Self> {
        let (newest_at, newest) = state.log.configs().newest()?;
        let committed = state.log.configs().at(state.commit.max(newest_at.prev()));
        let (since, committed) = committed.unwrap_or((Index(0), params.founders()));
        Some(Self { since, members: committed.members().chain(newest.members()).collect() })
    }

    /// Adds what another member knows.
    pub fn merge(known: &mut Option<Self>, other: &Self) {
        match known {
            Some(known) if known.since > other.since => {}
            Some(known) if known.since == other.since => {
                known.members = known.members.iter().chain(other.members.iter()).collect();
            }
            _ => *known = Some(other.clone()),
        }
    }
}

impl Recovering {
    /// Who must still answer member `id`.
    pub fn silent(&self, params: &Params, id: NodeId) -> NodeSet {
        let is_silent = |member: &NodeId| *member != id && !self.answered.contains(*member);
        match &self.roster {
            Some(roster) => roster.members.iter().filter(is_silent).collect(),
            None => params.founders().members().filter(is_silent).collect(),
        }
    }
}

impl<R: Rules> Step<'_, R> {
    /// The disk holds less than this member acknowledged, or may do so.
    pub(super) fn recover(&mut self, nonce: u64) {
        self.become_follower(self.state.hard.term);
        self.set_hard(self.state.hard.forgotten());
        let roster = Roster::of(self.params, self.state);
        self.state.role =
            Role::Recovering(Box::new(Recovering { nonce, roster, ..Recovering::default() }));
        self.persist_term();
        self.ask();
    }

    /// Asks everybody while somebody is silent, again at each election timeout: those who have
    /// answered may have removed the silent one since.
    pub(super) fn ask(&mut self) {
        let Role::Recovering(recovering) = &self.state.role else { return };
        self.out.push(Effect::ResetElectionTimer);
        let message = Message::Recovery { nonce: recovering.nonce };
        let silent = recovering.silent(self.params, self.state.id);
        for to in silent.iter().chain(recovering.answered.iter()) {
            self.out.push(Effect::Send { to, message: message.clone(), gate: Gate::AfterPersist });
        }
    }

    /// All members that this one remembers may be gone. Whoever leads or campaigns knows the
    /// others.
    pub(super) fn ask_newcomer(&mut self, from: NodeId, message: &Message) {
        if let (
            Role::Recovering(recovering),
            Message::AppendEntries { .. } | Message::PreVote { .. },
        ) = (&self.state.role, message)
            && recovering.nonce != 0
            && !recovering.answered.contains(from)
            && !recovering.silent(self.params, self.state.id).contains(from)
        {
            self.send(from, Message::Recovery { nonce: recovering.nonce }, Gate::AfterPersist);
        }
    }

    /// Another member asks how far it may have been. What this one says must outlive a crash: the
    /// asker counts on it. One that lacks entries that it held may lack configurations, and says
    /// nothing.
    pub(super) fn on_recovery(&mut self, from: NodeId, nonce: u64) {
        if !R::may_campaign(self.state.hard, &self.state.log)
            || R::decides_alone(self.config(), from)
        {
            return;
        }
        self.persist_term();
        let last = R::newest_held(self.state.hard, &self.state.log);
        self.send(
            from,
            Message::RecoveryResponse {
                nonce,
                term: self.state.hard.term,
                last,
                roster: Roster::of(self.params, self.state),
            },
            Gate::AfterPersist,
        );
    }

    pub(super) fn on_recovery_response(
        &mut self,
        from: NodeId,
        nonce: u64,
        term: Term,
        last: EntryId,
        roster: Option<&Roster>,
    ) {
        let Role::Recovering(recovering) = &mut self.state.role else { return };
        if nonce == recovering.nonce {
            recovering.answered.insert(from);
            recovering.term = recovering.term.max(term);
            recovering.last = recovering.last.max(last);
            roster.into_iter().for_each(|roster| Roster::merge(&mut recovering.roster, roster));
            self.finish_recovery();
        }
    }

    fn finish_recovery(&mut self) {
        let Role::Recovering(recovering) = &self.state.role else { return };
        let is_newest = self.state.log.last_id() >= recovering.last;
        if !R::has_recovered(self.params, self.state.id, recovering)
            || (is_newest && R::decides_alone(self.config(), self.state.id))
        {
            return;
        }
        self.resume(R::hard_after_recovery(self.state, recovering));
    }

    /// Ends the recovery.
    pub(super) fn resume(&mut self, hard: HardState) {
        self.set_hard(hard);
        self.state.role = Role::Follower { leader: None, heard: false };
        self.out.push(Effect::ResetElectionTimer);
        self.persist_term();
    }

    pub(super) fn set_hard(&mut self, hard: HardState) {
        self.hard_changed |= hard != self.state.hard;
        self.state.hard = hard;
    }
}
