//! A file that can be restored, whatever its format: which groups it has, and their stored keys
//! and values.

use super::{
    Error, damaged,
    file::{self, Contents, Header, Reader, Record, Totals},
};
use bytes::Bytes;
use roadstead_base::env::fs::{self, Mode};
use roadstead_kv::{BackupError, BackupReader, restore, restore::Opening};
use std::{
    collections::BTreeMap,
    io::{BufReader, Read},
    path::{Path, PathBuf},
};

const KV: &str = "kv";

/// What has written a file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Format {
    /// `roadstead backup save`, or a node's schedule.
    Backup,
    /// `roadstead kv save`, or `etcdctl snapshot save` with a node.
    Keys,
    /// `etcdctl snapshot save` with etcd.
    Etcd,
}

/// What becomes one group.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Part {
    /// The id that the file gives it. A snapshot of etcd has none, and says 1 until it is split.
    pub group: i32,
    /// What only a [`Format::Backup`] says.
    pub saved: Option<(Header, Totals)>,
    /// Its place among the groups of the file.
    place: usize,
}

impl Part {
    fn of_keys(place: usize, group: i32) -> Self {
        Self { group, saved: None, place }
    }

    /// What it replicates.
    pub fn service(&self) -> &str {
        self.saved.as_ref().map_or(KV, |(header, _)| &header.service)
    }
}

/// Where each part of the key space begins, from the empty key on, and its group.
pub type Routes = BTreeMap<Bytes, Option<i32>>;

/// A file whose checksums are right.
#[derive(Debug)]
pub struct Source {
    pub(super) path: PathBuf,
    /// Its format.
    pub format: Format,
    /// Its groups. Those that are taken out are not restored.
    pub parts: Vec<Part>,
    /// What it lacks.
    pub gaps: Vec<String>,
    #[cfg(feature = "etcd")]
    etcd: Option<super::etcd::Snapshot>,
}

/// What reading a source yields, for one of its parts.
pub(super) enum Event {
    Item(Bytes, Bytes),
    /// No more items follow. A group of keys says how it opens.
    End(Option<Opening>),
}

/// Takes an event of the part with this index.
pub(super) type Sink<'a> = &'a mut dyn FnMut(usize, Event) -> Result<(), Error>;

impl From<BackupError> for Error {
    fn from(error: BackupError) -> Self {
        match error {
            BackupError::Io(error) => error.into(),
            BackupError::Foreign => Self::Foreign,
            BackupError::Damaged => damaged("its hash is another one, or it is not whole"),
        }
    }
}

