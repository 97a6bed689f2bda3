//! When a state machine learns of elapsed time and of a new leader.

use crate::support::{FIRST_EPOCH, Node, group, noop, text};
use bytes::Bytes;
use roadstead_applier::{Done, Outcome, Work};
use roadstead_base::state_machine::{
    Command, StateMachine, StateMachineError, StateRead, StateWrite,
};
use roadstead_spec::Index;
use std::time::Duration;

/// Proposes what it hears, except for 700 ms.
#[derive(Default)]
struct Reporter {
    heard: Vec<Bytes>,
    /// Pieces of background work.
    work: u32,
}

impl StateMachine for Reporter {
    fn apply(
        &mut self,
        _: &[Command],
        _: &mut dyn StateWrite,
        _: &mut Vec<Bytes>,
    ) -> Result<(), StateMachineError> {
        Ok(())
    }

    fn query(&self, _: &[u8], _: &dyn StateRead) -> Result<Bytes, StateMachineError> {
        Ok(Bytes::new())
    }

    fn waits_for_time(&self) -> bool {
        true
    }

    fn has_background_work(&self) -> bool {
        self.work > 0
    }

    fn leader_changed(&mut self) {
        self.heard.push("leader ".into());
    }

    fn time_passed(&mut self, elapsed: Duration) -> Vec<Bytes> {
        self.work = self.work.saturating_sub(1);
        self.heard.extend((elapsed.as_millis() != 700).then(|| format!("{elapsed:?}").into()));
        std::mem::take(&mut self.heard)
    }
}

fn proposed(node: &mut Node, after_ms: u64) -> Option<String> {
    node.now += Duration::from_millis(after_ms);
    match node.turn(Vec::new()).pop()? {
        Done::Group(_, Outcome::Proposes { commands, .. }) => Some(text(&commands.concat())),
        other => panic!("{other:?}"),
    }
}

#[test]
fn an_outage_counts_as_a_new_leader_and_as_one_interval() {
    let node = &mut Node::with_groups(&[]);
    let open = Work::Open {
        machine: Box::new(Reporter::default()),
        epoch: FIRST_EPOCH,
        log_base: Index(0),
    };
    node.turn(vec![roadstead_applier::Job::Group(group(1), open)]);
    assert_eq!(proposed(node, 499), None);
    assert_eq!(proposed(node, 1).unwrap(), "500ms");
    assert_eq!(proposed(node, 700), None);
    node.one(group(1), Work::Apply { first: Index(1), entries: vec![noop(2)], answers_from: None });
    assert_eq!(proposed(node, 9_000).unwrap(), "leader 9s");
    node.one(group(1), Work::Outage);
    assert_eq!(proposed(node, 9_000).unwrap(), "leader 500ms");
    assert_eq!(proposed(node, 9_000).unwrap(), "9s");
}

#[test]
fn only_a_machine_with_background_work_hears_of_the_time_more_often() {
    let mut node = Node::with_groups(&[]);
    for (local, work) in [(1, 0), (2, 3)] {
        let machine = Box::new(Reporter { work, ..Reporter::default() });
        let open = Work::Open { machine, epoch: FIRST_EPOCH, log_base: Index(0) };
        node.turn(vec![roadstead_applier::Job::Group(group(local), open)]);
    }
    let mut told = Vec::new();
    while node.now < Duration::from_secs(1) {
        node.now = node.applier.background_due().unwrap();
        for done in node.turn(Vec::new()) {
            if let Done::Group(key, Outcome::Proposes { .. }) = done {
                told.push((node.now.as_millis(), key.local.0));
            }
        }
    }
    assert_eq!(told, [(100, 2), (200, 2), (300, 2), (500, 1), (500, 2), (1_000, 1), (1_000, 2)]);
}
