//! A state machine for the tests of whole shards.

use bytes::Bytes;
use roadstead_base::state_machine::{
    Command, Predicate, StateMachine, StateMachineError, StateRead, StateWrite, Timed,
};
use std::time::Duration;

/// Keeps every command, and answers with their number. Some commands mean more: `panic` does that,
/// `free` makes room, `wind` has the machine propose `ring` two seconds later, which clients may
/// not, and counts as a renewal. `differ` is not deterministic. `echo` and what follows it is its
/// own answer. `ahead 7` is a time so many seconds ahead of a shard without a wall clock.
#[derive(Default)]
pub(super) struct Diary {
    rings_in: Option<Duration>,
}

const WOUND: Duration = Duration::from_secs(2);

pub(super) fn count_of(answer: &[u8]) -> u64 {
    answer.try_into().map_or(0, u64::from_be_bytes)
}

pub(super) fn time_of(command: &[u8]) -> Option<u64> {
    str::from_utf8(command.strip_prefix(b"ahead ")?).ok()?.parse().ok()
}

impl StateMachine for Diary {
    fn apply(
        &mut self,
        commands: &[Command],
        state: &mut dyn StateWrite,
        answers: &mut Vec<Bytes>,
    ) -> Result<(), StateMachineError> {
        for command in commands {
            match &command.payload[..] {
                b"panic" => panic!("as it was told"),
                b"wind" => self.rings_in = Some(WOUND),
                b"ring" => self.rings_in = None,
                b"differ" if command.awaited => state.put("here".into(), Bytes::new()),
                _ => {}
            }
            let count = count_of(&state.get(b"count")?.unwrap_or_default()) + 1;
            let count = Bytes::copy_from_slice(&count.to_be_bytes());
            state.put("count".into(), count.clone());
            state.put(count.clone(), command.payload.clone());
            let echoes = command.payload.starts_with(b"echo");
            answers.push(if echoes { command.payload.clone() } else { count });
        }
        Ok(())
    }

    fn query(&self, _: &[u8], state: &dyn StateRead) -> Result<Bytes, StateMachineError> {
        Ok(state.get(b"count")?.unwrap_or_default())
    }

    fn makes_room(&self) -> Predicate {
        |command| command == b"free"
    }

    fn is_renewal(&self) -> Predicate {
        |command| command == b"wind"
    }

    fn is_for_nodes(&self) -> Predicate {
        |command| command == b"ring"
    }

    fn timed(&self) -> Option<Timed> {
        Some(Timed {
            time: time_of,
            expiries: |command| Vec::from_iter((command == b"ring").then_some((1, 1))),
            expire: |_| "ring".into(),
        })
    }

    fn waits_for_time(&self) -> bool {
        self.rings_in.is_some()
    }

    fn time_passed(&mut self, elapsed: Duration) -> Vec<Bytes> {
        self.rings_in = self.rings_in.map(|left| left.saturating_sub(elapsed));
        self.rings_in.iter().filter(|left| left.is_zero()).map(|_| "ring".into()).collect()
    }

    fn leader_changed(&mut self) {
        self.rings_in = self.rings_in.map(|_| WOUND);
    }
}
