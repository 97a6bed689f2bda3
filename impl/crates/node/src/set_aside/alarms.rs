//! The alarm `set_aside`. Each file in `set-aside/` is one, so the alarm is durable before the
//! member's data is deleted. Clearing it moves the file to `set-aside/cleared/`.

use super::{DIRECTORY, SetAsideHandler, copies::files};
use crate::options::Data;
use parking_lot::{Mutex, MutexGuard};
use roadstead_api::types::Alarm;
use roadstead_env::{fs, rt::time::Instant};
use roadstead_spec::{GroupId, NodeId};
use roadstead_store::format::sync_folder;
use std::{
    collections::BTreeMap,
    io,
    path::{Path, PathBuf},
    sync::Arc,
};
use tokio::sync::oneshot;

/// Since when each is raised. A node in memory has no file.
type Raised = BTreeMap<(GroupId, Option<PathBuf>), Instant>;

#[derive(Clone, Default)]
pub(crate) struct Alarms(Arc<Mutex<Raised>>);

impl Alarms {
    /// Raises those that were not cleared before this start.
    pub(crate) fn load(data: &Data) -> io::Result<Self> {
        let alarms = Self::default();
        let Data::Folder(dir) = data else { return Ok(alarms) };
        for (group, file) in files(&dir.join(DIRECTORY))? {
            // Release 0.3 also wrote `.state` files.
            if file.extension().is_some_and(|it| it == "backup" || it == "state") {
                alarms.raise(group, Some(file));
            }
        }
        Ok(alarms)
    }

    pub(super) fn raise(&self, group: GroupId, file: Option<PathBuf>) {
        let reason = explain(group, file.as_deref());
        tracing::error!(%group, "alarm {}: {reason}", Alarm::SET_ASIDE);
        self.lock().insert((group, file), Instant::now());
    }

    /// The group's files have been deleted.
    pub(super) fn forget(&self, group: GroupId) {
        self.lock().retain(|key, _| key.0 != group);
    }

    pub(crate) fn list(&self, node: NodeId) -> Vec<Alarm> {
        Vec::from_iter(self.lock().iter().map(|((group, file), since)| {
            let mut alarm = Alarm::new(Alarm::SET_ASIDE, node.0);
            (alarm.group, alarm.seconds) = (Some(group.get()), since.elapsed().as_secs_f64());
            let reason = explain(*group, file.as_deref());
            alarm.reason = format!(
                "{reason}; recover any data that you need, then run `roadstead node clear-alarm \
                 {node}`"
            );
            alarm
        }))
    }

    /// Waits for the disk.
    fn clear(&self) -> io::Result<Vec<GroupId>> {
        let (raised, mut groups) = (self.lock().clone(), Vec::new());
        for key @ (group, file) in raised.keys() {
            file.as_deref().map_or(Ok(()), archive)?;
            self.lock().remove(key);
            tracing::info!(%group, "alarm {} is cleared", Alarm::SET_ASIDE);
            groups.push(*group);
        }
        groups.dedup();
        Ok(groups)
    }

    fn lock(&self) -> MutexGuard<'_, Raised> {
        self.0.lock()
    }
}

fn explain(group: GroupId, file: Option<&Path>) -> String {
    let fate = file
        .map_or("was discarded because this node has no data directory".to_owned(), |file| {
            format!("was saved to {}", file.display())
        });
    format!(
        "this replica's history diverged from that of group {group}; its data {fate}, and may \
         include acknowledged writes that the group lacks"
    )
}

fn archive(file: &Path) -> io::Result<()> {
    if !fs::exists(file)? {
        return Ok(()); // the operator has taken it away
    }
    let cleared = file.with_file_name("cleared");
    fs::create_dir_all(&cleared)?;
    fs::rename(file, cleared.join(file.file_name().unwrap_or_default()))?;
    cleared.ancestors().take(2).try_for_each(sync_folder).map_err(io::Error::other)
}

impl SetAsideHandler<'_> {
    pub(crate) fn clear_alarms(&self, reply: oneshot::Sender<io::Result<Vec<GroupId>>>) {
        let alarms = self.alarms.clone();
        // A refused job drops the reply, which tells the caller.
        let _ = self.readers.background.run(move || drop(reply.send(alarms.clear())));
    }
}
