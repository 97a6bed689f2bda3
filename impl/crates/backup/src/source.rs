//! Files that can be restored, whatever their format: which groups they have, and their stored keys
//! and values.

mod merge;
mod tenants;
#[cfg(test)]
mod tests;

use super::{
    Error, Location, Manifest,
    archive::{Archive, State},
    damaged,
    file::{self, Contents, Header, Provenance, Reader, Record, Totals},
    old_formats,
};
use bytes::Bytes;
use roadstead_api::catalog::Catalog;
use roadstead_env::fs;
use roadstead_kv::restore::Opening;
use roadstead_spec::{
    cluster::Tenant,
    tenant::{TENANT, TenantId},
};
use std::{
    collections::BTreeMap,
    io::{BufReader, Read},
    path::Path,
};

const KV: &str = "kv";

/// Whether a service stores its data as the key-value service does.
pub fn has_keys(service: &str) -> bool {
    matches!(service, KV | TENANT)
}

/// What has written a file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Format {
    /// `roadstead backup save`, `roadstead kv save`, a schedule, or a member that set its data aside.
    Backup,
    /// `roadstead kv save`, or `etcdctl snapshot save` with a node, up to release 0.3.
    Keys,
    /// `etcdctl snapshot save` with etcd or a node.
    Etcd,
    /// A member of release 0.3 that set aside a service other than `kv`.
    State,
}

/// What becomes one group.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Part {
    /// The id that the file gives it. A snapshot of etcd may have none, and then says 1.
    pub group: i32,
    /// What only a [`Format::Backup`] says. The totals of a tenant's point in an archive are zero.
    pub saved: Option<(Header, Totals)>,
    /// What only a [`Format::Backup`] from format 2 on says.
    pub provenance: Option<Provenance>,
    /// The tenant whose data it is.
    pub tenant: Option<Box<Tenant>>,
    /// The id of the tenant that it was saved from, which a snapshot knows without its policy.
    pub tenant_id: Option<TenantId>,
    service: String,
    /// The index of its file, and its place among the groups of that file.
    place: (usize, usize),
}

impl Part {
    fn of_keys(place: usize, group: i32) -> Self {
        Self {
            group,
            saved: None,
            provenance: None,
            tenant: None,
            tenant_id: None,
            service: KV.to_owned(),
            place: (0, place),
        }
    }

    fn of_saved(place: usize, saved: (Header, Totals), provenance: Option<Provenance>) -> Self {
        let (service, part) = (saved.0.service.clone(), Self::of_keys(place, saved.0.group));
        Self { service, saved: Some(saved), provenance, ..part }
    }

    /// Whether it is a `kv` group or a tenant.
    pub fn has_keys(&self) -> bool {
        has_keys(&self.service)
    }

    /// What it replicates. Empty for [`Format::State`], which does not say.
    pub fn service(&self) -> &str {
        &self.service
    }
}

