//! When state machines hear of the time.

use crate::support::*;
use bytes::Bytes;
use roadstead_applier::{Done, Outcome, Work};
use roadstead_base::state_machine::{
    Command, StateMachine, StateMachineError, StateRead, StateWrite,
};
use roadstead_spec::Index;
use std::time::Duration;

/// Proposes a command whenever it hears of the time, and has so many pieces of work.
struct Working(u32);

impl StateMachine for Working {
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
        self.0 > 0
    }

    fn time_passed(&mut self, _: Duration) -> Vec<Bytes> {
        self.0 = self.0.saturating_sub(1);
        vec![Bytes::new()]
    }
}

#[test]
fn only_a_machine_with_background_work_hears_of_the_time_more_often() {
    let mut node = Node::with_groups(&[]);
    for (local, pieces) in [(1, 0), (2, 3)] {
        let machine = Box::new(Working(pieces));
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
