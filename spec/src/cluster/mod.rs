//! The controller: brings a cluster from what is [observed](Observed) to what is [intended](Intent).
//!
//! ```text
//!   Request ──decide──▶ records ──▶ Intent ──┐
//!                          ▲                 ├──reconcile──▶ actions ──▶ nodes
//!                          └─────────────────┤                             │
//!                                 Observed ──┘◀────────── reports ─────────┘
//! ```
//!
//! A move is first recorded as a group's target, and then carried out, so any later controller can
//! finish it. Observations may be stale, and two controllers may run at once. A node therefore
//! [checks](Rules::accepts) each action against its own replica and its own copy of the intent.

mod action;
mod adoption;
mod backup;
mod controller;
mod disks;
pub mod health;
mod intent;
mod leaders;
mod observed;
mod placement;
mod rebalance;
mod reconcile;
mod refusal;
mod request;
mod rules;
mod shared;
mod tenant;
#[cfg(test)]
mod tests;

pub use action::{Action, Operation, Plan, Wait};
pub use adoption::{CatalogState, Hold, adopter, former_members, is_catalog_lost, may_adopt};
pub use backup::{BackupChange, BackupSettings};
pub use controller::{Controller, Task};
pub use disks::{DiskSpace, round_size};
pub use intent::{
    AUDIT_MAX, AuditEntry, Authentication, CATALOG, Group, GroupState, Intent, Node, NodeState,
    Operator, Record, Settings,
};
pub use observed::{NodeReport, Observed, Presence, Replica, ReplicaState};
pub use placement::catalog_founders;
pub use rebalance::rebalance;
pub use reconcile::{has_too_many_down, raise_version, reconcile};
pub use refusal::{Refusal, TenantRefusal};
pub use request::{GROUPS_MAX, NewGroups, Request, decide, decide_tenant};
pub use rules::{Production, Rules};
pub use shared::{SharedSettings, seed_settings};
pub use tenant::{
    CERTIFICATES_MAX, Certificate, FIRST_TENANT_GROUP, Limit, Tenant, TenantChange, TenantInputs,
    TenantRequest, TenantSettings, confirm_policy, expire_tenants, is_ambiguous,
};
