//! Keeps a group that is created for a restore closed until its log closes it.
//!
//! A new replica is empty and has no users, so it would accept any client's write. Its node therefore
//! records a reservation durably before it creates the replica.

use super::Backups;
use crate::{Data, GroupError, GroupOptions, router::Target};
use roadstead_base::{
    response::Response,
    restore::{Hash, Message, Progress, Status},
};
use roadstead_env::{
    engine::Engine,
    fs,
    rt::{time::sleep, worker},
};
use roadstead_shard::Operation;
use roadstead_spec::{GroupId, Incarnation, wire::body::Consistency};
use std::{
    collections::BTreeMap,
    io,
    path::{Path, PathBuf},
    sync::{Arc, OnceLock, Weak},
    time::Duration,
};
use tokio::sync::{Mutex, oneshot, watch};

const FILE: &str = "restoring.json";
const POLL_INTERVAL: Duration = Duration::from_millis(200);
/// How long the local replica may take to report its status.
const STATUS_TIME: Duration = Duration::from_secs(1);

/// Groups and their generations.
pub(crate) type Reserved = BTreeMap<GroupId, u64>;

/// Reserves the only group of a node that is about to start.
pub fn reserve_group(directory: &Path, group: GroupId, generation: u64) -> io::Result<()> {
    fs::create_private_dir(directory)?;
    fs::replace(directory, FILE, &serde_json::to_vec(&Reserved::from([(group, generation)]))?)
}

/// The reservations in a data directory. They may include groups whose restore has begun.
pub(crate) fn read_reserved(directory: &Path) -> io::Result<Reserved> {
    match fs::read(directory.join(FILE)) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(Reserved::new()),
        bytes => Ok(serde_json::from_slice(&bytes?)?),
    }
}

#[derive(Debug, Default)]
pub(crate) struct Reservations {
    pub(crate) current: watch::Sender<Reserved>,

    /// What the file has. Locked while a group is created, so its reservation does not look stale.
    saved: Mutex<Reserved>,
    /// The data directory and its state database, which a handle must not keep open.
    disk: OnceLock<(PathBuf, Weak<dyn Engine>)>,
}

impl Reservations {
    /// Reads the file. If it is damaged, all of the node's `groups` stay closed until they are known
    /// to have data or a restore.
    pub(crate) async fn load(
        &self,
        data: &Data,
        state: &Arc<dyn Engine>,
        groups: impl Iterator<Item = (GroupId, u64)>,
    ) {
        let Data::Folder(directory) = data else { return };
        self.disk.get_or_init(|| (directory.clone(), Arc::downgrade(state)));
        let reserved = match read_reserved(directory) {
            Ok(reserved) => reserved,
            Err(error) => {
                tracing::error!(%error, "failed to read {FILE}, so empty groups reject requests in case they are \
                     being restored; finish the restore, or delete the file and restart");
                groups.collect()
            }
        };
        self.saved.lock().await.clone_from(&reserved);
        self.current.send_replace(reserved);
    }

    /// A receiver for the event loop, to which the current reservations are a change.
    pub(crate) fn subscribe(&self) -> watch::Receiver<Reserved> {
        let mut reserved = self.current.subscribe();
        reserved.mark_changed();
        reserved
    }

    async fn save(&self, saved: &mut Reserved) -> io::Result<()> {
        let current = self.current.borrow().clone();
        if let Some((directory, state)) = self.disk.get().filter(|_| current != *saved).cloned() {
            let bytes = serde_json::to_vec(&current)?;
            let ends_some = saved.keys().any(|it| !current.contains_key(it));
            let (writer, result) = worker::run("settings", move || {
                // Otherwise a power cut could leave the replica empty again, and open.
                if ends_some {
                    let state = state.upgrade().ok_or(io::ErrorKind::Interrupted)?;
                    state.sync().map_err(io::Error::other)?;
                }
                fs::replace(&directory, FILE, &bytes)
            })?;
            let _writer = writer.joined();
            result.await.map_err(io::Error::other)??;
        }
        *saved = current;
        Ok(())
    }

    fn remove(&self, group: GroupId, generation: u64) {
        self.current.send_if_modified(|all| {
            all.get(&group) == Some(&generation) && all.remove(&group).is_some()
        });
    }
}

impl Backups {
    async fn reserve_and_add(&self, options: GroupOptions) -> Result<Incarnation, GroupError> {
        let (reservations, group) = (&self.shared.reservations, options.group);
        let mut saved = reservations.saved.lock().await;
        if self.node().group(group).await.is_none() {
            reservations.current.send_modify(|it| _ = it.insert(group, options.generation));
            let failed = |error| GroupError::Failed {
                group,
                reason: format!("failed to write {FILE}: {error}"),
            };
            reservations.save(&mut saved).await.map_err(failed)?;
        }
        self.node().add_group(options, None).await
    }

    /// Ends a reservation if the local replica no longer needs it. Returns whether it has none.
    pub(crate) async fn try_unreserve(&self, group: GroupId) -> bool {
        let reservations = &self.shared.reservations;
        let Some(generation) = reservations.current.borrow().get(&group).copied() else {
            return true;
        };
        let is_over = self
            .restore_status(group)
            .await
            .is_some_and(|it| it.has_begun || it.progress == Progress::InUse);
        if is_over {
            reservations.remove(group, generation);
        }
        is_over
    }

    /// Ends the reservations of replicas that have caught up or are gone. Runs as long as the node.
    pub(crate) async fn expire_reservations(self) {
        let reservations = &self.shared.reservations;
        let mut current = reservations.current.subscribe();
        loop {
            let groups = current.borrow_and_update().clone();
            for (&group, &generation) in &groups {
                if !self.try_unreserve(group).await {
                    let _creating = reservations.saved.lock().await;
                    // A node that stops reports no groups, and no status either.
                    if self.node().group(group).await.is_none_or(|it| it.generation != generation)
                        && self.node().status().await.is_some()
                    {
                        reservations.remove(group, generation);
                    }
                }
            }
            // An outdated file only delays these groups at the next start.
            let _ = reservations.save(&mut *reservations.saved.lock().await).await;
            tokio::select! {
                biased;
                () = self.node().commands.closed() => return,
                _ = current.changed(), if groups.is_empty() => {}
                () = sleep(POLL_INTERVAL), if !groups.is_empty() => {}
            }
        }
    }

    /// The status of the local replica, if it responds.
    async fn restore_status(&self, group: GroupId) -> Option<Status> {
        let bytes = Message::Status { id: Hash::default() }.encode();
        let target = Target { as_node: true, ..Target::new(group, STATUS_TIME).without_waiting() };
        let query = Operation::Query { bytes, consistency: Consistency::Stale };
        Status::decode(&Response::from(self.router.send(target, query).await).answer().ok()?)
    }

    /// Like [`crate::Handle::add_group`], but the replica rejects clients until it has been restored.
    pub async fn add_closed_group(&self, options: GroupOptions) -> Result<Incarnation, GroupError> {
        let (handle, (reply, added)) = (self.clone(), oneshot::channel());
        // A caller that disconnects must not release the lock while the group is being created.
        roadstead_env::rt::spawn(
            async move { drop(reply.send(handle.reserve_and_add(options).await)) },
        );
        added.await.unwrap_or(Err(GroupError::ShuttingDown))
    }
}
