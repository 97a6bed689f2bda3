//! Every step of a small model, as it is seen from outside: what `model/proof/runs.py` checks.

use super::{Action, Bounds, Build, Content, Disk, Group, Member, PbftModel, Said};
use crate::{Model, Moved, Seen};
use roadstead_spec::pbft::{Paper, Rules, Stage};
use serde_json::{Value, json};
use std::collections::{HashMap, VecDeque, hash_map::Entry};

/// Some bounds.
#[derive(Clone, Copy, Debug)]
pub struct Small {
    /// What they are called.
    pub name: &'static str,
    /// The bounds.
    pub bounds: Bounds,
}

/// All of them: a view change, after which batches of both views may be prepared.
pub const ALL: &[Small] =
    &[Small { name: "pbft-views", bounds: Bounds { commits: false, ..super::bounds::QUICK } }];

/// A step from one state to another. States are numbered in the order in which they were found.
#[derive(Clone, Debug)]
pub struct Step {
    /// Where it begins.
    pub from: usize,
    /// Where it leads; `None` where an invariant is broken, and nothing further is taken.
    pub to: Option<usize>,
    /// What was seen, in order, as lines of JSON have it.
    pub seen: Vec<Value>,
}

/// Takes every step of a small model, breadth-first.
///
/// # Errors
/// What `tell` says.
pub fn each<E>(
    small: &Small,
    build: Build,
    mut tell: impl FnMut(Step) -> Result<(), E>,
) -> Result<(), E> {
    let model = PbftModel::of(small.bounds, build);
    let initial = model.initial();
    let mut known = HashMap::from([(initial.clone(), 0)]);
    let mut open = VecDeque::from([(0, initial)]);
    let mut actions = Vec::new();
    while let Some((from, group)) = open.pop_front() {
        actions.clear();
        model.actions(&group, &mut actions);
        for action in &actions {
            // The others are this one behind some writes.
            if matches!(action, Action::Crash { kept: 1.., .. }) {
                continue;
            }
            let mut next = group.clone();
            let moved = model.step(&mut next, *action, &mut Seen::default());
            if moved == Ok(Moved::No) {
                continue;
            }
            let seen = seen(&group, &next);
            let count = known.len();
            let to = moved.is_ok().then(|| match known.entry(next) {
                Entry::Occupied(entry) => *entry.get(),
                Entry::Vacant(entry) => {
                    open.push_back((count, entry.key().clone()));
                    *entry.insert(count)
                }
            });
            tell(Step { from, to, seen })?;
        }
    }
    Ok(())
}

/// How many members are a quorum.
pub fn quorum(bounds: &Bounds) -> usize {
    Paper::quorum(bounds.members.into())
}

/// What disks hold, then what left, then what is taken for committed.
fn seen(before: &Group, after: &Group) -> Vec<Value> {
    let mut out = Vec::new();
    for (was, is) in before.members.iter().zip(&after.members) {
        let id = is.state.id;
        if was.disk != is.disk {
            let Disk { hard, log, .. } = is.disk;
            let lock = json!([hard.lock.view, entries(Content::of(hard.lock.at))]);
            out.push(json!(["disk", id, hard.view, hard.entered, lock, entries(log)]));
        }
        out.extend(is.said.iter().filter(|said| !was.said.contains(said)).filter_map(|said| {
            match said {
                Said::Vote(view, Stage::Prepare, log) => {
                    Some(json!(["prepares", id, view, entries(*log)]))
                }
                Said::Vote(view, Stage::Commit, log) => {
                    Some(json!(["commits", id, view, entries(*log)]))
                }
                Said::Change(view, of, log) => {
                    Some(json!(["changes", id, view, [of, entries(*log)]]))
                }
                // These bind nobody.
                Said::Proposal(..) | Said::Beginning(..) | Said::Complaint(_) => None,
            }
        }));
        let committed = |member: &Member| Content::of(member.state.log.committed());
        if committed(is) > committed(was) {
            out.push(json!(["decides", id, entries(committed(is))]));
        }
    }
    out
}

fn entries(log: Content) -> Vec<u8> {
    log.entries().collect()
}
