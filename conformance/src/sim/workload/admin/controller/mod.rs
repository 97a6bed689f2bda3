//! An operator of a cluster with a catalog. It only states intents, also while the faults last, and
//! the controller must do the rest. What it did is judged from the replicas themselves.

mod drills;
mod layout;

use super::{Admin, NAME, ensure, handle, within};
use crate::sim::{
    liveness::Ending,
    plan::{Micros, Plan, SECOND},
    tally::Check,
    workload::{any_node, awaits, draw, expect, group_id, retry, think, with_cluster},
};
use futures_util::future::{join, join_all};
use roadstead::NodeOptions;
use roadstead_env::rt::time::timeout;
use roadstead_spec::{
    GroupId, NodeId,
    cluster::{FIRST_TENANT_GROUP, NewGroups, Request},
};
use std::{cell::RefCell, collections::BTreeMap, ops::Range, time::Duration};

const IDS: Range<i32> = 60..66;
/// Time to give up on a target, choose another, and balance.
const CONVERGENCE: Micros = 45 * SECOND;

/// What the operator knows about a group that it has asked for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Fate {
    MaybeAdded,
    Added,
    MaybeRemoved,
    Removed,
}

struct Operator {
    admin: Admin,
    fates: RefCell<BTreeMap<GroupId, Fate>>,
    /// The replica counts that it has asked for once the faults were over.
    replicas: RefCell<BTreeMap<GroupId, usize>>,
}

impl Plan {
    pub(in crate::sim) fn add_controller(&mut self) {
        self.keep_all_nodes();
        self.groups.truncate(1);
        (self.has_controller, self.nodes, self.clients) = (true, 5, 1);
    }

    /// Short enough for the usual faults to cause repairs.
    fn replace_after(&self) -> Duration {
        Duration::from_millis(500 << (self.seed % 3))
    }

    fn zone(&self, node: NodeId) -> Option<u32> {
        self.seed.is_multiple_of(2).then_some(node.0 % 3)
    }

    /// Whether the catalog is added to the running cluster, which needs all nodes. That pins the
    /// existing groups, as the clients that know their members require.
    fn adopts(&self) -> bool {
        self.has_etcd_clients
            || (self.ending == Ending::Heals && self.seed.is_multiple_of(5) && !self.has_tenants)
    }

    /// Whether only the controller creates the group and changes its members.
    pub(in crate::sim) fn is_placed_by_controller(&self, group: GroupId) -> bool {
        // The ids of catalogs count down from the highest one.
        let tenants = FIRST_TENANT_GROUP.get()..FIRST_TENANT_GROUP.get() + 1_000;
        self.has_controller && (if self.has_tenants { tenants } else { IDS }).contains(&group.get())
    }
}

/// Creates the catalog, unless the nodes are configured with one.
pub(in crate::sim) async fn adopt(plan: &Plan) {
    if plan.adopts() {
        retry(async || handle(any_node())?.adopt_cluster(NAME, false).await.ok()).await;
    }
}

pub(in crate::sim) fn configure(plan: &Plan, options: &mut NodeOptions) {
    options.timers.removed_keep = Duration::from_millis(300);
    options.zone = plan.zone(options.node).map(|it| it.to_string());
    options.catalog.replace_after = plan.replace_after();
    options.catalog.founders.extend((1..=3).map(NodeId).filter(|_| !plan.adopts()));
}

pub(in crate::sim) async fn run(plan: Plan) {
    expect(&[Check::Converged, Check::Still, Check::Service]);
    let admin = Admin { plan, keys: RefCell::default() };
    let operator = Operator { admin, fates: RefCell::default(), replicas: RefCell::default() };
    let Operator { admin, .. } = &operator;
    awaits(NAME, "a catalog");
    adopt(&admin.plan).await;
    awaits(NAME, "its clients");
    let write = async {
        while think(100).await {
            // A paused process never responds.
            let _ =
                timeout(Duration::from_secs(3), admin.put(any_node(), group_id(draw(IDS)))).await;
        }
    };
    let ask = async {
        operator.add(IDS.start..IDS.start + 3).await;
        while think(1_200).await {
            operator.ask_at_random().await;
        }
    };
    join(write, ask).await;
    operator.restate().await;
    if admin.plan.ending == Ending::Heals {
        operator.converge(&[]).await;
        operator.drill().await;
    }
    operator.converge(&[]).await;
    operator.stay_still().await;
    operator.verify().await;
}

