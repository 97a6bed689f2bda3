//! A thread that reclaims disk space, when the disk is nearly full or on request: data that groups
//! have deleted still occupies journals and tables.

use super::space::{Disk, Reserve, Room};
use roadstead_base::engine::{Engine, EngineError};
use std::{
    io,
    path::PathBuf,
    sync::{
        Arc,
        mpsc::{Receiver, RecvTimeoutError, Sender, channel},
    },
    thread::{Builder, JoinHandle},
    time::Duration,
};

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
}

/// The running thread. When this is dropped it ends after what it has begun, and nobody waits for
/// that.
#[derive(Debug)]
pub struct Reclaimer {
    told: Sender<Told>,
    thread: JoinHandle<()>,
}

impl Reclaimer {
    /// Starts the thread, which sleeps until it hears that room is short. `folder` is on the
    /// databases' disk.
    ///
    /// # Errors
    /// When the system gives no thread.
    pub fn spawn(
        folder: PathBuf,
        reserve: Reserve,
        databases: [Arc<dyn Engine>; 2],
    ) -> io::Result<Self> {
        let (tell, told) = channel();
        let spare = move || Disk::of(&folder).map_or(0, |disk| reserve.spare(disk));
        let thread = Builder::new()
            .name("reclaim".to_owned())
            .spawn(move || reclaim(&told, spare, &databases))?;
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

    /// Ends the thread and waits for what it has begun: the databases are free then.
    pub fn stop(self) {
        drop(self.told);
        let _ = self.thread.join();
    }
}

/// Ends with whoever tells it about the room.
fn reclaim(told: &Receiver<Told>, spare: impl Fn() -> u64, databases: &[Arc<dyn Engine>; 2]) {
    let (mut room, mut pause) = (Room::Enough, PAUSE_MIN);
    loop {
        let news = if room == Room::Enough {
            told.recv().map_err(RecvTimeoutError::from)
        } else {
            told.recv_timeout(pause)
        };
        match news {
            Ok(Told::Room(now)) => (room, pause) = (now, PAUSE_MIN),
            Ok(Told::Now(done)) => {
                let mut waiting = vec![done];
                waiting.extend(told.try_iter().filter_map(|told| match told {
                    Told::Now(done) => Some(done),
                    Told::Room(now) => {
                        (room, pause) = (now, PAUSE_MIN);
                        None
                    }
                }));
                let result = databases.iter().try_for_each(|database| database.reclaim(spare()));
                let result = result.map_err(Arc::new);
                waiting.into_iter().for_each(|done| done(result.clone()));
            }
            Err(RecvTimeoutError::Disconnected) => return,
            Err(RecvTimeoutError::Timeout) => {
                pause = (pause * 2).min(PAUSE_MAX);
                for database in databases {
                    if let Err(error) = database.reclaim(spare()) {
                        // Nothing is lost by it. If the disk is broken, the next commit finds out.
                        tracing::warn!(%error, "disk space could not be given back; trying on");
                    }
                }
            }
        }
    }
}
