//! The members and learners that are catching up, by their own reports. Every member retains the
//! log for them, since a fetched segment needs the signatures of f + 1.
//!
//! Reports are not signed. A false one costs its sender proposals, and others a bounded log.

use super::{Replica, core::Core, peers::Peers};
use crate::{
    context::{Context, Network},
    timers::Millis,
    transfers::{Id, Margin, grace_ms},
};
use roadstead_spec::{Index, NodeId, wire::body::Fetch};
use std::collections::BTreeMap;

pub(super) const fn id(core: &Core, peer: NodeId) -> Id {
    Id { peer, local: core.key.local }
}

#[derive(Debug, Default)]
struct Laggard {
    committed: Index,
    /// The checkpoint whose state it receives.
    checkpoint: Index,
    since: Millis,
    heard: Millis,
}

#[derive(Debug, Default)]
pub(super) struct Laggards {
    all: BTreeMap<NodeId, Laggard>,
    /// This member had committed so far at least half an election timeout ago.
    settled: Index,
    /// What `settled` becomes next, and when that was committed.
    recent: (Index, Millis),
}

impl Laggards {
    pub(super) fn contains(&self, node: NodeId) -> bool {
        self.all.contains_key(&node)
    }

    pub(super) fn on_committed(&mut self, now: Millis, by: NodeId, committed: Index) {
        if committed < self.settled {
            let laggard =
                self.all.entry(by).or_insert(Laggard { since: now, ..Laggard::default() });
            (laggard.committed, laggard.heard) = (committed, now);
        } else {
            self.all.remove(&by);
        }
    }

    /// Learners send no status messages, but their fetches say as much.
    pub(super) fn on_fetch(&mut self, now: Millis, by: NodeId, fetch: Fetch) {
        if fetch.wanted.is_some_and(|wanted| fetch.signature_only && wanted.index == fetch.after) {
            let laggard =
                self.all.entry(by).or_insert(Laggard { since: now, ..Laggard::default() });
            (laggard.checkpoint, laggard.heard) = (fetch.after, now);
        } else {
            self.on_committed(now, by, fetch.after);
        }
    }

    pub(super) fn margin(&self, net: &Network, core: &Core, of: NodeId) -> Margin {
        let members = core.params.members();
        if !members.contains(of) {
            return Margin::LEARNER;
        }
        let keeps_up = |node| net.links.contains(&node) && !self.all.contains_key(&node);
        let healthy =
            members.iter().filter(|it| *it != of && (*it == core.state.id || keeps_up(*it)));
        Margin::new(healthy.count(), core.quorum())
    }

    /// Whether the log of `member` is far behind, and the others are a quorum.
    pub(super) fn is_dispensable(
        &self,
        net: &Network,
        core: &Core,
        peers: &Peers,
        member: NodeId,
    ) -> bool {
        self.all.contains_key(&member)
            && peers.standings.get(&member).is_some_and(|it| it.last < self.settled)
            && self.margin(net, core, member).has_quorum()
    }
}

impl Replica {
    /// Retains the log for the laggards, and reports their progress.
    pub(super) fn track_laggards(&mut self, ctx: &mut Context) {
        let Self { core, laggards, log, checkpoints, epoch, .. } = self;
        if ctx.now.since(laggards.recent.1) >= ctx.election_ms() / 2 {
            (laggards.settled, laggards.recent) = (laggards.recent.0, (core.committed(), ctx.now));
        }
        let nodes = || core.others().chain(core.learners.iter().copied());
        laggards.all.retain(|node, it| {
            let grace =
                grace_ms(ctx.election_ms(), ctx.net.links.contains(node), it.heard.since(it.since));
            ctx.now.since(it.heard) < grace && nodes().any(|it| it == *node)
        });
        let needs = |it: &Laggard| it.committed.max(it.checkpoint);
        for node in nodes() {
            let after = laggards.all.get(&node).map(needs).filter(|it| it.next() >= log.first);
            // Entries come from all members, so the primary reports for them.
            let fetches = laggards.all.get(&node).is_some_and(|it| after == Some(it.committed));
            if epoch.state_sender.serves(node) {
                ctx.transfers
                    .set_log_bytes(id(core, node), after.map(|it| log.size.bytes_after(it)));
            } else if fetches && core.leads() && ctx.net.links.contains(&node) {
                let bytes = after.map(|it| log.size.bytes_after(it));
                ctx.transfers.observe_log(ctx.now, id(core, node), bytes);
            } else {
                ctx.transfers.end(id(core, node));
            }
        }
        let (needed, last) = (laggards.all.values().map(needs).min(), core.state.log.last().index);
        checkpoints.retained.update(ctx, (&log.size, last), needed, checkpoints.state_bytes);
    }
}
