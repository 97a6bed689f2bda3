//! Corruption detection: one Raft member's part in [comparing](crate::comparisons) states.

use super::{core::Core, histories::Histories, membership::Membership};
use crate::{
    context::{Context, Network},
    corruption::{outvoted, pause},
    halt::Halt,
    progress::Progress,
    timers::Millis,
};
use roadstead_applier::{SliceDigest, StateEpoch, Work};
use roadstead_spec::{
    Index, NodeId,
    corruption::{self, Verdict},
    wire::{
        Lane,
        body::{Comparison, DigestRequest},
    },
};
use roadstead_store::Protocol;
use std::collections::BTreeMap;

/// Election timeouts for which a round waits for members that lag, or whose frames were lost.
const ROUND_MAX: u64 = 10;

/// What a round needs of this node's replica.
pub(crate) struct Participant<'a> {
    pub(super) apply: &'a mut Progress,
    pub(super) broken: &'a mut Option<Halt>,
    pub(super) core: &'a Core,
    pub(super) histories: &'a Histories,
    pub(super) membership: &'a Membership,
    pub(super) epoch: StateEpoch,
}

/// Every member keeps all of it, so that a new leader goes on where the last one stopped.
#[derive(Default)]
pub(crate) struct Rounds {
    round: Option<Round>,
    /// What each member told last, with its round. It may come before the leader's request.
    told: BTreeMap<NodeId, (u64, Option<[u8; 32]>)>,
    /// Where the next slice begins; empty between two passes.
    from: Vec<u8>,
    /// Whether the last round found a difference, or nothing. Its slice is the next one again, so
    /// that an alarm does not go because other keys are equal.
    is_stuck: bool,
    /// When the last round ended.
    ended: Millis,
    /// All members were equal in every round of the pass that began after this entry.
    equal_at: Option<Index>,
    /// The data of this member with which a pass has begun since its start.
    compared: Option<StateEpoch>,
    /// A member waits for a pass.
    is_wanted: bool,
    findings: Vec<Finding>,
}

struct Round {
    request: DigestRequest,
    /// The data that is compared; a snapshot replaces it.
    epoch: StateEpoch,
    deadline: Millis,
    /// Where the slice behind this one begins, once this member has read it.
    next: Option<Vec<u8>>,
}

/// How a round has ended.
pub(crate) struct Finding {
    pub(crate) at: Index,
    pub(crate) digests: BTreeMap<NodeId, [u8; 32]>,
    pub(crate) verdict: Verdict,
}

impl Rounds {
    /// Once per election timeout.
    pub(crate) fn look(&mut self, own: &mut Participant<'_>, ctx: &mut Context) {
        if self.round.as_ref().is_some_and(|round| round.deadline <= ctx.now) {
            self.end(own, ctx);
        }
        if self.compared != Some(own.epoch) && own.apply.applied.index > Index(0) {
            match own.core.state.leader() {
                Some(_) if own.core.leads() => self.is_wanted = true,
                Some(leader) => send(own, &mut ctx.net, leader, &Comparison::Want),
                None => {}
            }
        }
    }

    /// Whether this member should begin a round. A state that has not changed is not read again.
    pub(crate) fn is_due(&self, own: &Participant<'_>, ctx: &Context) -> bool {
        let goes_on = !self.from.is_empty() && !self.is_stuck;
        let is_time = ctx.now.since(self.ended) >= pause(&ctx.options, 0)
            && self.equal_at != Some(own.core.state.log.last());
        own.core.leads()
            && self.round.is_none()
            && (goes_on || is_time || self.is_wanted)
            && able(own, &ctx.net).count() > 1
    }

    /// The leader asks all who can answer.
    pub(crate) fn begin(&mut self, own: &mut Participant<'_>, ctx: &mut Context) {
        if !self.is_due(own, ctx) {
            return;
        }
        let request = DigestRequest {
            round: ctx.numbers.random(0..=u64::MAX),
            at: own.core.state.log.last(),
            from: self.from.clone(),
            members: able(own, &ctx.net).collect(),
        };
        let ask = Comparison::Ask(request.clone());
        request.members.iter().for_each(|member| send(own, &mut ctx.net, *member, &ask));
        self.take_part(own, ctx, request);
    }

    pub(crate) fn hear(
        &mut self,
        own: &mut Participant<'_>,
        ctx: &mut Context,
        from: NodeId,
        message: Comparison,
    ) {
        match message {
            Comparison::Ask(request)
                if own.histories.trusted_leader(&ctx.net, own.core) == Some(from) =>
            {
                self.end(own, ctx);
                self.take_part(own, ctx, request);
            }
            _ if own.core.config().part(from).is_none() => {}
            Comparison::Ask(_) => {}
            Comparison::Want => self.is_wanted = true,
            Comparison::Tell { round, digest } => self.count(own, ctx, from, (round, digest)),
        }
    }

