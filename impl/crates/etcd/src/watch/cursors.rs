//! Tracks the cursor of each watch of a group, and wakes the watches that a change matches.
//!
//! [`Cursor`] holds the rules; this module indexes the cursors, so that a change costs nothing for
//! a watch that it does not match.

use bytes::Bytes;
use parking_lot::Mutex;
use rb_interval_map::{Interval, IntervalMap};
use roadstead_spec::watch::{Cursor, Source, Window};
use std::{
    collections::{BTreeMap, BTreeSet},
    ops::Bound,
    sync::Arc,
};
use tokio::sync::Notify;

/// Tells a stream which of its watches have something to send.
#[derive(Debug, Default)]
pub(super) struct Waker {
    woken: Mutex<BTreeSet<i64>>,
    notify: Notify,
}

impl Waker {
    /// Wakes the stream for one of its watches.
    pub(super) fn wake(&self, watch: i64) {
        self.woken.lock().insert(watch);
        self.notify.notify_one();
    }

    /// Has the stream look again: some may be left.
    pub(super) fn go_on(&self) {
        self.notify.notify_one();
    }

    /// Waits until a watch is woken.
    pub(super) async fn woken(&self) {
        self.notify.notified().await;
    }

    /// Takes one that was woken: the next one behind `last`, so that all have their turn.
    pub(super) fn take(&self, last: i64) -> Option<i64> {
        let mut woken = self.woken.lock();
        let next = woken.range((Bound::Excluded(last), Bound::Unbounded)).next().copied();
        next.map(|id| woken.take(&id)).unwrap_or_else(|| woken.pop_first())
    }

    /// Whether nothing is to be sent.
    pub(super) fn is_quiet(&self) -> bool {
        self.woken.lock().is_empty()
    }
}

/// Keys that a watch wants: from `key`, alone or up to an end.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(in super::super) struct Wanted {
    pub(in super::super) key: Bytes,
    /// As in a range request: empty for `key` alone, a zero byte for everything from `key` on.
    pub(in super::super) range_end: Bytes,
}

impl Wanted {
    pub(super) fn all() -> Self {
        Self { key: Bytes::from_static(&[0]), range_end: Bytes::from_static(&[0]) }
    }

    pub(super) fn none() -> Self {
        Self { key: Bytes::from_static(&[1]), range_end: Bytes::from_static(&[1]) }
    }

    pub(super) fn one(key: Bytes) -> Self {
        Self { key, range_end: Bytes::new() }
    }

    pub(super) fn contains(&self, key: &[u8]) -> bool {
        match self.range_end.as_ref() {
            [] => key == self.key,
            [0] => key >= self.key.as_ref(),
            end => key >= self.key.as_ref() && key < end,
        }
    }

    /// Whether it can contain anything.
    pub(super) fn is_empty(&self) -> bool {
        !matches!(self.range_end.as_ref(), [] | [0]) && self.range_end <= self.key
    }

    fn interval(&self) -> Interval<Point> {
        let end = match self.range_end.as_ref() {
            [0] => Point::End,
            end if end > &self.key[..] => Point::Key(self.range_end.clone()),
            // Also for a range without keys, which is no interval.
            _ => Point::Key([&self.key[..], &[0]].concat().into()),
        };
        Interval::new(Point::Key(self.key.clone()), end)
    }
}

/// A key, or what comes after all of them.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Point {
    Key(Bytes),
    End,
}

/// Identifies a watch's cursor within its group.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct CursorId(u64);

#[derive(Debug)]
struct Watch {
    keys: Interval<Point>,
    cursor: Cursor,
    /// Its stream and its id there.
    stream: Arc<Waker>,
    id: i64,
}

/// The cursors of all watches of a group on this node.
#[derive(Debug, Default)]
pub(super) struct Cursors {
    watches: BTreeMap<CursorId, Watch>,
    last: u64,
    /// Those that wait for a change, by their keys.
    synced: IntervalMap<Point, BTreeSet<CursorId>>,
    /// Those that wait for a revision.
    ahead: BTreeSet<(i64, CursorId)>,
}

impl Cursors {
    /// Adds a watch from a revision on, and wakes its stream.
    pub(super) fn add(
        &mut self,
        wanted: &Wanted,
        start: i64,
        (stream, id): (Arc<Waker>, i64),
    ) -> CursorId {
        self.last += 1;
        stream.wake(id);
        let watch = Watch { keys: wanted.interval(), cursor: Cursor::New(start), stream, id };
        self.watches.insert(CursorId(self.last), watch);
        CursorId(self.last)
    }

