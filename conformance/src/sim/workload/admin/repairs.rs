//! The operator's changes: members, addresses, and the ways out of corruption and a lost quorum.

use super::{Admin, MOVING, cut_power, during, ensure, handle, keys::value_of, started, within};
use crate::{
    nemesis::draw_goal,
    sim::{
        plan::{FaultKind, SECOND},
        tally::Check,
        workload::{any_node, check, draw, group_id, think, with_cluster},
        world::network::alias_of,
    },
};
use futures_util::future::join_all;
use roadstead::api::types::{Alarm, MembersChange};
use roadstead_spec::{GroupId, Index, NodeId, wire::body::Consistency};

impl Admin {
    /// Removed members delete their data, and are added again.
    pub(super) async fn move_at_random(&self) {
        let group = group_id(MOVING);
        while think(600).await {
            let Some(node) = handle(any_node()) else { continue };
            let Some(seen) = node.group(group).await.and_then(|it| it.configuration) else {
                continue;
            };
            let goal =
                with_cluster(|it| draw_goal(&mut it.rng, seen.unchanged(), it.plan.nodes).goal());
            if node.change_members(group, Index(seen.index), &goal).await.is_ok()
                && let Some(after) = node.group(group).await
            {
                let is_committed = after.commit >= seen.index + u64::from(goal != seen.goal());
                check(Check::Repair, is_committed || after.configuration.is_none(), || {
                    format!("{goal:?} is acknowledged after {seen:?}, and not in {after:?}")
                });
            }
        }
    }

    /// Exactly these nodes must have a replica afterwards.
    pub(super) async fn move_to(&self, group: GroupId, voters: &[NodeId]) {
        let edit = |change: MembersChange, node: NodeId| match voters.contains(&node) {
            true => change.with_voter(node.0),
            false => change.without(node.0),
        };
        within(Check::Repair, 20 * SECOND, &format!("group {group} on {voters:?}"), async || {
            let mut result = Ok(());
            for id in self.plan.members() {
                let node = started(id).await;
                let status = node.group(group).await;
                let mut is_done = status.is_none() && !voters.contains(&id);
                if let Some(status) = &status
                    && let Some(seen) = &status.configuration
                {
                    let goal = self.plan.members().into_iter().fold(seen.unchanged(), edit).goal();
                    is_done = voters.contains(&id) && status.is_settled() && goal == seen.goal();
                    if status.leader == Some(id.0) {
                        // The next attempt sees what became of it.
                        let _ = node.change_members(group, Index(seen.index), &goal).await;
                    }
                }
                result = result.and(ensure(is_done, (id, status)));
            }
            result
        })
        .await;
    }

    /// The last address must reach all nodes, also one that was down, and survive a power cut.
    pub(super) async fn change_address(&self) {
        let (moved, asked) = (any_node(), any_node());
        let [first, last] = [(); 2].map(|()| alias_of(moved, draw(0..u32::MAX)));
        // Members of a PBFT group do not believe each other, so each is asked.
        let (asked, down) = match self.plan.has_pbft() {
            true => (self.plan.members(), None),
            false => (vec![asked], self.all_but(asked).pop()),
        };
        during(FaultKind::Kill, down.as_slice(), async {
            for (node, address) in asked.iter().flat_map(|it| [(*it, &first), (*it, &last)]) {
                let is_set = started(node).await.set_address(moved, address.parse().ok()).await;
                check(Check::Repair, is_set, || format!("node {node} refuses {address}"));
            }
            if draw(0..2) == 0 {
                cut_power(&self.plan.members()).await;
            }
        })
        .await;
        for node in self.all_but(moved) {
            within(
                Check::Repair,
                10 * SECOND,
                &format!("node {node} to dial {last}"),
                async || {
                    let peers = started(node).await.status().await.ok_or("it is down")?.peers;
                    ensure(peers.iter().any(|it| it.addr == last), peers)
                },
            )
            .await;
        }
    }

