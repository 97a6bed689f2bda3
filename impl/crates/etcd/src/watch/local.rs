//! Keeps a feed up to date from this node's replica.

use super::{
    super::{Etcd, asked::Asked, error, shared::query},
    feed::Feed,
    remote,
};
use roadstead_kv::NodeRequest;
use roadstead_rt::time::{Instant, Interval};
use roadstead_shard::Trouble;
use std::{sync::Weak, time::Duration};
use tonic::Status;

/// How long a replica that has stopped may take to report why.
const PAUSE: Duration = Duration::from_millis(20);

/// Reads on whenever the group has applied something, until nobody watches it any more.
pub(super) async fn run(
    etcd: Etcd,
    feed: Weak<Feed>,
    mut moved: tokio::sync::watch::Receiver<roadstead_spec::Index>,
) {
    let asked = &Asked::by_this_node();
    let mut stopped = moved.clone();
    let follow = async {
        let mut checks = Interval::new(Instant::now(), remote::CHECK_INTERVAL);
        loop {
            let Some(held) = feed.upgrade() else { return };
            match held.read_on(&etcd, true).await {
                Ok(newest) if held.now().1 < newest => continue,
                Ok(_) => {}
                Err(refused) => return held.end(refused),
            }
            drop(held);
            tokio::select! {
                biased;
                changed = moved.changed() => if changed.is_err() {
                    return std::future::pending().await;
                },
                () = remote::while_cut_off(&etcd, &feed, &mut checks) => return,
            }
        }
    };
    tokio::select! {
        biased;
        _ = stopped.wait_for(|_| false) => {}
        () = follow => return,
    }
    // If only this member has gone, clients resume at another. If the group is deleted or begins
    // again, its revisions may be those of another history.
    let Some(feed) = feed.upgrade() else { return };
    feed.begin_ending();
    roadstead_rt::time::sleep(PAUSE).await;
    let probe = query(NodeRequest::UsersVersion.encode(), true);
    let refused = etcd.0.ask(asked, feed.group, probe).await.err();
    let trouble = etcd.0.handle.condition(feed.group).and_then(|condition| condition.trouble);
    let goes_on_elsewhere = |why: &Status| {
        matches!(trouble, Some(Trouble::Removed | Trouble::Failed | Trouble::NuRaft))
            || error::has_stopped(why)
            // A tenant's group is never founded again, so its replica has moved.
            || (etcd.0.is_tenant() && error::is_absent(why))
    };
    let another_history = || etcd.0.redact(error::another_history(feed.group));
    feed.end(refused.filter(goes_on_elsewhere).unwrap_or_else(another_history));
}
