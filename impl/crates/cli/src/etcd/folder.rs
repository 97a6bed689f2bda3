//! The folder behind `--data-dir`.
//!
//! ```text
//! member.json   which node this is; written at the first start
//! member        a dangling link, which keeps etcd from starting here
//! roadstead/    the node's data folder
//! import/       a restored store, which the first start renames to roadstead/
//! import.json   its cluster; written last
//! member.etcd/  what `etcdutl snapshot restore` had written, once it is imported
//! import.db     instead of import/, release 0.3 kept the snapshot until the group had loaded it,
//! import.plan   and the hashes of its pieces
//! ```

use super::member::Member;
use roadstead_backup::{Destination, EtcdBootstrap};
use roadstead_spec::NodeId;
use roadstead_store::{OpenError, offline};
use serde::{Deserialize, Serialize, de::DeserializeOwned};
use std::{
    fs::{self, File},
    io,
    os::unix::fs::{DirBuilderExt, symlink},
    path::{Path, PathBuf},
};

const MEMBER: &str = "member.json";
/// The directory in which etcd keeps everything.
const ETCD_DIR: &str = "member";
/// What the link in its place points to. `ls -l` shows it to whoever looks into etcd's error.
const MARKER: &str = "this-directory-belongs-to-roadstead-not-etcd";
const ETCD_KEPT: &str = "member.etcd";
const STORE: &str = "import";
const IMPORTED: &str = "import.json";
const SNAPSHOT: &str = "import.db";
const PLAN: &str = "import.plan";

/// Why the folder cannot be used.
#[derive(Debug, thiserror::Error)]
pub(super) enum FolderError {
    #[error(
        "{0} contains data of both Roadstead and etcd. To continue with Roadstead's data, move \
         {0}/{ETCD_DIR} elsewhere; it contains whatever clients wrote to etcd. To start from a \
         restored snapshot, move everything else out of the directory"
    )]
    Mixed(PathBuf),
    #[error(
        "{0} is a data directory of `roadstead node`; use that command, or choose another \
         --data-dir"
    )]
    OfNode(PathBuf),
    #[error(
        "{0} is an etcd data directory, which Roadstead cannot use and has not modified. Save a \
         snapshot while etcd runs, stop etcd, move the directory aside, and run `roadstead etcd \
         import SNAPSHOT --data-dir {0}` (docs/operate/from-etcd.md)"
    )]
    OfEtcd(PathBuf),
    #[error(
        "{0} is missing {MEMBER}; restore that file, or remove this member and add it again with \
         an empty data directory"
    )]
    NoMember(PathBuf),
    #[error("the import into {0} is incomplete; run `roadstead etcd import` again")]
    IncompleteImport(PathBuf),
    #[error(
        "a node has already run in {0}, so nothing was imported; move the directory aside, or \
         choose another --data-dir"
    )]
    AlreadyUsed(PathBuf),
    #[error("{0}; or run `roadstead etcd import` again")]
    Assign(Box<OpenError>),
    #[error("{path}: {source}")]
    Io { path: PathBuf, source: io::Error },
}

/// The content of `import.json`.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct Imported {
    pub(super) sha256: String,
    /// Where the founders of the new cluster reach each other.
    pub(super) peers: Vec<String>,
    /// Whether `peers` was checked, or given by the operator. 0.3 does not write this.
    #[serde(default)]
    pub(super) is_checked: bool,
    /// The id of the restored cluster. 0.3 derived it from `sha256`.
    pub(super) cluster: Option<String>,
    /// The founder that this directory is for, if `etcdutl` has decided that.
    pub(super) own: Option<String>,
}

#[derive(Debug)]
pub(super) struct Folder(PathBuf);

impl Folder {
    /// Writes nothing, and refuses a folder of another kind.
    pub(super) fn open(dir: &Path) -> Result<Self, FolderError> {
        if has_etcd(dir) && dir.join(MEMBER).exists() {
            return Err(FolderError::Mixed(dir.to_owned()));
        }
        if dir.join("identity").exists() {
            return Err(FolderError::OfNode(dir.to_owned()));
        }
        Ok(Self(dir.to_owned()))
    }

    pub(super) fn refuse_etcd(&self) -> Result<(), FolderError> {
        if has_etcd(&self.0) { Err(FolderError::OfEtcd(self.0.clone())) } else { Ok(()) }
    }

    /// Describes a directory fresh from `etcdutl snapshot restore`, and refuses any other of etcd.
    pub(super) fn etcd_bootstrap(&self) -> Result<Option<EtcdBootstrap>, FolderError> {
        let dir = self.0.join(ETCD_DIR);
        let read = if dir.is_dir() { EtcdBootstrap::read(&dir) } else { Ok(None) };
        match read.map_err(at(&dir))? {
            None => self.refuse_etcd().map(|()| None),
            fresh => Ok(fresh),
        }
    }

    pub(super) fn etcd_database(&self) -> PathBuf {
        self.0.join(ETCD_DIR).join("snap/db")
    }

    /// Otherwise etcd could start here, and serve the snapshot without the later writes.
    pub(super) fn set_etcd_aside(&self) -> Result<PathBuf, FolderError> {
        let kept = self.0.join(ETCD_KEPT);
        self.rename(ETCD_DIR, &kept).and_then(|()| self.lock_out_etcd()).map(|()| kept)
    }

