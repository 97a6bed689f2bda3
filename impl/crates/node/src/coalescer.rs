//! Coalesces the requests that callers in this process send to a busy group.
//!
//! A proposal or a round of ReadIndex costs every member several system calls and wake-ups, however
//! few requests it carries. So, much as in Nagle's algorithm, new requests wait while more of the
//! same kind are in flight. Two batches can still overlap, so the group does not run out of work.
//!
//! Requests are also in flight because a link or a disk is slow, and then waiting gains nothing. The
//! wait is therefore proportional to the size of the previous batch: unless requests arrive faster
//! than one per [`WAIT_PER_REQUEST`], batches and waits shrink.

use roadstead_base::env::batch_size;
use roadstead_rt::time::Instant;
use roadstead_shard::{Input, Operation};
use roadstead_spec::{GroupId, wire::body::Consistency};
use std::{collections::BTreeMap, time::Duration};

/// With fewer requests in flight, none waits.
const IN_FLIGHT_MIN: usize = 8;
/// So many requests leave at once, which bounds each queue.
const BATCH_MAX: usize = 128;
/// How long each request of a batch may delay the next batch, and how long all of them may.
const WAIT_PER_REQUEST: Duration = Duration::from_micros(125);
const WAIT_MAX: Duration = Duration::from_millis(2);

/// Requests that can share a round. They keep their order, and never wait for those of another kind.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Kind {
    Writes(GroupId),
    Reads(GroupId),
}

impl Kind {
    /// `None` for a stale read, which needs no round.
    pub(crate) const fn of(group: GroupId, operation: &Operation) -> Option<Self> {
        match operation {
            Operation::Query { consistency: Consistency::Stale, .. } => None,
            Operation::Query { .. } => Some(Self::Reads(group)),
            Operation::Write(_) | Operation::Numbered(_) => Some(Self::Writes(group)),
        }
    }
}

/// See the [module](self).
#[derive(Default)]
pub(crate) struct Coalescer {
    waiting: BTreeMap<Kind, Vec<Input>>,
    in_flight: BTreeMap<Kind, InFlight>,
}

/// Requests that were released and have no outcome yet.
struct InFlight {
    count: usize,
    /// When the next batch leaves at the latest.
    deadline: Instant,
}

impl InFlight {
    fn delays(&self, waiting: usize) -> bool {
        self.count >= batch_size(2, IN_FLIGHT_MIN) && waiting < self.count.min(BATCH_MAX)
    }
}

impl Coalescer {
    /// Queues a request. Its outcome must be reported to [`Self::finish`].
    pub(crate) fn push(&mut self, kind: Kind, request: Input) {
        self.waiting.entry(kind).or_default().push(request);
    }

    /// Moves the batches that are due to `inbox`, or all of them if the node `is_ending`.
    pub(crate) fn release(&mut self, now: Instant, is_ending: bool, inbox: &mut Vec<Input>) {
        self.waiting.retain(|&kind, batch| {
            let ahead = self.in_flight.entry(kind).or_insert(InFlight { count: 0, deadline: now });
            let waits = now < ahead.deadline && ahead.delays(batch.len()) && !is_ending;
            if !waits {
                ahead.count += batch.len();
                ahead.deadline = now + WAIT_MAX.min(WAIT_PER_REQUEST * batch.len() as u32);
                inbox.append(batch);
            }
            waits
        });
    }

    /// A released request has its outcome.
    pub(crate) fn finish(&mut self, kind: Kind) {
        match self.in_flight.get_mut(&kind) {
            Some(ahead) if ahead.count > 1 => ahead.count -= 1,
            _ => _ = self.in_flight.remove(&kind),
        }
    }

    /// Whether [`Self::release`] has work, whatever the time is.
    pub(crate) fn is_ready(&self) -> bool {
        let mut waiting = self.waiting.iter();
        waiting
            .any(|(kind, batch)| self.in_flight.get(kind).is_none_or(|it| !it.delays(batch.len())))
    }

    /// When it must be called otherwise.
    pub(crate) fn due(&self) -> Option<Instant> {
        self.waiting.keys().filter_map(|kind| self.in_flight.get(kind)).map(|it| it.deadline).min()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        handle::Command,
        reply,
        tests::{DEADLINE, id, run, stepped},
    };
    use roadstead_base::response::Rejection;
    use roadstead_spec::NodeId;

