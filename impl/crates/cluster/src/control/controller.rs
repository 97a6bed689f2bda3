//! Runs the controller on the catalog's leader, in a thread of its own.

mod tenants;

use super::{
    ClusterHandle,
    load::{check_current, load},
    message::{self, Call, Message, Reply, refused, send},
    policies::{Confirmation, Policies},
    poller, store,
};
use crate::catalog::Inventory;
use futures_util::future::join_all;
use roadstead_api::{catalog::Head, types::ErrorBody};
use roadstead_env::{
    clock::unix_time,
    rt::{
        task::AbortHandle,
        time::{Instant, sleep, timeout},
        worker::Executor,
    },
};
use roadstead_spec::{
    GroupId, NodeId,
    cluster::{
        Action, CATALOG, Controller, Group, Intent, NodeState, Record, Request, decide,
        expire_tenants, raise_version, seed_settings,
    },
};
use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    convert::Infallible,
    time::Duration,
};
use tokio::sync::{mpsc, oneshot, watch};

const EVENTS_MAX: usize = 256;
const TICK: Duration = Duration::from_millis(250);
const TICK_WHILE_MOVING: Duration = Duration::from_millis(40);
const RESTART_MIN: Duration = Duration::from_millis(50);
const RESTART_MAX: Duration = Duration::from_secs(3);
const ACT_TIMEOUT: Duration = Duration::from_secs(10);
/// How long a reply waits for the nodes' copies, so that the change is in effect on all of them.
const SPREAD_TIMEOUT: Duration = Duration::from_secs(1);
/// How long a call waits for the report of a node that has just connected.
const REPORT_TIMEOUT_MS: u64 = 750;
const FORGET_INTERVAL_MS: u64 = 1_000;

#[derive(Debug)]
pub(super) enum Event {
    Polled(NodeId, Option<Box<Inventory>>),
    Failed(Vec<(Action, String)>),
    Confirmed(Box<Confirmation>),
    Call(Call, oneshot::Sender<Reply>),
}

/// A controller for each catalog that this node leads. It ends when its sender is dropped.
#[derive(Debug, Default)]
pub struct Controllers(BTreeMap<GroupId, oneshot::Sender<()>>);

impl Controllers {
    /// Starts or stops the controller of a catalog.
    pub fn set(&mut self, handle: &ClusterHandle, group: GroupId, leads: bool) {
        if !leads {
            self.0.remove(&group);
        } else if !self.0.contains_key(&group) {
            let (handle, (running, stop)) = (handle.clone(), oneshot::channel());
            match Executor::new("controller").spawn(move || run(handle, group, stop)) {
                Ok(_) => self.0.extend([(group, running)]),
                Err(error) => {
                    tracing::error!(%error, "failed to start the cluster controller's thread")
                }
            }
        }
    }
}

async fn run(handle: ClusterHandle, group: GroupId, stop: oneshot::Receiver<()>) {
    let restarts = async {
        let (mut pause, mut reported) = (RESTART_MIN, None);
        loop {
            let Err(why) = Driver::run(&handle, group).await;
            if pause == RESTART_MAX && reported.as_ref() != Some(&why) {
                tracing::warn!(%group, "the cluster controller is not running: {}", why.error);
                reported = Some(why);
            }
            sleep(pause).await;
            pause = RESTART_MAX.min(2 * pause);
        }
    };
    tokio::select! {
        biased;
        _ = stop => {}
        () = restarts => {}
    }
}

struct Driver<'a> {
    handle: &'a ClusterHandle,
    started: Instant,
    intent: Intent,
    controller: Controller,
    /// This node, and the head that `intent` is at.
    own: watch::Sender<message::Controller>,
    events: mpsc::Sender<Event>,
    pollers: BTreeMap<NodeId, AbortHandle>,
    /// Nodes whose first poll has not ended. Until it has, they would look like nodes that are down.
    awaited: BTreeSet<NodeId>,
    forget_ms: u64,
    policies: Policies,
    clocks: tenants::Clocks,
}

