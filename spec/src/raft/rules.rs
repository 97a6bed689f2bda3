//! Every decision of the papers, named and cited.
//!
//! A handler gathers facts, asks a rule, and does what it says; so a mistake of the field can be
//! put back from outside by overriding one method, and a counting implementation shows which
//! outcome of which rule was ever reached. Dispatch is static: [`Paper`] costs nothing.

use super::{
    catch_up,
    config::{Config, Goal, Side},
    configs::Configs,
    effect::{Gate, HardState, Mark},
    log::{LogShape, Slice, TermAt},
    membership::{self, Unchanged},
    message::{Behind, Message, Round},
    params::{NodeSet, Params, VOTERS_MAX},
    state::{Flow, Leader, PendingRead, Progress, Recovering, Role, State},
    transfer,
};
use crate::{EntryId, Index, NodeId, Term};
use arrayvec::ArrayVec;

/// The decisions of the papers as default methods: pure functions over what the deciding node
/// knows.
pub trait Rules {
    // Terms and members.

    /// The configuration that decides: the newest in the log, committed or not. Paper §6.
    fn config_in_force<'a>(params: &'a Params, log: &'a LogShape, _commit: Index) -> &'a Config {
        params.config(log)
    }

    /// The highest value that a quorum has reached: a majority of each side. Paper §6.
    fn agreed<T: Ord + Copy + Default>(config: &Config, of: impl Fn(NodeId) -> T) -> T {
        let on = |side| {
            let values: ArrayVec<T, VOTERS_MAX> = config.side(side).map(&of).collect();
            nth_highest(values.iter().copied(), Self::quorum(values.len()))
        };
        if config.is_joint() { on(Side::Old).min(on(Side::New)) } else { on(Side::Old) }
    }

    /// How many voters are a majority. Paper §5.2.
    fn quorum(voters: usize) -> usize {
        voters / 2 + 1
    }

    /// The term that a message raises its receiver to, if it is higher. Paper fig. 2, "rules for
    /// servers": any RPC or answer does. A pre-vote does not (dissertation §9.6), nor does its
    /// grant, which names a term that nobody is in yet; a *refused* pre-vote names the refuser's
    /// own term: without that a short log in a high term and a long log in a low term refuse each
    /// other forever.
    fn term_of(message: &Message) -> Option<Term> {
        match message {
            Message::PreVote { .. }
            | Message::PreVoteResponse { granted: true, .. }
            | Message::Recovery { .. }
            | Message::RecoveryResponse { .. } => None,
            Message::PreVoteResponse { term, granted: false }
            | Message::RequestVote { term, .. }
            | Message::RequestVoteResponse { term, .. }
            | Message::AppendEntries { term, .. }
            | Message::AppendEntriesResponse { term, .. }
            | Message::ReadIndex { term, .. }
            | Message::ReadIndexResponse { term, .. }
            | Message::TimeoutNow { term, .. } => Some(*term),
        }
    }

    /// Term and vote after seeing a term: a higher one forgets the vote, the same one keeps it.
    /// Paper fig. 2 and §5.2.
    fn hard_after(hard: HardState, seen: Term) -> HardState {
        if seen > hard.term { HardState { term: seen, vote: None, ..hard } } else { hard }
    }

    // Elections.

    /// "At least as up-to-date": the later last term, or the same one and a log that is no shorter.
    /// Paper §5.4.1.
    fn is_up_to_date(candidate: EntryId, own: EntryId) -> bool {
        candidate >= own
    }

    /// Whether to say "I would vote for you": no leader was heard within the minimum election
    /// timeout, and the vote would be given. Dissertation §9.6 and §4.2.3.
    fn grants_pre_vote(state: &State, from: NodeId, term: Term, last: EntryId) -> bool {
        let is_free = match &state.role {
            Role::Follower { heard, .. } => !heard,
            Role::PreCandidate { .. } | Role::Candidate { .. } => true,
            Role::Leader(_) | Role::Recovering(_) => false,
        };
        is_free
            && Self::grants_vote(Self::hard_after(state.hard, term), &state.log, from, term, last)
    }

