//! A node's part in backups (`docs/design/backup.md`): it reads a group's data at one moment, does
//! so on a schedule, and begins a restore for an operator.

mod restore;
mod save;
mod schedule;

pub use restore::Restoring;
pub use save::Saving;
pub(crate) use save::View;
pub use schedule::keep_schedule;

use std::{
    sync::Mutex,
    time::{Duration, SystemTime, UNIX_EPOCH},
};
use tokio::sync::Semaphore;

/// Groups that are saved at once. Each holds a view, which keeps old data from being reclaimed.
const SAVINGS_MAX: usize = 4;

/// What the handles of one node share.
#[derive(Debug)]
pub(crate) struct Backups {
    savings: std::sync::Arc<Semaphore>,
    /// When the schedule last made a good backup, or else began; since 1970.
    last: Mutex<Option<Duration>>,
}

impl Default for Backups {
    fn default() -> Self {
        Self { savings: Semaphore::new(SAVINGS_MAX).into(), last: Mutex::default() }
    }
}

#[expect(clippy::disallowed_methods, reason = "a backup outlasts the process, so it has a date")]
fn since_1970() -> Duration {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default()
}