impl<'a> Driver<'a> {
    /// After a failed write the catalog's content is unknown, so any error starts all over.
    async fn run(handle: &'a ClusterHandle, group: GroupId) -> Result<Infallible, ErrorBody> {
        let ((head, intent), catalog) = (load(handle, group).await?, handle.catalog());
        let (events, mut inbox) = mpsc::channel(EVENTS_MAX);
        let mut driver = Self {
            handle,
            started: Instant::now(),
            intent,
            controller: Controller::of_catalog(catalog.options.replace_after.as_millis() as u64),
            own: watch::Sender::new(message::Controller { node: catalog.node, head }),
            events: events.clone(),
            pollers: BTreeMap::new(),
            awaited: BTreeSet::new(),
            forget_ms: 0,
            policies: Policies::default(),
            clocks: tenants::Clocks::default(),
        };
        driver.update_pollers();
        while !driver.awaited.is_empty()
            && let Some(event) = inbox.recv().await
        {
            driver.take(event).await?;
            driver.update_pollers();
        }
        tracing::info!(
            "this node runs the controller, which places and repairs the cluster's replicas"
        );
        *handle.shared.controller.lock() = Some(events);
        let (mut batch, mut calls) = (Vec::new(), VecDeque::new());
        loop {
            driver.step().await?;
            let tick = if driver.controller.has_queued_moves() { TICK_WHILE_MOVING } else { TICK };
            let _ = timeout(tick, inbox.recv_many(&mut batch, EVENTS_MAX)).await;
            for event in batch.drain(..) {
                match event {
                    Event::Call(..) => calls.push_back((driver.now() + REPORT_TIMEOUT_MS, event)),
                    _ => driver.take(event).await?,
                }
            }
            // The caller may have just started a node, and a decision would take that one for down.
            while let Some((due, _)) = calls.front()
                && (!driver.expects_report() || *due <= driver.now() || calls.len() > EVENTS_MAX)
                && let Some((_, call)) = calls.pop_front()
            {
                driver.take(call).await?;
            }
        }
    }

    /// Whether a node is connected that its poller has not heard from yet.
    fn expects_report(&self) -> bool {
        let reports = self.controller.observed().nodes();
        let mut silent = self.pollers.keys().filter(|it| !reports.contains_key(it));
        silent.any(|it| self.handle.node.is_connected_to(*it))
    }

    fn now(&self) -> u64 {
        self.started.elapsed().as_millis() as u64
    }

    fn head(&self) -> Head {
        self.own.borrow().head
    }

    fn update_pollers(&mut self) {
        let mut nodes = self.controller.observed().known_nodes();
        nodes.extend(self.intent.nodes().keys().chain([&self.handle.catalog().node]));
        for node in nodes {
            if self.intent.nodes().get(&node).is_some_and(|it| it.state == NodeState::Removed) {
                self.pollers.remove(&node).inspect(|it| it.abort());
                self.controller.set_node(node, None);
                self.clocks.set(node, None);
                continue;
            }
            self.pollers.entry(node).or_insert_with(|| {
                self.awaited.insert(node);
                let (handle, own) = (self.handle.clone(), self.own.subscribe());
                roadstead_env::rt::spawn(poller::run(handle, node, own, self.events.clone()))
                    .abort_handle()
            });
        }
    }

    async fn take(&mut self, event: Event) -> Result<(), ErrorBody> {
        match event {
            Event::Polled(node, inventory) => {
                self.awaited.remove(&node);
                let Some(mut inventory) = inventory else {
                    self.controller.set_node(node, None);
                    self.clocks.set(node, None);
                    return Ok(());
                };
                inventory.node.has_replaced_catalog = inventory.head != Head::default()
                    && inventory.head.lineage != self.head().lineage;
                self.controller.set_node(node, Some(inventory.node));
                self.clocks.set(node, Some(inventory.time));
                check_current(self.head(), inventory.head)?;
                for (group, replica) in inventory.replicas {
                    let is_own = group == self.head().lineage.group;
                    let replica = replica.filter(|it| is_own || it.service != CATALOG);
                    self.controller.set_replica(group, node, replica);
                }
            }
            Event::Failed(all) => {
                all.into_iter().for_each(|it| self.controller.failed(&it.0, it.1))
            }
            Event::Confirmed(confirmation) => self.confirm(*confirmation).await?,
            Event::Call(Call::Tenant(call), reply) => {
                self.step().await?;
                self.change_tenant(*call, reply).await?;
            }
            Event::Call(Call::Progress { first, last }, reply) => {
                self.step().await?;
                let mut progress =
                    roadstead_api::catalog::progress(&self.controller, self.now(), first..=last);
                (progress.controller, progress.head) = (self.handle.catalog().node, self.head());
                let _ = reply.send(Reply::Progress(progress));
            }
            Event::Call(Call::Change { caller, change, request }, reply) => {
                self.step().await?;
                match request.map_or(Ok(Vec::new()), |it| self.decide(it)) {
                    Ok(records) => self.change(records, (caller, change), reply).await?,
                    Err(refusal) => _ = reply.send(Reply::Failed(refusal)),
                }
            }
        }
        Ok(())
    }

    fn decide(&self, mut request: Request) -> Result<Vec<Record>, ErrorBody> {
        if let Request::AddGroups(new) = &mut request {
            new.salt = roadstead_base::genesis::salt(self.handle.catalog().cluster, &new.genesis);
        }
        let records = decide(&self.intent, self.controller.observed(), &request)
            .map_err(|it| refused(&it))?;
        records.iter().try_for_each(|it| self.check_size(it)).map(|()| records)
    }

