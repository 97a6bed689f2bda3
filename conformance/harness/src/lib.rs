//! Clusters for tests and the nemesis, on real sockets and disks: [`embedded`] runs the nodes in
//! the test's process, [`cluster`] runs each as a process of `roadstead node`. Every function
//! panics where the test has failed.

pub mod admin;
pub mod catalog;
pub mod cluster;
pub mod embedded;
pub mod mounts;
pub mod protocols;
pub mod usage;
