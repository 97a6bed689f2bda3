//! A numbered command is executed once: across restarts and snapshots, and when the table forgets.

use crate::support::*;
use roadstead_applier::{Outcome, Work};
use roadstead_base::keys::SecretKey;
use roadstead_spec::{
    Index,
    sessions::{Client, SLOTS, Stamp},
    wire::body::{Numbered, Receipt},
};
use roadstead_store::{
    entry::{Entry, EntryKind},
    memory::Survivors,
};

const FIRST: Stamp = Stamp { client: Client::Drawn(0), slot: 0, number: 1, floor: Index(0) };

fn entry(numbered: Numbered<'_>) -> Entry {
    Entry { kind: EntryKind::Numbered, payload: numbered.to_bytes().into(), ..noop(1) }
}

fn add(stamp: Stamp) -> Entry {
    entry(Numbered { stamp, signature: None, command: b"add n" })
}

/// Applies entries; for each the entry that was executed for it, or 0.
fn executed(node: &mut Node, first: u64, entries: Vec<Entry>) -> Vec<u64> {
    let first = Index(first);
    let applied = node.one(group(1), Work::Apply { first, entries, answers_from: Some(first) });
    let Outcome::Applied { answers, .. } = applied else { panic!("{applied:?}") };
    let entry = |receipt: &[u8]| match Receipt::from_bytes(receipt).unwrap() {
        Receipt::Answer(at, _) => at.index.0,
        Receipt::Digest(..) => panic!("the answer is short"),
        Receipt::Expired => 0,
    };
    answers.iter().map(|(_, receipt)| entry(receipt.as_ref().unwrap())).collect()
}

#[test]
fn each_slot_knows_its_last_command() {
    let mut node = Node::with_groups(&[1]);
    let (next, beside) = (Stamp { number: 2, ..FIRST }, Stamp { slot: 1, ..FIRST });
    let stamps = [FIRST, FIRST, beside, next, FIRST, beside, next, Stamp { slot: SLOTS, ..FIRST }];
    assert_eq!(executed(&mut node, 1, stamps.map(add).into()), [1, 1, 3, 4, 0, 3, 4, 0]);
    assert_eq!(node.answer(group(1), "get n"), "3");
}

#[test]
fn what_a_liar_makes_up_is_not_executed() {
    let (mut node, key) = (Node::with_groups(&[1]), SecretKey::from_bytes([1; 32]));
    let stamp = Stamp { client: Client::Key(*key.public().as_bytes()), ..FIRST };
    let forged =
        Numbered { stamp, signature: Some(key.sign(b"something else")), command: b"add n" };
    let rubbish = Entry { payload: "rubbish".into(), ..add(FIRST) };
    assert_eq!(executed(&mut node, 1, vec![add(stamp), entry(forged), rubbish]), [0; 3]);
}

#[test]
fn a_full_table_is_the_same_after_a_restart_and_a_snapshot() {
    const CLIENTS: u64 = 7_000;
    let of = |client| add(Stamp { client: Client::Drawn(client), floor: Index(client), ..FIRST });
    let mut node = Node::with_groups(&[1]);
    executed(&mut node, 1, vec![of(0)]);
    assert!(executed(&mut node, 2, (1..CLIENTS).map(of).collect()).into_iter().eq(2..=CLIENTS));
    assert!((6_000..6_600).contains(&node.key_count(group(1))), "a MiB of sessions");
    let mut restarted = node.crash(Survivors::All);
    restarted.one(group(1), open(FIRST_EPOCH));
    let copy = node.copy();
    let known = [node, restarted, copy].map(|mut node| {
        executed(&mut node, CLIENTS + 1, vec![of(CLIENTS)]);
        let known = executed(&mut node, CLIENTS + 2, (0..CLIENTS).map(of).collect());
        assert_eq!(node.answer(group(1), "get n"), "7001");
        known
    });
    assert_eq!((known[0][0], known[0][1_000]), (0, 1_001));
    assert!(known[0] == known[1] && known[0] == known[2]);
}
