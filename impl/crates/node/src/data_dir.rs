//! Holds the lock on the data directory, and monitors its disk.

use super::{alarms::FlushWatch, set_aside};
use roadstead_base::api_types::{Alarm, AlarmKind};
use roadstead_rt::time::Instant;
use roadstead_store::{
    Reclaimer,
    format::FolderLock,
    space::{Room, SpaceWatch},
};
use tokio::sync::oneshot;

/// A node in memory has neither the lock nor the threads.
pub(crate) struct DataDir {
    pub(crate) lock: Option<FolderLock>,
    pub(crate) space: Option<SpaceWatch>,
    pub(crate) reclaimer: Option<Reclaimer>,
    pub(crate) flushes: Option<FlushWatch>,
    pub(crate) set_aside: set_aside::Alarms,
    /// Since when the disk runs full.
    pub(crate) short_since: Option<Instant>,
}

impl DataDir {
    /// The log tells once; status and metrics tell as long as it lasts.
    pub(super) fn set_room(&mut self, room: Room) {
        self.reclaimer.iter().for_each(|reclaimer| reclaimer.set_room(room));
        if room == Room::Enough {
            self.short_since = None;
            return tracing::info!("there is room on the disk again; writes are accepted");
        }
        if self.short_since.is_none() {
            self.short_since = Some(Instant::now());
            tracing::error!("alarm {}: {}", AlarmKind::NoSpace, self.explain_space());
        }
    }

    fn explain_space(&self) -> String {
        self.space.as_ref().map(SpaceWatch::explain).unwrap_or_default()
    }

    pub(super) fn alarms(&self) -> Vec<Alarm> {
        let no_space = |since: Instant| Alarm {
            kind: AlarmKind::NoSpace,
            seconds: since.elapsed().as_secs_f64(),
            reason: self.explain_space(),
        };
        self.short_since.map(no_space).into_iter().collect()
    }

    pub(super) fn reclaim(&self, reply: oneshot::Sender<Result<(), String>>) {
        // A node in memory has nothing to give back.
        let Some(reclaimer) = &self.reclaimer else { return drop(reply.send(Ok(()))) };
        reclaimer.reclaim(Box::new(move |result| {
            let _ = reply.send(result.map_err(|error| error.to_string()));
        }));
    }
}
