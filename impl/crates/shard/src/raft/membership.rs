//! Membership changes: checks a request, invites new members, and tells removed ones.
//!
//! ```text
//!   joiner:   no such group ──Invite──▶ empty log ──appends or a snapshot──▶ learner ──▶ voter
//!   removed:  hears no leader ──pre-vote or Ask──▶ Removed ──`removed_keep_ms`──▶ data deleted
//! ```
//!
//! The core decides what is appended, and [`invitation`] whom a member trusts, invites and believes.

use super::core::Core;
use crate::{
    context::{Context, Network, Reports},
    intake::Intake,
    io::{Lifecycle, ReplyTo},
    timers::Millis,
};
use roadstead_base::response::Rejection;
use roadstead_spec::{
    EntryId, Index, NodeId,
    invitation::{self, Referral, Sender},
    raft::{Event, Goal, Message, Paper, Params, Part, Role, Roster, Rules, State, Unchanged},
    wire::{
        StoreId,
        body::{Invitation, Members},
    },
};
use roadstead_store::GroupRecord;
use std::collections::{BTreeMap, BTreeSet};

/// Election timeouts before each invitation to a founder, whose operator may be adding the group.
const FOUNDER_TIMEOUTS: u64 = 5;

/// Why a membership change did not complete.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum NotChanged {
    /// Raft rejected the change.
    #[error(transparent)]
    Core(#[from] Unchanged),
    /// The group uses PBFT, so a quorum must approve the change.
    #[error(
        "a single member cannot change the membership of a pbft group: a quorum must approve, \
         with `roadstead group members` (library: `Handle::approve_members`)"
    )]
    Fixed,
    /// The group does not run on this node.
    #[error("the group is not running on this node; send the request to another member")]
    NotHere,
    /// The group has no leader.
    #[error(
        "the group has no leader; start its members, or if a majority of its voters is \
         permanently lost, see `roadstead group recover --help` (library: `Handle::recover`)"
    )]
    NoLeader,
    /// Too few of the remaining voters are running to form a quorum.
    #[error(
        "too few of the remaining voters are running to form a quorum; remove the voters that are \
         down first"
    )]
    NoQuorum,
    /// The node's address is unknown.
    #[error(
        "node {0} has no address; set it with `roadstead node address {0} HOST:PORT` \
         (library: `Handle::set_address`)"
    )]
    NoAddress(NodeId),
    /// The node speaks only NuRaft's header, which cannot carry membership changes.
    #[error(
        "node {0} speaks only the legacy header, which cannot carry this change; set `header = \
         \"auto\"` on it and on the leader"
    )]
    TooOld(NodeId),
    /// The group has a quorum, so recovery is not needed.
    #[error("{}", roadstead_api::types::HAS_QUORUM)]
    HasQuorum,
    /// The change may still be committed.
    #[error(
        "the membership change is not committed yet, but may still take effect; `roadstead group \
         members GROUP` shows whether it has started (library: `Group::members`)"
    )]
    Unknown,
}

/// This member has learnt of its removal.
#[derive(Clone, Copy, Debug)]
struct Removed {
    since: Millis,
    /// The committed entry as of which it is not a member.
    at: EntryId,
    /// A member that stays.
    successor: Option<NodeId>,
}

/// What a member knows about the others beyond the configuration, and whether it was removed.
#[derive(Debug, Default)]
pub(crate) struct Membership {
    /// Members that said they do not have this group.
    absent: BTreeSet<NodeId>,
    /// Members whose replica has stopped or has lost data, by their last message.
    out_of_order: BTreeSet<NodeId>,
    /// When each was last invited.
    invited: BTreeMap<NodeId, Millis>,
    removed: Option<Removed>,
    /// Its own log has shown its removal. It keeps its data, since that log may be an old copy.
    has_left: bool,
    referral: Referral,
}

impl Membership {
    pub(crate) fn is_removed(&self) -> bool {
        self.removed.is_some()
    }

    /// When this member learnt of its removal.
    pub(crate) fn removed_since(&self) -> Option<Millis> {
        self.removed.map(|removed| removed.since)
    }

