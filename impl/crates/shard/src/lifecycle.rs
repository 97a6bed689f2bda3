//! Groups join and leave this node when their members change, or when they are recovered after the
//! loss of a quorum. Peers are told of addresses, data folders and superseded incarnations.

use crate::{
    Shard,
    halt::Halt,
    io::Lifecycle,
    raft::membership::NotChanged,
    slot::{Phase, Running, Slot},
    timers::Millis,
};
use roadstead_spec::{
    GroupId, Incarnation, Index, NodeId, quiet,
    raft::Goal,
    trace::Dispatched,
    wire::{
        ExtendedHeader, StoreId,
        body::{Address, Members, Route},
    },
};
use roadstead_store::{Local, OpenedGroup, Write};

/// How often addresses and recoveries are announced to all peers.
const ANNOUNCE_EVERY_ELECTION_TIMEOUTS: u64 = 5;

impl Shard {
    /// Asks for other members; `on` is the index of the configuration that the asker has seen. A
    /// follower passes the request on. The group's status tells what became of it.
    ///
    /// # Errors
    /// When it is refused here.
    pub fn change(
        &mut self,
        now: Millis,
        group: GroupId,
        on: Index,
        goal: Goal,
    ) -> Result<(), NotChanged> {
        self.ask_raft(now, group, (NotChanged::NotHere, NotChanged::Fixed), |replica, ctx| {
            let event = replica.membership.change(ctx, &replica.core, on, goal)?;
            replica.step(ctx, event);
            Ok(())
        })
    }

    /// A group that has lost its quorum, as it would go on with this member alone: what to write to
    /// its log, and what to open it with afterwards. It applies `command` before any new one.
    /// Nothing changes yet.
    ///
    /// # Errors
    /// When it has a quorum, or writes are under way.
    pub fn alone(
        &self,
        group: GroupId,
        command: Option<bytes::Bytes>,
    ) -> Result<(Write, OpenedGroup), NotChanged> {
        let slot = self.slot(group).ok_or(NotChanged::NotHere)?;
        match &slot.phase {
            Phase::Running(Running::Raft(replica)) => {
                replica.alone(&self.ctx, &slot.record, command)
            }
            Phase::Running(Running::Pbft(_)) => Err(NotChanged::Fixed),
            _ => Err(NotChanged::NotHere),
        }
    }

    /// Takes a group out that is to be opened again under other keys, in the same incarnation.
    /// Its data stays until [`Shard::destroy`].
    pub fn close(&mut self, now: Millis, group: GroupId) {
        self.ctx.now = now;
        let Ok((incarnation, local)) = self.registry.deregister(group) else { return };
        self.ctx.records.dispatched(|| Dispatched::Leave { group, incarnation });
        if let Some(Some(slot)) = self.slots.get_mut(local.0 as usize) {
            slot.remove(&mut self.ctx);
        }
    }

    /// Keeps a replica from campaigning and from receiving its protocol's messages. Its status
    /// shows `reason`. This must come before the group is opened.
    pub fn hold_replica(&mut self, group: GroupId, reason: String) {
        self.ctx.peers.held.insert(group, reason);
    }

    /// Whether a replica is [held](Self::hold_replica).
    pub fn is_held(&self, group: GroupId) -> bool {
        self.ctx.peers.held.contains_key(&group)
    }

    /// Lets a held replica take part.
    pub fn release_replica(&mut self, now: Millis, group: GroupId) {
        self.ctx.peers.held.remove(&group);
        if self.slot(group).is_some_and(|it| it.record.members.len() == 1) {
            self.start_first_election(now, group);
        }
    }

    /// From now on members of this incarnation are stopped when they send something.
    pub fn supersede(&mut self, group: GroupId, incarnation: Incarnation) {
        self.superseded.insert((group, incarnation));
    }

