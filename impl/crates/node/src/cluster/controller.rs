//! Runs the controller on the catalog's leader, in a thread of its own.

use super::{
    adopt, lock,
    message::{self, Call, Inventory, Message, Reply, failure, send, unavailable},
    poller, store,
};
use crate::Handle;
use futures_util::future::join_all;
use roadstead_base::{
    api_types::{ErrorBody, ErrorCode},
    catalog::{Applied, Head, Progress},
    env::clock::unix_time,
};
use roadstead_rt::{
    task::AbortHandle,
    time::{Instant, sleep, timeout},
};
use roadstead_spec::{
    GroupId, NodeId,
    cluster::{
        Action, CATALOG, Controller, Group, GroupState, Intent, NodeState, Record, Refusal,
        Replica, Request, decide,
    },
};
use std::{
    collections::{BTreeMap, BTreeSet},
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
const FORGET_INTERVAL_MS: u64 = 1_000;

#[derive(Debug)]
pub(super) enum Event {
    Polled(NodeId, Option<Box<Inventory>>),
    Failed(Vec<(Action, String)>),
    Call(Call, oneshot::Sender<Reply>),
}

pub(super) async fn run(handle: Handle, group: GroupId, stop: oneshot::Receiver<()>) {
    let restarts = async {
        let (mut pause, mut reported) = (RESTART_MIN, None);
        loop {
            let Err(why) = Driver::run(&handle, group).await;
            if pause == RESTART_MAX && reported.as_ref() != Some(&why) {
                tracing::warn!(%group, "the controller is not running: {}", why.error);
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

/// Reads the catalog, and gives it a lineage if it is new, restored or recovered.
async fn load(handle: &Handle, group: GroupId) -> Result<(Head, Intent), ErrorBody> {
    let (shared, known) = (&handle.cluster, handle.cluster.copy.head());
    let status = handle.group(group).await.ok_or_else(|| unavailable("the catalog has moved"))?;
    let mut lineage = adopt::next_lineage(known, group, Replica::from(&status).incarnation);
    let (head, records) = store::read(handle, group, Head::default()).await?;
    let mut intent = Intent::from_iter(records);
    let records = if head.lineage == Head::default().lineage {
        let founded = shared.founded_group().map(|it| it.incarnation(shared.cluster));
        if founded != Some(lineage.incarnation) || known != Head::default() {
            return Err(unavailable("the catalog is empty; run `roadstead cluster adopt`"));
        }
        // An empty catalog must never replace another.
        lineage.epoch = 1;
        vec![Record::Settings(intent.settings().clone())]
    } else if (head.lineage.group, head.lineage.incarnation) != (group, lineage.incarnation) {
        tracing::warn!(
            "the catalog was restored, so moves are paused; check `roadstead status`, and run \
             `roadstead cluster resume`"
        );
        lineage.epoch = lineage.epoch.max(head.lineage.epoch + 1);
        [intent.restored(), deletions(handle, &intent)].concat()
    } else {
        return check_current(head, known).map(|()| (head, intent));
    };
    let head = store::write(handle, head, lineage, &records).await?;
    intent.extend(records);
    Ok((head, intent))
}

/// What was deleted after the backup stays deleted, as far as this node's copy knows of it.
fn deletions(handle: &Handle, restored: &Intent) -> Vec<Record> {
    let is_later = |(id, it): &(&GroupId, &Group)| {
        it.state == GroupState::Deleted
            && restored.groups().get(id).is_none_or(|old| old.generation <= it.generation)
    };
    let records = handle.with_catalog(|copy| {
        let deleted = copy.intent.groups().iter().filter(is_later);
        deleted.map(|(id, it)| Record::Group(*id, it.clone())).collect()
    });
    records.unwrap_or_default()
}

fn check_current(own: Head, copy: Head) -> Result<(), ErrorBody> {
    if copy.lineage > own.lineage {
        let group = own.lineage.group;
        Err(unavailable(format!(
            "a newer catalog has replaced this one; `roadstead group remove {group} --yes` deletes it"
        )))
    } else if copy > own {
        Err(unavailable(
            "a node's copy is ahead of the catalog; if that lasts, run `roadstead cluster adopt \
             --rebuild`",
        ))
    } else {
        Ok(())
    }
}

struct Driver<'a> {
    handle: &'a Handle,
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
}

impl<'a> Driver<'a> {
    /// After a failed write the catalog's content is unknown, so any error starts all over.
    async fn run(handle: &'a Handle, group: GroupId) -> Result<Infallible, ErrorBody> {
        let ((head, intent), shared) = (load(handle, group).await?, &handle.cluster);
        let (events, mut inbox) = mpsc::channel(EVENTS_MAX);
        let mut driver = Self {
            handle,
            started: Instant::now(),
            intent,
            controller: Controller::of_catalog(shared.options.replace_after.as_millis() as u64),
            own: watch::Sender::new(message::Controller { node: shared.node, head }),
            events: events.clone(),
            pollers: BTreeMap::new(),
            awaited: BTreeSet::new(),
            forget_ms: 0,
        };
        driver.update_pollers();
        while !driver.awaited.is_empty()
            && let Some(event) = inbox.recv().await
        {
            driver.take(event).await?;
            driver.update_pollers();
        }
        tracing::info!("this node runs the controller");
        *lock(&shared.controller) = Some(events);
        let mut batch = Vec::new();
        loop {
            driver.step().await?;
            let tick = if driver.controller.has_queued_moves() { TICK_WHILE_MOVING } else { TICK };
            let _ = timeout(tick, inbox.recv_many(&mut batch, EVENTS_MAX)).await;
            for event in batch.drain(..) {
                driver.take(event).await?;
            }
        }
    }

    fn now(&self) -> u64 {
        self.started.elapsed().as_millis() as u64
    }

    fn head(&self) -> Head {
        self.own.borrow().head
    }

    fn update_pollers(&mut self) {
        let mut nodes = self.controller.observed().known_nodes();
        nodes.extend(self.intent.nodes().keys().chain([&self.handle.cluster.node]));
        for node in nodes {
            if self.intent.nodes().get(&node).is_some_and(|it| it.state == NodeState::Removed) {
                self.pollers.remove(&node).inspect(|it| it.abort());
                self.controller.set_node(node, None);
                continue;
            }
            self.pollers.entry(node).or_insert_with(|| {
                self.awaited.insert(node);
                let (handle, own) = (self.handle.clone(), self.own.subscribe());
                roadstead_rt::spawn(poller::run(handle, node, own, self.events.clone()))
                    .abort_handle()
            });
        }
    }

    async fn take(&mut self, event: Event) -> Result<(), ErrorBody> {
        match event {
            Event::Polled(node, inventory) => {
                self.awaited.remove(&node);
                self.controller.set_node(node, inventory.as_ref().map(|it| it.node.clone()));
                let Some(inventory) = inventory else { return Ok(()) };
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
            Event::Call(Call::Progress { first, last }, reply) => {
                self.step().await?;
                let mut progress = Progress::of(&self.controller, self.now(), first..=last);
                (progress.controller, progress.head) = (self.handle.cluster.node, self.head());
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
            new.salt = roadstead_store::salt(self.handle.cluster.cluster, &new.genesis);
        }
        decide(&self.intent, self.controller.observed(), &request).map_err(|refusal| {
            let code = match refusal {
                Refusal::Exists { .. } | Refusal::NodeExists(..) => ErrorCode::AlreadyRegistered,
                Refusal::Deleted { .. } => ErrorCode::Removed,
                Refusal::NoSuchGroup => ErrorCode::NoSuchGroup,
                Refusal::NoSuchNode(_) => ErrorCode::NotFound,
                _ if refusal.is_about_availability() => ErrorCode::Unavailable,
                _ => ErrorCode::BadRequest,
            };
            failure(code, refusal, None)
        })
    }

    async fn change(
        &mut self,
        mut records: Vec<Record>,
        (caller, change): (String, String),
        reply: oneshot::Sender<Reply>,
    ) -> Result<(), ErrorBody> {
        // First, since a large request takes several entries, and may be cut short.
        records.insert(0, self.intent.next_audit(unix_time().as_secs(), caller, change));
        let mut applied = Applied::of(&records);
        self.commit(records).await?;
        applied.head = self.head();
        let nodes = self.controller.observed().nodes().keys();
        let spread = join_all(nodes.map(|node| self.act(*node, Vec::new(), Vec::new())));
        roadstead_rt::spawn(async move {
            let _ = timeout(SPREAD_TIMEOUT, spread).await;
            let _ = reply.send(Reply::Applied(applied));
        });
        Ok(())
    }

    async fn commit(&mut self, records: Vec<Record>) -> Result<(), ErrorBody> {
        let head = store::write(self.handle, self.head(), self.head().lineage, &records).await?;
        for record in &records {
            if let Record::Node(node, now) = record
                && let Some(before) = self.intent.nodes().get(node)
                && (before.state, before.is_dead) != (now.state, now.is_dead)
            {
                tracing::info!(%node, state = ?now.state, dead = now.is_dead, "a node's state changed");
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
            let plan = self.controller.step(self.now(), &self.intent);
            let mut work = BTreeMap::<NodeId, (Vec<Action>, Vec<NodeId>)>::new();
            plan.actions.into_iter().for_each(|it| work.entry(it.node).or_default().0.push(it));
            if !plan.forget.is_empty() && self.now() >= self.forget_ms {
                self.forget_ms = self.now() + FORGET_INTERVAL_MS;
                plan.forget.iter().for_each(|it| work.entry(it.0).or_default().1.push(it.1));
            }
            work.into_iter().for_each(|(node, it)| drop(self.act(node, it.0, it.1)));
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
    ) -> roadstead_rt::task::JoinHandle<()> {
        let (handle, events, from) = (self.handle.clone(), self.events.clone(), *self.own.borrow());
        roadstead_rt::spawn(async move {
            let message = Message::Act { from, actions, forget };
            if let Reply::Acted(failures) = send(&handle, node, message, ACT_TIMEOUT).await
                && !failures.is_empty()
            {
                let _ = events.send(Event::Failed(failures)).await;
            }
        })
    }
}
