//! What earlier releases offered and stored keeps working.

#[path = "../process/admin.rs"]
#[expect(dead_code, reason = "the tests of processes use the rest")]
mod admin;
#[path = "../process/cluster.rs"]
#[expect(dead_code, reason = "the tests of processes use the rest")]
mod cluster;
mod data;
mod interfaces;
mod library;
#[path = "../process/mounts.rs"]
#[expect(dead_code, reason = "the tests of processes use the rest")]
mod mounts;
