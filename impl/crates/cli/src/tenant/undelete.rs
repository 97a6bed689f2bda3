//! `roadstead tenant undelete`. A deleted tenant's group never serves again, since its name may have
//! been taken meanwhile. So a successor gets its data, and only then its certificates.

use super::{Namesake, Target, api::Tenants, from_group, report, settings::limits_of};
use crate::{admin::Method, block_on, failure::Failure, output::Output};
use roadstead_api::tenants::{TenantInfo, TenantList};
use roadstead_spec::{
    cluster::TenantSettings,
    tenant::{TenantId, TenantState},
};

pub(super) const HELP: &str = "\
The tenant comes back with its keys, history, leases, users, limits and certificates, under a new \
id. Its clients need no change. If the command is interrupted, run it again.

Example:
  roadstead tenant undelete acme";

/// Derived, so that a repeated command tells its own tenant from a namesake.
const fn successor(id: TenantId) -> TenantId {
    TenantId::new(id.get().wrapping_mul(0x9e37_79b9_7f4a_7c15).wrapping_add(1))
}

pub(super) fn run(args: &Namesake, output: Output) -> Result<(), Failure> {
    let (Target { name, writer }, refuse) =
        (&args.target, |why: String| Err(Failure::refused(why)));
    let mut list: TenantList =
        block_on(async { Tenants::new(writer)?.read("?usage=false").await })?;
    list.tenants.retain(|it| it.name == *name);
    let (deleted, live): (Vec<_>, Vec<_>) =
        list.tenants.iter().partition(|it| it.state == TenantState::Deleted);
    let is_meant = |it: &&&TenantInfo| {
        !it.is_purging
            && args.id.is_none_or(|id| id == it.id)
            && live.iter().all(|live| live.id == successor(it.id))
    };
    let old = match (deleted.iter().rfind(is_meant), live.first()) {
        (Some(old), _) => old,
        (None, Some(_)) => {
            return refuse(format!(
                "tenant {name} exists; to get at a deleted tenant of that name, use `roadstead tenant backup {name} FILE --id ID`"
            ));
        }
        (None, None) => {
            return refuse(format!(
                "there is no deleted tenant {name} to bring back; see `roadstead tenant list --deleted`, or restore a \
                 purged one with `roadstead tenant restore {name} --at TIME --into {name}`"
            ));
        }
    };
    let is_done = live.iter().any(|it| it.is_public || !it.certificates.is_empty());
    if is_done {
        return output.value(live[0], |_| format!("tenant {name} is already back"));
    }
    let file = from_group::download(&args.target, old.group.get())?;
    block_on(async {
        let (tenants, mut settings) = (Tenants::new(writer)?, TenantSettings::default());
        (settings.protocol, settings.replicas) = (Some(old.protocol.clone()), Some(old.replicas));
        settings.history_ms = old.history_ms.map(Some);
        if live.is_empty() {
            // The data may exceed the quota, by its tombstones or because that was lowered.
            settings.limits.extend(limits_of(Default::default()));
            tenants.create_with_id(name, successor(old.id), &settings).await?;
        }
        from_group::load(&args.target, &file, output).await?;
        let mut settings = TenantSettings::default();
        settings.limits.extend(limits_of(old.limits));
        (settings.certificates, settings.is_public) =
            (old.certificates.clone(), Some(old.is_public));
        let response = tenants.send(Method::PATCH, name, &settings).await?;
        report(
            &response,
            format!("tenant {name} is back, with the id {}", successor(old.id)),
            output,
        )
    })
}
