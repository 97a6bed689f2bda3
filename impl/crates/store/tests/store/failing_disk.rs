//! The real file system, for a process that dies at a chosen write.
//!
//! It also tracks what a power cut could still undo, and asserts that no step of a migration depends
//! on that. fjall does not go through it, and a started node's state database is in memory.

use roadstead_env::{
    self as env, Instant, Simulator,
    fs::{self, File, FileSystem, Kind, Mode, OpenFile},
};
use roadstead_store::{engine::Engine, memory::MemoryEngine};
use std::{
    collections::BTreeSet,
    io::{self, Read, Seek, SeekFrom, Write},
    path::{Path, PathBuf},
    sync::{Arc, Mutex},
    task::Waker,
    time::Duration,
};

#[derive(Clone, Debug)]
pub(crate) struct FailingDisk {
    state: Arc<Mutex<State>>,
    pub(crate) free_bytes: u64,
    /// Whether batches and segments are as small as possible.
    pub(crate) has_small_batches: bool,
}

#[derive(Debug, Default)]
struct State {
    steps_left: usize,
    /// Files and directories with changes that are not synced.
    dirty: BTreeSet<PathBuf>,
    largest_write: usize,
}

#[derive(Debug)]
struct FailingFile {
    disk: FailingDisk,
    path: PathBuf,
    file: File,
}

impl FailingDisk {
    pub(crate) fn new() -> Self {
        Self { state: Arc::default(), free_bytes: 1 << 30, has_small_batches: true }
    }

    /// Runs a process whose changes and syncs all fail after the first `steps`.
    pub(crate) fn run<T>(&self, steps: usize, process: impl FnOnce() -> T) -> T {
        self.state.lock().unwrap().steps_left = steps;
        with(Some(Box::leak(Box::new(self.clone()))), process)
    }

    pub(crate) fn largest_write(&self) -> usize {
        self.state.lock().unwrap().largest_write
    }

    fn step(&self, path: &Path, is_sync: bool) -> io::Result<()> {
        let mut state = self.state.lock().unwrap();
        state.steps_left =
            state.steps_left.checked_sub(1).ok_or_else(|| io::Error::other("killed"))?;
        if is_sync {
            state.dirty.remove(path);
        } else {
            state.dirty.insert(path.to_owned());
        }
        Ok(())
    }

    fn change_name(&self, path: &Path) -> io::Result<()> {
        self.step(path.parent().unwrap(), false)
    }

    fn remove(&self, path: &Path) -> io::Result<()> {
        self.change_name(path)?;
        let state = self.state.lock().unwrap();
        let is_copy = |name: &str| name.contains("seg") || name == "fjall";
        if !is_copy(path.file_name().unwrap().to_str().unwrap()) {
            let dir = path.ancestors().nth(2).unwrap();
            assert!(!state.dirty.contains(dir), "{path:?} goes before the new identity is durable");
        }
        Ok(())
    }
}

fn with<T>(simulator: Option<&'static dyn Simulator>, work: impl FnOnce() -> T) -> T {
    let before = env::simulator();
    env::install(simulator);
    let result = work();
    env::install(before);
    result
}

fn real<T>(call: impl FnOnce() -> T) -> T {
    with(None, call)
}

impl Simulator for FailingDisk {
    fn now(&self) -> Instant {
        real(Instant::now)
    }

    fn unix_time(&self) -> Duration {
        real(env::clock::unix_time)
    }

    fn uptime(&self) -> Duration {
        real(env::clock::uptime)
    }

    fn fill_random(&self, bytes: &mut [u8]) {
        real(|| env::random::fill(bytes)).unwrap();
    }

    fn file_system(&self) -> Arc<dyn FileSystem> {
        Arc::new(self.clone())
    }

    fn open_database(&self, _: &Path) -> Arc<dyn Engine> {
        Arc::new(MemoryEngine::new())
    }

