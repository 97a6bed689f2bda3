//! Lets keys in one group use a lease that another group granted (`docs/design/services.md`).
//!
//! A group borrows a lease when one of its keys first uses it, and keeps it as long as the granting
//! group (the lender) has it. So grants and renewals wait only for the first routed group.

use super::{
    Etcd,
    asked::Asked,
    error::{self, Cause},
    routed::SHORT_WAIT,
    shared::Answered,
};
use futures_util::future::join_all;
use roadstead_base::{env::batch_size, tags::Tag};
use roadstead_kv::{HeldLease, KvError, LeaseRequest, NodeRequest, Request, RequestOp, TxnRequest};
use roadstead_shard::Trouble;
use roadstead_spec::GroupId;
use std::collections::BTreeSet;
use tonic::{Code, Status};

/// Leases that one query names.
const IDS_MAX: usize = 10_000;
/// Keys that one command deletes at most, if it ends more than one lease.
const KEYS_MAX: usize = 1_000;

impl Etcd {
    /// Replicates a request that may attach leases to keys.
    pub(super) async fn write_keys(
        &self,
        asked: &Asked,
        group: GroupId,
        request: &Request,
    ) -> Result<Answered, Status> {
        let mut ids = BTreeSet::new();
        match request {
            Request::Put(put) if put.lease != 0 => ids.extend([put.lease]),
            Request::Txn(txn) => leases_of(txn, &mut ids),
            _ => {}
        }
        if asked.asker.is_some() && !ids.is_empty() {
            Box::pin(self.may_attach(asked, group, &Vec::from_iter(ids.iter().copied()))).await?;
        }
        let answered = self.0.write(asked, group, request).await?;
        if answered.refusal() != Some(KvError::LeaseNotFound) || !self.0.is_other(group) {
            return Ok(answered);
        }
        // A request that is refused has changed nothing.
        let mut has_more = false;
        for id in ids {
            has_more |= Box::pin(self.borrow(asked, group, id)).await?;
        }
        if has_more { Box::pin(self.0.write(asked, group, request)).await } else { Ok(answered) }
    }

    /// Whether the user may write the keys that these leases have in other groups than this one.
    /// Their owner could not renew a lease any more that has another user's key. A group that does
    /// not answer stops no write.
    async fn may_attach(&self, asked: &Asked, group: GroupId, ids: &[i64]) -> Result<(), Status> {
        if !(self.0.keyspace.is_split() && self.0.keyspace.is_routed(group)) {
            return Ok(());
        }
        let first = self.0.first_group()?;
        let mut holders = self.holders(asked, first, ids, true).await;
        let own = &asked.own().within(SHORT_WAIT);
        if group != first {
            holders.extend(self.held(own, first, ids, true).await.map(|held| (first, held)));
        }
        let asked = &asked.within(SHORT_WAIT);
        for (holder, held) in holders.into_iter().filter(|(holder, _)| *holder != group) {
            for lease in held.iter().filter(|lease| lease.keys > 0) {
                let request = Request::Lease(LeaseRequest::MayRevoke { id: lease.id });
                match self.may(asked, holder, &request).await {
                    Err(status) if status.code() == Code::PermissionDenied => return Err(status),
                    _ => {}
                }
            }
        }
        Ok(())
    }

    /// Whether the first group has the lease; then this one has it now.
    async fn borrow(&self, asked: &Asked, group: GroupId, id: i64) -> Result<bool, Status> {
        let first = self.0.first_group()?;
        let ttl =
            self.read_leases(asked, first, LeaseRequest::Get { id, keys: false }).await?.1.ttl;
        if ttl == 0 {
            return Ok(false);
        }
        // The key would end with others that the user may not delete.
        self.may(asked, first, &Request::Lease(LeaseRequest::MayRevoke { id })).await?;
        let borrow = NodeRequest::BorrowLease { id, ttl, lender: first.get() };
        match self.0.node_write::<()>(asked, group, &borrow).await {
            // Another request was faster.
            Err(status) if Cause::of(&status) == Some(Cause::Service(KvError::LeaseExists)) => {
                Ok(true)
            }
            borrowed => borrowed.map(|()| true),
        }
    }

