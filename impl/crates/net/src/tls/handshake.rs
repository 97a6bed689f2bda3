//! TLS handshakes: socket I/O stays on the caller's thread, and the cryptography runs on a thread
//! of its own.
//!
//! A handshake takes tenths of a millisecond, and some milliseconds with RSA keys or P-384. On the
//! node's thread many new clients would hold up heartbeats; here they wait for each other.

use super::{credentials::Credentials, session::reason_of, tenant::Tenancy};
use crate::port::{Cipher, Leaving};
use roadstead_base::close::CloseReason;
use roadstead_env::{Worker, channel::Sender, rt::tcp::Socket};
use rustls::{Connection, Error, server::Acceptor};
use std::{
    future::poll_fn,
    io::{self, ErrorKind, Read},
    ops::ControlFlow::{Break, Continue},
    sync::Arc,
};
use tokio::sync::oneshot;

/// Handshakes of dialled connections that have room to wait for the thread: more than any node has
/// peers that it dials at once.
const DIALLED_MAX: usize = 1024;

/// A session between two steps. Boxed, since it travels.
type Session = Box<Connection>;
type Processed = (Session, Option<Error>);

/// Messages have come: what do they mean, and what is the answer?
type Step = Box<dyn FnOnce() + Send>;

/// The thread. It ends when this is dropped, and holds nothing that anybody waits for.
#[derive(Debug)]
pub(super) struct Steps(Sender<Step>);

impl Steps {
    /// `accepted_max`: handshakes of accepted connections. Each has one step at a time.
    pub(super) fn start(accepted_max: usize) -> io::Result<Self> {
        let capacity = accepted_max.saturating_add(DIALLED_MAX);
        let (inbox, _) = Worker::serve("handshakes", capacity, |step: Step| step())?;
        Ok(Self(inbox))
    }

    async fn compute<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T, CloseReason> {
        let (done, outcome) = oneshot::channel();
        let step = move || {
            // The connection may have timed out in the queue.
            if !done.is_closed() {
                let _ = done.send(work());
            }
        };
        self.0.try_send(Box::new(step)).map_err(|_| CloseReason::TooManyHandshakes)?;
        outcome.await.map_err(|_| CloseReason::Shutdown)
    }
}

fn process(mut session: Session) -> Processed {
    let error = session.process_new_packets().err();
    (session, error)
}

/// Carries the handshake of an accepted connection through, with a configuration that suits the
/// client's first message.
pub(super) async fn accept(
    tcp: &dyn Socket,
    steps: &Steps,
    credentials: &Arc<Credentials>,
    tenancy: Tenancy,
) -> Result<Session, CloseReason> {
    let mut acceptor = Box::new(Acceptor::default());
    loop {
        receive(tcp, |from| acceptor.read_tls(from)).await?;
        let credentials = Arc::clone(credentials);
        let begin = move || {
            let Some(first) = acceptor.accept()? else { return Ok(Continue(acceptor)) };
            let offered = first.client_hello().named_groups().unwrap_or_default();
            let config = credentials.server(tenancy, offered);
            // More may have come with that message.
            first.into_connection(config).map(|it| Break(process(Box::new(it.into()))))
        };
        match steps.compute(begin).await? {
            Ok(Continue(incomplete)) => acceptor = incomplete,
            Ok(Break(begun)) => return shake(*checked(begun, tcp)?, tcp, Some(steps)).await,
            Err((error, mut alert)) => {
                let _ = alert.write_all(&mut Leaving(tcp));
                return Err(reason_of(&error));
            }
        }
    }
}

/// Carries a handshake through. Without `steps` it is computed here, as is right for a client. If
/// it fails the other end has been told, as far as that goes without waiting.
pub(super) async fn shake(
    session: impl Into<Connection>,
    tcp: &dyn Socket,
    steps: Option<&Steps>,
) -> Result<Session, CloseReason> {
    let mut session = Box::new(session.into());
    loop {
        send(&mut session, tcp).await?;
        if !session.is_handshaking() {
            return Ok(session);
        }
        receive(tcp, |from| session.read_tls(from)).await?;
        let processed = match steps {
            Some(steps) => steps.compute(move || process(session)).await?,
            None => process(session),
        };
        session = checked(processed, tcp)?;
    }
}

fn checked((mut session, error): Processed, tcp: &dyn Socket) -> Result<Session, CloseReason> {
    let Some(error) = error else { return Ok(session) };
    let _ = session.send(&mut Leaving(tcp));
    Err(reason_of(&error))
}

async fn send(session: &mut Connection, tcp: &dyn Socket) -> io::Result<()> {
    while session.wants_write() {
        match session.write_tls(&mut Leaving(tcp)) {
            Ok(_) => {}
            Err(error) if error.kind() == ErrorKind::WouldBlock => {
                poll_fn(|cx| tcp.poll_write_ready(cx)).await?
            }
            Err(error) => return Err(error),
        }
    }
    Ok(())
}

async fn receive(
    tcp: &dyn Socket,
    mut read: impl FnMut(&mut dyn Read) -> io::Result<usize>,
) -> Result<(), CloseReason> {
    loop {
        match read(&mut There(tcp)) {
            Ok(0) => return Err(CloseReason::Ended),
            Ok(_) => return Ok(()),
            Err(error) if error.kind() == ErrorKind::WouldBlock => {
                poll_fn(|cx| tcp.poll_read_ready(cx)).await?
            }
            Err(error) => return Err(error.into()),
        }
    }
}

/// A socket as a session reads it: what is there already.
struct There<'a>(&'a dyn Socket);

impl Read for There<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.0.try_read(buffer)
    }
}
