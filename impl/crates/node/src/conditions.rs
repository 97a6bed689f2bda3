//! Publishes the [`Condition`] of each member, so that handlers read it without asking the event
//! loop, and raises the alarm `not_applying`.

use parking_lot::{Mutex, MutexGuard};
use roadstead_api::types::Alarm;
use roadstead_env::rt::time::Instant;
use roadstead_shard::{Condition, Trouble};
use roadstead_spec::{GroupId, NodeId};
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};
use tokio::sync::watch;

/// The health of each replica on a node.
#[derive(Clone, Debug, Default)]
pub struct Conditions {
    groups: BTreeMap<GroupId, Condition>,
    /// The groups whose replica has not known a leader since it was opened.
    never_led: BTreeSet<GroupId>,
    default_group: Option<GroupId>,
    leader_changes: u64,
}

impl Conditions {
    /// Returns the condition of the default group's replica, or `None` if this node has none.
    pub fn of_default_group(&self) -> Option<Condition> {
        self.groups.get(&self.default_group?).copied()
    }

    /// The group that serves etcd's clients, wherever it is.
    pub const fn default_group(&self) -> Option<GroupId> {
        self.default_group
    }

    /// How often its member here has found a leader.
    pub const fn leader_changes(&self) -> u64 {
        self.leader_changes
    }

    /// Returns the groups whose replica on this node has a problem, each with the problem.
    pub fn troubles(&self) -> impl Iterator<Item = (GroupId, Trouble)> {
        self.groups.iter().filter_map(|(group, condition)| Some((*group, condition.trouble?)))
    }

    /// Returns the reason why clients should use another node, or `None` if this node is ready. A
    /// problem in the default group makes the node unready, because etcd clients send any key to any
    /// node. Other groups matter only if none of them is serving, so that one overloaded group
    /// cannot make all nodes unready. A disk problem always matters, because even an idle group
    /// would hit it on its next write. So does contact with a NuRaft leader, which must halt a
    /// rollout. A group that has moved to other nodes is served through a peer.
    pub fn unready(&self) -> Option<String> {
        let default =
            self.default_group.iter().filter_map(|id| Some((*id, self.groups.get(id)?.trouble)));
        let mut members = default.filter(|(_, trouble)| *trouble != Some(Trouble::Removed));
        let serves = |it: &Condition| it.trouble.is_none() && it.leader.is_some();
        let is_none_served = !self.groups.values().any(serves);
        let always_counts =
            |trouble| matches!(trouble, Trouble::DiskStalled | Trouble::DiskFull | Trouble::NuRaft);
        (members.find_map(|(group, trouble)| Some((group, trouble?))))
            .or_else(|| self.troubles().find(|(_, it)| is_none_served || always_counts(*it)))
            .map(|(group, trouble)| explain(group, trouble))
            .or_else(|| {
                let group = self.default_group.filter(|_| self.groups.is_empty())?;
                Some(format!(
                    "this node is not a member of group {group} yet; add it with `roadstead group \
                     members {group} add NODE`"
                ))
            })
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.groups.is_empty()
    }

    pub(crate) fn has_no_member(&self) -> bool {
        self.groups.values().all(|it| it.trouble == Some(Trouble::Removed))
    }

    /// Returns the group's leader if that is a new one.
    pub(crate) fn set(&mut self, group: GroupId, condition: Option<Condition>) -> Option<NodeId> {
        let before = self.groups.get(&group).and_then(|it| it.leader);
        let elected = condition.and_then(|it| it.leader).filter(|now| Some(*now) != before);
        self.leader_changes += u64::from(elected.is_some() && self.default_group() == Some(group));
        if condition.is_none_or(|it| it.leader.is_some() || it.trouble == Some(Trouble::Removed)) {
            self.never_led.remove(&group);
        } else if !self.groups.contains_key(&group) {
            self.never_led.insert(group);
        }
        // A node does not become ready by deleting the data of a group that it was removed from.
        let stays = self.default_group == Some(group)
            && self.groups.get(&group).is_some_and(|it| it.trouble == Some(Trouble::Removed));
        match condition {
            Some(condition) => drop(self.groups.insert(group, condition)),
            None if stays => {}
            None => drop(self.groups.remove(&group)),
        }
        elected
    }
}

/// What is wrong with a member, in a sentence.
pub fn explain(group: GroupId, trouble: Trouble) -> String {
    format!("this node's replica of group {group} is not applying new entries: {trouble}")
}

