use super::*;
use crate::sim::places::Placed;
use roadstead_spec::{Index, Term};
use roadstead_store::{Append, Entry, EntryKind, Write};

fn group() -> Group {
    let disks = Disks::new(&[1, 2, 3].map(NodeId));
    Group { disks, exposures: Vec::new(), responses: Vec::new() }
}

/// These nodes sync an entry in place of whatever they have there, and a client is told.
fn commit(group: &mut Group, nodes: &[u32], index: u64, term: u64) -> Result<(), String> {
    let at = EntryId { term: Term(term), index: Index(index) };
    let entries = vec![Entry { term: at.term, kind: EntryKind::Command, payload: "".into() }];
    let append = Some(Append { first: at.index, entries });
    let write = Write::Persist { hard: None, truncate_from: Some(at.index), append };
    for node in nodes.iter().copied().map(NodeId) {
        let mut replica = group.disks.of(node);
        group.disks.write(&mut replica, &write);
        group.disks.sync(node, replica);
    }
    let (call, put, found) = (2 * group.responses.len() as u64, None, None);
    let placed =
        Placed { key: 0, call, answer: call + 1, at, is_write: true, revision: 0, put, found };
    let served =
        Served { node: NodeId(1), group: GroupId::DEFAULT, placed, floor: None, is_unaware: false };
    group.respond(served, &mut Tally::default())
}

#[test]
fn a_response_needs_the_disks_of_a_quorum() {
    assert!(commit(&mut group(), &[1], 1, 1).unwrap_err().starts_with("I-R6"));
}

#[test]
fn only_writes_that_an_exposed_disk_lacks_may_vanish() {
    for is_exposed in [false, true] {
        let mut group = group();
        commit(&mut group, &[1, 2], 1, 1).unwrap();
        let kept = group.disks.of(NodeId(1)).log;
        commit(&mut group, &[1, 2], 2, 1).unwrap();
        group.exposures.extend(is_exposed.then_some(Exposure { kept, responses: 2, healed: None }));
        commit(&mut group, &[1, 2, 3], 1, 2).unwrap();
        let casualties = group.casualties(false, &mut Tally::default());
        let excuses = Vec::from_iter(casualties.into_iter().map(|(_, excuse)| excuse));
        assert_eq!(excuses, [None, is_exposed.then_some(Excuse::Unwitnessed)]);
    }
}

#[test]
fn an_exposure_excuses_nothing_that_follows_the_repair() {
    let mut group = group();
    group.exposures.push(Exposure { kept: Log::default(), responses: 0, healed: None });
    commit(&mut group, &[1, 2], 1, 1).unwrap();
    assert!(!group.heal(3));
    commit(&mut group, &[1, 2, 3], 1, 2).unwrap();
    assert!(group.heal(3) && !group.is_exposed());
    commit(&mut group, &[1, 2], 2, 2).unwrap();
    commit(&mut group, &[1, 2, 3], 2, 3).unwrap();
    let casualties = group.casualties(false, &mut Tally::default());
    let excuses = Vec::from_iter(casualties.into_iter().map(|(_, excuse)| excuse));
    assert_eq!(excuses, [Some(Excuse::Unwitnessed), None]);
}

#[test]
fn a_group_may_wait_only_if_its_disks_can_elect_nobody() {
    for (voters, lost, down, may_wait) in
        [(3, 1, 0, false), (3, 1, 1, true), (3, 2, 0, true), (5, 1, 1, false), (2, 1, 0, false)]
    {
        let nodes = Vec::from_iter((1..=voters).map(NodeId));
        let mut group = Group { disks: Disks::new(&nodes), ..group() };
        commit(&mut group, &Vec::from_iter(1..=voters), 1, 1).unwrap();
        nodes.iter().rev().take(lost).for_each(|node| group.disks.lose(*node));
        let found = group.disks.need_operator(&nodes[down..], nodes.len());
        assert_eq!(found, may_wait, "{voters} voters, {lost} lost, {down} down");
    }
}
