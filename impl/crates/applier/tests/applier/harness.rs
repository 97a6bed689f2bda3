//! The harness for other people's state machines finds each mistake that it says it finds.

use bytes::Bytes;
use roadstead_applier::testing::{HarnessError, StateMachineHarness};
use roadstead_base::state_machine::{
    Command, StateMachine, StateMachineError, StateRead, StateWrite,
};

#[derive(Clone, Copy, PartialEq)]
enum Mistake {
    None,
    AnswersByBatch,
    StoresItsMemory,
    TellsItsMemory,
    /// It takes for granted that data do not change under a machine that is open.
    OpensOnce,
}

/// Stores the last command.
struct Machine {
    mistake: Mistake,
    commands: u8,
    opened: u8,
}

fn machine(mistake: Mistake) -> impl Fn() -> Machine {
    move || Machine { mistake, commands: 0, opened: 0 }
}

impl StateMachine for Machine {
    fn open(&mut self, _: &dyn StateRead) -> Result<(), StateMachineError> {
        self.opened += 1;
        Ok(())
    }

    fn apply(
        &mut self,
        commands: &[Command],
        state: &mut dyn StateWrite,
        answers: &mut Vec<Bytes>,
    ) -> Result<(), StateMachineError> {
        for command in commands {
            self.commands += 1;
            state.put("last".into(), command.payload.clone());
            if self.mistake == Mistake::StoresItsMemory {
                state.put("count".into(), self.commands.to_string().into());
            }
            answers.push(match self.mistake {
                Mistake::AnswersByBatch => commands.len().to_string().into(),
                Mistake::OpensOnce => self.opened.to_string().into(),
                _ => command.payload.clone(),
            });
        }
        Ok(())
    }

    fn query(&self, key: &[u8], state: &dyn StateRead) -> Result<Bytes, StateMachineError> {
        if self.mistake == Mistake::TellsItsMemory {
            return Ok(self.commands.to_string().into());
        }
        Ok(state.get(key)?.unwrap_or_default())
    }
}

#[test]
fn a_copy_has_what_was_applied() {
    let mut harness = StateMachineHarness::new(machine(Mistake::None)).unwrap();
    assert_eq!(harness.copy_by_snapshot().unwrap().items().unwrap(), []);
    assert_eq!(harness.apply(["a", "b"]).unwrap(), ["a", "b"]);
    harness.apply_noop().unwrap();
    let mut copy = harness.copy_by_snapshot().unwrap();
    copy.restart().unwrap();
    assert_eq!((copy.applied().index.0, copy.query("last").unwrap()), (3, "b".into()));
    assert_eq!(copy.items().unwrap(), [("last".into(), "b".into())]);
}

#[test]
fn each_injected_bug_is_found_by_its_way() {
    let check = |mistake| {
        StateMachineHarness::check_determinism(machine(mistake), &["a", "b", "c", "d"], &["last"])
    };
    check(Mistake::None).unwrap();
    for (mistake, told) in [
        (Mistake::AnswersByBatch, ["all commands at once", "answer to command 0", "4", "1"]),
        (Mistake::StoresItsMemory, ["a restart before each command", "data", "1", "4"]),
        (Mistake::TellsItsMemory, ["a restart before each command", "answer to query 0", "1", "4"]),
        (Mistake::OpensOnce, ["a snapshot in the middle", "answer to command 2", "2", "1"]),
    ] {
        let Err(HarnessError::Diverged { way, what, got, expected }) = check(mistake) else {
            panic!("not found: {told:?}")
        };
        assert_eq!([way, &what], told[..2]);
        assert!(got.contains(told[2]) && expected.contains(told[3]), "{got}, {expected}");
    }
}
