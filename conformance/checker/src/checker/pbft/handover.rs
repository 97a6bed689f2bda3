//! One node's part in membership changes. The rules of `spec::pbft::epoch` are evaluated again for
//! each ballot that it signs, and for each change and certificate that it accepts.

use crate::{
    print::pbft as print,
    verdict::{Broken, Rule, ensure},
};
use roadstead_spec::{
    Index, NodeId,
    outbox::Ticket,
    pbft::{
        Message, Paper, Params, Position,
        epoch::{Roster, Rules, Seat, Stage},
    },
    trace::EpochFact,
    wire::body::Ballot,
};
use std::collections::BTreeMap;

/// An epoch, as one node sees it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Epoch {
    pub(super) number: u64,
    base: Position,
    members: Roster,
}

impl Epoch {
    /// The epoch that an End ballot of this one leads to.
    fn after(&self, Ballot { stage, next }: &Ballot) -> Option<Self> {
        let Stage::End(base) = *stage else { return None };
        Some(Self { number: self.number.saturating_add(1), base, members: next.clone() })
    }

    /// I-E2: there is only one epoch with each number.
    pub(super) fn agrees_with(&self, other: &Self) -> Result<(), Broken> {
        let text = |it: &Self| print::epoch(it.number, &it.base, &it.members);
        invariant("I-E2", self == other, || {
            format!("{} conflicts with {}", text(self), text(other))
        })
    }
}

#[derive(Debug)]
pub(super) struct Handover {
    epoch: Epoch,
    own: Seat,
    approved: Option<Roster>,
    /// The change that was appended last. It may have been truncated since.
    change: Option<(Position, Roster)>,
    /// The newest write of the membership, until it is durable.
    saving: Option<Ticket>,
    /// The latest ballots of each other node, and this node's latest Ready.
    ballots: BTreeMap<NodeId, Vec<(Seat, Ballot)>>,
}

impl Handover {
    /// The state with which a node enters an epoch, if the fact says that it does.
    pub(super) fn entered(fact: &EpochFact) -> Option<Self> {
        let EpochFact::Entered { epoch, base, members, own, approved, change } = fact.clone()
        else {
            return None;
        };
        let epoch = Epoch { number: epoch, base, members };
        Some(Self { epoch, own, approved, change, saving: None, ballots: BTreeMap::new() })
    }

    /// Checks a fact, given how far the log is `committed` and `durable`. Returns the epoch that
    /// the node vouches for with it, which all nodes must agree on.
    pub(super) fn check(
        &mut self,
        fact: &EpochFact,
        committed: Position,
        durable: Index,
    ) -> Result<Option<Epoch>, Broken> {
        if let Some(entered) = Self::entered(fact) {
            // The founders' keys come from the configuration, and an invitation may correct them.
            let is_certified = self.epoch.number > 0 || entered.epoch.number > 0;
            if is_certified {
                entered.epoch.agrees_with(&self.epoch)?;
            }
            *self = Self { saving: self.saving, ..entered };
            return Ok(is_certified.then(|| self.epoch.clone()));
        }
        let members = &self.epoch.members;
        match fact {
            EpochFact::Saving { ticket, approved } => {
                (self.saving, self.approved) = (Some(*ticket), approved.clone());
            }
            EpochFact::Saved(through) => self.saving = self.saving.filter(|it| it > through),
            EpochFact::Received { from, ballots } => {
                self.ballots.insert(*from, ballots.clone());
            }
            EpochFact::Signed(by, ballot) => {
                ensure(Rule::Duty1, *by == self.own && self.saving.is_none(), || {
                    format!("{} without a durable key and membership", print::epoch_fact(fact))
                })?;
                self.check_ballot(ballot, committed, durable)?;
                if ballot.stage == Stage::Ready {
                    self.ballots.insert(by.node, vec![(*by, ballot.clone())]);
                }
                return Ok(self.epoch.after(ballot));
            }
            EpochFact::Ordered { at, ballot, signers } => {
                let is_valid = Paper::is_valid(members, |it| signers.contains(it));
                invariant("I-E1", ballot.stage == Stage::Release && is_valid, || {
                    format!("{}, which no quorum has released", print::epoch_fact(fact))
                })?;
                self.change = Some((*at, ballot.next.clone()));
            }
            EpochFact::Certified { ballot, signers } => {
                let is_valid =
                    Paper::is_certified(members, &ballot.next, |it| signers.contains(it));
                self.epoch = self.epoch.after(ballot).filter(|_| is_valid).ok_or_else(|| {
                    let why = "without End ballots from a quorum of each epoch";
                    violation("I-E3", &format!("{}, {why}", print::epoch_fact(fact)))
                })?;
                return Ok(Some(self.epoch.clone()));
            }
            _ => {}
        }
        Ok(None)
    }

    fn check_ballot(&self, it: &Ballot, committed: Position, durable: Index) -> Result<(), Broken> {
        let (members, next) = (&self.epoch.members, &it.next);
        let approves = members.has(&self.own) && self.approved.as_ref() == Some(next);
        let is_ready = |seat: &Seat| {
            let mut ballots = self.ballots.get(&seat.node).into_iter().flatten();
            ballots.any(|(by, it)| by == seat && it.stage == Stage::Ready && it.next == *next)
        };
        let (id, holds, why) = match it.stage {
            Stage::Approve => ("I-E1", approves, "it is not a member whose operator approves"),
            Stage::Ready => ("I-E4", next.has(&self.own), "it is not one of those members"),
            Stage::Release => (
                "I-E1",
                Paper::releases(approves, members, next, is_ready),
                "its operator does not approve, or the next members are not ready",
            ),
            Stage::End(at) if at != committed || self.change != Some((at, next.clone())) => {
                ("I-E2", false, "that change is not its last committed entry")
            }
            Stage::End(at) => {
                ("I-E3", Paper::signs_end(durable, at.index), "the change is not durable")
            }
            Stage::Begun => {
                ("I-E3", next == members && next.has(&self.own), "it is not in that epoch")
            }
        };
        invariant(id, holds, || format!("signs {}, but {why}", print::ballot(it)))
    }

    /// The core moves to an epoch.
    pub(super) fn check_begin(
        &self,
        epoch: u64,
        base: Position,
        params: &Params,
    ) -> Result<(), Broken> {
        let is_certified = (epoch, base) == (self.epoch.number, self.epoch.base)
            && params.members().iter().eq(self.epoch.members.nodes());
        invariant("I-E2", is_certified, || format!("epoch {epoch} does not begin as certified"))
    }

    /// The node signs a message of the core.
    pub(super) fn check_vote(&self, message: &Message, committed: Index) -> Result<(), Broken> {
        let Epoch { number, base, members } = &self.epoch;
        let votes = Paper::votes(members.has(&self.own), committed, base.index)
            && Paper::counts(*number, message.view());
        invariant("I-E4", votes, || {
            format!("signs {} without a vote in that view's epoch", print::message(message))
        })
    }
}

fn violation(id: &str, why: &str) -> Broken {
    Broken { rule: Rule::Invariant, why: format!("{id} is violated: {why}") }
}

fn invariant(id: &str, holds: bool, why: impl FnOnce() -> String) -> Result<(), Broken> {
    if holds { Ok(()) } else { Err(violation(id, &why())) }
}
