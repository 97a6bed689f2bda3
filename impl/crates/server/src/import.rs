//! Finishes an import that release 0.3 has prepared. Other members may have loaded part of it, so it
//! must go through the log, unlike an offline restore. The leader sends the pieces.

use roadstead_api::types::Role;
use roadstead_backup::{Fault, Plan, persist};
use roadstead_base::restore::Progress;
use roadstead_command::failure::Failure;
use roadstead_env::{
    fs,
    rt::time::{Instant, sleep},
};
use roadstead_node::{Data, Handle, NodeOptions, Restoring, reserve_group};
use roadstead_spec::{GroupId, wire::body::Consistency};
use std::{
    fmt::Display,
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

/// How long a step is tried before the log says what it waits for.
const RETRY_TIME: Duration = Duration::from_secs(10);
const PAUSE: Duration = Duration::from_secs(1);
/// Time between two looks at the progress of another member.
const POLL: Duration = Duration::from_millis(100);

/// The files of a snapshot with its plan, if there is one.
pub(crate) struct Import(Option<([PathBuf; 2], Arc<Plan>)>);

impl Import {
    /// Reads the files that `options` name, and closes the group until it has loaded them.
    pub(crate) fn of(options: &NodeOptions) -> Result<Self, Failure> {
        let Some(files) = options.etcd.import.clone() else { return Ok(Self(None)) };
        let failure = |file: &Path, error: &dyn Display| {
            Failure::logged(1, &format!("{}: {error}", file.display()))
        };
        let [snapshot, plan] = &files;
        let stored = fs::read(plan).map_err(|error| failure(plan, &error))?;
        let plan = Plan::of_stored(snapshot, &stored).map_err(|error| failure(snapshot, &error))?;
        if let (Data::Folder(dir), Some(it)) = (&options.data, options.groups.first()) {
            reserve_group(dir, it.group, it.generation).map_err(|error| failure(dir, &error))?;
        }
        Ok(Self(Some((files, Arc::new(plan)))))
    }

    pub(crate) async fn run(self, handle: Handle) -> Result<(), Failure> {
        let Self(Some((files, plan))) = self else { return Ok(()) };
        let group = plan
            .parts()
            .first()
            .and_then(|part| GroupId::new(part.group))
            .unwrap_or(GroupId::DEFAULT);
        let target = Restoring { handle, group, service: roadstead_services::DEFAULT.to_owned() };
        let file = files[0].display();
        tracing::info!(%file, "importing the snapshot; client requests are rejected until the import completes");
        let mut said = None;
        loop {
            match load(&plan, &target).await {
                Ok(()) => break,
                Err(Fault::Final(why)) => return Err(Failure::logged(1, &why)),
                Err(why) if said.replace(why.clone()).as_ref() == Some(&why) => {}
                Err(why) => tracing::warn!(
                    %why,
                    "the snapshot import is waiting for other members; start those that are down. \
                     If the cluster has never served requests, you can also repeat `roadstead etcd \
                     import` on all members"
                ),
            }
            sleep(PAUSE).await;
        }
        tracing::info!(items = plan.items(0), "snapshot import completed");
        // The next start would find the import done, and try this again.
        if let Err(error) = files.iter().try_for_each(fs::remove_file) {
            tracing::warn!(%file, %error, "failed to delete the imported snapshot file");
        }
        Ok(())
    }
}

async fn load(plan: &Arc<Plan>, target: &Restoring) -> Result<(), Fault> {
    let (targets, begin) = (std::slice::from_ref(target), plan.begin(0));
    let mut progress = [persist(RETRY_TIME, async || target.check(begin).await).await?];
    plan.close(targets, &mut progress, RETRY_TIME).await?;
    let mut moved = Instant::now();
    // A leader that has lost its folder has no file, so the others take over if nothing moves.
    while matches!(progress[0], Progress::Loading(_))
        && moved.elapsed() < RETRY_TIME
        && !leads(target).await
    {
        sleep(POLL).await;
        let now = persist(RETRY_TIME, async || target.check(begin).await).await?;
        if std::mem::replace(&mut progress[0], now) != now {
            moved = Instant::now();
        }
    }
    if !matches!(progress[0], Progress::Done | Progress::Changed) {
        plan.load(targets, &mut progress, RETRY_TIME, || ()).await?;
    }
    // The files stay until this member has applied all pieces.
    target.handle.internal().backups().save(target.group, Consistency::Linearizable).await.map(drop)
}

async fn leads(target: &Restoring) -> bool {
    target.handle.group(target.group).await.is_some_and(|it| it.role == Role::Leader)
}
