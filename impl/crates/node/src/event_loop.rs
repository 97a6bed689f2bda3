//! A node's event loop: gathers [inputs], runs one turn of the shard, and carries out the [outputs].

mod conditions;
mod control;
mod dumps;
mod handlers;
mod inputs;
mod outputs;
mod placement;
mod rpc;
mod tokens;

use crate::{
    Fatal,
    callers::Callers,
    calls::Calls,
    clean_stop::CleanStop,
    clock::{millis, wall_clock},
    command::Command,
    conditions::{NotApplying, Published},
    data_dir::DataDir,
    fence::{Told, census::Census},
    hooks::Hooks,
    nuraft_link::Link,
    options::{NodeOptions, StartError},
    peers::Peers,
    probe::{Inspector, Probe, View},
    readers::Readers,
    router::Server,
    status::Surveyed,
    waiting::Waiting,
    workers::{Notice, Workers},
};
use roadstead_applier::Job;
use roadstead_base::{flow::AtomicQuota, group_log};
use roadstead_cluster::catalog::LocalCatalog;
use roadstead_env::{
    batch_size,
    rt::time::{Instant, sleep_until, timeout_at},
};
use roadstead_net::port::{Port, PortEvent};
use roadstead_shard::{
    Input, Millis, Shard,
    trace::{Dumps, TraceFile},
};
use roadstead_spec::GroupId;
use roadstead_store::{Backlog, OpenedGroup, Reclaimer, Registry};
use std::{cell::RefCell, collections::BTreeMap, pin::pin, rc::Rc, sync::Arc, time::Duration};
use tokio::sync::{mpsc, oneshot, watch};

/// Inputs that one turn takes from one channel at most, so that no source starves the others.
const BATCH_MAX: usize = 256;
/// Bytes of bulk data that one turn takes at most, and one event more: heartbeats, votes and small
/// requests of the other groups wait for no longer than that.
const TURN_BULK_BYTES_MAX: usize = 1 << 20;

/// Where the loop gets its inputs, once it is started.
pub(crate) struct Inboxes {
    internal: mpsc::UnboundedReceiver<Notice>,
    port: PortInboxes,
    commands: mpsc::Receiver<Command>,
}

/// What the port says, see [`roadstead_net::port::Outlets`].
pub(crate) struct PortInboxes {
    pub(crate) control: mpsc::Receiver<PortEvent>,
    pub(crate) clients: mpsc::Receiver<PortEvent>,
    pub(crate) bulk: mpsc::Receiver<PortEvent>,
}

/// A node.
pub struct EventLoop {
    // Fields are dropped in this order: workers end before callers see that the node is gone.
    pub(super) started: Instant,
    pub(super) shard: Shard,
    pub(super) registry: Registry,
    pub(super) workers: Workers,
    pub(super) readers: Readers,
    pub(super) port: Port,
    pub(super) options: NodeOptions,
    pub(super) data_dir: DataDir,
    pub(super) conditions: Published,
    pub(super) catalog: Arc<LocalCatalog>,
    /// The generations of the groups that stay closed for a restore.
    pub(super) reserved: watch::Receiver<BTreeMap<GroupId, u64>>,
    pub(super) calls: Calls,
    pub(super) tokens: Arc<roadstead_kv::Tokens>,
    pub(super) router: Server,
    pub(super) surveyed: Surveyed,
    /// Where the run is recorded.
    pub(super) trace: Option<TraceFile>,
    /// Where the last records go when something is wrong; `None`: nowhere.
    pub(super) dumps: Option<Dumps>,
    pub(super) probe: Option<Arc<dyn Probe>>,
    pub(super) inboxes: Option<Inboxes>,
    pub(super) inbox: Vec<Input>,
    /// Jobs for the applier. What it has no room for stays, and goes before any other.
    pub(super) jobs: Vec<Job>,
    pub(super) waiting: Waiting,
    pub(super) peers: Peers,
    /// Groups of the data folder whose service this node does not know: `add_group` brings their
    /// state machine.
    pub(super) unclaimed: BTreeMap<GroupId, OpenedGroup>,
    pub(super) callers: Callers,
    /// Bytes of answers that native clients have not taken yet.
    pub(super) client_answers: AtomicQuota,
    pub(super) ending: Option<Ending>,
    pub(super) not_applying: NotApplying,
    /// What other nodes have said of this node's folder.
    pub(super) told: Told,
    pub(super) census: Census,
    pub(super) hooks: Box<dyn Hooks>,
    /// Of a node that follows a NuRaft cluster.
    pub(super) nuraft: Option<Link>,
}

/// The node ends.
pub(super) struct Ending {
    pub(super) deadline: Millis,
    pub(super) replies: Vec<oneshot::Sender<()>>,
}

impl EventLoop {
    pub(super) fn now(&self) -> Millis {
        millis(self.started)
    }

