//! What production runs, searched: models of servers, disks, networks and clients around the very
//! functions of `roadstead_spec`, and the bugs that the search must catch.
//!
//! A [`Model`] is a closed system: a state, the actions that are possible in it, and the invariants
//! that hold in whatever it reaches. Engines search models and know nothing of Raft; models know
//! nothing of engines. The [`catalog`] is where they meet: every model under its bounds, every
//! mutant with the ways to hunt it.

pub mod archive;
pub mod bug;
pub mod catalog;
pub mod catch_up;
pub mod checkpoint;
pub mod cli;
pub mod clients;
pub mod composed;
pub mod controller;
pub mod database;
pub mod dispatcher;
pub mod engine;
pub mod epoch_start;
pub mod epochs;
mod forward;
pub mod histories;
pub mod invitations;
pub mod joining;
pub mod lease;
mod model;
pub mod negotiation;
pub mod nuraft;
pub mod pbft;
pub mod quiet;
pub mod raft;
pub mod report;
pub mod sessions;
mod step;
pub mod storage;
pub mod tenants;
mod violation;
pub mod watch;
pub mod watermarks;

pub use model::{Invariant, Model, Moved, Seen, Sometimes};
pub use step::Step;
