//! Monitors the free space on the data folder's disk. A database cannot be trusted after a failed
//! write, so a node stops accepting writes while there is still room to finish what it has begun:
//! votes, accepted writes, flushes of memtables, compaction, the next start.
//!
//! ```text
//!   0 ─── reserve/8 ─── reserve/2 ─── reserve ─── free bytes
//!    does not   appends no    accepts no   serves
//!    start      entries       writes
//! ```
//!
//! As space is freed, each of the two restricted states ends an eighth of the reserve later, so
//! that it does not flap.

use crate::{
    format::{self, FORMAT},
    open::Folder,
    state_engine,
};
use roadstead_env::{Worker, engine::Engine, fs, worker::Repeating};
use std::{
    io,
    path::{Path, PathBuf},
    sync::{
        Arc, Weak,
        atomic::{AtomicU64, Ordering::Relaxed},
    },
    time::Duration,
};

/// The reserve where the configuration names none: the full memtables, a few segments of the
/// log, what waits for disk and state machines, and a compaction, with as much again.
pub const RESERVE_DEFAULT_BYTES: u64 = 1 << 30;
/// Without a word in the configuration, the reserve takes at most this part of a small disk.
const DEFAULT_DISK_SHARE: u64 = 4;
/// A reserve above this part of the disk is a mistake.
const DISK_SHARE_MAX: u64 = 2;

/// How fast a disk may fill: so soon is the next look that the reserve is not half used before it.
const FASTEST_BYTES_PER_SECOND: u64 = 1 << 30;
/// Longest and shortest time between two looks. A look is one system call.
const LOOK_MAX: Duration = Duration::from_secs(1);
const LOOK_MIN: Duration = Duration::from_millis(20);
/// Time between two looks while room is short: nothing large is taken in then, and somebody waits
/// for the end of it.
const LOOK_SHORT: Duration = Duration::from_millis(100);

/// How much room there is.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Room {
    /// Less than half of the reserve: no entries are appended, except those that carry nothing.
    Full,
    /// Less than the reserve: no writes are taken in.
    Tight,
    /// All is well.
    #[default]
    Enough,
}

/// A file system, as it is now.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Disk {
    /// What this process may still use.
    pub free: u64,
    /// Its size; 0 where the system does not report it.
    pub total: u64,
}

impl Disk {
    /// The file system of a folder, or of the nearest one above that exists.
    pub fn of(folder: &Path) -> io::Result<Self> {
        let there = folder
            .ancestors()
            .find(|place| fs::kind(place).is_ok())
            .filter(|place| !place.as_os_str().is_empty());
        let (free, total) = fs::space(there.unwrap_or(Path::new(".")))?;
        Ok(Self { free, total })
    }
}

/// Frees the space of a flush that filled the disk, which would otherwise prevent every start.
/// Errors are left to the start, which reports them with advice.
pub fn free_for_start(folder: &Path) {
    let is_current =
        format::read_identity(folder).is_ok_and(|it| it.is_some_and(|it| it.format == FORMAT));
    // Taking the directory's lock would write to the disk. The database has a lock of its own.
    if is_current {
        // Opening it deletes the journal, and the files that no list of tables names.
        drop(state_engine::open_idle(&Folder(folder).state()));
    }
}

/// The disk is too small or too full.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SpaceError {
    /// The configured reserve exceeds half of the disk.
    #[error(
        "storage.reserve_bytes = {asked} ({}) is more than half of the disk ({}); set it to at \
         most {}, or omit it",
        text(*asked), text(*total), total / DISK_SHARE_MAX
    )]
    Senseless {
        /// The configured reserve, in bytes.
        asked: u64,
        /// The disk's size.
        total: u64,
    },
    /// There is not enough free space to start.
    #[error(
        "no space: the disk has {} free, and startup needs {}; free some space, \
         then start again (nothing is lost)",
        text(*free),
        text(*needed)
    )]
    CannotStart {
        /// Free bytes.
        free: u64,
        /// Required bytes.
        needed: u64,
    },
}

/// The bytes that stay free for what must not fail.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Reserve(u64);

