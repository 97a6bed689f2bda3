//! The key-value service: etcd's semantics case by case, random histories against a naive model,
//! costs and compaction.

mod auth;
mod changes;
mod compaction;
mod copy;
mod costs;
mod leases;
mod member;
mod model;
mod naive;
mod script;
mod semantics;
mod transactions;
