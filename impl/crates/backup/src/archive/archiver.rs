//! Writes the archive, on the node that is on duty. Each group has a task of its own, so none waits
//! for another's failure.

use super::{
    Archive, Archived, Census, Cluster, Listed, Opened, Round, Span, Status, Subject,
    cluster::Contents,
    progress::Progress,
    store::{Store, blocking},
    sweeper::Sweeper,
};
use crate::{Error, Export, file::Header};
use roadstead_env::{
    clock::unix_time,
    rt::{
        task::spawn_local,
        time::{Instant, sleep},
    },
};
use roadstead_spec::{
    archive::{Chain, Content, LISTING_SECONDS, Mark, Object, is_listing_fresh},
    cluster::BackupSettings,
};
use std::{
    cell::{Cell, RefCell},
    collections::{BTreeMap, BTreeSet},
    rc::Rc,
    sync::Arc,
    time::Duration,
};
use tokio::sync::{Mutex, OwnedSemaphorePermit, Semaphore, watch};

/// Groups whose changes are written at a time, and those whose bases are. On a busy node, each
/// spends most of its time in queues.
const CHANGES_MAX: usize = 32;
const BASES_MAX: usize = 4;
/// A new group is tried in every round for this long, since it may still be electing a leader.
const NEW_SECONDS: u64 = 30;
/// A group that could not be read is tried again after this, and not only in the next full round.
const RETRY_PAUSE: Duration = Duration::from_secs(5);
/// A leader dates a journal once per second, and learns that backups are on a little later.
const DATE_PAUSES: [Duration; 2] = [Duration::ZERO, Duration::from_secs(1)];
/// The service in the header of changes, which no restore takes for a whole group.
const CHANGES: &str = "changes";

enum Failure {
    /// Another node may do better.
    Store(Error),
    Group(String),
}

impl From<Error> for Failure {
    fn from(error: Error) -> Self {
        Self::Store(error)
    }
}

struct Group {
    subject: Subject,
    found: Instant,
    /// Locked by the task that writes changes, but not while a base is written.
    progress: Mutex<Progress>,
    has_task: Cell<bool>,
    /// No changes can follow its last object yet.
    is_new: Cell<bool>,
    /// When its last task has failed to read it.
    failed: Cell<Option<Instant>>,
}

/// Writes one archive. It must run on an [executor](roadstead_env::rt::worker::Executor).
pub struct Archiver<C> {
    cluster: C,
    settings: BackupSettings,
    store: Store,
    sweeper: Rc<Sweeper>,
    status: watch::Sender<Status>,
    groups: RefCell<BTreeMap<Subject, Rc<Group>>>,
    changes: Semaphore,
    /// Groups without a leader wait for timeouts, which must not hold up the others.
    leaderless: Semaphore,
    bases: Arc<Semaphore>,
    /// Nothing is written before that. After a total loss, the newest archive is then the one to
    /// restore, even if the nodes have started empty.
    has_data: Cell<bool>,
}

fn now() -> u64 {
    unix_time().as_secs()
}

impl<C: Cluster> Archiver<C> {
    /// Begins without any knowledge of the archive.
    pub fn new(cluster: C, node: u32, archive: Archive, settings: BackupSettings) -> Rc<Self> {
        let status = Status { archive: archive.0.to_string(), node, ..Status::default() };
        let status = watch::Sender::new(status);
        Rc::new(Self {
            cluster,
            store: Store::new(archive, status.clone()),
            sweeper: Sweeper::new(settings.keep_seconds),
            settings,
            status,
            groups: RefCell::default(),
            changes: Semaphore::new(CHANGES_MAX),
            leaderless: Semaphore::new(1),
            bases: Semaphore::new(BASES_MAX).into(),
            has_data: Cell::new(false),
        })
    }

    /// Follows its progress.
    pub fn status(&self) -> watch::Receiver<Status> {
        self.status.subscribe()
    }

    /// Whether a group waits for its first base or another attempt, so that a partial round is worthwhile.
    pub fn has_urgent_groups(&self) -> bool {
        self.status.borrow().error.is_none()
            && self.groups.borrow().values().any(|it| it.is_urgent())
    }

