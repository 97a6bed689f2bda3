//! The metrics of groups. A node with many exports only those that stand out, so that the number of
//! series is bounded.

use super::encode::{Kind, many, one};
use prometheus_client::registry::Registry;
use roadstead_api::types::{GroupState, GroupStatus, Role};
use roadstead_shard::{Summary, Trouble};

/// Groups that a node exports unless all are asked for. One takes about 1 kB.
pub(super) const GROUPS_MAX: usize = 1_000;

/// How much a group stands out; 0: not at all.
type Score = fn(&Summary) -> f64;

/// Of `room` groups, up to half are unwell, a tenth the slowest, and a tenth the largest. The rest
/// are the busiest. The result is ascending.
pub(super) fn choose(mut rest: Vec<&Summary>, room: usize) -> Vec<&Summary> {
    let rankings: [(usize, Score); 3] = [
        (room / 2, unwell),
        (room / 10, |it| it.mean_seconds().into()),
        (room / 10, |it| it.size.map_or(0.0, |size| size.bytes as f64)),
    ];
    let mut chosen = Vec::new();
    for (count, score) in rankings {
        let count = count.min(rest.iter().filter(|it| score(it) > 0.0).count());
        chosen.extend(take_best(&mut rest, count, |it| [score(it), 0.0]));
    }
    // By the total among those that are idle just now, so that the choice changes seldom.
    let busy = |it: &Summary| [it.per_second().into(), (it.writes.count + it.reads.count) as f64];
    chosen.extend(take_best(&mut rest, room - chosen.len(), busy));
    chosen.sort_unstable_by_key(|it| it.id);
    chosen
}

fn take_best<'a>(
    rest: &mut Vec<&'a Summary>,
    count: usize,
    score: impl Fn(&Summary) -> [f64; 2],
) -> Vec<&'a Summary> {
    let first = rest.len().saturating_sub(count);
    if first < rest.len() {
        rest.select_nth_unstable_by(first, |one, other| {
            let order = score(one).partial_cmp(&score(other));
            order.unwrap_or(std::cmp::Ordering::Equal).then(other.id.cmp(&one.id))
        });
    }
    rest.split_off(first)
}

/// 0 for a member that is well.
fn unwell(member: &Summary) -> f64 {
    match member.trouble {
        Some(Trouble::Failed | Trouble::NuRaft) => 4.0,
        _ if member.has_liar => 4.0,
        _ if member.leader.is_none() => 3.0,
        Some(_) => 2.0,
        None => f64::from(u8::from(member.lacks_space)),
    }
}

/// What holds for all groups, however many are exported.
pub(super) fn totals(registry: &mut Registry, node: u32, all: &[Summary], exported: usize) {
    let count = |is: &dyn Fn(&Summary) -> bool| all.iter().filter(|it| is(it)).count();
    let has_failed = |it: &Summary| matches!(it.trouble, Some(Trouble::Failed | Trouble::NuRaft));
    let counts = [
        ("groups", "Number of groups on this node", all.len()),
        (
            "groups_leading",
            "Number of groups that this node leads",
            count(&|it| it.leader == Some(node)),
        ),
        (
            "groups_leaderless",
            "Number of groups on this node without a known leader, excluding failed groups",
            count(&|it| it.leader.is_none() && !has_failed(it)),
        ),
        (
            "groups_failed",
            "Number of groups that have stopped on this node after a failure",
            count(&has_failed),
        ),
        ("groups_exported", "Number of groups for which per-group metrics are exported", exported),
    ];
    for (name, help, value) in counts {
        one(registry, Kind::Gauge, name, help, value as f64);
    }
}

/// Type, name, meaning and value of a series of a group; without a value there is no series.
type Figure = (Kind, &'static str, &'static str, fn(&Summary) -> Option<f64>);

pub(super) fn loads(registry: &mut Registry, groups: &[&Summary]) {
    let figures: [Figure; 7] = [
        (Kind::Counter, "group_writes", "Writes acknowledged", |it| Some(it.writes.count as f64)),
        (Kind::Counter, "group_write_seconds", "Total latency of writes", |it| {
            Some(it.writes.millis as f64 / 1e3)
        }),
        (Kind::Counter, "group_queries", "Client reads served", |it| Some(it.reads.count as f64)),
        (Kind::Counter, "group_query_seconds", "Total latency of client reads", |it| {
            Some(it.reads.millis as f64 / 1e3)
        }),
        (Kind::Gauge, "group_keys", "Number of keys", |it| Some(it.size?.keys as f64)),
        (Kind::Gauge, "group_bytes", "Bytes of keys and values, history included", |it| {
            Some(it.size?.bytes as f64)
        }),
        (
            Kind::Gauge,
            "group_lag_entries",
            "Committed entries that this member has not applied",
            |it| Some(it.commit.saturating_sub(it.applied) as f64),
        ),
    ];
    for (kind, name, help, of) in figures {
        let values = Vec::from_iter(groups.iter().filter_map(|it| Some((it.id, of(it)?))));
        many(registry, kind, (name, help), &values, |(id, value)| {
            (vec![("group", id.to_string())], *value)
        });
    }
}

/// Name, meaning and value of a gauge that every group has.
type GroupGauge = (&'static str, &'static str, fn(&GroupStatus) -> f64);

