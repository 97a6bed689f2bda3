//! A file or directory of backups, on a local disk or in an object store.

use crate::{
    s3::{Object, Session},
    spool::Spool,
};
use roadstead_base::settings::S3Options;
use roadstead_env::fs::{self, File, Kind, Mode};
use std::{
    fmt, io,
    path::{Path, PathBuf},
    sync::{Arc, OnceLock},
    time::SystemTime,
};

/// A local path, or a URL of the form `s3://BUCKET/KEY`.
///
/// All methods block. Their errors do not name the location, so the caller should.
#[derive(Clone, Debug)]
pub struct Location {
    name: PathBuf,
    s3: Arc<Session>,
    download: Arc<OnceLock<Spool>>,
}

/// A file or directory in a directory, or the same below a prefix.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Entry {
    /// The name, without the directory.
    pub name: String,
    /// The size.
    pub bytes: u64,
    /// When an object was uploaded. `None` for a local file.
    pub uploaded: Option<SystemTime>,
    /// Whether it is a directory, which has neither.
    pub is_directory: bool,
}

impl Location {
    /// Gives these settings precedence over the environment.
    #[must_use]
    pub fn with_s3(self, options: &S3Options) -> Self {
        Self { s3: Arc::new(Session::new(options.clone())), ..self }
    }

    /// The same with a new client. All locations that derive from one share its client.
    pub(crate) fn reconnected(&self) -> Self {
        self.clone().with_s3(&self.s3.options)
    }

    /// The content of a temporary file, under this name.
    pub(crate) fn spooled(&self, spool: Spool) -> Self {
        Self { download: Arc::new(spool.into()), ..self.clone() }
    }

    /// Creates a temporary file.
    pub(crate) fn temporary(&self) -> io::Result<Spool> {
        Spool::create(self.s3.options.temp_dir.as_deref())
    }

    /// The file `name` in this directory.
    #[must_use]
    pub fn join(&self, name: &str) -> Self {
        Self { name: self.name.join(name), s3: Arc::clone(&self.s3), download: Arc::default() }
    }

    /// The path or URL, for messages.
    pub fn name(&self) -> &Path {
        &self.name
    }

    /// The path, if the location is local.
    pub fn as_path(&self) -> Option<&Path> {
        self.bucket_and_key().is_none().then_some(&self.name)
    }

    /// Opens the file for reading.
    ///
    /// An object is downloaded once for this location and its clones. A restore makes several
    /// passes, which therefore see the same bytes and no longer depend on the store.
    pub fn open(&self) -> io::Result<File> {
        if let Some(spool) = self.download.get() {
            return Ok(Box::new(spool.clone()));
        }
        let Some(object) = self.object()? else { return fs::open(&self.name, Mode::Read) };
        let spool = self.spool()?;
        object.download(spool.clone())?;
        Ok(Box::new(self.download.get_or_init(|| spool).clone()))
    }

    /// The files in this directory, sorted by name.
    pub fn list(&self) -> io::Result<Vec<Entry>> {
        Ok(self.entries()?.into_iter().filter(|it| !it.is_directory).collect())
    }

    /// The same with its directories.
    pub fn entries(&self) -> io::Result<Vec<Entry>> {
        let mut entries = match self.object()? {
            Some(prefix) => prefix.list()?,
            None => fs::list(&self.name)?.iter().filter_map(|path| entry(path)).collect(),
        };
        entries.sort_by(|a, b| a.name.cmp(&b.name));
        Ok(entries)
    }

    /// Whether the file exists. Fails if that cannot be determined.
    pub fn exists(&self) -> io::Result<bool> {
        self.object()?.map_or_else(|| fs::exists(&self.name), Object::exists)
    }

    /// Deletes the file.
    pub fn remove(&self) -> io::Result<()> {
        self.object()?.map_or_else(|| fs::remove_file(&self.name), Object::remove)
    }

    /// Creates the directory, accessible only to this user. For a URL it checks the settings and
    /// sends no request, so that a node can start while the store is down.
    pub fn create_dir(&self) -> io::Result<()> {
        match self.object()? {
            Some(_) => self.temporary().map(drop),
            None => fs::create_private_dir(&self.name),
        }
    }

    pub(crate) fn with_suffix(&self, suffix: &str) -> Self {
        let mut name = self.name.clone();
        name.as_mut_os_string().push(suffix);
        Self { name, s3: Arc::clone(&self.s3), download: Arc::default() }
    }

    /// `None` if the location is local.
    pub(crate) fn object(&self) -> io::Result<Option<Object>> {
        self.bucket_and_key().map(|(bucket, key)| Object::new(bucket, key, &self.s3)).transpose()
    }

    /// Creates the temporary file that stages an object.
    pub(crate) fn spool(&self) -> io::Result<Spool> {
        if self.bucket_and_key().is_some_and(|(_, key)| key.is_empty() || key.ends_with('/')) {
            return Err(io::Error::new(
                io::ErrorKind::IsADirectory,
                "the S3 URL is a prefix, not an object; add a file name (`roadstead backup list` \
                 shows existing ones)",
            ));
        }
        self.temporary()
    }

    fn bucket_and_key(&self) -> Option<(&str, &str)> {
        let (scheme, rest) = self.name.to_str()?.split_once("://")?;
        scheme.eq_ignore_ascii_case("s3").then(|| rest.split_once('/').unwrap_or((rest, "")))
    }
}

fn entry(path: &Path) -> Option<Entry> {
    let (bytes, is_directory) = match fs::kind(path) {
        Ok(Kind::File(bytes)) => (bytes, false),
        Ok(Kind::Directory) => (0, true),
        // An unreadable file must neither count as deleted nor hide the others.
        Err(error) if error.kind() != io::ErrorKind::NotFound => (0, false),
        _ => return None,
    };
    Some(Entry {
        name: path.file_name()?.to_str()?.to_owned(),
        bytes,
        uploaded: None,
        is_directory,
    })
}

impl From<PathBuf> for Location {
    fn from(name: PathBuf) -> Self {
        Self { name, s3: Arc::default(), download: Arc::default() }
    }
}

impl<P: AsRef<Path> + ?Sized> From<&P> for Location {
    fn from(name: &P) -> Self {
        name.as_ref().to_owned().into()
    }
}

impl From<&Self> for Location {
    fn from(location: &Self) -> Self {
        location.clone()
    }
}

impl fmt::Display for Location {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.name.display().fmt(f)
    }
}
