//! Crash and corruption testing of the log store by itself (I-S2 to I-S6).
//!
//! The real [`SegmentEngine`] runs on a simulated disk, and a map predicts its contents. A run is a
//! chain of processes. The disk is copied before each file operation of a process, and every copy
//! must recover from a power cut. The next process starts on one of the copies, so crashes also hit
//! recovery, and their effects accumulate.

mod damage;
mod faults;
mod model;
mod workload;

pub use faults::Fsync;

use super::{
    disk::{Disk, LOG, Loss, Operation, Verdict, lock},
    plan::SECOND,
    world,
};
use faults::Faults;
use model::{History, Map};
use rand::{RngExt, SeedableRng, rngs::StdRng};
use roadstead_spec::NodeId;
use roadstead_store::segments::{self, LoadError, SegmentEngine};
use std::{
    cell::Cell,
    error::Error,
    fmt,
    path::{Path, PathBuf},
    rc::Rc,
    sync::{Arc, Mutex},
};

const PROCESSES: usize = 8;
/// Each is applied to its own copy of the disk that a process leaves.
const DAMAGES: usize = 12;

type Result<T> = std::result::Result<T, Box<dyn Error + Send + Sync>>;

/// What runs have covered.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Coverage {
    /// Recoveries from a power cut.
    pub crashes: u64,
    /// Segments that were started.
    pub rotations: u64,
    /// Those that reused a file.
    pub recycled: u64,
    /// Operations that returned an error.
    pub io_errors: u64,
    /// Damaged directories that did not open.
    pub refused: u64,
    /// Those that opened with all their data.
    pub harmless: u64,
    /// Those that lost their last records, which only the witness file can detect.
    pub left_to_witness: u64,
}

impl fmt::Display for Coverage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { crashes, rotations, recycled, io_errors, refused, harmless, left_to_witness } =
            self;
        write!(
            f,
            "{crashes} power cuts, {rotations} rotations ({recycled} recycled), {io_errors} I/O errors; \
             damage: {refused} refused, {harmless} harmless, {left_to_witness} left to the witness"
        )
    }
}

/// A disk, and the states to which it may recover.
#[derive(Clone)]
struct Image {
    disk: Disk,
    history: History,
}

/// Runs a seed, on a disk that ignores the `omitted` fsyncs.
///
/// # Errors
/// The first violation.
pub fn run(seed: u64, omitted: Option<Fsync>, coverage: &mut Coverage) -> Result<()> {
    world::run(seed, || {
        let rng = &mut StdRng::seed_from_u64(seed);
        let mut image = Image { disk: Disk::new(None), history: History::default() };
        in_process(&image.disk, rng, |_| Ok(SegmentEngine::create(Path::new(LOG)).map(drop)?))?;
        for number in 1..=PROCESSES {
            image = crash_everywhere(image, omitted, coverage, rng)
                .map_err(|why| format!("process {number}: {why}"))?;
        }
        in_process(&image.disk, rng, |_| workload::delete_everything())
    })
}

/// Runs one process, and returns what the next one finds.
fn crash_everywhere(
    Image { disk, history }: Image,
    omitted: Option<Fsync>,
    coverage: &mut Coverage,
    rng: &mut StdRng,
) -> Result<Image> {
    let shared = Arc::new(Mutex::new(Faults::new(history, omitted, *coverage, rng)));
    let (hook, process) = (shared.clone(), shared.clone());
    let hooked = disk.with_hook(move |disk, it| lock(&hook).before(disk, it));
    in_process(&hooked, rng, move |rng| workload::run(&process, rng))?;
    let mut faults = lock(&shared);
    faults.capture(&disk);
    *coverage = faults.coverage;
    for (number, Image { disk, history }) in faults.images.iter().enumerate() {
        let found = recover(&disk.after(Loss::Power, rng), rng);
        let position = found.and_then(|it| history.locate(&it.map_err(refused)?, 0));
        position.map_err(|why| format!("power cut before operation {number}: {why}"))?;
        coverage.crashes += 1;
    }
    for _ in 0..if faults.has_failed { 0 } else { DAMAGES } {
        damage::check(&disk.after(Loss::Power, rng), &faults.history, coverage, rng)?;
    }
    let last = faults.images.len() - 1;
    let chosen = match rng.random_range(0..6) {
        0 => rng.random_range(0..=last.min(6)), // during recovery
        1 | 2 => last,
        _ => rng.random_range(0..=last),
    };
    let Image { disk, history } = faults.images.swap_remove(chosen);
    let loss = if rng.random() { Loss::Power } else { Loss::Process };
    Ok(Image { disk: disk.after(loss, rng), history })
}

/// Reads everything. Writes fail, because opening must leave the evidence of damage in place.
fn recover(disk: &Disk, rng: &mut StdRng) -> Result<std::result::Result<Map, LoadError>> {
    let read_only = disk.with_hook(|_, operation| match operation {
        Operation::Create => Verdict::Proceed, // the lock file
        _ => Verdict::Fail,
    });
    in_process(&read_only, rng, |_| match SegmentEngine::open(Path::new(LOG)) {
        Ok(log) => model::read_all(&log).map(Ok),
        Err(damage @ LoadError::Damaged { .. }) => Ok(Err(damage)),
        Err(error) => Err(error.into()),
    })
}

fn refused(error: impl Error) -> String {
    format!("I-S2: the store does not open: {error}")
}

/// In ascending order, including retired ones.
fn segment_files() -> Result<Vec<PathBuf>> {
    let mut files = segments::files(Path::new(LOG))?;
    files.retain(|it| it.extension().is_some_and(|it| it == "seg"));
    Ok(files)
}

fn in_process<T: 'static>(
    disk: &Disk,
    rng: &mut StdRng,
    main: impl FnOnce(&mut StdRng) -> Result<T> + 'static,
) -> Result<T> {
    let result = Rc::new(Cell::new(None));
    let (returned, mut own_rng) = (result.clone(), StdRng::from_rng(rng));
    let worker = world::with(|it| it.start(1, NodeId(1), disk.clone(), rng.random()));
    world::spawn_task(worker, async move { returned.set(Some(main(&mut own_rng))) });
    let deadline = world::with(|it| it.now()) + 10 * SECOND;
    while let Some(worker) = world::with(|it| it.advance(deadline)) {
        world::step(worker)?;
    }
    world::kill(1);
    result.take().ok_or("the store hangs")?
}
