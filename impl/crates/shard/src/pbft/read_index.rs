//! Confirms linearizable reads without the log while disks are short of space, by the rules of
//! [`roadstead_spec::pbft::read`]. Otherwise they share the signatures of a bundle with the writes.

use super::{Replica, core::Core};
use crate::{
    context::{Context, Network},
    options::ShardOptions,
    signing::signer::Statement,
    timers::Millis,
};
use roadstead_spec::{
    Index, NodeId,
    pbft::read,
    raft::ReadId,
    wire::{
        Lane,
        body::{PbftBody, Signature},
    },
};
use std::collections::BTreeMap;

/// One request to all members. Reads that arrive later wait for the next round.
#[derive(Debug)]
pub(super) struct Round {
    id: ReadId,
    nonce: [u64; 2],
    sent: Option<Millis>,
    reports: BTreeMap<NodeId, Index>,
}

/// Whether reads bypass the log.
pub(super) fn is_used(ctx: &Context, core: &Core) -> bool {
    let with_space = core.others().filter(|it| !ctx.space.is_full_at(*it, ctx.now));
    (ctx.space.is_short() || with_space.count() + 1 < core.quorum())
        && core.connected(&ctx.net).count() + 1 >= core.quorum()
}

pub(super) fn respond(net: &mut Network, core: &Core, to: NodeId, nonce: [u64; 2]) {
    if core.votes() {
        let index = read::reported(&core.state);
        let signature = core.signer.sign(&Statement::read_index(to, nonce, index));
        core.send(net, to, Lane::Control, &PbftBody::ReadIndexResponse { nonce, index, signature });
    }
}

impl Round {
    fn new(ctx: &mut Context, number: u64) -> Self {
        let id = ReadId { node: ctx.options.node, boot: ctx.options.boot, number };
        let nonce = [id.boot, ctx.numbers.random(0..=u64::MAX)];
        Self { id, nonce, sent: None, reports: BTreeMap::new() }
    }

    pub(super) fn on_response(
        &mut self,
        core: &Core,
        (from, nonce): (NodeId, [u64; 2]),
        index: Index,
        signature: &Signature,
    ) {
        let statement = Statement::read_index(core.state.id, nonce, index);
        if nonce == self.nonce && core.signer.has_signed(from, &statement, signature) {
            self.record(from, index);
        }
    }

    fn record(&mut self, by: NodeId, index: Index) {
        self.reports.entry(by).and_modify(|it| *it = index.min(*it)).or_insert(index);
    }

    /// The request is repeated: it may be lost, and a new view may replace a lock with a shorter one.
    fn send_if_due(&mut self, now: Millis, options: &ShardOptions, net: &mut Network, core: &Core) {
        if self.sent.is_none_or(|at| now.since(at) >= options.election_ms() / 2) {
            self.sent = Some(now);
            self.record(core.state.id, read::reported(&core.state));
            core.multicast(net, &PbftBody::ReadIndex { nonce: self.nonce });
        }
    }
}

impl Replica {
    /// Ends the round if it is confirmed or no longer needed, and begins the next one.
    pub(super) fn confirm_reads(&mut self, ctx: &mut Context) {
        let Self { core, clients, epoch, log, apply, .. } = self;
        if clients.intake.reads.is_empty() || !core.votes() || !is_used(ctx, core) {
            if epoch.read_round.take().is_some() {
                clients.intake.reads.forget_questions();
            }
            return;
        }
        let is_confirmed = |it: &mut Round| {
            read::is_confirmed(&core.params, core.committed(), log.is_open(), &it.reports)
        };
        if let Some(round) = epoch.read_round.take_if(is_confirmed) {
            clients.intake.reads.confirm(round.id, core.committed());
            clients.intake.run_reads(ctx, apply.given);
        }
        if epoch.read_round.is_none() {
            // Some may wait for a bundle that cannot be committed now.
            clients.intake.reads.forget_questions();
            if clients.intake.reads.has_arrived() {
                let round = epoch.read_round.insert(Round::new(ctx, clients.bundles.next()));
                clients.intake.reads.ask(round.id);
            }
        }
        if let Some(round) = &mut epoch.read_round {
            round.send_if_due(ctx.now, &ctx.options, &mut ctx.net, core);
        }
    }
}
