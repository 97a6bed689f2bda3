//! Gates keep clients out of a replica until the node has given it the cluster's users.
//!
//! The node prepares routed groups in advance. It prepares the others on demand, so that idle ones
//! cost nothing: their gates hold the first requests, and issue a [`GateTicket`].

use super::{Millis, Rejection, ReplyTo, Request, Shard, member::Origin};
use roadstead_base::outcome::Reason;
use roadstead_spec::GroupId;
use roadstead_store::prefix::Local;
use std::collections::{BTreeMap, BTreeSet};

/// Requests beyond these limits are rejected, and clients retry them.
const HELD_BYTES_MAX: usize = 64 << 20;
const HELD_PER_GROUP_MAX: usize = 1024;
/// What a held request counts besides its payload.
const OVERHEAD_BYTES: usize = 8 << 10;

#[derive(Default)]
pub(super) struct Gates {
    /// The routed groups, each with the generation for which it is open.
    routed: BTreeMap<GroupId, Option<u64>>,
    /// The generations of groups that were created for a restore, until it has closed them.
    reserved: BTreeMap<GroupId, u64>,
    /// The service whose other groups are prepared on demand.
    on_demand: Option<&'static str>,
    /// Counts how often those have been closed.
    epoch: u64,
    open: BTreeSet<Local>,
    /// Each entry has one outstanding ticket.
    held: BTreeMap<Local, Vec<(Origin, Request)>>,
    held_bytes: usize,
    tickets: Vec<GateTicket>,
}

/// Asks the node to prepare a replica. It must come back through [`Shard::release_gate`].
#[derive(Debug)]
pub struct GateTicket {
    /// The replica's group.
    pub group: GroupId,
    local: Local,
    epoch: u64,
}

impl Shard {
    /// From now on a group serves clients only in this generation; `None`: in none.
    pub fn set_gate(&mut self, group: GroupId, open_for: Option<u64>) {
        self.gates.routed.insert(group, open_for);
    }

    /// From now on these generations accept only the messages of a restore.
    pub fn set_reserved(&mut self, groups: BTreeMap<GroupId, u64>) {
        self.gates.reserved = groups;
    }

    /// This also stops the nodes' own requests: they would take an empty group for one whose leases
    /// have expired.
    pub(super) fn is_reserved(&self, group: GroupId, local: Local) -> bool {
        self.gates.reserved.get(&group).is_some_and(|generation| {
            self.slot_at(local).is_some_and(|it| it.record.generation == *generation)
        })
    }

    /// Closes the gates of a service's unrouted groups. `None` removes those gates.
    pub fn reset_gates(&mut self, service: Option<&'static str>) {
        self.gates.on_demand = service;
        self.gates.epoch += 1;
        self.gates.open.clear();
    }

    /// The tickets that were issued since the last call.
    pub fn take_gate_tickets(&mut self) -> Vec<GateTicket> {
        std::mem::take(&mut self.gates.tickets)
    }

    /// Admits or rejects the held requests. If the gates were reset meanwhile, the preparation may be
    /// outdated, so the requests are held again.
    pub fn release_gate(&mut self, now: Millis, ticket: GateTicket, is_prepared: bool) {
        let GateTicket { group, local, epoch } = ticket;
        self.ctx.now = now;
        let is_outdated = epoch != self.gates.epoch;
        if is_prepared && !is_outdated {
            self.gates.open.insert(local);
        }
        for (origin, request) in self.gates.held.remove(&local).unwrap_or_default() {
            self.gates.held_bytes -= request.bytes() + OVERHEAD_BYTES;
            if !is_prepared && !is_outdated {
                self.ctx.reply(group, request.reply, Reason::AwaitsUsers);
            } else if request.deadline <= now {
                self.ctx.reject(group, request.reply, Rejection::DeadlineExceeded);
            } else {
                self.request(origin, group, request);
            }
        }
    }

    /// Whether a gate stops a request. What another member sends has passed the gate there.
    pub(super) fn is_gated(
        &self,
        origin: Origin,
        group: GroupId,
        local: Local,
        reply: ReplyTo,
    ) -> bool {
        let has_passed = match origin {
            Origin::Client => matches!(reply, ReplyTo::Peer { .. }),
            Origin::Peer { is_gated, .. } => !is_gated,
            Origin::Node => true,
        };
        let Some(slot) = self.slot_at(local).filter(|_| !has_passed) else { return false };
        if let Some(open_for) = self.gates.routed.get(&group) {
            return *open_for != Some(slot.record.generation);
        }
        let is_closed = self.gates.on_demand.is_some_and(|it| it == slot.record.service)
            && self.users_group != Some(group)
            && !self.gates.open.contains(&local);
        // No request overtakes those that are held.
        is_closed || self.gates.held.contains_key(&local)
    }

    /// Holds or rejects a request that a gate has stopped.
    pub(super) fn hold(&mut self, origin: Origin, group: GroupId, local: Local, request: Request) {
        let Gates { routed, epoch, held, held_bytes, tickets, .. } = &mut self.gates;
        if !routed.contains_key(&group) {
            let queue = held.entry(local).or_insert_with(|| {
                tickets.push(GateTicket { group, local, epoch: *epoch });
                Vec::new()
            });
            let bytes = *held_bytes + request.bytes() + OVERHEAD_BYTES;
            if queue.len() < HELD_PER_GROUP_MAX && bytes <= HELD_BYTES_MAX {
                *held_bytes = bytes;
                return queue.push((origin, request));
            }
        }
        self.ctx.reply(group, request.reply, Reason::AwaitsUsers);
    }
}
