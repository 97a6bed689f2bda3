//! Tests of background jobs, which take the place of the threads. Their time slices have zero
//! length, so a background job is one query and one entry at most.

use super::*;
use crate::{Applier, Job, QueryId, StateEpoch, group::query::QUERY_AGE_MAX};
use bytes::Bytes;
use roadstead_base::state_machine::{
    Command, StateMachine, StateMachineError, StateRead, StateWrite,
};
use roadstead_spec::{
    Incarnation, Index, NodeId, Term,
    wire::body::{Bundle, Signature},
};
use roadstead_store::{EntryKind, entry::Entry, memory::MemoryEngine};

/// Joins its commands, in the store and in memory, and fails if the two differ or a command is `!`.
#[derive(Default)]
struct Text(Bytes);

impl StateMachine for Text {
    fn open(&mut self, state: &dyn StateRead) -> Result<(), StateMachineError> {
        self.0 = state.get(b"text")?.unwrap_or_default();
        Ok(())
    }

    fn apply(
        &mut self,
        commands: &[Command],
        state: &mut dyn StateWrite,
        answers: &mut Vec<Bytes>,
    ) -> Result<(), StateMachineError> {
        for command in commands {
            assert_ne!(command.payload, "!");
            self.0 = [self.query(b"", state)?, command.payload.clone()].concat().into();
            state.put("text".into(), self.0.clone());
            answers.push(self.0.clone());
        }
        Ok(())
    }

    fn query(&self, _: &[u8], state: &dyn StateRead) -> Result<Bytes, StateMachineError> {
        assert_eq!(state.get(b"text")?.unwrap_or_default(), self.0);
        Ok(self.0.clone())
    }

    fn is_slow(&self) -> bool {
        true
    }
}

/// Each query takes long, and is answered with itself.
struct Echo;

impl StateMachine for Echo {
    fn apply(
        &mut self,
        _: &[Command],
        _: &mut dyn StateWrite,
        _: &mut Vec<Bytes>,
    ) -> Result<(), StateMachineError> {
        Ok(())
    }

    fn query(&self, query: &[u8], _: &dyn StateRead) -> Result<Bytes, StateMachineError> {
        Ok(Bytes::copy_from_slice(query))
    }

    fn takes_long(&self, _: &[u8], _: &dyn StateRead) -> bool {
        true
    }
}

/// [`Text`], but not slow. A query that is not empty takes long.
#[derive(Default)]
struct Fast(Text);

impl StateMachine for Fast {
    fn apply(
        &mut self,
        commands: &[Command],
        state: &mut dyn StateWrite,
        answers: &mut Vec<Bytes>,
    ) -> Result<(), StateMachineError> {
        self.0.apply(commands, state, answers)
    }

    fn query(&self, query: &[u8], state: &dyn StateRead) -> Result<Bytes, StateMachineError> {
        Ok(self.0.query(query, state)?.len().to_string().into())
    }

    fn takes_long(&self, query: &[u8], _: &dyn StateRead) -> bool {
        !query.is_empty()
    }
}

const MACHINE_THREADS: usize = 2;
const TRANSFER: TransferId = TransferId { sender: NodeId(1), number: 1 };
const VIEW: Work = Work::SnapshotOpen { transfer: TRANSFER, to: NodeId(2), chunk_bytes: 1_000 };
const READ: Work = Work::SnapshotRead { transfer: TRANSFER, sequence: 0 };
const CLOSE_VIEW: Work = Work::SnapshotClose { transfer: TRANSFER };

fn open() -> Work {
    Work::Open { machine: Box::<Text>::default(), epoch: StateEpoch(1), log_base: Index(0) }
}

fn query() -> Work {
    Work::Query { id: QueryId(0), bytes_max: None, min_applied: Index(0), query: Bytes::new() }
}

/// A command for each letter. `[` begins a bundle of two, always with the same number.
fn apply(first: u64, letters: &str) -> Work {
    let signature = Signature([[0; 32]; 2]);
    let bundle = Bundle { by: NodeId(1), boot: 1, number: 1, count: 2, signature };
    let entries = letters.bytes().map(|letter| match letter {
        b'[' => (EntryKind::Bundle, bundle.to_payload().into()),
        _ => (EntryKind::Command, vec![letter].into()),
    });
    let entries = entries.map(|(kind, payload)| Entry { term: Term(1), kind, payload }).collect();
    Work::Apply { first: Index(first), entries, answers_from: Some(Index(0)) }
}

fn words(outcomes: Vec<Outcome>) -> Vec<String> {
    let word = |outcome| match outcome {
        Outcome::Applied { answers, .. } => format!("Applied {}", answers.len()),
        Outcome::Answered { answer: Ok(answer), .. } => format!("={}", answer.escape_ascii()),
        other => format!("{other:?}").split(' ').take(1).collect(),
    };
    outcomes.into_iter().map(word).collect()
}

