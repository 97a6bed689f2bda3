//! The condition of the disk that a node's groups share. A node whose disk is slow or stalled gives
//! up all groups that it leads: a sleeping one would find out only at the cost of its next write.
//!
//! Only a busy group can [compare](crate::slowness) this disk with others. If it finds it much
//! slower, the node times its own writes against what the others took. So one slow sync moves only
//! the groups that waited for it, and nothing moves while all disks are slow.

use crate::{options::ShardOptions, timers::Millis};
use roadstead_spec::outbox::Ticket;
use roadstead_store::{Completion, Local, Submission};

/// How many times as long as the others a slow disk takes. A write may have to wait for the sync
/// before its own, so two equal disks differ by up to a factor of two.
const FACTOR: u64 = 4;
/// Election timeouts that slow writes in a row must have taken.
const SLOW_TIMEOUTS: u64 = 2;
/// Election timeouts for which a comparison holds. The other disks may have slowed down since.
const COMPARISON_TIMEOUTS: u64 = 30;

/// See the [module](self).
#[derive(Debug, Default)]
pub(crate) struct Disk {
    /// The write that is timed, and when it was submitted.
    timed: Option<(Completion, Millis)>,
    /// Ticks for which it has waited while no write completed. A paused process counts none.
    silent_ticks: u64,
    suspicion: Option<Suspicion>,
    is_slow: bool,
}

#[derive(Clone, Copy, Debug)]
struct Suspicion {
    /// How long a quorum of other members took for a write.
    others_ms: u64,
    until: Millis,
    /// What slow writes have taken since.
    lost_ms: u64,
}

impl Disk {
    /// Whether it is slow or stalled.
    pub(crate) const fn is_slow(&self) -> bool {
        self.is_slow
    }

    /// Once per tick. The store drops the writes of a group that is gone, so `runs` must say
    /// whether the group of a write still does.
    pub(crate) fn tick(
        &mut self,
        now: Millis,
        options: &ShardOptions,
        runs: impl FnOnce(Completion) -> bool,
    ) {
        self.timed.take_if(|(write, _)| !runs(*write));
        self.silent_ticks = if self.timed.is_some() { self.silent_ticks + 1 } else { 0 };
        self.assess(now, options);
    }

    /// A group has waited for this disk much longer than the `others_ms` that a quorum took.
    pub(crate) fn suspect(&mut self, now: Millis, options: &ShardOptions, others_ms: u64) {
        let until = now.plus(COMPARISON_TIMEOUTS * options.election_ms());
        let lost_ms = self.suspicion.map_or(0, |it| it.lost_ms);
        self.suspicion = Some(Suspicion { others_ms, until, lost_ms });
    }

    /// At the end of a turn. One write is timed at a time.
    pub(crate) fn time_a_write(&mut self, now: Millis, submissions: &[Submission]) {
        if self.timed.is_none() {
            let write = submissions.iter().find(|it| it.ticket != Ticket::NONE.0);
            self.timed = write.map(|it| (it.completion(), now));
        }
    }

    /// One quick write ends the suspicion.
    pub(crate) fn on_completion(
        &mut self,
        now: Millis,
        options: &ShardOptions,
        local: Local,
        ticket: u64,
    ) {
        self.silent_ticks = 0;
        if self.timed.is_some_and(|(it, _)| it.local == local && it.ticket <= ticket) {
            self.suspicion = self.suspicion_with_timed_write(now, options);
            self.timed = None;
            self.assess(now, options);
        }
    }

    /// `None` unless that write has been slow, too.
    fn suspicion_with_timed_write(&self, now: Millis, options: &ShardOptions) -> Option<Suspicion> {
        let (it, (_, since)) = self.suspicion.zip(self.timed)?;
        let times = Times { own_ms: now.since(since), others_ms: it.others_ms };
        times.is_slow(options).then_some(Suspicion { lost_ms: it.lost_ms + times.own_ms, ..it })
    }

    fn assess(&mut self, now: Millis, options: &ShardOptions) {
        self.suspicion.take_if(|it| it.until <= now);
        let stall_ms = options.timers.disk_stall.as_millis() as u64;
        let suspicion = self.suspicion_with_timed_write(now, options).or(self.suspicion);
        let is_slow = self.silent_ticks * options.heartbeat_ms() > stall_ms
            || suspicion.is_some_and(|it| it.lost_ms >= SLOW_TIMEOUTS * options.election_ms());
        match (std::mem::replace(&mut self.is_slow, is_slow), is_slow) {
            (false, true) => tracing::warn!(
                "the disk is slow or stalled; transferring leadership of all groups to other \
                 nodes"
            ),
            (true, false) => {
                tracing::info!("the disk has recovered; this node accepts leadership again");
            }
            _ => {}
        }
    }
}

/// How long one write took, or has taken so far.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Times {
    pub(crate) own_ms: u64,
    pub(crate) others_ms: u64,
}

impl Times {
    pub(crate) fn is_slow(self, options: &ShardOptions) -> bool {
        self.own_ms >= (FACTOR * self.others_ms).max(self.others_ms + options.heartbeat_ms())
    }
}
