//! Each node's copy of the catalog, so that it restarts and serves without the catalog's quorum.
//!
//! The file has one line per update: a checksum, and the new head with its records in JSON. The first
//! line has all records, so any prefix of whole lines is a consistent, older copy.

use super::LocalCatalog;
use parking_lot::Mutex;
use roadstead_api::catalog::{Catalog, Head};
use roadstead_env::{
    fs::{self, Mode, Replace},
    rt::worker,
};
use roadstead_spec::{
    NodeId,
    cluster::{NodeState, Record},
};
use std::{
    io::{self, Write},
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};
use tokio::sync::watch;
use xxhash_rust::xxh3::xxh3_64;

const FILE: &str = "catalog";
/// The file is rewritten when it exceeds twice its first line by this much.
const SLACK_BYTES: usize = 1 << 20;
/// Updates within this time share an fsync.
const SAVE_INTERVAL: Duration = Duration::from_millis(200);

/// The copy in memory, and what its file lacks.
#[derive(Debug, Default)]
pub struct LocalCopy {
    /// `None` if the node has never had a copy.
    pub current: watch::Sender<Option<Catalog>>,
    directory: Option<PathBuf>,

    unsaved: Mutex<Unsaved>,
}

#[derive(Debug, Default)]
struct Unsaved {
    lines: Vec<u8>,
    /// How much more may be appended. `None`: the file must be rewritten.
    room: Option<usize>,
}

impl LocalCopy {
    /// Reads the file in a data directory.
    pub fn open(directory: &Path) -> Self {
        let catalog = match fs::read(directory.join(FILE)) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => None,
            read => Some(parse(&read.unwrap_or_default())),
        };
        if catalog.as_ref().is_some_and(|it| it.head == Head::default()) {
            tracing::warn!(
                "the file {FILE} is corrupt; fetching the catalog from the other nodes again"
            );
        }
        let (current, directory) = (watch::Sender::new(catalog), Some(directory.to_owned()));
        Self { current, directory, ..Self::default() }
    }

    /// Its version, or the default without a copy.
    pub fn head(&self) -> Head {
        self.current.borrow().as_ref().map(|it| it.head).unwrap_or_default()
    }

    /// Applies the records between two heads. Returns the nodes that have become active.
    pub(crate) fn advance(&self, known: Head, head: Head, records: Vec<Record>) -> Vec<NodeId> {
        let mut returned = Vec::new();
        let mut unsaved = self.unsaved.lock();
        if unsaved.room.is_some() {
            let line = line(head, &records);
            let room = unsaved.room.and_then(|it| it.checked_sub(line.len()));
            unsaved.room = room.filter(|_| head.lineage == known.lineage);
            unsaved.lines.extend(line);
        }
        self.current.send_modify(|current| {
            current.take_if(|it| it.head.lineage != head.lineage);
            let catalog = current.get_or_insert_default();
            returned.extend(records.iter().filter_map(|record| match record {
                Record::Node(id, it) if it.state == NodeState::Active => {
                    catalog.intent.is_leaving(*id).then_some(*id)
                }
                _ => None,
            }));
            catalog.head = head;
            catalog.intent.extend(records);
        });
        returned
    }

    pub(crate) fn save(&self, directory: &Path) -> io::Result<()> {
        let mut unsaved = self.unsaved.lock();
        let lines = std::mem::take(&mut unsaved.lines);
        if unsaved.room.is_some() {
            drop(unsaved);
            let file = fs::open(directory.join(FILE), Mode::Write)?;
            return file.write_all_at(&lines, file.size()?).and_then(|()| file.sync_data());
        }
        let all = self.current.borrow().as_ref().map(|it| (it.head, it.intent.records().collect()));
        let (head, records): (_, Vec<_>) = all.unwrap_or_default();
        unsaved.room = Some(SLACK_BYTES);
        drop(unsaved);
        let line = line(head, &records);
        self.unsaved.lock().room.iter_mut().for_each(|room| *room += line.len());

        // It holds password hashes.
        let (path, private) = (directory.join(FILE), Replace::SyncedWithMode(0o600));
        fs::replace_with(&path, &path.with_extension("new"), private, |it| it.write_all(&line))
    }
}

/// Replaces the copy of a stopped node.
pub fn write_copy(dir: &Path, catalog: &Catalog) -> io::Result<()> {
    let copy = LocalCopy::default();
    copy.current.send_replace(Some(catalog.clone()));
    copy.save(dir)
}

/// The copy of a stopped node, if it has an intact one.
pub fn read_copy(dir: &Path) -> Option<Catalog> {
    let copy = LocalCopy::open(dir);
    copy.current.send_replace(None).filter(|it| it.head != Head::default())
}

/// Saves the copy after each change, for as long as the node runs.
pub async fn keep_saved(catalog: Arc<LocalCatalog>) {
    let (mut changes, mut has_failed) = (catalog.copy.current.subscribe(), false);
    while let Some(directory) = catalog.copy.directory.clone()
        && (has_failed || changes.changed().await.is_ok())
    {
        let own = Arc::clone(&catalog);
        let saved = async {
            let (worker, done) = worker::run("settings", move || own.copy.save(&directory))?;
            let _joined = worker.joined();
            done.await.map_err(io::Error::other)?
        };
        let saved: io::Result<()> = saved.await;
        if let Err(error) = &saved {
            catalog.copy.unsaved.lock().room = None;
            if !has_failed {
                tracing::warn!(%error, "failed to save the file {FILE}; retrying");
            }
        }
        has_failed = saved.is_err();
        roadstead_env::rt::time::sleep(SAVE_INTERVAL * if has_failed { 25 } else { 1 }).await;
    }
}

fn line(head: Head, records: &[Record]) -> Vec<u8> {
    let json = serde_json::to_string(&(head, records)).unwrap_or_default();
    format!("{:016x} {json}\n", xxh3_64(json.as_bytes())).into_bytes()
}

fn parse(bytes: &[u8]) -> Catalog {
    let update = |line: &[u8]| {
        let (checksum, json) = str::from_utf8(line).ok()?.split_once(' ')?;
        u64::from_str_radix(checksum, 16).ok().filter(|it| *it == xxh3_64(json.as_bytes()))?;
        serde_json::from_str::<(Head, Vec<Record>)>(json).ok()
    };
    let mut catalog = Catalog::default();
    for (head, records) in bytes.split(|it| *it == b'\n').map_while(update) {
        catalog.head = head;
        catalog.intent.extend(records);
    }
    catalog
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_torn_or_damaged_file_gives_the_updates_before_the_damage() {
        let lines = [1, 2, 3].map(|number| {
            let mut head = Head::default();
            head.revision = number.into();
            line(head, &[Record::Node(NodeId(number), Default::default())])
        });
        let (file, length) = (lines.concat(), lines[0].len());
        for at in 0..file.len() {
            let mut damaged = file.clone();
            damaged[at] ^= 1;
            for (bytes, whole) in [(&file[..at], (at + 1) / length), (&damaged, at / length)] {
                let copy = parse(bytes);
                assert_eq!((copy.head.revision, copy.intent.nodes().len()), (whole as u64, whole));
            }
        }
    }
}
