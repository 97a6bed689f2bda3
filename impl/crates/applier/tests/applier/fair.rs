//! No group holds up the others, whatever it applies and is asked.

use crate::support::*;
use bytes::Bytes;
use roadstead_applier::{Applier, ApplierThread, Done, Job, Outcome, TURN_COST_MAX, Work};
use roadstead_base::state_machine::{
    Command, StateMachine, StateMachineError, StateRead, StateWrite,
};
use roadstead_spec::Index;
use roadstead_store::memory::MemoryEngine;
use std::{
    sync::{
        Arc, Mutex,
        mpsc::{Receiver, Sender, channel},
    },
    time::Duration,
};

/// Only a test that hangs waits so long.
const TIMEOUT: Duration = Duration::from_secs(30);

/// A put of as much as one turn applies.
fn large(local: u32, index: u64) -> Job {
    Job::Group(group(local), apply(index, &[&format!("put large {}", "x".repeat(TURN_COST_MAX))]))
}

/// Which entries of which groups were applied.
fn applied(done: &[Done]) -> Vec<(u32, u64)> {
    done.iter()
        .map(|done| match done {
            Done::Group(key, Outcome::Applied { through, .. }) => (key.local.0, through.index.0),
            other => panic!("{other:?}"),
        })
        .collect()
}

/// Goal: a small apply waits for at most one slice of a large one. Method: two groups have four
/// turns' work each, queued before that of a third one.
#[test]
fn groups_with_much_to_apply_take_turns_and_others_go_at_once() {
    let mut node = Node::with_groups(&[1, 2, 3]);
    let mut jobs: Vec<Job> = (1..=4).flat_map(|index| [large(1, index), large(2, index)]).collect();
    jobs.push(Job::Group(group(3), apply(1, &["put a 1"])));
    assert_eq!(applied(&node.turn(jobs)), [(1, 1), (3, 1)]);
    assert_eq!(node.applier.background_due(), Some(node.now), "the rest waits for nothing");
    assert_eq!(
        applied(&node.turn(vec![Job::Group(group(3), apply(2, &["put a 2"]))])),
        [(2, 1), (3, 2)]
    );
    let rest: Vec<_> = (0..6).map(|_| applied(&node.turn(Vec::new()))).collect();
    assert_eq!(rest, [[(1, 2)], [(2, 2)], [(1, 3)], [(2, 3)], [(1, 4)], [(2, 4)]]);
    assert_eq!(node.applier.background_due(), None);
}

/// A query sees what was queued before it, in whichever turn that is applied; a group that closes
/// finishes first.
#[test]
fn queries_and_the_end_wait_for_the_applies_before_them() {
    let mut node = Node::with_groups(&[1, 2]);
    let jobs = vec![
        large(1, 1),
        large(1, 2),
        Job::Group(group(1), apply(3, &["put a 1"])),
        Job::Group(group(1), query("get a", 0)),
    ];
    assert_eq!(applied(&node.turn(jobs)), [(1, 1)]);
    let done = node.turn(vec![Job::Group(group(2), query("count", 0))]);
    assert!(
        matches!(done[..], [_, Done::Group(key, Outcome::Answered { .. })] if key == group(2)),
        "another group's query passes"
    );
    let done = node.turn(Vec::new());
    assert!(
        matches!(&done[..], [_, Done::Group(_, Outcome::Answered { answer: Ok(answer), .. })] if answer == "1"),
        "{done:?}"
    );

    let done = node.turn(vec![large(1, 4), large(1, 5), Job::Group(group(1), Work::Close)]);
    assert_eq!(applied(&done[..2]), [(1, 4), (1, 5)]);
    assert!(matches!(done[2..], [Done::Group(_, Outcome::Closed)]));
}

/// Its queries take until they are told to end.
struct Slow {
    began: Sender<()>,
    end: Mutex<Receiver<()>>,
}

impl StateMachine for Slow {
    fn apply(
        &mut self,
        commands: &[Command],
        _: &mut dyn StateWrite,
        answers: &mut Vec<Bytes>,
    ) -> Result<(), StateMachineError> {
        answers.extend(commands.iter().map(|command| command.payload.clone()));
        Ok(())
    }

    fn query(&self, _: &[u8], _: &dyn StateRead) -> Result<Bytes, StateMachineError> {
        self.began.send(()).unwrap();
        self.end.lock().unwrap().recv_timeout(TIMEOUT).unwrap();
        Ok(Bytes::from_static(b"at last"))
    }

    fn takes_long(&self, _: &[u8], _: &dyn StateRead) -> bool {
        true
    }
}

