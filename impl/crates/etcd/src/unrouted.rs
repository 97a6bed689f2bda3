//! Copies the cluster's users to an unrouted group when a request waits at its gate, and removes the
//! copy from a group that is open again (`docs/design/services.md`).

use super::{Etcd, asked::Asked, error, routed::SHORT_WAIT};
use roadstead_kv::{Decider, NodeRequest, Origin, Provenance, Users, UsersVersion};
use roadstead_node::router::Retry;
use roadstead_rt::time::timeout;
use roadstead_spec::GroupId;
use std::{sync::Arc, time::Duration};
use tokio::sync::Semaphore;
use tonic::Status;

/// Marks these copies. It names no group, so the copy of a formerly routed group is never removed.
pub(super) const ON_DEMAND: Origin = Origin::Copy(Decider { group: -1, nonce: 0 });
/// How long a gate holds its requests.
const HOLD_MAX: Duration = Duration::from_secs(2);
/// Bounds the memory of copies in flight.
const COPIES_MAX: usize = 64;

pub(super) const fn copy_permits() -> Semaphore {
    Semaphore::const_new(COPIES_MAX)
}

pub(super) fn start(etcd: &Etcd) {
    let (shared, mut tickets) = (Arc::downgrade(&etcd.0), etcd.0.handle.internal().gate_tickets());
    roadstead_rt::spawn(async move {
        while let Some(ticket) = tickets.recv().await {
            let Some(etcd) = shared.upgrade().map(Etcd) else { return };
            roadstead_rt::spawn(async move {
                let is_prepared = etcd.prepare(ticket.group).await.is_ok();
                etcd.0.handle.internal().release_gate(ticket, is_prepared).await;
            });
        }
    });
}

impl Etcd {
    /// Returns when the local replica of an unrouted group has the users that it should have.
    pub async fn prepare(&self, group: GroupId) -> Result<(), Status> {
        let has_gates = self.0.handle.has_catalog() || self.known_version().is_some();
        if !has_gates || self.0.keyspace.is_routed(group) {
            return Ok(());
        }
        let steps = async {
            let _ = self
                .0
                .handle
                .internal()
                .known_users()
                .subscribe()
                .wait_for(|it| it.is_checked)
                .await
                .is_ok();
            let mut retry = Retry::within(HOLD_MAX);
            loop {
                match self.prepare_step(group).await {
                    Ok(true) => return Ok(()),
                    Err(why) if !error::is_transient(&why) => return Err(why),
                    _ if retry.pause().await => {}
                    _ => return Err(error::waits_for_users(group)),
                }
            }
        };
        timeout(HOLD_MAX, steps).await.unwrap_or_else(|_| Err(error::waits_for_users(group)))
    }

    /// Whether an unrouted group of this node must reject anonymous clients.
    pub(super) async fn is_closed(&self, group: GroupId) -> bool {
        let handle = &self.0.handle;
        let public_generation = handle.internal().with_catalog(|catalog| {
            let record = catalog.intent.groups().get(&group)?;
            (record.is_public && record.is_listed()).then_some(record.generation)
        });
        match public_generation.flatten() {
            _ if !handle.internal().is_auth_enabled() => false,
            Some(public) => handle.group(group).await.is_none_or(|it| it.generation != public),
            None => true,
        }
    }

    /// Returns whether there was nothing to do.
    async fn prepare_step(&self, group: GroupId) -> Result<bool, Status> {
        if self.awaits_restored_users(group).await {
            return Err(error::waits_for_users(group));
        }
        let Some(known) = self.known_version() else { return Ok(true) };
        let (asked, is_closed) = (&Asked::by_this_node(), self.is_closed(group).await);
        let own = match self.users_version(asked, group, true).await {
            // The replica tells its clients itself why it does not serve.
            Err(why) if !is_closed && !error::is_transient(&why) => return Ok(true),
            own => own?,
        };
        match own.origin() {
            Some(ON_DEMAND) if !is_closed => self.remove_copy(group, own, known).await?,
            _ if !is_closed || own.digest == known.digest => return Ok(true),
            // It has lost its route, and may still have it on other nodes.
            Some(Origin::Copy(it)) if known.origin() == Some(Origin::Decides(it)) => {
                self.install_copy(group, own, Origin::Copy(it)).await?;
            }
            origin if own.enabled && origin != Some(ON_DEMAND) => return Ok(true),
            _ => _ = self.install_copy(group, own, ON_DEMAND).await?,
        }
        Ok(false)
    }

    /// Replaces a group's users by the cluster's, if they are still `seen`. Returns whether it has.
    pub(super) async fn install_copy(
        &self,
        group: GroupId,
        seen: UsersVersion,
        origin: Origin,
    ) -> Result<bool, Status> {
        // Groups that are down must not use up the permits.
        self.0.member(group).and_then(|it| it.leader).ok_or_else(error::no_leader)?;
        let (_permit, (asked, source)) = (self.0.copies.acquire().await, self.source());
        let (mut version, mut users): (UsersVersion, Box<Users>) =
            self.0.node_query(&asked, source, &NodeRequest::Users, true).await?;
        // One replica is enough if it has the known version, and that is a step forward.
        let is_known = self.known_version().is_some_and(|it| it.digest == version.digest);
        if !is_known || (seen.enabled && seen.revision >= version.revision) {
            self.read_known_users(false).await?;
            (version, users) = self.read_users(&asked, source).await?;
        }
        if !version.enabled {
            return Err(error::waits_for_users(group));
        }
        if (seen.digest, seen.origin()) == (version.digest, Some(origin)) {
            return Ok(true);
        }
        // Only the source rotates the key.
        let provenance = Provenance { origin, has_private_key: true };
        let replace = NodeRequest::ReplaceUsers { seen, provenance, users };
        self.0.node_write(&Asked::by_this_node(), group, &replace).await
    }

    /// Other nodes rely on the copy, so a node with outdated knowledge must not remove it.
    async fn remove_copy(
        &self,
        group: GroupId,
        seen: UsersVersion,
        known: UsersVersion,
    ) -> Result<(), Status> {
        let handle = &self.0.handle;
        let is_current = if known.enabled {
            let progress = handle.cluster_progress(group..=group, SHORT_WAIT).await;
            progress.is_ok_and(|it| Some(it.head) <= handle.internal().with_catalog(|own| own.head))
        } else {
            seen.revision < known.revision || !self.read_known_users(false).await?.enabled
        };
        if is_current && !self.is_closed(group).await {
            let provenance = Provenance { origin: Origin::Unrouted, has_private_key: false };
            let remove = NodeRequest::ReplaceUsers { seen, provenance, users: Box::default() };
            self.0.node_write::<bool>(&Asked::by_this_node(), group, &remove).await?;
        }
        Ok(())
    }
}
