//! A database's snapshot on its way to another member. A thread writes it, a few chunks ahead of
//! their reader.

use super::Image;
use crate::{
    chunk::{Chunk, encode_item},
    ids::TransferId,
    recent::Recent,
    transfer_error::{Gone, ReadError},
};
use roadstead_env::{
    Worker,
    channel::{self, Receiver, RecvTimeoutError},
};
use std::{io, time::Duration};

/// Chunks that are written before they are asked for.
const AHEAD_CHUNKS_MAX: usize = 4;
/// Bytes of chunks that are kept to be sent again. Asking for an older one ends the transfer.
const KEPT_BYTES_MAX: usize = 16 << 20;

pub(crate) struct Stream {
    written: Receiver<Result<Chunk, String>>,
    pub(crate) recent: Recent,
}

impl Stream {
    /// `head`: what the first chunk begins with.
    pub(crate) fn begin(
        transfer: TransferId,
        mut head: Vec<u8>,
        image: Image,
        chunk_bytes: usize,
    ) -> io::Result<Self> {
        let (chunks, written) = channel::bounded(AHEAD_CHUNKS_MAX);
        Worker::spawn("snapshot", move || {
            let ended = image.write(chunk_bytes, &mut |key, value, is_last| {
                encode_item(&key.to_be_bytes(), value, &mut head);
                // PBFT takes only full chunks, so the small first item goes with the second.
                let Some(sequence) = key.checked_sub(1) else { return Ok(()) };
                let chunk =
                    Chunk::new(transfer, sequence, std::mem::take(&mut head).into(), is_last);
                chunks.send(Ok(chunk)).map_err(|_| io::ErrorKind::BrokenPipe.into())
            });
            if let Ok(Err(text)) = ended {
                let _ = chunks.send(Err(text));
            }
        })?;
        Ok(Self { written, recent: Recent::new(KEPT_BYTES_MAX) })
    }

    /// `None` if the chunk is not written within `wait`.
    pub(crate) fn read(&mut self, wanted: u64, wait: Duration) -> Option<Result<Chunk, ReadError>> {
        if let Some(kept) = self.recent.get(wanted) {
            return Some(kept.map_err(ReadError::Gone));
        }
        let chunk = match self.written.recv_timeout(wait) {
            Ok(Ok(chunk)) => chunk,
            Ok(Err(text)) => return Some(Err(ReadError::Database(text))),
            Err(RecvTimeoutError::Disconnected) => {
                return Some(Err(ReadError::Gone(Gone::Unknown)));
            }
            Err(RecvTimeoutError::Timeout) => return None,
        };
        self.recent.push(&chunk);
        Some(Ok(chunk))
    }
}
