//! Tests of how PBFT fills its pipeline, and of the signatures that a member does not verify.

use super::group::{Group, Kind::Pbft, between, encoded};
use crate::Input;
use roadstead_spec::{
    NodeId, Term,
    pbft::{Message, Position},
    wire::body::{Consistency, PbftBody, Signed},
};

const VIEW: Term = Term(1);
const PRIMARY: NodeId = NodeId(1);
const BACKUP: NodeId = NodeId(2);
const OTHERS: [NodeId; 3] = [PRIMARY, NodeId(3), NodeId(4)];

/// These drive one member alone, while the clock stands still.
impl Group {
    fn turns(&mut self, node: NodeId) {
        let now = self.now;
        (0..5).for_each(|_| drop(self.host(node).turn(now)));
    }

    fn wait_alone(&mut self, node: NodeId, ms: u64) {
        self.now = self.now.plus(ms);
        self.turns(node);
    }

    /// Writes through the primary, each in its own turn. Returns the last index of its log.
    fn trickle(&mut self, writes: usize) -> u64 {
        for _ in 0..writes {
            self.write(PRIMARY, "a");
            self.turns(PRIMARY);
        }
        self.status(PRIMARY).last
    }

    fn deliver(&mut self, signed: Signed, entries: &[u8]) {
        let peer = signed.by;
        let frames = encoded(peer, BACKUP, &PbftBody::Signed { signed, entries });
        self.host(BACKUP).inbox.push(Input::PeerFrames { peer, frames });
        self.turns(BACKUP);
    }

    fn vote(&mut self, voters: &[NodeId], message: &Message) {
        voters.iter().for_each(|by| self.deliver(self.signed(*by, message.clone()), &[]));
    }

    /// Votes with wrong signatures, so that `forgeries` shows whether they were verified.
    fn forge(&mut self, voters: &[NodeId], message: &Message) {
        for &by in voters {
            self.deliver(Signed { by, ..self.signed(BACKUP, message.clone()) }, &[]);
        }
    }

    fn forgeries(&self) -> u64 {
        self.hosts[&BACKUP].shard.reports().counters().malformed
    }

    /// A proposal with two PREPAREs.
    fn prepare(&mut self, prev: Position) -> Position {
        let (at, signed, entries) = self.batch(prev, "a");
        self.deliver(signed, &entries);
        self.vote(&OTHERS[..2], &Message::Prepare { view: VIEW, at });
        at
    }

    /// The same with two COMMITs, which need the backup's own for a quorum.
    fn agree(&mut self, prev: Position) -> Position {
        let at = self.prepare(prev);
        self.vote(&OTHERS[..2], &Message::Commit { view: VIEW, at });
        at
    }

    #[track_caller]
    fn assert_applied(&self, at: Position) {
        assert_eq!(self.status(BACKUP).applied, at.index.0);
    }
}

/// A backup that has just committed a batch.
fn busy_backup() -> (Group, Position) {
    let mut group = Group::new(Pbft);
    let first = group.agree(Position::default());
    group.assert_applied(first);
    (group, first)
}

#[test]
fn a_busy_backup_verifies_the_commits_of_one_batch_in_four() {
    let (mut group, first) = busy_backup();
    let (mut at, jobs) = (first, group.host(BACKUP).asked("Apply"));
    for _ in 0..3 {
        at = group.prepare(at);
        group.forge(&OTHERS, &Message::Commit { view: VIEW, at });
    }
    group.assert_applied(first);
    let last = group.agree(at);
    group.assert_applied(last);
    group.wait_alone(BACKUP, 20);
    assert_eq!((group.forgeries(), group.host(BACKUP).asked("Apply")), (0, jobs + 1));
}

#[test]
fn a_deadline_a_request_or_further_proposals_end_the_deferral() {
    let causes: [fn(&mut Group, Position); 4] = [
        |group, _| group.wait_alone(BACKUP, 1),
        |group, _| _ = group.write(BACKUP, "b"),
        |group, _| _ = group.read(BACKUP, Consistency::Linearizable),
        |group, at| _ = (0..4).fold(at, |at, _| group.prepare(at)),
    ];
    for cause in causes {
        let (mut group, first) = busy_backup();
        let second = group.agree(first);
        group.wait_alone(BACKUP, 19);
        group.assert_applied(first);
        cause(&mut group, second);
        group.turns(BACKUP);
        group.assert_applied(second);
    }
}

#[test]
fn a_deferred_forgery_commits_nothing_and_hides_no_vote() {
    let (mut group, first) = busy_backup();
    let second = group.prepare(first);
    let third = group.prepare(second);
    for at in [second, third] {
        group.forge(&OTHERS, &Message::Commit { view: VIEW, at });
    }
    group.vote(&OTHERS[..2], &Message::Commit { view: VIEW, at: second });
    group.wait_alone(BACKUP, 20);
    group.assert_applied(second);
    assert_eq!(group.forgeries(), 3);
}

#[test]
fn no_prepare_is_verified_in_the_place_of_the_members_own() {
    let mut group = Group::new(Pbft);
    group.host(BACKUP).disk_stalls = true;
    let at = group.agree(Position::default());
    group.forge(&OTHERS[2..], &Message::Prepare { view: VIEW, at });
    assert_eq!((group.forgeries(), group.status(BACKUP).commit), (0, 0));
    group.host(BACKUP).disk_stalls = false;
    group.turns(BACKUP);
    group.assert_applied(at);
}

/// Entries of a batch besides its commands.
const HEADERS: u64 = 2;

/// A primary with a batch of ten commands in flight.
fn busy_primary() -> Group {
    let mut group = Group::new(Pbft);
    (0..10).for_each(|_| _ = group.write(PRIMARY, "a"));
    group.within(10, |group| group.status(PRIMARY).last == HEADERS + 10);
    group
}

#[test]
fn a_second_batch_starts_once_it_is_as_large_as_the_first() {
    let mut group = busy_primary();
    assert_eq!(group.trickle(9), HEADERS + 10);
    assert_eq!(group.trickle(1), 2 * (HEADERS + 10));
}

#[test]
fn a_small_bundle_waits_for_a_bounded_time_and_a_large_one_not_at_all() {
    for (bytes, wait_ms) in [(1, 20), (100_000, 0)] {
        let mut group = busy_primary();
        group.host(PRIMARY).applier_stalls = true;
        group.write(PRIMARY, vec![0; bytes]);
        let waited = group.within(100, |group| group.status(PRIMARY).last > HEADERS + 10);
        between(wait_ms, waited, wait_ms + 5);
    }
}

#[test]
fn a_straggler_waits_briefly_for_the_clients_that_were_just_answered() {
    for returning in [0, 9] {
        let mut group = busy_primary();
        let _ = group.answer(0, 100);
        assert_eq!(group.trickle(1), HEADERS + 10);
        group.trickle(returning);
        group.wait_alone(PRIMARY, 4);
        assert_eq!(group.status(PRIMARY).last, 2 * HEADERS + 11 + returning as u64);
    }
}
