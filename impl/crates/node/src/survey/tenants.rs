//! Reports what tenants use on a node, without waking any group.

use super::{NoReport, PAGES_MAX, Question};
use crate::{Internal, status::StatusView, tenants::Usage};
use roadstead_spec::{
    GroupId, NodeId,
    cluster::health::{TenantFacts, TenantLoad},
};
use std::collections::BTreeMap;

/// Tenants that one turn of the event loop reports.
const PAGE_TENANTS: usize = 500;

/// Some tenants, and the group at which the next page starts.
type Page = (BTreeMap<GroupId, TenantFacts>, Option<GroupId>);

impl Internal<'_> {
    /// The tenants that have a replica or clients on a peer, or on this node.
    pub async fn tenant_facts(
        self,
        peer: Option<NodeId>,
    ) -> Result<BTreeMap<GroupId, TenantFacts>, NoReport> {
        let (mut all, mut next) = (BTreeMap::new(), self.has_tenants().then_some(0));
        for _ in 0..PAGES_MAX {
            let Some(from) = next else { return Ok(all) };
            let json: String = self.0.survey(peer, Question::Tenants { from }).await?;
            let (page, rest): Page = serde_json::from_str(&json).or(Err(NoReport::Unanswered))?;
            all.extend(page);
            next = rest.map(GroupId::get).filter(|it| *it > from);
        }
        Err(NoReport::Unanswered)
    }
}

impl StatusView<'_> {
    pub(super) fn tenants_page(&self, from: GroupId) -> Page {
        let listed = self.handle.internal().with_catalog(|catalog| {
            let groups = catalog.intent.groups().range(from..).filter(|it| it.1.is_listed());
            let tenants = groups.filter_map(|(id, it)| Some((*id, it.tenant.as_ref()?.policy.id)));
            Vec::from_iter(tenants.take(PAGE_TENANTS + 1))
        });
        let listed = listed.unwrap_or_default();
        let page = listed.iter().take(PAGE_TENANTS).filter_map(|&(group, tenant)| {
            let mut facts = TenantFacts::default();
            facts.data = self.shard.tenant_data(group);
            facts.load = self.handle.internal().tenants().usage_of(tenant).as_ref().map(load);
            facts.restorable_at = self.handle.internal().restorable_at(group);
            (facts != TenantFacts::default()).then_some((group, facts))
        });
        (page.collect(), listed.get(PAGE_TENANTS).map(|it| it.0))
    }
}

fn load(usage: &Usage) -> TenantLoad {
    let mut load = TenantLoad::default();
    (load.connections, load.watches) = (usage.connections, usage.watches);
    (load.requests_per_second, load.throttled) = (usage.rate, usage.limited_by.is_some());
    load
}
