//! Runs the [archiver](roadstead_backup::archive) while this node is on duty.

use super::{
    Backups, Requester, census,
    duty::{Duty, Standing},
    remote::Call,
};
use crate::{
    options::{Data, NodeOptions, StartError},
    router::{Scope, Target},
};
use bytes::Bytes;
use roadstead_api::catalog::Catalog;
use roadstead_backup::{
    CatalogCopy, Location,
    archive::{Archive, Archiver, Cluster, Listed, Opened, Round, Span, check_recipient},
};
use roadstead_base::settings::S3Options;
use roadstead_env::{
    fs, random,
    rt::{
        time::{Instant, sleep, timeout},
        worker::Executor,
    },
};
use roadstead_kv::NodeRequest;
use roadstead_shard::Operation;
use roadstead_spec::{
    GroupId, NodeId,
    archive::is_on_duty,
    cluster::{BackupSettings, GroupState, Request},
    version::Release,
    wire::body::Consistency,
};
use std::{io, rc::Rc, time::Duration};

/// In the data directory: the [id](BackupSettings::id) of an archive that no catalog names.
const ID_FILE: &str = "archive-id";
/// Time after the start in which a new cluster creates its catalog, and so agrees on one archive.
const START_PAUSE: Duration = Duration::from_secs(10);
/// How often a node looks for new groups and settings.
const TICK: Duration = Duration::from_millis(500);
/// How often it asks who is on duty.
const POLL_MAX: Duration = Duration::from_secs(5);
const DATE_TIMEOUT: Duration = Duration::from_secs(4);

struct Schedule {
    backups: Backups,
    cluster: u128,
    s3: S3Options,
    /// From the node's `[backup]` table.
    configured: Option<BackupSettings>,
}

/// See [`crate::keep_schedule`].
pub(crate) fn prepare_schedule(
    options: &NodeOptions,
) -> Result<impl FnOnce(Backups) + use<>, StartError> {
    let s3 = options.backup.as_ref().map(|it| it.s3.clone()).unwrap_or_default();
    let configured = options.shared_settings().backup.map(|it| *it);
    if let Some(BackupSettings { to, recipients, .. }) = &configured {
        let checked = recipients.iter().try_for_each(|it| check_recipient(it));
        checked.map_err(StartError::system("use [backup] recipients"))?;
        Location::from(to).with_s3(&s3).create_dir().map_err(|error| StartError::System {
            what: "create the [backup] directory",
            source: io::Error::new(error.kind(), format!("{to}: {error}")),
        })?;
    }
    let (cluster, data) = (options.cluster, options.data.clone());
    Ok(move |backups: Backups| {
        backups.shared.duty.lock().age =
            configured.is_some().then(|| (Instant::now(), Duration::ZERO));
        roadstead_env::rt::spawn(Schedule { backups, cluster, s3, configured }.start(data));
    })
}

/// It is lost with the data, so that an empty successor never expires the data's archive.
fn own_id(data: &Data) -> u32 {
    let (id, Data::Folder(directory)) = (random::seed() as u32, data) else {
        return random::seed() as u32;
    };
    let stored =
        fs::read_to_string(directory.join(ID_FILE)).ok().and_then(|it| it.trim().parse().ok());
    stored.unwrap_or_else(|| {
        if let Err(error) = fs::replace(directory, ID_FILE, id.to_string().as_bytes()) {
            tracing::warn!(%error, "failed to write {ID_FILE}; a restart may begin a new archive");
        }
        id
    })
}

/// The time between two rounds. The rest of the lag is for writing.
fn period(settings: &BackupSettings) -> Duration {
    let lag = Duration::from_secs(settings.lag_seconds);
    lag - (lag / 4).max(Duration::from_secs(2)).min(lag / 2)
}

/// The archiver, while this node is on duty.
struct Shift {
    archiver: Rc<Archiver<Backups>>,
    settings: BackupSettings,
    next_round: Instant,
    /// The version of the catalog at the last round.
    revision: Option<u64>,
}