    /// Runs until every group is recorded, and is open or has failed. The port does not accept yet.
    pub(crate) async fn wait_until_open(
        &mut self,
        internal: &mut mpsc::UnboundedReceiver<Notice>,
    ) -> Result<(), StartError> {
        self.guarded(Self::turn);
        while !(self.waiting.changes.is_empty() && self.waiting.opening.is_empty())
            && self.workers.fatal.is_none()
        {
            let Some(message) = internal.recv().await else { break };
            self.guarded(|node| {
                node.take_notice(message);
                node.turn();
            });
        }
        match self.workers.fatal.take() {
            Some(reason) => Err(StartError::Stopped(reason)),
            None => Ok(()),
        }
    }

    /// The port accepts from now on.
    pub(crate) fn start(
        &mut self,
        internal: mpsc::UnboundedReceiver<Notice>,
        port: PortInboxes,
        commands: mpsc::Receiver<Command>,
    ) {
        self.inboxes = Some(Inboxes { internal, port, commands });
        self.port.start();
    }

    /// Where the port listens.
    pub fn local_addr(&self) -> std::net::SocketAddr {
        self.port.local_addr()
    }

    /// Runs until it is told to end, or must.
    ///
    /// # Errors
    /// When storage or state machines failed.
    pub async fn run(mut self) -> Result<(), Fatal> {
        let Some(mut inboxes) = self.inboxes.take() else { return Ok(()) };
        let (mut internal, mut port) =
            (Vec::with_capacity(BATCH_MAX), Vec::with_capacity(BATCH_MAX));
        let (probe, shared) = (self.probe.clone(), Rc::new(RefCell::new(self)));
        probe.inspect(|it| it.running(Inspector(Rc::downgrade(&shared))));
        // Most turns leave the deadline as it is, and then need not register a timer.
        let (mut timer, mut deadline) = (pin!(sleep_until(Instant::now())), None);
        while !shared.borrow().is_over() {
            let (wake, backlog) =
                (shared.borrow().next_wake(), shared.borrow().workers.durability.backlog());
            if deadline.replace(wake) != Some(wake) {
                timer.set(sleep_until(wake));
            }
            let mut command = None;
            tokio::select! {
                biased;
                _ = inboxes.internal.recv_many(&mut internal, BATCH_MAX) => {}
                _ = inboxes.port.control.recv_many(&mut port, BATCH_MAX) => {}
                Some(event) = inboxes.port.clients.recv(),
                    if backlog < Backlog::Full => port.push(event),
                Some(event) = inboxes.port.bulk.recv(),
                    if backlog == Backlog::Light => port.push(event),
                Some(asked) = inboxes.commands.recv() => command = Some(asked),
                () = &mut timer => deadline = None,
            }
            shared
                .borrow_mut()
                .guarded(|node| node.react(&mut inboxes, command, &mut internal, &mut port));
        }
        let mut node = Rc::into_inner(shared).expect("inspectors are weak").into_inner();
        if node.workers.fatal.is_some() && !node.workers.has_cause {
            node.hear_cause(&mut inboxes.internal).await;
        }
        node.end().await
    }

    /// The loop may find a thread gone before it has read why. The operator needs the why.
    async fn hear_cause(&mut self, internal: &mut mpsc::UnboundedReceiver<Notice>) {
        let deadline = Instant::now() + CAUSE_MAX;
        while let Ok(Some(message)) = timeout_at(deadline, internal.recv()).await {
            if matches!(message, Notice::Durable(Err(_)) | Notice::Fatal(_)) {
                return self.take_notice(message);
            }
        }
    }

    /// Takes what arrived, and whatever else is there into the same turn: one batch for the disk,
    /// one buffer per peer.
    fn react(
        &mut self,
        inboxes: &mut Inboxes,
        command: Option<Command>,
        internal: &mut Vec<Notice>,
        port: &mut Vec<PortEvent>,
    ) {
        gather(internal, || inboxes.internal.try_recv().ok());
        self.gather_port(&mut inboxes.port, port);
        command.into_iter().for_each(|command| self.command(command));
        while let Ok(command) = inboxes.commands.try_recv() {
            self.command(command);
        }
        internal.drain(..).for_each(|message| self.take_notice(message));
        port.drain(..).for_each(|event| self.take_port(event));
        if !self.waiting.set_aside.is_empty() {
            let now = self.now();
            self.set_aside_handler().start_due(now);
        }
        self.turn();
    }

    /// What keeps the cluster alive is taken always; the rest only while the disk keeps up. What is
    /// left makes TCP push back.
    fn gather_port(&self, inboxes: &mut PortInboxes, port: &mut Vec<PortEvent>) {
        let mut bulk: usize = port.iter().map(PortEvent::body_bytes).sum();
        gather(port, || inboxes.control.try_recv().ok());
        let backlog = self.workers.durability.backlog();
        if backlog < Backlog::Full {
            gather(port, || inboxes.clients.try_recv().ok());
        }
        while backlog == Backlog::Light
            && bulk < batch_size(1024, TURN_BULK_BYTES_MAX)
            && let Ok(event) = inboxes.bulk.try_recv()
        {
            bulk += event.body_bytes();
            port.push(event);
        }
    }

