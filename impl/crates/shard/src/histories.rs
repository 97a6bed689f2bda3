//! A Raft group's member compares its history with those of the others, and acts on the verdict of
//! [`roadstead_spec::history`].

use super::{
    Lifecycle,
    context::{Context, encoded},
    replica::Replica,
};
use bytes::Bytes;
use roadstead_base::response::Rejection;
use roadstead_spec::{
    EntryId, GroupId, Index, NodeId, Term,
    history::{History, Opening, Rank, Summary, Verdict},
    raft::Message,
    wire::{FEATURE_HISTORY, Lane},
};
use std::collections::BTreeMap;

/// What clients get meanwhile. It may end by itself, when one of the histories elects a leader.
pub(super) const DISPUTED: Rejection = Rejection::Busy(
    "members of the group have different histories; see `roadstead status`, and `roadstead group \
     recover --help` if it lasts",
);
const YIELDS: &str = "this member's history is not the group's; its data is being set aside";

/// The history of a member, and what it knows of the others'.
#[derive(Debug)]
pub(crate) struct Histories {
    pub(super) own: History,
    /// The leader that was compared last, and its term.
    leader: Option<(NodeId, Term)>,
    /// Its history, which becomes the own one with its snapshot.
    leaders: History,
    /// Members that have another one, with their rank when they spoke last.
    others: BTreeMap<NodeId, Rank>,
}

impl Histories {
    pub(super) fn new(own: History) -> Self {
        Self { own, leader: None, leaders: History::default(), others: BTreeMap::new() }
    }

    /// A snapshot through `at` is installed in `term`; its history.
    pub(super) fn install(&mut self, term: Term, at: EntryId, keep_suffix: bool) -> History {
        if !keep_suffix {
            // Another leader's may have openings that were never committed.
            let is_senders = self.leader.is_some_and(|(_, led)| led == term);
            self.own = if is_senders { self.leaders.through(at.index) } else { History::default() };
        }
        self.own.through(at.index)
    }
}

impl Replica {
    /// The payload of the entry at `index`, which opens a term of this member.
    pub(super) fn opening(&self, ctx: &mut Context, index: Index) -> Bytes {
        // The legacy header carries only empty no-ops, and group 0 may be switched to it for as
        // long as it has its founders.
        let has_founders = self.state.log.configs().is_empty();
        if self.group == GroupId::DEFAULT && has_founders && self.config().members().count() > 1 {
            return Bytes::new();
        }
        let term = self.term_at(index.prev()).unwrap_or_default();
        let (after, nonce) = (EntryId { term, index: index.prev() }, ctx.random(0..=u64::MAX));
        Opening { after, term: self.state.hard.term, nonce: nonce.to_le_bytes() }
            .to_payload()
            .into()
    }

    /// What goes with a message to `to`.
    pub(super) fn summary_with(
        &self,
        ctx: &Context,
        to: NodeId,
        message: &Message,
    ) -> Option<Summary> {
        let reads_it = ctx.heirs.has(to, FEATURE_HISTORY);
        reads_it.then(|| self.histories.own.summary_with(&self.params, &self.state, to, message))?
    }

    /// Whether a message may go to the core. If not, its sender is told why.
    pub(super) fn shares_history(
        &mut self,
        ctx: &mut Context,
        from: NodeId,
        message: &Message,
        summary: Option<Summary>,
    ) -> bool {
        if let Some(summary) = summary.filter(|_| self.talks_to(ctx, from)) {
            if self.histories.own.diverges(&self.state, &summary) {
                if ctx.links.contains(&from) {
                    let own = self.histories.own.summary(&self.params, &self.state, from);
                    encoded(own.encode(&self.route(ctx, from), ctx.out.peer(from, Lane::Control)));
                }
                self.diverged(ctx, from, &summary);
                return false;
            }
            if summary.shows_loss(&self.state) {
                self.recover(ctx);
                ctx.out.lifecycle.push(Lifecycle::Lost(self.group, from));
                return false;
            }
            if let Message::AppendEntries { term, .. } = message
                && *term >= self.state.hard.term
            {
                let Histories { leader, leaders, .. } = &mut self.histories;
                let is_another = leader.replace((from, *term)) != Some((from, *term));
                if is_another || summary.history.openings().len() > leaders.openings().len() {
                    *leaders = summary.history;
                }
            }
        }
        self.histories.others.remove(&from);
        true
    }

    /// Whether a snapshot that `from` sends in `term` may be taken: its history has been compared,
    /// or never will be.
    pub(super) fn has_compared(&self, ctx: &Context, from: NodeId, term: Term) -> bool {
        let is_compared = self.histories.leader == Some((from, term));
        let is_due = ctx.heirs.has(from, FEATURE_HISTORY) && term >= self.state.hard.term;
        !self.histories.others.contains_key(&from) && (is_compared || !is_due)
    }

    /// A member says that it has this history.
    pub(super) fn diverged(&mut self, ctx: &mut Context, from: NodeId, theirs: &Summary) {
        if !self.talks_to(ctx, from) || !self.histories.own.diverges(&self.state, theirs) {
            return;
        }
        self.out_of_order.insert(from);
        let is_news = self.histories.others.insert(from, theirs.rank).is_none();
        let (group, peer) = (self.group, from);
        match Rank::of(&self.params, &self.state, from).against(theirs.rank) {
            Verdict::Stands if is_news => {
                tracing::warn!(%group, %peer, "the member has another history, and must yield");
            }
            Verdict::Stands => {}
            Verdict::Undecided => {
                if is_news {
                    tracing::error!(%group, "{}", self.explain_dispute(from));
                }
                ctx.out.lifecycle.push(Lifecycle::Removed(group)); // ends its watches
                self.intake.reject_reads(ctx, &DISPUTED);
            }
            Verdict::Yields => {
                // First of all, so that it does not lead again after a crash.
                self.recover(ctx);
                self.broken = Some(YIELDS.to_owned());
                ctx.out.lifecycle.push(Lifecycle::Diverged(self.key, group));
            }
        }
    }

    /// A member against whose history this one does not stand.
    pub(super) fn disputed_by(&self) -> Option<NodeId> {
        let is_open = |(peer, theirs): &(&NodeId, &Rank)| {
            Rank::of(&self.params, &self.state, **peer).against(**theirs) != Verdict::Stands
        };
        self.histories.others.iter().find(is_open).map(|(peer, _)| *peer)
    }

    pub(super) fn explain_dispute(&self, peer: NodeId) -> String {
        format!(
            "node {peer} has another history of the group, and nothing says which is right; start \
             all other members; if that does not end it, stop those whose data is to go, and run \
             `roadstead group recover {} --lost NODE,…`",
            self.group
        )
    }
}
