//! Requests about tenants.

use super::{Cluster, NewGroups};
use crate::{
    GroupId,
    cluster::{
        CERTIFICATES_MAX, FIRST_TENANT_GROUP, Group, Intent, Observed, Record, Refusal, Rules,
        Tenant, TenantChange, TenantInputs, TenantRefusal, TenantRequest, TenantSettings,
    },
    pbft,
    tenant::{Policy, TENANT, TenantState},
    version::Release,
};
use alloc::{boxed::Box, vec};

const DAY_SECONDS: u64 = 24 * 60 * 60;
const GRACE_SECONDS: u64 = 7 * DAY_SECONDS;
const GRACE_SECONDS_MAX: u64 = 3_650 * DAY_SECONDS;
const REPLICAS: usize = 3;
/// The ids above are left to catalogs.
const LAST_TENANT_GROUP: i32 = 2_000_000_000;

/// The record of the tenant's group that expresses a request. It may be the current one.
///
/// The request is complete once the group has confirmed that record's policy. If the group confirms
/// another, or if a [purge](TenantChange::Purge) leaves the group listed, it must be repeated.
///
/// # Errors
/// If the request is invalid, or the cluster cannot fulfil it.
pub fn decide_tenant<R: Rules>(
    intent: &Intent,
    observed: &Observed,
    request: &TenantRequest,
    inputs: &impl TenantInputs,
) -> Result<(GroupId, Group), Refusal> {
    let (cluster, name) = (Cluster { intent, observed }, request.name.as_str());
    let missing = || R::check_names(intent, observed).err().unwrap_or(TenantRefusal::NotFound);
    let find = || intent.find_tenant(name, request.id).ok_or_else(missing);
    match &request.change {
        _ if crate::cluster::is_ambiguous(request, intent) => Err(TenantRefusal::Ambiguous.into()),
        // Nodes of the previous release would ignore it, and their controller would drop it.
        TenantChange::Create(settings) | TenantChange::Set(settings)
            if settings.history_ms.flatten().is_some() && intent.version() < Release::CURRENT =>
        {
            Err(Refusal::ClusterVersion)
        }
        TenantChange::Create(settings) => cluster.create::<R>(request, settings, inputs),
        TenantChange::Set(settings) => cluster.set::<R>(find()?, settings),
        TenantChange::Suspend => cluster.set_state::<R>(find()?, TenantState::Suspended),
        TenantChange::Resume if is_displaced(intent, find()?) => {
            Err(TenantRefusal::Displaced.into())
        }
        TenantChange::Resume => cluster.set_state::<R>(find()?, TenantState::Serving),
        TenantChange::Delete { grace_seconds } if *grace_seconds > Some(GRACE_SECONDS_MAX) => {
            Err(TenantRefusal::Invalid("the grace period is at most 3650 days").into())
        }
        TenantChange::Delete { grace_seconds } => {
            Ok(cluster.delete(find()?, *grace_seconds, inputs.now()))
        }
        TenantChange::Purge => Ok(cluster.purge(find()?, inputs.now())),
    }
}

type Found<'a> = (GroupId, &'a Tenant);
type Decision = Result<(GroupId, Group), Refusal>;

fn is_displaced(intent: &Intent, (id, tenant): Found<'_>) -> bool {
    !tenant.is_deleted() && intent.tenant(tenant.policy.name.as_str()).is_some_and(|it| it.0 != id)
}

