//! Records operators' requests about tenants, and the responses of tenants' groups.

use super::Driver;
use crate::control::{
    message::{Reply, TenantCall, TenantVersion, failure, refused_tenant, unavailable},
    policies::{Confirmation, Waiter},
    store,
};
use roadstead_api::types::{ErrorBody, ErrorCode};
use roadstead_env::clock::unix_time;
use roadstead_spec::{
    GroupId, NodeId,
    cluster::{
        Group, Production, Record, Refusal, TenantChange, TenantInputs, TenantRefusal,
        confirm_policy, decide_tenant,
    },
    tenant::{Policy, TenantId},
};
use std::collections::BTreeMap;
use tokio::sync::oneshot;

impl Driver<'_> {
    pub(super) async fn change_tenant(
        &mut self,
        call: TenantCall,
        reply: oneshot::Sender<Reply>,
    ) -> Result<(), ErrorBody> {
        match self.decide_tenant(&call) {
            Ok(Some((group, recorded))) => {
                // Tools that repeat their requests must not displace the audit log's entries.
                let changed = self.intent.groups().get(&group) != Some(&recorded);
                if changed {
                    let audit =
                        self.intent.next_audit(unix_time().as_secs(), call.caller, call.change);
                    self.commit(vec![audit, Record::Group(group, recorded.clone())]).await?;
                } else {
                    self.check_head().await?;
                }
                let since_ms = self.now();
                self.policies.wait(Waiter { group, recorded, changed, since_ms, reply });
            }
            Ok(None) => {
                self.check_head().await?;
                let _ = reply.send(Reply::Tenant(Box::default()));
            }
            Err(why) => _ = reply.send(Reply::Failed(why)),
        }
        Ok(())
    }

    /// Without a write, a deposed controller would not notice that its records are outdated.
    async fn check_head(&self) -> Result<(), ErrorBody> {
        let own = self.head();
        let (head, _) = store::read(self.handle, own.lineage.group, own).await?;
        (head == own).then_some(()).ok_or_else(|| {
            unavailable("another controller has changed the catalog concurrently; try again")
        })
    }

    /// `None` if the tenant to be deleted does not exist.
    fn decide_tenant(&self, call: &TenantCall) -> Result<Option<(GroupId, Group)>, ErrorBody> {
        if self.policies.is_full() {
            let error = "too many tenant changes are in progress";
            return Err(failure(ErrorCode::Busy, error, Some("try again")));
        }
        let (intent, observed, request) = (&self.intent, self.controller.observed(), &call.request);
        let deletes = matches!(request.change, TenantChange::Delete { .. } | TenantChange::Purge);
        let cluster = self.handle.catalog().cluster;
        let inputs = Inputs { cluster, now: self.clocks.latest(), id: call.new_id };
        let (id, group) = match decide_tenant::<Production>(intent, observed, request, &inputs) {
            Err(Refusal::Tenant(TenantRefusal::NotFound)) if deletes => return Ok(None),
            decision => decision.map_err(|why| refused_tenant(&request.name, &why))?,
        };
        let changes = intent.groups().get(&id) != Some(&group);
        if changes && call.seen != TenantVersion::of(intent, request) {
            let name = &request.name;
            return Err(unavailable(format!(
                "tenant {name}: the request conflicts with a concurrent change; try again"
            )));
        }
        if matches!(request.change, TenantChange::Create(_) | TenantChange::Set(_)) {
            self.check_size(&Record::Group(id, group.clone()))?;
        }
        Ok(Some((id, group)))
    }

    /// A write that fails would restart the controller.
    pub(super) fn check_size(&self, record: &Record) -> Result<(), ErrorBody> {
        if matches!(record, Record::Group(_, it) if it.tenant.is_some())
            && !store::fits(self.handle, record)
        {
            let error = "the tenant's record does not fit into a log entry";
            let hint = "use fewer certificates, or raise limits.max_entry_bytes";
            return Err(failure(ErrorCode::BadRequest, error, Some(hint)));
        }
        Ok(())
    }

    pub(super) async fn confirm(&mut self, confirmation: Confirmation) -> Result<(), ErrorBody> {
        let Confirmation { group, incarnation, policy } = confirmation;
        let is_current =
            self.intent.groups().get(&group).is_some_and(|it| it.incarnation == incarnation);
        let records = match policy {
            Ok(policy) if is_current => confirm_policy::<Production>(&self.intent, group, &policy),
            Ok(_) => Vec::new(),
            Err(why) => {
                self.controller.policy_failed(group, why);
                Vec::new()
            }
        };
        self.policies.finished(group, records.is_empty(), self.now());
        self.commit(records).await
    }
}

/// The wall clocks of the nodes that are up, in Unix seconds. A single wrong one must not cut a
/// grace period short, neither at its beginning nor at its end.
#[derive(Debug, Default)]
pub(super) struct Clocks(BTreeMap<NodeId, u64>);

impl Clocks {
    pub(super) fn set(&mut self, node: NodeId, time: Option<u64>) {
        self.0.remove(&node);
        self.0.extend(time.map(|it| (node, it)));
    }

    /// A time that this node's clock and a majority of all clocks have reached.
    pub(super) fn earliest(&self) -> u64 {
        self.ranked(self.0.len().saturating_sub(1) / 2).min(unix_time().as_secs())
    }

    /// A time that they have not passed.
    fn latest(&self) -> u64 {
        self.ranked(self.0.len() / 2).max(unix_time().as_secs())
    }

    fn ranked(&self, rank: usize) -> u64 {
        let mut clocks = Vec::from_iter(self.0.values().copied());
        clocks.sort_unstable();
        clocks.get(rank).copied().unwrap_or(0)
    }
}

struct Inputs {
    cluster: u128,
    now: u64,
    id: TenantId,
}

impl TenantInputs for Inputs {
    fn now(&self) -> u64 {
        self.now
    }

    fn new_id(&self) -> TenantId {
        self.id
    }

    fn genesis(&self, policy: &Policy) -> (String, u128) {
        let genesis = roadstead_kv::tenant::genesis(policy);
        let salt = roadstead_base::genesis::salt(self.cluster, &genesis);
        (genesis, salt)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tests::Clock;

    #[test]
    fn grace_periods_need_the_local_clock_and_a_majority() {
        let (_clock, own) = (Clock::stop(), Clock::UNIX_SECONDS);
        for (times, expected) in [
            (&[][..], (0, own)),
            (&[2_000, 5], (5, 2_000)),
            (&[7, 5, 6], (6, own)),
            (&[3_000, 5, 2_000], (own, 2_000)),
            (&[3_000, 5, 2_000, 6], (6, 2_000)),
        ] {
            let mut clocks = Clocks::default();
            clocks.set(NodeId(9), Some(1));
            (1..).zip(times).for_each(|(node, it)| clocks.set(NodeId(node), Some(*it)));
            clocks.set(NodeId(9), None);
            assert_eq!((clocks.earliest(), clocks.latest()), expected, "{times:?}");
        }
    }

    #[test]
    fn decisions_see_the_time_and_the_new_id() {
        let inputs = Inputs { cluster: 3, now: 4, id: TenantId::new(5) };
        assert_eq!((inputs.now(), inputs.new_id()), (4, TenantId::new(5)));
    }
}
