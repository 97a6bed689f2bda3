//! A Raft group's members change: requests, invitations, and members that were removed.
//!
//! ```text
//!   joiner:   no such group ──Invite──▶ empty log ──appends or a snapshot──▶ learner ──▶ voter
//!   removed:  hears no leader ──pre-vote or Ask──▶ Removed ──`removed_keep_ms`──▶ data deleted
//! ```
//!
//! None of this can harm safety: the core decides what is appended, and a member's data may be
//! deleted at any time (`docs/decisions/0031-changing-members.md`).

use super::{
    context::{Context, encoded},
    io::ReplyTo,
    replica::{Payloads, Replica},
    timers::Millis,
};
use roadstead_base::response::Rejection;
use roadstead_spec::{
    EntryId, Index, NodeId,
    raft::{Config, Event, Goal, Message, Paper, Part, Role, Roster, Rules, Unchanged},
    wire::{
        FEATURE_MEMBERS, Lane, StoreId,
        body::{FEATURE_USERS, Invitation, Members, Route},
    },
};
use roadstead_store::GroupRecord;

/// Why a group stops that was recovered without this node.
pub(super) const SUPERSEDED: &str = "the group had lost its quorum, and was recovered without this \
    member; `roadstead group members ID add NODE` replaces this copy by the group's data, and \
    `roadstead group remove ID --only-on NODE` deletes it";

/// Why the members of a group stay as they are.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum NotChanged {
    /// The core refuses.
    #[error(transparent)]
    Core(#[from] Unchanged),
    /// The protocol has no changes.
    #[error("the members of a pbft group are fixed")]
    Fixed,
    /// The group does not run on this node.
    #[error("it does not run on this node; ask another member")]
    NotHere,
    /// Nobody can commit a change.
    #[error(
        "it has no leader; start its members, or if most of its voters are lost for good, see \
         `roadstead group recover --help`"
    )]
    NoLeader,
    /// The group would stop.
    #[error(
        "too few of the remaining voters run to make a quorum; remove those that are down first"
    )]
    NoQuorum,
    /// Nobody knows where the node is.
    #[error("node {0} has no address; set it with `roadstead node address {0} HOST:PORT`")]
    NoAddress(NodeId),
    /// The node cannot read configurations, or other entries that the log may hold.
    #[error("node {0} runs a release or a header that is too old for this change; upgrade it")]
    TooOld(NodeId),
    /// There is nothing to recover.
    #[error("{}", roadstead_base::api_types::HAS_QUORUM)]
    HasQuorum,
    /// The change may still be committed.
    #[error(
        "the change is not committed yet; `roadstead group members` shows whether it has begun"
    )]
    Unknown,
}

/// A member knows that it is none any more.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Removed {
    pub(super) since: Millis,
    /// A member that stays.
    successor: Option<NodeId>,
}

impl Context {
    /// Whether a peer is known not to understand configurations.
    pub(super) fn is_too_old(&self, peer: NodeId) -> bool {
        self.legacy.speaks_legacy(peer) || self.heirs.lacks(peer, FEATURE_MEMBERS)
    }

    pub(super) fn send_members(&mut self, route: &Route, message: &Members) {
        let lane = match message {
            Members::Invite(invitation) => Lane::of_bytes(invitation.genesis.len()),
            _ => Lane::Control,
        };
        if self.links.contains(&route.to) && !self.is_too_old(route.to) {
            encoded(message.encode(route, self.out.peer(route.to, lane)));
        }
    }
}

impl Replica {
    /// The members now.
    pub(crate) fn config(&self) -> &Config {
        self.params.config(&self.state.log)
    }

    /// Whether this group and a peer talk. A removed member has no more to lose than a node that is
    /// invited, and hears whichever leader adds it again.
    pub(super) fn talks_to(&self, ctx: &Context, peer: NodeId) -> bool {
        (self.state.log.configs().is_empty() || !ctx.is_too_old(peer))
            && (self.believes(ctx, peer) || self.removed.is_some())
    }

    /// A node that this log does not name may be a member that was added later. One that may lie is
    /// not believed that, except by a member that is joining.
    fn believes(&self, ctx: &Context, peer: NodeId) -> bool {
        let is_joining = self.state.hard.held > self.state.log.last_id();
        self.config().part(peer).is_some() || is_joining || !ctx.may_lie.contains(&peer)
    }