    fn take_part(&mut self, own: &mut Participant<'_>, ctx: &mut Context, request: DigestRequest) {
        // Whoever still waits says so again.
        self.is_wanted &= !request.from.is_empty() && !self.is_stuck;
        own.apply.digest(&mut ctx.out, own.core.key, request.clone());
        let deadline = ctx.now.plus(ROUND_MAX * ctx.election_ms());
        self.round = Some(Round { request, epoch: own.epoch, deadline, next: None });
    }

    /// This member's digest is there.
    pub(crate) fn digested(
        &mut self,
        own: &mut Participant<'_>,
        ctx: &mut Context,
        number: u64,
        digest: Option<SliceDigest>,
    ) {
        let Some(round) = self.round.as_mut().filter(|it| it.request.round == number) else {
            return;
        };
        let hash = digest.as_ref().map(|digest| digest.hash);
        round.next = digest.map(|digest| digest.next);
        let tell = Comparison::Tell { round: number, digest: hash };
        round.request.members.iter().for_each(|member| send(own, &mut ctx.net, *member, &tell));
        self.count(own, ctx, own.core.state.id, (number, hash));
    }

    fn count(
        &mut self,
        own: &mut Participant<'_>,
        ctx: &mut Context,
        by: NodeId,
        told: (u64, Option<[u8; 32]>),
    ) {
        self.told.insert(by, told);
        let Some(Round { request, .. }) = &self.round else { return };
        let has_told = |member| self.told.get(member).is_some_and(|it| it.0 == request.round);
        if request.members.iter().all(has_told)
            || self.finding(own, request).outvotes(own.core.state.id)
        {
            self.end(own, ctx);
        }
    }

    fn finding(&self, own: &Participant<'_>, request: &DigestRequest) -> Finding {
        let told = self.told.iter().filter(|(_, (round, _))| *round == request.round);
        let digests =
            told.filter_map(|(member, (_, digest))| Some((*member, (*digest)?))).collect();
        let verdict = corruption::judge(&digests, |has| own.core.config().is_quorum(has));
        Finding { at: request.at, digests, verdict }
    }

    /// Ends the round, if there is one, with the digests that have come.
    fn end(&mut self, own: &mut Participant<'_>, ctx: &mut Context) {
        let Some(Round { request, epoch, next, .. }) = self.round.take() else { return };
        let finding = self.finding(own, &request);
        let (is_first, differs) = (request.from.is_empty(), finding.differs());
        let next = next.filter(|_| finding.digests.len() > 1 && epoch == own.epoch);
        if next.is_some() && (is_first || differs) {
            self.compared = Some(epoch);
        }
        if next.is_none() || differs || finding.digests.len() < request.members.len() {
            self.equal_at = None;
        } else if is_first {
            self.equal_at = Some(request.at);
        }
        if next.is_some() {
            if finding.outvotes(own.core.state.id) {
                ctx.out.job(own.core.key, Work::MarkCorrupt { at: request.at });
                *own.broken = Some(outvoted(own.core.group, Protocol::Raft, request.at).into());
            }
            ctx.reports.counters.comparisons += 1;
            self.findings.push(finding);
        }
        let next = next.filter(|_| !differs);
        (self.is_stuck, self.ended) = (next.is_none(), ctx.now);
        self.from = next.unwrap_or(request.from);
        self.told.retain(|member, _| own.core.config().part(*member).is_some());
    }

    /// Of the rounds that have ended since the last call, and in which this member was compared.
    pub(crate) fn take_findings(&mut self) -> Vec<Finding> {
        std::mem::take(&mut self.findings)
    }
}

impl Finding {
    pub(crate) fn outvotes(&self, member: NodeId) -> bool {
        matches!(&self.verdict, Verdict::Quorum { outvoted } if outvoted.contains(&member))
    }

    fn differs(&self) -> bool {
        self.verdict == Verdict::Split || self.digests.keys().any(|member| self.outvotes(*member))
    }
}

/// The members that a leader can ask, itself included.
fn able(own: &Participant<'_>, net: &Network) -> impl Iterator<Item = NodeId> {
    let is_able = |id: &NodeId| {
        *id == own.core.state.id
            || (net.links.contains(id) && own.membership.runs_at(net, own.core, *id))
    };
    own.core.config().members().filter(is_able)
}

fn send(own: &Participant<'_>, net: &mut Network, to: NodeId, message: &Comparison) {
    net.send(to, Lane::Control, |out| message.encode(&own.core.route(to), out));
}

#[cfg(test)]
mod tests;
