//! Collects a node's [`Diagnostics`], without waking any group.

use super::StatusView;
use crate::clock::millis;
use roadstead_api::health::Diagnostics;
use roadstead_net::tls::Protection;
use roadstead_spec::{NodeId, cluster::CATALOG};

impl StatusView<'_> {
    pub(crate) fn diagnostics(&self) -> Diagnostics {
        let (mut found, now) = (Diagnostics::default(), millis(self.started));
        for record in self.registry.groups() {
            if record.service == CATALOG {
                found.catalogs.extend(self.shard.reports().status(record.group));
                let trouble = self.shard.reports().summary(record.group).and_then(|it| it.trouble);
                found.faults.extend(trouble.map(|it| (record.group, it.into())));
            }
            // The reason in a closed replica's status is the closure. A lag has an alarm of its own.
            if let Some(closure) = self.shard.reports().closure(record.group)
                && self
                    .shard
                    .reports()
                    .summary(record.group)
                    .and_then(|it| it.trouble)
                    .is_some_and(|it| it.is_lag())
            {
                found.faults.insert(record.group, closure.into());
            }
            if self.shard.reports().tenant_data(record.group).is_some_and(|it| it.no_space) {
                found.no_space.push(record.group);
            }
        }
        found.changes.extend(self.surveyed.changing.iter().filter_map(|(&group, since)| {
            let status = self.shard.reports().status(group)?;
            let voters = status.configuration.filter(|it| it.changing)?.voters.into_iter();
            let joining = voters.filter(|it| !status.members.contains(it)).map(NodeId);
            Some((group, (now.0.saturating_sub(since.0), joining.collect())))
        }));
        let status = self.status();
        (found.peers, found.named_alarms) = (status.peers, status.named_alarms);
        let tls = self.options.tls.as_ref();
        found.admits_anonymous = tls.is_none_or(|it| it.demands.clients != Protection::Certificate);
        found.configured = self.options.shared_settings();
        found.resources = self.report().resources();
        found.recovered.clone_from(&self.surveyed.recovered);
        found
    }
}
