//! A recorded run as it is seen from outside, for `model/proof/check runs`: what the model shows of its
//! steps ([`roadstead_model::raft::observation`]), here of real nodes.

use crate::{
    files::{self, Unreadable},
    reader::{Listener, read},
    tla::NoModule,
};
use roadstead_model::raft::{
    Change, Disk,
    observation::{Observation, of_message, of_step},
};
use roadstead_spec::{
    EntryId, GroupId, Incarnation, Index, NodeId,
    outbox::{self, Ticket},
    raft::{self, Effect, Params, State, TermAt},
    trace::{Fact, Record, What},
};
use serde_json::{Value, json};
use std::{
    collections::{BTreeMap, VecDeque},
    io::Write,
    path::Path,
};

/// Why a run ends early.
const LOST: &str = "a node resumes from an older copy of its data and has lost synced writes; the \
                    proof assumes that disks keep them";

/// Reads the traces of a folder, and writes lines of JSON about one group: who its members are, and
/// then all that was seen, in an order in which it may have happened.
///
/// If the group had several lives, it is the first that is met.
///
/// # Errors
/// When the traces cannot be read, or the run is rejected, or has something that the proof does not
/// speak of.
pub fn write(folder: &Path, group: GroupId, out: &mut impl Write) -> Result<(), NoModule> {
    let run = files::find(folder)?;
    if run.values().flatten().any(|boot| boot.copy > 0) {
        return Err(NoModule::Group(group, LOST.into()));
    }
    let mut observer = Observer { folder, group, incarnation: None, members: BTreeMap::new(), out };
    read(run, &mut observer)?;
    if observer.members.is_empty() {
        return Err(NoModule::Group(group, "the trace has no records of it".into()));
    }
    Ok(())
}

struct Observer<'a, W> {
    folder: &'a Path,
    group: GroupId,
    incarnation: Option<Incarnation>,
    members: BTreeMap<NodeId, Member>,
    out: &'a mut W,
}

impl<W: Write> Observer<'_, W> {
    fn print(&mut self, value: &Value) -> Result<(), NoModule> {
        writeln!(self.out, "{value}")
            .map_err(|source| Unreadable::Io { path: "(stdout)".into(), source }.into())
    }
}

impl<W: Write> Listener for Observer<'_, W> {
    fn knows(&self, node: NodeId) -> bool {
        self.members.contains_key(&node)
    }

    fn is_done(&self) -> bool {
        false
    }

    fn hear(&mut self, record: Record) -> Result<(), NoModule> {
        let (node, What::Group { group, incarnation, fact }) = (record.node, record.what) else {
            return Ok(());
        };
        if group != self.group || *self.incarnation.get_or_insert(incarnation) != incarnation {
            return Ok(());
        }
        let mut seen = Vec::new();
        if let Fact::Recovered { params, state } = fact {
            if state.hard.held != EntryId::default() {
                return Err(NoModule::Group(group, LOST.into()));
            }
            if self.members.is_empty() {
                let members: Vec<_> = params.founders().voters().collect();
                let run = format!("{}, group {group}", self.folder.display());
                self.print(&json!({ "run": run, "members": members }))?;
            }
            let member = self.members.entry(node).or_insert_with(|| Member::new(&params, &state));
            if !member.recovered(*params, *state, &mut seen) {
                let why = format!(
                    "the records of node {node} do not begin with its first boot, or some are \
                     missing"
                );
                return Err(NoModule::Group(group, why));
            }
        } else if let Some(member) = self.members.get_mut(&node) {
            member.hear(fact, &mut seen);
        }
        seen.iter().try_for_each(|observation| self.print(&observation.value()))
    }
}

/// A member, executed again, and its disk.
struct Member {
    params: Params,
    state: State,
    disk: Disk,
    writes: VecDeque<outbox::Write>,
    /// Writes of this boot that are durable.
    durable: Ticket,
}

impl Member {
    /// With an empty disk.
    fn new(params: &Params, state: &State) -> Self {
        Self {
            params: params.clone(),
            state: state.clone(),
            disk: Disk::default(),
            writes: VecDeque::new(),
            durable: Ticket::NONE,
        }
    }

    /// It came up; false if no writes that were under way explain the disk that it found.
    fn recovered(&mut self, params: Params, state: State, out: &mut Vec<Observation>) -> bool {
        while !holds(&self.disk, &state) {
            if self.writes.is_empty() {
                return false;
            }
            self.written(out);
        }
        out.push(Observation::Starts(state.id, state.hard, state.log.clone()));
        self.writes.clear();
        (self.params, self.state, self.durable) = (params, state, Ticket::NONE);
        true
    }

    fn written(&mut self, out: &mut Vec<Observation>) {
        if let Some(write) = self.writes.pop_front() {
            self.disk.change(&Change::Whole(write));
            let Disk { hard, log, .. } = &self.disk;
            out.push(Observation::Disk(self.state.id, *hard, log.clone()));
        }
    }

    fn hear(&mut self, fact: Fact, out: &mut Vec<Observation>) {
        let node = self.state.id;
        match fact {
            Fact::Stepped { event, .. } => {
                let (before, mut effects) = (self.state.clone(), Vec::new());
                raft::step(&self.params, &mut self.state, event.clone(), &mut effects);
                of_step(&before, &event, &self.state, out);
                effects.into_iter().for_each(|effect| self.follow(effect, out));
            }
            Fact::Durable { through } => {
                while self.durable < through && !self.writes.is_empty() {
                    self.durable = self.durable.next();
                    self.written(out);
                }
            }
            Fact::Sent { to, message, .. } => out.extend(of_message(node, to, &message)),
            Fact::Applied { content } => {
                let last = content.first.0 + content.entries.len() as u64;
                out.push(Observation::Applies(node, Index(last).prev()));
            }
            Fact::Installed { at } => out.push(Observation::Applies(node, at.index)),
            Fact::Recovered { .. }
            | Fact::Issued { .. }
            | Fact::Compacted { .. }
            | Fact::Dropped { .. }
            | Fact::Received { .. } => {}
        }
    }

    /// What the checker has compared already: writes are issued as they were decided.
    fn follow(&mut self, effect: Effect, out: &mut Vec<Observation>) {
        match effect {
            Effect::Persist { hard, truncate_from, append, .. } => {
                self.writes.push_back(outbox::Write::Persist { hard, truncate_from, append });
            }
            Effect::InstallSnapshot { hard, at, keep_suffix, .. } => {
                self.writes.push_back(outbox::Write::InstallSnapshot {
                    hard,
                    at,
                    keep_suffix,
                    configs: Default::default(),
                });
            }
            Effect::ReadReady { id, index } if self.state.as_leader().is_some() => {
                out.push(Observation::Serves(id, index));
            }
            _ => {}
        }
    }
}

/// Whether this is the disk that a member came up from; it may have compacted some of its log.
fn holds(disk: &Disk, state: &State) -> bool {
    let base = state.log.base();
    let runs = state.log.runs().iter().map(|run| EntryId { term: run.term, index: run.first });
    let is_there = |entry: EntryId| match disk.log.term_at(entry.index) {
        TermAt::Known(term) => term == entry.term,
        TermAt::Compacted => true,
        TermAt::Beyond => false,
    };
    disk.hard == state.hard
        && disk.log.last_id() == state.log.last_id()
        && runs.chain([base]).all(is_there)
}
