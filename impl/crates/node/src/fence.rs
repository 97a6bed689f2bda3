//! Handles a peer's report that this node has lost data: fences its groups as
//! [`roadstead_spec::fence`] decides, and learns the addresses of peers that it has forgotten.

use super::{control::Change, event_loop::EventLoop, open};
use roadstead_base::{env::random, settings::HostPort};
use roadstead_net::port::LinkState;
use roadstead_spec::{
    GroupId, NodeId,
    fence::{Fence, Witnesses},
    wire::{Starts, body::Address, negotiation::Loss},
};
use roadstead_store::Protocol;
use std::collections::BTreeSet;

/// Most peers that are taken because they have found this node.
const FOUND_MAX: usize = 256;

/// What this run of the node has been told.
#[derive(Debug, Default)]
pub(super) struct Told {
    witnesses: Witnesses,
    has_advised: bool,
    /// Peers whose address only they have given. They give it again after a restart.
    found: BTreeSet<NodeId>,
}

impl EventLoop {
    /// A node says that this data folder is not the one that it knows; it was shown start `told`.
    pub(super) fn outdated(&mut self, peer: NodeId, loss: Loss, told: u64, is_refusal: bool) {
        let boot = self.parts.registry.boots().boot;
        if let Loss::OtherFolder { remembered: Some(id) } = loss
            && !std::mem::replace(&mut self.told.has_advised, true)
        {
            tracing::error!(
                %peer,
                "the peer remembers another data folder of this node; bring that back, or if it is \
                 lost stop this node, move its folder away, and start it with `--replaces {id}`"
            );
        }
        let fence = if is_refusal {
            let pbft = self.parts.registry.pbft_groups(peer);
            self.told.witnesses.refused(peer, loss, (told, boot), pbft)
        } else {
            self.told.witnesses.accused()
        };
        let Some(fence) = fence else { return };
        let what = match (fence, loss) {
            (Fence::Twin, _) => {
                "another process runs with a copy of this node's data folder; stop one of the two"
            }
            (_, Loss::OlderCopy { .. }) => {
                "this data folder is an older copy of the one that the peer knows: votes and \
                 acknowledged entries may be missing"
            }
            (_, Loss::OtherFolder { .. }) => "this data folder is not the one that the peer knows",
        };
        tracing::error!(
            %peer, boot,
            "{what}; each raft group takes part again when it has recovered from its other members"
        );
        self.fence(peer, fence);
    }

    /// A group lacks entries that it has acknowledged, though peers know this folder's starts.
    pub(super) fn lost(&mut self, group: GroupId, leader: NodeId) {
        tracing::error!(
            %group, %leader,
            "this data folder is an older copy, made while the node ran: it lacks entries that it \
             has acknowledged; each raft group takes part again when it has recovered from its \
             other members"
        );
        if let Some(fence) = self.told.witnesses.accused() {
            self.fence(leader, fence);
        }
    }

    /// A PBFT group has other members, whose word counts from now on.
    pub(super) fn signers_changed(&mut self, group: GroupId, members: Vec<NodeId>) {
        let registry = &mut self.parts.registry;
        registry.set_signers(group, members);
        if let Some(fence) = self.told.witnesses.recount(|peer| registry.pbft_groups(peer)) {
            self.fence(self.parts.options.node, fence);
        }
    }

    /// Groups stop at once. Peers are shown a later start when that is durable.
    fn fence(&mut self, peer: NodeId, fence: Fence) {
        let seats = self.parts.registry.plan_forgotten_seats();
        self.submit_changes(seats);
        self.census.restart();
        let registry = &mut self.parts.registry;
        let (change, then) = match fence {
            Fence::All { met } => (registry.plan_forgot(met, random::seed()), Some(Change::Forgot)),
            Fence::Raft { show } => {
                (registry.plan_fence(), show.map(|boot| Change::Fenced { peer, boot }))
            }
            Fence::Twin => (registry.plan_fence(), None),
        };
        let ticket = self.submit_change(change);
        self.waiting.changes.extend(then.map(|then| (ticket, then)));
        let is_fenced = |protocol| protocol == Protocol::Raft || matches!(fence, Fence::All { .. });
        self.parts.shard.fence(self.now(), is_fenced);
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
        let starts = Starts::default().begin(self.parts.registry.boots().starts.back(0));
        self.parts.port.begin_again_with(peer, boot, starts);
    }

    /// A node that remembers this one has dialled it. A folder that has lost data may have lost that
    /// node's address with it.
    pub(super) fn found(&mut self, peer: NodeId, address: Address, is_proven: bool) {
        let registry = &self.parts.registry;
        let Some(host_port) = address.host_port.clone() else { return };
        if !registry.boots().may_have_held(Protocol::Raft)
            || host_port.parse::<HostPort>().is_err()
            || self.parts.options.peers.get(&peer) == Some(&host_port)
        {
            return;
        }
        let is_unknown = !self.parts.options.peers.contains_key(&peer)
            && !registry.addresses().contains_key(&peer);
        if !is_proven && !self.believes_plain_text() {
            if is_unknown && self.told.found.len() < FOUND_MAX && self.told.found.insert(peer) {
                tracing::warn!(
                    %peer,
                    "a node that is no peer remembers this one; if it is one of yours, run \
                     `roadstead node address {peer} {host_port}` here"
                );
            }
        } else if address.version > 0 {
            self.learn_addresses(vec![(peer, address)]);
        } else if !registry.addresses().contains_key(&peer)
            && (self.told.found.contains(&peer)
                || (is_unknown && self.told.found.len() < FOUND_MAX))
        {
            tracing::info!(%peer, address = %host_port, "a peer has found this node");
            self.told.found.insert(peer);
            let parts = &mut self.parts;
            parts.shard.set_address(peer, Some(host_port.clone()));
            parts.port.add_peer(open::peer_options(&parts.registry, peer, &host_port));
            parts.options.peers.insert(peer, host_port);
        }
    }

    /// Without a certificate anybody can pose as a peer. That opens nothing new to a node that has
    /// peers already, or no data. Members of a PBFT group do not trust each other so far.
    fn believes_plain_text(&self) -> bool {
        let (registry, options) = (&self.parts.registry, &self.parts.options);
        let has_peers = !options.peers.is_empty() || registry.stores().next().is_some();
        registry.groups().all(|it| it.protocol == Protocol::Raft)
            && (has_peers
                || (self.unclaimed.is_empty()
                    && self.parts.shard.statuses().iter().all(|group| group.last == 0)))
    }

    /// Whether whoever says that a Raft group is new can know it. A folder that has lost data may
    /// have had the group, which may have moved to any node; so all of them must be there to be
    /// asked, and a node without peers may have forgotten them.
    pub(super) fn can_know_that_a_group_is_new(&self) -> bool {
        let peers = self.port_status().peers;
        let is_there = |state| matches!(state, LinkState::Connected { .. });
        !peers.is_empty() && peers.iter().all(|peer| is_there(peer.state))
    }
}
