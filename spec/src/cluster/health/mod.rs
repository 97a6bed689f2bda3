//! The one verdict on a cluster's health, which status, console, metrics and probes all show.
//!
//! It takes a [`Survey`] rather than the controller's observations, because it must also work
//! without a catalog, and without the catalog's quorum.

mod cause;
mod group;
mod rollout;
mod survey;
mod tenant;
#[cfg(test)]
mod tests;
mod usage;
mod zones;

pub use cause::{Cause, Health};
pub use group::{GroupVerdict, Member};
pub use rollout::{CatchUp, groups_that_need};
pub use survey::{Fault, MemberState, NodeFacts, ReplicaFacts, Resources, Survey};
pub use tenant::TenantVerdict;
pub use usage::{TenantData, TenantFacts, TenantLoad, TenantUsage};

use super::{Intent, NodeState, Presence, Wait};
use crate::{GroupId, NodeId};
use alloc::{
    collections::{BTreeMap, BTreeSet},
    vec::Vec,
};
use zones::Zones;

/// The threshold of etcd's alert rules.
const SLOW_SYNC_MS: u64 = 500;
const RENEWAL_SECONDS: i64 = 14 * 24 * 3_600;

/// The result of [`health`].
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct Verdict {
    /// The worst that any cause allows.
    pub health: Health,
    /// The user's groups, including those that should exist and do not.
    pub groups: BTreeMap<GroupId, GroupVerdict>,
    /// Those of them that belong to a tenant.
    pub tenants: BTreeMap<GroupId, TenantVerdict>,
    /// The group that stores the catalog.
    pub catalog: Option<GroupVerdict>,
    /// Each cause, with the groups that it is known to affect.
    pub causes: BTreeMap<Cause, Vec<GroupId>>,
}

/// Compares what the nodes report with what the catalog intends, if there is one.
pub fn health(intent: Option<&Intent>, survey: &Survey) -> Verdict {
    let (zones, mut verdict) = (Zones::new(intent, survey), Verdict::default());
    let judge = |id| group::judge(id, intent.and_then(|it| it.groups().get(&id)), survey, &zones);
    let listed = intent.iter().flat_map(|it| it.groups()).filter(|it| it.1.is_listed());
    let mut ids = BTreeSet::from_iter(listed.map(|it| *it.0));
    ids.extend(survey.replicas.keys().chain(&survey.default_groups));
    ids.retain(|id| survey.catalog != Some(*id) && survey.only.is_none_or(|only| only == *id));
    let have_all_responded = survey.nodes.values().all(|it| it.presence == Presence::Up);
    for id in ids {
        if let Some(group) = judge(id) {
            group.causes.iter().for_each(|cause| verdict.add(*cause, [id]));
            verdict.groups.insert(id, group);
        } else if survey.default_groups.contains(&id) && have_all_responded {
            verdict.add(Cause::NoDefaultGroup, [id]);
        }
    }
    if survey.is_open {
        verdict.add(Cause::Open, []);
    }
    if survey.default_groups.len() > 1 {
        verdict.add(Cause::DefaultGroupsDiffer, survey.default_groups.iter().copied());
    }
    verdict.check_nodes(intent, survey);
    if let Some(intent) = intent {
        verdict.catalog = survey.catalog.and_then(judge);
        verdict.check_catalog(intent, survey);
        verdict.check_repairs(intent, survey);
        verdict.check_tenants(intent, survey);
    }
    for id in &survey.no_space {
        if verdict.groups.contains_key(id) && !verdict.tenants.contains_key(id) {
            verdict.add(Cause::Quota, [*id]);
        }
    }
    verdict.health = verdict.causes.keys().map(|it| it.health()).max().unwrap_or_default();
    verdict
}

impl Verdict {
    fn add(&mut self, cause: Cause, groups: impl IntoIterator<Item = GroupId>) {
        self.causes.entry(cause).or_default().extend(groups);
    }

