//! The objects of one group's archive: which of them make a restorable point, who writes the next
//! one, and which may be deleted (`docs/design/archive.md`).
//!
//! Objects are never changed, and changes name the [`Mark`] at which they begin. So two nodes may
//! write at once, and a write may fail or land late, without making any point wrong.

use crate::NodeId;
use alloc::{collections::BTreeMap, vec::Vec};
use core::ops::RangeInclusive;
use serde::{Deserialize, Serialize};

/// A base is due after so many objects, since a restore fetches each.
const OBJECTS_PER_BASE: usize = 240;
/// No node continues from an older listing.
pub const LISTING_SECONDS: u64 = 3_600;

/// One state of a tenant. Times are Unix time in seconds.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
pub struct Mark {
    /// The last entry of its journal. 0 for a group without one, which no changes can follow.
    pub entry: u64,
    /// The time of that entry.
    pub time: u64,
    /// Its revision.
    pub revision: i64,
}

/// What an object holds.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Content {
    /// All data.
    Base {
        /// The number of the object that was the newest before it, or 0.
        after: u64,
        /// Until when that object was known to be current. A gap may follow.
        since: u64,
    },
    /// Everything that happened after a mark.
    Changes {
        /// That mark.
        from: Mark,
    },
    /// Nothing: the group has been purged or removed.
    End,
}

/// All that an object's name says. Every function here takes objects in ascending order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Object {
    /// See [`next_number`].
    pub number: u64,
    /// It has all that was acknowledged before this time.
    pub saved_at: u64,
    /// The group's applied index.
    pub applied: u64,
    /// The state that it leads to.
    pub to: Mark,
    /// What it holds.
    pub content: Content,
}

/// A point to restore.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Goal {
    /// The state at the beginning of this second.
    Time(u64),
    /// The state at this revision.
    Revision(i64),
}

/// The nearest restorable times or revisions around a [`Goal`] that is not restorable.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Nearest {
    /// The latest before it.
    pub before: Option<u64>,
    /// The earliest after it.
    pub after: Option<u64>,
}

impl Object {
    /// The times that it can restore, given its [`Chain::path`].
    pub const fn times(&self) -> RangeInclusive<u64> {
        match self.content {
            Content::Changes { from } => from.time + 1..=self.saved_at,
            _ if self.to.entry == 0 => self.saved_at..=self.saved_at,
            _ => self.to.time + 1..=self.saved_at,
        }
    }

    /// The same for revisions. Changes include their first, during which leases and users may change.
    pub const fn revisions(&self) -> RangeInclusive<u64> {
        let last = self.to.revision as u64;
        match self.content {
            Content::Changes { from } => from.revision as u64..=last,
            _ if self.to.entry == 0 => RangeInclusive::new(1, 0),
            _ => last..=last,
        }
    }
}

/// The number of a new object: the time, unless that would not sort it after the `last` one.
pub fn next_number(last: Option<u64>, now_ms: u64) -> u64 {
    last.map_or(0, |it| it.saturating_add(1)).max(now_ms)
}

/// Whether a tenant that is at `now` still has every change after `from`. `floor` is the revision of
/// its last compaction or restore.
pub const fn has_changes(from: Mark, floor: i64, now: Mark) -> bool {
    floor <= from.revision && from.revision <= now.revision
}

/// How the objects of a listing depend on each other. It refers to them by their positions.
#[derive(Debug)]
pub struct Chain<'a> {
    objects: &'a [Object],
    /// For each restorable object, its base and the object right before it.
    links: Vec<Option<(usize, Option<usize>)>>,
}

impl<'a> Chain<'a> {
    /// Links the objects.
    pub fn new(objects: &'a [Object]) -> Self {
        let (mut reached, mut links) = (BTreeMap::<Mark, (usize, usize)>::new(), Vec::new());
        for (at, object) in objects.iter().enumerate() {
            let link = match object.content {
                Content::Base { .. } => Some((at, None)),
                Content::Changes { from } => reached.get(&from).map(|it| (it.0, Some(it.1))),
                Content::End => None,
            };
            if let Some((base, _)) = link {
                let best = reached.entry(object.to).or_insert((base, at));
                *best = (*best).max((base, at));
            }
            links.push(link);
        }
        Self { objects, links }
    }

