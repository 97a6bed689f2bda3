//! Connects the port with the learner's thread. NuRaft's servers are peers of the port alone: the
//! shard never hears of them, so no group can vote for one.

use super::{
    NuRaft, NuRaftError, NuRaftStatus,
    copy::Copier,
    learner::{Job, Learner, Report},
};
use crate::{Handle, NodeOptions, StartError};
use bytes::Bytes;
use roadstead_base::{close::CloseReason, flow::AtomicQuota, frame::ConnId};
use roadstead_config::HeaderPolicy;
use roadstead_net::{
    port::{PeerOptions, Port, PortEvent, PortStatus, Via},
    tls::Protection,
};
use roadstead_rt::worker::Executor;
use roadstead_spec::{Index, NodeId, wire::ENTRY_BYTES_MAX};
use std::collections::BTreeSet;
use tokio::sync::{mpsc, oneshot, watch};

/// Requests that wait for the learner, and their bytes. Beyond either their connection is closed.
const JOBS_MAX: usize = 4096;
const JOBS_BYTES_MAX: usize = 2 * ENTRY_BYTES_MAX as usize;

pub(crate) enum LinkCommand {
    /// `None` closes the connection.
    Answer(NodeId, ConnId, Option<Bytes>),
    Status(oneshot::Sender<NuRaftStatus>),
    TakeOver(Index, oneshot::Sender<Result<(), NuRaftError>>),
}

pub(crate) struct Link {
    servers: BTreeSet<NodeId>,
    /// Those that are open, whoever has dialled.
    connections: BTreeSet<(NodeId, ConnId)>,
    jobs: mpsc::Sender<Job>,
    quota: AtomicQuota,
    report: watch::Receiver<Report>,
}

impl Link {
    /// Starts the learner's thread, which ends when this is dropped.
    pub(crate) fn start(
        NuRaft { group, servers, adapter }: NuRaft,
        options: &NodeOptions,
        port: &Port,
        handle: &Handle,
    ) -> Result<Self, StartError> {
        let is_ours = |id: &&NodeId| **id == options.node || options.peers.contains_key(id);
        if let Some(id) = servers.keys().find(is_ours) {
            return Err(StartError::Stopped(format!(
                "id {id} is used by both a NuRaft server and a Roadstead node; give the node a \
                 different id, and list NuRaft servers only in `NuRaft::new`"
            )));
        } else if options.tls.as_ref().is_some_and(|it| it.demands.peers > Protection::Plain) {
            let why = "this node requires TLS from peers, which rejects NuRaft servers; set \
                 `demands.peers` to `Plain` to replicate from them";
            return Err(StartError::Stopped(why.to_owned()));
        } else if options.header == HeaderPolicy::Extended {
            let why = "`header = \"extended\"` rejects NuRaft servers; use \"auto\" to replicate from \
                 them";
            return Err(StartError::Stopped(why.to_owned()));
        }
        let (jobs, inbox) = mpsc::channel(JOBS_MAX);
        let copier = Copier::new(handle, group, options.limits.max_entry_bytes, adapter);
        let (learner, report) = Learner::new(options.node, handle.clone(), copier);
        let system =
            |source| StartError::System { what: "start the NuRaft replication thread", source };
        Executor::new("nuraft").spawn(move || learner.run(inbox)).map_err(system)?;
        for (&node, address) in &servers {
            let address = address.to_string();
            port.add_peer(PeerOptions { node, address, store: None, start: None });
        }
        let (servers, quota) = (servers.into_keys().collect(), AtomicQuota::new(JOBS_BYTES_MAX));
        Ok(Self { servers, connections: BTreeSet::new(), jobs, quota, report })
    }

    /// Returns the event unless it is of a NuRaft server.
    pub(crate) fn take(&mut self, port: &Port, event: PortEvent) -> Option<PortEvent> {
        match event {
            PortEvent::PeerUp { peer, conn, .. } if self.servers.contains(&peer) => {
                self.connections.insert((peer, conn));
            }
            PortEvent::PeerDown { peer, conn, .. } if self.servers.contains(&peer) => {
                self.connections.remove(&(peer, conn));
            }
            PortEvent::PeerFrames { peer, via, conn, frames, .. }
                if self.servers.contains(&peer) =>
            {
                for frame in frames.into_iter().filter(|_| via != Via::Dialled) {
                    let permit = self.quota.account().acquire(frame.body.len());
                    let job = permit.map(|permit| Job::Request { peer, conn, frame, permit });
                    if !job.is_ok_and(|job| self.jobs.try_send(job).is_ok()) {
                        port.close(conn, CloseReason::LegacyDropped);
                        break;
                    }
                }
            }
            other => return Some(other),
        }
        None
    }

    pub(crate) fn command(&self, port: &Port, command: LinkCommand) {
        match command {
            LinkCommand::Answer(peer, conn, Some(frame)) => {
                let _ = port.answer_legacy(peer, conn, frame); // NuRaft asks again
            }
            LinkCommand::Answer(_, conn, None) => port.close(conn, CloseReason::NuRaft),
            LinkCommand::Status(reply) => drop(reply.send(self.report.borrow().status())),
            LinkCommand::TakeOver(last, reply) => {
                let running = self.connections.first().map(|(server, _)| *server);
                let _ = self.jobs.try_send(Job::TakeOver { last, running, reply });
            }
        }
    }
}

/// The port without NuRaft's servers, which are no nodes of this cluster.
pub(crate) fn port_status(port: &Port, link: Option<&Link>) -> PortStatus {
    let mut status = port.status();
    if let Some(link) = link {
        status.peers.retain(|peer| !link.servers.contains(&peer.node));
    }
    status
}