/// Written by the event loop, and read through each [`Handle`](crate::Handle).
#[derive(Clone, Debug, Default)]
pub(crate) struct Published {
    current: Arc<Mutex<Conditions>>,
    changed: watch::Sender<()>,
}

impl Published {
    pub(crate) fn lock(&self) -> MutexGuard<'_, Conditions> {
        self.current.lock()
    }

    pub(crate) fn of(&self, group: GroupId) -> Option<Condition> {
        self.lock().groups.get(&group).copied()
    }

    pub(crate) fn awaits_first_leader(&self, group: GroupId) -> bool {
        self.lock().never_led.contains(&group)
    }

    pub(crate) fn notify(&self) {
        self.changed.send_replace(());
    }

    pub(crate) fn set_default_group(&self, group: GroupId) {
        self.lock().default_group = Some(group);
    }

    /// Returns a receiver that is notified whenever a condition changes.
    pub(crate) fn subscribe(&self) -> watch::Receiver<()> {
        self.changed.subscribe()
    }

    /// Whether the replica of `group` knows `node` as its leader; with `None`, whether any does.
    pub(crate) fn is_led_by(&self, node: NodeId, group: Option<GroupId>) -> bool {
        let is_led =
            |it: &Condition| it.leader == Some(node) && it.trouble != Some(Trouble::Removed);
        let groups = &self.lock().groups;
        match group {
            Some(group) => groups.get(&group).is_some_and(is_led),
            None => groups.values().any(is_led),
        }
    }
}

/// The members that raise the alarm `not_applying`. It is one alarm for all of them, since a disk
/// holds up thousands of groups at once.
#[derive(Debug, Default)]
pub(crate) struct NotApplying {
    groups: BTreeMap<GroupId, Trouble>,
    since: Option<Instant>,
}

impl NotApplying {
    pub(crate) fn set(&mut self, group: GroupId, condition: Option<Condition>) {
        match condition.and_then(|it| it.trouble).filter(|trouble| trouble.is_lag()) {
            Some(trouble) => self.groups.insert(group, trouble),
            None => self.groups.remove(&group),
        };
    }

    pub(crate) fn alarm(&self, node: NodeId) -> Option<Alarm> {
        let (group, trouble) = self.groups.first_key_value()?;
        let mut alarm = Alarm::new(Alarm::NOT_APPLYING, node.0);
        alarm.group = Some(group.get());
        alarm.seconds = self.since?.elapsed().as_secs_f64();
        alarm.reason = explain(*group, *trouble);
        if self.groups.len() > 1 {
            alarm.reason += &format!(" ({} groups in total)", self.groups.len());
        }
        Some(alarm)
    }