    /// Whether a pre-vote counts as a sign of life of a leader (it does not: nobody would ever
    /// campaign). Dissertation §9.6.
    fn heard_after_pre_vote(heard: bool) -> bool {
        heard
    }

    /// Whether to vote: in the own term, for at most one candidate, and only for a log that is
    /// up-to-date. Paper fig. 2, RequestVote.
    fn grants_vote(
        hard: HardState,
        log: &LogShape,
        from: NodeId,
        term: Term,
        last: EntryId,
    ) -> bool {
        term == hard.term
            && hard.vote.is_none_or(|vote| vote == from)
            && Self::is_up_to_date(last, Self::newest_held(hard, log))
    }

    /// Whether an answer is a vote in the election that is on: older terms' answers are not. Paper
    /// §5.2.
    fn counts_vote(asked: Term, answered: Term, granted: bool) -> bool {
        granted && answered == asked
    }

    /// Whose answers count: not those of learners, nor of strangers. Dissertation §4.2.1.
    fn has_a_vote(config: &Config, id: NodeId) -> bool {
        config.is_voter(id)
    }

    /// Whether those who voted elect. Paper §5.2.
    fn elects(config: &Config, granted: &NodeSet) -> bool {
        Self::agreed(config, |id| granted.contains(id))
    }

    /// When RequestVote may leave: not before the own term and vote are durable. A candidate that
    /// asks, crashes and forgets could otherwise count an answer to its first life in the same term
    /// of its second one. Paper §5.2 with fig. 2 ("updated on stable storage before responding").
    fn request_vote_gate() -> Gate {
        Gate::AfterPersist
    }

    /// When a vote may leave: not before it is durable. Paper fig. 2.
    fn vote_gate() -> Gate {
        Gate::AfterPersist
    }

    /// Whether a leader goes on after an election timeout: it heard a quorum, itself included.
    /// Dissertation §6.2.
    fn still_leads(config: &Config, leader: &Leader) -> bool {
        Self::agreed(config, |id| leader.peers.get(id).is_none_or(|peer| peer.heard))
    }

    /// Whether a leader steps down when its disk does not answer: it can take part in no decision,
    /// yet would block all others.
    fn leads_on_stalled_disk() -> bool {
        false
    }

    /// How many empty entries open a term: only an entry of its own tells a leader which older
    /// entries are committed. Paper §8.
    fn opening_entries() -> u64 {
        1
    }

    // Transfers of the leadership, see `transfer.rs`.

    /// Whether this member can make another one its heir. Dissertation §3.10.
    fn may_transfer(state: &State, to: NodeId) -> bool {
        transfer::may_transfer(state, to)
    }

    /// Whether a leader appends what clients write: not while it has an heir, whose log would never
    /// be complete. Dissertation §3.10, step 1.
    fn takes_writes(leader: &Leader) -> bool {
        leader.heir.is_none()
    }

    /// Whether the heir may be told to campaign: once it holds the whole log. Dissertation §3.10,
    /// step 2.
    fn is_ready(heir: &Progress, log: &LogShape) -> bool {
        transfer::is_ready(heir, log.last_id())
    }

    /// Whether to campaign because the leader says so. A word that comes late, when the log or the
    /// leader is another one, is ignored. Dissertation §3.10, step 3.
    fn takes_over(state: &State, from: NodeId, term: Term, last: EntryId) -> bool {
        transfer::takes_over(state, from, term, last) && Self::may_campaign(state.hard, &state.log)
    }

    /// The heir after an election timeout in which it did not take over: none, and the leader takes
    /// writes again. Dissertation §3.10.
    fn heir_after_timeout(_heir: Option<NodeId>) -> Option<NodeId> {
        None
    }

    // Changes of the members, see `membership.rs`.

    /// Whether a member may append a configuration: it leads, has no heir, and has committed both
    /// the configuration before and an entry of its term. Dissertation §4.1; Ongaro, "bug in
    /// single-server membership changes" (raft-dev, 2015).
    fn may_configure(state: &State) -> bool {
        state.as_leader().is_some_and(|leader| {
            leader.heir.is_none() && state.commit >= leader.opened_at.max(state.log.configured_at())
        })
    }

