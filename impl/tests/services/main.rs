//! The services: their rules without a node, their interfaces on one, and each on each protocol.

#[allow(dead_code)]
#[path = "../process/admin.rs"]
mod admin;
#[allow(dead_code)]
#[path = "../process/cluster.rs"]
mod cluster;
mod contract;
mod eth;
mod genesis;
mod graphql;
mod ledger;
mod matrix;
#[allow(dead_code)]
#[path = "../process/mounts.rs"]
mod mounts;
mod support;
