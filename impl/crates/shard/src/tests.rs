//! Shards in virtual time. `host` is one node; `group` connects hosts that have one group, and
//! `cluster` hosts that have many.

mod checks;
mod clocks;
mod cluster;
mod comparisons;
mod copies;
mod costs;
mod disk_condition;
mod disks;
mod epochs;
mod forks;
mod group;
mod handover;
mod health;
mod host;
mod lies;
mod lifecycle;
mod locate;
mod logs;
mod machine;
mod many_groups;
mod partitions;
pub(crate) mod parts;
mod pipeline;
mod priorities;
mod quiet;
mod rejoin;
mod requests;
mod reserved;
mod scheduling;
mod sent;
mod slow_links;
mod slow_node;
mod transfers;
mod views;

use crate::{Input, OpenGroup, options::ShardOptions};
use bytes::Bytes;
use roadstead_applier::StateEpoch;
use roadstead_base::{
    frame::Frame,
    settings::{Limits, Timers},
};
use roadstead_spec::{
    GroupId, Incarnation, Index, NodeId,
    trace::Linked,
    wire::{self, Version, next_frame},
};
use roadstead_store::{GroupRecord, LogSize, Protocol, Recovered, prefix::Local};
use std::collections::BTreeMap;

const NODES: [NodeId; 3] = [NodeId(1), NodeId(2), NodeId(3)];
/// Virtual time between two looks at each node.
const STEP_MS: u64 = 5;

fn options(node: NodeId) -> ShardOptions {
    ShardOptions {
        node,
        boot: 1,
        timers: Timers::default(),
        limits: Limits::default(),
        addresses: BTreeMap::new(),
        keys: None,
        traced: false,
    }
}

fn opening(group: i32) -> OpenGroup {
    let record = GroupRecord {
        local: Local(group as u32),
        group: GroupId::new(group).unwrap(),
        generation: 1,
        incarnation: Incarnation(group as u64),
        service: "kv".to_owned(),
        protocol: Protocol::Raft,
        members: NODES.to_vec(),
        genesis: String::new(),
    };
    let recovered = Recovered {
        history: Default::default(),
        hard: Default::default(),
        base: Default::default(),
        runs: Vec::new(),
        last: Index(0),
        kept: Default::default(),
        configs: Default::default(),
    };
    OpenGroup {
        record,
        recovered: Ok(recovered),
        size: LogSize::default(),
        epoch: StateEpoch(1),
        machine: Ok(Box::new(machine::Diary::default())),
    }
}

fn frames(version: Version, bytes: Vec<u8>) -> Vec<Frame> {
    let bytes = if version == Version::Extended { wire::unbatch(&bytes).unwrap() } else { bytes };
    let mut rest = Bytes::from(bytes);
    std::iter::from_fn(|| {
        let span = next_frame(version, &rest, &wire::Limits::default()).unwrap()?;
        let frame = Frame { header: span.header, body: rest.slice(span.body.clone()) };
        rest = rest.slice(span.body.end..);
        Some(frame)
    })
    .collect()
}

fn up(peer: NodeId) -> [Input; 2] {
    let linked = Linked { peer, boot: Some(0), dialled: true, version: Version::Extended };
    [Input::Linked(linked), Input::PeerUp(peer)]
}
