//! Detects members whose log has another history than this one's, as after a restore from an old
//! backup. Messages carry a summary of the sender's history; [`roadstead_spec::history`] compares
//! it, and decides which side yields.

use super::core::Core;
use crate::{
    condition::UNKNOWN_LINEAGE,
    context::{Context, encoded},
    legacy,
    timers::Millis,
};
use bytes::Bytes;
use roadstead_spec::{
    EntryId, Index, NodeId, Term,
    history::{History, LEADER_LASTS_TIMEOUTS, Opening, Rank, Summary, Verdict, answers_forgotten},
    raft::{Message, TermAt},
    wire::{FEATURE_HISTORY, Lane},
};
use std::collections::BTreeMap;

pub(super) const YIELDS: &str =
    "this member's history is not the group's; its data is being set aside";

/// The history of a member, and what it knows of the others'.
#[derive(Debug)]
pub(super) struct Histories {
    pub(super) own: History,
    /// The leader that was compared last, and its term.
    leader: Option<(NodeId, Term)>,
    /// The start in which it won that term.
    leader_boot: Option<u64>,
    /// Its history, which becomes the own one with its snapshot.
    leaders: History,
    /// Members that have another one, with their rank when they spoke last.
    others: BTreeMap<NodeId, Rank>,
    /// Since when each of them has outranked this member by its leader alone.
    led_since: BTreeMap<NodeId, Millis>,
}

/// What the summary in a message shows.
pub(super) enum Check {
    /// The message may go to the core.
    Same,
    /// The sender has another history.
    Diverged(Summary),
    /// This member lacks entries that it has acknowledged.
    LostEntries,
    /// The message is an answer, and may belong to another history. Answers carry no summary.
    Uncompared,
}

impl Histories {
    pub(super) fn new(own: History) -> Self {
        let (leaders, others, led_since) = Default::default();
        Self { own, leader: None, leader_boot: None, leaders, others, led_since }
    }

    /// See [`crate::Condition::lineage`]: the nonce of the group's first entry.
    pub(super) fn lineage(&self, core: &Core) -> u64 {
        match self.own.openings().first() {
            _ if core.state.commit == Index(0) => UNKNOWN_LINEAGE,
            Some(first) if first.after.index == Index(0) => u64::from_le_bytes(first.nonce),
            _ => 0,
        }
    }

    /// A snapshot through `at` is installed in `term`; returns the history to store with it.
    pub(super) fn install(&mut self, term: Term, at: EntryId, keep_suffix: bool) -> History {
        if !keep_suffix {
            // Another leader's may have openings that were never committed.
            let is_senders = self.leader.is_some_and(|(_, led)| led == term);
            self.own = if is_senders { self.leaders.through(at.index) } else { History::default() };
        }
        self.own.through(at.index)
    }

    /// The summary that goes with a message to `to`.
    pub(super) fn summary_for(
        &self,
        ctx: &Context,
        core: &Core,
        to: NodeId,
        message: &Message,
    ) -> Option<Summary> {
        let reads_it = ctx.features.has(to, FEATURE_HISTORY);
        reads_it.then(|| self.own.summary_with(&core.params, &core.state, to, message))?
    }

    /// Checks the summary of a message. A sender with another history gets this member's summary.
    pub(super) fn check(
        &mut self,
        ctx: &mut Context,
        core: &Core,
        from: NodeId,
        message: &Message,
        summary: Option<Summary>,
    ) -> Check {
        let is_doubtful = match message {
            Message::ReadIndexResponse { index: Some(_), .. } => !self.knows_start(ctx, from),
            _ => answers_forgotten(&core.params, &core.state, message),
        };
        if is_doubtful && ctx.features.has(from, FEATURE_HISTORY) {
            return Check::Uncompared;
        }
        if let Some(mut summary) = summary {
            // Some terms have no opening. An earlier committed entry may then show what the
            // newest does not, and the core would halt on it.
            if let Message::AppendEntries { slice, commit, .. } = message
                && slice.prev.index <= core.state.commit.min(*commit)
                && matches!(core.state.log.term_at(slice.prev.index), TermAt::Known(it) if it != slice.prev.term)
                && !self.own.diverges(&core.state, &summary)
            {
                summary.commit = slice.prev;
            }
            if self.own.diverges(&core.state, &summary) {
                if ctx.links.contains(&from) {
                    let own = self.own.summary(&core.params, &core.state, from);
                    encoded(own.encode(&core.route(from), ctx.out.peer(from, Lane::Control)));
                }
                return Check::Diverged(summary);
            }
            if summary.shows_loss(&core.state) {
                return Check::LostEntries;
            }
            if let Message::AppendEntries { term, .. } = message
                && *term >= core.state.hard.term
            {
                let is_another = self.leader.replace((from, *term)) != Some((from, *term));
                if is_another {
                    self.leader_boot = ctx.boots.get(&from).copied();
                }
                if is_another || summary.history.openings().len() > self.leaders.openings().len() {
                    self.leaders = summary.history;
                }
            }
        }
        self.others.remove(&from);
        self.led_since.remove(&from);
        Check::Same
    }

