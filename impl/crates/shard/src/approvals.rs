//! The shard's part in changing the members of PBFT groups: it finds the group for an operator, a
//! client or an invitation.

use crate::{
    Shard,
    io::{Joining, Lifecycle},
    pbft::{
        Replica,
        epochs::{NotApproved, own_key},
    },
    slot::{Phase, Running},
    timers::Millis,
};
use roadstead_base::{
    api_types::{Approval, Approvals},
    response::Response,
};
use roadstead_spec::{
    GroupId, Incarnation, Index, Term,
    wire::body::{EpochInvitation, EpochsAnswer},
};
use roadstead_store::Protocol;

impl Shard {
    /// A PBFT group that runs here, also if this node was removed from it.
    pub(super) fn pbft(&self, group: GroupId) -> Option<&Replica> {
        match &self.slot_at(*self.registry.mailbox(group)?)?.phase {
            Phase::Running(Running::Pbft(replica)) => Some(replica),
            _ => None,
        }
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
        let local = self.slot(group).ok_or(NotApproved::NotHere)?.key.local;
        let mut result = Err(NotApproved::NotHere);
        self.with_running(local, |running, ctx| {
            result = match running {
                Running::Pbft(replica) => replica.approve(ctx, asked),
                Running::Raft(_) => Err(NotApproved::Raft),
            };
        });
        result
    }

    /// The members of a PBFT group. Without the group, the key with which this node would join it:
    /// that depends on whether its folder `has_lost_data`.
    ///
    /// # Errors
    /// When the node has no key, or has a group with this id that is Raft's or does not run.
    pub fn approvals(&self, group: GroupId, has_lost_data: bool) -> Result<Approvals, NotApproved> {
        let node = self.ctx.options.node;
        match (self.pbft(group), self.slot(group)) {
            (Some(replica), _) => return Ok(replica.approvals()),
            (None, Some(it)) if it.record.protocol == Protocol::Raft => {
                return Err(NotApproved::Raft);
            }
            (None, Some(_)) => return Err(NotApproved::NotHere),
            (None, None) => {}
        }
        let keys = self.ctx.options.keys.as_ref().ok_or(NotApproved::NoKey(node))?;
        let key = own_key(keys, has_lost_data.then_some(self.ctx.salt)).public();
        let mut approvals = Approvals::default();
        (approvals.node, approvals.key) = (node.0, key.to_string());
        approvals.configured = keys.nodes.iter().map(|(it, key)| (it.0, key.to_string())).collect();
        Ok(approvals)
    }

    /// For a verifying client.
    pub(super) fn epochs(&self, group: GroupId) -> Response {
        let answer = EpochsAnswer {
            node: self.ctx.options.node,
            epochs: self.pbft(group).map(|it| it.epochs().clone()),
            addresses: self.ctx.options.addresses.clone().into_iter().collect(),
        };
        let answer = postcard::to_allocvec(&answer).unwrap_or_default().into();
        Response::Answered { applied: Index(0), term: Term(0), answer }
    }

    pub(super) fn on_invitation(
        &mut self,
        group: GroupId,
        incarnation: Incarnation,
        invitation: EpochInvitation,
    ) -> Result<(), &'static str> {
        if let Ok(&local) = self.registry.route(group, incarnation, self.ctx.now.0) {
            let mut result = Ok(());
            self.with_running(local, |running, ctx| {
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
}
