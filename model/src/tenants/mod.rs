//! The model of tenants' lifecycle, on production's `spec::cluster` and `spec::tenant`.
//!
//! Two tenants take the same name, each with one certificate and one replica on a node of its own.
//! A client may resolve the name as any version of the catalog ever did, and any policy that was
//! ever wanted may reach its group at any time. The controller's reports are fresh, except that it
//! hears nothing from a partitioned node. The model of the controller covers moves and late reports.

mod catalog;
mod step;

pub use catalog::register;

use crate::{Invariant, Model, Moved, Seen, Sometimes, Step};
use roadstead_spec::{
    GroupId, Incarnation,
    cluster::Intent,
    invariants::Broken,
    tenant::{Caller, Denial, Fingerprint, Policy, TenantId},
};
use serde::{Deserialize, Serialize};
use std::{collections::BTreeSet, sync::Arc};

const NAME: &str = "acme";
const TENANTS: [usize; 2] = [0, 1];

struct Tenants {
    budget: Budget,
    admit: fn(&Policy, &Caller, bool) -> Result<(), Denial>,
    take: fn(&mut State, Action) -> Option<()>,
    settle: fn(&mut State),
}

/// A catalog and a group that both go back in time have lost the policy, so a search has either
/// restores or recoveries.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
struct Budget {
    requests: u8,
    partitions: u8,
    restores: u8,
    recoveries: u8,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
struct State {
    budget: Budget,
    intent: Arc<Intent>,
    backup: Option<Arc<Intent>>,
    /// Everything that the name has ever resolved to.
    routes: BTreeSet<(GroupId, TenantId)>,
    /// In the order of their creation.
    groups: Vec<Group>,
    /// The tenant whose node the controller cannot reach.
    partitioned: Option<usize>,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct Group {
    id: GroupId,
    incarnation: Incarnation,
    /// `None` once the replica is deleted.
    policy: Option<Policy>,
    /// The policies that the catalog has wanted, beginning with the genesis.
    offers: Vec<Policy>,
    /// An operator has been told that the tenant's certificate no longer works.
    is_closed: bool,
    /// A forced recovery has lost changes, and the catalog has not confirmed the policy since.
    is_rolled_back: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
enum Action {
    Request(Change),
    Offer { tenant: usize, offer: usize },
    Confirm(usize),
    Partition(Option<usize>),
    Backup,
    Restore,
    Recover(usize),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
enum Change {
    Create,
    Revoke,
    SetRate,
    Delete,
    Purge,
}

const SOURCE: &str = "docs/design/catalog.md";
const INVARIANTS: &[Invariant] = &[
    Invariant {
        id: "I-P9",
        statement: "at most one group admits the clients of a tenant name, however stale their nodes' catalogs are",
        source: SOURCE,
    },
    Invariant {
        id: "I-P10",
        statement: "a revocation or deletion that was confirmed stays in effect",
        source: SOURCE,
    },
    Invariant {
        id: "I-P11",
        statement: "a group admits neither a connection nor a certificate of another tenant",
        source: SOURCE,
    },
];

const SOMETIMES: &[Sometimes] = &[
    Sometimes { name: "a name is reused while its old group exists", twin_of: &["I-P9", "I-P11"] },
    Sometimes { name: "the catalog or a group has lost a revocation", twin_of: &["I-P10"] },
];
const REUSED: usize = 0;
const LOST: usize = 1;

const fn tenant_id(tenant: usize) -> TenantId {
    TenantId::new(tenant as u64)
}

fn certificate(tenant: usize) -> Fingerprint {
    [tenant as u8; 32].into()
}

/// Whether a policy admits the tenant's own client.
fn is_open(policy: &Policy, tenant: usize) -> bool {
    policy.admit(&Caller::new(tenant_id(tenant), Some(certificate(tenant))), false).is_ok()
}

impl Model for Tenants {
    type State = State;
    type Action = Action;

    const KINDS: &'static [&'static str] = &["request", "policy", "fault"];
    const INVARIANTS: &'static [Invariant] = INVARIANTS;
    const SOMETIMES: &'static [Sometimes] = SOMETIMES;

    fn initial(&self) -> State {
        let mut state = State { budget: self.budget, ..State::default() };
        (self.settle)(&mut state);
        state
    }

    fn actions(&self, state: &State, out: &mut Vec<Action>) {
        use Change::{Create, Delete, Purge, Revoke, SetRate};
        let Budget { requests, partitions, restores, recoveries } = state.budget;
        if requests > 0 {
            out.extend((state.groups.len() < TENANTS.len()).then_some(Action::Request(Create)));
            out.extend([Revoke, SetRate, Delete, Purge].map(Action::Request));
        }
        for (tenant, group) in state.groups.iter().enumerate() {
            let Some(policy) = &group.policy else { continue };
            let offers = (0..group.offers.len()).filter(|it| policy.accepts(&group.offers[*it]));
            out.extend(offers.map(|offer| Action::Offer { tenant, offer }));
            out.extend((state.partitioned != Some(tenant)).then_some(Action::Confirm(tenant)));
            out.extend((partitions > 0).then_some(Action::Partition(Some(tenant))));
            out.extend((recoveries > 0).then_some(Action::Recover(tenant)));
        }
        out.extend(state.partitioned.map(|_| Action::Partition(None)));
        if restores > 0 {
            out.push(if state.backup.is_some() { Action::Restore } else { Action::Backup });
        }
    }

    fn kind(&self, action: Action) -> usize {
        match action {
            Action::Request(_) => 0,
            Action::Offer { .. } | Action::Confirm(_) => 1,
            Action::Partition(_) | Action::Backup | Action::Restore | Action::Recover(_) => 2,
        }
    }

    fn step(&self, state: &mut State, action: Action, seen: &mut Seen) -> Result<Moved, Broken> {
        if (self.take)(state, action).is_none() {
            return Ok(Moved::No);
        }
        (self.settle)(state);
        seen.note_if(REUSED, state.groups.iter().filter(|it| it.policy.is_some()).count() > 1);
        for (tenant, group) in state.groups.iter().enumerate().filter(|it| it.1.is_closed) {
            let wanted = state.intent.tenant(NAME).is_some_and(|it| is_open(&it.1.policy, tenant));
            seen.note_if(LOST, wanted || group.is_rolled_back);
        }
        self.check(state).map(|()| Moved::Yes)
    }

    fn describe(&self, before: &State, action: Action, after: &State) -> Step {
        let to_group =
            |from, tenant: usize, what: &str| Step::message(from, &format!("T{tenant}"), what);
        let mut step = match action {
            Action::Request(change) => Step::message("operator", "catalog", &format!("{change:?}")),
            Action::Offer { tenant, offer } => {
                let version = before.groups[tenant].offers[offer].version;
                to_group("catalog", tenant, &format!("SetPolicy(version={version})"))
            }
            Action::Confirm(tenant) => Step::message(&format!("T{tenant}"), "catalog", "Policy"),
            Action::Partition(Some(tenant)) => to_group("network", tenant, "partition"),
            Action::Partition(None) => Step::message("network", "catalog", "heal"),
            Action::Backup => Step::message("operator", "catalog", "backup"),
            Action::Restore => Step::message("operator", "catalog", "restore and resume"),
            Action::Recover(tenant) => to_group("operator", tenant, "forced recovery"),
        };
        for tenant in TENANTS {
            let text =
                |state: &State| match state.groups.get(tenant).and_then(|it| it.policy.as_ref()) {
                    Some(policy) if is_open(policy, tenant) => format!("T{tenant}=open"),
                    Some(_) => format!("T{tenant}=closed"),
                    None => format!("T{tenant}=absent"),
                };
            step.change(&text(before), &text(after));
        }
        step
    }
}

impl Tenants {
    /// Tries each certificate on each route.
    fn check(&self, state: &State) -> Result<(), Broken> {
        let mut writable = BTreeSet::new();
        for (tenant, group) in state.groups.iter().enumerate() {
            let Some(policy) = &group.policy else { continue };
            let routes = state.routes.iter().filter(|it| it.0 == group.id);
            for (id, holder) in routes.flat_map(|it| TENANTS.map(|holder| (it.1, holder))) {
                if (self.admit)(policy, &Caller::new(id, Some(certificate(holder))), false).is_err()
                {
                    continue;
                }
                if (id, holder) != (tenant_id(tenant), tenant) {
                    let values = format!(
                        "T{tenant} admits the certificate of T{holder} on a connection to T{}",
                        id.get()
                    );
                    return Err(Broken { invariant: "I-P11", values });
                }
                if group.is_closed && !group.is_rolled_back {
                    let values = format!("T{tenant} admits its client again");
                    return Err(Broken { invariant: "I-P10", values });
                }
                writable.extend((!group.is_rolled_back).then_some(tenant));
            }
        }
        if writable.len() > 1 {
            return Err(Broken { invariant: "I-P9", values: "T0 and T1 both admit".to_owned() });
        }
        Ok(())
    }
}
