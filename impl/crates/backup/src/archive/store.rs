//! The archiver's way to the store, which tells a failure of the store from that of one group.

use super::{Archive, Folder, Status, Subject};
use crate::Error;
use roadstead_env::{rt::worker, worker::lower_priority};
use std::cell::{Cell, RefCell};
use tokio::sync::watch;

#[derive(Debug)]
pub(super) struct Store {
    archive: RefCell<Archive>,
    /// Gets the store's error.
    status: watch::Sender<Status>,
    /// The last failure since the last check.
    error: RefCell<Option<String>>,
    /// A write has succeeded since then, so that failure was one group's.
    has_written: Cell<bool>,
}

/// Runs a call of the store on a thread that yields to clients.
pub(super) async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> Result<T, Error> + Send + 'static,
) -> Result<T, Error> {
    let (_, done) = worker::run("backup", || {
        lower_priority();
        work()
    })
    .map_err(Error::Io)?;
    done.await.map_err(|error| Error::Io(std::io::Error::other(error)))?
}

impl Store {
    pub(super) fn new(archive: Archive, status: watch::Sender<Status>) -> Self {
        Self { archive: archive.into(), status, error: None.into(), has_written: false.into() }
    }

    pub(super) fn archive(&self) -> Archive {
        self.archive.borrow().clone()
    }

    pub(super) fn folder(&self, subject: &Subject) -> Folder {
        self.archive.borrow().folder(subject)
    }

    /// Lists the archive with a new client, which reads the credentials again.
    pub(super) async fn check(&self) -> Option<Vec<Subject>> {
        let archive = Archive(self.archive.borrow().0.reconnected());
        self.archive.replace(archive.clone());
        let listed = blocking(move || archive.subjects()).await;
        let has_written = self.has_written.take();
        let before = self.error.take().filter(|_| !has_written);
        self.report(listed.as_ref().err().map(ToString::to_string).or(before));
        listed.ok()
    }

    pub(super) fn note_write(&self) {
        self.has_written.set(true);
        self.report(None);
    }

    pub(super) fn note_failure(&self, error: &Error) {
        self.error.replace(Some(error.to_string()));
        if !self.has_written.get() {
            self.report(Some(error.to_string()));
        }
    }

    fn report(&self, error: Option<String>) {
        self.status.send_modify(|status| {
            match (&status.error, &error) {
                (None, Some(error)) => tracing::error!(error, "scheduled backups fail; will retry"),
                (Some(_), None) => tracing::info!("scheduled backups work again"),
                _ => {}
            }
            status.error = error;
        });
    }
}
