//! Two state machines that concatenate their commands.

use bytes::Bytes;
use roadstead_applier::database::{Database, DatabaseError, Place, Records, Snapshot};
use roadstead_base::state_machine::{
    Command, Describes, Genesis, StateMachine, StateMachineError, StateRead, StateWrite,
};
use std::io::BufRead;

/// Rejects `bad`, as a command and as a genesis.
pub(crate) struct Text;

impl StateMachine for Text {
    fn genesis(&mut self, genesis: &Genesis<'_>) -> Result<(), String> {
        if genesis.text == "bad" { Err("bad genesis".to_owned()) } else { Ok(()) }
    }

    fn apply(
        &mut self,
        commands: &[Command],
        state: &mut dyn StateWrite,
        answers: &mut Vec<Bytes>,
    ) -> Result<(), StateMachineError> {
        for command in commands {
            if command.payload == "bad" {
                return Err(StateMachineError::Corrupt("bad command".to_owned()));
            }
            let text = Bytes::from([self.query(b"", state)?, command.payload.clone()].concat());
            state.put("text".into(), text.clone());
            answers.push(text);
        }
        Ok(())
    }

    fn query(&self, _: &[u8], state: &dyn StateRead) -> Result<Bytes, StateMachineError> {
        Ok(state.get(b"text")?.unwrap_or_default())
    }

    fn describes(&self) -> Describes {
        |command| Some(format!("append {}", command.escape_ascii()))
    }
}

/// A database in memory.
pub(crate) struct Journal {
    text: Vec<u8>,
    is_canonical: bool,
}

impl Journal {
    pub(crate) fn new(is_canonical: bool) -> Self {
        Self { text: Vec::new(), is_canonical }
    }
}

impl Database for Journal {
    fn open(&mut self, _: Place) -> Result<Records, DatabaseError> {
        Ok(Records::new())
    }

    fn apply(
        &mut self,
        commands: &[Command],
        answers: &mut Vec<Bytes>,
    ) -> Result<(), DatabaseError> {
        for command in commands {
            self.text.extend(&command.payload);
            answers.push(self.query(b"")?);
        }
        Ok(())
    }

    fn commit(&mut self, _: &[(Bytes, Option<Bytes>)]) -> Result<(), DatabaseError> {
        Ok(())
    }

    fn sync(&mut self) -> Result<(), DatabaseError> {
        Ok(())
    }

    fn query(&self, _: &[u8]) -> Result<Bytes, DatabaseError> {
        Ok(self.text.clone().into())
    }

    fn snapshot(&mut self) -> Result<Snapshot, DatabaseError> {
        let text = self.text.clone();
        Ok(Box::new(move |out| Ok(out.write_all(&text)?)))
    }

    fn restore(&mut self, snapshot: &mut dyn BufRead, _: &Records) -> Result<(), DatabaseError> {
        self.text.clear();
        Ok(snapshot.read_to_end(&mut self.text).map(drop)?)
    }

    fn destroy(&mut self) -> Result<(), DatabaseError> {
        Ok(())
    }

    fn has_canonical_snapshots(&self) -> bool {
        self.is_canonical
    }
}
