//! The calls by which programs and handlers use the catalog.

use crate::{Handle, Internal};
use roadstead_api::{
    catalog::{Applied, Catalog, Progress},
    tenants::TenantResponse,
    types::ErrorBody,
};
use roadstead_spec::{
    GroupId,
    cluster::{Request, SharedSettings, TenantRequest},
};
use std::{ops::RangeInclusive, time::Duration};
use tokio::sync::watch;

impl Handle {
    /// Whether the cluster has a catalog, even if this node has no copy of it yet.
    pub fn has_catalog(&self) -> bool {
        self.catalog().exists()
    }

    /// Records a requested change in the catalog, and attributes it to `caller` in the audit log.
    /// The controller then carries it out in the background; see [`Self::cluster_progress`].
    ///
    /// # Errors
    /// Fails if the request is rejected, or if the catalog does not exist or has no quorum.
    pub async fn change_cluster(
        &self,
        caller: &str,
        request: Request,
    ) -> Result<Applied, ErrorBody> {
        self.internal().cluster().change_cluster(caller, request).await
    }

    /// Returns the controller's remaining work for these groups. Waits up to `timeout` for a
    /// controller to be available.
    ///
    /// # Errors
    /// Fails if the catalog does not exist or has no quorum.
    pub async fn cluster_progress(
        &self,
        groups: RangeInclusive<GroupId>,
        timeout: Duration,
    ) -> Result<Progress, ErrorBody> {
        self.internal().cluster().cluster_progress(groups, timeout).await
    }

    /// Creates the catalog if there is none, and adds all unrecorded groups to it as pinned groups,
    /// whose members change only on request. With `rebuilds`, recreates a catalog that has lost its
    /// quorum from the newest copy on any node.
    ///
    /// # Errors
    /// Fails if a node is down, or if there is no lost catalog to
    /// rebuild.
    pub async fn adopt_cluster(&self, caller: &str, rebuilds: bool) -> Result<Applied, ErrorBody> {
        self.internal().cluster().adopt_cluster(caller, rebuilds).await
    }

    /// Creates, changes or deletes a tenant, and attributes that to `caller` in the audit log.
    /// Returns once the tenant's group enforces the change. The exception is a purge, which does
    /// not wait if the group has no leader.
    ///
    /// # Errors
    /// Fails if the request is rejected, or the catalog has no quorum. After
    /// [`ErrorCode::OutcomeUnknown`](roadstead_api::types::ErrorCode::OutcomeUnknown), the
    /// change may still take effect.
    pub async fn change_tenant(
        &self,
        caller: &str,
        request: TenantRequest,
    ) -> Result<TenantResponse, ErrorBody> {
        self.internal().cluster().change_tenant(caller, request).await
    }
}

impl Internal<'_> {
    /// Reads this node's copy of the catalog, which may be stale. `read` holds up its updates.
    pub fn with_catalog<T>(self, read: impl FnOnce(&Catalog) -> T) -> Option<T> {
        self.0.catalog().read(read)
    }

    /// Follows that copy.
    pub fn watch_catalog(self) -> watch::Receiver<Option<Catalog>> {
        self.0.catalog().watch()
    }

    /// The settings on which all nodes must agree, as this node knows them.
    pub fn shared_settings(self) -> SharedSettings {
        self.0.catalog().shared_settings()
    }

    /// Whether the cluster has tenants, or may have some.
    pub fn has_tenants(self) -> bool {
        self.0.catalog().has_tenants()
    }
}
