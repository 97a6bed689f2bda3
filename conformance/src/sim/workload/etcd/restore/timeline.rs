//! The keys of one group at each revision, as far as anybody has seen them.
//!
//! No watch can record this history, because a restore discards revisions that it has not delivered.
//! Instead every write is a compare-and-swap that gives the *head* key a unique value. The head
//! thus identifies the last write and its predecessor, and the [model](Store) computes all other
//! keys. A revision that its head did not write is a *jump*, which only a restore may cause.

use crate::sim::{
    tally::Check,
    workload::etcd::{history::EMPTY, model::Store},
};
use bytes::Bytes;
use roadstead_proto::{etcdserverpb::request_op::Request, mvccpb::KeyValue};
use std::{collections::BTreeMap, rc::Rc};

pub(super) const HEAD: &str = "head";

/// All keys of a group, in order.
pub(in crate::sim::workload::etcd) type Keys = Vec<KeyValue>;

pub(super) fn head(keys: &Keys) -> Option<&KeyValue> {
    keys.iter().find(|it| it.key.ends_with(HEAD.as_bytes()))
}

fn written_at(keys: &Keys) -> i64 {
    head(keys).map_or(EMPTY, |it| it.mod_revision)
}

/// What an operator has done to the data.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Replacement {
    /// Restored the backup of this revision in place.
    Restore(i64),
    /// Undid or redid the previous replacement.
    Swap,
    /// Undid a restore that had not finished.
    Abandon,
}

#[derive(Clone, Debug)]
pub(in crate::sim) struct Timeline {
    states: BTreeMap<i64, Keys>,
    /// The writes that may still take effect, by their head, with the keys that they expect.
    pending: BTreeMap<Bytes, (Keys, Request)>,
    /// Each with a revision that was read after it.
    replacements: Vec<(Replacement, i64)>,
    /// The revision at which the group began to serve.
    pub(super) first: i64,
    /// Revisions below this one may be compacted.
    pub(super) compactable: i64,
}

impl Default for Timeline {
    fn default() -> Self {
        Self {
            states: [(EMPTY, Keys::new())].into(),
            pending: BTreeMap::new(),
            replacements: Vec::new(),
            first: EMPTY,
            compactable: 0,
        }
    }
}

impl Timeline {
    /// The timeline of a new group that is restored from the backup of a revision.
    pub(super) fn fork(&self, revision: i64, bump: i64) -> Self {
        let (mut states, first) = (self.states.clone(), revision + bump);
        states.retain(|it, _| *it <= revision);
        states.insert(first, self.states[&revision].clone());
        let compactable = if bump > 0 { first } else { self.compactable.min(first) };
        Self { states, first, compactable, ..Self::default() }
    }

    /// From the newest to the oldest.
    pub(super) fn revisions(&self) -> impl Iterator<Item = i64> {
        self.states.keys().rev().copied()
    }

    pub(super) fn highest(&self) -> i64 {
        self.revisions().next().unwrap_or(EMPTY)
    }

    pub(super) fn newest(&self) -> &Keys {
        &self.states[&self.highest()]
    }

    /// The keys and values that a group must store when it has reached this revision.
    pub(super) fn retained_bytes(&self, compactable: i64, revision: i64) -> u64 {
        let all = self.states.range(compactable.min(revision)..=revision).flat_map(|it| it.1);
        let sizes = all.map(|it| ((it.mod_revision, &it.key), it.key.len() + it.value.len()));
        BTreeMap::from_iter(sizes).values().sum::<usize>() as u64
    }

    /// Allows a write that expects the newest keys.
    pub(super) fn propose(&mut self, head: Bytes, write: Request) {
        self.pending.insert(head, (self.newest().clone(), write));
    }

    /// Forbids a write. Returns false if it has taken effect.
    pub(super) fn withdraw(&mut self, head: &Bytes) -> bool {
        self.pending.remove(head).is_some()
    }

    /// Adds what somebody has seen, unless it contradicts the model or an earlier observation.
    pub(super) fn observe(&mut self, revision: i64, keys: &Keys) -> Result<(), String> {
        let written = written_at(keys);
        if let Some((before, write)) = head(keys).and_then(|it| self.pending.remove(&it.value)) {
            let keys = before.iter().map(|it| (it.key.clone(), Rc::new(it.clone()))).collect();
            let store = Store { revision: written - 1, keys, events: Vec::new() };
            let (after, _) = store.execute(&write).expect("its puts need no existing key");
            self.place(written - 1, &before)?;
            self.place(written, &after.values().cloned().collect())?;
        }
        match self.states.get(&written) {
            Some(model) if model == keys && written <= revision => self.place(revision, keys),
            model => Err(format!("revision {revision} has {keys:?}; the model has {model:?}")),
        }
    }