    /// Whether a base and an unbroken sequence of changes lead to an object.
    pub fn is_restorable(&self, at: usize) -> bool {
        self.links[at].is_some()
    }

    fn restorable(&self) -> impl DoubleEndedIterator<Item = usize> {
        (0..self.objects.len()).filter(|it| self.is_restorable(*it))
    }

    /// The newest restorable object. A node that takes over continues from it.
    pub fn newest(&self) -> Option<usize> {
        self.restorable().next_back()
    }

    /// The objects to read for a restorable one, beginning with its base.
    pub fn path(&self, at: usize) -> Vec<usize> {
        let mut path = Vec::from_iter(core::iter::successors(Some(at), |it| self.links[*it]?.1));
        path.reverse();
        path
    }

    /// The restorable objects that lead to the newest, across bases and gaps, oldest first.
    pub fn timeline(&self) -> Vec<usize> {
        let before = |&at: &usize| {
            let earlier = || (0..at).rev().filter(|it| self.is_restorable(*it));
            let same = || earlier().find(|it| self.objects[*it].to == self.objects[at].to);
            self.links[at]?.1.or_else(same).or_else(|| earlier().next())
        };
        let mut timeline = Vec::from_iter(core::iter::successors(self.newest(), before));
        timeline.reverse();
        timeline
    }

    /// The [timeline](Self::timeline), with the times that each object can restore. The newest is
    /// known to be current `until` then.
    pub fn periods(&self, until: u64) -> Vec<(usize, RangeInclusive<u64>)> {
        let timeline = self.timeline();
        let period = |(place, &at): (usize, &usize)| {
            let until = match timeline.get(place + 1).map(|next| self.objects[*next].content) {
                Some(Content::Base { after, since }) if after == self.objects[at].number => since,
                Some(_) => 0,
                None => until,
            };
            let (first, last) = self.objects[at].times().into_inner();
            (at, first..=last.max(until))
        };
        timeline.iter().enumerate().map(period).collect()
    }

    /// The bases whose predecessor has been lost, with the restorable object before each. Retention
    /// causes none, because it deletes the oldest first.
    pub fn breaks(&self) -> Vec<[usize; 2]> {
        let is_break = |&[before, base]: &[usize; 2]| match self.objects[base].content {
            Content::Base { after, .. } => {
                self.objects[before].number < after
                    && self.restorable().all(|it| self.objects[it].number != after)
            }
            _ => false,
        };
        self.timeline().array_windows().copied().filter(is_break).collect()
    }

    /// The object that has a goal. A later one wins, because a change may commit just after the
    /// second that it is stamped with.
    ///
    /// # Errors
    /// If the goal is in a gap, or out of range.
    pub fn find(&self, goal: Goal, until: u64) -> Result<usize, Nearest> {
        let mut nearest = Nearest::default();
        for (at, times) in self.periods(until).into_iter().rev() {
            let (wanted, range) = match goal {
                Goal::Time(time) => (time, times),
                Goal::Revision(it) => (it as u64, self.objects[at].revisions()),
            };
            if range.contains(&wanted) {
                return Ok(at);
            } else if !range.is_empty() && *range.end() < wanted {
                nearest.before = nearest.before.max(Some(*range.end()));
            } else if !range.is_empty() {
                nearest.after = nearest.after.into_iter().chain([*range.start()]).min();
            }
        }
        Err(nearest)
    }

