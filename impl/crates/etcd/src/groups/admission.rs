//! Asks a quorum wherever a copy of a tenant's policy could be too old to decide by.

use super::{Groups, Tenancy, query};
use crate::{asked::Asked, error};
use parking_lot::{Mutex, MutexGuard};
use roadstead_env::rt::time::{Instant, sleep};
use roadstead_kv::{NodeRequest, tenant::envelop};
use roadstead_node::router::Scope;
use roadstead_spec::tenant::{Caller, Credential, Denial, Doubt, Verdict, is_confirmed};
use std::time::Duration;
use tonic::Status;

/// How often an open stream checks its client against the local catalog.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// After this many checks it also asks the group, since that catalog may be stale.
const CHECKS_PER_QUERY: usize = 5;

/// What the quorum of a tenant's group has said about one connection.
#[derive(Debug, Default)]
pub(super) struct Confirmation(Mutex<Confirmed>);

#[derive(Debug, Default)]
struct Confirmed {
    /// When the last linearizable read that admitted the client began.
    at: Option<Instant>,
    /// The version of a policy in the local catalog that rejects the client, although the group
    /// admits it.
    overruled: Option<u64>,
}

impl Confirmation {
    fn lock(&self) -> MutexGuard<'_, Confirmed> {
        self.0.lock()
    }
}

/// Decides whether a tenant still admits one client.
pub(crate) struct Admission<'a> {
    groups: &'a Groups,
    tenancy: &'a Tenancy,
    caller: &'a Caller,
}

impl Groups {
    /// `None` unless these are the groups of a tenant's client.
    pub(crate) fn admission(&self) -> Option<Admission<'_>> {
        Some(Admission { groups: self, tenancy: self.tenancy.as_ref()?, caller: self.caller()? })
    }

    /// Waits until the client of a stream has lost its tenant, or this node cannot tell. This ends
    /// idle streams. It does not protect data, since the group checks the client before anything is
    /// sent.
    pub(crate) async fn denied(&self) -> Status {
        let Some(admission) = self.admission() else { return std::future::pending().await };
        loop {
            for _ in 0..CHECKS_PER_QUERY {
                sleep(CHECK_INTERVAL).await;
                if let Err(why) = admission.admit().await {
                    return why;
                }
            }
            if let Err(why) = Box::pin(admission.check_stream()).await {
                return why;
            }
        }
    }
}

impl Admission<'_> {
    /// Precedes each stale read of a tenant's client, so that a replica which has just started, or
    /// is cut off, admits nobody by an old policy.
    pub(super) async fn confirm(&self, asked: &Asked) -> Result<(), Status> {
        let age = self.tenancy.confirmation.lock().at.map(|it| it.elapsed());
        if is_confirmed(age) { Ok(()) } else { Box::pin(self.check_group(asked, false)).await }
    }

    /// Admits the next call of a connection, unless the catalog rejects its client.
    pub(crate) async fn admit(&self) -> Result<(), Status> {
        if self.check_catalog().is_ok() {
            return Ok(());
        }
        Box::pin(async {
            let is_current = self.groups.handle.internal().cluster().refresh_catalog().await;
            self.settle(is_current, true).await
        })
        .await
    }

    /// Decides about a client after an attempt to refresh the local catalog.
    pub(crate) async fn settle(&self, is_current: bool, is_bound: bool) -> Result<(), Status> {
        let Err(denial) = self.check_catalog() else { return Ok(()) };
        let Self { groups, tenancy, caller } = *self;
        let listed = tenancy.with_policy(|it| (it.name.clone(), it.version));
        let is_known = listed.as_ref().is_none_or(|(name, _)| groups.knows_tenant(name.as_str()));
        let mut doubt = Doubt { denial, is_current, is_known, is_bound, group: None };
        // With this credential, the group would let a password stand in for a certificate.
        if doubt.verdict() == Verdict::Unavailable && caller.credential != Credential::NoneIn04 {
            doubt.group = match self.check_group(&patiently(), false).await {
                Ok(()) => Some(Ok(())),
                Err(why) => error::denial(&why).map(Err),
            };
        }
        error::of_verdict(doubt.verdict())?;
        tenancy.confirmation.lock().overruled = listed.map(|(_, version)| version);
        Ok(())
    }

    /// A replica that has a leader hears of every change, so a sleeping group need not wake.
    async fn check_stream(&self) -> Result<(), Status> {
        let (asked, replicas) = (&patiently(), self.groups.replicas());
        let is_led = match replicas.member(self.tenancy.group) {
            Some(member) => member.leader.is_some(),
            None => replicas.standing(self.tenancy.group).await.is_ok_and(|it| it.leader.is_some()),
        };
        if is_led && !self.check_group(asked, true).await.is_err_and(|it| error::is_denial(&it)) {
            return Ok(());
        }
        match self.check_group(asked, false).await {
            Err(why) if error::is_denial(&why) => Err(why),
            // A restore closes the group on all nodes, and streams outlast it.
            Err(why) if error::Cause::of(&why) != Some(error::Cause::Restoring) => {
                Err(error::cannot_know())
            }
            _ => Ok(()),
        }
    }

    pub(crate) fn check_catalog(&self) -> Result<(), Denial> {
        let Self { tenancy, caller, .. } = *self;
        let listed = tenancy.with_policy(|it| (it.admit(caller, false), it.version));
        match listed.ok_or(Denial::Deleted)? {
            (Err(_), version) if tenancy.confirmation.lock().overruled == Some(version) => Ok(()),
            (admitted, _) => admitted,
        }
    }

    /// Asks the group whether it admits the client.
    async fn check_group(&self, asked: &Asked, is_stale: bool) -> Result<(), Status> {
        let Self { groups, tenancy, caller } = *self;
        let asked = &Asked { scope: Scope::Relay, ..asked.by_node().unshared() };
        let (begun, bytes) = (Instant::now(), envelop(caller, &NodeRequest::Size.encode()));
        let (node, target) = (groups.handle.internal(), asked.target(tenancy.group));
        let outcome = node.send(target, query(bytes, is_stale)).await;
        let answered = groups.answered(asked, tenancy.group, outcome);
        answered.and_then(|it| it.decode::<u64>()).map_err(error::redact)?;
        if !is_stale {
            let mut confirmed = tenancy.confirmation.lock();
            confirmed.at = confirmed.at.max(Some(begun));
        }
        Ok(())
    }
}

/// For a check that outlasts an election.
fn patiently() -> Asked {
    Asked { require_leader: false, ..Asked::by_this_node() }
}