impl Schedule {
    /// A node gets the thread only once backups are on.
    async fn start(mut self, data: Data) {
        let (node, mut catalog) = (self.backups.node().clone(), self.backups.catalog().watch());
        let is_on = |it: &Option<Catalog>| {
            it.as_ref().is_some_and(|it| it.intent.settings().shared.backup.is_some())
        };
        tokio::select! {
            biased;
            () = node.commands.closed() => return,
            () = async {}, if self.configured.is_some() => {}
            _ = catalog.wait_for(is_on) => {}
        }
        let started = Executor::new("backups").spawn(async move || {
            self.configured.iter_mut().for_each(|it| it.id = own_id(&data));
            tokio::select! {
                biased;
                () = node.commands.closed() => {}
                () = self.run() => {}
            }
        });
        if let Err(error) = started {
            tracing::error!(%error, "failed to start the thread of scheduled backups");
        }
    }

    fn shared(&self) -> Option<BackupSettings> {
        let shared = self.backups.catalog().read(|it| it.intent.settings().shared.backup.clone());
        shared.flatten().map(|it| *it)
    }

    async fn run(&self) {
        let (backups, started) = (&self.backups, Instant::now());
        let (mut shift, mut polled) = (None::<Shift>, None::<(Instant, BackupSettings)>);
        loop {
            let _ = timeout(TICK, backups.shared.wake.notified()).await;
            let Some(settings) = self.settings(started).await else {
                if polled.take().is_some() {
                    (shift, *backups.shared.duty.lock()) = (None, Duty::default());
                }
                continue;
            };
            let pause = period(&settings).min(POLL_MAX);
            if polled
                .as_ref()
                .is_none_or(|(at, before)| at.elapsed() >= pause || *before != settings)
            {
                let is_on_duty = self.poll().await;
                shift.take_if(|it| !is_on_duty || it.settings != settings);
                if is_on_duty && shift.is_none() {
                    shift = Some(self.begin_shift(settings.clone()));
                }
                backups.shared.duty.lock().status = shift.as_ref().map(|it| it.archiver.status());
                polled = Some((Instant::now(), settings));
            }
            if let Some(shift) = &mut shift {
                self.work(shift).await;
            }
        }
    }

    /// Those of the catalog, which gets them from a configuration if it has none. `None` if backups
    /// are off, or the catalog may be about to have them.
    async fn settings(&self, started: Instant) -> Option<BackupSettings> {
        let catalog = self.backups.catalog();
        if let Some(mut shared) = self.shared() {
            if let Some(own) = self.configured.as_ref().filter(|_| shared.is_seeded) {
                shared.to.clone_from(&own.to);
            }
            return Some(shared).filter(|it| !it.to.is_empty());
        }
        let configured = self.configured.clone()?;
        if catalog.version() >= Release::CURRENT {
            let (caller, seed) =
                (format!("node {}", catalog.node), Request::SetBackup(configured.into()));
            if let Err(why) = self.backups.cluster.change_cluster(&caller, seed).await {
                tracing::warn!(
                    "failed to record [backup] in the catalog; will retry: {}",
                    why.error
                );
                sleep(POLL_MAX).await;
            }
            return None;
        }
        let is_late = started.elapsed() >= START_PAUSE;
        (is_late || !catalog.is_expected()).then_some(configured)
    }

    /// Returns whether this node is on duty, and learns the age of the archive.
    async fn poll(&self) -> bool {
        self.backups.shared.duty.lock().is_configured = Some(self.configured.is_some());
        let peers = self.backups.ask_peers::<Standing>(Call::Standing).await;
        let Some((own, age)) = self.backups.standing() else { return false };
        let age = peers.iter().filter_map(|it| it.1).chain(age).min();
        let mut duty = self.backups.shared.duty.lock();
        duty.age = age
            .map(|it| (Instant::now(), it))
            .or(duty.age)
            .or(Some((Instant::now(), Duration::ZERO)));
        !self.backups.catalog().is_leaving() && is_on_duty(own, peers.into_iter().map(|it| it.0))
    }

