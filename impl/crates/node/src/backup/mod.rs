//! A node's part in backups (`docs/design/backup.md`): it reads a group's data at one moment, does
//! so on a schedule, and begins a restore for an operator.

mod census;
mod duty;
mod remote;
mod reserved;
mod restore;
mod retention;
mod save;
mod schedule;
mod stream;
#[cfg(test)]
mod tests;

pub(crate) use remote::serve;
pub use reserved::reserve_group;
pub(crate) use reserved::{Reservations, read_reserved};
pub use restore::Restoring;
pub use save::Saving;
pub(crate) use save::{View, stored_export};
pub use schedule::keep_schedule;
pub use stream::Chunks;

use roadstead_rt::time::Instant;
use std::{
    sync::{Mutex, MutexGuard, PoisonError},
    time::Duration,
};
use tokio::sync::Semaphore;

/// Groups that are saved at once for each kind of [`Requester`]. Each holds a view, which keeps old
/// data from being reclaimed.
const SAVINGS_MAX: usize = 4;

/// Who wants an export. Slow downloads of clients must not prevent the cluster's backups.
#[derive(Clone, Copy, Debug, serde::Serialize, serde::Deserialize)]
enum Requester {
    Operator,
    Client,
}

/// What the handles of one node share.
#[derive(Debug)]
pub(crate) struct Backups {
    savings: [std::sync::Arc<Semaphore>; 2],
    /// A moment, and the age that the schedule's last good backup had then.
    last: Mutex<Option<(Instant, Duration)>>,
    /// `None` without a schedule.
    duty: Mutex<Option<duty::Duty>>,
    transfers: Mutex<remote::Transfers>,
}

impl Default for Backups {
    fn default() -> Self {
        Self {
            savings: std::array::from_fn(|_| Semaphore::new(SAVINGS_MAX).into()),
            last: Mutex::default(),
            duty: Mutex::default(),
            transfers: Mutex::default(),
        }
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