struct Node(Applier);

impl Node {
    fn new() -> Self {
        let mut node = Self(Applier::new(Arc::new(MemoryEngine::new())).lending(MACHINE_THREADS));
        // With one thread, the order of long queries shows.
        node.0.background.reader_threads = 1;
        for local in 0..=SLOW_THREADS {
            node.ask(local, [open()]);
        }
        node
    }

    fn with_fast_groups() -> Self {
        let mut node = Self::new();
        for local in 0..=SLOW_THREADS {
            let machine = Box::<Fast>::default();
            node.ask(local, [Work::Open { machine, epoch: StateEpoch(1), log_base: Index(0) }]);
        }
        node
    }

    fn ask(&mut self, local: usize, work: impl IntoIterator<Item = Work>) -> Vec<Outcome> {
        let key = GroupKey { local: Local(local as u32), incarnation: Incarnation(1) };
        let mut jobs = work.into_iter().map(|work| Job::Group(key, work)).collect();
        let mut done = self.0.turn(self.0.now, &mut jobs).unwrap();
        while let Some(ticket) = self.0.sync_wanted() {
            done.extend(self.0.synced(&ticket.sync().unwrap()));
        }
        let outcome = |done| if let Done::Group(_, outcome) = done { Some(outcome) } else { None };
        done.into_iter().filter_map(outcome).collect()
    }

    /// Every thread runs so many background jobs.
    fn slices(&mut self, count: usize) -> Vec<String> {
        let slice = |_| {
            while let Some(job) = self.0.background_job() {
                self.0.returned(job.run(Duration::ZERO)).unwrap();
            }
            words(self.ask(0, []))
        };
        (0..count).flat_map(slice).collect()
    }
}

#[test]
fn groups_with_long_jobs_pass_their_threads_on() {
    let mut node = Node::new();
    for local in 1..=SLOW_THREADS {
        node.ask(local, [apply(1, "abcdefgh")]);
    }
    node.ask(0, [apply(1, "a")]);
    assert_eq!(node.slices(2), ["Applied 1"]);
    assert_eq!(node.slices(7), ["Applied 8"; SLOW_THREADS]);
}

#[test]
fn slices_show_no_part_of_a_job_and_repeat_no_bundle() {
    let mut node = Node::new();
    node.ask(0, [query(), query(), apply(1, "[ab"), apply(4, "[abc")]);
    assert_eq!(node.slices(6), ["="]);
    assert_eq!(node.slices(2), ["Applied 2", "Applied 1", "=abc"]);
    node.ask(0, [apply(8, "d"), query(), Work::Close]);
    assert_eq!(node.slices(1), ["Applied 1"]);
    assert_eq!(node.slices(1), ["=abcd", "Closed"]);
}

#[test]
fn a_failure_in_a_later_slice_leaves_nothing() {
    let mut node = Node::new();
    node.ask(0, [apply(1, "ab!")]);
    node.ask(0, [apply(4, "c"), query(), open(), query()]);
    assert_eq!(node.slices(5), ["Failed", "Failed", "Failed", "Opened", "="]);
}

#[test]
fn a_view_waits_for_earlier_entries_and_nothing_else() {
    let mut node = Node::new();
    assert!(node.ask(0, [apply(1, "ab"), query(), query(), VIEW, CLOSE_VIEW, VIEW]).is_empty());
    assert_eq!(node.slices(2), ["Applied 2", "SnapshotOpened", "SnapshotGone", "SnapshotOpened"]);
    let at_once = node.ask(0, [apply(3, "c"), READ, CLOSE_VIEW]);
    assert_eq!(words(at_once), ["SnapshotChunk", "SnapshotGone"]);
}

/// Method: the first queries wait in the group, the others behind a view that is held.
#[test]
fn queries_are_bounded_in_number_and_age() {
    let mut node = Node::new();
    for first in [apply(1, "abcd"), VIEW] {
        let queries = (0..=WAITING_QUERIES_MAX).map(|_| query());
        assert_eq!(words(node.ask(0, [first].into_iter().chain(queries))), ["Behind"]);
    }
    node.0.now = QUERY_AGE_MAX / 2;
    assert!(node.slices(1).is_empty());
    node.0.now = QUERY_AGE_MAX;
    assert_eq!(node.slices(1), vec!["Behind"; 2 * WAITING_QUERIES_MAX]);
    node.ask(0, [query()]);
    assert_eq!(node.slices(3), ["Applied 4", "SnapshotOpened", "=abcd"]);
}

