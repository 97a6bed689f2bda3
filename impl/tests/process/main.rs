//! Nodes as processes, on real sockets and real disks, and what goes wrong with those: killed,
//! stopped, full of rubbish, started wrongly.

mod adoption;
mod backup;
mod bulk;
mod catalog;
mod clock;
mod copies;
mod crowd;
mod damage;
mod disk_fault;
mod disk_full;
mod disks;
mod embedded;
mod epochs;
#[path = "../../../conformance/src/nemesis/faulty_disk.rs"]
mod fault_file;
mod first_start;
mod founders;
mod going_back;
mod groups;
mod headers;
mod kill;
mod lanes;
mod launcher;
mod links;
mod load;
mod members;
mod memory;
mod meter;
mod names;
mod network;
mod noise;
mod offline;
mod open_files;
mod overview;
mod own_history;
mod partition;
mod pause;
mod pbft;
mod placement;
mod priorities;
mod rewrites;
mod rollbacks;
mod rolling;
#[cfg(feature = "s3")]
mod s3;
mod saves;
mod slow;
mod small_disk;
mod snapshot;
mod start;
mod steps;
mod transcripts;
mod writers;

use roadstead_harness::{admin, cluster, mounts, usage};
