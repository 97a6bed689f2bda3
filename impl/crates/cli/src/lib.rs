//! The operator commands of `roadstead`, one module each. They call nodes over HTTP or through the
//! native client, or read a data folder.
#![allow(missing_docs, reason = "clap shows doc comments as help, so not every item can have one")]

pub mod admin;
pub mod certs;
pub mod check;
mod cluster;
pub mod connector;
#[cfg(feature = "evm")]
pub mod contract;
mod copies;
pub mod dev;
mod digest;
pub mod endpoints;
pub mod failure;
pub mod group;
pub mod keys;
pub mod kv;
pub mod ledger;
pub mod log;
pub mod members;
pub mod output;
pub mod repair;
pub mod service;
pub mod signals;
pub mod status;

use self::failure::Failure;

/// Runs a command's requests to their end on this thread.
pub fn block_on<T>(work: impl Future<Output = Result<T, Failure>>) -> Result<T, Failure> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let runtime =
        runtime.map_err(|error| Failure::failed(format!("the runtime cannot start: {error}")))?;
    let done = runtime.block_on(work);
    // A look-up of a name that nobody waits for any more would hold up the end of the command.
    runtime.shutdown_background();
    done
}
