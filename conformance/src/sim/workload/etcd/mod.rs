//! Clients of etcd's gRPC API, with a default group and a routed one. Some nodes lack a replica, and
//! forward. In half of the runs, authentication is enabled while the clients are at work.

mod connection;
mod history;
mod keys;
mod leases;
mod model;
mod users;
mod watches;

use super::{awaits, draw, expect, group_id, retry};
use crate::sim::{
    plan::{FaultKind, MILLI, Micros, Plan},
    tally::Check,
};
use connection::Session;
use futures_util::future::{join_all, join4};
use history::History;
use model::Reply;
use roadstead::{NodeOptions, config::Route};
use std::{
    cell::{Cell, RefCell},
    collections::BTreeMap,
    rc::Rc,
};

pub(super) const NAME: &str = "the etcd workload";
const ROOT: &str = "root";
const CLIENTS: usize = 4;

/// Until when each lease is certain to live.
type Leases = BTreeMap<i64, Micros>;

/// The keys of one group.
struct Space {
    group: i32,
    prefix: &'static str,
    history: RefCell<History>,
}

const GROUPS: [(i32, &str); 2] = [(10, "/a/"), (11, "/b/")];

struct Etcd {
    spaces: [Space; 2],
    leases: RefCell<Leases>,
    /// How far monotonic clocks jump in this run. Leases assume that they do not.
    jumps: Micros,
    counter: Cell<i64>,
}

impl Etcd {
    fn any_space(&self) -> &Space {
        &self.spaces[draw(0..GROUPS.len())]
    }

    fn unique(&self) -> i64 {
        self.counter.replace(self.counter.get() + 1)
    }
}

pub(in crate::sim) fn configure(plan: &Plan, options: &mut NodeOptions) {
    let [(default, _), (routed, prefix)] = GROUPS;
    let first = if plan.seed.is_multiple_of(3) { 2 } else { 1 };
    options.groups.push(plan.workload_group(default, "kv", first..=plan.nodes));
    options.groups.push(plan.workload_group(routed, "kv", 1..=plan.nodes - 1));
    options.etcd.default_group = Some(group_id(default));
    options.etcd.routes.push(Route { prefix: prefix.to_owned(), group: group_id(routed) });
    options.etcd.progress = Some(watches::PROGRESS);
}

pub(super) async fn run(plan: Plan) {
    expect(&[Check::EtcdWrite, Check::EtcdRead, Check::EtcdWatch, Check::EtcdLease]);
    expect(&[Check::EtcdCompaction, Check::EtcdPermission]);
    let jumps = plan.faults.iter().map(|fault| match fault.kind {
        FaultKind::ClockJump { by_ms } => by_ms * MILLI,
        _ => 0,
    });
    let etcd = Rc::new(Etcd {
        spaces: GROUPS.map(|(group, prefix)| Space { group, prefix, history: RefCell::default() }),
        leases: RefCell::default(),
        jumps: jumps.sum(),
        counter: Cell::new(1),
    });
    let shared = Rc::clone(&etcd);
    let recording = roadstead_rt::spawn_local(async move {
        join_all(shared.spaces.iter().map(Space::record)).await
    });
    let clients = join_all((0..CLIENTS).map(|_| etcd.use_keys()));
    let watchers = join_all(etcd.spaces.iter().map(Space::watch_at_random));
    join4(clients, watchers, etcd.hold_leases(), etcd.administer()).await;
    for space in &etcd.spaces {
        for node in plan.members() {
            awaits(NAME, format!("node {node} to serve {}, without expired keys", space.prefix));
            let mut session = Session::new(ROOT, Some(node));
            retry(async || etcd.send(&mut session, space, etcd.put(space.key(0), 0)).await.ok())
                .await;
            let is_clean = |it: &Reply| matches!(it, Reply::Keys(all, _) if all.iter().all(|it| it.lease == 0));
            retry(async || {
                etcd.send(&mut session, space, space.read_all()).await.ok().filter(is_clean)
            })
            .await;
        }
        awaits(NAME, format!("a watch to deliver all of {}", space.prefix));
        retry(async || {
            Some(space.history.borrow()).filter(|it| it.recorded() >= it.highest).map(drop)
        })
        .await;
        space.history.borrow_mut().judge(&etcd.leases.borrow());
    }
    recording.abort_handle().abort();
}