    /// The configuration with which a change begins, if `on` is the index of the newest one and
    /// that is not joint. Dissertation §4.3.
    ///
    /// # Errors
    /// Why it does not begin.
    fn first_config(
        params: &Params,
        state: &State,
        on: Index,
        goal: &Goal,
    ) -> Result<Config, Unchanged> {
        membership::first_config(params, state, (on, goal), Self::may_configure(state))
    }

    /// What is appended when `next` is due: that, also if it is joint and only one voter changes.
    /// Dissertation §4.3.
    fn appended(_before: &Config, next: Config) -> Config {
        next
    }

    /// What a leader knows of a new member: nothing, also if it was one before. Dissertation
    /// §4.2.1.
    fn progress_of_joiner(log: &LogShape) -> Progress {
        Progress::unknown(log)
    }

    /// Whether a learner can vote without stalling the group: it holds the newest configuration,
    /// and one message brings the rest. Dissertation §4.2.1.
    fn has_caught_up(params: &Params, state: &State, learner: &Progress) -> bool {
        membership::has_caught_up(params, state, learner)
    }

    /// Whether a leader goes on when this configuration is committed. Dissertation §4.2.2.
    fn stays_leader(config: &Config, id: NodeId) -> bool {
        config.is_voter(id)
    }

    /// Who campaigns: voters, and who has lost its vote until it knows that to be committed. It may
    /// be the only one that holds that entry. Dissertation §4.2.2, figure 4.6.
    fn is_eligible(params: &Params, state: &State) -> bool {
        let State { id, log, commit, .. } = state;
        let before = params.config_at(log, log.configured_at().prev().max(*commit));
        params.config(log).is_voter(*id) || before.is_voter(*id)
    }

    /// The configuration of a log that a snapshot replaces: the snapshot's, whole. Paper §7.
    fn configs_after_install(_log: &LogShape, of_snapshot: &Configs) -> Configs {
        of_snapshot.clone()
    }

    // Members that lost data, see `recovery.rs`.

    /// What a member that lost data does not hear before it knows how far it may have been:
    /// everything but answers to its question.
    fn is_deaf(role: &Role, message: &Message) -> bool {
        matches!(role, Role::Recovering(_)) && !matches!(message, Message::RecoveryResponse { .. })
    }

    /// What counts as a voter's last entry: the newest one that it holds, or may have held before
    /// it lost data. Paper §5.4.1.
    fn newest_held(hard: HardState, log: &LogShape) -> EntryId {
        log.last_id().max(hard.held)
    }

    /// Whether a member may ask for votes: not with a log that lacks what it may have acknowledged.
    fn may_campaign(hard: HardState, log: &LogShape) -> bool {
        log.last_id() >= hard.held
    }

    /// Whether enough have answered to know how far a member may have been: every other one must.
    /// One that was alone may have forgotten that it is not any more, so nobody is not enough.
    fn has_recovered(params: &Params, id: NodeId, recovering: &Recovering) -> bool {
        !recovering.answered.is_empty() && recovering.silent(params, id).is_empty()
    }

    /// Whether a member may have committed entries under this configuration or the next, and so
    /// changed the members, without any other member. Then no answer shows how far it has been.
    fn decides_alone(config: &Config, id: NodeId) -> bool {
        let is_it = |voter| voter == id;
        config.is_quorum(is_it) || (config.is_joint() && config.in_the_end().is_quorum(is_it))
    }

    /// Term and vote with which it goes on. If its log reaches as far as anybody's it lost no
    /// entry: it stays in the latest term, in which it has no vote to give any more. Otherwise it
    /// enters the next one, and a leader with it, which would count what is gone.
    fn hard_after_recovery(state: &State, recovering: &Recovering) -> HardState {
        let State { id, hard, log, .. } = state;
        let (term, held) = (hard.term.max(recovering.term), recovering.last);
        if log.last_id() < held {
            return HardState { term: term.next(), vote: None, held };
        }
        let vote = hard.vote.filter(|_| term == hard.term).unwrap_or(*id);
        HardState { term, vote: Some(vote), held }
    }

