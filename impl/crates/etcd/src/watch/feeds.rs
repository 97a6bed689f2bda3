//! Starts one feed for each group that is watched on this node, and divides memory among them.

use super::{
    super::{asked::Asked, error, groups::Groups},
    changes::{read, retry},
    cursors::Wanted,
    feed::Feed,
    local, remote,
    scan::Scan,
};
use parking_lot::Mutex;
use roadstead_base::{
    flow::AtomicQuota,
    memory::{WATCH_CACHE_BYTES_MAX, WATCH_SCANS_BYTES_MAX},
};
use roadstead_env::batch_size;
use roadstead_kv::{NodeRequest, UsersVersion};
use roadstead_node::router::Scope;
use roadstead_spec::GroupId;
use std::{
    collections::BTreeMap,
    sync::{Arc, Weak},
};
use tonic::Status;

/// Bytes of recent changes that one feed may keep, however many feeds there are.
const FEED_BYTES_MIN: usize = 64 << 10;

/// The feeds of the groups that are watched on this node.
#[derive(Debug)]
pub(super) struct Feeds {
    all: Mutex<BTreeMap<GroupId, Weak<Feed>>>,
    /// Memory of the scans of all of them.
    scanned: AtomicQuota,
}

/// What the task of a feed works with. It reads on behalf of no client.
pub(super) struct Feeder {
    pub(super) groups: Arc<Groups>,
    pub(super) feeds: Arc<Feeds>,
}

impl Default for Feeds {
    fn default() -> Self {
        Self { all: Mutex::default(), scanned: AtomicQuota::new(WATCH_SCANS_BYTES_MAX) }
    }
}

impl Feeds {
    /// The feed of a group; it is there as long as somebody holds it.
    pub(super) async fn of(
        self: &Arc<Self>,
        groups: &Arc<Groups>,
        asked: &Asked,
        group: GroupId,
    ) -> Result<Arc<Feed>, Status> {
        if let Some(feed) = self.known(group) {
            return Ok(feed);
        }
        let moved = groups.handle.follow(group).await.ok_or_else(error::stopped)?;
        let anywhere = groups.replicas().member(group).is_none();
        let scope = if anywhere { Scope::Proxy } else { Scope::Members };
        let asked = &Asked { scope, ..asked.clone() };
        let now = retry(asked, || groups.revision(asked, group, true)).await?;
        let users: UsersVersion =
            read(groups, &asked.by_node(), group, NodeRequest::UsersVersion, true)
                .await?
                .decode()?;
        let mut feeds = self.all.lock();
        feeds.retain(|_, feed| feed.strong_count() > 0);
        if let Some(feed) = running(&feeds, group) {
            return Ok(feed); // another stream was faster
        }
        let feed = Arc::new(Feed::new(group, scope, now, users.stamp()));
        feeds.insert(group, Arc::downgrade(&feed));
        let feeder = Feeder { groups: groups.without_caller(), feeds: Arc::clone(self) };
        if anywhere {
            roadstead_env::rt::spawn(remote::run(feeder, Arc::downgrade(&feed)));
        } else {
            roadstead_env::rt::spawn(local::run(feeder, Arc::downgrade(&feed), moved));
        }
        Ok(feed)
    }

    /// The [stamp](Feed::users) of a group's feed, if it has one and a stale read sees those users.
    pub(super) fn users(&self, group: GroupId) -> Option<u64> {
        self.known(group)?.local_users()
    }

    /// The scan for a watch that is behind the window of its feed.
    pub(super) fn scan(&self, feed: &Feed, wanted: &Wanted, with_previous: bool) -> Arc<Scan> {
        feed.scans.join((wanted.clone(), with_previous), self.scanned.account())
    }

    fn known(&self, group: GroupId) -> Option<Arc<Feed>> {
        let feeds = self.all.lock();
        running(&feeds, group)
    }

    /// Bytes that each feed may keep.
    pub(super) fn share(&self) -> usize {
        let feeds = self.all.lock().len();
        batch_size(512, (WATCH_CACHE_BYTES_MAX / feeds.max(1)).max(FEED_BYTES_MIN))
    }
}

fn running(feeds: &BTreeMap<GroupId, Weak<Feed>>, group: GroupId) -> Option<Arc<Feed>> {
    feeds.get(&group).and_then(Weak::upgrade).filter(|feed| !feed.has_ended())
}