impl Reserve {
    /// The reserve that was asked for, or what suits the disk.
    ///
    /// # Errors
    /// When it would take more than half of the disk.
    pub fn choose(asked: Option<u64>, disk: Disk) -> Result<Self, SpaceError> {
        match asked {
            None => Ok(Self(RESERVE_DEFAULT_BYTES.min(disk.total / DEFAULT_DISK_SHARE))),
            Some(asked) if disk.total > 0 && asked > disk.total / DISK_SHARE_MAX => {
                Err(SpaceError::Senseless { asked, total: disk.total })
            }
            Some(asked) => Ok(Self(asked)),
        }
    }

    /// Bytes.
    pub const fn bytes(self) -> u64 {
        self.0
    }

    /// Bytes that must be free for writes to be accepted again.
    pub const fn enough(self) -> u64 {
        self.0 + self.0 / 8
    }

    /// Bytes that must be free for the node to start.
    pub(crate) const fn to_start(self) -> u64 {
        self.0 / 8
    }

    /// Whether a start can be expected to succeed.
    ///
    /// # Errors
    /// When an eighth of the reserve is not free.
    pub fn check_start(self, disk: Disk) -> Result<(), SpaceError> {
        let needed = self.to_start();
        if disk.free < needed {
            Err(SpaceError::CannotStart { free: disk.free, needed })
        } else {
            Ok(())
        }
    }

    /// What may be written in order to free more: half of what is left above the bytes that a start
    /// needs.
    pub fn spare(self, disk: Disk) -> u64 {
        disk.free.saturating_sub(self.to_start()) / 2
    }

    /// What so many free bytes mean, after `before`.
    pub fn check(self, before: Room, free: u64) -> Room {
        let step = self.0 / 8;
        let tight = if before < Room::Enough { self.enough() } else { self.0 };
        let full = if before < Room::Tight { self.0 / 2 + step } else { self.0 / 2 };
        if free < full {
            Room::Full
        } else if free < tight {
            Room::Tight
        } else {
            Room::Enough
        }
    }

    /// How long nothing can happen that the next look would be too late for.
    fn next_look(self, room: Room, free: u64) -> Duration {
        if room < Room::Enough {
            return LOOK_SHORT;
        }
        let nanos = u128::from(free.saturating_sub(self.0)) * 1_000_000_000
            / u128::from(FASTEST_BYTES_PER_SECOND);
        Duration::from_nanos(u64::try_from(nanos).unwrap_or(u64::MAX)).clamp(LOOK_MIN, LOOK_MAX)
    }
}

/// The space that stays free once the state database has written all that it has committed.
#[derive(Clone, Debug)]
pub struct FreeSpace {
    /// The state database's count of committed bytes at which the disk is full. So commits count at
    /// once, and not only from the next look on.
    full_at: Arc<AtomicU64>,
    /// The same count at the last look.
    looked_at: Arc<AtomicU64>,
    folder: PathBuf,
    /// Weak, because dropping the database flushes it, which the node must wait for.
    state: Weak<dyn Engine>,
    reserve: Reserve,
}

impl FreeSpace {
    /// Bytes.
    pub fn bytes(&self) -> u64 {
        self.full_at.load(Relaxed).saturating_sub(self.written().0)
    }

    /// The same for a decision to write `planned` bytes at once. Other programs may have filled the
    /// disk since the last look, so one look is good for an eighth of the reserve. Beyond that,
    /// this asks the file system on the caller's thread.
    pub fn bytes_before_writing(&self, planned: u64) -> u64 {
        let (committed, in_memory) = self.written();
        let unseen = committed.saturating_sub(self.looked_at.load(Relaxed)) + planned;
        let disk = (unseen > self.reserve.0 / 8).then(|| Disk::of(&self.folder).ok()).flatten();
        disk.map_or(u64::MAX, |it| it.free.saturating_sub(in_memory)).min(self.bytes())
    }

    /// What stays free.
    pub fn reserve(&self) -> Reserve {
        self.reserve
    }

    fn written(&self) -> (u64, u64) {
        self.state.upgrade().map(|it| it.written()).unwrap_or_default()
    }

    /// Returns the free bytes. In this order, a concurrent flush counts twice rather than never.
    fn update(&self, measure: impl FnOnce() -> u64) -> u64 {
        let (committed, in_memory) = self.written();
        let free = measure();
        self.full_at.store(committed.saturating_add(free.saturating_sub(in_memory)), Relaxed);
        self.looked_at.store(committed, Relaxed);
        free
    }
}