    /// One stored value changes on one node. That replica alone must stop, and stay stopped, unless
    /// it falls behind and a snapshot replaces its state first.
    pub(super) async fn corrupt(&self, id: i32) {
        let (group, node) = (self.found(id, self.plan.nodes).await, any_node());
        let keys = self.keys.borrow()[&group].clone();
        let keys = Vec::from_iter(keys.into_iter().filter(|it| it.1 == Some(true)));
        let value = value_of(&keys[draw(0..keys.len())].0);
        with_cluster(|it| {
            it.workloads.doomed.insert((node, group));
            it.peek(node).disk.damage_state(&value);
        });
        let others = self.all_but(node);
        let is_intact = async || {
            let own = started(node).await.digest(group).await;
            own.is_ok() && own == started(others[0]).await.digest(group).await
        };
        check(Check::Repair, !is_intact().await, || format!("node {node}'s digest hides damage"));
        if draw(0..2) == 0 {
            cut_power(&[node]).await;
        }
        let mut is_replaced = false;
        within(Check::Repair, 25 * SECOND, "an alarm about corruption", async || {
            // A state that does not change is not compared again.
            let _ = self.put(others[0], group).await;
            think(1000).await;
            let alarms = started(node).await.alarms().await;
            let has_alarm = alarms.iter().any(|it| it.kind == Alarm::CORRUPT && it.outvoted);
            is_replaced = !has_alarm && is_intact().await;
            ensure(has_alarm || is_replaced, alarms)
        })
        .await;
        if is_replaced {
            self.verify(group, &[node]).await;
        } else {
            cut_power(&[node]).await;
            started(node).await;
            let read = self.read(node, group, Consistency::Stale).await;
            check(Check::Repair, read.is_err(), || {
                format!("node {node} serves its corrupt replica")
            });
        }
        self.verify(group, &others).await;
        self.remove(group).await;
    }

    /// `group recover` must keep what the survivor has, and stop the old members when they return.
    pub(super) async fn lose_quorum(&self, id: i32) {
        let (group, survivor) = (self.found(id, 3).await, NodeId(draw(1..=3)));
        let early = started(survivor).await.recover(group).await;
        check(Check::Repair, early.is_err(), || "a group with a quorum is recovered".to_owned());
        let lost = &self.all_but(survivor)[..2];
        with_cluster(|it| it.workloads.doomed.extend(lost.iter().map(|node| (*node, group))));
        during(FaultKind::Kill, lost, async {
            within(Check::Repair, 6 * SECOND, "a recovery", async || {
                started(survivor).await.recover(group).await.map(drop).map_err(|it| it.to_string())
            })
            .await;
            if draw(0..2) == 0 {
                cut_power(&[survivor]).await;
            }
            self.verify(group, &[survivor]).await;
        })
        .await;
        for &node in lost {
            within(Check::Repair, 10 * SECOND, "an old replica to stop", async || {
                started(node).await;
                ensure(self.read(node, group, Consistency::Stale).await.is_err(), node)
            })
            .await;
        }
        for voters in [self.plan.members(), self.all_but(survivor)] {
            self.move_to(group, &voters).await;
            self.verify(group, &voters).await;
        }
        self.remove(group).await;
    }

    /// Adds a group on the first nodes, with some keys that all members have applied.
    async fn found(&self, id: i32, nodes: u32) -> GroupId {
        let options = self.plan.workload_group(id, "kv", 1..=nodes);
        let (group, members) = (options.group, &options.members);
        let add = async |it: &NodeId| started(*it).await.add_group(options.clone(), None).await;
        let added = join_all(members.iter().map(add)).await;
        check(Check::Repair, added.iter().all(Result::is_ok), || format!("group {id}: {added:?}"));
        self.verify(group, members).await;
        self.serve(group, members).await;
        within(Check::Service, 6 * SECOND, "equal digests", async || {
            let digest = async |it: &NodeId| started(*it).await.digest(group).await;
            let all = join_all(members.iter().map(digest)).await;
            ensure(all.iter().all(|it| it.is_ok() && *it == all[0]), all)
        })
        .await;
        group
    }

    async fn remove(&self, group: GroupId) {
        // Some nodes may lack it. The next health check finds a replica that has stayed.
        let remove = async |node| started(node).await.remove_group(group).await;
        join_all(self.plan.members().into_iter().map(remove)).await;
    }
}
