//! Reads the first bytes of a connection before hyper gets it.
//!
//! hyper-util 0.1.23 parses a connection as HTTP/1 first, and changes to HTTP/2 only if it has the
//! whole preface when that fails. With 12 to 23 of its bytes, it responds with an HTTP/1 error.

use std::io::{self, Cursor};
use tokio::io::{AsyncRead, AsyncReadExt};

/// Source: RFC 9113 §3.4.
const PREFACE: &[u8; 24] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";
/// The type of the frame that begins a request. Source: RFC 9113 §6.2.
const HEADERS: u8 = 1;
/// Bounds the search for a request. Clients send about 100 bytes before their first.
const OPENING_BYTES_MAX: usize = 1024;

/// The bytes that were read from a connection so far.
pub(super) struct Opening(Vec<u8>);

impl Opening {
    /// Reads until the HTTP version is known.
    pub(super) async fn read(reader: &mut (impl AsyncRead + Unpin)) -> io::Result<Self> {
        let mut opening = Self(Vec::new());
        opening.read_while(reader, PREFACE.len(), |bytes| PREFACE.starts_with(bytes)).await?;
        Ok(opening)
    }

    pub(super) fn is_http2(&self) -> bool {
        self.0.starts_with(PREFACE)
    }

    /// Returns a counter for the input that follows, if that is HTTP/2.
    pub(super) fn frame_counter(&self) -> Option<FrameCounter> {
        let mut counter = FrameCounter::default();
        counter.count(self.0.strip_prefix(PREFACE)?);
        Some(counter)
    }

    /// Reads until an HTTP/2 client begins a request.
    pub(super) async fn read_until_request(
        &mut self,
        reader: &mut (impl AsyncRead + Unpin),
    ) -> io::Result<()> {
        let waits = |bytes: &[u8]| bytes.strip_prefix(PREFACE).is_some_and(|it| !has_request(it));
        self.read_while(reader, OPENING_BYTES_MAX, waits).await
    }

    /// Returns the whole input of the connection.
    pub(super) fn chain<R: AsyncRead + Unpin>(self, rest: R) -> impl AsyncRead + Unpin {
        Cursor::new(self.0).chain(rest)
    }

    async fn read_while(
        &mut self,
        reader: &mut (impl AsyncRead + Unpin),
        bytes_max: usize,
        is_incomplete: impl Fn(&[u8]) -> bool,
    ) -> io::Result<()> {
        while self.0.len() < bytes_max && is_incomplete(&self.0) {
            let mut limited = reader.take((bytes_max - self.0.len()) as u64);
            if limited.read_buf(&mut self.0).await? == 0 {
                break;
            }
        }
        Ok(())
    }
}

/// Counts the frames in input that arrives in arbitrary pieces.
#[derive(Default)]
pub(super) struct FrameCounter {
    /// Bytes up to the next frame.
    skip: usize,
    /// That frame's length, as far as it has arrived, and how many of its three bytes have.
    length: usize,
    digits: u8,
}

impl FrameCounter {
    pub(super) fn count(&mut self, mut input: &[u8]) -> usize {
        let mut frames = 0;
        while let Some((&digit, rest)) = input.get(self.skip..).and_then(<[u8]>::split_first) {
            (input, self.skip) = (rest, 0);
            (self.length, self.digits) = (self.length << 8 | usize::from(digit), self.digits + 1);
            if self.digits == 3 {
                // The type, the flags and the stream precede the payload.
                *self = Self { skip: 6 + self.length, ..Self::default() };
                frames += 1;
            }
        }
        self.skip -= input.len();
        frames
    }
}

fn has_request(mut frames: &[u8]) -> bool {
    while let Some((&[high, middle, low, kind, ..], rest)) = frames.split_first_chunk::<9>() {
        if kind == HEADERS {
            return true;
        }
        let length = u32::from_be_bytes([0, high, middle, low]);
        frames = rest.get(length as usize..).unwrap_or_default();
    }
    false
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::{
        pin::pin,
        task::{Context, Waker},
    };
    use tokio::io::{AsyncWriteExt, duplex};

    fn is_ready(future: impl Future) -> bool {
        pin!(tokio::task::unconstrained(future))
            .poll(&mut Context::from_waker(Waker::noop()))
            .is_ready()
    }

    #[tokio::test]
    async fn a_preface_arrives_in_one_read_however_it_was_split() {
        let http2 = [&PREFACE[..], b"settings, and many more frames"].concat();
        for (bytes, is_http2) in
            [(&http2[..], true), (b"POST / HTTP/1.1", false), (b"PRI *", false)]
        {
            for split in 1..bytes.len() {
                let mut socket = bytes[..split].chain(&bytes[split..]);
                let opening = Opening::read(&mut socket).await.unwrap();
                assert_eq!(opening.is_http2(), is_http2);
                let (mut input, mut read) = (opening.chain(socket), vec![0; 32]);
                let count = input.read(&mut read).await.unwrap();
                assert!(!is_http2 || count == PREFACE.len());
                read.truncate(count);
                input.read_to_end(&mut read).await.unwrap();
                assert_eq!(read, bytes);
            }
        }
    }

    #[test]
    fn frames_are_counted_however_they_are_split() {
        let frame = |length: u16| {
            [&[0][..], &length.to_be_bytes(), &vec![1; 6 + usize::from(length)]].concat()
        };
        let input = [0, 300, 1, 0].map(frame).concat();
        for size in 1..=input.len() {
            let mut counter = FrameCounter::default();
            assert_eq!(input.chunks(size).map(|it| counter.count(it)).sum::<usize>(), 4);
        }
    }

    #[tokio::test]
    async fn the_wait_for_a_request_ends_with_a_headers_frame_or_at_the_limit() {
        // Its payload would pass for the header of a request.
        let settings = [[0, 0, 9, 4, 0, 0, 0, 0, 0], [HEADERS; 9]].concat();
        let headers = vec![0, 0, 50, HEADERS, 4, 0, 0, 0, 1];
        let endless = vec![0xff; OPENING_BYTES_MAX - PREFACE.len() - settings.len()];
        for last in [headers, endless] {
            let (mut client, mut socket) = duplex(OPENING_BYTES_MAX);
            client.write_all(PREFACE).await.unwrap();
            let mut opening = Opening::read(&mut socket).await.unwrap();
            for byte in [&settings[..], &last].concat() {
                assert!(!is_ready(opening.read_until_request(&mut socket)));
                client.write_u8(byte).await.unwrap();
            }
            assert!(is_ready(opening.read_until_request(&mut socket)));
            assert_eq!(opening.0, [&PREFACE[..], &settings, &last].concat());
        }
    }
}
