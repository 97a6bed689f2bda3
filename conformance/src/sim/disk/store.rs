//! The store of backups, which all machines share. For nodes it fails, delays and loses replies.

use super::Disk;
use crate::sim::{
    bug::Bug,
    plan::{Micros, Plan, SECOND},
    probe::observe,
};
use rand::RngExt;
use roadstead_env::{
    fs::{File, FileSystem, Kind, Mode},
    worker::sleep,
};
use std::{
    io,
    path::{Path, PathBuf},
    time::Duration,
};

/// Where it is mounted.
pub(in crate::sim) const STORE: &str = "/store";

/// The files that a process sees.
pub(in crate::sim) struct Mounts {
    pub(in crate::sim) own: Disk,
    pub(in crate::sim) store: Disk,
    /// Whether the store serves this process without any fault.
    pub(in crate::sim) is_reliable: bool,
}

#[derive(Clone, Copy)]
enum Mishap {
    Fails,
    /// It takes effect, and reports an error.
    LosesReply,
    /// It takes effect after this time, by when another node may be writing.
    Waits(Micros),
}

impl Plan {
    /// One of so many calls has a mishap.
    const fn store_odds(&self) -> u32 {
        [10, 30, 100][self.seed as usize % 3]
    }
}

impl Mounts {
    fn mishap(&self) -> Option<Mishap> {
        observe(|cluster, _| {
            let (odds, rng) = (cluster.plan.store_odds(), &mut cluster.rng);
            let wait = Mishap::Waits(rng.random_range(0..3 * SECOND));
            let mishap = [Mishap::Fails, Mishap::LosesReply, wait][rng.random_range(0..3)];
            (cluster.now < cluster.plan.faults_until && rng.random_ratio(1, odds)).then_some(mishap)
        })?
    }

    fn call<T>(&self, path: &Path, call: impl FnOnce(&Disk) -> io::Result<T>) -> io::Result<T> {
        if !path.starts_with(STORE) {
            return call(&self.own);
        }
        let failure = || Err(io::Error::other("injected failure of the store"));
        match if self.is_reliable { None } else { self.mishap() } {
            None => call(&self.store),
            Some(Mishap::Fails) => failure(),
            Some(Mishap::LosesReply) => call(&self.store).and_then(|_| failure()),
            Some(Mishap::Waits(time)) => {
                sleep(Duration::from_micros(time));
                call(&self.store)
            }
        }
    }
}

impl FileSystem for Mounts {
    fn open(&self, path: &Path, mode: Mode) -> io::Result<File> {
        self.call(path, |it| it.open(path, mode))
    }

    fn kind(&self, path: &Path) -> io::Result<Kind> {
        self.call(path, |it| it.kind(path))
    }

    fn read_link(&self, path: &Path) -> io::Result<PathBuf> {
        self.own.read_link(path)
    }

    fn list(&self, dir: &Path) -> io::Result<Vec<PathBuf>> {
        self.call(dir, |it| it.list(dir))
    }

    fn create_dir_all(&self, dir: &Path, mode: u32) -> io::Result<()> {
        self.call(dir, |it| it.create_dir_all(dir, mode))
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        let is_changes = to.to_string_lossy().contains("-changes-");
        if self.own.bug == Some(Bug::StoreDropsChanges) && is_changes {
            return Ok(());
        }
        self.call(from, |it| it.rename(from, to))
    }

    fn remove_file(&self, path: &Path) -> io::Result<()> {
        self.call(path, |it| it.remove_file(path))
    }

    fn remove_dir_all(&self, dir: &Path) -> io::Result<()> {
        self.call(dir, |it| it.remove_dir_all(dir))
    }

    fn sync_dir(&self, dir: &Path) -> io::Result<()> {
        self.call(dir, |it| it.sync_dir(dir))
    }

    fn space(&self, dir: &Path) -> io::Result<(u64, u64)> {
        self.own.space(dir)
    }
}
