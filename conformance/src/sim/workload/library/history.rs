//! The model of one table. The first replica that applies a command fixes its place, and a plain map
//! gives its result. Every other replica and every response must agree with that.

use super::table::{Class, Map, Reply, Request, Step, TableId};
use crate::sim::{tally::Check, workload::check, world::Pid};
use roadstead::node::Ticket;
use roadstead_spec::{Index, NodeId};
use std::collections::{BTreeMap, VecDeque};

/// The table after a command.
#[derive(Clone, Default)]
pub(super) struct Version {
    /// `None` if the command was ordered elsewhere: before a backup, or by NuRaft.
    pub(super) index: Option<Index>,
    pub(super) command: Option<Request>,
    pub(super) reply: Reply,
    pub(super) map: Map,
}

pub(super) struct History {
    table: TableId,
    /// From the empty table on.
    pub(super) versions: Vec<Version>,
    /// The commands that may still be applied.
    pending: BTreeMap<u64, Request>,
    requests: u64,
    /// The newest version that a client has seen.
    pub(super) seen: usize,
    /// The newest write that each process has acknowledged.
    pub(super) acknowledged: BTreeMap<Pid, usize>,
    pub(super) genesis: Option<[u8; 32]>,
    pub(super) digests: BTreeMap<usize, String>,
    /// Who has got each fencing token.
    pub(super) tokens: BTreeMap<u64, NodeId>,
    /// Each has a session of its own, and has been sent.
    pub(super) tickets: VecDeque<(Request, Ticket)>,
}

impl History {
    pub(super) fn new(table: TableId) -> Self {
        Self {
            table,
            versions: vec![Version::default()],
            pending: BTreeMap::new(),
            requests: 0,
            seen: 0,
            acknowledged: BTreeMap::new(),
            genesis: None,
            digests: BTreeMap::new(),
            tokens: BTreeMap::new(),
            tickets: VecDeque::new(),
        }
    }

    /// The history of a table into which this version is restored.
    pub(super) fn fork(&self, table: TableId, version: usize) -> Self {
        let inherit = |it: &Version| Version { index: None, ..it.clone() };
        let versions = self.versions[..=version].iter().map(inherit).collect();
        Self { versions, seen: version, genesis: self.genesis, ..Self::new(table) }
    }

    pub(super) const fn newest(&self) -> usize {
        self.versions.len() - 1
    }

    /// The version of a replica that has applied this entry.
    pub(super) fn version_at(&self, applied: Index) -> usize {
        self.versions.partition_point(|it| it.index <= Some(applied)) - 1
    }

    pub(super) fn execution(&self, command: &Request) -> Option<&Version> {
        self.versions.iter().rfind(|it| it.command.as_ref() == Some(command))
    }

    pub(super) const fn query(&mut self, class: Class, steps: Vec<Step>) -> Request {
        self.requests += 1;
        Request { class, table: self.table, id: self.requests, steps }
    }

    pub(super) fn command(&mut self, class: Class, steps: Vec<Step>) -> Request {
        let command = self.query(class, steps);
        self.pending.insert(command.id, command.clone());
        command
    }

    /// Makes a command the next one.
    pub(super) fn order(&mut self, command: &Request, index: Option<Index>) {
        let last = &self.versions[self.newest()];
        let is_pending = self.pending.remove(&command.id).as_ref() == Some(command);
        self.check(Check::TableWrite, is_pending && index >= last.index, || {
            let before = self.execution(command).map(|it| it.index);
            format!(
                "command {} is unexpected at {index:?}; earlier execution: {before:?}",
                command.id
            )
        });
        let mut map = last.map.clone();
        let reply = command.execute(&mut map).expect("a map has no errors");
        self.versions.push(Version { index, command: Some(command.clone()), reply, map });
    }

    /// A replica has applied a command.
    pub(super) fn applied(&mut self, command: &Request, index: Index, reply: &Reply) {
        if reply.version == self.versions.len() {
            self.order(command, Some(index));
        }
        self.check_result(Check::Replica, command, Some(index), reply);
    }

    /// A client has got a command's result.
    pub(super) fn committed(&mut self, command: &Request, index: Option<Index>, reply: &Reply) {
        self.check_result(Check::TableWrite, command, index, reply);
        self.seen = self.seen.max(reply.version);
    }

    fn check_result(&self, kind: Check, command: &Request, index: Option<Index>, reply: &Reply) {
        let model = self.versions.get(reply.version);
        let holds = model.is_some_and(|it| {
            (it.command.as_ref(), &it.reply) == (Some(command), reply)
                && it.index.zip(index).is_none_or(|(model, index)| model == index)
        });
        self.check(kind, holds, || {
            let model = model.map(|it| (it.index, &it.reply));
            format!("command {} at {index:?} returns {reply:?}; expected {model:?}", command.id)
        });
    }

    pub(super) fn rejected(&mut self, command: &Request) {
        let was_pending = self.pending.remove(&command.id).is_some();
        self.check(Check::TableWrite, was_pending, || {
            format!("command {} is rejected, but was applied", command.id)
        });
    }

    /// A client has got the result of a query that had to see the version `floor`.
    pub(super) fn read(&mut self, query: &Request, floor: usize, at: Option<Index>, reply: &Reply) {
        let (version, index_of) = (reply.version, |it: usize| self.versions.get(it)?.index);
        let is_in_place = at.is_none_or(|at| {
            index_of(version) <= Some(at) && index_of(version + 1).is_none_or(|next| at < next)
        });
        let model = self.versions.get(version).and_then(|it| query.evaluate(&it.map).ok());
        let holds = version >= floor && is_in_place && model.as_ref() == Some(reply);
        self.check(Check::TableRead, holds, || {
            format!("a read after version {floor} returns {reply:?} at {at:?}; model: {model:?}")
        });
        self.seen = self.seen.max(version);
    }

    pub(super) fn check(&self, kind: Check, holds: bool, why: impl FnOnce() -> String) {
        let TableId { group, generation } = self.table;
        check(kind, holds, || format!("group {group}, generation {generation}: {}", why()));
    }
}
