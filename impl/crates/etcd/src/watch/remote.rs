//! Keeps the feed of a group on other nodes up to date. This node is not notified of changes there,
//! so it asks: often while the group changes, and less often while it does not.

use super::{
    super::Etcd,
    feed::{Feed, another_history},
};
use std::{sync::Weak, time::Duration};
use tonic::Status;

const PAUSE_MIN: Duration = Duration::from_millis(10);
/// A change is seen so much later at most.
const PAUSE_MAX: Duration = Duration::from_millis(200);

/// Reads on until nobody watches the group any more.
pub(super) async fn poll(etcd: Etcd, feed: Weak<Feed>) {
    let mut pause = PAUSE_MIN;
    while let Some(feed) = feed.upgrade() {
        let (group, before) = (feed.group, feed.now().1);
        let read = feed.read_on(&etcd).await;
        if etcd.0.member(group).is_some() {
            let why = format!("roadstead: group {group} has moved to this node; watch again");
            return feed.end(Status::unavailable(why));
        }
        match read {
            Err(why) => return feed.end(why),
            // The read was linearizable.
            Ok(newest) if newest < before => return feed.end(another_history(group)),
            Ok(newest) if feed.now().1 < newest => continue,
            Ok(newest) if newest > before => pause = PAUSE_MIN,
            Ok(_) => pause = (pause * 2).min(PAUSE_MAX),
        }
        drop(feed);
        roadstead_rt::time::sleep(pause).await;
    }
}
