//! Tests with one Byzantine member in a PBFT group: the test has its key.

use super::group::{Group, Kind::Pbft, between};
use crate::{
    pbft::{chain::then, seal::Statement},
    signing::batch::{batch, bundle, pack, unpack},
};
use bytes::Bytes;
use roadstead_api::types::GroupState;
use roadstead_base::{keys::SecretKey, settings::Limits};
use roadstead_spec::{
    Index, NodeId, Term,
    pbft::{Message, Position},
    wire::body::{
        Checkpoint, Consistency, Entries, Fetch, PbftBody, Proposal, Signature, Signed,
        StateDigest, StateTransfer,
    },
};
use roadstead_store::EntryKind;
use std::{cell::OnceCell, rc::Rc};

const VIEW: Term = Term(1);
const PRIMARY: NodeId = NodeId(1);
const BACKUPS: [NodeId; 3] = [NodeId(2), NodeId(3), NodeId(4)];
const LAST: NodeId = NodeId(4);

impl Group {
    pub(super) fn signed(&self, by: NodeId, message: Message) -> Signed {
        let signature = self.hosts[&by].seal.sign(&Statement::of(&message));
        Signed { by, message, signature, lock: Vec::new(), changes: Vec::new() }
    }

    /// A batch of the primary with one command: its end, its proposal, and its entries.
    pub(super) fn batch(&self, prev: Position, command: &'static str) -> (Position, Signed, Bytes) {
        let command = [(EntryKind::Command, command.into())];
        let own = bundle(&self.hosts[&PRIMARY].seal, PRIMARY, (1, prev.index.0), command);
        let entries = batch(prev, VIEW, own);
        let end =
            Position { index: prev.index.plus(3), digest: entries.iter().fold(prev.digest, then) };
        (end, self.signed(PRIMARY, Message::PrePrepare { view: VIEW, prev, end }), pack(&entries))
    }

    pub(super) fn propose(
        &mut self,
        to: &[NodeId],
        prev: Position,
        command: &'static str,
    ) -> Position {
        let (end, signed, entries) = self.batch(prev, command);
        self.say(PRIMARY, to, &PbftBody::Signed { signed, entries: &entries });
        end
    }
}

fn short_logs() -> Group {
    Group::with(
        Pbft,
        Limits { snapshot_entries: 20, snapshot_keep_entries: 0, ..Limits::default() },
    )
}

#[test]
fn a_primary_that_equivocates_is_named_by_all() {
    let mut group = Group::new(Pbft);
    group.disconnect(PRIMARY);
    let prev = group.propose(&BACKUPS, Position::default(), "a");
    group.propose(&BACKUPS[..2], prev, "b");
    group.propose(&[LAST], prev, "c");
    group.pass(1_300);
    for node in BACKUPS {
        let [proof] = &group.status(node).equivocations[..] else { panic!("node {node}") };
        assert!((proof.member, proof.view) == (1, 1) && proof.signed[0] != proof.signed[1]);
        for (signed, signature) in proof.signed.iter().zip(&proof.signatures) {
            let signature =
                Signature(hex::decode(signature).unwrap().as_chunks().0.try_into().unwrap());
            let key = SecretKey::from_bytes([1; 32]).public();
            assert!(key.has_signed(&hex::decode(signed).unwrap(), &signature));
        }
    }
    let before = group.status(LAST).equivocations;
    group.restart(LAST);
    assert_eq!(group.status(LAST).equivocations, before);
    group.rests_with(1);
}

#[test]
fn a_primary_cannot_be_framed() {
    let mut group = Group::new(Pbft);
    let proposal = |prev, command| {
        let (end, signed, _) = group.batch(prev, command);
        Proposal { view: VIEW, prev, end, signature: signed.signature }
    };
    let (first, again) = (proposal(Position::default(), "a"), proposal(Position::default(), "b"));
    let second = proposal(first.end, "b");
    let third = proposal(second.end, "c");
    let moved = Proposal { prev: second.prev, ..third };
    for (one, other) in [(first, again), (second, second), (second, third), (second, moved)] {
        group.say(LAST, &[group.third], &PbftBody::Proposals(one, Some(Box::new(other))));
        assert_eq!(group.status(group.third).equivocations, []);
    }
}

