//! Every decision of the protocol, named and cited.
//!
//! A handler gathers facts, asks a rule, and does what it says; so a mistake of the field can be
//! put back from outside by overriding one method. Dispatch is static: [`Paper`] costs nothing.

use super::{
    log::Log,
    message::Change,
    params::Params,
    position::{Certificate, Position, View},
    state::{Phase, State},
    votes::Stage,
};
use crate::{
    NodeId,
    raft::{Gate, NodeSet},
};

/// The decisions of the protocol as default methods: pure functions over what the deciding member
/// knows.
pub trait Rules {
    // Numbers.

    /// How many of `n` members may lie. Paper §3.
    fn faults(n: usize) -> usize {
        n.saturating_sub(1) / 3
    }

    /// How many members are a quorum: any two of them share one that does not lie, and those that
    /// do not lie are one by themselves. Paper §4 has 2f + 1, which is the same for n = 3f + 1 and
    /// too few for any other n.
    fn quorum(n: usize) -> usize {
        (n + Self::faults(n)) / 2 + 1
    }

    /// How many members include one that does not lie. Paper §4.
    fn weak_quorum(n: usize) -> usize {
        Self::faults(n) + 1
    }

    /// Who leads a view: the members take turns, in the order of their ids. Paper §4, "p = v mod
    /// |R|".
    fn primary(params: &Params, view: View) -> NodeId {
        let members = params.members();
        let turn = view.0.saturating_sub(1) % members.len().max(1) as u64;
        members.iter().nth(turn as usize).unwrap_or_default()
    }

    /// Whose messages count: members', this one's own among them.
    fn hears(params: &Params, from: NodeId) -> bool {
        params.members().contains(from)
    }

    // Normal case.

    /// Whether a member proposes: the primary of a view that it takes part in, unless it may have
    /// forgotten proposals, too many are open, or its log ends with entries of a later view.
    fn may_propose(params: &Params, state: &State) -> bool {
        matches!(state.phase, Phase::Active { resumed: false })
            && state.learned <= state.hard.view
            && Self::primary(params, state.hard.view) == state.id
            && state.log.open().len() < usize::from(params.limits().open_batches_max)
    }

    /// Whether to take a proposal: of the primary of the view that this member takes part in, right
    /// behind a log without entries of later views. Paper §4.2; the bound replaces its watermarks.
    fn accepts(
        params: &Params,
        state: &State,
        from: NodeId,
        view: View,
        prev: Position,
        end: Position,
    ) -> bool {
        state.hard.entered
            && view == state.hard.view
            && state.learned <= view
            && from == Self::primary(params, view)
            && prev == state.log.last()
            && end.index > prev.index
            && state.log.open().len() < usize::from(params.limits().open_batches_max)
    }

    /// Whether a vote counts that was signed in some view: only in that view. Paper §4.2.
    fn counts_vote(own: View, signed: View) -> bool {
        signed == own
    }

    /// Whether a vote for one end supports another one: only for the same log. That a member has a
    /// longer log is no vote for a shorter one: signatures for different logs prove nothing to
    /// others.
    fn supports(_log: &Log, _stage: Stage, voted: Position, end: Position) -> bool {
        voted == end
    }

    /// The lock of a member that learns of a certificate: the higher one.
    fn lock_after(lock: Certificate, certificate: Certificate) -> Certificate {
        lock.max(certificate)
    }

    /// When PREPARE may leave: not before the log through there is durable. Otherwise a member that
    /// starts anew would sign for another log.
    fn prepare_gate() -> Gate {
        Gate::AfterPersist
    }

    /// When COMMIT may leave: not before the lock is durable. Its next VIEW-CHANGE must tell it.
    fn commit_gate() -> Gate {
        Gate::AfterPersist
    }

    // View change.

    /// Whether a member leaves a view about which these complain: one that does not lie is among
    /// them, or the primary itself gives up.
    fn leaves(params: &Params, view: View, complaints: &NodeSet) -> bool {
        complaints.len() >= Self::weak_quorum(params.members().len())
            || complaints.contains(Self::primary(params, view))
    }

    /// The view that a member joins since others have left its own: one that does not lie is in
    /// that view or a later one. Paper §4.5.2, "the smallest view in the set".
    fn joins(params: &Params, own: View, changes: &[(View, Change)]) -> Option<View> {
        let later = || changes.iter().map(|(view, _)| *view).filter(|view| *view > own);
        let is_enough = later().count() >= Self::weak_quorum(params.members().len());
        later().min().filter(|_| is_enough)
    }

    /// What a VIEW-CHANGE reports: the highest certificate. Paper §4.4, the set P.
    fn reports(state: &State) -> Certificate {
        state.hard.lock
    }

    /// When VIEW-CHANGE and NEW-VIEW may leave: not before the promise to take part in no earlier
    /// view is durable.
    fn view_change_gate() -> Gate {
        Gate::AfterPersist
    }

    /// Whether these VIEW-CHANGEs begin a view: a quorum of different members', with locks of
    /// earlier views. Paper §4.4.
    fn is_new_view(params: &Params, view: View, changes: &[Change]) -> bool {
        let mut members = NodeSet::new();
        let is_valid = |change: &Change| {
            change.lock.view < view
                && params.members().contains(change.by)
                && members.insert(change.by)
        };
        changes.iter().all(is_valid) && changes.len() >= Self::quorum(params.members().len())
    }

    /// Where a view begins: at the highest lock. Everybody works that out, so the primary cannot
    /// lie about it. Paper §4.4, the set O.
    fn begins(changes: &[Change]) -> Certificate {
        changes.iter().map(|change| change.lock).max().unwrap_or_default()
    }
}

/// The protocol as it is proved: overrides nothing.
#[derive(Clone, Copy, Debug)]
pub struct Paper;

impl Rules for Paper {}
