//! Handles a peer's report that this node has lost data: fences its groups as
//! [`roadstead_spec::fence`] decides.

pub(crate) mod census;

use crate::{
    clock::millis,
    options::NodeOptions,
    waiting::{Change, Waiting},
    workers::Workers,
};
use census::Census;
use roadstead_env::{random, rt::time::Instant};
use roadstead_net::port::Port;
use roadstead_shard::Shard;
use roadstead_spec::{
    GroupId, NodeId,
    fence::{Fence, Witnesses},
    wire::{Starts, StoreId, negotiation::Loss},
};
use roadstead_store::{OpenedGroup, Protocol, Registry};
use std::collections::BTreeMap;

/// What this run of the node has been told.
#[derive(Debug, Default)]
pub(super) struct Told {
    witnesses: Witnesses,
    has_advised: bool,
    /// Peers that know this node by another data directory, and its id once they have said it.
    pub(super) other_stores: BTreeMap<NodeId, Option<StoreId>>,
}

/// Fences groups after a loss of data, and concludes the census that follows.
pub(crate) struct FenceHandler<'a> {
    pub(crate) started: Instant,
    pub(crate) shard: &'a mut Shard,
    pub(crate) registry: &'a mut Registry,
    pub(crate) workers: &'a mut Workers,
    pub(crate) port: &'a Port,
    pub(crate) options: &'a NodeOptions,
    pub(crate) waiting: &'a mut Waiting,
    pub(crate) unclaimed: &'a mut BTreeMap<GroupId, OpenedGroup>,
    pub(crate) told: &'a mut Told,
    pub(crate) census: &'a mut Census,
}

impl FenceHandler<'_> {
    /// A node says that this data folder is not the one that it knows; it was shown start `told`.
    pub(super) fn outdated(&mut self, peer: NodeId, loss: Loss, told: u64, is_refusal: bool) {
        let boot = self.registry.boots().boot;
        if let Loss::OtherFolder { remembered } = loss
            && self.options.peers.contains_key(&peer)
        {
            let store = self.told.other_stores.entry(peer).or_default();
            *store = remembered.or(*store);
        }
        if let Loss::OtherFolder { remembered: Some(id) } = loss
            && !std::mem::replace(&mut self.told.has_advised, true)
        {
            tracing::error!(
                %peer,
                "this node had a different data directory when the peer last saw it; restore that \
                 directory, or if it is lost, stop this node, move the current directory away, and \
                 start with the library's `LauncherBuilder::replaces(0x{id})` or with `--replaces \
                 {id}`"
            );
        }
        let fence = if is_refusal {
            let pbft = self.registry.pbft_groups(peer);
            self.told.witnesses.refused(peer, loss, (told, boot), pbft)
        } else {
            self.told.witnesses.accused()
        };
        let Some(fence) = fence else { return };
        let what = match (fence, loss) {
            (Fence::Twin, _) => {
                "another process is running with a copy of this node's data directory; stop one \
                 of the two"
            }
            (_, Loss::OlderCopy { .. }) => {
                "this data directory is an older copy of the one that the peer last saw, or \
                 replaces a lost one: votes and acknowledged entries may be missing"
            }
            (_, Loss::OtherFolder { .. }) => {
                "this node's data directory was wiped or replaced since the peer last saw it"
            }
        };
        tracing::error!(
            %peer, boot,
            "{what}; this node's Raft replicas do not vote or serve until they have recovered \
             from the other members"
        );
        self.fence(peer, fence);
    }

    /// A group lacks entries that it has acknowledged, though peers know this folder's starts.
    pub(super) fn lost(&mut self, group: GroupId, leader: NodeId) {
        tracing::error!(
            %group, %leader,
            "this data directory is an older copy, made while the node was running, and lacks \
             acknowledged entries; this node's Raft replicas do not vote or serve until they have \
             recovered from the other members"
        );
        if let Some(fence) = self.told.witnesses.accused() {
            self.fence(leader, fence);
        }
    }

    /// A PBFT group has other members, whose word counts from now on.
    pub(super) fn signers_changed(&mut self, group: GroupId, members: Vec<NodeId>) {
        let registry = &mut self.registry;
        registry.set_signers(group, members);
        if let Some(fence) = self.told.witnesses.recount(|peer| registry.pbft_groups(peer)) {
            self.fence(self.options.node, fence);
        }
    }

    /// Groups stop at once. Peers are shown a later start when that is durable.
    fn fence(&mut self, peer: NodeId, fence: Fence) {
        let seats = self.registry.plan_forgotten_seats();
        self.workers.submit_changes(seats);
        self.census.restart();
        let registry = &mut self.registry;
        let (change, then) = match fence {
            Fence::All { met } => (registry.plan_forgot(met, random::seed()), Some(Change::Forgot)),
            Fence::Raft { show } => {
                (registry.plan_fence(), show.map(|boot| Change::Fenced { peer, boot }))
            }
            Fence::Twin => (registry.plan_fence(), None),
        };
        let ticket = self.workers.submit_change(change);
        self.waiting.changes.extend(then.map(|then| (ticket, then)));
        let is_fenced = |protocol| protocol == Protocol::Raft || matches!(fence, Fence::All { .. });
        self.shard.fence(millis(self.started), is_fenced);
        let mut unopened = Vec::from_iter(self.unclaimed.values_mut());
        for change in self.waiting.changes.values_mut() {
            match change {
                Change::Open(group) => unopened.push(group),
                Change::Add { record, is_new, .. } => *is_new &= !is_fenced(record.protocol),
                _ => {}
            }
        }
        for group in unopened.into_iter().filter(|group| is_fenced(group.record.protocol)) {
            group.log.iter_mut().for_each(|log| log.hard = log.hard.forgotten());
        }
    }

    /// The fence of Raft groups is durable: `peer` is shown start `boot`, which has this run's
    /// number.
    pub(super) fn show(&self, peer: NodeId, boot: u64) {
        let starts = Starts::default().begin(self.registry.boots().starts.back(0));
        self.port.begin_again_with(peer, boot, starts);
    }
}
