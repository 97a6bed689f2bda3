//! How a node enters and leaves a Raft group whose log it does not have, or has only in part: which
//! peers it trusts, what an invitation demands of it, and when it believes that it was removed.

use crate::{
    EntryId, NodeId,
    history::committed,
    raft::{HardState, Message, Paper, Params, Role, Rules, State},
};

/// A node that sends a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Sender {
    /// Which.
    pub id: NodeId,
    /// It shares a PBFT group with the receiver's node, so it may be Byzantine.
    pub may_lie: bool,
}

/// The leader that another node has named last. The member's log may not name it yet.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct Referral {
    leader: Option<NodeId>,
    /// Whether it stays trusted once the member has joined.
    is_vouched: bool,
}

impl Referral {
    /// The member needs a connection to this node.
    pub const fn leader(&self) -> Option<NodeId> {
        self.leader
    }

    /// Whether a member accepts a node's messages (I-J3). A node that the log does not name may have
    /// been added later. One that may lie needs a referral, unless the member is still joining, and
    /// so cannot know the members.
    pub fn trusts(&self, params: &Params, state: &State, from: Sender) -> bool {
        self.knows(params, state, from) || state.hard.held > state.log.last_id()
    }

    /// A node says whom it follows.
    pub fn receive(&mut self, params: &Params, state: &State, from: Sender, leader: NodeId) {
        if self.trusts(params, state, from) {
            *self = Self { leader: Some(leader), is_vouched: self.knows(params, state, from) };
        }
    }

    fn knows(&self, params: &Params, state: &State, from: Sender) -> bool {
        !from.may_lie
            || params.config(&state.log).part(from.id).is_some()
            || (self.is_vouched && self.leader == Some(from.id))
    }
}

/// Whether a member exchanges this message only with nodes that it [trusts](Referral::trusts).
///
/// A recovering voter waits for every member, also for one that has missed its addition. Without a
/// leader, nobody can refer it. Its question changes nothing in the member that answers, and only a
/// recovering member, which trusts everybody, acts on an answer.
pub const fn needs_trust(message: &Message) -> bool {
    !matches!(message, Message::Recovery { .. } | Message::RecoveryResponse { .. })
}

/// The leader to name to a peer that hears none, and may have missed that it was added.
pub fn refer(params: &Params, state: &State, peer: NodeId) -> Option<NodeId> {
    params.config(&state.log).part(peer)?;
    state.leader().filter(|leader| *leader != state.id && !state.log.configs().is_empty())
}

/// The [floor](HardState::invited) of an invitation to a peer that lacks the group (I-J2), or `None`
/// if this member may not invite it.
pub fn floor(params: &Params, state: &State, peer: NodeId) -> Option<EntryId> {
    params.config(&state.log).part(peer)?;
    let floor = match &state.role {
        Role::Leader(leader) if state.commit >= leader.opened_at => committed(state),
        // A voter has lost its disk, and without it nobody is elected.
        Role::PreCandidate { .. } => state.log.last_id(),
        _ => return None,
    };
    // Until the members change, only a founder that has lost its data needs an invitation.
    Some(if state.log.configs().is_empty() { HardState::UNKNOWN } else { floor })
}

/// The committed entry as of which a peer is not a member, unless it is being added. This is the
/// answer to a peer that does not campaign, whose addition may have been truncated (I-J4).
pub fn absence(params: &Params, state: &State, peer: NodeId) -> Option<EntryId> {
    let configs = [params.config_at(&state.log, state.commit), params.config(&state.log)];
    configs.iter().all(|it| it.part(peer).is_none()).then(|| committed(state))
}

/// The same for a peer that may be a voter. It became one by a committed change, so a member that
/// knows of none is behind, or was restored from an old copy, and must not answer.
pub fn removal(params: &Params, state: &State, peer: NodeId) -> Option<EntryId> {
    state.log.configs().at(state.commit)?;
    absence(params, state, peer)
}

/// Whether a member believes a notice of its [`removal`], and so may delete its data (I-J1). A late
/// notice, or one from a member that lags, may predate its return.
pub fn believes_removal(state: &State, at: EntryId) -> bool {
    let newest = match &state.role {
        Role::Leader(_) => return false,
        Role::Recovering(recovering) => recovering.last.max(state.log.last_id()),
        _ => Paper::newest_held(state.hard, &state.log),
    };
    at >= newest
}

/// Whether a message shows that a member, which was absent as of the committed entry `removed_at`,
/// has been added again (I-J1). A delayed append, or one from a deposed leader, does not.
pub fn is_added_again(removed_at: EntryId, message: &Message) -> bool {
    matches!(message, Message::AppendEntries { term, slice, commit, .. }
        if EntryId { term: *term, index: slice.last.max(*commit) } >= removed_at)
}

/// Whether the log of a member that hears no leader shows its own removal. It needs no notice then,
/// which could only come from members that may be gone, and so accepts a leader that adds it again.
pub fn has_left(params: &Params, state: &State) -> bool {
    removal(params, state, state.id).is_some() && believes_removal(state, state.log.last_id())
}
