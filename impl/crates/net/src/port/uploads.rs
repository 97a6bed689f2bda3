//! Admission of large requests, so that they do not fill the node's link.
//!
//! What is not read is not sent: TCP applies backpressure. While many uploads are open and another
//! group is busy, one upload is read at a time, and none during the shard's pauses for large writes.
//!
//! Groups are served round robin, and of each the newest upload first. Under overload the oldest is
//! one whose client is about to give up (Maurer, "Fail at Scale", 2015: adaptive LIFO).

use roadstead_env::rt::time::{Instant, timeout_at};
use roadstead_spec::GroupId;
use std::{cell::RefCell, collections::BTreeMap, rc::Rc, time::Duration};
use tokio::sync::Notify;

/// A request is an upload if so many of its bytes are still to come. Less than that fits into the
/// buffers of the socket, whether it is read or not.
pub(crate) const UPLOAD_BYTES_MIN: usize = 256 << 10;
/// Uploads take turns once so many bytes are being read.
const OPEN_BYTES_MAX: usize = 4 << 20;
/// An upload's turn lasts so long at most: a client that stalls does not stop the others.
const TURN_MAX: Duration = Duration::from_secs(2);

/// The uploads of all clients of a port.
#[derive(Debug, Default)]
pub(crate) struct Uploads(RefCell<State>);

/// An upload's group, and a number that grows.
type Name = (GroupId, u64);

#[derive(Debug, Default)]
struct State {
    busy: [Option<GroupId>; 2],
    resume: Option<Instant>,
    /// An upload has ended since the event loop last asked.
    has_ended: bool,
    /// Bytes of the uploads that are being read.
    open_bytes: usize,
    /// At most one per connection.
    waiting: BTreeMap<Name, Rc<Notify>>,
    numbers: u64,
    /// The upload that had the last turn, and when that ends.
    last: Option<(Name, Instant)>,
}

/// An upload waits or is being read until this is dropped.
#[derive(Debug)]
pub(crate) struct Upload<'a> {
    of: &'a Uploads,
    name: Name,
    /// 0 while it waits.
    bytes: usize,
}

impl Uploads {
    /// These groups have something to do. Two are enough to know of any group whether another has.
    pub(crate) fn pace(&self, busy: [Option<GroupId>; 2], resume: Instant) {
        let mut state = self.0.borrow_mut();
        (state.busy, state.resume) = (busy, Some(resume));
    }

    pub(crate) fn take_activity(&self) -> bool {
        let mut state = self.0.borrow_mut();
        std::mem::take(&mut state.has_ended) || state.open_bytes > 0
    }

    /// Waits until so many bytes for this group may be read.
    pub(crate) async fn begin(&self, group: GroupId, bytes: usize) -> Upload<'_> {
        let (name, woken) = self.0.borrow_mut().enter(group);
        let mut upload = Upload { of: self, name, bytes: 0 };
        loop {
            let begun = self.0.borrow_mut().begin(Instant::now(), name, bytes);
            match begun {
                Ok(()) => break,
                Err(Some(moment)) => _ = timeout_at(moment, woken.notified()).await,
                Err(None) => woken.notified().await,
            }
        }
        upload.bytes = bytes;
        upload
    }
}

impl State {
    fn enter(&mut self, group: GroupId) -> (Name, Rc<Notify>) {
        self.numbers += 1;
        let name = (group, self.numbers);
        (name, Rc::clone(self.waiting.entry(name).or_default()))
    }

    /// Begins an upload, or says when to ask again: `None` behind another one.
    fn begin(&mut self, now: Instant, name: Name, bytes: usize) -> Result<(), Option<Instant>> {
        let is_at_limit = self.waiting.len() > 1 || self.open_bytes >= OPEN_BYTES_MAX;
        if is_at_limit && self.busy.iter().flatten().any(|busy| *busy != name.0) {
            if self.next().is_some_and(|(next, _)| *next != name) {
                return Err(None);
            }
            let due = self.last.map(|(_, ends)| ends).max(self.resume);
            if due > Some(now) {
                return Err(due);
            }
            self.last = Some((name, now + TURN_MAX));
        }
        self.open_bytes += bytes;
        self.leave(name);
        Ok(())
    }

    fn end(&mut self, now: Instant, name: Name, bytes: usize) {
        self.open_bytes -= bytes;
        self.has_ended |= bytes > 0;
        if let Some((_, ends)) = self.last.as_mut().filter(|(last, _)| *last == name) {
            *ends = now;
        }
        self.leave(name);
    }

    fn leave(&mut self, name: Name) {
        self.waiting.remove(&name);
        if let Some((_, woken)) = self.next() {
            woken.notify_one();
        }
    }

    /// The newest upload of the group below the one that was served last, or of the highest.
    fn next(&self) -> Option<(&Name, &Rc<Notify>)> {
        let below = self.last.and_then(|(last, _)| self.waiting.range(..(last.0, 0)).next_back());
        below.or_else(|| self.waiting.last_key_value())
    }
}

impl Drop for Upload<'_> {
    fn drop(&mut self) {
        self.of.0.borrow_mut().end(Instant::now(), self.name, self.bytes);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const FLOOD: GroupId = GroupId::new(1).unwrap();
    const BYTES: usize = OPEN_BYTES_MAX / 4;

    /// Ten uploads come, numbered from 1; how many of them begin.
    fn ten_uploads(now: Instant, other: Option<GroupId>) -> (State, usize) {
        let mut state = State { busy: [Some(FLOOD), other], ..State::default() };
        let mut comes = || {
            let (name, _) = state.enter(FLOOD);
            state.begin(now, name, BYTES).is_ok()
        };
        let begun = (0..10).filter(|_| comes()).count();
        (state, begun)
    }

    #[test]
    fn uploads_wait_only_if_many_are_open_and_another_group_is_busy() {
        assert_eq!(ten_uploads(Instant::now(), None).1, 10);
        assert_eq!(ten_uploads(Instant::now(), GroupId::new(2)).1, 5, "four, and one in its turn");
    }

    #[test]
    fn the_newest_goes_when_the_others_have_had_their_time() {
        let (start, took) = (Instant::now(), Duration::from_millis(80));
        let (mut state, _) = ten_uploads(start, GroupId::new(2));
        (1..=4).for_each(|number| state.end(start, (FLOOD, number), BYTES));
        state.end(start + took, (FLOOD, 5), BYTES);
        let over = start + 10 * took;
        state.resume = Some(over);
        assert_eq!(state.begin(start + took, (FLOOD, 10), BYTES), Err(Some(over)));
        assert_eq!(state.begin(over, (FLOOD, 6), BYTES), Err(None));
        assert_eq!(state.begin(over, (FLOOD, 10), BYTES), Ok(()));
        assert_eq!(state.open_bytes, BYTES);
    }

    #[test]
    fn neither_a_flood_nor_an_upload_that_stalls_stops_another_group() {
        for other in [0, 2].map(GroupId::new) {
            let start = Instant::now();
            let (mut state, _) = ten_uploads(start, other);
            let (name, _) = state.enter(other.unwrap());
            state.enter(FLOOD);
            assert_eq!(state.begin(start + TURN_MAX, name, BYTES), Ok(()));
        }
    }
}
