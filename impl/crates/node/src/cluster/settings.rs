//! This node's view of the settings on which all nodes must agree.

use crate::{Internal, NodeOptions};
use roadstead_spec::cluster::SharedSettings;

impl NodeOptions {
    /// What this configuration says. etcd's flags are not shared: each member follows its own.
    pub(crate) fn shared_settings(&self) -> SharedSettings {
        let mut it = SharedSettings::default();
        it.tenant_domain.clone_from(&self.tenant_domain);
        let history = self.etcd.history.filter(|_| self.etcd.member.is_none());
        it.history_ms = history.map(|it| u64::try_from(it.as_millis()).unwrap_or(u64::MAX));
        it.backup = self.backup.as_ref().map(|it| it.settings().into());
        it
    }
}

impl Internal<'_> {
    /// Those of this node's copy of the catalog, completed from its configuration.
    pub fn shared_settings(self) -> SharedSettings {
        let configured = &self.0.cluster.settings;
        let shared = self.with_catalog(|it| it.intent.settings().shared.or(configured));
        shared.unwrap_or_else(|| configured.clone())
    }
}