    /// How many objects, from the oldest on, are not needed if `keep` seconds are to stay restorable.
    ///
    /// A living group's time ends at its last change, and an object is as young as either the writer
    /// or the group says. So one wrong clock deletes nothing, and the newest point always stays.
    pub fn expired(&self, now: u64, keep: u64) -> usize {
        let has_aged = |time: u64, now: u64| time.saturating_add(keep) <= now;
        if self
            .objects
            .last()
            .is_some_and(|it| it.content == Content::End && has_aged(it.saved_at, now))
        {
            return self.objects.len();
        }
        let now = now.min(self.newest().map_or(0, |it| self.objects[it].to.time));
        let is_old = |it: &Object| has_aged(it.saved_at.max(it.to.time), now);
        let anchor = self.restorable().rfind(|it| is_old(&self.objects[*it])).unwrap_or(0);
        // With two writers, a later state may have a lower number.
        let order = |at: usize| {
            let Mark { time, entry, revision } = self.objects[at].to;
            (time, entry, revision)
        };
        let needed = self.restorable().filter(|it| *it >= anchor || order(*it) > order(anchor));
        needed.filter_map(|it| self.links[it]).map(|(base, _)| base).min().unwrap_or(0)
    }

    /// How many of the first `expired` objects may be deleted, given the last one that had expired in
    /// an earlier listing. An old base may have landed only just before that listing, so other nodes
    /// get the time to see it.
    pub fn deletable(&self, expired: usize, earlier: &Object, age: u64, keep: u64) -> usize {
        if age < keep.min(2 * LISTING_SECONDS) {
            return 0;
        }
        self.objects[..expired].partition_point(|it| it <= earlier)
    }

    /// Whether the next changes should be followed by a base: at most one per `interval`, once the
    /// changes take as long to restore as a base, or keep an expired one alive.
    pub fn is_base_due(
        &self,
        bytes: impl Fn(usize) -> u64,
        now: u64,
        interval: u64,
        keep: u64,
    ) -> bool {
        let path = self.newest().map(|it| self.path(it)).unwrap_or_default();
        let Some((&base, changes)) = path.split_first() else { return true };
        let age = now.abs_diff(self.objects[base].saved_at);
        let is_long = changes.len() >= OBJECTS_PER_BASE
            || changes.iter().map(|it| bytes(*it)).sum::<u64>() >= bytes(base);
        age >= interval && (is_long || age >= keep || self.objects[base].to.entry == 0)
    }
}

/// Whether a node may still continue from a listing of this age, in seconds. Another node waits
/// twice as long before it [deletes](Chain::deletable).
pub const fn is_listing_fresh(age: u64, keep: u64) -> bool {
    age < LISTING_SECONDS && age.saturating_mul(2) < keep
}

/// A node that could write the archive.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Candidate {
    /// Its id.
    pub node: NodeId,
    /// Its configuration has a `[backup]` table, and so probably the credentials.
    pub is_configured: bool,
    /// It has not failed to use the store since its last success.
    pub works: bool,
}

