//! Ends streams and waiting calls that this member cannot serve any more. They end with
//! *Unavailable*, on which etcd's clients go on with another member.

use super::{
    asked::Asked,
    error::{self, Cause},
    groups::Groups,
    replicas::Replicas,
};
use roadstead_env::rt::{retry::Retry, time::Instant};
use roadstead_shard::{Condition, Trouble};
use roadstead_spec::GroupId;
use std::time::Duration;
use tokio::sync::mpsc;
use tonic::{
    Status,
    codegen::{BoxStream, tokio_stream::wrappers::ReceiverStream},
};

/// Time between two looks at the members.
pub(super) const INTERVAL: Duration = Duration::from_millis(500);
/// How often in a row a stream that requires a leader may find none. An election takes less.
const LEADERLESS_MAX: u32 = 3;

/// Repeats a step of a stream that finds no leader, for as long as [`Monitor`] would let the stream
/// go on. etcd's clients give up a stream after "no leader", so an election must not cause it.
pub(super) async fn outlast_election<T, F>(asked: &Asked, step: impl Fn() -> F) -> Result<T, Status>
where
    F: Future<Output = Result<T, Status>>,
{
    let (mut retry, begin) = (None, || Retry::within(INTERVAL * LEADERLESS_MAX));
    loop {
        match step().await {
            // Other calls have waited for a leader already.
            Err(status)
                if asked.require_leader
                    && Cause::of(&status) == Some(Cause::NoLeader)
                    && retry.get_or_insert_with(begin).pause().await => {}
            outcome => return outcome,
        }
    }
}

/// The responses that `work` sends, and then its error. The work stops when the client goes: the
/// retries of abandoned streams would load a node most while it has no leader.
pub(super) fn responses<T: Send + 'static, F>(
    capacity: usize,
    work: impl FnOnce(mpsc::Sender<Result<T, Status>>) -> F + Send + 'static,
) -> BoxStream<T>
where
    F: Future<Output = Result<(), Status>> + Send + 'static,
{
    let (out, responses) = mpsc::channel(capacity);
    roadstead_env::rt::spawn(async move {
        let ended = tokio::select! {
            biased;
            () = out.closed() => return,
            ended = work(out.clone()) => ended,
        };
        if let Err(why) = ended {
            let _ = out.send(Err(why)).await;
        }
    });
    Box::pin(ReceiverStream::new(responses))
}

/// Watches over one stream.
#[derive(Debug)]
pub(super) struct Monitor {
    deadline: Option<Instant>,
    require_leader: bool,
    leaderless: u32,
    /// Whether the stream goes on while its member has trouble.
    bears_trouble: bool,
    /// Its group without keys, if this node was a member when the stream began. It ends with that
    /// member, since the node may be about to stop. One that begins later is served through peers.
    member_of: Option<GroupId>,
}

impl Monitor {
    pub(super) fn new(groups: &Groups, asked: &Asked) -> Self {
        let member_of =
            groups.group_of(asked).ok().filter(|it| groups.replicas().member(*it).is_some());
        Self {
            deadline: asked.deadline,
            require_leader: asked.require_leader,
            leaderless: 0,
            bears_trouble: false,
            member_of,
        }
    }

    /// For a stream whose requests the leader serves. Trouble ends it, so that its client moves on,
    /// but not trouble that was there before: then the client may know no other member.
    pub(super) fn of_forwarded(groups: &Groups, asked: &Asked, group: GroupId) -> Self {
        let condition = groups.replicas().member(group);
        let bears_trouble =
            condition.is_some_and(|it| it.forwards && it.trouble.is_some_and(Trouble::is_lag));
        Self { bears_trouble, ..Self::new(groups, asked) }
    }

    /// One look at the groups that the stream depends on. One that is not here tells nothing,
    /// unless the peers reject this node.
    pub(super) fn look(
        &mut self,
        replicas: Replicas<'_>,
        groups: impl IntoIterator<Item = GroupId>,
    ) -> Result<(), Status> {
        if self.deadline.is_some_and(|deadline| deadline <= Instant::now()) {
            return Err(error::unknown());
        }
        let mut are_led = true;
        for group in groups {
            replicas.check_rejection(group)?;
            let counts = |it: &Condition| {
                it.trouble != Some(Trouble::Removed) || self.member_of == Some(group)
            };
            let Some(condition) = replicas.condition(group).filter(counts) else {
                continue;
            };
            self.bears_trouble &= condition.trouble.is_some_and(Trouble::is_lag);
            // A restore closes all members, so the client would gain nothing by moving on.
            let ends_stream = |it: &Trouble| !self.bears_trouble && *it != Trouble::Restoring;
            if let Some(trouble) = condition.trouble.filter(ends_stream) {
                return Err(replicas.trouble(group, trouble));
            }
            are_led &= condition.leader.is_some();
        }
        self.leaderless = if are_led || !self.require_leader { 0 } else { self.leaderless + 1 };
        if self.leaderless >= LEADERLESS_MAX { Err(error::no_leader()) } else { Ok(()) }
    }

    /// Does the work of a stream, unless that must end first.
    pub(super) async fn guard<T>(
        mut self,
        groups: &Groups,
        group: GroupId,
        work: impl Future<Output = Result<T, Status>>,
    ) -> Result<T, Status> {
        let mut work = std::pin::pin!(async {
            tokio::select! {
                biased;
                why = groups.denied() => Err(why),
                done = work => done,
            }
        });
        loop {
            match roadstead_env::rt::time::timeout(INTERVAL, &mut work).await {
                Ok(done) => return done,
                Err(_) => self.look(groups.replicas(), [group])?,
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::cell::Cell;

    #[tokio::test]
    async fn the_work_of_a_stream_stops_when_its_client_goes() {
        let (held, released) = tokio::sync::oneshot::channel::<()>();
        drop(responses::<(), _>(1, |_| async move {
            let _held = held;
            std::future::pending().await
        }));
        assert!(roadstead_env::rt::time::timeout(Duration::from_secs(30), released).await.is_ok());
    }

    #[tokio::test]
    async fn only_a_step_that_did_not_wait_for_a_leader_is_repeated() {
        for (require_leader, failure, is_repeated) in [
            (true, error::no_leader(), true),
            (true, error::stopped(), false),
            (false, error::no_leader(), false),
        ] {
            let asked = Asked { require_leader, ..Asked::by_this_node() };
            let failure = Cell::new(Some(failure));
            let step = || std::future::ready(failure.take().map_or(Ok(()), Err));
            assert_eq!(outlast_election(&asked, step).await.is_ok(), is_repeated);
        }
    }
}
