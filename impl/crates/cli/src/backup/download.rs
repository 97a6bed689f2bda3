//! Gets the export of a group from a node, over HTTP.

use crate::{
    admin::{Admin, AdminError, Download},
    failure::Failure,
    kv::Freshness,
};
use bytes::{Buf, Bytes};
use indicatif::ProgressBar;
use roadstead_backup::{Export, file::FORMAT};
use roadstead_base::settings::HostPort;
use std::{
    io::{self, Read},
    sync::Arc,
};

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
    /// Counts bytes.
    pub(crate) bar: ProgressBar,
}

impl Downloader {
    /// Blocks until the header has arrived.
    pub(crate) fn open(&self, group: i32, endpoint: &HostPort) -> Result<Export, AdminError> {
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
