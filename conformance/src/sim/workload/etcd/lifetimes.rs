//! How long each lease must live, and when it must be gone.

use super::{Etcd, Space, conditions::jumps, pause};
use crate::sim::{
    plan::{MILLI, Micros, SECOND},
    tally::Check,
    workload::{check, group_id, now, with_cluster},
    world::machine,
};
use roadstead_spec::NodeId;
use std::{cell::RefCell, collections::BTreeMap};

/// A pause of two election timeouts is certainly an outage.
const OUTAGE: Micros = 600 * MILLI;

#[derive(Clone, Copy, Debug)]
pub(super) struct Lifetime {
    pub(super) ttl: i64,
    pub(super) granted: Micros,
    /// When its last renewal was sent.
    pub(super) renewing: Micros,
    /// It cannot expire earlier.
    until: Micros,
    /// When its revocation was first requested, and when it was first reported missing.
    revoking: Micros,
    gone: Micros,
}

impl Lifetime {
    fn restart(&mut self, from: Micros) {
        let end = from + self.ttl as Micros * SECOND;
        self.until = self.until.max(end.saturating_sub(jumps(from.min(now())..=end)));
    }
}

/// The leases whose grant was acknowledged. Others may end at any time.
#[derive(Default)]
pub(super) struct Lifetimes(RefCell<BTreeMap<i64, Lifetime>>);

impl Lifetimes {
    pub(super) fn all(&self) -> BTreeMap<i64, Lifetime> {
        self.0.borrow().clone()
    }

    pub(super) fn get(&self, id: i64) -> Option<Lifetime> {
        self.0.borrow().get(&id).copied()
    }

    fn change(&self, id: i64, change: impl FnOnce(&mut Lifetime)) {
        self.0.borrow_mut().entry(id).and_modify(change);
    }

    pub(super) fn granted(&self, id: i64, ttl: i64, begun: Micros) {
        let (granted, never) = (now(), Micros::MAX);
        let lifetime =
            Lifetime { ttl, granted, renewing: granted, until: 0, revoking: never, gone: never };
        self.0.borrow_mut().entry(id).or_insert(lifetime).restart(begun);
    }

    pub(super) fn renewing(&self, id: i64) {
        self.change(id, |it| it.renewing = now());
    }

    pub(super) fn renewed(&self, id: i64, begun: Micros) {
        self.change(id, |it| it.restart(begun));
    }

    pub(super) fn revoking(&self, id: i64) {
        self.change(id, |it| it.revoking = now().min(it.revoking));
    }

    /// Keys without a lease have the id 0.
    pub(super) fn must_live(&self, id: i64, at: Micros) -> bool {
        id == 0 || self.get(id).is_some_and(|it| at < it.until.min(it.revoking))
    }

    /// The group lacks the lease.
    pub(super) fn check_ended(&self, id: i64) {
        check(Check::EtcdLease, !self.must_live(id, now()), || {
            format!("lease {id} is gone too early: {:?}", self.get(id))
        });
    }

    /// A linearizable call has found the lease with this TTL, or not at all if that is 0.
    pub(super) fn observe(&self, id: i64, ttl: i64, begun: Micros) {
        if ttl == 0 {
            self.check_ended(id);
            self.change(id, |it| it.gone = now().min(it.gone));
        } else if let Some(lease) = self.get(id) {
            check(Check::EtcdLease, ttl == lease.ttl && begun < lease.gone, || {
                format!("lease {id} is found with a TTL of {ttl}: {lease:?}")
            });
        }
    }

    /// All leases that certainly exist get their full TTL again.
    fn extend(&self, from: Micros) {
        self.0
            .borrow_mut()
            .values_mut()
            .filter(|it| now() < it.until)
            .for_each(|it| it.restart(from));
    }
}

impl Etcd {
    /// Adds the grace periods that are due after a leader change, or a pause of all members.
    pub(super) async fn follow_outages(&self) {
        let Space { group, hosts, .. } = &self.space;
        let last = hosts.end() + u32::from(self.swarm.members);
        let (group, hosts) = (group_id(*group), (*hosts.start()..=last).map(NodeId));
        let mut newest = 0;
        loop {
            let before = now();
            pause(100).await;
            let resumes = hosts.clone().map(|node| machine(node, |it| it.paused_until)).min();
            if let Some(resumes) = resumes.filter(|it| *it >= now() + OUTAGE) {
                self.leases.extend(resumes);
            }
            for node in hosts.clone() {
                if let Some(status) = with_cluster(|it| it.status(node, group))
                    && status.consensus_protocol == "raft"
                    && status.leader == Some(node.0)
                    && status.epoch > newest
                {
                    newest = status.epoch;
                    self.leases.extend(before);
                }
            }
        }
    }
}