#[test]
fn a_forged_sender_is_not_believed() {
    let mut group = Group::new(Pbft);
    for (signer, view) in [(LAST, 1), (PRIMARY, 2)] {
        let signed =
            Signed { by: PRIMARY, ..group.signed(signer, Message::Complaint { view: VIEW }) };
        group.say(LAST, &[group.third], &PbftBody::Signed { signed, entries: &[] });
        assert_eq!(group.status(group.third).epoch, view);
    }
}

#[test]
fn a_batch_must_hash_to_what_is_signed() {
    let mut group = Group::new(Pbft);
    for (sent, last) in [("b", 0), ("a", 3)] {
        let (_, signed, _) = group.batch(Position::default(), "a");
        let (.., entries) = group.batch(Position::default(), sent);
        group.say(PRIMARY, &[LAST], &PbftBody::Signed { signed, entries: &entries });
        assert_eq!(group.status(LAST).last, last);
    }
}

#[test]
fn a_primary_proposes_no_forged_bundle() {
    let mut group = Group::new(Pbft);
    let forged = bundle(&group.hosts[&LAST].seal, group.third, (1, 1), []);
    group.say(LAST, &[PRIMARY], &PbftBody::Requests(&pack(&forged)));
    group.fill(1, 10);
}

#[test]
fn a_member_takes_eight_open_batches() {
    let mut group = Group::new(Pbft);
    (0..12).fold(Position::default(), |prev, _| group.propose(&[LAST], prev, "a"));
    assert_eq!(group.status(LAST).last, 8 * 3);
}

#[test]
fn places_far_ahead_cost_nothing() {
    let mut group = Group::new(Pbft);
    for index in [1 << 40, u64::MAX].map(Index) {
        let (view, at) = (VIEW, Position { index, ..Position::default() });
        for message in [Message::Prepare { view, at }, Message::Commit { view, at }] {
            let signed = group.signed(LAST, message);
            group.say(LAST, &[PRIMARY], &PbftBody::Signed { signed, entries: &[] });
        }
        for (after, wanted) in
            [(Index(0), Some(at)), (index, None), (index, Some(Position::default()))]
        {
            group.say(
                LAST,
                &[PRIMARY],
                &PbftBody::Fetch(Fetch { after, wanted, signature_only: false }),
            );
        }
    }
    group.fill(1, 10);
    group.rests_with(1);
}

#[test]
fn a_node_that_is_no_member_is_not_heard() {
    let mut group = Group::new(Pbft);
    for (from, checkpoints) in [(NodeId(9), 0), (LAST, 12)] {
        group.say(from, &[PRIMARY], &PbftBody::State(StateTransfer::Wanted));
        group.pass(100);
        assert_eq!(group.sent("Checkpoint").len(), checkpoints);
    }
}

#[test]
fn checkpoints_do_not_put_off_a_view_change() {
    let mut group = Group::new(Pbft);
    group.lose(|sent| sent.name == "Requests" && sent.to == PRIMARY);
    let write = group.write(LAST, "a");
    for index in (1..=10).map(Index) {
        let (at, state) =
            (Position { index, ..Position::default() }, StateDigest { bytes: 0, hash: [0; 32] });
        let signature = group.hosts[&PRIMARY].seal.sign(&Statement::checkpoint(at, VIEW, state));
        group.say(
            PRIMARY,
            &BACKUPS,
            &PbftBody::Checkpoint(Checkpoint { at, view: VIEW, state, signature }),
        );
        group.pass(500);
    }
    assert_eq!(group.count(write, 5), 1);
}

#[test]
fn a_primary_that_orders_no_checkpoint_is_asked_and_then_replaced() {
    for (is_deaf, view, least_ms) in [(false, 1, 0), (true, 2, 59_000)] {
        let mut group = short_logs();
        // To this primary the log is not long, and no comparison is due.
        let options = &mut group.host(PRIMARY).shard.ctx.options;
        options.limits = Limits::default();
        options.timers.election_timeout *= 2;
        group.lose(move |sent| {
            is_deaf
                && (sent.name == "Checkpoint" || (sent.name == "Standing" && sent.to == PRIMARY))
        });
        group.fill(14, 10);
        let took = group.within(70_000, |group| group.status(LAST).last > 14 * 3);
        between(least_ms, took, least_ms + 3_000);
        assert_eq!(group.status(LAST).epoch, view);
    }
}

