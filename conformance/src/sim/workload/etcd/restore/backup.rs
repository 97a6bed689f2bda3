//! Saves groups, and compares the files with their timelines.

use super::{Group, target::on_node, timeline::Keys};
use crate::sim::{
    tally::Check,
    workload::{
        any_node, draw,
        etcd::{chance, connection::PATIENCE, history::EMPTY},
        retry, think,
    },
};
use bytes::{Buf, Bytes};
use roadstead_backup::{Export, Source, file::Writer};
use roadstead_env::{Worker, fs, rt::time::timeout};
use roadstead_proto::mvccpb::KeyValue;
use roadstead_spec::wire::body::Consistency;
use std::{collections::BTreeMap, path::PathBuf};
use tokio::sync::oneshot;

/// A file with one group.
#[derive(Clone, Debug)]
pub(in crate::sim) struct Backup {
    pub(super) file: Bytes,
    pub(super) revision: i64,
}

/// Copies files to the disk of the running process, and opens them together.
pub(in crate::sim::workload::etcd) fn open<'a>(
    files: impl IntoIterator<Item = &'a Bytes>,
) -> Source {
    let open = |file: &Bytes| {
        let path = PathBuf::from(format!("/backup-{}", draw(0..u64::MAX)));
        fs::write(&path, file).expect("the simulated disk has no errors");
        Source::open(&path, true).expect("a finished backup is valid")
    };
    Source::merge(files.into_iter().map(open).collect()).expect("the files are of one cluster")
}

/// Blocks, and fails if the node stops meanwhile.
pub(super) fn encode(export: Export) -> Result<Bytes, String> {
    let mut writer = Writer::new(Vec::new()).expect("it writes to memory");
    writer.group(export).map_err(|it| it.to_string())??;
    Ok(writer.finish().expect("it writes to memory").into())
}

impl Group<'_> {
    /// Never ends.
    pub(in crate::sim) async fn run_backups(&self) {
        let mut newest = self.floor(false) - 1;
        loop {
            if chance(5) && !self.is_copy() && self.tenant.is_none() {
                self.save_for_etcd().await;
            } else if let Some(backup) = self.save().await.filter(|it| it.revision > newest) {
                // Equal backups would count as one restore.
                newest = backup.revision;
                self.backups.borrow_mut().push(backup);
            }
            think(if self.is_restoring.get() { 300 } else { 800 }).await;
        }
    }

    pub(super) async fn take_backup(&self) -> Backup {
        retry(async || {
            let mut backups = self.backups.borrow_mut();
            let count = backups.len();
            (count > 0).then(|| backups.remove(draw(0..count)))
        })
        .await
    }

    /// Through any node, which may have to fetch the group from a peer.
    pub(in crate::sim) async fn save(&self) -> Option<Backup> {
        let (group, is_stale) = (self.options.group, chance(3));
        let floor = self.floor(is_stale);
        let consistency = if is_stale { Consistency::Stale } else { Consistency::Linearizable };
        let saving = on_node(any_node(), async move |it| {
            it.internal().backups().save_anywhere(group, consistency).await
        });
        let export = saving.await?.ok()?.export;
        if chance(3) {
            self.write(&mut self.session()).await;
            self.compact().await;
        }
        let (sender, file) = oneshot::channel();
        Worker::spawn("save", move || drop(sender.send(encode(export)))).ok()?;
        let file = timeout(PATIENCE, file).await.ok()?.ok()?.ok()?;
        Some(self.verify(Check::BackupContent, floor, file))
    }

    /// As `etcdctl snapshot save` does, which also works without a quorum.
    async fn save_for_etcd(&self) {
        if let Ok(file) = self.session().in_group(self.id()).snapshot().await {
            self.verify(Check::BackupContent, self.floor(true), file);
        }
    }

    pub(super) fn verify(&self, kind: Check, floor: i64, file: Bytes) -> Backup {
        let (revision, keys) = contents(&open([&file]));
        self.observe(kind, revision, &keys);
        self.check(kind, revision >= floor, || {
            format!("a backup has revision {revision}, after {floor}")
        });
        Backup { file, revision }
    }
}

/// How a stored change begins. The key and the value follow.
#[derive(serde::Deserialize)]
enum Change {
    Put { create_revision: i64, version: i64, lease: i64, key_length: usize },
    Delete,
}

/// Replays the changes in a file without the product's state machine.
pub(in crate::sim::workload::etcd) fn contents(source: &Source) -> (i64, Keys) {
    let (mut revision, mut keys) = (EMPTY, BTreeMap::new());
    let opening = source.scan(0, &mut |stored_key, mut stored| {
        if stored_key == "\0revision" {
            revision = revision.max(stored.get_i64());
        }
        let Some(mut position) = stored_key.strip_prefix(&[1]) else { return Ok(()) };
        let mod_revision = position.get_i64();
        revision = revision.max(mod_revision);
        let (change, rest) = postcard::take_from_bytes(&stored).expect("a backup has valid items");
        let mut key = stored.slice_ref(rest);
        if let Change::Put { create_revision, version, lease, key_length } = change {
            let value = key.split_off(key_length);
            let kv = KeyValue { key, create_revision, mod_revision, version, value, lease };
            keys.insert(kv.key.clone(), kv);
        } else {
            keys.remove(&key);
        }
        Ok(())
    });
    let opening = opening.expect("the file is valid").expect("it has a kv group");
    (revision.max(opening.revision), keys.into_values().collect())
}
