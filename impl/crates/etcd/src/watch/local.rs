//! Keeps a feed up to date from this node's replica.

use super::{
    super::{asked::Asked, error, groups::query},
    feed::Feed,
    feeds::Feeder,
    remote,
};
use roadstead_env::rt::time::{Instant, Interval};
use roadstead_kv::NodeRequest;
use roadstead_shard::{Condition, Trouble};
use roadstead_spec::GroupId;
use std::{sync::Weak, time::Duration};
use tonic::Status;

/// How long a replica that has stopped may take to report why.
const PAUSE: Duration = Duration::from_millis(20);

/// Reads on whenever the group has applied something, until nobody watches it any more.
pub(super) async fn run(
    feeder: Feeder,
    feed: Weak<Feed>,
    mut moved: tokio::sync::watch::Receiver<roadstead_spec::Index>,
) {
    let (groups, asked) = (&feeder.groups, &Asked::by_this_node());
    let (mut stopped, mut lineage) = (moved.clone(), None);
    let follow = async {
        let mut checks = Interval::new(Instant::now(), remote::CHECK_INTERVAL);
        loop {
            let Some(held) = feed.upgrade() else { return };
            // The subscription ends before another replica opens, so it is checked afterwards.
            if let Some(condition) = groups.replicas().condition(held.group)
                && moved.has_changed().is_ok()
            {
                lineage = Some(condition.lineage);
            }
            match held.read_on(&feeder, true).await {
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
                () = remote::while_cut_off(&feeder, &feed, &mut checks) => return,
            }
        }
    };
    tokio::select! {
        biased;
        _ = stopped.wait_for(|_| false) => {}
        () = follow => return,
    }
    let Some(feed) = feed.upgrade() else { return };
    feed.begin_ending();
    roadstead_env::rt::time::sleep(PAUSE).await;
    let probe = query(NodeRequest::UsersVersion.encode(), true);
    let refused = groups.ask(asked, feed.group, probe).await.err();
    let condition = groups.replicas().condition(feed.group);
    let stop = Stop { lineage, refused, condition, is_tenant: groups.is_tenant() };
    feed.end(groups.replicas().redact(stop.status(feed.group)));
}

/// What is known about a replica shortly after it has ended a feed's subscription.
struct Stop {
    /// The lineage of the replica that the feed has read.
    lineage: Option<u64>,
    /// The error of a stale read, if it has failed.
    refused: Option<Status>,
    /// The replica's condition after that read.
    condition: Option<Condition>,
    is_tenant: bool,
}

impl Stop {
    /// Clients resume their watches unless the group's revisions may be those of another history,
    /// because it was deleted or recovered, or its members disagree about the log.
    fn status(self, group: GroupId) -> Status {
        let trouble = self.condition.and_then(|it| it.trouble);
        let goes_on_elsewhere = |why: &Status| {
            matches!(trouble, Some(Trouble::Removed | Trouble::Failed | Trouble::NuRaft))
                || error::has_stopped(why)
                // A tenant's group is never founded again, so its replica has moved.
                || (self.is_tenant && error::is_absent(why))
        };
        // A removed member counts as added again as soon as it hears from a leader, even if the
        // message was only delayed.
        let is_back = self.condition.is_some_and(|it| {
            let may_be_disputed = it.forwards && it.trouble == Some(Trouble::Recovering);
            Some(it.lineage) == self.lineage && !may_be_disputed
        });
        match self.refused {
            Some(why) if goes_on_elsewhere(&why) => why,
            // Without a response from the replica, its condition may be outdated.
            Some(why) if error::is_transient(&why) => error::another_history(group),
            _ if is_back => remote::has_moved_here(group),
            _ => error::another_history(group),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tonic::Code::{self, Aborted, Unavailable};

    const RAFT: bool = true;
    const PBFT: bool = false;

    /// How a feed of lineage 7 ends.
    fn code(replica: Option<(bool, u64, Option<Trouble>)>, refused: Option<Status>) -> Code {
        let condition = replica.map(|(forwards, lineage, trouble)| Condition {
            forwards,
            lineage,
            trouble,
            ..Condition::default()
        });
        let stop = Stop { lineage: Some(7), refused, condition, is_tenant: false };
        stop.status(GroupId::DEFAULT).code()
    }

    fn absent() -> Option<Status> {
        Some(error::nowhere(GroupId::DEFAULT))
    }

    #[test]
    fn watches_resume_if_a_removed_member_is_back_at_once() {
        assert_eq!(code(Some((RAFT, 7, Some(Trouble::Removed))), absent()), Unavailable);
        for refused in [None, absent()] {
            assert_eq!(code(Some((RAFT, 7, None)), refused.clone()), Unavailable);
            assert_eq!(code(Some((PBFT, 7, Some(Trouble::Recovering))), refused), Unavailable);
        }
    }

    #[test]
    fn watches_do_not_resume_in_another_history() {
        assert_eq!(code(None, absent()), Aborted);
        assert_eq!(code(Some((RAFT, 8, None)), None), Aborted);
        assert_eq!(code(Some((RAFT, 7, Some(Trouble::Recovering))), absent()), Aborted);
        assert_eq!(code(Some((RAFT, 7, None)), Some(error::unknown())), Aborted);
    }
}
