//! Linearizable reads that wait for a read index, and reads that wait until an index is applied.

use super::{io::ReplyTo, timers::Millis};
use bytes::Bytes;
use roadstead_spec::{Index, NodeId, raft::ReadId};
use std::collections::VecDeque;

/// A query of a client.
#[derive(Debug)]
pub(crate) struct PendingQuery {
    pub(crate) bytes: Bytes,
    pub(crate) reply: ReplyTo,
    /// When it was admitted.
    pub(crate) since: Millis,
    pub(crate) deadline: Millis,
}

/// Linearizable reads: those of one turn share one [`ReadId`]; then they wait for their index.
///
/// An answer may get lost, so a follower asks again, under a new id. An answer to an id confirms
/// every read that had arrived before that id was asked for: so one that comes late, to an earlier
/// id, counts as well.
#[derive(Debug, Default)]
pub(crate) struct PendingReads {
    /// Arrived in this turn.
    arrived: Vec<PendingQuery>,
    /// Asked of the core, by the first id that was asked for them; ids increase.
    asked: VecDeque<(ReadId, Vec<PendingQuery>)>,
    repeat: Repeat,
    /// Confirmed: may run once this index is applied.
    confirmed: VecDeque<(Index, Vec<PendingQuery>)>,
    /// Of all of them.
    bytes: usize,
}

/// When to ask again.
#[derive(Debug, Default)]
struct Repeat {
    /// The newest id that was asked for.
    newest: Option<ReadId>,
    /// Whom it went to.
    leader: Option<NodeId>,
    /// When the next question is due.
    at: Millis,
    /// The wait before it; 0: nothing waits.
    wait_ms: u64,
}

/// Questions under way that come to nothing cost the leader a round each: the waits between them
/// double up to this many times the first.
const REPEAT_WAITS_MAX: u64 = 32;

impl PendingReads {
    pub(crate) fn arrive(&mut self, query: PendingQuery) {
        self.bytes += query.bytes.len();
        self.arrived.push(query);
    }

    /// A query that needs no read index, but must see the entry at `index`.
    pub(crate) fn wait_for(&mut self, index: Index, query: PendingQuery) {
        self.bytes += query.bytes.len();
        match self.confirmed.back_mut() {
            Some((last, queries)) if *last == index => queries.push(query),
            _ => self.confirmed.push_back((index, vec![query])),
        }
    }

    /// These wait here no more.
    fn leave(&mut self, queries: Vec<PendingQuery>) -> Vec<PendingQuery> {
        self.bytes -= queries.iter().map(|query| query.bytes.len()).sum::<usize>();
        queries
    }

    /// Bytes of the queries that wait.
    pub(crate) const fn bytes(&self) -> usize {
        self.bytes
    }

    pub(crate) fn has_arrived(&self) -> bool {
        !self.arrived.is_empty()
    }

    /// Reads that wait, of all kinds.
    pub(crate) fn len(&self) -> usize {
        self.arrived.len()
            + self.asked.iter().map(|(_, queries)| queries.len()).sum::<usize>()
            + self.confirmed.iter().map(|(_, queries)| queries.len()).sum::<usize>()
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.arrived.is_empty() && self.asked.is_empty() && self.confirmed.is_empty()
    }

    /// Asks under a new id for everything that is not confirmed.
    pub(crate) fn ask(&mut self, id: ReadId) {
        self.repeat.newest = Some(id);
        let arrived = std::mem::take(&mut self.arrived);
        if !arrived.is_empty() {
            self.asked.push_back((id, arrived));
        }
    }

    /// What was asked will get no answer: it counts as arrived again.
    pub(crate) fn forget_questions(&mut self) {
        self.arrived.extend(self.asked.drain(..).flat_map(|(_, queries)| queries));
    }

    /// The core confirmed `id`.
    pub(crate) fn confirm(&mut self, id: ReadId, index: Index) {
        let queries = self.take_through(id);
        if !queries.is_empty() {
            self.confirmed.push_back((index, queries));
            self.repeat.wait_ms = 0;
        }
    }

    /// The core refused `id`: the queries that nobody was asked about since.
    pub(crate) fn refuse(&mut self, id: ReadId) -> Vec<PendingQuery> {
        let refused =
            if self.repeat.newest == Some(id) { self.take_through(id) } else { Vec::new() };
        self.leave(refused)
    }

    /// The queries that had arrived when `id` was asked for; none if that was in an earlier boot.
    fn take_through(&mut self, id: ReadId) -> Vec<PendingQuery> {
        let mut taken = Vec::new();
        while let Some((_, mut queries)) =
            self.asked.pop_front_if(|(asked, _)| asked.boot == id.boot && asked.number <= id.number)
        {
            merge(&mut taken, &mut queries);
        }
        taken
    }

    /// Whether to ask again for what is not confirmed; to be called at each heartbeat interval. A
    /// round trip may take longer than that, so the waits grow; a leader that is new is asked at
    /// once.
    pub(crate) fn repeats(
        &mut self,
        now: Millis,
        heartbeat_ms: u64,
        leader: Option<NodeId>,
    ) -> bool {
        let repeat = &mut self.repeat;
        if self.asked.is_empty() {
            repeat.wait_ms = 0;
            return false;
        }
        let (begins, is_new) = (repeat.wait_ms == 0, repeat.leader != leader);
        let is_due = !begins && (is_new || repeat.at <= now);
        if begins || is_new {
            repeat.wait_ms = heartbeat_ms;
        } else if is_due {
            repeat.wait_ms = (repeat.wait_ms * 2).min(heartbeat_ms * REPEAT_WAITS_MAX);
        }
        if begins || is_due {
            (repeat.leader, repeat.at) = (leader, now.plus(repeat.wait_ms));
        }
        is_due
    }