    pub(super) fn remove(&mut self, cursor_id: CursorId) {
        let Some(watch) = self.watches.remove(&cursor_id) else { return };
        if let Cursor::Ahead(next) = watch.cursor {
            self.ahead.remove(&(next, cursor_id));
        } else if let Some(ids) = self.synced.get_mut(&watch.keys)
            && ids.remove(&cursor_id)
            && ids.is_empty()
        {
            self.synced.remove(&watch.keys);
        }
    }

    /// Where the watch reads next; `None`: its stream is woken when there is something.
    pub(super) fn poll(&mut self, cursor_id: CursorId, window: Window) -> Option<Source> {
        let watch = self.watches.get_mut(&cursor_id)?;
        let source = watch.cursor.poll(window);
        match watch.cursor {
            Cursor::Synced => match self.synced.get_mut(&watch.keys) {
                Some(ids) => drop(ids.insert(cursor_id)),
                None => drop(self.synced.insert(watch.keys.clone(), BTreeSet::from([cursor_id]))),
            },
            Cursor::Ahead(next) => drop(self.ahead.insert((next, cursor_id))),
            Cursor::New(_) | Cursor::Unsynced(_) => {}
        }
        source
    }

    /// The watch has read up to this revision, and is to be polled again.
    pub(super) fn sent(&mut self, cursor_id: CursorId, through: i64) {
        if let Some(watch) = self.watches.get_mut(&cursor_id) {
            watch.cursor = Cursor::sent(through);
        }
    }

    /// See [`Cursor::progress`].
    pub(super) fn progress(&self, cursor_id: CursorId, window: Window) -> Option<i64> {
        self.watches.get(&cursor_id)?.cursor.progress(window)
    }

    /// Keys were changed at this revision: wakes whoever wants one of them.
    pub(super) fn changed(&mut self, keys: &Wanted, revision: i64) {
        let keys = keys.interval();
        let found: Vec<_> =
            self.synced.find_all_overlap(&keys).into_iter().map(|(keys, _)| keys.clone()).collect();
        for keys in found {
            for cursor_id in self.synced.remove(&keys).unwrap_or_default() {
                self.wake_if_moved(cursor_id, |cursor| cursor.changed(revision));
            }
        }
    }

    /// The window has a new end: wakes whoever waited for it.
    pub(super) fn moved(&mut self, window: Window) {
        while let Some(&(_, cursor_id)) = self.ahead.first()
            && self.wake_if_moved(cursor_id, |cursor| cursor.moved(window))
        {
            self.ahead.pop_first();
        }
    }

    /// Has all streams poll all their watches.
    pub(super) fn wake_all(&self) {
        self.watches.values().for_each(|watch| watch.stream.wake(watch.id));
    }

