//! What the protocols of Roadstead *are*: pure functions over plain data.
//!
//! This crate decides; it never does. It has no clock, no socket, no file, no thread, no randomness
//! and no logger: everything nondeterministic arrives as an [`raft::Event`], everything to be done
//! leaves as an [`raft::Effect`]. So the same functions run in production and in a model checker,
//! and every run can be replayed bit for bit.
//!
//! - [`raft`]: the consensus core, Ongaro & Ousterhout 2014 (extended version) and Ongaro's
//!   dissertation 2014.
//! - [`pbft`]: agreement among members of which some lie, Castro & Liskov 1999, over one log.
//! - [`outbox`]: the one interpreter of durability gates.
//! - [`wire`]: frames of both header versions, message bodies, header negotiation.
//! - [`cluster`]: where replicas should be, and the steps that get them there.
//! - [`access`]: who may do what in a cluster.
//! - [`tenant`]: which tenant a connection selects, and who may use it.
//! - [`balance`]: who should lead which group.
//! - [`priority`]: which voters should lead, and which should not.
//! - [`reach`]: which voter should lead during a partial partition.
//! - [`invitation`]: how a node enters and leaves a Raft group.
//! - [`opening`]: whether a program creates a group, joins it, or must not open it.
//! - [`history`]: whether two members hold the same history, and whom a member trusts.
//! - [`corruption`]: who is outvoted when the states of members differ.
//! - [`crash`]: what a member must apply after a crash, before it serves stale reads.
//! - [`quiet`]: when an idle group stops its timers, and when it wakes.
//! - [`dispatch`]: which group a frame belongs to.
//! - [`watch`], [`lease`]: what a watch sends next, and when a lease ends.
//! - [`clock`]: which wall-clock time may enter the log.
//! - [`sessions`]: which commands were executed before.
//! - [`restore`]: the stages of an in-place restore and of its undo.
//! - [`nuraft`]: what a learner takes from a NuRaft leader, and when its group takes over.
//! - [`invariants`]: every local invariant as a named function.
//! - [`trace`]: the records of a run.
#![no_std]
#![forbid(unsafe_code)]
#![warn(missing_docs)]

extern crate alloc;

pub mod access;
pub mod archive;
pub mod balance;
pub mod census;
pub mod clock;
pub mod cluster;
pub mod corruption;
pub mod crash;
pub mod database;
pub mod dispatch;
pub mod fence;
pub mod history;
pub mod id;
pub mod invariants;
pub mod invitation;
pub mod lease;
pub mod nuraft;
pub mod opening;
pub mod outbox;
pub mod pbft;
pub mod priority;
pub mod quiet;
pub mod raft;
pub mod reach;
pub mod restore;
pub mod roll_call;
pub mod sessions;
pub mod tenant;
pub mod trace;
pub mod version;
pub mod watch;
pub mod watermark;
pub mod wire;

pub use id::{EntryId, GroupId, Incarnation, Index, NodeId, Term};
