//! The byte stream of a connection: plain TCP, or TLS.
//!
//! Plain text goes directly to the socket. An encrypted connection has a [`Cipher`] between the
//! two, which knows no sockets; this file moves its records.

use bytes::BufMut;
use parking_lot::Mutex;
use roadstead_env::rt::tcp::{self, Socket, TcpStream};
use std::{
    fmt,
    future::poll_fn,
    io::{self, ErrorKind, IoSlice, Read, Write},
    pin::Pin,
    sync::Arc,
    task::{Context, Poll, ready},
};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, ReadBuf};

/// A session that encrypts, after its handshake. Its buffers have bounds of their own.
pub trait Cipher: fmt::Debug + Send {
    /// Reads encrypted bytes once and decrypts what is whole. At the end of the stream nothing
    /// happens, and [`Self::plain`] says so.
    fn receive(&mut self, from: &mut dyn Read) -> io::Result<()>;
    /// What is decrypted and not consumed yet: no bytes at the end of the stream, and
    /// [`ErrorKind::WouldBlock`] when more must come first.
    fn plain(&mut self) -> io::Result<&[u8]>;
    /// Forgets bytes that [`Self::plain`] has shown.
    fn consume(&mut self, count: usize);
    /// Encrypts; returns how many bytes were taken.
    fn encrypt(&mut self, bytes: &[IoSlice<'_>]) -> io::Result<usize>;
    /// Whether encrypted bytes wait for [`Self::send`].
    fn holds_bytes(&self) -> bool;
    /// Writes encrypted bytes once.
    fn send(&mut self, to: &mut dyn Write) -> io::Result<()>;
    /// The last bytes to send say that nothing more comes.
    fn finish(&mut self);
}

/// A connection, plain or encrypted.
#[derive(Debug)]
pub struct Stream {
    tcp: TcpStream,
    cipher: Option<Box<dyn Cipher>>,
}

impl From<TcpStream> for Stream {
    fn from(tcp: TcpStream) -> Self {
        Self { tcp, cipher: None }
    }
}

impl From<tokio::net::TcpStream> for Stream {
    fn from(tcp: tokio::net::TcpStream) -> Self {
        TcpStream::from(tcp).into()
    }
}

impl Stream {
    /// The socket, for a handshake.
    pub(crate) fn tcp(&self) -> &dyn Socket {
        &*self.tcp
    }

    /// See [`Socket::limit_unsent`].
    ///
    /// # Errors
    /// When the operating system refuses it.
    pub fn limit_unsent(&self, bytes: u32) -> io::Result<()> {
        self.tcp.limit_unsent(bytes)
    }

    /// From now on all bytes are encrypted by this session, whose handshake is over.
    pub fn encrypted(self, cipher: Box<dyn Cipher>) -> Self {
        Self { cipher: Some(cipher), ..self }
    }

    /// Takes the stream out of this thread's runtime. The result puts it into that of its caller.
    ///
    /// # Errors
    /// When the operating system refuses either.
    pub fn detach(self) -> io::Result<impl FnOnce() -> io::Result<Self> + Send> {
        let (attach, cipher) = (self.tcp.detach()?, self.cipher);
        Ok(move || Ok(Self { tcp: attach()?, cipher }))
    }

    /// The first byte that has not been read, which stays there; `None` at the end of the stream.
    pub(crate) async fn peek(&mut self) -> io::Result<Option<u8>> {
        let mut first = None;
        match &mut self.cipher {
            None => {
                let mut byte = [0; 1];
                if poll_fn(|cx| self.tcp.poll_peek(cx, &mut ReadBuf::new(&mut byte))).await? > 0 {
                    first = Some(byte[0]);
                }
            }
            Some(cipher) => {
                let mut look = |bytes: &[u8]| {
                    first = bytes.first().copied();
                    0
                };
                poll_fn(|cx| poll_plain(&mut **cipher, &mut self.tcp, cx, &mut look)).await?;
            }
        }
        Ok(first)
    }

    /// Its two directions.
    pub fn into_split(self) -> (ReadHalf, WriteHalf) {
        let (read, write) = self.tcp.into_split();
        let cipher = self.cipher.map(|cipher| Arc::new(Mutex::new(cipher)));
        (ReadHalf { tcp: read, cipher: cipher.clone() }, WriteHalf { tcp: write, cipher })
    }
}

#[cfg(feature = "hyper")]
impl hyper_util::client::legacy::connect::Connection for Stream {
    fn connected(&self) -> hyper_util::client::legacy::connect::Connected {
        hyper_util::client::legacy::connect::Connected::new()
    }
}

impl AsyncRead for Stream {
    fn poll_read(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let Self { tcp, cipher } = self.get_mut();
        let Some(cipher) = cipher else { return Pin::new(tcp).poll_read(cx, buffer) };
        let read = poll_plain(&mut **cipher, tcp, cx, &mut |bytes| {
            let count = bytes.len().min(buffer.remaining());
            buffer.put_slice(bytes.get(..count).unwrap_or_default());
            count
        });
        // An answer that the session owes: what does not fit now goes with the next write.
        let _ = send_some(&mut **cipher, &**tcp);
        read.map_ok(|_| ())
    }
}

impl AsyncWrite for Stream {
    fn poll_write(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        self.poll_write_vectored(cx, &[IoSlice::new(bytes)])
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        slices: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let Self { tcp, cipher } = self.get_mut();
        let Some(cipher) = cipher else { return Pin::new(tcp).poll_write_vectored(cx, slices) };
        when_writable(&**tcp, cx, |tcp| write_some(&mut **cipher, tcp, slices))
    }

    fn is_write_vectored(&self) -> bool {
        true
    }

    fn poll_flush(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let Self { tcp, cipher } = self.get_mut();
        let Some(cipher) = cipher else { return Pin::new(tcp).poll_flush(cx) };
        when_writable(&**tcp, cx, |tcp| send_some(&mut **cipher, tcp))
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        if let Some(cipher) = &mut self.cipher {
            cipher.finish();
            ready!(self.as_mut().poll_flush(cx))?;
        }
        Pin::new(&mut self.get_mut().tcp).poll_shutdown(cx)
    }
}

type Shared = Arc<Mutex<Box<dyn Cipher>>>;

/// What comes.
#[derive(Debug)]
pub struct ReadHalf {
    tcp: tcp::ReadHalf,
    cipher: Option<Shared>,
}

impl ReadHalf {
    /// Reads what is there into the room of `buffer`; 0 at the end of the stream.
    pub async fn read_buf(&mut self, buffer: &mut impl BufMut) -> io::Result<usize> {
        let Self { tcp, cipher } = self;
        let Some(cipher) = cipher else { return tcp.read_buf(buffer).await };
        poll_fn(|cx| {
            let cipher = &mut **cipher.lock();
            let read = poll_plain(cipher, tcp, cx, &mut |bytes| {
                let count = bytes.len().min(buffer.remaining_mut());
                buffer.put_slice(bytes.get(..count).unwrap_or_default());
                count
            });
            let _ = send_some(cipher, &**tcp); // as in `Stream::poll_read`
            read
        })
        .await
    }
}

/// What goes.
#[derive(Debug)]
pub struct WriteHalf {
    tcp: tcp::WriteHalf,
    cipher: Option<Shared>,
}

impl WriteHalf {
    /// Writes as much as goes without waiting.
    pub fn try_write(&self, bytes: &[u8]) -> io::Result<usize> {
        match &self.cipher {
            None => self.tcp.try_write(bytes),
            Some(cipher) => write_some(&mut **cipher.lock(), &*self.tcp, &[IoSlice::new(bytes)]),
        }
    }

    /// The same for several pieces.
    pub(crate) fn try_write_vectored(&self, slices: &[IoSlice<'_>]) -> io::Result<usize> {
        match &self.cipher {
            None => self.tcp.try_write_vectored(slices),
            Some(cipher) => write_some(&mut **cipher.lock(), &*self.tcp, slices),
        }
    }

    /// Whether bytes that were taken still wait here.
    pub(crate) fn holds_bytes(&self) -> bool {
        self.cipher.as_ref().is_some_and(|cipher| cipher.lock().holds_bytes())
    }

    /// Sends of them as many as go without waiting.
    pub(crate) fn try_flush(&self) -> io::Result<()> {
        match &self.cipher {
            None => Ok(()),
            Some(cipher) => send_some(&mut **cipher.lock(), &*self.tcp),
        }
    }

    /// Sends all of them.
    pub async fn flush(&self) -> io::Result<()> {
        loop {
            match self.try_flush() {
                Err(error) if error.kind() == ErrorKind::WouldBlock => self.writable().await?,
                outcome => return outcome,
            }
        }
    }

    /// Waits until more may go.
    pub async fn writable(&self) -> io::Result<()> {
        self.tcp.writable().await
    }

    /// Tells the other end that nothing more comes.
    pub(crate) fn end_of_stream(&self) -> io::Result<()> {
        if let Some(cipher) = &self.cipher {
            cipher.lock().finish();
            let _ = self.try_flush();
        }
        self.tcp.shutdown_write()
    }
}

/// Shows decrypted bytes to `take`, which returns how many it has room for, until it has no more or
/// nothing more is there. Returns how many it took; 0 at the end of the stream.
fn poll_plain(
    cipher: &mut dyn Cipher,
    tcp: &mut (impl AsyncRead + Unpin),
    cx: &mut Context<'_>,
    take: &mut dyn FnMut(&[u8]) -> usize,
) -> Poll<io::Result<usize>> {
    let mut total = 0;
    loop {
        match cipher.plain() {
            Ok(bytes) => {
                let there = bytes.len();
                let taken = if there == 0 { 0 } else { take(bytes) };
                cipher.consume(taken);
                total += taken;
                if taken < there || there == 0 {
                    return Poll::Ready(Ok(total));
                }
                continue;
            }
            Err(error) if error.kind() == ErrorKind::WouldBlock => {}
            Err(error) => return Poll::Ready(if total > 0 { Ok(total) } else { Err(error) }),
        }
        match cipher.receive(&mut Arriving { tcp, cx }) {
            Ok(()) => {}
            // What was taken is news; the error, if it is one, comes again.
            Err(_) if total > 0 => return Poll::Ready(Ok(total)),
            Err(error) if error.kind() == ErrorKind::WouldBlock => return Poll::Pending,
            Err(error) => return Poll::Ready(Err(error)),
        }
    }
}

/// Encrypts and sends as much as goes without waiting; returns how many bytes were taken.
fn write_some(
    cipher: &mut dyn Cipher,
    tcp: &dyn Socket,
    slices: &[IoSlice<'_>],
) -> io::Result<usize> {
    // What was taken before goes first, so a slow reader costs one buffer of the session.
    send_some(cipher, tcp)?;
    let taken = cipher.encrypt(slices)?;
    match send_some(cipher, tcp) {
        Err(error) if error.kind() != ErrorKind::WouldBlock => Err(error),
        Ok(()) | Err(_) => Ok(taken),
    }
}

fn send_some(cipher: &mut dyn Cipher, tcp: &dyn Socket) -> io::Result<()> {
    while cipher.holds_bytes() {
        cipher.send(&mut Leaving(tcp))?;
    }
    Ok(())
}

fn when_writable<T>(
    tcp: &dyn Socket,
    cx: &mut Context<'_>,
    mut write: impl FnMut(&dyn Socket) -> io::Result<T>,
) -> Poll<io::Result<T>> {
    loop {
        match write(tcp) {
            Err(error) if error.kind() == ErrorKind::WouldBlock => {
                ready!(tcp.poll_write_ready(cx))?;
            }
            outcome => return Poll::Ready(outcome),
        }
    }
}

/// A socket as a session reads it; the task is woken when more comes.
struct Arriving<'a, 'c, S> {
    tcp: &'a mut S,
    cx: &'a mut Context<'c>,
}

impl<S: AsyncRead + Unpin> Read for Arriving<'_, '_, S> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let mut buffer = ReadBuf::new(buffer);
        match Pin::new(&mut *self.tcp).poll_read(self.cx, &mut buffer) {
            Poll::Ready(outcome) => outcome.map(|()| buffer.filled().len()),
            Poll::Pending => Err(ErrorKind::WouldBlock.into()),
        }
    }
}

/// A socket as a session writes it, without waiting.
pub(crate) struct Leaving<'a>(pub(crate) &'a dyn Socket);

impl Write for Leaving<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.try_write(bytes)
    }

    fn write_vectored(&mut self, slices: &[IoSlice<'_>]) -> io::Result<usize> {
        self.0.try_write_vectored(slices)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
