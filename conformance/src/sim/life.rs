//! A node from its start to the end of its process.

use super::{
    bug::Bug,
    cluster::Cluster,
    disk::{Disk, Loss},
    plan::{Micros, SECOND},
    probe::Observed,
    process::{self, Exit},
    world::{self, Pid, WorkerId},
};
use rand::RngExt;
use roadstead::node::Handle;
use roadstead_node::probe::{Inspector, View};
use roadstead_spec::{GroupId, NodeId};
use std::{collections::BTreeSet, time::Duration};

/// The longest time until a peer notices that a machine has lost its power.
const NOTICE_MAX: Micros = 3 * SECOND;

/// A running process.
pub(super) struct Life {
    pub(super) number: Pid,
    /// The worker of the program that embeds the node.
    main: WorkerId,
    /// Both are set once all groups are open.
    pub(super) handle: Option<Handle>,
    pub(super) inspector: Option<Inspector>,
    /// When its port opened.
    pub(super) listens_since: Option<Micros>,
    /// It is shutting down, and accepts no connections.
    pub(super) is_leaving: bool,
    pub(super) boot: u64,
    /// Groups that have stopped because their history is not the others'.
    pub(super) yielding: BTreeSet<GroupId>,
    pub(super) observed: Observed,
}

impl Cluster {
    /// The life of a node that is known to run.
    pub(super) fn running(&mut self, id: NodeId) -> &mut Life {
        self.node(id).life.as_mut().expect("the node is running")
    }

    /// Reads the state of a node that has started.
    pub(super) fn inspect<T>(
        &self,
        id: NodeId,
        read: impl FnOnce(View<'_>) -> Option<T>,
    ) -> Option<T> {
        self.peek(id).life.as_ref()?.inspector.as_ref()?.read(read)?
    }

    /// Whether `from` can send frames to `to`, which may be the same node.
    pub(super) fn is_connected(&self, from: NodeId, to: NodeId) -> bool {
        from == to
            || self.inspect(from, |it| Some(it.shard.reports().is_connected_to(to))) == Some(true)
    }

    /// Has a node's program call the library. False if the node has not started.
    pub(super) fn call_library<F: Future + 'static>(
        &self,
        id: NodeId,
        call: impl FnOnce(Handle) -> F,
    ) -> bool {
        let Some(Life { handle: Some(handle), main, .. }) = &self.peek(id).life else {
            return false;
        };
        let call = call(handle.clone());
        world::spawn_task(*main, async { drop(call.await) });
        true
    }

    /// Causes a turn.
    pub(super) fn wake(&self, id: NodeId) {
        self.call_library(id, async |node| node.internal().priorities().await);
    }

    /// Starts a node that is down, if nothing keeps it down.
    pub(super) fn start(&mut self, id: NodeId) {
        let node = self.node(id);
        if node.life.is_some() || node.kept_down > 0 || node.refused.is_some() {
            return;
        }
        self.lives += 1;
        let (number, plan) = (self.lives, &self.plan);
        // Twins start once, and alike: or the others would know one for a copy.
        let seed = if plan.is_twin(id) { 0 } else { self.rng.random() };
        let is_other = plan.bug == Some(Bug::OtherNodesId) && number > u64::from(plan.nodes);
        let name = if is_other { NodeId(id.0 % plan.nodes + 1) } else { plan.node_on(id) };
        let node = self.peek(id);
        let main = world::with(|it| it.start(number, id, node.disk.clone(), seed));
        world::spawn_task(main, process::main(plan, id, name, node.policy, &node.past.origin));
        self.node(id).life = Some(Life {
            number,
            main,
            handle: None,
            inspector: None,
            listens_since: None,
            is_leaving: false,
            boot: 0,
            yielding: BTreeSet::new(),
            observed: Observed::default(),
        });
    }

    /// Shuts a node down gracefully.
    pub(super) fn shut_down(&mut self, id: NodeId, deadline: Duration) {
        if self.call_library(id, async move |node| node.shutdown(deadline).await) {
            self.running(id).is_leaving = true;
        } else {
            self.crash(id, Loss::Process);
        }
    }

    pub(super) fn exited(&mut self, id: NodeId, exit: Exit) {
        match (exit, self.peek(id).damaged.clone()) {
            (Exit::Stopped, _) => self.start_soon(id),
            (Exit::Refused(why), Some(_)) => self.node(id).refused = Some(why),
            (Exit::Refused(why) | Exit::Failed(why), damage) => {
                let damage = damage.unwrap_or_default();
                self.violated(Some(id), format!("node {id} has failed: {why} {damage}"));
            }
        }
        self.crash(id, Loss::Process);
    }

    /// Ends a node's process.
    pub(super) fn crash(&mut self, id: NodeId, loss: Loss) {
        let disk = self.nodes[id.0 as usize - 1].disk.after(loss, &mut self.rng);
        self.node(id).disk = match self.plan.bug {
            Some(Bug::WipedDisk) => Disk::new(self.plan.bug),
            Some(Bug::OldBackup) => {
                let copy = disk.after(Loss::Process, &mut self.rng);
                self.node(id).backup.replace(copy).unwrap_or(disk)
            }
            _ => disk,
        };
        let Some(life) = self.node(id).life.take() else { return };
        if loss == Loss::Power {
            world::with(|it| it.close_sockets(life.number, NOTICE_MAX));
        }
        world::kill(life.number);
        self.evidence.end(id);
        self.owed.forget(id);
        for client in self.clients.forget(id) {
            self.client_goes_on(client);
        }
    }
}
