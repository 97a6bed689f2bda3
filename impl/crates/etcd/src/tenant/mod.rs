//! Serves a tenant as a whole etcd.
//!
//! Each connection of a tenant gets an [`Etcd`] of its own, whose default group is the tenant's.
//! The services know no other. [`requests`] adds the caller to all that they send to it.
//!
//! The group decides who is admitted. The node's copy of the catalog only rejects clients early.

mod login;
mod members;
mod requests;

pub(super) use self::members::Dialled;

use crate::{
    Etcd, Services, Share,
    asked::{self, Asked},
    error,
    shared::Shared,
};
use roadstead_base::catalog::Catalog;
use roadstead_kv::NodeRequest;
use roadstead_net::tls::ClientName;
use roadstead_rt::time::sleep;
use roadstead_spec::{
    GroupId,
    tenant::{Caller, Denial, Fingerprint, Policy, TenantId, TenantName, TenantState},
};
use std::{sync::Arc, time::Duration};
use tonic::Status;

/// How often an open stream checks its client against the local catalog.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// After this many checks it also asks the group, since that catalog may be stale.
const CHECKS_PER_QUERY: usize = 5;

/// The services of one connection to a tenant.
#[derive(Clone, Debug)]
pub(super) struct Tenant(Services);

/// What confines a [`Shared`] to a tenant.
#[derive(Clone, Debug)]
pub(super) struct Tenancy {
    id: TenantId,
    pub(super) group: GroupId,
    /// `None` for work that all clients share, which must outlast each one's certificate.
    caller: Option<Caller>,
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
        let (etcd, policy) = match find().await {
            Err(why) if error::is_denial(&why) => {
                node.0.handle.internal().refresh_catalog().await;
                find().await?
            }
            found => found?,
        };
        let tenant = Some(Tenant(Self::new(&etcd)));
        Ok(Share {
            tenant,
            client,
            audit: None,
            is_admin: false,
            ..node.0.tenant_share(share, &policy, certificate)
        })
    }
}

impl Tenant {
    /// The services for the next call, unless the catalog rejects the client.
    pub(super) async fn admit(&self) -> Result<Services, Status> {
        let shared = &self.0.etcd().0;
        if shared.check_catalog().is_err() {
            // The tenant may just have been resumed.
            Box::pin(shared.handle.internal().refresh_catalog()).await;
            shared.check_catalog()?;
        }
        Ok(self.0.clone())
    }
}

impl Etcd {
    async fn find_tenant(
        &self,
        name: &TenantName,
        certificate: Option<Fingerprint>,
        dialled: Option<Dialled>,
    ) -> Result<(Self, Policy), Status> {
        let found = self.0.handle.internal().with_catalog(|catalog| {
            let (group, tenant) = catalog.intent.resolve_tenant(name.as_str())?;
            Some((group, tenant.policy.clone()))
        });
        let (group, policy) = found.flatten().ok_or_else(|| error::denied(Denial::Unknown))?;
        let (id, caller) = (policy.id, Some(Caller::new(policy.id, certificate)));
        let etcd = Tenancy { id, group, caller, dialled, node: self.clone() }.into_etcd();
        if certificate.is_none() && !policy.is_public {
            // Only the group knows whether the client could log in. If it cannot, it must not learn
            // that the tenant exists.
            match etcd.0.check_group().await {
                Err(why) if !error::is_denial(&why) && policy.state == TenantState::Deleted => {
                    return Err(error::denied(Denial::Unknown));
                }
                checked => checked?,
            }
        }
        etcd.0.check_catalog()?;
        Ok((etcd, policy))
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

    /// Waits until the client of a stream has lost its tenant. This ends idle streams. It does not
    /// protect data, since the group checks the client before anything is sent.
    pub(super) async fn denied(&self) -> Status {
        if !self.is_tenant() {
            return std::future::pending().await;
        }
        loop {
            for _ in 0..CHECKS_PER_QUERY {
                sleep(CHECK_INTERVAL).await;
                if let Err(why) = self.check_catalog() {
                    return why;
                }
            }
            match Box::pin(self.check_group()).await {
                Err(why) if error::is_denial(&why) => return why,
                _ => {}
            }
        }
    }

    fn check_catalog(&self) -> Result<(), Status> {
        let Some(tenancy @ Tenancy { caller: Some(caller), .. }) = &self.tenancy else {
            return Ok(());
        };
        // The catalog does not know whether authentication is enabled, so the group decides that.
        let admitted = tenancy.with_policy(|policy| policy.admit(caller, true));
        admitted.unwrap_or(Err(Denial::Deleted)).map_err(error::denied)
    }

    /// A stale read, which does not wake a sleeping group.
    async fn check_group(&self) -> Result<(), Status> {
        let asked = &Asked { require_leader: false, ..Asked::by_this_node() };
        self.node_query::<u64>(asked, self.default_group()?, &NodeRequest::Size, true)
            .await
            .map(drop)
    }
}
