//! What earlier releases stored still opens.

mod data;

use roadstead_harness::{admin, cluster, mounts};
