//! What a program needs to work beside its group: a watch, a read barrier, and leadership.

use super::Group;
use crate::{GroupError, MemberState, Role, Watch, command::Command, router::neutral_query};
use roadstead_base::response::{NoAnswer, Rejection, Response};
use roadstead_env::rt::{
    retry::Retry,
    time::{Instant, timeout_at},
};
use roadstead_spec::{Index, NodeId, Term, wire::body::Consistency};

/// Proof that a quorum confirmed this member as the leader of one term. The member may have lost
/// leadership since.
#[derive(Clone, Debug)]
pub struct Leadership {
    term: Term,
    watch: Watch,
}

impl Leadership {
    /// Returns the fencing token, which is higher than that of every earlier leader of the group.
    /// Send it with each request to an external system, which must reject tokens lower than the
    /// highest that it has seen. See `docs/use/leaders.md` for the limits of this guarantee.
    pub fn token(&self) -> u64 {
        self.term.0
    }

    /// Waits until this member notices that it has lost leadership. Another member may become
    /// leader before that.
    pub async fn lost(&mut self) {
        let term = self.term;
        self.watch.wait_for(|state| !leads_in(state, term)).await;
    }
}

fn leads_in(state: &MemberState, term: Term) -> bool {
    state.role == Role::Leader && state.term == term
}

impl Group {
    /// Watches the state of this node's replica.
    ///
    /// # Errors
    /// Fails if the group is not on this node.
    pub async fn watch(&self) -> Result<Watch, GroupError> {
        let watch = self.handle.node().ask(|reply| Command::Watch { group: self.id, reply }).await;
        watch.unwrap_or(Err(GroupError::ShuttingDown))
    }

    /// Waits until this member has applied every write that was acknowledged before the call. A read
    /// of the program's own data after that is linearizable. Returns the index that was waited for.
    ///
    /// # Errors
    /// Fails if the group has no quorum, or this member does not catch up within the timeout.
    pub async fn barrier(&self) -> Result<Index, NoAnswer> {
        let deadline = Instant::now().checked_add(self.timeout);
        let index = self.read_index().await?;
        // The leader answers for a member that lags.
        let mut watch = self.watch().await.map_err(|_| Rejection::NoSuchGroup)?;
        let applied = watch.wait_for(|it| it.applied >= index);
        let applied = match deadline {
            Some(at) => timeout_at(at, applied).await.map_err(|_| Rejection::DeadlineExceeded)?,
            None => applied.await,
        };
        applied.ok_or(Rejection::NoSuchGroup)?;
        let closure =
            self.handle.node().ask(|reply| Command::Closure { group: self.id, reply }).await;
        match closure.ok_or(Rejection::ShuttingDown)? {
            Some(it) => Err(Rejection::GroupFailed(it.to_string()).into()),
            None => Ok(index),
        }
    }

    /// A committed index that covers every write which was acknowledged before.
    pub(super) async fn read_index(&self) -> Result<Index, NoAnswer> {
        match self.request(neutral_query(Consistency::Linearizable)).await {
            Response::Answered { applied, .. } => Ok(applied),
            other => Err(other.answer().err().unwrap_or(Rejection::DeadlineExceeded.into())),
        }
    }

    /// Waits, without a timeout, until a quorum has confirmed this member as leader and it has
    /// applied all writes that earlier leaders acknowledged.
    ///
    /// # Errors
    /// Fails if the group is not on this node, or stops.
    pub async fn leadership(&self) -> Result<Leadership, GroupError> {
        let mut watch = self.watch().await?;
        let mut retry = Retry::within(std::time::Duration::MAX);
        while let Some(MemberState { term, .. }) =
            watch.wait_for(|it| it.role == Role::Leader).await
        {
            if self.barrier().await.is_ok() && leads_in(&watch.get(), term) {
                return Ok(Leadership { term, watch });
            }
            retry.pause().await;
        }
        Err(match self.status().await.and_then(|status| status.unavailable) {
            Some(reason) => GroupError::Failed { group: self.id, reason },
            None => GroupError::NoSuchGroup(self.id),
        })
    }

    /// Sets this member's leader priority until the node restarts. Members with a higher priority
    /// are preferred as the leader, and a member with priority 0 leads only while no other can. The
    /// default is 1.
    ///
    /// # Errors
    /// Fails if the group is not on this node, or uses PBFT.
    pub async fn set_priority(&self, priority: u8) -> Result<(), GroupError> {
        self.handle.set_priority(Some(self.id), priority).await
    }

    /// Transfers leadership to another voter, and waits for the transfer to complete. Call this on
    /// the leader.
    ///
    /// # Errors
    /// Fails if this member is not the leader, or the target does not take over.
    pub async fn transfer_leadership(&self, to: NodeId) -> Result<(), GroupError> {
        self.handle.lead(self.id, to).await
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tests::{id, member, raft, run, scripted, stepped, until};

    #[test]
    fn leadership_needs_a_quorum_and_lasts_for_one_term() {
        run(async {
            let mut node = stepped(&[raft(1, "text", &[1])]).await;
            let watch =
                node.callers.listeners.watch(&mut node.shard, node.options.node, id(1)).unwrap();
            until(async || {
                node.turn();
                watch.get().role == Role::Leader
            })
            .await;
            let (state, term) = (watch.get(), watch.get().term);
            assert!(!leads_in(&state, Term(term.0 + 1)));
            assert!(!leads_in(&MemberState { role: Role::Follower, ..state }, term));

            let (sender, responses) = std::sync::mpsc::channel();
            let confirmed = Response::Answered { applied: Index(0), term, answer: "".into() };
            let mut script =
                [Response::Rejected(Rejection::DeadlineExceeded), confirmed].into_iter();
            let handle = scripted(move |command| match command {
                Command::Request { reply, .. } => {
                    sender.send(reply.send(script.next().unwrap().into())).unwrap()
                }
                other => node.command(other),
            });
            assert_eq!(member(&handle, 1).leadership().await.unwrap().token(), term.0);
            assert_eq!(responses.try_iter().count(), 2);
        });
    }
}
