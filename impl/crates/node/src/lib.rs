//! A running node: port, shard, storage and applier, wired together by one event loop.
//!
//! The loop owns no decision: it carries what arrives into [`roadstead_shard::Shard::turn`], and
//! carries out the turn's outputs. One thread runs it, together with the port and the HTTP API, on
//! a current-thread runtime; it never calls a database on disk and never waits for one.

#![cfg_attr(
    test,
    allow(
        clippy::disallowed_methods,
        clippy::disallowed_types,
        reason = "tests use the real system"
    )
)]

mod access;
mod alarms;
mod allowance;
mod backup;
mod batches;
mod callers;
mod calls;
mod clean_stop;
mod cluster;
mod conditions;
mod data_dir;
mod duplicates;
mod event_loop;
mod events;
mod export;
mod fatal;
mod fence;
mod files;
mod founding;
mod group;
mod handle;
mod introductions;
mod lifecycle;
pub mod nuraft;
pub mod offline;
mod open;
mod open_group;
mod options;
mod peers;
mod plan;
pub mod probe;
mod purge;
mod readers;
mod relay;
mod reply;
pub mod router;
mod set_aside;
mod status;
mod survey;
pub mod tenants;
#[cfg(test)]
mod tests;
mod typed;
mod waiting;
mod watch;
mod workers;

pub use access::log_failed_login;
pub use backup::{Chunks, Restoring, Saving, keep_schedule, reserve_group};
pub use calls::Call;
pub use conditions::{Conditions, explain as explain_trouble};
pub use data_dir::replace_store;
pub use fatal::Fatal;
pub use files::TooFewFiles;
pub use group::{Group, Leadership, Members, Ticket};
pub use handle::{Handle, Internal, Observation};
pub use lifecycle::members::Remembered;
pub use open::{open, open_probed};
pub use open_group::Opened;
pub use options::{Data, Factory, GroupError, GroupOptions, NodeOptions, Services, StartError};
pub use roadstead_applier::lower_priority;
pub use roadstead_shard::NotApproved;
pub use survey::{AlarmReport, MemberReport, NoReport, NodeReport};
pub use typed::{Typed, TypedGroup, TypedMachine};
pub use watch::{Events, MemberState, Role, Watch};
