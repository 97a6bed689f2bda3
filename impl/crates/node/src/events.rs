//! Keeps the last things that have happened on this node, for the console.

use roadstead_api::overview::{Election, EventRow};
use roadstead_shard::{Condition, Millis};
use roadstead_spec::{GroupId, NodeId, Term};
use std::collections::{BTreeMap, BTreeSet, VecDeque};

/// Events that are kept; the oldest goes.
const EVENTS_MAX: usize = 100;
/// What happens to further groups within this time is one event: a failover concerns thousands.
const TOGETHER_MS: u64 = 3_000;
/// Groups that one event names.
const NAMED_MAX: usize = 8;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    Start,
    Peer,
    Leader,
    Members,
    Alarm,
}

#[derive(Debug)]
struct Event {
    at: Millis,
    kind: Kind,
    /// Follows the node's name. Of several groups it names the first.
    text: String,
    groups: Vec<i32>,
    count: u64,
}

/// See the [module](self).
#[derive(Debug, Default)]
pub(crate) struct Events {
    recent: VecDeque<Event>,
    /// Those that were raised at the last look.
    alarms: BTreeSet<String>,
    /// The last leaders of each group, the oldest first. `recent` names only a few groups of a
    /// failover, and only the elections that this node has won.
    leaders: BTreeMap<GroupId, Vec<(Millis, NodeId, Term)>>,
}

impl Events {
    pub(crate) fn note(&mut self, at: Millis, kind: Kind, text: String) {
        self.push(Event { at, kind, text, groups: Vec::new(), count: 0 });
    }

    pub(crate) fn note_group(
        &mut self,
        at: Millis,
        kind: Kind,
        group: GroupId,
        text: impl FnOnce() -> String,
    ) {
        let mut lately = self.recent.iter_mut().take_while(|it| at.since(it.at) < TOGETHER_MS);
        let Some(event) = lately.find(|event| event.kind == kind) else {
            return self.push(Event {
                at,
                kind,
                text: text(),
                groups: vec![group.get()],
                count: 1,
            });
        };
        if event.groups.contains(&group.get()) {
            return;
        }
        event.count += 1;
        if event.groups.len() < NAMED_MAX {
            event.groups.push(group.get());
        }
    }

    /// Takes each new condition of a replica; `None` if the replica is gone.
    pub(crate) fn note_leader(&mut self, at: Millis, group: GroupId, condition: Option<Condition>) {
        let Some(Condition { leader, term, .. }) = condition else {
            self.leaders.remove(&group);
            return;
        };
        let Some(leader) = leader else { return };
        let seen = self.leaders.entry(group).or_insert_with(|| Vec::with_capacity(1));
        if seen.last().is_none_or(|it| (it.1, it.2) != (leader, term)) {
            seen.drain(..seen.len().saturating_sub(Election::KEPT - 1));
            seen.push((at, leader, term));
        }
    }

    pub(crate) fn elections(&self, group: GroupId, now: Millis) -> Vec<Election> {
        let election = |&(at, leader, term): &(Millis, NodeId, Term)| Election {
            age_seconds: now.since(at) as f64 / 1e3,
            leader: leader.0,
            epoch: term.0,
        };
        self.leaders.get(&group).into_iter().flatten().map(election).collect()
    }

    /// Notes the alarms that have begun or ended.
    pub(crate) fn set_alarms(&mut self, at: Millis, raised: BTreeSet<String>) {
        let before = std::mem::take(&mut self.alarms);
        for kind in raised.difference(&before) {
            self.note(at, Kind::Alarm, format!("raised the alarm {kind}"));
        }
        for kind in before.difference(&raised) {
            self.note(at, Kind::Alarm, format!("cleared the alarm {kind}"));
        }
        self.alarms = raised;
    }

    /// The newest first.
    pub(crate) fn rows(&self, node: NodeId, now: Millis) -> Vec<EventRow> {
        let row = |Event { at, kind, text, groups, count }: &Event| EventRow {
            age_seconds: now.since(*at) as f64 / 1e3,
            node: node.0,
            kind: format!("{kind:?}").to_lowercase(),
            text: match kind {
                Kind::Leader if *count > 1 => format!("node {node} was elected in {count} groups"),
                Kind::Members if *count > 1 => {
                    format!("node {node} changed the members of {count} groups")
                }
                _ => format!("node {node} {text}"),
            },
            groups: groups.clone(),
        };
        self.recent.iter().map(row).collect()
    }

    fn push(&mut self, event: Event) {
        self.recent.truncate(EVENTS_MAX - 1);
        self.recent.push_front(event);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_failover_is_one_event_and_only_the_last_events_are_kept() {
        let mut events = Events::default();
        for id in 0..=3_000 {
            let (at, group) = (Millis(id as u64), GroupId::new(id).unwrap());
            events.note_group(at, Kind::Leader, group, || format!("was elected in group {id}"));
        }
        events.set_alarms(Millis(4_000), ["no_space".to_owned()].into());
        events.set_alarms(Millis(5_000), ["no_space".to_owned()].into());
        events.set_alarms(Millis(6_000), BTreeSet::new());
        let rows = events.rows(NodeId(2), Millis(7_000));
        let shown = rows.iter().map(|it| (it.age_seconds, &*it.text, it.groups.len()));
        assert_eq!(
            Vec::from_iter(shown),
            [
                (1.0, "node 2 cleared the alarm no_space", 0),
                (3.0, "node 2 raised the alarm no_space", 0),
                (4.0, "node 2 was elected in group 3000", 1),
                (7.0, "node 2 was elected in 3000 groups", NAMED_MAX),
            ]
        );
        (0..500).for_each(|_| events.note(Millis(8_000), Kind::Peer, String::new()));
        assert_eq!(events.rows(NodeId(2), Millis(8_000)).len(), EVENTS_MAX);
    }

    #[test]
    fn a_group_keeps_its_last_leaders_until_its_replica_is_gone() {
        let (mut events, group) = (Events::default(), GroupId::DEFAULT);
        for term in 1..=10 {
            // The replica loses contact with the leader, and finds it again.
            for leader in [Some(NodeId(3)), None, Some(NodeId(3))] {
                let condition = Condition { leader, term: Term(term), ..Condition::default() };
                events.note_leader(Millis(term * 1_000), group, Some(condition));
            }
        }
        let kept = events.elections(group, Millis(10_000));
        assert_eq!(Vec::from_iter(kept.iter().map(|it| it.epoch)), Vec::from_iter(3..=10));
        assert_eq!(kept[0], Election { age_seconds: 7.0, leader: 3, epoch: 3 });
        events.note_leader(Millis(10_000), group, None);
        assert_eq!(events.elections(group, Millis(10_000)), []);
    }

    #[test]
    fn changes_of_members_are_merged_once_per_group() {
        let mut events = Events::default();
        let texts = [1, 1, 2].map(|group| {
            events.note_group(Millis(0), Kind::Members, GroupId::new(group).unwrap(), || {
                "changed one".to_owned()
            });
            events.rows(NodeId(2), Millis(0)).remove(0).text
        });
        assert_eq!(
            texts,
            ["node 2 changed one", "node 2 changed one", "node 2 changed the members of 2 groups"]
        );
    }
}