#[test]
fn a_member_whose_state_differs_stops_and_says_so() {
    for is_late in [false, true] {
        let mut group = short_logs();
        let write = group.write(LAST, "differ");
        group.count(write, 80);
        group.host(LAST).applier_stalls = is_late;
        group.fill(10, 10);
        group.pass(1_500);
        group.host(LAST).applier_stalls = false;
        group.pass(100);
        let GroupState::Failed { reason } = group.status(LAST).state else { panic!("{is_late}") };
        assert!(reason.contains("differs from that of a quorum"), "{reason}");
        group.fill(1, 10);
    }
}

/// The last member is back, has missed a write, and is shown no COMMITs for it.
fn with_one_behind() -> Group {
    let mut group = Group::new(Pbft);
    group.disconnect(LAST);
    group.fill(1, 10);
    group.lose(|sent| sent.name == "Commit");
    group.connect(LAST);
    group
}

#[test]
fn one_member_does_not_prove_what_is_committed() {
    let mut group = with_one_behind();
    group.lose(|sent| sent.name == "Commit" || (sent.name == "Entries" && sent.from != PRIMARY));
    group.pass(4_000);
    assert_eq!(group.status(LAST).commit, 0);
}

#[test]
fn fetched_entries_must_be_those_that_others_signed_for() {
    let mut group = with_one_behind();
    group.change(|_, body, say| match body {
        PbftBody::Entries(it) => {
            say(PbftBody::Entries(Entries { entries: &flipped(it.entries), ..it }))
        }
        body => say(body),
    });
    group.pass(2_000);
    assert!(!group.sent("Entries").is_empty() && group.status(LAST).commit == 0);
}

/// The claim is true, but a state machine cannot apply part of a bundle.
#[test]
fn a_claim_that_ends_inside_a_bundle_does_not_halt_a_lagging_member() {
    let mut group = with_one_behind();
    let served = Rc::new(OnceCell::new());
    let captured = Rc::clone(&served);
    group.change(move |from, body, say| match body {
        PbftBody::Entries(it) if from != PRIMARY && it.committed.is_some() => {
            let entries = unpack(&Bytes::copy_from_slice(it.entries)).unwrap();
            // Only one correct member is heard, so its segment waits for a second claim.
            if !entries.is_empty() && captured.set(entries).is_ok() {
                say(PbftBody::Entries(it));
            }
        }
        PbftBody::Entries(_) => {}
        body => say(body),
    });
    group.within(8_000, |_| served.get().is_some());
    let partial = &served.get().unwrap()[..2];
    assert_eq!(partial[1].kind, EntryKind::Bundle);
    let at = Position { index: Index(2), digest: partial.iter().fold(Default::default(), then) };
    let committed = Some((at, group.hosts[&PRIMARY].seal.sign(&Statement::committed(at))));
    let entries = &pack([]);
    let claim = Entries { after: Index(0), wanted: None, committed, entries };
    group.say(PRIMARY, &[LAST], &PbftBody::Entries(claim));
    assert_eq!((group.status(LAST).state, group.status(LAST).commit), (GroupState::Running, 0));
    group.change(|_, body, say| say(body));
    group.within(8_000, |it| it.status(LAST).applied >= 3);
}

#[test]
fn a_member_that_is_behind_reads_nothing_old() {
    let mut group = with_one_behind();
    group.lose(|_| false);
    let read = group.read(LAST, Consistency::Linearizable);
    assert_eq!(group.count(read, 500), 1);
}

fn flipped(bytes: &[u8]) -> Vec<u8> {
    let mut bytes = bytes.to_vec();
    bytes.last_mut().into_iter().for_each(|last| *last ^= 1);
    bytes
}

/// Method: a changed byte; more bytes than were signed; and pieces with nothing.
#[test]
fn a_wrong_state_costs_one_transfer() {
    type Lie = fn(&[u8]) -> (Vec<u8>, bool);
    let lies: [Lie; 3] =
        [|it| (flipped(it), true), |_| (vec![0; 1 << 17], false), |_| (Vec::new(), false)];
    for lie in lies {
        let mut group = short_logs();
        group.disconnect(LAST);
        group.fill(10, 10);
        group.within(5_000, |group| group.status(group.third).first > 10);
        group.change(move |from, body, say| match body {
            PbftBody::State(StateTransfer::Piece { number, items, .. }) if from == PRIMARY => {
                let (items, done) = lie(items);
                for sequence in 0..2 {
                    say(PbftBody::State(StateTransfer::Piece {
                        number,
                        sequence,
                        done,
                        items: &items,
                    }));
                }
            }
            body => say(body),
        });
        group.connect(LAST);
        group.level(6_000);
        assert_eq!(["StageAbort", "Install"].map(|job| group.hosts[&LAST].asked(job)), [1, 1]);
        group.rests_with(10);
    }
}

