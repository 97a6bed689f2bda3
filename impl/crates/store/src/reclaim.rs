//! A thread that reclaims disk space: data that groups have deleted still occupies journals and
//! tables. It reclaims what is worth the work, and all that it can when the disk is nearly full or
//! on request. It also erases the data of tenants' deleted replicas.
//!
//! It has normal priority, because its merges hold up compactions, which commits wait for.

mod erasure;

use self::erasure::Erasure;
use super::{
    prefix::Local,
    space::{Disk, Reserve, Room},
};
use roadstead_env::{
    Instant, Worker,
    channel::{self, Receiver, RecvTimeoutError, Sender},
    engine::{Engine, EngineError},
};
use std::{io, path::PathBuf, sync::Arc, time::Duration};

/// Time between two looks at the databases while there is room.
const LOOK_EVERY: Duration = Duration::from_secs(2);
/// The same after a look has failed.
const LOOK_AFTER_FAILURE: Duration = Duration::from_secs(60);
/// Time between two rounds over the databases: in the first one groups compact their logs. It
/// doubles while room stays short, since each round writes a little, too.
const PAUSE_MIN: Duration = Duration::from_secs(1);
const PAUSE_MAX: Duration = Duration::from_secs(30);

/// Hears that space was given back, or why not.
pub type Reclaimed = Box<dyn FnOnce(Result<(), Arc<EngineError>>) + Send>;

/// What the thread is told.
enum Told {
    Room(Room),
    /// To make a round now.
    Now(Reclaimed),
    Erase {
        local: Local,
        is_urgent: bool,
    },
}

/// The running thread. When this is dropped it ends after what it has begun, and nobody waits for
/// that.
#[derive(Debug)]
pub struct Reclaimer {
    told: Sender<Told>,
    thread: Worker,
}

impl Reclaimer {
    /// Starts the thread for the log database and the state database, on whose disk `folder` is.
    /// `state_shrank` hears the size of the latter whenever it has fallen to half or less.
    /// `erased` hears which replicas [`Self::erase`] is done with.
    ///
    /// # Errors
    /// When the system gives no thread.
    pub fn spawn(
        folder: PathBuf,
        reserve: Reserve,
        databases: [Arc<dyn Engine>; 2],
        state_shrank: impl Fn(u64) + Send + 'static,
        erased: impl Fn(Vec<Local>) + Send + 'static,
    ) -> io::Result<Self> {
        let (tell, told) = channel::unbounded();
        let spare = move || Disk::of(&folder).map_or(0, |disk| reserve.spare(disk));
        let thread = Worker::spawn("reclaim", move || {
            reclaim(&told, spare, &databases, state_shrank, erased)
        })?;
        Ok(Self { told: tell, thread })
    }

    /// Tells it how much room there is.
    pub fn set_room(&self, room: Room) {
        let _ = self.told.send(Told::Room(room)); // it ends only by a panic, which it has printed
    }

    /// Gives back what can be given back. All who ask while a round is under way get the next one
    /// together.
    pub fn reclaim(&self, done: Reclaimed) {
        let _ = self.told.send(Told::Now(done));
    }

    /// Erases a replica from the files of both databases. Its keys in the state database must have
    /// been deleted. A later call can make it urgent.
    pub fn erase(&self, local: Local, is_urgent: bool) {
        let _ = self.told.send(Told::Erase { local, is_urgent });
    }

    /// Ends the thread and waits for what it has begun: the databases are free then.
    pub fn stop(self) {
        drop(self.told);
        let _ = self.thread.join();
    }
}

/// Ends with whoever tells it about the room.
fn reclaim(
    told: &Receiver<Told>,
    spare: impl Fn() -> u64,
    databases @ [log, state]: &[Arc<dyn Engine>; 2],
    state_shrank: impl Fn(u64),
    erased: impl Fn(Vec<Local>),
) {
    let (mut room, mut pause, mut look_after) = (Room::Enough, PAUSE_MIN, LOOK_EVERY);
    let (mut erasure, mut is_retrying) = (Erasure::new(Instant::now()), false);
    loop {
        if erasure.due().is_some_and(|due| due <= Instant::now()) {
            match erasure.run(databases, &spare) {
                Ok(replicas) if replicas.is_empty() => {
                    if !std::mem::replace(&mut is_retrying, true) {
                        tracing::info!(
                            "deleted replicas are not erased yet; will retry, which may need \
                             more free disk space"
                        );
                    }
                }
                Ok(replicas) => {
                    is_retrying = false;
                    erased(replicas);
                }
                Err(error) => warn(&error),
            }
        }
        let wait = if room == Room::Enough { look_after } else { pause };
        match told.recv_timeout(erasure.due().map_or(wait, |due| wait.min(due - Instant::now()))) {
            Ok(Told::Erase { local, is_urgent }) => erasure.add(Instant::now(), local, is_urgent),
            Ok(Told::Room(now)) => (room, pause) = (now, PAUSE_MIN),
            Ok(Told::Now(done)) => {
                let mut waiting = vec![done];
                waiting.extend(std::iter::from_fn(|| told.try_recv().ok()).filter_map(|told| {
                    match told {
                        Told::Now(done) => Some(done),
                        Told::Erase { local, is_urgent } => {
                            erasure.add(Instant::now(), local, is_urgent);
                            None
                        }
                        Told::Room(now) => {
                            (room, pause) = (now, PAUSE_MIN);
                            None
                        }
                    }
                }));
                let result = databases.iter().try_for_each(|database| database.reclaim(spare()));
                let result = result.map_err(Arc::new);
                waiting.into_iter().for_each(|done| done(result.clone()));
            }
            Err(RecvTimeoutError::Disconnected) => return,
            Err(RecvTimeoutError::Timeout) if room == Room::Enough => {
                let tidied = state.tidy(spare()).map(|bytes| bytes.map(&state_shrank));
                let result = tidied.and(log.tidy(spare())).inspect_err(warn);
                look_after = if result.is_ok() { LOOK_EVERY } else { LOOK_AFTER_FAILURE };
            }
            Err(RecvTimeoutError::Timeout) => {
                pause = (pause * 2).min(PAUSE_MAX);
                for database in databases {
                    let _ = database.reclaim(spare()).inspect_err(warn);
                }
            }
        }
    }
}

/// Nothing is lost by it. If the disk is broken, the next commit finds out.
fn warn(error: &EngineError) {
    tracing::warn!(%error, "failed to reclaim disk space; will retry");
}

#[cfg(test)]
mod tests;