    fn place(&mut self, revision: i64, keys: &Keys) -> Result<(), String> {
        match self.states.entry(revision).or_insert_with(|| keys.clone()) {
            known if known == keys => Ok(()),
            known => Err(format!("revision {revision} has both {known:?} and {keys:?}")),
        }
    }

    /// A linearizable read must have followed the replacement.
    pub(super) fn replaced(&mut self, replacement: Replacement) {
        self.compactable = self.highest();
        self.replacements.push((replacement, self.highest()));
    }

    /// Matches the jumps with the replacements. States are compared by the revision that wrote them.
    pub(super) fn judge(&self) -> Vec<(Check, Result<(), String>)> {
        let states = || self.states.range(self.first..).map(|(at, keys)| (*at, written_at(keys)));
        let steps = states().zip(states().skip(1));
        let steps = steps.map(|((_, from), (at, to))| Jump { at, from, to });
        let mut jumps = steps.filter(|it| it.at != it.to).peekable();
        let (mut verdicts, mut kept) = (Vec::new(), None);
        for &(replacement, until) in &self.replacements {
            let jump = jumps.next_if(|it| it.at <= until);
            let (check, expected) = match replacement {
                Replacement::Restore(at) => (Check::InPlace, Some(written_at(&self.states[&at]))),
                Replacement::Swap => (Check::Undo, kept),
                Replacement::Abandon => (Check::Undo, jump.map(|it| it.from)),
            };
            let why = || format!("{replacement:?} causes {jump:?}; expected one to {expected:?}");
            let holds = jump.map(|it| it.to) == expected;
            verdicts.push((check, holds.then_some(()).ok_or_else(why)));
            kept = jump.map(|it| it.from);
        }
        verdicts.extend(jumps.map(|it| (Check::InPlace, Err(format!("nothing explains {it:?}")))));
        verdicts
    }
}

/// At one revision, the state that was written at `from` is replaced by that of `to`.
#[derive(Clone, Copy, Debug)]
struct Jump {
    at: i64,
    from: i64,
    to: i64,
}

#[cfg(test)]
mod tests {
    use super::{Replacement::*, *};
    use crate::sim::workload::etcd::requests::{put, txn};

    /// The keys after the write of this revision.
    fn keys(revision: i64) -> Keys {
        Vec::from(["data", HEAD].map(|key| KeyValue {
            key: key.into(),
            value: revision.to_string().into(),
            create_revision: 2,
            mod_revision: revision,
            version: revision - 1,
            lease: 0,
        }))
    }

    /// Revisions 2 to 4 were seen, and a write for 5 is pending.
    fn timeline() -> Timeline {
        let mut timeline = Timeline::default();
        for revision in 2..=5 {
            let puts = keys(revision).into_iter().map(|it| put(&it.key, it.value, 0)).collect();
            timeline.propose(revision.to_string().into(), txn(Vec::new(), puts, Vec::new()));
            if revision < 5 {
                timeline.observe(revision, &keys(revision)).unwrap();
            }
        }
        timeline
    }

    /// The checks that fail if each replacement is followed by the keys of a revision.
    fn failures(replacements: &[(Option<Replacement>, i64)]) -> Vec<Check> {
        let mut timeline = timeline();
        for (revision, (replacement, found)) in (10..).zip(replacements) {
            timeline.observe(revision, &keys(*found)).unwrap();
            replacement.inspect(|it| timeline.replaced(*it));
        }
        timeline.judge().into_iter().filter(|it| it.1.is_err()).map(|it| it.0).collect()
    }

    #[test]
    fn partial_mixed_and_renumbered_states_are_rejected() {
        assert_eq!(timeline().observe(5, &keys(5)), Ok(()));
        let mixed = vec![keys(4).remove(0), keys(5).remove(1)];
        for wrong in [keys(5)[..1].to_vec(), keys(5)[1..].to_vec(), mixed, keys(6)] {
            assert!(timeline().observe(6, &wrong).is_err(), "{wrong:?}");
        }
        assert!(timeline().observe(4, &keys(3)).is_err());
        assert!(timeline().fork(3, 0).observe(4, &keys(4)).is_err());
    }

    #[test]
    fn a_restore_must_yield_its_backup_exactly_once() {
        assert_eq!(failures(&[(Some(Restore(2)), 2)]), []);
        assert_eq!(failures(&[(Some(Restore(2)), 3)]), [Check::InPlace]);
        assert_eq!(failures(&[(Some(Restore(2)), 2), (None, 2)]), [Check::InPlace]);
    }

    #[test]
    fn an_undo_must_return_the_last_write() {
        for (found, failed) in [(3, vec![Check::Undo]), (4, vec![]), (5, vec![])] {
            assert_eq!(failures(&[(Some(Restore(2)), 2), (Some(Swap), found)]), failed);
            assert_eq!(failures(&[(Some(Abandon), found)]), failed);
        }
    }
}
