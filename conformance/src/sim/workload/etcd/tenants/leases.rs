//! All groups grant the same lease ids. A lease's TTL tells whose it is.

use crate::sim::{
    tally::Check,
    workload::{
        draw,
        etcd::{
            connection::{Session, rpc},
            error::{Error, PRECONDITION},
            restore::{Group, LEASE, LEASE_TTL},
        },
        now, think,
    },
};
use futures_util::stream;
use roadstead_proto::etcdserverpb::{self as pb, lease_client::LeaseClient};

/// The limit of each tenant.
pub(super) const LEASES_MAX: u64 = 2;

impl Group<'_> {
    pub(super) fn lease_ttl(&self) -> i64 {
        LEASE_TTL + self.tenant.as_ref().map_or(0, |_| i64::from(self.id() % 1000))
    }

    /// Never ends.
    pub(super) async fn use_leases(&self) {
        let mut session = self.session();
        loop {
            think(800).await;
            let begun = now();
            let result = self.use_lease(&mut session).await;
            self.tenant.as_ref().inspect(|it| it.judge_access(begun, result.is_ok()));
        }
    }

    async fn use_lease(&self, via: &mut Session<'_>) -> Result<(), Error> {
        let (id, ttl) = (LEASE + draw(0..4), self.lease_ttl());
        let found = match draw(0..6) {
            0..3 => return self.grant(via, id).await,
            3 if id != LEASE => {
                let revoke = pb::LeaseRevokeRequest { id };
                let revoke = rpc!(via, LeaseClient::lease_revoke(revoke), Error::LeaseNotFound);
                return revoke.await.map(drop);
            }
            4 => {
                let renew = async |channel| {
                    let requests = stream::iter([pb::LeaseKeepAliveRequest { id }]);
                    let responses = LeaseClient::new(channel).lease_keep_alive(requests).await?;
                    responses.into_inner().message().await.map(tonic::Response::new)
                };
                via.call("lease_keep_alive", &[], renew).await?.ok_or(Error::Unknown)?.ttl
            }
            _ => {
                let request = pb::LeaseTimeToLiveRequest { id, keys: false };
                rpc!(via, LeaseClient::lease_time_to_live(request)).await?.granted_ttl
            }
        };
        self.check(Check::Isolation, found == ttl || (found == 0 && id != LEASE), || {
            format!("lease {id} has the TTL {found}, but this group's have {ttl}")
        });
        Ok(())
    }

    async fn grant(&self, via: &mut Session<'_>, id: i64) -> Result<(), Error> {
        let grant = pb::LeaseGrantRequest { id, ttl: self.lease_ttl() };
        if self.tenant.is_none() {
            return rpc!(via, LeaseClient::lease_grant(grant), PRECONDITION).await.map(drop);
        }
        rpc!(via, LeaseClient::lease_grant(grant), PRECONDITION, Error::TooManyLeases).await?;
        if let Ok(all) = rpc!(via, LeaseClient::lease_leases(pb::LeaseLeasesRequest {})).await {
            let holds = all.leases.len() as u64 <= LEASES_MAX;
            self.check(Check::LeaseLimit, holds, || format!("it has {:?}", all.leases));
        }
        Ok(())
    }
}
