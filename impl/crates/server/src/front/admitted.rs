//! Ends a connection whose group no longer admits it, since a stream is checked only when it begins.

use crate::access::{Access, Shown};
use parking_lot::Mutex;
use roadstead_net::tls::Proof;
use roadstead_spec::GroupId;
use std::{collections::BTreeMap, future::pending, sync::Arc};
use tokio::sync::Notify;

/// A client can name any id. With more of them, its connection ends unless all groups are open.
const GROUPS_MAX: usize = 1024;

/// The groups that have admitted a connection, which may become a WebSocket on another thread.
pub(super) struct Admitted {
    access: Arc<Access>,
    proof: Proof,
    /// With the credentials of the last request to each.
    groups: Mutex<BTreeMap<GroupId, Shown>>,
    first: Notify,
}

impl Admitted {
    pub(super) fn new(access: Arc<Access>, proof: Proof) -> Self {
        Self { access, proof, groups: Mutex::default(), first: Notify::new() }
    }

    pub(super) fn note(&self, group: Option<GroupId>, shown: Shown) {
        let Some(group) = group else { return };
        let mut groups = self.groups.lock();
        if groups.is_empty() {
            self.first.notify_one();
        }
        if groups.len() < GROUPS_MAX {
            groups.insert(group, shown);
        }
    }

    fn is_admitted(&self) -> bool {
        let (groups, nothing) = (self.groups.lock(), Shown::NOTHING);
        let unlisted = GroupId::new(i32::MAX).filter(|_| groups.len() == GROUPS_MAX);
        let mut all = groups.iter().chain(unlisted.as_ref().zip(Some(&nothing)));
        all.all(|(group, shown)| self.access.still_admits(&self.proof, *group, shown))
    }

    /// Waits for a change of the catalog that shuts the connection out of one of them.
    pub(super) async fn revoked(self: Arc<Self>) {
        let is_unused = self.groups.lock().is_empty();
        if is_unused {
            self.first.notified().await;
        }
        let mut catalog = self.access.handle.internal().watch_catalog();
        while self.is_admitted() {
            if catalog.changed().await.is_err() {
                return pending().await;
            }
        }
    }
}
