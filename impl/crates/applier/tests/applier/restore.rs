//! The messages that restore a group from a backup.

use crate::support::{FIRST_EPOCH, Node, Tally, group};
use bytes::Bytes;
use roadstead_applier::{Done, Job, Outcome, QueryId, Work, standing};
use roadstead_base::{
    answer::Withheld,
    nuraft::{Action, Answer, Step},
    restore::{Begin, Body, Closure, Message, Order, Progress, Status, link},
    state_machine::{Command, StateMachine, StateMachineError, StateRead, StateWrite},
};
use roadstead_spec::{
    Index, NodeId, Term,
    restore::Stage,
    sessions::{Client, Stamp},
    wire::body::{Bundle, Numbered, Signature},
};
use roadstead_store::{Entry, EntryKind};
use sha2::{Digest, Sha256};

/// A [`Tally`] whose items are its changes, and whose key `keep` outlasts a restore.
#[derive(Default)]
struct Restorable(Tally);

impl StateMachine for Restorable {
    fn open(&mut self, state: &dyn StateRead) -> Result<(), StateMachineError> {
        self.0.open(state)
    }

    fn changes(&self, state: &dyn StateRead) -> Result<u64, StateMachineError> {
        Ok(crate::support::text(&self.0.query(b"count", state)?).parse().unwrap())
    }

    fn outlasts_restore(&self, key: &[u8]) -> bool {
        key == b"keep"
    }

    fn apply(
        &mut self,
        commands: &[Command],
        state: &mut dyn StateWrite,
        answers: &mut Vec<Bytes>,
    ) -> Result<(), StateMachineError> {
        self.0.apply(commands, state, answers)
    }

    fn query(&self, query: &[u8], state: &dyn StateRead) -> Result<Bytes, StateMachineError> {
        self.0.query(query, state)
    }
}

struct Member {
    node: Node,
    applied: Index,
    closures: Vec<Option<Closure>>,
}

impl Member {
    fn new() -> Self {
        let mut member =
            Self { node: Node::with_groups(&[]), applied: Index(0), closures: Vec::new() };
        member.restart();
        member
    }

    fn restart(&mut self) {
        self.run(Work::Open {
            machine: Box::<Restorable>::default(),
            epoch: FIRST_EPOCH,
            log_base: Index(0),
        });
    }

    fn run(&mut self, work: Work) -> Bytes {
        self.try_run(work).unwrap()
    }

    fn refusal(&mut self, command: &'static str) -> Withheld {
        let entries =
            vec![Entry { term: Term(1), kind: EntryKind::Command, payload: command.into() }];
        let first = self.applied.next();
        self.try_run(Work::Apply { first, entries, answers_from: Some(first) }).unwrap_err()
    }

    fn try_run(&mut self, work: Work) -> Result<Bytes, Withheld> {
        let mut last = Ok(Bytes::new());
        for done in self.node.turn(vec![Job::Group(group(1), work)]) {
            match done {
                Done::Group(_, Outcome::Closure(closure)) => self.closures.push(closure),
                Done::Group(_, Outcome::Applied { through, mut answers, .. }) => {
                    (self.applied, last) = (through.index, answers.remove(0).1);
                }
                Done::Group(_, Outcome::Answered { answer, .. }) => last = answer,
                Done::Group(_, Outcome::Opened { .. }) => {}
                other => panic!("{other:?}"),
            }
        }
        last
    }

    fn apply(&mut self, entries: &[(EntryKind, Bytes)]) -> Bytes {
        let entries = entries
            .iter()
            .cloned()
            .map(|(kind, payload)| Entry { term: Term(1), kind, payload })
            .collect();
        self.run(Work::Apply { first: self.applied.next(), entries, answers_from: Some(Index(0)) })
    }

    fn write(&mut self, command: impl Into<Bytes>) -> Bytes {
        self.apply(&[(EntryKind::Command, command.into())])
    }

    fn send(&mut self, message: &Message) -> Progress {
        Progress::decode(&self.write(message.encode())).unwrap()
    }

    fn progress(&mut self, backup: &[Message]) -> Progress {
        let Message::Begin(begin) = &backup[0] else { panic!("not a backup") };
        let query = Message::Ask { id: begin.id() }.encode();
        Progress::decode(&self.run(Work::Query {
            id: QueryId(0),
            bytes_max: None,
            min_applied: Index(0),
            query,
        }))
        .unwrap()
    }
}