    fn begin_shift(&self, settings: BackupSettings) -> Shift {
        let directory = Location::from(&settings.to).with_s3(&self.s3);
        let archive = Archive::of_cluster(&directory, self.cluster, settings.id);
        tracing::info!(archive = %archive.location(), "this node writes the scheduled backups");
        let archiver = Archiver::new(
            self.backups.clone(),
            self.backups.catalog().node.0,
            archive,
            settings.clone(),
        );
        Shift { archiver, settings, next_round: Instant::now(), revision: None }
    }

    async fn work(&self, shift: &mut Shift) {
        let (duty, now) = (&self.backups.shared.duty, Instant::now());
        let wanted = std::mem::take(&mut duty.lock().wanted);
        let revision = self.backups.catalog().read(|it| it.head.revision);
        let round = if now >= shift.next_round {
            Round::Full
        } else if !wanted.is_empty()
            || revision != shift.revision
            || shift.archiver.has_urgent_groups()
        {
            Round::Partial(wanted)
        } else {
            return;
        };
        let Some(census) = census::take(self.backups.node()).await else { return };
        shift.revision = revision;
        duty.lock().round_since = Some(Instant::now());
        let works = shift.archiver.round(census, &round).await;
        duty.lock().round_since = None;
        if matches!(round, Round::Full) {
            let pause = period(&shift.settings);
            shift.next_round = now + if works { pause } else { pause.min(POLL_MAX) };
        }
    }
}

impl Cluster for Backups {
    async fn catalog(&self) -> Option<CatalogCopy> {
        self.cluster.catalog_copy().await.filter(|it| it.is_current)
    }

    fn has_ended(&self, group: i32, generation: u64) -> bool {
        let has_ended = |catalog: &Catalog| {
            let record = catalog.intent.groups().get(&GroupId::new(group)?)?;
            Some(generation < record.generation + u64::from(record.state == GroupState::Deleted))
        };
        self.catalog().read(has_ended) == Some(Some(true))
    }

    async fn open(&self, listed: &Listed, span: Span) -> Result<Opened, String> {
        let group = listed.subject.group().and_then(|it| GroupId::new(it.0));
        let (group, consistency) = (group.ok_or("it has no id")?, Consistency::Linearizable);
        let mut errors = Vec::new();
        for host in listed.hosts.iter().copied().map(NodeId) {
            let saving = if host == self.catalog().node {
                let saved = self.save_for(Requester::Archiver(span), group, consistency).await;
                saved.map(|it| it.0).map_err(|error| error.to_string())
            } else {
                // A node of the previous release has no journals, and so only bases.
                let is_current = self.catalog().version() >= Release::CURRENT;
                let by = if is_current { Requester::Archiver(span) } else { Requester::Operator };
                self.save_from(host, group, consistency, by).await
            };
            match saving {
                Ok(it)
                    if listed.subject.group()
                        == Some((group.get(), it.export.header.generation)) =>
                {
                    return Ok(Opened {
                        export: it.export,
                        position: it.journal,
                        is_used: it.is_used,
                    });
                }
                Ok(_) => errors.push(format!("node {host} has another generation of it")),
                Err(error) => errors.push(format!("node {host}: {error}")),
            }
        }
        Err(if errors.is_empty() {
            "no reachable node hosts it".to_owned()
        } else {
            errors.join("; ")
        })
    }

    async fn date(&self, group: i32) {
        let Some(group) = GroupId::new(group) else { return };
        let target =
            Target { scope: Scope::Relay, as_node: true, ..Target::new(group, DATE_TIMEOUT) };
        // The next view shows whether it has worked.
        let _ = self
            .router
            .send(target, Operation::Write(NodeRequest::<Bytes>::Time(0).encode()))
            .await;
    }
}
