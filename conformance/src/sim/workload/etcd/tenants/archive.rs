//! Restores random points of a tenant's archive, and compares them with its timeline.

use super::{bounded, healthy};
use crate::sim::{
    disk::STORE,
    plan::Plan,
    tally::Check,
    workload::{
        draw,
        etcd::{
            chance, pick,
            restore::{Group, backup::contents},
        },
        expect, handle, retry, think,
    },
};
use roadstead_backup::{
    Location, Source,
    archive::{Archive, Listing, Point},
};
use roadstead_base::settings::S3Options;
use roadstead_spec::{
    archive::Goal,
    cluster::{BackupChange, Request},
};

impl Plan {
    /// Otherwise nothing expires, whatever the clocks do.
    const fn has_short_retention(&self) -> bool {
        self.seed.is_multiple_of(2)
    }
}

pub(super) async fn turn_on(plan: &Plan) {
    expect(&[Check::ArchivePoint, Check::ArchiveRetention, Check::ArchiveLag]);
    let mut change = BackupChange::default();
    change.to = Some(STORE.to_owned());
    change.keep_seconds = Some(if plan.has_short_retention() { draw(1..4) } else { 1 << 30 });
    (change.lag_seconds, change.interval_seconds) = (Some(1), Some(1));
    let set = retry(async || {
        let (node, request) = (handle(pick(&healthy()))?, Request::SetBackup(change.clone()));
        Box::pin(node.change_cluster("the operator", request)).await.ok()
    });
    bounded(Check::Service, "the start of backups".into(), set).await;
}

impl Group<'_> {
    /// The clients' machine reads the store without faults and in no time, so nothing may fail.
    fn listing(&self) -> Option<Listing> {
        let mut options = S3Options::default();
        options.temp_dir = Some("/".into());
        let store = Location::from(STORE).with_s3(&options);
        let archive = Archive::at(&store.join(&store.entries().ok()?.first()?.name))?;
        let subjects = archive.subjects().expect("the store can be listed");
        let own = subjects.iter().find(|it| it.group().is_some_and(|it| it.0 == self.id()))?;
        Some(archive.folder(own).list().expect("its objects have valid names"))
    }

    /// Returns the point's revision.
    fn verify_point(&self, point: &Point) -> Option<i64> {
        let source = point.state(&[]).and_then(|it| Source::of_state(&STORE.into(), it));
        self.check(Check::ArchivePoint, source.is_ok(), || format!("{point:?} gives {source:?}"));
        let (revision, keys) = contents(&source.ok()?);
        self.observe(Check::ArchivePoint, revision, &keys);
        Some(revision)
    }

    /// Never ends, in a run that has an archive.
    pub(super) async fn watch_archive(&self, plan: &Plan) {
        if !plan.has_archive {
            return;
        }
        let (mut newest, mut restored) = (None, Vec::new());
        loop {
            think(300).await;
            let Some(listing) = self.listing() else { continue };
            let reached = highest(&listing);
            self.check(Check::ArchiveRetention, reached >= newest, || {
                format!("the archive had revision {newest:?}, and has {:?}", listing.objects)
            });
            newest = reached;
            if listing.objects.is_empty() {
                continue;
            }
            let object = pick(&listing.objects);
            let goal = match chance(2) {
                true => Goal::Time(object.saved_at - draw(0..2)),
                false => Goal::Revision(object.to.revision - draw(0..4)),
            };
            if let Ok(point) = listing.find(goal, 0)
                && let Some(revision) = self.verify_point(&point)
                && let Goal::Revision(wanted) = goal
            {
                self.check(Check::ArchivePoint, revision == wanted, || {
                    format!("revision {wanted} is restored as {revision}")
                });
                restored.push(wanted);
            }
            for revision in restored.iter().filter(|_| !plan.has_short_retention()) {
                let is_kept = listing.find(Goal::Revision(*revision), 0).is_ok();
                self.check(Check::ArchiveRetention, is_kept, || {
                    format!("revision {revision} is no longer in {:?}", listing.objects)
                });
            }
        }
    }

    /// Once its clients have stopped.
    pub(super) async fn await_archive(&self) {
        let last = Some(self.step("last write", self.await_write()).await);
        let archived =
            retry(async || self.listing()?.newest().filter(|it| self.verify_point(it) >= last));
        bounded(Check::ArchiveLag, format!("the backup of group {}", self.id()), archived).await;
    }
}

fn highest(listing: &Listing) -> Option<i64> {
    let (chain, objects) = (listing.chain(), listing.objects.iter().enumerate());
    objects.filter(|it| chain.is_restorable(it.0)).map(|it| it.1.to.revision).max()
}
