//! Ends a connection whose group no longer admits it, since a stream is checked only when it begins.

use crate::access::{Access, Remote};
use roadstead_spec::GroupId;
use std::{cell::RefCell, collections::BTreeSet, future::pending};
use tokio::sync::Notify;

/// A client can name any id. With more of them, its connection ends unless all groups are open.
const GROUPS_MAX: usize = 1024;

/// The groups that have admitted a connection.
#[derive(Default)]
pub(super) struct Admitted {
    groups: RefCell<BTreeSet<GroupId>>,
    first: Notify,
}

impl Admitted {
    pub(super) fn note(&self, group: GroupId) {
        let mut groups = self.groups.borrow_mut();
        if groups.is_empty() {
            self.first.notify_one();
        }
        if groups.len() < GROUPS_MAX {
            groups.insert(group);
        }
    }

    /// Waits for a change of the catalog that shuts the connection out of one of them.
    pub(super) async fn revoked(&self, access: &Access, remote: &Remote) {
        self.first.notified().await;
        let mut catalog = access.handle.internal().watch_catalog();
        let is_admitted = || {
            let groups = self.groups.borrow();
            let unlisted = GroupId::new(i32::MAX).filter(|_| groups.len() == GROUPS_MAX);
            groups.iter().copied().chain(unlisted).all(|it| access.still_admits(remote, it))
        };
        while is_admitted() {
            if catalog.changed().await.is_err() {
                return pending().await;
            }
        }
    }
}