/// The `Begin`, and a piece for each body.
fn backup(bodies: &[Body]) -> Vec<Message> {
    let (mut first, mut pieces) = ([0; 32], Vec::new());
    for body in bodies.iter().rev().map(Body::encode) {
        pieces.insert(0, (first, body.clone()));
        first = link(&Sha256::digest(body).into(), &first);
    }
    let begin = Begin { first, origin: None };
    let id = begin.id();
    let pieces = pieces.into_iter().map(|(next, body)| Message::Piece { id, next, body });
    [Message::Begin(begin)].into_iter().chain(pieces).collect()
}

fn items(continues: bool, key: &'static str, value: &'static str) -> Body {
    Body::Items { continues, items: vec![(key.into(), value.into())] }
}

#[test]
fn a_group_is_closed_until_it_has_all_pieces_in_order() {
    let mut member = Member::new();
    let messages =
        backup(&[items(false, "a", "1"), items(true, "a", "2"), Body::Open(vec!["add a".into()])]);
    assert_eq!(member.send(&messages[1]), Progress::NotBegun);
    for (message, pieces) in [(0, 0), (2, 0), (1, 1), (1, 1), (0, 1), (2, 2)] {
        assert_eq!(member.send(&messages[message]), Progress::Loading(pieces));
    }
    assert_eq!(member.refusal("put b 1"), Closure::Restore.refusal());
    member.restart();
    let read = member.node.one(group(1), crate::support::query("get a", 0));
    assert!(
        matches!(read, Outcome::Answered { answer, .. } if answer == Err(Closure::Restore.refusal()))
    );
    assert!(standing(&member.node.engine, group(1).local, FIRST_EPOCH).unwrap().is_closed);
    assert_eq!(member.send(&messages[3]), Progress::Done);
    assert_eq!(member.closures, [Some(Closure::Restore), Some(Closure::Restore), None]);
    assert_eq!(member.node.answer(group(1), "get a"), "13");

    let mut copy = Member { node: member.node.copy(), ..Member::new() };
    assert_eq!(copy.progress(&messages), Progress::Done);
    assert_eq!(member.write("put b 1"), "2");
    assert_eq!(member.progress(&messages), Progress::Changed);
    assert_eq!(member.send(&backup(&[])[0]), Progress::InUse);
}

#[test]
fn another_restore_clears_an_interrupted_one_in_bounded_steps() {
    let mut member = Member::new();
    let many = (0..10_000).map(|key| (key.to_string().into(), Bytes::new())).collect();
    for message in backup(&[
        Body::Items { continues: false, items: many },
        items(false, "keep", ""),
        items(false, "poison", ""),
    ]) {
        member.send(&message);
    }
    member.restart(); // the machine would refuse this data
    for (progress, left) in [(Progress::Clearing, 2), (Progress::Loading(0), 1)] {
        assert_eq!(member.send(&backup(&[])[0]), progress);
        assert_eq!(member.node.data(group(1), FIRST_EPOCH).len(), left);
    }
}

#[test]
fn three_members_of_a_pbft_group_must_begin_the_same_restore() {
    let (mut member, wanted, other) =
        (Member::new(), backup(&[items(false, "a", "")]), backup(&[]));
    for (number, (by, backup)) in
        (1..).zip([(1, &wanted), (1, &wanted), (2, &other), (3, &wanted), (4, &wanted)])
    {
        assert_eq!(member.progress(&wanted), Progress::NotBegun);
        let bundle = Bundle {
            by: NodeId(by),
            boot: 1,
            number,
            count: 1,
            signature: Signature([[0; 32]; 2]),
        };
        member.apply(&[
            (EntryKind::Bundle, bundle.to_payload().into()),
            (EntryKind::Command, backup[0].encode()),
        ]);
    }
    assert_eq!(member.progress(&wanted), Progress::Loading(0));
}