    /// The other routed groups that have some of these leases of `home`, and which. One that is
    /// absent or out of reach is left out: it ends what it has borrowed by itself.
    pub(super) async fn holders(
        &self,
        asked: &Asked,
        home: GroupId,
        ids: &[i64],
        serializable: bool,
    ) -> Vec<(GroupId, Vec<HeldLease>)> {
        if !self.0.keyspace.is_split() || self.0.first_group().ok() != Some(home) {
            return Vec::new();
        }
        let (is_named, asked) = (asked.group.is_some(), &asked.own().within(SHORT_WAIT));
        let tags = Vec::from_iter(ids.iter().copied().map(Tag::Lease));
        let mut others = self.0.groups_with(asked, &tags, serializable).await;
        others.retain(|group| *group != home);
        let held = async |group| {
            // The node's stale reads stay at its own replica, which refuses them during a copy.
            let trouble = self.0.handle.internal().condition(group).and_then(|it| it.trouble);
            let serializable = serializable && trouble != Some(Trouble::Recovering);
            // A replica that is cut off needs a moment to find a detour, and lacks the newest leases.
            let waits = !serializable
                && asked.left() >= SHORT_WAIT
                && self.0.handle.internal().is_cut_off(group);
            let timeout = if waits { SHORT_WAIT * 3 / 4 } else { asked.timeout };
            let first = &Asked { require_leader: !waits, timeout, ..asked.clone() };
            let held = match self.held(first, group, ids, serializable).await {
                Err(why) if !serializable && !error::is_absent(&why) => {
                    self.held(asked, group, ids, true).await
                }
                held => held,
            };
            // Who names groups may use one id for different leases.
            let mut held = held.ok()?;
            held.retain(|lease| !is_named || lease.lender.is_some());
            (!held.is_empty()).then_some((group, held))
        };
        join_all(others.into_iter().map(held)).await.into_iter().flatten().collect()
    }

    async fn held(
        &self,
        asked: &Asked,
        group: GroupId,
        ids: &[i64],
        serializable: bool,
    ) -> Result<Vec<HeldLease>, Status> {
        let mut held = Vec::new();
        for ids in ids.chunks(batch_size(1, IDS_MAX)) {
            let request = NodeRequest::Leases(ids.to_vec());
            held.extend(
                self.0.node_query::<Vec<HeldLease>>(asked, group, &request, serializable).await?,
            );
        }
        Ok(held)
    }

    /// Ends the borrowed leases of a group that their lender has no more; whether it had any.
    pub(super) async fn return_leases(
        &self,
        asked: &Asked,
        group: GroupId,
    ) -> Result<bool, Status> {
        let held: Vec<HeldLease> =
            self.0.node_query(asked, group, &NodeRequest::BorrowedLeases, true).await?;
        self.return_ended(asked, group, &held).await?;
        Ok(!held.is_empty())
    }

    /// The same for some leases. The lender is asked after `held` was read, and the command names
    /// what was read: a lease that is granted and borrowed anew meanwhile stays.
    pub(super) async fn return_ended(
        &self,
        asked: &Asked,
        group: GroupId,
        held: &[HeldLease],
    ) -> Result<(), Status> {
        let lenders = BTreeSet::from_iter(held.iter().filter_map(|lease| lease.lender));
        for lender in lenders.into_iter().filter_map(GroupId::new) {
            let mut ended =
                Vec::from_iter(held.iter().filter(|it| it.lender == Some(lender.get())));
            if self.0.is_here(lender).await && !self.0.handle.internal().is_cut_off(lender) {
                self.drop_alive(asked, lender, &mut ended, true).await?;
            }
            self.drop_alive(asked, lender, &mut ended, false).await?;
            for leases in batches(&ended) {
                self.0.node_write::<()>(asked, group, &NodeRequest::ReturnLeases(leases)).await?;
            }
        }
        Ok(())
    }

    /// Leaves the leases that the lender does not have.
    async fn drop_alive(
        &self,
        asked: &Asked,
        lender: GroupId,
        leases: &mut Vec<&HeldLease>,
        serializable: bool,
    ) -> Result<(), Status> {
        let ids = Vec::from_iter(leases.iter().map(|lease| lease.id));
        let alive = self.held(asked, lender, &ids, serializable).await?;
        let alive = BTreeSet::from_iter(alive.into_iter().map(|lease| lease.id));
        leases.retain(|lease| !alive.contains(&lease.id));
        Ok(())
    }
}

/// What each command names that ends these leases.
fn batches(ended: &[&HeldLease]) -> Vec<Vec<(i64, u64)>> {
    let (mut batches, mut keys) = (Vec::<Vec<_>>::new(), 0);
    for lease in ended {
        keys += lease.keys + 1;
        match batches.last_mut() {
            Some(batch) if keys <= batch_size(1, KEYS_MAX) => batch.push((lease.id, lease.renewed)),
            _ => {
                batches.push(vec![(lease.id, lease.renewed)]);
                keys = lease.keys + 1;
            }
        }
    }
    batches
}

fn leases_of(txn: &TxnRequest, ids: &mut BTreeSet<i64>) {
    for op in txn.success.iter().chain(&txn.failure) {
        match op {
            RequestOp::Put(put) if put.lease != 0 => ids.extend([put.lease]),
            RequestOp::Txn(txn) => leases_of(txn, ids),
            RequestOp::Put(_) | RequestOp::Range(_) | RequestOp::DeleteRange(_) => {}
        }
    }
}
