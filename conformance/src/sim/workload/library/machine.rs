//! The table as a [`StateMachine`]. It shows the model all that it opens and applies.

use super::{
    OWN,
    defect::Defect,
    history,
    table::{self, Class, Map, Reply, Request, Step, TIMER, Table, encode},
};
use crate::sim::{probe::observe, tally::Check, workload::check};
use bytes::Bytes;
use roadstead::{
    Command, StateMachine, StateMachineError, StateRead, StateWrite, Typed,
    state_machine::{Describes, Genesis, KEY_BYTES_MAX, Predicate, SizeGauge},
};
use roadstead_env::Instant;
use std::time::Duration;

#[derive(Default)]
pub(super) struct Machine {
    /// Its count of keys is the version, which the program reads after a barrier.
    pub(super) gauge: SizeGauge,
    pub(super) is_slow: bool,
    pub(super) defect: Defect,
    /// Of a machine with a timer: its creation, plus all time that it was told of.
    pub(super) clock: Option<Instant>,
    pub(super) is_timer_set: bool,
    pub(super) genesis: [u8; 32],
}

/// False in a process that is being killed, whose applier catches the unwinding and goes on.
fn is_observed() -> bool {
    observe(|_, _| ()).is_some()
}

impl Machine {
    fn refresh(&mut self, state: &dyn StateRead) -> Result<(), StateMachineError> {
        self.gauge.set(table::version(state)? as u64, 0);
        self.is_timer_set = self.clock.is_some() && state.get(&TIMER)?.is_some();
        Ok(())
    }

    fn check_memory(&self, state: &dyn StateRead) -> Result<(), StateMachineError> {
        let (known, stored) = (self.gauge.keys(), table::version(state)? as u64);
        let why = || format!("the data has changed from version {known} to {stored} unnoticed");
        (known == stored).then_some(()).ok_or_else(|| StateMachineError::Corrupt(why()))
    }

    fn report(&self, command: &Command, result: &[u8]) {
        let request = postcard::from_bytes::<Request>(&command.payload);
        let (Ok(request), Ok(Some::<Reply>(reply))) = (request, postcard::from_bytes(result))
        else {
            return check(Check::Replica, false, || format!("nobody has sent {command:?}"));
        };
        history(request.table, |it| {
            it.applied(&request, command.id.index, &reply);
            let is_same = *it.genesis.get_or_insert(self.genesis) == self.genesis;
            it.check(Check::Replica, is_same, || "a replica has another genesis".into());
        });
    }
}

fn check_opened(map: &Map) -> Result<(), StateMachineError> {
    let head = table::head(map)?;
    let holds = head.map_or(map.0.is_empty(), |(table, version)| {
        history(table, |it| it.versions.get(version).is_some_and(|it| it.map == *map))
    });
    check(Check::Replica, holds, || format!("a replica opens {head:?} with other data: {map:?}"));
    Ok(())
}

pub(super) fn describe(command: &[u8]) -> Option<String> {
    postcard::from_bytes::<Request>(command).ok().map(|it| format!("command {}", it.id))
}

impl StateMachine for Machine {
    fn genesis(&mut self, genesis: &Genesis<'_>) -> Result<(), String> {
        self.genesis = genesis.id();
        Ok(())
    }

    fn open(&mut self, state: &dyn StateRead) -> Result<(), StateMachineError> {
        self.defect.fail()?;
        Typed(Table).open(state)?;
        if is_observed() {
            check_opened(&Map::copy_of(state)?)?;
        }
        self.refresh(state)
    }

    fn apply(
        &mut self,
        commands: &[Command],
        state: &mut dyn StateWrite,
        answers: &mut Vec<Bytes>,
    ) -> Result<(), StateMachineError> {
        self.check_memory(state)?;
        let mut results = Vec::new();
        Typed(Table).apply(commands, state, &mut results)?;
        for (command, result) in commands.iter().zip(results) {
            if is_observed() {
                self.report(command, &result);
            }
            answers.push(if command.awaited { result } else { Bytes::new() });
        }
        if self.defect.is_due() {
            // The node must discard the whole batch.
            state.put("garbage".into(), Bytes::new());
            match self.gauge.keys() % 3 {
                0 if self.clock.is_some() => {
                    state.put(vec![0; KEY_BYTES_MAX + 1].into(), Bytes::new());
                }
                1 => drop(answers.pop()),
                _ => self.defect.strike()?,
            }
        }
        self.refresh(state)
    }

    fn query(&self, query: &[u8], state: &dyn StateRead) -> Result<Bytes, StateMachineError> {
        self.defect.fail()?;
        self.check_memory(state)?;
        Typed(Table).query(query, state)
    }

    fn oversized_answer(&self, query: &[u8], state: &dyn StateRead, bytes_max: u64) -> Option<u64> {
        Some(Typed(Table).query(query, state).ok()?.len() as u64).filter(|it| *it > bytes_max)
    }

    fn changes(&self, state: &dyn StateRead) -> Result<u64, StateMachineError> {
        Ok(table::version(state)? as u64)
    }

    fn waits_for_time(&self) -> bool {
        self.is_timer_set
    }

    fn has_background_work(&self) -> bool {
        self.is_timer_set && self.gauge.keys().is_multiple_of(4)
    }

    fn time_passed(&mut self, elapsed: Duration) -> Vec<Bytes> {
        if self.defect.is_due() {
            Defect::panic();
        }
        let Some(clock) = self.clock.as_mut().filter(|_| is_observed()) else { return Vec::new() };
        *clock += elapsed;
        check(Check::Replica, *clock <= Instant::now(), || "a machine's time runs ahead".into());
        vec![encode(&history(OWN, |it| it.command(Class::Plain, vec![Step::Delete(TIMER)])))]
    }

    fn makes_room(&self) -> Predicate {
        |it| Class::FreesSpace.matches(it)
    }

    fn is_renewal(&self) -> Predicate {
        |it| Class::Renewal.matches(it)
    }

    fn is_for_nodes(&self) -> Predicate {
        |it| Class::ForNodes.matches(it)
    }

    fn takes_long(&self, query: &[u8], _: &dyn StateRead) -> bool {
        Class::Long.matches(query)
    }

    fn is_slow(&self) -> bool {
        self.is_slow
    }

    fn size(&self) -> Option<SizeGauge> {
        Some(self.gauge.clone())
    }

    fn describes(&self) -> Describes {
        describe
    }
}
