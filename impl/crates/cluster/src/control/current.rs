//! Reads the whole catalog for a backup.

use super::{ClusterHandle, store};
use roadstead_api::catalog::Catalog;
use roadstead_backup::CatalogCopy;
use roadstead_env::rt::time::timeout;
use std::time::Duration;

/// How long the catalog's quorum may take to confirm the local copy.
const CONFIRM_TIMEOUT: Duration = Duration::from_secs(2);

impl ClusterHandle {
    /// The current catalog or, without its quorum, this node's copy. `None` if it has no copy.
    pub async fn catalog_copy(&self) -> Option<CatalogCopy> {
        let mut catalog = self.catalog().read(Catalog::clone)?;
        let known = catalog.head;
        match timeout(CONFIRM_TIMEOUT, store::read(self, known.lineage.group, known)).await {
            Ok(Ok((head, records))) if head.lineage == known.lineage && head >= known => {
                catalog.head = head;
                catalog.intent.extend(records);
                Some(CatalogCopy::new(&catalog, true))
            }
            _ => Some(CatalogCopy::new(&catalog, false)),
        }
    }
}