impl Cluster<'_> {
    fn create<R: Rules>(
        self,
        request: &TenantRequest,
        settings: &TenantSettings,
        inputs: &impl TenantInputs,
    ) -> Decision {
        settings.check()?;
        let (intent, name) = (self.intent, request.name.as_str());
        let tenant_id = request.id.unwrap_or_else(|| inputs.new_id());
        let owner = intent.tenants.group_of(tenant_id);
        let live = intent.tenants_named(name).find(|it| !it.1.is_deleted());
        if owner.is_some() && owner != live.map(|it| it.0) {
            return Err(TenantRefusal::IdUsed.into());
        }
        if let Some((id, tenant)) = live {
            let group = &intent.groups()[&id];
            return match difference(group, tenant, request, settings) {
                Some(what) => Err(TenantRefusal::Exists(what).into()),
                None => Ok((id, group.clone())),
            };
        }
        if let Some((id, _)) = intent.tenants_named(name).find(|it| !R::frees_name(it.1)) {
            return Err(TenantRefusal::NotSealed(id).into());
        }
        R::check_names(intent, self.observed)?;

        let mut tenant = Tenant::new(settings.first_policy(request.name.clone(), tenant_id));
        tenant.created_at = Some(inputs.now());
        tenant.history_ms = settings.history_ms.flatten();
        tenant.describe_certificates(&settings.certificates);
        let (id, is_pbft) = (self.next_tenant_group()?, settings.is_pbft() == Some(true));
        let nodes = intent.nodes().keys().filter(|it| !intent.is_leaving(**it));
        let replicas = if is_pbft { pbft::MEMBERS_MIN } else { nodes.count().min(REPLICAS) };
        let replicas = settings.replicas.unwrap_or(replicas);
        let (genesis, salt) = inputs.genesis(&tenant.policy);
        let new = NewGroups {
            first: id,
            last: id,
            generation: 1,
            service: TENANT.into(),
            is_pbft,
            genesis,
            members: settings.members.clone(),
            replicas,
            is_public: false,
            salt,
        };
        let Some(Record::Group(_, group)) = self.add_groups(&new)?.pop() else {
            return Err(TenantRefusal::NoGroupId.into());
        };
        Ok((id, Group { tenant: Some(Box::new(tenant)), ..group }))
    }

    /// Ids only grow, so the newest tenant of a name is known even after the catalog was lost.
    fn next_tenant_group(self) -> Result<GroupId, TenantRefusal> {
        let groups = self.intent.groups();
        let last = groups.range(FIRST_TENANT_GROUP..).rev().find(|it| it.1.service == TENANT);
        let is_free = |id: &GroupId| {
            !groups.contains_key(id)
                && self.observed.replicas(*id).next().is_none()
                && self.observed.nodes().values().all(|it| !it.reserved.contains(id))
        };
        let ids = last.map_or(FIRST_TENANT_GROUP, |it| *it.0).get()..=LAST_TENANT_GROUP;
        ids.filter_map(GroupId::new).find(is_free).ok_or(TenantRefusal::NoGroupId)
    }

    fn set<R: Rules>(self, (id, tenant): Found<'_>, settings: &TenantSettings) -> Decision {
        settings.check()?;
        let mut tenant = changed::<R>((id, tenant), settings.applied_to(tenant.policy.clone()))?;
        tenant.describe_certificates(&settings.certificates);
        tenant.history_ms = settings.history_ms.unwrap_or(tenant.history_ms);
        let mut group = self.with_tenant(id, tenant);
        if settings.is_pbft().is_some_and(|it| it != group.is_pbft) {
            let why = "the protocol cannot change; restore a backup into a new tenant";
            return Err(TenantRefusal::Invalid(why).into());
        } else if !settings.members.is_empty() && settings.members != group.planned().voters {
            let why = "change the members of its group with `roadstead group members`";
            return Err(TenantRefusal::Invalid(why).into());
        }
        settings.replicas.map_or(Ok(()), |it| self.set_replicas(id, &mut group, it))?;
        Ok((id, group))
    }

    fn set_state<R: Rules>(self, (id, tenant): Found<'_>, state: TenantState) -> Decision {
        let tenant = changed::<R>((id, tenant), Policy { state, ..tenant.policy.clone() })?;
        Ok((id, self.with_tenant(id, tenant)))
    }

    /// A deletion grants nothing, so it need not wait for earlier changes.
    fn delete(self, (id, tenant): Found<'_>, grace: Option<u64>, now: u64) -> (GroupId, Group) {
        let mut tenant = tenant.clone();
        tenant.set_state(TenantState::Deleted);
        let since = *tenant.deleted_at.get_or_insert(now);
        if grace.is_some() || tenant.purge_at.is_none() {
            tenant.purge_at = Some(since.saturating_add(grace.unwrap_or(GRACE_SECONDS)));
        }
        (id, self.with_tenant(id, tenant))
    }

    /// Seals the group first if it can, which frees the name even while a node is down.
    fn purge(self, found: Found<'_>, now: u64) -> (GroupId, Group) {
        let (id, group) = self.delete(found, Some(0), now);
        if !found.1.is_deleted() && self.observed.has_leader(id) {
            return (id, group);
        }
        (id, group.deleted(self.observed.replicas(id).map(|it| it.1.incarnation)))
    }

    /// A recorded policy stays, since it may have revoked a certificate. The time of the purge is
    /// not restored, since it may have passed.
    pub(super) fn restore_tenant(self, id: GroupId, saved: &Tenant) -> super::Decision {
        let group =
            self.intent.groups().get(&id).filter(|it| it.is_listed() && it.service == TENANT);
        let known = group.ok_or(Refusal::NoSuchGroup)?.tenant.as_deref();
        self.intent.check_restored_tenant(id, &saved.policy)?;
        let mut tenant = known.cloned().unwrap_or_else(|| Tenant::new(saved.policy.clone()));
        tenant.created_at = tenant.created_at.or(saved.created_at);
        tenant.describe_certificates(&saved.certificates);
        if self.intent.version() >= Release::CURRENT {
            tenant.history_ms = tenant.history_ms.or(saved.history_ms);
        }
        let (certificates, history_ms) = (tenant.certificates.clone(), Some(tenant.history_ms));
        TenantSettings { certificates, history_ms, ..TenantSettings::default() }.check()?;
        Ok(vec![Record::Group(id, self.with_tenant(id, tenant))])
    }

    fn with_tenant(self, id: GroupId, tenant: Tenant) -> Group {
        Group { tenant: Some(Box::new(tenant)), ..self.intent.groups()[&id].clone() }
    }
}

