//! Confines [`Groups`] to a tenant's group, and adds the caller to each request.

use super::{Groups, admission::Confirmation};
use crate::{asked, error};
use bytes::Bytes;
use roadstead_api::catalog::Catalog;
use roadstead_kv::tenant::envelop;
use roadstead_shard::Operation;
use roadstead_spec::{
    GroupId,
    tenant::{Caller, Denial, Doubt, Fingerprint, Policy, TenantId, TenantName},
};
use std::sync::Arc;
use tonic::Status;

/// What confines [`Groups`] to a tenant.
#[derive(Clone, Debug)]
pub(crate) struct Tenancy {
    pub(crate) id: TenantId,
    pub(crate) group: GroupId,
    /// `None` for work that all clients share, which must outlast each one's certificate.
    caller: Option<Caller>,
    pub(super) confirmation: Arc<Confirmation>,
    /// The node's own. They stay private, so that the tenant's services cannot reach them.
    node: Arc<Groups>,
}

impl Tenancy {
    /// Lists every field, so that a new one is not shared with tenants by accident.
    fn into_groups(self) -> Arc<Groups> {
        let node = &self.node;
        Arc::new(Groups {
            handle: node.handle.clone(),
            policy: asked::Policy {
                timeout: node.policy.timeout,
                jwt: node.policy.jwt.as_ref().map(|jwt| jwt.for_tenant(self.id)),
                default_group: Some(self.group),
                tokens: node.policy.tokens.clone(),
                may_name_group: false,
            },
            limits: node.limits,
            calls: node.calls.clone(),
            counters: node.counters.for_tenant(self.id),
            tenancy: Some(self),
        })
    }

    /// Reads the policy in the local catalog; `None` once the tenant is purged.
    pub(crate) fn with_policy<T>(&self, read: impl FnOnce(&Policy) -> T) -> Option<T> {
        let policy = |catalog: &Catalog| {
            let tenant = catalog.intent.groups().get(&self.group)?.tenant.as_ref()?;
            (tenant.policy.id == self.id).then(|| read(&tenant.policy))
        };
        self.node.handle.internal().with_catalog(policy).flatten()
    }

    /// Changes when terms may go back: with a forced recovery, or a restore of the cluster. It comes
    /// from the catalog, so nodes without a replica report the same cluster id as those with one.
    pub(super) fn lineage(&self) -> u64 {
        let lineage = |catalog: &Catalog| {
            let own = catalog.intent.groups().get(&self.group)?.incarnation;
            Some(own.0 ^ catalog.head.lineage.incarnation.0.rotate_left(32))
        };
        self.node.handle.internal().with_catalog(lineage).flatten().unwrap_or_default()
    }
}

impl Groups {
    pub(crate) const fn is_tenant(&self) -> bool {
        self.tenancy.is_some()
    }

    /// The tenant that has this name in the local catalog, whether or not it admits the client.
    pub(crate) fn find_tenant(
        self: &Arc<Self>,
        name: &TenantName,
        certificate: Option<Fingerprint>,
    ) -> Option<(Arc<Self>, Policy)> {
        let (group, policy, version) = self.handle.internal().with_catalog(|catalog| {
            let (group, tenant) = catalog.intent.resolve_tenant(name.as_str())?;
            Some((group, tenant.policy.clone(), catalog.intent.version()))
        })??;
        let (id, caller) = (policy.id, Some(Caller::new(policy.id, certificate).at(version)));
        let (node, confirmation) = (Arc::clone(self), Arc::default());
        Some((Tenancy { id, group, caller, confirmation, node }.into_groups(), policy))
    }

    /// The error for a name that the local catalog lacks.
    pub(crate) fn no_tenant(&self, name: &TenantName, is_current: bool) -> Status {
        let (denial, is_known) = (Denial::Unknown, self.knows_tenant(name.as_str()));
        let doubt = Doubt { denial, is_current, is_known, is_bound: false, group: None };
        error::of_verdict(doubt.verdict()).err().unwrap_or_else(error::cannot_know)
    }

    pub(super) fn knows_tenant(&self, name: &str) -> bool {
        self.handle.internal().with_catalog(|it| it.intent.knows_tenant(name)) == Some(true)
    }

    /// The same store, on behalf of no client.
    pub(crate) fn without_caller(self: &Arc<Self>) -> Arc<Self> {
        match &self.tenancy {
            Some(tenancy) => Tenancy { caller: None, ..tenancy.clone() }.into_groups(),
            None => Arc::clone(self),
        }
    }

    /// The client of a tenant, which each of its requests names in an envelope. Any other group
    /// would reject that.
    pub(super) fn caller(&self) -> Option<&Caller> {
        self.tenancy.as_ref()?.caller.as_ref()
    }

    /// Applies [`Self::with_caller`] to an operation.
    pub(crate) fn enveloped(&self, operation: Operation) -> Result<Operation, Status> {
        match operation {
            Operation::Query { bytes, consistency } => {
                Ok(Operation::Query { bytes: self.with_caller(bytes), consistency })
            }
            Operation::Write(command) => Ok(Operation::Write(self.with_caller(command))),
            Operation::Numbered(_) if self.is_tenant() => Err(error::not_for_tenants()),
            Operation::Numbered(_) => Ok(operation),
        }
    }

    /// Puts an encoded request of a tenant's client into its envelope.
    fn with_caller(&self, request: Bytes) -> Bytes {
        match self.caller() {
            Some(caller) => envelop(caller, &request),
            None => request,
        }
    }
}
