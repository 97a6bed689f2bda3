//! Tells the catalog of an open cluster whether the default group has authentication enabled.
//!
//! A call that enables or disables it records that itself. Replicas also look for users that have
//! come another way, as with a restore. They never record the opposite, so a default group that is
//! lost or rolled back opens no other group.

use crate::{Data, Handle, Internal};
use roadstead_env::{
    fs,
    rt::time::{sleep, timeout},
};
use roadstead_kv::{self as kv, Asker, AuthRequest, UsersVersion};
use roadstead_spec::{
    access::Mode,
    cluster::{Authentication, Request},
    version::Release,
};
use std::{
    sync::atomic::{AtomicU64, Ordering::Relaxed},
    time::Duration,
};

/// Where release 0.4 kept what a node knew of the default group's users.
const FILE_OF_0_4: &str = "users.json";
const INTERVAL: Duration = Duration::from_secs(1);
/// How long a client's call waits for the catalog.
const RECORD_TIMEOUT: Duration = Duration::from_secs(2);

/// The revision of the users at which this node last found authentication enabled, or 0.
#[derive(Debug, Default)]
pub(super) struct Local(AtomicU64);

impl Local {
    pub(super) fn open(data: &Data) -> Self {
        let Data::Folder(directory) = data else { return Self::default() };
        let stored = fs::read(directory.join(FILE_OF_0_4)).unwrap_or_default();
        let known = serde_json::from_slice::<UsersVersion>(&stored).ok().filter(|it| it.enabled);
        Self(known.map_or(0, |it| it.revision).into())
    }

    /// That revision, if the catalog has not recorded a later one.
    fn unrecorded(&self, recorded: Option<Authentication>) -> Option<u64> {
        Some(self.0.load(Relaxed)).filter(|it| *it > recorded.map_or(0, |it| it.revision))
    }

    pub(super) fn is_enabled(&self, recorded: Option<Authentication>) -> bool {
        recorded.is_some_and(|it| it.is_enabled) || self.unrecorded(recorded).is_some()
    }
}

/// Runs as long as the node.
pub(super) async fn follow(handle: Handle) {
    let (node, local) = (handle.internal(), &handle.access.authentication);
    let Some(group) = handle.access.default_group else { return };
    let status = kv::Request::Auth(AuthRequest::Status).encode_for(&Asker::Node);
    let rounds = async {
        let _ = node.watch_catalog().wait_for(Option::is_some).await.is_ok();
        loop {
            let recorded = node.with_catalog(|it| it.intent.settings().authentication).flatten();
            if node.cluster_access().mode != Mode::Closed
                && !recorded.is_some_and(|it| it.is_enabled)
            {
                // A query would count as load, and wake the group.
                let stored = node.stored_users(group, status.clone()).await.unwrap_or_default();
                if let Ok(Ok(kv::Response::Auth(users))) = kv::decode::<kv::Answer>(&stored) {
                    local.0.store(if users.enabled { users.users_revision } else { 0 }, Relaxed);
                    if let Some(revision) = local.unrecorded(recorded) {
                        node.record_authentication(true, revision).await;
                    }
                }
            }
            sleep(INTERVAL).await;
        }
    };
    tokio::select! {
        biased;
        () = handle.node().commands.closed() => {}
        () = rounds => {}
    }
}

impl Internal<'_> {
    /// Returns when the nodes know that the default group has enabled or disabled authentication, or
    /// the catalog has taken too long.
    pub async fn record_authentication(self, is_enabled: bool, revision: u64) {
        self.0.access.authentication.0.store(if is_enabled { revision } else { 0 }, Relaxed);
        if self.0.catalog().version() == Release::CURRENT
            && self.cluster_access().mode != Mode::Closed
        {
            let (handle, caller) = (self.0.clone(), format!("node {}", self.0.access.node));
            let request = Request::SetAuthentication(Authentication { is_enabled, revision });
            // A task, so that it goes on after the timeout.
            let recording =
                roadstead_env::rt::spawn(
                    async move { handle.change_cluster(&caller, request).await },
                );
            let _ = timeout(RECORD_TIMEOUT, recording).await;
        }
    }
}
