//! Connects the port with the learner's thread. NuRaft's servers are peers of the port alone: the
//! shard never hears of them, so no group can vote for one.

use bytes::Bytes;
use roadstead_api::types::NuRaftStatus;
use roadstead_base::{
    close::CloseReason,
    flow::{AtomicQuota, Permit},
    frame::{ConnId, Frame},
    nuraft::Following,
    settings::HostPort,
};
use roadstead_env::rt::time::Instant;
use roadstead_net::port::{PeerOptions, Port, PortEvent, PortStatus, Via};
use roadstead_spec::{Index, NodeId, wire::ENTRY_BYTES_MAX};
use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};
use tokio::sync::{mpsc, oneshot, watch};

/// Requests that wait for the learner, and their bytes. Beyond either their connection is closed.
pub(crate) const JOBS_MAX: usize = 4096;
const JOBS_BYTES_MAX: usize = 2 * ENTRY_BYTES_MAX as usize;
/// Many of NuRaft's elections.
pub(crate) const SILENCE: Duration = Duration::from_secs(10);
pub(crate) const SILENT: &str = "no contact with a NuRaft leader; unless the NuRaft cluster was stopped, the group may be \
     missing entries: check the network and the node's log";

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
    /// The learner's thread ends when this is dropped.
    pub(crate) fn new(
        servers: BTreeMap<NodeId, HostPort>,
        port: &Port,
        jobs: mpsc::Sender<Job>,
        report: watch::Receiver<Report>,
    ) -> Self {
        for (&node, address) in &servers {
            let address = address.to_string();
            port.add_peer(PeerOptions { node, address, store: None, start: None });
        }
        let (servers, quota) = (servers.into_keys().collect(), AtomicQuota::new(JOBS_BYTES_MAX));
        Self { servers, connections: BTreeSet::new(), jobs, quota, report }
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

pub(crate) enum Job {
    Request {
        peer: NodeId,
        conn: ConnId,
        frame: Frame,
        permit: Permit,
    },
    TakeOver {
        last: Index,
        running: Option<NodeId>,
        reply: oneshot::Sender<Result<(), NuRaftError>>,
    },
}

/// What the status is made of.
#[derive(Default)]
pub(crate) struct Report {
    pub(crate) group: i32,
    pub(crate) following: Following,
    pub(crate) commit: Index,
    pub(crate) leader: Option<(NodeId, Instant)>,
    pub(crate) problem: Option<String>,
}

impl Report {
    pub(crate) fn status(&self) -> NuRaftStatus {
        let (mut status, position) = (NuRaftStatus::default(), self.following.position);
        status.group = self.group;
        status.joined = position.joined_at.is_some();
        status.receives_snapshot = position.needs_snapshot;
        status.taken_over = self.following.has_taken_over;
        status.applied = position.applied.index.0;
        status.commit = self.commit.0.max(status.applied);
        status.leader = self.leader.map(|(server, _)| server.0);
        status.heard_seconds_ago = self.leader.map(|(_, at)| at.elapsed().as_secs_f64());
        let is_silent = self.leader.is_none_or(|(_, at)| at.elapsed() > SILENCE);
        let silence = (is_silent && status.joined && !status.taken_over).then(|| SILENT.to_owned());
        status.problem = self.problem.clone().or(silence);
        status
    }
}

/// The error returned when reading the [`NuRaftStatus`] or taking over from NuRaft fails.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum NuRaftError {
    /// The node was started without a [`NuRaft`](crate::nuraft::NuRaft) configuration.
    #[error(
        "this node is not replicating from a NuRaft cluster; use the node that was added to \
         NuRaft with `add_srv`"
    )]
    NotFollowing,
    /// The takeover was rejected because writes could be lost. Nothing has changed.
    #[error("{0}")]
    Refused(String),
    /// The group did not respond. Retry the call.
    #[error("{0}")]
    Unavailable(String),
}
