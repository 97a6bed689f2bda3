//! How every file of `etcdctl snapshot save` must end: zeros up to a multiple of 512 bytes, and
//! the SHA-256 of all that. Source: `hasChecksum` in etcd's `client/v3/snapshot`.

use sha2::{Digest, Sha256};
use std::io::{self, BufWriter, Read, Write};

pub(crate) const BLOCK: u64 = 512;
pub(crate) const HASH_BYTES: u64 = 32;

fn padding(length: u64) -> &'static [u8] {
    &[0; BLOCK as usize][..(length.next_multiple_of(BLOCK) - length) as usize]
}

/// Whether nothing but an optional trailer follows the first `length` bytes of a backup. Its
/// records have their own checksums, so the hash is not computed.
pub(crate) fn is_at_end(rest: impl Read, length: u64) -> io::Result<bool> {
    let mut bytes = Vec::new();
    rest.take(BLOCK + HASH_BYTES).read_to_end(&mut bytes)?;
    let hash = bytes.strip_prefix(padding(length));
    Ok(bytes.is_empty() || hash.is_some_and(|it| it.len() as u64 == HASH_BYTES))
}

/// A buffered writer that ends its file as `etcdctl snapshot save` requires.
#[derive(Debug)]
pub struct WithTrailer<W: Write> {
    to: BufWriter<W>,
    hash: Sha256,
    length: u64,
}

impl<W: Write> WithTrailer<W> {
    /// Begins a file.
    pub fn new(to: W) -> Self {
        Self { to: BufWriter::with_capacity(256 << 10, to), hash: Sha256::new(), length: 0 }
    }

    /// Appends the trailer.
    pub fn finish(mut self) -> io::Result<()> {
        self.write_all(padding(self.length))?;
        self.to.write_all(&self.hash.finalize())?;
        self.to.flush()
    }
}

impl<W: Write> Write for WithTrailer<W> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let written = self.to.write(bytes)?;
        self.hash.update(&bytes[..written]);
        self.length += written as u64;
        Ok(written)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.to.flush()
    }
}
