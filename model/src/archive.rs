//! The model of one tenant's archive, on production's `spec::archive`.
//!
//! Two nodes both take themselves to be on duty. The store loses writes and replies, lets a write
//! land after it was given up, and delays deletions. A write that its node still waits for ends
//! while its listing is fresh. Every object carries the revisions that it really holds.

use crate::{
    Invariant, Model, Moved, Seen, Sometimes, Step,
    bug::{self, Bug},
    catalog::{Catalog, Tier},
    engine::breadth::Limits,
};
use roadstead_spec::{
    archive::{self, Chain, Content, Mark, Object},
    invariants::Broken,
};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// The retention, in ticks, which are also all that pass.
const KEEP: u64 = 1;

/// The model, with the decisions that a mutant may replace.
#[derive(Clone, Copy, Debug)]
struct Archive {
    /// The bound on changes, and on writes.
    bound: u8,
    compacts: bool,
    has_changes: fn(Mark, i64, Mark) -> bool,
    expired: fn(&[Object], u64) -> usize,
    /// Added to the age of the earlier listing, before a deletion.
    haste: u64,
    is_fresh: fn(u64, u64) -> bool,
    resume: fn(&[Object]) -> Option<usize>,
}

const PRODUCTION: Archive = Archive {
    bound: 2,
    compacts: true,
    haste: 0,
    has_changes: archive::has_changes,
    expired: |objects, now| Chain::new(objects).expired(now, KEEP),
    is_fresh: archive::is_listing_fresh,
    resume: |objects| Chain::new(objects).newest(),
};

const DEEP: Archive = Archive { bound: 3, compacts: false, ..PRODUCTION };

/// An object, and one bit for each revision whose effect it has.
type Stored = (Object, u8);

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
struct State {
    now: u64,
    /// The tenant after each of its changes.
    marks: Vec<Mark>,
    compacted: i64,
    store: BTreeMap<Object, u8>,
    writers: [Writer; 2],
    /// A write that was given up, and may still land.
    late: Option<Stored>,
    /// The last object that had expired in an earlier listing, and the age of that.
    expired: Option<(Object, u64)>,
    /// Deletions that have been sent.
    doomed: BTreeSet<Object>,
    /// The revisions that only a late write has brought back from a gap, after those were sent. No
    /// node can know of them in time, and none has reported them as archived.
    too_late: u8,
    writes: u8,
    has_failed: bool,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
struct Writer {
    /// The age of its listing, the mark that it continues from, and the highest number.
    known: Option<(u64, Mark, u64)>,
    writing: Option<Stored>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
enum Action {
    Change,
    Compact,
    Tick,
    Wait,
    List(usize),
    WriteChanges(usize),
    WriteBase(usize),
    Land(usize),
    GiveUp(usize),
    LandLate,
    Delete,
}

const INVARIANTS: &[Invariant] = &[
    Invariant {
        id: "I-X10",
        statement: "a restorable object restores exactly the changes up to its mark",
        source: "spec::archive",
    },
    Invariant {
        id: "I-X11",
        statement: "no deletion takes away the newest restorable revision, or one that was current within the retention",
        source: "spec::archive",
    },
    Invariant {
        id: "I-X12",
        statement: "once a node has written an object, that revision or a later one is restorable",
        source: "spec::archive",
    },
];

const SOMETIMES: &[Sometimes] = &[
    Sometimes { name: "changes continue from another node's object", twin_of: &["I-X10", "I-X12"] },
    Sometimes { name: "an object is deleted", twin_of: &["I-X11"] },
];
const CONTINUED: usize = 0;
const DELETED: usize = 1;

/// The bits of the revisions after one, up to another.
const fn bits(after: i64, through: i64) -> u8 {
    ((2_u16 << through) - 1) as u8 & !(((2_u16 << after) - 1) as u8)
}

impl State {
    fn mark(&self) -> Mark {
        self.marks[self.marks.len() - 1]
    }

    fn objects(&self) -> Vec<Object> {
        self.store.keys().copied().collect()
    }

    /// Checks each restorable object, and returns the bits of the revisions that they can restore.
    fn restorable(&self) -> Result<u8, Broken> {
        let (objects, mut revisions) = (self.objects(), 0);
        let chain = Chain::new(&objects);
        for (at, object) in objects.iter().enumerate().filter(|it| chain.is_restorable(it.0)) {
            let held = chain.path(at).iter().fold(0, |held, it| held | self.store[&objects[*it]]);
            if held != bits(0, object.to.revision) {
                return Err(Broken {
                    invariant: "I-X10",
                    values: format!("{object:?} restores {held:#b}"),
                });
            }
            revisions |= object.revisions().fold(0, |all, it| all | 1 << it);
        }
        Ok(revisions)
    }

    fn write(&mut self, writer: usize, content: Content, held: u8) {
        let (to, it) = (self.mark(), &mut self.writers[writer]);
        // Several objects fit into a tick.
        let number = archive::next_number(it.known.map(|it| it.2), self.now * 10);
        let object = Object { number, saved_at: self.now, applied: writer as u64, to, content };
        it.writing = Some((object, held));
        self.writes += 1;
    }

