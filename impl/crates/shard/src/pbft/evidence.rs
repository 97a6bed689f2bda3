//! Evidence of equivocation: a primary signed two proposals for the same position in the same view.
//!
//! Each backup sees one of them. At most one is committed, so some member has to truncate its log,
//! and then multicasts the proposal that it had accepted. A member that has both stores them and
//! multicasts the pair. The faulty primary stays a member until operators replace it.

use super::{core::Core, epochs::Membership, log::Log, params};
use crate::{
    context::{Context, Network},
    signing::signer::Statement,
};
use roadstead_api::types::Equivocation;
use roadstead_spec::{
    Index,
    pbft::{ChainDigest, Hard, Paper, Rules, epoch},
    wire::body::{PbftBody, Proposal},
};
use std::collections::VecDeque;

const PROPOSALS_MAX: usize = 128;

/// The newest proposals that this member has accepted.
#[derive(Debug, Default)]
pub(super) struct Evidence(VecDeque<Proposal>);

impl Evidence {
    pub(super) fn remember(&mut self, proposal: Proposal) {
        if self.0.len() == PROPOSALS_MAX {
            self.0.pop_front();
        }
        self.0.push_back(proposal);
    }

    pub(super) fn on_truncate(&self, net: &mut Network, core: &Core, from: Index) {
        if let Some(cut) = self.0.iter().rfind(|it| it.prev.index < from && from <= it.end.index) {
            core.multicast(net, &PbftBody::Proposals(*cut, None));
        }
    }

    /// Another member has sent a proposal, perhaps with one that conflicts with it.
    pub(super) fn on_proposals(
        &self,
        ctx: &mut Context,
        core: &Core,
        (log, membership): (&mut Log, &Membership),
        one: Proposal,
        other: Option<&Proposal>,
    ) {
        let proposer = |it: &Proposal| Paper::primary(&core.params, it.view);
        let by = proposer(&one);
        let is_signed = |it: &Proposal| {
            core.signer.has_signed(by, &Statement::of(&it.message()), &it.signature)
        };
        if let Some(&other) = other.into_iter().chain(&self.0).find(|it| conflict(&one, it))
            && log
                .record
                .evidence
                .iter()
                .filter_map(|it| equivocation(core, membership, it))
                .all(|it| it.member != by.0)
            && core.counts(one.view)
            && [one, other].iter().all(is_signed)
        {
            let advice = Equivocation::ADVICE;
            tracing::error!(group = %core.group, member = %by, view = %one.view, "{advice}");
            log.record.evidence.push([one, other]);
            log.save_record(&mut ctx.out);
            core.multicast(&mut ctx.net, &PbftBody::Proposals(one, Some(Box::new(other))));
        }
    }
}

/// The first proposal of a group is exempt: its primary cannot know whether it made one before a
/// restart.
fn conflict(one: &Proposal, other: &Proposal) -> bool {
    let place = (one.view, one.prev.digest);
    place == (other.view, other.prev.digest)
        && one.end != other.end
        && place != (Hard::FIRST.view, ChainDigest::default())
}

/// Two conflicting proposals, as the group's status shows them, while their key has a seat.
pub(super) fn equivocation(
    core: &Core,
    of: &Membership,
    both: &[Proposal; 2],
) -> Option<Equivocation> {
    let then = of.signer(core.signer.keys(), core.state.id, epoch::of(both[0].view));
    let by = Paper::primary(&params(&then.epoch().members).ok()?, both[0].view);
    core.epoch().members.has(then.epoch().members.seat(by)?).then(|| Equivocation {
        member: by.0,
        view: both[0].view.0,
        signed: both.map(|it| hex::encode(then.bytes(by, &Statement::of(&it.message())))),
        signatures: both.map(|it| hex::encode(it.signature.0.as_flattened())),
    })
}

/// Drops the evidence against keys that have no seat any more.
pub(super) fn prune(core: &Core, of: &Membership, log: &mut Log) {
    log.record.evidence.retain(|it| equivocation(core, of, it).is_some());
}
