//! Requests about groups.

use super::{Cluster, Decision, GROUPS_MAX, NewGroups};
use crate::{
    GroupId, Incarnation, NodeId,
    cluster::{
        Group, GroupState, Production, Record, Refusal, leaders,
        placement::{Draft, Planner},
    },
    pbft,
    raft::{Goal, VOTERS_MAX},
    tenant::TENANT,
};
use alloc::{format, string::ToString, vec::Vec};

const GENESIS_BYTES_MAX: usize = 64 << 20;

fn ids((first, last): (GroupId, GroupId)) -> Result<Vec<GroupId>, Refusal> {
    if !(0..GROUPS_MAX).contains(&(last.get() - first.get())) {
        return Err(Refusal::Range);
    }
    Ok((first.get()..=last.get()).filter_map(GroupId::new).collect())
}

fn check_replicas(id: GroupId, is_pbft: bool, replicas: usize) -> Result<(), Refusal> {
    let (least, most) = (if is_pbft { pbft::MEMBERS_MIN } else { 1 }, VOTERS_MAX);
    if (least..=most).contains(&replicas) {
        Ok(())
    } else {
        Err(Refusal::Replicas { id, least, most })
    }
}

impl Cluster<'_> {
    /// The record of a group that exists, even if it is not listed yet.
    fn existing(self, id: GroupId) -> Option<Group> {
        let record = self.intent.groups().get(&id);
        let replica = self.observed.newest(id, record).map(|it| it.1);
        let is_current = |it: &&Group| {
            it.state != GroupState::Deleted
                && replica.is_none_or(|replica| replica.generation == it.generation)
        };
        record.filter(is_current).cloned().or_else(|| Some(Group::adopted(replica?, record)))
    }

    pub(super) fn adopt_groups(self) -> Vec<Record> {
        let unlisted = self.observed.groups().into_iter().filter_map(|id| {
            let is_new = |it: &Group| it.is_listed() && Some(it) != self.intent.groups().get(&id);
            Some(Record::Group(id, self.existing(id).filter(is_new)?))
        });
        unlisted.collect()
    }

    /// The nodes that can create a replica once they have recovered.
    fn late_founders(self) -> Vec<NodeId> {
        let is_full = |node| self.observed.nodes().get(&node).is_some_and(|it| it.is_full);
        let nodes = self.intent.nodes().keys().copied();
        nodes.filter(|it| !self.intent.is_leaving(*it) && !is_full(*it)).collect()
    }

    pub(super) fn add_groups(self, new: &NewGroups) -> Decision {
        let (ids, is_pinned) = (ids((new.first, new.last))?, !new.members.is_empty());
        let replicas = if is_pinned { new.members.len() } else { new.replicas };
        check_replicas(new.first, new.is_pbft, replicas)?;
        new.members.iter().try_for_each(|node| self.check_up(node))?;
        if self.intent.settings().is_restored {
            return Err(Refusal::Restored);
        } else if ids.len().saturating_mul(new.genesis.len()) > GENESIS_BYTES_MAX {
            return Err(Refusal::TooLarge);
        }
        let mut planner = Planner::new::<Production>(self.intent, self.observed);
        let (founders, mut groups) = (planner.founders(new.is_pbft), Vec::new());
        let mut records = Vec::new();
        for id in ids {
            if let Some(group) = self.existing(id) {
                records.extend(self.complete(id, group, new)?);
                continue;
            }
            let before = self.intent.groups().get(&id);
            if before.is_some_and(|it| it.service == TENANT) {
                return Err(Refusal::TenantGroup(id));
            }
            if let Some(before) = before.filter(|it| it.generation >= new.generation) {
                return Err(Refusal::Deleted { id, generation: before.generation });
            }
            let goal = Goal { voters: new.members.clone(), ..Goal::default() };
            let mut draft = Draft { id, goal, allowed: founders.clone(), bytes: None };
            let has_all = planner.grow(&mut draft, replicas);
            // A minority that is down must not stop provisioning. It votes from the start, or the
            // group would depend on every other founder even after its return.
            if !has_all && new.service == TENANT && !new.is_pbft && founders.len() > replicas / 2 {
                draft.allowed = self.late_founders();
            }
            if !planner.grow(&mut draft, replicas) {
                return Err(Refusal::TooFewNodes { replicas, nodes: founders.len() });
            }
            let group = Group {
                state: GroupState::Creating,
                generation: new.generation,
                incarnation: incarnation(id, new, &draft.goal),
                service: new.service.clone(),
                is_pbft: new.is_pbft,
                genesis: Some(new.genesis.clone()),
                replicas,
                is_pinned,
                is_public: new.is_public,
                members: draft.goal,
                tombstones: before.map(|it| it.tombstones.clone()).unwrap_or_default(),
                ..Group::default()
            };
            groups.push((id, group));
        }
        let mut load = self.observed.leaders.clone();
        founders.iter().for_each(|it| load.add([*it], self.intent.next_leaders.of(*it)));
        let choices =
            groups.iter().map(|(id, it)| leaders::candidates(self.observed, *id, it, None));
        let leaders = leaders::balance(load, &Vec::from_iter(choices));
        for ((id, group), next_leader) in groups.into_iter().zip(leaders) {
            let next_leader = next_leader.filter(|_| !self.intent.settings().is_paused);
            records.push(Record::Group(id, Group { next_leader, ..group }));
        }
        Ok(records)
    }

    /// A group that exists counts as added if it is as requested. Founders may still lack it.
    fn complete(self, id: GroupId, it: Group, new: &NewGroups) -> Result<Option<Record>, Refusal> {
        let voters = &it.members.voters;
        let has_members = if new.members.is_empty() {
            it.replicas == new.replicas
        } else {
            *voters == new.members
        };
        let has_founders = it.index.0 == 0 && it.incarnation == incarnation(id, new, &it.members);
        let has_other_genesis = it.index.0 == 0 && !has_founders && !new.genesis.is_empty();
        if !has_members
            || has_other_genesis
            || (it.generation, &it.service, it.is_pbft)
                != (new.generation, &new.service, new.is_pbft)
        {
            let settings = format!(
                "{} on {} with the members {} in generation {}{}",
                it.service,
                if it.is_pbft { "pbft" } else { "raft" },
                Vec::from_iter(voters.iter().map(|it| it.to_string())).join(", "),
                it.generation,
                if has_members && has_other_genesis { ", with another genesis" } else { "" },
            );
            return Err(Refusal::Exists { id, settings });
        }
        let present = || {
            self.observed.replicas(id).filter(|(_, replica)| replica.incarnation == it.incarnation)
        };
        let is_partial = has_founders && (1..voters.len()).contains(&present().count());
        // If it has ever had a leader, the missing founders may have lost its data.
        let is_unused = it.is_pbft || present().all(|(_, replica)| replica.term.0 == 0);
        let state = if is_unused { GroupState::Creating } else { it.state };
        let genesis = Some(new.genesis.clone());
        Ok(is_partial.then_some(Record::Group(id, Group { state, genesis, ..it })))
    }

    fn listed(self, range: (GroupId, GroupId)) -> Result<Vec<(GroupId, Group)>, Refusal> {
        let listed = |id| Some((id, self.existing(id).filter(Group::is_listed)?));
        Ok(ids(range)?.into_iter().filter_map(listed).collect())
    }

    pub(super) fn set_groups(
        self,
        range: (GroupId, GroupId),
        replicas: Option<usize>,
        is_pinned: Option<bool>,
        is_public: Option<bool>,
    ) -> Decision {
        let set = |(id, mut group): (GroupId, Group)| {
            if group.service == TENANT && is_public == Some(true) {
                return Err(Refusal::TenantGroup(id));
            }
            replicas.map_or(Ok(()), |it| self.set_replicas(id, &mut group, it))?;
            if is_pinned == Some(true) {
                group.replicas = group.planned().voters.len();
            }
            group.is_pinned = is_pinned.unwrap_or(group.is_pinned);
            group.is_public = is_public.unwrap_or(group.is_public);
            Ok(Record::Group(id, group))
        };
        let groups = Some(self.listed(range)?).filter(|it| !it.is_empty());
        groups.ok_or(Refusal::NoSuchGroup)?.into_iter().map(set).collect()
    }

    pub(super) fn set_replicas(
        self,
        id: GroupId,
        group: &mut Group,
        replicas: usize,
    ) -> Result<(), Refusal> {
        check_replicas(id, group.is_pbft, replicas)?;
        // The controller promotes no learner that an operator has added.
        let may_vote = |it: &&NodeId| {
            !self.intent.is_leaving(**it) && !group.planned().learners.contains(**it)
        };
        let nodes = self.intent.nodes().keys().filter(may_vote).count();
        if replicas > nodes {
            return Err(Refusal::TooFewNodes { replicas, nodes });
        }
        (group.replicas, group.is_pinned) = (replicas, false);
        Ok(())
    }

    pub(super) fn remove_groups(
        self,
        range: (GroupId, GroupId),
        only: Option<Incarnation>,
    ) -> Decision {
        let remove = |(id, group): (GroupId, Group)| {
            // Such a group cannot report its name, so no request about a tenant can remove it.
            let is_orphan = group.tenant.is_none() && !self.observed.has_leader(id);
            if group.service == TENANT && !(is_orphan && range.0 == range.1) {
                return Err(Refusal::TenantGroup(id));
            }
            let seen = self.observed.replicas(id).map(|(_, it)| it.incarnation);
            Ok(Record::Group(id, group.deleted(seen.filter(|_| only.is_none()))))
        };
        let listed = self.listed(range)?.into_iter();
        listed
            .filter(|(_, it)| only.is_none_or(|only| only == it.incarnation))
            .map(remove)
            .collect()
    }
}

fn incarnation(id: GroupId, new: &NewGroups, founders: &Goal) -> Incarnation {
    Incarnation::of(new.salt, id, new.generation, &Vec::from_iter(founders.voters.iter()))
}
