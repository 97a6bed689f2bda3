//! Encodes an export on a thread of its own, at the pace of a client or peer.

use super::Saving;
use bytes::Bytes;
use roadstead_backup::{Manifest, file::Writer};
use roadstead_env::{Worker, rt::time::Instant, worker};
use std::{io, time::Duration};
use tokio::sync::mpsc::{self, error::TrySendError};

/// Small enough not to delay the messages that share a peer connection with it.
const CHUNK_BYTES: usize = 128 << 10;
const CHUNKS_MAX: usize = 8;
/// A receiver that reads nothing for this long loses its view.
pub(super) const STALL_MAX: Duration = Duration::from_secs(60);
const POLL_INTERVAL: Duration = Duration::from_millis(2);

impl Saving {
    /// The bytes of a backup file of this group. After an error they are truncated, which every
    /// reader detects.
    ///
    /// # Errors
    /// If no thread can be started.
    pub fn stream(self) -> io::Result<mpsc::Receiver<Bytes>> {
        let (to, chunks) = Chunks::channel();
        let write = move || {
            crate::lower_priority();
            let mut writer = Writer::new(to)?;
            self.write_to(&mut writer)?;
            writer.finish_with(&Manifest::of_selection()).map(drop)
        };
        Worker::spawn("backup", || drop(write())).map(|_| chunks)
    }
}

/// Passes bytes from a thread that may block to a task.
#[derive(Debug)]
pub struct Chunks(mpsc::Sender<Bytes>);

impl Chunks {
    /// Writes fail once the receiver is dropped or has stalled.
    pub fn channel() -> (Self, mpsc::Receiver<Bytes>) {
        let (sender, chunks) = mpsc::channel(CHUNKS_MAX);
        (Self(sender), chunks)
    }
}

impl io::Write for Chunks {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let (begun, chunk) = (Instant::now(), &bytes[..bytes.len().min(CHUNK_BYTES)]);
        loop {
            match self.0.try_reserve() {
                Ok(permit) => break permit.send(Bytes::copy_from_slice(chunk)),
                Err(TrySendError::Full(())) if begun.elapsed() < STALL_MAX => {
                    worker::sleep(POLL_INTERVAL)
                }
                Err(_) => return Err(io::ErrorKind::BrokenPipe.into()),
            }
        }
        Ok(chunk.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