impl Source {
    /// Reads and checks all of a file. `needs_hash`: whether a database of etcd must end with the
    /// hash of a snapshot.
    #[cfg_attr(
        not(feature = "etcd"),
        expect(unused_variables, reason = "it is about etcd's files")
    )]
    pub fn open(path: &Path, needs_hash: bool) -> Result<Self, Error> {
        if path == Path::new("-") || !matches!(fs::kind(path)?, fs::Kind::File(_)) {
            return Err(Error::Unfit(
                "it is read more than once, so it must be a plain file; copy it into one"
                    .to_owned(),
            ));
        }
        let mut start = Vec::new();
        fs::open(path, Mode::Read)?.take(32).read_to_end(&mut start)?;
        let mut source = Self {
            path: path.to_owned(),
            format: Format::Backup,
            parts: Vec::new(),
            gaps: Vec::new(),
            #[cfg(feature = "etcd")]
            etcd: None,
        };
        #[cfg(feature = "etcd")]
        if super::etcd::is_database(&start) {
            return Ok(Self::of_etcd(path, super::etcd::Snapshot::open(path, needs_hash)?));
        }
        if start.starts_with(file::MAGIC) || file::MAGIC.starts_with(&start) {
            let Contents { groups, gaps } =
                Contents::of(BufReader::new(fs::open(path, Mode::Read)?))?;
            let whole = groups.into_iter().enumerate().filter_map(|(place, (header, totals))| {
                Some(Part { group: header.group, saved: Some((header, totals?)), place })
            });
            return Ok(Self { parts: whole.collect(), gaps, ..source });
        }
        let mut pages = BackupReader::open(path)?;
        while let Some((group, _)) = pages.page()? {
            if source.parts.last().is_none_or(|last| last.group != group.get()) {
                source.parts.push(Part::of_keys(source.parts.len(), group.get()));
            }
        }
        Ok(Self { format: Format::Keys, ..source })
    }

    #[cfg(feature = "etcd")]
    pub(super) fn of_etcd(path: &Path, snapshot: super::etcd::Snapshot) -> Self {
        let (path, parts) = (path.to_owned(), vec![Part::of_keys(0, 1)]);
        Self { path, format: Format::Etcd, parts, gaps: Vec::new(), etcd: Some(snapshot) }
    }

    /// Spreads the keys of a snapshot of etcd over groups. The first one grants the leases.
    #[cfg_attr(
        not(feature = "etcd"),
        expect(unused_variables, reason = "it is about etcd's files")
    )]
    pub fn split(&mut self, first: i32, routes: &Routes) {
        #[cfg(feature = "etcd")]
        if let Some(etcd) = &mut self.etcd {
            let others = std::collections::BTreeSet::from_iter(routes.values().flatten().copied());
            let groups = std::iter::once(first).chain(others.into_iter().filter(|it| *it != first));
            self.parts = groups.enumerate().map(|(place, it)| Part::of_keys(place, it)).collect();
            etcd.routes = Some((first, routes.clone()));
        }
    }

    /// Of a snapshot of etcd: its members, and the hash of the file.
    #[cfg(feature = "etcd")]
    pub fn etcd_cluster(&self) -> Result<(crate::EtcdMembership, [u8; 32]), Error> {
        let other = || {
            Error::Unfit(
                "this is no snapshot of etcd; `roadstead backup restore` reads it".to_owned(),
            )
        };
        let etcd = self.etcd.as_ref().ok_or_else(other)?;
        Ok((etcd.membership()?, etcd.sha256))
    }

    /// Goes through the file once. It yields the same each time.
    pub(super) fn read(&self, sink: Sink<'_>) -> Result<(), Error> {
        #[cfg(feature = "etcd")]
        if let Some(etcd) = &self.etcd {
            return etcd.read(&Vec::from_iter(self.parts.iter().map(|it| it.group)), sink);
        }
        let wanted =
            BTreeMap::from_iter(self.parts.iter().enumerate().map(|(at, it)| (it.place, at)));
        if self.format == Format::Keys {
            self.read_keys(&wanted, sink)
        } else {
            self.read_backup(&wanted, sink)
        }
    }

    fn read_backup(&self, wanted: &BTreeMap<usize, usize>, sink: Sink<'_>) -> Result<(), Error> {
        let mut reader =
            Reader::new(BufReader::new(fs::open(&self.path, Mode::Read)?))?.by_crc_alone();
        let (mut places, mut part, mut opening) = (0.., None, None);
        while let Some(record) = reader.record()? {
            match (record, part) {
                (Record::Group(header), _) => {
                    part = places.next().and_then(|place| wanted.get(&place).copied());
                    opening = (header.service == KV).then(Opening::default);
                }
                (Record::Items(mut items), Some(part)) => {
                    while !items.is_empty() {
                        let item = file::split_item(&mut items);
                        let (key, value) = item.ok_or_else(|| damaged("an item cannot be read"))?;
                        let is_data =
                            opening.as_mut().map_or(Ok(true), |it| it.filter(&key, &value));
                        if is_data.map_err(|_| damaged("its users cannot be read"))? {
                            sink(part, Event::Item(key, value))?;
                        }
                    }
                }
                (Record::Whole(_), Some(part)) => sink(part, Event::End(opening.take()))?,
                _ => {}
            }
        }
        Ok(())
    }

    fn read_keys(&self, wanted: &BTreeMap<usize, usize>, sink: Sink<'_>) -> Result<(), Error> {
        let (mut pages, mut place, mut opening) = (BackupReader::open(&self.path)?, 0, None);
        while let Some((_, page)) = pages.page()? {
            let (part, is_last) = (wanted.get(&place).copied(), page.through.is_empty());
            place += usize::from(is_last);
            let Some(part) = part else { continue };
            // The file has no history. That of a group without items may be read from its start.
            let compacted = if page.revision > 1 { page.revision } else { 0 };
            opening.get_or_insert(Opening {
                users: page.users,
                revision: page.revision,
                compacted,
                bump: 0,
            });
            if !page.items.iter().all(|(key, value)| restore::is_sound(key, value)) {
                return Err(damaged("an item cannot be read"));
            }
            let leases =
                page.leases.into_iter().flat_map(|(id, ttl)| restore::lease(id, ttl, None));
            leases
                .chain(page.items)
                .try_for_each(|(key, value)| sink(part, Event::Item(key, value)))?;
            if is_last {
                sink(part, Event::End(opening.take()))?;
            }
        }
        Ok(())
    }
}
