//! Proof that a primary lies: it signed two proposals that follow the same log in the same view.
//!
//! Each member sees one of them. At most one is committed, so somebody has to cut its log, and then
//! shows the others what it was proposed. Whoever has both keeps them on its disk and shows them to
//! all. The liar stays a member; it is one of the f.

use super::{Replica, seal::Statement};
use crate::context::Context;
use roadstead_base::{api_types::Equivocation, hex};
use roadstead_spec::{
    Index, NodeId,
    pbft::{ChainDigest, Hard, Paper, Rules},
    wire::{
        Lane,
        body::{PbftBody, Proposal},
    },
};

/// Proposals that are remembered, the newest ones.
const REMEMBERED_MAX: usize = 128;

/// The primary of a new group cannot know whether it has proposed before its last start.
fn contradict(one: &Proposal, other: &Proposal) -> bool {
    let place = (one.view, one.prev.digest);
    place == (other.view, other.prev.digest)
        && one.end != other.end
        && place != (Hard::FIRST.view, ChainDigest::default())
}

impl Replica {
    /// A proposal was taken.
    pub(super) fn remember(&mut self, proposal: Proposal) {
        if self.proposals.len() == REMEMBERED_MAX {
            self.proposals.pop_front();
        }
        self.proposals.push_back(proposal);
    }

    /// The log is cut from here on.
    pub(super) fn show_cut(&self, ctx: &mut Context, from: Index) {
        let covers = |it: &&Proposal| it.prev.index < from && from <= it.end.index;
        if let Some(proposal) = self.proposals.iter().rfind(covers) {
            self.show(ctx, *proposal, None);
        }
    }

    fn show(&self, ctx: &mut Context, one: Proposal, other: Option<Proposal>) {
        for to in self.others() {
            self.send(ctx, to, Lane::Control, &PbftBody::Proposals(one, other.map(Box::new)));
        }
    }

    /// Another member shows a proposal, perhaps with one that contradicts it.
    pub(super) fn shown(&mut self, ctx: &mut Context, one: Proposal, other: Option<Proposal>) {
        let by = self.proposer(&one);
        let other = other.iter().chain(&self.proposals).find(|it| contradict(&one, it)).copied();
        let is_signed =
            |it: &Proposal| self.seal.has_signed(by, &Statement::of(&it.message()), &it.signature);
        if let Some(other) = other
            && self.record.evidence.iter().all(|[known, _]| self.proposer(known) != by)
            && [one, other].iter().all(is_signed)
        {
            tracing::error!(
                group = %self.group,
                member = %by,
                view = %one.view,
                "{}",
                Equivocation::ADVICE
            );
            self.record.evidence.push([one, other]);
            self.keep(ctx);
            self.show(ctx, one, Some(other));
        }
    }

    fn proposer(&self, proposal: &Proposal) -> NodeId {
        Paper::primary(&self.params, proposal.view)
    }

    /// For the status.
    pub(super) fn equivocations(&self) -> Vec<Equivocation> {
        let told = |both: &[Proposal; 2]| {
            let by = self.proposer(&both[0]);
            Equivocation {
                member: by.0,
                view: both[0].view.0,
                signed: both
                    .map(|it| hex::encode(&self.seal.bytes(by, &Statement::of(&it.message())))),
                signatures: both.map(|it| hex::encode(it.signature.0.as_flattened())),
            }
        };
        self.record.evidence.iter().map(told).collect()
    }
}
