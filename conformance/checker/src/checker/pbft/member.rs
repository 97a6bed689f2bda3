//! One boot of one member: its core executed again, and what its disk holds meanwhile.

use super::{
    handover::{Epoch, Handover},
    signed::hash,
};
use crate::{
    print::pbft as print,
    verdict::{Broken, Rule, ensure},
};
use roadstead_spec::{
    Index,
    pbft::{self, ChainDigest, Effect, Event, Hard, Message, Params, Position, State},
    trace::{Digest, PbftFact},
};
use std::collections::{BTreeMap, VecDeque};

/// With more messages, those of writes that are long durable are forgotten.
const SAID_MAX: usize = 1 << 14;

/// A disk behind some write.
#[derive(Clone, Copy, Debug)]
struct Disk {
    hard: Hard,
    last: Index,
    /// Of the log; a write that only cuts it does not say.
    digest: Option<ChainDigest>,
}

#[derive(Debug)]
pub(super) struct Member {
    params: Params,
    state: State,
    /// The newest durable write, and the disk behind it.
    durable: (u64, Disk),
    /// The disk behind each later write.
    pending: VecDeque<Disk>,
    /// Hashes of what the core wants signed, and the last write before that.
    said: BTreeMap<u64, u64>,
    applied: Index,
    /// `None` in a trace of format 6.
    handover: Option<Handover>,
}

impl Member {
    pub(super) fn new(params: &Params, state: &State, applied: Index) -> Self {
        let (hard, last) = (state.hard, state.log.last());
        // Between two views it says again that it has left.
        let again = (!hard.entered)
            .then_some((hash(&Message::ViewChange { view: hard.view, lock: hard.lock }), 0));
        Self {
            params: params.clone(),
            state: state.clone(),
            durable: (0, Disk { hard, last: last.index, digest: Some(last.digest) }),
            pending: VecDeque::new(),
            said: again.into_iter().collect(),
            applied,
            handover: None,
        }
    }

    pub(super) const fn view(&self) -> pbft::View {
        self.state.hard.view
    }

    pub(super) fn committed(&self) -> Position {
        self.state.log.committed()
    }

    /// Whether the next boot may find this. The lock is written by itself, ahead of the rest.
    pub(super) fn may_leave(&self, found: &State) -> Result<(), Broken> {
        let (hard, last) = (found.hard, found.log.last());
        let fits = |disk: &Disk| {
            (disk.hard.view, disk.hard.entered, disk.last) == (hard.view, hard.entered, last.index)
                && disk.digest.is_none_or(|digest| digest == last.digest)
        };
        let disks = [&self.durable.1].into_iter().chain(&self.pending);
        let is_possible =
            disks.skip_while(|disk| !fits(disk)).any(|disk| disk.hard.lock == hard.lock);
        ensure(Rule::Duty2, is_possible, || {
            format!(
                "the previous boot left {:?}; this one found {hard:?} and {last:?}",
                self.durable.1
            )
        })
    }

    /// Checks a fact against the rules of membership changes; see [`Handover::check`].
    pub(super) fn check_epoch(&mut self, fact: &PbftFact) -> Result<Option<Epoch>, Broken> {
        let committed = self.committed();
        if let (None, PbftFact::Epoch { fact, .. }) = (&self.handover, fact) {
            self.handover = Handover::entered(fact);
            ensure(Rule::Stream, self.handover.is_some(), || {
                "a replica acts in an epoch that it has not entered".to_owned()
            })?;
        }
        let Some(handover) = &mut self.handover else { return Ok(None) };
        match fact {
            PbftFact::Epoch { fact, .. } => {
                return handover.check(fact, committed, self.durable.1.last);
            }
            PbftFact::Began { params, epoch, base } => {
                handover.check_begin(*epoch, *base, params)?
            }
            PbftFact::Signed(message) => handover.check_vote(message, committed.index)?,
            _ => {}
        }
        Ok(None)
    }

