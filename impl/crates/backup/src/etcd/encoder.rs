//! Writes a `kv` group as an etcd snapshot. Source: etcd's `server/storage/schema`.
//!
//! A bbolt file begins with its own size. A stream therefore takes two passes over the data, or a
//! temporary file.

use super::{
    Lease, SnapshotOwner,
    bolt_writer::{Layout, PREAMBLE_BYTES, Pages, Tree},
};
use crate::{Error, Export, Source, damaged, spool::Spool, trailer::WithTrailer};
use bytes::Bytes;
use prost::Message;
use roadstead_kv::{
    Access, KeyValue, Permission, Users,
    export::{Accounts, Record},
    restore::Opening,
};
use roadstead_proto::{authpb, authpb::permission::Type, mvccpb};
use std::{
    collections::BTreeMap,
    io::{self, BufWriter, Seek, SeekFrom, Write},
};

/// These describe a cluster, so `etcdutl snapshot restore` or the new members fill them. Without a
/// recorded version, every etcd since 3.4 opens the file.
const EMPTY_BUCKETS: [&str; 4] = ["alarm", "cluster", "members", "members_removed"];

/// The data of a `kv` group.
#[derive(Debug)]
#[non_exhaustive]
pub enum EtcdInput<'a> {
    /// Two exports of the same view.
    Twice(Box<[Export; 2]>),
    /// One export, which needs a temporary file.
    Once(Box<Export>),
    /// A part of a file.
    Part(&'a Source, usize),
}

/// Writes what `etcdctl snapshot save` would, and returns its revision. etcd ignores the `owner`.
pub fn write_etcd_snapshot(
    input: EtcdInput<'_>,
    owner: Option<SnapshotOwner>,
    to: impl Write,
) -> Result<i64, Error> {
    let (mut to, unknown) = (WithTrailer::new(to), Layout::default());
    let note = owner.map_or([0; 2], SnapshotOwner::note);
    let (measured, written) = match input {
        EtcdInput::Twice(exports) => {
            let [first, second] = *exports;
            let measured = Encoder::begin(&mut io::sink(), unknown, note)?.export(first)?;
            (measured, Encoder::begin(&mut to, measured.layout, note)?.export(second)?)
        }
        EtcdInput::Part(source, part) => {
            let measured = Encoder::begin(&mut io::sink(), unknown, note)?.part(source, part)?;
            (measured, Encoder::begin(&mut to, measured.layout, note)?.part(source, part)?)
        }
        EtcdInput::Once(export) => {
            let mut spool = BufWriter::with_capacity(1 << 16, Spool::create(None)?);
            let written = Encoder::begin(&mut spool, unknown, note)?.export(*export)?;
            Pages::begin(&mut to, written.layout, note)?;
            spool.seek(SeekFrom::Start(PREAMBLE_BYTES))?;
            io::copy(spool.get_mut(), &mut to)?;
            (written, written)
        }
    };
    if measured != written {
        return Err(damaged("the data changed while it was being read"));
    }
    to.finish()?;
    Ok(written.revision)
}

#[derive(Clone, Copy, PartialEq)]
struct Written {
    layout: Layout,
    revision: i64,
}

/// One pass. Keys are written as they come, and the small buckets at the end.
struct Encoder<'a> {
    pages: Pages<'a>,
    keys: Tree,
    /// The main and sub revision of the last change.
    newest: (i64, u32),
    /// TTLs by id, in bbolt's order.
    leases: BTreeMap<[u8; 8], i64>,
    state: Opening,
    /// The revision of a compaction that has left no obsolete changes.
    swept: Option<i64>,
}

impl<'a> Encoder<'a> {
    fn begin(to: &'a mut dyn Write, layout: Layout, note: [u64; 2]) -> io::Result<Self> {
        Ok(Self {
            pages: Pages::begin(to, layout, note)?,
            keys: Tree::default(),
            newest: (1, 0),
            leases: BTreeMap::new(),
            state: Opening::default(),
            swept: None,
        })
    }

    fn export(mut self, export: Export) -> Result<Written, Error> {
        require_kv(export.header.group, &export.header.service)?;
        export.scan(&mut |key, value| self.add(key, value))?.map_err(Error::Unfit)?;
        Ok(self.finish()?)
    }

    fn part(mut self, source: &Source, part: usize) -> Result<Written, Error> {
        require_kv(source.parts[part].group, source.parts[part].service())?;
        let opening = source.scan(part, &mut |key, value| Ok(self.add(&key, &value)?))?;
        let Opening { users, revision, compacted, .. } = opening.unwrap_or_default();
        self.state.users = users;
        self.state.revision = self.state.revision.max(revision);
        self.state.compacted = self.state.compacted.max(compacted);
        Ok(self.finish()?)
    }

