//! Catch-up: which fetched entries and transferred states a member accepts, and the [`Event`] that
//! reports them to the core. The member that serves them may be Byzantine.
//!
//! - A fetch with a *target* asks for the entries through a position that a quorum has signed. They
//!   must hash to that position, and are committed only if the signatures are COMMITs.
//! - A fetch without one asks for a *segment* of the committed log. Each member signs a *claim* of
//!   how far it has committed, and entries that f + 1 claims cover are committed.
//!
//! The driver verifies signatures, computes digests, and decides when and from whom to fetch.

use super::{Event, Paper, Params, Position, State, View};
use crate::{Index, NodeId};
use alloc::{collections::BTreeMap, vec::Vec};
use core::cmp::Reverse;

/// The decisions as default methods, so that a mutant can override one.
pub trait Rules {
    /// How many of `n` members must vouch for a segment or a state: f + 1 include a correct one.
    fn signers_needed(n: usize) -> usize {
        <Paper as super::Rules>::weak_quorum(n)
    }

    /// Whether the received entries lead to a signed position.
    fn matches(received: Position, signed: Position) -> bool {
        received == signed
    }

    /// Whether a claim counts, given the received entry that follows it (I-B16). The lowest of the
    /// f + 1 claims becomes the commit point, and may be a Byzantine member's. In that case a
    /// correct member's claim covers `next`, so that entry is authentic.
    fn is_boundary(next: Option<&Entry>) -> bool {
        next.is_none_or(|entry| !entry.continues_bundle)
    }

    /// The highest position that `needed` claims cover. They lie on one log, in descending order.
    fn covered(claims: &[Position], needed: usize) -> Option<Position> {
        claims.get(needed.checked_sub(1)?).copied()
    }

    /// Whether COMMITs for `proved` show that `target` is committed. A target may be only prepared.
    fn proves(proved: Position, target: Position) -> bool {
        proved == target
    }

    /// Whether a member accepts a state whose digest `signers` of `n` members have signed (I-B7).
    fn accepts_state(n: usize, signers: usize) -> bool {
        signers >= Self::signers_needed(n)
    }

    /// The event for the transferred state at `at`, whose last entry is of view `made`. A log that
    /// has reached `at` is kept: the member may have prepared later entries, and without them it
    /// could prepare conflicting ones in the same view (I-B1).
    fn transferred(at: Position, made: View, is_in_log: bool) -> Event {
        if is_in_log {
            Event::Learned { end: at, made, fork: at.index }
        } else {
            Event::Restored { at, made }
        }
    }
}

impl Rules for Paper {}

/// A received entry, without its payload.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Entry {
    at: Position,
    view: View,
    continues_bundle: bool,
}

impl Entry {
    /// `at` must be computed from the received bytes. An entry `continues_bundle` if it can be
    /// applied only together with the previous one.
    pub const fn new(at: Position, view: View, continues_bundle: bool) -> Self {
        Self { at, view, continues_bundle }
    }
}

/// Consecutive received entries that branch off the local log, or extend it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Received {
    fork: Index,
    entries: Vec<Entry>,
}

impl Received {
    /// The entries agree with the local log through `fork`.
    pub fn new(fork: Index, entries: impl IntoIterator<Item = Entry>) -> Self {
        Self { fork, entries: entries.into_iter().collect() }
    }

    fn get(&self, index: Index) -> Option<&Entry> {
        let offset = index.0.checked_sub(self.entries.first()?.at.index.0)?;
        self.entries.get(usize::try_from(offset).ok()?)
    }
}

/// What the entries of one fetch are verified against. The default is that of a segment.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Proof {
    target: Option<Position>,
    /// A quorum has signed COMMIT for the target.
    is_committed: bool,
    claims: BTreeMap<NodeId, Position>,
}

impl Proof {
    /// The position that is fetched, unless it is a segment.
    pub const fn target(&self) -> Option<Position> {
        self.target
    }

    /// A member has signed that it committed through `at`. This replaces its previous claim.
    pub fn on_claim(&mut self, by: NodeId, at: Position) {
        self.claims.insert(by, at);
    }

    /// A quorum has signed COMMIT for `at`.
    pub fn on_commits<R: Rules>(&mut self, at: Position) {
        self.is_committed |= self.target.is_some_and(|target| R::proves(at, target));
    }

