//! The papers' sentences as tests of the core: one event, one state, and random schedules with
//! mutants of every rule.

mod catch_up;
mod clocks;
mod cluster;
mod election;
mod invariants_can_break;
mod invariants_table;
mod members;
mod micro;
mod mutants;
mod quorums;
mod reads;
mod recovery;
mod replication;
mod safety;
mod schedules;
mod snapshots;
mod totality;
mod transfer;
