//! The key-value service: etcd's semantics case by case, random histories against a naive model,
//! costs and compaction.

#![allow(
    clippy::disallowed_methods,
    clippy::disallowed_types,
    reason = "tests use the real system"
)]

mod alarms;
mod auth;
mod changes;
mod compaction;
mod copy;
mod costs;
mod leases;
mod limits;
mod member;
mod model;
mod naive;
mod nodes;
mod requests;
mod restore;
mod script;
mod semantics;
mod tenant;
mod transactions;
mod users;
