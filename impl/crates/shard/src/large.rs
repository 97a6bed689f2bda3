//! Admission of large writes, by a [`DutyCycle`] and round robin among their groups.
//!
//! While other groups are busy, a burst of one megabyte is admitted, and a pause follows when it is
//! done. If no other group is busy, all large writes are admitted at once.
//!
//! The pause is long because a value is written three times: to the log, and to the journal and a
//! table of the state. Only the first is durable when its outcome is known; the rest reaches the
//! disk in the pause.

use crate::{io::Request, timers::Millis};
use roadstead_base::flow::{DutyCycle, FairQueue};
use roadstead_spec::wire::Lane;
use roadstead_store::prefix::Local;
use std::{collections::VecDeque, time::Duration};

/// Bytes of a burst; a larger write is a burst of its own.
const BURST_BYTES: usize = 1 << 20;
/// A burst and its pause last so long at most, well within the timeout of a request. A write of a
/// group without a quorum has no outcome, and a group that was alone had a burst of any size.
const PERIOD_MAX_MS: u64 = 3_000;
/// Another group that was busy within this time counts: under load a request takes long.
const BUSY_MS: u64 = 1_000;
/// A pause ends early when the other groups have been idle for so long. Clients that wait for a
/// disk which still writes large values are idle, too: this is longer than that.
const QUIET_MS: u64 = 200;
/// But not before their clients have had this time to come back.
const RETURN_MS: u64 = 20;

/// See the [module](self).
#[derive(Debug, Default)]
pub(crate) struct LargeWrites {
    /// Groups whose large writes wait.
    waiting: FairQueue<Local>,
    /// Bytes of this burst, and those of them that have no outcome yet.
    admitted: usize,
    under_way: usize,
    cycle: DutyCycle<Duration>,
    /// When the last burst ended.
    ended: Millis,
    /// The group that was busy last, and the last other one, with the moments.
    busy: Option<(Local, Millis)>,
    other: Option<(Local, Millis)>,
}

impl LargeWrites {
    /// Whether a write of so many bytes needs admission here.
    pub(crate) fn is_large(bytes: usize) -> bool {
        Lane::of_bytes(bytes) == Lane::Bulk
    }

    /// A group has something to do.
    pub(crate) fn note_busy(&mut self, now: Millis, local: Local) {
        if self.busy.is_some_and(|(group, _)| group != local) {
            self.other = self.busy;
        }
        self.busy = Some((local, now));
    }

    /// The last two groups that were busy, and when, if that is not long ago.
    pub(crate) fn busy(&self, now: Millis) -> [Option<(Local, Millis)>; 2] {
        [self.busy, self.other].map(|busy| busy.filter(|(_, at)| now.since(*at) < BUSY_MS))
    }

    /// Something large of this group waits.
    pub(crate) fn wait(&mut self, local: Local) {
        self.waiting.wake(local);
    }

    /// The next group whose writes are admitted: at least one write, and more while
    /// [`Self::goes_on`].
    pub(crate) fn next(&mut self, now: Millis) -> Option<Local> {
        let first = *self.waiting.order().front()?;
        if self.next_burst() <= now {
            self.under_way = 0;
        }
        let goes = match self.others_were_busy(now, first) {
            None => true,
            Some(last) if self.under_way == 0 => self.pause_ends(last) <= now,
            Some(_) => self.has_room(),
        };
        if goes { self.waiting.pop() } else { None }
    }

    /// Whether the group that was admitted may go on.
    pub(crate) fn goes_on(&self, now: Millis, local: Local) -> bool {
        self.has_room() || self.others_were_busy(now, local).is_none()
    }

    /// A write of so many bytes is admitted.
    pub(crate) fn begin(&mut self, now: Millis, bytes: usize) {
        if self.under_way == 0 {
            let period_max = Duration::from_millis(PERIOD_MAX_MS);
            self.cycle = DutyCycle::begin(Duration::from_millis(now.0), period_max);
            self.admitted = 0;
        }
        self.under_way += bytes;
        self.admitted += bytes;
    }

    /// The outcome of a write of so many bytes is known, or nobody waits for it any more.
    pub(crate) fn end(&mut self, now: Millis, bytes: usize) {
        if Self::is_large(bytes) && self.under_way > 0 {
            self.under_way = self.under_way.saturating_sub(bytes);
            if self.under_way == 0 {
                self.cycle.end(Duration::from_millis(now.0));
                self.ended = now;
            }
        }
    }

    /// When [`Self::next`] should be asked again, if nothing ends before.
    pub(crate) fn due(&self, now: Millis) -> Millis {
        match self.waiting.order().front() {
            Some(first) if self.under_way == 0 => {
                self.others_were_busy(now, *first).map_or(now, |last| self.pause_ends(last))
            }
            Some(_) => self.next_burst(),
            None => Millis::NEVER,
        }
    }

    fn has_room(&self) -> bool {
        self.admitted < BURST_BYTES
    }

