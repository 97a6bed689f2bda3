//! Keeps the notes of revisions in the data folder. Nothing depends on the file: without it a node
//! begins its notes anew, and releases that do not know it leave it alone. So it is not synced.

use roadstead_env::{
    Worker,
    channel::{self, Receiver, Sender},
    fs::{self, Replace},
};
use roadstead_node::Data;
use std::{
    collections::BTreeMap,
    io::{self, Write},
    path::{Path, PathBuf},
};

const NAME: &str = "history.json";

/// The content of the file: by the id of each group.
pub(super) type Saved = BTreeMap<i32, SavedGroup>;
/// A group's generation, and its revisions with their ages in milliseconds.
pub(super) type SavedGroup = (u64, Vec<(i64, u64)>);

/// The file, which a thread of its own writes. That ends when this is dropped.
pub(super) struct NotesFile {
    /// Taken by the first write, which starts the thread.
    path: Option<PathBuf>,
    writer: Option<Sender<Saved>>,
    last: Saved,
}

impl NotesFile {
    /// Reads the file, and so waits for the disk: for the start of a node.
    pub(super) fn open(data: &Data) -> (Self, Saved) {
        let Data::Folder(folder) = data else {
            return (Self { path: None, writer: None, last: Saved::new() }, Saved::new());
        };
        let path = folder.join(NAME);
        let saved = fs::read(&path).ok().and_then(|bytes| serde_json::from_slice(&bytes).ok());
        let saved: Saved = saved.unwrap_or_default();
        (Self { path: Some(path), writer: None, last: saved.clone() }, saved)
    }

    /// Has the file written if something has changed, unless the disk is behind.
    pub(super) fn write(&mut self, saved: Saved) {
        if let Some(path) = self.path.take() {
            let (writer, contents) = channel::bounded(1);
            let spawned = Worker::spawn("history", move || write_all(&path, contents));
            self.writer = spawned.inspect_err(warn).ok().map(|_| writer);
        }
        if saved != self.last
            && self.writer.as_ref().is_some_and(|writer| writer.try_send(saved.clone()).is_ok())
        {
            self.last = saved;
        }
    }
}

fn write_all(path: &Path, contents: Receiver<Saved>) {
    let (new, mut has_failed) = (path.with_extension("new"), false);
    for saved in contents {
        let result = fs::replace_with(path, &new, Replace::Unsynced, |file| {
            file.write_all(&serde_json::to_vec(&saved)?)
        });
        if let Err(error) = &result
            && !has_failed
        {
            warn(error);
        }
        has_failed = result.is_err();
    }
}

fn warn(error: &io::Error) {
    tracing::warn!(%error, "failed to write {NAME}; a restart may delay the next compaction");
}