    fn delete(&mut self) -> Result<(), Broken> {
        let (before, object) = (self.restorable()? & !self.too_late, self.doomed.pop_first());
        self.store.retain(|it, _| Some(*it) != object);
        let lost = before & !self.restorable()?;
        let is_recent =
            |it: &[Mark]| it[1].time + KEEP > self.now && lost >> it[0].revision & 1 == 1;
        if lost.leading_zeros() == before.leading_zeros() || self.marks.windows(2).any(is_recent) {
            return Err(Broken {
                invariant: "I-X11",
                values: format!("the revisions {lost:#b} are lost"),
            });
        }
        Ok(())
    }
}

impl Model for Archive {
    type State = State;
    type Action = Action;

    const KINDS: &'static [&'static str] = &["tenant", "node", "store"];
    const INVARIANTS: &'static [Invariant] = INVARIANTS;
    const SOMETIMES: &'static [Sometimes] = SOMETIMES;

    /// The first node has written a base of the empty tenant.
    fn initial(&self) -> State {
        let to = Mark { entry: 1, time: 0, revision: 1 };
        let base = Object {
            number: 0,
            saved_at: 0,
            applied: 0,
            to,
            content: Content::Base { after: 0, since: 0 },
        };
        let mut state =
            State { marks: vec![to], store: [(base, bits(0, 1))].into(), ..State::default() };
        state.writers[0].known = Some((0, to, 0));
        state
    }

    fn actions(&self, state: &State, out: &mut Vec<Action>) {
        let (mark, is_idle) = (state.mark(), state.writers.iter().all(|it| it.writing.is_none()));
        let mut add = |action, is_enabled: bool| out.extend(is_enabled.then_some(action));
        add(Action::Change, mark.revision <= self.bound.into());
        add(Action::Compact, self.compacts && state.compacted == 0 && mark.revision > 1);
        add(Action::Tick, is_idle && state.now < KEEP);
        add(Action::Wait, is_idle && state.expired.is_some_and(|it| it.1 == 0));
        for (id, Writer { known, writing }) in state.writers.iter().enumerate() {
            let fresh = known.filter(|it| (self.is_fresh)(it.0, KEEP) && it.1 != mark);
            let head =
                fresh.filter(|_| writing.is_none() && state.writes < self.bound).map(|it| it.1);
            add(Action::List(id), writing.is_none());
            add(
                Action::WriteChanges(id),
                head.is_some_and(|it| (self.has_changes)(it, state.compacted, mark)),
            );
            add(Action::WriteBase(id), head.is_some());
            add(Action::Land(id), writing.is_some());
            add(Action::GiveUp(id), writing.is_some() && !state.has_failed);
        }
        add(Action::LandLate, state.late.is_some());
        add(Action::Delete, !state.doomed.is_empty());
    }

    fn kind(&self, action: Action) -> usize {
        match action {
            Action::Change | Action::Compact | Action::Tick | Action::Wait => 0,
            Action::List(_) | Action::WriteChanges(_) | Action::WriteBase(_) => 1,
            Action::Land(_) | Action::GiveUp(_) | Action::LandLate | Action::Delete => 2,
        }
    }

    fn step(&self, state: &mut State, action: Action, seen: &mut Seen) -> Result<Moved, Broken> {
        let mark = state.mark();
        match action {
            Action::Change => {
                state.marks.push(Mark {
                    entry: mark.entry + 1,
                    time: state.now,
                    revision: mark.revision + 1,
                });
            }
            Action::Compact => state.compacted = mark.revision,
            Action::Tick | Action::Wait => {
                state.now += u64::from(action == Action::Tick);
                state.expired.iter_mut().for_each(|it| it.1 = KEEP);
                state.writers.iter_mut().flat_map(|it| &mut it.known).for_each(|it| it.0 = KEEP);
            }
            Action::List(id) => {
                let (objects, doomed) = (state.objects(), state.doomed.len());
                let (expired, before) = ((self.expired)(&objects, state.now), state.expired);
                let head = (self.resume)(&objects).zip(objects.last());
                let known = head.map(|(at, last)| (0, objects[at].to, last.number));
                let earlier = before.filter(|it| expired > 0 && objects[0] <= it.0);
                let count = earlier.map_or(0, |(it, age)| {
                    Chain::new(&objects).deletable(expired, &it, age + self.haste, KEEP)
                });
                state.doomed.extend(&objects[..count]);
                let last = objects[count..expired].last().map(|it| (*it, 0));
                state.expired = earlier.filter(|_| count == 0).or(last);
                if std::mem::replace(&mut state.writers[id].known, known) == known
                    && (state.doomed.len(), state.expired) == (doomed, before)
                {
                    return Ok(Moved::No);
                }
            }
            Action::WriteChanges(id) => {
                let from = state.writers[id].known.expect("it has a listing").1;
                seen.note_if(
                    CONTINUED,
                    state.store.keys().any(|it| it.to == from && it.applied != id as u64),
                );
                state.write(
                    id,
                    Content::Changes { from },
                    bits(from.revision.max(state.compacted), mark.revision),
                );
            }
            Action::WriteBase(id) => {
                state.write(id, Content::Base { after: 0, since: 0 }, bits(0, mark.revision))
            }
            Action::Land(id) => {
                let (object, held) = state.writers[id].writing.take().expect("it writes");
                state.store.insert(object, held);
                state.too_late &= !(1 << object.to.revision);
                state.writers[id]
                    .known
                    .iter_mut()
                    .for_each(|it| (it.1, it.2) = (object.to, object.number));
                if state.restorable()? >> object.to.revision == 0 {
                    return Err(Broken {
                        invariant: "I-X12",
                        values: format!("nothing leads to {object:?}"),
                    });
                }
            }
            Action::GiveUp(id) => {
                (state.late, state.has_failed) =
                    (std::mem::take(&mut state.writers[id]).writing, true);
            }
            Action::LandLate => {
                let before = state.restorable()?;
                state.store.extend(state.late.take());
                let gained = state.restorable()? & !before;
                state.too_late = if state.doomed.is_empty() { 0 } else { gained };
            }
            Action::Delete => {
                seen.note(DELETED);
                state.delete()?;
            }
        }
        Ok(Moved::Yes)
    }