    /// Begins a change, or asks the leader to.
    pub(super) fn change(
        &mut self,
        ctx: &mut Context,
        on: Index,
        goal: Goal,
    ) -> Result<(), NotChanged> {
        let leader = self.state.leader().ok_or(NotChanged::NoLeader)?;
        if on != self.state.log.configured_at() {
            return Err(Unchanged::Outdated(self.state.log.configured_at()).into());
        }
        self.check_goal(ctx, &goal)?;
        if self.leads() {
            let first = Paper::first_config(&self.params, &self.state, on, &goal)?;
            tracing::info!(group = %self.group, members = %first, "the members change");
            self.step(ctx, Event::Change { on, goal: Box::new(goal) }, Payloads::None);
        } else {
            self.tell(ctx, leader, &Members::Change { on, goal });
        }
        Ok(())
    }

    /// What the core cannot know: who runs, where, and which release.
    fn check_goal(&self, ctx: &Context, goal: &Goal) -> Result<(), NotChanged> {
        if self.config().is_joint() {
            return Err(Unchanged::NotNow.into());
        }
        let first = self.config().towards(goal).map_err(Unchanged::Bad)?;
        // One that has not been heard since this node's start may be removed: it may be lost.
        let stays = |id| goal.voters.contains(id) || goal.learners.contains(id);
        let is_old =
            |id| ctx.is_too_old(id) || (stays(id) && ctx.heirs.may_lack(id, FEATURE_MEMBERS));
        if let Some(old) = first.members().find(|member| is_old(*member)) {
            return Err(NotChanged::TooOld(old));
        }
        // Once all members know the commands for users of routed groups, the log may hold them.
        let lacks_users = |id: &NodeId| ctx.heirs.may_lack(*id, FEATURE_USERS);
        if !self.config().members().any(|id| lacks_users(&id))
            && let Some(old) = first.members().find(lacks_users)
        {
            return Err(NotChanged::TooOld(old));
        }
        let mut joiners = first.members().filter(|id| self.config().part(*id).is_none());
        if let Some(unknown) = joiners.find(|id| !ctx.options.addresses.contains_key(id)) {
            return Err(NotChanged::NoAddress(unknown));
        }
        // A learner is promoted only when it runs.
        let counts = |id| first.part(id) == Some(Part::Rising) || self.runs_at(ctx, id);
        if first.in_the_end().is_quorum(counts) { Ok(()) } else { Err(NotChanged::NoQuorum) }
    }

    /// Whether a member is connected, or is this one, and takes part. A follower hears its leader
    /// only, so what the others said last may be out of date.
    pub(super) fn runs_at(&self, ctx: &Context, id: NodeId) -> bool {
        if id == self.state.id {
            return !matches!(self.state.role, Role::Recovering(_));
        }
        let follows = self.state.leader().is_some() && !self.leads();
        let is_out = self.absent_at.contains(&id) || self.out_of_order.contains(&id);
        ctx.reaches(self.group, id) && (follows || !is_out)
    }

    /// After each step of a leader: those whose removal it has committed learn of it.
    pub(super) fn announce_removals(&mut self, ctx: &mut Context, commit_before: Index) {
        let at = self.state.log.configured_at();
        if commit_before >= at || self.state.commit < at {
            return;
        }
        for member in self.params.config_at(&self.state.log, at.prev()).members() {
            self.tell_if_removed(ctx, member);
        }
        let config = self.params.config(&self.state.log);
        self.absent_at.retain(|peer| config.part(*peer).is_some());
        self.out_of_order.retain(|peer| config.part(*peer).is_some());
        self.invited.retain(|peer, _| config.part(*peer).is_some());
    }

    /// After a leader's [`Event::Advance`]: it may have stepped down because it was removed.
    pub(super) fn follow_retirement(&mut self, ctx: &mut Context) {
        if !self.leads() && self.config().part(self.state.id).is_none() {
            let successor = self.config().voters().find(|id| self.runs_at(ctx, *id));
            self.become_removed(ctx, successor);
        }
    }

    /// After an election timeout. Those who campaign ask by their pre-votes.
    pub(super) fn ask_if_removed(&self, ctx: &mut Context) {
        let is_idle = matches!(self.state.role, Role::Follower { heard: false, .. });
        let others = self.config().members().chain(self.state.leader());
        others.filter(|_| is_idle).for_each(|member| self.tell(ctx, member, &Members::Ask));
    }

    /// What a message of the core says about who is a member.
    pub(super) fn follow_message(&mut self, ctx: &mut Context, from: NodeId, message: &Message) {
        match message {
            Message::PreVote { .. } | Message::Recovery { .. } => self.tell_if_removed(ctx, from),
            // It was added again. If the message is only late, the next timeout finds that out.
            Message::AppendEntries { .. }
                if self.talks_to(ctx, from) && self.believes(ctx, from) =>
            {
                self.removed = None;
            }
            _ => {}
        }
    }

