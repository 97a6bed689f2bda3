//! Watches the archive of a node's scheduled backups.

use crate::sim::{
    plan::Plan,
    tally::Check,
    workload::{check, think, with_cluster},
};
use roadstead::config::BackupSchedule;
use roadstead_backup::{
    Error, Location,
    archive::{Archive, Listing},
    file::Contents,
};
use roadstead_env::fs;
use roadstead_spec::archive::{Content, Object};
use std::{collections::BTreeMap, num::NonZero, time::Duration};

const DIRECTORY: &str = "/backups";

pub(super) fn of(plan: &Plan) -> BackupSchedule {
    let keep = NonZero::<usize>::MIN.saturating_add((plan.seed % 3) as usize);
    BackupSchedule::new(DIRECTORY, Duration::from_secs(1), keep)
}

pub(super) async fn watch() {
    let keep = with_cluster(|it| of(&it.plan).keep.get() as u64);
    let mut known = BTreeMap::<String, Vec<Object>>::new();
    while think(200).await {
        for (name, listing) in list().unwrap_or_default() {
            let (new, old) = (&listing.objects, known.remove(&name).unwrap_or_default());
            let has_ended = old.iter().any(|it| it.content == Content::End);
            for gone in old.iter().filter(|it| !has_ended && !new.contains(it)) {
                // Its state stopped being the newest at least the retention ago.
                let is_superseded = new.iter().any(|next| {
                    next > gone && new.iter().any(|last| next.saved_at + keep <= last.saved_at)
                });
                check(Check::Retention, is_superseded, || {
                    format!("{gone:?} of {name} is deleted with keep = {keep}, leaving {new:?}")
                });
            }
            let read = listing
                .newest()
                .filter(|_| new.last() != old.last())
                .map(|it| it.to_backup(Vec::new()));
            // It may have expired meanwhile.
            if let Some(file) = read.filter(|it| it.as_ref().err().is_none_or(Error::is_damage)) {
                let file = file.unwrap_or_else(|error| panic!("{error}"));
                let contents = Contents::of(&file[..]);
                let is_whole =
                    contents.as_ref().is_ok_and(|it| matches!(it.groups[..], [(_, Some(_))]));
                check(Check::Retention, is_whole, || {
                    format!("the newest base of {name} has {contents:?}")
                });
                with_cluster(|it| it.workloads.library.scheduled = Some(file));
            }
            known.insert(name, listing.objects);
        }
    }
}

/// The directories of all groups in all archives. A lost disk begins another archive.
fn list() -> Option<Vec<(String, Listing)>> {
    let mut all = Vec::new();
    for archive in
        fs::list(DIRECTORY).ok()?.iter().filter_map(|it| Archive::at(&Location::from(it)))
    {
        for subject in archive.subjects().ok()?.iter().filter(|it| it.group().is_some()) {
            all.push((
                format!("{}/{subject}", archive.location()),
                archive.folder(subject).list().ok()?,
            ));
        }
    }
    Some(all)
}