    /// When the pause ends, if the other groups were last busy at `last`.
    fn pause_ends(&self, last: Millis) -> Millis {
        let unused = last.plus(QUIET_MS).max(self.ended.plus(RETURN_MS));
        unused.min(self.next_burst())
    }

    fn next_burst(&self) -> Millis {
        Millis(self.cycle.next_burst().as_millis() as u64)
    }

    /// When another group than this one was busy last, if that is not long ago.
    fn others_were_busy(&self, now: Millis, local: Local) -> Option<Millis> {
        let busy = self.busy(now).into_iter().flatten();
        busy.filter(|(group, _)| *group != local).map(|(_, at)| at).max()
    }

    /// Moves a group's large writes to `arrived`, as far as the burst reaches.
    pub(crate) fn admit_due(
        &mut self,
        now: Millis,
        local: Local,
        large: &mut VecDeque<Request>,
        arrived: &mut Vec<Request>,
    ) {
        while let Some(request) = large.pop_front() {
            self.begin(now, request.bytes());
            arrived.push(request);
            if !self.goes_on(now, local) {
                break;
            }
        }
        if !large.is_empty() {
            self.wait(local);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const FLOOD: Local = Local(1);
    const WRITE: usize = BURST_BYTES / 4;

    /// Lets in what may go now, of any number of writes that wait; how many went.
    fn admit(large: &mut LargeWrites, now: u64, of: Local) -> usize {
        let (now, mut count) = (Millis(now), 0);
        large.wait(of);
        while let Some(local) = large.next(now) {
            assert_eq!(local, of);
            while count < 100 {
                large.begin(now, WRITE);
                count += 1;
                if !large.goes_on(now, local) {
                    break;
                }
            }
            if count == 100 {
                return count;
            }
            large.wait(local);
        }
        count
    }

    #[test]
    fn a_group_that_is_alone_does_not_wait() {
        let mut large = LargeWrites::default();
        large.note_busy(Millis(5), FLOOD);
        assert_eq!(admit(&mut large, 5, FLOOD), 100);
        large.note_busy(Millis(6), Local(2));
        large.note_busy(Millis(7), FLOOD);
        large.end(Millis(7), 100 * WRITE);
        assert_eq!(admit(&mut large, 6 + BUSY_MS, FLOOD), 100, "the other one was busy long ago");
    }

    /// Most of the time belongs to the others, as long as they use it.
    #[test]
    fn others_get_their_time() {
        let mut large = LargeWrites::default();
        large.note_busy(Millis(0), Local(2));
        assert_eq!(admit(&mut large, 0, FLOOD), 4);
        large.end(Millis(60), WRITE);
        assert_eq!(admit(&mut large, 60, FLOOD), 0, "the turn ends when all are done");
        large.end(Millis(80), 3 * WRITE);
        for now in (80..800).step_by(5) {
            // They stall for a tenth of a second, again and again.
            if now % 100 == 80 {
                large.note_busy(Millis(now), Local(3));
            }
            assert_eq!(admit(&mut large, now, FLOOD), 0, "at {now}");
        }
        assert_eq!(large.due(Millis(795)), Millis(800));
        assert_eq!(admit(&mut large, 800, FLOOD), 4);
        large.end(Millis(1000), 4 * WRITE);
        assert_eq!(large.due(Millis(1000)), Millis(1000 + RETURN_MS), "nobody uses it");
        assert_eq!(admit(&mut large, 1000 + RETURN_MS, FLOOD), 4);
    }

    /// Method: the first turn ends late, or never, and another group is busy all the time.
    #[test]
    fn a_long_turn_holds_up_no_large_write_until_its_timeout() {
        for ends in [1_000, 10_000] {
            let mut large = LargeWrites::default();
            large.note_busy(Millis(0), Local(2));
            assert_eq!(admit(&mut large, 0, FLOOD), 4);
            for now in (100..PERIOD_MAX_MS).step_by(100) {
                if now == ends {
                    large.end(Millis(now), 4 * WRITE);
                }
                large.note_busy(Millis(now), Local(2));
                assert_eq!(admit(&mut large, now, FLOOD), 0, "at {now}");
            }
            assert_eq!(large.due(Millis(PERIOD_MAX_MS - 1)), Millis(PERIOD_MAX_MS));
            assert_eq!(admit(&mut large, PERIOD_MAX_MS, FLOOD), 4);
        }
    }

    #[test]
    fn groups_with_large_writes_alternate() {
        let mut large = LargeWrites::default();
        let (mut now, mut turns) = (Millis(0), Vec::new());
        for local in [Local(1), Local(2)] {
            large.note_busy(now, local);
            large.wait(local);
        }
        for _ in 0..4 {
            let local = large.next(now).unwrap();
            large.begin(now, 8 * WRITE);
            assert!(!large.goes_on(now, local));
            large.wait(local);
            assert_eq!(large.next(now), None);
            now = now.plus(50);
            large.end(now, 8 * WRITE);
            now = now.plus(QUIET_MS);
            turns.push(local.0);
        }
        assert_eq!(turns, [1, 2, 1, 2]);
    }
}
