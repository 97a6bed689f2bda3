//! Assembles a node: [`launcher`] starts it on a thread, `front` serves its HTTP connections, and
//! `access` checks each request before a handler sees it. `process` is what `roadstead node` runs.

#[cfg(feature = "http")]
mod access;
#[cfg(feature = "http")]
mod front;
#[cfg(all(feature = "process", feature = "etcd"))]
mod import;
pub mod launcher;
#[cfg(feature = "process")]
pub mod process;
