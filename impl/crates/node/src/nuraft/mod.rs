//! Moves a running NuRaft cluster into a group. The node joins that cluster as a learner, and
//! copies what it commits; once NuRaft has stopped, the group takes over. The guide is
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

/// Translates what NuRaft's state machine gets into what the group's
/// [`Database`](roadstead_applier::database::Database) gets. Calls come on a thread of their own,
/// and may be repeated. An error or a panic is shown as the problem in the [`NuRaftStatus`].
pub trait Adapter: Send + 'static {
    /// The command for the committed entry of this index. Default: its bytes.
    fn command(&mut self, index: u64, data: Bytes) -> Result<Bytes, DatabaseError> {
        let _ = index;
        Ok(data)
    }

    /// NuRaft's `save_logical_snp_obj`: appends to the stream that `Database::restore` will read,
    /// and returns the id of the next object. Object 0 begins a snapshot, also after one that broke
    /// off. Default: the objects' bytes, in the order of their ids.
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
    /// The last entry that the snapshot includes.
    pub index: u64,
    /// 0, or what [`Adapter::object`] has returned.
    pub id: u64,
    /// As `read_logical_snp_obj` has made it.
    pub data: &'a [u8],
    /// Whether it ends the snapshot.
    pub is_last: bool,
}

/// A NuRaft cluster that a node is to follow.
pub struct NuRaft {
    group: GroupId,
    servers: BTreeMap<NodeId, HostPort>,
    adapter: Box<dyn Adapter>,
}

impl NuRaft {
    /// `group` is a Raft group of this node, with a database of its own that nobody has written to.
    /// `servers` are all of NuRaft's; no Roadstead node may have one of their ids.
    pub fn new(group: GroupId, servers: impl IntoIterator<Item = (NodeId, HostPort)>) -> Self {
        Self { group, servers: servers.into_iter().collect(), adapter: Box::new(Unchanged) }
    }

    /// For a database that takes other bytes than NuRaft's state machine.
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

/// Why a node gives no [`NuRaftStatus`], or does not take over.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum NuRaftError {
    /// It was started without a [`NuRaft`].
    #[error("this node follows no NuRaft cluster; ask the one that `add_srv` has named")]
    NotFollowing,
    /// Writes could be lost. Nothing has changed.
    #[error("{0}")]
    Refused(String),
    /// The group has not answered. Ask again.
    #[error("{0}")]
    Unavailable(String),
}

impl Handle {
    /// How far the node has followed its NuRaft cluster.
    ///
    /// # Errors
    /// If it follows none.
    pub async fn nuraft_status(&self) -> Result<NuRaftStatus, NuRaftError> {
        let status = self.ask(|reply| Command::NuRaft(LinkCommand::Status(reply))).await;
        status.ok_or(NuRaftError::NotFollowing)
    }

    /// Opens the group that has followed NuRaft to its own clients, permanently. `last_index` is
    /// what `get_last_log_idx` returned on NuRaft's leader after all writers had stopped. It may be
    /// repeated.
    ///
    /// # Errors
    /// While a NuRaft server runs, or if the group's data is not that of this index.
    pub async fn take_over(&self, last_index: u64) -> Result<NuRaftStatus, NuRaftError> {
        self.nuraft_status().await?;
        let asked = |reply| Command::NuRaft(LinkCommand::TakeOver(Index(last_index), reply));
        let busy = || NuRaftError::Unavailable("the node is busy or stops; try again".to_owned());
        self.ask(asked).await.ok_or_else(busy)??;
        self.nuraft_status().await
    }
}
