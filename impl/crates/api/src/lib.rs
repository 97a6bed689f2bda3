//! The admin API's JSON, and the texts that explain a cluster's health. Nodes and the command line
//! share both.

pub mod catalog;
pub mod health;
pub mod overview;
pub mod tenants;
pub mod types;
