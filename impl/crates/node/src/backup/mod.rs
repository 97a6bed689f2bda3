//! A node's part in backups (`docs/design/backup.md`): it reads a group's data at one moment, does
//! so on a schedule, and begins a restore for an operator.

mod restore;
mod retention;
mod save;
mod schedule;

pub use restore::Restoring;
pub use save::Saving;
pub(crate) use save::View;
pub use schedule::keep_schedule;

use roadstead_rt::time::Instant;
use std::{sync::Mutex, time::Duration};
use tokio::sync::Semaphore;

/// Groups that are saved at once. Each holds a view, which keeps old data from being reclaimed.
const SAVINGS_MAX: usize = 4;

/// What the handles of one node share.
#[derive(Debug)]
pub(crate) struct Backups {
    savings: std::sync::Arc<Semaphore>,
    /// A moment, and the age that the schedule's last good backup had then.
    last: Mutex<Option<(Instant, Duration)>>,
}

impl Default for Backups {
    fn default() -> Self {
        Self { savings: Semaphore::new(SAVINGS_MAX).into(), last: Mutex::default() }
    }
}
