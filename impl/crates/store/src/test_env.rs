//! Lets a test set the clock, the random numbers and the free space that its own thread sees.
//! Files are real, but are not synced.

use roadstead_env::{
    self as env, Instant, Simulator,
    engine::Engine,
    fs::{self, File, FileSystem, Kind, Mode, OpenFile},
};
use std::{
    cell::{Cell, RefCell},
    io,
    path::{Path, PathBuf},
    sync::Arc,
    task::Waker,
    time::Duration,
};

thread_local! {
    static NOW: Cell<Instant> = Cell::new(Instant::from_std(std::time::Instant::now()));
    /// Every random byte.
    pub(crate) static RANDOM: Cell<u8> = const { Cell::new(1) };
    /// The disk's free and total bytes.
    pub(crate) static SPACE: Cell<(u64, u64)> = const { Cell::new((1 << 40, 1 << 40)) };
    pub(crate) static LOCK_ERROR: Cell<Option<io::ErrorKind>> = const { Cell::new(None) };
    /// Runs in place of a file's sync.
    pub(crate) static ON_SYNC: RefCell<Option<Box<dyn Fn()>>> = const { RefCell::new(None) };
}

/// Lasts until the thread ends. The clock moves only by [`advance`], or when the thread sleeps.
pub(crate) fn install() {
    env::install(Some(&TestEnv));
}

pub(crate) fn advance(duration: Duration) {
    NOW.set(NOW.get() + duration);
}

fn real<T>(call: impl FnOnce() -> T) -> T {
    env::install(None);
    let result = call();
    install();
    result
}

struct TestEnv;

impl Simulator for TestEnv {
    fn now(&self) -> Instant {
        NOW.get()
    }
    fn unix_time(&self) -> Duration {
        Duration::ZERO
    }
    fn uptime(&self) -> Duration {
        Duration::ZERO
    }
    fn fill_random(&self, bytes: &mut [u8]) {
        bytes.fill(RANDOM.get());
    }
    fn file_system(&self) -> Arc<dyn FileSystem> {
        Arc::new(Self)
    }
    fn open_database(&self, _: &Path) -> Arc<dyn Engine> {
        panic!("tests open the state database directly")
    }
    fn spawn_worker(&self, name: &'static str, _: Box<dyn FnOnce() + Send>) {
        panic!("unexpected worker {name}")
    }
    fn waker(&self) -> Waker {
        Waker::noop().clone()
    }
    fn park(&self, deadline: Option<Instant>) -> bool {
        NOW.set(deadline.expect("no other thread can wake this one"));
        true
    }
    fn batch_size(&self, _: usize, usual: usize) -> usize {
        usual
    }
}

impl FileSystem for TestEnv {
    fn open(&self, path: &Path, mode: Mode) -> io::Result<File> {
        Ok(Box::new(TestFile(real(|| fs::open(path, mode))?)))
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
        std::fs::rename(from, to)
    }
    fn remove_file(&self, path: &Path) -> io::Result<()> {
        std::fs::remove_file(path)
    }
    fn remove_dir_all(&self, dir: &Path) -> io::Result<()> {
        std::fs::remove_dir_all(dir)
    }
    fn sync_dir(&self, _: &Path) -> io::Result<()> {
        Ok(())
    }
    fn space(&self, _: &Path) -> io::Result<(u64, u64)> {
        Ok(SPACE.get())
    }
}

#[derive(Debug)]
struct TestFile(File);

impl OpenFile for TestFile {
    fn read_exact_at(&self, buffer: &mut [u8], offset: u64) -> io::Result<()> {
        self.0.read_exact_at(buffer, offset)
    }
    fn write_all_at(&self, bytes: &[u8], offset: u64) -> io::Result<()> {
        self.0.write_all_at(bytes, offset)
    }
    fn size(&self) -> io::Result<u64> {
        self.0.size()
    }
    fn set_len(&self, length: u64) -> io::Result<()> {
        self.0.set_len(length)
    }
    fn sync_all(&self) -> io::Result<()> {
        self.sync_data()
    }
    fn sync_data(&self) -> io::Result<()> {
        ON_SYNC.with_borrow(|it| it.iter().for_each(|call| call()));
        Ok(())
    }
    fn try_lock(&self) -> io::Result<()> {
        LOCK_ERROR.get().map_or_else(|| self.0.try_lock(), |kind| Err(kind.into()))
    }
    fn is_terminal(&self) -> bool {
        false
    }
}

impl io::Read for TestFile {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.0.read(buffer)
    }
}

impl io::Write for TestFile {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.write(bytes)
    }
    fn flush(&mut self) -> io::Result<()> {
        self.0.flush()
    }
}

impl io::Seek for TestFile {
    fn seek(&mut self, to: io::SeekFrom) -> io::Result<u64> {
        self.0.seek(to)
    }
}
