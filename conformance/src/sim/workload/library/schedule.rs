//! Watches the directory of a node's scheduled backups.

use crate::sim::{
    plan::Plan,
    tally::Check,
    workload::{check, think, with_cluster},
};
use roadstead::config::BackupSchedule;
use roadstead_backup::file::Contents;
use roadstead_base::env::fs;
use roadstead_spec::NodeId;
use std::{
    collections::{BTreeMap, BTreeSet},
    num::NonZero,
    path::{Path, PathBuf},
    time::Duration,
};

const DIRECTORY: &str = "/backups";

pub(super) fn of(plan: &Plan) -> BackupSchedule {
    let keep = NonZero::<usize>::MIN.saturating_add((plan.seed % 3) as usize);
    BackupSchedule::new(DIRECTORY, Duration::from_secs(1), keep)
}

#[derive(Clone, Debug)]
struct File {
    /// The poll that first saw it. Names cannot give the order, since the wall clock may be wrong.
    poll: u64,
    is_complete: bool,
    /// With their generations.
    groups: BTreeSet<(i32, u64)>,
}

type Files = BTreeMap<PathBuf, File>;

pub(super) async fn watch(node: NodeId) {
    let keep = with_cluster(|it| of(&it.plan).keep.get());
    let (mut old, mut replicas, mut stable_since, mut poll) = (Files::new(), None, 0, 0);
    while think(200).await {
        poll += 1;
        let Some(new) = list(&old, poll) else { continue };
        for (path, gone) in old.iter().filter(|(path, _)| !new.contains_key(*path)) {
            let newer = || new.values().filter(|it| it.poll >= gone.poll);
            let is_old = !gone.is_complete || newer().filter(|it| it.is_complete).count() >= keep;
            let is_covered = gone.groups.iter().all(|id| newer().any(|it| it.groups.contains(id)));
            check(Check::Retention, is_old && is_covered, || {
                format!("{path:?} ({gone:?}) is deleted with keep = {keep}, leaving {new:?}")
            });
        }
        // Backups from before a crash, or of a replica that is gone, may stay.
        let now = with_cluster(|it| {
            it.inspect(node, |it| {
                Some(Vec::from_iter(it.registry.groups().map(|it| (it.local, it.incarnation))))
            })
        });
        if replicas != now {
            (replicas, stable_since) = (now, poll);
        }
        // One more was under way at that time, and the newest appears before its deletions.
        let recent = new.values().filter(|it| it.is_complete && it.poll > stable_since).count();
        check(Check::Retention, recent <= keep + 2, || format!("keep = {keep} leaves {new:?}"));
        old = new;
    }
}

/// `None` if a file was deleted meanwhile.
fn list(known: &Files, poll: u64) -> Option<Files> {
    let paths = fs::list(DIRECTORY).ok()?.into_iter();
    let finished = paths.filter(|it| it.extension().is_some_and(|it| it != "part"));
    finished
        .map(|it| Some((it.clone(), known.get(&it).cloned().or_else(|| read(&it, poll))?)))
        .collect()
}

fn read(path: &Path, poll: u64) -> Option<File> {
    let (bytes, is_complete) = (fs::read(path).ok()?, path.extension()? == "backup");
    let contents = Contents::of(&bytes[..]);
    let manifest = contents.as_ref().ok().and_then(|it| it.manifest.as_ref());
    let holds = manifest.is_some_and(|it| it.failed.is_empty() == is_complete);
    check(Check::Retention, holds, || format!("{path:?} has {contents:?}"));
    with_cluster(|it| it.workloads.library.scheduled = Some(bytes));
    let whole = contents.ok()?.groups.into_iter().filter(|(_, totals)| totals.is_some());
    Some(File {
        poll,
        is_complete,
        groups: whole.map(|(it, _)| (it.group, it.generation)).collect(),
    })
}
