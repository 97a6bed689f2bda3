//! Reads an etcd snapshot as a group of keys; [`encoder`] writes one. Source: etcd's
//! `server/storage/schema`, and `restore` in `server/storage/mvcc/kvstore.go`.

mod bolt;
mod bolt_writer;
mod encoder;
mod membership;
mod wal;

pub use self::encoder::{EtcdInput, write_etcd_snapshot};
pub use self::membership::{EtcdMember, EtcdMembership};
pub use self::wal::EtcdBootstrap;

use self::bolt::Database;
use super::{
    Error, damaged,
    source::{Event, Sink},
    trailer::{BLOCK, HASH_BYTES},
};
use bytes::Bytes;
use prost::Message;
use roadstead_base::state_machine::VALUE_BYTES_MAX;
use roadstead_env::fs::File;
use roadstead_kv::{Access, KeyValue, Permission, Users, restore, restore::Opening};
use roadstead_proto::{authpb, mvccpb};
use roadstead_spec::tenant::TenantId;
use sha2::{Digest, Sha256};
use std::{collections::BTreeMap, io::Read};

/// Marks a database's note as the id of the group that a node has saved.
const GROUP_NOTE: u64 = u64::from_le_bytes(*b"\0\0\0\0road");

/// Whose data an etcd snapshot holds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SnapshotOwner {
    /// It is restored as this group.
    Group(i32),
    /// Another tenant takes it only on request.
    Tenant(TenantId),
}

impl SnapshotOwner {
    const fn note(self) -> [u64; 2] {
        match self {
            Self::Group(id) => [GROUP_NOTE | id as u64, 0],
            Self::Tenant(id) => [0, id.get()],
        }
    }
}

/// Whether a file that begins so is a database of bbolt.
pub(super) fn is_database(start: &[u8]) -> bool {
    start.get(16..20) == Some(&bolt::MAGIC)
}

#[derive(Debug)]
pub(super) struct Snapshot {
    database: Database,
    /// Identifies the data. Members that import it must agree on this.
    pub(super) sha256: [u8; 32],
}

/// etcd's `leasepb.Lease`, which is not part of its API.
#[derive(Message)]
struct Lease {
    #[prost(int64, tag = "1")]
    id: i64,
    #[prost(int64, tag = "2")]
    ttl: i64,
}

fn decode<T: Message + Default>(what: &str, bytes: Bytes) -> Result<T, Error> {
    T::decode(bytes).map_err(|_| damaged(format!("{what} cannot be decoded")))
}

/// The main and the sub revision of a key of the bucket `key`, and whether it is a deletion's.
fn revision(key: &[u8]) -> Result<(i64, u32, bool), Error> {
    let parse = || {
        let (main, rest) = key.split_first_chunk()?;
        let (sub, mark) = rest.strip_prefix(b"_")?.split_first_chunk()?;
        Some((i64::from_be_bytes(*main), u64::from_be_bytes(*sub).try_into().ok()?, mark == b"t"))
    };
    parse().ok_or_else(|| damaged("a revision cannot be decoded"))
}

/// For a database from a data directory. `etcdutl snapshot restore` gives all members the same
/// content, but may place it in different pages.
fn content_hash(database: &Database) -> Result<[u8; 32], Error> {
    let mut hash = Sha256::new();
    for bucket in ["key", "lease", "auth", "authUsers", "authRoles"] {
        database.scan(bucket, &mut |key, value| {
            for part in [key, value] {
                hash.update((part.len() as u64).to_le_bytes());
                hash.update(part);
            }
            Ok(())
        })?;
    }
    Ok(hash.finalize().into())
}

impl Snapshot {
    /// For a file that has been verified, and whose hash is known.
    pub(super) fn with_hash(file: File, sha256: [u8; 32]) -> Result<Self, Error> {
        Ok(Self { database: Database::open(file)?, sha256 })
    }

    pub(super) fn open(mut file: File, needs_hash: bool) -> Result<Self, Error> {
        let bytes = file.size()?;
        let has_hash = bytes % BLOCK == HASH_BYTES;
        let mut hashed = file.by_ref().take(if has_hash { bytes - HASH_BYTES } else { bytes });
        let (mut hash, mut buffer) = (Sha256::new(), vec![0; 1 << 16]);
        while let length @ 1.. = hashed.read(&mut buffer)? {
            hash.update(&buffer[..length]);
        }
        let (sha256, mut expected) = (<[u8; 32]>::from(hash.finalize()), Vec::new());
        file.read_to_end(&mut expected)?;
        if has_hash && expected != sha256 {
            return Err(damaged("SHA-256 checksum mismatch"));
        }
        let database = Database::open(file)?;
        if needs_hash && !has_hash {
            return Err(Error::Unfit(
                "the snapshot has no integrity hash, so it is truncated or was copied from etcd's \
                 data directory; take a snapshot with `etcdctl snapshot save`, or restore with \
                 --skip-hash-check"
                    .to_owned(),
            ));
        }
        let sha256 = if has_hash { sha256 } else { content_hash(&database)? };
        Ok(Self { database, sha256 })
    }

    /// The group that it was saved from; `None` if etcd or `backup export` has written it.
    pub(super) fn group(&self) -> Option<i32> {
        (self.database.note[0] ^ GROUP_NOTE).try_into().ok()
    }

    /// The tenant that it was saved from; `None` also if release 0.4 has written it.
    pub(super) fn tenant(&self) -> Option<TenantId> {
        Some(self.database.note[1]).filter(|it| *it != 0).map(TenantId::new)
    }

    fn small_bucket(&self, name: &str) -> Result<BTreeMap<Bytes, Bytes>, Error> {
        let mut all = BTreeMap::new();
        self.database.scan(name, &mut |key, value| {
            all.insert(key, value);
            Ok(())
        })?;
        Ok(all)
    }

