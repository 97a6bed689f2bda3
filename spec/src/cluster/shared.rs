//! The settings on which all nodes must agree. The catalog has them, and a node's configuration
//! only supplies those that it lacks.

use super::{BackupSettings, Intent, Observed, Record, Refusal, Settings};
use crate::{tenant::Domain, version::Release};
use alloc::boxed::Box;
use serde::{Deserialize, Serialize};

/// As much as a new tenant gets.
const QUOTA_BYTES: u64 = 2 << 30;

/// `None` means that nobody has chosen a value.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct SharedSettings {
    /// The parent domain of tenants' host names.
    pub tenant_domain: Option<Domain>,
    /// How long old revisions are kept; 0 keeps them until a client compacts.
    pub history_ms: Option<u64>,
    /// The default group's storage quota; 0 is unlimited.
    pub quota_bytes: Option<u64>,
    /// Scheduled backups. Once they are set, tenants keep a journal for them.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub backup: Option<Box<BackupSettings>>,
}

impl SharedSettings {
    /// Those of a new cluster. An older one gets no quota unasked, since it may be above any.
    pub fn of_new_cluster() -> Self {
        Self { quota_bytes: Some(QUOTA_BYTES), ..Self::default() }
    }

    /// Whether nothing is set.
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    /// These settings, and those of `other` that they lack.
    #[must_use]
    pub fn or(&self, other: &Self) -> Self {
        Self {
            tenant_domain: self.tenant_domain.as_ref().or(other.tenant_domain.as_ref()).cloned(),
            history_ms: self.history_ms.or(other.history_ms),
            quota_bytes: self.quota_bytes.or(other.quota_bytes),
            backup: self.backup.as_ref().or(other.backup.as_ref()).cloned(),
        }
    }

    /// The keys to which a node's configuration gives another value.
    pub fn overridden(&self, configured: &Self) -> impl Iterator<Item = &'static str> {
        let (applied, wanted) = (self.or(configured), configured.or(self));
        let is_seeded = applied.backup.as_ref().is_some_and(|it| it.is_seeded);
        let backup = |it: &Self| {
            let it = *it.backup.clone()?;
            let to = if is_seeded { Default::default() } else { it.to };
            Some(BackupSettings { id: 0, to, is_seeded, ..it })
        };
        let keys = [
            (applied.tenant_domain != wanted.tenant_domain, "[tenants] domain"),
            (applied.history_ms != wanted.history_ms, "[etcd] history_minutes"),
            (backup(&applied) != backup(&wanted), "[backup]"),
        ];
        keys.into_iter().filter_map(|(differs, key)| differs.then_some(key))
    }
}

/// The record that takes the settings that the catalog lacks from the nodes' configurations. If those
/// disagree, the longest history wins, because compaction cannot be undone.
pub fn seed_settings(intent: &Intent, observed: &Observed) -> Option<Record> {
    let all = || observed.nodes().values().map(|it| &it.settings);
    let configured = SharedSettings {
        tenant_domain: all().find_map(|it| it.tenant_domain.clone()),
        history_ms: all().filter_map(|it| it.history_ms).max(),
        ..SharedSettings::default()
    };
    let before = &intent.settings().shared;
    let shared = before.or(&configured);
    (shared != *before).then(|| set(intent, &shared).ok())?
}

/// The record that changes the settings that `change` has.
pub(super) fn set(intent: &Intent, change: &SharedSettings) -> Result<Record, Refusal> {
    // Nodes of the previous release would ignore them, and their controller would drop them.
    if intent.version() < Release::CURRENT {
        return Err(Refusal::ClusterVersion);
    }
    if matches!(change.history_ms, Some(1..1_000)) {
        return Err(Refusal::History);
    }
    let before = intent.settings();
    Ok(Record::Settings(Settings { shared: change.or(&before.shared), ..before.clone() }))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{NodeId, cluster::NodeReport};
    use alloc::vec::Vec;

    fn settings(domain: Option<&str>, history_ms: Option<u64>) -> SharedSettings {
        let tenant_domain = domain.map(|it| it.parse().unwrap());
        SharedSettings { tenant_domain, history_ms, ..SharedSettings::default() }
    }

    fn reports(all: &[SharedSettings]) -> Observed {
        let mut observed = Observed::default();
        for (id, settings) in (1..).map(NodeId).zip(all.iter().cloned()) {
            observed.set_node(id, Some(NodeReport { settings, ..NodeReport::default() }));
        }
        observed
    }

    #[test]
    fn configurations_seed_the_catalog_once_and_only_an_operator_changes_it() {
        let files = [settings(None, Some(2_000)), settings(Some("a.test"), Some(9_000))];
        let (mut intent, observed) = (Intent::default(), reports(&files));
        assert_eq!(seed_settings(&intent, &observed), None);
        assert_eq!(set(&intent, &files[0]), Err(Refusal::ClusterVersion));

        let version = Some(Release::CURRENT);
        intent.extend([Record::Settings(Settings { version, ..Settings::default() })]);
        intent.extend(seed_settings(&intent, &observed));
        assert_eq!(intent.settings().shared, files[1]);

        assert_eq!(set(&intent, &settings(None, Some(999))), Err(Refusal::History));
        intent.extend(set(&intent, &settings(None, Some(0))));
        assert_eq!(intent.settings().shared, settings(Some("a.test"), Some(0)));
        assert_eq!(
            seed_settings(&intent, &reports(&[settings(Some("b.test"), Some(1_000))])),
            None
        );
    }

    #[test]
    fn only_a_key_that_both_have_can_differ() {
        let catalog = settings(Some("a.test"), None);
        let keys = |domain| Vec::from_iter(catalog.overridden(&settings(domain, Some(1_000))));
        assert_eq!(keys(Some("b.test")), ["[tenants] domain"]);
        assert!(keys(Some("a.test")).is_empty() && keys(None).is_empty());
    }
}
