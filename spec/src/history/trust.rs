//! Which messages, leaders and snapshots a member trusts to belong to its own history.

use super::{History, LEADER_LASTS_TIMEOUTS, Rank, Summary, Verdict, committed, fit};
use crate::{
    EntryId, NodeId, Term,
    raft::{Message, Paper, Params, Rules, Slice, State, TermAt},
};
use alloc::collections::BTreeMap;

/// Another member, as its last handshake describes it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Peer {
    /// Its node.
    pub id: NodeId,
    /// Its boot nonce.
    pub boot: Option<u64>,
    /// Whether it sends summaries, for which NuRaft's header has no room.
    pub sends_history: bool,
}

/// What to do with a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Check {
    /// Give it to the core.
    Same,
    /// Drop it, send the own summary back, and ask for a [verdict](Trust::verdict): the sender has
    /// another history, of this rank.
    Diverged(Rank),
    /// Drop it and recover: this member lacks entries that it has acknowledged.
    LostEntries,
    /// Drop it: it is a response, which has no summary, and may belong to another history.
    Uncompared,
}

/// A leader whose history matched.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct Compared {
    id: NodeId,
    term: Term,
    /// The boot in which it won that term.
    boot: Option<u64>,
    /// Becomes the own history with its snapshot.
    history: History,
}

/// A member with another history.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
struct Rival {
    /// As of its last message.
    rank: Rank,
    /// Since when it has outranked this member by its leader alone.
    led_since: Option<u64>,
}

/// The history of a member, and what it has learnt of the others' since its start.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Trust {
    /// The driver keeps this in step with the log.
    pub own: History,
    leader: Option<Compared>,
    /// A leader that has contradicted this member, and its term. Its other appends may fit.
    refuted: Option<(NodeId, Term)>,
    rivals: BTreeMap<NodeId, Rival>,
}

impl Trust {
    /// Of a member that starts with this history on its disk.
    pub fn new(own: History) -> Self {
        Self { own, ..Self::default() }
    }

    /// Decides whether a message may reach the core.
    pub fn check(
        &mut self,
        params: &Params,
        state: &State,
        from: Peer,
        message: &Message,
        summary: Option<&Summary>,
    ) -> Check {
        let Some(theirs) = summary else {
            return self.check_response(params, state, from, message);
        };
        if self.own.diverges(state, theirs) {
            return Check::Diverged(theirs.rank);
        }
        let append = match message {
            Message::AppendEntries { term, slice, .. } if *term >= state.hard.term => {
                Some((*term, slice))
            }
            _ => None,
        };
        if let Some((term, slice)) = append
            && self.refutes(state, from.id, term, slice)
        {
            self.refuted = Some((from.id, term));
            return Check::Diverged(theirs.rank);
        }
        if theirs.shows_loss(state) {
            return Check::LostEntries;
        }
        if let Some((term, _)) = append {
            self.follow(from, term, &theirs.history);
        }
        self.rivals.remove(&from.id);
        Check::Same
    }

    fn check_response(
        &mut self,
        params: &Params,
        state: &State,
        from: Peer,
        message: &Message,
    ) -> Check {
        let is_doubtful = match message {
            Message::ReadIndexResponse { index: Some(_), .. } => !self.knows_boot(from),
            _ => answers_forgotten(params, state, message),
        };
        if is_doubtful && from.sends_history {
            return Check::Uncompared;
        }
        // The peer has compared the request. A refuted leader cannot see what this member has seen.
        if self.refuted.is_none_or(|(id, term)| id != from.id || term < state.hard.term) {
            self.rivals.remove(&from.id);
        }
        Check::Same
    }

    /// Whether an append proves another history without the help of openings, which older logs
    /// lack. This covers every append on which the core would halt: its term has another leader, or
    /// its sender lacks an entry that is committed here.
    fn refutes(&self, state: &State, from: NodeId, term: Term, slice: &Slice) -> bool {
        let current = state.leader().map(|id| (id, state.hard.term));
        let mut leaders = self.leader.iter().map(|it| (it.id, it.term)).chain(current);
        let conflict = match state.log.term_at(slice.prev.index) {
            TermAt::Known(own) if own != slice.prev.term => Some(slice.prev.index),
            TermAt::Known(_) | TermAt::Compacted => Paper::first_missing(&state.log, slice),
            TermAt::Beyond => None,
        };
        self.refuted == Some((from, term))
            || leaders.any(|(id, led)| led == term && id != from)
            || conflict.is_some_and(|index| index <= state.commit)
            || !fit(slice.last_id(), committed(state))
    }

