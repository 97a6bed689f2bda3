//! Publishes the condition of each member after a turn.

use crate::{
    callers::Callers,
    conditions::{NotApplying, Published},
    events::Kind,
    hooks::Hooks,
    options::{NodeOptions, first_incarnation},
    router::Server,
    status::Surveyed,
};
use roadstead_cluster::catalog::LocalCatalog;
use roadstead_shard::{Condition, Millis, Shard};
use roadstead_spec::{GroupId, cluster::CATALOG};
use roadstead_store::Registry;

/// Passes changed conditions from the shard to everything that follows them.
pub(crate) struct ConditionHandler<'a> {
    pub(crate) shard: &'a mut Shard,
    pub(crate) registry: &'a Registry,
    pub(crate) options: &'a NodeOptions,
    pub(crate) conditions: &'a Published,
    pub(crate) router: &'a Server,
    pub(crate) surveyed: &'a mut Surveyed,
    pub(crate) callers: &'a mut Callers,
    pub(crate) not_applying: &'a mut NotApplying,
    pub(crate) catalog: &'a LocalCatalog,
    pub(crate) hooks: &'a mut dyn Hooks,
}

impl ConditionHandler<'_> {
    /// After each turn, and before its answers leave.
    pub(crate) fn publish_conditions(&mut self, now: Millis) {
        let changed = self.shard.take_conditions();
        if changed.is_empty() {
            return;
        }
        let mut published = self.conditions.lock();
        for (group, condition) in changed {
            self.router.condition_changed(group);
            self.catalog.journal.note(Some(group));
            let is_catalog = self.registry.group(group).is_some_and(|it| it.service == CATALOG);
            let leads = condition.is_some_and(|it| it.leader == Some(self.options.node));
            self.hooks.lead_catalog(group, is_catalog && leads);
            self.note_members(now, group, condition.filter(|_| leads));
            // Clients never wait for the catalog, so it has no bearing on readiness.
            if is_catalog {
                continue;
            }
            self.callers.listeners.changed(self.shard, self.options.node, group);
            let condition = condition
                .map(|it| Condition { lineage: it.lineage ^ self.refounding(group), ..it });
            if published.set(group, condition) == Some(self.options.node) {
                let text = || format!("was elected in group {group}");
                self.surveyed.events.note_group(now, Kind::Leader, group, text);
            }
            self.surveyed.events.note_leader(now, group, condition);
            self.not_applying.set(group, condition);
        }
        drop(published);
        self.conditions.notify();
        self.not_applying.log(self.options.node);
    }

    /// `led` is the group's condition if this node leads it.
    fn note_members(&mut self, now: Millis, group: GroupId, led: Option<Condition>) {
        let status = led
            .filter(|it| it.configured_at.0 > 0)
            .and_then(|_| self.shard.reports().status(group));
        let is_changing = status.and_then(|it| it.configuration).is_some_and(|it| it.changing);
        let record = led.and_then(|_| self.registry.group(group));
        let recovered = record.filter(|it| it.incarnation != first_incarnation(self.options, it));
        self.surveyed.note_members(now, group, is_changing, recovered.map(|it| it.members.len()));
    }

    /// 0 for the first generation of a group as it was founded. A later generation, and a group that
    /// was recovered from one member, may have lower terms and revisions than clients have seen.
    fn refounding(&self, group: GroupId) -> u64 {
        let Some(record) = self.registry.group(group) else { return 0 };
        let first = first_incarnation(self.options, record);
        if record.generation == 1 && record.incarnation == first { 0 } else { record.incarnation.0 }
    }
}

#[cfg(test)]
mod tests {
    use crate::tests::{id, raft, run, stepped};

    #[test]
    fn a_later_generation_has_another_lineage() {
        run(async {
            let second = crate::GroupOptions { generation: 2, ..raft(2, "text", &[1]) };
            let incarnation = second.incarnation(0).0;
            let mut node = stepped(&[raft(1, "text", &[1]), second]).await;
            assert_eq!(
                [1, 2].map(|it| node.condition_handler().refounding(id(it))),
                [0, incarnation]
            );
        });
    }
}