    /// Starts the work that a census calls for. It only waits for one listing, and returns whether
    /// that has succeeded.
    pub async fn round(self: &Rc<Self>, census: Census, round: &Round) -> bool {
        let works = match round {
            Round::Full => self.check_store().await,
            Round::Partial(_) => self.status.borrow().error.is_none(),
        };
        let has_tenants = census.groups.iter().any(|it| it.subject.tenant().is_some());
        self.has_data.set(self.has_data.get() || has_tenants);
        let wanted = BTreeSet::from_iter(census.groups.iter().map(|it| &it.subject));
        self.groups.borrow_mut().retain(|it, _| *it == Subject::Cluster || wanted.contains(it));
        self.status.send_modify(|status| {
            status.has_begun = true;
            let mut before = std::mem::take(&mut status.groups);
            status.groups.extend(wanted.iter().filter_map(|subject| {
                let (id, tenant) =
                    (subject.group()?.0, subject.tenant().map(|it| it.0.to_string()));
                Some((
                    id,
                    before.remove(&id).unwrap_or(Archived {
                        tenant,
                        since: census.time,
                        ..Archived::default()
                    }),
                ))
            }));
        });
        if !works {
            return false;
        }
        for listed in &census.groups {
            let (group, listed) = (self.group(&listed.subject), listed.clone());
            let id = listed.subject.group().map_or(0, |it| it.0);
            if !matches!(round, Round::Partial(ids) if !ids.contains(&id) && !group.is_urgent()) {
                let (time, has_journal) =
                    (census.time, census.has_journals && listed.subject.tenant().is_some());
                self.start(group, async move |it, group| {
                    it.advance(group, &listed, time, has_journal).await
                });
            }
        }
        let cluster = self.group(&Subject::Cluster);
        if cluster.is_urgent() || !matches!(round, Round::Partial(ids) if ids.is_empty()) {
            self.start(cluster, async move |it, group| it.describe(group, census).await);
        }
        true
    }

    fn group(&self, subject: &Subject) -> Rc<Group> {
        let new = || {
            let (subject, found, progress) = (subject.clone(), Instant::now(), Mutex::default());
            let (has_task, is_new, failed) = (false.into(), true.into(), None.into());
            Rc::new(Group { subject, found, progress, has_task, is_new, failed })
        };
        Rc::clone(self.groups.borrow_mut().entry(subject.clone()).or_insert_with(new))
    }

    /// Also starts to delete the archives of groups that have ended.
    async fn check_store(&self) -> bool {
        let Some(mut subjects) = self.store.check().await else { return false };
        subjects.retain(|it| {
            it.group().is_some_and(|(id, generation)| self.cluster.has_ended(id, generation))
        });
        self.sweeper.start(self.store.archive(), subjects);
        true
    }

    /// Runs a group's task, unless the last one is still at work.
    fn start(
        self: &Rc<Self>,
        group: Rc<Group>,
        task: impl AsyncFnOnce(&Rc<Self>, &Rc<Group>) -> Result<(), Failure> + 'static,
    ) {
        if !group.has_task.replace(true) {
            group.failed.set(None);
            let this = Rc::clone(self);
            spawn_local(async move {
                let outcome = task(&this, &group).await;
                this.publish(&group, outcome).await;
                group.has_task.set(false);
            });
        }
    }

    async fn publish(&self, group: &Group, outcome: Result<(), Failure>) {
        let mut progress = group.progress.lock().await;
        let error = outcome.err().map(|failure| match failure {
            Failure::Group(why) => {
                group.failed.set(Some(Instant::now()));
                why
            }
            Failure::Store(error) => {
                progress.listed = None;
                self.store.note_failure(&error);
                error.to_string()
            }
        });
        let Some((id, _)) = group.subject.group() else { return };
        self.status.send_modify(|status| {
            let Some(archived) = status.groups.get_mut(&id) else { return };
            if progress.awaits_base != Some(true) {
                archived.restorable_at = (progress.until > 0).then_some(progress.until);
                archived.object = progress.head().map_or(0, |it| it.number);
            }
            if let (None, Some(error)) = (&archived.error, &error) {
                let subject = group.subject.label();
                tracing::debug!(subject, error, "failed to back up a group; will retry");
            }
            archived.error = error;
        });
    }

