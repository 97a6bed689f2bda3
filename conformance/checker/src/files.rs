//! The trace files of a folder: which node, which boot.

use crate::print::escaped;
use roadstead_spec::{
    NodeId,
    trace::{
        READABLE_FORMATS,
        file::{BadFrame, Header, parse_any_head, parse_head},
    },
};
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
        "{}: no trace files (*.trace) with records; name the directory that was given to \
         `roadstead dev --trace` or `roadstead node --trace`",
        .0.display()
    )]
    Empty(PathBuf),
    /// A directory of dumps.
    #[error(
        "{}: a dump begins in the middle and cannot be checked; print it with `roadstead trace \
         show FILE`",
        .0.display()
    )]
    OnlyDumps(PathBuf),
    /// A file where a run is expected.
    #[error("{}: not a directory; name the directory with the traces of all nodes", .0.display())]
    NoDirectory(PathBuf),
    /// The beginning of a file.
    #[error("{}: {}", path.display(), match why {
        BadFrame::Short => "truncated within its header; copy it from the node again",
        BadFrame::Damaged => "its header is corrupt; copy it from the node again",
        BadFrame::Foreign => "not a trace file that this release can read; move it elsewhere",
    })]
    Head {
        /// Which file.
        path: PathBuf,
        /// Why.
        why: BadFrame,
    },
    /// An older or newer format.
    #[error(
        "{}: trace format {}, but this release reads formats {} to {}; use roadstead {}, which \
         wrote it",
        path.display(),
        header.format,
        READABLE_FORMATS.start(),
READABLE_FORMATS.end(),
        header.release.escape_debug()
    )]
    OtherFormat {
        /// Which file.
        path: PathBuf,
        /// Its header.
        header: Header,
    },
    /// Bytes within a file, not at its end.
    #[error(
        "{}: corrupt record at byte {offset}: {why}; copy the file from the node again",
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
    /// Two runs in one directory.
    #[error(
        "{} and {} are from different runs of one node, or duplicates; keep each run in a \
         directory of its own",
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

    /// The error for a file that begins with `head`.
    pub(crate) fn head(path: &Path, head: &[u8], why: BadFrame) -> Self {
        let path = path.to_owned();
        match parse_any_head(head) {
            Some(header) if !READABLE_FORMATS.contains(&header.format) => {
                Self::OtherFormat { path, header }
            }
            _ => Self::Head { path, why },
        }
    }
}

/// The first bytes of a file, and its size.
pub(crate) fn read_head(path: &Path) -> Result<(Vec<u8>, u64), Unreadable> {
    let metadata = fs::metadata(path).map_err(Unreadable::io(path))?;
    // Opening a named pipe would block.
    if !metadata.is_file() {
        return Err(Unreadable::io(path)(io::Error::other("not a regular file")));
    }
    let file = File::open(path).map_err(Unreadable::io(path))?;
    let mut head = Vec::new();
    file.take(metadata.len().min(HEAD_BYTES_MAX))
        .read_to_end(&mut head)
        .map_err(Unreadable::io(path))?;
    Ok((head, metadata.len()))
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
    /// Its size when it was found. Nothing beyond that is read, so that reading ends.
    pub bytes: u64,
    /// How often the node's data folder had been replaced by an older copy of itself: the file lies
    /// in [`older_copy`].
    pub copy: u32,
}

impl BootFile {
    /// Reads the header of a file.
    ///
    /// # Errors
    /// When it is not a trace.
    pub fn open(path: &Path, copy: u32) -> Result<Self, Unreadable> {
        let (head, bytes) = read_head(path)?;
        let (header, start) =
            parse_head(&head).map_err(|why| Unreadable::head(path, &head, why))?;
        Ok(Self { path: path.to_owned(), header, start: start as u64, bytes, copy })
    }

    /// Whether its node has written more since the file was found.
    pub(crate) fn has_grown(&self) -> bool {
        fs::metadata(&self.path).is_ok_and(|now| now.len() > self.bytes)
    }

    /// The file's name within the run, for people.
    pub fn name(&self) -> String {
        let name = Path::new(self.path.file_name().unwrap_or(self.path.as_os_str()));
        escaped(&older_copy(Path::new(""), self.copy).join(name).to_string_lossy())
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
    scan(folder).map(|(run, _)| run)
}

/// [`find`], with a warning for each file that it skips.
pub(crate) fn scan(folder: &Path) -> Result<(Run, Vec<String>), Unreadable> {
    if folder.is_file() {
        return Err(Unreadable::NoDirectory(folder.to_owned()));
    }
    let (mut run, mut warnings) = (Run::new(), Vec::new());
    for copy in 0.. {
        let folder = older_copy(folder, copy);
        if copy > 0 && !folder.is_dir() {
            break;
        }
        for path in list(&folder, "trace")? {
            // The header is one small write: a kill leaves all of it or nothing.
            if fs::metadata(&path).is_ok_and(|it| it.is_file() && it.len() == 0) {
                let path = escaped(&path.to_string_lossy());
                warnings
                    .push(format!("{path} is empty: truncated, or its node was killed at startup"));
            } else {
                let boot = BootFile::open(&path, copy)?;
                run.entry(boot.header.node).or_default().push(boot);
            }
        }
    }
    if run.is_empty() {
        let dump = list(folder, "ring")?.pop();
        return Err(
            dump.map_or_else(|| Unreadable::Empty(folder.to_owned()), Unreadable::OnlyDumps)
        );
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
    Ok((run, warnings))
}

/// Whether a directory contains trace files.
pub fn has_traces(directory: &Path) -> bool {
    list(directory, "trace").is_ok_and(|files| !files.is_empty())
}

/// Bytes of all records of a run.
pub(crate) fn record_bytes(run: &Run) -> u64 {
    run.values().flatten().map(|boot| boot.bytes - boot.start).sum()
}

fn list(folder: &Path, extension: &str) -> Result<Vec<PathBuf>, Unreadable> {
    let mut paths = Vec::new();
    for entry in fs::read_dir(folder).map_err(Unreadable::io(folder))? {
        let path = entry.map_err(Unreadable::io(folder))?.path();
        // Archives from macOS have such a file beside each real one.
        let is_metadata =
            path.file_name().is_some_and(|it| it.as_encoded_bytes().starts_with(b"._"));
        if path.extension().is_some_and(|it| it == extension) && !is_metadata {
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
