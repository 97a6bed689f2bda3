//! Settings for `s3://` URLs.

use std::{path::PathBuf, time::Duration};

/// How to reach an S3-compatible object store (`docs/operate/s3.md`). Each field that is `None` is
/// read from the environment. It holds no secret, so it is safe to log.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct S3Options {
    /// The URL of the store, unless that is AWS.
    pub endpoint: Option<String>,
    /// The bucket's region.
    pub region: Option<String>,
    /// `path`, or `virtual` for the bucket's name in the host name.
    pub addressing: Option<String>,
    /// How the store is to encrypt objects: `AES256`, `aws:kms` or `aws:kms:dsse`.
    pub encryption: Option<String>,
    /// The key for `aws:kms`.
    pub kms_key_id: Option<String>,
    /// A PEM file of CAs to trust in addition to the system's.
    pub ca: Option<PathBuf>,
    /// Where the credentials come from.
    pub credentials: Option<S3Credentials>,
    /// The time limit of one request.
    pub timeout: Option<Duration>,
    /// Where an object is staged before its upload and after its download.
    pub temp_dir: Option<PathBuf>,
}

/// A source of credentials for an object store.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum S3Credentials {
    /// A file in the format of `~/.aws/credentials`. It is read for each operation.
    File(PathBuf),
    /// The IAM role of the pod, container or instance. Nothing else contacts a metadata service.
    Role,
}