    /// Whether a group has stopped here because another incarnation of it has begun.
    pub fn is_superseded(&self, group: GroupId) -> bool {
        self.slot(group).is_some_and(|it| matches!(&it.phase, Phase::Failed(Halt::Superseded)))
    }

    /// Where clients reach a node from now on.
    pub fn set_address(&mut self, node: NodeId, address: Option<String>) {
        self.ctx.options.addresses.remove(&node);
        self.ctx.options.addresses.extend(address.map(|address| (node, address)));
    }

    /// Which data folder a node has. Those who are invited to a group of it are told.
    pub fn set_store(&mut self, node: NodeId, store: StoreId) {
        self.ctx.peers.stores.insert(node, store);
    }

    /// These addresses go to all peers that are connected, and to each one that connects.
    pub fn share_addresses(&mut self, addresses: Vec<(NodeId, Address)>) {
        self.addresses = addresses;
        self.announce_to_all();
    }

    /// Is repeated: nobody acknowledges it, and a peer drops frames until it has stored who we are.
    pub(super) fn announce_to_all(&mut self) {
        let timeout = self.ctx.options.timers.election_timeout.as_millis() as u64;
        self.announcement_due = self.ctx.now.plus(ANNOUNCE_EVERY_ELECTION_TIMEOUTS * timeout);
        self.announced = self.ctx.peers.counted.len();
        self.ctx.peers.links.clone().into_iter().for_each(|peer| self.announce(peer));
    }

    /// Tells a peer the addresses that were set at run time, and which incarnations are superseded:
    /// it would not ask a survivor that it knows as a learner, or not at all. It also learns whose
    /// data folders count, so that it refuses an empty one of a member that it has never met.
    pub(super) fn announce(&mut self, to: NodeId) {
        for (group, incarnation) in self.superseded.clone() {
            self.tell_if_superseded(to, group, incarnation);
        }
        let (from, group) = (self.ctx.options.node, GroupId::DEFAULT);
        let route = Route { from, to, group, incarnation: Incarnation::default() };
        if !self.addresses.is_empty() {
            self.ctx.send_members(&route, &Members::Addresses(self.addresses.clone()));
        }
        let counts = |(node, _): &(NodeId, _)| *node != to && self.ctx.peers.counted.contains(node);
        let stores = Vec::from_iter(self.ctx.peers.stores.clone().into_iter().filter(counts));
        if !stores.is_empty() {
            self.ctx.send_members(&route, &Members::Stores(stores));
        }
    }

    /// Whether a peer is a member of a Raft group of this node, which believes it anyway.
    fn is_raft_member(&self, peer: NodeId) -> bool {
        self.slots.iter().flatten().any(|slot| match &slot.phase {
            Phase::Running(Running::Raft(it)) => it.core.config().part(peer).is_some(),
            _ => false,
        })
    }

    /// Whether this node is new, and lists the key of another: it may be about to join a PBFT group
    /// with it, and so takes nobody's word about it.
    fn may_join_with(&self, node: NodeId) -> bool {
        let is_listed =
            self.ctx.options.keys.as_ref().is_some_and(|it| it.nodes.contains_key(&node));
        is_listed && node != self.ctx.options.node && self.groups().next().is_none()
    }

