//! Measures what only the metrics with etcd's names need: gRPC calls, round trips to peers, and the
//! size of the data folder.

use futures_util::future::join_all;
use parking_lot::{Mutex, MutexGuard};
use roadstead_env::rt::time::Instant;
use roadstead_node::{Handle, NoReport};
use roadstead_spec::NodeId;
use roadstead_store::stats::Histogram;
use std::{
    collections::BTreeMap,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering::Relaxed},
    },
    time::Duration,
};
use tokio::sync::Semaphore;

/// How long a scrape waits for its probes. A later result counts for the next scrape.
const PROBE_WAIT: Duration = Duration::from_millis(30);

/// gRPC's status codes by their numbers, as Go writes them.
pub(super) const CODES: [&str; 17] = [
    "OK",
    "Canceled",
    "Unknown",
    "InvalidArgument",
    "DeadlineExceeded",
    "NotFound",
    "AlreadyExists",
    "PermissionDenied",
    "ResourceExhausted",
    "FailedPrecondition",
    "Aborted",
    "OutOfRange",
    "Unimplemented",
    "Internal",
    "Unavailable",
    "DataLoss",
    "Unauthenticated",
];

/// Counts what the series with etcd's names report.
#[derive(Debug)]
pub struct EtcdMeter {
    /// Of the server and of the cluster, as clients see it.
    pub(super) versions: [&'static str; 2],
    /// `--quota-backend-bytes`.
    pub(super) quota_bytes: Option<u64>,
    /// All that are served.
    pub methods: Vec<Method>,
    pub(super) received_bytes: AtomicU64,
    pub(super) sent_bytes: AtomicU64,
    pub(super) folder_bytes: AtomicU64,
    peers: Mutex<BTreeMap<u32, Peer>>,
    /// One look at the folder at a time, and one round of pings: a disk or a peer may stall.
    probes: [Arc<Semaphore>; 2],
}

#[derive(Debug, Default)]
pub(super) struct Peer {
    pub(super) round_trips: Histogram,
    pub(super) failures: u64,
}

/// The calls of one method of gRPC.
#[derive(Debug)]
pub struct Method {
    /// Service, method and type.
    pub(super) names: [&'static str; 3],
    pub(super) started: AtomicU64,
    pub(super) handled: [AtomicU64; CODES.len()],
    pub(super) times: Option<Histogram>,
}

impl Method {
    /// `is_timed`: its calls wait for nobody but the group.
    pub fn new(names: [&'static str; 3], is_timed: bool) -> Self {
        let (started, handled) = Default::default();
        Self { names, started, handled, times: is_timed.then(Histogram::default) }
    }

    /// Whether a call has one request and one answer.
    pub fn is_unary(&self) -> bool {
        self.names[2] == "unary"
    }

    /// A call has begun.
    pub fn start(&self) {
        self.started.fetch_add(1, Relaxed);
    }

    /// A call has ended with a status code.
    pub fn end(&self, code: usize, took: Duration) {
        if let Some(count) = self.handled.get(code) {
            count.fetch_add(1, Relaxed);
        }
        self.times.iter().for_each(|times| times.record(took));
    }
}

impl EtcdMeter {
    /// With the versions of server and cluster.
    pub fn new(
        versions: [&'static str; 2],
        quota_bytes: Option<u64>,
        methods: Vec<Method>,
    ) -> Self {
        let (received_bytes, sent_bytes, folder_bytes, peers) = Default::default();
        let probes = [(); 2].map(|()| Arc::new(Semaphore::new(1)));
        Self {
            versions,
            quota_bytes,
            methods,
            received_bytes,
            sent_bytes,
            folder_bytes,
            peers,
            probes,
        }
    }

    /// Bytes of a request have come.
    pub fn received(&self, bytes: usize) {
        self.received_bytes.fetch_add(bytes as u64, Relaxed);
    }

    /// Bytes of an answer leave.
    pub fn sent(&self, bytes: usize) {
        self.sent_bytes.fetch_add(bytes as u64, Relaxed);
    }

    pub(super) fn peers(&self) -> MutexGuard<'_, BTreeMap<u32, Peer>> {
        self.peers.lock()
    }

    /// Each scrape measures once, so a node that nobody scrapes sends no pings.
    pub(super) async fn probe(self: &Arc<Self>, handle: &Handle) {
        let probes = self.probes.iter().zip([true, false]).filter_map(|(turn, is_folder)| {
            let turn = Arc::clone(turn).try_acquire_owned().ok()?;
            let (meter, handle) = (Arc::clone(self), handle.clone());
            Some(roadstead_env::rt::spawn(async move {
                if is_folder {
                    meter.measure(&handle).await
                } else {
                    meter.ping(&handle).await
                }
                drop(turn);
            }))
        });
        let _ = roadstead_env::rt::time::timeout(PROBE_WAIT, join_all(probes)).await;
    }

    async fn measure(&self, handle: &Handle) {
        if let Some(bytes) = handle.data_bytes().await {
            self.folder_bytes.store(bytes, Relaxed);
        }
    }

    async fn ping(&self, handle: &Handle) {
        let peers = handle.status().await.map(|status| status.peers).unwrap_or_default();
        self.peers().retain(|id, _| peers.iter().any(|peer| peer.id == *id));
        let pings = peers.iter().map(|peer| async move {
            let begun = Instant::now();
            let answer = handle.internal().surveys().ping(NodeId(peer.id)).await;
            let mut peers = self.peers();
            let measured = peers.entry(peer.id).or_default();
            match answer {
                Ok(()) => measured.round_trips.record(begun.elapsed()),
                // It is connected, and uses NuRaft's header.
                Err(NoReport::NotAsked) if peer.header_version.is_some() => {}
                Err(_) => measured.failures += 1,
            }
        });
        join_all(pings).await;
    }
}
