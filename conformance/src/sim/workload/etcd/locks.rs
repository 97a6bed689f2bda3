//! Locks and elections. Both are a queue of keys, in which the oldest key is the holder.
//!
//! Each call allows the writes that etcd's recipe makes for it, so nothing else can remove a
//! holder's key. Mutual exclusion and order follow if each caller's key was the oldest.

use super::{
    Etcd, Space, chance,
    conditions::may_be_dead,
    connection::{Session, rpc},
    error::Error::{self, LeaseNotFound, NobodyElected, NotElected, SessionExpired, Unknown},
    model::Store,
    requests::{delete, equals, only, put, txn},
};
use crate::sim::{
    plan::SECOND,
    tally::Check,
    workload::{check, draw, now, think},
};
use bytes::Bytes;
use futures_util::future::join;
use roadstead_env::rt::time::timeout;
use roadstead_proto::{
    etcdserverpb::{
        self as pb,
        compare::TargetUnion::{CreateRevision, Lease, Version},
        request_op::Request,
    },
    mvccpb::KeyValue,
    v3electionpb::{self as election, LeaderKey, election_client::ElectionClient},
    v3lockpb::{LockRequest, UnlockRequest, lock_client::LockClient},
};
use std::time::Duration;

const NAME: &str = "queue";

fn holder<'a>(store: &'a Store, name: &[u8]) -> Option<&'a KeyValue> {
    store.values().filter(|it| it.key.starts_with(name)).min_by_key(|it| it.create_revision)
}

fn revision(header: Option<pb::ResponseHeader>) -> i64 {
    header.unwrap_or_default().revision
}

/// One lease's attempts.
struct Contender<'a> {
    session: Session<'a>,
    space: &'a Space,
    /// Its `rev` is 0 unless it has won an election.
    own: LeaderKey,
}

impl Etcd {
    pub(super) async fn contend(&self, space: &Space) {
        let mut keeper = self.session();
        while think(200).await {
            let Some(lease) = keeper.grant().await else { continue };
            let own = LeaderKey {
                name: space.key(NAME),
                key: space.key(format!("{NAME}/{lease:x}")),
                rev: 0,
                lease,
            };
            let interfere = async {
                if chance(4) && think(400).await {
                    let _ = keeper.revoke(lease).await;
                }
            };
            let (result, ()) =
                join(Contender { session: self.session(), space, own }.run(), interfere).await;
            if matches!(result, Err(LeaseNotFound | SessionExpired | NotElected)) {
                self.leases.check_ended(lease);
            } else if result.is_err() {
                let _ = keeper.revoke(lease).await;
            }
        }
    }

    /// Follows the leader with `Observe`, and compares that with `Leader`.
    pub(super) async fn observe(&self, space: &Space) {
        let request = election::LeaderRequest { name: space.key(NAME) };
        while think(300).await {
            let (mut session, opened, floor) = (self.session(), now(), space.highest());
            let Ok(mut stream) = rpc!(session, ElectionClient::observe(request.clone())).await
            else {
                continue;
            };
            let (node, mut seen, mut goal) = (session.node, (0, 0), 0);
            while !may_be_dead(node, opened) && think(1).await {
                let begun = now();
                match timeout(Duration::from_millis(700), stream.message()).await {
                    Ok(Ok(Some(response))) => {
                        let next = response
                            .kv
                            .as_ref()
                            .map_or((0, 0), |it| (it.create_revision, it.mod_revision));
                        check(Check::EtcdLock, seen < next, || {
                            format!("{response:?} follows {seen:?}")
                        });
                        claim_leader(space, floor, response);
                        seen = next;
                    }
                    Ok(Ok(None)) => break,
                    Ok(Err(status)) => {
                        session.failed(
                            Error::of(&status),
                            &[],
                            opened,
                            &format!("observe: {status}"),
                        );
                        break;
                    }
                    Err(_) => {
                        let current = leader(&mut session, space).await.unwrap_or_default();
                        let is_missed = current > 0 && current == goal && current != seen.1;
                        check(Check::EtcdLock, !(is_missed && self.is_calm(begun)), || {
                            format!("an observer on node {node} misses revision {current}")
                        });
                        goal = current;
                    }
                }
            }
        }
    }
}

/// When the leader's key was last written.
async fn leader(session: &mut Session<'_>, space: &Space) -> Option<i64> {
    let (floor, name) = (space.highest(), space.key(NAME));
    let request = election::LeaderRequest { name: name.clone() };
    let result = rpc!(session, ElectionClient::leader(request), NobodyElected).await;
    if result == Err(NobodyElected) {
        space.claim_since(floor, Check::EtcdLock, "no leader".into(), move |it| {
            holder(it, &name).is_none()
        });
    }
    claim_leader(space, floor, result.clone().ok()?);
    Some(result.ok()?.kv?.mod_revision)
}

fn claim_leader(space: &Space, floor: i64, response: election::LeaderResponse) {
    let name = space.key(NAME);
    space.claim_at(
        revision(response.header),
        Check::EtcdLock,
        format!("{response:?}"),
        move |it| floor <= it.revision && holder(it, &name) == response.kv.as_ref(),
    );
}

