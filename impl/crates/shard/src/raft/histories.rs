//! Connects a member to [`roadstead_spec::history`], which detects peers whose log has another
//! history, as after a restore from an old backup, and decides which side yields.

use super::{core::Core, legacy};
use crate::{
    condition::UNKNOWN_LINEAGE,
    context::{Context, Network, Numbers},
};
use roadstead_spec::{
    Index, NodeId, Term,
    history::{Check, History, Opening, Peer, Rank, Summary, Trust, Verdict},
    raft::Message,
    wire::Lane,
};
use roadstead_store::{Entry, EntryKind};

pub(super) const YIELDS: &str = "this replica's log has diverged from the group's; its data is \
    being saved to set-aside/, and the replica will then recover from the other members. \
    Acknowledged writes may be lost; see the `set_aside` alarm";

/// The history of a member, and what it knows of the others'.
#[derive(Debug)]
pub(super) struct Histories {
    pub(super) trust: Trust,
}

fn peer(net: &Network, id: NodeId) -> Peer {
    let boot = net.boots.get(&id).copied();
    // Only a hello has a boot number, and NuRaft's header has none.
    Peer { id, boot, sends_history: boot.is_some() && !net.legacy.speaks_legacy(id) }
}

impl Histories {
    pub(super) fn new(own: History) -> Self {
        Self { trust: Trust::new(own) }
    }

    /// See [`crate::Condition::lineage`]: the nonce of the group's first leader.
    pub(super) fn lineage(&self, core: &Core) -> u64 {
        let own = &self.trust.own;
        if own.has_lineage(core.state.commit) { own.lineage() } else { UNKNOWN_LINEAGE }
    }

    /// The summary that goes with a message to `to`.
    pub(super) fn summary_for(
        &self,
        net: &Network,
        core: &Core,
        to: NodeId,
        message: &Message,
    ) -> Option<Summary> {
        if net.legacy.speaks_legacy(to) {
            return None;
        }
        self.trust.own.summary_with(&core.params, &core.state, to, message)
    }

    /// See [`Trust::check`]. A sender with another history gets this member's summary.
    pub(super) fn check(
        &mut self,
        net: &mut Network,
        core: &Core,
        from: NodeId,
        message: &Message,
        summary: Option<&Summary>,
    ) -> Check {
        let check = self.trust.check(&core.params, &core.state, peer(net, from), message, summary);
        if matches!(check, Check::Diverged(_)) {
            let own = self.trust.own.summary(&core.params, &core.state, from);
            net.send(from, Lane::Control, |out| own.encode(&core.route(from), out));
        }
        check
    }

    /// See [`Trust::trusts_leader`].
    pub(super) fn trusted_leader(&self, net: &Network, core: &Core) -> Option<NodeId> {
        core.state.leader().filter(|it| self.trust.trusts_leader(&core.state, peer(net, *it)))
    }

    /// See [`Trust::accepts_snapshot`].
    pub(super) fn accepts_snapshot(
        &self,
        net: &Network,
        core: &Core,
        from: NodeId,
        term: Term,
    ) -> bool {
        self.trust.accepts_snapshot(&core.state, peer(net, from), term)
    }

    /// See [`Trust::verdict`]. The first one about a peer is logged.
    pub(super) fn verdict(
        &mut self,
        ctx: &Context,
        core: &Core,
        peer: NodeId,
        theirs: Rank,
    ) -> Verdict {
        let (group, is_news) = (core.group, !self.trust.is_rival(peer));
        let (now, timeout) = (ctx.now.0, ctx.shortest_wait());
        let verdict = self.trust.verdict(&core.params, &core.state, (peer, theirs), now, timeout);
        if is_news && verdict == Verdict::Stands {
            roadstead_base::group_warn!(%group, %peer,
                "the peer's log has diverged from the group's; when the peer detects this, it \
                 saves its data to set-aside/ and recovers from the other members automatically");
        } else if is_news && verdict == Verdict::Undecided {
            tracing::error!(%group, "{}", explain_dispute(core, peer));
        }
        verdict
    }

    /// See [`Trust::disputed_by`].
    pub(super) fn disputed_by(&self, core: &Core) -> Option<NodeId> {
        self.trust.disputed_by(&core.params, &core.state)
    }
}

pub(super) fn explain_dispute(core: &Core, peer: NodeId) -> String {
    format!(
        "node {peer} has a conflicting history of the group, and it is unknown which is correct; \
         start all other members; if the conflict persists, stop the members whose data you want \
         to discard, and run `roadstead group recover {} --lost NODE,…`",
        core.group
    )
}

/// The no-op at `index`, which opens a term of this member, and its opening if that is detached. The
/// nonce tells this term from one with the same number in another history.
pub(super) fn open_term(
    numbers: &mut Numbers,
    core: &Core,
    index: Index,
) -> (Entry, Option<Opening>) {
    let (after, nonce) = (core.id_at(index.prev()), numbers.random(0..=u64::MAX).to_le_bytes());
    let opening = Opening { after, term: core.state.hard.term, nonce };
    let noop = |payload| Entry { term: opening.term, kind: EntryKind::Noop, payload };
    if legacy::needs_empty_noop(core) {
        (noop(bytes::Bytes::new()), Some(opening.detached()))
    } else {
        (noop(opening.to_payload().into()), None)
    }
}
