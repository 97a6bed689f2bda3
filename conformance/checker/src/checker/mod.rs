//! The checker: hears records one by one, in an order in which every message is heard as sent
//! before it is heard as received.

mod build;
mod committed;
mod contents;
mod disk;
mod dispatcher;
mod forgot;
mod history;
mod links;
mod mail;
mod member;
mod pbft;
mod sends;
mod whole;

pub use build::Build;

use crate::{
    coverage::Coverage,
    verdict::{Broken, Rule, ensure},
};
use committed::Committed;
use contents::Contents;
use dispatcher::Dispatcher;
use forgot::{Copied, Losses};
use history::History;
use links::Links;
use mail::{Mail, Parcel};
use member::Member;
use pbft::Statement;
use roadstead_spec::{
    GroupId, Incarnation, Index, NodeId,
    invariants::{self, Check},
    raft::{Message, State},
    trace::{Content, Dispatched, Fact, PbftFact, Record, What},
};
use std::collections::{BTreeSet, HashMap};
use whole::Before;

/// Recent entries that are kept for comparison, shared equally by all groups.
const ENTRIES_MAX: usize = 200_000;
/// The smallest share of a group.
const GROUP_ENTRIES_MIN: usize = 1_000;

/// A group's life on a node.
pub type Seat = (NodeId, GroupId, Incarnation);

/// Whose record it is, if it is a group's.
pub(crate) fn seat(record: &Record) -> Option<Seat> {
    match &record.what {
        What::Group { group, incarnation, .. } | What::Pbft { group, incarnation, .. } => {
            Some((record.node, *group, *incarnation))
        }
        What::Booted { .. } | What::Ended | What::Dispatched(_) | What::Linked(_) => None,
    }
}

/// What all records have shown so far.
#[derive(Debug)]
pub struct Checker {
    /// What decides when a step is executed again.
    build: Build,
    /// Nodes whose records are here.
    witnesses: BTreeSet<NodeId>,
    losses: Losses,
    members: HashMap<Seat, Member>,
    /// By node and the boot that begins on it: data folders that were copied, and come back later.
    copies: HashMap<(NodeId, usize), Copied>,
    /// Of each node's newest boot.
    dispatchers: HashMap<NodeId, Dispatcher>,
    links: Links,
    /// Next sequence number of each node's boot.
    expected: HashMap<NodeId, (u64, u64)>,
    contents: HashMap<(GroupId, Incarnation), Contents>,
    histories: HashMap<(GroupId, Incarnation), History>,
    committed: HashMap<(GroupId, Incarnation), Committed>,
    mail: Mail,
    pbft: HashMap<(GroupId, Incarnation), pbft::Group>,
    /// Nodes that have run a release whose traces have no ballots.
    without_ballots: BTreeSet<NodeId>,
    /// What the run made use of.
    pub coverage: Coverage,
    /// Recoveries that were compared with what the boot before left.
    pub recoveries: u64,
    /// Steps that were executed again.
    pub steps: u64,
    /// Received messages whose sender left no records here.
    pub unwitnessed: u64,
    /// Received messages that had been translated.
    pub translated: u64,
}

impl Checker {
    /// A checker of a run of these nodes.
    pub fn new(witnesses: BTreeSet<NodeId>) -> Self {
        Self {
            build: Build::default(),
            witnesses,
            losses: Losses::default(),
            members: HashMap::new(),
            copies: HashMap::new(),
            dispatchers: HashMap::new(),
            links: Links::default(),
            expected: HashMap::new(),
            contents: HashMap::new(),
            histories: HashMap::new(),
            committed: HashMap::new(),
            mail: Mail::default(),
            pbft: HashMap::new(),
            without_ballots: BTreeSet::new(),
            coverage: Coverage::default(),
            recoveries: 0,
            steps: 0,
            unwitnessed: 0,
            translated: 0,
        }
    }

    /// With other functions that decide: production's, which count as they do so.
    pub fn deciding(self, build: Build) -> Self {
        Self { build, ..self }
    }