/// Goal: a query that takes forever holds up its own group only. Method: the machine waits for the
/// test, which waits for the work of another group first.
#[test]
fn a_long_query_holds_up_its_own_group_only() {
    let (to_done, done) = channel();
    let (began, begins) = channel();
    let (end, ends) = channel();
    let on_done = move |turn: Vec<Done>| turn.into_iter().for_each(|done| drop(to_done.send(done)));
    let thread =
        ApplierThread::spawn(Applier::new(Arc::new(MemoryEngine::new())), on_done, |error| {
            panic!("{error}")
        })
        .unwrap();
    let slow = Work::Open {
        machine: Box::new(Slow { began, end: Mutex::new(ends) }),
        epoch: FIRST_EPOCH,
        log_base: Index(0),
    };
    let ask = |local, work| thread.sender().try_send(vec![Job::Group(group(local), work)]).unwrap();
    let next = || match done.recv_timeout(TIMEOUT).unwrap() {
        Done::Group(key, outcome) => (key.local.0, outcome),
        other => panic!("{other:?}"),
    };
    ask(1, slow);
    ask(2, open(FIRST_EPOCH));
    assert!(matches!((next(), next()), ((1, Outcome::Opened { .. }), (2, Outcome::Opened { .. }))));
    ask(1, query("", 0));
    begins.recv_timeout(TIMEOUT).unwrap();
    ask(1, apply(1, &["own"]));
    ask(1, Work::Close);
    for index in 1..=100 {
        ask(2, apply(index, &["add n"]));
        assert!(
            matches!(next(), (2, Outcome::Applied { through, .. }) if through.index == Index(index))
        );
    }
    end.send(()).unwrap();
    assert!(
        matches!(next(), (1, Outcome::Answered { answer: Ok(answer), .. }) if answer == "at last")
    );
    assert!(matches!(
        next(),
        (1, Outcome::Applied { answers, .. }) if answers == [(Index(1), Ok("own".into()))]
    ));
    assert!(matches!(next(), (1, Outcome::Closed)));
    thread.stop();
}

/// Each command takes until it is told to end. It stores the last command.
struct Heavy(Slow);

impl StateMachine for Heavy {
    fn apply(
        &mut self,
        commands: &[Command],
        state: &mut dyn StateWrite,
        answers: &mut Vec<Bytes>,
    ) -> Result<(), StateMachineError> {
        for command in commands {
            self.0.query(b"", state)?;
            state.put("last".into(), command.payload.clone());
        }
        self.0.apply(commands, state, answers)
    }

    fn query(&self, _: &[u8], state: &dyn StateRead) -> Result<Bytes, StateMachineError> {
        Ok(state.get(b"last")?.unwrap_or_default())
    }

    fn is_slow(&self) -> bool {
        true
    }
}

/// Goal: neither other groups nor checkpoints wait for a slow machine, and its own jobs keep their
/// order. Method: as above; closing a group applies what is queued, so that is asked for, too.
#[test]
fn a_slow_machine_holds_up_its_own_group_only() {
    let ((to_done, done), (began, begins), (end, ends)) = (channel(), channel(), channel());
    let on_done = move |turn: Vec<Done>| turn.into_iter().for_each(|done| drop(to_done.send(done)));
    let applier = Applier::new(Arc::new(MemoryEngine::new()));
    let thread = ApplierThread::spawn(applier, on_done, |error| panic!("{error}")).unwrap();
    let machine = Box::new(Heavy(Slow { began, end: Mutex::new(ends) }));
    let send = |job| thread.sender().try_send(vec![job]).unwrap();
    let ask = |local, work| send(Job::Group(group(local), work));
    let next = || done.recv_timeout(TIMEOUT).unwrap();
    let is_applied =
        |local| matches!(next(), Done::Group(key, Outcome::Applied { .. }) if key == group(local));
    ask(1, Work::Open { machine, epoch: FIRST_EPOCH, log_base: Index(0) });
    ask(2, open(FIRST_EPOCH));
    drop((next(), next()));

    ask(1, apply(1, &["first"]));
    begins.recv_timeout(TIMEOUT).unwrap();
    [apply(2, &["second"]), query("", 2), Work::Close].into_iter().for_each(|work| ask(1, work));
    ask(2, apply(1, &["add n"]));
    assert!(is_applied(2));
    end.send(()).unwrap();
    assert!(is_applied(1));

    begins.recv_timeout(TIMEOUT).unwrap();
    send(Job::Checkpoint);
    let Done::Checkpoint { durable } = next() else { panic!("no checkpoint") };
    assert!(
        durable.len() == 2 && durable.iter().all(|(_, at)| at.index == Index(1)),
        "{durable:?}"
    );
    end.send(()).unwrap();
    assert!(is_applied(1));
    assert!(
        matches!(next(), Done::Group(_, Outcome::Answered { answer: Ok(answer), .. }) if answer == "second")
    );
    assert!(matches!(next(), Done::Group(_, Outcome::Closed)));
}

/// Method: each command takes a tenth of a second, so the one job would take 100 seconds.
#[test]
fn the_end_does_not_wait_for_the_job_of_a_slow_machine() {
    let ((began, begins), (end, ends)) = (channel(), channel());
    let applier = Applier::new(Arc::new(MemoryEngine::new()));
    let thread = ApplierThread::spawn(applier, drop, |error| panic!("{error}")).unwrap();
    let machine = Box::new(Heavy(Slow { began, end: Mutex::new(ends) }));
    let open = Work::Open { machine, epoch: FIRST_EPOCH, log_base: Index(0) };
    let jobs = [open, apply(1, &["long"; 1_000])].map(|work| Job::Group(group(1), work));
    thread.sender().try_send(jobs.into()).unwrap();
    begins.recv_timeout(TIMEOUT).unwrap();
    let stopping = std::thread::spawn(|| thread.stop());
    for (command, ()) in std::iter::once(()).chain(begins).enumerate() {
        assert!(command < 300, "the machine goes on");
        std::thread::sleep(Duration::from_millis(100));
        end.send(()).unwrap();
    }
    stopping.join().unwrap();
}
