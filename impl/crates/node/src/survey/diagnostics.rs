//! Collects a node's [`Diagnostics`], without waking any group.

use super::{NodeReport, Question, Surveyed};
use crate::{Handle, Internal, open::millis, status::StatusView};
use roadstead_base::{env::clock::unix_time, health::Diagnostics};
use roadstead_net::tls::Protection;
use roadstead_shard::Millis;
use roadstead_spec::{
    GroupId, NodeId,
    cluster::{CATALOG, health::Resources},
};

impl Handle {
    /// The part that the node's event loop reports.
    async fn bare_diagnostics(&self, peer: Option<NodeId>) -> Option<Diagnostics> {
        let json: String =
            self.survey(peer, Question::Diagnostics { lists_kv_groups: false }).await.ok()?;
        serde_json::from_str(&json).ok()
    }
}

impl Internal<'_> {
    /// Those of a peer, or of this node.
    pub async fn diagnostics(self, peer: Option<NodeId>) -> Option<Diagnostics> {
        let mut found = self.0.bare_diagnostics(peer).await?;
        if peer.is_none() {
            let head = self.with_catalog(|catalog| catalog.head);
            found.head = self.0.has_catalog().then(|| head.unwrap_or_default());
            let conditions = self.conditions();
            for (id, trouble) in conditions.troubles() {
                found.faults.entry(id).or_insert_with(|| trouble.into());
            }
            found.default_group.extend(self.default_group());
            found.is_open = self.is_open();
        }
        if found.admits_anonymous && self.has_tenants() {
            found.anonymous = self.anonymous_groups();
        }
        found.tenants = self.tenant_facts(peer).await.unwrap_or_default();
        Some(found)
    }

    /// The groups that this node serves to clients with neither a certificate nor a login. Those of
    /// tenants are not among them.
    pub async fn open_groups(self) -> Vec<GroupId> {
        let own = self.0.bare_diagnostics(None).await;
        own.filter(|it| it.admits_anonymous).map(|_| self.anonymous_groups()).unwrap_or_default()
    }
}

impl NodeReport {
    /// Its disk and certificates, as of now.
    pub fn resources(&self) -> Resources {
        let (mut it, now) = (Resources::default(), unix_time().as_secs() as i64);
        (it.free_bytes, it.reserve_bytes) = (self.disk_free_bytes, self.reserve_bytes);
        it.sync_ms = (self.sync_seconds[1] * 1e3) as u64;
        it.expiry_seconds = self.certificates_end.map(|end| Some(i64::try_from(end?).ok()? - now));
        it
    }
}

impl Surveyed {
    /// Keeps the few groups that diagnostics list, so that a survey need not look at all others.
    /// `founders` is given for a group that has had a forced recovery.
    pub(crate) fn note_members(
        &mut self,
        now: Millis,
        group: GroupId,
        leads_change: bool,
        founders: Option<usize>,
    ) {
        let since = self.changing.remove(&group).unwrap_or(now);
        self.changing.extend(leads_change.then_some((group, since)));
        self.recovered.remove(&group);
        self.recovered.extend(founders.map(|count| (group, count)));
    }
}

impl StatusView<'_> {
    pub(super) fn diagnostics(&self) -> Diagnostics {
        let (mut found, now) = (Diagnostics::default(), millis(self.started));
        for record in self.registry.groups() {
            if record.service == CATALOG {
                found.catalogs.extend(self.shard.status(record.group));
                let trouble = self.shard.summary(record.group).and_then(|it| it.trouble);
                found.faults.extend(trouble.map(|it| (record.group, it.into())));
            }
            // The reason in a closed replica's status is the closure. A lag has an alarm of its own.
            if let Some(closure) = self.shard.closure(record.group)
                && self
                    .shard
                    .summary(record.group)
                    .and_then(|it| it.trouble)
                    .is_some_and(|it| it.is_lag())
            {
                found.faults.insert(record.group, closure.into());
            }
            if self.shard.tenant_data(record.group).is_some_and(|it| it.no_space) {
                found.no_space.push(record.group);
            }
        }
        found.changes.extend(self.surveyed.changing.iter().filter_map(|(&group, since)| {
            let status = self.shard.status(group)?;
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
