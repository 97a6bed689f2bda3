//! The services: their rules without a node, their interfaces on one, and each on each protocol.

mod contract;
mod contract_upgraded;
mod eth;
mod eth_duplicates;
mod eth_feeds;
mod genesis;
mod graphql;
mod ledger;
mod matrix;
mod support;

use roadstead_harness::{admin, cluster};
