//! Stores for which contract groups this node's JSON-RPC returns the hash of a duplicate
//! transaction, and no error. Groups that are older than the setting start out that way.
//!
//! The setting is not replicated: it changes only a response.

use crate::options::Data;
use parking_lot::{Mutex, MutexGuard};
use roadstead_env::{fs, rt::worker};
use roadstead_spec::GroupId;
use roadstead_store::{GroupRecord, record};
use std::{collections::BTreeSet, io, path::PathBuf, sync::Arc};

/// In the data directory.
const FILE: &str = "contract-duplicates";

/// A group and its generation.
type Key = (GroupId, u64);

#[derive(Debug, Default)]
pub(crate) struct Settings {
    directory: Option<PathBuf>,
    accepting: Mutex<BTreeSet<Key>>,
    /// Held during a write, so that readers do not wait for the disk.
    writing: Arc<tokio::sync::Mutex<()>>,
}

impl Settings {
    /// To be called before any group is created: without the file, `existing` are the groups of an
    /// earlier release.
    pub(crate) fn open<'a>(data: &Data, existing: impl Iterator<Item = &'a GroupRecord>) -> Self {
        let Data::Folder(directory) = data else { return Self::default() };
        let settings = Self { directory: Some(directory.clone()), ..Self::default() };
        let opened = match fs::read(directory.join(FILE)) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                let contracts = existing.filter(|it| it.service == "contract");
                settings.accepting().extend(contracts.map(|it| (it.group, it.generation)));
                settings.store(&settings.accepting())
            }
            read => read
                .and_then(|it| record::decode(FILE.as_bytes(), &it).map_err(io::Error::other))
                .map(|groups| *settings.accepting() = groups),
        };
        if let Err(error) = opened {
            tracing::warn!(
                %error,
                "failed to load or create the file {FILE}, so this node's response to duplicate \
                 transactions may have changed; set it for each contract group with `roadstead \
                 contract duplicates RESPONSE --group GROUP`, where RESPONSE is `error` or `hash`"
            );
        }
        settings
    }

    fn accepting(&self) -> MutexGuard<'_, BTreeSet<Key>> {
        self.accepting.lock()
    }

    fn store(&self, groups: &BTreeSet<Key>) -> io::Result<()> {
        let Some(directory) = &self.directory else { return Ok(()) };
        let bytes = record::encode(FILE.as_bytes(), groups).map_err(io::Error::other)?;
        fs::replace(directory, FILE, &bytes)
    }

    fn set(&self, group: Key, refuses: bool) -> io::Result<()> {
        let mut groups = self.accepting().clone();
        groups.retain(|it| it.0 != group.0);
        groups.extend((!refuses).then_some(group));
        self.store(&groups).map(|()| *self.accepting() = groups)
    }

    pub(crate) fn refuses(&self, group: Key) -> bool {
        !self.accepting().contains(&group)
    }

    pub(crate) async fn set_refuses(self: Arc<Self>, group: Key, refuses: bool) -> io::Result<()> {
        let writing = Arc::clone(&self.writing).lock_owned().await;
        let (_, done) = worker::run("settings", move || {
            let _writing = writing;
            self.set(group, refuses)
        })?;
        done.await.map_err(io::Error::other)?
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Handle;
    use crate::tests::{detached, id, raft, run, stepped};

    #[test]
    fn only_contract_groups_older_than_the_file_accept_duplicates_by_default() {
        run(async {
            let node = stepped(&[1, 2, 3].map(|it| raft(it, "text", &[1]))).await;
            let mut records = Vec::from_iter(node.registry.groups().cloned());
            records[..2].iter_mut().for_each(|it| it.service = "contract".to_owned());
            let dir = tempfile::tempdir().unwrap();
            let data = Data::Folder(dir.path().to_owned());
            let open = || Handle {
                duplicates: Arc::new(Settings::open(&data, records.iter())),
                ..detached()
            };
            let refuses =
                |node: &Handle| [1, 2, 3].map(|it| node.internal().refuses_duplicates(id(it), 1));
            let node = open();
            assert_eq!(refuses(&node), [false, false, true]);
            for (group, generation, value, expected) in [
                (1, 1, true, [true, false, true]),
                (3, 1, false, [true, false, false]),
                (2, 2, false, [true, true, false]),
            ] {
                node.internal().set_refuses_duplicates(id(group), generation, value).await.unwrap();
                assert_eq!([&node, &open()].map(refuses), [expected; 2]);
            }
            std::fs::remove_file(dir.path().join(FILE)).unwrap();
            std::fs::create_dir(dir.path().join(FILE)).unwrap();
            assert_eq!(refuses(&open()), [true; 3], "an unreadable file is not a missing one");
        });
    }
}