    /// Whether a recovering member asks the leader of `term` for a read index. See `rejoin.rs`.
    fn asks_leader(recovering: &Recovering, term: Term) -> bool {
        recovering.nonce != 0 && recovering.asks_from.is_some_and(|lowest| term >= lowest)
    }

    /// The term that it moves to after its first read index: the next, which forces an election.
    fn term_after_confirmation(confirmed: Term) -> Term {
        confirmed.next()
    }

    /// Whether the leader of `term` was elected after the loss. Only its entries defeat every
    /// campaign that may hold a forgotten vote.
    fn is_elected_after_loss(recovering: &Recovering, term: Term) -> bool {
        recovering.confirmed.is_some_and(|confirmed| term > confirmed)
    }

    /// Term and vote with which it resumes when such a leader has committed `held`. It may have
    /// voted in that term before the loss.
    fn hard_after_rejoin(state: &State, held: EntryId) -> HardState {
        let HardState { term, vote, .. } = Self::hard_after(state.hard, held.term);
        HardState { term, vote: vote.or(Some(state.id)), held }
    }

    // Replication, follower.

    /// Whether the entry before the new ones is the leader's. What the snapshot covers is
    /// committed, so every leader has it. Paper §5.3.
    fn prev_matches(log: &LogShape, prev: EntryId) -> bool {
        match log.term_at(prev.index) {
            TermAt::Known(term) => term == prev.term,
            TermAt::Compacted => true,
            TermAt::Beyond => false,
        }
    }

    /// Whether an AppendEntries of the current leader restarts the election timer, also when its
    /// entries do not fit. Paper §5.2.
    fn restarts_election_timer(_matches: bool) -> bool {
        true
    }

    /// The first entry of the slice that the log lacks; what the log has instead goes, and only
    /// then. Paper fig. 2, AppendEntries 3 and 4.
    fn first_missing(log: &LogShape, slice: &Slice) -> Option<Index> {
        catch_up::first_missing(log, slice)
    }

    /// What an accepted append proves to match the leader's log: what it carried, not what else
    /// lies here. Paper §5.3.
    fn verified(_log: &LogShape, slice: &Slice) -> Index {
        slice.last
    }

    /// The follower's commit index: never back, never beyond what this message proved. Paper fig.
    /// 2, AppendEntries 5 ("index of last new entry").
    fn follower_commit(state: &State, leader_commit: Index, verified: Index) -> Index {
        state.commit.max(leader_commit.min(verified))
    }

    /// When the acknowledgement of an append may leave: not before everything that was written is
    /// durable. Paper fig. 2.
    fn append_answer_gate() -> Gate {
        Gate::AfterPersist
    }

    // Replication, leader.

    /// Whether a leader may send appends: only in a term that it cannot forget. One that needed
    /// votes made its term durable before it asked for them. One that elected itself has not, and
    /// after a crash would lead the term again, with other entries than its learners hold.
    fn may_replicate(config: &Config, id: NodeId, leader: &Leader) -> bool {
        leader.durable >= leader.opened_at || !Self::elects(config, &NodeSet::of(id))
    }

    /// How far a new leader's own log counts as durable: nothing is known until its first write
    /// returns. Dissertation §10.2.1.
    fn durable_at_start(_log: &LogShape) -> Index {
        Index(0)
    }

    /// How far it counts after an append that was only issued: no further. Dissertation §10.2.1.
    fn durable_after_append(durable: Index, _last: Index) -> Index {
        durable
    }

    /// How far it counts after a completed write: leaders never truncate, so within a term an index
    /// is unambiguous; older terms' writes say nothing. Dissertation §10.2.1.
    fn durable_after(durable: Index, term: Term, mark: Mark) -> Index {
        if mark.term == term { durable.max(mark.index) } else { durable }
    }

    /// A peer's match index after an acknowledgement: late ones do not take it back. Paper §5.3.
    fn matched_after(matched: Index, acknowledged: Index) -> Index {
        matched.max(acknowledged)
    }

