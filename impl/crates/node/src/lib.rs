//! A running node: port, shard, storage and applier, wired together by one event loop.
//!
//! The loop owns no decision: it carries what arrives into [`roadstead_shard::Shard::turn`], and
//! carries out the turn's outputs. One thread runs it, together with the port and the HTTP API, on
//! a current-thread runtime; it never calls a database on disk and never waits for one.
//!
//! The modules form layers, and each uses only those below it:
//!
//! | layer | modules |
//! |---|---|
//! | the library's interface | `open`, `offline`, `handle`, `access`, `group`, `restoring`, `nuraft` |
//! | services on top of the loop | `backup`; `cluster`, which lends the node to [`roadstead_cluster`] |
//! | the event loop | `event_loop`, which calls upwards only through `hooks` |
//! | its handlers | `lifecycle`, `peers`, `fence`, `founding`, `purge`, `set_aside`, `readers`, `status` |
//! | the ways to a loop | `router`, `survey`, `local_node`, `command`, `rpc` |
//! | state | `conditions`, `workers`, `options` |

#![cfg_attr(
    test,
    allow(
        clippy::disallowed_methods,
        clippy::disallowed_types,
        reason = "tests use the real system"
    )
)]

mod access;
mod allowance;
mod backup;
mod callers;
mod calls;
mod clean_stop;
mod clock;
mod cluster;
mod command;
mod conditions;
mod data_dir;
mod duplicates;
mod event_loop;
mod events;
mod export;
mod fatal;
mod fence;
mod files;
mod flushes;
mod founding;
mod group;
mod handle;
mod hooks;
mod introductions;
mod lifecycle;
mod local_node;
pub mod nuraft;
mod nuraft_link;
pub mod offline;
mod open;
mod open_group;
mod options;
mod peers;
mod plan;
pub mod probe;
mod purge;
mod readers;
mod reply;
mod restoring;
pub mod router;
mod rpc;
mod set_aside;
mod status;
mod survey;
#[cfg(test)]
mod tests;
mod typed;
mod waiting;
mod watch;
mod workers;

pub use access::log_failed_login;
pub use backup::{Backups, Chunks, Saving, reserve_group};
pub use calls::Call;
pub use command::{Observation, Remembered};
pub use conditions::{Conditions, explain as explain_trouble};
pub use data_dir::replace_store;
pub use fatal::Fatal;
pub use files::TooFewFiles;
pub use group::{Group, Leadership, Members, Ticket};
pub use handle::{Handle, Internal};
pub use restoring::Restoring;
pub use rpc::NoReport;

pub use open::{keep_schedule, open, open_probed};
pub use open_group::Opened;
pub use options::{Data, Factory, GroupError, GroupOptions, NodeOptions, Services, StartError};
pub use roadstead_applier::lower_priority;
pub use roadstead_shard::NotApproved;
pub use survey::{AlarmReport, MemberReport, NodeReport, Surveys};
pub use typed::{Typed, TypedGroup, TypedMachine};
pub use watch::{Events, MemberState, Role, Watch};
