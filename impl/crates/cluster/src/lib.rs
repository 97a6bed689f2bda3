//! A node's part in its cluster: the catalog, the controller, and the limits of tenants.
//!
//! | module | job |
//! |---|---|
//! | `control` | [`ClusterHandle`] changes the catalog, and runs the controller on its leader |
//! | [`usage`] | counts what each tenant uses on this node |
//! | `node` | [`Node`] is all that this crate needs from a running node |
//! | [`catalog`] | this node's copy of the catalog |
//! | [`machine`] | the catalog's state machine |

#![cfg_attr(
    test,
    allow(
        clippy::disallowed_methods,
        clippy::disallowed_types,
        reason = "tests use the real system"
    )
)]

pub mod catalog;
mod control;
pub mod machine;
mod node;
#[cfg(test)]
mod tests;
pub mod usage;

pub use control::{ClusterHandle, Controllers, Shared, first_write};
pub use node::{Node, NodeError};