    /// Reads the directory again if the knowledge of it is too old, and deletes what has expired.
    async fn list(&self, group: &Group, progress: &mut Progress) -> Result<(), Error> {
        let (keep, age) =
            (self.settings.keep_seconds, progress.listed.map(|it| it.elapsed().as_secs()));
        if age.is_some_and(|it| is_listing_fresh(it, keep)) || progress.awaits_base.is_some() {
            return Ok(());
        }
        let (folder, begun) = (self.store.folder(&group.subject), Instant::now());
        let listing = blocking(move || folder.list()).await?;
        progress.continue_from(&listing);
        progress.listed = Some(begun);
        let expired = listing.files[..progress.expire(&listing, now(), keep)].iter();
        let expired = expired.map(|it| it.0.clone());
        let is_abandoned = |it: &Object| now().abs_diff(it.saved_at) > keep.min(LISTING_SECONDS);
        let abandoned = listing.unfinished.iter().filter(|it| is_abandoned(&it.0));
        let names = Vec::from_iter(expired.chain(abandoned.map(|it| it.1.clone())));
        if !names.is_empty() {
            let folder = listing.folder;
            spawn_local(async move {
                if let Err(error) =
                    blocking(move || folder.remove(names.iter().map(String::as_str))).await
                {
                    tracing::warn!(%error, "failed to delete an expired backup");
                }
            });
        }
        Ok(())
    }

    /// Writes what a group has done since its last object.
    async fn advance(
        self: &Rc<Self>,
        group: &Rc<Group>,
        listed: &Listed,
        time: u64,
        has_journal: bool,
    ) -> Result<(), Failure> {
        let mut progress = group.progress.lock().await;
        if listed.applied.is_some() && listed.applied == progress.seen {
            progress.until = progress.until.max(time);
            return Ok(());
        }
        let lane = if listed.applied.is_some() { &self.changes } else { &self.leaderless };
        let turn = lane.acquire().await;
        self.list(group, &mut progress).await?;
        let BackupSettings { interval_seconds: interval, keep_seconds: keep, .. } = self.settings;
        let chain = Chain::new(&progress.path);
        let is_base_due = chain.is_base_due(|at| progress.bytes[at], now(), interval, keep);
        let head = progress.head();
        if let Some(head) = head.filter(|it| has_journal && it.to.entry > 0) {
            group.is_new.set(false);
            let may_begin = is_base_due && progress.awaits_base.is_none();
            let permit =
                may_begin.then(|| Arc::clone(&self.bases).try_acquire_owned().ok()).flatten();
            let base = match permit {
                Some(permit) => Some((self.open(listed, Span::Base).await?, permit)),
                None => None,
            };
            let to = base.as_ref().map(|it| it.0.1.position.mark);
            let (saved_at, changes) = self.open(listed, Span::Changes(head.to, to)).await?;
            if changes.position.continues {
                // The base has the earlier view, in which the changes end too.
                let saved_at = base.as_ref().map_or(saved_at, |it| it.0.0);
                let to = to.unwrap_or(changes.position.mark);
                if to != head.to {
                    let object = progress.object(
                        saved_at,
                        &changes.export,
                        to,
                        Content::Changes { from: head.to },
                    );
                    let bytes = self.write(group, object, changes.export).await?;
                    progress.push(object, bytes);
                    base.into_iter().for_each(|(base, permit)| {
                        self.start_base(group, &mut progress, base, permit)
                    });
                }
                (progress.seen, progress.until) = (listed.applied, progress.until.max(saved_at));
                return Ok(());
            }
        } else if !has_journal {
            group.is_new.set(head.is_none());
            if !is_base_due {
                if listed.applied.map(|it| it.1) == head.map(|it| it.applied) {
                    (progress.seen, progress.until) = (listed.applied, time);
                }
                return Ok(());
            }
        }
        if progress.awaits_base.is_some() {
            return Ok(());
        }
        drop(turn);
        let _turn = if listed.applied.is_none() { lane.acquire().await.ok() } else { None };
        let Ok(permit) = Arc::clone(&self.bases).acquire_owned().await else { return Ok(()) };
        let mut base = self.open(listed, Span::Base).await?;
        for pause in DATE_PAUSES {
            if has_journal && base.1.position.mark.entry == 0 {
                drop(base);
                sleep(pause).await;
                self.cluster.date(listed.subject.group().map_or(0, |it| it.0)).await;
                base = self.open(listed, Span::Base).await?;
            }
        }
        if has_journal && base.1.position.mark.entry == 0 && !is_base_due {
            return Err(Failure::Group("its leader has not begun its journal yet".to_owned()));
        }
        self.has_data.set(self.has_data.get() || base.1.is_used);
        let is_same =
            !has_journal && head.is_some_and(|it| it.applied == base.1.export.header.applied);
        if is_same || !self.has_data.get() {
            group.is_new.set(false);
            progress.until = base.0;
            progress.seen = listed.applied.filter(|_| is_same);
            return Ok(());
        }
        progress.seen = listed.applied.filter(|_| !has_journal || base.1.position.mark.entry > 0);
        self.start_base(group, &mut progress, base, permit);
        Ok(())
    }