    /// Logs when the alarm begins and when it ends.
    pub(crate) fn log(&mut self, node: NodeId) {
        match (self.since, self.groups.first_key_value()) {
            (None, Some((group, trouble))) => {
                self.since = Some(Instant::now());
                let (kind, reason) = (Alarm::NOT_APPLYING, explain(*group, *trouble));
                tracing::error!(%node, "alarm {kind}: {reason}");
            }
            (Some(_), None) => {
                self.since = None;
                tracing::info!(%node, "all replicas on this node are applying entries again");
            }
            _ => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Handle;
    use crate::tests::{detached, head, id, led_by, node_record};

    const LEADERLESS: i32 = 9;

    impl Handle {
        pub(crate) fn set_condition(&self, group: i32, condition: Option<Condition>) {
            self.node().conditions.lock().set(id(group), condition);
            self.node().conditions.notify();
        }
    }

    /// Group 1 is the default group.
    fn node(members: &[(i32, Option<Trouble>)]) -> Conditions {
        let mut node = Conditions { default_group: Some(id(1)), ..Conditions::default() };
        for &(group, trouble) in members {
            let leader = (group != LEADERLESS).then_some(NodeId(1));
            node.set(
                id(group),
                Some(Condition { leader, trouble, forwards: true, ..Condition::default() }),
            );
        }
        node
    }

    #[test]
    fn a_node_is_ready_while_its_default_group_serves() {
        let (lag, removed) = (Some(Trouble::Lag), Some(Trouble::Removed));
        for (members, is_ready) in [
            (&[(1, None), (2, None), (3, lag)][..], true),
            (&[(1, lag), (2, None)], false),
            (&[(1, None), (2, removed)], true),
            (&[(1, removed), (3, None)], true),
            (&[(1, removed)], false),
            (&[(3, None), (4, lag)], true),
            (&[(3, lag)], false),
            (&[(3, lag), (LEADERLESS, None)], false),
            (&[(1, None), (3, Some(Trouble::DiskStalled))], false),
            (&[(3, None), (4, Some(Trouble::DiskFull))], false),
            (&[(0, Some(Trouble::NuRaft)), (1, None)], false),
            (&[], false),
        ] {
            assert_eq!(node(members).unready().is_none(), is_ready, "{members:?}");
        }
        assert_eq!(Conditions::default().unready(), None, "groups may be added");
    }

    #[test]
    fn a_replica_that_has_lost_its_leader_no_longer_awaits_the_first_one() {
        let mut node = node(&[(1, None), (LEADERLESS, None)]);
        node.set(id(1), Some(Condition::default()));
        assert_eq!(node.never_led, BTreeSet::from([id(LEADERLESS)]));
        node.set(id(LEADERLESS), None);
        assert!(node.never_led.is_empty());
    }

    #[test]
    fn a_removal_counts_after_the_data_is_gone() {
        let mut node = node(&[(1, Some(Trouble::Removed))]);
        node.set(GroupId::new(1).unwrap(), None);
        assert!(node.unready().is_some_and(|why| why.contains("removed")));
    }

    #[test]
    fn only_new_leaders_of_the_default_group_are_counted() {
        let mut node = node(&[]);
        let led = |leader: Option<u32>| {
            Some(Condition { leader: leader.map(NodeId), ..Condition::default() })
        };
        let steps = [(1, Some(4)), (1, Some(4)), (2, Some(4)), (1, None), (1, Some(5))];
        let elected = steps.map(|(group, leader)| node.set(id(group), led(leader)).map(|it| it.0));
        assert_eq!(elected, [Some(4), None, Some(4), None, Some(5)]);
        assert_eq!((node.leader_changes(), node.of_default_group()), (2, led(Some(5))));
        node.set(id(1), None);
        assert_eq!(node.of_default_group(), None);
    }

    #[test]
    fn a_node_has_left_when_all_its_members_are_removed() {
        let (handle, removed) = (detached(), Some(Trouble::Removed));
        for (members, expected) in [
            (&[][..], (false, false)),
            (&[(1, removed)], (true, false)),
            (&[(1, removed), (2, None)], (false, true)),
        ] {
            *handle.node().conditions.lock() = node(members);
            assert_eq!((handle.internal().has_left(), handle.internal().is_ready()), expected);
        }
    }

    #[test]
    fn lagging_members_share_one_alarm() {
        let (mut lagging, first) = (NotApplying::default(), explain(id(3), Trouble::Lag));
        for (group, suffix) in [(3, ""), (4, " (2 groups in total)")] {
            lagging.groups.insert(id(group), Trouble::Lag);
            lagging.log(NodeId(1));
            assert_eq!(lagging.alarm(NodeId(1)).unwrap().reason, format!("{first}{suffix}"));
        }
        lagging.groups.clear();
        lagging.log(NodeId(1));
        assert!(lagging.since.is_none() && lagging.alarm(NodeId(1)).is_none());
    }

    #[test]
    fn an_empty_node_is_a_spare_unless_the_catalog_has_it_leave() {
        let removed = Some(Trouble::Removed);
        for (members, state, is_spare, has_left) in [
            (&[(1, removed)][..], "active", true, false),
            (&[(1, removed)], "draining", false, true),
            (&[], "active", true, false),
            (&[], "removed", false, true),
            (&[(1, Some(Trouble::Lag))], "active", false, false),
            (&[(1, Some(Trouble::Lag))], "draining", false, false),
        ] {
            let handle = detached();
            *handle.node().conditions.lock() = node(members);
            handle.set_catalog(head(1, 1), [node_record(0, state)]);
            assert_eq!(
                (
                    handle.internal().is_spare(),
                    handle.internal().is_ready(),
                    handle.internal().has_left()
                ),
                (is_spare, is_spare, has_left)
            );
        }
    }

    #[test]
    fn a_leader_or_a_removal_ends_the_wait_for_the_first_leader() {
        for (next, waits) in [
            (led_by(None, Some(Trouble::Lag)), true),
            (led_by(None, Some(Trouble::Removed)), false),
            (led_by(Some(2), None), false),
        ] {
            let handle = detached();
            handle.set_condition(1, Some(led_by(None, None)));
            handle.set_condition(1, Some(next));
            assert_eq!(handle.internal().awaits_first_leader(id(1)), waits, "{next:?}");
        }
    }
}
