//! What an operator asks of a member, and sees: its approval, and who waits for whom.

use super::{super::Replica, reconfiguration::Reconfiguration};
use crate::{condition::rekey_advice, context::Context};
use roadstead_api::types::{Approval, Approvals, Configuration, PendingChange};
use roadstead_base::{
    epochs::Epoch,
    keys::{NotPublicKey, PublicKey},
};
use roadstead_spec::{
    NodeId,
    pbft::epoch::{BadRoster, CHANGES_MAX, Roster, Seat, Stage},
    wire::body::Epochs,
};
use std::collections::{BTreeMap, BTreeSet};

/// Why a member of a PBFT group does not approve a change.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum NotApproved {
    /// The group does not run on this node.
    #[error("the group is not running on this node; send the request to one of its members")]
    NotHere,
    /// The group uses Raft.
    #[error(
        "approvals and member keys apply only to pbft groups; for a raft group, send the \
         membership change to any member"
    )]
    Raft,
    /// This node is a learner.
    #[error(
        "this node has no vote in the group, so its approval would not count; approve the change \
         on the other members"
    )]
    NoSeat,
    /// The request is based on an outdated membership. Holds the index of the current one.
    #[error("the members were changed in entry {0}; review the current members, and retry")]
    Outdated(u64),
    /// This node has approved another change.
    #[error(
        "this node has already approved another change of membership ({0}); wait for it to finish, \
         or run `roadstead group members GROUP cancel` (library: approve the current members)"
    )]
    AnotherChange(String),
    /// A change can no longer be cancelled.
    #[error("a membership change is being committed ({0}); wait for it to finish")]
    Released(String),
    /// The requested membership is invalid.
    #[error(transparent)]
    Members(#[from] BadRoster),
    /// The node's address is unknown.
    #[error(
        "node {0} has no address; set it with `roadstead node address {0} HOST:PORT` \
         (library: `Handle::set_address`)"
    )]
    NoAddress(NodeId),
    /// The node's public key is unknown.
    #[error(
        "the public key of node {0} is not known; start that node with a `key`, or pass \
         `--member-key {0}=ed25519:…` (library: `Approval::keys`)"
    )]
    NoKey(NodeId),
    /// A key is malformed.
    #[error("invalid key for node {0}: {1}")]
    BadKey(NodeId, NotPublicKey),
    /// A key was given for a node that is not in the new membership.
    #[error(
        "a public key was given for node {0}, which is not in the new membership; omit \
         `--member-key {0}=…` (library: `Approval::keys`)"
    )]
    StrayKey(NodeId),
    /// The group has reached its lifetime limit of membership changes.
    #[error(
        "the group has reached the limit of {CHANGES_MAX} membership changes; restore a backup \
         into a new group"
    )]
    Exhausted,
    /// Persisting the approval timed out.
    #[error("the approval has not been written to this node's disk yet; check the disk, and retry")]
    NotStored,
}

pub(super) fn list(nodes: impl IntoIterator<Item = NodeId>) -> String {
    Vec::from_iter(nodes.into_iter().map(|node| node.to_string())).join(", ")
}

fn key_text(seat: &Seat) -> String {
    format!("ed25519:{}", hex::encode(seat.key))
}

fn keys(roster: &Roster) -> BTreeMap<u32, String> {
    roster.seats().iter().map(|seat| (seat.node.0, key_text(seat))).collect()
}

fn nodes(roster: &Roster, these: impl Fn(&Seat) -> bool) -> Vec<NodeId> {
    roster.seats().iter().filter(|it| these(it)).map(|it| it.node).collect()
}

impl Replica {
    /// All epochs, for a client.
    pub(crate) const fn epochs(&self) -> &Epochs {
        &self.membership.epochs
    }

    /// This node's operator wants these members.
    pub(crate) fn approve(
        &mut self,
        ctx: &mut Context,
        asked: &Approval,
    ) -> Result<(), NotApproved> {
        let epoch = self.core.epoch();
        if asked.on != epoch.base.index.0 {
            return Err(NotApproved::Outdated(epoch.base.index.0));
        } else if !self.core.has_seat() {
            return Err(NotApproved::NoSeat);
        }
        let next = self.reconfiguration().roster(asked)?;
        if let Some(change) = self.reconfiguration().change().filter(|it| it.ballot.next != next) {
            return Err(NotApproved::Released(
                self.reconfiguration().pending(&change.ballot.next).text,
            ));
        }
        let next = Some(next).filter(|next| *next != epoch.members);
        if let Some(next) = &next {
            self.reconfiguration().check(ctx, next)?;
        }
        self.membership.approved = next;
        self.save_membership(&mut ctx.out, &mut ctx.records);
        Ok(())
    }
}

impl<'a> Reconfiguration<'a> {
    fn roster(self, asked: &Approval) -> Result<Roster, NotApproved> {
        if let Some(node) = asked.keys.keys().find(|node| !asked.voters.contains(node)) {
            return Err(NotApproved::StrayKey(NodeId(*node)));
        }
        let seat = |node: NodeId| {
            let named = asked.keys.get(&node.0).map(|text| text.trim().parse::<PublicKey>());
            let named = named.transpose().map_err(|why| NotApproved::BadKey(node, why))?;
            let present = self.core.epoch().members.seat(node).map(|it| &it.key);
            let listed = self.core.signer.keys().nodes.get(&node).map(PublicKey::as_bytes);
            let key = named.as_ref().map(PublicKey::as_bytes).or(present).or(listed);
            key.map(|&key| Seat { node, key }).ok_or(NotApproved::NoKey(node))
        };
        let seats: Result<Vec<_>, _> = asked.voters.iter().copied().map(NodeId).map(seat).collect();
        Ok(seats?.try_into()?)
    }

