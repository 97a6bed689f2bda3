//! Fetches an export from a peer, one chunk at a time. The calls are [RPCs](crate::rpc).
//!
//! The chunks form a backup file, whose checksums reveal any that is lost or repeated.

use super::{Backups, Requester, Saving, stream::STALL_MAX};
use crate::{
    export::Position,
    local_node::LocalNode,
    rpc::{self, Method},
    survey::Surveys,
};
use bytes::{Buf, Bytes};
use futures_util::future::join_all;
use roadstead_backup::{
    Export, Fault,
    file::{Header, Provenance},
};
use roadstead_base::response::{Rejection, Response};
use roadstead_env::{
    channel, random,
    rt::{retry::Retry, time::Instant, worker::Executor},
};
use roadstead_kv::journal;
use roadstead_shard::ReplyTo;
use roadstead_spec::{GroupId, NodeId, wire::body::Consistency};
use serde::{Deserialize, Serialize, de::DeserializeOwned};
use std::{collections::BTreeMap, io, time::Duration};
use tokio::sync::mpsc;

/// Each response is a `Result` with an error message. Variants are only ever added at the end.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(super) enum Call {
    /// Only nodes of 0.4 ask this, about their own schedules. The response says that there is none.
    Duty,
    /// Returns [`Opened`]. For the archiver, the position in the group's journal follows.
    Open(GroupId, Consistency, Requester),
    /// Returns the next chunk of a transfer, or an empty one at its end.
    Read(u64),
    Close(u64),
    /// Returns an optional [`super::duty::Standing`].
    Standing,
    /// Returns the archive's status, if the node is on duty.
    Status(Option<GroupId>),
}

#[derive(Serialize, Deserialize)]
struct Opened {
    transfer: u64,
    header: Header,
    provenance: Option<Provenance>,
    position: Position,
    is_used: bool,
}

/// The exports that peers are reading, and when each was last read.
pub(super) type Transfers = BTreeMap<u64, (Instant, mpsc::Receiver<Bytes>)>;

/// Begins to serve a peer's call. False if it is malformed.
pub(crate) fn serve(backups: Backups, to: ReplyTo, call: &[u8]) -> bool {
    let Ok(call) = postcard::from_bytes(call) else { return false };
    roadstead_env::rt::spawn(async move {
        let response = match call {
            Call::Duty => encode(Ok(None::<()>)),
            Call::Standing => encode(Ok(backups.standing())),
            Call::Status(group) => encode(Ok(backups.own_archive(group).await)),
            Call::Open(group, consistency, by) => {
                encode(open(&backups, group, consistency, by).await)
            }
            Call::Read(transfer) => encode(read(&backups, transfer).await),
            Call::Close(transfer) => {
                backups.shared.transfers.lock().remove(&transfer);
                encode(Ok(()))
            }
        };
        backups.node().respond_to_call(to, response).await;
    });
    true
}

fn encode(response: Result<impl Serialize, String>) -> Bytes {
    postcard::to_allocvec(&response).unwrap_or_default().into()
}

async fn open(
    backups: &Backups,
    group: GroupId,
    consistency: Consistency,
    by: Requester,
) -> Result<(Opened, journal::Position), String> {
    let (saving, _) =
        backups.save_for(by, group, consistency).await.map_err(|error| error.to_string())?;
    let opened = Opened {
        transfer: random::seed(),
        header: saving.export.header.clone(),
        provenance: saving.export.provenance.clone(),
        position: saving.position,
        is_used: saving.is_used,
    };
    let journal = saving.journal;
    let chunks = saving.stream().map_err(|error| error.to_string())?;
    let mut transfers = backups.shared.transfers.lock();
    transfers.retain(|_, (read, _)| read.elapsed() < STALL_MAX);
    transfers.insert(opened.transfer, (Instant::now(), chunks));
    Ok((opened, journal))
}

async fn read(backups: &Backups, transfer: u64) -> Result<Bytes, String> {
    let taken = backups.shared.transfers.lock().remove(&transfer);
    let (_, mut chunks) = taken.ok_or("the backup transfer has expired; retry the backup")?;
    let Some(chunk) = chunks.recv().await else { return Ok(Bytes::new()) };
    backups.shared.transfers.lock().insert(transfer, (Instant::now(), chunks));
    Ok(chunk)
}