    /// The leader, unless it has started anew since it was compared. It may then lead alone on an
    /// old copy of its data, and neither its answers nor its digests carry a history.
    pub(super) fn trusted_leader(&self, ctx: &Context, core: &Core) -> Option<NodeId> {
        let was_compared = |leader| self.leader == Some((leader, core.state.hard.term));
        core.state.leader().filter(|it| !was_compared(*it) || self.knows_start(ctx, *it))
    }

    fn knows_start(&self, ctx: &Context, peer: NodeId) -> bool {
        self.leader.is_some_and(|(id, _)| id == peer)
            && ctx.boots.get(&peer) == self.leader_boot.as_ref()
    }

    /// Whether a snapshot that `from` sends in `term` may be taken: its history has been compared,
    /// or never will be.
    pub(super) fn has_compared(
        &self,
        ctx: &Context,
        core: &Core,
        from: NodeId,
        term: Term,
    ) -> bool {
        let is_compared = self.leader == Some((from, term));
        let is_due = ctx.features.has(from, FEATURE_HISTORY) && term >= core.state.hard.term;
        !self.others.contains_key(&from) && (is_compared || !is_due)
    }

    /// What this member must do about the history of `peer`; `None` if it does not diverge.
    pub(super) fn verdict(
        &mut self,
        ctx: &Context,
        core: &Core,
        peer: NodeId,
        theirs: &Summary,
    ) -> Option<Verdict> {
        if !self.own.diverges(&core.state, theirs) {
            return None;
        }
        let (group, is_news) = (core.group, self.others.insert(peer, theirs.rank).is_none());
        let rank = Rank::of(&core.params, &core.state, peer);
        let mut verdict = rank.against(theirs.rank);
        if rank.lacks_only_leader(theirs.rank) {
            let since = *self.led_since.entry(peer).or_insert(ctx.now);
            if ctx.now.since(since) < LEADER_LASTS_TIMEOUTS * ctx.shortest_wait() {
                verdict = Verdict::Undecided;
            }
        } else {
            self.led_since.remove(&peer);
        }
        if is_news && verdict == Verdict::Stands {
            tracing::warn!(%group, %peer, "the member has another history, and must yield");
        } else if is_news && verdict == Verdict::Undecided {
            tracing::error!(%group, "{}", explain_dispute(core, peer));
        }
        Some(verdict)
    }

    /// A member with another history that need not yield to this one's.
    pub(super) fn disputed_by(&self, core: &Core) -> Option<NodeId> {
        let is_open = |(peer, theirs): &(&NodeId, &Rank)| {
            Rank::of(&core.params, &core.state, **peer).against(**theirs) != Verdict::Stands
        };
        self.others.iter().find(is_open).map(|(peer, _)| *peer)
    }
}

pub(super) fn explain_dispute(core: &Core, peer: NodeId) -> String {
    format!(
        "node {peer} has another history of the group, and nothing says which is right; start \
         all other members; if that does not end it, stop those whose data is to go, and run \
         `roadstead group recover {} --lost NODE,…`",
        core.group
    )
}

/// The payload of the no-op at `index`, which opens a term of this member. Its nonce tells this
/// term from one with the same number in another history.
pub(super) fn opening(ctx: &mut Context, core: &Core, index: Index) -> Bytes {
    if legacy::needs_empty_noop(core) {
        return Bytes::new();
    }
    let (after, nonce) = (core.id_at(index.prev()), ctx.random(0..=u64::MAX).to_le_bytes());
    Opening { after, term: core.state.hard.term, nonce }.to_payload().into()
}