    pub(super) fn hear(&mut self, fact: PbftFact) -> Result<(), Broken> {
        match fact {
            PbftFact::Recovered { .. } | PbftFact::Epoch { .. } => Ok(()),
            PbftFact::Stepped { event, effects, after } => self.stepped(&event, &effects, after),
            PbftFact::Began { params, epoch, base } => {
                let mut effects = Vec::new();
                pbft::epoch::begin(&mut self.state, epoch, base, &mut effects);
                self.params = *params;
                self.follow(effects)
            }
            PbftFact::Durable(through) => {
                ensure(
                    Rule::Duty2,
                    self.durable.0 < through.0 && through.0 <= self.issued(),
                    || format!("write {through} is reported durable, but is not pending"),
                )?;
                let written =
                    self.pending.drain(..(through.0 - self.durable.0) as usize).next_back();
                self.durable = (through.0, written.unwrap_or(self.durable.1));
                Ok(())
            }
            PbftFact::Signed(message) => self.signed(&message),
            PbftFact::Applied(content) => {
                ensure(Rule::Duty5, content.first == self.applied.next(), || {
                    format!("entries from {} on were applied after {}", content.first, self.applied)
                })?;
                self.apply(self.applied.plus(content.entries.len() as u64))
            }
            PbftFact::Installed(at) => self.apply(at.index),
        }
    }

    fn issued(&self) -> u64 {
        self.durable.0 + self.pending.len() as u64
    }

    fn stepped(&mut self, event: &Event, recorded: &[Effect], after: Digest) -> Result<(), Broken> {
        let mut effects = Vec::new();
        pbft::step(&self.params, &mut self.state, event.clone(), &mut effects);
        ensure(Rule::Step, effects == recorded, || {
            let (expected, recorded) = (print::effects(&effects), print::effects(recorded));
            format!(
                "event:    {}\nexpected: [{expected}]\nrecorded: [{recorded}]",
                print::event(event)
            )
        })?;
        ensure(Rule::Step, Digest::of_state(&self.state) == after, || {
            format!(
                "{} leads to {:?}; the node recorded a different state",
                print::event(event),
                self.state
            )
        })?;
        self.follow(effects)
    }

    fn follow(&mut self, effects: Vec<Effect>) -> Result<(), Broken> {
        for effect in effects {
            let disk = self.pending.back().copied().unwrap_or(self.durable.1);
            let ending = |end: Position| Disk { last: end.index, digest: Some(end.digest), ..disk };
            match effect {
                Effect::Persist { hard, truncate_from, append } => {
                    let cut =
                        truncate_from.map(|from| Disk { last: from.prev(), digest: None, ..disk });
                    let log = append.map(|append| ending(append.end)).or(cut).unwrap_or(disk);
                    self.pending.push_back(Disk { hard: hard.unwrap_or(disk.hard), ..log });
                }
                Effect::Restore { at } => self.pending.push_back(ending(at)),
                Effect::Broadcast { message, .. } => {
                    let issued = self.issued();
                    self.said.entry(hash(&message)).or_insert(issued);
                }
                Effect::Halt { invariant } => {
                    return Err(Broken {
                        rule: Rule::Invariant,
                        why: format!("I-B4 is violated: {invariant:?}"),
                    });
                }
                Effect::Fetch { .. } | Effect::Apply { .. } | Effect::Refuse { .. } => {}
            }
        }
        Ok(())
    }

    /// The kind of a message decides what it waits for, whatever gate the core has named.
    fn signed(&mut self, message: &Message) -> Result<(), Broken> {
        let after = self.said.get(&hash(message)).copied();
        if self.said.len() > SAID_MAX {
            self.said.retain(|_, after| *after + SAID_MAX as u64 / 4 > self.durable.0);
        }
        let may = match message {
            Message::Complaint { .. } => true,
            Message::PrePrepare { .. } => after.is_some(),
            _ => after.is_some_and(|after| after <= self.durable.0),
        };
        ensure(Rule::Duty1, may, || {
            format!("{} was signed, but not decided or not durable", print::message(message))
        })
    }

    fn apply(&mut self, through: Index) -> Result<(), Broken> {
        self.applied = through;
        let (committed, durable) = (self.committed().index, self.durable.1.last);
        ensure(Rule::Duty5, through <= committed.min(durable), || {
            format!("{through} is applied; {committed} is committed, and {durable} durable")
        })
    }
}