    /// Whether a record can be heard now. A message whose sending was not heard yet must wait for
    /// the sender's records.
    pub fn is_ready(&self, record: &Record) -> bool {
        let is_sent = || self.parcel(record).is_none_or(|parcel| self.mail.holds(&parcel));
        !self.is_next(record) || (is_sent() && self.is_signed(record))
    }

    /// Whether all that a PBFT replica accepts was signed before, as far as its signers left records.
    fn is_signed(&self, record: &Record) -> bool {
        self.unsigned(record).is_none()
    }

    /// The first signature that a record relies on, and that its signer has not recorded so far.
    fn unsigned(&self, record: &Record) -> Option<(NodeId, Statement)> {
        let What::Pbft { group, incarnation, fact } = &record.what else { return None };
        let group = self.pbft.get(&(*group, *incarnation));
        Statement::accepted_in(fact).into_iter().find(|(by, statement)| {
            let is_unrecorded =
                matches!(statement, Statement::Ballot(..)) && self.without_ballots.contains(by);
            self.witnesses.contains(by)
                && !is_unrecorded
                && !group.is_some_and(|it| it.has_signed(*by, statement))
        })
    }

    /// Whether the record follows the one before it. One that does not waits for nobody: it is
    /// rejected for that.
    fn is_next(&self, record: &Record) -> bool {
        let starts = matches!(record.what, What::Booted { .. });
        match self.expected.get(&record.node) {
            None => starts && record.sequence == 0,
            Some((_, expected)) => !starts && record.sequence == *expected,
        }
    }

    /// The node whose records a record waits for.
    pub fn waits_for(&self, record: &Record) -> Option<NodeId> {
        match &record.what {
            What::Group { fact: Fact::Received { from, .. }, .. } => Some(*from),
            _ => self.unsigned(record).map(|(by, _)| by),
        }
    }

    /// Whether `record` sends or signs the message that `waiting` receives.
    pub(crate) fn sends(&self, record: &Record, waiting: &Record) -> bool {
        let group = |record| seat(record).map(|(_, group, incarnation)| (group, incarnation));
        if group(record) != group(waiting) || self.waits_for(waiting) != Some(record.node) {
            return false;
        }
        match (&record.what, &waiting.what) {
            (
                What::Group {
                    fact: Fact::Sent { to, message: sent, content: entries, .. }, ..
                },
                What::Group { fact: Fact::Received { message, content, .. }, .. },
            ) => (*to, sent, entries) == (waiting.node, message, content),
            (What::Pbft { fact, .. }, What::Pbft { .. }) => {
                Statement::signed_in(fact) == self.unsigned(waiting).map(|(_, statement)| statement)
            }
            _ => false,
        }
    }

    /// What is wrong with a record that waits in vain.
    pub fn nobody_sent(record: &Record) -> Broken {
        let what = match &record.what {
            What::Group { fact: Fact::Received { from, message, .. }, .. } => format!(
                "node {from} did not send {}, or it was received twice",
                crate::print::message(message)
            ),
            What::Pbft { fact, .. } => {
                let describe = |(by, statement)| format!("{statement} by node {by}");
                let all: Vec<_> = Statement::accepted_in(fact).into_iter().map(describe).collect();
                let why = format!("never signed: {}", all.join(", or "));
                return Broken { rule: Rule::Duty7, why };
            }
            _ => "a record that waits for nothing".into(),
        };
        Broken { rule: Rule::Duty6, why: what }
    }

