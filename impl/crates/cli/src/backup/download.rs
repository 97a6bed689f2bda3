//! Gets the export of a group from one of several nodes, over HTTP. Every command saves through it.

use crate::{
    admin::{Admin, AdminError, Download},
    failure::Failure,
    kv::Freshness,
};
use bytes::{Buf, Bytes};
use indicatif::ProgressBar;
use roadstead_api::types::ErrorCode;
use roadstead_backup::{
    Export, Manifest,
    file::{FORMAT, Writer},
};
use roadstead_base::settings::HostPort;
use roadstead_kv::restore::is_item;
use std::{
    io::{self, Read, Write},
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering::Relaxed},
    },
    time::{Duration, Instant},
};

/// Time between two rounds over the nodes.
const PAUSE: Duration = Duration::from_millis(200);

/// Outlives the [`Downloader`] while an export is being read.
pub(crate) struct Runtime(Option<tokio::runtime::Runtime>);

impl Runtime {
    pub(crate) fn start() -> Result<Arc<Self>, Failure> {
        Ok(Arc::new(Self(Some(roadstead_command::runtime()?))))
    }

    pub(crate) fn block_on<T>(&self, work: impl Future<Output = T>) -> T {
        self.0.as_ref().expect("only `drop` takes the runtime").block_on(work)
    }
}

impl Drop for Runtime {
    /// An abandoned DNS lookup must not hold up the end of the command.
    fn drop(&mut self) {
        if let Some(runtime) = self.0.take() {
            runtime.shutdown_background();
        }
    }
}

pub(crate) struct Downloader {
    pub(crate) admin: Admin,
    pub(crate) runtime: Arc<Runtime>,
    /// The last segment of the path: `backup` for an operator, or `export` for root of a `kv` group.
    pub(crate) route: &'static str,
    pub(crate) consistency: Freshness,
    /// How long the nodes are tried again. The group may be electing a leader.
    pub(crate) patience: Duration,
    /// Counts bytes.
    pub(crate) bar: ProgressBar,
}

impl Downloader {
    /// Writes a backup of one group, and returns its number of items. `failed` describes an error of
    /// `to`.
    pub(crate) fn save(
        &self,
        (group, nodes): (i32, &[HostPort]),
        to: impl Write,
        failed: impl Fn(io::Error) -> Failure,
    ) -> Result<usize, Failure> {
        let mut file = Writer::new(to).map_err(&failed)?;
        let saved = self.try_nodes(group, nodes, |export| {
            let items = Arc::new(AtomicUsize::new(0));
            let written = file.group(counted(export, Arc::clone(&items))).map_err(&failed)?;
            Ok(written.map(|_| items.load(Relaxed)))
        })?;
        let items = saved.map_err(|errors| failure(group, errors))?;
        file.finish_with(&Manifest::of_selection()).map(|_| items).map_err(failed)
    }

    /// Passes one node's export after the other to `consume`, until it succeeds. The outer error is
    /// that of `consume`.
    pub(super) fn try_nodes<T>(
        &self,
        group: i32,
        nodes: &[HostPort],
        mut consume: impl FnMut(Export) -> Result<Result<T, String>, Failure>,
    ) -> Result<Result<T, Vec<AdminError>>, Failure> {
        let mut first_miss = None;
        loop {
            let mut errors = Vec::new();
            for endpoint in nodes {
                errors.push(match self.open(group, endpoint) {
                    Err(error) => error,
                    Ok(export) => match consume(export)? {
                        Ok(consumed) => return Ok(Ok(consumed)),
                        Err(why) => AdminError::Unreachable { endpoint: endpoint.clone(), why },
                    },
                });
            }
            if errors.is_empty()
                || is_forbidden(&errors)
                || first_miss.get_or_insert_with(Instant::now).elapsed() >= self.patience
            {
                return Ok(Err(errors));
            }
            std::thread::sleep(PAUSE);
        }
    }

    /// Blocks until the header has arrived.
    fn open(&self, group: i32, endpoint: &HostPort) -> Result<Export, AdminError> {
        let consistency =
            if self.consistency == Freshness::Stale { "stale" } else { "linearizable" };
        let route = self.route;
        let path = format!("/v1/groups/{group}/{route}?consistency={consistency}&format={FORMAT}");
        let download = self.runtime.block_on(self.admin.open(endpoint, &path))?;
        let body = Body { download, left: Bytes::new(), runtime: Arc::clone(&self.runtime) };
        let why = match Export::receive(self.bar.wrap_read(body)) {
            Ok(export) if export.header.group == group => return Ok(export),
            Ok(_) => "the node sent the backup of a different group".to_owned(),
            Err(why) => why,
        };
        Err(AdminError::Unreachable { endpoint: endpoint.clone(), why })
    }
}

/// Whether every node refuses the caller, so that a retry is useless.
pub(super) fn is_forbidden(errors: &[AdminError]) -> bool {
    !errors.is_empty() && errors.iter().all(|it| it.code() == Some(ErrorCode::Forbidden))
}

/// Why no node has sent a group.
pub(super) fn failure(group: i32, errors: Vec<AdminError>) -> Failure {
    let absent = || Failure::refused(format!("no reachable node has group {group}"));
    errors.into_iter().next().map_or_else(absent, Failure::from)
}

/// Counts the changes of keys, as a restore does.
fn counted(export: Export, items: Arc<AtomicUsize>) -> Export {
    let provenance = export.provenance.clone();
    let counted = Export::new(export.header.clone(), move |visit| {
        export.scan(&mut |key, value| {
            items.fetch_add(is_item(key).into(), Relaxed);
            visit(key, value)
        })
    });
    counted.with_provenance(provenance)
}

/// A response, for a reader that blocks.
struct Body {
    download: Download,
    left: Bytes,
    runtime: Arc<Runtime>,
}

impl Read for Body {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        while self.left.is_empty() {
            let Some(more) = self.runtime.block_on(self.download.next())? else { return Ok(0) };
            self.left = more;
        }
        (&mut self.left).reader().read(buffer)
    }
}