#[test]
fn a_numbered_command_carries_a_piece_but_begins_nothing() {
    let (mut member, messages) = (Member::new(), backup(&[items(false, "a", "")]));
    for (message, progress) in messages.iter().zip([Progress::NotBegun, Progress::Loading(1)]) {
        let stamp = Stamp { client: Client::Drawn(1), slot: 0, number: 1, floor: Index(0) };
        let numbered = Numbered { stamp, signature: None, command: &message.encode() }.to_bytes();
        member.apply(&[(EntryKind::Numbered, numbered.into())]);
        assert_eq!(member.progress(&messages), progress);
        member.send(&messages[0]);
    }
}

#[test]
fn a_value_is_joined_from_its_parts() {
    let join = Body::Join { key: "a".into(), parts: vec!["y".into(), "x".into()] };
    let mut member = Member::new();
    for it in backup(&[items(false, "x", "2"), items(false, "y", "1"), join, Body::Open(vec![])]) {
        member.send(&it);
    }
    assert_eq!(member.contents(), ["1", "12"]);
}

#[test]
fn only_a_database_follows_nuraft() {
    let step = Step { number: 0, position: Default::default(), action: Action::TakeOver };
    assert_eq!(Member::new().write(Message::NuRaft(step).encode()), Answer::Unfit.encode());
}

impl Member {
    fn status_after(&mut self, message: &Message) -> Status {
        Status::decode(&self.write(message.encode())).unwrap()
    }

    /// Carries out an order. After each step, a new member that has caught up by snapshot takes over.
    fn obey(&mut self, order: Order) -> Stage {
        let mut status = self.status_after(&Message::Order { order, founding: None });
        while status.stage.work().is_some() {
            self.node = self.node.copy();
            if status.is_closed {
                assert_eq!(self.refusal("put early 1"), Closure::Restore.refusal());
            }
            status = self.status_after(&Message::Advance { id: [0; 32] });
        }
        status.stage
    }

    fn contents(&mut self) -> [String; 2] {
        ["count", "get a"].map(|it| self.node.answer(group(1), it))
    }
}

fn replace(run: u64, backup: &[Message]) -> Order {
    let Message::Begin(begin) = &backup[0] else { panic!("not a backup") };
    Order::Replace { run, begin: begin.clone() }
}

#[test]
fn replaced_data_travels_in_snapshots_until_it_is_discarded() {
    let (mut member, saved) =
        (Member::new(), backup(&[items(false, "a", "7"), Body::Open(vec![])]));
    member.write(format!("put 0 {}", "v".repeat(3 << 20)));
    member.write("put a 1");
    member.write("put b 1");
    assert_eq!(member.obey(replace(1, &saved)), Stage::Loading);
    member.send(&saved[1]);
    assert_eq!(member.send(&saved[2]), Progress::Done);
    assert_eq!(member.contents(), ["1", "7"]);
    member.write("put a 8");
    for (order, stage, contents) in [
        (replace(1, &saved), Stage::Keeping, ["1", "8"]),
        (Order::Undo { run: 2 }, Stage::Keeping, ["3", "1"]),
        (Order::Undo { run: 2 }, Stage::Keeping, ["3", "1"]),
        (Order::Undo { run: 3 }, Stage::Keeping, ["1", "8"]),
        (Order::Discard { run: 4 }, Stage::Idle, ["1", "8"]),
        (Order::Undo { run: 5 }, Stage::Idle, ["1", "8"]),
    ] {
        assert_eq!(member.obey(order.clone()), stage, "{order:?}");
        assert_eq!(member.contents(), contents, "{order:?}");
    }
}

#[test]
fn abandoned_in_place_restores_are_undone() {
    let mut member = Member::new();
    member.write("put a 1");
    for (run, key) in [(1, "b"), (2, "c")] {
        let saved = backup(&[items(false, key, "7"), Body::Open(vec![])]);
        assert_eq!(member.send(&saved[0]), Progress::InUse);
        member.status_after(&Message::Order { order: replace(run, &saved), founding: None });
        assert_eq!(member.send(&saved[1]), Progress::Clearing);
        member.obey(replace(run, &saved));
        assert_eq!(member.send(&saved[1]), Progress::Loading(1));
    }
    assert_eq!(member.obey(Order::Discard { run: 3 }), Stage::Loading);
    assert_eq!(member.obey(Order::Undo { run: 3 }), Stage::Idle);
    assert_eq!(member.contents(), ["1", "1"]);
}
