//! Holds the lock on the data directory, and monitors its disk.

use crate::{
    Data, NodeOptions, StartError,
    flushes::FlushWatch,
    set_aside::{Alarms, Copies},
};
use roadstead_api::types::Alarm;
use roadstead_env::rt::time::Instant;
use roadstead_spec::NodeId;
use roadstead_store::{
    Expected, Local, Reclaimer, Store,
    format::FolderLock,
    space::{Room, SpaceWatch},
};
use std::collections::BTreeMap;
use tokio::sync::oneshot;

/// Implements `LauncherBuilder::replaces`.
pub fn replace_store(options: &NodeOptions, store: u128) -> Result<(), StartError> {
    let Data::Folder(dir) = &options.data else {
        let why = "`LauncherBuilder::replaces` requires a data directory; use `NodeOptions::new`";
        return Err(StartError::Stopped(why.to_owned()));
    };
    Store::replace(dir, Expected { cluster: options.cluster, node: options.node }, store)
        .map_err(|source| StartError::Store { folder: options.data.to_string(), source })
}

/// A node in memory has neither the lock nor the threads.
pub(crate) struct DataDir {
    pub(crate) store_id: u128,
    pub(crate) boot: u64,
    pub(crate) lock: Option<FolderLock>,
    pub(crate) space: Option<SpaceWatch>,
    pub(crate) reclaimer: Option<Reclaimer>,
    pub(crate) flushes: Option<FlushWatch>,
    pub(crate) set_aside: Alarms,
    pub(crate) copies: Copies,
    pub(crate) erasing: Erasing,
    /// Since when the disk runs full.
    pub(crate) short_since: Option<Instant>,
}

impl DataDir {
    /// The log tells once; status and metrics tell as long as it lasts.
    pub(super) fn set_room(&mut self, room: Room) {
        self.reclaimer.iter().for_each(|reclaimer| reclaimer.set_room(room));
        if room == Room::Enough {
            self.short_since = None;
            return tracing::info!("the disk has enough free space again; writes are accepted");
        }
        if self.short_since.is_none() {
            self.short_since = Some(Instant::now());
            tracing::error!("alarm {}: {}", Alarm::NO_SPACE, self.explain_space());
        }
    }

    fn explain_space(&self) -> String {
        self.space.as_ref().map(SpaceWatch::explain).unwrap_or_default()
    }

    pub(super) fn alarm(&self, node: NodeId) -> Option<Alarm> {
        let (since, mut alarm) = (self.short_since?, Alarm::new(Alarm::NO_SPACE, node.0));
        (alarm.seconds, alarm.reason) = (since.elapsed().as_secs_f64(), self.explain_space());
        Some(alarm)
    }

    pub(super) fn reclaim(&self, reply: oneshot::Sender<Result<(), String>>) {
        // A node in memory has nothing to give back.
        let Some(reclaimer) = &self.reclaimer else { return drop(reply.send(Ok(()))) };
        reclaimer.reclaim(Box::new(move |result| {
            let _ = reply.send(result.map_err(|error| error.to_string()));
        }));
    }
}

/// The replicas that the reclaim thread is erasing, and whether it was told to hurry.
pub(crate) type Erasing = BTreeMap<Local, bool>;
