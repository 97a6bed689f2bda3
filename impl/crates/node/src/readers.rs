//! Reads the databases on background threads, because the event loop must not wait for a disk.

mod backups;
mod inspect;
mod stored_users;

pub(crate) use stored_users::BUSY;

use crate::{
    options::{Data, GroupError, NodeOptions},
    workers::{Notice, threads::Background},
};
use roadstead_applier::StateEpoch;
use roadstead_env::{
    engine::{Engine, Read},
    fs::{self, Kind},
};
use roadstead_shard::Shard;
use roadstead_store::{GroupRecord, LogReader, Registry};
use std::{path::Path, sync::Arc};
use tokio::sync::{mpsc, oneshot};

/// The background threads, and the databases that their jobs read.
pub(crate) struct Readers {
    pub(crate) background: Background,
    /// Each reads a whole state, so other background jobs do not wait for them.
    pub(crate) digests: Background,
    /// For what they answer to the loop itself.
    pub(crate) internal: mpsc::UnboundedSender<Notice>,
    pub(crate) state: Arc<dyn Engine>,
    pub(crate) reader: LogReader,
}

type State = (Box<dyn Read + Send + Sync>, StateEpoch);

impl Readers {
    /// What takes a view of the state database on another thread, and says where the group is in it.
    pub(super) fn state_of(
        &self,
        record: &GroupRecord,
    ) -> impl FnOnce() -> Result<State, GroupError> + use<> {
        let (record, reader, state) = (record.clone(), self.reader.clone(), self.state.clone());
        move || {
            let failed = |reason| GroupError::Failed { group: record.group, reason };
            let epoch = || reader.state_epoch(&record).map_err(|error| failed(error.to_string()));
            // The data of an epoch is whole for as long as the log database names it.
            let (before, view) = (epoch()?, state.snapshot());
            if epoch()? == before { Ok((view, StateEpoch(before))) } else { Err(GroupError::Busy) }
        }
    }
}

/// Looks a group up on the event loop, and reads its data on a background thread.
pub(crate) struct ReadHandler<'a> {
    pub(crate) shard: &'a Shard,
    pub(crate) registry: &'a Registry,
    pub(crate) readers: &'a Readers,
    pub(crate) options: &'a NodeOptions,
}

impl ReadHandler<'_> {
    /// All groups together: they share their databases.
    pub(super) fn data_bytes(&self, reply: oneshot::Sender<u64>) {
        match self.options.data.clone() {
            Data::Memory => {
                let _ = reply.send(0);
            }
            // If it is refused its caller hears it from the reply, which is dropped with it.
            Data::Folder(folder) => {
                let _ = self.readers.background.run(move || {
                    let _ = reply.send(folder_bytes(&folder));
                });
            }
        }
    }
}

/// Files come and go while they are counted, so one that cannot be looked at counts nothing.
fn folder_bytes(folder: &Path) -> u64 {
    let entries = fs::list(folder).unwrap_or_default().into_iter();
    let sizes = entries.map(|path| match fs::kind(&path) {
        Ok(Kind::File(bytes)) => bytes,
        Ok(Kind::Directory) if fs::read_link(&path).is_err() => folder_bytes(&path),
        _ => 0,
    });
    sizes.sum()
}