    /// The confirmed queries that may run now.
    pub(crate) fn take_ready(&mut self, applied: Index) -> Vec<PendingQuery> {
        let mut ready = Vec::new();
        self.confirmed.retain_mut(|(index, queries)| {
            let runs = *index <= applied;
            if runs {
                merge(&mut ready, queries);
            }
            !runs
        });
        self.leave(ready)
    }

    /// Keeps the memory of a list from [`Self::take_ready`] for the next arrivals.
    pub(crate) fn reuse(&mut self, emptied: Vec<PendingQuery>) {
        if self.arrived.capacity() == 0 {
            self.arrived = emptied;
        }
    }

    /// Frees unused memory, except for so many arrivals.
    pub(crate) fn shrink_to(&mut self, queries: usize) {
        self.arrived.shrink_to(queries);
    }

    /// Takes out what nobody waits for any more.
    pub(crate) fn take_expired(&mut self, now: Millis) -> Vec<PendingQuery> {
        let mut expired = Vec::new();
        let mut split = |queries: &mut Vec<PendingQuery>| {
            if queries.iter().any(|query| query.deadline <= now) {
                let (late, kept): (Vec<_>, Vec<_>) =
                    queries.drain(..).partition(|query| query.deadline <= now);
                expired.extend(late);
                *queries = kept;
            }
            !queries.is_empty()
        };
        split(&mut self.arrived);
        self.asked.retain_mut(|(_, queries)| split(queries));
        self.confirmed.retain_mut(|(_, queries)| split(queries));
        self.leave(expired)
    }

    /// Takes out everything.
    pub(crate) fn take_all(&mut self) -> Vec<PendingQuery> {
        let mut all = std::mem::take(&mut self.arrived);
        all.extend(self.asked.drain(..).flat_map(|(_, queries)| queries));
        all.extend(self.confirmed.drain(..).flat_map(|(_, queries)| queries));
        self.leave(all)
    }
}

/// There is usually one list, which is then moved instead of copied.
fn merge(into: &mut Vec<PendingQuery>, from: &mut Vec<PendingQuery>) {
    if into.is_empty() { std::mem::swap(into, from) } else { into.append(from) }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LEADER: Option<NodeId> = Some(NodeId(2));

    fn id(boot: u64, number: u64) -> ReadId {
        ReadId { node: NodeId(1), boot, number }
    }

    /// Reads that arrived before questions 1 and 3; question 2 repeats the first.
    fn asked() -> PendingReads {
        let mut reads = PendingReads::default();
        let query = |token| PendingQuery {
            bytes: Bytes::new(),
            reply: ReplyTo::Local(token),
            since: Millis(0),
            deadline: Millis(9),
        };
        reads.arrive(query(1));
        reads.ask(id(7, 1));
        reads.ask(id(7, 2));
        reads.arrive(query(3));
        reads.ask(id(7, 3));
        reads
    }

    fn tokens(queries: &[PendingQuery]) -> Vec<ReplyTo> {
        queries.iter().map(|query| query.reply).collect()
    }

    #[test]
    fn an_answer_confirms_what_had_arrived_before_its_question() {
        for (answered, ready) in [(1, vec![1]), (2, vec![1]), (3, vec![1, 3])] {
            let mut reads = asked();
            reads.confirm(id(6, 9), Index(1));
            assert_eq!(tokens(&reads.take_ready(Index(5))), [], "the answer to an earlier boot");
            reads.confirm(id(7, answered), Index(5));
            assert_eq!(tokens(&reads.take_ready(Index(4))), []);
            assert_eq!(
                tokens(&reads.take_ready(Index(5))),
                ready.into_iter().map(ReplyTo::Local).collect::<Vec<_>>()
            );
        }
    }

    #[test]
    fn only_the_newest_question_can_be_refused() {
        let mut reads = asked();
        assert_eq!(tokens(&reads.refuse(id(7, 1))), [], "another leader was asked since");
        assert_eq!(tokens(&reads.refuse(id(7, 3))), [ReplyTo::Local(1), ReplyTo::Local(3)]);
    }

    #[test]
    fn questions_are_repeated_at_growing_intervals() {
        let mut reads = asked();
        let ticks = |reads: &mut PendingReads, from: u64, leader| -> Vec<u64> {
            (from..from + 70)
                .filter(|tick| reads.repeats(Millis(tick * 100), 100, leader))
                .collect()
        };
        assert_eq!(ticks(&mut reads, 0, LEADER), [1, 3, 7, 15, 31, 63]);
        assert_eq!(
            ticks(&mut reads, 100, Some(NodeId(3)))[..3],
            [100, 101, 103],
            "a new leader is asked at once"
        );
        reads.confirm(id(7, 3), Index(1));
        assert_eq!(ticks(&mut reads, 200, LEADER), [0_u64; 0]);
    }
}
