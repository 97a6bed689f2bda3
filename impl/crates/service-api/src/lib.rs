//! Ethereum's JSON-RPC and GraphQL for the built-in services. They reach a node only through
//! [`host`].
//!
//! They are not in `roadstead-services`, so that the node's build does not wait for async-graphql.

#![cfg_attr(
    not(all(feature = "evm", feature = "graphql")),
    allow(dead_code, reason = "each interface has a feature, and uses a part of this")
)]
#![cfg_attr(
    test,
    allow(
        clippy::disallowed_methods,
        clippy::disallowed_types,
        reason = "tests use the real system"
    )
)]

#[cfg(feature = "evm")]
pub mod eth;
#[cfg(feature = "graphql")]
pub mod graphql;
pub mod group;
pub mod host;
