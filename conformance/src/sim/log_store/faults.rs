//! Watches a process's file operations, and makes some of them fail.

use super::{Coverage, Image, model::History};
use crate::sim::disk::{Disk, Loss, Operation, Verdict};
use rand::{RngExt, SeedableRng, rngs::StdRng};

/// The store's fsyncs. Omitting any kind must cause a violation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
#[non_exhaustive]
pub enum Fsync {
    /// Of a record
    Record,
    /// Of a new segment's header
    Header,
    /// Of the directory, after a new segment was named
    Rename,
    /// Of the seal that ends a segment
    Seal,
    /// Of the newest segment, during recovery
    RecoveredFile,
    /// Of the directory, during recovery
    RecoveredDirectory,
}

pub(super) struct Faults {
    pub(super) history: History,
    /// One for each operation so far.
    pub(super) images: Vec<Image>,
    pub(super) coverage: Coverage,
    pub(super) has_failed: bool,
    /// The number of the only operation that fails. A retry would succeed.
    failure: Option<usize>,
    omitted: Option<Fsync>,
    /// What the next fsync is for, judging by the operation before it.
    next_sync: Fsync,
    rng: StdRng,
}

impl Faults {
    pub(super) fn new(
        history: History,
        omitted: Option<Fsync>,
        coverage: Coverage,
        rng: &mut StdRng,
    ) -> Self {
        Self {
            history,
            images: Vec::new(),
            coverage,
            has_failed: false,
            failure: rng.random_ratio(1, 3).then(|| rng.random_range(1..60)),
            omitted,
            next_sync: Fsync::RecoveredFile,
            rng: StdRng::from_rng(rng),
        }
    }

    pub(super) fn capture(&mut self, disk: &Disk) {
        let disk = disk.after(Loss::Process, &mut self.rng);
        self.images.push(Image { disk, history: self.history.clone() });
    }

    pub(super) fn before(&mut self, disk: &Disk, operation: Operation<'_>) -> Verdict {
        self.capture(disk);
        if self.failure == Some(self.images.len()) {
            self.has_failed = true;
            self.coverage.io_errors += 1;
            return Verdict::Fail;
        }
        let is_omitted = operation == Operation::Sync && self.omitted == Some(self.next_sync);
        self.next_sync = match operation {
            Operation::Write(0, _) => Fsync::Header,
            Operation::Write(_, frame) if frame.get(8..12) == Some(&[u8::MAX; 4]) => Fsync::Seal,
            Operation::Write(..) => Fsync::Record,
            Operation::Rename(from) => {
                self.coverage.rotations += 1;
                self.coverage.recycled += u64::from(from.extension().is_some_and(|it| it == "seg"));
                Fsync::Rename
            }
            Operation::Sync => Fsync::RecoveredDirectory,
            Operation::Create | Operation::Resize | Operation::Remove => self.next_sync,
        };
        if is_omitted { Verdict::Skip } else { Verdict::Proceed }
    }
}