    pub(super) fn membership(&self) -> Result<EtcdMembership, Error> {
        let [listed, removed, meta] =
            ["members", "members_removed", "meta"].map(|it| self.small_bucket(it));
        EtcdMembership::read(&listed?, &removed?, &meta?)
    }

    /// Yields the events of part 0.
    pub(super) fn read(&self, sink: Sink<'_>) -> Result<(), Error> {
        self.database.scan("lease", &mut |_, value| {
            let Lease { id, ttl } = decode("a lease", value)?;
            let (key, value) = restore::lease(id, ttl);
            sink(0, Event::Item(key, value))
        })?;

        let mut newest = 1;
        let has_keys = self.database.scan("key", &mut |key, value| {
            let (main, sub, is_deletion) = revision(&key)?;
            newest = newest.max(main);
            // `etcdutl snapshot restore --bump-revision` leaves a record with only a revision.
            if value.is_empty() {
                return Ok(());
            }
            let mvccpb::KeyValue { key, create_revision, version, value, lease, .. } =
                decode("a key", value)?;
            let kv = KeyValue { key, create_revision, mod_revision: main, version, value, lease };
            let item = restore::item(&kv, sub, is_deletion);
            let (key, value) = item
                .ok_or_else(|| damaged(format!("the record of revision {main} is inconsistent")))?;
            if value.len() > VALUE_BYTES_MAX {
                return Err(Error::Unfit(format!(
                    "{} is larger than {} MiB at revision {main}; delete it in etcd, compact, and \
                     take a new snapshot",
                    shown(&kv.key),
                    VALUE_BYTES_MAX >> 20
                )));
            }
            sink(0, Event::Item(key, value))
        })?;
        if !has_keys {
            return Err(Error::Unfit(
                "not an etcd database: the `key` bucket is missing".to_owned(),
            ));
        }

        // A compaction that was under way is finished here, as etcd would at its start.
        let (meta, mut compacted) = (self.small_bucket("meta")?, 0);
        for name in ["scheduledCompactRev", "finishedCompactRev"] {
            let stored = meta.get(name.as_bytes()).map(|it| revision(it)).transpose()?;
            compacted = compacted.max(stored.map_or(0, |(main, ..)| main));
        }
        let opening =
            Opening { users: self.users()?, revision: newest.max(compacted), compacted, bump: 0 };
        sink(0, Event::End(Some(opening)))
    }

    /// `None` if there never were any. The key for tokens comes from the file, since a repeated
    /// import must write the same; the nodes replace it at once.
    fn users(&self) -> Result<Option<Box<Users>>, Error> {
        let text = |bytes: Bytes| {
            String::from_utf8(bytes.into())
                .map_err(|_| damaged("a user or role contains invalid UTF-8"))
        };
        let (mut users, mut roles) = (Vec::new(), Vec::new());
        for bytes in self.small_bucket("authUsers")?.into_values() {
            let authpb::User { name, password, roles, options } = decode("a user", bytes)?;
            let has_password = !options.is_some_and(|it| it.no_password);
            users.push((text(name)?, has_password.then(|| text(password)).transpose()?, roles));
        }
        for bytes in self.small_bucket("authRoles")?.into_values() {
            let authpb::Role { name, key_permission } = decode("a role", bytes)?;
            let permission = |it: authpb::Permission| {
                let access = [Access::Read, Access::Write, Access::ReadWrite]
                    .get(it.perm_type as usize)
                    .copied();
                let access = access.ok_or_else(|| damaged("a permission has an unknown type"))?;
                Ok(Permission { access, key: it.key, range_end: it.range_end })
            };
            roles.push((
                text(name)?,
                key_permission.into_iter().map(permission).collect::<Result<_, Error>>()?,
            ));
        }
        let auth = self.small_bucket("auth")?;
        let is_on = auth.get(&b"authEnabled"[..]).is_some_and(|it| it[..] == [1]);
        if !is_on && users.is_empty() && roles.is_empty() {
            return Ok(None);
        }
        let revision = auth.get(&b"authRevision"[..]).and_then(|it| it.first_chunk().copied());
        let secret = is_on
            .then(|| Sha256::new_with_prefix("tokens").chain_update(self.sha256).finalize().into());
        let users = restore::users(users, roles, revision.map_or(1, u64::from_be_bytes), secret);
        users.map(Some).map_err(|why| Error::Unfit(why.to_string()))
    }
}

fn shown(key: &[u8]) -> String {
    format!("the key \"{}\"", key[..key.len().min(64)].escape_ascii())
}

#[cfg(test)]
mod tests {
    use super::{
        bolt_writer::{Layout, Pages},
        *,
    };
    use roadstead_env::fs::{self, Mode};
    use std::io::{self, Write};

    fn identity(buckets: [&str; 2], value: u8) -> [u8; 32] {
        let write = |to: &mut dyn Write, layout| {
            let mut pages = Pages::begin(to, layout, [0; 2]).unwrap();
            let roots = buckets.map(|it| (it, pages.bucket([(it, vec![value])]).unwrap()));
            pages.finish(roots.into()).unwrap()
        };
        let mut file = tempfile::NamedTempFile::new().unwrap();
        write(&mut file, write(&mut io::sink(), Layout::default()));
        Snapshot::open(fs::open(file.path(), Mode::Read).unwrap(), false).unwrap().sha256
    }

    #[test]
    fn a_restored_database_is_identified_by_its_content_and_not_its_layout() {
        assert_eq!(identity(["key", "auth"], 1), identity(["auth", "key"], 1));
        assert_ne!(identity(["key", "auth"], 1), identity(["key", "auth"], 2));
    }
}
