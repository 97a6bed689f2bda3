//! Delivers the preface of HTTP/2 in one read, however it arrives.
//!
//! hyper-util 0.1.23 parses a connection as HTTP/1 first, and changes to HTTP/2 only if it has the
//! whole preface when that fails. With 12 to 23 of its bytes, it responds with an HTTP/1 error.

use std::{
    io,
    pin::Pin,
    task::{Context, Poll, ready},
};
use tokio::io::{AsyncRead, ReadBuf};

/// Source: RFC 9113 §3.4.
const PREFACE: &[u8; 24] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";

/// Holds back the first bytes while they may be an incomplete preface. hyper's timeout for the head
/// of a request bounds the wait.
pub(super) struct WholePreface<R> {
    reader: R,
    held: Vec<u8>,
    is_decided: bool,
}

impl<R> WholePreface<R> {
    pub(super) const fn new(reader: R) -> Self {
        Self { reader, held: Vec::new(), is_decided: false }
    }
}

impl<R: AsyncRead + Unpin> AsyncRead for WholePreface<R> {
    fn poll_read(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let Self { reader, held, is_decided } = self.get_mut();
        while !*is_decided {
            let start = buffer.filled().len();
            ready!(Pin::new(&mut *reader).poll_read(cx, buffer))?;
            let read = &buffer.filled()[start..];
            held.extend_from_slice(read);
            *is_decided = read.is_empty() || held == PREFACE || !PREFACE.starts_with(held);
            buffer.set_filled(start);
        }
        if held.is_empty() {
            return Pin::new(reader).poll_read(cx, buffer);
        }
        let rest = held.split_off(held.len().min(buffer.remaining()));
        buffer.put_slice(&std::mem::replace(held, rest));
        Poll::Ready(Ok(()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::io::AsyncReadExt;

    #[tokio::test]
    async fn only_an_incomplete_preface_is_held_back() {
        let http2 = [&PREFACE[..], b"settings, and many more frames"].concat();
        // Each with the length at which its protocol is known.
        for (bytes, known) in [(&http2[..], 24), (b"POST / HTTP/1.1", 2), (b"PRI *", 6)] {
            for split in 1..bytes.len() {
                let mut reader = WholePreface::new(bytes[..split].chain(&bytes[split..]));
                let mut read = vec![0; 32];
                let count = reader.read(&mut read).await.unwrap();
                assert_eq!(count, if split < known { bytes.len() } else { split }.min(32));
                read.truncate(count);
                reader.read_to_end(&mut read).await.unwrap();
                assert_eq!(read, bytes);
            }
        }
    }
}
