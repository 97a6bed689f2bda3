//! The papers' sentences as tests of the core: one member, stepped by hand. Scripts for whole
//! groups are in `scenarios`, and random search is in the crate `roadstead-model`.

mod catch_up;
mod clocks;
mod election;
mod invariants_can_break;
mod invariants_table;
mod member;
mod members;
mod micro;
mod quorums;
mod random;
mod reads;
mod recovery;
mod replication;
mod snapshots;
mod totality;
mod transfer;
