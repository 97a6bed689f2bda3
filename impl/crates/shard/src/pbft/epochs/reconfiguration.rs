//! Where a change of the members stands, and what this node says about it.

use super::{Handover, Membership};
use crate::pbft::{core::Core, log::Log, peers::Peers};
use roadstead_spec::{
    pbft::{
        Paper,
        epoch::{Roster, Rules, Stage},
    },
    wire::body::{Ballot, Resolution},
};

/// A read-only view of the parts that a change of the members depends on.
#[derive(Clone, Copy)]
pub(crate) struct Reconfiguration<'a> {
    pub(super) core: &'a Core,
    pub(super) log: &'a Log,
    pub(super) membership: &'a Membership,
    pub(super) handover: &'a Handover,
    pub(super) peers: &'a Peers,
}

impl<'a> Reconfiguration<'a> {
    /// The change that is in the log, or must get there.
    pub(super) fn change(self) -> Option<&'a Resolution> {
        let logged = self.log.change.as_ref().map(|it| &it.resolution);
        logged.or(self.handover.released.as_ref().map(|(change, _)| change))
    }

    /// The next members, once a quorum wants them.
    pub(super) fn next(self) -> Option<&'a Roster> {
        let (members, ballots) = (&self.core.epoch().members, &self.handover.ballots);
        let is_approved =
            |next: &&Roster| Paper::is_approved(members, ballots.says(Stage::Approve, next));
        self.change()
            .map(|it| &it.ballot.next)
            .or_else(|| ballots.approved(members).find(is_approved))
    }

    pub(super) fn own_ballots(self) -> Vec<Ballot> {
        let (core, mut said) = (&self.core, Vec::new());
        let mut say = |stage, next: &Roster| said.push(Ballot { stage, next: next.clone() });
        let approved = self.membership.approved.as_ref().filter(|_| core.has_seat());
        approved.into_iter().for_each(|next| say(Stage::Approve, next));
        let Some(next) = self.next() else { return said };
        let is_next = next.has(&core.signer.seat());
        if is_next && self.handover.keeps_up {
            say(Stage::Ready, next);
        }
        let is_ready = self.handover.ballots.says(Stage::Ready, next);
        if Paper::releases(approved == Some(next), &core.epoch().members, next, is_ready) {
            say(Stage::Release, next);
        }
        if let Some(change) = self.log.change.as_ref().filter(|_| is_next || core.has_seat())
            && Paper::signs_end(self.log.settled(), change.at.index)
        {
            say(Stage::End(change.at), next);
        }
        said
    }
}