    /// The only worker is the cleaner of the log, and a fresh copy has no garbage.
    fn spawn_worker(&self, _: &'static str, _: Box<dyn FnOnce() + Send>) {}

    fn waker(&self) -> Waker {
        Waker::noop().clone()
    }

    fn park(&self, _: Option<Instant>) -> bool {
        std::thread::yield_now();
        true
    }

    fn batch_size(&self, least: usize, usual: usize) -> usize {
        if self.has_small_batches { least } else { usual }
    }
}

impl FileSystem for FailingDisk {
    fn open(&self, path: &Path, mode: Mode) -> io::Result<File> {
        if matches!(mode, Mode::Create | Mode::Truncate) && !path.exists() {
            self.change_name(path)?;
        }
        let file = real(|| fs::open(path, mode))?;
        Ok(Box::new(FailingFile { disk: self.clone(), path: path.to_owned(), file }))
    }

    fn kind(&self, path: &Path) -> io::Result<Kind> {
        real(|| fs::kind(path))
    }

    fn read_link(&self, path: &Path) -> io::Result<PathBuf> {
        std::fs::read_link(path)
    }

    fn list(&self, dir: &Path) -> io::Result<Vec<PathBuf>> {
        real(|| fs::list(dir))
    }

    fn create_dir_all(&self, dir: &Path, _: u32) -> io::Result<()> {
        std::fs::create_dir_all(dir)
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        self.change_name(to)?;
        if to.ends_with("identity") {
            let (log, state) = (to.with_file_name("log"), self.state.lock().unwrap());
            let unsynced = state.dirty.iter().find(|it| it.starts_with(&log) || *it == from);
            assert_eq!(unsynced, None, "at the commit point");
        }
        std::fs::rename(from, to)
    }

    fn remove_file(&self, path: &Path) -> io::Result<()> {
        self.remove(path).and_then(|()| std::fs::remove_file(path))
    }

    fn remove_dir_all(&self, dir: &Path) -> io::Result<()> {
        self.remove(dir).and_then(|()| std::fs::remove_dir_all(dir))
    }

    fn sync_dir(&self, dir: &Path) -> io::Result<()> {
        self.step(dir, true)
    }

    fn space(&self, _: &Path) -> io::Result<(u64, u64)> {
        Ok((self.free_bytes, 1 << 30))
    }
}

impl OpenFile for FailingFile {
    fn read_exact_at(&self, buffer: &mut [u8], offset: u64) -> io::Result<()> {
        self.file.read_exact_at(buffer, offset)
    }

    /// Takes two steps, so that it can be torn.
    fn write_all_at(&self, bytes: &[u8], offset: u64) -> io::Result<()> {
        for length in [bytes.len().min(40), bytes.len()] {
            self.disk.step(&self.path, false)?;
            self.file.write_all_at(&bytes[..length], offset)?;
        }
        let mut state = self.disk.state.lock().unwrap();
        state.largest_write = state.largest_write.max(bytes.len());
        Ok(())
    }

    fn size(&self) -> io::Result<u64> {
        self.file.size()
    }

    fn set_len(&self, length: u64) -> io::Result<()> {
        self.disk.step(&self.path, false).and_then(|()| self.file.set_len(length))
    }

    fn sync_all(&self) -> io::Result<()> {
        self.sync_data()
    }

    fn sync_data(&self) -> io::Result<()> {
        self.disk.step(&self.path, true)
    }

    fn try_lock(&self) -> io::Result<()> {
        self.file.try_lock()
    }

    fn is_terminal(&self) -> bool {
        false
    }
}

impl Read for FailingFile {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.file.read(buffer)
    }
}

impl Write for FailingFile {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.disk.step(&self.path, false).and_then(|()| self.file.write(bytes))
    }

    fn flush(&mut self) -> io::Result<()> {
        self.file.flush()
    }
}

impl Seek for FailingFile {
    fn seek(&mut self, to: SeekFrom) -> io::Result<u64> {
        self.file.seek(to)
    }
}
