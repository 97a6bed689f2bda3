//! What the node tells its shard between turns: about its disk, its clock, its peers and itself.

use crate::{Shard, crashed::Crashed, timers::Millis};
use roadstead_spec::{
    GroupId, NodeId,
    clock::Reading,
    priority::DEFAULT,
    wire::{StoreId, body::Address},
};
use roadstead_store::{prefix::Local, space::Room};
use std::{collections::BTreeMap, num::NonZero};

impl Shard {
    /// The port is reading a large request.
    pub const fn note_upload(&mut self, now: Millis) {
        self.ctx.quotas.large.note_upload(now);
    }

    /// So many bytes of bulk data go to this peer with the next turn; the rest waits in the log.
    /// Without this call it is not bounded.
    pub fn set_bulk_room(&mut self, peer: NodeId, bytes: usize) {
        self.ctx.net.bulk_room.insert(peer, bytes);
    }

    /// From now on outputs report what groups have applied.
    pub fn tell_applied(&mut self) {
        self.ctx.reports.tells_applied = true;
    }

    /// From now on outputs hand the signatures of PBFT's messages to the caller, to be checked.
    pub fn lend_checks(&mut self) {
        self.ctx.checks.has_threads = true;
    }

    /// Copies to learners take at most so many bytes per second, over all groups. Without this call
    /// they are not bounded.
    pub fn set_copy_bandwidth(&mut self, bytes_per_second: NonZero<u64>) {
        self.ctx.quotas.bandwidth.bytes_per_second = Some(bytes_per_second);
    }

    /// Writes and committed entries are checked against this from now on.
    pub fn set_free_space(&mut self, space: Option<roadstead_store::space::FreeSpace>) {
        self.ctx.quotas.growth.disk = space;
    }

    /// The disk has so much room from now on.
    pub fn set_room(&mut self, now: Millis, room: Room) {
        self.ctx.space.set(now, room);
        self.groups.check_all_sleepers(&mut self.ctx.sleepers);
    }

    /// The disk has so many free bytes beyond its reserve.
    pub const fn set_spare_space(&mut self, bytes: u64) {
        self.ctx.quotas.retention.set_spare(bytes);
    }

    /// The disk has so many bytes in all; 0 if that is unknown.
    pub const fn set_disk_size(&mut self, bytes: u64) {
        self.log_budget.set_disk_size(bytes);
    }

    /// The states of all groups together have shrunk to so many bytes: the logs follow.
    pub fn state_shrank(&mut self, now: Millis, bytes: u64) {
        self.ctx.space.state_shrank(now, bytes);
        self.groups.check_all_sleepers(&mut self.ctx.sleepers);
        self.checkpoint.wanted = true;
    }

    /// Whether tenants' logs get the time. All their members must understand that command.
    pub const fn date_journals(&mut self, is_on: bool) {
        self.ctx.net.clocks.dates_journals = is_on;
    }

    /// Passes in the machine's clocks, before a turn. Groups that keep a time, as contract groups
    /// do, need it to accept writes.
    pub fn set_wall_clock(&mut self, now: Millis, reading: Reading) {
        self.ctx.net.clocks.set_own(self.ctx.options.node, now, reading);
    }

    /// Names the replicas that may have gone back in time, before they are opened.
    pub fn set_crashed(&mut self, replicas: impl IntoIterator<Item = Local>) {
        self.ctx.requests.crashed = Crashed::new(replicas);
    }

    /// From now on these generations accept only the messages of a restore.
    pub fn set_reserved(&mut self, groups: BTreeMap<GroupId, u64>) {
        self.arrivals.reserved = groups;
    }

    /// Peers that ask for [`roadstead_spec::wire::body::Relay::USERS`] reach this group.
    pub fn set_default_group(&mut self, group: GroupId) {
        self.arrivals.default_group = Some(group);
    }

    /// Where clients reach a node from now on.
    pub fn set_address(&mut self, node: NodeId, address: Option<String>) {
        self.ctx.options.addresses.remove(&node);
        self.ctx.options.addresses.extend(address.map(|address| (node, address)));
    }

    /// Which data folder a node has. Those who are invited to a group of it are told.
    pub fn set_store(&mut self, node: NodeId, store: StoreId) {
        self.ctx.net.stores.insert(node, store);
    }

    /// These addresses go to all peers that are connected, and to each one that connects.
    pub fn share_addresses(&mut self, addresses: Vec<(NodeId, Address)>) {
        self.announcements.share(self.ctx.now, &self.ctx.options, &mut self.ctx.net, addresses);
    }

    /// Sets this node's priority in one Raft group, or in all that have none of their own.
    pub fn set_priority(&mut self, group: Option<GroupId>, priority: u8) {
        self.ctx.leadership.priorities.own.set(group, priority);
        self.ctx.leadership.priorities.are_used |= priority != DEFAULT;
        self.groups.check_all_sleepers(&mut self.ctx.sleepers);
    }
}
