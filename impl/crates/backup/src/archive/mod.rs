//! The archive of a cluster: a directory for each group, with its bases and, for a tenant, the
//! changes between them (`docs/design/archive.md`). [`roadstead_spec::archive`] has the rules.

mod archiver;
mod census;
mod cipher;
mod cluster;
mod folder;
mod history;
mod name;
mod progress;
mod state;
mod store;
mod sweeper;

pub use archiver::Archiver;
pub use census::{Census, Cluster, Listed, Opened, Round, Span};
pub use cipher::check_recipient;
pub use folder::{Folder, Listing, Point};
pub use history::{Event, Happening};
pub use name::Subject;
pub use progress::{Archived, Status};
pub use state::{Difference, Restoration, State};

use crate::{Error, Location};
use roadstead_env::{Worker, channel};
use std::io;

/// Ends the name of an archive's directory.
const SUFFIX: &str = ".archive";
/// Requests to an object store at a time, since each waits for a round trip.
const REQUESTS_MAX: usize = 16;

/// The archive of one cluster.
#[derive(Clone, Debug)]
pub struct Archive(Location);

impl Archive {
    /// The one in `directory` of the cluster that was founded with this random `id`. A restored
    /// cluster has another archive, whose name begins alike.
    pub fn of_cluster(directory: &Location, cluster: u128, id: u32) -> Self {
        let founding = [32, 64, 96].iter().fold(id, |id, shift| id ^ (cluster >> shift) as u32);
        Self(directory.join(&format!("{:08x}-{founding:08x}{SUFFIX}", cluster as u32)))
    }

    /// `None` unless the location has the name of an archive.
    pub fn at(location: &Location) -> Option<Self> {
        let name = location.name().file_name()?.to_str()?;
        name.ends_with(SUFFIX).then(|| Self(location.clone()))
    }

    /// Where it is.
    pub const fn location(&self) -> &Location {
        &self.0
    }

    /// What it has a directory for.
    pub fn subjects(&self) -> Result<Vec<Subject>, Error> {
        let entries = or_none(self.0.entries()).map_err(|it| Error::Io(it).at(&self.0))?;
        let directories = entries.iter().filter(|it| it.is_directory);
        Ok(directories.filter_map(|it| Subject::parse(&it.name)).collect())
    }

    /// The directory of a subject, which need not exist.
    pub fn folder(&self, subject: &Subject) -> Folder {
        Folder(self.0.join(&subject.to_string()))
    }

    /// Lists these subjects, and keeps of each what `read` returns.
    pub fn survey<T: Send + 'static>(
        &self,
        subjects: &[Subject],
        read: fn(Listing) -> T,
    ) -> Result<Vec<T>, Error> {
        let folders = subjects.iter().map(|it| self.folder(it));
        overlapped(&self.0, folders, move |it| it.list().map(read)).collect()
    }
}

/// A directory is created with its first file.
fn or_none<T>(listed: io::Result<Vec<T>>) -> io::Result<Vec<T>> {
    match listed {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(Vec::new()),
        listed => listed,
    }
}

/// The results of one request for each input, in order. An object store gets several at a time.
fn overlapped<I: Send + 'static, T: Send + 'static>(
    store: &Location,
    mut inputs: impl Iterator<Item = I>,
    request: impl Fn(I) -> Result<T, Error> + Copy + Send + 'static,
) -> impl Iterator<Item = Result<T, Error>> {
    let (is_local, mut started) = (store.as_path().is_some(), std::collections::VecDeque::new());
    std::iter::from_fn(move || {
        if is_local {
            return inputs.next().map(request);
        }
        for input in inputs.by_ref().take(REQUESTS_MAX - started.len()) {
            let (done, result) = channel::bounded(1);
            started.push_back(
                Worker::spawn("s3", move || drop(done.send(request(input)))).map(|_| result),
            );
        }
        let result = started.pop_front()?.and_then(|it| it.recv().map_err(io::Error::other));
        Some(result.map_err(Error::Io).and_then(|it| it))
    })
}