impl Call {
    pub(super) async fn send<T: DeserializeOwned>(
        self,
        node: &LocalNode,
        peer: NodeId,
    ) -> Result<T, String> {
        let seconds = match self {
            Self::Open(..) | Self::Read(_) => 20,
            Self::Status(Some(_)) => 5,
            _ => 2,
        };
        let bytes = rpc::encode(&(Method::Backup, self)).unwrap_or_default();
        let mut retry = Retry::within(Duration::from_secs(seconds));
        let error = loop {
            match node.call_peer(peer, bytes.clone(), retry.left()).await {
                Response::Answered { answer, .. } => match postcard::from_bytes(&answer) {
                    Ok(response) => return response,
                    Err(_) => break "the node sent a malformed response",
                },
                Response::Rejected(Rejection::Busy(_)) if retry.pause().await => {}
                _ => break "the node does not respond",
            }
        };
        Err(error.to_owned())
    }
}

impl Backups {
    pub(super) async fn save_from(
        &self,
        peer: NodeId,
        group: GroupId,
        consistency: Consistency,
        by: Requester,
    ) -> Result<Saving, String> {
        let call = Call::Open(group, consistency, by);
        let (Opened { transfer, header, provenance, position, is_used }, journal) = match by {
            Requester::Archiver(_) => call.send(self.node(), peer).await?,
            _ => (call.send(self.node(), peer).await?, journal::Position::default()),
        };
        if header.group != group.get() {
            return Err("the node sent a backup of the wrong group".to_owned());
        }
        // Scanning blocks the caller's thread, so the calls need another one.
        let (node, (sender, chunks)) = (self.node().clone(), channel::bounded(2));
        let fetch = async move || {
            while let Ok(chunk) = Call::Read(transfer).send::<Bytes>(&node, peer).await
                && !chunk.is_empty()
                && sender.send(chunk).is_ok()
            {}
            drop(sender);
            let _ = Call::Close(transfer).send::<()>(&node, peer).await;
        };
        Executor::new("backup").spawn(fetch).map(drop).map_err(|error| error.to_string())?;
        let export = Export::new(header, |visit| {
            let received = Export::receive(Incoming { chunks, left: Bytes::new() });
            received.map_or_else(|error| Ok(Err(error)), |it| it.scan(visit))
        });
        Ok(Saving { export: export.with_provenance(provenance), is_used, position, journal })
    }

    /// Like [`Self::save`], but for a client. It fetches a group without a local replica from a peer.
    pub async fn save_anywhere(
        &self,
        group: GroupId,
        consistency: Consistency,
    ) -> Result<Saving, Fault> {
        if self.node().group(group).await.is_some() {
            return Ok(self.save_twice(group, consistency).await?.0);
        }
        let peers = self.node().connected_peers().await;
        let reports =
            join_all(peers.iter().map(|it| Surveys(self.node()).member_report(Some(*it), group)))
                .await;
        let hosts = peers.into_iter().zip(reports).filter_map(|(peer, report)| {
            let summary = report.ok()??.summary;
            Some((summary.generation, summary.applied, peer))
        });
        let mut hosts = Vec::from_iter(hosts);
        hosts.sort_unstable_by(|a, b| b.cmp(a));
        let mut error = format!("group {group}: no connected node hosts it");
        for &(.., peer) in hosts.iter().filter(|it| it.0 == hosts[0].0) {
            match self.save_from(peer, group, consistency, Requester::Client).await {
                Ok(saving) => return Ok(saving),
                Err(why) => error = format!("node {peer}: {why}"),
            }
        }
        Err(Fault::Transient(error))
    }
}

struct Incoming {
    chunks: channel::Receiver<Bytes>,
    left: Bytes,
}

impl io::Read for Incoming {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        if self.left.is_empty() {
            self.left = self.chunks.recv().unwrap_or_default();
        }
        (&mut self.left).reader().read(buffer)
    }
}