    fn add(&mut self, key: &[u8], value: &[u8]) -> io::Result<()> {
        let malformed = || io::Error::other(format!("the stored record {key:02x?} is malformed"));
        match Record::decode(key, value).map_err(|_| malformed())? {
            Record::Change { kv, sub, is_deletion } => {
                if (kv.mod_revision, sub) <= self.newest {
                    return Err(malformed());
                }
                self.newest = (kv.mod_revision, sub);
                let mut key = revision_key(kv.mod_revision, sub);
                key.extend(is_deletion.then_some(b't'));
                self.keys.put(&mut self.pages, &key, &change(&kv, is_deletion))?;
            }
            Record::Lease { id, ttl } => _ = self.leases.insert(id.to_be_bytes(), ttl),
            Record::Users(users) => self.state.users = Some(users),
            Record::Compaction { revision, is_pending } => {
                (self.state.compacted, self.swept) = (revision, (!is_pending).then_some(revision));
            }
            Record::Revision(revision) => self.state.revision = revision,
            // etcd has no gaps, and would answer for their revisions with other data.
            Record::GapsEnd(end) => self.state.compacted = self.state.compacted.max(end),
            Record::Local => {}
        }
        Ok(())
    }

    fn finish(self) -> io::Result<Written> {
        let Self { mut pages, mut keys, newest: (newest, _), leases, state, swept } = self;
        let revision = newest.max(state.revision);
        if revision > newest {
            // etcd takes its revision from the last key. `--bump-revision` writes the same record.
            keys.put(&mut pages, &revision_key(revision, 0), &[])?;
        }
        // At its start, etcd runs a compaction that is scheduled and not finished.
        let meta = [("finishedCompactRev", swept), ("scheduledCompactRev", Some(state.compacted))];
        let meta = meta.into_iter().filter_map(|(name, compacted)| {
            Some((name, revision_key(compacted.filter(|it| *it > 0)?, 0)))
        });
        let lease = |(id, ttl)| (id, Lease { id: i64::from_be_bytes(id), ttl }.encode_to_vec());
        let mut buckets = vec![
            ("key", keys.finish(&mut pages)?),
            ("meta", pages.bucket(meta)?),
            ("lease", pages.bucket(leases.into_iter().map(lease))?),
        ];
        buckets.extend(auth_buckets(&mut pages, *state.users.unwrap_or_default())?);
        for name in EMPTY_BUCKETS {
            buckets.push((name, Tree::default().finish(&mut pages)?));
        }
        Ok(Written { layout: pages.finish(buckets)?, revision })
    }
}

fn require_kv(group: i32, service: &str) -> Result<(), Error> {
    if crate::source::has_keys(service) {
        return Ok(());
    }
    Err(Error::Unfit(format!(
        "group {group} is not a `kv` group, so etcd's format cannot hold it; use `roadstead backup \
         save`"
    )))
}

fn revision_key(main: i64, sub: u32) -> Vec<u8> {
    [&main.to_be_bytes()[..], b"_", &u64::from(sub).to_be_bytes()].concat()
}

fn change(kv: &KeyValue<&[u8]>, is_deletion: bool) -> Vec<u8> {
    let KeyValue { create_revision, version, lease, .. } = *kv;
    let [key, value] = [kv.key, kv.value].map(Bytes::copy_from_slice);
    // etcd's tombstones have only a key.
    let mod_revision = if is_deletion { 0 } else { kv.mod_revision };
    mvccpb::KeyValue { key, create_revision, mod_revision, version, value, lease }.encode_to_vec()
}

/// etcd uses binary search on a user's roles and a role's permissions, which are sorted here too.
fn auth_buckets(pages: &mut Pages<'_>, users: Users) -> io::Result<[(&'static str, u64); 3]> {
    let revision = users.revision().max(1).to_be_bytes();
    let Accounts { is_enabled, users, roles } = roadstead_kv::accounts(users);
    let auth = [("authEnabled", vec![is_enabled.into()]), ("authRevision", revision.into())];
    let users = users.into_iter().map(|(name, password, roles)| {
        let options = Some(authpb::UserAddOptions { no_password: password.is_none() });
        let password = password.unwrap_or_default().into();
        (name.clone(), authpb::User { name: name.into(), password, roles, options }.encode_to_vec())
    });
    let permission = |Permission { access, key, range_end }| {
        let kind = match access {
            Access::Read => Type::Read,
            Access::Write => Type::Write,
            Access::ReadWrite => Type::Readwrite,
        };
        authpb::Permission { perm_type: kind.into(), key, range_end }
    };
    let roles = roles.into_iter().map(|(name, permissions)| {
        let key_permission = permissions.into_iter().map(permission).collect();
        (name.clone(), authpb::Role { name: name.into(), key_permission }.encode_to_vec())
    });
    Ok([
        ("auth", pages.bucket(auth)?),
        ("authUsers", pages.bucket(users)?),
        ("authRoles", pages.bucket(roles)?),
    ])
}
