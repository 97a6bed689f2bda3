//! Completes the [`Diagnostics`] of an event loop with what the node's other parts know.

use crate::Internal;
use roadstead_api::health::Diagnostics;
use roadstead_spec::{GroupId, NodeId};

impl Internal<'_> {
    /// Those of a peer, or of this node.
    pub async fn diagnostics(self, peer: Option<NodeId>) -> Option<Diagnostics> {
        let mut found = self.surveys().bare_diagnostics(peer).await?;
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
        found.tenants = self.surveys().tenant_facts(peer).await.unwrap_or_default();
        Some(found)
    }

    /// The groups that this node serves to clients with neither a certificate nor a login. Those of
    /// tenants are not among them.
    pub async fn open_groups(self) -> Vec<GroupId> {
        let own = self.surveys().bare_diagnostics(None).await;
        own.filter(|it| it.admits_anonymous).map(|_| self.anonymous_groups()).unwrap_or_default()
    }
}
