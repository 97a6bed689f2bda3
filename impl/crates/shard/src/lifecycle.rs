//! The node's calls about one group: it is opened and removed, and gets other members or another
//! leader.

use crate::{
    Shard,
    leadership::NotPassedOn,
    pbft::epochs::NotApproved,
    raft::{self, membership::NotChanged},
    slot::{OpenGroup, Phase, Running},
    timers::Millis,
};
use roadstead_api::types::Approval;
use roadstead_applier::{GroupKey, Work};
use roadstead_base::response::Rejection;
use roadstead_spec::{GroupId, Incarnation, Index, NodeId, dispatch::NotRegistered, raft::Goal};
use roadstead_store::Protocol;

impl Shard {
    /// Opens a group; what became of it is reported by [`crate::Lifecycle`].
    ///
    /// # Errors
    /// When the group is here already, or this incarnation was removed.
    pub fn open(&mut self, now: Millis, open: OpenGroup) -> Result<(), NotRegistered> {
        self.ctx.now = now;
        self.groups.open(&mut self.ctx, open)
    }

    /// Takes a group out forever: whoever waits is answered, and no message reaches it once this
    /// has returned. Its data stays until [`Shard::destroy`], which the caller asks for when the
    /// tombstone is durable.
    pub fn remove(&mut self, now: Millis, group: GroupId) {
        self.ctx.now = now;
        self.groups.remove(&mut self.ctx, group);
    }

    /// The data folder may hold less than the groups of these protocols have acknowledged: each of
    /// them takes part in nothing until it has asked its other members, or they have approved its
    /// new key.
    pub fn fence(&mut self, now: Millis, is_fenced: impl Fn(Protocol) -> bool) {
        self.ctx.now = now;
        self.ctx.salt = self.ctx.salt.wrapping_add(1);
        for slot in
            self.groups.slots.iter_mut().flatten().filter(|it| is_fenced(it.record.protocol))
        {
            slot.fence(&mut self.ctx);
        }
        // Reports their conditions.
        self.groups.for_each(&mut self.ctx, |_, _| {});
    }

    /// Deletes the data of a removed group; [`crate::Lifecycle::Destroyed`] reports when the last
    /// of it is gone.
    pub fn destroy(&mut self, key: GroupKey) {
        self.ctx.out.job(key, Work::Destroy);
    }

    /// Takes a group out that is to be opened again under other keys, in the same incarnation.
    /// Its data stays until [`Shard::destroy`].
    pub fn close(&mut self, now: Millis, group: GroupId) {
        self.ctx.now = now;
        self.groups.close(&mut self.ctx, group);
    }

    /// Keeps a replica from campaigning and from receiving its protocol's messages. Its status
    /// shows `reason`. This must come before the group is opened.
    pub fn hold_replica(&mut self, group: GroupId, reason: String) {
        self.ctx.net.held.insert(group, reason);
    }

    /// Lets a held replica take part.
    pub fn release_replica(&mut self, now: Millis, group: GroupId) {
        self.ctx.net.held.remove(&group);
        if self.groups.slot(group).is_some_and(|it| it.record.members.len() == 1) {
            self.start_first_election(now, group);
        }
    }

    /// From now on members of this incarnation are stopped when they send something.
    pub fn supersede(&mut self, group: GroupId, incarnation: Incarnation) {
        self.announcements.supersede(group, incarnation);
    }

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
        self.ctx.now = now;
        let mut result = Err(NotChanged::NotHere);
        if let Ok(&local) = self.groups.registry.route_any(group, now.0) {
            self.groups.with_running(&mut self.ctx, local, |running, ctx| {
                result = running.raft().ok_or(NotChanged::Fixed).and_then(|replica| {
                    let event = replica.membership.change(ctx, &replica.core, on, goal)?;
                    replica.step(ctx, event);
                    Ok(())
                });
            });
        }
        result
    }

    /// This node approves a change of a PBFT group's members, or withdraws its approval.
    ///
    /// # Errors
    /// When it is refused here.
    pub fn approve(
        &mut self,
        now: Millis,
        group: GroupId,
        asked: &Approval,
    ) -> Result<(), NotApproved> {
        self.ctx.now = now;
        let local = self.groups.slot(group).ok_or(NotApproved::NotHere)?.key.local;
        let mut result = Err(NotApproved::NotHere);
        self.groups.with_running(&mut self.ctx, local, |running, ctx| {
            result = match running {
                Running::Pbft(replica) => replica.approve(ctx, asked),
                Running::Raft(_) => Err(NotApproved::Raft),
            };
        });
        result
    }

    /// Has another member lead a group that this node leads. It has begun when this returns; the
    /// group's status tells who leads.
    ///
    /// # Errors
    /// When it cannot begin.
    pub fn pass_on(&mut self, now: Millis, group: GroupId, to: NodeId) -> Result<(), NotPassedOn> {
        self.ctx.now = now;
        let mut result = Err(NotPassedOn::NotLeader { leader: None });
        if let Ok(&local) = self.groups.registry.route_any(group, now.0) {
            self.groups.with_running(&mut self.ctx, local, |running, ctx| {
                result = match running {
                    Running::Raft(replica) => replica.pass_on(ctx, to),
                    Running::Pbft(replica) => replica.pass_on(ctx, to),
                };
            });
        }
        result
    }

    /// Starts the first election of a new Raft group, without waiting for a timeout.
    pub fn start_first_election(&mut self, now: Millis, group: GroupId) {
        self.ctx.now = now;
        if let Ok(&local) = self.groups.registry.route_any(group, now.0) {
            self.groups.with_raft(&mut self.ctx, local, raft::Replica::start_first_election);
        }
    }

    /// Makes the next checkpoint compact this group's log whatever its length.
    /// [`crate::Lifecycle::SnapshotTaken`] tells when that is done, unless the group fails or is
    /// removed before.
    ///
    /// # Errors
    /// When the group does not run here.
    pub fn take_snapshot(&mut self, group: GroupId) -> Result<(), Rejection> {
        let &local = self
            .groups
            .registry
            .route_any(group, self.ctx.now.0)
            .map_err(|_| Rejection::NoSuchGroup)?;
        if let Some(slot) = self.groups.slot_at(local)
            && !matches!(slot.phase, Phase::Running(_))
        {
            return Err(slot.rejection());
        }
        self.checkpoint.force(local);
        Ok(())
    }
}