    /// Returns the view with a time before it.
    async fn open(&self, listed: &Listed, span: Span) -> Result<(u64, Opened), Failure> {
        let time = now();
        Ok((time, self.cluster.open(listed, span).await.map_err(Failure::Group)?))
    }

    /// Writes a base in the background. The changes after it need not wait.
    fn start_base(
        self: &Rc<Self>,
        group: &Rc<Group>,
        progress: &mut Progress,
        (saved_at, base): (u64, Opened),
        permit: OwnedSemaphorePermit,
    ) {
        let mark = base.position.mark;
        let to = if mark.entry > 0 { mark } else { Mark { time: saved_at, ..mark } };
        let follows_gap = progress.head().is_none_or(|it| it.to != to);
        let (after, until) = (progress.head().map_or(0, |it| it.number), progress.until);
        let object =
            progress.object(saved_at, &base.export, to, Content::Base { after, since: until });
        progress.push(object, 0);
        progress.awaits_base = Some(follows_gap);
        let (this, group) = (Rc::clone(self), Rc::clone(group));
        spawn_local(async move {
            let written = this.write(&group, object, base.export).await;
            drop(permit);
            let mut progress = group.progress.lock().await;
            (progress.awaits_base, progress.listed) = (None, None);
            if written.is_err() && follows_gap {
                progress.abandon(object, until);
            }
            let listed = this.list(&group, &mut progress).await;
            drop(progress);
            this.publish(&group, written.and(listed.map_err(Failure::Store))).await;
        });
    }

    async fn write(
        &self,
        group: &Group,
        object: Object,
        mut export: Export,
    ) -> Result<u64, Failure> {
        if matches!(object.content, Content::Changes { .. }) {
            export.header = Header { service: CHANGES.to_owned(), ..export.header };
        }
        let (folder, recipients) =
            (self.store.folder(&group.subject), self.settings.recipients.clone());
        let written = blocking(move || {
            folder.write(&object, &recipients, |mut file| match file.group(export)? {
                Ok(_) => file.finish().map(|_| Ok(())),
                Err(why) => Ok(Err(why)),
            })
        });
        let (_, bytes) = written.await?.map_err(Failure::Group)?;
        self.store.note_write();
        Ok(bytes)
    }

    /// Writes the catalog and the list of groups, if they have changed.
    async fn describe(&self, group: &Group, census: Census) -> Result<(), Failure> {
        let Census { groups, mut manifest, head, .. } = census;
        let subjects = Vec::from_iter(groups.iter().map(|it| it.subject.to_string()));
        let json = serde_json::to_vec(&(&subjects, &manifest.elsewhere, &manifest.silent, head));
        let digest = u64::from(crc32fast::hash(&json.unwrap_or_default()));
        let mut progress = group.progress.lock().await;
        if !self.has_data.get() || progress.head().is_some_and(|it| it.applied == digest) {
            return Ok(());
        }
        self.list(group, &mut progress).await?;
        if head.is_some() {
            // An outdated copy must not become the newest.
            let Some(catalog) = self.cluster.catalog().await else { return Ok(()) };
            manifest.catalog = Some(catalog);
        }
        let (time, recipients) = (unix_time(), self.settings.recipients.clone());
        let object = Object {
            number: progress.next_number(time.as_millis() as u64),
            saved_at: time.as_secs(),
            applied: digest,
            to: Mark { time: time.as_secs(), ..Mark::default() },
            content: Content::Base { after: 0, since: 0 },
        };
        let (folder, contents) =
            (self.store.folder(&group.subject), Contents { subjects, manifest });
        let _ = blocking(move || {
            folder.write(&object, &recipients, |it| contents.write_to(it).map(Ok))
        })
        .await?;
        progress.path = vec![object];
        group.is_new.set(false);
        Ok(())
    }
}

impl Group {
    fn is_urgent(&self) -> bool {
        (self.is_new.get() && self.found.elapsed().as_secs() < NEW_SECONDS)
            || self.failed.get().is_some_and(|it| it.elapsed() >= RETRY_PAUSE)
    }
}

impl<C> std::fmt::Debug for Archiver<C> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Archiver").field("store", &self.store).finish_non_exhaustive()
    }
}