    fn wake_if_moved(&mut self, cursor_id: CursorId, next: impl FnOnce(Cursor) -> Cursor) -> bool {
        let Some(watch) = self.watches.get_mut(&cursor_id) else { return false };
        let before = watch.cursor;
        watch.cursor = next(before);
        if watch.cursor != before {
            watch.stream.wake(watch.id);
        }
        watch.cursor != before
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOBODY: [i64; 0] = [];

    fn wanted(key: &'static str, range_end: &'static str) -> Wanted {
        Wanted { key: key.into(), range_end: range_end.into() }
    }

    fn woken(stream: &Waker) -> Vec<i64> {
        std::iter::from_fn(|| stream.take(i64::MIN)).collect()
    }

    /// Watches with the ids 1, 2, … that wait at revision 4.
    fn waiting(watches: &[(Wanted, i64)]) -> (Cursors, Arc<Waker>) {
        let (mut cursors, stream) = (Cursors::default(), Arc::new(Waker::default()));
        for ((wanted, start), id) in watches.iter().zip(1..) {
            let cursor_id = cursors.add(wanted, *start, (Arc::clone(&stream), id));
            assert_eq!(
                (woken(&stream), cursors.poll(cursor_id, Window::after(4))),
                (vec![id], None)
            );
        }
        (cursors, stream)
    }

    /// Goal: a change wakes those that want it, once, and they go on from there.
    #[test]
    fn changes_wake_who_wants_them() {
        let all = [("a", ""), ("a", "c"), ("c", "\0"), ("x", ""), ("A", "a")];
        let (mut cursors, stream) = waiting(&all.map(|(key, end)| (wanted(key, end), 5)));
        cursors.changed(&wanted("a", ""), 7);
        assert_eq!(woken(&stream), [1, 2]);
        cursors.changed(&wanted("a", ""), 8);
        assert_eq!(woken(&stream), NOBODY, "they are on their way");
        let window = Window { since: 4, through: 8 };
        assert_eq!(cursors.poll(CursorId(1), window), Some(Source::Window(7)));
        cursors.sent(CursorId(1), 8);
        assert_eq!(cursors.poll(CursorId(1), window), None);
        cursors.changed(&wanted("a\0", ""), 9);
        assert_eq!(woken(&stream), NOBODY, "another key");
        cursors.remove(CursorId(3));
        cursors.changed(&wanted("x", ""), 10);
        assert_eq!(woken(&stream), [4], "the third has gone");
        cursors.changed(&Wanted::all(), 11);
        assert_eq!(woken(&stream), [1, 5]);
    }

    /// Goal: the tree finds what a look at every watch finds, while watches come and go.
    #[test]
    fn exactly_those_are_woken_that_want_the_key() {
        use rand::{RngExt, SeedableRng, rngs::StdRng};
        let mut rng = StdRng::seed_from_u64(1);
        let mut range = || {
            let (first, keys) = (rng.random_range(1..200_u8), rng.random_range(1..12));
            (Wanted { key: vec![first].into(), range_end: vec![first + keys].into() }, 5)
        };
        let all: Vec<_> = (0..150).map(|_| range()).collect();
        let (mut cursors, stream) = waiting(&all);
        for revision in 5..3_000 {
            let key = range().0.key;
            let wants = all.iter().zip(1..).filter(|((wanted, _), _)| wanted.contains(&key));
            let expected: Vec<i64> = wants.map(|(_, id)| id).collect();
            cursors.changed(&Wanted::one(key), revision);
            assert_eq!(woken(&stream), expected);
            for cursor_id in expected.into_iter().map(|id| CursorId(id as u64)) {
                cursors.sent(cursor_id, revision);
                cursors.poll(cursor_id, Window::after(revision));
            }
        }
    }

    /// Goal: a change does not look at all watches, which would be 10⁹ looks here.
    #[test]
    fn idle_watches_cost_a_change_next_to_nothing() {
        let all: Vec<_> = (0..20_000).map(|n| (Wanted::one(format!("k{n}").into()), 5)).collect();
        let cpu_time = roadstead_env::clock::thread_cpu_time;
        let begun = cpu_time();
        let (mut cursors, _) = waiting(&all);
        let adding = cpu_time() - begun;
        for key in ["a", "k5x", "z"].into_iter().cycle().take(50_000) {
            cursors.changed(&wanted(key, ""), 5);
        }
        let all = cpu_time() - begun;
        assert!(all < 30 * adding, "{all:?}, {adding:?} to add them");
    }

    #[test]
    fn a_snapshot_wakes_watches_whose_start_it_passes() {
        let (mut cursors, stream) = waiting(&[7, 8, 50].map(|start| (wanted("a", ""), start)));
        cursors.remove(CursorId(1));
        cursors.moved(Window::after(20));
        assert_eq!(woken(&stream), [2]);
        assert_eq!(cursors.poll(CursorId(2), Window::after(20)), Some(Source::Store(8)));
    }

    /// Goal: a watch that is woken all the time keeps no other from sending.
    #[test]
    fn all_have_their_turn() {
        let stream = Waker::default();
        (1..=3).for_each(|id| stream.wake(id));
        let mut last = i64::MIN;
        let turns = [(); 5].map(|()| {
            last = stream.take(last).unwrap();
            stream.wake(last);
            last
        });
        assert_eq!(turns, [1, 2, 3, 1, 2]);
    }

    #[test]
    fn ranges_are_those_of_range_requests() {
        assert!(wanted("a", "").contains(b"a") && !wanted("a", "").contains(b"ab"));
        assert!(wanted("a", "b").contains(b"ab") && !wanted("a", "b").contains(b"b"));
        assert!(wanted("b", "\0").contains(b"z") && !wanted("b", "\0").contains(b"a"));
        assert!(wanted("b", "b").is_empty() && wanted("b", "a").is_empty());
        assert!(!wanted("b", "").is_empty() && !wanted("b", "\0").is_empty());
    }
}
