//! The trace files of a folder: which node, which boot.

use crate::dump::no_dump;
use roadstead_spec::NodeId;
use roadstead_spec::trace::file::{BadFrame, Header, parse_head};
use std::{
    collections::BTreeMap,
    fs::{self, File},
    io::{self, Read},
    path::{Path, PathBuf},
};

/// Bytes at the start of a file that hold its header for sure.
const HEAD_BYTES_MAX: u64 = 64 << 10;

/// Why a folder cannot be checked at all. That says nothing about the nodes.
#[derive(Debug, thiserror::Error)]
pub enum Unreadable {
    /// The system says no.
    #[error("{}: {source}", path.display())]
    Io {
        /// Which file or folder.
        path: PathBuf,
        /// Why.
        source: io::Error,
    },
    /// There is nothing to check.
    #[error(
        "{}: no trace file (*.trace) is here; nodes write them when started with --trace. A dump \
         (*.ring) begins in the middle and cannot be checked: `show` prints it",
        .0.display()
    )]
    Empty(PathBuf),
    /// The beginning of a file.
    #[error("{}: not a trace of this release: {why}", path.display())]
    Head {
        /// Which file.
        path: PathBuf,
        /// Why.
        why: BadFrame,
    },
    /// Bytes within a file, not at its end.
    #[error(
        "{}: the record at byte {offset} is unreadable: {why}; the file was damaged after it was \
         written",
        path.display()
    )]
    Damaged {
        /// Which file.
        path: PathBuf,
        /// Where.
        offset: u64,
        /// Why.
        why: BadFrame,
    },
    /// A file that is no dump.
    #[error("{}: not a dump: {}", path.display(), no_dump(*why))]
    NoDump {
        /// Which file.
        path: PathBuf,
        /// Why.
        why: BadFrame,
    },
    /// Two runs in one folder.
    #[error(
        "{} and {} are of one node and of different runs; keep each run in a folder of its own",
        .0.display(),
        .1.display()
    )]
    TwoRuns(PathBuf, PathBuf),
}

impl Unreadable {
    pub(crate) fn io(path: &Path) -> impl FnOnce(io::Error) -> Self {
        let path = path.to_owned();
        move |source| Self::Io { path, source }
    }
}

/// The file of one boot.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BootFile {
    /// Where it is.
    pub path: PathBuf,
    /// Whose it is.
    pub header: Header,
    /// Where its records begin.
    pub start: u64,
    /// Its size.
    pub bytes: u64,
    /// How often the node's data folder had been replaced by an older copy of itself: the file lies
    /// in [`older_copy`].
    pub copy: u32,
}

impl BootFile {
    /// Reads the head of a file; `None` if the process was killed while it wrote that, so that
    /// there is nothing behind it.
    ///
    /// # Errors
    /// When it is no trace.
    pub fn open(path: &Path, copy: u32) -> Result<Option<Self>, Unreadable> {
        let file = File::open(path).map_err(Unreadable::io(path))?;
        let bytes = file.metadata().map_err(Unreadable::io(path))?.len();
        let mut head = Vec::new();
        file.take(HEAD_BYTES_MAX).read_to_end(&mut head).map_err(Unreadable::io(path))?;
        match parse_head(&head) {
            Ok((header, start)) => {
                Ok(Some(Self { path: path.to_owned(), header, start: start as u64, bytes, copy }))
            }
            Err(BadFrame::Short) => Ok(None),
            Err(why) => Err(Unreadable::Head { path: path.to_owned(), why }),
        }
    }

    /// The file's name within the run, for people.
    pub fn name(&self) -> String {
        let name = Path::new(self.path.file_name().unwrap_or(self.path.as_os_str()));
        older_copy(Path::new(""), self.copy).join(name).display().to_string()
    }
}

/// Where nodes leave their traces after their data folder was replaced by an older copy of itself
/// for the `copy`th time. The copy counts its boots again from where it was made, so their files
/// would have the names of those that it forgot.
pub fn older_copy(folder: &Path, copy: u32) -> PathBuf {
    if copy == 0 { folder.to_owned() } else { folder.join(format!("older-copy-{copy}")) }
}

/// Whether the boot is the first one on an older copy of the data folder.
pub fn is_on_older_copy(boots: &[BootFile], boot: usize) -> bool {
    let copy = |boot: usize| boots.get(boot).map(|boot| boot.copy);
    boot > 0 && copy(boot) > copy(boot - 1)
}

/// The boot behind which the copy was made that this one began on; `None` if it began on no copy,
/// or if the traces begin later.
pub fn copied_behind(boots: &[BootFile], boot: usize) -> Option<usize> {
    let (before, number) = (boots.get(..boot)?, boots.get(boot)?.header.boot);
    before
        .iter()
        .rposition(|earlier| earlier.header.boot < number)
        .filter(|_| is_on_older_copy(boots, boot))
}

/// The boots of each node, in their order.
pub type Run = BTreeMap<NodeId, Vec<BootFile>>;

/// Finds the files of a folder.
///
/// # Errors
/// When there are none, when one is no trace, or when a node has two data folders or writes one
/// boot twice.
pub fn find(folder: &Path) -> Result<Run, Unreadable> {
    let mut run = Run::new();
    for copy in 0.. {
        let folder = older_copy(folder, copy);
        if copy > 0 && !folder.is_dir() {
            break;
        }
        for path in traces(&folder)? {
            if let Some(boot) = BootFile::open(&path, copy)? {
                run.entry(boot.header.node).or_default().push(boot);
            }
        }
    }
    if run.is_empty() {
        return Err(Unreadable::Empty(folder.to_owned()));
    }
    for boots in run.values_mut() {
        boots.sort_by_key(|boot| (boot.copy, boot.header.boot));
        for pair in boots.windows(2) {
            let [one, other] = pair else { continue };
            if (one.copy, one.header.boot) == (other.copy, other.header.boot)
                || one.header.store != other.header.store
            {
                return Err(Unreadable::TwoRuns(one.path.clone(), other.path.clone()));
            }
        }
    }
    Ok(run)
}

fn traces(folder: &Path) -> Result<Vec<PathBuf>, Unreadable> {
    let mut paths = Vec::new();
    for entry in fs::read_dir(folder).map_err(Unreadable::io(folder))? {
        let path = entry.map_err(Unreadable::io(folder))?.path();
        if path.extension().is_some_and(|extension| extension == "trace") {
            paths.push(path);
        }
    }
    paths.sort();
    Ok(paths)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_older_copy_goes_on_from_where_it_was_made() {
        let boot = |(copy, number)| BootFile {
            path: PathBuf::new(),
            header: Header::new(NodeId(1), 7, number),
            start: 0,
            bytes: 0,
            copy,
        };
        // Copied behind boot 1 and put back after boot 3; its first boot hears of that and counts
        // on, and is copied itself.
        let boots = [(0, 1), (0, 2), (0, 3), (1, 2), (1, 4), (2, 4)].map(boot);
        let behind = [None, None, None, Some(0), None, Some(3)];
        assert_eq!(std::array::from_fn(|place| copied_behind(&boots, place)), behind);
        assert!(
            is_on_older_copy(&boots[2..], 1) && copied_behind(&boots[2..], 1).is_none(),
            "the traces begin later"
        );
    }
}
