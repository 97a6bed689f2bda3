//! How a view ends, and where the next one begins. Paper §4.4 and §4.5.2.
//!
//! Who is not served complains, and goes on taking part. Only when one that does not lie must be
//! among those that complain, a member leaves the view: from then on its signature is missing
//! there. A new view begins with the highest lock of a quorum. Whatever was committed is in it: a
//! quorum holds locks at or behind that, and any two quorums share a member that does not lie.

use super::{
    effect::{Append, Effect},
    message::{Change, Message},
    position::{Certificate, View},
    rules::Rules,
    state::{Hard, Phase},
    step::Step,
};
use crate::{
    Index, NodeId,
    raft::{Gate, NodeSet},
};
use alloc::vec::Vec;

impl<R: Rules> Step<'_, R> {
    /// Complains, to itself as well.
    pub(super) fn impatient(&mut self) {
        self.broadcast(Message::Complaint { view: self.state.hard.view }, Gate::Now);
    }

    pub(super) fn on_complaint(&mut self, from: NodeId, view: View) {
        if view != self.state.hard.view {
            return;
        }
        self.state.complaints.insert(from);
        if R::leaves(self.params, view, &self.state.complaints) {
            self.leave_for(view.next());
        }
    }

    /// Takes part in no view before this one any more, and says so.
    pub(super) fn leave_for(&mut self, view: View) {
        self.state.phase = Phase::Changing;
        self.turn_to(view);
        self.persist_hard(Hard { view, entered: false, ..self.state.hard }, None);
        let lock = R::reports(self.state);
        self.broadcast(Message::ViewChange { view, lock }, R::view_change_gate());
    }

    /// Forgets what belongs to other views.
    fn turn_to(&mut self, view: View) {
        if view != self.state.hard.view {
            self.state.votes.clear();
            self.state.complaints = NodeSet::new();
            self.state.changes.retain(|(of, _)| *of >= view);
        }
    }

    pub(super) fn on_view_change(&mut self, by: NodeId, view: View, lock: Certificate) {
        let own = self.state.hard.view;
        let is_over = view < own || (view == own && self.state.phase != Phase::Changing);
        let known = self.state.changes.iter().position(|(_, change)| change.by == by);
        let is_old = known.is_some_and(|at| self.state.changes[at].0 > view);
        if is_over || is_old || lock.view >= view {
            return;
        }
        if let Some(at) = known {
            self.state.changes.swap_remove(at);
        }
        self.state.changes.push((view, Change { by, lock }));
        if view > own && by == R::primary(self.params, own) {
            // It has given up its own view, and its complaint may be lost.
            self.on_complaint(by, own);
        }
        if let Some(view) = R::joins(self.params, self.state.hard.view, &self.state.changes) {
            self.leave_for(view);
        }
        self.show_beginning();
    }

    /// The primary of the next view knows where it begins as soon as a quorum has left the others.
    fn show_beginning(&mut self) {
        let view = self.state.hard.view;
        if self.state.phase != Phase::Changing || R::primary(self.params, view) != self.state.id {
            return;
        }
        let of_view = self.state.changes.iter().filter(|(of, _)| *of == view);
        let changes: Vec<Change> = of_view.map(|(_, change)| *change).collect();
        if R::is_new_view(self.params, view, &changes) {
            self.enter(view, changes);
        }
    }

    pub(super) fn on_new_view(&mut self, from: NodeId, view: View, changes: Vec<Change>) {
        let own = self.state.hard.view;
        let is_awaited = view > own || (view == own && self.state.phase == Phase::Changing);
        if is_awaited
            && from == R::primary(self.params, view)
            && R::is_new_view(self.params, view, &changes)
        {
            self.enter(view, changes);
        }
    }

    /// Enters a view, at once if the log has its beginning.
    pub(super) fn enter(&mut self, view: View, changes: Vec<Change>) {
        let (begins, committed) = (R::begins(&changes).at, self.state.log.committed());
        if begins.index <= committed.index && begins != committed {
            return self.follow(view);
        }
        self.turn_to(view);
        if self.state.log.holds(begins) {
            self.state.hard.view = view;
            return self.begin(&changes, begins.index);
        }
        self.state.phase = Phase::Entering { changes };
        self.persist_hard(Hard { view, entered: false, ..self.state.hard }, None);
        self.out.push(Effect::Fetch { wanted: begins });
    }

    /// More is committed than what the view shall begin with, and this member has learned it. If
    /// the view made the last entry of that, its beginning is part of it, and this member goes on
    /// from there. If not, the others are in a later view, or the primary showed them another
    /// beginning.
    fn follow(&mut self, view: View) {
        if self.state.learned != view {
            return;
        }
        let committed = self.state.log.committed().index;
        let truncate_from = (committed < self.state.log.last().index).then_some(committed.next());
        self.turn_to(view);
        self.state.log.cut(committed);
        self.persist_hard(Hard { view, entered: true, ..self.state.hard }, truncate_from);
        self.state.phase = Phase::Active { resumed: true };
        self.state.changes.retain(|(of, _)| *of > view);
        self.decide_all();
    }

    /// The log becomes what the view begins with, of which it has everything through `fork`; then
    /// this member takes part.
    pub(super) fn begin(&mut self, changes: &[Change], fork: Index) {
        let (view, begins) = (self.state.hard.view, R::begins(changes).at);
        let log = &mut self.state.log;
        if fork < log.committed().index {
            // As when it cannot follow.
            self.state.phase = Phase::Changing;
            return;
        }
        let truncate_from = (fork < log.last().index).then_some(fork.next());
        log.cut(fork);
        if begins != log.committed() {
            self.learn(begins);
        }
        let hard = Hard { view, entered: true, ..self.state.hard };
        self.state.hard = hard;
        let append = (fork < begins.index).then_some(Append { after: fork, end: begins });
        self.out.push(Effect::Persist { hard: Some(hard), truncate_from, append });
        self.state.phase = Phase::Active { resumed: false };
        self.state.changes.retain(|(of, _)| *of > view);
        if R::primary(self.params, view) == self.state.id {
            // Behind the write: a primary that starts anew has entered, and shows no other
            // beginning.
            let message = Message::NewView { view, changes: changes.to_vec() };
            self.broadcast(message, R::view_change_gate());
        }
        self.broadcast(Message::Prepare { view, at: begins }, R::prepare_gate());
        self.decide_all();
    }
}