impl Contender<'_> {
    async fn run(mut self) -> Result<(), Error> {
        let is_election = chance(2);
        // A second call with the same lease takes over the key of the first.
        let first = self.acquire(is_election).await;
        if first.is_err_and(|it| matches!(it, Unknown | Error::Unserved)) || chance(6) {
            self.acquire(is_election).await?;
        } else {
            first?;
        }
        think(300).await;
        if is_election {
            self.proclaim().await?;
            leader(&mut self.session, self.space).await;
        }
        // Sometimes the lease has to expire.
        if chance(16) { Ok(()) } else { self.release(is_election).await }
    }

    async fn acquire(&mut self, is_election: bool) -> Result<(), Error> {
        let (Self { session, space, own }, begun) = (self, now());
        let (LeaderKey { name, key, lease, .. }, floor, etcd) =
            (own.clone(), space.highest(), session.etcd);
        let value = if is_election { etcd.value() } else { Bytes::new() };
        let write = vec![put(&key, value.clone(), lease)];
        let adopt =
            pb::PutRequest { key: key.clone(), lease, ignore_value: true, ..Default::default() };
        space.allow(txn(
            vec![equals(only(&key), Version(0))],
            write.clone(),
            vec![Request::RequestPut(adopt)],
        ));
        space.allow(txn(vec![equals(only(&key), Lease(lease))], write, Vec::new()));
        let patience = session.patience;
        if chance(5) {
            session.patience = Duration::from_millis(draw(1..300));
        }
        let result = if is_election {
            let request = election::CampaignRequest { name: name.clone(), lease, value };
            let won = rpc!(
                session,
                ElectionClient::campaign(request),
                Unknown,
                LeaseNotFound,
                SessionExpired,
                NotElected
            )
            .await;
            won.map(|it| it.leader.unwrap_or_default())
        } else {
            let request = LockRequest { name: name.clone(), lease };
            let locked =
                rpc!(session, LockClient::lock(request), Unknown, LeaseNotFound, SessionExpired)
                    .await;
            locked.map(|it| LeaderKey { key: it.key, ..own.clone() })
        };
        session.patience = patience;
        let what = format!("{result:?} for {key:?}");
        match result {
            Ok(won) => {
                own.rev = won.rev;
                let is_own = won == *own;
                space.claim_since(floor, Check::EtcdLock, what, move |store| {
                    is_own
                        && holder(store, &name).is_some_and(|it| {
                            it.key == key && (!is_election || it.create_revision == won.rev)
                        })
                });
                Ok(())
            }
            Err(error) => {
                // A waiter that gives up leaves the queue.
                space.allow_since(
                    floor,
                    txn(vec![equals(only(&key), Version(1))], vec![delete(only(&key))], Vec::new()),
                );
                if error == Unknown && etcd.is_calm(begun) && now() > begun + SECOND {
                    let earlier = space.history.borrow().floor(now() - SECOND);
                    space.claim_at(earlier, Check::EtcdLock, what, move |store| {
                        holder(store, &name).is_none_or(|it| it.key != key)
                    });
                }
                Err(error)
            }
        }
    }

    fn while_leading(&self, request: Request) -> Request {
        txn(
            vec![equals(only(&self.own.key), CreateRevision(self.own.rev))],
            vec![request],
            Vec::new(),
        )
    }

    async fn proclaim(&mut self) -> Result<(), Error> {
        let (key, value) = (self.own.key.clone(), self.session.etcd.value());
        self.space.allow(self.while_leading(put(&key, value.clone(), self.own.lease)));
        let request =
            election::ProclaimRequest { leader: Some(self.own.clone()), value: value.clone() };
        let response = rpc!(self.session, ElectionClient::proclaim(request), NotElected).await?;
        let what = format!("proclaiming {value:?}");
        self.space.claim_at(revision(response.header), Check::EtcdLock, what, move |store| {
            store.get(&key).is_some_and(|it| it.value == value)
        });
        Ok(())
    }

    async fn release(&mut self, is_election: bool) -> Result<(), Error> {
        let LeaderKey { key, rev, .. } = self.own.clone();
        let header = if is_election {
            self.space.allow(self.while_leading(delete(only(&key))));
            let request = election::ResignRequest { leader: Some(self.own.clone()) };
            rpc!(self.session, ElectionClient::resign(request)).await?.header
        } else {
            self.space.allow(delete(only(&key)));
            rpc!(self.session, LockClient::unlock(UnlockRequest { key: key.clone() })).await?.header
        };
        self.space.claim_at(
            revision(header),
            Check::EtcdLock,
            format!("releasing {key:?}"),
            move |store| store.get(&key).is_none_or(|it| is_election && it.create_revision != rev),
        );
        if is_election && chance(3) {
            let result = self.proclaim().await;
            check(Check::EtcdLock, result.is_err(), || {
                format!("{:?} proclaims after resigning", self.own)
            });
        }
        Ok(())
    }
}
