//! Every step of a small model, as it is seen from outside: what `model/proof/runs.py` checks.

use super::{
    Action, Build, Change, Checker, Disk, Group, RaftModel,
    group::id_at,
    observation::{Observation, of_message, of_step},
    record::{self, Note, Released},
    small::Small,
};
use crate::{Model, Moved, Seen};
use roadstead_spec::NodeId;
use std::collections::{HashMap, VecDeque, hash_map::Entry};

/// A step from one state to another. States are numbered in the order in which they were found, up
/// to names of members.
#[derive(Clone, Debug)]
pub struct Step {
    /// Where it begins.
    pub from: usize,
    /// Where it leads; `None` where nothing further is taken.
    pub to: Option<usize>,
    /// By member: what it is called in the state `to`.
    pub renamed: Vec<NodeId>,
    /// What was seen, in order.
    pub seen: Vec<Observation>,
}

/// Takes every step of the `number`-th model of some bounds, breadth-first.
///
/// # Errors
/// What `tell` says.
pub fn each<E>(
    small: &Small,
    number: usize,
    build: Build,
    mut tell: impl FnMut(Step) -> Result<(), E>,
) -> Result<(), E> {
    let bounds = small.bounds[number];
    // Bugs are for the proof to see, not for the invariants of single steps.
    let model = RaftModel::of(bounds, record::recorded(build)).checked_by(Checker::History);
    let initial = model.initial();
    let mut known = HashMap::from([(model.fingerprint(&initial), (0, order(&model, &initial)))]);
    let mut open = VecDeque::from([(0, initial)]);
    let mut actions = Vec::new();
    while let Some((from, group)) = open.pop_front() {
        actions.clear();
        model.actions(&group, &mut actions);
        for action in &actions {
            let mut next = group.clone();
            record::notes();
            let moved = model.step(&mut next, *action, &mut Seen::default());
            if moved == Ok(Moved::No) {
                continue;
            }
            let is_followed = moved.is_ok() && is_within(small, &next);
            let seen = seen(&group, *action, record::notes(), moved.is_ok().then_some(&next));
            let (mut to, mut renamed) = (None, Vec::new());
            if is_followed {
                let own = order(&model, &next);
                let count = known.len();
                let (state, names) = match known.entry(model.fingerprint(&next)) {
                    Entry::Occupied(entry) => entry.get().clone(),
                    Entry::Vacant(entry) => {
                        open.push_back((count, next));
                        entry.insert((count, own.clone())).clone()
                    }
                };
                to = Some(state);
                renamed = vec![NodeId(0); own.len()];
                own.iter().zip(&names).for_each(|(at, other)| renamed[*at] = id_at(*other));
            }
            tell(Step { from, to, renamed, seen })?;
        }
    }
    Ok(())
}

fn is_within(small: &Small, group: &Group) -> bool {
    let terms = group.members.iter().flat_map(|member| &member.live);
    terms.into_iter().all(|live| live.state.hard.term <= small.term_max)
}

/// An order of members under which states that differ only in their names are the same.
fn order(model: &RaftModel, group: &Group) -> Vec<usize> {
    let mut order: Vec<usize> = (0..group.members.len()).collect();
    let fingerprint = model.fingerprint(group);
    assert!(
        permute(&mut order, 0, &|order| {
            super::fingerprint::hash_in_order(group, order) == fingerprint
        }),
        "the fingerprint is the hash in some order"
    );
    order
}

/// Puts what lies behind `from` into the first order that is right; false if none is.
fn permute(order: &mut [usize], from: usize, is_right: &impl Fn(&[usize]) -> bool) -> bool {
    if from == order.len() {
        return is_right(order);
    }
    for other in from..order.len() {
        order.swap(from, other);
        if permute(order, from + 1, is_right) {
            return true;
        }
        order.swap(from, other);
    }
    false
}

/// What was seen of an action. After a broken invariant there is no state behind it.
fn seen(
    before: &Group,
    action: Action,
    notes: Vec<Note>,
    after: Option<&Group>,
) -> Vec<Observation> {
    let mut disks = Disks::new(before);
    let mut out = Vec::new();
    if let Action::Crash { member, lost } = action {
        let at = usize::from(member);
        disks.crashed(at, lost.into(), &mut out);
        if let Some(live) = after.and_then(|group| group.live(at)) {
            out.push(Observation::Starts(id_at(at), live.state.hard, live.state.log.clone()));
        }
    }
    let mut notes = notes.into_iter().peekable();
    let mut at = 0;
    while let Some(note) = notes.next() {
        match note {
            Note::Stepped { before, event, after } => {
                at = after.id.0 as usize - 1;
                of_step(&before, &event, &after, &mut out);
            }
            Note::Accepted(released) => {
                disks.0[at].1.extend(released.writes.iter().cloned().map(Change::Whole));
                of_release(id_at(at), released, &mut out);
            }
            Note::Durable(released) => {
                if let Some(Note::Stepped { after, .. }) = notes.peek() {
                    at = after.id.0 as usize - 1;
                }
                disks.written(at, &mut out);
                of_release(id_at(at), released, &mut out);
            }
        }
    }
    for (at, member) in after.iter().flat_map(|group| group.members.iter().enumerate()) {
        let Disk { hard, log, .. } = &member.disk;
        if (hard, log) != (&disks.0[at].0.hard, &disks.0[at].0.log) {
            out.push(Observation::Disk(id_at(at), *hard, log.clone()));
        }
    }
    out
}

fn of_release(node: NodeId, released: Released, out: &mut Vec<Observation>) {
    let Released { sends, applies, reads, .. } = released;
    out.extend(sends.iter().filter_map(|(to, message)| of_message(node, *to, message)));
    out.extend(applies.map(|through| Observation::Applies(node, through)));
    // What another node asked was answered with a message.
    let own = reads.into_iter().filter(|(id, _)| id.node == node);
    out.extend(own.map(|(id, index)| Observation::Serves(id, index)));
}

/// By member: its disk, and what is on its way there.
struct Disks(Vec<(Disk, VecDeque<Change>)>);

impl Disks {
    fn new(group: &Group) -> Self {
        let of = |member: &super::group::Member| {
            let jobs = member.live.iter().flat_map(|live| &live.jobs);
            (member.disk.clone(), jobs.map(|job| job.change.clone()).collect())
        };
        Self(group.members.iter().map(of).collect())
    }

    /// All became durable but the newest `lost` changes.
    fn crashed(&mut self, at: usize, lost: usize, out: &mut Vec<Observation>) {
        let changes = &mut self.0[at].1;
        changes.truncate(changes.len().saturating_sub(lost));
        while !self.0[at].1.is_empty() {
            self.written(at, out);
        }
    }

    /// The oldest write became durable, and what comes before it.
    fn written(&mut self, at: usize, out: &mut Vec<Observation>) {
        let (disk, changes) = &mut self.0[at];
        while let Some(change) = changes.pop_front() {
            disk.change(&change);
            if let Change::Whole(_) = change {
                break;
            }
        }
        out.push(Observation::Disk(id_at(at), disk.hard, disk.log.clone()));
    }
}