    /// The highest index that a quorum holds durably. Paper §5.3.
    fn quorum_index(config: &Config, leader: &Leader) -> Index {
        // The one member that is no peer is the leader itself.
        Self::agreed(config, |id| leader.peers.get(id).map_or(leader.durable, |peer| peer.matched))
    }

    /// Whether an index may be committed by counting: only if its entry is of the leader's own
    /// term. Paper §5.4.2, figure 8.
    fn may_commit(log: &LogShape, term: Term, index: Index) -> bool {
        log.term_at(index) == TermAt::Known(term)
    }

    /// Where a refused leader asks next: the `prev` of its next probe, below the refused one. Paper
    /// §5.3 ("the protocol can be optimized").
    fn retry_at(log: &LogShape, slice_entries_max: u32, behind: &Behind) -> Index {
        catch_up::retry_at(log, slice_entries_max, behind)
    }

    /// Whether a peer that is being sent a snapshot gets heartbeats: otherwise it starts elections.
    /// Paper §5.2 and §7.
    fn beats_during_snapshot() -> bool {
        true
    }

    // Reads.

    /// The round that a new read waits for: one that starts after it arrived. Dissertation §6.4.
    fn read_round(leader: &Leader) -> Round {
        Round(leader.round.0.saturating_add(1))
    }

    /// The newest round that a quorum confirmed, the leader included. Dissertation §6.4.
    fn confirmed_round(config: &Config, leader: &Leader) -> Round {
        Self::agreed(config, |id| leader.peers.get(id).map_or(leader.round, |peer| peer.round))
    }

    /// Whether the commit index covers everything that older leaders committed. Paper §8.
    fn may_answer_reads(leader: &Leader, commit: Index) -> bool {
        commit >= leader.opened_at
    }

    /// How far the state machine must be before the read: everything committed when it arrived.
    /// Dissertation §6.4.
    fn read_index(leader: &Leader, read: &PendingRead) -> Index {
        read.index.max(leader.opened_at)
    }

    // Snapshots.

    /// Whether a received snapshot tells anything new. Paper §7 ("if … describes a prefix of its
    /// log … retained").
    fn installs(state: &State, at: EntryId) -> bool {
        at.index > state.commit
    }

    /// Whether entries behind the snapshot stay: only if the log holds the snapshot's last entry.
    /// Paper fig. 13, InstallSnapshot 6 and 7.
    fn keeps_suffix(log: &LogShape, at: EntryId) -> bool {
        log.holds(at)
    }

    /// The applied index after a report, which may be late: never back, never beyond the commit
    /// index. Paper fig. 2.
    fn applied_after(state: &State, through: Index) -> Index {
        state.applied.max(through.min(state.commit))
    }

    /// How far the log may be compacted when a snapshot through `at` is durable: behind it by a
    /// trailing window, a longer one for a peer that is being sent a snapshot. Paper §7,
    /// dissertation §5.1.
    fn compact_through(params: &Params, state: &State, at: Index) -> Index {
        let limits = params.limits();
        let usual = Index(at.0.saturating_sub(limits.keep_entries));
        let transfers = state.as_leader().into_iter().flat_map(|leader| leader.peers.iter());
        let pinned = transfers.filter_map(|(_, progress)| match progress.flow {
            Flow::Snapshot { at } => Some(at.index),
            Flow::Probe { .. } | Flow::Replicate { .. } => None,
        });
        match pinned.min() {
            Some(pinned) => {
                usual.min(pinned.max(Index(at.0.saturating_sub(limits.keep_entries_transfer))))
            }
            None => usual,
        }
    }
}

/// The highest value that at least `count` of the values reach; the lowest possible if there is
/// none. Quadratic, but for seven at most, and cheaper than sorting a copy.
fn nth_highest<T: Ord + Copy + Default>(
    values: impl Iterator<Item = T> + Clone,
    count: usize,
) -> T {
    let reached = |value: &T| values.clone().filter(|other| other >= value).count() >= count;
    values.clone().filter(reached).max().unwrap_or_default()
}

/// The papers, unchanged: overrides nothing.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Paper;

impl Rules for Paper {}