    pub(super) fn on_members(&mut self, ctx: &mut Context, from: NodeId, message: Members) {
        match message {
            Members::Ask => self.tell_if_removed(ctx, from),
            _ if !self.talks_to(ctx, from) => {}
            // A sender that is behind may not know yet that this member was added.
            Members::Removed(at) if !self.leads() && at >= self.known_through() => {
                self.become_removed(ctx, Some(from));
            }
            // Whoever has asked sees in its own log what became of it.
            Members::Change { on, goal } if self.leads() => drop(self.change(ctx, on, goal)),
            Members::Superseded if !ctx.may_lie.contains(&from) => {
                self.broken = Some(SUPERSEDED.to_owned())
            }
            _ => {}
        }
    }

    /// Asks a member that lacks the group to create it, once per election timeout. Founders get the
    /// group from their operator, until the members have changed.
    pub(super) fn invite(&mut self, ctx: &mut Context, peer: NodeId, record: &GroupRecord) {
        let pause = ctx.options.timers.election_timeout.as_millis() as u64;
        let is_due = self.invited.get(&peer).is_none_or(|last| ctx.now.since(*last) >= pause);
        let floor = match &self.state.role {
            Role::Leader(leader) if self.state.commit >= leader.opened_at => self.committed(),
            // A voter has lost its disk, and without it nobody is elected.
            Role::PreCandidate { .. } => self.state.log.last_id(),
            _ => return,
        };
        let is_new = !self.state.log.configs().is_empty() && self.config().part(peer).is_some();
        if is_due && is_new {
            self.invited.insert(peer, ctx.now);
            let invitation = Invitation {
                generation: record.generation,
                founders: record.members.clone(),
                service: record.service.clone(),
                genesis: record.genesis.clone(),
                floor,
                stores: self.stores(ctx),
            };
            self.tell(ctx, peer, &Members::Invite(invitation));
        }
    }

    /// The known folders of all who may count: the newest configuration can still be cut off.
    fn stores(&self, ctx: &Context) -> Vec<(NodeId, StoreId)> {
        let members =
            Roster::of(&self.params, &self.state).map(|it| it.members).unwrap_or_default();
        let stores = ctx.stores.iter().map(|(node, store)| (*node, *store));
        stores.filter(|(node, _)| members.contains(*node)).collect()
    }

    /// What a removed member answers. Only for a short time it names another node: later that one
    /// may be gone, too, and clients would go round in a circle.
    pub(super) fn rejection_if_removed(&self, ctx: &Context, asker: ReplyTo) -> Option<Rejection> {
        let Removed { since, successor } = self.removed?;
        let is_recent =
            ctx.now.since(since) < ctx.options.timers.election_timeout.as_millis() as u64;
        Some(match asker {
            ReplyTo::Peer { .. } => Rejection::NotLeader { leader: None },
            ReplyTo::Client { .. } if is_recent => Rejection::NotLeader { leader: successor },
            _ => Rejection::NoSuchGroup,
        })
    }

    fn become_removed(&mut self, ctx: &mut Context, successor: Option<NodeId>) {
        if self.removed.is_some() {
            return;
        }
        tracing::info!(
            group = %self.group,
            "this node is no member any more; its data is deleted after timers.removed_keep_ms"
        );
        self.removed = Some(Removed { since: ctx.now, successor });
        ctx.out.lifecycle.push(super::Lifecycle::Removed(self.group));
        self.intake.reject_reads(ctx, &Rejection::NotLeader { leader: successor });
    }

    fn tell_if_removed(&self, ctx: &mut Context, peer: NodeId) {
        let committed = self.state.log.configs().at(self.state.commit);
        let is_out = committed.is_some_and(|(_, config)| config.part(peer).is_none());
        if is_out && self.config().part(peer).is_none() {
            self.tell(ctx, peer, &Members::Removed(self.committed()));
        }
    }

    /// The newest entry that this member knows of.
    fn known_through(&self) -> EntryId {
        match &self.state.role {
            Role::Recovering(recovering) => recovering.last.max(self.state.log.last_id()),
            _ => Paper::newest_held(self.state.hard, &self.state.log),
        }
    }

    fn committed(&self) -> EntryId {
        let index = self.state.commit;
        EntryId { term: self.term_at(index).unwrap_or_default(), index }
    }

    fn tell(&self, ctx: &mut Context, to: NodeId, message: &Members) {
        ctx.send_members(&self.route(ctx, to), message);
    }
}
