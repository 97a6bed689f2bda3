//! Tracks the callers in this process that wait for a response or follow a group.

use crate::{
    reply::{Outcomes, Prepared, Reply},
    watch::Listeners,
};
use roadstead_base::outcome::Outcome;
use roadstead_spec::{GroupId, Index};
use std::collections::BTreeMap;
use tokio::sync::{oneshot, watch};

/// A thread that [batches](crate::Handle::batch_requests) its requests.
#[derive(Clone, Copy)]
pub(crate) struct Thread(usize);

#[derive(Default)]
pub(crate) struct Callers {
    /// Pending requests, by token.
    local: BTreeMap<u64, (Reply, Option<Thread>)>,
    last_token: u64,
    /// The threads that batch, with their outcomes of this turn. They live as long as the node.
    threads: Vec<(Outcomes, Vec<Prepared>)>,
    /// Who wants to know what groups have applied.
    pub(crate) followed: BTreeMap<GroupId, watch::Sender<Index>>,
    pub(crate) listeners: Listeners,
}

impl Callers {
    pub(super) fn thread(&mut self, outcomes: Outcomes) -> Thread {
        let known = self.threads.iter().position(|(it, _)| it.same_channel(&outcomes));
        Thread(known.unwrap_or_else(|| {
            self.threads.push((outcomes, Vec::new()));
            self.threads.len() - 1
        }))
    }

    /// Returns the token under which the shard responds.
    pub(super) fn register(&mut self, reply: Reply, thread: Option<Thread>) -> u64 {
        self.last_token += 1;
        self.local.insert(self.last_token, (reply, thread));
        self.last_token
    }

    /// Must be followed by [`Self::flush`].
    pub(super) fn respond(&mut self, token: u64, outcome: Outcome) {
        match self.local.remove(&token) {
            Some((reply, Some(Thread(at)))) => self.threads[at].1.push(reply.prepare(outcome)),
            Some((reply, None)) => _ = reply.send(outcome),
            None => {}
        }
    }

    /// Wakes each thread once for all its outcomes.
    pub(super) fn flush(&mut self) {
        for (thread, batch) in self.threads.iter_mut().filter(|(_, it)| !it.is_empty()) {
            let _ = thread.send(std::mem::take(batch));
        }
    }

    pub(super) fn follow(
        &mut self,
        group: GroupId,
        reply: oneshot::Sender<watch::Receiver<Index>>,
    ) {
        // Clients choose the number, and there may be no such group.
        self.followed.retain(|_, followed| followed.receiver_count() > 0);
        let followed = self.followed.entry(group).or_insert_with(|| watch::Sender::new(Index(0)));
        let _ = reply.send(followed.subscribe());
    }

    pub(super) fn report_applied(&mut self, group: GroupId, index: Index) {
        if let Some(followed) = self.followed.get(&group)
            && followed.send(index).is_err()
        {
            self.followed.remove(&group); // nobody is left
        }
    }

    /// Ends all subscriptions that [`Self::follow`] made for the group.
    pub(super) fn unfollow(&mut self, group: GroupId) {
        self.followed.remove(&group);
    }
}