    fn next_wake(&self) -> Instant {
        let wake = self.started + Duration::from_millis(self.next_deadline().0.min(FAR_AHEAD_MS));
        self.workers.applying.due().map_or(wake, |due| due.min(wake))
    }

    fn next_deadline(&self) -> Millis {
        let ending = self.ending.as_ref().map_or(Millis::NEVER, |ending| ending.deadline);
        let deadline = self.shard.next_deadline().min(ending).min(self.workers.watermarks.due);
        self.waiting.set_aside.values().map(|it| it.due).fold(deadline, Millis::min)
    }

    fn is_over(&self) -> bool {
        let drained = || self.shard.has_ended();
        self.workers.fatal.is_some()
            || self.ending.as_ref().is_some_and(|ending| ending.deadline <= self.now() || drained())
    }

    pub(super) fn turn(&mut self) {
        loop {
            self.update_links();
            let (now, mut backlog) = (self.now(), self.workers.durability.backlog());
            let Self { port, shard, calls, registry, probe, .. } = self;
            if let Some(space) = &self.data_dir.space {
                shard.set_spare_space(space.disk().free.saturating_sub(space.reserve().bytes()));
            }
            if self.ending.is_some() {
                shard.set_has_calls(calls.are_under_way());
            }
            port.bulk_room(|peer, bytes| shard.set_bulk_room(peer, bytes));
            if port.is_uploading() {
                shard.note_upload(now);
            }
            shard.set_wall_clock(now, wall_clock());
            if let Some(probe) = probe {
                probe.before_turn(View { shard, registry }, &mut self.inbox, &mut backlog);
            }
            let mut outputs = shard.turn(now, backlog, &mut self.inbox);
            probe.iter().for_each(|it| it.after_turn(View { shard, registry }, &mut outputs));
            let resume = Duration::from_millis(shard.reports().large_writes_resume().0);
            port.pace_uploads(shard.reports().busy_groups(), self.started + resume);
            self.condition_handler().publish_conditions(now);
            outputs
                .applied
                .iter()
                .for_each(|(group, index)| self.callers.listeners.applied(*group, *index));
            self.carry_out(outputs);
            self.workers.save_watermarks_if_idle(now);
            let has_answered = self.serve_calls(now);
            if (self.workers.at_once.is_empty() && !has_answered) || self.workers.fatal.is_some() {
                return;
            }
            std::mem::take(&mut self.workers.at_once)
                .into_iter()
                .for_each(|message| self.take_notice(message));
        }
    }

    /// Stops the threads: storage finishes what it has, and the state database is synced so that
    /// the next start is short.
    async fn end(mut self) -> Result<(), Fatal> {
        if let Some(ending) = &self.ending {
            let left = Duration::from_millis(ending.deadline.since(self.now()));
            self.port.shutdown(left.max(MIN_CLOSING)).await;
        }
        if self.workers.fatal.is_none() {
            self.workers.save_watermarks();
            let last = self.shard.end_trace();
            self.write_trace(&last);
        }
        let ended = self.workers.fatal.take().map_or(Ok(()), |reason| Err(Fatal::new(reason)));
        let Workers { durability, applying, .. } = self.workers;
        let DataDir { store_id: store, boot, reclaimer, lock, .. } = self.data_dir;
        if ended.is_ok() {
            applying.stop();
            durability.stop();
            reclaimer.into_iter().for_each(Reclaimer::stop);
            let behind = self.shard.behind_their_clients().into_iter().collect();
            CleanStop { store, boot, behind }.write(&self.options.data, &*self.readers.state);
        }
        group_log::flush();
        for reply in self.ending.into_iter().flat_map(|ending| ending.replies) {
            let _ = reply.send(());
        }
        drop(lock);
        ended
    }

    /// Identifies the data directory.
    pub fn store_id(&self) -> u128 {
        self.data_dir.store_id
    }
}

/// The runtime's clock cannot be asked for moments that lie too far ahead.
const FAR_AHEAD_MS: u64 = 1 << 40;
/// How long a node that must end waits for a thread to say why.
const CAUSE_MAX: Duration = Duration::from_millis(500);
/// Queued answers get at least this long to leave.
const MIN_CLOSING: Duration = Duration::from_millis(100);

fn gather<T>(into: &mut Vec<T>, next: impl FnMut() -> Option<T>) {
    into.extend(std::iter::from_fn(next).take(BATCH_MAX));
}

#[cfg(test)]
mod tests;
