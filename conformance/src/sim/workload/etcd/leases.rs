//! Grants leases, attaches keys, renews them for a while, and then revokes or abandons them.

use super::{
    Etcd, Space, chance,
    connection::{Session, choose_node, rpc},
    error::{Error, PRECONDITION},
    pause, pick,
    requests::{below, only, read},
};
use crate::sim::{
    plan::{Micros, SECOND},
    tally::Check,
    workload::{check, draw, now, think},
};
use bytes::Bytes;
use futures_util::{StreamExt, TryStreamExt, stream};
use roadstead_proto::etcdserverpb::{self as pb, lease_client::LeaseClient};

const TTL_MIN: i64 = 2;

/// How late a lease may expire without faults: the documented second, and one for the requests.
const LATE: Micros = 2 * SECOND;

impl Session<'_> {
    pub(super) async fn grant(&mut self) -> Option<i64> {
        let id = if chance(2) { 0 } else { self.etcd.unique() };
        let (begun, request) = (now(), pb::LeaseGrantRequest { id, ttl: draw(1..=3) });
        let lease = rpc!(self, LeaseClient::lease_grant(request)).await.ok()?;
        let holds =
            lease.id > 0 && [0, lease.id].contains(&id) && lease.ttl == request.ttl.max(TTL_MIN);
        check(Check::EtcdLease, holds, || format!("{request:?} gets {lease:?}"));
        self.etcd.leases.granted(lease.id, lease.ttl, begun);
        Some(lease.id)
    }

    /// Renews several leases on one stream.
    pub(super) async fn renew(&mut self, ids: &[i64]) -> Result<(), Error> {
        let (begun, leases) = (now(), &self.etcd.leases);
        ids.iter().for_each(|id| leases.renewing(*id));
        let requests = Vec::from_iter(ids.iter().map(|&id| pb::LeaseKeepAliveRequest { id }));
        let renew = async |channel| {
            let responses =
                LeaseClient::new(channel).lease_keep_alive(stream::iter(requests)).await?;
            responses.into_inner().take(ids.len()).try_collect().await.map(tonic::Response::new)
        };
        let responses: Vec<_> = self.call("lease_keep_alive", &[], renew).await?;
        check(Check::EtcdLease, responses.iter().map(|it| &it.id).eq(ids), || {
            format!("the renewals of {ids:?} get {responses:?}")
        });
        for response in responses {
            leases.observe(response.id, response.ttl, begun);
            if response.ttl > 0 {
                leases.renewed(response.id, begun);
            }
        }
        Ok(())
    }

    pub(super) async fn revoke(&mut self, id: i64) -> Result<(), Error> {
        let (begun, request) = (now(), pb::LeaseRevokeRequest { id });
        self.etcd.leases.revoking(id);
        rpc!(self, LeaseClient::lease_revoke(request), Error::LeaseNotFound).await?;
        self.etcd.leases.observe(id, 0, begun);
        Ok(())
    }

    async fn check_revoked(&mut self, space: &Space, key: &Bytes) {
        if let Ok((_, left)) = self.send(space, read(only(key))).await {
            check(Check::EtcdLease, left.kvs().is_empty(), || {
                format!("{key:?} outlives its revocation")
            });
        }
    }

    /// Returns the keys of a lease. They must be exactly the model's.
    pub(super) async fn time_to_live(&mut self, id: i64) -> Result<Vec<Bytes>, Error> {
        let (begun, request) = (now(), pb::LeaseTimeToLiveRequest { id, keys: true });
        let lease = rpc!(self, LeaseClient::lease_time_to_live(request)).await?;
        self.etcd.leases.observe(id, lease.granted_ttl, begun);
        let left = if lease.granted_ttl == 0 { -1..=-1 } else { 0..=lease.granted_ttl };
        let (keys, what) = (lease.keys.clone(), format!("{lease:?}"));
        self.etcd.space.claim_at(
            lease.header.unwrap_or_default().revision,
            Check::EtcdLease,
            what,
            move |store| {
                left.contains(&lease.ttl)
                    && store.values().filter(|it| it.lease == id).map(|it| &it.key).eq(&keys)
            },
        );
        Ok(lease.keys)
    }
}

impl Etcd {
    pub(super) async fn hold_leases(&self) {
        let mut session = self.session();
        while think(300).await {
            let mut ids = Vec::new();
            for _ in 0..draw(1..=3) {
                ids.extend(session.grant().await);
            }
            while !ids.is_empty() && think(600).await && !chance(6) {
                let (id, space) = (pick(&ids), &self.space);
                self.shared_lease.set(id);
                let _ = match draw(0..8) {
                    0 => session.revoke(id).await,
                    1 => session.time_to_live(id).await.map(drop),
                    2 | 3 => {
                        session.put(space, &space.key(format!("lease/{id}")), id).await.map(drop)
                    }
                    _ => session.renew(&ids).await,
                };
            }
        }
    }

    /// Lists the leases often enough to see when each one ends.
    pub(super) async fn list_leases(&self) {
        let mut session = self.session();
        while think(400).await {
            let (begun, request) = (now(), pb::LeaseLeasesRequest {});
            let Ok(list) = rpc!(session, LeaseClient::lease_leases(request)).await else {
                continue;
            };
            for (id, lease) in self.leases.all().into_iter().filter(|it| it.1.granted < begun) {
                let is_listed = list.leases.contains(&pb::LeaseStatus { id });
                self.leases.observe(id, if is_listed { lease.ttl } else { 0 }, begun);
                if is_listed && self.is_calm(lease.renewing) {
                    let due = lease.renewing + lease.ttl as Micros * SECOND + LATE;
                    check(Check::EtcdLease, begun < due, || {
                        format!("lease {id} is overdue: {lease:?}")
                    });
                }
            }
        }
    }

    /// Attaches a key, and at once uses the lease through another node.
    pub(super) async fn share_leases(&self) {
        let (mut writer, space) = (self.session(), &self.space);
        while think(200).await {
            let Some(id) = writer.grant().await else { continue };
            let (key, node) = (space.key(format!("lease/{id}")), choose_node());
            if writer.put(space, &key, id).await.is_err() {
                continue;
            }
            let mut session = self.session_at(node);
            if chance(3) {
                if session.revoke(id).await.is_ok() {
                    writer.check_revoked(space, &key).await;
                }
            } else if let Ok(keys) = session.time_to_live(id).await
                && self.leases.must_live(id, now())
            {
                check(Check::EtcdLease, keys == [key], || {
                    format!("node {node} lists {keys:?} for lease {id}")
                });
            }
        }
    }

    /// Grants an id again as soon as its lease has expired. The old keys must not pass to the new
    /// lease.
    pub(super) async fn reuse_lease_id(&self) {
        self.await_start().await;
        let (mut session, space, begun) = (self.session(), &self.space, now());
        let request = pb::LeaseGrantRequest { id: self.unique(), ttl: TTL_MIN };
        let keys = format!("{}reused/", space.prefix);
        while self.is_calm(begun) && think(100).await {
            if rpc!(session, LeaseClient::lease_grant(request), PRECONDITION).await.is_err() {
                continue;
            }
            if let Ok((_, left)) = session.send(space, read(below(&keys))).await
                && self.is_calm(begun)
            {
                check(Check::EtcdLease, left.kvs().is_empty(), || {
                    format!("a new lease inherits {left:?}")
                });
            }
            let _ = session.put(space, &keys.clone().into(), request.id).await;
            pause(1_800).await;
        }
    }
}