    pub(super) fn mark_absent(&mut self, core: &Core, peer: NodeId) {
        if self.absent.insert(peer) && core.has_founders() {
            roadstead_base::group_warn!(
                group = %core.group,
                %peer,
                "the peer is a member, but does not have this group; if the cluster has no \
                 catalog, add the group on that node, with the same generation and members"
            );
        }
    }

    pub(super) fn mark_out_of_order(&mut self, peer: NodeId) {
        self.out_of_order.insert(peer);
    }

    pub(crate) fn mark_present(&mut self, peer: NodeId) {
        self.absent.remove(&peer);
        self.out_of_order.remove(&peer);
    }

    /// Names a member that takes no part, with the reason if it is known.
    pub(super) fn describe(&self, peer: NodeId) -> String {
        if self.absent.contains(&peer) {
            format!("{peer} (does not have the group)")
        } else if self.out_of_order.contains(&peer) {
            format!("{peer} (running, but not participating: check its status)")
        } else {
            peer.to_string()
        }
    }

    /// Whether this member exchanges messages with a peer. A removed member has no more to lose
    /// than a node that is invited, so it hears whichever leader adds it again.
    pub(super) fn talks_to(&self, net: &Network, core: &Core, peer: NodeId) -> bool {
        is_compatible(net, core, peer)
            && (self.trusts(net, core, peer) || self.is_removed() || self.has_left)
    }

    /// The same for one message of the core, in either direction.
    pub(super) fn passes(
        &self,
        net: &Network,
        core: &Core,
        peer: NodeId,
        message: &Message,
    ) -> bool {
        self.talks_to(net, core, peer)
            || (!invitation::needs_trust(message) && is_compatible(net, core, peer))
    }

    fn trusts(&self, net: &Network, core: &Core, peer: NodeId) -> bool {
        self.referral.trusts(&core.params, &core.state, sender(net, peer))
    }

    /// Such nodes that this member needs to reach. Its log may not name all of them yet.
    pub(crate) fn needed(&self, core: &Core, is_such: impl Fn(&NodeId) -> bool) -> Vec<NodeId> {
        let mut nodes =
            Vec::from_iter(core.config().members().chain(self.referral.leader()).filter(&is_such));
        if let Role::Recovering(recovering) = &core.state.role {
            nodes.extend(recovering.silent(&core.params, core.state.id).iter().filter(is_such));
        }
        nodes
    }

    /// `from` says whom it follows.
    pub(super) fn on_leader(&mut self, net: &Network, core: &Core, from: NodeId, leader: NodeId) {
        self.referral.receive(&core.params, &core.state, sender(net, from), leader);
    }

    /// Asks for a change: a leader returns the event that begins it, a follower sends it there.
    pub(crate) fn change(
        &self,
        ctx: &mut Context,
        core: &Core,
        on: Index,
        goal: Goal,
    ) -> Result<Option<Event>, NotChanged> {
        let leader = core.state.leader().ok_or(NotChanged::NoLeader)?;
        if on != core.state.log.configured_at() {
            return Err(Unchanged::Outdated(core.state.log.configured_at()).into());
        }
        self.check_goal(ctx, core, &goal)?;
        if !core.leads() {
            ctx.net.send_members(&core.route(leader), &Members::Change { on, goal });
            return Ok(None);
        }
        let first = Paper::first_config(&core.params, &core.state, on, &goal)?;
        roadstead_base::group_info!(group = %core.group, members = %first, "changing membership");
        Ok(Some(Event::Change { on, goal: Box::new(goal) }))
    }

