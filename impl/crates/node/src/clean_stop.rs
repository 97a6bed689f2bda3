//! The file `clean-stop`, which tells the next start that the state database has lost nothing.
//!
//! It names the store and the boot that wrote it. So it needs no removal, and any later start, also
//! by another release or an offline command, makes it void.

use crate::Data;
use roadstead_env::{engine::Engine, fs};
use roadstead_store::{Local, Store};
use serde::{Deserialize, Serialize};
use std::{collections::BTreeSet, io};

const FILE: &str = "clean-stop";

#[derive(Serialize, Deserialize)]
pub(crate) struct CleanStop {
    pub(crate) store: u128,
    pub(crate) boot: u64,
    /// The replicas that were behind what they had acknowledged or served even so.
    pub(crate) behind: BTreeSet<Local>,
}

impl CleanStop {
    /// Nothing may be applied afterwards.
    pub(crate) fn write(&self, data: &Data, state: &dyn Engine) {
        let Data::Folder(dir) = data else { return };
        let synced = state.sync().map_err(io::Error::other);
        if let Err(error) = synced.and_then(|_| fs::replace(dir, FILE, &serde_json::to_vec(self)?))
        {
            tracing::info!(%error, "failed to save the file {FILE}; the next start is as after a crash");
        }
    }
}

/// The replicas whose state may be older than one that they have acknowledged or served. Those of a
/// directory that was just restored have served nothing.
pub(crate) fn crashed_replicas(data: &Data, store: &Store, is_just_restored: bool) -> Vec<Local> {
    let (Data::Folder(dir), false) = (data, is_just_restored) else { return Vec::new() };
    let read = fs::read(dir.join(FILE)).ok();
    let stop = read.and_then(|it| serde_json::from_slice::<CleanStop>(&it).ok());
    let stop = stop.filter(|it| it.store == store.identity.store && it.boot == store.boot - 1);
    let stored = store.groups.iter().map(|it| it.record.local);
    stored.filter(|local| stop.as_ref().is_none_or(|it| it.behind.contains(local))).collect()
}
