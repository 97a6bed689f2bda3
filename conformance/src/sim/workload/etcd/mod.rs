//! Clients of etcd's API, which use the default group. Some nodes lack a replica, and forward. Each
//! seed draws [which activities run](swarm).

mod alarms;
mod compaction;
mod conditions;
mod connection;
mod error;
mod guests;
mod history;
mod keys;
mod leases;
mod lifetimes;
mod locks;
mod maintenance;
mod members;
mod model;
mod requests;
pub(in crate::sim) mod restore;
mod swarm;
pub(in crate::sim) mod tenants;
mod transport;
mod users;
mod watch_stream;
mod watches;

pub(in crate::sim) use swarm::{configure, configure_flags};

use super::{awaits, draw, expect, now, retry};
use crate::sim::{plan::Plan, tally::Check};
use futures_util::{
    FutureExt, StreamExt,
    future::{LocalBoxFuture, join, select},
    stream::FuturesUnordered,
};
use history::History;
use hyper::header::HeaderValue;
use lifetimes::Lifetimes;
use requests::{below, read};
use roadstead_spec::NodeId;
use std::{
    cell::{Cell, RefCell},
    ops::RangeInclusive,
    time::Duration,
};
use swarm::Swarm;

pub(super) const NAME: &str = "the etcd workload";

/// The default group and the second one of the [restore] workload, with the prefixes of their keys.
const GROUPS: [(i32, &str); 2] = [(10, "/a/"), (11, "/b/")];

/// The keys of the default group.
struct Space {
    group: i32,
    prefix: &'static str,
    hosts: RangeInclusive<u32>,
    history: RefCell<History>,
}

struct Etcd {
    swarm: Swarm,
    space: Space,
    leases: Lifetimes,
    /// The lease that random puts use.
    shared_lease: Cell<i64>,
    /// Whether authentication is known to be enabled.
    is_protected: Cell<bool>,
    /// The token of `root`.
    token: RefCell<Option<HeaderValue>>,
    had_alarm: Cell<bool>,
    counter: Cell<i64>,
}

/// True once in so many times.
fn chance(times: u32) -> bool {
    draw(0..times) == 0
}

fn pick<T: Clone>(choices: &[T]) -> T {
    choices[draw(0..choices.len())].clone()
}

async fn pause(ms: u64) {
    roadstead_env::rt::time::sleep(Duration::from_millis(ms)).await;
}

pub(super) async fn run(plan: Plan) {
    expect(&[Check::EtcdWrite, Check::EtcdRead, Check::EtcdWatch, Check::EtcdLease]);
    expect(&[Check::EtcdCompaction, Check::EtcdPermission, Check::EtcdError]);
    let etcd = Etcd::new(Swarm::of(&plan));
    tracing::info!("{:?}", etcd.swarm);
    let recording = join(etcd.record(&etcd.space), etcd.follow_outages());
    let clients = async {
        etcd.act(&plan).await;
        etcd.finish(&plan).await;
    };
    select(clients.boxed_local(), recording.boxed_local()).await;
    if etcd.swarm.quota {
        awaits(NAME, "the quota's alarm to come and go");
        etcd.exceed_quota().await;
    }
}

impl Etcd {
    fn new(swarm: Swarm) -> Self {
        let ((group, prefix), hosts) = (GROUPS[0], swarm.hosts[0].clone());
        Self {
            space: Space { group, prefix, hosts, history: RefCell::default() },
            swarm,
            leases: Lifetimes::default(),
            shared_lease: Cell::new(0),
            is_protected: Cell::new(false),
            token: RefCell::default(),
            had_alarm: Cell::new(false),
            counter: Cell::new(1),
        }
    }

    fn unique(&self) -> i64 {
        self.counter.replace(self.counter.get() + 1)
    }

    /// Waits until the cluster has started, and has authentication if it is to.
    async fn await_start(&self) {
        while now() < conditions::STARTED || self.swarm.authentication != self.is_protected.get() {
            pause(100).await;
        }
    }

    /// Runs the seed's activities until the faults are over.
    async fn act<'a>(&'a self, plan: &Plan) {
        let (swarm, queue) = (&self.swarm, &self.space);
        let (mut names, mut running) = (Vec::new(), FuturesUnordered::new());
        let mut start = |is_on: bool, check: Check, activity: LocalBoxFuture<'a, ()>| {
            if is_on {
                expect(&[check]);
                names.push(check);
                running.push(activity.map(move |()| check));
            }
        };
        for _ in 0..3 {
            start(true, Check::EtcdWrite, Box::pin(self.use_keys()));
            start(swarm.locks, Check::EtcdLock, Box::pin(self.contend(queue)));
        }
        // The first and the last node may lack a replica.
        for node in [1, plan.nodes].map(NodeId) {
            let idle = self.watch_idle_keys(self.session_at(node));
            start(swarm.calm && swarm.compaction, Check::EtcdWatch, Box::pin(idle));
            start(swarm.watches, Check::EtcdWatch, Box::pin(self.watch_at_random()));
            start(swarm.leases, Check::EtcdLease, Box::pin(self.share_leases()));
        }
        start(swarm.locks, Check::EtcdLock, Box::pin(self.observe(queue)));
        start(swarm.compaction, Check::EtcdCompaction, Box::pin(self.compact()));
        start(swarm.leases, Check::EtcdLease, Box::pin(self.hold_leases()));
        start(swarm.leases, Check::EtcdLease, Box::pin(self.list_leases()));
        start(swarm.leases && swarm.calm, Check::EtcdLease, Box::pin(self.reuse_lease_id()));
        start(swarm.authentication, Check::EtcdPermission, Box::pin(self.enable_authentication()));
        start(swarm.guests, Check::EtcdPermission, Box::pin(self.host_guests()));
        start(swarm.alarms, Check::EtcdAlarm, Box::pin(self.raise_alarms()));
        start(swarm.maintenance, Check::EtcdStatus, Box::pin(self.maintain()));
        start(swarm.members, Check::EtcdStatus, Box::pin(self.change_members()));
        while let Some(ended) = running.next().await {
            names.remove(names.iter().position(|it| *it == ended).expect("it was started"));
            awaits(NAME, format!("the clients of {names:?}"));
        }
    }

    /// Everything must work again. Then the histories are judged.
    async fn finish(&self, plan: &Plan) {
        if self.swarm.authentication {
            awaits(NAME, "authentication to be disabled");
            self.disable_authentication().await;
        }
        let space = &self.space;
        for node in plan.members() {
            awaits(NAME, format!("node {node} to serve {}, without expired keys", space.prefix));
            let mut session = self.session_at(node);
            retry(async || {
                session.disarm().await?;
                session.put(space, &space.key(0), 0).await.ok()
            })
            .await;
            retry(async || {
                let (_, all) = session.send(space, read(below(space.prefix))).await.ok()?;
                all.kvs().iter().all(|it| it.lease == 0).then_some(())
            })
            .await;
        }
        if self.swarm.auto_compaction {
            awaits(NAME, format!("the auto-compaction of {}", space.prefix));
            self.await_auto_compaction(space).await;
        }
        awaits(NAME, format!("a watch to deliver all of {}", space.prefix));
        let is_complete = |it: &History| it.is_truncated || it.recorded() >= it.highest;
        retry(async || is_complete(&space.history.borrow()).then_some(())).await;
        space.history.borrow_mut().judge(&self.leases);
    }
}
