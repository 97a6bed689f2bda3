//! Admission of the writes that a follower forwards to the leader, and the choice of their lane.
//!
//! All groups share the connections to a peer, so each group has its own quota. As with
//! [appends](super::inflights), many small frames are bulk data, and no group fills a queue.

use crate::{io::ReplyTo, outage::RENEWALS_ROOM, timers::Millis};
use roadstead_base::{
    flow::{Quota, Usage},
    settings::Limits,
};
use roadstead_spec::{
    GroupId, Index, NodeId,
    wire::{
        Lane, SMALL_BYTES_MAX,
        body::{Purpose, RelayKind},
    },
};
use std::collections::BTreeMap;

/// A request that waits for a peer's answer.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Forwarded {
    pub(crate) to: NodeId,
    pub(crate) lane: Lane,
    /// Size of its command.
    pub(crate) bytes: usize,
    pub(crate) reply: ReplyTo,
    pub(crate) group: GroupId,
    pub(crate) deadline: Millis,
    pub(crate) is_query: bool,
    /// Whether it is the credit of a stream, which always has some outstanding.
    pub(crate) is_credit: bool,
    /// The answer to a query must be as of this entry, or a later one (I-L6).
    pub(crate) floor: Index,
}

/// See the [module](self).
#[derive(Debug, Default)]
pub(crate) struct Forwards {
    by_number: BTreeMap<u64, Forwarded>,
    quota: Quota<(GroupId, Lane)>,
}

impl Forwards {
    /// Whether a shutdown has no response to wait for.
    pub(crate) fn is_idle(&self) -> bool {
        self.by_number.values().all(|it| it.is_credit)
    }

    /// The lane for one more write of so many bytes, or why the group is busy. `room`: what the
    /// bulk lane to the leader takes now, in bytes.
    pub(crate) fn lane_for(
        &self,
        limits: &Limits,
        group: GroupId,
        bytes: usize,
        room: usize,
        is_renewal: impl FnOnce() -> bool,
    ) -> Result<Lane, &'static str> {
        let control = self.quota.usage((group, Lane::Control));
        // A renewal that finds no other lane may take the control lane.
        let busy = |why| {
            let max = Usage { items: limits.group_writes, bytes: SMALL_BYTES_MAX } + RENEWALS_ROOM;
            let has_room = control.admits(bytes, max) && Lane::of_bytes(bytes) == Lane::Control;
            if has_room && is_renewal() { Ok(Lane::Control) } else { Err(why) }
        };
        let load = control + self.quota.usage((group, Lane::Bulk));
        let max = Usage { items: limits.group_writes, bytes: limits.group_write_bytes };
        if !load.admits(bytes, max) {
            return busy("too many of this group's writes are being forwarded to the leader");
        }
        // The last share of the queue is kept for groups that have less than one under way.
        let share = limits.group_share_of_peer_queue();
        let kept = if load.bytes < share { 0 } else { share };
        match Lane::of_bytes(control.bytes + bytes) {
            Lane::Bulk if room <= kept => busy("the connection to the leader is congested"),
            lane => Ok(lane),
        }
    }

    /// A write has left, under a number that is new.
    pub(crate) fn insert(&mut self, number: u64, write: Forwarded) {
        self.quota.charge((write.group, write.lane), write.bytes);
        self.by_number.insert(number, write);
    }

    /// Takes a write out; `None` if it has its outcome already.
    pub(crate) fn remove(&mut self, number: u64) -> Option<Forwarded> {
        let write = self.by_number.remove(&number)?;
        self.quota.release((write.group, write.lane), write.bytes);
        Some(write)
    }

    /// The numbers of such writes.
    pub(crate) fn find(&self, is_such: impl Fn(&Forwarded) -> bool) -> Vec<u64> {
        let found = self.by_number.iter().filter(|(_, write)| is_such(write));
        found.map(|(number, _)| *number).collect()
    }
}

/// How a request travels to a peer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Hop {
    pub(crate) peer: NodeId,
    pub(crate) kind: RelayKind,
    pub(crate) purpose: Option<Purpose>,
    pub(crate) is_renewal: bool,
}

impl Hop {
    /// A plain request.
    pub const fn new(peer: NodeId, kind: RelayKind) -> Self {
        Self { peer, kind, purpose: None, is_renewal: false }
    }

    /// Marks a lease renewal, which may exceed its group's quota of forwarded requests.
    #[must_use]
    pub const fn renewing(self, is_renewal: bool) -> Self {
        Self { is_renewal, ..self }
    }

    /// The same with a purpose.
    #[must_use]
    pub const fn with(self, purpose: Purpose) -> Self {
        Self { purpose: Some(purpose), ..self }
    }
}