    pub(super) fn members_frame(&mut self, from: NodeId, header: &ExtendedHeader, body: &[u8]) {
        let group = header.group;
        match Members::decode(header, body) {
            Err(_) => self.ctx.reports.counters.malformed += 1,
            // An honest peer may have them from a liar.
            Ok((_, Members::Addresses(_))) if !self.ctx.peers.may_lie.is_empty() => {}
            Ok((_, Members::Addresses(mut all))) => {
                all.retain(|(node, _)| !self.may_join_with(*node));
                self.ctx.out.lifecycle.push(Lifecycle::Addresses(all))
            }
            Ok((_, Members::Stores(mut stores))) => {
                stores.retain(|(node, _)| !self.may_join_with(*node));
                let has_news =
                    stores.iter().any(|(node, _)| !self.ctx.peers.stores.contains_key(node));
                if has_news
                    && (!self.ctx.peers.may_lie.contains(&from) || self.is_raft_member(from))
                {
                    self.ctx.out.lifecycle.push(Lifecycle::Stores(stores));
                }
            }
            Ok((_, Members::Reach(report))) => {
                self.ctx.peers.nodes.topology.reach.receive(from, &report)
            }
            Ok((incarnation, Members::Invite(invitation))) => {
                self.ctx.out.lifecycle.push(Lifecycle::Invited(group, incarnation, invitation));
            }
            Ok((incarnation, Members::InviteToEpoch(invitation))) => {
                if let Err(why) = self.on_invitation(group, incarnation, *invitation) {
                    roadstead_base::group_warn!(%group, peer = %from, "rejected an invitation to join the group: {why}");
                }
            }
            Ok((incarnation, message)) => {
                match self.registry.route(group, incarnation, self.ctx.now.0) {
                    Ok(&local) => self.on_members(local, from, message),
                    Err(_) if message == Members::Ask => {
                        self.tell_if_superseded(from, group, incarnation)
                    }
                    Err(_) => {}
                }
            }
        }
    }

    fn on_members(&mut self, local: Local, from: NodeId, message: Members) {
        match message {
            Members::Locate(request) => self.on_locate(local, from, request),
            Members::Located(located) => self.on_located(local, from, *located),
            message => {
                // An offer wakes the leader only if it ends its rest.
                if !matches!(message, Members::Priority(_)) {
                    self.disturb(local, quiet::Event::Activity);
                }
                self.with_raft(local, |it, ctx| it.on_members(ctx, from, message));
            }
        }
    }

    /// A peer does not have this incarnation of a group. It may have an older one.
    pub(super) fn invite(&mut self, peer: NodeId, local: Local) {
        let Some(Some(slot)) = self.slots.get_mut(local.0 as usize) else { return };
        if let Phase::Running(Running::Raft(it)) = &mut slot.phase {
            it.membership.invite(&mut self.ctx, &it.core, peer, &slot.record);
        }
        let all = (slot.record.group, Incarnation(0))..=(slot.record.group, Incarnation(u64::MAX));
        for (group, incarnation) in Vec::from_iter(self.superseded.range(all).copied()) {
            self.tell_if_superseded(peer, group, incarnation);
        }
    }

    pub(super) fn tell_if_superseded(
        &mut self,
        to: NodeId,
        group: GroupId,
        incarnation: Incarnation,
    ) {
        if self.superseded.contains(&(group, incarnation)) {
            let route = Route { from: self.ctx.options.node, to, group, incarnation };
            self.ctx.send_members(&route, &Members::Superseded);
        }
    }

    /// Closes the groups of which this node has not been a member for long enough. They are `awake`.
    pub(super) fn close_removed(&mut self, awake: &[Local]) {
        let keep = self.ctx.options.timers.removed_keep.as_millis() as u64;
        for local in awake {
            let Some(Some(slot)) = self.slots.get_mut(local.0 as usize) else { continue };
            let Some((since, hard)) = slot.running().and_then(|it| it.deletable()) else {
                continue;
            };
            if self.ctx.now.since(since) >= keep {
                let (group, incarnation) = (slot.record.group, slot.key.incarnation);
                slot.remove(&mut self.ctx);
                let _ = self.registry.deregister(group);
                self.ctx.records.dispatched(|| Dispatched::Leave { group, incarnation });
                self.ctx.out.lifecycle.push(Lifecycle::Left(group, hard));
            }
        }
    }

    /// A group that this node is a member of.
    pub(super) fn slot(&self, group: GroupId) -> Option<&Slot> {
        self.slot_at(*self.registry.mailbox(group)?).filter(|slot| !slot.is_removed())
    }
}
