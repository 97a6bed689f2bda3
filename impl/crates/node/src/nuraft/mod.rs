//! Migrates a running NuRaft cluster into a group. The node joins that cluster as a learner and
//! copies its committed entries. Once NuRaft has stopped, the group takes over. See
//! `docs/use/from-nuraft.md`.

mod copy;
mod learner;

pub use crate::nuraft_link::NuRaftError;
pub use roadstead_api::types::NuRaftStatus;

use crate::{
    NodeOptions, StartError,
    command::Command,
    handle::Handle,
    nuraft_link::{JOBS_MAX, Link, LinkCommand},
};
use bytes::Bytes;
use copy::Copier;
use learner::Learner;
use roadstead_applier::database::DatabaseError;
use roadstead_base::settings::HostPort;
use roadstead_config::HeaderPolicy;
use roadstead_env::rt::worker::Executor;
use roadstead_net::{port::Port, tls::Protection};
use roadstead_spec::{GroupId, Index, NodeId};
use std::{collections::BTreeMap, fmt};
use tokio::sync::mpsc;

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

impl Handle {
    /// Returns the progress of replication from the NuRaft cluster.
    ///
    /// # Errors
    /// Fails if this node does not replicate from a NuRaft cluster.
    pub async fn nuraft_status(&self) -> Result<NuRaftStatus, NuRaftError> {
        let status = self.node().ask(|reply| Command::NuRaft(LinkCommand::Status(reply))).await;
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
        self.node().ask(asked).await.ok_or_else(busy)??;
        self.nuraft_status().await
    }
}

/// Starts the learner's thread.
pub(crate) fn start(
    NuRaft { group, servers, adapter }: NuRaft,
    options: &NodeOptions,
    port: &Port,
    handle: &Handle,
) -> Result<Link, StartError> {
    let is_ours = |id: &&NodeId| **id == options.node || options.peers.contains_key(id);
    if let Some(id) = servers.keys().find(is_ours) {
        return Err(StartError::Stopped(format!(
            "id {id} is used by both a NuRaft server and a Roadstead node; give the node a \
             different id, and list NuRaft servers only in `NuRaft::new`"
        )));
    } else if options.tls.as_ref().is_some_and(|it| it.demands.peers > Protection::Plain) {
        let why = "this node requires TLS from peers, which rejects NuRaft servers; set \
             `demands.peers` to `Plain` to replicate from them";
        return Err(StartError::Stopped(why.to_owned()));
    } else if options.header == HeaderPolicy::Extended {
        let why = "`header = \"extended\"` rejects NuRaft servers; use \"auto\" to replicate from \
             them";
        return Err(StartError::Stopped(why.to_owned()));
    }
    let (jobs, inbox) = mpsc::channel(JOBS_MAX);
    let copier = Copier::new(handle, group, options.limits.max_entry_bytes, adapter);
    let (learner, report) = Learner::new(options.node, handle.clone(), copier);
    let system = StartError::system("start the NuRaft replication thread");
    Executor::new("nuraft").spawn(move || learner.run(inbox)).map_err(system)?;
    Ok(Link::new(servers, port, jobs, report))
}
