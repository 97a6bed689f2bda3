//! Opens a group in the same way at every start, as [`roadstead_spec::opening`] decides.

use crate::{
    Group, Internal,
    command::{Attempt, Command, Step},
    founding::WARN_INTERVAL,
    options::{Factory, GroupError, GroupOptions},
    rpc::Method,
};
use roadstead_env::rt::{retry::Retry, time::Instant};
use roadstead_spec::{GroupId, NodeId};
use std::time::Duration;

/// The result of `Launcher::open_group`: this node's membership, as far as the node knows.
#[derive(Clone, Debug)]
#[non_exhaustive]
#[must_use = "this node may not be a member of the group; match on this, or call `into_group()?`"]
pub enum Opened {
    /// This node has a replica, which may still have to catch up or recover. A node that was
    /// removed while it was down finds out later; see [`Group::watch`].
    Member(Group),
    /// This node is waiting for the members to add it; see [`Group::joined`].
    Joining(Group),
    /// This node was removed from the group. The members can add it again.
    Removed(Group),
    /// The group was permanently deleted from this node, as by [`crate::Handle::remove_group`].
    Deleted(GroupId),
}

impl Opened {
    /// Returns the group if this node is a member or is waiting to become one.
    ///
    /// # Errors
    /// Fails if this node was removed from the group, or the group was deleted.
    pub fn into_group(self) -> Result<Group, GroupError> {
        let (group, reason) = match self {
            Self::Member(group) | Self::Joining(group) => return Ok(group),
            Self::Removed(group) => (
                group.id(),
                "this node was removed from the group; to add it again, match on \
                 `Opened::Removed` and keep running, then call `Group::change_members` (PBFT: \
                 `Handle::approve_members`) on the members",
            ),
            Self::Deleted(group) => (
                group,
                "the group was permanently deleted from this node; to reuse its id, increase \
                 `GroupOptions::generation` on all members",
            ),
        };
        Err(GroupError::Members { group, reason: reason.to_owned() })
    }
}

impl Internal<'_> {
    /// Implements `Launcher::open_group`. `timeout` is that of the group's requests.
    pub async fn open_group(
        self,
        options: GroupOptions,
        mut factory: Option<Factory>,
        timeout: Duration,
    ) -> Result<Opened, GroupError> {
        let id = options.group;
        let group = Group::of(self.0.clone(), id, timeout);
        let (mut retry, mut warned) = (Retry::within(Duration::MAX), Instant::now());
        let mut round = None;
        loop {
            let attempt = Box::new(Attempt {
                options: options.clone(),
                factory: factory.take(),
                round: round.take(),
            });
            let step = self.0.node().ask(|reply| Command::Open { attempt, reply }).await;
            match step.ok_or(GroupError::ShuttingDown)?? {
                Step::Open => return Ok(Opened::Member(group)),
                Step::Joining => return Ok(Opened::Joining(group)),
                Step::Removed => return Ok(Opened::Removed(group)),
                Step::Deleted => return Ok(Opened::Deleted(id)),
                Step::Busy(unused) => {
                    factory = unused;
                    retry.pause().await;
                }
                Step::Opening(done) => _ = done.await.map_err(|_| GroupError::ShuttingDown)??,
                Step::Ask(next, silent) => {
                    if !silent.is_empty() {
                        warn_about(id, &silent, &mut warned);
                        retry.pause().await;
                    }
                    for (&peer, response) in &mut round.insert(next).responses {
                        *response =
                            self.0.node().call(Some(peer), Method::Holding(id.get())).await.ok();
                    }
                }
            }
        }
    }
}

fn warn_about(group: GroupId, silent: &[NodeId], warned: &mut Instant) {
    if warned.elapsed() >= WARN_INTERVAL {
        *warned = Instant::now();
        tracing::warn!(
            %group, peers = ?Vec::from_iter(silent.iter().map(|it| it.0)),
            "waiting for these peers before creating the group, to check that they have no other \
             group with this id and that this node has not lost its data; make sure that they are \
             running"
        );
    }
}
