//! Blocking operations on objects. A transfer holds one part in memory at a time.

use super::{
    Session, client,
    error::{explain, invalid, status},
};
use crate::{Entry, spool::Spool};
use futures_util::future::LocalBoxFuture;
use object_store::{
    GetOptions, MultipartUpload, ObjectMeta, ObjectStore, ObjectStoreExt, PutPayload,
    aws::AmazonS3, path::Path,
};
use reqwest::StatusCode;
use roadstead_env::{
    channel,
    fs::OpenFile,
    rt::{task::spawn_local, worker::Executor},
};
use std::io;
use tokio::sync::mpsc;

/// The size of one request. S3 requires at least 5 MiB for all parts of an upload but the last.
pub(super) const PART_BYTES: u64 = 5 << 20;
/// S3's limit for one upload.
const PARTS_MAX: u64 = 10_000;

type Operation = Box<dyn FnOnce() -> LocalBoxFuture<'static, ()> + Send>;

/// A bucket, and the thread that has its connections. The callers may be inside a runtime already.
#[derive(Clone, Debug)]
pub(super) struct Client(AmazonS3, mpsc::UnboundedSender<Operation>);

impl Client {
    fn start(store: AmazonS3) -> io::Result<Self> {
        let (sender, mut operations) = mpsc::unbounded_channel::<Operation>();
        Executor::new("s3").with_sockets().spawn(async move || {
            while let Some(operation) = operations.recv().await {
                spawn_local(operation());
            }
        })?;
        Ok(Self(store, sender))
    }
}

/// A key or prefix in a bucket.
pub(crate) struct Object {
    store: AmazonS3,
    operations: mpsc::UnboundedSender<Operation>,
    key: Path,
}

impl Object {
    /// Checks the settings. Sends no request.
    pub(crate) fn new(bucket: &str, key: &str, session: &Session) -> io::Result<Self> {
        let is_allowed = |it: char| it.is_ascii_alphanumeric() || "-._".contains(it);
        if !bucket.starts_with(char::is_alphanumeric) || !bucket.chars().all(is_allowed) {
            return Err(invalid(
                "invalid bucket name; write s3://BUCKET/KEY, and set AWS_ENDPOINT_URL or \
                 `[backup] s3_endpoint` to the address of the store",
            ));
        }
        let key = Path::parse(key).map_err(|_| {
            invalid("an S3 object key must not contain `//`, `/./`, `/../` or control characters")
        })?;
        let variable = |name: &str| {
            Some(std::env::var(name).ok()?.trim().to_owned()).filter(|it| !it.is_empty())
        };
        let start = || {
            let builder = client::builder(bucket, &session.options, &variable)?;
            let client = Client::start(builder.build().map_err(explain)?)?;
            io::Result::Ok(session.client.get_or_init(|| client))
        };
        let Client(store, operations) = session.client.get().map_or_else(start, Ok)?.clone();
        Ok(Self { store, operations, key })
    }

    /// Creates or replaces the object atomically.
    pub(crate) fn upload(self, from: Spool) -> io::Result<()> {
        block_on(&self.operations.clone(), async move || {
            let size = from.size()?;
            if size <= PART_BYTES {
                let payload = read(&from, 0, size)?;
                return self.store.put(&self.key, payload).await.map(drop).map_err(explain);
            }
            let mut upload = self.store.put_multipart(&self.key).await.map_err(explain)?;
            let Err(error) = upload_parts(&mut *upload, &from).await else { return Ok(()) };
            match upload.abort().await {
                Ok(()) | Err(object_store::Error::NotFound { .. }) => Err(error),
                Err(_) => Err(io::Error::new(
                    error.kind(),
                    format!("{error} (aborting the upload failed too, so its parts may remain)"),
                )),
            }
        })
    }

    /// Requests one range at a time, so that each has its own time limit and retries.
    pub(crate) fn download(self, to: Spool) -> io::Result<()> {
        block_on(&self.operations.clone(), async move || {
            let (mut offset, mut first) = (0, None);
            loop {
                let range = Some((offset..offset + PART_BYTES).into());
                let options = GetOptions { range, ..GetOptions::default() };
                let part = match self.store.get_opts(&self.key, options).await {
                    Err(error) if status(&error) == Some(StatusCode::RANGE_NOT_SATISFIABLE) => {
                        // An empty object has no first byte.
                        return if offset == 0 { Ok(()) } else { Err(replaced()) };
                    }
                    part => part.map_err(explain)?,
                };
                let (size, end) = (part.meta.size, part.range.end);
                let version = (size, part.meta.e_tag.clone());
                if *first.get_or_insert_with(|| version.clone()) != version {
                    return Err(replaced());
                }
                to.write_all_at(&part.bytes().await.map_err(explain)?, offset)?;
                if end >= size {
                    return Ok(());
                }
                offset = end;
            }
        })
    }

    /// The objects and prefixes directly below this prefix.
    pub(crate) fn list(self) -> io::Result<Vec<Entry>> {
        block_on(&self.operations.clone(), async move || {
            let listing = self.store.list_with_delimiter(Some(&self.key)).await.map_err(explain)?;
            let entry = |it: &ObjectMeta| {
                let name = it.location.filename()?.to_owned();
                Some(Entry {
                    name,
                    bytes: it.size,
                    uploaded: Some(it.last_modified.into()),
                    is_directory: false,
                })
            };
            // Consoles represent a directory by an empty object with the name of the prefix.
            let objects = listing.objects.iter().filter(|it| it.location != self.key);
            let directories = listing.common_prefixes.iter().filter_map(|it| {
                Some(Entry {
                    name: it.filename()?.to_owned(),
                    bytes: 0,
                    uploaded: None,
                    is_directory: true,
                })
            });
            Ok(objects.filter_map(entry).chain(directories).collect())
        })
    }

    pub(crate) fn exists(self) -> io::Result<bool> {
        block_on(&self.operations.clone(), async move || match self.store.head(&self.key).await {
            Err(object_store::Error::NotFound { .. }) => Ok(false),
            found => found.map(|_| true).map_err(explain),
        })
    }

    pub(crate) fn remove(self) -> io::Result<()> {
        block_on(&self.operations.clone(), async move || {
            self.store.delete(&self.key).await.map_err(explain)
        })
    }
}

async fn upload_parts(upload: &mut dyn MultipartUpload, from: &Spool) -> io::Result<()> {
    let size = from.size()?;
    let part_bytes = PART_BYTES.max(size.div_ceil(PARTS_MAX));
    for offset in (0..size).step_by(part_bytes as usize) {
        let part = read(from, offset, part_bytes.min(size - offset))?;
        upload.put_part(part).await.map_err(explain)?;
    }
    upload.complete().await.map(drop).map_err(explain)
}

fn read(from: &Spool, offset: u64, length: u64) -> io::Result<PutPayload> {
    let mut bytes = vec![0; length as usize];
    from.read_exact_at(&mut bytes, offset)?;
    Ok(bytes.into())
}

fn replaced() -> io::Error {
    io::Error::other("the object was replaced during the download; try again")
}

fn block_on<T: Send + 'static>(
    operations: &mpsc::UnboundedSender<Operation>,
    operation: impl AsyncFnOnce() -> io::Result<T> + Send + 'static,
) -> io::Result<T> {
    let (done, result) = channel::bounded(1);
    let _ =
        operations.send(Box::new(|| Box::pin(async move { drop(done.send(operation().await)) })));
    result.recv().map_err(|_| io::Error::other("the S3 client panicked"))?
}
