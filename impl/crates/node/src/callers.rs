//! Tracks the callers in this process that wait for a response or follow a group.

use super::{allowance::Charge, watch::Listeners};
use roadstead_base::outcome::Outcome;
use roadstead_spec::{GroupId, Index};
use std::collections::BTreeMap;
use tokio::sync::{oneshot, watch};

#[derive(Default)]
pub(crate) struct Callers {
    /// Pending requests, by token.
    local: BTreeMap<u64, (oneshot::Sender<Outcome>, Charge)>,
    last_token: u64,
    /// Who wants to know what groups have applied.
    pub(crate) followed: BTreeMap<GroupId, watch::Sender<Index>>,
    pub(crate) listeners: Listeners,
}

impl Callers {
    /// Returns the token under which the shard responds.
    pub(super) fn register(&mut self, reply: (oneshot::Sender<Outcome>, Charge)) -> u64 {
        self.last_token += 1;
        self.local.insert(self.last_token, reply);
        self.last_token
    }

    pub(super) fn respond(&mut self, token: u64, response: Outcome) {
        if let Some((reply, charge)) = self.local.remove(&token) {
            let _ = reply.send(charge.admit(response));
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
