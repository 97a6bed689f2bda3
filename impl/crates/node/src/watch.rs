//! Lets a program follow its node's members: roles, leaders, terms, members and applied indices.
//!
//! A listener gets the newest state, and no history. So one that never reads holds one state per
//! group, and holds up nothing.

use crate::options::GroupError;
use parking_lot::Mutex;
use roadstead_shard::{Shard, Trouble};
use roadstead_spec::{GroupId, Index, NodeId, Term};
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Arc, Weak},
};
use tokio::sync::watch;

/// This node's role in a group.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Role {
    /// The leader, as far as this node knows; see [`Group::leadership`](super::Group::leadership).
    Leader,
    /// A voter that is not the leader.
    Follower,
    /// A member that replicates the log but does not vote.
    Learner,
    /// The group has failed here, or was removed from this node. Its status says which.
    Stopped,
}

/// The state of a group, as seen by this node's replica.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct MemberState {
    /// The group.
    pub group: GroupId,
    /// This node's role.
    pub role: Role,
    /// The leader, if known.
    pub leader: Option<NodeId>,
    /// Raft's term, PBFT's view.
    pub term: Term,
    /// The voters, ordered by id. During a change, this includes the old and the new voters.
    pub voters: Vec<NodeId>,
    /// The learners, ordered by id.
    pub learners: Vec<NodeId>,
    /// The index of the last applied entry.
    pub applied: Index,
}

impl MemberState {
    fn of(shard: &Shard, node: NodeId, group: GroupId) -> Self {
        let found = shard.reports().summary(group);
        let has_stopped = found
            .as_ref()
            .is_none_or(|it| matches!(it.trouble, Some(Trouble::Failed | Trouble::NuRaft)));
        let summary = found.unwrap_or_default();
        let role = match summary.leader {
            _ if has_stopped => Role::Stopped,
            Some(leader) if leader == node.0 => Role::Leader,
            _ if summary.voters.contains(&node.0) => Role::Follower,
            _ => Role::Learner,
        };
        Self {
            group,
            role,
            leader: summary.leader.map(NodeId),
            term: Term(summary.epoch),
            voters: summary.voters.into_iter().map(NodeId).collect(),
            learners: summary.learners.into_iter().map(NodeId).collect(),
            applied: Index(summary.applied),
        }
    }
}

/// Watches the state of one replica. Intermediate states may be skipped.
#[derive(Clone, Debug)]
pub struct Watch(watch::Receiver<MemberState>);

impl Watch {
    /// Returns the latest state.
    pub fn get(&self) -> MemberState {
        self.0.borrow().clone()
    }

    /// Waits for a change and returns the latest state. Returns `None` after [`Role::Stopped`],
    /// which is also reported when the node stops.
    pub async fn changed(&mut self) -> Option<MemberState> {
        self.0.changed().await.ok()?;
        Some(self.0.borrow_and_update().clone())
    }

    /// Waits for a state that satisfies `holds`. Returns `None` if the replica stops first.
    pub async fn wait_for(&mut self, holds: impl Fn(&MemberState) -> bool) -> Option<MemberState> {
        // `holds` is the program's code, so it runs without the lock that the event loop takes.
        let mut state = self.0.borrow_and_update().clone();
        while !holds(&state) {
            state = self.changed().await?;
        }
        Some(state)
    }
}

/// A stream of state changes of all replicas on a node, starting with the current state of each.
/// Changes of only the applied index are omitted.
#[derive(Debug)]
pub struct Events {
    unread: Arc<Mutex<Unread>>,
    /// Ends with the node.
    news: watch::Receiver<()>,
}

#[derive(Debug, Default)]
struct Unread {
    states: BTreeMap<GroupId, MemberState>,
    /// The groups that run, as far as the listener knows. Others may come and go without a trace.
    known: BTreeSet<GroupId>,
    /// Groups are read round robin.
    last: Option<GroupId>,
}

impl Unread {
    fn push(&mut self, state: MemberState) {
        if state.role == Role::Stopped && !self.known.contains(&state.group) {
            self.states.remove(&state.group);
        } else {
            self.states.insert(state.group, state);
        }
    }

    fn pop(&mut self) -> Option<MemberState> {
        let behind = self.last.and_then(|last| self.states.range(last..).find(|it| *it.0 != last));
        let group = *behind.or_else(|| self.states.first_key_value())?.0;
        let state = self.states.remove(&group)?;
        self.last = Some(group);
        if state.role == Role::Stopped {
            self.known.remove(&group);
        } else {
            self.known.insert(group);
        }
        Some(state)
    }
}