    fn check(self, ctx: &Context, next: &Roster) -> Result<(), NotApproved> {
        let epoch = self.core.epoch();
        // A newcomer's key may be corrected.
        let shape = |it: &Roster| (it.nodes(), nodes(it, |seat| epoch.members.has(seat)));
        if let Some(other) = self.membership.approved.as_ref().filter(|it| shape(it) != shape(next))
        {
            return Err(NotApproved::AnotherChange(self.pending(other).text));
        } else if epoch.number >= CHANGES_MAX {
            return Err(NotApproved::Exhausted);
        }
        Epoch::all(&self.membership.epochs).try_for_each(|it| next.check_keys(&it.members))?;
        for node in next.nodes().into_iter().filter(|node| *node != self.core.state.id) {
            if !ctx.options.addresses.contains_key(&node) && !ctx.net.links.contains(&node) {
                return Err(NotApproved::NoAddress(node));
            }
        }
        Ok(())
    }

    /// All changes that somebody wants.
    fn wanted(self) -> BTreeSet<&'a Roster> {
        let approved = self.handover.ballots.approved(&self.core.epoch().members);
        approved.chain(self.next()).chain(&self.membership.approved).collect()
    }

    fn pending(self, next: &Roster) -> PendingChange {
        let (members, ballots) = (&self.core.epoch().members, &self.handover.ballots);
        let (approves, is_ready) =
            (ballots.says(Stage::Approve, next), ballots.says(Stage::Ready, next));
        let released = self.change().is_some_and(|it| it.ballot.next == *next);
        let approved_by = nodes(members, &approves);
        let missing =
            if released { 0 } else { self.core.quorum().saturating_sub(approved_by.len()) };
        let has_new_key = |it: &Seat| members.seat(it.node) != next.seat(it.node);
        let is_rekeyed = |it: &Seat| has_new_key(it) && next.seat(it.node).is_some();
        let does = [
            ("add", nodes(next, |it| members.seat(it.node).is_none())),
            ("remove", nodes(members, |it| next.seat(it.node).is_none())),
            ("new key for", nodes(members, is_rekeyed)),
        ];
        let does = does.into_iter().filter(|it| !it.1.is_empty());
        let does = Vec::from_iter(does.map(|(verb, nodes)| format!("{verb} {}", list(nodes))));
        let late = nodes(next, |it| !is_ready(it));
        let waits = if let Some(change) = self.log.change.as_ref().filter(|_| released) {
            let has_ended = ballots.says(Stage::End(change.at), next);
            let silent =
                [members, next].into_iter().flat_map(|it| nodes(it, |seat| !has_ended(seat)));
            format!(
                "is in the log, but node {} has not yet confirmed committing it",
                list(BTreeSet::from_iter(silent))
            )
        } else if missing > 0 {
            match nodes(members, |it| !approves(it) && !is_rekeyed(it)) {
                all if all.len() == missing => {
                    format!("waits for the approval of node {}", list(all))
                }
                some => format!("waits for the approval of {missing} of the nodes {}", list(some)),
            }
        } else if released || late.is_empty() {
            "is being committed".to_owned()
        } else {
            format!("waits for node {} to catch up", list(late))
        };
        let ids = |nodes: Vec<NodeId>| nodes.into_iter().map(|it| it.0).collect();
        let mut it = PendingChange::default();
        (it.code, it.members) = (self.core.epoch().code(next), keys(next));
        (it.approved_by, it.ready) = (ids(approved_by), ids(nodes(next, &is_ready)));
        (it.missing, it.released) = (missing, released);
        it.text = format!("{}: {waits}", does.join(" and "));
        it
    }

    pub(crate) fn approvals(self) -> Approvals {
        let (epoch, mut it) = (self.core.epoch(), Approvals::default());
        (it.node, it.key) = (self.core.state.id.0, key_text(&self.core.signer.seat()));
        (it.epoch, it.index, it.members) = (epoch.number, epoch.base.index.0, keys(&epoch.members));
        it.stored = self.log.are_members_saved();
        it.changes = self.wanted().into_iter().map(|next| self.pending(next)).collect();
        it
    }

    /// One member's approval, which may be a liar's, is shown but is no change under way.
    pub(in crate::pbft) fn configuration(self) -> Configuration {
        let (epoch, next) = (self.core.epoch(), self.next().or(self.membership.approved.as_ref()));
        let mut text = vec![list(epoch.members.nodes())];
        text.extend(self.wanted().into_iter().map(|next| self.pending(next).text));
        Configuration {
            index: epoch.base.index.0,
            voters: next.unwrap_or(&epoch.members).seats().iter().map(|it| it.node.0).collect(),
            learners: Vec::new(),
            changing: next.is_some(),
            text: text.join("; "),
        }
    }

    /// Why this node is a learner, and what to do.
    pub(in crate::pbft) fn without_seat(self) -> Option<String> {
        let own = Some(self.core.signer.seat()).filter(|_| !self.core.has_seat())?;
        Some(match self.next().and_then(|next| next.seat(own.node)) {
            Some(next) if *next == own => {
                "this node is receiving the group's data, and becomes a voter once it has caught \
                 up"
                .to_owned()
            }
            _ if self.core.is_member() => rekey_advice(own.node),
            Some(_) => {
                "the members approved a different key for this node; rerun the command that adds \
                 the node"
                    .to_owned()
            }
            None => {
                "this node is not a member of the group; `roadstead group members GROUP` shows \
                 whether it is joining"
                    .to_owned()
            }
        })
    }
}
