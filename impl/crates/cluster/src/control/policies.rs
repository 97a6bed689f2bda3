//! Commits tenants' policies into their groups, and holds the replies that wait for that.

use super::{
    ClusterHandle,
    controller::Event,
    message::{Reply, failure},
};
use bytes::Bytes;
use roadstead_api::{tenants::TenantResponse, types::ErrorCode};
use roadstead_kv::{KvError, NodeRequest};
use roadstead_spec::{
    GroupId, Incarnation,
    cluster::{Group, Intent, Observed},
    tenant::Policy,
};
use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};
use tokio::sync::{mpsc, oneshot};

/// Requests to groups at a time. The others wait, with operators' changes first.
const IN_FLIGHT_MAX: usize = 32;
const TIMEOUT: Duration = Duration::from_secs(3);
const RETRY_MS: u64 = 500;
/// Further calls are rejected as busy.
const WAITERS_MAX: usize = 1_024;
/// How long a reply waits for the group. It covers several elections with the default timers.
const WAIT_MS: u64 = 10_000;

/// A group's response.
#[derive(Debug)]
pub(super) struct Confirmation {
    pub(super) group: GroupId,
    /// What a group has said before a forced recovery no longer holds.
    pub(super) incarnation: Incarnation,
    pub(super) policy: Result<Policy, String>,
}

/// A call whose change has been recorded.
#[derive(Debug)]
pub(super) struct Waiter {
    pub(super) group: GroupId,
    pub(super) recorded: Group,
    pub(super) changed: bool,
    pub(super) since_ms: u64,
    pub(super) reply: oneshot::Sender<Reply>,
}

impl Waiter {
    /// `None` while it has to wait.
    fn outcome(&self, intent: &Intent, now: u64) -> Option<Reply> {
        let (id, wanted) = (self.group, self.recorded.tenant.as_ref()?);
        let current = intent.groups().get(&id).filter(|it| it.tenant.is_some());
        let group = current.unwrap_or(&self.recorded);
        let (name, tenant) = (&wanted.policy.name, group.tenant.as_ref()?);
        let is_as_wanted =
            tenant.policy == wanted.policy || (wanted.is_deleted() && tenant.is_deleted());
        if !is_as_wanted {
            let error =
                format!("tenant {name}: the request conflicts with a concurrent change; try again");
            // A repeated creation would undo a deletion.
            let code =
                if tenant.is_deleted() { ErrorCode::Removed } else { ErrorCode::Unavailable };
            Some(Reply::Failed(failure(code, error, None)))
        } else if tenant.is_effective() || !self.recorded.is_listed() {
            let mut response = TenantResponse::default();
            (response.tenant, response.changed) =
                (roadstead_api::tenants::describe(id, group), self.changed);
            Some(Reply::Tenant(Box::new(response)))
        } else if now - self.since_ms >= WAIT_MS {
            let error = format!("tenant {name}: the change is recorded, but not in effect yet");
            let hint = format!(
                "the change takes effect once group {id} accepts writes; see `roadstead \
                     status`"
            );
            Some(Reply::Failed(failure(ErrorCode::OutcomeUnknown, error, Some(&hint))))
        } else {
            None
        }
    }
}

#[derive(Debug, Default)]
pub(super) struct Policies {
    in_flight: BTreeSet<GroupId>,
    retry_ms: BTreeMap<GroupId, u64>,
    /// The round robin continues here, so groups that time out cannot starve the others.
    cursor: GroupId,
    waiters: Vec<Waiter>,
}

impl Policies {
    pub(super) fn is_full(&self) -> bool {
        self.waiters.len() >= WAITERS_MAX
    }

    pub(super) fn wait(&mut self, waiter: Waiter) {
        self.waiters.push(waiter);
    }

    /// The calls that wait no longer, with their replies.
    pub(super) fn take_replies(
        &mut self,
        intent: &Intent,
        now: u64,
    ) -> Vec<(oneshot::Sender<Reply>, Reply)> {
        let mut replies = Vec::new();
        for waiter in std::mem::take(&mut self.waiters) {
            match waiter.outcome(intent, now) {
                Some(reply) => replies.push((waiter.reply, reply)),
                None => self.waiters.push(waiter),
            }
        }
        replies
    }

    /// Sends the unconfirmed policies to the groups that have a leader.
    pub(super) fn send(
        &mut self,
        handle: &ClusterHandle,
        (intent, observed): (&Intent, &Observed),
        now: u64,
        events: &mpsc::Sender<Event>,
    ) {
        self.retry_ms.retain(|_, due| now < *due);
        let all = intent.unconfirmed_tenants();
        let urgent = self.waiters.iter().map(|it| &it.group).filter(|it| all.contains(it));
        for &group in urgent.chain(all.range(self.cursor..)).chain(all.range(..self.cursor)) {
            if self.in_flight.len() >= IN_FLIGHT_MAX {
                break;
            }
            if observed.has_leader(group)
                && !self.retry_ms.contains_key(&group)
                && let Some(record) = intent.groups().get(&group)
                && self.in_flight.insert(group)
            {
                self.cursor = group;
                let wanted = record.tenant.as_ref().map(|it| it.policy.clone());
                let (handle, events, incarnation) =
                    (handle.clone(), events.clone(), record.incarnation);
                roadstead_env::rt::spawn(async move {
                    let policy = exchange(&handle, group, wanted).await;
                    let confirmation = Confirmation { group, incarnation, policy };
                    let _ = events.send(Event::Confirmed(Box::new(confirmation))).await;
                });
            }
        }
    }

    /// A request has ended. If it achieved nothing, the next one is delayed.
    pub(super) fn finished(&mut self, group: GroupId, has_failed: bool, now: u64) {
        self.in_flight.remove(&group);
        self.retry_ms.extend(has_failed.then_some((group, now + RETRY_MS)));
    }
}

/// Offers a group the wanted policy, if there is one, and returns the policy that it then has.
async fn exchange(
    handle: &ClusterHandle,
    group: GroupId,
    wanted: Option<Policy>,
) -> Result<Policy, String> {
    let response = match wanted {
        Some(policy) => handle.node.write(
            group,
            NodeRequest::<Bytes>::SetPolicy(Box::new(policy)).encode(),
            TIMEOUT,
        ),
        None => handle.node.read(group, NodeRequest::<Bytes>::Policy.encode(), TIMEOUT),
    };
    let answer = response.await.answer();
    match roadstead_kv::decode::<Result<Policy, KvError>>(&answer.map_err(|it| it.to_string())?) {
        Ok(policy) => policy.map_err(|it| it.to_string()),
        Err(_) => Err("failed to decode the policy returned by the tenant's group".to_owned()),
    }
}

#[cfg(test)]
mod tests;