impl Events {
    /// Waits for a replica to change and returns its latest state, or `None` if the node has
    /// stopped.
    pub async fn next(&mut self) -> Option<MemberState> {
        loop {
            let state = self.unread.lock().pop();
            if state.is_some() || self.news.changed().await.is_err() {
                return state;
            }
        }
    }
}

/// Who listens.
#[derive(Default)]
pub(crate) struct Listeners {
    watches: BTreeMap<GroupId, watch::Sender<MemberState>>,
    events: Vec<Weak<Mutex<Unread>>>,
    news: watch::Sender<()>,
}

impl Listeners {
    pub(super) fn watch(
        &mut self,
        shard: &mut Shard,
        node: NodeId,
        group: GroupId,
    ) -> Result<Watch, GroupError> {
        if let Some(watch) = self.watches.get(&group) {
            return Ok(Watch(watch.subscribe()));
        }
        shard.reports().summary(group).ok_or(GroupError::NoSuchGroup(group))?;
        shard.tell_applied();
        let (sender, watch) = watch::channel(MemberState::of(shard, node, group));
        if watch.borrow().role != Role::Stopped {
            self.watches.insert(group, sender);
        }
        Ok(Watch(watch))
    }

    pub(super) fn events(&mut self, shard: &Shard, node: NodeId) -> Events {
        let states =
            shard.reports().groups().map(|group| (group, MemberState::of(shard, node, group)));
        let unread = Arc::new(Mutex::new(Unread { states: states.collect(), ..Unread::default() }));
        self.events.retain(|it| it.strong_count() > 0);
        self.events.push(Arc::downgrade(&unread));
        Events { unread, news: self.news.subscribe() }
    }

    /// A member's condition has changed.
    pub(crate) fn changed(&mut self, shard: &Shard, node: NodeId, group: GroupId) {
        if self.events.is_empty() && !self.watches.contains_key(&group) {
            return;
        }
        let state = MemberState::of(shard, node, group);
        self.events.retain(|it| it.upgrade().map(|it| it.lock().push(state.clone())).is_some());
        self.news.send_replace(());
        if let Some(watch) = self.watches.get(&group) {
            watch.send_if_modified(|old| std::mem::replace(old, state.clone()) != state);
        }
        if state.role == Role::Stopped {
            self.watches.remove(&group);
        }
    }

    pub(crate) fn applied(&self, group: GroupId, index: Index) {
        if let Some(watch) = self.watches.get(&group) {
            watch.send_if_modified(|it| {
                let before = it.applied;
                it.applied = before.max(index);
                before < index
            });
        }
    }
}

impl Drop for Listeners {
    fn drop(&mut self) {
        for watch in self.watches.values() {
            watch.send_modify(|it| (it.role, it.leader) = (Role::Stopped, None));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn state(group: i32, role: Role, term: u64) -> MemberState {
        let (group, term, applied) = (GroupId::new(group).unwrap(), Term(term), Index(0));
        MemberState { group, role, leader: None, term, voters: vec![], learners: vec![], applied }
    }

    #[test]
    fn a_listener_that_never_reads_holds_one_state_per_group() {
        let mut unread = Unread::default();
        unread.push(state(1, Role::Leader, 0));
        assert!(unread.pop().is_some());
        for round in 3..10_000 {
            unread.push(state(2, Role::Follower, round as u64));
            unread.push(state(round, Role::Follower, 0));
            unread.push(state(round, Role::Stopped, 0));
        }
        unread.push(state(1, Role::Stopped, 0));
        let all = Vec::from_iter(std::iter::from_fn(|| unread.pop()));
        assert_eq!(all, [state(2, Role::Follower, 9_999), state(1, Role::Stopped, 0)]);
    }

    #[test]
    fn a_watch_wakes_only_for_a_higher_applied_index() {
        let (sender, mut watch) = watch::channel(state(1, Role::Leader, 1));
        let (mut listeners, group) = (Listeners::default(), GroupId::new(1).unwrap());
        listeners.watches.insert(group, sender);
        for (index, wakes) in [(2, true), (2, false), (1, false)] {
            listeners.applied(group, Index(index));
            assert_eq!(watch.has_changed().unwrap(), wakes);
            assert_eq!(watch.borrow_and_update().applied, Index(2));
        }
    }

    #[test]
    fn dropped_listeners_are_forgotten() {
        crate::tests::run(async {
            let mut node = crate::tests::stepped(&[]).await;
            (0..3)
                .for_each(|_| drop(node.callers.listeners.events(&node.shard, node.options.node)));
            assert_eq!(node.callers.listeners.events.len(), 1);
        });
    }
}