    fn follow(&mut self, from: Peer, term: Term, history: &History) {
        // A member that holds nothing of a term may hear its leader open it a second time.
        let opening = history.0.last().filter(|it| it.term == term);
        let known = self.leader.as_mut().filter(|it| {
            (it.id, it.term) == (from.id, term)
                && opening.is_none_or(|opening| it.history.0.last() == Some(opening))
        });
        match known {
            Some(known) if history.0.len() > known.history.0.len() => {
                known.history = history.clone();
            }
            Some(_) => {}
            None => {
                let history = history.clone();
                self.leader = Some(Compared { id: from.id, term, boot: from.boot, history });
            }
        }
    }

    fn has_compared(&self, peer: NodeId, term: Term) -> bool {
        self.leader.as_ref().is_some_and(|it| (it.id, it.term) == (peer, term))
    }

    fn knows_boot(&self, peer: Peer) -> bool {
        self.leader.as_ref().is_some_and(|it| (it.id, it.boot) == (peer.id, peer.boot))
    }

    /// Whether requests may be forwarded to the core's leader. One that has restarted since it was
    /// compared may lead alone on an old copy of its data, and its responses carry no history.
    pub fn trusts_leader(&self, state: &State, leader: Peer) -> bool {
        !self.has_compared(leader.id, state.hard.term) || self.knows_boot(leader)
    }

    /// Whether a snapshot that is sent in `term` may reach the core: its sender's history has been
    /// compared, or never will be, or the core will refuse it as stale.
    pub fn accepts_snapshot(&self, state: &State, from: Peer, term: Term) -> bool {
        let is_compared = self.has_compared(from.id, term) && self.knows_boot(from);
        let is_due = from.sends_history && term >= state.hard.term;
        !self.is_rival(from.id) && (is_compared || !is_due)
    }

    /// A snapshot through `at` is installed in `term`. Returns the history to store with it.
    pub fn install(&mut self, term: Term, at: EntryId, keep_suffix: bool) -> History {
        if !keep_suffix {
            // Another leader's may have openings that were never committed.
            let sender = self.leader.as_ref().filter(|it| it.term == term);
            self.own = sender.map(|it| it.history.through(at.index)).unwrap_or_default();
        }
        self.own.through(at.index)
    }

    /// Whether a peer is known to have another history.
    pub fn is_rival(&self, peer: NodeId) -> bool {
        self.rivals.contains_key(&peer)
    }

    /// What this member must do about a peer with another history. `now` and the election `timeout`
    /// are in any one unit.
    pub fn verdict(
        &mut self,
        params: &Params,
        state: &State,
        (peer, theirs): (NodeId, Rank),
        now: u64,
        timeout: u64,
    ) -> Verdict {
        let rank = Rank::of(params, state, peer);
        let since = self.rivals.get(&peer).and_then(|it| it.led_since).unwrap_or(now);
        let led_since = rank.lacks_only_leader(theirs).then_some(since);
        self.rivals.insert(peer, Rival { rank: theirs, led_since });
        if led_since.is_some() && now.saturating_sub(since) < LEADER_LASTS_TIMEOUTS * timeout {
            return Verdict::Undecided;
        }
        rank.against(theirs)
    }

    /// A member with another history that need not yield to this one's. While there is one, this
    /// member serves no client.
    pub fn disputed_by(&self, params: &Params, state: &State) -> Option<NodeId> {
        let is_open = |(peer, rival): &(&NodeId, &Rival)| {
            Rank::of(params, state, **peer).against(rival.rank) != Verdict::Stands
        };
        self.rivals.iter().find(is_open).map(|(peer, _)| *peer)
    }
}

/// Whether `message` acknowledges entries that the group's only voter does not have. Alone, it can
/// lead a term again that it has forgotten, and responses to its earlier boot may be in flight.
pub fn answers_forgotten(params: &Params, state: &State, message: &Message) -> bool {
    matches!(message, Message::AppendEntriesResponse { result: Ok(at), .. } if *at > state.log.last())
        && params.config(&state.log).voters().eq([state.id])
}