#[test]
fn long_queries_of_groups_take_turns_and_are_bounded_in_age() {
    let mut node = Node::new();
    for (local, word) in [(0, "a"), (1, "b")] {
        let open = Work::Open { machine: Box::new(Echo), epoch: StateEpoch(1), log_base: Index(0) };
        let query = |_| Work::Query {
            id: QueryId(0),
            bytes_max: None,
            min_applied: Index(0),
            query: word.into(),
        };
        node.ask(local, [open].into_iter().chain((0..4).map(query)));
    }
    assert_eq!(node.slices(4), ["=a", "=a", "=b", "=a"]);
    node.0.now = QUERY_AGE_MAX;
    assert_eq!(node.slices(2), ["=b", "Behind", "Behind", "Behind"]);
}

/// Opens a group with three long queries, which are answered with `word`.
fn echoes(node: &mut Node, local: usize, word: &'static str) {
    let open = Work::Open { machine: Box::new(Echo), epoch: StateEpoch(1), log_base: Index(0) };
    let query = |_| Work::Query {
        id: QueryId(0),
        bytes_max: None,
        min_applied: Index(0),
        query: word.into(),
    };
    node.ask(local, [open].into_iter().chain((0..3).map(query)));
}

#[test]
fn the_group_that_has_used_less_query_time_goes_first() {
    let mut node = Node::new();
    echoes(&mut node, 0, "slow");
    echoes(&mut node, 1, "fast");
    node.0.now += Duration::from_secs(1);
    assert_eq!(node.slices(6), ["=slow", "=fast", "=fast", "=fast", "=slow", "=slow"]);
}

#[test]
fn one_group_leaves_a_thread_for_the_long_queries_of_others() {
    let mut node = Node::new();
    node.0.background.reader_threads = READER_THREADS;
    echoes(&mut node, 0, "slow");
    let _running = node.0.background_job().unwrap();
    assert!(node.0.background_job().is_none());
    echoes(&mut node, 1, "fast");
    assert_eq!(node.slices(3), ["=fast"; 3]);
}

#[test]
fn a_group_that_receives_a_snapshot_still_works_on_other_threads() {
    let (mut node, transfer) = (Node::new(), TRANSFER);
    node.ask(1, [apply(1, "abcd"), VIEW]);
    node.slices(4);
    let Some(Outcome::SnapshotChunk { chunk, .. }) = node.ask(1, [READ]).pop() else { panic!() };
    let begin = Work::StageBegin { transfer, at: EntryId { term: Term(1), index: Index(4) } };
    let work = [begin, query(), apply(1, "abc"), Work::StageChunk { transfer, chunk }];
    assert_eq!(words(node.ask(0, work)), ["StageWants"]);
    assert_eq!(node.slices(1), ["=", "Staged"]);
    node.ask(0, [Work::Install { epoch: StateEpoch(2) }, query()]);
    assert_eq!(node.slices(3), ["Applied 3", "Installed", "=abcd"]);
}

fn much(first: u64) -> Work {
    apply(first, &"a".repeat(100))
}

#[test]
fn groups_with_much_to_apply_take_turns_on_the_pool_and_hold_up_no_other() {
    let mut node = Node::with_fast_groups();
    for local in 1..=MACHINE_THREADS + 1 {
        assert!(node.ask(local, [much(1), query()]).is_empty());
    }
    assert_eq!(words(node.ask(0, [apply(1, "ab"), query()])), ["Applied 2", "=2"]);
    assert_eq!(node.slices(1), ["Applied 100", "Applied 100", "=100", "=100"]);
    assert_eq!(node.slices(1), ["Applied 100", "=100"]);
    assert_eq!(node.0.background_due(), None);
}

#[test]
fn a_group_that_always_has_much_to_apply_answers_short_and_long_queries() {
    let mut node = Node::with_fast_groups();
    let long = Work::Query {
        id: QueryId(0),
        bytes_max: None,
        min_applied: Index(0),
        query: "long".into(),
    };
    assert!(node.ask(0, [much(1), query(), long]).is_empty());
    assert!(node.ask(0, [much(101)]).is_empty());
    assert_eq!(node.slices(1), ["Applied 100", "=100"]);
    assert!(node.ask(0, [much(201), VIEW]).is_empty());
    assert_eq!(node.slices(1), ["=100", "Applied 100", "Applied 100", "SnapshotOpened"]);
}

