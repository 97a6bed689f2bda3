//! Many Raft and PBFT groups behind one TCP port, as a library.
//!
//! You implement a [`StateMachine`], which applies commands and answers queries. Roadstead
//! replicates the commands to every member of a group in the same order, and provides leader
//! election, storage, transport, snapshots and recovery. A [`Launcher`] runs a node: one port and
//! one data directory for any number of [`Group`]s.
//!
//! ```
//! use bytes::Bytes;
//! use roadstead::*;
//!
//! /// Remembers the last command.
//! struct Register;
//!
//! impl StateMachine for Register {
//!     fn apply(
//!         &mut self,
//!         commands: &[Command],
//!         state: &mut dyn StateWrite,
//!         answers: &mut Vec<Bytes>,
//!     ) -> Result<(), StateMachineError> {
//!         for command in commands {
//!             state.put("value".into(), command.payload.clone());
//!             answers.push("done".into());
//!         }
//!         Ok(())
//!     }
//!
//!     fn query(&self, _: &[u8], state: &dyn StateRead) -> Result<Bytes, StateMachineError> {
//!         Ok(state.get(b"value")?.unwrap_or_default())
//!     }
//! }
//!
//! # #[tokio::main(flavor = "current_thread")]
//! # async fn main() -> Result<(), Box<dyn std::error::Error>> {
//! let listen = "127.0.0.1:0".parse()?;
//! let node = Launcher::bind(listen, NodeOptions::in_memory(NodeId(1), listen)).await?;
//! let options = GroupOptions::raft(GroupId::DEFAULT, "register", &[NodeId(1)]);
//! let group = node.open_group(options, || Register).await?.into_group()?;
//! group.write("hello").await.answer()?;
//! assert_eq!(group.query("").await.answer()?, "hello");
//! # Ok(())
//! # }
//! ```
//!
//! With [`NodeOptions::new`] the node keeps its data on disk, and `answer` returns once a quorum
//! has fsynced the write. Every request returns a [`Response`]: it succeeded, it was rejected and
//! not applied, or its outcome is unknown.
//!
//! # Next steps
//!
//! - [`state_machine`]: the requirements for a state machine, and [`applier::testing`] to test one
//! - [`database`]: a state machine that keeps its data in a database of its own
//! - [`nuraft`]: moving a running NuRaft cluster into a group
//! - [`Group`]: leadership, watches, a read barrier, members, exactly-once writes; [`Typed`]: serde
//! - [`node`]: options, services by name, errors; [`config`]: timers and limits
//! - [`tls`]: encryption, and certificates of nodes and clients
//! - [`client`]: requests from other processes; [`service::kv`]: the key-value store that comes
//!   with Roadstead
//! - the guide `docs/use/embed.md`, and the programs in `impl/examples`
//!
//! # Features
//!
//! Set `default-features = false` for the library alone, and enable what you need:
//!
//! - `http`: the admin API and metrics
//! - `etcd`: etcd's v3 API
//! - `graphql`: the GraphQL API
//! - `evm`: the `contract` service
//! - `tls`: TLS and mTLS
//! - `s3`: backups to S3
//! - `cli`: the `roadstead` command
#![forbid(unsafe_code)]
#![warn(missing_docs)]

// No crate is re-exported as a whole. `.ci/tiers/api_pages.py` checks that every type in a signature
// is exported.
pub mod applier;
pub mod client;
pub mod config;
pub mod keys;
pub mod node;
pub mod service;
pub mod tls;

/// The `roadstead` command.
#[cfg(feature = "cli")]
pub mod cli {
    /// Parses this process's arguments and runs the command.
    // Inline, so that this crate has no code to generate: that takes a tenth of each rebuild.
    #[inline]
    pub fn main() -> std::process::ExitCode {
        roadstead_cli::main(roadstead_server::process::serve)
    }
}

/// The requests and responses of [`node::Handle::change_cluster`].
pub mod cluster {
    #[doc(inline)]
    pub use {
        roadstead_api::catalog::{Applied, Head, Lineage, Progress},
        roadstead_spec::cluster::{
            Action, NewGroups, Operation, Operator, Presence, Request, Task, Wait,
        },
    };
}

/// The requests and responses of [`node::Handle::change_tenant`].
pub mod tenant {
    #[doc(inline)]
    pub use {
        roadstead_api::tenants::{TenantInfo, TenantList, TenantResponse},
        roadstead_spec::{
            cluster::{
                Certificate, Limit, TenantChange, TenantRefusal, TenantRequest, TenantSettings,
                health::{Health, TenantData, TenantLoad, TenantUsage},
            },
            tenant::{
                Caller, Credential, Domain, Fingerprint, InvalidDomain, InvalidHex, InvalidName,
                Limits, TenantId, TenantName, TenantState,
            },
        },
    };
}

/// The JSON of the admin API.
pub mod api {
    #[doc(inline)]
    pub use roadstead_api::types;
}

#[doc(inline)]
pub use {
    roadstead_applier::database, roadstead_base::state_machine, roadstead_kv::jwt,
    roadstead_node::nuraft, roadstead_server::launcher,
};

pub use launcher::{Group, Launcher};
pub use node::{GroupOptions, NodeOptions, Opened, Typed, TypedMachine};
#[doc(inline)]
pub use roadstead_base::response::{NoAnswer, Rejection, Response};
#[doc(inline)]
pub use roadstead_spec::{
    EntryId, GroupId, Incarnation, Index, NodeId, Term,
    raft::{Goal, NodeSet},
};
pub use state_machine::{Command, StateMachine, StateMachineError, StateRead, StateWrite};

/// The programs in the documents compile.
#[cfg(doctest)]
#[doc = include_str!("../../README.md")]
#[doc = include_str!("../../docs/use/embed.md")]
#[doc = include_str!("../../docs/use/leaders.md")]
#[doc = include_str!("../../docs/use/from-nuraft.md")]
mod documents {}