    /// Hears the next record of a node.
    ///
    /// # Errors
    /// The first rule that it breaks.
    pub fn hear(&mut self, record: Record) -> Result<(), Broken> {
        self.follows(&record)?;
        if let Some(parcel) = self.parcel(&record) {
            ensure(Rule::Duty6, self.mail.take(&parcel), || Self::nobody_sent(&record).why)?;
        }
        ensure(Rule::Duty7, self.is_signed(&record), || Self::nobody_sent(&record).why)?;
        let Record { node, boot, what, .. } = record;
        match what {
            What::Booted { format } => {
                self.without_ballots.extend((format < pbft::BALLOTS_FORMAT).then_some(node));
                self.dispatchers.insert(node, Dispatcher::default());
                self.links.boots(node);
                Ok(())
            }
            What::Ended => Ok(()),
            What::Pbft { group, incarnation, fact } => {
                let window = self.window();
                let group = self.pbft.entry((group, incarnation)).or_default();
                group.trim(window);
                self.steps += u64::from(matches!(fact, PbftFact::Stepped { .. }));
                self.recoveries +=
                    u64::from(matches!(fact, PbftFact::Recovered { .. }) && group.knows(node));
                group.hear(node, fact)
            }
            What::Dispatched(step) => {
                self.coverage.count_dispatched(&step);
                if let Dispatched::Leave { group, incarnation } = step
                    && let Some(member) = self.members.get_mut(&(node, group, incarnation))
                {
                    member.leave();
                }
                if let Dispatched::Leave { group, incarnation } = step {
                    self.pbft.entry((group, incarnation)).and_modify(|it| it.forget(node));
                }
                self.dispatchers.entry(node).or_default().hear(&step)
            }
            What::Linked(linked) => {
                self.coverage.count_linked(&linked);
                self.links.hear((node, boot), &linked)
            }
            What::Group { group, incarnation, fact } => {
                self.links.carries(node, &fact)?;
                self.dispatchers.entry(node).or_default().lets(group, incarnation, &fact)?;
                self.coverage.count(&fact);
                self.fact((node, group, incarnation), fact)
            }
        }
    }

    /// A node's boot is over: nothing may be left undone, unless the last record is torn.
    ///
    /// # Errors
    /// What was not done.
    pub fn boot_over(&mut self, node: NodeId, torn: bool) -> Result<(), (Seat, Broken)> {
        let mut undone = Vec::new();
        for (seat, member) in self.members.iter_mut().filter(|((owner, ..), _)| *owner == node) {
            if !torn && member.is_up() {
                undone.extend(member.settled().err().map(|broken| (*seat, broken)));
            }
            member.go_down();
        }
        self.expected.remove(&node);
        undone.sort_by_key(|(seat, _)| *seat);
        undone.into_iter().next().map_or(Ok(()), Err)
    }

    /// All records were heard: the invariants of pairs of members, of the states in which the run
    /// left them. What it proves is little beside what was compared on the way; but it looks at
    /// whole logs.
    ///
    /// # Errors
    /// The first invariant that does not hold.
    pub fn finish(&self) -> Result<(), (Seat, Broken)> {
        let mut members: Vec<(&Seat, &Member)> =
            self.members.iter().filter(|(seat, _)| self.losses.is_comparable(**seat)).collect();
        members.sort_by_key(|((node, group, incarnation), _)| (*group, *incarnation, *node));
        for (place, (seat, one)) in members.iter().enumerate() {
            let others =
                members.iter().skip(place + 1).take_while(|((_, group, incarnation), _)| {
                    (*group, *incarnation) == (seat.1, seat.2)
                });
            for ((node, ..), other) in others {
                let broken = |broken| Broken {
                    rule: Rule::Invariant,
                    why: format!("compared with node {node} at the end of the run: {broken}"),
                };
                self.check_pair(one.state(), other.state())
                    .and_then(|()| self.check_pair(other.state(), one.state()))
                    .map_err(|invariant| (**seat, broken(invariant)))?;
            }
        }
        Ok(())
    }

    /// I-R12 assumes a durable disk: a peer that was rolled back may never hear of it, and its
    /// leader neither.
    fn check_pair(&self, one: &State, peer: &State) -> Result<(), invariants::Broken> {
        let is_restored = self.losses.restored.contains(&peer.id);
        invariants::ALL.iter().try_for_each(|it| match it.check {
            Check::Pair(check) if !(is_restored && it.id == "I-R12") => check(one, peer),
            _ => Ok(()),
        })
    }

    /// How many recent entries each group keeps.
    fn window(&self) -> usize {
        (ENTRIES_MAX / (self.contents.len() + self.pbft.len()).max(1)).max(GROUP_ENTRIES_MIN)
    }

