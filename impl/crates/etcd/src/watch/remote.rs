//! Keeps a feed up to date from another node's replica: if this node has none, or while its own is
//! cut off from the leader. The peer streams its changes.

use super::{super::error, feed::Feed, feeds::Feeder};
use roadstead_env::rt::time::{Interval, sleep};
use roadstead_shard::Trouble;
use roadstead_spec::GroupId;
use std::{sync::Weak, time::Duration};
use tonic::Status;

/// Time between two checks of the local replica's condition.
pub(super) const CHECK_INTERVAL: Duration = Duration::from_millis(200);
/// Bounds of the pause between two streams.
const PAUSE_MIN: Duration = Duration::from_millis(10);
const PAUSE_MAX: Duration = Duration::from_millis(200);

/// Feeds a group without a local replica, until nobody watches it any more.
pub(super) async fn run(feeder: Feeder, feed: Weak<Feed>) {
    let Some(group) = feed.upgrade().map(|it| it.group) else { return };
    let moved = async {
        while feeder.groups.replicas().member(group).is_none() {
            if feeder.groups.handle.internal().has_left() {
                return error::of_trouble(group, Trouble::Removed);
            }
            sleep(CHECK_INTERVAL).await;
        }
        has_moved_here(group)
    };
    let ended = tokio::select! {
        biased;
        why = moved => Err(why),
        ended = follow(&feeder, &feed) => ended,
    };
    if let (Err(why), Some(feed)) = (ended, feed.upgrade()) {
        feed.end(feeder.groups.replicas().redact(why));
    }
}

/// Clients resume their watches after this error.
pub(super) fn has_moved_here(group: GroupId) -> Status {
    Status::unavailable(format!(
        "roadstead: group {group} has moved to this node; restart the watch"
    ))
}

/// Feeds a group whenever its local replica is cut off. Returns once nobody watches it.
pub(super) async fn while_cut_off(feeder: &Feeder, feed: &Weak<Feed>, checks: &mut Interval) {
    while let Some(group) = feed.upgrade().map(|it| it.group) {
        checks.tick().await;
        if !feeder.groups.handle.internal().router().is_cut_off(group) {
            continue;
        }
        let reconnected = async {
            while feeder.groups.handle.internal().router().is_cut_off(group) {
                checks.tick().await;
            }
        };
        // As in etcd, a watch outlasts the lack of a leader. So a failure ends nothing.
        tokio::select! {
            biased;
            () = reconnected => {}
            _ = Box::pin(follow(feeder, feed)) => {}
        }
    }
}

async fn follow(feeder: &Feeder, feed: &Weak<Feed>) -> Result<(), Status> {
    let mut pause = PAUSE_MIN;
    while let Some(held) = feed.upgrade() {
        // A linearizable read finds a current replica, and shows whether revisions have gone back.
        let (group, before) = (held.group, held.now().1);
        match held.read_on(feeder, false).await? {
            newest if newest < before => return Err(error::another_history(group)),
            newest if held.now().1 < newest => continue,
            _ => pause = (pause * 2).min(PAUSE_MAX),
        }
        let (from, prev_kv) = held.next();
        drop(held);
        if let Some(mut stream) =
            feeder.groups.handle.internal().router().stream_changes(group, from, prev_kv)
        {
            while let Some(page) = stream.next().await
                && let Some(feed) = feed.upgrade()
                && let Ok(answered) = feeder.groups.answered(&feed.asked, group, page)
            {
                feed.advance(&feeder.feeds, feed.received(&answered, prev_kv)?);
                pause = PAUSE_MIN;
                if feed.next().1 != prev_kv {
                    break;
                }
            }
        }
        sleep(pause).await;
    }
    Ok(())
}