fn pause(is_paused: bool) -> Request {
    Request::Set { is_paused: Some(is_paused), replace_after_ms: None, moves: None }
}

fn set_replicas(id: GroupId, count: usize) -> Request {
    Request::SetGroups {
        first: id,
        last: id,
        replicas: Some(count),
        is_pinned: None,
        is_public: None,
    }
}

fn add(ids: Range<i32>) -> Request {
    let mut new = NewGroups::default();
    (new.first, new.last) = (group_id(ids.start), group_id(ids.end - 1));
    (new.generation, new.service, new.replicas) = (1, "kv".to_owned(), 3);
    Request::AddGroups(new)
}

fn is_faulty(node: NodeId) -> bool {
    with_cluster(|it| it.is_faulty(node))
}

/// Gives up early, so that many outcomes are unknown.
async fn ask(request: Request) -> Result<(), String> {
    ask_within(2 * SECOND, request).await
}

/// One attempt through a node that is not faulty for good.
async fn ask_within(time: Micros, request: Request) -> Result<(), String> {
    let node = retry(async || handle(Some(any_node()).filter(|it| !is_faulty(*it))?)).await;
    tracing::warn!("the operator asks for {request:?}");
    let answer = timeout(Duration::from_micros(time), node.change_cluster(NAME, request)).await;
    ensure(matches!(answer, Ok(Ok(_))), answer)
}

async fn insist(request: Request) {
    let what = format!("the catalog to accept {request:?}");
    // A request takes three round trips, which a slow link can stretch to seconds.
    let attempt = async || ask_within(5 * SECOND, request.clone()).await;
    within(Check::Service, 20 * SECOND, &what, attempt).await;
}

impl Operator {
    async fn add(&self, ids: Range<i32>) {
        let fate = if ask(add(ids.clone())).await.is_ok() { Fate::Added } else { Fate::MaybeAdded };
        self.fates.borrow_mut().extend(ids.map(|it| (group_id(it), fate)));
    }

    async fn ask_at_random(&self) {
        let id = group_id(draw(IDS));
        let fate = self.fates.borrow().get(&id).copied();
        let request = match (fate, draw(0..10)) {
            (None | Some(Fate::MaybeAdded), _) => return self.add(id.get()..id.get() + 1).await,
            (Some(Fate::Added), 0) => {
                let is_done = ask(Request::RemoveGroups { first: id, last: id }).await.is_ok();
                self.fates
                    .borrow_mut()
                    .insert(id, if is_done { Fate::Removed } else { Fate::MaybeRemoved });
                return;
            }
            (_, 1) => Request::Balance { leaders_only: false },
            (_, 2) => Request::DrainLeaders { node: any_node() },
            (_, 3) => pause(draw(0..2) == 0),
            // A smaller group would not survive a permanent fault, or a lost disk.
            _ if self.admin.plan.ending != Ending::Heals || self.admin.plan.has_losses() => {
                set_replicas(id, draw(3..=4))
            }
            _ => set_replicas(id, draw(1..=5)),
        };
        let _ = ask(request).await;
    }

    /// Repeats the requests whose outcome is unknown. Those that succeeded must not need that.
    async fn restate(&self) {
        insist(pause(false)).await;
        for (id, fate) in self.fates.take() {
            match fate {
                Fate::MaybeAdded => insist(add(id.get()..id.get() + 1)).await,
                Fate::MaybeRemoved => insist(Request::RemoveGroups { first: id, last: id }).await,
                Fate::Added | Fate::Removed => {}
            }
            if matches!(fate, Fate::MaybeAdded | Fate::Added) {
                let count = if draw(0..5) == 0 { 4 } else { 3 };
                insist(set_replicas(id, count)).await;
                self.replicas.borrow_mut().insert(id, count);
            }
        }
    }

    /// Every member must serve all that was acknowledged.
    async fn verify(&self) {
        join_all(self.layout().into_iter().map(async |(id, group)| {
            let members = group.members.into_iter().map(NodeId).filter(|it| !is_faulty(*it));
            // A controller that a slow disk has held up looks idle, and its successor still balances.
            let has_left = |node: NodeId| {
                self.layout().get(&id).is_some_and(|it| !it.members.contains(&node.0))
            };
            self.admin.verify_unless(id, &Vec::from_iter(members), has_left).await;
        }))
        .await;
    }
}
