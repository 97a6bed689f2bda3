//! The services `Lease`, `Lock` and `Election`.

use crate::{
    Row,
    client::{Client, expect},
    kv::put,
};
use roadstead_benches::etcd::Outcome;
use roadstead_proto::{
    etcdserverpb::{self as pb, lease_client::LeaseClient},
    v3electionpb::{self as election, election_client::ElectionClient},
    v3lockpb::{self as lock, lock_client::LockClient},
};
use tokio::sync::mpsc;
use tonic::codegen::tokio_stream::wrappers::ReceiverStream;

const TTL_SECONDS: i64 = 600;

async fn grant(client: Client) -> Outcome {
    let request = pb::LeaseGrantRequest { ttl: TTL_SECONDS, id: 0 };
    let granted = LeaseClient::new(client.channel()).lease_grant(request).await?;
    client.lease.set(granted.into_inner().id);
    Ok(())
}

async fn revoke(client: Client) -> Outcome {
    client.renewals.take();
    let request = pb::LeaseRevokeRequest { id: client.lease.get() };
    Ok(LeaseClient::new(client.channel()).lease_revoke(request).await.map(drop)?)
}

/// Sends so many renewals at once, on a stream that stays open.
async fn renew(client: Client, count: usize) -> Outcome {
    let request = pb::LeaseKeepAliveRequest { id: client.lease.get() };
    let (requests, mut responses) = match client.renewals.take() {
        Some(stream) => stream,
        None => {
            // etcd sends its headers only with the first response.
            let (requests, queued) = mpsc::channel(count);
            requests.send(request).await?;
            let mut leases = LeaseClient::new(client.channel());
            let mut responses = leases.lease_keep_alive(ReceiverStream::new(queued)).await?;
            responses.get_mut().message().await?;
            (requests, responses.into_inner())
        }
    };
    for _ in 0..count {
        requests.send(request).await?;
    }
    for _ in 0..count {
        expect(responses.message().await?.map(|it| it.ttl), Some(TTL_SECONDS))?;
    }
    client.renewals.set(Some((requests, responses)));
    Ok(())
}

fn with_lease(row: Row) -> Row {
    row.before(grant).after(revoke)
}

pub(crate) fn leases() -> Vec<Row> {
    vec![
        Row::new("lease: grant and revoke", async |c| {
            grant(c.clone()).await?;
            revoke(c).await
        }),
        with_lease(Row::new("lease: renew", async |c| renew(c, 1).await)),
        with_lease(Row::new("lease: renew 100 at once", async |c| renew(c, 100).await)),
        with_lease(Row::new("lease: put", async |c| {
            let request = pb::PutRequest { lease: c.lease.get(), ..put(&c, "leased", 100) };
            Ok(c.kv().put(request).await.map(drop)?)
        })),
        with_lease(Row::new("lease: time to live", async |c| {
            let request = pb::LeaseTimeToLiveRequest { id: c.lease.get(), keys: true };
            let found = LeaseClient::new(c.channel()).lease_time_to_live(request).await?;
            expect(found.into_inner().granted_ttl, TTL_SECONDS)
        })),
        with_lease(Row::new("lease: list", async |c| {
            let found =
                LeaseClient::new(c.channel()).lease_leases(pb::LeaseLeasesRequest {}).await?;
            expect(found.into_inner().leases.len(), 1)
        })),
    ]
}

async fn lock_and_unlock(client: Client) -> Outcome {
    let mut locks = LockClient::new(client.channel());
    let request = lock::LockRequest { name: "lock".into(), lease: client.lease.get() };
    let key = locks.lock(request).await?.into_inner().key;
    Ok(locks.unlock(lock::UnlockRequest { key }).await.map(drop)?)
}

async fn campaign(client: &Client) -> Outcome<Option<election::LeaderKey>> {
    let (name, lease, value) = ("election".into(), client.lease.get(), client.value(100));
    let request = election::CampaignRequest { name, lease, value };
    Ok(ElectionClient::new(client.channel()).campaign(request).await?.into_inner().leader)
}

pub(crate) fn locks() -> Vec<Row> {
    vec![
        with_lease(Row::new("lock and unlock", lock_and_unlock)),
        with_lease(Row::new("election: campaign, proclaim and resign", async |c| {
            let (mut elections, leader) = (ElectionClient::new(c.channel()), campaign(&c).await?);
            let (key, value) = (leader.clone(), c.value(100));
            elections.proclaim(election::ProclaimRequest { leader: key, value }).await?;
            Ok(elections.resign(election::ResignRequest { leader }).await.map(drop)?)
        })),
        with_leader(Row::new("election: leader", async |c| {
            let request = election::LeaderRequest { name: "election".into() };
            let found = ElectionClient::new(c.channel()).leader(request).await?;
            expect(found.into_inner().kv.is_some(), true)
        })),
        with_leader(Row::new("election: observe", async |c| {
            let request = election::LeaderRequest { name: "election".into() };
            let mut leaders = ElectionClient::new(c.channel()).observe(request).await?.into_inner();
            expect(leaders.message().await?.is_some_and(|it| it.kv.is_some()), true)
        })),
    ]
}

fn with_leader(row: Row) -> Row {
    with_lease(row).before(async |c| {
        grant(c.clone()).await?;
        campaign(&c).await.map(drop)
    })
}