#[test]
fn a_long_query_waits_for_its_group_to_come_back_from_the_pool() {
    let mut node = Node::with_fast_groups();
    let long = || Work::Query {
        id: QueryId(0),
        bytes_max: None,
        min_applied: Index(0),
        query: "long".into(),
    };
    node.ask(1, [long()]);
    node.ask(0, [long(), much(1)]);
    let reader = node.0.background.ready.remove(0);
    node.0.returned(reader.run(Duration::ZERO)).unwrap();
    assert_eq!(words(node.ask(0, [])), ["=0"]);
    assert_eq!(node.slices(2), ["Applied 100", "=100"]);
}

#[test]
fn a_failure_on_the_pool_leaves_nothing() {
    let mut node = Node::with_fast_groups();
    node.ask(0, [much(1), apply(101, "!")]);
    node.ask(0, [open(), query()]);
    assert_eq!(node.slices(2), ["Failed", "Failed", "Opened", "="]);
}

#[test]
fn a_slow_group_answers_a_bounded_number_of_queries_and_none_without_room() {
    let mut node = Node::new();
    node.0.set_answer_room(0);
    node.ask(0, (0..=QUERIES_MAX).map(|_| query()));
    assert!(node.0.background_job().is_none());
    assert_eq!(node.0.background_due(), Some(Duration::from_millis(1)));
    node.ask(0, [apply(1, "a")]);
    assert_eq!(node.slices(2), ["Applied 1"]);

    node.0.set_answer_room(1);
    node.ask(0, [apply(2, "bcd")]);
    let returned = node.0.background_job().unwrap().run(Duration::from_secs(60));
    assert_eq!(returned.done.len(), QUERIES_MAX + 1, "and one apply");
}

#[test]
fn long_queries_wait_for_room_and_for_their_thread() {
    let mut node = Node::with_fast_groups();
    let long = || Work::Query {
        id: QueryId(0),
        bytes_max: None,
        min_applied: Index(0),
        query: "long".into(),
    };
    node.ask(0, [long()]);
    node.ask(1, [long()]);
    assert_eq!((node.0.background.ready.len(), node.0.background_due()), (1, None));
    node.0.set_answer_room(0);
    assert_eq!(node.slices(2), ["=0"]);
    assert_eq!(node.0.background_due(), Some(Duration::from_millis(1)));
    assert_eq!(words(node.ask(1, [Work::Close])), ["=0", "Closed"]);
}

#[test]
fn without_a_pool_entries_go_before_a_long_query() {
    let mut node = Node::with_fast_groups();
    node.0.background.machine_threads = 0;
    let long = Work::Query {
        id: QueryId(0),
        bytes_max: None,
        min_applied: Index(0),
        query: "long".into(),
    };
    let half = "a".repeat(600);
    assert_eq!(words(node.ask(0, [long, apply(1, &half), apply(601, &half)])), ["Applied 600"]);
    assert_eq!(node.slices(2), ["Applied 600", "=1200"]);
}

#[test]
fn a_slow_group_is_closed_after_its_entries_and_after_its_queries() {
    for (work, answer) in [(apply(1, "a"), "Applied 1"), (query(), "=")] {
        let mut node = Node::new();
        assert!(node.ask(0, [work, Work::Close]).is_empty());
        assert_eq!(node.slices(1), [answer, "Closed"]);
    }
}

#[test]
fn slices_notice_a_gap_and_trace_what_they_apply() {
    let mut node = Node::new();
    node.0.buffers.traced = true;
    let Work::Apply { first, entries, .. } = apply(1, "a") else { panic!() };
    node.ask(0, [apply(1, "a")]);
    let returned = node.0.background_job().unwrap().run(Duration::ZERO);
    let [Done::Group(_, Outcome::Applied { content, .. })] = &returned.done[..] else { panic!() };
    assert_eq!(*content, roadstead_store::entry::content(first, &entries));
    node.ask(1, [apply(2, "a")]);
    assert_eq!(node.slices(1), ["Failed"]);
}

#[test]
fn a_change_of_pbft_members_resets_the_numbers_of_bundles() {
    use roadstead_spec::{
        pbft::epoch::{Seat, Stage},
        wire::body::{Ballot, Resolution},
    };
    let seats = Vec::from_iter((1..=4).map(|it| Seat { node: NodeId(it), key: [it as u8; 32] }));
    let ballot = Ballot { stage: Stage::Release, next: seats.try_into().unwrap() };
    let change = Bytes::from(Resolution { ballot, votes: Vec::new() }.to_payload());
    for (payload, again) in [(Bytes::new(), "Applied 0"), (change, "Applied 2")] {
        let entries = vec![Entry { term: Term(1), kind: EntryKind::Config, payload }];
        let config = Work::Apply { first: Index(4), entries, answers_from: None };
        let done = Node::with_fast_groups().ask(0, [apply(1, "[ab"), config, apply(5, "[ab")]);
        assert_eq!(words(done), ["Applied 2", "Applied 0", again]);
    }
}
