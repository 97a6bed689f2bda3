//! The replicated service: an ordered map with transactions. The same code runs on the node's store,
//! on a `Database`, and on the model's plain map.

use super::swarm::Activity;
use crate::sim::workload::draw;
use bytes::Bytes;
use roadstead::{
    EntryId, StateMachineError, StateRead, StateWrite, TypedMachine,
    state_machine::{KEY_BYTES_MAX, VisitState},
};
use serde::{Deserialize, Serialize};
use std::{
    collections::BTreeMap,
    ops::{ControlFlow, Range},
};

/// Holds the table and the version that the last command has written.
const HEAD: Bytes = Bytes::from_static(b"head");
/// A machine with a timer proposes to delete this key.
pub(super) const TIMER: Bytes = Bytes::from_static(b"timer");

/// One generation of a group.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) struct TableId {
    pub(super) group: i32,
    pub(super) generation: u64,
}

/// Selects a hook of the state machine. It is the first byte of a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Class {
    Plain,
    Long,
    FreesSpace,
    Renewal,
    ForNodes,
}

impl Class {
    pub(super) fn draw() -> Self {
        let classes = [Self::Plain, Self::Long, Self::FreesSpace, Self::Renewal, Self::ForNodes];
        classes.get(draw(0..8_usize)).copied().unwrap_or(Self::Plain)
    }

    pub(super) fn matches(self, request: &[u8]) -> bool {
        request.first() == Some(&(self as u8))
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Step {
    Get(Bytes),
    /// A range, and the most items to return.
    Scan(Bytes, Bytes, usize),
    Put(Bytes, Bytes),
    Delete(Bytes),
}

impl Step {
    pub(super) const SCAN_ALL: Self = Self::Scan(Bytes::new(), Bytes::new(), usize::MAX);

    pub(super) fn draw_read() -> Self {
        match draw(0..2) {
            0 => Self::Get(draw_bound()),
            _ => Self::Scan(draw_bound(), draw_bound(), draw(1..8)),
        }
    }

    pub(super) fn draw() -> Self {
        match draw(0..20) {
            0 => Self::Put(TIMER, Bytes::new()),
            1..9 => Self::Put(draw_key(), draw_value()),
            9..13 => Self::Delete(draw_bound()),
            _ => Self::draw_read(),
        }
    }
}

/// Keys are prefixes of each other, and include both ends of the group's key space.
fn draw_key() -> Bytes {
    (0..draw(0..=4).min(3)).map(|_| [0, 1, u8::MAX][draw(0..3_usize)]).collect()
}

fn draw_bound() -> Bytes {
    let is_long = draw(0..300) == 0 && Activity::LargeValues.is_on();
    if is_long { vec![1; draw(1..=2_usize) * KEY_BYTES_MAX + 1].into() } else { draw_key() }
}

pub(super) fn draw_value() -> Bytes {
    let is_large = draw(0..5) == 0 && Activity::LargeValues.is_on();
    let (start, length) = (draw(0..251_u32), draw(0..if is_large { 2500 } else { 40 }));
    (start..start + length).map(|it| (it % 251) as u8).collect()
}

/// A command or a query.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Request {
    pub(super) class: Class,
    pub(super) table: TableId,
    /// Unique in a table.
    pub(super) id: u64,
    pub(super) steps: Vec<Step>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Reply {
    id: u64,
    /// The number of commands that the data includes.
    pub(super) version: usize,
    pub(super) items: Vec<(Bytes, Bytes)>,
}

impl Reply {
    fn read(&mut self, step: &Step, state: &dyn StateRead) -> Result<(), StateMachineError> {
        match step {
            Step::Get(key) => self.items.extend(state.get(key)?.map(|it| (key.clone(), it))),
            Step::Scan(from, to, limit) => {
                let end = limit.saturating_add(self.items.len());
                state.scan(&from[..]..&to[..], &mut |key, value| {
                    self.items.push((Bytes::copy_from_slice(key), value));
                    let is_full = self.items.len() >= end;
                    Ok(if is_full { ControlFlow::Break(()) } else { ControlFlow::Continue(()) })
                })?;
            }
            Step::Put(..) | Step::Delete(_) => {}
        }
        Ok(())
    }
}

impl Request {
    pub(super) fn execute(&self, state: &mut dyn StateWrite) -> Result<Reply, StateMachineError> {
        let mut reply = Reply { id: self.id, version: version(state)? + 1, items: Vec::new() };
        for step in &self.steps {
            match step {
                Step::Put(key, value) => state.put(key.clone(), value.clone()),
                Step::Delete(key) => state.delete(key.clone()),
                Step::Get(_) | Step::Scan(..) => reply.read(step, state)?,
            }
        }
        state.put(HEAD, encode(&(self.table, reply.version)));
        Ok(reply)
    }

    pub(super) fn evaluate(&self, state: &dyn StateRead) -> Result<Reply, StateMachineError> {
        let mut reply = Reply { id: self.id, version: version(state)?, items: Vec::new() };
        self.steps.iter().try_for_each(|step| reply.read(step, state))?;
        Ok(reply)
    }
}

pub(super) fn encode(value: &impl Serialize) -> Bytes {
    postcard::to_allocvec(value).expect("plain data can be encoded").into()
}

pub(super) fn head(state: &dyn StateRead) -> Result<Option<(TableId, usize)>, StateMachineError> {
    Ok(state.get(&HEAD)?.and_then(|it| postcard::from_bytes(&it).ok()))
}

pub(super) fn version(state: &dyn StateRead) -> Result<usize, StateMachineError> {
    Ok(head(state)?.map_or(0, |(_, version)| version))
}

pub(super) struct Table;

impl TypedMachine for Table {
    type Command = Request;
    type Answer = Reply;
    type Query = Request;
    type Reply = Reply;

    fn apply(
        &mut self,
        _: EntryId,
        command: Request,
        state: &mut dyn StateWrite,
    ) -> Result<Reply, StateMachineError> {
        command.execute(state)
    }

    fn query(&self, query: Request, state: &dyn StateRead) -> Result<Reply, StateMachineError> {
        query.evaluate(state)
    }
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Map(pub(super) BTreeMap<Bytes, Bytes>);

impl Map {
    pub(super) fn copy_of(state: &dyn StateRead) -> Result<Self, StateMachineError> {
        let mut all = Reply::default();
        all.read(&Step::SCAN_ALL, state)?;
        Ok(Self(all.items.into_iter().collect()))
    }
}

impl StateRead for Map {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, StateMachineError> {
        Ok(self.0.get(key).cloned())
    }

    fn scan(&self, range: Range<&[u8]>, visit: VisitState<'_>) -> Result<(), StateMachineError> {
        for (key, value) in self.0.range(Bytes::copy_from_slice(range.start)..) {
            let is_past = !range.end.is_empty() && key[..] >= *range.end;
            if is_past || visit(key, value.clone())?.is_break() {
                break;
            }
        }
        Ok(())
    }
}

impl StateWrite for Map {
    fn put(&mut self, key: Bytes, value: Bytes) {
        self.0.insert(key, value);
    }

    fn delete(&mut self, key: Bytes) {
        self.0.remove(&key);
    }
}
