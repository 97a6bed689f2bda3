//! The condition of the disk that a node's groups share. A node whose disk is slow or stalled gives
//! up all groups that it leads: a sleeping one would find out only at the cost of its next write.
//!
//! Only a busy group can [compare](crate::slowness) this disk with others. If it finds it much
//! slower, the node times its own writes against what the others took. So one slow sync moves only
//! the groups that waited for it, and nothing moves while all disks are slow.

use crate::{
    Shard,
    context::Context,
    pace::LOOKS_MAX,
    slot::{Phase, Running},
    slowness::Times,
    timers::Millis,
};
use roadstead_spec::{outbox::Ticket, priority::Backoff};
use roadstead_store::{Completion, Local, space::Room};
use std::collections::BTreeMap;

/// Election timeouts that slow writes in a row must have taken.
const SLOW_TIMEOUTS: u64 = 2;
/// Election timeouts for which a comparison holds. The other disks may have slowed down since.
const COMPARISON_TIMEOUTS: u64 = 30;
/// Election timeouts before a group is given up again, at first. An attempt may stop writes for one.
const RETRY_TIMEOUTS: u64 = 4;
/// How long the disk must have been full. Compacting the logs may free it.
const FULL_MS: u64 = 2_000;
/// Groups that a node gives up with one tick. Each costs the other nodes an election.
pub(crate) const RESIGNATIONS_MAX: usize = 40;

/// See the [module](self).
#[derive(Debug, Default)]
pub(crate) struct Disk {
    /// The write that is timed, and when it was submitted.
    timed: Option<(Completion, Millis)>,
    /// Ticks for which it has waited while no write completed. A paused process counts none.
    silent_ticks: u64,
    suspicion: Option<Suspicion>,
    is_slow: bool,
    /// Where the pass over the groups goes on.
    next_place: usize,
    retries: BTreeMap<Local, Backoff>,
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
}

impl Context {
    /// A group has waited for this disk much longer than the `others_ms` that a quorum took.
    pub(crate) fn suspect_disk(&mut self, others_ms: u64) {
        let until = self.now.plus(COMPARISON_TIMEOUTS * self.election_ms());
        let lost_ms = self.disk.suspicion.map_or(0, |it| it.lost_ms);
        self.disk.suspicion = Some(Suspicion { others_ms, until, lost_ms });
    }

    /// At the end of a turn. One write is timed at a time.
    pub(crate) fn time_a_write(&mut self) {
        if self.disk.timed.is_none() {
            let write = self.out.submissions.iter().find(|it| it.ticket != Ticket::NONE.0);
            self.disk.timed = write.map(|it| (it.completion(), self.now));
        }
    }

    /// One quick write ends the suspicion.
    pub(crate) fn write_completed(&mut self, local: Local, ticket: u64) {
        self.disk.silent_ticks = 0;
        if self.disk.timed.is_some_and(|(it, _)| it.local == local && it.ticket <= ticket) {
            self.disk.suspicion = self.suspicion_with_timed_write();
            self.disk.timed = None;
            self.assess_disk();
        }
    }

    /// `None` unless that write has been slow, too.
    fn suspicion_with_timed_write(&self) -> Option<Suspicion> {
        let (it, (_, since)) = self.disk.suspicion.zip(self.disk.timed)?;
        let times = Times { own_ms: self.now.since(since), others_ms: it.others_ms };
        times.is_slow(self).then_some(Suspicion { lost_ms: it.lost_ms + times.own_ms, ..it })
    }

    fn assess_disk(&mut self) {
        self.disk.suspicion.take_if(|it| it.until <= self.now);
        let stall_ms = self.options.timers.disk_stall.as_millis() as u64;
        let suspicion = self.suspicion_with_timed_write().or(self.disk.suspicion);
        let is_slow = self.disk.silent_ticks * self.heartbeat_ms() > stall_ms
            || suspicion.is_some_and(|it| it.lost_ms >= SLOW_TIMEOUTS * self.election_ms());
        match (std::mem::replace(&mut self.disk.is_slow, is_slow), is_slow) {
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

impl Shard {
    /// Whether the disk is slow or stalled.
    pub const fn has_slow_disk(&self) -> bool {
        self.ctx.disk.is_slow
    }

    /// Once per tick.
    pub(super) fn tick_disk(&mut self) {
        // The store drops the writes of a group that is gone.
        if let Some((Completion { local, incarnation, .. }, _)) = self.ctx.disk.timed {
            let runs = self.slot_at(local).is_some_and(|it| matches!(it.phase, Phase::Running(_)));
            if !runs || !self.is_current(local, incarnation) {
                self.ctx.disk.timed = None;
            }
        }
        let disk = &mut self.ctx.disk;
        disk.silent_ticks = if disk.timed.is_some() { disk.silent_ticks + 1 } else { 0 };
        self.ctx.assess_disk();
        self.ctx.report_if_full();
        let (space, now) = (&self.ctx.space, self.ctx.now);
        let is_full = space.room() == Room::Full && space.is_short_for(now, FULL_MS);
        if self.ctx.disk.is_slow || is_full {
            self.resign_some();
        } else {
            self.ctx.disk.retries.clear();
        }
    }

    fn resign_some(&mut self) {
        let (mut places, mut begun) = (self.places_from(self.ctx.disk.next_place, LOOKS_MAX).0, 0);
        while begun < RESIGNATIONS_MAX
            && let Some(local) = places.next().map(|place| Local(place as u32))
        {
            if self.ctx.disk.retries.get(&local).is_some_and(|it| !it.is_over(self.ctx.now.0)) {
                continue;
            }
            self.with_running(local, |running, ctx| {
                let resigns = match running {
                    // On a full disk its groups are awake, and step down if others have space.
                    Running::Raft(replica) => ctx.disk.is_slow && replica.resign(ctx),
                    Running::Pbft(replica) => replica.resign(ctx),
                };
                if resigns {
                    begun += 1;
                    let pause = RETRY_TIMEOUTS * ctx.election_ms();
                    ctx.disk.retries.entry(local).or_default().begin(ctx.now.0, pause);
                }
            });
        }
        self.ctx.disk.next_place = if places.start < self.slots.len() { places.start } else { 0 };
    }
}