/// One or more files whose checksums are right.
#[derive(Debug)]
pub struct Source {
    pub(super) files: Vec<Location>,
    /// Its format.
    pub format: Format,
    /// Its groups. Those that are taken out are not restored.
    pub parts: Vec<Part>,
    /// What it lacks.
    pub gaps: Vec<String>,
    /// The cluster that it was saved from, if it says so.
    pub cluster: Option<u128>,
    /// That cluster's catalog. A selection has only the records of its groups.
    pub catalog: Option<Catalog>,
    /// Whether only some groups were requested when it was saved.
    pub is_selection: bool,
    /// Whether it is the newest state of an archive, whose catalog is as recent as its data.
    pub is_archive: bool,
    manifest: Option<Manifest>,
    /// The gaps that exist only as text, so no other file can fill them.
    remarks: Vec<String>,
    /// Stands in for the files.
    state: Option<State>,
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

/// Maps places in a file to indices of parts.
pub(super) type Wanted = BTreeMap<usize, usize>;

impl Source {
    /// Reads and checks all of a file, or the newest state of an archive. `needs_hash`: whether a database of etcd must end with the
    /// hash of a snapshot.
    #[cfg_attr(
        not(feature = "etcd"),
        expect(unused_variables, reason = "it is about etcd's files")
    )]
    pub fn open(location: impl Into<Location>, needs_hash: bool) -> Result<Self, Error> {
        let location: Location = location.into();
        if let Some(archive) = Archive::at(&location) {
            return archive.to_source();
        }
        if let Some(path) = location.as_path()
            && (path == Path::new("-") || !matches!(fs::kind(path)?, fs::Kind::File(_)))
        {
            return Err(Error::Unfit(
                "the backup must be a regular file, because it is read more than once; save a \
                 stream to a file first, or list the backups in a directory with `roadstead \
                 backup list`"
                    .to_owned(),
            ));
        }
        let mut start = Vec::new();
        location.open()?.take(32).read_to_end(&mut start)?;
        #[cfg(feature = "etcd")]
        if super::etcd::is_database(&start) {
            let snapshot = super::etcd::Snapshot::open(location.open()?, needs_hash)?;
            return Ok(Self::of_etcd(location, snapshot));
        }
        if start.starts_with(file::MAGIC) || file::MAGIC.starts_with(&start) {
            return Self::open_backup(location);
        }
        let (format, groups) = old_formats::open(&location, &start)?;
        let service = if format == Format::State { "" } else { KV };
        let part = |(place, id)| Part { service: service.to_owned(), ..Part::of_keys(place, id) };
        Ok(Self::new(location, format, groups.into_iter().enumerate().map(part).collect()))
    }

    fn new(location: Location, format: Format, parts: Vec<Part>) -> Self {
        Self {
            files: vec![location],
            format,
            cluster: parts.iter().find_map(|it| it.provenance.as_ref()).map(|it| it.cluster),
            parts,
            gaps: Vec::new(),
            catalog: None,
            is_selection: false,
            is_archive: false,
            manifest: None,
            remarks: Vec::new(),
            state: None,
            #[cfg(feature = "etcd")]
            etcd: None,
        }
    }

    pub(super) fn open_backup(location: Location) -> Result<Self, Error> {
        let Contents { groups, provenances, gaps, manifest } =
            Contents::of(BufReader::new(location.open()?))?;
        let whole = groups.into_iter().enumerate().filter_map(|(place, (header, totals))| {
            Some(Part::of_saved(place, (header, totals?), provenances.get(&place).cloned()))
        });
        let source = Self::new(location, Format::Backup, whole.collect());
        Ok(Self { manifest, remarks: gaps, ..source }.summarized())
    }

    /// A backup of one tenant, with a state that was read from `archive`.
    pub fn of_state(archive: &Location, state: State) -> Result<Self, Error> {
        let (header, provenance) = state.saved()?;
        let part = Part::of_saved(0, (header, Totals::default()), provenance);
        let source = Self::new(archive.clone(), Format::Backup, vec![part]);
        Ok(Self { state: Some(state), ..source }.summarized())
    }

    /// Derives the public fields from the manifest.
    fn summarized(mut self) -> Self {
        self.gaps.clone_from(&self.remarks);
        if let Some(manifest) = &mut self.manifest {
            self.parts.iter().for_each(|part| manifest.subtract(part.group));
            self.gaps.extend(manifest.gaps());
            self.catalog = manifest.catalog.as_ref().map(|it| it.to_catalog());
            self.is_selection = manifest.is_selection;
        }
        for part in &mut self.parts {
            part.tenant = part.find_tenant(self.catalog.as_ref().map(|it| &it.intent));
            part.tenant_id = part.tenant.as_ref().map(|it| it.policy.id).or(part.tenant_id);
        }
        self
    }

    /// `None` for formats that do not record whether the cluster had other groups.
    pub const fn manifest(&self) -> Option<&Manifest> {
        self.manifest.as_ref()
    }

    #[cfg(feature = "etcd")]
    pub(super) fn of_etcd(location: impl Into<Location>, snapshot: super::etcd::Snapshot) -> Self {
        let part = Part {
            tenant_id: snapshot.tenant(),
            ..Part::of_keys(0, snapshot.group().unwrap_or(1))
        };
        let source = Self::new(location.into(), Format::Etcd, vec![part]);
        Self { etcd: Some(snapshot), ..source }
    }

    /// Whether it is a snapshot that names no group, and so belongs in the default group.
    pub fn is_for_default_group(&self) -> bool {
        #[cfg(feature = "etcd")]
        if let Some(etcd) = &self.etcd {
            return etcd.group().is_none();
        }
        false
    }

    /// Of a snapshot of etcd: its members, and the hash of the file.
    #[cfg(feature = "etcd")]
    pub fn etcd_cluster(&self) -> Result<(crate::EtcdMembership, [u8; 32]), Error> {
        let other = || {
            Error::Unfit(
                "not an etcd snapshot; restore this file with `roadstead backup restore`"
                    .to_owned(),
            )
        };
        let etcd = self.etcd.as_ref().ok_or_else(other)?;
        Ok((etcd.membership()?, etcd.sha256))
    }

    /// Visits the items of one part. Returns how it opens, if it is a `kv` group.
    pub fn scan(
        &self,
        part: usize,
        visit: &mut dyn FnMut(Bytes, Bytes) -> Result<(), Error>,
    ) -> Result<Option<Opening>, Error> {
        let mut end = None;
        self.read(&mut |index, event| {
            match event {
                _ if index != part => {}
                Event::Item(key, value) => visit(key, value)?,
                Event::End(opening) => end = Some(opening),
            }
            Ok(())
        })?;
        end.ok_or(Error::Cut)
    }

    /// Goes through the files once. It yields the same each time.
    pub(super) fn read(&self, sink: Sink<'_>) -> Result<(), Error> {
        #[cfg(feature = "etcd")]
        if let Some(etcd) = &self.etcd {
            return if self.parts.is_empty() { Ok(()) } else { etcd.read(sink) };
        }
        if let Some(state) = self.state.as_ref().filter(|_| !self.parts.is_empty()) {
            let mut opening = Some(Opening::default());
            state.visit(|key, value| emit_item(0, (key, value), &mut opening, sink))?;
            return sink(0, Event::End(opening));
        }
        let mut wanted = BTreeMap::<usize, Wanted>::new();
        for (index, &Part { place: (file, place), .. }) in self.parts.iter().enumerate() {
            wanted.entry(file).or_default().insert(place, index);
        }
        wanted.iter().try_for_each(|(file, wanted)| match (self.format, &self.files[*file]) {
            (Format::Backup, file) => Self::read_backup(file, wanted, sink),
            (format, file) => old_formats::read(format, file, wanted, sink),
        })
    }

    fn read_backup(from: &Location, wanted: &Wanted, sink: Sink<'_>) -> Result<(), Error> {
        let mut reader = Reader::new(BufReader::new(from.open()?))?.by_crc_alone();
        let (mut places, mut part, mut opening) = (0.., None, None);
        while let Some(record) = reader.record()? {
            match (record, part) {
                (Record::Group(header), _) => {
                    part = places.next().and_then(|place| wanted.get(&place).copied());
                    opening = has_keys(&header.service).then(Opening::default);
                }
                (Record::Items(mut items), Some(part)) => {
                    while !items.is_empty() {
                        let item = file::split_item(&mut items);
                        let item =
                            item.ok_or_else(|| damaged("a key-value record cannot be decoded"))?;
                        emit_item(part, item, &mut opening, sink)?;
                    }
                }
                (Record::Whole(_), Some(part)) => sink(part, Event::End(opening.take()))?,
                _ => {}
            }
        }
        Ok(())
    }
}

/// A group of keys has an `opening`, which takes the records that are not restored as they are.
fn emit_item(
    part: usize,
    (key, value): (Bytes, Bytes),
    opening: &mut Option<Opening>,
    sink: Sink<'_>,
) -> Result<(), Error> {
    match opening.as_mut().map_or(Ok(true), |it| it.filter(&key, &value)) {
        Ok(true) => sink(part, Event::Item(key, value)),
        Ok(false) => Ok(()),
        Err(_) => Err(damaged("the users and roles cannot be decoded")),
    }
}