    /// etcd ignores files that it does not know, and would serve an empty store from here. It stops
    /// if it cannot create its own directory. 0.3 would take anything of that name for etcd's data,
    /// except a dangling link.
    pub(super) fn lock_out_etcd(&self) -> Result<(), FolderError> {
        if is_marked(&self.0) || has_etcd(&self.0) {
            return Ok(());
        }
        let marker = self.0.join(ETCD_DIR);
        symlink(MARKER, &marker)
            // Some file systems have no links.
            .or_else(|_| File::create_new(&marker).map(drop))
            .and_then(|()| File::open(&self.0)?.sync_all())
            .map_err(at(&marker))
    }

    pub(super) fn data(&self) -> PathBuf {
        self.0.join("roadstead")
    }

    /// The snapshot that release 0.3 has left to be loaded, and its plan.
    pub(super) fn snapshot(&self) -> Option<[PathBuf; 2]> {
        Some([SNAPSHOT, PLAN].map(|name| self.0.join(name))).filter(|[file, _]| file.exists())
    }

    pub(super) fn member(&self) -> Result<Option<Member>, FolderError> {
        let member = self.read(MEMBER)?;
        if member.is_none() && self.data().exists() {
            return Err(FolderError::NoMember(self.0.clone()));
        }
        Ok(member)
    }

    /// An import that has broken off must not pass for an empty cluster.
    pub(super) fn imported(&self) -> Result<Option<Imported>, FolderError> {
        let (imported, store) = (self.read::<Imported>(IMPORTED)?, self.0.join(STORE));
        let has = |name: &str| self.0.join(name).exists();
        let is_whole = match &imported {
            Some(Imported { cluster: Some(_), .. }) => {
                has(STORE) && offline::check_finished(&store).is_ok()
            }
            of_0_3 => {
                [SNAPSHOT, PLAN].iter().all(|it| has(it) == of_0_3.is_some())
                    && !has("import.db.part")
                    && !has(STORE)
            }
        };
        if !is_whole && !self.data().exists() {
            return Err(FolderError::IncompleteImport(self.0.clone()));
        }
        Ok(imported)
    }

    pub(super) fn record(&self, member: &Member) -> Result<(), FolderError> {
        self.write(MEMBER, member)
    }

    /// Where an import restores its store.
    pub(super) fn import_target(&self) -> Result<PathBuf, FolderError> {
        if self.data().exists() {
            return Err(FolderError::AlreadyUsed(self.0.clone()));
        }
        Ok(self.0.join(STORE))
    }

    /// Removes what an earlier import or a failed start has left.
    pub(super) fn begin_import(&self) -> Result<(), FolderError> {
        self.lock_out_etcd()?;
        let files = [MEMBER, IMPORTED, SNAPSHOT, PLAN].map(|name| self.0.join(name));
        self.synced(files.iter().filter(|it| it.exists()).try_for_each(fs::remove_file))
    }

    pub(super) fn finish_import(&self, imported: &Imported) -> Result<(), FolderError> {
        self.write(IMPORTED, imported)
    }

    /// Makes the imported store that of this node.
    pub(super) fn use_import(&self, node: NodeId) -> Result<(), FolderError> {
        offline::assign(&self.0.join(STORE), node)
            .map_err(|error| FolderError::Assign(error.into()))?;
        self.rename(STORE, &self.data())
    }

    fn rename(&self, name: &str, to: &Path) -> Result<(), FolderError> {
        fs::rename(self.0.join(name), to).map_err(at(to))?;
        self.synced(Ok(()))
    }

    fn synced(&self, changed: io::Result<()>) -> Result<(), FolderError> {
        changed.and_then(|()| File::open(&self.0)?.sync_all()).map_err(at(&self.0))
    }

    fn read<T: DeserializeOwned>(&self, name: &str) -> Result<Option<T>, FolderError> {
        let file = self.0.join(name);
        match fs::read(&file).and_then(|bytes| Ok(serde_json::from_slice(&bytes)?)) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
            read => read.map(Some).map_err(at(&file)),
        }
    }

    fn write(&self, name: &str, content: &impl Serialize) -> Result<(), FolderError> {
        let file = self.0.join(name);
        let created = fs::DirBuilder::new().recursive(true).mode(0o700).create(&self.0);
        created.map_err(at(&self.0))?;
        self.lock_out_etcd()?;
        let write = || {
            let mut destination = Destination::create(&file)?;
            serde_json::to_writer_pretty(&mut destination, content)?;
            destination.keep()
        };
        write().map_err(at(&file))
    }
}

fn at(path: &Path) -> impl FnOnce(io::Error) -> FolderError {
    move |source| FolderError::Io { path: path.to_owned(), source }
}

fn has_etcd(dir: &Path) -> bool {
    dir.join(ETCD_DIR).symlink_metadata().is_ok() && !is_marked(dir)
}

fn is_marked(dir: &Path) -> bool {
    let marker = dir.join(ETCD_DIR);
    marker.is_file()
        || (!marker.exists() && marker.read_link().is_ok_and(|it| it.ends_with(MARKER)))
}