/// Whether a node writes the archive, given the peers that it reaches. One whose store fails keeps
/// trying beside its successor. This needs no consensus, because two writers only waste space.
pub fn is_on_duty(own: Candidate, peers: impl IntoIterator<Item = Candidate>) -> bool {
    let rank = |it: Candidate| (!it.is_configured, it.node);
    !peers.into_iter().any(|it| it.works && rank(it) < rank(own))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The state after the change of second `time`.
    const fn mark(time: u64) -> Mark {
        Mark { entry: time, time, revision: time as i64 * 2 }
    }

    const fn object(time: u64, content: Content) -> Object {
        Object { number: time, saved_at: time + 5, applied: time, to: mark(time), content }
    }

    const fn changes(from: u64, to: u64) -> Object {
        object(to, Content::Changes { from: mark(from) })
    }

    const fn base(time: u64, (after, since): (u64, u64)) -> Object {
        Object { number: time + 1, ..object(time, Content::Base { after, since }) }
    }

    const FIRST: (u64, u64) = (0, 0);

    /// A periodic base at 30, a gap before 70, and changes whose predecessor is missing.
    const OBJECTS: [Object; 8] = [
        base(10, FIRST),
        changes(10, 20),
        changes(20, 30),
        base(30, (30, 25)),
        changes(30, 40),
        base(70, (40, 50)),
        changes(70, 80),
        changes(90, 100),
    ];

    #[test]
    fn a_goal_has_its_object_or_its_nearest_neighbours() {
        let chain = Chain::new(&OBJECTS);
        let near = |before, after| Err(Nearest { before, after });
        for (goal, expected) in [
            (Goal::Time(10), near(None, Some(11))),
            (Goal::Time(20), Ok(1)),
            (Goal::Time(21), Ok(2)),
            (Goal::Time(50), Ok(4)),
            (Goal::Time(51), near(Some(50), Some(71))),
            (Goal::Time(88), Ok(6)),
            (Goal::Time(89), near(Some(88), None)),
            (Goal::Revision(20), Ok(1)),
            (Goal::Revision(61), Ok(4)),
            (Goal::Revision(81), near(Some(80), Some(140))),
            (Goal::Revision(200), near(Some(160), None)),
        ] {
            assert_eq!(chain.find(goal, 88), expected, "{goal:?}");
        }
        assert_eq!((chain.path(2), chain.path(4)), ([0, 1, 2].into(), [3, 4].into()));
        assert_eq!(chain.timeline(), [0, 1, 2, 3, 4, 5, 6]);
    }

    #[test]
    fn no_older_object_stands_in_for_a_lost_one() {
        assert!([0, 3, 5].iter().all(|first| Chain::new(&OBJECTS[*first..]).breaks().is_empty()));
        for (lost, time, before, after, broken) in
            [(1, 24, 15, 31, [0, 2]), (2, 28, 25, 31, [1, 2]), (4, 48, 35, 71, [3, 4])]
        {
            let mut objects = OBJECTS.to_vec();
            objects.remove(lost);
            let (chain, before, after) = (Chain::new(&objects), Some(before), Some(after));
            assert_eq!(chain.find(Goal::Time(time), 0), Err(Nearest { before, after }), "{lost}");
            assert_eq!(chain.breaks(), [broken]);
        }
    }

    #[test]
    fn retention_keeps_its_period_and_the_newest_point_whatever_the_clock_says() {
        let chain = Chain::new(&OBJECTS);
        for (now, keep, expected) in [
            (85, 100, 0),
            (85, 46, 0),
            (85, 45, 3),
            (85, 5, 5),
            (9_999, 46, 0),
            (9_999, 0, 5),
            (0, 5, 0),
        ] {
            assert_eq!(chain.expired(now, keep), expected, "{now}, {keep}");
        }
        let from_1970 =
            [base(10, FIRST), Object { saved_at: 0, ..base(70, FIRST) }, changes(70, 80)];
        assert_eq!(Chain::new(&from_1970).expired(85, 20), 0);
        let purged = [base(10, FIRST), object(500, Content::End)];
        assert_eq!([604, 605].map(|now| Chain::new(&purged).expired(now, 100)), [0, 2]);
        assert_eq!(Chain::new(&[]).expired(1, 1), 0);
    }

    #[test]
    fn a_base_is_due_when_it_pays() {
        let chain = Chain::new(&OBJECTS[..3]);
        let is_due =
            |base: u64, now| chain.is_base_due(|at| if at == 0 { base } else { 5 }, now, 50, 500);
        assert_eq!([is_due(10, 64), is_due(10, 65), is_due(11, 65)], [false, true, false]);
        assert!(is_due(11, 515));
    }

    #[test]
    fn the_first_configured_node_whose_store_works_is_on_duty() {
        let node = |id, is_configured, works| Candidate { node: NodeId(id), is_configured, works };
        let all =
            [node(1, false, true), node(2, true, false), node(3, true, true), node(4, true, true)];
        assert_eq!(all.map(|it| is_on_duty(it, all)), [false, true, true, false]);
        assert_eq!([next_number(Some(9), 5), next_number(Some(3), 5)], [10, 5]);
    }
}
