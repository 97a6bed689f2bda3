//! How much time a state machine is told, and when it hears of a new leader.

use crate::support::{FIRST_EPOCH, Node, group, noop, text};
use bytes::Bytes;
use roadstead_applier::{Done, Outcome, Work};
use roadstead_base::state_machine::{
    Command, StateMachine, StateMachineError, StateRead, StateWrite,
};
use roadstead_spec::Index;
use std::time::Duration;

/// Proposes what it hears, except for 700 ms.
struct Reporter(Vec<Bytes>);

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

    fn leader_changed(&mut self) {
        self.0.push("leader ".into());
    }

    fn time_passed(&mut self, elapsed: Duration) -> Vec<Bytes> {
        self.0.extend((elapsed.as_millis() != 700).then(|| format!("{elapsed:?}").into()));
        std::mem::take(&mut self.0)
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
        machine: Box::new(Reporter(Vec::new())),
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
