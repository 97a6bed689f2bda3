//! Migrates a running NuRaft cluster into a group. The node joins that cluster as a learner and
//! copies its committed entries. Once NuRaft has stopped, the group takes over. See
//! `docs/use/from-nuraft.md`.

mod copy;
mod learner;
mod link;

pub(crate) use link::{Link, LinkCommand, port_status};
pub use roadstead_base::api_types::NuRaftStatus;

use crate::handle::{Command, Handle};
use bytes::Bytes;
use roadstead_applier::database::DatabaseError;
use roadstead_base::settings::HostPort;
use roadstead_spec::{GroupId, Index, NodeId};
use std::{collections::BTreeMap, fmt};

/// Converts NuRaft's log entries and snapshots into the format of the group's
/// [`Database`](roadstead_applier::database::Database). Methods are called on a dedicated thread,
/// and may be retried. An error or a panic is reported as the problem in [`NuRaftStatus`].
pub trait Adapter: Send + 'static {
    /// Converts the committed entry at this index into a command. By default, returns the entry's
    /// bytes unchanged.
    fn command(&mut self, index: u64, data: Bytes) -> Result<Bytes, DatabaseError> {
        let _ = index;
        Ok(data)
    }

    /// The counterpart of NuRaft's `save_logical_snp_obj`: appends to the stream that
    /// `Database::restore` will read, and returns the id of the next object. Object 0 starts a new
    /// snapshot, even if the previous one was interrupted. By default, concatenates the objects'
    /// bytes in id order.
    fn object(&mut self, object: &Object<'_>, stream: &mut Vec<u8>) -> Result<u64, DatabaseError> {
        stream.extend_from_slice(object.data);
        Ok(object.id + 1)
    }
}

struct Unchanged;

impl Adapter for Unchanged {}

/// An object of a logical snapshot.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub struct Object<'a> {
    /// The index of the last log entry that the snapshot includes.
    pub index: u64,
    /// The object's id: 0 at first, then the id that [`Adapter::object`] last returned.
    pub id: u64,
    /// The bytes that NuRaft's `read_logical_snp_obj` produced.
    pub data: &'a [u8],
    /// Whether this is the snapshot's last object.
    pub is_last: bool,
}

/// A NuRaft cluster from which a node replicates.
pub struct NuRaft {
    group: GroupId,
    servers: BTreeMap<NodeId, HostPort>,
    adapter: Box<dyn Adapter>,
}

impl NuRaft {
    /// Configures replication into `group`, which must be a Raft group on this node with its own
    /// database that has never been written to. `servers` lists all NuRaft servers; no Roadstead
    /// node may use one of their ids.
    pub fn new(group: GroupId, servers: impl IntoIterator<Item = (NodeId, HostPort)>) -> Self {
        Self { group, servers: servers.into_iter().collect(), adapter: Box::new(Unchanged) }
    }

    /// Sets an adapter, for a database whose command or snapshot format differs from that of the
    /// NuRaft state machine.
    #[must_use]
    pub fn with_adapter(self, adapter: impl Adapter) -> Self {
        Self { adapter: Box::new(adapter), ..self }
    }
}

impl fmt::Debug for NuRaft {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { group, servers, .. } = self;
        f.debug_struct("NuRaft").field("group", group).field("servers", servers).finish()
    }
}

/// The error returned when reading the [`NuRaftStatus`] or taking over from NuRaft fails.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum NuRaftError {
    /// The node was started without a [`NuRaft`] configuration.
    #[error(
        "this node is not replicating from a NuRaft cluster; use the node that was added to \
         NuRaft with `add_srv`"
    )]
    NotFollowing,
    /// The takeover was rejected because writes could be lost. Nothing has changed.
    #[error("{0}")]
    Refused(String),
    /// The group did not respond. Retry the call.
    #[error("{0}")]
    Unavailable(String),
}

impl Handle {
    /// Returns the progress of replication from the NuRaft cluster.
    ///
    /// # Errors
    /// Fails if this node does not replicate from a NuRaft cluster.
    pub async fn nuraft_status(&self) -> Result<NuRaftStatus, NuRaftError> {
        let status = self.ask(|reply| Command::NuRaft(LinkCommand::Status(reply))).await;
        status.ok_or(NuRaftError::NotFollowing)
    }

    /// Completes the migration: the group permanently stops following NuRaft and starts serving
    /// clients. `last_index` is the value of `get_last_log_idx` on the NuRaft leader after all
    /// writers have stopped. The call is idempotent.
    ///
    /// # Errors
    /// Fails if a NuRaft server is still running, or if the group's data is not at `last_index`.
    pub async fn take_over(&self, last_index: u64) -> Result<NuRaftStatus, NuRaftError> {
        self.nuraft_status().await?;
        let asked = |reply| Command::NuRaft(LinkCommand::TakeOver(Index(last_index), reply));
        let busy =
            || NuRaftError::Unavailable("the node is busy or shutting down; try again".to_owned());
        self.ask(asked).await.ok_or_else(busy)??;
        self.nuraft_status().await
    }
}