    /// Whether a new target makes this fetch useless. Committed entries remain useful; otherwise
    /// no fetch would complete under steady writes.
    pub fn is_superseded_by(&self, wanted: Position) -> bool {
        !self.is_committed && self.target.is_some_and(|target| target != wanted)
    }

    /// The last entry of a segment that the claims show to be committed.
    fn committed<R: Rules>(&self, members: usize, received: &Received) -> Option<Entry> {
        let counts = |claim: &Position| {
            received.get(claim.index).is_some_and(|entry| R::matches(entry.at, *claim))
                && R::is_boundary(received.get(claim.index.next()))
        };
        let mut claims: Vec<Position> = self.claims.values().copied().filter(counts).collect();
        claims.sort_unstable_by_key(|claim| Reverse(claim.index));
        received.get(R::covered(&claims, R::signers_needed(members))?.index).copied()
    }
}

/// The received entries do not lead to the target. The fetch has failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Mismatch;

/// The position that a member is catching up to.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Target {
    /// A quorum has signed it, and the log is not known to contain it.
    wanted: Option<Position>,
    /// The last position that was wanted because a quorum signed COMMIT for it.
    proved: Option<Position>,
    /// The latest position with such COMMITs, whether or not it was wanted.
    latest_commit: Option<Position>,
}

impl Target {
    /// The position, if there is one.
    pub const fn wanted(&self) -> Option<Position> {
        self.wanted
    }

    /// The core has emitted [`super::Effect::Fetch`].
    pub const fn want(&mut self, wanted: Position) {
        self.wanted = Some(wanted);
    }

    /// A quorum has signed COMMIT for `at`. Returns whether it has become the target; a request of
    /// the core takes precedence.
    pub fn on_commits(&mut self, committed: Index, at: Position) -> bool {
        self.latest_commit = Some(at);
        let is_wanted = at.index > committed && self.wanted.is_none();
        if is_wanted {
            (self.wanted, self.proved) = (Some(at), Some(at));
        }
        is_wanted
    }

    /// Begins a fetch of `target`, or of a segment.
    pub fn fetch<R: Rules>(&self, target: Option<Position>) -> Proof {
        let mut proof = Proof { target, ..Proof::default() };
        if let Some(at) = self.latest_commit {
            proof.on_commits::<R>(at);
        }
        proof
    }

    /// The event for a target that needs no fetch. `view_in_log` returns the view of the entry at a
    /// position, if the local log contains that position.
    pub fn poll<R: Rules>(
        &mut self,
        committed: Index,
        view_in_log: impl FnOnce(Position) -> Option<View>,
    ) -> Option<Event> {
        self.wanted.take_if(|wanted| wanted.index < committed);
        let wanted = self.wanted?;
        Some(self.reached::<R>(wanted, view_in_log(wanted)?, wanted.index))
    }

    /// The event that a complete response justifies (I-B15), or `None` while claims are missing.
    ///
    /// # Errors
    /// [`Mismatch`].
    pub fn verify<R: Rules>(
        &mut self,
        params: &Params,
        state: &State,
        proof: &Proof,
        received: &Received,
    ) -> Result<Option<Event>, Mismatch> {
        let learned = |last: Entry| Event::Learned {
            end: last.at,
            made: last.view,
            fork: received.fork.min(last.at.index),
        };
        let Some(target) = proof.target else {
            let last = proof.committed::<R>(params.members().len(), received);
            return Ok(last.filter(|it| it.at.index > state.log.committed().index).map(learned));
        };
        let last =
            *received.entries.last().filter(|it| R::matches(it.at, target)).ok_or(Mismatch)?;
        // The core may have asked for committed entries too, but it would ignore `Fetched` if it has
        // left its view since (I-B17).
        Ok(Some(if proof.is_committed {
            self.wanted.take_if(|wanted| *wanted == target);
            learned(last)
        } else {
            self.reached::<R>(target, last.view, received.fork)
        }))
    }

    fn reached<R: Rules>(&mut self, end: Position, made: View, fork: Index) -> Event {
        self.wanted = None;
        match self.proved.take_if(|proved| R::proves(*proved, end)) {
            Some(_) => Event::Learned { end, made, fork },
            None => Event::Fetched { end, fork },
        }
    }
}
