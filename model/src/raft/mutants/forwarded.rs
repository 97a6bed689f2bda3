//! The copy of the core that all mutants share.

use crate::forward::forward_rules;
use roadstead_spec::{
    EntryId, Index, NodeId, Term,
    raft::{
        Behind, Config, Configs, Effect, Event, Gate, Goal, HardState, Leader, LogShape, Mark,
        Message, NodeSet, Params, PendingRead, Progress, Recovering, Role, Round, Rules, Slice,
        State, Unchanged, step_with,
    },
};

forward_rules! {
    fn config_in_force<'a>(params: &'a Params, log: &'a LogShape, commit: Index) -> &'a Config;
    fn quorum(voters: usize) -> usize;
    fn term_of(message: &Message) -> Option<Term>;
    fn hard_after(hard: HardState, seen: Term) -> HardState;
    fn is_up_to_date(candidate: EntryId, own: EntryId) -> bool;
    fn grants_pre_vote(state: &State, from: NodeId, term: Term, last: EntryId) -> bool;
    fn heard_after_pre_vote(heard: bool) -> bool;
    fn grants_vote(hard: HardState, log: &LogShape, from: NodeId, term: Term, last: EntryId)
        -> bool;
    fn counts_vote(asked: Term, answered: Term, granted: bool) -> bool;
    fn has_a_vote(config: &Config, id: NodeId) -> bool;
    fn elects(config: &Config, granted: &NodeSet) -> bool;
    fn request_vote_gate() -> Gate;
    fn vote_gate() -> Gate;
    fn still_leads(config: &Config, leader: &Leader) -> bool;
    fn leads_on_stalled_disk() -> bool;
    fn opening_entries() -> u64;
    fn may_transfer(state: &State, to: NodeId) -> bool;
    fn takes_writes(leader: &Leader) -> bool;
    fn is_ready(heir: &Progress, log: &LogShape) -> bool;
    fn takes_over(state: &State, from: NodeId, term: Term, last: EntryId) -> bool;
    fn heir_after_timeout(heir: Option<NodeId>) -> Option<NodeId>;
    fn may_configure(state: &State) -> bool;
    fn first_config(params: &Params, state: &State, on: Index, goal: &Goal)
        -> Result<Config, Unchanged>;
    fn appended(before: &Config, next: Config) -> Config;
    fn progress_of_joiner(log: &LogShape) -> Progress;
    fn has_caught_up(params: &Params, state: &State, learner: &Progress) -> bool;
    fn stays_leader(config: &Config, id: NodeId) -> bool;
    fn is_eligible(params: &Params, state: &State) -> bool;
    fn configs_after_install(log: &LogShape, of_snapshot: &Configs) -> Configs;
    fn is_deaf(role: &Role, message: &Message) -> bool;
    fn newest_held(hard: HardState, log: &LogShape) -> EntryId;
    fn may_campaign(hard: HardState, log: &LogShape) -> bool;
    fn has_recovered(params: &Params, id: NodeId, recovering: &Recovering) -> bool;
    fn decides_alone(config: &Config, id: NodeId) -> bool;
    fn hard_after_recovery(state: &State, recovering: &Recovering) -> HardState;
    fn asks_leader(recovering: &Recovering, term: Term) -> bool;
    fn term_after_confirmation(confirmed: Term) -> Term;
    fn is_elected_after_loss(recovering: &Recovering, term: Term) -> bool;
    fn hard_after_rejoin(state: &State, held: EntryId) -> HardState;
    fn prev_matches(log: &LogShape, prev: EntryId) -> bool;
    fn restarts_election_timer(matches: bool) -> bool;
    fn first_missing(log: &LogShape, slice: &Slice) -> Option<Index>;
    fn verified(log: &LogShape, slice: &Slice) -> Index;
    fn follower_commit(state: &State, leader_commit: Index, verified: Index) -> Index;
    fn append_answer_gate() -> Gate;
    fn may_replicate(config: &Config, id: NodeId, leader: &Leader) -> bool;
    fn durable_at_start(log: &LogShape) -> Index;
    fn durable_after_append(durable: Index, last: Index) -> Index;
    fn durable_after(durable: Index, term: Term, mark: Mark) -> Index;
    fn matched_after(matched: Index, acknowledged: Index) -> Index;
    fn quorum_index(config: &Config, leader: &Leader) -> Index;
    fn may_commit(log: &LogShape, term: Term, index: Index) -> bool;
    fn retry_at(log: &LogShape, slice_entries_max: u32, behind: &Behind) -> Index;
    fn beats_during_snapshot() -> bool;
    fn read_round(leader: &Leader) -> Round;
    fn confirmed_round(config: &Config, leader: &Leader) -> Round;
    fn may_answer_reads(leader: &Leader, commit: Index) -> bool;
    fn read_index(leader: &Leader, read: &PendingRead) -> Index;
    fn installs(state: &State, at: EntryId) -> bool;
    fn keeps_suffix(log: &LogShape, at: EntryId) -> bool;
    fn applied_after(state: &State, through: Index) -> Index;
    fn compact_through(params: &Params, state: &State, at: Index) -> Index;
    {
        fn agreed<T: Ord + Copy + Default>(_: &Config, _: impl Fn(NodeId) -> T) -> T {
            unreachable!("only other rules call `agreed`, and they call the mutant's own")
        }
    }
}
