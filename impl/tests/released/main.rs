//! What earlier releases offered and stored keeps working.

mod data;
mod interfaces;
mod library;

use roadstead_harness::{admin, cluster, mounts};
