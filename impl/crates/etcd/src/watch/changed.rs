//! Waits until one of some keys changes, so that locks and elections know when to check again.

use super::{
    super::asked::Asked,
    Watches,
    cursors::{CursorId, Waker, Wanted},
    feed::{Feed, Step},
};
use roadstead_spec::GroupId;
use std::sync::Arc;
use tonic::Status;

/// A watch that only waits.
struct Waits {
    feed: Arc<Feed>,
    cursor: CursorId,
    waker: Arc<Waker>,
}

impl Drop for Waits {
    fn drop(&mut self) {
        self.feed.remove(self.cursor, false);
    }
}

impl Watches {
    /// Waits until one of these keys has changed behind a revision, or the users have: the caller
    /// may have lost its permission.
    pub(in super::super) async fn changed(
        &self,
        group: GroupId,
        wanted: Wanted,
        revision: i64,
    ) -> Result<(), Status> {
        let feed = self.feeds.of(&self.groups, &Asked::by_this_node(), group).await?;
        let waker = Arc::<Waker>::default();
        let cursor = feed.add(&wanted, revision + 1, false, (Arc::clone(&waker), 0));
        let users = feed.users();
        let waits = Waits { feed, cursor, waker };
        loop {
            match waits.feed.step(cursor, false) {
                Step::Rest if waits.feed.users() != users => return Ok(()),
                Step::Rest => waits.waker.woken().await,
                Step::Ended(why) => return Err(why),
                Step::Recent { batches, from } => {
                    let marks = batches.iter().flat_map(|batch| batch.events.marks());
                    let mut marks = marks.filter(|mark| mark.revision >= from);
                    if marks.any(|mark| wanted.contains(&mark.key)) {
                        return Ok(());
                    }
                }
                Step::Store { from } => {
                    let found = waits.feed.changes(&self.groups, &wanted, (from, false)).await?;
                    if found.compact_revision > 0 || !found.events.marks().is_empty() {
                        return Ok(());
                    }
                    waits.feed.sent(cursor, found.through);
                }
            }
        }
    }
}