/// The tenant with this policy as its next version, unless it has it already.
fn changed<R: Rules>((id, tenant): Found<'_>, policy: Policy) -> Result<Tenant, TenantRefusal> {
    if tenant.is_deleted() {
        Err(TenantRefusal::Deleted)
    } else if policy == tenant.policy {
        Ok(tenant.clone())
    } else if policy.certificates.len() > CERTIFICATES_MAX {
        Err(TenantRefusal::TooManyCertificates)
    } else if R::may_change(tenant) {
        let policy = Policy { version: policy.version.saturating_add(1), ..policy };
        Ok(Tenant { policy, ..tenant.clone() })
    } else {
        Err(TenantRefusal::Pending(id))
    }
}

/// How an existing tenant differs from one that is to be created.
fn difference(
    group: &Group,
    tenant: &Tenant,
    request: &TenantRequest,
    settings: &TenantSettings,
) -> Option<&'static str> {
    let policy = &tenant.policy;
    let (wanted, members) = (settings.applied_to(policy.clone()), &settings.members);
    let differences = [
        (wanted.certificates != policy.certificates, "other certificates"),
        (request.id.is_some_and(|it| it != policy.id), "another id"),
        (settings.is_pbft().is_some_and(|it| it != group.is_pbft), "another protocol"),
        (settings.replicas.is_some_and(|it| it != group.replicas), "another replica count"),
        (!members.is_empty() && *members != group.planned().voters, "other members"),
        (wanted.limits != policy.limits, "other limits"),
        (settings.history_ms.is_some_and(|it| it != tenant.history_ms), "another history setting"),
        (wanted != *policy, "other access for anonymous clients"),
    ];
    differences.into_iter().find_map(|(differs, what)| differs.then_some(what))
}
