//! The calls by which handlers and programs manage tenants, on any node.

use super::{
    ClusterHandle,
    client::{DISCOVERY, FAILOVER, shortened},
    message::{Call, Reply, TenantCall, TenantVersion, failure, refused_tenant, unavailable},
};
use roadstead_api::{
    tenants::TenantResponse,
    types::{ErrorBody, ErrorCode},
};
use roadstead_env::{random, rt::retry::Retry};
use roadstead_spec::{
    GroupId,
    cluster::{FIRST_TENANT_GROUP, Refusal, Replica, ReplicaState, TenantChange, TenantRequest},
    tenant::{TENANT, TenantId},
};

impl ClusterHandle {
    /// Creates, changes or deletes a tenant, through the controller.
    pub async fn change_tenant(
        &self,
        caller: &str,
        request: TenantRequest,
    ) -> Result<TenantResponse, ErrorBody> {
        if let TenantChange::Create(settings) | TenantChange::Set(settings) = &request.change {
            settings.check().map_err(|why| refused_tenant(&request.name, &why.into()))?;
        }
        let (caller, change) = (shortened(caller), shortened(&describe(&request)));
        tracing::info!(caller, tenant = %request.name, change, "requesting a change to a tenant");
        let new_id = TenantId::new(random::seed());
        let mut call = TenantCall { caller, change, request, seen: None, new_id };
        let mut response = self.call_about_tenant(&mut call).await?;
        if call.request.change == TenantChange::Purge
            && let Some(tenant) = &mut response.tenant
        {
            // The first call has only sealed the group.
            if !tenant.is_purging {
                call.request.id = Some(tenant.id);
                self.call_about_tenant(&mut call).await?;
                tenant.is_purging = true;
            }
            response.warnings.extend((!tenant.is_effective).then(|| {
                "the tenant's group has not confirmed the deletion, so its name stays taken until \
                 every node has deleted its replica or has been removed"
                    .to_owned()
            }));
        }
        Ok(response)
    }

    /// Repeats a call for a while if it is refused for a reason that may pass.
    async fn call_about_tenant(&self, call: &mut TenantCall) -> Result<TenantResponse, ErrorBody> {
        let mut retry = None;
        loop {
            let is_current = self.refresh_catalog().await;
            call.seen =
                self.catalog().read(|it| TenantVersion::of(&it.intent, &call.request)).flatten();
            // A retry must not hit a later tenant of the same name.
            let is_clear = self
                .catalog()
                .read(|it| !roadstead_spec::cluster::is_ambiguous(&call.request, &it.intent))
                == Some(true);
            if is_current && is_clear && !matches!(call.request.change, TenantChange::Create(_)) {
                call.request.id = call.request.id.or(call.seen.map(|it| it.id));
            }
            let why = match self
                .call_controller(Call::Tenant(Box::new(call.clone())), FAILOVER)
                .await?
            {
                Reply::Tenant(response) => return Ok(*response),
                Reply::Failed(why) => why,
                _ => return Err(unavailable("the cluster controller sent a malformed response")),
            };
            let retry = retry.get_or_insert_with(|| Retry::within(DISCOVERY));
            if why.code != ErrorCode::Unavailable || !retry.pause().await {
                return Err(why);
            }
        }
    }

    /// Keeps new tenants from getting these group ids, while this node is up.
    pub fn reserve_groups(&self, groups: impl IntoIterator<Item = GroupId>) {
        let groups = groups.into_iter().filter(|it| *it >= FIRST_TENANT_GROUP);
        self.catalog().reserved.lock().extend(groups);
    }

    /// Whether an operator may add this group directly on this node. Only a restore, which adds it
    /// closed, may add a tenant's group.
    pub async fn check_added_group(
        &self,
        id: GroupId,
        service: &str,
        genesis: &str,
        is_closed: bool,
    ) -> Result<(), ErrorBody> {
        let bad = |why: String| failure(ErrorCode::BadRequest, why, None);
        if service != TENANT {
            let is_taken = self
                .catalog()
                .read(|it| it.intent.groups().get(&id).is_some_and(|it| it.service == TENANT));
            return if is_taken == Some(true) {
                Err(bad(Refusal::TenantGroup(id).to_string()))
            } else {
                Ok(())
            };
        } else if !is_closed {
            return Err(bad(Refusal::TenantService.to_string()));
        }
        let policy = roadstead_kv::tenant::parse_genesis(genesis).map_err(bad)?;
        self.refresh_catalog().await;
        let checked = self.catalog().read(|it| it.intent.check_restored_tenant(id, &policy));
        checked.unwrap_or(Ok(())).map_err(|why| refused_tenant(&policy.name, &why.into()))
    }

    /// Whether an operator may delete this node's replica directly. That of a tenant must have been
    /// purged, have failed, or no longer be part of its group.
    pub async fn check_removed_group(&self, id: GroupId) -> Result<(), ErrorBody> {
        let replica = self.node.group(id).await.as_ref().map(Replica::from);
        let Some(replica) =
            replica.filter(|it| it.service == TENANT && it.state != ReplicaState::Failed)
        else {
            return Ok(());
        };
        self.refresh_catalog().await;
        let is_spare = self.catalog().read(|catalog| {
            let record = catalog.intent.groups().get(&id);
            record.is_some_and(|it| {
                replica.generation <= it.generation
                    && (replica.incarnation != it.incarnation || !it.involves(self.catalog().node))
            })
        });
        match is_spare {
            Some(true) => Ok(()),
            _ => Err(failure(ErrorCode::BadRequest, Refusal::TenantGroup(id), None)),
        }
    }
}

/// The request for the audit log, whose entries are too short for whole fingerprints.
fn describe(request: &TenantRequest) -> String {
    let (mut change, mut certificates) = (request.change.clone(), Vec::new());
    if let TenantChange::Create(it) | TenantChange::Set(it) = &mut change {
        let added = it.certificates.drain(..).map(|it| ("add", it.fingerprint));
        for (verb, fingerprint) in it.revoke.drain(..).map(|it| ("revoke", it)).chain(added) {
            let hex = fingerprint.to_string();
            certificates.push(format!(", {verb} certificate {hex:.16}"));
        }
    }
    let change = serde_json::to_string(&change).unwrap_or_default();
    format!("tenant {}: {}{}", request.name, change.trim_matches('"'), certificates.concat())
}
