//! The folder behind `--data-dir`.
//!
//! ```text
//! member.json   which node this is; written at the first start
//! member        a dangling link, which keeps etcd from starting here
//! roadstead/    the node's data folder
//! import.json   what `roadstead etcd import` has found
//! import.db     its snapshot, until the group has loaded it
//! import.plan   the hashes of that snapshot's pieces, for as long
//! ```

use super::member::Member;
use roadstead_backup::Destination;
use serde::{Deserialize, Serialize, de::DeserializeOwned};
use std::{
    fs::{self, File},
    io::{self, Write},
    os::unix::fs::{DirBuilderExt, symlink},
    path::{Path, PathBuf},
};

const MEMBER: &str = "member.json";
/// The directory in which etcd keeps everything.
const ETCD_DIR: &str = "member";
/// What the link in its place points to. `ls -l` shows it to whoever looks into etcd's error.
const MARKER: &str = "this-directory-belongs-to-roadstead-not-etcd";
const IMPORTED: &str = "import.json";
const SNAPSHOT: &str = "import.db";
const PLAN: &str = "import.plan";

/// The content of `import.json`.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Imported {
    pub(super) sha256: String,
    /// Where the founders of the new cluster reach each other.
    pub(super) peers: Vec<String>,
    /// Whether `peers` was checked, or given by the operator. 0.3 does not write this.
    #[serde(default)]
    pub(super) is_checked: bool,
}

#[derive(Debug)]
pub(super) struct Folder(PathBuf);

impl Folder {
    /// Writes nothing, and refuses a folder of another kind.
    pub(super) fn open(dir: &Path) -> Result<Self, String> {
        let shown = dir.display();
        let has_etcd = dir.join(ETCD_DIR).symlink_metadata().is_ok() && !is_marked(dir);
        if has_etcd && dir.join(MEMBER).exists() {
            return Err(format!(
                "{shown} has data of both Roadstead and etcd. To go on with Roadstead's, move \
                 {shown}/{ETCD_DIR} elsewhere; it has whatever clients wrote to etcd"
            ));
        }
        if has_etcd {
            return Err(format!(
                "{shown} is a data folder of etcd, and is not touched. Save a \
                                snapshot, move the folder aside, and run `roadstead etcd import \
                                SNAPSHOT --data-dir {shown}` (docs/operate/from-etcd.md)"
            ));
        }
        if dir.join("identity").exists() {
            return Err(format!(
                "{shown} is a data folder of `roadstead node`; start that, or name \
                                another --data-dir"
            ));
        }
        Ok(Self(dir.to_owned()))
    }

    /// etcd ignores files that it does not know, and would serve an empty store from here. It stops
    /// if it cannot create its own directory. 0.3 would take anything of that name for etcd's data,
    /// except a dangling link.
    pub(super) fn lock_out_etcd(&self) -> Result<(), String> {
        if is_marked(&self.0) {
            return Ok(());
        }
        let marker = self.0.join(ETCD_DIR);
        symlink(MARKER, &marker)
            // Some file systems have no links.
            .or_else(|_| File::create_new(&marker).map(drop))
            .and_then(|()| File::open(&self.0)?.sync_all())
            .map_err(|error| format!("{}: {error}", marker.display()))
    }

    pub(super) fn data(&self) -> PathBuf {
        self.0.join("roadstead")
    }

    /// The snapshot that is still to be loaded, and its plan.
    pub(super) fn snapshot(&self) -> Option<[PathBuf; 2]> {
        Some([SNAPSHOT, PLAN].map(|name| self.0.join(name))).filter(|[file, _]| file.exists())
    }

    pub(super) fn member(&self) -> Result<Option<Member>, String> {
        let member = self.read(MEMBER)?;
        if member.is_none() && self.data().exists() {
            return Err(format!(
                "{} lacks its {MEMBER}; put that back, or remove this member and add it with an \
                 empty folder",
                self.0.display()
            ));
        }
        Ok(member)
    }

    /// An import that has broken off must not pass for an empty cluster.
    pub(super) fn imported(&self) -> Result<Option<Imported>, String> {
        let imported = self.read(IMPORTED)?;
        let is_whole =
            [SNAPSHOT, PLAN].iter().all(|it| self.0.join(it).exists() == imported.is_some())
                && !self.0.join("import.db.part").exists();
        if !is_whole && !self.data().exists() {
            return Err(format!(
                "the import into {} is not whole; repeat `roadstead etcd import`",
                self.0.display()
            ));
        }
        Ok(imported)
    }

    pub(super) fn record(&self, member: &Member) -> Result<(), String> {
        self.write(MEMBER, |to| Ok(serde_json::to_writer_pretty(to, member)?))
    }

    pub(super) fn stage(
        &self,
        snapshot: &Path,
        plan: &[u8],
        imported: &Imported,
    ) -> Result<(), String> {
        if self.data().exists() {
            return Err(format!(
                "a node has run in {}, and nothing was written; move the folder aside, or name \
                 another",
                self.0.display()
            ));
        }
        // What an earlier import or a failed start has left does not fit the new snapshot.
        for name in [MEMBER, IMPORTED] {
            let _ = fs::remove_file(self.0.join(name));
        }
        self.write(SNAPSHOT, |to| io::copy(&mut File::open(snapshot)?, to).map(drop))?;
        self.write(PLAN, |to| to.write_all(plan))?;
        self.write(IMPORTED, |to| Ok(serde_json::to_writer_pretty(to, imported)?))
    }

    fn read<T: DeserializeOwned>(&self, name: &str) -> Result<Option<T>, String> {
        let file = self.0.join(name);
        match fs::read(&file).and_then(|bytes| Ok(serde_json::from_slice(&bytes)?)) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
            read => read.map(Some).map_err(|error| format!("{}: {error}", file.display())),
        }
    }

    fn write(
        &self,
        name: &str,
        fill: impl FnOnce(&mut Destination) -> io::Result<()>,
    ) -> Result<(), String> {
        let file = self.0.join(name);
        let created = fs::DirBuilder::new().recursive(true).mode(0o700).create(&self.0);
        created.map_err(|error| format!("{}: {error}", self.0.display()))?;
        self.lock_out_etcd()?;
        let write = || {
            let mut destination = Destination::create(&file)?;
            fill(&mut destination)?;
            destination.keep()
        };
        write().map_err(|error| format!("{}: {error}", file.display()))
    }
}

fn is_marked(dir: &Path) -> bool {
    let marker = dir.join(ETCD_DIR);
    marker.is_file()
        || (!marker.exists() && marker.read_link().is_ok_and(|it| it.ends_with(MARKER)))
}
