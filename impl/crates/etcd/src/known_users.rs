//! Keeps a node's [`KnownUsers`] current and durable, so that it can tell without any quorum whether
//! unrouted groups are closed.

use super::{Etcd, asked::Asked, error::Cause, routed::SHORT_WAIT, shared::Shared};
use roadstead_base::env::fs;
use roadstead_kv::UsersVersion;
use roadstead_node::{
    Data, KnownUsers,
    router::{Retry, Scope},
};
use roadstead_rt::{time::sleep, worker};
use roadstead_spec::{GroupId, wire::body::Relay};
use std::{
    io,
    path::PathBuf,
    sync::{Arc, Weak},
    time::Duration,
};
use tokio::sync::watch;
use tonic::Status;

/// Exists once authentication has been enabled.
const FILE: &str = "users.json";
const INTERVAL: Duration = Duration::from_secs(1);

pub(super) fn start(etcd: &Etcd, data: &Data) {
    let (handle, mut is_damaged) = (&etcd.0.handle, false);
    if let Data::Folder(directory) = data {
        match fs::read(directory.join(FILE)).and_then(|it| Ok(serde_json::from_slice(&it)?)) {
            Ok(version) => {
                handle.internal().known_users().send_modify(|it| it.version = Some(version))
            }
            Err(error) if error.kind() == io::ErrorKind::NotFound => {}
            Err(error) => {
                tracing::warn!(
                    %error,
                    "failed to read {FILE}; this node will fetch the current version of the users \
                     automatically, and requests to groups that no keys are routed to may wait \
                     until then"
                );
                is_damaged = true;
            }
        }
        let saved = handle.internal().known_users().borrow().version;
        roadstead_rt::spawn(keep_saved(
            handle.internal().known_users().subscribe(),
            saved,
            directory.clone(),
        ));
    }
    let (shared, mut catalog) = (Arc::downgrade(&etcd.0), handle.internal().watch_catalog());
    let (has_catalog, mut known) =
        (handle.has_catalog(), handle.internal().known_users().subscribe());
    roadstead_rt::spawn(async move {
        if !has_catalog {
            tokio::select! {
                biased;
                _ = catalog.wait_for(Option::is_some) => {}
                _ = known.wait_for(|it| it.version.is_some()) => {}
            }
        }
        poll(shared, is_damaged).await;
    });
}

/// Finds the changes that were announced while this node was down or cut off.
async fn poll(shared: Weak<Shared>, is_damaged: bool) {
    let (mut has_heard_peer, mut startup) = (false, Retry::within(SHORT_WAIT));
    let mut connected = Vec::new();
    while let Some(etcd) = shared.upgrade().map(Etcd) {
        let handle = &etcd.0.handle;
        let read = etcd.read_known_users(true).await;
        if read.as_ref().is_err_and(is_restoring)
            && handle.internal().known_users().borrow().restores == 0
        {
            handle.internal().known_users().send_modify(|it| it.restores += 1);
        }
        let has_read = read.is_ok();
        // A peer that returns with an empty disk does not know that it has to ask.
        let now = if handle.internal().is_auth_enabled() {
            handle.internal().connected_peers().await
        } else {
            Vec::new()
        };
        let have_peers_changed = std::mem::replace(&mut connected, now) != connected;
        if !has_heard_peer || !has_read || have_peers_changed {
            let responded = handle.internal().exchange_users().await;
            has_heard_peer |= responded.is_empty() || responded.contains(&true);
        }
        if !has_heard_peer && startup.pause().await {
            continue;
        }
        if !is_damaged || has_read || etcd.known_version().is_some() {
            handle
                .internal()
                .known_users()
                .send_if_modified(|it| !std::mem::replace(&mut it.is_checked, true));
        }
        drop(etcd);
        sleep(INTERVAL).await;
    }
}

fn is_restoring(status: &Status) -> bool {
    Cause::of(status) == Some(Cause::Restoring)
}

async fn keep_saved(
    mut known: watch::Receiver<KnownUsers>,
    mut saved: Option<UsersVersion>,
    directory: PathBuf,
) {
    while let Ok(version) = known.wait_for(|it| it.version != saved).await.map(|it| it.version) {
        let directory = directory.clone();
        let save = async {
            let bytes = serde_json::to_vec(&version)?;
            let (writer, result) =
                worker::run("settings", move || fs::replace(&directory, FILE, &bytes))?;
            let _writer = writer.joined();
            result.await.map_err(io::Error::other)?
        };
        match save.await {
            Ok(()) => saved = version,
            Err(error) => {
                tracing::warn!(%error, "failed to save {FILE}; retrying");
                sleep(10 * INTERVAL).await;
            }
        }
    }
}

impl Etcd {
    pub(super) fn known_version(&self) -> Option<UsersVersion> {
        self.0.handle.internal().known_users().borrow().version
    }

    /// How to reach the group that owns the users. A node without routes uses that of its peers.
    pub(super) fn source(&self) -> (Asked, GroupId) {
        let asked = Asked { scope: Scope::Relay, ..Asked::by_this_node().within(SHORT_WAIT) };
        (asked, self.0.first_group().unwrap_or(Relay::USERS))
    }

    /// Updates the known version from that group, and returns what it has read.
    pub(super) async fn read_known_users(
        &self,
        mut serializable: bool,
    ) -> Result<UsersVersion, Status> {
        let (asked, source) = self.source();
        loop {
            let before = self.known_version();
            let read = self.users_version(&asked, source, serializable).await?;
            // A private key shows that a new owner has had authentication enabled, so its root has
            // disabled it since.
            let is_trusted = read.enabled
                || (read.provenance.is_some_and(|it| it.has_private_key)
                    && before.is_some_and(|it| it.origin() != read.origin()));
            self.0.handle.internal().known_users().send_if_modified(|known| {
                if is_trusted && !serializable && known.version == before {
                    return known.version.replace(read) != Some(read);
                }
                (read.enabled || known.version.is_some()) && known.advance(read)
            });
            if !serializable || !is_trusted || self.known_version() == Some(read) {
                return Ok(read);
            }
            // Only a quorum can tell a restored group from a lagging replica.
            serializable = false;
        }
    }

    /// Whether a restored group must wait for the restore of the group that owns the users. It would
    /// otherwise serve private data to anonymous clients.
    pub(super) async fn awaits_restored_users(&self, group: GroupId) -> bool {
        let handle = &self.0.handle;
        if handle.internal().known_users().borrow().restores == 0
            || handle.internal().is_auth_enabled()
        {
            return false;
        }
        if handle.internal().restore_status(group).await.is_some_and(|it| !it.has_begun) {
            return false;
        }
        match self.read_known_users(false).await {
            Ok(_) => false,
            Err(why) => {
                is_restoring(&why)
                    || self.read_known_users(true).await.is_err_and(|it| is_restoring(&it))
            }
        }
    }

    /// After a change of users: closes the gates on all nodes that respond.
    pub(super) async fn announce_users(
        &self,
        revision: u64,
        mut retry: Retry,
    ) -> Result<(), Status> {
        if !self.0.handle.has_catalog() {
            return Ok(());
        }
        if !self.read_known_users(true).await.is_ok_and(|it| it.revision >= revision) {
            while let Err(why) = self.read_known_users(false).await {
                if !retry.pause().await {
                    return Err(why);
                }
            }
        }
        if self.known_version().is_some() {
            self.0.handle.internal().exchange_users().await;
        }
        Ok(())
    }
}
