//! What each node says about the next members just now, this one included.

use crate::{signing::signer::Signer, timers::Millis};
use roadstead_base::epochs::Epoch;
use roadstead_spec::{
    NodeId,
    pbft::epoch::{Roster, Seat, Stage},
    wire::body::{Ballot, Resolution, Signature, Vote},
};
use std::collections::BTreeMap;

/// One for each stage.
const BALLOTS_MAX: usize = 5;

#[derive(Clone, Debug, PartialEq)]
struct Cast {
    by: Seat,
    ballot: Ballot,
    signature: Signature,
}

/// By node, with the time at which it said them last.
#[derive(Debug, Default)]
pub(super) struct Ballots(BTreeMap<NodeId, (Millis, Vec<Cast>)>);

impl Ballots {
    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    fn casts(&self, node: NodeId) -> &[Cast] {
        self.0.get(&node).map_or(&[], |(_, casts)| casts)
    }

    fn set(&mut self, now: Millis, node: NodeId, casts: Vec<Cast>) {
        if casts.is_empty() {
            self.0.remove(&node);
        } else {
            self.0.insert(node, (now, casts));
        }
    }

    /// Takes those that a node has signed with its present or its next key. Returns whether they
    /// differ from its previous ones.
    pub(super) fn hear(
        &mut self,
        now: Millis,
        epoch: &Epoch,
        from: NodeId,
        said: Vec<(Ballot, Signature)>,
    ) -> bool {
        let verified = |(ballot, signature): (Ballot, Signature)| {
            let is_same = |it: &&Cast| it.ballot == ballot && it.signature == signature;
            self.casts(from).iter().find(is_same).cloned().or_else(|| {
                let mut seats =
                    [&epoch.members, &ballot.next].into_iter().filter_map(|it| it.seat(from));
                let by = *seats.find(|seat| epoch.has_signed(seat, &ballot, &signature))?;
                Some(Cast { by, ballot: ballot.clone(), signature })
            })
        };
        let casts: Vec<_> = said.into_iter().take(BALLOTS_MAX).filter_map(verified).collect();
        let differ = casts != self.casts(from);
        self.set(now, from, casts);
        differ
    }

    /// Signs this node's own; whether they differ from those before.
    pub(super) fn cast(&mut self, now: Millis, signer: &Signer, ballots: Vec<Ballot>) -> bool {
        let by = signer.seat();
        let differ = !self.casts(by.node).iter().map(|it| &it.ballot).eq(&ballots);
        if differ {
            let cast = |ballot| Cast { by, signature: signer.sign_ballot(&ballot), ballot };
            self.set(now, by.node, ballots.into_iter().map(cast).collect());
        }
        differ
    }

    /// Keeps what was said at these times, by these nodes.
    pub(super) fn retain(&mut self, keeps: impl Fn(NodeId, Millis) -> bool) {
        self.0.retain(|node, (at, _)| keeps(*node, *at));
    }

    /// What a node says, for a frame.
    pub(super) fn of(&self, node: NodeId) -> Vec<(Ballot, Signature)> {
        self.casts(node).iter().map(|it| (it.ballot.clone(), it.signature)).collect()
    }

    /// A node's ballots with their signers, for a trace.
    pub(super) fn signed_by(&self, node: NodeId) -> Vec<(Seat, Ballot)> {
        self.casts(node).iter().map(|it| (it.by, it.ballot.clone())).collect()
    }

    fn all(&self) -> impl Iterator<Item = &Cast> {
        self.0.values().flat_map(|(_, casts)| casts)
    }

    fn find(&self, node: NodeId, stage: Stage, next: &Roster) -> impl Iterator<Item = &Cast> {
        self.casts(node)
            .iter()
            .filter(move |it| it.ballot.stage == stage && it.ballot.next == *next)
    }

    /// Whether a member says this.
    pub(super) fn says<'a>(
        &'a self,
        stage: Stage,
        next: &'a Roster,
    ) -> impl Fn(&Seat) -> bool + 'a {
        move |seat| self.find(seat.node, stage, next).any(|it| it.by == *seat)
    }

    /// The next members that any of the present ones approves, perhaps repeated.
    pub(super) fn approved<'a>(&'a self, members: &'a Roster) -> impl Iterator<Item = &'a Roster> {
        let approvals =
            self.all().filter(|it| it.ballot.stage == Stage::Approve && members.has(&it.by));
        approvals.map(|it| &it.ballot.next)
    }

    /// The signatures for this, one of each present or next member.
    pub(super) fn resolution(&self, stage: Stage, next: &Roster) -> Resolution {
        let casts = self.0.keys().flat_map(|node| self.find(*node, stage, next));
        let signed: BTreeMap<Seat, Signature> = casts.map(|it| (it.by, it.signature)).collect();
        let votes = signed.into_iter().map(|(by, signature)| Vote { by: by.node, signature });
        Resolution { ballot: Ballot { stage, next: next.clone() }, votes: votes.collect() }
    }
}
