//! Membership changes on this node: it joins and leaves groups, and recovers them after the loss
//! of a quorum.

use super::GroupHandler;
use crate::{
    clock::millis, command::Added, options::GroupError, peers::use_store, plan, waiting::Change,
};
use roadstead_api::types::{Approval, Approvals};
use roadstead_applier::GroupKey;
use roadstead_env::random;
use roadstead_shard::{Joining, NotApproved, NotPassedOn};
use roadstead_spec::{
    GroupId, Incarnation,
    raft::HardState,
    wire::body::{Founding, Invitation},
};
use roadstead_store::{GroupRecord, NewGroup, Protocol};
use tokio::sync::oneshot;

impl GroupHandler<'_> {
    /// See [`crate::Handle::set_priority`].
    pub(crate) fn set_priority(
        &mut self,
        group: Option<GroupId>,
        priority: u8,
    ) -> Result<(), GroupError> {
        if let Some(group) = group {
            let record = self.registry.group(group).ok_or(GroupError::NoSuchGroup(group))?;
            if record.protocol != Protocol::Raft {
                return Err(GroupError::NotPassedOn { group, why: NotPassedOn::TakeTurns });
            }
        }
        tracing::info!(group = group.map(GroupId::get), priority, "leader priority changed");
        self.shard.set_priority(group, priority);
        Ok(())
    }

    /// A leader says that this node is a member. It says so again until the group is here.
    pub(crate) fn invited(
        &mut self,
        group: GroupId,
        incarnation: Incarnation,
        invitation: Invitation,
    ) {
        if invitation.is_for_founder() && !self.may_have_lost(group, incarnation, &invitation) {
            return;
        }
        if let Some(here) = self.registry.group(group) {
            if here.incarnation != incarnation && self.shard.reports().is_superseded(group) {
                self.remove(group, oneshot::channel().0);
            } else {
                warn_if_in_the_way(here, incarnation, invitation.generation);
            }
        } else if let Err(error) = self.join(group, incarnation, invitation) {
            roadstead_base::group_warn!(%group, %error, "this node was added to a group, but cannot join it yet");
        }
    }

    /// Whether this founder may lack a group because it lost data. A program that brings its own
    /// state machine adds the group itself.
    fn may_have_lost(&self, group: GroupId, incarnation: Incarnation, it: &Invitation) -> bool {
        let registry = &self.registry;
        registry.boots().may_have_held(Protocol::Raft)
            && !registry.has_census()
            && registry.group(group).is_none()
            && !registry.is_removed(group, incarnation)
            && self.options.services.has(group, &it.service)
    }

    fn join(
        &mut self,
        group: GroupId,
        incarnation: Incarnation,
        invitation: Invitation,
    ) -> Result<(), GroupError> {
        let Invitation { generation, founders: members, service, genesis, floor, mut stores } =
            invitation;
        stores.retain(|(node, _)| *node != self.options.node);
        self.check_room(group, &service)?;
        let protocol = Protocol::Raft;
        let new = NewGroup { group, generation, incarnation, service, protocol, members, genesis };
        let planned = self.registry.plan_join(new, floor, &stores);
        let (record, hard, changes) =
            planned.map_err(|reason| GroupError::Registry { group, reason })?;
        roadstead_base::group_info!(%group, "joining the group");
        self.waiting.opening.insert(group);
        stores.iter().for_each(|(node, _)| use_store(self.registry, self.port, self.shard, *node));
        // Changes of the registry are small, so they keep their order: the group is the last.
        let mut ticket = 0;
        for change in changes {
            ticket = self.workers.submit_change(change);
        }
        self.waiting.changes.insert(ticket, Change::Open(Box::new(plan::empty(record, hard))));
        Ok(())
    }

    /// A quorum of a PBFT group says that this node is a member, or is to become one.
    pub(crate) fn join_epoch(&mut self, joining: Joining) {
        let &Founding { group, generation, incarnation, ref service, .. } = joining.founding();
        if let Some(here) = self.registry.group(group) {
            return warn_if_in_the_way(here, incarnation, generation);
        }
        let planned = self.check_room(group, service).and_then(|()| {
            joining.plan(self.registry).map_err(|reason| GroupError::Registry { group, reason })
        });
        match planned {
            Ok((change, opened)) => {
                roadstead_base::group_info!(%group, "joining the group");
                self.waiting.opening.insert(group);
                let ticket = self.workers.submit_change(change);
                self.waiting.changes.insert(ticket, Change::Open(Box::new(opened)));
            }
            Err(error) => {
                roadstead_base::group_warn!(%group, %error, "this node was added to a group, but cannot join it yet")
            }
        }
    }

    /// See [`crate::Handle::approve_members`].
    pub(crate) fn approvals(
        &mut self,
        group: GroupId,
        asked: Option<&Approval>,
    ) -> Result<Approvals, NotApproved> {
        let now = millis(self.started);
        asked.map_or(Ok(()), |asked| self.shard.approve(now, group, asked))?;
        self.shard.reports().approvals(group, self.registry.boots().has_lost_data())
    }

    fn check_room(&self, group: GroupId, service: &str) -> Result<(), GroupError> {
        self.check_service(group, service)?;
        let limit = self.options.limits.max_groups;
        (self.registry.groups().len() < limit)
            .then_some(())
            .ok_or(GroupError::TooMany { group, limit })
    }

    /// The shard has closed a group of which this node is no member any more.
    pub(crate) fn left(&mut self, group: GroupId, hard: HardState) {
        if let Ok((record, change)) = self.registry.plan_leave(group, hard) {
            self.waiting.snapshot_over(group, &Err(GroupError::NoSuchGroup(group)));
            let key = GroupKey { local: record.local, incarnation: record.incarnation };
            let ticket = self.workers.submit_change(change);
            self.waiting
                .changes
                .insert(ticket, Change::Remove { key, reply: oneshot::channel().0 });
        }
    }

    /// Begins a new incarnation of a group, with all that this member holds and nobody else.
    pub(crate) fn recover(&mut self, group: GroupId, reply: Added) {
        match self.begin_alone(group) {
            Ok(incarnation) => drop(self.waiting.added.insert(group, (incarnation, reply))),
            Err(error) => drop(reply.send(Err(error))),
        }
    }

    /// The new incarnation is written first. After a crash between the two writes the group still
    /// has no quorum, and is recovered again.
    fn begin_alone(&mut self, group: GroupId) -> Result<Incarnation, GroupError> {
        let command = self.registry.group(group).and_then(after_lost_writes);
        let alone = self.shard.reports().alone(group, command);
        let (write, mut opened) = alone.map_err(|why| GroupError::NotChanged { group, why })?;
        self.check_service(group, &opened.record.service)?;
        let (now, incarnation) = (millis(self.started), Incarnation(random::seed()));
        let planned = self.registry.plan_incarnation(group, incarnation);
        self.workers
            .submit_change(planned.map_err(|reason| GroupError::Registry { group, reason })?);
        tracing::warn!(%group, "forcing recovery of the group with this node as its only member");
        self.shard.remove(now, group);
        self.shard.supersede(group, opened.record.incarnation);
        self.callers.unfollow(group);
        self.waiting.opening.insert(group);
        opened.record.incarnation = incarnation;
        let ticket = self.workers.submit(opened.record.local, incarnation, write);
        self.waiting.changes.insert(ticket, Change::Open(Box::new(opened)));
        Ok(incarnation)
    }

    pub(crate) fn check_service(&self, group: GroupId, service: &str) -> Result<(), GroupError> {
        let services = &self.options.services;

        services.has(group, service).then_some(()).ok_or_else(|| services.unknown(group, service))
    }
}

/// The command that tells a group's state machine of a forced recovery, if it needs one.
pub(crate) fn after_lost_writes(record: &GroupRecord) -> Option<bytes::Bytes> {
    roadstead_backup::has_keys(&record.service).then(roadstead_kv::restore::skip_lost_revisions)
}

/// Whoever invites to an older generation has missed its removal, and the group here is the good one.
fn warn_if_in_the_way(here: &GroupRecord, invited: Incarnation, generation: u64) {
    if here.incarnation != invited && here.generation <= generation {
        roadstead_base::group_warn!(
            group = %here.group,
            "cannot join the group, because this node has another group with this id; if \
             `roadstead status` shows that the local one is obsolete, delete it with `roadstead \
             group remove ID --only-on NODE` or `Launcher::remove_group`"
        );
    }
}
