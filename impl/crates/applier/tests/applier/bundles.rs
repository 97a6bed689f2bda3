//! A bundle of a PBFT group is executed once, wherever else the log has it.

use crate::support::*;
use roadstead_applier::Work;
use roadstead_spec::{
    Index, NodeId,
    wire::body::{Bundle, Signature},
};
use roadstead_store::{
    entry::{Entry, EntryKind},
    memory::Survivors,
};

/// Applies a bundle of two commands that count; what they have come to.
fn counted(node: &mut Node, first: u64, (by, boot, number): (u32, u64, u64)) -> String {
    let signature = Signature([[0; 32]; 2]);
    let payload = Bundle { by: NodeId(by), boot, number, count: 2, signature }.to_payload().into();
    let header = Entry { kind: EntryKind::Bundle, payload, ..noop(1) };
    let entries = vec![header, command(1, "add n"), command(1, "add n")];
    node.one(group(1), Work::Apply { first: Index(first), entries, answers_from: None });
    node.answer(group(1), "get n")
}

#[test]
fn a_bundle_that_comes_again_or_late_is_passed_over() {
    let mut node = Node::with_groups(&[1]);
    let bundles = [(1, 1, 5), (1, 1, 5), (1, 1, 4), (2, 1, 1), (1, 2, 1), (1, 1, 6)];
    let counts: Vec<_> =
        (1..).step_by(3).zip(bundles).map(|(first, of)| counted(&mut node, first, of)).collect();
    assert_eq!(counts, ["2", "2", "2", "4", "6", "6"]);
}

#[test]
fn what_was_executed_is_known_after_a_restart() {
    let mut node = Node::with_groups(&[1]);
    counted(&mut node, 1, (1, 1, 5));
    let mut node = node.crash(Survivors::All);
    node.one(group(1), open(FIRST_EPOCH));
    assert_eq!(counted(&mut node, 4, (1, 1, 5)), "2");
}

#[test]
fn what_was_executed_travels_with_a_snapshot() {
    let mut from = Node::with_groups(&[1]);
    counted(&mut from, 1, (1, 1, 5));
    let mut to = from.copy();
    assert_eq!(counted(&mut to, 4, (1, 1, 5)), "2");
    assert_eq!(counted(&mut to, 7, (1, 1, 6)), "4");
}