    /// Checks what the core cannot know: who runs, where, and which release.
    fn check_goal(&self, ctx: &Context, core: &Core, goal: &Goal) -> Result<(), NotChanged> {
        if core.config().is_joint() {
            return Err(Unchanged::NotNow.into());
        }
        let first = core.config().towards(goal).map_err(Unchanged::Bad)?;
        if let Some(old) = first.members().find(|it| ctx.net.legacy.speaks_legacy(*it)) {
            return Err(NotChanged::TooOld(old));
        }
        let mut joiners = first.members().filter(|id| core.config().part(*id).is_none());
        if let Some(unknown) = joiners.find(|id| !ctx.options.addresses.contains_key(id)) {
            return Err(NotChanged::NoAddress(unknown));
        }
        // A learner is promoted only when it runs.
        let counts = |id| first.part(id) == Some(Part::Rising) || self.runs_at(&ctx.net, core, id);
        if first.in_the_end().is_quorum(counts) { Ok(()) } else { Err(NotChanged::NoQuorum) }
    }

    /// Whether a member is connected, or is this one, and takes part. A follower hears its leader
    /// only, so what the others said last may be out of date.
    pub(super) fn runs_at(&self, net: &Network, core: &Core, id: NodeId) -> bool {
        if id == core.state.id {
            return !matches!(core.state.role, Role::Recovering(_));
        }
        let follows = core.state.leader().is_some() && !core.leads();
        let is_out = self.absent.contains(&id) || self.out_of_order.contains(&id);
        net.reaches(core.group, id) && (follows || !is_out)
    }

    /// After each step of a leader: those whose removal it has committed learn of it.
    pub(super) fn announce_removals(
        &mut self,
        net: &mut Network,
        reports: &mut Reports,
        core: &Core,
        commit_before: Index,
    ) {
        let at = core.state.log.configured_at();
        if commit_before >= at || core.state.commit < at {
            return;
        }
        for member in core.params.config_at(&core.state.log, at.prev()).members() {
            tell_if_out(net, core, member, invitation::removal);
        }
        let config = core.config();
        if !config.is_changing() {
            reports.changed_members.insert(core.group, config.to_string());
        }
        self.absent.retain(|peer| config.part(*peer).is_some());
        self.out_of_order.retain(|peer| config.part(*peer).is_some());
        self.invited.retain(|peer, _| config.part(*peer).is_some());
    }

    /// After a leader's [`Event::Advance`]: it may have stepped down because it was removed.
    pub(super) fn after_advance(&mut self, ctx: &mut Context, core: &Core, intake: &mut Intake) {
        if !core.leads() && core.config().part(core.state.id).is_none() {
            let successor = core.config().voters().find(|id| self.runs_at(&ctx.net, core, *id));
            self.become_removed(ctx, core, intake, core.id_at(core.state.commit), successor);
        }
    }

    /// Whether a message may go to the core. Notes what it shows about either side's membership.
    pub(super) fn accepts(
        &mut self,
        net: &mut Network,
        core: &Core,
        from: NodeId,
        message: &Message,
    ) -> bool {
        if matches!(message, Message::PreVote { .. } | Message::Recovery { .. }) {
            answer_leaderless(net, core, from, invitation::removal);
        }
        if !self.passes(net, core, from, message) {
            return false;
        }
        self.mark_present(from);
        match message {
            Message::AppendEntries { .. } if self.trusts(net, core, from) => {
                self.removed.take_if(|it| invitation::is_added_again(it.at, message));
                // If the message is only late, the next timeout sets this again.
                self.has_left = false;
            }
            _ if message.is_recovery_request() => self.mark_out_of_order(from),
            _ => {}
        }
        true
    }

    /// After an election timeout, a member that does not campaign asks whether it was removed. Those
    /// who campaign ask by their pre-votes.
    pub(super) fn ask_if_removed(&mut self, net: &mut Network, core: &Core) {
        self.has_left |= invitation::has_left(&core.params, &core.state);
        if matches!(core.state.role, Role::Follower { heard: false, .. }) {
            let others = core.config().members().chain(core.state.leader());
            others.for_each(|member| net.send_members(&core.route(member), &Members::Ask));
        }
    }

    /// `from`, which has committed through `at`, says that this member was removed.
    pub(super) fn on_removed(
        &mut self,
        ctx: &mut Context,
        core: &Core,
        intake: &mut Intake,
        from: NodeId,
        at: EntryId,
    ) {
        if invitation::believes_removal(&core.state, at) {
            self.become_removed(ctx, core, intake, at, Some(from));
        }
    }

