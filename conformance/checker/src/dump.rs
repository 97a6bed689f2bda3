//! The last records of a node on which something was wrong (`roadstead_spec::trace::file`), as a trace.
//!
//! A dump begins in the middle: nobody knows what its messages rest on, so it is not checked. It
//! holds the events of steps, and not what they gave. But the state of a group is among its
//! records, as a rule once in each half, and from there on its steps are executed again: that tells
//! the effects, and gives the state that the next such record must show.

use crate::{
    checker::{Seat, seat},
    files::{BootFile, Unreadable, read_head},
    stream::{End, Next, Stream},
};
use roadstead_spec::trace::file::{DumpHeader, parse_dump_head};
use roadstead_spec::{
    raft::{self, Params, State},
    trace::{Digest, Fact, Record, What},
};
use std::{collections::BTreeMap, fmt, path::Path};

/// A dump.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Dump {
    /// Whose, and why.
    pub header: DumpHeader,
    /// In order; a record that was too large to be kept is missing.
    pub records: Vec<Record>,
    /// Bytes of a record at the end that the node did not write in full.
    pub torn: u64,
}

/// What executing a group's steps again shows.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Again {
    /// Steps that were executed again, from a state on.
    pub steps: u64,
    /// Steps before the first state: nothing is known but their events.
    pub before: u64,
    /// States that were compared with what the steps give.
    pub compared: u64,
    /// The first record with another state than the steps give.
    pub differs: Option<u64>,
}

/// A dump, executed again.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Told {
    /// Each record; a step has the effects that executing it gives, if that is possible.
    pub records: Vec<Record>,
    /// Group by group.
    pub groups: BTreeMap<Seat, Again>,
}

impl Dump {
    /// Reads a dump.
    ///
    /// # Errors
    /// When it is none, or damaged.
    pub fn read(path: &Path) -> Result<Self, Unreadable> {
        let (head, bytes) = read_head(path)?;
        let (header, start) =
            parse_dump_head(&head).map_err(|why| Unreadable::head(path, &head, why))?;
        let boot = BootFile {
            path: path.to_owned(),
            header: header.of.clone(),
            start: start as u64,
            bytes,
            copy: 0,
        };
        let mut stream = Stream::new(header.of.node, vec![boot]);
        let (mut records, mut torn) = (Vec::new(), 0);
        while stream.peek()?.is_some() {
            match stream.take() {
                Some(Next::Record(_, record)) => records.push(record),
                Some(Next::Over(End::Torn(bytes))) => torn = bytes,
                Some(Next::Over(End::InOrder | End::Cut)) | None => {}
            }
        }
        Ok(Self { header, records, torn })
    }

    /// Executes again what can be.
    pub fn tell(&self) -> Told {
        let mut told =
            Told { records: Vec::with_capacity(self.records.len()), groups: BTreeMap::new() };
        let mut states = BTreeMap::new();
        let mut expected = None;
        for record in &self.records {
            if expected.is_some_and(|expected| expected != record.sequence) {
                states.clear(); // what is missing may have been a step of any of them
            }
            expected = Some(record.sequence + 1);
            let mut record = record.clone();
            if let (Some(seat), What::Group { fact, .. }) = (seat(&record), &mut record.what) {
                told.groups.entry(seat).or_default().hear(record.sequence, fact, &mut states, seat);
            }
            told.records.push(record);
        }
        told
    }
}

type States = BTreeMap<Seat, (Params, State)>;

impl Again {
    fn hear(&mut self, record: u64, fact: &mut Fact, states: &mut States, seat: Seat) {
        match fact {
            Fact::Recovered { params, state } => {
                let before = states.insert(seat, ((**params).clone(), (**state).clone()));
                if let Some((_, before)) = before {
                    self.compared += 1;
                    self.differs = self.differs.or((before != **state).then_some(record));
                }
            }
            Fact::Stepped { event, effects, after } => match states.get_mut(&seat) {
                Some((params, state)) => {
                    self.steps += 1;
                    raft::step(params, state, event.clone(), effects);
                    *after = Digest::of_state(state);
                }
                None => self.before += 1,
            },
            _ => {}
        }
    }
}

impl Told {
    /// Whether no state is another one than the steps before it give.
    pub fn is_sound(&self) -> bool {
        self.groups.values().all(|again| again.differs.is_none())
    }
}

impl fmt::Display for Again {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} steps replayed, {} states compared", self.steps, self.compared)?;
        if self.before > 0 {
            write!(
                f,
                "; of {} steps before the first state only the events are known",
                self.before
            )?;
        }
        match self.differs {
            Some(record) => write!(
                f,
                "; the state at record {record} is WRONG: replaying the steps before it gives a \
                 different state"
            ),
            None => Ok(()),
        }
    }
}