#[test]
fn a_liar_that_asks_for_states_keeps_nobody_from_getting_one() {
    let mut group = short_logs();
    group.disconnect(LAST);
    group.fill(10, 10);
    group.within(5_000, |group| group.status(group.third).first > 10);
    let honest = [PRIMARY, group.follower];
    group.say(group.third, &honest, &PbftBody::State(StateTransfer::Wanted));
    group.connect(LAST);
    group.level(6_000);
}

#[test]
fn a_fence_of_raft_groups_leaves_pbft_groups_alone() {
    use super::group::Kind::Raft;
    for (kind, state) in [(Raft, GroupState::Recovering), (Pbft, GroupState::Running)] {
        let mut group = Group::new(kind);
        let shard = &mut group.host(PRIMARY).shard;
        shard.fence(shard.ctx.now, |protocol| protocol == roadstead_store::Protocol::Raft);
        assert_eq!(group.status(PRIMARY).state, state);
    }
}

#[test]
fn a_primary_neither_ends_a_lease_alone_nor_moves_the_time_far_ahead() {
    let mut group = Group::new(Pbft);
    for (command, last) in [("ring", 0), ("ahead 16", 0), ("ahead 15", 3)] {
        group.propose(&BACKUPS, Position::default(), command);
        assert_eq!(BACKUPS.map(|it| group.status(it).last), [last; 3], "{command}");
    }
}

#[test]
fn a_backup_does_neither_and_turns_nobody_against_the_primary() {
    let mut group = Group::new(Pbft);
    for (command, number) in [("ring", 1), ("ahead 11", 2), ("ahead 10", 3)] {
        let own = bundle(
            &group.hosts[&LAST].seal,
            LAST,
            (1, number),
            [(EntryKind::Command, command.into())],
        );
        group.say(LAST, &[PRIMARY, BACKUPS[0], BACKUPS[1]], &PbftBody::Requests(&pack(&own)));
        group.pass(3_000);
    }
    assert!(group.sent("Complaint").is_empty());
    group.rests_with(1);
}

#[test]
fn a_lease_ends_when_a_backup_confirms_it() {
    let mut group = Group::new(Pbft);
    group.lose(|sent| sent.name == "Requests");
    group.write(PRIMARY, "wind");
    group.pass(5_000);
    assert_eq!(group.status(PRIMARY).last, 3);
    group.lose(|sent| sent.name == "Requests" && sent.from != LAST);
    group.within(1_000, |it| it.status(LAST).applied > 3);
}

/// Goal: a member does not forget what it has signed for. Method: it hears no COMMIT and asks for a
/// state, which the sender holds back until its log is longer.
#[test]
fn a_state_that_comes_late_takes_no_entries_away() {
    let mut group = Group::new(Pbft);
    group.lose(|it| it.to == LAST && ["Commit", "Entries", "Piece"].contains(&&*it.name));
    group.fill(1, 10);
    group.within(20_000, |it| !it.sent("Piece").is_empty());
    group.fill(1, 10);
    let last = group.status(LAST).last;
    group.lose(|it| it.to == LAST && ["Commit", "Entries"].contains(&&*it.name));
    group.within(3_000, |it| it.status(LAST).commit > 0);
    assert_eq!((group.status(LAST).commit, group.status(LAST).last), (last - 3, last));
}

/// Goal: two members can bring a third up to date, for which they must stand at one entry. Method:
/// only the one that restarts has heard the last COMMITs, and the fourth falls silent.
#[test]
fn a_restart_forgets_no_proof_while_a_member_is_far_behind() {
    let (mut group, [ahead, behind, _]) = (short_logs(), BACKUPS);
    group.host(ahead).shard.ctx.options.limits.snapshot_keep_entries = u64::MAX;
    group.disconnect(LAST);
    group.fill(20, 10);
    group.within(8_000, |it| it.status(behind).first > 1);
    group.lose(move |it| it.to == behind && ["Commit", "Entries"].contains(&&*it.name));
    let write = group.write(ahead, "x");
    assert_eq!(group.count(write, 200), 21);
    group.disconnect(PRIMARY);
    group.restart(ahead);
    group.lose(|_| false);
    group.within(1_000, |it| it.status(behind).commit == it.status(ahead).commit);
    group.connect(LAST);
    group.level(40_000);
}
