//! The tenants in a backup.
//!
//! A tenant's stored policy is never restored. An existing group keeps its own, and a new group
//! gets the one in the saved catalog as its genesis. Its first genesis may accept certificates that
//! were revoked later.

use super::Part;
use roadstead_kv::tenant::{genesis, parse_genesis};
use roadstead_spec::{
    GroupId,
    cluster::{Intent, Tenant},
    tenant::{Policy, TENANT, TenantState},
};

impl Part {
    /// The genesis of a group that is created for this part.
    pub fn genesis(&self) -> String {
        match (&self.tenant, &self.saved) {
            (Some(tenant), _) => genesis(&tenant.policy),
            (None, Some((header, _))) => header.origin.genesis.clone(),
            (None, None) => String::new(),
        }
    }

    /// Directs a part that [has keys](Self::has_keys) to an existing tenant.
    #[must_use]
    pub fn into_tenant(self, group: i32, policy: &Policy) -> Self {
        let tenant = Some(Box::new(Tenant::new(policy.clone())));
        Self { group, service: TENANT.to_owned(), tenant, ..self }
    }

    /// A tenant that the saved catalog lacks admits nobody, until an operator decides otherwise.
    pub(super) fn find_tenant(&self, intent: Option<&Intent>) -> Option<Box<Tenant>> {
        let (header, _) = self.saved.as_ref().filter(|_| self.service == TENANT)?;
        let mut first = parse_genesis(&header.origin.genesis).ok()?;
        let listed =
            intent.and_then(|it| it.groups().get(&GroupId::new(header.group)?)?.tenant.clone());
        listed.filter(|it| it.policy.id == first.id).or_else(|| {
            (first.state, first.is_public) = (TenantState::Suspended, false);
            first.certificates.clear();
            Some(Box::new(Tenant::new(first)))
        })
    }
}