/// Looks at the disk, on a thread of its own: a file system that hangs hangs nobody else. The
/// thread ends when this is dropped.
#[derive(Debug)]
pub struct SpaceWatch {
    free: Arc<AtomicU64>,
    left: FreeSpace,
    total: u64,
    _stop: Repeating,
}

impl SpaceWatch {
    /// Starts the thread. `on_change` is called on it with each new [`Room`], first of all if it is
    /// not [`Room::Enough`], and must only pass it on.
    ///
    /// # Errors
    /// When the system gives no thread.
    pub fn spawn(
        folder: PathBuf,
        reserve: Reserve,
        disk: Disk,
        state: Weak<dyn Engine>,
        on_change: impl Fn(Room) + Send + 'static,
    ) -> io::Result<Self> {
        let free = Arc::new(AtomicU64::new(disk.free));
        let shown = Arc::clone(&free);
        let (full_at, looked_at) = Default::default();
        let left = FreeSpace { full_at, looked_at, folder, state, reserve };
        left.update(|| disk.free);
        let (updated, mut last, mut room) = (left.clone(), None, Room::Enough);
        let (stop, _) = Worker::repeat("space", move || {
            // If the disk cannot be measured, its last figures count. The next sync finds out whether
            // it is broken.
            let free = updated.update(|| {
                last.map_or(disk.free, |last| Disk::of(&updated.folder).map_or(last, |it| it.free))
            });
            last = Some(free);
            shown.store(free, Relaxed);
            let now = reserve.check(room, free);
            if std::mem::replace(&mut room, now) != now {
                on_change(now);
            }
            reserve.next_look(room, free)
        })?;
        Ok(Self { free, left, total: disk.total, _stop: stop })
    }

    /// The disk at the last look.
    pub fn disk(&self) -> Disk {
        Disk { free: self.free.load(Relaxed), total: self.total }
    }

    /// What stays free.
    pub fn reserve(&self) -> Reserve {
        self.left.reserve
    }

    /// What is left for further writes, unless the system does not report the disk's size.
    pub fn free_space(&self) -> Option<FreeSpace> {
        (self.total > 0).then(|| self.left.clone())
    }

    /// What an operator is told while room is short.
    pub fn explain(&self) -> String {
        let disk = self.disk();
        format!(
            "{} of {} are free on the disk of {}, less than the reserve of {}; writes are refused \
             until {} are free, but reads still work. The node compacts its logs automatically; \
             if that is not enough, compact old revisions and delete keys (both are still \
             accepted), remove unrelated files from the disk, or enlarge the disk",
            text(disk.free),
            text(disk.total),
            self.left.folder.display(),
            text(self.reserve().bytes()),
            text(self.reserve().enough()),
        )
    }
}

/// Bytes for people.
fn text(bytes: u64) -> String {
    const MIB: u64 = 1 << 20;
    match bytes {
        0..MIB => format!("{} KiB", bytes >> 10),
        MIB..0x2_8000_0000 => format!("{} MiB", bytes >> 20),
        _ => format!("{} GiB", bytes >> 30),
    }
}

#[cfg(test)]
mod tests {
    use super::{
        Disk, LOOK_MAX, LOOK_MIN, RESERVE_DEFAULT_BYTES, Reserve, Room, SpaceError, SpaceWatch,
    };
    use crate::memory::MemoryEngine;
    use std::sync::{Weak, mpsc::channel};

    const GIB: u64 = 1 << 30;

    fn no_state() -> Weak<MemoryEngine> {
        Weak::new()
    }

    fn disk(total: u64) -> Disk {
        Disk { free: total, total }
    }

    #[test]
    fn the_reserve_fits_the_disk() {
        assert_eq!(Reserve::choose(None, disk(100 * GIB)).unwrap().bytes(), RESERVE_DEFAULT_BYTES);
        assert_eq!(Reserve::choose(None, disk(256 << 20)).unwrap().bytes(), 64 << 20);
        assert_eq!(Reserve::choose(Some(GIB), disk(2 * GIB)).unwrap().bytes(), GIB);
        assert_eq!(
            Reserve::choose(Some(GIB + 1), disk(2 * GIB)),
            Err(SpaceError::Senseless { asked: GIB + 1, total: 2 * GIB })
        );
        // Where the system does not tell the size, what was asked for holds, and otherwise nothing.
        assert_eq!(Reserve::choose(Some(GIB), disk(0)).unwrap().bytes(), GIB);
        assert_eq!(Reserve::choose(None, disk(0)).unwrap().check(Room::Enough, 0), Room::Enough);
    }

