//! The operator commands of `roadstead`, one module each. They call nodes over HTTP or through the
//! native client, or read a data folder.
#![allow(missing_docs, reason = "clap shows doc comments as help, so not every item can have one")]

pub mod certs;
pub mod check;
mod cluster;
#[cfg(feature = "evm")]
pub mod contract;
mod copies;
pub mod dev;
mod digest;
pub mod group;
pub mod keys;
pub mod kv;
pub mod ledger;
pub mod log;
pub mod members;
pub mod repair;
pub mod status;

use roadstead_command::{admin, block_on, endpoints, failure, output, service, signals, wallet};