    fn check_nodes(&mut self, intent: Option<&Intent>, survey: &Survey) {
        for (&id, node) in &survey.nodes {
            let is_replaced = |intent: &Intent| {
                let record = intent.nodes().get(&id);
                record.is_some_and(|it| it.is_dead || it.state == NodeState::Removed)
                    && !intent.groups().values().any(|it| it.involves(id))
            };
            match node.presence {
                Presence::Up => self.check_resources(id, node.resources),
                Presence::Silent => self.add(Cause::NodeSilent(id), []),
                _ if intent.is_some_and(is_replaced) => self.add(Cause::NodeReplaced(id), []),
                Presence::Down => self.add(Cause::NodeDown(id), []),
            }
        }
        let alive = survey.nodes.values().filter(|it| it.presence != Presence::Down).count();
        if survey.is_from_one_node && survey.nodes.len() > 2 && alive == 1 {
            self.add(Cause::Isolated, []);
        }
        for (position, (.., group)) in survey.alarms.keys().enumerate() {
            self.add(Cause::Alarm(position), *group);
        }
    }

    fn check_resources(&mut self, node: NodeId, resources: Resources) {
        let Resources { free_bytes, reserve_bytes, sync_ms, expiry_seconds } = resources;
        // Below the reserve, the node raises an alarm.
        if (reserve_bytes..reserve_bytes.saturating_mul(2)).contains(&free_bytes) {
            self.add(Cause::DiskLow(node), []);
        }
        if sync_ms > SLOW_SYNC_MS {
            self.add(Cause::DiskSlow(node), []);
        }
        for (is_authority, left) in [false, true].into_iter().zip(expiry_seconds) {
            if let Some(seconds_left) = left.filter(|it| *it < RENEWAL_SECONDS) {
                self.add(Cause::Certificate { node, is_authority, seconds_left }, []);
            }
        }
    }

    fn check_catalog(&mut self, intent: &Intent, survey: &Survey) {
        let cause = self.catalog.as_ref().map_or(Some(Cause::CatalogUnavailable), |catalog| {
            match catalog.health {
                Health::Unavailable => Some(Cause::CatalogUnavailable),
                Health::Unknown => None,
                _ if survey.controller_ms.is_none() => Some(Cause::NoController),
                // A node that is down is reported by itself.
                _ => (catalog.causes.iter().any(|it| *it != Cause::MemberDown))
                    .then_some(Cause::CatalogDegraded),
            }
        });
        cause.into_iter().for_each(|cause| self.add(cause, []));
        if intent.settings().is_restored {
            self.add(Cause::Restored, []);
        } else if intent.settings().is_paused {
            self.add(Cause::Paused, []);
        }
        for (node, configured) in &survey.configured {
            for key in intent.settings().shared.overridden(configured) {
                self.add(Cause::Overridden(*node, key), []);
            }
        }
    }

    fn check_tenants(&mut self, intent: &Intent, survey: &Survey) {
        for (id, record) in intent.tenants() {
            let Some(group) = self.groups.get(&id) else { continue };
            let tenant = tenant::judge(id, record, group, intent.settings(), survey);
            tenant.causes.iter().for_each(|cause| self.add(*cause, [id]));
            self.tenants.insert(id, tenant);
        }
        survey.anonymous.iter().for_each(|id| self.add(Cause::OpenToTenants, [*id]));
    }

    fn check_repairs(&mut self, intent: &Intent, survey: &Survey) {
        // A group without a leader has a more specific cause of its own.
        for &wait in survey.waiting.keys().filter(|it| !it.is_progress() && **it != Wait::NoLeader)
        {
            let tasks = survey.tasks.iter().filter(|it| it.1.wait == wait).map(|it| *it.0);
            self.add(Cause::Blocked(wait), tasks.filter(|id| survey.catalog != Some(*id)));
        }
        for (&node, record) in intent.nodes() {
            let is_draining = record.state == NodeState::Draining;
            if is_draining || (record.is_dead && survey.presence(node) == Presence::Down) {
                let left = intent
                    .groups()
                    .iter()
                    .filter(|(_, it)| it.is_listed() && it.members.voters.contains(node));
                for (id, group) in left {
                    let stays = group.is_pinned && !is_draining;
                    self.add(
                        if stays { Cause::Pinned(node) } else { Cause::Evacuating(node) },
                        [*id],
                    );
                }
            }
        }
    }
}