    /// Goal: down at the bounds, up an eighth later. Method: free bytes go down and up again.
    #[test]
    fn the_way_up_is_longer_than_the_way_down() {
        let reserve = Reserve(800);
        let path = [
            (800, "E"),
            (799, "T"),
            (899, "T"),
            (400, "T"),
            (399, "F"),
            (499, "F"),
            (500, "T"),
            (899, "T"),
            (900, "E"),
            (0, "F"),
            (900, "E"),
        ];
        let mut room = Room::Enough;
        for (free, expected) in path {
            room = reserve.check(room, free);
            let short = format!("{room:?}");
            assert_eq!(&short[..1], expected, "at {free}");
        }
    }

    #[test]
    fn looks_come_sooner_the_nearer_the_reserve_is() {
        let reserve = Reserve(GIB);
        assert_eq!(reserve.next_look(Room::Enough, 3 * GIB), LOOK_MAX);
        assert_eq!(reserve.next_look(Room::Enough, GIB + GIB / 4).as_millis(), 250);
        assert_eq!(reserve.next_look(Room::Enough, GIB), LOOK_MIN);
    }

    #[test]
    fn a_start_needs_an_eighth() {
        assert_eq!(Reserve(800).check_start(Disk { free: 100, total: 9_000 }), Ok(()));
        let error = Reserve(800 << 20).check_start(Disk { free: 1 << 20, total: GIB }).unwrap_err();
        assert_eq!(
            error.to_string(),
            "no space: the disk has 1 MiB free, and startup needs 100 MiB; free some space, then \
             start again (nothing is lost)"
        );
    }

    #[test]
    fn the_watch_reports_at_once_and_ends_with_its_owner() {
        let folder = tempfile::tempdir().unwrap();
        let here = Disk::of(&folder.path().join("not made yet")).unwrap();
        assert!(here.total >= here.free && here.total > 0);
        let (told, hears) = channel();
        let watch = SpaceWatch::spawn(
            folder.path().to_owned(),
            Reserve(u64::MAX / 2),
            here,
            no_state(),
            move |room| told.send(room).unwrap(),
        )
        .unwrap();
        assert_eq!(hears.recv(), Ok(Room::Full));
        assert!(watch.explain().contains("are free, but reads still work"));
        drop(watch);
        assert!(hears.recv().is_err(), "the thread is gone");
    }

    #[test]
    fn a_disk_that_is_short_is_watched_closely_and_spared() {
        let reserve = Reserve(GIB);
        assert_eq!(reserve.next_look(Room::Tight, 0), super::LOOK_SHORT);
        assert_eq!(reserve.next_look(Room::Enough, GIB + GIB / 4).as_millis(), 250);
        assert_eq!(reserve.spare(Disk { free: GIB / 8 + 10, total: 8 * GIB }), 5);
        assert_eq!([3 << 10, 3 << 20, 30 * GIB].map(super::text), ["3 KiB", "3 MiB", "30 GiB"]);
    }

    #[test]
    fn a_large_write_does_not_trust_the_last_look() {
        let dir = tempfile::tempdir().unwrap();
        let (full_at, looked_at) = Default::default();
        let (folder, reserve) = (dir.path().to_owned(), Reserve(800));
        let space = super::FreeSpace { full_at, looked_at, folder, state: no_state(), reserve };
        let outdated = space.update(|| u64::MAX / 2);
        assert_eq!(space.bytes_before_writing(100), outdated);
        assert!(space.bytes_before_writing(101) <= Disk::of(dir.path()).unwrap().total);
    }

    #[test]
    fn the_watch_follows_the_disk() {
        let (dir, (told, hears)) = (tempfile::tempdir().unwrap(), channel());
        let on_change = move |room| _ = told.send(room);
        let watch = SpaceWatch::spawn(
            dir.path().to_owned(),
            Reserve(800),
            Disk { free: 0, total: 9 },
            no_state(),
            on_change,
        )
        .unwrap();
        assert_eq!([hears.recv(), hears.recv()], [Ok(Room::Full), Ok(Room::Enough)]);
        assert!(watch.disk().free >= 900);
        assert_eq!(
            Disk::of("/proc/missing".as_ref()).unwrap().total,
            0,
            "the nearest parent counts"
        );
    }
}
