//! Background tasks that keep copied users up to date and expire borrowed leases. Each routed group
//! has its own tasks, so none waits for another.

use super::{
    Etcd, KV_SERVICE,
    asked::Asked,
    copies::{Versions, needs_key},
    shared::Shared,
    unrouted::ON_DEMAND,
};
use roadstead_base::api_types::GroupStatus;
use roadstead_kv::Origin;
use roadstead_rt::time::{Instant, sleep};
use roadstead_spec::GroupId;
use std::{
    collections::BTreeMap,
    sync::{Arc, Weak},
    time::Duration,
};
use tonic::Status;

/// How often a routed group's leader compares its users with those of the first group.
const USERS_INTERVAL: Duration = Duration::from_secs(1);
/// How often a node looks whether it can open a gate.
const GATE_INTERVAL: Duration = Duration::from_millis(100);
/// How often a routed group's leader asks whether the leases that it has borrowed have ended.
const LEASES_INTERVAL: Duration = Duration::from_millis(400);
/// How often a node looks at the other key-value groups that it leads.
const SWEEP_INTERVAL: Duration = Duration::from_secs(5);
/// How long a group may lack the users before the log says so, and how often it does.
const WARNING_INTERVAL: Duration = Duration::from_secs(10);

/// Closes the gates of the routed groups, and starts the tasks. They end with the node.
pub(super) fn start(etcd: &Etcd) {
    let shared = Arc::downgrade(&etcd.0);
    etcd.0.handle.internal().route(etcd.0.all_groups().unwrap_or_default());
    // A single group shares nothing.
    let routed = etcd.0.all_groups().ok().filter(|groups| groups.len() > 1).unwrap_or_default();
    for group in &routed {
        etcd.0.gates.set_closed(*group, true);
        roadstead_rt::spawn(keep_users(shared.clone(), *group));
        roadstead_rt::spawn(keep_leases(shared.clone(), *group));
    }
    roadstead_rt::spawn(sweep(shared, routed));
}

/// Opens a routed group when it knows its users, and keeps them up to date.
async fn keep_users(shared: Weak<Shared>, group: GroupId) {
    let (mut open_for, mut fine_at) = (None, Instant::now());
    while let Some(etcd) = shared.upgrade().map(Etcd) {
        let mut is_open = false;
        if let Ok(status) = etcd.0.status(group).await {
            is_open = open_for == Some(status.generation);
            if !is_open && etcd.knows_users(group).await {
                etcd.0.handle.internal().open_gate(group, status.generation).await;
                (open_for, is_open) = (Some(status.generation), true);
            }
            etcd.0.gates.set_closed(group, !is_open);
            let fetches = !is_open || etcd.leads(&status);
            match if fetches { etcd.fetch_users(group).await } else { Ok(()) } {
                Ok(()) => fine_at = Instant::now(),
                Err(why) if fine_at.elapsed() >= WARNING_INTERVAL => {
                    let why = why.message();
                    roadstead_base::group_warn!(%group, is_open, why, "the group's copy of the users and roles is not up to date");
                    fine_at = Instant::now();
                }
                Err(_) => {}
            }
        }
        drop(etcd);
        sleep(if is_open { USERS_INTERVAL } else { GATE_INTERVAL }).await;
    }
}

/// Ends the leases that a routed group has borrowed when their lender has.
async fn keep_leases(shared: Weak<Shared>, group: GroupId) {
    loop {
        sleep(LEASES_INTERVAL).await;
        let Some(etcd) = shared.upgrade().map(Etcd) else { return };
        if !etcd.0.handle.internal().is_untagged(group)
            && etcd.0.status(group).await.is_ok_and(|status| etcd.leads(&status))
        {
            // What fails is repeated.
            let _ = etcd.return_leases(&Asked::by_this_node(), group).await;
        }
    }
}

/// Any key-value group may get a backup's key for tokens, and have borrowed leases while it was
/// routed. One that needed nothing is asked again only when it has applied something.
async fn sweep(shared: Weak<Shared>, routed: Vec<GroupId>) {
    let mut settled = BTreeMap::new();
    loop {
        sleep(SWEEP_INTERVAL).await;
        let Some(etcd) = shared.upgrade().map(Etcd) else { return };
        let before = std::mem::take(&mut settled);
        let led = etcd.0.handle.internal().led_groups(KV_SERVICE).await;
        for (group, at) in led.into_iter().filter(|(group, _)| !routed.contains(group)) {
            let seen = before.get(&group);
            if seen == Some(&at) || etcd.settle(group, seen.is_some()).await.unwrap_or(false) {
                settled.insert(group, at);
            }
        }
    }
}

impl Etcd {
    pub(super) fn leads(&self, group: &GroupStatus) -> bool {
        group.leader.map(u64::from) == Some(self.0.member_id)
    }

    /// Whether this member of a routed group may serve clients.
    async fn knows_users(&self, group: GroupId) -> bool {
        let asked = &Asked::by_this_node();
        let Ok(own) = self.users_version(asked, group, true).await else { return false };
        if matches!(own.origin(), Some(Origin::Decides(_) | Origin::Copy(_)))
            && own.origin() != Some(ON_DEMAND)
        {
            return true;
        }
        if self.0.first_group().ok() == Some(group) {
            return self.predecessor(group, own).await.is_ok_and(|found| found.is_none());
        }
        let Ok(Versions { own, first }) = self.compare(asked, group).await else { return false };
        !first.enabled || own.digest == first.digest
    }

    async fn fetch_users(&self, group: GroupId) -> Result<(), Status> {
        let asked = &Asked::by_this_node();
        let first = self.0.first_group()?;
        if group == first {
            return self.decide(asked, group).await;
        }
        if self.0.is_here(first).await {
            let own = self.users_version(asked, group, true).await?;
            let first = self.users_version(asked, first, true).await?;
            if (Versions { own, first }).are_equal() {
                return Ok(());
            }
        }
        self.copy(asked, group, self.compare(asked, group).await?, false).await.map(drop)
    }

    /// Does what a group needs that shares nothing; whether it needed nothing.
    async fn settle(&self, group: GroupId, was_active: bool) -> Result<bool, Status> {
        let asked = &Asked::by_this_node();
        let own = self.users_version(asked, group, true).await?;
        // Users can vanish behind an open gate: a group's own root disables them, or the removal of a
        // copy commits just after the group was closed again.
        let had_users = own.revision > 0 || (was_active && own.provenance.is_some());
        if !own.enabled && had_users && self.is_closed(group).await {
            self.prepare(group).await?;
        }
        let is_first = self.0.first_group().ok() == Some(group);
        let decides = matches!(own.origin(), Some(Origin::Decides(_)));
        let is_to_decide = is_first && !decides && (own.enabled || own.provenance.is_some());
        if is_to_decide {
            self.decide(asked, group).await?;
        } else {
            self.replace_key(asked, group, own).await?;
        }
        Ok(!self.return_leases(asked, group).await? && !is_to_decide && !needs_key(own))
    }
}