    fn follows(&mut self, record: &Record) -> Result<(), Broken> {
        let (number, is_next) = (record.sequence, self.is_next(record));
        let before = self.expected.insert(record.node, (record.boot, number + 1));
        ensure(Rule::Stream, is_next, || match before {
            None => format!("a boot begins with record {number} instead of its start record"),
            Some((_, expected)) => {
                format!("record {expected} is missing or out of order: found record {number}")
            }
        })
    }

    fn parcel(&self, record: &Record) -> Option<Parcel> {
        match &record.what {
            What::Group {
                group,
                incarnation,
                fact: Fact::Received { from, message, content, translated: false },
            } if self.witnesses.contains(from) => {
                Some(Parcel::new((*from, record.node, *group, *incarnation), message, content))
            }
            _ => None,
        }
    }

    fn fact(&mut self, seat: Seat, fact: Fact) -> Result<(), Broken> {
        let (node, group, incarnation) = seat;
        self.compare(seat, |it| it.compare_entries(seat, &fact))?;
        match &fact {
            Fact::Sent { to, message, content, translated: false, .. } => {
                carries(message, content)?;
                if self.witnesses.contains(to) {
                    self.mail.put(&Parcel::new((node, *to, group, incarnation), message, content));
                }
            }
            Fact::Received { from, message, content, translated } => {
                carries(message, content)?;
                self.translated += u64::from(*translated);
                // A leader that left no records may have committed under any configuration.
                let is_unseen = (!self.witnesses.contains(from)
                    || self.losses.apart.contains(from))
                    && matches!(message, Message::AppendEntries { .. });
                if *translated || is_unseen {
                    self.committed.entry((group, incarnation)).or_default().lose_order();
                }
                self.unwitnessed += u64::from(!self.witnesses.contains(from));
            }
            Fact::Stepped { .. } => self.steps += 1,
            Fact::Recovered { params, state } => {
                return match self.members.get_mut(&seat) {
                    Some(member) => {
                        self.recoveries += 1;
                        if self.losses.restored.contains(&node) {
                            member.allow_fence(state);
                        }
                        member.recover(node, params, state)
                    }
                    None => Member::new(self.build, node, params, state)
                        .map(|member| drop(self.members.insert(seat, member))),
                };
            }
            _ => {}
        }
        let up = self.members.get_mut(&seat).filter(|member| member.is_up());
        let member = up.ok_or_else(|| Broken {
            rule: Rule::Stream,
            why: "a group is active before its recovery in this boot".into(),
        })?;
        let before = Before::of(member, &fact);
        member.hear(fact)?;
        self.compare(seat, |it| it.whole(seat, &before))
    }

    /// Compares the entries of a record with those that any member has had.
    fn compare_entries(
        &mut self,
        (node, group, incarnation): Seat,
        fact: &Fact,
    ) -> Result<(), Broken> {
        let window = self.window();
        let contents = self.contents.entry((group, incarnation)).or_default();
        let history = self.histories.entry((group, incarnation)).or_default();
        contents.trim(window);
        match fact {
            Fact::Issued { content, .. } => contents.see_issued(node, content)?,
            Fact::Sent { content, .. } | Fact::Received { content, .. } => contents.see(content)?,
            Fact::Applied { content } => {
                contents.see(content)?;
                history.trim(window);
                history.applied(content)?;
            }
            Fact::Installed { at } => history.installed(*at)?,
            Fact::Recovered { state, .. } => contents.restarts(node, state.hard.term),
            _ => {}
        }
        Ok(())
    }
}

/// Whether the entries that travel with a message are the ones that it names.
fn carries(message: &Message, content: &Content) -> Result<(), Broken> {
    let fits = match message {
        Message::AppendEntries { slice, .. } => {
            let place = content.entries.is_empty() || content.first == slice.prev.index.next();
            let terms = (content.first.0..)
                .zip(&content.entries)
                .all(|(index, (term, _))| slice.term_of(Index(index)) == Some(*term));
            place && terms && content.entries.len() as u64 == slice.entries()
        }
        _ => content.entries.is_empty(),
    };
    ensure(Rule::Duty4, fits, || {
        format!(
            "{} is accompanied by {}",
            crate::print::message(message),
            crate::print::content(content)
        )
    })
}
