//! A member learns the address of another one from the rest of the group.

use super::{
    frames,
    group::{GROUP, Group, Kind},
    opening,
    parts::{LOCAL, take_frames},
};
use crate::{Input, Lifecycle, signing::signer::Statement};
use roadstead_spec::{
    NodeId,
    wire::{
        Version,
        body::{Address, Locate, Located, Members, Route, Vote},
    },
};

const CALLER: NodeId = NodeId(1);
const SOUGHT: NodeId = NodeId(3);
const RIGHT: &str = "127.0.0.1:7403";
const WRONG: &str = "127.0.0.1:7499";

fn address(version: u64, host_port: &str) -> (NodeId, Address) {
    (SOUGHT, Address { version, host_port: Some(host_port.to_owned()) })
}

/// A group in which only the caller has no connection to the sought member.
fn searching(kind: Kind) -> Group {
    let mut group = Group::new(kind);
    group.host(CALLER).inbox.push(Input::PeerDown(SOUGHT));
    group.host(SOUGHT).inbox.push(Input::PeerDown(CALLER));
    group
}

fn set(group: &mut Group, on: u32, version: u64, host_port: &str) {
    let shard = &mut group.host(NodeId(on)).shard;
    shard.set_address(SOUGHT, Some(host_port.to_owned()));
    if version > 0 {
        shard.share_addresses(vec![address(version, host_port)]);
    }
}

fn learnt(group: &mut Group) -> Option<(NodeId, Address)> {
    group.pass(2_500);
    group.host(CALLER).lifecycle.drain(..).find_map(|event| match event {
        Lifecycle::Addresses(mut all) => all.pop(),
        _ => None,
    })
}

#[test]
fn one_pbft_member_chooses_neither_address_nor_version() {
    let mut group = searching(Kind::Pbft);
    set(&mut group, 2, 1, RIGHT);
    set(&mut group, 4, u64::MAX, WRONG);
    assert_eq!(learnt(&mut group), None);
    set(&mut group, 4, u64::MAX, RIGHT);
    assert_eq!(learnt(&mut group), Some(address(1, RIGHT)));
}

#[test]
fn an_address_counts_only_for_the_member_that_signed_it() {
    let (mut group, peer) = (searching(Kind::Pbft), NodeId(4));
    group.pass(1_500);
    for (signer, expected) in [(4, None), (2, Some(address(1, RIGHT)))] {
        for (by, signer) in [(4, 4), (2, signer)] {
            let host_port = RIGHT.to_owned();
            let mut it =
                Located { caller: CALLER, node: SOUGHT, version: 1, host_port, vote: None };
            let signature = group.hosts[&NodeId(signer)].seal.sign(&Statement::address(&it));
            it.vote = Some(Vote { by: NodeId(by), signature });
            let (incarnation, mut bytes) = (opening(1).record.incarnation, Vec::new());
            let route = Route { from: peer, to: CALLER, group: GROUP, incarnation };
            Members::Located(Box::new(it)).encode(&route, &mut bytes).unwrap();
            let frames = frames(Version::Extended, bytes);
            group.host(CALLER).inbox.push(Input::PeerFrames { peer, frames });
        }
        assert_eq!(learnt(&mut group), expected);
    }
}

#[test]
fn one_reachable_pbft_member_brings_the_signatures_for_a_moved_node() {
    let mut group = searching(Kind::Pbft);
    group.disconnect(NodeId(4));
    set(&mut group, 1, 0, WRONG);
    [2, 3].into_iter().for_each(|on| set(&mut group, on, 0, RIGHT));
    assert_eq!(learnt(&mut group), None, "their files do not override the caller's");
    [2, 3].into_iter().for_each(|on| set(&mut group, on, 1, RIGHT));
    assert_eq!(learnt(&mut group), Some(address(1, RIGHT)));
}

#[test]
fn a_raft_member_names_only_nodes_that_are_in_no_pbft_group() {
    for (signer, expected) in [(NodeId(2), Some(address(0, RIGHT))), (SOUGHT, None)] {
        let mut group = searching(Kind::Raft);
        group.host(CALLER).shard.ctx.net.may_lie.insert(signer);
        set(&mut group, 2, 7, RIGHT);
        assert_eq!(learnt(&mut group), expected);
    }
}

#[test]
fn only_a_valid_address_from_a_member_is_believed() {
    let (mut group, long) = (searching(Kind::Raft), format!("{}:7403", "a".repeat(256)));
    assert_eq!(learnt(&mut group), None);
    for (from, host_port, is_believed) in
        [(9, RIGHT, false), (2, "no port", false), (2, &long, false), (2, RIGHT, true)]
    {
        let (shard, host_port) = (&mut group.host(CALLER).shard, host_port.to_owned());
        let located = Located { caller: CALLER, node: SOUGHT, version: 1, host_port, vote: None };
        shard.locator().on_located(LOCAL, NodeId(from), located);
        assert_eq!(shard.ctx.out.lifecycle.pop().is_some(), is_believed);
    }
}

#[test]
fn a_member_reveals_only_newer_addresses_and_only_within_its_group() {
    for (kind, from, node, known, receivers) in [
        (Kind::Raft, 1, 3, Some(4), &[1][..]),
        (Kind::Raft, 1, 3, Some(5), &[]),
        (Kind::Raft, 1, 9, None, &[]),
        (Kind::Pbft, 1, 3, None, &[1, 3, 4]),
        (Kind::Pbft, 4, 3, None, &[4]),
    ] {
        let mut group = searching(kind);
        set(&mut group, 2, 5, RIGHT);
        let shard = &mut group.host(NodeId(2)).shard;
        shard.set_address(NodeId(9), Some(WRONG.to_owned()));
        take_frames(&mut shard.ctx);
        shard.locator().on_locate(
            LOCAL,
            NodeId(from),
            Locate { caller: CALLER, node: NodeId(node), known },
        );
        let mut found = Vec::from_iter(take_frames(&mut shard.ctx).iter().map(|it| it.0));
        found.sort_unstable();
        assert_eq!(found, receivers);
    }
}