    /// Asks a member that lacks the group to create it, once per election timeout. Founders get the
    /// group from their operator, until the members have changed, unless they have lost it.
    pub(crate) fn invite(
        &mut self,
        ctx: &mut Context,
        core: &Core,
        peer: NodeId,
        record: &GroupRecord,
    ) {
        let mut pause = ctx.election_ms();
        if core.has_founders() {
            pause *= FOUNDER_TIMEOUTS;
            self.invited.entry(peer).or_insert(ctx.now);
        }
        let is_due = self.invited.get(&peer).is_none_or(|last| ctx.now.since(*last) >= pause);
        if is_due && let Some(floor) = invitation::floor(&core.params, &core.state, peer) {
            self.invited.insert(peer, ctx.now);
            let invitation = Invitation {
                generation: record.generation,
                founders: record.members.clone(),
                service: record.service.clone(),
                genesis: record.genesis.clone(),
                floor,
                stores: stores(&ctx.net, core),
            };
            ctx.net.send_members(&core.route(peer), &Members::Invite(invitation));
        }
    }

    /// What a removed member answers. Only for a short time it names another node: later that one
    /// may be gone, too, and clients would go round in a circle.
    pub(super) fn rejection_if_removed(&self, ctx: &Context, asker: ReplyTo) -> Option<Rejection> {
        let Removed { since, successor, .. } = self.removed?;
        let is_recent = ctx.now.since(since) < ctx.election_ms();
        Some(match asker {
            ReplyTo::Peer { .. } => Rejection::NotLeader { leader: None },
            ReplyTo::Client { .. } if is_recent => Rejection::NotLeader { leader: successor },
            _ => Rejection::NoSuchGroup,
        })
    }

    fn become_removed(
        &mut self,
        ctx: &mut Context,
        core: &Core,
        intake: &mut Intake,
        at: EntryId,
        successor: Option<NodeId>,
    ) {
        if self.removed.is_some() {
            return;
        }
        roadstead_base::group_info!(
            group = %core.group,
            "this node is no longer a member of the group; its replica will be deleted after \
             timers.removed_keep_ms"
        );
        self.removed = Some(Removed { since: ctx.now, at, successor });
        ctx.out.lifecycle.push(Lifecycle::Removed(core.group));
        intake.reject_reads(ctx, &Rejection::NotLeader { leader: successor });
    }
}

fn sender(net: &Network, id: NodeId) -> Sender {
    Sender { id, may_lie: net.may_lie.contains(&id) }
}

/// A peer hears no leader. It may have been removed, or have missed that the leader was added.
pub(super) fn answer_leaderless(net: &mut Network, core: &Core, peer: NodeId, out_since: OutSince) {
    tell_if_out(net, core, peer, out_since);
    if let Some(leader) = invitation::refer(&core.params, &core.state, peer) {
        net.send_members(&core.route(peer), &Members::Leader(leader));
    }
}

/// Whether a peer's header can carry the group's log.
fn is_compatible(net: &Network, core: &Core, peer: NodeId) -> bool {
    core.has_founders() || !net.legacy.speaks_legacy(peer)
}

/// [`invitation::removal`] or [`invitation::absence`].
type OutSince = fn(&Params, &State, NodeId) -> Option<EntryId>;

fn tell_if_out(net: &mut Network, core: &Core, peer: NodeId, out_since: OutSince) {
    if let Some(at) = out_since(&core.params, &core.state, peer) {
        net.send_members(&core.route(peer), &Members::Removed(at));
    }
}

/// The known data folders of all who may count: the newest configuration can still be truncated.
fn stores(net: &Network, core: &Core) -> Vec<(NodeId, StoreId)> {
    let members = Roster::of(&core.params, &core.state).map(|it| it.members).unwrap_or_default();
    let stores = net.stores.iter().map(|(node, store)| (*node, *store));
    stores.filter(|(node, _)| members.contains(*node)).collect()
}