/// `is_all`: these are all groups of the node.
pub(super) fn statuses(registry: &mut Registry, groups: &[GroupStatus], is_all: bool) {
    let gauges: [GroupGauge; 14] = [
        ("group_leader", "1 while this node leads the group", |group| {
            f64::from(u8::from(group.role == Role::Leader))
        }),
        (
            "group_leader_node",
            "Node id of the group's leader, or 0 if no leader is known",
            |group| f64::from(group.leader.unwrap_or(0)),
        ),
        ("group_failed", "1 if the group has stopped on this node after a failure", |group| {
            f64::from(u8::from(matches!(group.state, GroupState::Failed { .. })))
        }),
        ("group_epoch", "Current Raft term or PBFT view", |group| group.epoch as f64),
        ("group_first_index", "First index in the log", |group| group.first as f64),
        ("group_last_index", "Last index in the log", |group| group.last as f64),
        ("group_commit_index", "Highest log index known to be committed", |group| {
            group.commit as f64
        }),
        ("group_applied_index", "Highest log index applied to the state machine", |group| {
            group.applied as f64
        }),
        ("group_snapshot_index", "Last index of the newest snapshot", |group| {
            group.snapshot as f64
        }),
        ("group_waiting_writes", "Number of pending writes", |group| group.queues.writes as f64),
        ("group_waiting_write_bytes", "Total size of pending writes in bytes", |group| {
            group.queues.write_bytes as f64
        }),
        (
            "group_waiting_reads",
            "Reads waiting for confirmation by a quorum, or for entries to be applied",
            |group| group.queues.reads as f64,
        ),
        ("group_waiting_persists", "Log writes that are not yet durable", |group| {
            group.queues.persist as f64
        }),
        ("group_idle_seconds", "Seconds since the group was last active on this node", |group| {
            group.idle_seconds
        }),
    ];
    for (name, help, of) in gauges {
        // The leader's node may leave the group out, and then only zeroes would be found for it.
        let misleads = |it: &GroupStatus| {
            !is_all && name == "group_leader" && it.role != Role::Leader && it.leader.is_some()
        };
        many(
            registry,
            Kind::Gauge,
            (name, help),
            groups.iter().filter(|it| !misleads(it)),
            |group| (vec![("group", group.id.to_string())], of(group)),
        );
    }
    let about = (
        "group_replication_lag_entries",
        "On the leader, the number of log entries by which the slowest follower lags, excluding \
         followers that have never responded to it",
    );
    many(registry, Kind::Gauge, about, groups.iter().filter(|it| !it.progress.is_empty()), |it| {
        // A new leader counts from 0 until a member has answered it.
        let behind = it.progress.iter().filter(|it| it.matched > 0).map(|it| it.behind).max();
        (vec![("group", it.id.to_string())], behind.unwrap_or(0) as f64)
    });
    let liars: Vec<_> = groups
        .iter()
        .flat_map(|group| group.equivocations.iter().map(|it| (group.id, it.member)))
        .collect();
    let about = (
        "group_equivocation",
        "1 for a PBFT member that is proven to have signed conflicting messages",
    );
    many(registry, Kind::Gauge, about, &liars, |(group, member)| {
        (vec![("group", group.to_string()), ("member", member.to_string())], 1.0)
    });
}

#[cfg(test)]
mod tests {
    use super::*;
    use roadstead_api::types::{Equivocation, Queues};
    use roadstead_shard::Size;

    fn follower() -> GroupStatus {
        serde_json::from_value(serde_json::json!({
            "id": 1, "generation": 1, "incarnation": "", "service": "kv", "members": [1, 2, 3, 4],
            "consensus_protocol": "pbft", "state": "running", "role": "follower", "epoch": 7,
            "first": 1, "last": 9, "commit": 9, "applied": 9, "snapshot": 0, "progress": [],
            "last_epoch": 0, "queues": Queues::default(), "idle_seconds": 0.5,
        }))
        .unwrap()
    }

    fn text(group: GroupStatus, is_all: bool) -> String {
        let (mut registry, mut text) = (Registry::default(), String::new());
        statuses(&mut registry, &[group], is_all);
        prometheus_client::encoding::text::encode(&mut text, &registry).unwrap();
        text
    }

    #[test]
    fn a_member_that_equivocates_is_named() {
        let (signed, signatures) = Default::default();
        let equivocations = vec![Equivocation { member: 3, view: 7, signed, signatures }];
        let text = text(GroupStatus { equivocations, ..follower() }, true);
        assert!(text.contains(r#"group_equivocation{group="1",member="3"} 1"#), "{text}");
    }

    #[test]
    fn a_group_whose_leader_is_left_out_does_not_look_leaderless() {
        for (leader, is_all, is_zero) in
            [(Some(2), true, true), (Some(2), false, false), (None, false, true)]
        {
            let text = text(GroupStatus { leader, ..follower() }, is_all);
            assert_eq!(text.contains(r#"group_leader{group="1"} 0"#), is_zero, "{text}");
        }
    }

    #[test]
    fn the_unwell_the_slow_the_large_and_the_busy_are_chosen() {
        let idle = |id| Summary { id, leader: Some(1), ..Summary::default() };
        let mut all = Vec::from_iter((0..100_000).map(idle));
        // More are leaderless than there is room for, and they crowd out none of the others.
        all[50_000..60_000].iter_mut().for_each(|it| it.leader = None);
        all[90_000].trouble = Some(Trouble::Failed);
        all[90_001].has_liar = true;
        (all[90_002].writes.per_second, all[90_002].writes.mean_seconds) = (0.3, 2.0);
        all[90_003].size = Some(Size { keys: 1, bytes: 1 << 30 });
        all[90_004].reads.per_second = 5_000.0;
        all[90_005].writes.count = 7;
        let chosen =
            Vec::from_iter(choose(all.iter().collect(), GROUPS_MAX).iter().map(|it| it.id));
        assert_eq!(chosen.len(), GROUPS_MAX);
        assert!(chosen.is_sorted() && chosen.ends_with(&Vec::from_iter(90_000..=90_005)));
        assert_eq!(choose(all[..5].iter().collect(), GROUPS_MAX).len(), 5);
    }
}
