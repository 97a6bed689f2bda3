//! Grants one lease after the other, renews each for a while, and then revokes or abandons it.

use super::{Etcd, ROOT, connection::Session};
use crate::sim::{
    plan::SECOND,
    tally::Check,
    workload::{check, draw, now, think},
};
use roadstead_proto::etcdserverpb::{self as pb, lease_client::LeaseClient};

const TTL: i64 = 2;

impl Etcd {
    pub(super) async fn hold_leases(&self) {
        let mut session = Session::new(ROOT, None);
        let expiry = || (now() + TTL as u64 * SECOND).saturating_sub(self.jumps);
        while think(300).await {
            let (id, until) = (self.unique(), expiry());
            let grant = pb::LeaseGrantRequest { id, ttl: TTL };
            if session.call(async |it| LeaseClient::new(it).lease_grant(grant).await).await.is_err()
            {
                continue;
            }
            self.leases.borrow_mut().insert(id, until);
            while think(900).await && draw(0..6) > 0 {
                let until = expiry();
                match renew(&mut session, id).await {
                    Some(1..) => self.leases.borrow_mut().extend([(id, until)]),
                    Some(_) => self.check_ended(id),
                    None => {}
                }
            }
            if draw(0..2) == 0 {
                self.leases.borrow_mut().entry(id).and_modify(|until| *until = now().min(*until));
                let revoke = pb::LeaseRevokeRequest { id };
                if session
                    .call(async |it| LeaseClient::new(it).lease_revoke(revoke).await)
                    .await
                    .is_ok()
                    && let Some(ttl) = renew(&mut session, id).await
                {
                    check(Check::EtcdLease, ttl <= 0, || {
                        format!("lease {id} is renewed after its revocation")
                    });
                }
            }
        }
    }

    /// A response says that the lease does not exist.
    pub(super) fn check_ended(&self, id: i64) {
        let until = self.leases.borrow().get(&id).copied();
        let holds = until.is_some_and(|it| it <= now());
        check(Check::EtcdLease, holds, || format!("lease {id} is gone before {until:?}"));
    }
}

/// The new TTL, if there is a response.
async fn renew(session: &mut Session, id: i64) -> Option<i64> {
    let renewal = session.call(async |channel| {
        let requests = futures_util::stream::iter([pb::LeaseKeepAliveRequest { id }]);
        let mut responses =
            LeaseClient::new(channel).lease_keep_alive(requests).await?.into_inner();
        responses.message().await.map(tonic::Response::new)
    });
    Some(renewal.await.ok()??.ttl)
}
