//! Frames about who is a member, and where: addresses, data folders and invitations.

use super::FrameHandler;
use crate::{
    io::{Joining, Lifecycle},
    locate::Locator,
    slot::{Phase, Running},
};
use roadstead_spec::{
    GroupId, Incarnation, NodeId, quiet,
    wire::{
        ExtendedHeader,
        body::{EpochInvitation, Members},
    },
};
use roadstead_store::Local;

impl FrameHandler<'_> {
    pub(super) fn members_frame(&mut self, from: NodeId, header: &ExtendedHeader, body: &[u8]) {
        let group = header.group;
        match Members::decode(header, body) {
            Err(_) => self.ctx.reports.counters.malformed += 1,
            // An honest peer may have them from a liar.
            Ok((_, Members::Addresses(_))) if !self.ctx.net.may_lie.is_empty() => {}
            Ok((_, Members::Addresses(mut all))) => {
                all.retain(|(node, _)| !self.may_join_with(*node));
                self.ctx.out.lifecycle.push(Lifecycle::Addresses(all))
            }
            Ok((_, Members::Stores(mut stores))) => {
                stores.retain(|(node, _)| !self.may_join_with(*node));
                let has_news =
                    stores.iter().any(|(node, _)| !self.ctx.net.stores.contains_key(node));
                if has_news && (!self.ctx.net.may_lie.contains(&from) || self.is_raft_member(from))
                {
                    self.ctx.out.lifecycle.push(Lifecycle::Stores(stores));
                }
            }
            Ok((_, Members::Reach(report))) => {
                self.ctx.net.nodes.topology.reach.receive(from, &report)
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
                match self.groups.registry.route(group, incarnation, self.ctx.now.0) {
                    Ok(&local) => self.on_members(local, from, message),
                    Err(_) if message == Members::Ask => self.announcements.tell_if_superseded(
                        &mut self.ctx.net,
                        from,
                        group,
                        incarnation,
                    ),
                    Err(_) => {}
                }
            }
        }
    }

    fn on_members(&mut self, local: Local, from: NodeId, message: Members) {
        match message {
            Members::Locate(request) => self.locator().on_locate(local, from, request),
            Members::Located(located) => self.locator().on_located(local, from, *located),
            message => {
                // An offer wakes the leader only if it ends its rest.
                if !matches!(message, Members::Priority(_)) {
                    self.groups.disturb(self.ctx, local, quiet::Event::Activity);
                }
                self.groups.with_raft(self.ctx, local, |it, ctx| it.on_members(ctx, from, message));
            }
        }
    }

    /// A peer does not have this incarnation of a group. It may have an older one.
    pub(super) fn invite(&mut self, peer: NodeId, local: Local) {
        let Some(slot) = self.groups.slot_mut(local) else { return };
        if let Phase::Running(Running::Raft(it)) = &mut slot.phase {
            it.membership.invite(self.ctx, &it.core, peer, &slot.record);
        }
        self.announcements.tell_all_superseded(&mut self.ctx.net, peer, slot.record.group);
    }

    /// Whether a peer is a member of a Raft group of this node, which believes it anyway.
    fn is_raft_member(&self, peer: NodeId) -> bool {
        self.groups.iter().any(|slot| match &slot.phase {
            Phase::Running(Running::Raft(it)) => it.core.config().part(peer).is_some(),
            _ => false,
        })
    }

    /// Whether this node is new, and lists the key of another: it may be about to join a PBFT group
    /// with it, and so takes nobody's word about it.
    fn may_join_with(&self, node: NodeId) -> bool {
        let is_listed =
            self.ctx.options.keys.as_ref().is_some_and(|it| it.nodes.contains_key(&node));
        is_listed && node != self.ctx.options.node && self.groups.registry.groups().next().is_none()
    }

    fn on_invitation(
        &mut self,
        group: GroupId,
        incarnation: Incarnation,
        invitation: EpochInvitation,
    ) -> Result<(), &'static str> {
        if let Ok(&local) = self.groups.registry.route(group, incarnation, self.ctx.now.0) {
            let mut result = Ok(());
            self.groups.with_running(self.ctx, local, |running, ctx| {
                if let Running::Pbft(replica) = running {
                    result = replica.on_invitation(ctx, &invitation);
                }
            });
            return result;
        }
        let keys = self.ctx.options.keys.as_ref().ok_or(
            "the node has no `key` (PBFT signing key) configured; see `roadstead keys --help` \
             (library: `NodeOptions::keys`)",
        )?;
        let route = (self.ctx.options.node, group, incarnation);
        let joining = Joining::new(keys, route, invitation, self.ctx.salt)?;
        self.ctx.out.lifecycle.push(Lifecycle::Joins(Box::new(joining)));
        Ok(())
    }

    fn locator(&mut self) -> Locator<'_> {
        let Self { ctx, groups, searches, announcements, .. } = self;
        Locator { ctx, groups, searches, addresses: announcements.addresses() }
    }
}
