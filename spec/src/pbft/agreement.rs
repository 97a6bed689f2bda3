//! Agreement within a view. Paper §4.2.
//!
//! ```text
//! PRE-PREPARE ─▶ log, disk ─▶ PREPARE ─▶ a quorum: certificate
//!             ─▶ lock, disk ─▶ COMMIT  ─▶ a quorum: committed
//! ```
//!
//! A certificate also decides what the log of this view *is*. Whoever missed the proposal, or was
//! shown another one by a primary that lies, fetches what is certified and goes on from there. On
//! the primary's word alone nothing is ever replaced: a member would sign for two logs, and both
//! might be certified.

use super::{
    effect::{Append, Effect, Invariant},
    log::Log,
    message::Message,
    position::{Certificate, Position, View},
    rules::Rules,
    state::{Hard, Phase},
    step::Step,
    votes::{Stage, Vote},
};
use crate::{Index, NodeId, raft::Gate};
use alloc::vec::Vec;

impl<R: Rules> Step<'_, R> {
    /// Proposes a batch, and takes it as everybody else will.
    pub(super) fn propose(&mut self, end: Position) {
        let (view, prev) = (self.state.hard.view, self.state.log.last());
        if !R::may_propose(self.params, self.state) || end.index <= prev.index {
            let primary = R::primary(self.params, view);
            self.out.push(Effect::Refuse { primary });
            return;
        }
        // A proposal binds nobody, so it needs no disk.
        self.broadcast(Message::PrePrepare { view, prev, end }, Gate::Now);
        self.extend(prev.index, end);
    }

    pub(super) fn on_pre_prepare(
        &mut self,
        from: NodeId,
        view: View,
        prev: Position,
        end: Position,
    ) {
        if R::accepts(self.params, self.state, from, view, prev, end) {
            self.extend(prev.index, end);
        }
    }

    /// The log is what it was through `fork`, and goes on through `end`: writes that, and signs for
    /// it.
    fn extend(&mut self, fork: Index, end: Position) {
        let log = &mut self.state.log;
        if fork < log.committed().index {
            // This member learned what a later view committed: its own is over.
            return self.leave_for(self.state.hard.view.next());
        }
        let truncate_from = (fork < log.last().index).then_some(fork.next());
        log.cut(fork);
        self.learn(end);
        self.persist_log(truncate_from, Append { after: fork, end });
        let prepare = Message::Prepare { view: self.state.hard.view, at: end };
        self.broadcast(prepare, R::prepare_gate());
        self.decide(end);
    }

    pub(super) fn learn(&mut self, end: Position) {
        let max = self.ends_max();
        self.state.log.learn(end, max);
    }

    /// Votes count from when the view is known, also before it was entered and before the batch is
    /// there.
    pub(super) fn on_vote(&mut self, by: NodeId, view: View, stage: Stage, at: Position) {
        let Hard { view: own, lock, .. } = self.state.hard;
        let is_locked = stage == Stage::Prepare && lock >= Certificate { view: own, at };
        let is_over = is_locked || at.index <= self.state.log.committed().index;
        if R::counts_vote(own, view) && !is_over {
            let max = 2 * self.ends_max();
            self.state.votes.insert(Vote { by, stage, at }, max);
            self.decide(at);
        }
    }

    /// Does what the votes for an end allow: locks it, commits it, or fetches it.
    fn decide(&mut self, at: Position) {
        let Phase::Active { .. } = self.state.phase else { return };
        let certificate = Certificate { view: self.state.hard.view, at };
        let locks = certificate > self.state.hard.lock && self.is_backed(Stage::Prepare, at);
        let commits =
            at.index > self.state.log.committed().index && self.is_backed(Stage::Commit, at);
        if (locks || commits) && !self.state.log.holds(at) {
            self.out.push(Effect::Fetch { wanted: at });
            return;
        }
        if locks {
            self.lock(certificate);
        }
        if commits {
            self.commit(at);
        }
    }

    /// Whether a quorum voted for this end.
    fn is_backed(&self, stage: Stage, at: Position) -> bool {
        let (members, log) = (self.params.members(), &self.state.log);
        let votes = || self.state.votes.iter().filter(|vote| vote.stage == stage);
        let supports =
            |member| votes().any(|vote| vote.by == member && R::supports(log, stage, vote.at, at));
        members.iter().filter(|member| supports(*member)).count() >= R::quorum(members.len())
    }

    fn lock(&mut self, certificate: Certificate) {
        let Certificate { view, at } = certificate;
        let lock = R::lock_after(self.state.hard.lock, certificate);
        self.persist_hard(Hard { lock, ..self.state.hard }, None);
        self.state.votes.forget(Stage::Prepare, at.index);
        self.broadcast(Message::Commit { view, at }, R::commit_gate());
    }

    /// What a quorum signed for is there.
    pub(super) fn fetched(&mut self, end: Position, fork: Index) {
        if let Phase::Entering { changes } = &self.state.phase {
            if R::begins(changes).at == end {
                let changes = changes.clone();
                self.begin(&changes, fork);
            }
            return;
        }
        let is_wanted = self.is_backed(Stage::Prepare, end) || self.is_backed(Stage::Commit, end);
        if !self.state.hard.entered || !is_wanted || self.state.log.holds(end) {
            return;
        }
        if fork < end.index {
            self.extend(fork, end);
        } else {
            // It was in the log all the time, within entries that came as one piece.
            self.learn(end);
            self.decide(end);
        }
    }

    /// Others have committed this. Nothing is signed for it, so it may be learned in any phase, and
    /// whatever view committed it.
    pub(super) fn learned(&mut self, end: Position, made: View, fork: Index) {
        let (committed, last) = (self.state.log.committed().index, self.state.log.last().index);
        if end.index <= committed {
            return;
        }
        if fork < committed {
            return self.halt(Invariant::CommittedEntryChanged);
        }
        if fork < end.index {
            self.give_up_locked(fork);
            let log = &mut self.state.log;
            let truncate_from = (fork < last).then_some(fork.next());
            log.cut(fork);
            self.persist_log(truncate_from, Append { after: fork, end });
        }
        self.commit(end);
        self.enter_late(made);
    }

    /// The log behind `fork` goes. If something of it is locked in this view, only a later one can
    /// have committed something else: this member leaves its own.
    fn give_up_locked(&mut self, fork: Index) {
        let Hard { view, lock, .. } = self.state.hard;
        if lock.view == view && fork < lock.at.index {
            self.leave_for(view.next());
        }
    }

    /// Others have committed this, and here is what it led to.
    pub(super) fn restored(&mut self, at: Position, made: View) {
        if at.index > self.state.log.committed().index {
            self.give_up_locked(at.index);
            self.state.log = Log::new(at, Vec::new());
            self.state.votes.forget(Stage::Prepare, at.index);
            self.state.votes.forget(Stage::Commit, at.index);
            self.out.push(Effect::Restore { at });
            self.enter_late(made);
        }
    }

    /// More is committed, in a log whose last entry this view made. A view that this member was
    /// about to enter may have gone on without it.
    fn enter_late(&mut self, made: View) {
        self.state.learned = made;
        if let Phase::Entering { changes } = &self.state.phase {
            let changes = changes.clone();
            self.enter(self.state.hard.view, changes);
        }
    }

    fn commit(&mut self, at: Position) {
        self.state.log.commit(at);
        self.state.votes.forget(Stage::Prepare, at.index);
        self.state.votes.forget(Stage::Commit, at.index);
        self.out.push(Effect::Apply { through: at.index });
    }

    /// Looks at all votes that came before the view was entered.
    pub(super) fn decide_all(&mut self) {
        let ends: Vec<Position> = self.state.votes.iter().map(|vote| vote.at).collect();
        ends.into_iter().for_each(|end| self.decide(end));
    }
}
