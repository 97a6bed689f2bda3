//! The HTTP handlers of the shared port: the admin API, metrics, the console, and service routes.
//!
//! Connections and access control are in `roadstead-server`, which calls these routers.

#![cfg_attr(
    test,
    allow(
        clippy::disallowed_methods,
        clippy::disallowed_types,
        reason = "tests use the real system"
    )
)]

mod api;
mod archive;
pub mod audit;
mod backup;
pub mod catalog;
mod cluster;
mod console;
pub mod error;
pub mod health;
pub mod hosts;
pub mod join;
mod members;
mod memory;
pub mod metrics;
mod nuraft;
mod operators;
mod parameters;
mod process;
pub mod refusal;
mod restore;
pub mod routes;
pub mod services;
mod tenants;
