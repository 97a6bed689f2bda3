//! Searches and mutants.

use super::{Budget, State, Tenants};
use crate::{
    catalog::{Catalog, Tier},
    engine::breadth::Limits,
};
use roadstead_spec::{
    cluster::{Intent, Observed, Production, Rules, Tenant, TenantRefusal},
    tenant::{Caller, Policy},
};

const RESTORE: Budget = Budget { requests: 4, partitions: 1, restores: 1, recoveries: 0 };
const RECOVERY: Budget = Budget { restores: 0, recoveries: 1, ..RESTORE };
const SOURCE: &str = "a rule of `spec::cluster` or `spec::tenant`, removed";

fn system<R: Rules>(budget: Budget) -> Tenants {
    Tenants { budget, admit: Policy::admit, take: State::take::<R>, settle: State::settle::<R> }
}

/// Enters the model into the catalog.
pub fn register(catalog: &mut Catalog) {
    let model =
        catalog.model("tenants", "two tenants take one name, while nodes have stale catalogs");
    let bounds = "4 requests, a partition, a forced recovery";
    model
        .search("tenants-quick", Tier::Quick, bounds, system::<Production>(RECOVERY))
        .golden(2_382, 15);
    let bounds = "4 requests, a partition, a restored catalog";
    model
        .search("tenants-restore", Tier::Quick, bounds, system::<Production>(RESTORE))
        .golden(13_028, 16);

    let (recovery, restore, limits) = ("as tenants-quick", "as tenants-restore", Limits::DEFAULT);
    model
        .mutant("B-P9.unsealed", "a name is reused before its group is sealed", SOURCE, &["I-P9"])
        .breadth(recovery, system::<Unsealed>(RECOVERY), limits);
    model
        .mutant("B-P9.unlisted", "a restored catalog reuses a name it lacks", SOURCE, &["I-P9"])
        .breadth(restore, system::<Unlisted>(RESTORE), limits);
    model
        .mutant("B-P10.overtakes", "changes build on an unconfirmed policy", SOURCE, &["I-P10"])
        .breadth(restore, system::<Overtakes>(RESTORE), limits);
    model
        .mutant("B-P10.follows", "the catalog adopts an older policy", SOURCE, &["I-P10"])
        .breadth(recovery, system::<Follows>(RECOVERY), limits);

    let mut any_id = system::<Production>(RESTORE);
    any_id.admit = |it, caller, auth| {
        let mut caller = *caller;
        caller.tenant = it.id;
        it.admit(&caller, auth)
    };
    model
        .mutant("B-P11.id", "the group id alone identifies a tenant", SOURCE, &["I-P11"])
        .breadth(restore, any_id, limits);
    let mut any_certificate = system::<Production>(RECOVERY);
    any_certificate.admit = |it, caller, auth| {
        let mut public = it.clone();
        public.is_public = true;
        public.admit(&Caller::new(caller.tenant, None), auth)
    };
    model
        .mutant("B-P11.name", "any certificate with the name is accepted", SOURCE, &["I-P11"])
        .breadth(recovery, any_certificate, limits);
}

struct Unsealed;

impl Rules for Unsealed {
    fn frees_name(tenant: &Tenant) -> bool {
        tenant.is_deleted()
    }
}

struct Unlisted;

impl Rules for Unlisted {
    fn check_names(_: &Intent, _: &Observed) -> Result<(), TenantRefusal> {
        Ok(())
    }
}

struct Overtakes;

impl Rules for Overtakes {
    fn may_change(_: &Tenant) -> bool {
        true
    }
}

struct Follows;

impl Rules for Follows {
    fn follows(_: &Policy, _: &Policy) -> bool {
        true
    }
}
