//! Serves a tenant as a whole etcd.
//!
//! Each connection of a tenant gets an [`Etcd`] of its own, whose default group is the tenant's.
//! The services know no other. [`requests`] adds the caller to all that they send to it.
//!
//! The group decides who is admitted. The node's copy of the catalog only rejects clients early.
//! [`admission`] keeps both from deciding by an old policy.

mod admission;
mod login;
mod members;
mod requests;

pub(super) use self::members::Dialled;

use crate::{Etcd, Services, Share, asked, error, shared::Shared};
use roadstead_base::catalog::Catalog;
use roadstead_net::tls::ClientName;
use roadstead_spec::{
    GroupId,
    tenant::{Caller, Denial, Doubt, Fingerprint, Policy, TenantId, TenantName},
};
use std::sync::Arc;
use tonic::Status;

/// The services of one connection to a tenant.
#[derive(Clone, Debug)]
pub(super) struct Tenant(Services);

/// What confines a [`Shared`] to a tenant.
#[derive(Clone, Debug)]
pub(super) struct Tenancy {
    pub(super) id: TenantId,
    pub(super) group: GroupId,
    /// `None` for work that all clients share, which must outlast each one's certificate.
    caller: Option<Caller>,
    confirmation: Arc<admission::Confirmation>,
    pub(super) dialled: Option<Dialled>,
    /// The node's own API. Only [`members`] uses it, for the addresses of nodes.
    node: Etcd,
}

impl Services {
    /// Binds a connection to the tenant that has this name now. `dialled` is the server name that
    /// has selected it, if one has, and the port that the client used.
    ///
    /// # Errors
    /// If the tenant does not admit the client, or cannot be asked.
    pub async fn enter_tenant(
        &self,
        share: &Share,
        name: TenantName,
        certificate: Option<(Fingerprint, ClientName)>,
        dialled: Option<(String, Option<u16>)>,
    ) -> Result<Share, Status> {
        let (certificate, client) = certificate.unzip();
        let (node, dialled) = (self.etcd(), dialled.map(|(host, port)| Dialled { host, port }));
        if !node.0.handle.internal().await_catalog().await {
            return Err(error::no_catalog());
        }
        let find = || node.find_tenant(&name, certificate, dialled.clone());
        let (etcd, policy) = match find().filter(|(etcd, _)| etcd.0.check_catalog().is_ok()) {
            Some(found) => found,
            None => {
                let is_current = node.0.handle.internal().refresh_catalog().await;
                let Some(found) = find() else { return Err(node.no_tenant(&name, is_current)) };
                found.0.0.settle(is_current, false).await?;
                found
            }
        };
        let tenant = Some(Tenant(Self::new(&etcd)));
        Ok(Share {
            tenant,
            client,
            audit: share.audit.clone(),
            is_admin: false,
            ..node.0.tenant_share(share, &policy, certificate)
        })
    }
}

impl Tenant {
    /// The services for the next call, unless the catalog rejects the client.
    pub(super) async fn admit(&self) -> Result<Services, Status> {
        self.0.etcd().0.admit_caller().await.map(|()| self.0.clone())
    }
}

impl Etcd {
    /// The tenant that has this name in the local catalog, whether or not it admits the client.
    fn find_tenant(
        &self,
        name: &TenantName,
        certificate: Option<Fingerprint>,
        dialled: Option<Dialled>,
    ) -> Option<(Self, Policy)> {
        let (group, policy, version) = self.0.handle.internal().with_catalog(|catalog| {
            let (group, tenant) = catalog.intent.resolve_tenant(name.as_str())?;
            Some((group, tenant.policy.clone(), catalog.intent.version()))
        })??;
        let (id, caller) = (policy.id, Some(Caller::new(policy.id, certificate).at(version)));
        let (node, confirmation) = (self.clone(), Arc::default());
        Some((Tenancy { id, group, caller, confirmation, dialled, node }.into_etcd(), policy))
    }

    /// The error for a name that the local catalog lacks.
    fn no_tenant(&self, name: &TenantName, is_current: bool) -> Status {
        let (denial, is_known) = (Denial::Unknown, self.0.knows_tenant(name.as_str()));
        let doubt = Doubt { denial, is_current, is_known, is_bound: false, group: None };
        error::of_verdict(doubt.verdict()).err().unwrap_or_else(error::cannot_know)
    }

    /// The same store, on behalf of no client.
    pub(super) fn without_caller(&self) -> Self {
        match &self.0.tenancy {
            Some(tenancy) => Tenancy { caller: None, dialled: None, ..tenancy.clone() }.into_etcd(),
            None => self.clone(),
        }
    }
}

impl Tenancy {
    /// Lists every field, so that a new one is not shared with tenants by accident.
    fn into_etcd(self) -> Etcd {
        let node = Arc::clone(&self.node.0);
        Etcd(Arc::new(Shared {
            // The node's resources and settings.
            handle: node.handle.clone(),
            started: node.started,
            calls: node.calls.clone(),
            watches: node.watches.clone(),
            passwords: Arc::clone(&node.passwords),
            feeds: Arc::clone(&node.feeds),
            terms: Arc::clone(&node.terms),
            meter: Arc::clone(&node.meter),
            tenant_snapshots: Arc::clone(&node.tenant_snapshots),
            member_id: node.member_id,
            advertised: node.advertised.clone(),
            has_tls: node.has_tls,
            has_unix_peers: node.has_unix_peers,
            progress_interval: node.progress_interval,
            limits: node.limits,
            // What belongs to the default group.
            published: None,
            quota_bytes: None,
            initial_cluster: Default::default(),
            // The tenant's own.
            default_group: Some(self.group),
            cluster_id: self.id.get(),
            policy: asked::Policy {
                timeout: node.policy.timeout,
                jwt: node.policy.jwt.as_ref().map(|jwt| jwt.for_tenant(self.id)),
                default_group: Some(self.group),
                tokens: node.policy.tokens.clone(),
                may_name_group: false,
            },
            tenancy: Some(self),
        }))
    }

    /// Reads the policy in the local catalog; `None` once the tenant is purged.
    pub(super) fn with_policy<T>(&self, read: impl FnOnce(&Policy) -> T) -> Option<T> {
        let policy = |catalog: &Catalog| {
            let tenant = catalog.intent.groups().get(&self.group)?.tenant.as_ref()?;
            (tenant.policy.id == self.id).then(|| read(&tenant.policy))
        };
        self.node.0.handle.internal().with_catalog(policy).flatten()
    }

    /// Changes when terms may go back: with a forced recovery, or a restore of the cluster. It comes
    /// from the catalog, so nodes without a replica report the same cluster id as those with one.
    pub(super) fn lineage(&self) -> u64 {
        let lineage = |catalog: &Catalog| {
            let own = catalog.intent.groups().get(&self.group)?.incarnation;
            Some(own.0 ^ catalog.head.lineage.incarnation.0.rotate_left(32))
        };
        self.node.0.handle.internal().with_catalog(lineage).flatten().unwrap_or_default()
    }
}

impl Shared {
    pub(super) const fn is_tenant(&self) -> bool {
        self.tenancy.is_some()
    }
}