    fn describe(&self, _: &State, action: Action, after: &State) -> Step {
        let (node, revision) = (|id: usize| format!("S{}", id + 1), after.mark().revision);
        match action {
            Action::Change => Step::local("tenant", &format!("commits revision {revision}")),
            Action::Compact => Step::local("tenant", &format!("compacts at revision {revision}")),
            Action::Tick => Step::local("tenant", "sees the retention pass"),
            Action::Wait => Step::local("store", "stays unchanged until all listings are stale"),
            Action::List(id) => Step::message(&node(id), "store", "List, Delete"),
            Action::WriteChanges(id) => {
                Step::message(&node(id), "store", &format!("Put changes to {revision}"))
            }
            Action::WriteBase(id) => {
                Step::message(&node(id), "store", &format!("Put base at {revision}"))
            }
            Action::Land(id) => Step::message("store", &node(id), "Stored"),
            Action::GiveUp(id) => Step::local(&node(id), "gives its write up"),
            Action::LandLate => Step::local("store", "stores the write that was given up"),
            Action::Delete => Step::local("store", "deletes an object"),
        }
    }

    fn legend(&self) -> String {
        "S1 has written a base at revision 1".to_owned()
    }
}

const MADE_UP: &str = "a part of `spec::archive`, removed";

const BUGS: &[Bug<Archive>] = &[
    Bug {
        id: "B-AR1",
        mechanism: "changes are archived although a compaction has removed some",
        source: MADE_UP,
        invariants: &["I-X10"],
        put_in: |model| model.has_changes = |from, _, now| archive::has_changes(from, 0, now),
    },
    Bug {
        id: "B-AR2",
        mechanism: "objects expire by their own age",
        source: MADE_UP,
        invariants: &["I-X11"],
        put_in: |model| {
            model.expired =
                |objects, now| objects.iter().take_while(|it| it.saved_at + KEEP <= now).count();
        },
    },
    Bug {
        id: "B-AR3",
        mechanism: "everything before the newest base expires",
        source: MADE_UP,
        invariants: &["I-X11"],
        put_in: |model| {
            model.expired = |objects, _| {
                objects
                    .iter()
                    .rposition(|it| matches!(it.content, Content::Base { .. }))
                    .unwrap_or(0)
            };
        },
    },
    Bug {
        id: "B-AR4",
        mechanism: "a node continues from a listing of any age",
        source: MADE_UP,
        invariants: &["I-X11", "I-X12"],
        put_in: |model| *model = Archive { is_fresh: |_, _| true, ..DEEP },
    },
    Bug {
        id: "B-AR5",
        mechanism: "a node continues from the oldest object",
        source: MADE_UP,
        invariants: &["I-X11", "I-X12"],
        put_in: |model| *model = Archive { resume: |objects| objects.first().map(|_| 0), ..DEEP },
    },
    Bug {
        id: "B-AR6",
        mechanism: "expired objects are deleted before other nodes have listed again",
        source: MADE_UP,
        invariants: &["I-X11", "I-X12"],
        put_in: |model| *model = Archive { haste: KEEP, ..DEEP },
    },
];

/// Enters the model into the catalog.
pub fn register(catalog: &mut Catalog) {
    let model = catalog.model("archive", "two nodes that write and expire one tenant's archive");
    let words = "2 nodes, 2 revisions, 1 compaction, 2 objects, 1 failed write";
    model.search("archive-quick", Tier::Quick, words, PRODUCTION).golden(26_951, 18);
    let words = "2 nodes, 3 revisions, 3 objects, 1 failed write";
    model.search("archive-ci", Tier::Ci, words, DEEP).golden(235_222, 25);
    bug::register(model, BUGS, |mutant, put_in| {
        let mut model = PRODUCTION;
        put_in(&mut model);
        mutant.breadth(
            if model.compacts { "as archive-quick" } else { "as archive-ci" },
            model,
            Limits::DEFAULT,
        );
    });
}
