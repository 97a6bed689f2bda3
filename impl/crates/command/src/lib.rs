//! What the commands of `roadstead` share: the options that name nodes, the clients that call
//! them, and how answers and failures are printed.
#![allow(missing_docs, reason = "clap shows doc comments as help, so not every item can have one")]

#[cfg(feature = "evm")]
pub mod abi;
pub mod admin;
pub mod catalog;
pub mod connector;
pub mod dev;
pub mod endpoints;
pub mod failure;
pub mod ids;
pub mod nodes;
pub mod output;
mod password;
pub mod service;
pub mod signals;
pub mod tenant;
pub mod terminal;
pub mod tls;
pub mod wallet;

use self::failure::Failure;

/// A runtime on this thread.
pub fn runtime() -> Result<tokio::runtime::Runtime, Failure> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    runtime.map_err(|error| Failure::failed(format!("failed to start the async runtime: {error}")))
}

/// Runs a command's requests to their end on this thread.
pub fn block_on<T>(work: impl Future<Output = Result<T, Failure>>) -> Result<T, Failure> {
    let runtime = runtime()?;
    let done = runtime.block_on(work);
    // A look-up of a name that nobody waits for any more would hold up the end of the command.
    runtime.shutdown_background();
    done
}
