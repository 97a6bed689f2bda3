//! Rejects `s3://` URLs in a build without the feature `s3`.

use super::Session;
use crate::{Entry, spool::Spool};
use std::io;

pub(crate) enum Object {}

impl Object {
    pub(crate) fn new(_bucket: &str, _key: &str, _: &Session) -> io::Result<Self> {
        Err(io::Error::new(
            io::ErrorKind::Unsupported,
            "this build has no S3 support; use a local path, or rebuild with the feature `s3`",
        ))
    }

    pub(crate) fn upload(self, _: Spool) -> io::Result<()> {
        match self {}
    }

    pub(crate) fn download(self, _: Spool) -> io::Result<()> {
        match self {}
    }

    pub(crate) fn list(self) -> io::Result<Vec<Entry>> {
        match self {}
    }

    pub(crate) fn exists(self) -> io::Result<bool> {
        match self {}
    }

    pub(crate) fn remove(self) -> io::Result<()> {
        match self {}
    }
}