    const WRITES: Kind = Kind::Writes(GroupId::DEFAULT);

    /// Queues `count` requests, and returns how many leave.
    fn offer(coalescer: &mut Coalescer, now: Instant, kind: Kind, count: usize) -> usize {
        (0..count).for_each(|_| coalescer.push(kind, Input::PeerUp(NodeId(1))));
        let mut inbox = Vec::new();
        coalescer.release(now, false, &mut inbox);
        inbox.len()
    }

    /// With `count` writes in flight, and one that waits.
    fn busy(count: usize) -> (Coalescer, Instant) {
        let (mut coalescer, now) = (Coalescer::default(), Instant::now());
        assert_eq!([count, 1].map(|it| offer(&mut coalescer, now, WRITES, it)), [count, 0]);
        (coalescer, now)
    }

    #[test]
    fn a_few_requests_do_not_wait_beside_a_busy_kind() {
        let (mut coalescer, now) = busy(100);
        for kind in [Kind::Reads(GroupId::DEFAULT), Kind::Writes(id(1))] {
            for _ in 0..IN_FLIGHT_MIN {
                assert_eq!(offer(&mut coalescer, now, kind, 1), 1);
            }
        }
    }

    #[test]
    fn a_batch_leaves_when_it_is_large_or_late() {
        for (ahead, size) in [(20, 20), (1_000, BATCH_MAX)] {
            let (mut coalescer, now) = busy(ahead);
            let left = [size - 2, 1, 1].map(|it| offer(&mut coalescer, now, WRITES, it));
            assert_eq!((left, coalescer.due()), ([0, size, 0], Some(now + WAIT_MAX)));
            assert_eq!(offer(&mut coalescer, now + WAIT_MAX, WRITES, 0), 1);
            assert_eq!(coalescer.due(), None);
        }
    }

    #[test]
    fn outcomes_release_a_batch_and_leave_no_state() {
        let (mut coalescer, now) = busy(IN_FLIGHT_MIN);
        assert!(!coalescer.is_ready());
        coalescer.finish(WRITES);
        assert!(coalescer.is_ready());
        assert_eq!(offer(&mut coalescer, now, WRITES, 0), 1);
        (0..IN_FLIGHT_MIN).for_each(|_| coalescer.finish(WRITES));
        assert!(coalescer.waiting.is_empty() && coalescer.in_flight.is_empty());
    }

    #[test]
    fn the_event_loop_releases_a_batch_in_the_turn_that_answers_the_one_before() {
        run(async {
            let (mut node, mut outcomes) = (stepped(&[]).await, Vec::new());
            let later = Instant::now() + DEADLINE;
            for _ in 0..=IN_FLIGHT_MIN {
                let (group, operation) = (id(1), Operation::Write("x".into()));
                let (reply, outcome) = reply::channel(&operation, None);
                let (timeout, answer_bytes_max) = (DEADLINE, None);
                node.command(Command::Request {
                    group,
                    operation,
                    timeout,
                    answer_bytes_max,
                    reply,
                });
                node.callers.coalescer.release(later, false, &mut node.inbox);
                outcomes.push(outcome);
            }
            assert!(node.callers.coalescer.due().is_some());
            node.turn();
            let Coalescer { waiting, in_flight } = &node.callers.coalescer;
            assert!(waiting.is_empty() && in_flight.is_empty());
            for outcome in outcomes {
                assert_eq!(outcome.outcome().await.rejection(), Some(&Rejection::NoSuchGroup));
            }
        });
    }

    #[test]
    fn nothing_waits_on_a_node_that_ends() {
        let ((mut coalescer, now), mut inbox) = (busy(100), Vec::new());
        coalescer.release(now, true, &mut inbox);
        assert_eq!(inbox.len(), 1);
    }

    #[test]
    fn waits_die_out_at_a_moderate_rate_however_many_requests_are_in_flight() {
        let (mut coalescer, mut now) = busy(100);
        for number in 0..100 {
            now += 2 * WAIT_PER_REQUEST;
            let left = offer(&mut coalescer, now, WRITES, 1);
            assert!(number < 30 || left == 1, "{left} left with request {number}");
        }
    }
}