    async fn change(
        &mut self,
        mut records: Vec<Record>,
        (caller, change): (String, String),
        reply: oneshot::Sender<Reply>,
    ) -> Result<(), ErrorBody> {
        // First, since a large request takes several entries, and may be cut short.
        records.insert(0, self.intent.next_audit(unix_time().as_secs(), caller, change));
        let mut applied = roadstead_api::catalog::applied(&records);
        self.commit(records).await?;
        applied.head = self.head();
        self.spread(vec![(reply, Reply::Applied(applied))]);
        Ok(())
    }

    /// Sends replies once the nodes have the current catalog.
    fn spread(&self, replies: Vec<(oneshot::Sender<Reply>, Reply)>) {
        if replies.is_empty() {
            return;
        }
        let nodes = self.controller.observed().nodes().keys();
        let spread = join_all(nodes.map(|node| self.act(*node, Vec::new(), Vec::new())));
        roadstead_env::rt::spawn(async move {
            let _ = timeout(SPREAD_TIMEOUT, spread).await;
            for (to, reply) in replies {
                let _ = to.send(reply);
            }
        });
    }

    async fn commit(&mut self, records: Vec<Record>) -> Result<(), ErrorBody> {
        let head = store::write(self.handle, self.head(), self.head().lineage, &records).await?;
        for record in &records {
            if let Record::Settings(settings) = record
                && let Some(version) = settings.version.filter(|it| *it > self.intent.version())
            {
                tracing::info!(%version, "all nodes allow a higher cluster version, so it has risen");
            }
            if let Record::Node(node, now) = record
                && let Some(before) = self.intent.nodes().get(node)
                && (before.state, before.is_dead) != (now.state, now.is_dead)
            {
                tracing::info!(%node, state = ?now.state, dead = now.is_dead, "a node's state changed");
            }
            if let Record::Group(group, now) = record
                && let Some(tenant) = now.tenant.as_ref().filter(|_| !now.is_listed())
                && self.intent.groups().get(group).is_some_and(Group::is_listed)
            {
                tracing::info!(%group, tenant = %tenant.policy.name, "purging a deleted tenant");
            }
        }
        self.controller.recording(&self.intent, &records);
        self.intent.extend(records);
        self.own.send_modify(|it| it.head = head);
        Ok(())
    }

    /// Goes on until nothing is left to record.
    async fn step(&mut self) -> Result<(), ErrorBody> {
        loop {
            self.update_pollers();
            let replies = self.policies.take_replies(&self.intent, self.now());
            self.spread(replies);
            let mut plan = self.controller.step(self.now(), &self.intent);
            let mut work = BTreeMap::<NodeId, (Vec<Action>, Vec<NodeId>)>::new();
            plan.actions.into_iter().for_each(|it| work.entry(it.node).or_default().0.push(it));
            if !plan.forget.is_empty() && self.now() >= self.forget_ms {
                self.forget_ms = self.now() + FORGET_INTERVAL_MS;
                plan.forget.iter().for_each(|it| work.entry(it.0).or_default().1.push(it.1));
            }
            work.into_iter().for_each(|(node, it)| drop(self.act(node, it.0, it.1)));
            let observed = self.controller.observed();
            self.policies.send(self.handle, (&self.intent, observed), self.now(), &self.events);
            if plan.records.is_empty() {
                plan.records = expire_tenants(&self.intent, observed, self.clocks.earliest());
                plan.records.extend(raise_version(&self.intent, observed));
            }
            if plan.records.is_empty()
                && !self.intent.settings().is_closed
                && let Some(operators) = self.handle.catalog().options.operators.clone()
            {
                // It is refused until the cluster version has risen.
                plan.records = self.decide(Request::Close { operators }).unwrap_or_default();
            }
            if plan.records.is_empty() {
                plan.records.extend(seed_settings(&self.intent, observed));
            }
            if plan.records.is_empty() {
                return Ok(());
            }
            self.commit(plan.records).await?;
        }
    }

    fn act(
        &self,
        node: NodeId,
        actions: Vec<Action>,
        forget: Vec<NodeId>,
    ) -> roadstead_env::rt::task::JoinHandle<()> {
        let (handle, events, from) = (self.handle.clone(), self.events.clone(), *self.own.borrow());
        roadstead_env::rt::spawn(async move {
            let message = Message::Act { from, actions, forget };
            if let Reply::Acted(failures) = send(&handle, node, message, ACT_TIMEOUT).await
                && !failures.is_empty()
            {
                let _ = events.send(Event::Failed(failures)).await;
            }
        })
    }
}

#[cfg(test)]
mod tests;
