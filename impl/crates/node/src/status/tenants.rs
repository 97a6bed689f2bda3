//! Reports what tenants use on a node, without waking any group.

use super::StatusView;
use crate::survey::TenantsPage;
use roadstead_spec::{GroupId, cluster::health::TenantFacts};

/// Tenants that one turn of the event loop reports.
const PAGE_TENANTS: usize = 500;

impl StatusView<'_> {
    pub(crate) fn tenants_page(&self, from: GroupId) -> TenantsPage {
        let listed = self.catalog.read(|catalog| {
            let groups = catalog.intent.groups().range(from..).filter(|it| it.1.is_listed());
            let tenants = groups.filter_map(|(id, it)| Some((*id, it.tenant.as_ref()?.policy.id)));
            Vec::from_iter(tenants.take(PAGE_TENANTS + 1))
        });
        let listed = listed.unwrap_or_default();
        let page = listed.iter().take(PAGE_TENANTS).filter_map(|&(group, tenant)| {
            let mut facts = TenantFacts::default();
            facts.data = self.shard.reports().tenant_data(group);
            self.hooks.describe_tenant(group, tenant, &mut facts);
            (facts != TenantFacts::default()).then_some((group, facts))
        });
        (page.collect(), listed.get(PAGE_TENANTS).map(|it| it.0))
    }
}
